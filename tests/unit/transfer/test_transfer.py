"""Trees travel whole, only what a receiver lacks is sent, and nothing half is taken for whole."""

from __future__ import annotations

import contextlib
import hashlib
import io
import json
import os
import random
import socket
import subprocess
import tarfile
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from swarmlet.errors import SwarmletError
from swarmlet.transfer import archive, archive_checksum, copier_main, tree_reader
from swarmlet.transfer.channel import Channel, read_message
from swarmlet.transfer.known_files import Known
from swarmlet.transfer.listing import trees_of
from swarmlet.transfer.messages import CHUNK, Chunk, Entry, EntryKind, Tree, digest_of, packed
from swarmlet.transfer.receiver import receive
from swarmlet.transfer.sender import Sender
from swarmlet.transfer.staging import Staging, listing_name, staging
from swarmlet.transfer.tar import END, member_bytes
from swarmlet.transfer.tree_reader import ChangedError, Item, directory_items
from swarmlet.transfer.tree_writer import write_directory
from tests.trees import CAPABILITY, access_list, described

TREE = Tree("volumes/db/0/data")


def transfer(path: Path, send: Callable[[Sender], None], *, size: int = 0, known: Known | None = None) -> int:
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


def unpack(path: Path, target: Path, source: str = "a") -> None:
    with staging(str(path)) as staged:
        for _, entries in trees_of(staged.listing([source])):
            contents = staged.contents([source])
            assert not write_directory((Item(one, partial(contents.of, one)) for one in entries), str(target))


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
        file.seek(3 * CHUNK - 4096)
        file.write(b"h" * 8192)
        file.truncate(8 * CHUNK)
    os.setxattr(root / "table", "user.type=%3D", b"\xff\0\n")
    os.setxattr(root, "system.posix_acl_default", access_list(1001))
    os.utime(root / "empty folder", ns=(0, -1_500_000_001))
    (root / "closed").mkdir()
    (root / "closed" / "secret").write_text("kept")
    (root / "closed").chmod(0o500)
    root.chmod(0o750)
    return root


def backup_of(volume: Path, folder: Path) -> Path:
    send(folder / "staged", directory_items(str(volume)))
    with staging(str(folder / "staged")) as staged:
        archive.write_archive(
            staged, ["a"], str(folder / "shop.tar"), archive.Label("shop", 1_700_000_000_000)
        )
    return folder / "shop.tar"


def test_every_kind_of_file_arrives_as_it_was(volume: Path, tmp_path: Path) -> None:
    assert send(tmp_path / "staged", directory_items(str(volume))) < 6 * CHUNK
    unpack(tmp_path / "staged", tmp_path / "copy")
    assert described(tmp_path / "copy") == described(volume)
    assert (tmp_path / "copy" / "holes").stat().st_blocks == 16


def test_tar_opens_a_backup_and_a_restore_gives_the_same(volume: Path, tmp_path: Path) -> None:
    path = backup_of(volume, tmp_path)
    assert not (tmp_path / "staged").exists()
    assert path.stat().st_mode & 0o077 == 0
    subprocess.run(
        ["tar", "--xattrs", "--xattrs-include=*", "-xpf", str(path), "-C", str(tmp_path)], check=True
    )
    assert described(tmp_path / "shop" / TREE.name) == described(volume)
    with path.open("rb") as file:
        send(tmp_path / "again", archive.check_archive(file, "shop.tar").items(TREE.name))
    unpack(tmp_path / "again", tmp_path / "copy")
    assert described(tmp_path / "copy") == described(volume)


