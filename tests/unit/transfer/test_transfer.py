"""Trees travel whole, only what a receiver lacks is sent, and nothing half is taken for whole."""

from __future__ import annotations

import contextlib
import io
import os
import random
import socket
import subprocess
import tarfile
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from swarmlet.errors import SwarmletError
from swarmlet.transfer import archive, reading
from swarmlet.transfer.channel import Channel, read_message
from swarmlet.transfer.messages import CHUNK, Entry, EntryKind, Tree
from swarmlet.transfer.reading import ChangedError, Item, archive_items, directory_items
from swarmlet.transfer.receiving import receive
from swarmlet.transfer.sending import Sender
from swarmlet.transfer.staging import Staging, staging
from swarmlet.transfer.writing import trees_of, write_directory

TREE = Tree("volumes/db/0/data")


def transfer(path: Path, send: Callable[[Sender], None], *, size: int = 0, known: dict | None = None) -> int:
    """Let ``send`` use a sender whose receiver stores in ``path``; return the bytes of content sent."""
    near, far = socket.socketpair()

    def take() -> None:
        channel = Channel(far)
        with channel.reporting(), staging(str(path)) as staged:
            receive(channel, staged)

    with far, ThreadPoolExecutor(1) as threads, near:
        taking = threads.submit(take)
        sender = Sender(Channel(near), "a", known)
        sender.begin_pass(size)
        send(sender)
        sender.finish(whole=True)
        taking.result()
    return sender.sent


def send(path: Path, items: Iterable[Item], **more: object) -> int:
    return transfer(path, lambda sender: sender.send_tree(TREE, items), **more)


def unpack(path: Path, target: Path) -> None:
    with staging(str(path)) as staged:
        for _, entries in trees_of(staged.listing(["a"])):
            write_directory(entries, str(target), staged.contents(["a"]).of)


def described(root: Path) -> dict[bytes, tuple[object, ...]]:
    found = {}
    for path in (root, *root.rglob("*")):
        status = path.lstat()
        content = path.readlink() if path.is_symlink() else path.read_bytes() if path.is_file() else None
        found[os.fsencode(path.relative_to(root))] = (
            status.st_mode,
            status.st_nlink,
            int(status.st_mtime),
            content,
        )
    return found


@pytest.fixture
def volume(tmp_path: Path) -> Path:
    root = tmp_path / "volume"
    (root / "empty folder").mkdir(parents=True)
    (root / ("long" * 50)).mkdir()
    (root / ("long" * 50) / "-new\nline").write_text("deep")
    (root / os.fsdecode(b"caf\xe9")).write_bytes(b"")
    (root / "table").write_bytes(random.Random(1).randbytes(4 * CHUNK + 7))
    (root / "same table").hardlink_to(root / "table")
    (root / "outside").symlink_to("/etc")
    os.mkfifo(root / "pipe")
    with (root / "holes").open("wb") as file:
        file.truncate(8 * CHUNK)
    (root / "closed").mkdir()
    (root / "closed" / "secret").write_text("kept")
    (root / "closed").chmod(0o500)
    root.chmod(0o750)
    return root


def backup_of(volume: Path, folder: Path) -> Path:
    send(folder / "staged", directory_items(str(volume)))
    with staging(str(folder / "staged")) as staged:
        archive.write_archive(staged, ["a"], str(folder / "shop.tar"), "shop", 1_700_000_000_000)
    return folder / "shop.tar"


def test_every_kind_of_file_arrives_as_it_was(volume: Path, tmp_path: Path) -> None:
    assert send(tmp_path / "staged", directory_items(str(volume))) < 6 * CHUNK
    unpack(tmp_path / "staged", tmp_path / "copy")
    assert described(tmp_path / "copy") == described(volume)
    assert (tmp_path / "copy" / "holes").stat().st_blocks == 0


