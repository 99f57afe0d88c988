"""Sends commands to the agent over its control socket, without an event loop.

One JSON line each way; ``agent/local/control.py`` answers. This module loads a tenth of the agent's code.
"""

from __future__ import annotations

import contextlib
import os
import socket
from collections.abc import Iterator, Mapping

import msgspec

from swarmlet.errors import Code, error

SOCKET_NAME = "agent.sock"
LOCK_NAME = "agent.lock"
#: The most bytes of a response.
MOST_ANSWER = 262_144
#: The most bytes of a unix socket's address, without the final zero (unix(7)).
_MOST_PATH = 107


class Command(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The command of a client: ``status``, ``health``, ``settings`` or ``leave``.

    ``sharing`` makes the agent report what its owner allows now, and returns that.
    The coordinator beside the agent sends ``yielding-port`` and ``give-up-port``.
    """

    do: str
    force: bool = False


class Answer(msgspec.Struct, frozen=True, omit_defaults=True):
    """The response: ``result``, or an error of the catalogue by code and fields."""

    result: msgspec.Raw = msgspec.Raw(b"null")
    code: str = ""
    fields: dict[str, str] = msgspec.field(default_factory=dict)


@contextlib.contextmanager
def address(data_dir: str) -> Iterator[str]:
    """Yield an address of the socket that is short enough, if necessary by the directory's descriptor."""
    path = f"{data_dir}/{SOCKET_NAME}"
    if len(os.fsencode(path)) <= _MOST_PATH:
        yield path
        return
    fd = os.open(data_dir, os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        yield f"/proc/self/fd/{fd}/{SOCKET_NAME}"
    finally:
        os.close(fd)


def send_command(data_dir: str, command: Command, timeout_s: float) -> object:
    """Send a command to the agent of ``data_dir`` and return its response; blocks.

    Args:
        data_dir: The data directory of the agent.
        command: The command.
        timeout_s: Seconds for each part of the response.

    Raises:
        SwarmletError: The agent's own refusal; ``SWL-308`` when no agent answers, ``SWL-205`` when it does
            not answer in time, ``SWL-701`` when it belongs to another user.
    """
    with refusals(data_dir, timeout_s), socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as connection:
        connection.settimeout(timeout_s)
        with address(data_dir) as name:
            connection.connect(name)
        connection.sendall(msgspec.json.encode(command) + b"\n")
        line = _read_line(connection)
    return unpack(line, data_dir)


@contextlib.contextmanager
def refusals(data_dir: str, timeout_s: float) -> Iterator[None]:
    """Raise catalogue errors when the agent of ``data_dir`` does not answer; errors as :func:`ask`."""
    try:
        yield
    except PermissionError:
        raise error(Code.FORBIDDEN, user=str(os.geteuid()), role="owner of the agent") from None
    except TimeoutError:
        raise error(
            Code.TIMED_OUT, what_waited="the request to the agent", seconds=f"{timeout_s:.0f}"
        ) from None
    except OSError:
        raise error(Code.AGENT_NOT_RUNNING, path=data_dir) from None


def _read_line(connection: socket.socket) -> bytes:
    data = bytearray()
    while len(data) <= MOST_ANSWER:
        chunk = connection.recv(65_536)
        data += chunk
        if not chunk or b"\n" in chunk:
            return bytes(data.partition(b"\n")[0])
    raise OSError("the line is too long")


def unpack(line: bytes, data_dir: str) -> object:
    """Return the result in a response; errors as :func:`ask`."""
    try:
        answer = msgspec.json.decode(line, type=Answer)
    except (msgspec.MsgspecError, UnicodeDecodeError):
        raise error(Code.AGENT_NOT_RUNNING, path=data_dir) from None  # the agent ended during its response
    if answer.code:
        raise error(answer.code, **_without(answer.fields, "code", "self"))
    return msgspec.json.decode(answer.result)


def _without(fields: Mapping[str, str], *names: str) -> dict[str, str]:
    return {name: value for name, value in fields.items() if name not in names}


def is_starting(data_dir: str) -> bool:
    """Return whether an agent uses ``data_dir`` but does not answer: it is starting, joining or ending.

    This looks up the lock without taking it: a short lock could keep an agent from starting.
    """
    return any(holds_lock(locks, inode) for locks in _locks() for inode in _lock_inodes(data_dir))


def holds_lock(locks: str, inode: int) -> bool:
    """Return whether ``/proc/locks`` (proc(5)) has a whole-file lock on this inode."""
    entries = (line.split() for line in locks.splitlines())
    return any(
        len(fields) >= 6 and fields[1::2][:2] == ["FLOCK", "WRITE"] and fields[5].endswith(f":{inode}")
        for fields in entries
    )


def _locks() -> Iterator[str]:
    with contextlib.suppress(OSError), open("/proc/locks", encoding="ascii", errors="replace") as file:  # noqa: PTH123
        yield file.read()


def _lock_inodes(data_dir: str) -> Iterator[int]:
    # On a read-only disk the agent locks the directory itself.
    for path in (f"{data_dir}/{LOCK_NAME}", data_dir):
        with contextlib.suppress(OSError):
            yield os.stat(path, follow_symlinks=False).st_ino  # noqa: PTH116
