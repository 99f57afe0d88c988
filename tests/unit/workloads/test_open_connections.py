"""Connections that are open when a replica has to end."""

from __future__ import annotations

import asyncio

from swarmlet.workloads.streams import open_connections
from swarmlet.workloads.streams.open_connections import OpenConnections


async def _begun_drain(connections: OpenConnections, most_s: float = 60) -> asyncio.Task[None]:
    task = asyncio.create_task(connections.drain(most_s))
    await asyncio.sleep(0)
    return task


async def test_a_drain_waits_for_a_recent_connection_and_no_longer_than_it_may(monkeypatch) -> None:
    monkeypatch.setattr(open_connections, "RECENT_S", 60)
    connections = OpenConnections()
    with connections.counted():
        await connections.drain(0.001)
        drain = await _begun_drain(connections)
        assert not drain.done()
    await drain
    assert (await _begun_drain(connections)).done()


async def test_a_drain_does_not_wait_for_an_old_connection(monkeypatch) -> None:
    monkeypatch.setattr(open_connections, "RECENT_S", 0)
    connections = OpenConnections()
    with connections.counted():
        assert (await _begun_drain(connections)).done()
