"""What mountinfo tells of a machine."""

from __future__ import annotations

import pytest

from swarmlet.model.mounts import has_own_disk, mount_of, parse_mounts

_ID = "3f" * 32


@pytest.mark.parametrize(
    ("root", "own"),
    [
        ("/ / rw - ext4 /dev/sdc rw", True),  # WSL, a virtual machine
        ("/ / rw - ext4 /dev/root rw", True),
        ("/ / rw - xfs /dev/mapper/vg-root rw", True),
        ("/@ / rw - btrfs /dev/sda2 rw", True),
        ("/ / rw - zfs rpool/ROOT/debian rw", True),
        ("/ / rw - wslfs rootfs rw", True),
        ("/ / rw - overlay overlay rw,lowerdir=/a", False),
        ("/rootfs / rw - ext4 /dev/mapper/docker-8:1-12-ab rw", False),
        (f"/var/lib/docker/vfs/dir/{_ID} / rw - ext4 /dev/sda1 rw", False),
        (f"/@/var/lib/docker/btrfs/subvolumes/{_ID} / rw - btrfs /dev/sda2 rw", False),
        (f"/ / rw - zfs rpool/docker/{_ID} rw", False),
        ("/ / rw - tmpfs none rw", False),
    ],
)
def test_a_root_on_a_disk_of_its_own_is_a_machines(root: str, own: bool) -> None:
    assert has_own_disk(f"22 1 8:1 {root}\n23 22 0:5 / /proc rw - proc proc rw\n") is own


@pytest.mark.parametrize("nothing", [None, "", "nonsense", "1 0 0:1 / /elsewhere rw - ext4 /dev/a rw"])
def test_of_an_unknown_root_nothing_is_believed(nothing: str | None) -> None:
    assert has_own_disk(nothing) is False


@pytest.mark.parametrize(
    ("kind", "told", "far", "modes"),
    [
        ("nfs4", "NFS (nfs4)", True, True),
        ("9p", "a folder shared by another system, such as a Windows drive (9p)", True, False),
        ("cifs", "a Windows share (cifs)", True, False),
        ("exfat", "an exFAT disk (exfat)", False, False),
        ("ext4", "ext4", False, True),
    ],
)
def test_a_file_system_is_called_what_people_call_it(kind: str, told: str, far: bool, modes: bool) -> None:
    found = mount_of(parse_mounts(f"1 0 0:1 / /mnt/x rw - {kind} a rw\n"), "/mnt/x/y")
    assert found is not None
    assert (str(found), found.is_far, found.is_without_modes) == (told, far, not modes)
