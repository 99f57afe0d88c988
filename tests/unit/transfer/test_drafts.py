"""The volumes of a move are written while they are in use, and later only their changes are."""

from __future__ import annotations

import asyncio
import io
import os
import socket
from pathlib import Path
from unittest import mock

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from swarmlet.link.stream_targets import DraftTarget, ReceiveTarget
from swarmlet.model.backup_layout import VOLUMES
from swarmlet.transfer import copier_main, listing_changes
from swarmlet.transfer.channel import Channel
from swarmlet.transfer.listing_changes import find_changes
from swarmlet.transfer.messages import EntryKind, digest_of, packed
from swarmlet.transfer.sender import Sender
from swarmlet.transfer.staging import Staging
from swarmlet.transfer.tree_reader import Item, directory_items
from swarmlet.transfer.tree_writer import write_directory
from swarmlet.workloads.persistence import unfinished_copies
from tests.trees import create_tree, described, trees
from tests.unit.transfer.test_writing_ahead import OWNERS, TREE, Node


@settings(max_examples=60, deadline=None)
@given(trees(least=4), trees(least=4), st.lists(st.sampled_from("sssdkn"), min_size=13, max_size=13))
def test_a_written_tree_with_its_changes_is_the_later_tree(tmp_path_factory, first, other, fates) -> None:
    """Each file stays, is described anew, changes its kind, or gives way to a new one."""
    place, second = tmp_path_factory.mktemp("trees"), [*first]
    for index, (old, new, fate) in enumerate(zip(first, other, fates, strict=False)):
        in_place = new._replace(name=old.name, among=old.among)
        second[index] = {"s": old, "d": in_place._replace(kind=old.kind), "k": in_place, "n": new}[fate]
    create_tree(first, earlier := place / "earlier")
    create_tree(second, later := place / "later")
    copy = str(place / "copy")
    write_directory((i for i in directory_items(str(earlier)) if i.entry.kind != EntryKind.HARD_LINK), copy)

    def list_entries(root: Path) -> dict:
        """Return the entries and chunks of a tree by their paths; an entry names its content by itself."""
        read = ((i.entry, [*i.content()] if i.content else []) for i in directory_items(str(root)))
        return {entry.path: (replace(entry, chunks=digest_of(b"".join(data))), data) for entry, data in read}

    before, now = list_entries(earlier), list_entries(later)
    stale, written = find_changes(
        (entry for entry, _ in before.values() if entry.kind != EntryKind.HARD_LINK),
        (entry for entry, _ in now.values()),
    )
    assert not write_directory((Item(e, now[e.path][1].__iter__) for e in written), copy, stale=stale)
    assert described(Path(copy)) == described(later)


@pytest.fixture
def volume(tmp_path: Path) -> Path:
    root = tmp_path / "volume"
    for folder in ("a", "b"):
        (root / folder).mkdir(parents=True)
        for number in range(3):
            (root / folder / str(number)).write_text(f"{folder}{number}")
    return root


def test_the_copier_writes_changes_into_a_tree(volume: Path, tmp_path: Path) -> None:
    write_directory(directory_items(str(volume)), str(copy := tmp_path / "copy"))
    before = [item.entry for item in directory_items(str(volume))]
    (volume / "a/1").write_text("other")
    (volume / "b/2").unlink()
    now = {item.entry.path: item for item in directory_items(str(volume))}
    stale, written = find_changes(before, (item.entry for item in now.values()))
    request, answer = bytearray(packed(copier_main.Write(str(copy), stale))), io.BytesIO()
    copier_main.send_items(request.extend, (now[entry.path] for entry in written))
    copier_main.serve(io.BytesIO(request), answer)
    assert (answer.getvalue(), described(copy)) == (packed(copier_main.End()), described(volume))


async def send(node: Node, volume: Path) -> None:
    def work(channel: Channel) -> None:
        sender = Sender(channel, VOLUMES)
        sender.begin_pass(0)
        sender.send_tree(TREE, directory_items(str(volume)))
        sender.finish(whole=True)

    async with node.transfers.serve(ReceiveTarget("restore")) as descriptors:
        with socket.socket(fileno=os.dup(descriptors[0])) as connection:
            await asyncio.to_thread(work, Channel(connection))


async def write_draft(node: Node, volume: Path) -> list[Path]:
    """Let a node write a draft; return its directory, if there is one."""
    await send(node, volume)
    async with node.transfers.serve(DraftTarget("restore", VOLUMES, OWNERS)):
        return [*node.directory.glob("volumes/transfers/*.draft/tree.0")]


async def finish(node: Node, volume: Path) -> None:
    await send(node, volume)
    await node.install()
    assert described(node.data[0], owners=False) == described(volume, owners=False)
    assert node.leftovers() == []


async def test_only_what_changed_after_the_draft_is_written_again(volume: Path, tmp_path: Path) -> None:
    node = Node(tmp_path / "node")
    (draft,) = await write_draft(node, volume)
    assert node.data == []
    with (draft / "a/0").open() as kept, (draft / "a/1").open() as changed:
        (volume / "a/1").write_text("other")
        (volume / "b/2").unlink()
        (volume / "a/twin").hardlink_to(volume / "a/2")
        await finish(node, volume)
        assert os.path.samestat(os.fstat(kept.fileno()), (node.data[0] / "a/0").stat())
        assert changed.read() == "a1"


async def test_a_file_that_is_replaced_leaves_its_other_name_as_it_was(volume: Path, tmp_path: Path) -> None:
    node = Node(tmp_path / "node")
    (volume / "twin").hardlink_to(volume / "a/0")
    await write_draft(node, volume)
    (volume / "a/0").unlink()
    (volume / "a/0").write_text("other")
    await finish(node, volume)


@pytest.mark.parametrize("trouble", ["a change cannot be written", "too many changes"])
async def test_a_draft_that_cannot_be_used_gives_way_to_a_new_copy(
    volume: Path, tmp_path: Path, monkeypatch, trouble: str
) -> None:
    node = Node(tmp_path / "node")
    (draft,) = await write_draft(node, volume)
    (volume / "a/new").write_text("new")
    if trouble == "too many changes":
        monkeypatch.setattr(listing_changes, "_MOST_CHANGES", 0)
    else:
        (draft / "a/new").mkdir()
    with (draft / "b/0").open() as drafted:
        await finish(node, volume)
        assert not os.path.samestat(os.fstat(drafted.fileno()), (node.data[0] / "b/0").stat())


async def test_a_disk_without_room_for_a_draft_gets_none(volume: Path, tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(Staging, "free", 5_000_000)
    node = Node(tmp_path / "node")
    assert await write_draft(node, volume) == []
    await finish(node, volume)


async def test_no_sweep_takes_a_draft_until_it_is_given_up(volume: Path, tmp_path: Path) -> None:
    node = Node(tmp_path / "node")
    (draft,) = await write_draft(node, volume)
    (left := draft.parent.with_name("earlier.draft")).mkdir()
    with mock.patch.object(unfinished_copies, "KEPT_S", -60):
        unfinished_copies.sweep(str(node.directory))
    assert ((draft / "a/0").read_text(), left.exists()) == ("a0", False)
    async with node.transfers.serve(DraftTarget("restore")):
        assert node.leftovers() == []


def test_no_sweep_takes_a_volume_that_was_just_written_from_old_files(tmp_path: Path) -> None:
    (written := unfinished_copies.make(str(tmp_path)) / "restore.0").mkdir()
    os.utime(written, (0, 0))
    unfinished_copies.sweep(str(tmp_path))
    assert written.exists()
