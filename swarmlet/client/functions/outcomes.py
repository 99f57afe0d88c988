"""Turns what a worker sent into a value or an exception."""

from __future__ import annotations

import builtins
import contextlib
import json
import linecache
import pickle
import re
import signal
from typing import Any, Final, NamedTuple

from swarmlet.client.functions.worker import wire
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.causes import Cause, CauseKind, Why

#: A frame of a traceback that no line of source follows.
_BARE_FRAME: Final = re.compile(r'^  File "(.+)", line (\d{1,9}), in .+\n(?!    )', re.MULTILINE)
_KILLED: Final = -9
MORE_MEMORY: Final = 'give each worker more, or fewer workers to a node, as by  resources={"memory": "4g"}'
_ADVICE: Final[dict[type[Exception], str]] = {
    ModuleNotFoundError: "name all packages that the function needs:  requirements=[...]",
    MemoryError: f"the worker is out of memory; {MORE_MEMORY}",
    FileNotFoundError: "the node has only those files of this machine that  files=[...]  names",
}


class RemoteTracebackError(Exception):
    """The cause of an exception that a function raised: its traceback on the ``node``."""

    def __init__(self, node: str, text: str) -> None:
        super().__init__(node, text)
        self.node = node
        self.text = text

    def __str__(self) -> str:
        return f"on node {self.node}\n{self.text.rstrip()}"


class Outcome(NamedTuple):
    """The result of a call, or its failure; ``size`` is that of the encoded one in bytes."""

    value: Any = None
    failure: Exception | None = None
    size: int = 0


def decode(kind: int, body: memoryview, subject: str, node: str, *, is_json: bool) -> Outcome:
    """Return the outcome of the call ``subject``; with ``is_json`` nothing is unpickled."""
    try:
        if kind == wire.Kind.VALUE:
            return Outcome(json.loads(bytes(body)) if is_json else pickle.loads(body), size=len(body))  # noqa: S301
        if kind == wire.Kind.RAISED:
            return Outcome(failure=_exception(body, subject, node, is_json=is_json), size=len(body))
        detail = bytes(body).decode(errors="replace")
    except Exception as failure:  # noqa: BLE001 - objects unpickle themselves
        detail = f"it cannot be read here ({type(failure).__name__}: {failure})"
    hint = 'return what JSON has, or trust the node:  results="pickle"' if is_json else "return plain data"
    if detail in {str(wire.TooLargeError()), "out of memory"}:
        hint = "return it in parts, or let a task write a file:  run(python=SCRIPT, outputs=[FILE])"
    return Outcome(failure=error(Code.RESULT_NOT_SENT, subject=subject, node=node, detail=detail, hint=hint))


def _exception(body: memoryview, subject: str, node: str, *, is_json: bool) -> Exception:
    """Return the original exception; else one of its built-in class, or ``SWL-598``."""
    (_, description), (_, pickled) = wire.split(body)
    module, name, message, text = map(str, json.loads(bytes(description)))
    rebuilt: object = None
    with contextlib.suppress(Exception):
        rebuilt = None if is_json else pickle.loads(pickled)  # noqa: S301 - the user trusts the node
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
    for kind, advice in _ADVICE.items():
        if isinstance(rebuilt, kind):
            rebuilt.add_note(f"next: {advice}")
    return rebuilt


def _with_source(frame: re.Match[str]) -> str:
    """Add the line of a script or a notebook's cell, which only this machine has."""
    is_known = frame[1].endswith(".py") or frame[1] in linecache.cache
    line = linecache.getline(frame[1], int(frame[2])).strip() if is_known else ""
    return f"{frame[0]}    {line}\n" if line else frame[0]


def death_of(exit_code: int) -> Why:
    """Return how the process of a function has ended; the code is negative for a signal."""
    if exit_code == _KILLED:
        return Why("its process was killed, most likely out of memory", Cause(CauseKind.OUT_OF_MEMORY))
    if exit_code >= 0:
        return Why(f"its process ended with exit code {exit_code}")
    names = {int(one): one.name for one in signal.Signals}
    return Why(f"its process was killed by {names.get(-exit_code, f'signal {-exit_code}')}")


def lost(subject: str, times: int, node: str, why: Why) -> SwarmletError:
    """Return the error of a call whose workers died or went away."""
    hint = "try that call on this machine; if the node was at fault, allow more  retries="
    return error(
        Code.WORKER_LOST,
        subject=subject,
        times="once" if times == 1 else f"{times} times",
        node=node,
        detail=why.reason,
        hint=MORE_MEMORY if why.cause.kind == CauseKind.OUT_OF_MEMORY else hint,
    )
