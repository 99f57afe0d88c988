"""What a leader decides from the memory of one term is not accepted in a later term."""

from __future__ import annotations

import asyncio
import contextlib
import threading
import uuid
from collections.abc import AsyncIterator
from functools import partial
from pathlib import Path
from typing import NamedTuple
from unittest.mock import Mock

import pytest

from swarmlet.clock import SystemClock
from swarmlet.coordinator.authority.bootstrap import init_cluster
from swarmlet.coordinator.authority.keys import Keys
from swarmlet.coordinator.group.group_store import found_group, open_group
from swarmlet.coordinator.group.keyring import Change, read_keyring
from swarmlet.coordinator.group.leadership import Leadership
from swarmlet.coordinator.nodes.connections import Connections
from swarmlet.coordinator.peers.keys import Keyrings
from swarmlet.coordinator.peers.peer_client import OtherCoordinators
from swarmlet.coordinator.state.state_writer import StateWriter
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.commands import SetDashboardDomain
from swarmlet.coordinator.store.sqlite import Store
from swarmlet.errors import SwarmletError
from swarmlet.link.messages import Goodbye, decode
from swarmlet.model.ephemeral import ephemeral_uid


class Leader(NamedTuple):
    store: Store
    term: int
    leadership: Leadership
    keyrings: Keyrings


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    init_cluster(tmp_path, "test", SystemClock())
    found_group(tmp_path, "one")
    return tmp_path


@contextlib.asynccontextmanager
async def leading(directory: Path) -> AsyncIterator[Leader]:
    leadership = Leadership()
    opened = await open_group(directory, SystemClock(), Keys.open(directory).data, leadership.listener())
    async with opened.store as store:
        term = (await leadership.until(lambda role: role.serves)).term
        others = OtherCoordinators(1, None, "key")
        yield Leader(store, term, leadership, Keyrings(directory, others, leadership, store))


async def test_commands_and_confirmations_of_an_earlier_term_are_refused(directory: Path) -> None:
    async with leading(directory) as leader:
        store = leader.store

        async def set_domain(name: str) -> None:
            await store.apply(SetDashboardDomain(at_ms=1, actor="test", name=name))

        async def domain() -> str:
            return (await store.read(queries.snapshot)).cluster.dashboard

        with store.only_in(leader.term):
            await store.confirm()
            await set_domain("current.example")
        with store.only_in(leader.term - 1):
            with pytest.raises(SwarmletError, match="SWL-721"):
                await store.confirm()
            with pytest.raises(SwarmletError, match="SWL-721"):
                await set_domain("outdated.example")
        assert await domain() == "current.example"
        await set_domain("later.example")
        assert await domain() == "later.example"


async def test_only_the_leader_of_this_term_changes_a_key(directory: Path) -> None:
    async with leading(directory) as leader:

        async def rotate(term: int) -> None:
            keys = Keys.open(directory)
            keys.files.commit = partial(leader.keyrings.commit, term)
            await asyncio.to_thread(keys.data.turn, keys.files.keep_data_keys)

        before = read_keyring(directory)
        with pytest.raises(SwarmletError, match="SWL-721"):
            await rotate(leader.term - 1)
        assert read_keyring(directory) == before
        await rotate(leader.term)
        after = read_keyring(directory)
        assert after.change == Change(leader.term, 1)
        assert after.files != before.files


async def test_a_key_that_is_written_late_is_older_than_the_next_leaders(directory: Path) -> None:
    async with leading(directory) as leader:
        has_begun, disk_works = threading.Event(), threading.Event()

        def hanging_write() -> None:
            has_begun.set()
            assert disk_works.wait(30)

        sharing = asyncio.create_task(leader.keyrings.share(leader.term, hanging_write))
        assert await asyncio.to_thread(has_begun.wait, 30)
        leader.leadership.role = leader.leadership.role._replace(term=leader.term + 1, serves=False)
        disk_works.set()
        await sharing
        assert read_keyring(directory).change < Change(leader.term + 1, 1)


@pytest.mark.parametrize(("terms_ago", "sent"), [(0, [Goodbye("revoked")]), (1, [])])
async def test_only_the_leader_of_this_term_tells_an_unknown_node_that_it_was_removed(
    directory: Path, terms_ago: int, sent: list[Goodbye]
) -> None:
    async with leading(directory) as leader:
        engine, cluster, clock = Mock(), Mock(nodes={}), SystemClock()
        node = uuid.UUID(ephemeral_uid(str(uuid.uuid4())))
        with leader.store.only_in(leader.term - terms_ago):
            async with asyncio.TaskGroup() as tasks:
                writer = StateWriter(leader.store, cluster, tasks)
                connections = Connections(engine, cluster, clock, tasks, {}, writer)
                connections.opened(1, "", b"", ("node", node.bytes, b"\x01", clock.wall_ms() + 60_000, False))
        assert [decode(call.args[-1]) for call in engine.send.call_args_list] == sent
        engine.close.assert_called_once()
