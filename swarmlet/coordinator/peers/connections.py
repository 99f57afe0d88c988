"""Exchanges messages with the other coordinators, on one connection to each, in a thread of its own.

A leader that starts keeps its event loop busy for seconds, and the others would take its silence for a
failure. So the messages of the group do not wait for that loop. A message may be lost, and is lost without a
connection: the sender repeats a message that still matters.

Binary frames are messages of the log. A text frame asks for a report, and a text frame answers it.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import logging
import math
import threading
from collections.abc import Callable, Coroutine, Iterable, Mapping
from typing import Final

import aiohttp
import msgspec

from swarmlet.clock import Clock
from swarmlet.coordinator.group.leader_health import Report
from swarmlet.coordinator.host.tasks import cancel_all, wait_for_first
from swarmlet.link.outbox import Outbox
from swarmlet.link.tls import Context
from swarmlet.model.coordinators import CoordinatorRecord

#: Most messages that wait for one member.
WAITING: Final = 256
#: Seconds between two tries to connect to a member, and for one try.
_PAUSE_S: Final = 0.3
_CONNECT_S: Final = 2.0
#: Seconds for a member to confirm the end of a connection.
_CLOSE_S: Final = 0.5
#: Seconds between two reports, for one to arrive so that its time counts, and for which one is valid.
_REPORT_S: Final = 1.0
_SLOWEST_S: Final = 2.0
_VALID_S: Final = 4.0
#: Seconds of silence after which a connection counts as broken.
HEARTBEAT_S: Final = 5.0
#: Most bytes of a message: log entries are sent in megabytes.
LONGEST: Final = 64 * 1024 * 1024
PATH: Final = "/group/messages"

logger = logging.getLogger("swarmlet.coordinator.api.group.peers")


class Peer:
    """Another coordinator, and the messages to send to it."""

    def __init__(self, record: CoordinatorRecord, clock: Clock) -> None:
        self.record = record
        self.answers = False
        self.waiting: Outbox[bytes] = Outbox(WAITING)
        self._clock = clock
        self._asked_s = 0.0
        self._answered = asyncio.Event()
        #: The last report with the time of its arrival.
        self._report: tuple[Report | None, float] = (None, 0.0)

    def report(self) -> Report | None:
        """Return the coordinator's report, with its times as they are now, if a valid one is there."""
        report, arrived_s = self._report
        age_s = self._clock.boot() - arrived_s
        if report is None or not self.answers or age_s > _VALID_S:
            return None
        age_ms = int(age_s * 1000)
        cluster_ms = report.cluster_ms and report.cluster_ms + age_ms
        return msgspec.structs.replace(report, wall_ms=report.wall_ms + age_ms, cluster_ms=cluster_ms)

    def is_heard(self) -> bool:
        """Return whether there is a connection on which no report is overdue; a cut shows here first."""
        is_overdue = not self._answered.is_set() and self._clock.boot() - self._asked_s > _SLOWEST_S
        return self.answers and not is_overdue

    def connected(self) -> None:
        """Begin with a new connection."""
        self._report, self._asked_s, self.answers = (None, 0.0), self._clock.boot(), True

    async def ask_for_reports(self, line: aiohttp.ClientWebSocketResponse) -> None:
        """Ask for one report after the other, until stopped."""
        while True:
            self._answered.clear()
            self._asked_s = self._clock.boot()
            await line.send_str("?")
            await self._answered.wait()
            await asyncio.sleep(_REPORT_S)

    def reported(self, text: str) -> None:
        """Keep a report, unless it took so long that its time says little."""
        now_s = self._clock.boot()
        with contextlib.suppress(msgspec.MsgspecError):
            is_timely = now_s - self._asked_s <= _SLOWEST_S
            self._report = (msgspec.json.decode(text, type=Report), now_s if is_timely else -math.inf)
        self._answered.set()

    def send(self, message: bytes) -> None:
        """Queue a message, if there is a connection."""
        if self.answers:
            self.waiting.put(message)

    async def pass_on(self, line: aiohttp.ClientWebSocketResponse) -> None:
        """Send queued messages until stopped."""
        async for message in self.waiting.messages():
            await line.send_bytes(message)


