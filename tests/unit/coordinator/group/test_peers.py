"""What one coordinator says of another one that does not answer."""

from __future__ import annotations

import asyncio
import socket
import ssl
from types import SimpleNamespace

import pytest

from swarmlet.coordinator.peers.connections import Peer
from swarmlet.coordinator.peers.peer_client import OtherCoordinators
from swarmlet.errors import SwarmletError
from swarmlet.model.coordinators import CoordinatorRecord


async def test_a_coordinator_is_not_heard_while_its_report_is_overdue() -> None:
    now = SimpleNamespace(s=100.0)
    peer = Peer(CoordinatorRecord(2, "b", "", (), 0), SimpleNamespace(boot=lambda: now.s))
    peer.connected()
    assert peer.is_heard()
    peer.reported('{"wall_ms": 1}')
    asked = asyncio.Queue()
    asking = asyncio.create_task(peer.ask_for_reports(SimpleNamespace(send_str=asked.put)))
    await asked.get()
    assert peer.is_heard()
    now.s += 3
    assert not peer.is_heard()
    peer.reported('{"wall_ms": 1}')
    assert peer.is_heard()
    asking.cancel()


async def test_a_refused_connection_is_named_in_plain_words() -> None:
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        api = f"127.0.0.1:{closed.getsockname()[1]}"
        others = OtherCoordinators(1, ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), "key")
        with pytest.raises(SwarmletError, match=f"b is not responding: {api}: connection refused\n"):
            await others.get(CoordinatorRecord(2, "b", api, (), 0), "/")
