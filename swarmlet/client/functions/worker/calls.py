"""Loads the functions of one session, and calls them."""

from __future__ import annotations

import contextlib
import json
import pickle
import sys
import time
from collections.abc import Callable, Sequence
from typing import Any, Final

from . import answers, definitions, wire
from .imported import Imported
from .pieces import Pieces
from .watch import Watch
from .wire import Form, Kind

#: Seconds after which the calls of a chunk that have not begun go back to the client.
_CHUNK_S: Final = 0.25
_NOT_LOADED: Final = (
    "this error occurred while unpickling the function and the globals that it uses: create the failing "
    "object in an initializer, or give its class a  __reduce__"
)


class Loader(pickle.Unpickler):
    """Loads a pickle of the client, where this package has another name."""

    def __init__(self, parts: Sequence[wire.Bytes]) -> None:
        super().__init__(wire.joined(parts))

    def persistent_load(self, reference: Any) -> Any:
        """Return an object that several pickles share."""
        return definitions.shared(reference)

    def find_class(self, module: str, name: str) -> Any:
        """Return a function or class by its name."""
        is_ours = module == "swarmlet.client.functions.worker.definitions"
        return getattr(definitions, name) if is_ours else super().find_class(module, name)


class Caller:
    """Answers the frames of one session."""

    def __init__(
        self, stream: wire.Stream, pieces: Pieces, watch: Watch, imported: Imported, *, is_json: bool
    ) -> None:
        self._stream = stream
        self._pieces = pieces
        self._watch, self._imported = watch, imported
        self._is_json = is_json
        self._function: Callable[..., object] | None = None
        self._pickled: Sequence[wire.Bytes] = ()
        self._is_fresh = False

    def serve(self) -> None:
        """Answer frames until the client pauses this session."""
        while self._take(*wire.receive(self._stream)):
            pass

    def _take(self, kind: int, body: bytes) -> bool:
        if kind in {Kind.PIECE, Kind.DROP}:
            self._pieces.change(kind, body)
        elif kind in {Kind.FUNCTION, Kind.FRESH_FUNCTION}:  # the first call loads it, and gets any failure
            self._function, self._is_fresh = None, kind == Kind.FRESH_FUNCTION
            self._pickled = self._pieces.parts(*next(wire.split(body)))
        elif kind != Kind.PAUSE:
            parts = self._initialize(body) if kind == Kind.INITIALIZE else self._call_some(body)
            for output in (sys.stdout, sys.stderr):
                with contextlib.suppress(Exception):  # the function may have closed or replaced it
                    output.flush()
            if kind == Kind.INITIALIZE:
                self._watch.accept_files()  # such as a model that it has downloaded
            elif findings := self._watch.findings() + self._imported.findings():
                wire.send(self._stream, Kind.FINDINGS, [json.dumps(findings).encode()])
            wire.send(self._stream, Kind.RESULTS, parts)
        return kind != Kind.PAUSE

    def _initialize(self, body: bytes) -> list[wire.Bytes]:
        try:
            loader: Any = Loader(self._pieces.parts(*next(wire.split(body))))
            initializer = loader.load()
            definitions.keep(loader.memo.copy())
            del loader
            initializer()
        except BaseException as failure:  # noqa: BLE001 - the client raises it
            return answers.raised(failure)
        definitions.fix()
        return wire.frame(Kind.VALUE, b"")

    def _call_some(self, chunk: bytes) -> list[wire.Bytes]:
        """Make calls until their time or the room for results is used up, and return their frames."""
        parts, size, until = list[wire.Bytes](), 0, time.monotonic() + _CHUNK_S
        for kind, arguments in wire.split(chunk):
            try:
                result = self._call(Loader(self._pieces.parts(kind, arguments)))
            except BaseException as failure:  # noqa: BLE001 - the client raises it
                parts += answers.raised(failure)
            else:
                parts += answers.returned(result, is_json=self._is_json)
                del result
            size += len(parts[-1])
            if size > wire.CHUNK_BYTES or time.monotonic() > until:
                break
        return parts

    def _call(self, arguments: Loader) -> object:
        if self._function is None or self._is_fresh:
            try:
                self._function = Loader(self._pickled).load()
            except (AttributeError, TypeError) as failure:
                failure.add_note(_NOT_LOADED)
                raise
        function, (form, given) = self._function, arguments.load()
        if form == Form.WHOLE:
            return function(*given)
        if form == Form.ROWS:
            return [function(*row) for row in given]
        values = [(keyword, arguments.load()) for keyword in given]
        keywords = {keyword: value for keyword, value in values if keyword is not None}
        return function(*(value for keyword, value in values if keyword is None), **keywords)
