"""Finds the process that uses a port of this machine, as far as /proc shows it."""

from __future__ import annotations

import contextlib
import os

#: Tables of /proc/net, and the state of a socket that has its port alone (proc(5)).
_TCP = ("tcp", "0A")
_UDP = ("udp", "07")


def holder_of(port: int, *, udp: bool = False) -> str:
    """Return `` by NAME (process N)`` for the process that uses a port, or nothing if that is unknown.

    Another user's process is visible to root only; others learn whose it is.
    """
    inodes = _listening_inodes(port, *(_UDP if udp else _TCP))
    for pid in filter(str.isdigit, os.listdir("/proc")) if inodes else ():  # noqa: PTH208
        if _holds(pid, inodes):
            return f" by {_command(pid)} (process {pid})"
    others = set(inodes.values()) - {os.geteuid()}
    return f" by a program of {_user(min(others))}" if others else ""


def _user(uid: int) -> str:
    import pwd  # noqa: PLC0415 - only for another user's port

    try:
        return pwd.getpwuid(uid).pw_name
    except KeyError:
        return f"user {uid}"


def _listening_inodes(port: int, kind: str, listening: str) -> dict[str, int]:
    """Return the sockets that have a port, each with the id of its user."""
    inodes = {}
    for table in (f"/proc/net/{kind}", f"/proc/net/{kind}6"):
        with contextlib.suppress(OSError), open(table, encoding="ascii") as rows:  # noqa: PTH123
            for row in rows:
                columns = row.split()
                local, state = columns[1:4:2] if len(columns) > 9 else ("", "")
                if state == listening and local.endswith(f":{port:04X}"):
                    inodes[f"socket:[{columns[9]}]"] = int(columns[7])
    return inodes


def _holds(pid: str, inodes: dict[str, int]) -> bool:
    folder = f"/proc/{pid}/fd"
    try:
        for entry in os.listdir(folder):  # noqa: PTH208
            with contextlib.suppress(OSError):
                if os.readlink(f"{folder}/{entry}") in inodes:  # noqa: PTH115
                    return True
    except OSError:
        return False
    return False


def _command(pid: str) -> str:
    try:
        with open(f"/proc/{pid}/comm", encoding="utf-8", errors="replace") as file:  # noqa: PTH123
            name = file.read(64).strip()
    except OSError:
        name = ""
    return name or "a program"