class Peers:
    """Connections to all other coordinators. Any thread may use them.

    Args:
        own: The number of this coordinator.
        trust: The TLS context that verifies the others' certificates.
        headers: Headers that prove that this is a coordinator.
        receive: Handles each received message without waiting.
        clock: This machine's clock.
    """

    def __init__(
        self,
        own: int,
        trust: Context,
        headers: Mapping[str, str],
        receive: Callable[[bytes], None],
        clock: Clock,
    ) -> None:
        self._own = own
        self._trust = trust
        self._headers = headers
        self._receive = receive
        self._clock = clock
        self._peers: dict[int, Peer] = {}
        self._tasks: dict[int, asyncio.Task[None]] = {}
        #: The event loop of the thread, also for other work that must not wait.
        self.loop = self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, name="group", daemon=True)
        self._thread.start()

    def put(self, records: Iterable[CoordinatorRecord]) -> None:
        """Connect to these coordinators, and disconnect from all others."""
        self._loop.call_soon_threadsafe(self._put, {record.number: record for record in records})

    def send(self, number: int, message: bytes) -> None:
        """Send a message to a member, unless this is closed."""
        with contextlib.suppress(RuntimeError):
            self._loop.call_soon_threadsafe(self._send, number, message)

    def answering(self) -> frozenset[int]:
        """Return the numbers of the coordinators with a connection."""
        return frozenset(number for number, peer in list(self._peers.items()) if peer.answers)

    def heard(self) -> frozenset[int]:
        """Return the numbers of the coordinators with a connection and without an overdue report."""
        return frozenset(number for number, peer in list(self._peers.items()) if peer.is_heard())

    def reports(self) -> dict[int, Report]:
        """Return the valid reports of the other coordinators, by their numbers."""
        reports = ((number, peer.report()) for number, peer in list(self._peers.items()))
        return {number: report for number, report in reports if report is not None}

    def run(self, work: Coroutine[None, None, None]) -> concurrent.futures.Future[None]:
        """Start a coroutine in the thread; it ends with the thread at the latest."""
        return asyncio.run_coroutine_threadsafe(work, self._loop)

    def close(self) -> None:
        """Close all connections; blocks for a moment."""
        with contextlib.suppress(TimeoutError):
            asyncio.run_coroutine_threadsafe(self._close_all(), self._loop).result(_CONNECT_S)
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join(_CONNECT_S)
        self._loop.close()

    # ---- the thread

    def _put(self, records: Mapping[int, CoordinatorRecord]) -> None:
        others = {number: record for number, record in records.items() if number != self._own}
        for number in [member for member, peer in self._peers.items() if others.get(member) != peer.record]:
            self._tasks.pop(number).cancel()
            del self._peers[number]
        for number in others.keys() - self._peers.keys():
            peer = self._peers[number] = Peer(others[number], self._clock)
            self._tasks[number] = self._loop.create_task(self._keep_connected(peer))

    def _send(self, number: int, message: bytes) -> None:
        if number in self._peers:
            self._peers[number].send(message)

    async def _close_all(self) -> None:
        """End all tasks of the thread, and with them the connections."""
        await cancel_all(asyncio.all_tasks() - {asyncio.current_task()})

    async def _keep_connected(self, peer: Peer) -> None:
        timeout = aiohttp.ClientTimeout(total=None, connect=_CONNECT_S, sock_connect=_CONNECT_S)
        async with aiohttp.ClientSession(timeout=timeout, headers=dict(self._headers)) as session:
            while True:
                with contextlib.suppress(aiohttp.ClientError, OSError, RuntimeError):
                    await self._exchange(peer, session)
                if peer.answers:
                    logger.warning("a coordinator does not respond", extra={"coordinator": peer.record.name})
                peer.answers = False
                peer.waiting.clear()
                await asyncio.sleep(_PAUSE_S)

    async def _exchange(self, peer: Peer, session: aiohttp.ClientSession) -> None:
        """Pass messages on in both directions until the connection breaks."""
        url = f"https://{peer.record.api}{PATH}"
        # A process that stands still accepts a connection and never answers it.
        async with asyncio.timeout(HEARTBEAT_S):
            line = await session.ws_connect(
                url, ssl=self._trust, heartbeat=HEARTBEAT_S, compress=0, max_msg_size=LONGEST
            )
        try:
            peer.connected()
            await wait_for_first(self._read(peer, line), peer.pass_on(line), peer.ask_for_reports(line))
        finally:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(_CLOSE_S):
                    await line.close()

    async def _read(self, peer: Peer, line: aiohttp.ClientWebSocketResponse) -> None:
        async for message in line:
            if message.type is aiohttp.WSMsgType.BINARY:
                self._receive(message.data)
            elif message.type is aiohttp.WSMsgType.TEXT:
                peer.reported(message.data)
