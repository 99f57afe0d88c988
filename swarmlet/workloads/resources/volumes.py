"""Volumes: directories that outlive the replicas that use them, and stay on this node.

Each replica has its own volumes, which are found again by names alone (``model/volumes.py``). Volumes of
processes lie below the data directory; those of containers belong to their engine. In both cases a small file
here describes the volume. Volumes belong to a cluster: a device that joins another cluster finds none, and a
device that comes back has all. A volume that has vanished is not created anew until a user has removed it.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import functools
import os
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from pathlib import Path
from typing import Final, NamedTuple, Protocol

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet import _native
from swarmlet.clock import Clock
from swarmlet.errors import Code, SwarmletError, error, invalid_request
from swarmlet.model.folders import ListedFolder, share_command
from swarmlet.model.spec import Access, File, Volume
from swarmlet.model.volume_paths import SINGLE_FILE, declared_volumes
from swarmlet.model.volumes import Kept, Key, Verified, describe_other_kind, key_of, name_folder_volume
from swarmlet.model.workload import Assignment, WorkloadSpec
from swarmlet.workloads.driver_protocol import Job, NotYetError
from swarmlet.workloads.persistence.eviction import measure_below
from swarmlet.workloads.persistence.unfinished_copies import spare_volumes
from swarmlet.workloads.persistence.volume_notes import About, Notes, directory_name
from swarmlet.workloads.resources.grants import Grant, HostPath
from swarmlet.workloads.resources.single_files import FileState, User, warning_of

_DATA: Final = "data"
_EARLIER: Final = "earlier"
#: The extended attribute of a directory that replicas have used.
_MARK: Final = "user.swarmlet.volume"
#: The label of a container with the names of the volumes that it has because its image declares them.
LABEL: Final = "stratoswarm.image-volumes"
#: Prefix of the name under which the bytes of an unused volume count.
FREE: Final = "volume "
#: The place of the volume of a single file in a container: an engine removes no volume that is mounted.
_HELD_AT: Final = "/dev/.swarmlet-volume-"


class FolderStart(NamedTuple):
    """The start of a container with a volume that follows a folder.

    Attributes:
        name: The engine's name of the volume.
        is_new: Whether the volume is empty, and was never used.
        note: What was deployed to it so far.
        volume: The volume as the workload has it.
        archive: The deployed folder.
        spec: The workload.
        image: The image of the container.
        owner: Its user, as ``UID:GID``.
    """

    name: str
    is_new: bool
    note: bytes
    volume: Volume
    archive: File
    spec: WorkloadSpec
    image: str
    owner: str


class EngineVolumes(Protocol):
    """The volumes of a container engine (``storage/volumes.py``)."""

    def name_of(self, key: Key) -> str:
        """Return the engine's name of a new volume."""
        ...

    async def has(self, name: str) -> bool:
        """Return whether a volume exists, and is not an empty one that somebody else made under its name."""
        ...

    async def inherit(self, keys: Collection[Key], node_uids: Collection[str]) -> Mapping[Key, str]:
        """Return the names of volumes that removed nodes left in the engine; end their containers."""
        ...

    async def find(self, key: Key) -> str:
        """Return the name of a volume that this node has made earlier; empty if there is not exactly one."""
        ...

    async def make(self, key: Key, known_name: str) -> str:
        """Create a volume unless it exists as ``known_name``; return the engine's name of it."""
        ...

    async def renew(self, key: Key, name: str) -> None:
        """Replace a volume by an empty one."""
        ...

    async def fill(self, name: str, folder: File, image: str, owner: str) -> None:
        """Copy the content of a folder that the cluster sent into a volume.

        ``image`` is any image of the engine; ``owner`` becomes the owner of the files, as ``UID:GID``.
        """
        ...

    async def settle_file(
        self, name: str, content: File, access: Access, image: str, user: User
    ) -> FileState:
        """Give the one file of a volume its deployed content, unless a program has changed it."""
        ...

    async def settle_folder(self, start: FolderStart) -> tuple[bytes, str]:
        """Bring what has changed in the folder that a volume follows; return its note, and a warning."""
        ...

    async def has_files_at(self, path: str, image: str) -> bool:
        """Return whether the engine's machine has a folder with any entry at a path; any image will do."""
        ...

    async def directory_of(self, name: str) -> str:
        """Return the path of a volume on the engine's machine."""
        ...

    async def remove(self, name: str) -> None:
        """Remove a volume; it may be gone."""
        ...

    async def sizes(self, names: Collection[str]) -> Mapping[str, int]:
        """Return the bytes in each of these volumes, if the engine reports them."""
        ...


