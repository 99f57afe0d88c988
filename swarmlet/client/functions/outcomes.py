"""Turns what a worker sent into a value or an exception."""

from __future__ import annotations

import builtins
import contextlib
import json
import linecache
import pickle
import re
import signal
from collections.abc import Hashable, Mapping
from typing import Any, Final, NamedTuple

from swarmlet.client.environment import imports
from swarmlet.client.exceptions import RemoteTracebackError
from swarmlet.client.functions import worker_archive
from swarmlet.client.functions.outputs import Outputs
from swarmlet.client.functions.worker import watch, wire
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.causes import Cause, CauseKind, Why

#: A frame of a traceback that no line of source follows.
_BARE_FRAME: Final = re.compile(r'^  File "(.+)", line (\d{1,9}), in .+\n(?!    )', re.MULTILINE)
#: The last frame of a traceback, if it looks an environment variable up.
_OF_ENVIRONMENT: Final = re.compile(
    r'(?:<frozen os>|/os\.py)", line \d+, in __getitem__\n(?:    .*\n)*KeyError'
)
_KILLED: Final = -9
MORE_MEMORY: Final = (
    "give each worker more memory, which also puts fewer workers on a node, for example with  "
    'resources={"memory": "4g"}'
)
_IN_PARTS: Final = (
    "return the result in parts, or let a task write a file:  run(python=SCRIPT, outputs=[FILE])"
)
_INSTEAD: Final = {
    str(wire.TooLargeError()): _IN_PARTS,
    wire.OUT_OF_MEMORY: _IN_PARTS,
    wire.OUTPUTS_TOO_LARGE: _IN_PARTS,
    wire.HAS_NODE_PATHS: "put relative paths into it, or return the paths in a list",
    wire.STILL_OPEN: "close the file before the function returns",
    wire.NOT_AWAITED: "pass a function that runs the coroutine, such as  lambda x: asyncio.run(FUNCTION(x))",
    wire.NOT_RUN: "return a list, or pass  lambda x: list(FUNCTION(x))",
}


class Source(NamedTuple):
    """The node of outcomes, this program's objects by their tokens, and where their files go."""

    node: str
    originals: Mapping[Hashable, object]
    is_json: bool
    outputs: Outputs


class _Loader(pickle.Unpickler):
    """Loads a result that refers to this program's own functions and classes."""

    def __init__(self, body: memoryview, source: Source) -> None:
        super().__init__(wire.joined([body]))
        self._originals = source.originals

    def persistent_load(self, path: bytes) -> str:
        """Return a text that had paths of the worker's project, with those of this machine."""
        return path.decode(errors="surrogatepass")

    def find_class(self, module: str, name: str) -> Any:
        """Return a function or class by its name."""
        is_ours = module == f"{worker_archive.PACKAGE}.definitions"
        return self._originals.__getitem__ if is_ours else super().find_class(module, name)


class Outcome(NamedTuple):
    """The result of a call, or its failure; ``size`` is that of the encoded one in bytes."""

    value: Any = None
    failure: Exception | None = None
    size: int = 0


def decode(kind: int, body: memoryview, subject: str, source: Source) -> Outcome:
    """Return the outcome of the call ``subject``; of JSON nothing is unpickled."""
    try:
        if kind == wire.Kind.FILES:
            *files, (kind, body) = wire.split(body)
            if fault := source.outputs.write([data for _, data in files], subject, source.node):
                return Outcome(failure=fault)
        if kind == wire.Kind.VALUE:
            value = json.loads(bytes(body)) if source.is_json else _Loader(body, source).load()
            return Outcome(value, size=len(body))
        if kind == wire.Kind.RAISED:
            return Outcome(failure=_exception(body, subject, source), size=len(body))
        detail = bytes(body).decode(errors="replace")
    except Exception as failure:  # noqa: BLE001 - objects unpickle themselves
        detail = f"it cannot be decoded on this machine ({type(failure).__name__}: {failure})"
    hint = (
        'return only JSON types or, if you trust the node, use  results="pickle"'
        if source.is_json
        else "return plain data"
    )
    hint = next((way for reason, way in _INSTEAD.items() if detail.endswith(reason)), hint)
    return Outcome(
        failure=error(Code.RESULT_NOT_SENT, subject=subject, node=source.node, detail=detail, hint=hint)
    )


