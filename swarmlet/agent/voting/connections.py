"""Votes for a node: keeps a connection to each coordinator, and exchanges messages over them.

No coordinator has to reach the node. A coordinator may be away for any time; every connected one gets its
answers.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Mapping
from pathlib import Path
from typing import Final

import msgspec

from swarmlet._native import KIND_CONTROL, NativeError
from swarmlet.agent.connection.node import Node
from swarmlet.agent.voting.log import VOTES, Log, forget
from swarmlet.errors import SwarmletError
from swarmlet.link.engine import Connection, ConnectionClosedError
from swarmlet.link.messages import Vote
from swarmlet.link.outbox import Outbox
from swarmlet.link.pieces import Assembly
from swarmlet.link.voting import LONGEST, UNHEARD_S, Ballot, Begin, Enter, Forget, ballots, decode, encode

#: Seconds for a connection, and the first and the longest pause between two attempts.
_CONNECT_S: Final = 2.0
_PAUSE_S: Final = 0.3
_LONGEST_PAUSE_S: Final = 5.0
#: Seconds after which a failed vote is started again: the disk may have space then.
_AGAIN_S: Final = 60.0
#: Seconds that a connection may stay without messages.
_QUIET_S: Final = 3600.0
#: Most messages that wait for a coordinator.
_WAITING: Final = 64

_log = logging.getLogger("swarmlet.agent.voting.lines")


class _CoordinatorConnection:
    """The connection to one coordinator."""

    def __init__(self, address: str) -> None:
        self.address = address
        self.waiting: Outbox[bytes] = Outbox(_WAITING)
        self.is_open = False

    def put(self, message: bytes) -> None:
        if self.is_open:
            self.waiting.put(message)


async def vote(data_dir: str, wanted: Vote, node: Node) -> None:
    """Vote until cancelled. While the disk refuses the log, the node runs without its vote."""
    while True:
        pause_s = _AGAIN_S
        try:
            await _Voter(data_dir, wanted, node).run()
        except* (NativeError, OSError) as failures:
            failure = failures.exceptions[0]
            _log.warning("this node cannot vote in coordinator elections for now: %s", failure)
            if failure.args[0] == "log-damaged":  # the coordinators then add this node as a new voter
                await asyncio.to_thread(forget, Path(data_dir, VOTES))
                pause_s = _PAUSE_S
        await asyncio.sleep(pause_s)


class _Voter:
    def __init__(self, data_dir: str, wanted: Vote, node: Node) -> None:
        self._number = wanted.number
        self._log = Log(data_dir, wanted.number)
        self._node = node
        self._lines: Mapping[int, _CoordinatorConnection] = {
            number: _CoordinatorConnection(address) for number, address in wanted.coordinators
        }
        self._log_lock = asyncio.Lock()
        self._failed: asyncio.Future[None] = asyncio.get_running_loop().create_future()

    async def run(self) -> None:
        await asyncio.to_thread(self._log.open)
        self._listen(on=True)
        try:
            async with asyncio.TaskGroup() as tasks:
                for line in self._lines.values():
                    tasks.create_task(self._keep_open(line))
                await self._failed
        finally:
            self._listen(on=False)
            await asyncio.to_thread(self._log.close)

    # ---- the log

    def _listen(self, *, on: bool) -> None:
        """Start or stop reading the member's events: its descriptor is closed together with it."""
        if self._log.member is None:
            return
        loop, descriptor = asyncio.get_running_loop(), self._log.member.event_fd()
        if on:
            loop.add_reader(descriptor, self._turn)
        else:
            loop.remove_reader(descriptor)

    def _turn(self) -> None:
        try:
            for number, message in self._log.turn():
                if number in self._lines:
                    self._lines[number].put(message)
        except NativeError as failure:
            self._listen(on=False)
            if not self._failed.done():
                self._failed.set_exception(failure)

    async def _begin(self, message: Begin) -> None:
        async with self._log_lock:
            self._listen(on=False)
            await asyncio.to_thread(self._log.begin, message)
            self._listen(on=True)
        _log.info(
            "this node now stores a copy of the coordinators' replicated log", extra={"from": message.index}
        )

    async def _drop(self, index: int | None = None) -> None:
        async with self._log_lock:
            await asyncio.to_thread(self._log.drop, index)

    # ---- the connections

    async def _keep_open(self, line: _CoordinatorConnection) -> None:
        pause_s = _PAUSE_S
        while True:
            try:
                connection = await self._connect(line.address)
                if connection is not None:
                    pause_s = _PAUSE_S
                    await self._pass(line, connection)
            except (ConnectionClosedError, TimeoutError, SwarmletError, msgspec.MsgspecError) as failure:
                _log.debug("no connection to a coordinator for voting", extra={"why": str(failure)})
            line.is_open = False
            line.waiting.clear()
            await asyncio.sleep(pause_s)
            pause_s = min(2 * pause_s, _LONGEST_PAUSE_S)

    async def _connect(self, name: str) -> Connection | None:
        for address in await self._node.resolve(name):
            with contextlib.suppress(ConnectionClosedError, TimeoutError, NativeError):
                connection = self._node.dial(address, self._node.tls_identity().tls, _CONNECT_S, UNHEARD_S)
                await connection.opened(2 * _CONNECT_S)
                return connection
        return None

    async def _pass(self, line: _CoordinatorConnection, connection: Connection) -> None:
        """Exchange messages until the connection ends."""
        hello = Enter(self._number, is_new=self._log.member is None)
        await connection.send_frame(KIND_CONTROL, 0, encode(hello))
        line.is_open = True
        tasks = [
            asyncio.ensure_future(coroutine)
            for coroutine in (self._receive(connection), self._send(line, connection))
        ]
        try:
            done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            for task in done:
                task.result()
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
            connection.close()

    async def _send(self, line: _CoordinatorConnection, connection: Connection) -> None:
        async for message in line.waiting.messages():
            for piece in ballots(message):
                await connection.send_frame(KIND_CONTROL, 0, encode(piece))

    async def _receive(self, connection: Connection) -> None:
        assembly = Assembly(LONGEST)
        while True:
            received = decode((await connection.receive_frame(_QUIET_S)).payload)
            match received:
                case Ballot():
                    message = assembly.add(received)
                    if message is not None and self._log.member is not None:
                        self._log.member.receive(message)
                        if self._log.is_long:
                            await self._drop()
                case Begin():
                    await self._begin(received)
                case Forget():
                    await self._drop(received.index)
