from __future__ import annotations

import asyncio
import contextlib
import itertools
import struct

import pytest

from swarmlet import _native
from swarmlet.coordinator.nodes.relay import MOST_FOLLOWERS, MOST_STREAMS, WINDOW, BrokenStreamError, Relay
from swarmlet.errors import SwarmletError, error
from swarmlet.link.events import Carried
from swarmlet.link.stream_messages import LogsOpen, StreamClose, StreamOpened
from swarmlet.link.stream_targets import PortTarget


class Channel:
    """A connection that keeps what it is given, or has no room."""

    def __init__(self) -> None:
        self.engine, self.conn = self, 1
        self.sent: list = []
        self.full = False

    def send(self, message) -> bool:
        if not self.full:
            self.sent.append(message)
        return not self.full

    def send_frame(self, kind: int, stream: int, payload: bytes) -> bool:
        assert kind == _native.KIND_CREDIT
        if not self.full:
            self.sent.append((stream, struct.unpack(">I", payload)[0]))
        return not self.full

    def carry(self, conn: int, stream: int, source, sink, **terms: int) -> bool:
        return not self.full

    def drop_stream(self, conn: int, stream: int, *, gently: bool) -> None:
        pass

    def granted(self, stream: int) -> int:
        return sum(one[1] for one in self.sent if isinstance(one, tuple) and one[0] == stream)


async def everything(stream) -> bytes:
    return b"".join([chunk async for chunk in stream.read()])


async def test_a_stream_is_asked_for_and_ends_when_the_node_ends_it() -> None:
    channel = Channel()
    relay = Relay(channel)
    with relay.output(LogsOpen(0, "w.0.1", follow=True, tail=5)) as stream:
        assert channel.sent == [LogsOpen(1, "w.0.1", follow=True, tail=5), (1, WINDOW)]
        reader = asyncio.create_task(everything(stream))
        relay.data(1, b"one\n")
        await asyncio.sleep(0)
        relay.data(1, b"two\n")
        relay.closed(StreamClose(1))
        assert await reader == b"one\ntwo\n"
    assert StreamClose(1) not in channel.sent


async def test_empty_frames_are_not_kept_however_many_come() -> None:
    channel = Channel()
    relay = Relay(channel)
    with relay.output(LogsOpen(0, "a", follow=True)) as stream:
        for _ in range(1000):
            relay.data(1, b"")
        relay.data(1, b"x")
        relay.closed(StreamClose(1))
        assert [chunk async for chunk in stream.read()] == [b"x"]


async def test_a_reader_that_goes_away_closes_the_stream() -> None:
    channel = Channel()
    relay = Relay(channel)
    with relay.output(LogsOpen(0, "a", follow=True)):
        pass
    assert channel.sent[-1] == StreamClose(1)
    relay.data(1, b"late")
    relay.closed(StreamClose(1))


async def test_credit_follows_what_was_read_and_never_exceeds_the_window() -> None:
    channel = Channel()
    relay = Relay(channel)
    sent = 0
    with relay.output(LogsOpen(0, "a", follow=True)) as stream:
        chunks = stream.read()
        for _ in range(100):
            while channel.granted(1) - sent >= 32_768:
                relay.data(1, bytes(32_768))
                sent += 32_768
            await anext(chunks)
            assert channel.granted(1) <= sent + WINDOW
        assert sent > 10 * WINDOW


