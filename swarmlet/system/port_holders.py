"""Finds the program that uses a port of this machine, as far as /proc shows it.

Agents and coordinators hide their descriptors from other processes. So they mark each port by the name of an
abstract unix socket, which accepts nothing, is seen in the same network as the port, and ends with them.
"""

from __future__ import annotations

import contextlib
import enum
import os
import socket
import struct
from collections.abc import Iterator, Sequence
from ipaddress import IPv4Address, IPv6Address, ip_address
from typing import NamedTuple

#: Tables of /proc/net, and the state of a socket that has its port alone (proc(5)).
_TCP = ("tcp", "0A")
_UDP = ("udp", "07")
_MARK = "swarmlet-port"
_AGENT = "Swarmlet's agent"
_COORDINATOR = "Swarmlet's coordinator"
#: Programs that open ports for the containers of an engine.
_PROXIES = {
    "docker-proxy": "a Docker container",
    "dockerd": "a Docker container",
    "rootlesskit": "a Docker container",
    "conmon": "a Podman container",
    "rootlessport": "a Podman container",
}


class Use(enum.Enum):
    """The purpose of a port of Swarmlet: the name of its holder, and the setting that moves the port."""

    API = (_AGENT, "SWARM_API_PORT")
    METRICS = (_AGENT, "SWARM_METRICS_PORT")
    CLUSTER = (_COORDINATOR, "STRATOSWARM_PORT")
    SECOND = (_COORDINATOR, "STRATOSWARM_SECOND_PORT")
    PEOPLE = (_COORDINATOR, "STRATOSWARM_API")
    PUBLISHED = (f"a workload that {_COORDINATOR} publishes", "")
    NODE_PORT = (f"a workload that {_AGENT} publishes", "")


#: The agent's own ports, which a firewall may well keep closed.
_OF_AGENT = {Use.API.name, Use.METRICS.name}


class _Listener(NamedTuple):
    """A socket that has a port; ``link`` is the target of its descriptors in /proc."""

    address: IPv4Address | IPv6Address
    uid: int
    link: str


def mark(address: str, port: int, use: Use) -> socket.socket:
    """Return a socket that tells :func:`holder_of` the purpose of a TCP port, until it is closed."""
    marker = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    with contextlib.suppress(OSError, ValueError):  # the port works without its mark
        marker.bind(f"\0{_MARK}/{port}/{_ip(address).packed.hex()}/{use.name}/{os.getpid()}")
    return marker


def list_open_ports() -> list[int]:
    """Return the TCP ports at which coordinators and agents of this machine expect other machines."""
    ports = set[int]()
    for columns in _rows("unix"):
        match columns[-1].split("/"):
            case [name, number, address, use, _] if name == f"@{_MARK}" and use not in _OF_AGENT:
                with contextlib.suppress(ValueError):
                    if not ip_address(bytes.fromhex(address)).is_loopback:
                        ports.add(int(number))
    return sorted(ports)


def holder_of(port: int, address: str = "::", *, udp: bool = False) -> str:
    """Return `` by NAME (process N)`` for the program that has a port, or nothing if that is unknown.

    Only sockets count that keep a program from listening at ``address``. Of a process that this user cannot
    look into, the text names the user.
    """
    sockets = _listeners(port, *(_UDP if udp else _TCP))
    listeners = [listener for listener in sockets if overlap(str(listener.address), address)]
    if not listeners:
        return ""
    if marked := None if udp else _marked(port, listeners):
        return marked
    links = {listener.link for listener in listeners}
    for pid in filter(str.isdigit, os.listdir("/proc")):  # noqa: PTH208
        if holds(pid, links):
            name = program_name(_read(f"/proc/{pid}/comm").strip(), _read(f"/proc/{pid}/cmdline").split("\0"))
            setting = "SWARM_DISCOVERY_PORT" if udp else "SWARM_API_PORT"
            return _by(name, setting if name == _AGENT else "", pid)
    return f" by a process of {_user(min(listener.uid for listener in listeners))}"


def program_name(command: str, words: Sequence[str]) -> str:
    """Return the name of a process for people; of its arguments, which may hold secrets, only a module."""
    module = words[words.index("-m") + 1] if command.startswith("python") and "-m" in words[:-1][:3] else ""
    if command == "swarmlet" or module == "swarmlet.cli.node" or "--as-swarmlet" in words[:2]:
        return _AGENT
    if command == "stratoswarm" or module == "swarmlet.cli.cluster":
        return _COORDINATOR if "cluster" in words else "stratoswarm"
    if module:
        return f"{command} -m {module[:64]}"
    return f"{command} for {_PROXIES[command]}" if command in _PROXIES else command or "a program"


def _by(name: str, setting: str, pid: str) -> str:
    return f" by {name} (process {pid}{setting and f'; to change its port, set {setting}'})"


def _ip(address: str) -> IPv4Address | IPv6Address:
    return ip_address(address.partition("%")[0])


def overlap(first: str, second: str) -> bool:
    """Return whether two addresses cannot have the same port; ``::`` stands for IPv4 too."""
    try:
        pair = [getattr(address, "ipv4_mapped", None) or address for address in map(_ip, (first, second))]
    except ValueError:
        return True
    return pair[0] == pair[1] or any(
        wide.is_unspecified and wide.version >= other.version for wide, other in (pair, pair[::-1])
    )


def _listeners(port: int, kind: str, listening: str) -> Iterator[_Listener]:
    for table in (kind, f"{kind}6"):
        for columns in _rows(table):
            if len(columns) > 9 and columns[3] == listening and columns[1].endswith(f":{port:04X}"):
                raw = bytes.fromhex(
                    columns[1].partition(":")[0]
                )  # numbers of 32 bits, in the machine's order
                packed = b"".join(struct.pack("=I", word) for (word,) in struct.iter_unpack(">I", raw))
                yield _Listener(ip_address(packed), int(columns[7]), f"socket:[{columns[9]}]")


def _marked(port: int, listeners: Sequence[_Listener]) -> str:
    """Return the holder of one of these sockets by its mark, if it has one."""
    addresses = {listener.address.packed.hex() for listener in listeners}
    for columns in _rows("unix"):
        match columns[-1].split("/"):
            case [mark_name, number, address, use, pid] if (
                (mark_name, number) == (f"@{_MARK}", str(port))
                and address in addresses
                and use in Use.__members__
                and pid.isdecimal()
            ):
                return _by(*Use[use].value, pid)
    return ""


def _rows(table: str) -> Iterator[list[str]]:
    path = f"/proc/thread-self/net/{table}"
    with contextlib.suppress(OSError), open(path, encoding="ascii", errors="replace") as rows:  # noqa: PTH123
        yield from filter(None, map(str.split, rows))


def _user(uid: int) -> str:
    import pwd  # noqa: PLC0415 - only for a process that cannot be seen

    try:
        return pwd.getpwuid(uid).pw_name
    except KeyError:
        return f"user {uid}"


def holds(pid: str, links: set[str]) -> bool:
    """Return whether a descriptor of a process leads to one of these targets, as far as /proc shows."""
    folder = f"/proc/{pid}/fd"
    with contextlib.suppress(OSError):
        for entry in os.listdir(folder):  # noqa: PTH208
            with contextlib.suppress(OSError):
                if os.readlink(f"{folder}/{entry}") in links:  # noqa: PTH115
                    return True
    return False


def _read(path: str) -> str:
    try:
        with open(path, encoding="utf-8", errors="replace") as file:  # noqa: PTH123
            return file.read(4096)
    except OSError:
        return ""
