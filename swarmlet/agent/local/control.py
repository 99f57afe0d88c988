"""Controls a running agent over a unix socket: one JSON line in, one JSON line out (L3).

Only this user and root may send commands, by the kernel's information about the caller, and no workload
(``system/caller.py``). ``lifecycle.py`` carries out commands. This module has the socket, its limits and the
client for an event loop (``report/local.py`` has the messages, and a client without an event loop).
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
import socket
from collections.abc import Awaitable, Callable

import msgspec

from swarmlet.errors import Code, SwarmletError
from swarmlet.report.local import MOST_ANSWER, SOCKET_NAME, Answer, Command, address, refusals, unpack
from swarmlet.system.caller import judge

__all__ = ["Command", "ControlServer", "Handler", "bind", "send_command"]

_log = logging.getLogger("swarmlet.agent.control")

#: The longest request, in bytes.
MOST_REQUEST = 4_096
#: Most callers at a time; further callers wait in the backlog.
MOST_CALLERS = 4
#: Seconds that a caller may take to send its command.
REQUEST_S = 5.0
#: Seconds that a caller may stay connected after its answer: a caller in the agent's container that asked it
#: to leave would be killed before it could print the answer.
GONE_S = 0.5

#: Carries out a command and returns the answer. A :class:`SwarmletError` is sent as the answer.
Handler = Callable[[Command], Awaitable[object]]


def bind(data_dir: str) -> socket.socket:
    """Listen on the socket of ``data_dir``, whose lock the caller holds: an existing socket is left over.

    Raises:
        OSError: The directory cannot be written. The agent runs without local control then.
    """
    with contextlib.suppress(FileNotFoundError):
        os.unlink(f"{data_dir}/{SOCKET_NAME}")  # noqa: PTH108
    listener = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    try:
        listener.setblocking(False)  # noqa: FBT003
        # Set the mode before any program can connect: a bound socket accepts only once it listens.
        with address(data_dir) as name:
            listener.bind(name)
        os.chmod(f"{data_dir}/{SOCKET_NAME}", 0o600)  # noqa: PTH101
        listener.listen(MOST_CALLERS)
    except OSError:
        listener.close()
        raise
    return listener


class ControlServer:
    """Answers callers until :meth:`serve` is cancelled."""

    def __init__(self, listener: socket.socket, handler: Handler) -> None:
        self._listener = listener
        self._handler = handler
        self._free = asyncio.Semaphore(MOST_CALLERS)
        self._calls: set[asyncio.Task[None]] = set()

    async def settle(self, timeout_s: float) -> None:
        """Wait until all callers have their answers, at most ``timeout_s`` seconds."""
        if self._calls:
            await asyncio.wait(self._calls, timeout=timeout_s)

    async def serve(self) -> None:
        """Accept callers and answer them; close the socket at the end."""
        loop = asyncio.get_running_loop()
        try:
            async with asyncio.TaskGroup() as group:
                while True:
                    await self._free.acquire()
                    try:
                        caller, _ = await loop.sock_accept(self._listener)
                    except OSError:
                        self._free.release()
                        await asyncio.sleep(0.1)
                        continue
                    call = group.create_task(self._serve_one(caller))
                    self._calls.add(call)
                    call.add_done_callback(self._calls.discard)
        finally:
            self._listener.close()

    async def _serve_one(self, caller: socket.socket) -> None:
        try:
            with caller, contextlib.suppress(OSError, TimeoutError):
                caller.setblocking(False)  # noqa: FBT003
                answer = await self._answer(caller)
                async with asyncio.timeout(REQUEST_S):
                    line = msgspec.json.encode(answer) + b"\n"
                    await asyncio.get_running_loop().sock_sendall(caller, line)
                caller.shutdown(socket.SHUT_WR)
                async with asyncio.timeout(GONE_S):
                    await _read_line(caller, MOST_REQUEST)
        finally:
            self._free.release()

    async def _answer(self, caller: socket.socket) -> Answer:
        peer = judge(caller)
        if peer.uid not in {0, os.geteuid()} or peer.confined:
            extra = {"uid": peer.uid, "pid": peer.pid, "confined": peer.confined}
            _log.warning("refused a client of the control socket", extra=extra)
            user = f"{peer.uid} in a sandbox" if peer.confined else str(peer.uid)
            return Answer(code=Code.FORBIDDEN, fields={"user": user, "role": "owner of the agent"})
        async with asyncio.timeout(REQUEST_S):
            line = await _read_line(caller, MOST_REQUEST)
        try:
            command = msgspec.json.decode(line, type=Command)
        except (msgspec.MsgspecError, UnicodeDecodeError) as fault:
            return Answer(code=Code.USAGE, fields={"detail": str(fault), "hint": "swarmlet --help"})
        try:
            return Answer(result=msgspec.Raw(msgspec.json.encode(await self._handler(command))))
        except SwarmletError as failure:
            return Answer(code=failure.code, fields=failure.fields)
        except Exception as fault:  # noqa: BLE001 - it is logged, and must not end the agent with its workloads
            _log.exception("a command over the control socket failed", extra={"do": command.do[:40]})
            return Answer(code=Code.INTERNAL, fields={"detail": type(fault).__name__})


async def _read_line(connection: socket.socket, limit: int) -> bytes:
    loop = asyncio.get_running_loop()
    data = bytearray()
    while len(data) <= limit:
        chunk = await loop.sock_recv(connection, 65_536)
        data += chunk
        if not chunk or b"\n" in chunk:
            return bytes(data.partition(b"\n")[0])
    raise OSError("the line is too long")


async def send_command(data_dir: str, command: Command, timeout_s: float, *, stay: bool = False) -> object:
    """Send a command to the agent of ``data_dir`` and return its answer.

    Args:
        data_dir: The data directory of the agent.
        command: The command.
        timeout_s: Seconds to wait for the answer.
        stay: Keep the connection open until this process ends, so that the agent waits for it.

    Raises:
        SwarmletError: The agent's own refusal; ``SWL-308`` when no agent runs there, ``SWL-205`` when it does
            not answer in time, ``SWL-701`` when it belongs to another user.
    """
    loop = asyncio.get_running_loop()
    with refusals(data_dir, timeout_s), socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as connection:
        connection.setblocking(False)  # noqa: FBT003
        async with asyncio.timeout(timeout_s):
            with address(data_dir) as name:
                await loop.sock_connect(connection, name)
            await loop.sock_sendall(connection, msgspec.json.encode(command) + b"\n")
            line = await _read_line(connection, MOST_ANSWER)
        if stay:
            connection.detach()  # the kernel closes it with this process
    return unpack(line, data_dir)