async def test_a_node_that_ignores_its_credit_loses_the_stream() -> None:
    relay = Relay(Channel())
    with relay.output(LogsOpen(0, "a", follow=True)) as stream:
        for _ in range(3 * WINDOW // 65_536):
            relay.data(1, bytes(65_536))
        with pytest.raises(BrokenStreamError, match="more data than the coordinator requested"):
            await everything(stream)


async def test_what_is_owed_is_granted_once_there_is_room() -> None:
    channel = Channel()
    relay = Relay(channel)
    with relay.output(LogsOpen(0, "a", follow=True)) as stream:
        for _ in range(4):
            relay.data(1, bytes(65_536))
        channel.full = True
        chunks = stream.read()
        for _ in range(4):
            await anext(chunks)
        assert channel.granted(1) == WINDOW
        channel.full = False
        relay.drained()
        assert channel.granted(1) == WINDOW + 3 * 65_536  # the last chunk is still being looked at


async def test_streams_end_with_their_connection() -> None:
    relay = Relay(Channel())
    with relay.output(LogsOpen(0, "a", follow=True)) as stream:
        relay.data(1, b"last words")
        relay.close()
        chunks = stream.read()
        assert await anext(chunks) == b"last words"
        with pytest.raises(BrokenStreamError, match="connection to the node was closed"):
            await anext(chunks)


async def test_a_failure_on_the_node_is_told_in_words() -> None:
    relay = Relay(Channel())
    with relay.output(LogsOpen(0, "a", follow=True)) as stream:
        relay.closed(StreamClose(1, "SWL-504"))
        with pytest.raises(BrokenStreamError, match="SWL-504"):
            await everything(stream)


async def test_a_busy_connection_opens_nothing() -> None:
    channel = Channel()
    channel.full = True
    relay = Relay(channel)
    with pytest.raises(BrokenStreamError, match="busy"), relay.output(LogsOpen(0, "a", follow=True)):
        pass


async def test_numbers_go_round_and_are_never_shared() -> None:
    relay = Relay(Channel())
    relay._last = 65_534
    with (
        relay.output(LogsOpen(0, "a", follow=True)) as first,
        relay.output(LogsOpen(0, "b", follow=True)) as second,
    ):
        assert (first.number, second.number) == (65_535, 1)
        relay._last = 65_534
        with relay.output(LogsOpen(0, "c", follow=True)) as third:
            assert third.number == 2


async def test_streams_of_one_connection_are_bounded() -> None:
    relay = Relay(Channel())
    with contextlib.ExitStack() as stack:
        for follow, most in ((True, MOST_FOLLOWERS), (False, MOST_STREAMS)):
            for _ in range(most):
                stack.enter_context(relay.output(LogsOpen(0, "a", follow=follow)))
            with pytest.raises(BrokenStreamError, match=f"{most} streams from the node are already open"):
                stack.enter_context(relay.output(LogsOpen(0, "a", follow=follow)))


async def test_the_number_of_an_old_stream_is_not_the_next_one_after_its_end() -> None:
    relay = Relay(Channel())
    with relay.output(LogsOpen(0, "a", follow=True)) as old:
        relay._last = 65_535
    with relay.output(LogsOpen(0, "a", follow=True)) as new:
        assert (old.number, new.number) == (1, 2)


async def test_streams_that_wait_together_ask_the_node_once() -> None:
    relay = Relay(channel := Channel())
    asking = asyncio.gather(*(relay._is_responsive() for _ in range(2 * MOST_STREAMS)))
    await asyncio.sleep(0)
    relay.closed(StreamClose(1, "SWL-504"))
    assert all(await asking)
    assert sum(isinstance(sent, LogsOpen) for sent in channel.sent) == 1


async def test_an_end_for_which_the_connection_had_no_room_is_sent_later() -> None:
    relay = Relay(channel := Channel())
    with relay.output(LogsOpen(0, "a", follow=True)):
        channel.full = True
    channel.full = False
    relay.drained()
    relay.drained()
    assert channel.sent.count(StreamClose(1)) == 1


@pytest.mark.parametrize("order", list(itertools.permutations(["engine", "node", "connection"])))
async def test_a_joined_stream_ends_in_whatever_order_its_ends_are_told(order) -> None:
    channel = Channel()
    relay = Relay(channel)

    async def use() -> None:
        end = PortTarget("w.0.1", 80)
        async with relay.open_stream(end, lambda why: error("SWL-518", node="n", detail=why)) as node_stream:
            await node_stream.carry(0, 1)

    using = asyncio.create_task(use())
    await asyncio.sleep(0)
    relay.opened(StreamOpened(1, 1000))
    await asyncio.sleep(0.001)
    told = {
        "engine": lambda: relay.carried(Carried(1, 1, 5, 5, 0)),
        "node": lambda: relay.closed(StreamClose(1)),
        "connection": relay.close,
    }
    for name in order:
        told[name]()
        await asyncio.sleep(0)
    async with asyncio.timeout(5):
        await asyncio.gather(using, return_exceptions=True)
    assert StreamClose(1) not in channel.sent, "the node has forgotten that number"
    with contextlib.ExitStack() as stack:
        for _ in range(MOST_STREAMS):  # its place is free
            stack.enter_context(relay.output(LogsOpen(0, "a")))


async def refuse_the_unknown(relay: Relay, channel: Channel) -> None:
    """Be a node whose workload is quiet."""
    done = 0
    while True:
        await asyncio.sleep(0.001)
        for message in channel.sent[done:]:
            if isinstance(message, LogsOpen) and message.assignment_id != "w.0.1":
                relay.closed(StreamClose(message.stream, "SWL-504", {"name": message.assignment_id}))
        done = len(channel.sent)


@pytest.fixture
def hasty(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("swarmlet.coordinator.nodes.relay.QUIET_S", 0.01)
    monkeypatch.setattr("swarmlet.link.node_stream.QUIET_S", 0.01)


@pytest.mark.usefixtures("hasty")
async def test_a_node_that_answers_nothing_at_all_is_waited_for_no_longer(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("swarmlet.coordinator.nodes.relay.ANSWER_S", 0.01)
    relay = Relay(Channel())
    with (
        relay.output(LogsOpen(0, "w.0.1", follow=True)) as stream,
        pytest.raises(BrokenStreamError, match="the node is not responding"),
    ):
        await everything(stream)
    with pytest.raises(SwarmletError, match="the node is not responding"):
        async with relay.open_stream(
            PortTarget("w.0.1", 80), lambda why: error("SWL-518", node="n", detail=why)
        ):
            pass


@pytest.mark.usefixtures("hasty")
async def test_a_quiet_workload_on_a_node_that_answers_may_be_quiet_for_long() -> None:
    channel = Channel()
    relay = Relay(channel)
    node = asyncio.create_task(refuse_the_unknown(relay, channel))
    with relay.output(LogsOpen(0, "w.0.1", follow=True)) as stream:
        reader = asyncio.create_task(everything(stream))
        async with asyncio.timeout(10):
            while not any(isinstance(one, LogsOpen) and one.stream == 2 for one in channel.sent):
                await asyncio.sleep(0.001)
        await asyncio.sleep(0.05)
        assert not reader.done()
        relay.data(1, b"late")
        relay.closed(StreamClose(1))
        assert await reader == b"late"
    assert sum(isinstance(one, LogsOpen) for one in channel.sent) == 2, "it is asked once"
    node.cancel()
