"""Loads the functions of one session, and calls them."""

from __future__ import annotations

import contextlib
import json
import math
import pickle
import sys
import time
from collections.abc import Callable, Sequence
from typing import Any, Final

from . import answers, definitions, wire
from .imported import Imported
from .outputs import Outputs, UnsentError
from .pieces import Pieces
from .project import Tree
from .watch import Watch
from .wire import Form, Kind

#: Seconds after which the calls of a chunk that have not begun go back to the client.
_CHUNK_S: Final = 0.25
#: Seconds of unpickling the same function after which the user is told, if the calls have taken less.
_SLOW_S: Final = 5.0
_SLOW: Final = (
    "warning: most of the time goes into unpickling the globals of the function, which each call gets anew;"
    " to keep one on the workers, use it in an initializer, as in  initializer=lambda: TABLE\n"
)
_NOT_LOADED: Final = (
    "this error occurred while unpickling the function and the globals that it uses: create the failing "
    "object in an initializer, or give its class a  __reduce__"
)


class Loader(pickle.Unpickler):
    """Loads a pickle of the client, where this package has another name."""

    def __init__(self, parts: Sequence[wire.Bytes], top: str = "") -> None:
        """Let the client's paths lead into the tree at ``top``."""
        super().__init__(wire.joined(parts))
        self._top = top

    def persistent_load(self, reference: int | bytes) -> Any:
        """Return an object of the initializer by its number, or the path here for one below the tree."""
        if isinstance(reference, int):
            return definitions.of_initializer[reference]
        return self._top + reference.decode(errors="surrogatepass")

    def find_class(self, module: str, name: str) -> Any:
        """Return a function or class by its name."""
        is_ours = module == "swarmlet.client.functions.worker.definitions"
        return getattr(definitions, name) if is_ours else super().find_class(module, name)


class Caller:
    """Answers the frames of one session."""

    def __init__(
        self, stream: wire.Stream, pieces: Pieces, tree: Tree, imported: Imported, *, is_json: bool
    ) -> None:
        self._stream, self._pieces, self._tree = stream, pieces, tree
        self._imported, self._outputs = imported, Outputs(tree)
        self._watch = Watch(tree, self._outputs)
        self._is_json = is_json
        self._function: Callable[..., object] | None = None
        self._pickled: Sequence[wire.Bytes] = ()
        self._is_fresh = False
        #: How many definitions and variables the function has brought; arguments may bring more.
        self._filled = 0
        self._began, self._loading_s = time.monotonic(), 0.0

    def serve(self) -> None:
        """Answer frames until the client pauses this session."""
        self._outputs.clear()
        while self._take(*wire.receive(self._stream)):
            pass

    def _take(self, kind: int, body: bytes) -> bool:
        if kind in {Kind.PIECE, Kind.DROP}:
            self._pieces.change(kind, body)
        elif kind == Kind.CHANGES:
            self._tree.apply(pickle.loads(body))  # noqa: S301 - the client sends code anyway
        elif kind == Kind.OUTPUTS:
            self._outputs.allow(json.loads(body))
            self._outputs.clear()
        elif kind in {Kind.FUNCTION, Kind.FRESH_FUNCTION}:  # the first call loads it, and gets any failure
            self._function, self._is_fresh = None, kind == Kind.FRESH_FUNCTION
            self._pickled = self._pieces.parts(*next(wire.split(body)))
        elif kind != Kind.PAUSE:
            parts = (
                self._answer(self._initialize, *next(wire.split(body)))
                if kind == Kind.INITIALIZE
                else self._call_some(body)
            )
            for output in (sys.stdout, sys.stderr):
                with contextlib.suppress(Exception):  # the function may have closed or replaced it
                    output.flush()
            values = self._imported.findings() if kind == Kind.CALLS else []
            if findings := self._watch.findings() + values:
                wire.send(self._stream, Kind.FINDINGS, [json.dumps(findings).encode()])
            wire.send(self._stream, Kind.RESULTS, parts)
        return kind != Kind.PAUSE

    def _call_some(self, chunk: bytes) -> list[wire.Bytes]:
        """Make calls until their time or the room for results is used up, and return their frames."""
        parts, size, until = list[wire.Bytes](), 0, time.monotonic() + _CHUNK_S
        for kind, arguments in wire.split(chunk):
            parts += self._answer(self._call, kind, arguments)
            size += len(parts[-1])
            if size > wire.CHUNK_BYTES or time.monotonic() > until:
                break
        return parts

    def _answer(self, work: Callable[[Loader], object], kind: int, body: wire.Bytes) -> list[wire.Bytes]:
        """Return the frame with the outcome of some work on a pickle, and with the files that it wrote."""
        try:
            result = work(Loader(self._pieces.parts(kind, body), self._tree.top))
        except BaseException as failure:  # noqa: BLE001 - the client raises it
            self._watch.excuse(failure)
            outcome = answers.raised(failure, self._tree)
        else:
            outcome = answers.returned(result, self._tree, is_json=self._is_json)
            del result
        try:
            files = [part for data in self._outputs.take() for part in wire.frame(Kind.VALUE, data)]
        except UnsentError as fault:
            return (
                outcome
                if outcome[0][0] == Kind.RAISED
                else wire.frame(Kind.UNSENT, str(fault).encode(errors="replace"))
            )
        return wire.frame(Kind.FILES, b"".join(files + outcome)) if files else outcome

    def _initialize(self, loader: Any) -> None:
        initializer = loader.load()
        definitions.keep(loader.memo.copy())
        loader.memo.clear()
        definitions.initialize(initializer)

    def _load_function(self) -> Callable[..., object]:
        began, self._function = time.monotonic(), None
        definitions.reset()
        try:
            function: Callable[..., object] = Loader(self._pickled, self._tree.top).load()
        except (AttributeError, TypeError) as failure:
            failure.add_note(_NOT_LOADED)
            raise
        self._function, self._filled = function, len(definitions.filled)
        self._loading_s += time.monotonic() - began
        if self._loading_s > max(_SLOW_S, 2 * (time.monotonic() - began), (began - self._began) / 2):
            sys.stderr.write(_SLOW)
            self._loading_s = -math.inf
        return function

    def _call(self, arguments: Loader) -> object:
        is_unchanged = not self._is_fresh and len(definitions.filled) == self._filled
        function = self._function if self._function is not None and is_unchanged else self._load_function()
        form, given = arguments.load()
        if form == Form.WHOLE:
            return function(*given)
        if form == Form.ROWS:
            return [function(*row) for row in given]
        values = [(keyword, arguments.load()) for keyword in given]
        keywords = {keyword: value for keyword, value in values if keyword is not None}
        return function(*(value for keyword, value in values if keyword is None), **keywords)
