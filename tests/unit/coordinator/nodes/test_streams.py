"""A node gets a file even if its connection is busy."""

from __future__ import annotations

import asyncio
import contextlib
from hashlib import sha256
from pathlib import Path

import pytest

from swarmlet.clock import SystemClock
from swarmlet.coordinator.content_store import Content
from swarmlet.coordinator.nodes.relay import MOST_STREAMS
from swarmlet.coordinator.nodes.session import Phase
from swarmlet.coordinator.nodes.streams import Streams
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.errors import Code
from swarmlet.link.stream_messages import ContentNone, ContentWant, StreamClose, StreamOpen
from swarmlet.link.stream_targets import ContentTarget
from swarmlet.model.log_lines import Range
from tests.fakes.records import AGENT, CLUSTER, node
from tests.unit.coordinator.nodes.test_relay import Channel


class Connected:
    """A member's connection over which nothing may be sent."""

    welcomed = True
    relay = None
    most_connections = 0

    def follow(self, _now_ms: int) -> Phase:
        return Phase.MEMBER

    def send(self, message: object) -> bool:
        raise AssertionError(message)


class Member(Channel, Connected):
    node_uid = "uid-pi-1"


@pytest.mark.parametrize("obstacle", ["no room", "too many streams", "a busy node"])
@pytest.mark.parametrize("meanwhile", ["nothing", "another request", "a new connection"])
async def test_a_file_is_sent_once_the_connection_is_no_longer_busy(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, obstacle: str, meanwhile: str
) -> None:
    monkeypatch.setattr("swarmlet.coordinator.nodes.streams.RETRY_S", 0)
    digest, content = sha256(b"text").hexdigest(), Content(tmp_path)
    content.add(digest, 0, 4, [b"text"])
    cluster, peer, tasks = ClusterState(CLUSTER), Member(), []
    cluster.put_node(node("pi-1"))
    cluster.put_agent(peer.node_uid, AGENT)
    peers = {peer.node_uid: peer}
    streams = Streams(
        peers, cluster, SystemClock(), content, lambda work: tasks.append(asyncio.create_task(work))
    )

    async def settle() -> None:
        for _ in range(10):
            await asyncio.sleep(0)

    with contextlib.ExitStack() as logs:
        for _ in range(MOST_STREAMS if obstacle == "too many streams" else 0):
            logs.enter_context(streams.output(peer.node_uid, "web", Range()))
        peer.full = obstacle == "no room"
        await streams.handlers[ContentWant](peer, ContentWant(digest, 0))
        await settle()
        if obstacle == "a busy node":
            await streams.handlers[StreamClose](
                peer, StreamClose(peer.sent.pop().stream, Code.REQUEST_REFUSED)
            )
        if meanwhile == "another request":
            await streams.handlers[ContentWant](peer, ContentWant(digest, 2))
        elif meanwhile == "a new connection":
            peer = peers[peer.node_uid] = Member()
    peer.full = False
    await settle()
    opened = [message for message in peer.sent if isinstance(message, StreamOpen)]
    offsets = {"nothing": [0], "another request": [2], "a new connection": []}[meanwhile]
    assert [message.end for message in opened] == [ContentTarget(digest, offset) for offset in offsets]
    for message in opened:  # a node that no longer needs the file is not asked again
        refusal = StreamClose(message.stream, Code.CONTENT_MISSING, {"digest": digest, "detail": "cancelled"})
        await streams.handlers[StreamClose](peer, refusal)
    await asyncio.wait_for(asyncio.gather(*tasks), 10)


async def test_a_node_learns_that_the_stored_file_was_cut_short(tmp_path: Path) -> None:
    digest, peer, work = sha256(b"text").hexdigest(), Member(), []
    (tmp_path / digest).write_bytes(b"te")
    streams = Streams({}, ClusterState(CLUSTER), SystemClock(), Content(tmp_path), work.append)
    await streams.handlers[ContentWant](peer, ContentWant(digest, 2, 1))
    await work.pop()
    assert peer.sent == [ContentNone(digest, "the file on the coordinator's disk is damaged or was removed")]
