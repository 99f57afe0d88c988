"""Small files are read, sent and written many at a time, and come out as large ones do."""

from __future__ import annotations

import io
import os
import socket
import tarfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from swarmlet.transfer import archive, tree_reader
from swarmlet.transfer.channel import Channel
from swarmlet.transfer.digest_set import DigestSet
from swarmlet.transfer.known_files import Known
from swarmlet.transfer.messages import DIGEST, SMALL, Entry, EntryKind, digest_of
from swarmlet.transfer.receiver import receive
from swarmlet.transfer.sender import Sender
from swarmlet.transfer.staging import staging
from swarmlet.transfer.tar import END, member_bytes, members
from swarmlet.transfer.tree_reader import directory_items, file_items
from swarmlet.workloads.persistence.eviction import measure_below
from tests.trees import described
from tests.unit.transfer.test_transfer import TREE, backup_of, send, unpack


@pytest.fixture
def volume(tmp_path: Path) -> Path:
    """More files than fit in a page, a message or a window, of the sizes around which the ways part."""
    root = tmp_path / "volume"
    sizes = [0, 1, 511, 512, 1000, 1000, 1000, 5000] * 12 + [SMALL - 1, SMALL, SMALL + 1]
    for folder in "abcdef":
        (root / folder).mkdir(parents=True)
        for number, size in enumerate(sizes):
            (root / folder / str(number)).write_bytes(os.urandom(size))
    (root / "zeros").write_bytes(bytes(1000))
    with (root / "hole").open("wb") as file:
        file.seek(8192)
        file.write(b"end")
    return root


def test_many_small_files_come_back_from_a_backup_as_they_were(volume: Path, tmp_path: Path) -> None:
    with backup_of(volume, tmp_path).open("rb") as file:
        send(tmp_path / "again", archive.check_archive(file, "shop.tar").items(TREE.name))
    unpack(tmp_path / "again", tmp_path / "copy")
    assert described(tmp_path / "copy") == described(volume)


def test_progress_counts_towards_the_bytes_in_the_files(volume: Path, tmp_path: Path) -> None:
    on_disk, content = measure_below(volume)
    (near, far), told = socket.socketpair(), []
    with near, far, ThreadPoolExecutor(1) as threads, staging(str(tmp_path / "staged")) as staged:
        receiving = threads.submit(receive, Channel(far), staged, on_progress=lambda *both: told.append(both))
        sender = Sender(Channel(near), "a")
        sender.begin_pass(on_disk, content)
        sender.send_tree(TREE, directory_items(str(volume)))
        sender.finish(whole=True)
        receiving.result()
    done, total = told[-1]
    assert done == pytest.approx(total, rel=0.01)
    assert on_disk > 1.5 * total


def test_a_known_file_is_read_again_only_if_it_changed_or_the_receiver_lacks_it(
    tmp_path: Path, monkeypatch
) -> None:
    for name in ("changed", "lacking", "marked", "same"):
        (tmp_path / name).write_text(name)
    os.setxattr(tmp_path / "marked", "user.mark", b"1")
    known = Known()

    def list_read() -> list[bytes]:
        items = [*directory_items(str(tmp_path), known=known)]
        assert [item.entry for item in items] == [item.entry for item in directory_items(str(tmp_path))]
        return [item.entry.path for item in items if item.content]

    assert len(list_read()) == len(list_read()) == 4  # the times of a new file may not show every change
    monkeypatch.setattr(tree_reader, "_SETTLED_S", -60)
    assert len(list_read()) == 4
    known.keep(b"".join(sorted(map(digest_of, (b"changed", b"marked", b"same")))))
    (tmp_path / "changed").write_text("anew")
    assert list_read() == [b"changed", b"lacking", b"marked"]


def test_a_walk_follows_no_link_and_leaves_nothing_open(volume: Path, tmp_path: Path) -> None:
    (volume / "a/link").symlink_to(volume / "b")
    (tmp_path / "link").symlink_to(volume)
    before = len(os.listdir("/proc/self/fd"))  # noqa: PTH208 - a count
    items = directory_items(str(volume), covered=[b"c"])
    paths = [next(items).entry.path for _ in range(250)]
    items.close()
    assert b"d/0" in paths
    assert [path for path in paths if path.startswith((b"a/link", b"c"))] == [b"a/link", b"c"]
    assert len(os.listdir("/proc/self/fd")) == before  # noqa: PTH208 - as above
    with pytest.raises(NotADirectoryError):
        next(directory_items(str(tmp_path / "link")))


def test_a_single_file_gets_the_name_that_is_asked_for(volume: Path) -> None:
    _, item = file_items(str(volume / "a/4"), b"settings")
    assert (item.entry.path, [*item.content()]) == (b"settings", [(volume / "a/4").read_bytes()])


def test_folders_that_are_nested_too_deeply_are_refused(tmp_path: Path) -> None:
    tmp_path.joinpath(*"d" * 330).mkdir(parents=True)
    with pytest.raises(RecursionError):
        [*directory_items(str(tmp_path))]


@given(
    st.builds(
        Entry,
        st.text("aä-", min_size=1, max_size=120).map(str.encode),
        st.sampled_from([EntryKind.FILE, EntryKind.DIRECTORY, EntryKind.FIFO]),
        st.integers(0, 0o7777),
        st.integers(0, 2**32 - 2),
        st.integers(0, 2**32 - 2),
        st.integers(-(2**34), 2**34) | st.just(1_800_000_000),
        nanoseconds=st.integers(0, 10**9 - 1),
        holes=st.just(b""),
    )
)
def test_the_library_and_the_own_reader_read_a_header_as_it_was_meant(tmp_path_factory, entry: Entry) -> None:
    data = b"".join(member_bytes(entry, b"top", [])) + END
    with tarfile.open(fileobj=io.BytesIO(data), encoding="utf-8") as library:
        (read,) = library.getmembers()
    path = b"top/" + entry.path
    assert (read.name.encode(), read.type.decode(), read.mode) == (path, entry.kind, entry.mode)
    assert (read.uid, read.gid, read.mtime) == (entry.uid, entry.gid, pytest.approx(entry.mtime_ns / 1e9))
    (file := tmp_path_factory.getbasetemp() / "header.tar").write_bytes(data)
    with file.open("rb") as opened:
        assert next(members(opened.fileno())).entry == replace(entry, path=path)


_DIGESTS = st.lists(st.sampled_from([b"a" * 8, b"b" * 8]), min_size=2, max_size=2).map(b"".join) | st.binary(
    min_size=DIGEST, max_size=DIGEST
)


@given(st.sets(_DIGESTS, max_size=70), st.lists(_DIGESTS))
def test_a_digest_is_found_exactly_if_it_is_listed(listed: set[bytes], others: list[bytes]) -> None:
    joined = b"".join(sorted(listed))
    across = [joined[start : start + DIGEST] for start in range(8, len(joined) - DIGEST, DIGEST)]
    for digest in (*listed, *others, *across):
        assert DigestSet(joined).has(digest) == (digest in listed)
