"""The volumes of a restore are written while they come, and replace nothing before they are asked for."""

from __future__ import annotations

import asyncio
import contextlib
import math
import os
import random
import socket
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from types import SimpleNamespace

import pytest
from hypothesis import given, settings

from swarmlet.clock import SystemClock
from swarmlet.errors import SwarmletError
from swarmlet.link.stream_targets import Ahead, InstallTarget, Owner, ReceiveTarget
from swarmlet.model.backup_layout import VOLUMES
from swarmlet.transfer.channel import Channel
from swarmlet.transfer.messages import CHUNK, Tree
from swarmlet.transfer.sender import Sender
from swarmlet.transfer.tree_reader import Item, directory_items
from swarmlet.workloads.resources.volumes import Volumes
from swarmlet.workloads.streams import volume_install
from swarmlet.workloads.streams.transfers import Transfers
from tests.integration.harness import eventually
from tests.trees import create_tree, described, trees

TREE, OWNERS = Tree("volumes/db/0/data"), (Owner("db", 0, "volumes/db/0"),)
RECEIVE = ReceiveTarget("restore", ahead=Ahead(OWNERS, ((TREE.name, False, False),)))


class Node:
    """The transfers of a node with its directory."""

    def __init__(self, directory: Path) -> None:
        directory.mkdir()
        self.directory, self.volumes = directory, Volumes(directory / "volumes/cluster", SystemClock())
        own = SimpleNamespace(data_dir=str(directory), limits=SimpleNamespace(storage_gb=None))
        own.node = SimpleNamespace(cluster_id="cluster")
        self.transfers = Transfers(own, self.volumes, print, SimpleNamespace(runs=dict), int)

    @contextlib.asynccontextmanager
    async def channel(self) -> AsyncIterator[Channel]:
        async with self.transfers.serve(RECEIVE) as descriptors:
            with socket.socket(fileno=os.dup(descriptors[0])) as connection:
                yield Channel(connection)

    async def receive(self, volume: Path, before: Callable[[Item], None] = id) -> int:
        """Send a volume as a backup's node does; return the bytes that were sent."""

        def send(channel: Channel) -> int:
            sender = Sender(channel, VOLUMES)
            sender.begin_pass(0)
            items = (item for item in directory_items(str(volume)) if before(item) or True)
            sender.send_tree(TREE, items, "shop 1")
            sender.finish(whole=True)
            return sender.sent

        async with self.channel() as channel:
            return await asyncio.to_thread(send, channel)

    async def install(self, owners: tuple[Owner, ...] = OWNERS) -> None:
        async with self.transfers.serve(InstallTarget("restore", VOLUMES, owners)):
            pass

    @property
    def data(self) -> list[Path]:
        return [*self.directory.glob("volumes/*/db.0.data/data")]

    def leftovers(self) -> list[str]:
        return [path.name for path in self.directory.glob("volumes/transfers/*") if path.suffix != ".used"]


@pytest.fixture
def volume(tmp_path: Path) -> Path:
    (root := tmp_path / "volume").mkdir()
    for number in range(6):
        (root / f"part-{number}").write_bytes(random.Random(number).randbytes(5 * CHUNK) + bytes(2 * CHUNK))
    return root


def contents(folder: Path) -> dict[str, bytes]:
    return {file.name: file.read_bytes() for file in folder.iterdir()}


@settings(max_examples=15, deadline=None)
@given(trees())
def test_any_tree_is_the_same_as_if_it_were_written_afterwards(tmp_path_factory, tree) -> None:
    place = tmp_path_factory.mktemp("tree")
    create_tree(tree, volume := place / "volume")

    async def restored(node: Node, *, is_ahead: bool) -> object:
        with pytest.MonkeyPatch.context() as patch:
            if not is_ahead:
                patch.setattr(
                    "swarmlet.transfer.receiver.Arriving.begin",
                    lambda self, file: (file.close(), self.abort()),
                )
            await node.receive(volume)
            await node.install()
        assert node.leftovers() == []
        return described(node.data[0])

    ahead = asyncio.run(restored(Node(place / "one"), is_ahead=True))
    assert ahead == asyncio.run(restored(Node(place / "other"), is_ahead=False))


