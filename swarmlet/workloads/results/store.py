"""Stores the outputs of ended tasks until their time is over, or until running work needs the room.

``results/<assignment id>/`` has ``about.json`` and the tree ``files/``. It gets that name once it is complete
and on disk, and before the node reports the end of the task. It does not depend on the journal, from which
the cluster removes ended tasks much earlier. The record of evicted files stays until their time is over.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
import os
import threading
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Final, cast

import msgspec

from swarmlet import _native, decoding
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.outputs import keep_s, name_leftovers, place_of
from swarmlet.model.pulls import SPARE
from swarmlet.model.workload import Assignment
from swarmlet.workloads.driver_protocol import Run, Settings, is_safe_name
from swarmlet.workloads.persistence.contents import Contents
from swarmlet.workloads.processes.workdirs import WorkDirs
from swarmlet.workloads.results import process_files
from swarmlet.workloads.results.tree import Tree, reason_of, sync

if TYPE_CHECKING:
    from swarmlet.workloads.containers.engine import Engine
    from swarmlet.workloads.containers.run import ContainerRun
    from swarmlet.workloads.results.container_files import ContainerFiles

_ABOUT: Final = "about.json"
_FILES: Final = "files"
#: Suffix of a directory that is being filled or removed.
_UNFINISHED: Final = ".part"
#: Tasks whose outputs are collected at a time: each takes a thread.
_AT_ONCE: Final = 2
#: Most seconds between two looks at the cluster's time, which may jump.
_LOOK_S: Final = 600.0


class About(msgspec.Struct, frozen=True, omit_defaults=True):
    """The record of one task's outputs.

    Attributes:
        since_ms: The cluster time at which they were kept.
        until_ms: The cluster time at which they are removed.
        size: The bytes that they take.
        faults: The reason for each place that was not kept.
        evicted: Whether their files were removed to make room.
    """

    since_ms: int
    until_ms: int
    size: int = 0
    faults: dict[str, str] = {}
    evicted: bool = False


class Results:
    """The kept outputs of this node. Coroutines are for one event loop; the other methods block."""

    def __init__(
        self,
        settings: Settings,
        work: WorkDirs,
        contents: Contents,
        engine: Callable[[], Engine],
        now_ms: Callable[[], int],
    ) -> None:
        """Keep outputs beside ``work`` and ``contents``, with which they share the lent storage."""
        self._directory = work.path_of("results")
        self._node = settings.node
        self._lent = math.inf if settings.limits.storage_gb is None else settings.limits.storage_gb * 1e9
        self._work = work
        self._contents = contents
        self._engine = engine
        self._now_ms = now_ms
        self._records: dict[str, About] | None = None
        self._lock = threading.RLock()
        #: Assignments whose own files are still there, and count in place of their outputs.
        self._held: set[str] = set()
        self._turns = asyncio.Semaphore(_AT_ONCE)
        self._added = asyncio.Event()

    async def keep(self, assignment: Assignment, run: Run) -> dict[str, str]:
        """Keep the outputs of an ended run in place of earlier ones; return why some were not kept."""
        name, outputs = assignment.assignment_id, assignment.spec.outputs or ()
        self._held.add(name)
        async with self._turns:
            tree = Tree(self._unfinished(name) / _FILES, await self._left_for(name), self._make_room)
            try:
                collect = await self._collector(assignment, run)
                await asyncio.to_thread(self._store, name, tree, collect, keep_s(assignment.spec))
            except (OSError, SwarmletError) as failure:
                await asyncio.to_thread(self._remove, name)
                why = failure.what if isinstance(failure, SwarmletError) else reason_of(failure)
                tree.faults = dict.fromkeys(map(place_of, outputs), why)
                await asyncio.to_thread(self._remember, name, self._about(0, tree, keep_s(assignment.spec)))
            finally:
                tree.is_cancelled = True
        self._added.set()
        return _printable_faults(tree)

    async def keep_leftovers(self, assignment: Assignment, run: Run, missing: Sequence[str]) -> bool:
        """Keep the folders in which ``missing`` outputs were expected; return whether anything was kept.

        Unlike outputs, these files only use free room: they evict nothing.
        """
        name = name_leftovers(assignment.assignment_id)
        async with self._turns:
            limit = await self._left_for(assignment.assignment_id) - await asyncio.to_thread(self.used, {})
            tree = Tree(self._unfinished(name) / _FILES, limit, lambda size: self._lacking(size) <= 0)
            try:
                if assignment.spec.kind.needs_engine:
                    collect = partial((await self._open_container(run)).collect_leftovers, missing=missing)
                else:
                    directory = self._work.path(assignment.assignment_id)
                    collect = partial(process_files.collect_leftovers, directory=directory)
                await asyncio.to_thread(self._store, name, tree, collect, keep_s(assignment.spec))
            except Exception:  # noqa: BLE001 - the task's end has to be reported whatever went wrong here
                await asyncio.to_thread(self._remove, name)
                return False
            finally:
                tree.is_cancelled = True
        self._added.set()
        return tree.files > 0

    async def release(self, assignment_id: str) -> None:
        """Count the outputs of a task whose own files are gone, and evict the oldest beyond the limit."""
        self._held.discard(assignment_id)
        if self._lent != math.inf:
            await self._contents.fit(int(self._lent), await asyncio.to_thread(self._work.usage))

    async def run(self) -> None:
        """Remove outputs when their time is over, until cancelled."""
        while True:
            self._added.clear()
            pause_s = await asyncio.to_thread(self._expire)
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(pause_s):
                    await self._added.wait()

    def find(self, assignment_id: str, workload: str) -> tuple[Path, About]:
        """Return the tree and the record of a task's outputs.

        Raises:
            SwarmletError: ``SWL-563``: they are not here.
        """
        with self._lock:
            about = self._known().get(assignment_id)
        if about is not None and not about.evicted:
            return self._directory / assignment_id / _FILES, about
        if about is None:
            detail = (
                f"{self._node.name} has no outputs of this task:"
                " they have expired, or the task never finished on that node"
            )
            hint = f"to see the task's result, run: stratoswarm inspect {workload}"
        else:
            detail = f"{self._node.name} deleted the outputs, because newer workloads needed the space"
            hint = "run the task again, and copy the outputs sooner or give the node more storage"
        raise error(Code.OUTPUTS_GONE, workload=workload, detail=detail, hint=hint)

    def used(self, usage: Mapping[str, int]) -> int:
        """Return the bytes of all outputs that count by themselves."""
        with self._lock:
            return sum(about.size for about in self._counted(usage).values())

    def evict(self, wanted: int, usage: Mapping[str, int]) -> int:
        """Remove the oldest outputs to free ``wanted`` bytes, if that is possible; return the bytes."""
        with self._lock:
            if wanted > self.used(usage):
                return 0
            freed = 0
            for name, about in sorted(self._counted(usage).items(), key=lambda item: item[1].since_ms):
                if freed < wanted and about.size:
                    self._remove(name)
                    self._remember(name, About(about.since_ms, about.until_ms, evicted=True))
                    freed += about.size
            return freed

    def _counted(self, usage: Mapping[str, int]) -> dict[str, About]:
        # ``usage`` may be older than a release, and an agent that has restarted holds nothing.
        known = self._known().items()
        return {name: about for name, about in known if name not in self._held and not usage.get(name)}

    def clear(self) -> None:
        """Remove all outputs."""
        with self._lock:
            _native.remove_tree(str(self._directory))
            self._records = {}

    async def _collector(self, assignment: Assignment, run: Run) -> Callable[[Tree], None]:
        """Return the function that adds the outputs of a run to a tree."""
        outputs = assignment.spec.outputs or ()
        if not assignment.spec.kind.needs_engine:
            directory = self._work.path(assignment.assignment_id)
            return partial(process_files.collect, directory=directory, outputs=outputs)
        return partial((await self._open_container(run)).collect, outputs=outputs)

    async def _open_container(self, run: Run) -> ContainerFiles:
        """Return the files of an ended container."""
        from swarmlet.workloads.containers.storage.volumes import ask_engine  # noqa: PLC0415 - only for containers
        from swarmlet.workloads.results.container_files import ContainerFiles  # noqa: PLC0415 - as above

        container_id = cast("ContainerRun", run).container_id
        inspected = await ask_engine(self._engine(), "GET", f"/containers/{container_id}/json")
        if inspected is None:
            raise error(Code.ENGINE_REFUSED, detail="the container was removed outside Swarmlet")
        return ContainerFiles(self._engine(), container_id, inspected)

    async def _left_for(self, name: str) -> float:
        """Return the lent bytes that the replicas and volumes leave, apart from those of one assignment."""
        usage = {} if self._lent == math.inf else await asyncio.to_thread(self._work.usage)
        return self._lent - sum(size for other, size in usage.items() if other != name)

    # ---- on the disk

    def _store(self, name: str, tree: Tree, collect: Callable[[Tree], None], seconds: int) -> None:
        self._remove(name)
        unfinished = self._unfinished(name)
        self._directory.mkdir(mode=0o700, exist_ok=True)
        (unfinished / _FILES).mkdir(parents=True)
        collect(tree)
        if tree.is_cancelled:
            return
        tree.sync()
        about = self._about(tree.size, tree, seconds)
        _write(unfinished, about)
        with self._lock:
            unfinished.rename(self._directory / name)
            self._known()[name] = about
        sync(self._directory)

    def _about(self, size: int, tree: Tree, seconds: int) -> About:
        now_ms = self._now_ms()
        return About(now_ms, now_ms + seconds * 1000, size, _printable_faults(tree))

    def _remember(self, name: str, about: About) -> None:
        """Store a record without files; on a full disk it lasts as long as this agent."""
        with self._lock, contextlib.suppress(OSError):
            self._known()[name] = about
            (self._directory / name).mkdir(exist_ok=True)
            _write(self._directory / name, about)

    def _remove(self, name: str) -> None:
        """Remove the outputs of a task; a reader never finds a part of them."""
        unfinished = self._unfinished(name)
        with self._lock:
            self._known().pop(name, None)
            _native.remove_tree(str(unfinished))
            with contextlib.suppress(OSError):
                (self._directory / name).rename(unfinished)
        for path in (unfinished, self._directory / name):
            _native.remove_tree(str(path))

    def _expire(self) -> float:
        """Remove the outputs whose time is over; return the seconds until the next look."""
        now_ms = self._now_ms()
        with self._lock:
            for name in [name for name, about in self._known().items() if about.until_ms <= now_ms]:
                self._remove(name)
            return min([_LOOK_S, *((about.until_ms - now_ms) / 1000 for about in self._known().values())])

    def _make_room(self, size: int) -> bool:
        """Return whether the disk has room for ``size`` more bytes, after evicting older outputs."""
        missing = self._lacking(size)
        return missing <= 0 or self.evict(missing, {}) > 0

    def _lacking(self, size: int) -> int:
        """Return the bytes that the disk lacks for ``size`` more; at most 0 if it has room."""
        status = os.statvfs(self._directory)
        return size + SPARE - status.f_bavail * status.f_frsize

    def _known(self) -> dict[str, About]:
        """Return the records, which are read once; remove what an earlier agent left unfinished."""
        if self._records is None:
            self._records = {}
            with contextlib.suppress(OSError):
                for path in list(self._directory.iterdir()):
                    if (about := _read(path)) is None:
                        _native.remove_tree(str(path))
                    else:
                        self._records[path.name] = about
        return self._records

    def _unfinished(self, name: str) -> Path:
        return self._directory / f"{name}{_UNFINISHED}"


def printable(place: str) -> str:
    """Return a place as valid UTF-8, which records and messages need."""
    return os.fsencode(place).decode(errors="replace")


def _printable_faults(tree: Tree) -> dict[str, str]:
    return {printable(place): why for place, why in tree.faults.items()}


def _read(directory: Path) -> About | None:
    if directory.name.endswith(_UNFINISHED) or not is_safe_name(directory.name):
        return None
    try:
        return decoding.from_json((directory / _ABOUT).read_bytes(), About)
    except (OSError, ValueError, msgspec.MsgspecError):
        return None


def _write(directory: Path, about: About) -> None:
    (directory / _ABOUT).write_bytes(msgspec.json.encode(about))
    sync(directory / _ABOUT)
    sync(directory)
