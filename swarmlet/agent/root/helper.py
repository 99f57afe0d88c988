"""The root helper: serves one request of the agent on its standard input, which is a socket, and ends.

systemd starts it outside the agent's sandbox (``boot/root_helper.py``). An agent that is root on the host
starts it as a child. It reads no settings and nothing from the data directory, which the agent can write.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import select
import signal
import socket
import time
from collections.abc import Callable
from functools import partial
from typing import Final

import msgspec

from swarmlet.agent.root.caller import MainProcess, admit_caller, find_main_process, read_peer
from swarmlet.agent.root.commands import HostProcess
from swarmlet.boot import systemd
from swarmlet.boot.manager import attempt, complaint
from swarmlet.errors import Exit
from swarmlet.model import exec_frames
from swarmlet.model.exec_frames import Part, Size
from swarmlet.model.root_messages import LENGTH, PARENT, RootRequest, read_length
from swarmlet.model.text import printable
from swarmlet.workloads.exec_session import serve_parts
from swarmlet.workloads.processes.exec_session import begin

#: Seconds for the agent to send its request.
_REQUEST_S: Final = 30.0
#: Seconds before a reboot, in which the agent tells its coordinator that the reboot begins.
_NOTICE_S: Final = 1.0
#: The exit codes of a shell for a program that is missing, and for one that cannot be started.
_NOT_FOUND, _NOT_STARTED = 127, 126


def run_helper(caller: str, log: Callable[[str], object]) -> int:
    """Serve the connection on standard input, and return the exit code of this process.

    Args:
        caller: The unit of systemd whose main process is served, or ``parent``.
        log: Writes a line for the owner of the device.
    """
    find_main = partial(MainProcess, os.getppid()) if caller == PARENT else partial(find_main_process, caller)
    try:
        with socket.socket(fileno=os.dup(0)) as connection:
            connection.settimeout(_REQUEST_S)
            if not admit_caller(connection, find_main):
                log("refused process {} of user {}, which is not the agent".format(*read_peer(connection)))
                return Exit.REFUSED
            length = read_length(_receive(connection, LENGTH.size))
            request = msgspec.json.decode(_receive(connection, length), type=RootRequest)
            log(f"{_describe(request)} for an administrator of the cluster")
            if request.reboot:
                _reboot(connection)
            else:
                asyncio.run(_run_command(connection, request))
    except (OSError, ValueError, msgspec.MsgspecError) as fault:
        log(f"the request failed: {fault}")
        return Exit.FAILED
    return Exit.DONE


def _receive(connection: socket.socket, count: int) -> bytes:
    data = bytearray()
    while len(data) < count and (more := connection.recv(count - len(data))):
        data += more
    return bytes(data)


def _describe(request: RootRequest) -> str:
    """Return what a request does, without the arguments of its command, which may be secret."""
    if request.reboot:
        return "rebooting"
    return f"running {printable(request.command[0], 255)}" if request.command else "opening a shell"


def _reboot(connection: socket.socket) -> None:
    time.sleep(_NOTICE_S)
    done = attempt("systemctl", "reboot") if systemd.is_running() else attempt("reboot")
    _send_end(connection, done.returncode, complaint(done) if done.returncode else "")


def _send_end(connection: socket.socket, code: int, message: str) -> None:
    errors = exec_frames.packed(Part.ERRORS, message[-1000:].encode(errors="replace")) if message else b""
    connection.sendall(errors + exec_frames.packed_exit(code))
    _await_close(connection)


def _await_close(connection: socket.socket) -> None:
    """Discard input until the agent closes: closing with unread input would reset the connection."""
    with contextlib.suppress(OSError):
        connection.shutdown(socket.SHUT_WR)
        connection.settimeout(_REQUEST_S)
        while connection.recv(exec_frames.MOST):
            pass


async def _run_command(connection: socket.socket, request: RootRequest) -> None:
    async def start(*, streams: tuple[int, int, int], terminal: bool) -> HostProcess:
        return HostProcess(request.command, streams, terminal=terminal)

    try:
        session = await begin(start, None if request.terminal is None else Size(*request.terminal))
    except (OSError, ValueError) as fault:
        is_missing = isinstance(fault, FileNotFoundError)
        why = "command not found" if is_missing else (getattr(fault, "strerror", "") or str(fault)).lower()
        program, newline = next(iter(request.command), "the shell"), "\r\n" if request.terminal else "\n"
        _send_end(connection, _NOT_FOUND if is_missing else _NOT_STARTED, f"{program}: {why}{newline}")
        return
    loop = asyncio.get_running_loop()
    connection.setblocking(False)  # noqa: FBT003 - the parameter has no name
    with select.epoll() as hangup:

        def hang_up() -> None:
            loop.remove_reader(hangup)
            session.kill()

        # Reading cannot tell: it waits while the command takes no input.
        hangup.register(connection, select.EPOLLRDHUP)
        loop.add_reader(hangup, hang_up)
        loop.add_signal_handler(signal.SIGTERM, session.kill)
        try:
            await serve_parts(connection, session)
        finally:
            loop.remove_reader(hangup)
            await session.close()
    _await_close(connection)
