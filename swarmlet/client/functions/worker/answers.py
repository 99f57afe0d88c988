"""Encodes what a function returns or raises."""

from __future__ import annotations

import contextlib
import json
import operator
import traceback
from types import AsyncGeneratorType, CoroutineType, GeneratorType
from typing import Any, Final

import cloudpickle

from . import definitions, wire
from .wire import Kind

#: The most characters of a message, and of a traceback.
_MOST_TEXT: Final = 64 * 1024


class _Pickler(cloudpickle.Pickler):  # type: ignore[misc] # it has no types
    """Refers to the client's own functions and classes, which a copy would overwrite there."""

    def reducer_override(self, value: Any) -> Any:
        """Return a reference to the client's object, or pickle a value as cloudpickle does."""
        if (token := definitions.tokens.get(id(value))) is not None:
            return definitions.original, (token,)
        for home in definitions.homes:
            if type(value) is type(home) and value.is_relative_to(home):
                return operator.truediv, (home, _as_in_client(str(value.relative_to(home))))
        return super().reducer_override(value)


def _as_in_client(path: str) -> str:
    """Return the client's path for one in the worker's directory, whose links may have been resolved."""
    if any(f"{path}/".startswith(f"{own}/") for own in definitions.own_paths.values()):
        return path
    first, slash, rest = path.partition("/")
    return definitions.own_paths.get(first, first) + slash + rest


def returned(result: object, *, is_json: bool) -> list[wire.Bytes]:
    """Return the frame of a result, or of the reason why it cannot be sent."""
    try:
        return wire.frame(Kind.VALUE, _as_json(result) if is_json else _pickled(result))
    except MemoryError:
        why = wire.OUT_OF_MEMORY
    except Exception as failure:  # noqa: BLE001 - objects pickle themselves
        why = _text_of(failure)
    if isinstance(result, CoroutineType):
        result.close()
    if isinstance(result, CoroutineType | AsyncGeneratorType | GeneratorType):
        why = wire.NOT_RUN if isinstance(result, GeneratorType) else wire.NOT_AWAITED
    return wire.frame(Kind.UNSENT, why.encode(errors="replace"))


def raised(failure: BaseException) -> list[wire.Bytes]:
    """Return the frame of an exception, whose traceback begins below the worker's own code."""
    kind, frames = type(failure), failure.__traceback__
    while frames is not None and frames.tb_frame.f_globals.get("__package__") == __package__:
        frames = frames.tb_next
    try:
        lines = traceback.format_exception(kind, failure, frames)
    except Exception:  # noqa: BLE001 - Python's suggestions for a NameError fail on unusual namespaces
        lines = [*traceback.format_tb(frames), f"{kind.__name__}: {_text_of(failure)}\n"]
    text = "".join(lines)[-_MOST_TEXT:]
    description = json.dumps([kind.__module__, kind.__qualname__, _text_of(failure), text]).encode()
    pickled: wire.Bytes = b""
    with contextlib.suppress(Exception):  # the client makes do with the description
        pickled = _pickled(failure)
    return wire.frame(
        Kind.RAISED, b"".join(wire.frame(Kind.VALUE, description) + wire.frame(Kind.VALUE, pickled))
    )


def _pickled(value: object) -> wire.Bytes:
    _Pickler(buffer := wire.BoundedBuffer()).dump(value)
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