def test_a_backup_with_any_byte_changed_or_missing_is_refused(volume: Path, tmp_path: Path) -> None:
    path = backup_of(volume, tmp_path)
    whole, rng = path.read_bytes(), random.Random(2)
    last = whole.rindex(b"shop/checksum")
    places = [0, 300, 700, last - 1, last + 520, last + 590, *(rng.randrange(last) for _ in range(20))]
    for place in places:
        for damaged in (whole[:place], whole[:place] + bytes([whole[place] ^ 1]) + whole[place + 1 :]):
            path.write_bytes(damaged)
            with path.open("rb") as file, pytest.raises(SwarmletError, match="SWL-573"):
                archive.check_archive(file, "shop.tar")


def test_a_backup_opens_with_and_without_the_quick_checksum(
    volume: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    both = backup_of(volume, tmp_path).read_bytes()
    last = both.rindex(b"shop/checksum")
    assert both[last + 512 :].startswith(hashlib.sha256(both[:last]).hexdigest().encode() + b"\n")
    with monkeypatch.context() as on_windows:
        on_windows.setattr(archive_checksum, "xxh128", lambda: None)
        with (tmp_path / "shop.tar").open("rb") as file:
            archive.check_archive(file, "shop.tar")
        path = backup_of(volume, tmp_path)
    with path.open("r+b") as file:
        backup = archive.check_archive(file, "shop.tar")
        assert backup.last.entry.size == 65
        os.pwrite(file.fileno(), b"x", last + 512)
        with pytest.raises(SwarmletError, match="SWL-573"):
            archive.check_archive(file, "shop.tar")


def test_a_released_backup_with_both_checksums_is_whole() -> None:
    with (Path(__file__).parents[2] / "released/volume-backup-2-xxh128.tar").open("rb") as file:
        assert archive.check_archive(file, "shop.tar").last.entry.size == 65 + 33


def test_a_backup_of_a_newer_format_is_named_as_such(volume: Path, tmp_path: Path) -> None:
    path = backup_of(volume, tmp_path)
    path.write_bytes(path.read_bytes().replace(b'"format": 2', b'"format": 3', 1))
    with path.open("rb") as file, pytest.raises(SwarmletError, match=r"SWL-574.*format 3"):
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


def read_by_copier(path: str, known: Known) -> Iterable[Item]:
    answer = io.BytesIO()
    copier_main.serve(io.BytesIO(packed(copier_main.Read(path, known=known.pack()))), answer)
    return copier_main.received_items(io.BytesIO(answer.getvalue()).read, known)


@pytest.mark.parametrize("read_items", [directory_items, read_by_copier])
def test_a_later_pass_reads_only_files_that_changed(
    volume: Path, tmp_path: Path, monkeypatch, read_items
) -> None:
    monkeypatch.setattr(tree_reader, "_SETTLED_S", -60)
    known, read = Known(), []

    def one_pass(sender: Sender) -> None:
        sender.send_tree(TREE, read_items(str(volume), known=known))
        read.append(sender.read)

    transfer(tmp_path / "staged", one_pass, known=known)
    transfer(tmp_path / "staged", one_pass, known=known)
    assert read[-1] <= len("kept")  # a small file with attributes is not remembered
    (volume / "holes").write_bytes(b"x" * CHUNK)
    assert transfer(tmp_path / "staged", one_pass, known=known) == CHUNK
    unpack(tmp_path / "staged", tmp_path / "copy")
    assert described(tmp_path / "copy") == described(volume)
    transfer(tmp_path / "elsewhere", one_pass, known=known)
    unpack(tmp_path / "elsewhere", tmp_path / "other")
    assert described(tmp_path / "other") == described(volume)


def test_a_chunk_that_the_disk_damaged_is_sent_again(volume: Path, tmp_path: Path) -> None:
    send(tmp_path / "staged", directory_items(str(volume)))
    with next((tmp_path / "staged").glob("*.chunks")).open("r+b") as file:
        file.seek(-2, os.SEEK_END)
        file.write(b"??")
    with pytest.raises(SwarmletError, match="damaged on disk"):
        unpack(tmp_path / "staged", tmp_path / "half")
    send(tmp_path / "staged", directory_items(str(volume)))
    unpack(tmp_path / "staged", tmp_path / "copy")
    assert described(tmp_path / "copy") == described(volume)


@pytest.mark.parametrize("named", [b"", b"short", digest_of(b"right")])
def test_a_chunk_is_used_only_if_it_has_the_digest_that_the_listing_names(
    tmp_path: Path, named: bytes
) -> None:
    entry = Entry(b"file", EntryKind.FILE, 0o600, size=5, chunks=digest_of(b"right"))

    def read(data: bytes) -> list[bytes]:
        with staging(str(tmp_path / data.decode())) as staged:
            staged.add(data, named)
            staged.close()
            with staged.create(listing_name("a")) as listing:
                listing.write(packed(TREE) + packed(entry))
            return [*staged.contents(["a"]).of(entry)]

    assert read(b"right") == [b"right"]
    with pytest.raises(SwarmletError, match=r"was damaged|is missing"):
        read(b"wrong")


def test_chunks_go_after_their_last_use_where_room_is_short(
    volume: Path, tmp_path: Path, monkeypatch
) -> None:
    send(tmp_path / "staged", directory_items(str(volume)))
    monkeypatch.setattr(Staging, "free", 0)
    unpack(tmp_path / "staged", tmp_path / "copy")
    assert described(tmp_path / "copy") == described(volume)
    assert not list((tmp_path / "staged").glob("*.chunks"))


def test_a_receiver_without_room_refuses_before_anything_is_sent(volume: Path, tmp_path: Path) -> None:
    with pytest.raises(SwarmletError, match=r"SWL-571.*the copy needs 1000000\.0 GB"):
        send(tmp_path / "staged", directory_items(str(volume)), size=10**15)
    assert not (tmp_path / "staged").exists()


def test_a_small_disk_takes_a_small_copy_and_keeps_nothing_of_one_that_it_refuses(
    volume: Path, tmp_path: Path, monkeypatch
) -> None:
    monkeypatch.setattr(Staging, "free", 20_000_000)
    send(tmp_path / "staged", directory_items(str(volume)), size=5_000_000)
    with pytest.raises(SwarmletError, match=r"needs 30 MB plus a reserve of 31 MB, but only 2\d"):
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


def test_a_terabyte_of_holes_is_neither_read_nor_stored(tmp_path: Path) -> None:
    (tmp_path / "volume").mkdir()
    with (tmp_path / "volume/disk").open("wb") as file:
        file.seek(10**12)
        file.write(b"end")
    assert backup_of(tmp_path / "volume", tmp_path).stat().st_size < 20_000


def test_what_a_disk_does_not_keep_is_counted(tmp_path: Path) -> None:
    root, odd = Entry(b"", EntryKind.DIRECTORY, 0o700), {b"unknown.kind": b"1"}
    entries = [
        Entry(b"a", EntryKind.FILE, 0o600, attributes=odd),
        Entry(b"b", EntryKind.FILE, 0o600, attributes={b"security.capability": CAPABILITY}),
        Entry(b"c", EntryKind.FILE, 0o600, attributes={b"system.posix_acl_access": b"?"}),
        Entry(b"disk", EntryKind.BLOCK_DEVICE, 0o600, device=os.makedev(8, 0)),
        Entry(b"same disk", EntryKind.HARD_LINK, 0o600, link=b"disk"),
    ]
    assert write_directory(map(Item, [root, *entries]), str(tmp_path / "copy"), os.geteuid() or 65533) == (
        "the extended attributes of 2 files, such as 'a'",
        "the ACL of 'c'",
        "the device file of 2 files, such as 'disk'",
    )
    assert sorted(path.name for path in (tmp_path / "copy").iterdir()) == ["a", "b", "c"]


def crafted(path: Path, tree: str, *parts: Entry | bytes) -> None:
    """Write a backup with a right checksum around some entries, or the bytes of members."""
    manifest = json.dumps(
        {"format": 2, "name": "shop", "made_ms": 0}
        | {"trees": [{"name": tree, "in_engine": False, "held": False, "size": 0}]}
    ).encode()

    def file(name: bytes, data: bytes) -> bytes:
        return b"".join(member_bytes(Entry(name, EntryKind.FILE, 0o600, size=len(data)), b"shop", [data]))

    whole = file(b"backup.json", manifest) + b"".join(
        part if isinstance(part, bytes) else b"".join(member_bytes(part, f"shop/{tree}".encode(), []))
        for part in (Entry(b"", EntryKind.DIRECTORY, 0o700), *parts)
    )
    path.write_bytes(whole + file(b"checksum", hashlib.sha256(whole).hexdigest().encode()) + END)


def header(kind: bytes, size: int, data: bytes = b"") -> bytes:
    member = tarfile.TarInfo(f"shop/{TREE.name}/x")
    member.type, member.size = kind, size
    return member.tobuf(tarfile.GNU_FORMAT) + data + bytes(-len(data) % 512)


SPARSE = b"22 GNU.sparse.major=1\n22 GNU.sparse.minor=0\n21 GNU.sparse.name=x\n25 GNU.sparse.realsize=9\n"


@pytest.mark.parametrize(
    ("tree", "part"),
    [
        ("volumes/db/0/../../../x", b""),
        (TREE.name, Entry(b"pages/../../x", EntryKind.FILE, 0o600)),
        (TREE.name, Entry(b"twin", EntryKind.HARD_LINK, 0o600, link=b"../x")),
        (TREE.name, Entry(b"owner", EntryKind.FILE, 0o600, uid=2**40)),
        (TREE.name, header(tarfile.XHDTYPE, 7 * 10**9)),
        (TREE.name, header(tarfile.GNUTYPE_LONGNAME, 7 * 10**9)),
        (TREE.name, header(tarfile.XHDTYPE, 6, b"0 a=b\n") + header(tarfile.REGTYPE, 0)),
        (TREE.name, header(tarfile.XHDTYPE, len(SPARSE), SPARSE) + header(b"0", 512, b"9" * 15 + b"\n")),
        (TREE.name, header(tarfile.XHDTYPE, len(SPARSE), SPARSE) + header(b"0", 512, b"1\n5\n7\n")),
    ],
    ids=range(9),
)
def test_a_backup_with_a_member_that_cannot_be_restored_is_refused(tmp_path: Path, tree: str, part) -> None:
    crafted(tmp_path / "whole.tar", TREE.name)
    with (tmp_path / "whole.tar").open("rb") as file:
        assert len(list(archive.check_archive(file, "shop.tar").items(TREE.name))) == 1
    crafted(tmp_path / "shop.tar", tree, part)
    with (tmp_path / "shop.tar").open("rb") as file, pytest.raises(SwarmletError, match="SWL-573"):
        archive.check_archive(file, "shop.tar")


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


@settings(max_examples=40, deadline=None)
@given(
    st.lists(st.integers(0, 9) | st.integers(CHUNK - 9, CHUNK + 5000) | st.just(3 * CHUNK), max_size=6),
    st.integers(0, 9) | st.integers(0, 2 * CHUNK),
    st.integers(0, 9),
)
def test_messages_of_any_size_arrive_whole_until_the_connection_ends(
    sizes: list[int], read_before: int, cut_off: int
) -> None:
    sent = [Chunk(random.Random(size).randbytes(size)) for size in sizes]
    data = b"".join(map(packed, sent)) + packed(Chunk(b"unfinished"))[:cut_off]
    near, far = socket.socketpair()

    def write() -> None:
        with near:
            near.sendall(data[read_before:])

    with ThreadPoolExecutor(1) as threads, far:
        threads.submit(write)
        channel = Channel(far, data[:read_before])
        assert [channel.receive() for _ in sent] == sent
        with pytest.raises(SwarmletError, match="SWL-570"):
            channel.receive()
