"""Which changes of an image's ``VOLUME`` would leave data behind."""

import pytest

from swarmlet.model.image_volumes import find_moved_volume
from swarmlet.model.spec import Together, Volume
from swarmlet.model.workload import Kind, WorkloadSpec


def version(text, *, together=True):
    """Return a workload and its image's paths: ``/a`` is declared, ``data:/a`` is mounted."""
    volumes = tuple(Volume(*word.split(":")) for word in text.split() if ":" in word)
    spec = WorkloadSpec(
        name="db", kind=Kind.CONTAINER, image="db", volumes=volumes, together=Together() if together else None
    )
    return spec, [word for word in text.split() if ":" not in word]


@pytest.mark.parametrize(
    ("old", "new", "left"),
    [
        ("/a", "/a/", None),
        ("/a", "/a /b", None),
        ("/a", "/b", "a"),
        ("/a", "", "a"),
        ("/a", "a:/a", None),
        ("/a", "/b a:/b", None),
        ("/a", "/b empty:/b", None),
        ("/a", "/b logs:/logs", "a"),
        ("/b a:/b", "/a", None),
        ("/a data:/a", "data:/a", None),
        ("/a data:/a", "/b data:/a", "data"),
        ("/pg/data data:/pg/data", "/pg data:/pg/data", "data"),
        ("/pg/data data:/pg/data", "/pg data:/pg", None),
        ("/pg/data data:/pg", "/pg data:/pg", "pg-data"),
    ],
)
def test_an_update_is_refused_while_no_mount_says_where_the_data_goes(old, new, left):
    refusal = find_moved_volume(*version(old), *version(new))
    assert (refusal and refusal.fields["source"]) == left


def test_a_volume_that_never_outlived_its_container_may_move():
    assert find_moved_volume(*version("/a", together=False), *version("/b", together=False)) is None