def test_tar_opens_a_backup_and_a_restore_gives_the_same(volume: Path, tmp_path: Path) -> None:
    path = backup_of(volume, tmp_path)
    assert not (tmp_path / "staged").exists()
    assert path.stat().st_mode & 0o077 == 0
    subprocess.run(["tar", "-xpf", str(path), "-C", str(tmp_path)], check=True)
    assert described(tmp_path / "shop" / TREE.name) == described(volume)
    with path.open("rb") as file:
        send(tmp_path / "again", archive.check_archive(file, "shop.tar").items(TREE.name))
    unpack(tmp_path / "again", tmp_path / "copy")
    assert described(tmp_path / "copy") == described(volume)


def test_a_backup_with_any_byte_changed_or_missing_is_refused(volume: Path, tmp_path: Path) -> None:
    path = backup_of(volume, tmp_path)
    whole, rng = path.read_bytes(), random.Random(2)
    last = whole.rindex(b"shop/checksum")
    places = [0, 300, 700, last - 1, last + 520, *(rng.randrange(last) for _ in range(20))]
    for place in places:
        for damaged in (whole[:place], whole[:place] + bytes([whole[place] ^ 1]) + whole[place + 1 :]):
            path.write_bytes(damaged)
            with path.open("rb") as file, pytest.raises(SwarmletError, match="SWL-573"):
                archive.check_archive(file, "shop.tar")


def test_a_backup_of_a_newer_format_is_named_as_such(volume: Path, tmp_path: Path) -> None:
    path = backup_of(volume, tmp_path)
    path.write_bytes(path.read_bytes().replace(b'"format": 1', b'"format": 2', 1))
    with path.open("rb") as file, pytest.raises(SwarmletError, match=r"SWL-574.*format 2"):
        archive.check_archive(file, "shop.tar")


def test_an_interrupted_transfer_goes_on_and_is_not_taken_for_whole(volume: Path, tmp_path: Path) -> None:
    def cut(sender: Sender) -> None:
        sender.send_tree(TREE, directory_items(str(volume)))
        raise ConnectionResetError

    send(tmp_path / "staged", [Item(Entry(b"", EntryKind.DIRECTORY, 0o700))])
    with pytest.raises(ConnectionResetError):
        transfer(tmp_path / "staged", cut)
    with pytest.raises(SwarmletError, match="SWL-570"):
        unpack(tmp_path / "staged", tmp_path / "copy")
    (segment,) = (tmp_path / "staged").glob("*.chunks")
    os.truncate(segment, segment.stat().st_size - 3)
    with (volume / "table").open("r+b") as file:
        file.write(b"changed")
    assert send(tmp_path / "staged", directory_items(str(volume))) == CHUNK + 7
    unpack(tmp_path / "staged", tmp_path / "copy")
    assert described(tmp_path / "copy") == described(volume)


