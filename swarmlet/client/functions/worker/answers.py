"""Encodes what a function returns or raises."""

from __future__ import annotations

import contextlib
import json
import sys
import traceback
from types import AsyncGeneratorType, CoroutineType, GeneratorType
from typing import Any, Final

import cloudpickle

from . import definitions, wire
from .project import Tree
from .wire import Kind

#: The most characters of a message, and of a traceback.
_MOST_TEXT: Final = 64 * 1024


class _Pickler(cloudpickle.Pickler):  # type: ignore[misc] # it has no types
    """Refers to the client's own functions and classes, which a copy would overwrite there."""

    def reducer_override(self, value: Any) -> Any:
        """Return a reference to the client's object, or pickle a value as cloudpickle does."""
        if (token := definitions.tokens.get(id(value))) is not None:
            return definitions.original, (token,)
        if (pathlib := sys.modules.get("pathlib")) and type(value) is pathlib.PosixPath:
            return pathlib.Path, (str(value),)  # the client may run on Windows
        return super().reducer_override(value)


class _PathPickler(_Pickler):
    """Also gives the paths in the tree the form that they have on the client; that is slower."""

    def __init__(self, file: wire.BoundedBuffer, tree: Tree) -> None:
        self._tree = tree
        super().__init__(file)

    def persistent_id(self, value: Any) -> bytes | None:
        """Return the client's text for one that has a path in the tree."""
        if type(value) is str and self._tree.top in value:
            return self._tree.to_client(value).encode(errors="surrogatepass")
        return None


def returned(result: object, tree: Tree, *, is_json: bool) -> list[wire.Bytes]:
    """Return the frame of a result, or of the reason why it cannot be sent."""
    try:
        encoded = _as_json(result, tree) if is_json else _pickled(result, tree)
        if not any(encoded.find(tree.top.encode(form)) >= 0 for form in ("utf-8", "utf-32-le")):
            return wire.frame(Kind.VALUE, encoded)
        why = wire.HAS_NODE_PATHS
    except MemoryError:
        why = wire.OUT_OF_MEMORY
    except Exception as failure:  # noqa: BLE001 - objects pickle themselves
        why = _text_of(failure)
    if isinstance(result, CoroutineType):
        result.close()
    if isinstance(result, CoroutineType | AsyncGeneratorType | GeneratorType):
        why = wire.NOT_RUN if isinstance(result, GeneratorType) else wire.NOT_AWAITED
    return wire.frame(Kind.UNSENT, why.encode(errors="replace"))


def raised(failure: BaseException, tree: Tree) -> list[wire.Bytes]:
    """Return the frame of an exception, whose traceback begins below the worker's own code."""
    kind, frames = type(failure), failure.__traceback__
    while frames is not None and frames.tb_frame.f_globals.get("__package__") == __package__:
        frames = frames.tb_next
    try:
        lines = traceback.format_exception(kind, failure, frames)
    except Exception:  # noqa: BLE001 - Python's suggestions for a NameError fail on unusual namespaces
        lines = [*traceback.format_tb(frames), f"{kind.__name__}: {_text_of(failure)}\n"]
    text = "".join(lines)[-_MOST_TEXT:]
    description = _as_json([kind.__module__, kind.__qualname__, _text_of(failure), text], tree)
    pickled: wire.Bytes = b""
    with contextlib.suppress(Exception):  # the client makes do with the description
        pickled = _pickled(failure, tree)
    return wire.frame(
        Kind.RAISED, b"".join(wire.frame(Kind.VALUE, description) + wire.frame(Kind.VALUE, pickled))
    )


def _pickled(value: object, tree: Tree) -> bytearray:
    _Pickler(buffer := wire.BoundedBuffer()).dump(value)
    if buffer.find(tree.top.encode()) >= 0:
        _PathPickler(buffer := wire.BoundedBuffer(), tree).dump(value)
    return buffer


def _as_json(value: object, tree: Tree) -> bytes:
    if len(text := json.dumps(value)) > wire.MOST_BYTES:
        raise wire.TooLargeError
    return text.replace(json.dumps(tree.top)[1:-1] + "/" * tree.is_of_windows, "").encode()


def _text_of(failure: BaseException) -> str:
    try:
        return str(failure)[:_MOST_TEXT]
    except Exception:  # noqa: BLE001 - the user's own class
        return type(failure).__name__
