"""Digests of images, as the stores of engines show them."""

from __future__ import annotations

from typing import Any

import pytest

from swarmlet.model.image_stores import registry_digests

ID, PULLED = "a" * 64, "b" * 64


@pytest.mark.parametrize(
    ("shown", "containerd", "digests"),
    [
        ({"RepoDigests": [f"other@sha256:{ID}", f"web@sha256:{PULLED}"]}, False, (PULLED,)),
        ({"RepoDigests": []}, False, ()),
        ({"RepoDigests": []}, True, (ID,)),
        ({"RepoDigests": [f"web@sha256:{ID}"], "Identity": {"Build": [{"Ref": "x"}]}}, True, ()),
        (
            {"Identity": {"Build": [{"Ref": "x"}], "Pull": [{"Repository": "docker.io/library/web"}]}},
            True,
            (ID,),
        ),
    ],
    ids=["pulled", "built", "lost its tag", "known to be built", "built and pushed"],
)
def test_an_image_has_the_digests_that_its_registry_may_know(
    shown: dict[str, Any], containerd: bool, digests: tuple[str, ...]
) -> None:
    assert registry_digests({"Id": f"sha256:{ID}", **shown}, "web:1", containerd=containerd) == digests
