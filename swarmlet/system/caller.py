"""Finds the user at the other end of a unix socket, and whether its process is a workload.

A workload of an agent that is not root runs as the agent's own user, and no sandbox of this kernel keeps a
process from connecting to a socket by its path. So each server for local clients asks this module whether a
client is more confined than the server, as every workload is from its start to its end. This module decides
nothing else.

The check happens once, when the connection is accepted, and holds for its life: the kernel reports the
process that connected, not the one that writes, and the number of an ended process is reused. So a connection
has the rights of the process that opened it, even if a child inherited it or another process received it.
"""

from __future__ import annotations

import errno
import os
import select
import socket
import struct
from typing import Final, NamedTuple, Protocol

_CREDENTIALS = struct.Struct("3i")
_DESCRIPTOR = struct.Struct("i")
#: SO_PEERPIDFD (Linux 6.5), which the socket module does not name.
_PEER_PIDFD: Final = 77


class Connected(Protocol):
    """A connected unix socket, or the event loop's view of one."""

    def getsockopt(self, level: int, option: int, size: int, /) -> bytes:
        """Return an option's bytes."""
        ...


class Caller(NamedTuple):
    """A process and its user, as the kernel saw them when it connected; ``pid`` 0 is an invisible process."""

    pid: int
    uid: int
    #: The process is more confined than this one, or ended before the check.
    confined: bool


class Confinement(NamedTuple):
    """Restrictions that a process cannot drop (proc(5)): no_new_privs, and its system call filters."""

    no_new_privs: int
    filters: int


_FREE: Final = Confinement(0, 0)


def judge(connection: Connected) -> Caller:
    """Return the process that opened a connection. Call this once, right after accepting the connection."""
    raw = connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _CREDENTIALS.size)
    pid, uid, _gid = _CREDENTIALS.unpack(raw)
    # A process without a number is outside this process namespace, where no workload of this agent runs.
    return Caller(pid, uid, confined=pid != 0 and _is_confined(connection, pid))


def _is_confined(connection: Connected, pid: int) -> bool:
    try:
        process = _process_of(connection)
    except OSError:
        return True  # the process ended, or cannot be examined now
    try:
        peer = _confinement(str(pid))
        # A process keeps its number until it ends, so a process that still runs is the one whose status was
        # read.
        if peer is None or (process is not None and _is_over(process)):
            return True
    finally:
        if process is not None:
            os.close(process)
    if peer == _FREE:
        return False  # most processes are, and nothing is less confined
    own = _confinement("self")
    return own is not None and (peer.no_new_privs > own.no_new_privs or peer.filters > own.filters)


def _process_of(connection: Connected) -> int | None:
    """Return a descriptor of the process that connected, which never refers to another process.

    ``None`` where the kernel has no such descriptors (before 6.5): there only the number identifies the
    process, from the moment at which the connection is accepted.

    Raises:
        OSError: The process ended.
    """
    try:
        raw = connection.getsockopt(socket.SOL_SOCKET, _PEER_PIDFD, _DESCRIPTOR.size)
    except OSError as refusal:
        if refusal.errno == errno.ENOPROTOOPT:
            return None
        raise
    return int(_DESCRIPTOR.unpack(raw)[0])


def _is_over(process: int) -> bool:
    """Return whether a process ended: its descriptor is readable then (pidfd_open(2))."""
    poll = select.poll()
    poll.register(process, select.POLLIN)
    return bool(poll.poll(0))


def read_confinement(status: str) -> Confinement:
    """Return the restrictions in ``/proc/PID/status``; kernels before 5.9 count at most one filter."""
    fields = dict(line.partition(":")[::2] for line in status.splitlines())
    filters = fields.get("Seccomp_filters") or str(int(fields.get("Seccomp", "0").strip() == "2"))
    return Confinement(int(fields.get("NoNewPrivs", "0")), int(filters))


def _confinement(pid: str) -> Confinement | None:
    try:
        with open(f"/proc/{pid}/status", encoding="ascii", errors="replace") as file:  # noqa: PTH123
            return read_confinement(file.read())
    except (OSError, ValueError):
        return None
