"""Decides whether the root helper serves the process at the other end of its socket. Blocks.

A user ID proves nothing: workloads may have the agent's, and it is root where the agent may use Docker. A
control group proves nothing either, since workloads are in the agent's. So the helper asks systemd for the
main process of the agent's unit. Only that process can name a successor (``NotifyAccess=main``).

The kernel remembers the number of the process that connected, even after that process has passed the
connection on and ended, and a later agent may get the same number. So the caller must also repeat a new
random challenge, to which the kernel adds the sender, while the main process stays the same.
"""

from __future__ import annotations

import os
import socket
import struct
from collections.abc import Callable
from typing import Final, NamedTuple

from swarmlet.boot.manager import attempt
from swarmlet.model.root_messages import Greeting, pack_message

_CREDENTIALS: Final = struct.Struct("iII")
_CHALLENGE_BYTES: Final = 16


class MainProcess(NamedTuple):
    """The process that the helper serves, or 0 if there is none; ``run`` differs for each of its starts."""

    pid: int
    run: str = ""


def find_main_process(unit: str) -> MainProcess:
    """Return the main process of a unit of the system."""
    shown = attempt("systemctl", "show", "--property=MainPID,InvocationID", unit).stdout
    facts = dict(line.partition("=")[::2] for line in shown.splitlines())
    pid = facts.get("MainPID", "")
    return MainProcess(int(pid) if pid.isdecimal() else 0, facts.get("InvocationID", ""))


def read_peer(connection: socket.socket) -> tuple[int, int]:
    """Return the process that opened a connection and its user; the process is 0 if it is invisible here."""
    raw = connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _CREDENTIALS.size)
    pid, uid, _gid = _CREDENTIALS.unpack(raw)
    return pid, uid


def admit_caller(connection: socket.socket, find_main: Callable[[], MainProcess]) -> bool:
    """Greet the caller, and return whether it is the main process. Nothing is read from any other process.

    Raises:
        OSError: The caller is gone, or does not answer within the connection's timeout.
    """
    main = find_main()
    if not main.pid or read_peer(connection)[0] != main.pid:
        connection.sendall(pack_message(Greeting()))
        return False
    challenge = os.urandom(_CHALLENGE_BYTES)
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
    connection.sendall(pack_message(Greeting(challenge)))
    # One read never joins the bytes of two senders.
    answer, extras, _flags, _address = connection.recvmsg(
        len(challenge), socket.CMSG_SPACE(_CREDENTIALS.size)
    )
    senders = [
        _CREDENTIALS.unpack(data)[0]
        for level, kind, data in extras
        if (level, kind) == (socket.SOL_SOCKET, socket.SCM_CREDENTIALS)
    ]
    return answer == challenge and senders == [main.pid] and find_main() == main
