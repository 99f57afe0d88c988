"""Gives each ``map`` and each executor a new process, so that none sees what an earlier one has done.

The processes take turns at the connection. This one forks them, and never runs the user's code. It imports
the libraries that earlier ones have used, so that later ones start quickly.
"""

from __future__ import annotations

import contextlib
import importlib
import json
import os
import pickle
import select
import signal
import socket
import sys
from collections.abc import Callable, Iterable
from typing import NoReturn, TypedDict

from . import calls, packages, project, surroundings, wire
from .imported import Imported
from .pieces import Pieces
from .wire import Kind


class Request(TypedDict):
    """A frame of ``SESSION``: the session's number, the ``others`` that go on, and how it starts."""

    number: int
    others: list[int]
    is_json: bool
    surroundings: surroundings.Surroundings


class _Stream:
    """A connection that reads nothing ahead: the next frame may be for another process."""

    def __init__(self, connection: socket.socket) -> None:
        self.connection = connection
        self._writer = connection.makefile("wb")

    def read(self, size: int) -> bytes:
        data = self.connection.recv(size, socket.MSG_WAITALL) if size else b""
        while len(data) < size and (more := self.connection.recv(size - len(data), socket.MSG_WAITALL)):
            data += more
        return data

    def write(self, data: wire.Bytes) -> None:
        self._writer.write(data)

    def flush(self) -> None:
        self._writer.flush()


class _Process:
    """The process of one session."""

    def __init__(self, work: Callable[[_Stream], NoReturn]) -> None:
        near, far = socket.socketpair()
        self._pid = os.fork()
        if not self._pid:
            try:
                near.close()
                work(_Stream(far))
            finally:
                os._exit(1)
        far.close()
        self._line = _Stream(near)

    def turn(self) -> list[str] | int:
        """Let it serve until it is paused; return the libraries that it has imported, or its exit code."""
        with contextlib.suppress(OSError):
            wire.send(self._line, Kind.SESSION, ())
            while not select.select([self._line.connection], [], [], wire.PING_S)[0]:
                ended, status = os.waitpid(self._pid, os.WNOHANG)  # its own children may hold its socket open
                if ended:
                    return os.waitstatus_to_exitcode(status)
            return wire.receive(self._line)[1].decode().split()
        return os.waitstatus_to_exitcode(os.waitpid(self._pid, 0)[1])

    def kill(self) -> int:
        """Kill it, and return its id. It takes milliseconds to end, which the next session need not wait."""
        os.kill(self._pid, signal.SIGKILL)
        return self._pid


def serve(tree: project.Tree, connection: socket.socket) -> None:
    """Answer the client's frames until the connection ends, or the process of a session dies."""
    stream, pieces, processes, libraries = _Stream(connection), Pieces(), dict[int, _Process](), list[str]()
    while True:
        kind, body = wire.receive(stream)
        if kind == Kind.PACKAGES:
            packages.add(body)
            continue
        if kind == Kind.CHANGES:
            tree.apply(pickle.loads(body))  # noqa: S301 - the client sends code anyway
            continue
        if kind != Kind.SESSION:
            pieces.change(kind, body)
            continue
        request: Request = json.loads(body)
        unwanted = processes.keys() - {request["number"], *request["others"]}
        killed = [processes.pop(number).kill() for number in unwanted]
        if request["number"] not in processes:
            zone, file = request["surroundings"]["time_zone"], request["surroundings"]["zone_file"]
            surroundings.use_zone(zone, bytes.fromhex(file))  # first, since libraries read it at their import
            _import(libraries)
            processes[request["number"]] = _Process(lambda line: _work(line, stream, pieces, request, tree))  # noqa: B023
        outcome = processes[request["number"]].turn()
        for pid in killed:
            os.waitpid(pid, 0)
        if isinstance(outcome, int):
            wire.send(stream, Kind.DIED, [str(outcome).encode()])
            return
        libraries = outcome


def _work(line: _Stream, stream: _Stream, pieces: Pieces, request: Request, tree: project.Tree) -> NoReturn:
    before, environment, home = {*sys.modules}, dict(os.environ), os.getcwd()
    surroundings.take(given := request["surroundings"], tree)
    imported = Imported(given["options"], given["own_modules"])
    caller = calls.Caller(stream, pieces, tree, imported, is_json=request["is_json"])
    while True:
        wire.receive(line)
        caller.serve()
        # Libraries read the environment at their import, and a fork has none of their threads.
        is_safe = os.environ == environment and _has_one_thread()
        files = ((name, _file_of(module)) for name, module in [*sys.modules.items()] if name not in before)
        names = (name for name, file in files if is_safe and file and not file.startswith(f"{home}/"))
        wire.send(line, Kind.PAUSE, [" ".join(names).encode()])


def _file_of(module: object) -> str:
    with contextlib.suppress(Exception):  # anything may be in ``sys.modules``; a lazy module must stay so
        file: str = object.__getattribute__(module, "__dict__")["__file__"]
        return os.path.abspath(file)
    return ""


def _has_one_thread() -> bool:
    """Return whether this process has no other thread than that of Arrow's allocator, which may fork."""
    with contextlib.suppress(OSError):
        names = []
        for thread in os.listdir("/proc/self/task"):
            with open(f"/proc/self/task/{thread}/comm", "rb") as file:
                names.append(file.read())
        return len(names) - names.count(b"jemalloc_bg_thd\n") == 1
    return False


def _import(names: Iterable[str]) -> None:
    for name in names:
        with contextlib.suppress(BaseException):  # the process that needs it will get the error
            importlib.import_module(name)
