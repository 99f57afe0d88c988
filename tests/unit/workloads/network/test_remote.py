"""Tickets: the coordinator's stream meets the caller that asked for it, once, and no other."""

from __future__ import annotations

import asyncio
import contextlib
import socket

import pytest

from swarmlet.errors import SwarmletError
from swarmlet.link.network_messages import ConnectRefused, ConnectWant
from swarmlet.link.stream_targets import CallerTarget, PortTarget
from swarmlet.workloads.network.remote import Relayed

TARGET = PortTarget("db.0.1", 5432, by_name=True)


@contextlib.asynccontextmanager
async def asking(relayed: Relayed, accepted=lambda: None):
    """Yield the ticket of a new request, its socket, and the task that carries it."""
    wants: asyncio.Queue[ConnectWant] = asyncio.Queue()
    relayed.send = wants.put
    with socket.socket() as client:
        carrying = asyncio.create_task(relayed.carry(client, "shop", TARGET, accepted))
        want = await wants.get()
        assert want == ConnectWant(want.ticket, "shop", "db.0.1", 5432)
        yield want.ticket, client, carrying


async def assert_no_caller(relayed: Relayed, ticket: int) -> None:
    with pytest.raises(SwarmletError, match="SWL-504"):
        async with relayed.join(CallerTarget(ticket)):
            pass


async def test_a_ticket_gives_the_socket_of_its_caller_once_and_lasts_until_the_stream_ends() -> None:
    relayed, taken = Relayed(), []
    async with (
        asking(relayed) as (waiting, _, other),
        asking(relayed, lambda: taken.append("second")) as (ticket, client, carrying),
    ):
        await assert_no_caller(relayed, ticket + 1)
        async with relayed.join(CallerTarget(ticket)) as ends:
            assert (ends.source, ends.sink, taken) == (client.fileno(), client.fileno(), ["second"])
            relayed.refused(ConnectRefused(ticket))
            await assert_no_caller(relayed, ticket)
            assert not carrying.done()
        assert (await carrying, other.done()) == (None, False)
        relayed.refused(ConnectRefused(waiting, is_full=True))
        assert await other == ConnectRefused(waiting, is_full=True)
    assert not relayed._tickets


@pytest.mark.parametrize("send", [None, asyncio.Queue().put], ids=["lost", "replaced"])
async def test_a_request_is_refused_when_its_connection_to_the_coordinator_ends(send) -> None:
    relayed = Relayed()
    async with asking(relayed) as (ticket, _, carrying):
        relayed.connected(send)
        await assert_no_caller(relayed, ticket)
        assert await carrying == ConnectRefused(ticket)


async def test_without_a_coordinator_a_request_is_refused_at_once() -> None:
    with socket.socket() as client:
        assert isinstance(await Relayed().carry(client, "shop", TARGET, pytest.fail), ConnectRefused)


@pytest.mark.parametrize("turns", [0, 1], ids=["before the stream", "as the stream comes"])
async def test_a_caller_that_another_replica_has_taken_is_given_to_no_stream(turns) -> None:
    relayed = Relayed()
    async with asking(relayed, pytest.fail) as (ticket, _, carrying):
        joining = asyncio.create_task(assert_no_caller(relayed, ticket))
        for _ in range(turns):
            await asyncio.sleep(0)
        carrying.cancel()
        await joining
        await asyncio.wait([carrying])
    assert not relayed._tickets


async def test_the_ticket_of_an_earlier_agent_meets_no_caller() -> None:
    earlier, later = Relayed(), Relayed()
    async with asking(earlier) as (ticket, _, _), asking(later):
        await assert_no_caller(later, ticket)