def test_a_later_pass_reads_only_files_that_changed(volume: Path, tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(reading, "_SETTLED_S", -60)
    known, read = {}, []

    def one_pass(sender: Sender) -> None:
        sender.send_tree(TREE, directory_items(str(volume)))
        read.append(sender.read)

    transfer(tmp_path / "staged", one_pass, known=known)
    transfer(tmp_path / "staged", one_pass, known=known)
    assert read[-1] == len("deep" + "kept")
    (volume / "holes").write_bytes(b"x" * CHUNK)
    assert transfer(tmp_path / "staged", one_pass, known=known) == CHUNK


def test_a_chunk_that_the_disk_damaged_is_sent_again(volume: Path, tmp_path: Path) -> None:
    send(tmp_path / "staged", directory_items(str(volume)))
    with next((tmp_path / "staged").glob("*.chunks")).open("r+b") as file:
        file.seek(-2, os.SEEK_END)
        file.write(b"??")
    with pytest.raises(SwarmletError, match="damaged on the disk"):
        unpack(tmp_path / "staged", tmp_path / "half")
    send(tmp_path / "staged", directory_items(str(volume)))
    unpack(tmp_path / "staged", tmp_path / "copy")
    assert described(tmp_path / "copy") == described(volume)


def test_chunks_go_after_their_last_use_where_room_is_short(
    volume: Path, tmp_path: Path, monkeypatch
) -> None:
    send(tmp_path / "staged", directory_items(str(volume)))
    monkeypatch.setattr(Staging, "free", 0)
    unpack(tmp_path / "staged", tmp_path / "copy")
    assert described(tmp_path / "copy") == described(volume)
    assert not list((tmp_path / "staged").glob("*.chunks"))


def test_a_receiver_without_room_refuses_before_anything_is_sent(volume: Path, tmp_path: Path) -> None:
    with pytest.raises(SwarmletError, match=r"SWL-571.*it needs 1000000\.0 GB"):
        send(tmp_path / "staged", directory_items(str(volume)), size=10**15)
    assert not (tmp_path / "staged").exists()


def test_a_small_disk_takes_a_small_copy_and_keeps_nothing_of_one_that_it_refuses(
    volume: Path, tmp_path: Path, monkeypatch
) -> None:
    monkeypatch.setattr(Staging, "free", 20_000_000)
    send(tmp_path / "staged", directory_items(str(volume)), size=5_000_000)
    with pytest.raises(SwarmletError, match=r"needs 30 MB and 31 MB to spare, and there is room for 2\d"):
        send(tmp_path / "staged", directory_items(str(volume)), size=30_000_000)
    assert not (tmp_path / "staged").exists()


def test_a_file_that_changes_while_it_is_read_is_named(volume: Path) -> None:
    def read(*, in_use: bool) -> None:
        for item in directory_items(str(volume), in_use=in_use):
            for _ in item.content() if item.entry.path == b"holes" else ():
                os.truncate(volume / "holes", (volume / "holes").stat().st_size + 1)
                (volume / "pipe").unlink(missing_ok=True)

    read(in_use=True)
    with pytest.raises(ChangedError, match="holes"):
        read(in_use=False)


def test_an_archive_that_an_engine_broke_off_is_no_whole_tree(volume: Path) -> None:
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as tar:
        tar.add(volume / "closed", "data")
        end = tar.offset
    assert len(list(archive_items(io.BytesIO(packed.getvalue()), "data"))) == 2
    for size in range(0, end + 512, 256):
        with pytest.raises(tarfile.TarError):
            list(archive_items(io.BytesIO(packed.getvalue()[:size]), "data"))


@pytest.mark.parametrize(
    "entry",
    [
        Entry(b"../beside", EntryKind.FILE, 0o644),
        Entry(b"/beside", EntryKind.FILE, 0o644),
        Entry(b"link/beside", EntryKind.FILE, 0o644),
        Entry(b"twin", EntryKind.HARD_LINK, 0o644, link=b"link/beside"),
        Entry(b"", EntryKind.SYMLINK, 0o644, link=b".."),
    ],
)
def test_an_entry_outside_its_tree_is_refused(tmp_path: Path, entry: Entry) -> None:
    before = [Entry(b"", EntryKind.DIRECTORY, 0o755), Entry(b"link", EntryKind.SYMLINK, 0o777, link=b"..")]
    with pytest.raises(SwarmletError, match="outside its volume"):
        send(tmp_path / "staged", map(Item, [*before, entry]))


@settings(max_examples=200, deadline=None)
@given(st.binary(max_size=64))
@example(b"\x91\xa3\x00\x00\x80")  # a text that is not UTF-8
def test_any_bytes_are_a_message_or_a_clear_error(data: bytes) -> None:
    stream = io.BytesIO(len(data).to_bytes(4, "big") + data)
    with contextlib.suppress(SwarmletError):
        read_message(stream.read)
    assert not stream.read()


def test_only_the_applications_own_oldest_backups_are_deleted(tmp_path: Path) -> None:
    names = [archive.file_name("shop", day * 86_400_000) for day in (1, 2, 3, 4)]
    others = [archive.file_name("shop-2", 0), "shop-before-the-update.tar"]
    for name in (*names, *others):
        (tmp_path / name).touch()
    assert archive.prune(str(tmp_path), "shop", 2, names[0]) == names[1:3]
    assert {path.name for path in tmp_path.iterdir()} == {names[0], names[3], *others}