def _exception(body: memoryview, subject: str, source: Source) -> Exception:
    """Return the original exception; else one of its built-in class, or ``SWL-598``."""
    (_, description), (_, pickled) = wire.split(body)
    (module, name, message, text), node = map(str, json.loads(bytes(description))), source.node
    rebuilt: object = None
    with contextlib.suppress(Exception):
        rebuilt = None if source.is_json else _Loader(pickled, source).load()
    builtin = getattr(builtins, name, None) if module == "builtins" else None
    if rebuilt is None and isinstance(builtin, type) and issubclass(builtin, Exception):
        with contextlib.suppress(TypeError):
            rebuilt = builtin(message)
    # Raised here, the others would end the program or the loop over the results without a word.
    if not isinstance(rebuilt, Exception) or isinstance(rebuilt, StopIteration):
        rebuilt = error(
            Code.FUNCTION_FAILED, subject=subject, kind=name, node=node, detail=message or "no message"
        )
    rebuilt.__cause__ = RemoteTracebackError(node, _BARE_FRAME.sub(_with_source, text))
    rebuilt.add_note(f"raised by {subject} on node {node}")
    if advice := _advice(rebuilt, text):
        rebuilt.add_note(f"next: {advice}")
    return rebuilt


def _advice(failure: Exception, traceback: str) -> str:
    """Return what helps against an exception that comes of a difference between this machine and a node."""
    if isinstance(failure, ModuleNotFoundError):
        return _for_module(failure.name or "")
    if isinstance(failure, ImportError):  # pandas raises its own error for an optional dependency
        missing = re.findall(r"No module named '(\w+)'", traceback)
        return _for_module(next(filter(imports.is_here, missing), missing[0])) if missing else ""
    if isinstance(failure, MemoryError):
        return f"the worker is out of memory; {MORE_MEMORY}"
    if isinstance(failure, OSError):
        return watch.advice_for(failure)
    name = str(failure.args[0]).strip("'") if isinstance(failure, KeyError) and failure.args else ""
    way = (
        f'environment variables are not sent to the nodes: pass  env={{"{name}": ...}},  or use  secret_env='
    )
    return way if name and _OF_ENVIRONMENT.search(traceback) else ""


def _for_module(name: str) -> str:
    """Return how to get a missing module to the nodes."""
    needed = imports.resolve([name])
    if needed.own:
        return (
            f"{name} is your own module: import it with an import statement, so that it is sent to the nodes"
        )
    listing = "list all packages that the function needs:  requirements=[...]"
    if name in needed.installed:
        return (
            f"{name} is installed on this machine, but was not sent: add  import {name}  to your function, "
            f"or {listing}"
        )
    return listing


def _with_source(frame: re.Match[str]) -> str:
    """Add the line of a script or a notebook's cell, which only this machine has."""
    is_known = frame[1].endswith(".py") or frame[1] in linecache.cache
    line = linecache.getline(frame[1], int(frame[2])).strip() if is_known else ""
    return f"{frame[0]}    {line}\n" if line else frame[0]


def death_of(exit_code: int) -> Why:
    """Return how the process of a function has ended; the code is negative for a signal."""
    if exit_code == _KILLED:
        return Why(
            "the worker process was killed, most likely because it ran out of memory",
            Cause(CauseKind.OUT_OF_MEMORY),
        )
    if exit_code >= 0:
        return Why(f"the worker process exited with code {exit_code}")
    names = {int(one): one.name for one in signal.Signals}
    return Why(f"the worker process was killed by {names.get(-exit_code, f'signal {-exit_code}')}")


def lost(subject: str, times: int, node: str, why: Why) -> SwarmletError:
    """Return the error of a call whose workers died or went away."""
    hint = "try the same call on this machine; if the node caused the failure, increase  retries="
    return error(
        Code.WORKER_LOST,
        subject=subject,
        times="once" if times == 1 else f"{times} times",
        node=node,
        detail=why.reason,
        hint=MORE_MEMORY if why.cause.kind == CauseKind.OUT_OF_MEMORY else hint,
    )
