"""The images that a backup contains."""

from __future__ import annotations

import pytest

from swarmlet.coordinator.transfers.images import pushed_digests
from swarmlet.errors import SwarmletError
from swarmlet.model.backups import refuse_updated
from swarmlet.model.records import ImageRecord
from swarmlet.model.spec import Pushed
from swarmlet.model.workload import Kind, WorkloadSpec


@pytest.mark.parametrize(
    ("used", "chosen"), [(["old"], "old"), (["deleted"], "new"), (["old", "deleted"], "old")]
)
def test_a_backup_names_only_pushed_images_that_the_cluster_still_has(used, chosen) -> None:
    stored = [ImageRecord("shop:1", one, 1, (), {}, 0, "", current=one == "new") for one in ("new", "old")]
    specs = [
        WorkloadSpec(name="web", kind=Kind.CONTAINER, image="shop:1", pushed=Pushed(one, 1, ()))
        for one in used
    ]
    assert pushed_digests(specs, stored) == {"shop:1": chosen}


def test_a_backup_fails_if_another_image_may_have_written_its_data() -> None:
    refuse_updated({"db": "mariadb:10", "pruned": "a"}, {"db": "mariadb:10", "added": "b"})
    with pytest.raises(SwarmletError, match="the image of db changed during the backup"):
        refuse_updated({"db": "mariadb:10"}, {"db": "mariadb:11"})