async def test_files_are_written_before_the_last_has_come_and_a_cut_transfer_goes_on(
    volume, tmp_path
) -> None:
    node, seen = Node(tmp_path / "node"), []

    def cut(item: Item) -> None:
        seen.append(item)
        if len(seen) == 5:
            eventually(
                lambda: [*node.directory.glob("volumes/transfers/restore.0/part-*")][2:], "three files"
            )
            raise ConnectionError

    with pytest.raises(ConnectionError):
        await node.receive(volume, cut)
    assert await node.receive(volume) == 3 * 5 * CHUNK
    assert node.data == []
    await node.install()
    assert (contents(node.data[0]), node.leftovers()) == (contents(volume), [])


@pytest.mark.parametrize("is_fast", [True, False])
async def test_only_the_first_try_on_a_fast_network_deletes_chunks_after_their_use(
    volume, tmp_path, monkeypatch, is_fast
) -> None:
    monkeypatch.setattr("swarmlet.transfer.staging._SEGMENT_BYTES", CHUNK)
    monkeypatch.setattr("swarmlet.transfer.staging._QUICK_S", math.inf if is_fast else 0)
    node, kept = Node(tmp_path / "node"), []

    def cut(item: Item) -> None:
        if item.entry.path == b"part-4":
            eventually(lambda: [*node.directory.glob("volumes/transfers/restore.0/part-3")], "four files")
            raise ConnectionError

    for _ in range(2):
        with pytest.raises(ConnectionError):
            await node.receive(volume, cut)
        async with node.transfers.serve(ReceiveTarget("other", ahead=RECEIVE.ahead)):  # waits for the writer
            kept.append(len([*node.directory.glob("volumes/transfers/restore/*.chunks")]))
    assert (kept[0] <= 8 if is_fast else kept[0] == 21, kept[1]) == (True, 21)
    assert await node.receive(volume) == 2 * 5 * CHUNK
    await node.install()
    assert contents(node.data[0]) == contents(volume)


async def test_a_restore_that_is_given_up_leaves_nothing_and_the_data_stays(volume, tmp_path) -> None:
    node = Node(tmp_path / "node")
    await node.receive(volume)
    await node.install()
    before = contents(volume)
    (volume / "part-0").write_text("other")
    for owners in ((), (Owner("db", 1, "volumes/db/0"),)):
        await node.receive(volume)
        with pytest.raises(SwarmletError, match="changed while") if owners else contextlib.nullcontext():
            await node.install(owners)
        assert (contents(node.data[0]), node.leftovers()) == (before, [])


async def test_an_abandoned_restore_goes_before_another_copy_of_its_volumes_is_written(
    volume, tmp_path
) -> None:
    node = Node(tmp_path / "node")
    await node.receive(volume)
    async with node.transfers.serve(ReceiveTarget("other", ahead=RECEIVE.ahead)):
        assert [name for name in node.leftovers() if name.startswith("restore.")] == []


async def test_a_write_that_fails_early_is_done_again_and_damage_is_found(
    volume, tmp_path, monkeypatch
) -> None:
    def fail_once(*_: object) -> None:
        monkeypatch.undo()
        raise OSError("full")

    node = Node(tmp_path / "node")
    for is_damaged in (True, False):
        monkeypatch.setattr(volume_install, "write_directory", fail_once)
        await node.receive(volume)
        for file in node.directory.glob("volumes/transfers/restore/*.chunks") if is_damaged else ():
            file.write_bytes(file.read_bytes()[:999] + b"rot" + file.read_bytes()[1002:])
        with (
            pytest.raises(SwarmletError, match="damaged on disk") if is_damaged else contextlib.nullcontext()
        ):
            await node.install()
    assert contents(node.data[0]) == contents(volume)
