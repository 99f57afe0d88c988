"""Backups in a folder: only changes are sent, each is read back, and the last good one stays."""

from __future__ import annotations

import os
import random
import socket
import subprocess
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import pytest
from hypothesis import given, settings

from swarmlet.errors import SwarmletError
from swarmlet.link.stream_targets import ArchiveTarget, BackupPartTarget, SummaryPart, VolumesPart, Written
from swarmlet.model.backup_layout import VOLUMES
from swarmlet.transfer import archive, backup_folder
from swarmlet.transfer.backup_parts import send_part
from swarmlet.transfer.basis import backup_staging
from swarmlet.transfer.channel import Channel
from swarmlet.transfer.messages import CHUNK
from swarmlet.transfer.receiver import receive
from swarmlet.transfer.sender import Sender
from swarmlet.transfer.staging import Contents, staging
from swarmlet.transfer.tree_reader import directory_items
from swarmlet.workloads.persistence.verified_backups import VerifiedBackups
from swarmlet.workloads.streams import folder_backups
from tests.trees import create_tree, described, trees
from tests.unit.transfer.test_backup_fetch import fetched
from tests.unit.transfer.test_transfer import TREE, Tree, send, unpack

DAY_MS = 86_400_000
ALL = VolumesPart({TREE.name: TREE.name})


def between(sending: Callable[[Channel], object], place) -> object:
    """Join a sender with a receiver that stores in the staging ``place``; return what the sender returns."""
    near, far = socket.socketpair()

    def take() -> None:
        with far, place as staged:
            receive(Channel(far), staged)

    with ThreadPoolExecutor(1) as threads, near:
        taking = threads.submit(take)
        result = sending(Channel(near))
        taking.result()
    return result


def send_volume(volume: Path, folder: Path, tree: Tree = TREE) -> int:
    """Send a volume for a backup; return the bytes of content that were sent."""

    def sending(channel: Channel) -> int:
        sender = Sender(channel, "a")
        sender.begin_pass(0)
        sender.send_tree(tree, directory_items(str(volume)))
        sender.finish(whole=True)
        return sender.sent

    return between(sending, backup_staging(str(folder), "shop"))


def write(folder: Path, day: int, keep: int = 0, backed_up: tuple[str, ...] = (TREE.name,)) -> Written:
    target = ArchiveTarget("shop", "", ("a",), day * DAY_MS, keep, backed_up)
    return folder_backups.write(str(folder), target, VerifiedBackups(folder.parent))


def back_up(volume: Path, folder: Path, day: int, **more) -> tuple[int, Path]:
    return send_volume(volume, folder), Path(write(folder, day, **more).path)


@pytest.fixture
def volume(tmp_path: Path) -> Path:
    (root := tmp_path / "volume").mkdir()
    (root / "table").write_bytes(random.Random(1).randbytes(8 * CHUNK + 7))
    (root / "note").write_text("small")
    return root


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    (made := tmp_path / "backups").mkdir()
    return made


def opened_by_tar(path: Path, place: Path) -> Path:
    place.mkdir()
    subprocess.run(["tar", "--xattrs", "--xattrs-include=*", "-xpf", path, "-C", place], check=True)
    return place / "shop" / TREE.name


@settings(max_examples=25, deadline=None)
@given(trees())
def test_any_tree_is_the_same_after_every_path_that_its_bytes_can_take(tmp_path_factory, tree) -> None:
    place = tmp_path_factory.mktemp("tree")
    create_tree(tree, volume := place / "volume")
    (folder := place / "backups").mkdir()
    _, first = back_up(volume, folder, 1)
    _, second = back_up(volume, folder, 2)  # from the chunks of the first
    (place / "fetched.tar").write_bytes(fetched(folder)[1])  # as from an older agent
    assert (place / "fetched.tar").read_bytes() == second.read_bytes()
    for path in (first, second):  # as a client or the coordinator sends a file
        with path.open("rb") as file:
            sending = partial(send_part, archive.check_archive(file, path.name), path.name, ALL)
            between(sending, staging(str(place / path.stem)))
    target = BackupPartTarget("shop", "", ALL)
    sending = partial(
        folder_backups.BackupReader(VerifiedBackups(place)).send, str(folder), target, lambda *_: None
    )
    between(sending, staging(str(place / "node-to-node")))
    send(place / "moved", directory_items(str(volume)))
    for name in (first.stem, second.stem, "node-to-node", "moved"):
        unpack(place / name, place / f"{name} copy", "a" if name == "moved" else VOLUMES)
        assert described(place / f"{name} copy") == described(volume), name


def test_a_backup_sends_only_what_changed_and_opens_alone(volume: Path, folder: Path, tmp_path: Path) -> None:
    assert back_up(volume, folder, 1)[0] == 8 * CHUNK + 7 + len("small")
    assert back_up(volume, folder, 2)[0] == 0
    with (volume / "table").open("r+b") as file:
        file.seek(3 * CHUNK)
        file.write(b"changed")
    (volume / "note").rename(volume / "renamed")
    sent, path = back_up(volume, folder, 3, keep=1)
    assert (sent, [*folder.iterdir()]) == (CHUNK, [path])
    assert described(opened_by_tar(path, tmp_path / "opened")) == described(volume)


