"""Loads functions, calls them, and encodes what they return or raise."""

from __future__ import annotations

import contextlib
import io
import json
import pickle
import sys
import time
import traceback
from collections.abc import Callable
from typing import Any, Final

from . import wire
from .wire import Kind

#: Seconds after which the calls of a chunk that have not begun go back to the client.
_CHUNK_S: Final = 0.25
#: The most characters of a message, and of a traceback.
_MOST_TEXT: Final = 64 * 1024


class _Loader(pickle.Unpickler):
    """Loads code whose functions share the globals of their module, as they do in the client."""

    def __init__(self, data: wire.Bytes, globals_of: Callable[[dict[str, Any]], dict[str, Any]]) -> None:
        super().__init__(io.BytesIO(data))
        self._globals_of = globals_of

    def persistent_load(self, attributes: Any) -> dict[str, Any]:
        """Return the globals of the module with these attributes."""
        return self._globals_of(dict(attributes))


class _Caller:
    """Keeps what the initializer has made, and the current function."""

    def __init__(self) -> None:
        self._namespaces: dict[str, dict[str, Any]] = {}
        self._initialized: dict[str, set[str]] = {}
        self._function: Callable[..., object] | None = None
        self._pickled, self._is_json = b"", False

    def initialize(self, pickled: bytes) -> list[wire.Bytes]:
        """Call an initializer, and return the frame of its outcome."""
        try:
            self._load(pickled)()
        except BaseException as failure:  # noqa: BLE001 - the client raises it
            return _raised(failure)
        self._initialized = {module: {*names} for module, names in self._namespaces.items()}
        return wire.frame(Kind.VALUE, b"")

    def choose(self, pickled: bytes, *, is_json: bool) -> None:
        """Take the function of the next calls; the first one loads it, and gets any failure of that."""
        self._function, self._pickled, self._is_json = None, pickled, is_json

    def call_some(self, chunk: bytes) -> list[wire.Bytes]:
        """Make calls until their time or the room for results is used up, and return their frames."""
        parts, size, until = list[wire.Bytes](), 0, time.monotonic() + _CHUNK_S
        for _, arguments in wire.split(chunk):
            parts += self._call(arguments)
            size += len(parts[-1])
            if size > wire.CHUNK_BYTES or time.monotonic() > until:
                break
        return parts

    def _call(self, arguments: wire.Bytes) -> list[wire.Bytes]:
        try:
            function = self._loaded()
            args, keywords = self._load(arguments)
            result = function(*args, **keywords)
        except BaseException as failure:  # noqa: BLE001 - the client raises it
            return _raised(failure)
        try:
            return wire.frame(Kind.VALUE, _as_json(result) if self._is_json else _pickled(result))
        except Exception as failure:  # noqa: BLE001 - objects pickle themselves
            why = "out of memory" if isinstance(failure, MemoryError) else _text_of(failure)
            return wire.frame(Kind.UNSENT, why.encode(errors="replace"))

    def _loaded(self) -> Callable[..., object]:
        if self._function is None:
            self._function, self._pickled = self._load(self._pickled), b""
        return self._function

    def _load(self, pickled: wire.Bytes) -> Any:
        """Unpickle; the initializer's globals and their classes stay, though code brings the client's."""
        kept = [
            (namespace, name, namespace[name])
            for module, names in self._initialized.items()
            for namespace in [self._namespaces[module]]
            for name in names & namespace.keys()
        ]
        own = (one for _, _, one in kept if isinstance(one, type) and one.__module__ in self._namespaces)
        attributes = [(kind, name, value) for kind in own for name, value in vars(kind).items()]
        try:
            return _Loader(
                pickled, lambda names: self._namespaces.setdefault(names["__name__"], names)
            ).load()
        finally:
            for namespace, name, value in kept:
                namespace[name] = value
            for kind, name, value in attributes:
                if vars(kind).get(name) is not value:
                    with contextlib.suppress(AttributeError, TypeError):  # such as a member of an enum
                        setattr(kind, name, value)


def prepare() -> None:
    """Import what each child needs."""
    import cloudpickle  # noqa: F401, PLC0415 - after the port is open, while the client connects


def serve(stream: wire.Stream) -> None:
    """Answer the client's frames until the connection ends."""
    caller = _Caller()
    while True:
        kind, body = wire.receive(stream)
        if kind in {Kind.FUNCTION, Kind.JSON_FUNCTION}:
            caller.choose(body, is_json=kind == Kind.JSON_FUNCTION)
            continue
        parts = caller.initialize(body) if kind == Kind.INITIALIZE else caller.call_some(body)
        for output in (sys.stdout, sys.stderr):
            with contextlib.suppress(Exception):  # the function may have closed or replaced it
                output.flush()
        wire.send(stream, Kind.RESULTS, parts)
        del body, parts  # they may be large, and the next frame far away


def _pickled(value: object) -> wire.Bytes:
    import cloudpickle  # noqa: PLC0415 - see prepare()

    cloudpickle.dump(value, buffer := wire.BoundedBuffer())
    return buffer


def _as_json(value: object) -> bytes:
    if len(data := json.dumps(value).encode()) > wire.MOST_BYTES:
        raise wire.TooLargeError
    return data


def _text_of(failure: BaseException) -> str:
    try:
        return str(failure)[:_MOST_TEXT]
    except Exception:  # noqa: BLE001 - the user's own class
        return type(failure).__name__


def _raised(failure: BaseException) -> list[wire.Bytes]:
    """Return the frame of an exception, whose traceback begins below this module."""
    kind, frames = type(failure), failure.__traceback__
    while frames is not None and frames.tb_frame.f_globals is globals():
        frames = frames.tb_next
    text = "".join(traceback.format_exception(kind, failure, frames))[-_MOST_TEXT:]
    description = json.dumps([kind.__module__, kind.__qualname__, _text_of(failure), text]).encode()
    pickled: wire.Bytes = b""
    with contextlib.suppress(Exception):  # the client makes do with the description
        pickled = _pickled(failure)
    return wire.frame(
        Kind.RAISED, b"".join(wire.frame(Kind.VALUE, description) + wire.frame(Kind.VALUE, pickled))
    )
