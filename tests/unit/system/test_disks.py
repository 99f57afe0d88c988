"""A lent folder is not used while its disk is away."""

from __future__ import annotations

from pathlib import Path

import pytest

from swarmlet.model.folders import ListedFolder
from swarmlet.model.mounts import Mount
from swarmlet.system import disks

ROOT = Mount("/", "/", "ext4", "/dev/sda1")
USB = Mount("/", "/mnt/usb", "ext4", "/dev/sdb1")
#: The mounts with the disk, and without it.
MACHINES = {
    "plain": ([ROOT, USB], [ROOT]),
    "a share": ([ROOT, Mount("/", "/mnt/usb", "nfs4", "nas:/export")], [ROOT]),
    "a bind": ([ROOT, Mount("/data/disk", "/mnt/usb", "ext4", "/dev/sdb1")], [ROOT]),
    "below another disk": ([ROOT, USB._replace(point="/mnt"), USB], [ROOT, USB._replace(point="/mnt")]),
    "a systemd unit": ([ROOT, USB], [ROOT, ROOT._replace(root="/mnt/usb", point="/mnt/usb")]),
    "btrfs": (
        [Mount("/@", "/", "btrfs", "/dev/sda1"), Mount("/@usb", "/mnt/usb", "btrfs", "/dev/sda1")],
        [Mount("/@", "/", "btrfs", "/dev/sda1"), Mount("/@/mnt/usb", "/mnt/usb", "btrfs", "/dev/sda1")],
    ),
}
PATH = "/mnt/usb/backups"
FOLDER = ListedFolder("usb", PATH)


@pytest.fixture(autouse=True)
def fstab(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(disks, "FSTAB", str(tmp_path / "fstab"))
    return tmp_path / "fstab"


@pytest.mark.parametrize("machine", MACHINES)
def test_a_disk_that_was_there_is_missed_until_its_mark_is_removed(tmp_path: Path, machine: str) -> None:
    there, away = MACHINES[machine]
    assert disks.missing_disk(FOLDER, PATH, away, str(tmp_path)) is None
    disks.remember_disk(FOLDER, PATH, there, str(tmp_path))
    assert disks.missing_disk(FOLDER, PATH, there, str(tmp_path)) is None
    found = disks.missing_disk(FOLDER, PATH, away, str(tmp_path))
    assert found.trouble == "the disk that holds /mnt/usb/backups is not mounted at /mnt/usb"
    assert disks.missing_disk(FOLDER, "/srv/backups", away, str(tmp_path)) is None, "it is another folder"
    Path(found.fix.partition(" rm ")[2]).unlink()
    assert disks.missing_disk(FOLDER, PATH, away, str(tmp_path)) is None


@pytest.mark.parametrize("machine", MACHINES)
def test_a_disk_of_fstab_is_missed_though_it_was_never_seen(
    tmp_path: Path, fstab: Path, machine: str
) -> None:
    there, away = MACHINES[machine]
    fstab.write_text(
        "# x /mnt/usb/backups\n/dev/sda1 / ext4\nx none swap\nUUID=1 /mnt/us\\142/ ext4 nofail 0 2\n"
    )
    assert disks.missing_disk(FOLDER, PATH, there, str(tmp_path)) is None
    assert f"remove it from {fstab}" in disks.missing_disk(FOLDER, PATH, away, str(tmp_path)).fix


def test_a_stored_mark_is_read_and_a_disk_may_change_its_name(tmp_path: Path) -> None:
    (tmp_path / disks.KNOWN).mkdir()
    (tmp_path / disks.KNOWN / "usb").write_bytes(
        (Path(__file__).parents[2] / "released/folders-known-1").read_bytes()
    )
    assert disks.missing_disk(FOLDER, PATH, [ROOT], str(tmp_path)).is_away
    assert disks.missing_disk(FOLDER, PATH, [ROOT, USB._replace(source="/dev/sdc1")], str(tmp_path)) is None
