"""Notices the files and environment variables that code looks for in vain on a node.

Only the client knows whether it has them, so it gets the findings and decides (``differences.py``).
"""

from __future__ import annotations

import builtins
import contextlib
import functools
import io
import os
import sys
from collections.abc import Callable
from typing import Any, Final

from .outputs import Outputs
from .project import Tree

#: The kinds of findings: a variable that is not set, a value in one of the user's modules, and a path or a
#: pattern that leads to nothing, in the tree or outside it.
VARIABLE, VALUE, PATH, PATTERN, OUTER_PATH, OUTER_PATTERN = (
    "variable",
    "value",
    "path",
    "pattern",
    "outer path",
    "outer pattern",
)
#: A kind, a name as the client has it, and the checksum of a value (``module_state.py``).
Finding = tuple[str, str, str]

#: The audit events of searches that find nothing, and raise nothing, in a folder that does not exist.
_SEARCHES: Final = frozenset({"glob.glob/2", "os.walk", "pathlib.Path.glob", "pathlib.Path.rglob"})
_PATH_TESTS: Final = frozenset({"exists", "is_dir", "is_file", "isdir", "isfile"})
_VARIABLE_READS: Final = frozenset({"", "__contains__", "get", "getenv", "setdefault"})
#: The findings that are remembered, so that they are reported once.
_MOST_SEEN: Final = 10_000


class Watch:
    """Watches the code in this process.

    Outside the tree only the user's own code counts: libraries try many things there on purpose.
    """

    def __init__(self, tree: Tree, outputs: Outputs) -> None:
        self._tree, self._outputs = tree, outputs
        self._seen = set[Finding]()
        self._findings: list[Finding] = []
        self._last: tuple[int, Finding] | None = None
        self._watch_searches()
        os.stat = self._watch_files(os.stat, "os", lambda called, _: called in _PATH_TESTS)
        for functions in (os.supports_dir_fd, os.supports_fd, os.supports_follow_symlinks):
            functions.add(os.stat)
        io.open = builtins.open = self._watch_files(io.open, "io", lambda _, mode: "r" in mode)
        self._watch_variables()

    def findings(self) -> list[Finding]:
        """Return the findings since the last call."""
        found, self._findings, self._last = self._findings, [], None
        return found

    def excuse(self, failure: BaseException) -> None:
        """Forget a miss whose exception has ended its call, so that it has misled nothing."""
        if self._last and self._last[0] == id(failure) and isinstance(failure, OSError | KeyError):
            with contextlib.suppress(ValueError):
                self._findings.remove(self._last[1])
                self._seen.discard(self._last[1])

    def _add(self, finding: Finding, failure: BaseException | None = None) -> None:
        if finding not in self._seen:
            self._seen = self._seen if len(self._seen) < _MOST_SEEN else set()
            self._seen.add(finding)
            self._findings.append(finding)
            self._last = id(failure), finding

    def _describe(self, path: str, kinds: tuple[str, str], *, is_own: bool) -> Finding | None:
        """Return the finding for a path or a pattern, if it counts; in the tree it has the first kind."""
        if (whole := os.path.abspath(path)).startswith(f"{self._tree.top}/"):
            return kinds[0], self._tree.to_client(whole), ""
        home = os.path.dirname(self._tree.top)  # the workload's directory
        counts = is_own and whole not in sys.path  # a search for plugins opens the node's own folders too
        return (kinds[1], whole.replace(f"{home}/", "~/", 1), "") if counts else None

    def _watch_searches(self) -> None:
        """Wrap ``sys.audit``. A real audit hook would run for each ``id()``, which slows ``deepcopy``."""
        audit = sys.audit

        @functools.wraps(audit)
        def watched(event: str, /, *arguments: Any) -> None:
            audit(event, *arguments)
            if event in _SEARCHES and (caller := self._find_caller()):
                import glob  # noqa: PLC0415 - few functions search

                with contextlib.suppress(Exception):  # it would end the search
                    root, pattern = _read_search(event, arguments)
                    whole = os.path.join(glob.escape(root), pattern)
                    finding = self._describe(whole, (PATTERN, OUTER_PATTERN), is_own=caller[1])
                    if finding and finding not in self._seen and not any(glob.iglob(whole, recursive=True)):
                        self._add(finding)

        sys.audit = watched

    def _watch_files(self, function: Any, module: str, counts: Callable[[str, str], bool]) -> Any:
        """Wrap a function of paths; ``counts`` gets the standard function around it, and the mode."""

        @functools.wraps(function)
        def watched(*arguments: Any, **options: Any) -> Any:
            mode = options.get("mode", [*arguments, "r", "r"][1])
            if "a" in str(mode):
                self._outputs.mark_appending(options.get("file", [*arguments, 0][0]))
            try:
                return function(*arguments, **options)
            except (FileNotFoundError, PermissionError) as failure:
                caller = self._find_caller()
                if caller and counts(caller[0], mode) and not isinstance(failure.filename, int | None):
                    path = os.fsdecode(failure.filename)
                    if finding := self._describe(path, (PATH, OUTER_PATH), is_own=caller[1]):
                        self._add(finding, failure)
                raise

        watched.__module__ = module
        return _Builtin(watched)

    def _watch_variables(self) -> None:
        kind: Any = type(os.environ)
        look_up = kind.__getitem__

        def watched(environment: Any, name: Any) -> Any:
            try:
                return look_up(environment, name)
            except KeyError as failure:
                if (caller := self._find_caller()) and caller[1] and caller[0] in _VARIABLE_READS:
                    self._add((VARIABLE, os.fsdecode(name), ""), failure)
                raise

        kind.__getitem__ = watched

    def _find_caller(self) -> tuple[str, bool] | None:
        """Return the standard function through which code has called a wrapper, and whether it is the user's.

        Return ``None`` for the worker's own calls.
        """
        frame, called = sys._getframe(2), ""  # noqa: SLF001 - documented, and ``inspect`` is slow to import
        while (module := str(frame.f_globals.get("__name__"))).partition(".")[0] in sys.stdlib_module_names:
            if frame.f_back is None or module in {"linecache", "tokenize"}:  # these only show source
                return None
            frame, called = frame.f_back, frame.f_code.co_name
        if frame.f_globals.get("__package__") == __package__:
            return None
        return called, module == "__main__" or frame.f_code.co_filename.startswith(f"{self._tree.top}/")


class _Builtin(staticmethod):  # type: ignore[type-arg] # not generic at run time
    """Replaces a built-in function. Like that, it never becomes a method, and is pickled by its name."""

    def __reduce__(self) -> str:
        return self.__func__.__name__


def advice_for(failure: BaseException) -> str:
    """Return the next step after an exception that may come of the node's files."""
    if isinstance(failure, PermissionError):
        return 'the project is read-only on the nodes: list a folder to write into, as in  outputs=["out"]'
    if isinstance(failure, IsADirectoryError):
        return "each path in  outputs  is a folder: write the file into one"
    if isinstance(failure, FileNotFoundError) or (type(failure) is OSError and not failure.errno):
        return (
            "the nodes have the files that Git does not ignore: send others with  files=[...],  and list the"
            " folders to write into in  outputs=[...]"
        )
    return ""


def _read_search(event: str, arguments: tuple[Any, ...]) -> tuple[str, str]:
    """Return the folder in which a search starts, and its pattern."""
    if event == "glob.glob/2":
        return os.fsdecode(arguments[2] or ""), os.fsdecode(arguments[0])
    pattern = "*" if event == "os.walk" else os.fsdecode(arguments[1])
    return os.fsdecode(arguments[0]), f"**/{pattern}" if event.endswith("rglob") else pattern