_NEW: Final = About(held=False)


class Stored(NamedTuple):
    """The place of a volume's data: its name in the engine, or else a directory. ``held`` as above."""

    engine: str
    directory: Path
    held: bool


class TooFull(NamedTuple):
    """An assignment that has written more into a volume than the volume may hold."""

    assignment_id: str
    why: str


class Volumes:
    """The volumes of this node, and the assignments that use them."""

    def __init__(
        self,
        root: Path,
        clock: Clock,
        engine: Callable[[], EngineVolumes] | None = None,
        shared: Callable[[], Iterable[ListedFolder]] = tuple,
    ) -> None:
        """Store volumes in ``root``, which the first one creates.

        ``engine`` has those of containers. ``shared`` returns the host folders, and blocks on the disk.
        """
        self._shared = shared
        self._root = root
        self._clock = clock
        self._make_engine = engine
        self._notes = Notes(root)
        self._lost: set[Key] = set()
        self._read: dict[Key, About] | None = None
        self._sizes: dict[Key, int] = {}
        #: The bytes in the files of each volume of processes, as last counted; small files take more room.
        self.content_sizes: dict[Key, int] = {}
        self._in_engine: dict[Key, int] = {}
        #: Held while a volume gets its first content.
        self._beginning: defaultdict[Key, asyncio.Lock] = defaultdict(asyncio.Lock)
        #: The volumes of each assignment, with the most bytes that each may hold.
        self._users: dict[str, dict[Key, int | None]] = {}
        #: Grows whenever an assignment gets volumes.
        self.given = 0

    @functools.cached_property
    def _engine(self) -> EngineVolumes:
        if self._make_engine is None:
            raise error(Code.ENGINE_MISSING, detail="none was found")
        return self._make_engine()

    # ---- as a provider (granting.py)

    async def grant(self, job: Job) -> Grant:
        """Return the places of a job's volumes; create new volumes.

        Raises:
            NotYetError: ``SWL-589``: a volume that replicas have used is not there.
            SwarmletError: ``SWL-608``: a process asks for the volume of a container, or the reverse.
        """
        spec = job.assignment.spec
        declared = declared_volumes(spec, job.declared)
        wanted = [
            (volume, key_of(spec, job.assignment.replica, volume)) for volume in (*spec.volumes, *declared)
        ]
        for _, key in wanted:
            # A workload that was a container before does not need the engine's volume.
            is_needed = spec.kind.needs_engine or not self._known.get(key, _NEW).engine
            if is_needed and await self._is_lost(key):
                raise _lost(key)
            if await asyncio.to_thread(self._is_of_other_kind, key, in_engine=spec.kind.needs_engine):
                raise invalid_request(*describe_other_kind(spec, key[2]))
        places = [await self._mount(spec, volume, key) for volume, key in wanted]
        files = dict.fromkeys(self._known[key].engine for volume, key in wanted if volume.file)
        places += (HostPath(name, f"{_HELD_AT}{number}") for number, name in enumerate(files))
        names = [volume.name for volume in declared]
        await self._take(job.assignment, names)
        return Grant(places=tuple(places), labels={LABEL: ",".join(names)} if names else {})

    def _is_of_other_kind(self, key: Key, *, in_engine: bool) -> bool:
        """Return whether only processes have written to a container's volume, or the reverse. Blocks."""
        about, data = self._known.get(key), self._place(key) / _DATA
        if about is None or not about.has_data or key in self._lost:
            return False
        if in_engine:
            return not about.engine and data.is_dir() and any(data.iterdir())
        return bool(about.engine) and not data.is_dir()

    async def refuse_hiding(self, job: Job, image: str, node: str) -> None:
        """Refuse to create a volume in place of a folder that has files on this node.

        Raises:
            SwarmletError: ``SWL-641``.
        """
        spec = job.assignment.spec
        for volume in spec.volumes:
            path, is_new = volume.host_path, key_of(spec, job.assignment.replica, volume) not in self._known
            if path and is_new and await self._engine.has_files_at(path, image):
                command = share_command(path)
                raise error(
                    Code.HOST_DATA_UNSHARED, path=path, node=node, workload=spec.name, command=command
                )

    async def _mount(self, spec: WorkloadSpec, volume: Volume, key: Key) -> HostPath:
        target, writable = volume.path.strip("/"), not volume.read_only
        if not spec.kind.needs_engine:
            source = await asyncio.to_thread(self._make, key, "")
            return HostPath(source, target, writable, held=self._known[key].held)
        if key not in self._known and volume.initial:
            name = self._engine.name_of(key)
            if not await self._engine.has(name):
                await asyncio.to_thread(self._make, key, name, empty=True)
        name = await self._engine.make(key, self._known.get(key, _NEW).engine)
        await asyncio.to_thread(self._make, key, name)
        if volume.file:
            source = f"{await self._engine.directory_of(name)}/{SINGLE_FILE}"
            return HostPath(
                source, f"/{target}", writable, begin=functools.partial(self._settle, spec, key, volume)
            )
        begin = functools.partial(self._begin, key, volume) if self._known[key].empty else None
        if volume.initial and (volume.listing or not begin):
            begin = functools.partial(self._follow, spec, key, volume)
        # Services that share a volume have users of their own.
        held = self._known[key].held and not volume.of
        return HostPath(name, f"/{target}", writable, held=held, shared=bool(volume.of), begin=begin)

    async def _settle(self, spec: WorkloadSpec, key: Key, volume: Volume, image: str, owner: str) -> str:
        """Prepare the file of a volume for a container; return why it lacks the deployed content, if so."""
        if not (volume.initial and volume.file):
            return ""
        async with self._beginning[key]:
            about, user = self._known[key], User(owner, shares=bool(volume.of))
            state = await self._engine.settle_file(about.engine, volume.initial, volume.file, image, user)
            if about.empty:
                await asyncio.to_thread(self._make, key, about.engine, empty=False)
        if state is FileState.MISSING:
            raise _lost(key)
        return warning_of(state, spec, volume.path, f"{key[0]}/{key[2]}")

    async def _follow(self, spec: WorkloadSpec, key: Key, volume: Volume, image: str, owner: str) -> str:
        """Bring the deployed state of a folder into its volume; return the warning of conflicts, if any."""
        async with self._beginning[key]:
            about, note = self._known[key], await asyncio.to_thread(self.deployed, key)
            if not (volume.initial and (volume.listing or note)):
                return ""
            if is_new := about.empty and not about.read:
                await self._engine.renew(key, about.engine)
            start = FolderStart(about.engine, is_new, note, volume, volume.initial, spec, image, owner)
            note, warning = await self._engine.settle_folder(start)
            try:
                await asyncio.to_thread(self._notes.write_deployed, key, note)
            except OSError as failure:
                raise self._unwritable(self._place(key), failure) from failure
            if about.empty:
                await asyncio.to_thread(self._make, key, about.engine, empty=False, read=False)
        return warning

    async def _begin(self, key: Key, volume: Volume, image: str, owner: str) -> str:
        """Put the first content into a new volume, all or nothing: what an earlier try left there goes.

        Replicas that share the volume may begin together. The first one that may write there gets the files:
        until then they are as they came, and can be written again.
        """
        async with self._beginning[key]:
            about = self._known[key]
            if not about.empty or (about.read and volume.read_only):
                return ""
            if not about.read:
                await self._engine.renew(key, about.engine)
            if volume.initial:
                await self._engine.fill(about.engine, volume.initial, image, owner)
            is_read = bool(volume.read_only)
            await asyncio.to_thread(self._make, key, about.engine, empty=is_read, read=is_read)
        return ""

    async def recall(self, job: Job, labels: Mapping[str, str]) -> None:
        """Record the volumes of a container that runs on."""
        await self._take(job.assignment, filter(None, labels.get(LABEL, "").split(",")))

    async def take_back(self, assignment_id: str) -> None:
        """Free the volumes of an assignment; their content stays."""
        self._users.pop(assignment_id, None)

    async def _take(self, assignment: Assignment, declared: Iterable[str]) -> None:
        spec = assignment.spec
        folders = {name_folder_volume(folder): folder.name for folder in spec.data_folders}
        for name, folder in folders.items():
            await asyncio.to_thread(
                self.note_folder, key_of(spec, assignment.replica, Volume(name, "")), folder
            )
        volumes = (*spec.volumes, *(Volume(name, "") for name in (*declared, *folders)))
        if volumes:
            self.given += 1
            self._users[assignment.assignment_id] = {
                key_of(assignment.spec, assignment.replica, volume): (
                    None if volume.size_mb is None else volume.size_mb * 1_000_000
                )
                for volume in volumes
            }

    def note_folder(self, key: Key, name: str, used_ms: int = 0) -> None:
        """Record that a replica keeps data in a host folder, unless that is common storage. Blocks."""
        before = self._known.get(key, _NEW)
        if path := next((one.path for one in self._shared() if one.name == name and not one.common), ""):
            used_ms = max(used_ms or self._clock.wall_ms(), before.used_ms + 1)
            self._known[key] = replace(before, used_ms=used_ms, folder=path)
            with contextlib.suppress(OSError):  # a full disk must not stop the replica
                self._make_directories(self._place(key))
                self._notes.write(key, self._known[key], sync=False)
        elif before.folder:
            self._notes.forget(key)
            _native.remove_tree(str(self._place(key)))
            del self._known[key]

    def has_any(self, assignment_id: str) -> bool:
        """Return whether an assignment has volumes."""
        return assignment_id in self._users

    # ---- on the disk

    @property
    def _known(self) -> dict[Key, About]:
        if self._read is None:
            self._read = self._notes.read()
            self._lost = set(self._without_directory())
        return self._read

    def _place(self, key: Key) -> Path:
        return self._root / directory_name(key)

    def _make(self, key: Key, engine: str, **begun: bool) -> str:
        """Create a volume unless it exists, and record its use; return its path or engine name.

        ``begun`` changes what is known of its first content: ``empty`` and ``read`` of its description.
        """
        place, data = self._place(key), self._place(key) / _DATA
        before = self._known.get(key, _NEW)  # what is on the disk is read first
        try:
            self._make_directories(place)
            if not engine and not data.is_dir():
                data.mkdir(mode=0o700)
        except OSError as failure:
            raise self._unwritable(place, failure) from failure
        # The cluster finds the newest copy by this time, which a wrong clock must not turn back.
        used_ms = max(self._clock.wall_ms(), before.used_ms + 1)
        about = replace(before, used_ms=used_ms, engine=engine or before.engine, expected=False, **begun)
        if not engine:
            about = replace(about, marked=_mark(data))
        try:
            self._notes.write(key, about, sync=bool(begun))
        except OSError as failure:
            # A full disk must not stop a replica that has its volume. But a volume that still counts as empty
            # would lose what replicas write.
            if begun:
                raise error(
                    Code.DATA_DIR_UNWRITABLE, path=str(place), detail=failure.strerror or str(failure)
                ) from failure
        self._known[key] = about
        self._lost.discard(key)
        return engine or str(data)

    def _make_directories(self, place: Path) -> None:
        """Create the directories that processes may pass to their own volumes, but not list."""
        for directory in (self._root.parent, self._root, place):
            if not directory.is_dir():
                directory.mkdir(parents=True, exist_ok=True)
                directory.chmod(0o711)

    def _unwritable(self, place: Path, failure: OSError) -> SwarmletError:
        if failure.errno in {errno.ENOSPC, errno.EDQUOT}:
            return error(Code.DISK_FULL, path=str(self._root))
        return error(Code.DATA_DIR_UNWRITABLE, path=str(place), detail=failure.strerror or str(failure))

    def hold(self, assignment_id: str, workload: str, *, held: bool) -> None:
        """Record whether a workload's own volumes belong to a user that is not root. Blocks on the disk."""
        for key in tuple(self._users.get(assignment_id, ())):
            about = self._known.get(key)
            if about is not None and key[0] == workload and about.held != held:
                with contextlib.suppress(OSError):  # as above
                    self._notes.write(key, replace(about, held=held), sync=False)
                self._known[key] = replace(about, held=held)

    # ---- list and removal

    def kept(self) -> tuple[Kept, ...]:
        """Return all volumes, each with its size at the last count."""
        return tuple(
            Kept(
                *key,
                about.used_ms,
                self._size(key),
                about.backed_up_ms,
                key in self._lost,
                about.verified or UNSET,
                about.folder or UNSET,
            )
            for key, about in sorted(self._known.items())
        )

    async def remove(self, key: Key) -> None:
        """Remove a volume with its content.

        Raises:
            SwarmletError: ``SWL-591`` there is none, ``SWL-592`` a replica uses it; or its engine refuses.
        """
        workload, replica, name = key
        if key not in self._known:
            raise error(Code.VOLUME_NOT_FOUND, name=name, workload=workload)
        if self.users(key):
            raise error(Code.VOLUME_IN_USE, name=name, workload=workload, replica=str(replica))
        engine = self._known[key].engine
        if engine:
            await self._engine.remove(engine)
        await asyncio.to_thread(self._notes.forget, key)
        if not await asyncio.to_thread(_native.remove_tree, str(self._place(key))):
            raise error(
                Code.DATA_DIR_UNWRITABLE, path=str(self._place(key)), detail="some files could not be removed"
            )
        for entries in (self._known, self._sizes, self.content_sizes, self._in_engine):
            entries.pop(key, None)
        self._lost.discard(key)

    # ---- lost volumes

    async def check(self, *, engine: bool) -> None:
        """Find out which volumes are lost; without ``engine`` that is asked only about those that were."""
        known = dict(self._known)
        missing = await asyncio.to_thread(self._without_directory)
        for key, about in known.items():
            is_suspect = key in self._lost or key in missing or (engine and about.engine)
            if is_suspect:
                with contextlib.suppress(SwarmletError):  # an engine that is down has lost nothing
                    await self._is_lost(key)

    def _without_directory(self) -> list[Key]:
        used = (key for key, about in list(self._known.items()) if about.has_data and not about.engine)
        return [key for key in used if not self._has_directory(key)]

    def _has_directory(self, key: Key) -> bool:
        data, about = self._place(key) / _DATA, self._known.get(key, _NEW)
        is_there = os.path.isdir(data)  # noqa: PTH112 - never raises
        return is_there and not (about.marked and _is_made_anew(data, about.used_ms))

    async def _is_lost(self, key: Key) -> bool:
        """Return whether a volume that replicas have used is not there now, and record that."""
        about = self._known.get(key)
        if about is None or not about.has_data:
            return False
        if about.engine:
            is_there = await self._engine.has(about.engine)
        else:
            is_there = await asyncio.to_thread(self._has_directory, key)
        if about.expected and not is_there:
            await self._look_in_engine(key, about)
        if self._known.get(key) is about:  # else it was found, replaced or removed meanwhile
            (self._lost.discard if is_there else self._lost.add)(key)
        return key in self._lost

    async def _look_in_engine(self, key: Key, about: About) -> None:
        """Take over an expected volume from the engine: a cluster may be restored on its old machine."""
        with contextlib.suppress(SwarmletError):  # it stays lost, and is looked for again
            name = await self._engine.find(key)
            # The copy that a restore is writing has the same labels.
            is_whole = name and name not in await asyncio.to_thread(spare_volumes, str(self._root.parents[1]))
            if is_whole and self._known.get(key) is about:
                await asyncio.to_thread(self.replace, key, Stored(name, Path(), held=False), about.used_ms)

    async def inherit(self, volumes: Iterable[Kept], node_uids: Collection[str]) -> None:
        """Take over those of ``volumes`` that the engine still has from removed nodes of this device.

        Raises:
            SwarmletError: The engine does not answer or refuses, or the disk cannot be written.
        """
        unknown = [volume for volume in volumes if volume.key not in self._known]
        names = {one.path: one.name for one in await asyncio.to_thread(self._shared)}
        for volume, path in ((volume, volume.folder) for volume in unknown if volume.folder):
            if await asyncio.to_thread(_has_entries, path):  # else this is another disk
                await asyncio.to_thread(self.note_folder, volume.key, names.get(path, ""), volume.used_ms)
        wanted = {volume.key: volume for volume in unknown if not volume.folder}
        for key, name in (await self._engine.inherit(wanted, node_uids) if wanted else {}).items():
            await asyncio.to_thread(self.replace, key, Stored(name, Path(), held=False), wanted[key].used_ms)
            await asyncio.to_thread(self.mark, key, wanted[key].backed_up_ms, wanted[key].verified or None)

    # ---- backups and moves

    def users(self, key: Key) -> list[str]:
        """Return the ids of the assignments that use a volume."""
        return [assignment_id for assignment_id, volumes in self._users.items() if key in volumes]

    def stored(self, key: Key) -> Stored | None:
        """Return the place of a volume's data; ``None`` for one that is unknown, lost or not yet filled."""
        about = self._known.get(key)
        if about is None or about.folder or key in self._lost or (about.empty and not about.read):
            return None
        return Stored(about.engine, self._place(key) / _DATA, about.held)

    def engine_name(self, key: Key) -> str:
        """Return the engine's name of a volume, even of a lost one: a copy of that name would pass for it."""
        return self._known.get(key, _NEW).engine

    def deployed(self, key: Key) -> bytes:
        """Return the note of a volume that follows a folder, if it has one. Blocks on the disk."""
        return self._notes.deployed(key)

    def replace(self, key: Key, copy: Stored, used_ms: int, deployed: bytes = b"") -> None:
        """Make a whole copy the data of a volume, whether the volume exists or not. Blocks on the disk.

        The caller removes the earlier data: a directory, which now has the path of the copy, or a volume of
        the engine.

        Raises:
            SwarmletError: ``SWL-301``, ``SWL-302``: the disk cannot be written.
        """
        place = self._place(key)
        before = self._known.get(key, _NEW)
        about = About(
            used_ms, copy.engine, copy.held, backed_up_ms=before.backed_up_ms, verified=before.verified
        )
        try:
            self._make_directories(place)
            if not copy.engine:
                _native.remove_tree(str(place / _EARLIER))
                with contextlib.suppress(FileNotFoundError):
                    (place / _DATA).rename(place / _EARLIER)
                copy.directory.rename(place / _DATA)
            self._notes.write_deployed(key, b"")  # no power cut may leave a note with the wrong data
            self._notes.write(key, about, sync=True)
            with contextlib.suppress(OSError):  # without it all files count as data
                self._notes.write_deployed(key, deployed)
        except OSError as failure:
            raise self._unwritable(place, failure) from failure
        self._known[key] = about
        self._lost.discard(key)
        with contextlib.suppress(OSError):
            (place / _EARLIER).rename(copy.directory)
        _native.remove_tree(str(place / _EARLIER))

    def mark(self, key: Key, backed_up_ms: int, verified: Verified | None, used_ms: int = 0) -> None:
        """Record the last backup of a volume, and a use if it has none. Blocks on the disk."""
        if about := self._known.get(key):
            self._known[key] = replace(
                about, backed_up_ms=backed_up_ms, verified=verified, used_ms=about.used_ms or used_ms
            )
            with contextlib.suppress(OSError):  # the backup exists all the same
                self._notes.write(key, self._known[key], sync=False)

    # ---- sizes

    def usage(self) -> dict[str, int]:
        """Count the bytes in all volumes, by the assignment that uses them. Blocks on the disk."""
        users = {key: name for name, volumes in list(self._users.items()) for key in volumes}
        totals: dict[str, int] = {}
        for key in list(self._known):
            if key in self._lost:  # its last size stays known
                continue
            self._sizes[key], self.content_sizes[key] = measure_below(self._place(key) / _DATA)
            name = users.get(key, FREE + directory_name(key))
            totals[name] = totals.get(name, 0) + self._size(key)
        return totals

    async def measure(self, patience_s: float | None = None) -> None:
        """Find out which volumes are there, and their sizes; those of a slow engine stay as they were."""
        await self.check(engine=True)
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(self.count_engine(), patience_s)
        await asyncio.to_thread(self.usage)

    async def count_engine(self) -> None:
        """Update the sizes of the engine's volumes; keep each size that the engine does not report."""
        keys = {
            about.engine: key for key, about in self._known.items() if about.engine and key not in self._lost
        }
        if keys:
            with contextlib.suppress(SwarmletError):
                for name, size in (await self._engine.sizes(keys)).items():
                    self._in_engine[keys[name]] = size

    def _size(self, key: Key) -> int:
        return self._sizes.get(key, 0) + self._in_engine.get(key, 0)

    @property
    def in_engine(self) -> bool:
        """Whether a container engine has a volume in use with a size limit."""
        return any(self._known[key].engine for _, key, _ in self._limits() if key in self._known)

    @property
    def limited(self) -> bool:
        """Whether a volume with a size limit is in use."""
        return any(self._limits())

    def left(self) -> float:
        """Return the fewest bytes that fit into a volume in use, as last counted."""
        return min((limit - self._size(key) for _, key, limit in self._limits()), default=float("inf"))

    def too_full(self) -> Iterator[TooFull]:
        """Yield assignments that have written more than a volume may hold, as last counted."""
        for name, key, limit in list(self._limits()):
            if self._size(key) > limit:
                failure = error(
                    Code.VOLUME_FULL, name=key[2], size=amount(self._size(key)), limit=amount(limit)
                )
                yield TooFull(name, str(failure))

    def _limits(self) -> Iterator[tuple[str, Key, int]]:
        for name, volumes in self._users.items():
            for key, limit in volumes.items():
                if limit is not None:
                    yield name, key, limit


def _lost(key: Key) -> NotYetError:
    name, last = f"{key[0]}/{key[2]}", "the volume existed at an earlier start"
    return NotYetError(error(Code.VOLUME_LOST, volume=name, node="this node", last=last))


def _has_entries(path: str) -> bool:
    try:
        return any(Path(path).iterdir())
    except OSError:
        return False


def _mark(directory: Path) -> bool:
    """Mark the directory of a volume; return whether its file system can keep the mark."""
    try:
        os.setxattr(directory, _MARK, b"1")
    except OSError:
        return False
    return True


def _is_made_anew(directory: Path, used_ms: int) -> bool:
    """Return whether an empty directory has replaced a marked one; a copy may lack the mark too."""
    try:
        is_other = _MARK not in os.listxattr(directory) and directory.stat().st_mtime * 1000 > used_ms
        return is_other and not any(directory.iterdir())
    except OSError:
        return False


def amount(size: int) -> str:
    """Return a number of bytes in megabytes or gigabytes."""
    return f"{size / 1e9:.3g} GB" if size >= 1e9 else f"{size / 1e6:.3g} MB"