@pytest.mark.parametrize("damage", ["flipped", "cut", "empty"])
def test_damage_in_the_last_backup_never_reaches_the_next(volume, folder, tmp_path, damage) -> None:
    _, path = back_up(volume, folder, 1)
    data = path.read_bytes()
    middle = len(data) // 2
    flipped = data[:middle] + bytes([data[middle] ^ 1]) + data[middle + 1 :]
    path.write_bytes({"flipped": flipped, "cut": data[:middle], "empty": b""}[damage])
    sent, path = back_up(volume, folder, 2)
    assert sent == CHUNK if damage == "flipped" else sent > 8 * CHUNK
    assert described(opened_by_tar(path, tmp_path / "opened")) == described(volume)


def test_a_last_backup_that_rots_during_the_next_fails_that_once(volume: Path, folder: Path) -> None:
    _, path = back_up(volume, folder, 1)
    send_volume(volume, folder)
    before = path.stat()
    with path.open("r+b") as file:
        file.seek(before.st_size // 2)
        file.write(b"rot")
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))
    with pytest.raises(SwarmletError, match="the previous backup changed"):
        write(folder, 2, keep=1)
    assert [*folder.glob("*.tar")] == [path]
    assert back_up(volume, folder, 2)[0] == CHUNK


@pytest.mark.parametrize("fault", ["disk", "writer"])
def test_a_backup_that_reads_back_wrong_gets_no_name_and_deletes_none(
    volume, folder, monkeypatch, fault
) -> None:
    _, path = back_up(volume, folder, 1)
    send_volume(volume, folder)
    right = Contents.of
    if fault == "disk":  # in the padding of the manifest
        monkeypatch.setattr(os, "fsync", lambda file: os.pwrite(file, b"?", 1023))
    else:  # its own checksum is right then

        def wrong(contents, entry):
            return (data.replace(b"small", b"smell") for data in right(contents, entry))

        monkeypatch.setattr(Contents, "of", wrong)
    with pytest.raises(
        SwarmletError, match=r"failed after it was written: (the checksum does not match|'.*/note' differs)"
    ):
        write(folder, 2, keep=1)
    assert [*folder.glob("*.tar")] == [path]


def test_a_volume_that_started_empty_never_pushes_the_last_good_backup_out(volume, folder, tmp_path) -> None:
    back_up(volume, folder, 1)
    _, good = back_up(volume, folder, 2)
    (empty := tmp_path / "empty").mkdir()
    send_volume(empty, folder)
    assert write(folder, 3, keep=1, backed_up=()).protected == good.name
    _, last = back_up(empty, folder, 4, keep=1)
    assert sorted(folder.glob("*.tar")) == [good, last]
    Path(f"{good}.keep").unlink()
    assert [back_up(empty, folder, 5, keep=1)[1]] == [*folder.iterdir()]


def test_the_last_backup_of_a_volume_that_later_ones_leave_out_stays(volume, folder) -> None:
    _, good = back_up(volume, folder, 1)
    other = Tree("volumes/web/0/files")
    for day in (2, 3):
        send_volume(volume, folder, other)
        last = Path(write(folder, day, keep=1, backed_up=(other.name,)).path)
    assert sorted(folder.glob("*.tar")) == [good, last]


def test_only_the_applications_own_oldest_backups_are_deleted(tmp_path: Path) -> None:
    names = [archive.file_name("shop", day * DAY_MS) for day in (1, 2, 3, 4)]
    others = [archive.file_name("shop-2", 0), "shop-before-the-update.tar"]
    for name in (*names, *others):
        (tmp_path / name).touch()
    assert backup_folder.prune(str(tmp_path), names[0], 2, (), lambda _name: True) == ((*names[1:3],), "")
    assert {path.name for path in tmp_path.iterdir()} == {names[0], names[3], *others}


def test_a_backup_that_changes_after_its_check_is_checked_again(
    volume: Path, folder: Path, tmp_path: Path
) -> None:
    _, path = back_up(volume, folder, 1)
    reader, progress = folder_backups.BackupReader(VerifiedBackups(tmp_path)), []
    sending = partial(
        reader.send, str(folder), BackupPartTarget("shop", "", ALL), lambda *at: progress.append(at)
    )
    between(sending, staging(str(tmp_path / "first")))
    steps = len(progress)
    between(sending, staging(str(tmp_path / "second")))
    assert len(progress) == steps > 0
    os.truncate(path, path.stat().st_size - 3000)
    near, far = socket.socketpair()
    with near, far, pytest.raises(SwarmletError, match="SWL-573"):
        reader.send(str(folder), BackupPartTarget("shop", "", SummaryPart()), print, Channel(near))
