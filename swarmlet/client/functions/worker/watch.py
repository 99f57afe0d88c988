"""Notices what the user's code looks for in vain on a node, and which files it leaves there.

Only the client knows whether that differs from its own machine, so it gets the findings and decides on the
warnings (``differences.py``). Dask's workers get this file too, so it imports nothing of Swarmlet.
"""

# ruff: noqa: PTH109, PTH110, PTH117, PTH118, PTH207 - pathlib is slow to import

from __future__ import annotations

import contextlib
import functools
import os
import sys
import time
from collections.abc import Callable, Iterator
from itertools import islice, takewhile
from typing import Any, Final

#: The kinds of findings: a variable that is not set, a path that does not exist, a pattern without a match, a
#: file that was written, and a value in one of the user's modules (``module_state.py``).
VARIABLE, PATH, PATTERN, WRITTEN, VALUE = "variable", "path", "pattern", "written", "value"
#: A kind, a name and a detail. The detail of an absolute path is that path from the first current directory.
Finding = tuple[str, str, str]

#: The audit events of searches that find nothing, and raise nothing, in a folder that does not exist.
_SEARCHES: Final = frozenset({"glob.glob/2", "os.walk", "pathlib.Path.glob", "pathlib.Path.rglob"})
_PATH_TESTS: Final = frozenset({"exists", "is_dir", "is_file", "isdir", "isfile"})
_VARIABLE_READS: Final = frozenset({"", "__contains__", "get", "getenv", "setdefault"})
#: Code looks here to find out what a node has.
_OF_THE_NODE: Final = ("/dev/", "/proc/", "/sys/")
#: Folders that hold no results; ``tmp`` is the workload's ``TMPDIR``.
_SCRATCH: Final = frozenset({"__pycache__", "dask-scratch-space", "swarmlet", "tmp"})
_MOST_WARNINGS, _MOST_FINDINGS, _MOST_FILES = 3, 100, 1000
#: The pause between two looks for written files, as a multiple of the time that one takes.
_PAUSE_FACTOR: Final = 100
#: The clock of file times may be this much behind.
_TICK_NS: Final = 20 * 10**6


