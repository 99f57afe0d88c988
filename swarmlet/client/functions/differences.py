"""Warns when code sees something else on a node than it would on this machine."""

from __future__ import annotations

import contextlib
import glob
import os
import sys
import threading
import time
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from itertools import islice
from pathlib import Path
from types import ModuleType
from typing import Final

import msgspec

from swarmlet.client.environment import imports
from swarmlet.client.functions.places import Places
from swarmlet.client.functions.worker import module_state, watch
from swarmlet.model.names import few
from swarmlet.model.warning_classes import Tolerated, WarningText

#: The most warnings of one kind, and the most names in one warning.
_MOST: Final = 3
_MOST_MATCHES, _MOST_FILES = 100, 10_000
#: The pause between two looks for edited files, as a multiple of the time that one takes.
_PAUSE_FACTOR: Final = 100


class Differences:
    """Compares the findings of workers (``worker/watch.py``) with this machine. Threads may share it."""

    def __init__(self, places: Places, warn: Callable[[WarningText], None]) -> None:
        self._places, self._warn = places, warn
        self._checksums: dict[str, str] = {}
        self._seen = set[tuple[str, str]]()
        self._warnings = defaultdict[str, set[str]](set)
        self._lock = threading.Lock()
        self._folders: list[Path] = []

    def note_modules(self, packages: Collection[str]) -> list[str]:
        """Note the present values in the imported modules of some own packages; return the modules' names."""
        loaded = [*sys.modules.items()] if packages else []
        own = {
            name: one
            for name, one in loaded
            if name.partition(".")[0] in packages and type(one) is ModuleType
        }
        self._checksums = dict(item for one in own.values() for item in module_state.checksums(one).items())
        return [*own]

    def check(self, body: bytes) -> None:
        """Warn of the findings in some JSON that would be different here."""
        with self._lock, contextlib.suppress(ValueError, OSError):
            values = []
            for kind, name, detail in msgspec.json.decode(body, type=list[watch.Finding]):
                is_same = kind == watch.VALUE and self._checksums.get(name, detail) == detail
                if is_same or (kind, name) in self._seen:
                    continue
                self._seen.add((kind, name))
                if kind == watch.VALUE:
                    values.append(name)
                elif len(self._warnings[kind]) < (1 if kind == watch.WRITTEN else _MOST):
                    self._warn_once(kind, self._warning(kind, name, detail))
            if values:
                self._warn(
                    Tolerated.PYTHON_STATE.note(
                        f"the nodes have a different value for {few(values, _MOST)} than your program,"
                        " because they import your modules anew: set it in an initializer, or pass it as an"
                        " argument"
                    )
                )

    def _warn_once(self, kind: str, text: str) -> None:
        if text and text not in self._warnings[kind]:
            self._warnings[kind].add(text)
            self._warn(Tolerated.PYTHON_STATE.note(text))

    def _warning(self, kind: str, name: str, detail: str) -> str:
        if kind == watch.WRITTEN:
            return (
                f"your code wrote {name!r} on a node, where it is deleted when the worker stops: return the "
                "data, and save it in your program"
            )
        if kind == watch.VARIABLE:
            return (name in os.environ) * (
                f"your code read the environment variable {name}, which is set on this machine but not on "
                f'the nodes: pass  env={{"{name}": ...}},  or use  secret_env='
            )
        paths = self._paths_for(name, detail)
        for path in islice(_matches(paths) if kind == watch.PATTERN else paths, _MOST_MATCHES):
            is_written_out = bool(detail) and path.match(name) and self._places.split(path) is not None
            if self._places.is_left_behind(path) or (is_written_out and path.exists()):
                return (
                    f"your code looked for {path}, which exists on this machine but not on the nodes: send "
                    "it with  files=[...],  and use a relative path"
                )
        return ""

    def _paths_for(self, path: str, relative: str) -> list[Path]:
        """Return what a worker's path may mean here; an absolute one may come of a module's ``__file__``."""
        if not relative:
            return [Path(path)]
        if not self._folders:
            flat = (*self._places.folders, *(one.parent for one in imports.own_paths()))
            self._folders = [flat[0] / self._places.start] if self._places.start else [*dict.fromkeys(flat)]
        return [Path(path), *(Path(os.path.normpath(folder / relative)) for folder in self._folders)]


class Edits:
    """Warns once when a file changes of which running workers have a copy.

    Args:
        paths: The files and folders that were sent.
        owner: What the user has to create anew, such as ``executor``.
        warn: Takes the warning.
    """

    def __init__(self, paths: Sequence[Path], owner: str, warn: Callable[[WarningText], None]) -> None:
        self._paths, self._owner, self._warn = paths, owner, warn
        self._sent = {*islice(_files_in(paths), _MOST_FILES)}
        self._next_look = 0.0

    def check(self) -> None:
        """Look at the files, unless that has just been done."""
        if self._paths and (began := time.monotonic()) >= self._next_look:
            used_s = time.thread_time()
            changed = self._sent.symmetric_difference(islice(_files_in(self._paths), _MOST_FILES))
            self._next_look = began + _PAUSE_FACTOR * (time.thread_time() - used_s)
            if changed:
                self._paths = ()
                self._warn(
                    Tolerated.PYTHON_STATE.note(
                        f"{min(changed)[0]} has changed, but the workers keep the files that they started"
                        f" with: create a new {self._owner} to send it"
                    )
                )


def _matches(patterns: Iterable[Path]) -> Iterator[Path]:
    """Yield the matches of some patterns; a recursive one only goes two folders deep."""
    for pattern in map(Path.as_posix, patterns):
        for one in dict.fromkeys(pattern.replace("**/", "*/" * depth, 1) for depth in range(3)):
            yield from map(Path, glob.iglob(one))  # noqa: PTH207 - it may be absolute


def _files_in(paths: Iterable[Path]) -> Iterator[tuple[Path, int, int]]:
    """Yield the visible files at and below some paths, each with its time of modification and its size."""
    for path in paths:
        with contextlib.suppress(OSError):
            if path.is_dir():
                inner = (one for one in path.iterdir() if not one.name.startswith((".", "__pycache__")))
                yield from _files_in(one for one in inner if not one.is_symlink())
            else:
                yield path, (status := path.stat()).st_mtime_ns, status.st_size
