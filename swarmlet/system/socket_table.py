"""Asks the kernel about the TCP sockets of one network, by sock_diag(7). That needs no rights."""

from __future__ import annotations

import errno
import os
import socket
import struct
from collections.abc import Iterator
from typing import Final, NamedTuple

_SOCK_DIAG: Final = 4
_BY_FAMILY, _ERROR, _DONE = 20, 2, 3
_ONE, _ALL = 0x1, 0x301
_LISTENING: Final = 1 << 10
_FIN_WAIT_1: Final = 4
#: The attribute with the id of a control group, and the bytes of an entry before its attributes.
_CGROUP_ID, _ENTRY_BYTES = 21, 72
_HEADER: Final = struct.Struct("=IHHII")
_MAPPED: Final = bytes(10) + b"\xff\xff"


class Owner(NamedTuple):
    """Who made a socket.

    Attributes:
        uid: The user. Most kernels forget that when the program closes the socket.
        inode: The socket's inode; 0 once the program has closed it.
        cgroup: The id of the program's control group; 0 before Linux 5.8.
    """

    uid: int | None
    inode: int
    cgroup: int = 0

    def is_in(self, cgroup_inode: int | None) -> bool:
        """Return whether the program is in a control group; a 32-bit inode has only half of the id."""
        return bool(cgroup_inode) and cgroup_inode in {self.cgroup, self.cgroup & 0xFFFFFFFF}


class SocketTable:
    """The sockets of the network in which ``kernel`` was made, by default this one. Methods raise OSError."""

    def __init__(self, kernel: socket.socket | None = None) -> None:
        self._kernel = kernel or socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _SOCK_DIAG)

    def listening(self, *, on_loopback: bool) -> set[int]:
        """Return the ports that accept connections; those of loopback alone only if asked for."""
        return {port for port, is_loopback in self._listeners() if on_loopback or not is_loopback}

    def listening_on_loopback(self) -> set[int]:
        """Return the ports that accept connections on loopback alone."""
        listeners = self._listeners()
        return {port for port, _ in listeners if (port, False) not in listeners}

    def owner_of_peer(self, connection: socket.socket) -> Owner | None:
        """Return who made the other end of a connection within this network, unless the kernel forgot it."""
        if (entry := self._peer(connection)) is None:
            return None
        uid, inode = struct.unpack_from("=II", entry, 64)
        owner = Owner(uid if uid or inode else None, inode, _cgroup_of(entry))
        return owner if any(owner) else None

    def peer_has_sent_all(self, connection: socket.socket) -> bool:
        """Return whether the other end has stopped sending, and all but its FIN is acknowledged."""
        entry = self._peer(connection)
        return entry is not None and (entry[1], *struct.unpack_from("=I", entry, 60)) == (_FIN_WAIT_1, 1)

    def _peer(self, connection: socket.socket) -> bytes | None:
        (source, source_port), (target, target_port) = connection.getpeername(), connection.getsockname()
        ends = (source_port, target_port, socket.inet_aton(source), socket.inet_aton(target))
        identity = struct.pack("!HH16s16s4xq", *ends, -1)
        try:
            (entry,) = self._ask(socket.AF_INET, _ONE, 0xFFFF, identity)
        except FileNotFoundError:
            return None
        return entry if entry[4:8] == identity[:4] else None

    def close(self) -> None:
        """Close the table, which keeps its network alive."""
        self._kernel.close()

    def _listeners(self) -> set[tuple[int, bool]]:
        """Return the port of each listening socket, and whether its address is one of loopback."""
        families = (socket.AF_INET, socket.AF_INET6)
        entries = (entry for family in families for entry in self._ask(family, _ALL, _LISTENING, bytes(48)))
        return {(int.from_bytes(entry[4:6]), _is_loopback(entry)) for entry in entries}

    def _ask(self, family: int, flags: int, states: int, identity: bytes) -> Iterator[bytes]:
        """Yield each ``inet_diag_msg`` of an answer, which the kernel makes during the calls."""
        body = struct.pack("=BB2xI", family, socket.IPPROTO_TCP, states) + identity
        self._kernel.send(_HEADER.pack(_HEADER.size + len(body), _BY_FAMILY, flags, 0, 0) + body)
        while answer := self._kernel.recv(32768, socket.MSG_DONTWAIT):
            while answer:
                length, kind, *_ = _HEADER.unpack_from(answer)
                entry, answer = answer[_HEADER.size : length], answer[length + -length % 4 :]
                if kind not in {_ERROR, _DONE}:
                    yield entry
                elif failure := -struct.unpack_from("=i", entry)[0]:
                    raise OSError(failure, os.strerror(failure))
                if kind != _BY_FAMILY or flags == _ONE:
                    return
        raise OSError(errno.EIO, os.strerror(errno.EIO))


def _cgroup_of(entry: bytes) -> int:
    at = _ENTRY_BYTES
    while at < len(entry):
        length, kind = struct.unpack_from("=HH", entry, at)
        if kind == _CGROUP_ID:
            return int(struct.unpack_from("=Q", entry, at + 4)[0])
        at += max(4, length + -length % 4)
    return 0


def _is_loopback(entry: bytes) -> bool:
    address = entry[8:12] if entry[0] == socket.AF_INET else entry[8:24].removeprefix(_MAPPED)
    return address[0] == 127 if len(address) == 4 else int.from_bytes(address) == 1
