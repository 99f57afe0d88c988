"""Brings a project to workers: as archives when they start, and later as the changes since then."""

from __future__ import annotations

import os
import pickle
import stat
import threading
import time
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import chain
from pathlib import Path
from typing import Final

from swarmlet.client.environment.places import Places, is_within
from swarmlet.client.environment.project_listing import Entry, Listing, describe_unreadable, list_project
from swarmlet.client.folder_archive import FolderEntry
from swarmlet.client.functions.worker import project as on_node
from swarmlet.client.functions.worker.project import Change, Form, to_tree
from swarmlet.client.uploads import Local, from_entries
from swarmlet.model.workload_requests import SubmitRequest

#: Bytes of changes that travel together.
_BATCH_BYTES: Final = 4 * 10**6
#: Seconds in which two changes of a file may get the same time.
_TICK_S: Final = 0.01
#: The files that are edited most have an archive of their own, so that the others are not uploaded again.
_EDITED: Final = (".py", ".ipynb")


def list_targets(request: SubmitRequest) -> list[str]:
    """Return the paths below its working folder that a request fills with files, volumes and secrets."""
    secrets = (path for path in request.secret_files or () if "/" in path)
    paths = (*(file.path for file in request.files), *(one.path for one in request.volumes or ()), *secrets)
    return sorted({os.path.normpath(path).replace(os.sep, "/").lstrip("/") for path in paths})


def make_archives(entries: Mapping[str, Entry], places: Places, top: str, target: str) -> list[Local]:
    """Return archives of the entries below the folder ``top``, which a node unpacks at ``target``.

    Raises:
        SwarmletError: ``SWL-400``: a file cannot be read.
    """
    groups, prefix = defaultdict[int, list[FolderEntry]](list), os.path.join(top, "")  # noqa: PTH118 - text
    named = (*(one + os.sep for one in places.named if not is_within(places.start, one)),)
    for path, entry in entries.items():
        if path.startswith(prefix) and path != prefix:
            link = entry.leads_to and os.path.relpath(entry.leads_to, Path(path).parent).replace(os.sep, "/")
            is_edited = path.endswith(_EDITED) or not stat.S_ISREG(entry.mode)
            group = 0 if is_edited else 1 if (path + os.sep).startswith(named) else 2
            groups[group].append(
                FolderEntry(path[len(prefix) :].replace(os.sep, "/"), entry.mode, entry.size, link)
            )
    return [from_entries(Path(top), sorted(groups[number]), target) for number in sorted(groups)]


def archive_tree(entries: Mapping[str, Entry], places: Places) -> list[Local]:
    """Return archives that give entries their places in a node's tree; raise as :func:`make_archives`."""
    drives = sorted({os.path.splitdrive(path)[0] + os.sep for path in entries})
    targets = {top: (on_node.TREE + to_tree(top)).rstrip("/") for top in drives}
    return [one for top, target in targets.items() for one in make_archives(entries, places, top, target)]


class Project:
    """The project of some workers, in versions that are numbered from 1. Threads may share it.

    Attributes:
        places: Where the program is.
        targets: The paths below the working folder that workers have from elsewhere.
        version: The number of the latest version.
    """

    def __init__(self, places: Places, modules: Mapping[str, Sequence[Path]], targets: Sequence[str]) -> None:
        """List the project with its own ``modules``; raise as :func:`list_project`."""
        self.places, self.targets, self.version = places, targets, 1
        self._modules = {**modules}
        self._lock = threading.Lock()
        self._looked_s = time.monotonic()
        self._listing = self._list()
        #: The entries that workers get at their start, and the last version in which each other one changed.
        self._archived: set[str] = set()
        self._changed: dict[str, int] = dict.fromkeys(self._listing.entries, 1)

    def _list(self) -> Listing:
        listing = list_project(self.places, self._modules, self.targets)
        newest_s = max((max(stamp[2:]) for stamp in listing.stamps.values()), default=0) / 1e9
        if 0 < (left_s := newest_s + _TICK_S - time.time()) <= _TICK_S:
            time.sleep(left_s)  # so the next change gets another stamp
        return listing

    @property
    def unarchived_bytes(self) -> int:
        """The bytes that a new worker gets as changes."""
        entries = self._listing.entries
        return sum(entries[path].size for path in self._changed.keys() - self._archived if path in entries)

    def has(self, path: str) -> bool:
        """Return whether workers have an absolute path of this machine."""
        return os.path.realpath(path) in self._listing.entries

    def archive(self) -> list[Local]:
        """Return archives for the workers' start, which go to each node once; raise as ``make_archives``."""
        files = {path: one for path, one in self._listing.entries.items() if stat.S_ISREG(one.mode)}
        self._archived = {*files}
        return archive_tree(files, self.places)

    def refresh(self, since_s: float, modules: Mapping[str, Sequence[Path]] | None = None) -> None:
        """Take in further modules, and all changes before a monotonic time; raise as the constructor."""
        with self._lock:
            has_more = bool(modules and modules.items() - self._modules.items())
            if self._looked_s > since_s and not has_more:
                return
            self._modules |= modules or {}
            began, before = time.monotonic(), self._listing.entries
            if has_more or self._listing.is_outdated():
                self._listing = self._list()
                if changed := {path for path, _ in before.items() ^ self._listing.entries.items()}:
                    self._changed = self._changed | dict.fromkeys(changed, self.version + 1)
                    self._archived = self._archived - changed
                    self.version += 1
            self._looked_s = began

    def read_changes(self, known: int) -> tuple[int, Iterator[bytes]]:
        """Return the latest version, and the pickled batches that lead there from a ``known`` one.

        The batches raise ``SWL-400`` if a file cannot be read.
        """
        with self._lock:
            version, entries, archived = self.version, self._listing.entries, self._archived
            paths = (
                sorted(path for path, last in self._changed.items() if last > known)
                if known < version
                else []
            )
        gone = (Change(to_tree(path), Form.GONE) for path in reversed(paths) if path not in entries)
        present = (
            change
            for path in paths
            if path in entries
            for change in _read(path, entries[path], is_archived=path in archived)
        )
        return version, _pack(chain(gone, present))


def _read(path: str, entry: Entry, *, is_archived: bool) -> Iterator[Change]:
    place = to_tree(path)
    if not stat.S_ISREG(entry.mode):
        yield (
            Change(place, Form.LINK, os.fsencode(to_tree(entry.leads_to)))
            if entry.leads_to
            else Change(place, Form.FOLDER)
        )
        return
    mode = 0o555 if entry.mode & 0o111 else 0o444
    if is_archived:
        yield Change(place, Form.MORE, b"", mode, entry.modified_ns)
        return
    try:
        with open(path, "rb") as file:  # noqa: PTH123 - text
            yield Change(place, Form.FILE, file.read(_BATCH_BYTES), mode, entry.modified_ns)
            while data := file.read(_BATCH_BYTES):
                yield Change(place, Form.MORE, data, mode, entry.modified_ns)
    except FileNotFoundError:
        yield Change(place, Form.GONE)
    except OSError as failure:
        raise describe_unreadable(path, failure) from failure


def _pack(changes: Iterable[Change]) -> Iterator[bytes]:
    batch, size = list[tuple[object, ...]](), 0
    for change in changes:
        batch.append((*change,))
        if (size := size + len(change.data)) >= _BATCH_BYTES:
            yield pickle.dumps(batch)
            batch, size = [], 0
    if batch:
        yield pickle.dumps(batch)