class Watch:
    """Watches the user's code in this process. Create it in the directory in which that code starts.

    Args:
        home: The worker's directory.
        top: The folder in it that stands for the top of the project.
        warn: Takes the warnings that need no decision of the client.
    """

    def __init__(self, home: str, top: str, warn: Callable[[str], object]) -> None:
        self._home, self._top, self._start, self._warn = home, top, os.getcwd(), warn
        self._seen = {kind: set[str]() for kind in (VARIABLE, PATH, PATTERN)}
        self._warned = set[str]()
        self._findings: list[Finding] = []
        self.accept_files()
        self._watch_searches()
        self._watch_path_tests()
        self._watch_variables()

    def accept_files(self) -> None:
        """Report only the files that are written from now on."""
        self._files = {*islice(_files_in(self._top), _MOST_FILES)}
        self._since_ns, self._next_look = time.time_ns() - _TICK_NS, 0.0

    def is_due(self) -> bool:
        """Return whether :meth:`findings` may have something new."""
        return bool(self._findings) or time.monotonic() >= self._next_look

    def findings(self) -> list[Finding]:
        """Return the findings since the last call."""
        if (began := time.monotonic()) >= self._next_look:
            used_s = time.thread_time()
            changed = {*islice(_files_in(self._top), _MOST_FILES)} - self._files
            self._next_look = began + _PAUSE_FACTOR * (time.thread_time() - used_s)
            if written := [path for path, time_ns, _ in changed if time_ns >= self._since_ns]:
                self._findings.append((WRITTEN, os.path.relpath(min(written), self._start), ""))
                self._next_look = float("inf")
        found, self._findings = self._findings, []
        return found

    def _is_new(self, kind: str, name: str) -> bool:
        seen = self._seen[kind]
        if is_new := name not in seen and len(seen) < _MOST_FINDINGS:
            seen.add(name)
        return is_new

    def _add(self, kind: str, name: str) -> None:
        self._findings.append((kind, name, os.path.relpath(name, self._start) if os.path.isabs(name) else ""))

    def _watch_searches(self) -> None:
        """Wrap ``sys.audit``. A real audit hook would run for each ``id()``, which slows ``deepcopy``."""
        audit = sys.audit

        @functools.wraps(audit)
        def watched(event: str, /, *arguments: Any) -> None:
            audit(event, *arguments)
            if event in _SEARCHES and self._users_call() is not None:
                with contextlib.suppress(Exception):  # it would end the search
                    self._check_search(*_searched(event, arguments))

        sys.audit = watched

    def _check_search(self, root: str, pattern: str) -> None:
        import glob  # noqa: PLC0415 - few functions search

        fixed = takewhile(frozenset("*?[").isdisjoint, pattern.split("/")[:-1])
        folder = os.path.join(root, "/".join(fixed)).rstrip("/")
        if folder.startswith(_OF_THE_NODE):
            return
        if os.path.exists(folder or "."):
            whole = os.path.join(glob.escape(root), pattern)
            if self._is_new(PATTERN, whole) and not any(glob.iglob(whole, recursive=True)):
                self._add(PATTERN, whole)
        elif folder not in self._warned and len(self._warned) < _MOST_WARNINGS:
            self._warned.add(folder)
            self._warn(
                f"a search found nothing, because {folder} does not exist on the node: send the folder"
                " with  files=[...],  and use a relative path"
            )

    def _watch_path_tests(self) -> None:
        stat = os.stat

        @functools.wraps(stat)
        def watched(path: Any, **options: Any) -> os.stat_result:
            try:
                return stat(path, **options)
            except (FileNotFoundError, PermissionError):
                if self._users_call() in _PATH_TESTS and self._is_new(PATH, name := os.fsdecode(path)):
                    self._add(PATH, name)
                raise

        watched.__module__ = "os"
        os.stat = _Builtin(watched)
        for functions in (os.supports_dir_fd, os.supports_fd, os.supports_follow_symlinks):
            functions.add(os.stat)

    def _watch_variables(self) -> None:
        kind: Any = type(os.environ)
        look_up = kind.__getitem__

        def watched(environment: Any, name: Any) -> Any:
            try:
                return look_up(environment, name)
            except KeyError:
                if self._users_call() in _VARIABLE_READS and self._is_new(VARIABLE, os.fsdecode(name)):
                    self._add(VARIABLE, os.fsdecode(name))
                raise

        kind.__getitem__ = watched

    def _users_call(self) -> str | None:
        """Return the standard function through which the user's code has called a wrapper; empty for none.

        Return ``None`` if the caller is a library: those try many things on purpose.
        """
        frame, called = sys._getframe(2), ""  # noqa: SLF001 - documented, and ``inspect`` is slow to import
        while (module := str(frame.f_globals.get("__name__"))).partition(".")[0] in sys.stdlib_module_names:
            if frame.f_back is None:
                return None
            frame, called = frame.f_back, frame.f_code.co_name
        file = frame.f_code.co_filename
        is_own = file.startswith(f"{self._home}/") and not file.startswith(f"{self._home}/.packages/")
        return called if (is_own and module != __name__) or module == "__main__" else None


class _Builtin(staticmethod):  # type: ignore[type-arg] # not generic at run time
    """Replaces a function of ``os``. Like that, it never becomes a method, and is pickled by its name."""

    def __reduce__(self) -> str:
        return self.__func__.__name__


def advice_for(failure: BaseException) -> str:
    """Return the next step after an exception that may come of a file which only the client has."""
    is_absolute = os.path.isabs(str(getattr(failure, "filename", "")))
    if isinstance(failure, FileNotFoundError) or (isinstance(failure, PermissionError) and is_absolute):
        way = ", at paths relative to your working directory" * is_absolute
        return f"the node has only the local files that you list in  files=[...]{way}"
    return ""


def _searched(event: str, arguments: tuple[Any, ...]) -> tuple[str, str]:
    """Return the folder in which a search starts, and its pattern."""
    if event == "glob.glob/2":
        return os.fsdecode(arguments[2] or ""), os.fsdecode(arguments[0])
    pattern = "*" if event == "os.walk" else os.fsdecode(arguments[1])
    return os.fsdecode(arguments[0]), f"**/{pattern}" if event.endswith("rglob") else pattern


def _files_in(top: str) -> Iterator[tuple[str, int, int]]:
    """Yield the files that may be results, upper ones first, each with its time of change and its size."""
    folders = [top]
    for folder in folders:
        with contextlib.suppress(OSError), os.scandir(folder) as entries:
            for entry in (one for one in entries if one.name[0] != "." and one.name not in _SCRATCH):
                if entry.is_dir(follow_symlinks=False):
                    folders.append(entry.path)
                elif not entry.is_symlink():
                    yield entry.path, entry.stat().st_ctime_ns, entry.stat().st_size
