"""A mount moves to the end of the image's links only where the program sees no difference."""

from __future__ import annotations

import pytest

from swarmlet.workloads.containers.images.links import resolve_mounts

LINKS = {
    "/var/run": "/run", "/var/lock": "../run/lock", "/etc/localtime": "/usr/share/UTC",
    "/usr/share/UTC": "Etc/UTC", "/loop": "/loop", "/top": "/",
}  # fmt: skip


@pytest.mark.parametrize(
    ("targets", "declared", "moved"),
    [
        (["/data", "/var/run/db/"], [], {"/var/run/db/": "/run/db"}),
        (["/var/lock/a"], [], {"/var/lock/a": "/run/lock/a"}),
        (["/etc/localtime"], [], {"/etc/localtime": "/usr/share/Etc/UTC"}),
        (["/etc", "/etc/localtime"], [], {}),
        (["/var/run/db"], ["/var"], {}),
        (["/var/run/db"], ["/var/run/db"], {}),
        (["/var/run/db", "/run/db"], [], {}),
        (["/var/run/lock", "/var/lock"], [], {"/var/run/lock": "/run/lock"}),
        (["/loop/a", "/top"], [], {}),
    ],
)
def test_mounts_follow_the_links_that_no_other_mount_hides(targets, declared, moved) -> None:
    assert resolve_mounts(targets, declared, lambda path: LINKS.get(path, "")) == moved
