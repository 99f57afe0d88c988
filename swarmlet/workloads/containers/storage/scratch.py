"""Keeps the scratch directories on disk as volumes of the engine, until the replica ends.

A directory in memory would be gone with the container that filled it. Volumes have no
size, so they are measured: ``usage/storage.py`` ends a replica that has written too much.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from typing import Any, Final, NamedTuple
from urllib.parse import quote

import msgspec

from swarmlet.errors import Code, error
from swarmlet.model.digest import sha256_hex
from swarmlet.model.paths import from_root
from swarmlet.model.spec import SCRATCH_MB, ContainerOptions, Mode
from swarmlet.model.steps import disk_scratch, steps_of
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.identity import LABEL_NODE
from swarmlet.workloads.containers.storage.volumes import ask_engine, discard_helper, sizes_of
from swarmlet.workloads.driver_protocol import Job, Node
from swarmlet.workloads.resources.grants import Grant, HostPath
from swarmlet.workloads.resources.volumes import TooFull, amount

#: The label of such a volume; its value is the id of the assignment.
LABEL_SCRATCH: Final = "stratoswarm.scratch"


class _Space(NamedTuple):
    """The scratch volumes of a replica, and the most bytes in all of them."""

    names: set[str]
    limit: int


class SharedScratch:
    """The scratch volumes of one node."""

    def __init__(self, engine: Engine, node: Node) -> None:
        """Keep volumes in ``engine`` for ``node``."""
        self._engine = engine
        self._node = node
        self._spaces: dict[str, _Space] = {}
        self._sizes: dict[str, int] = {}

    async def grant(self, job: Job) -> Grant:
        """Return the scratch volumes of a job, emptied for its first step, for a task, and if too full."""
        spec, assignment_id = job.assignment.spec, job.assignment.assignment_id
        # A container that is kept has no such volumes, and still uses that of its mounted files.
        if job.assignment.keeps_container or not (spec.before or disk_scratch(spec)):
            return Grant()
        space = self._spaces.get(assignment_id)
        is_full = space is not None and self._sizes.get(assignment_id, 0) > space.limit
        if job.step == 1 or (not spec.before and (is_full or spec.mode in {Mode.BATCH, Mode.CRON})):
            await self.remove(lambda other: other == assignment_id)
        labels = {LABEL_NODE: self._node.node_uid, LABEL_SCRATCH: assignment_id}
        names = self._names(job)
        for name in names.values():
            await ask_engine(self._engine, "POST", "/volumes/create", {"Name": name, "Labels": labels})
        self.watch(job)
        places = (HostPath(name, path, writable=True, is_scratch=True) for path, name in names.items())
        return Grant(places=tuple(places))

    async def fill(self, job: Job, container_id: str, spool_dir: str | None) -> None:
        """Give the scratch directories of a created container the folders that steps have made for them."""
        options = job.assignment.spec.container
        if job.step or not (options and options.scratch_from):
            return
        from swarmlet.workloads.containers.storage import scratch_copies  # noqa: PLC0415 - few workloads need it

        most = (options.scratch_mb or SCRATCH_MB) * 1_000_000
        copier = scratch_copies.FolderCopier(self._engine, container_id, spool_dir, most)
        for target, source in sorted(options.scratch_from.items()):
            await copier.copy(source, target)

    def _names(self, job: Job) -> dict[str, str]:
        """Return the volume for each scratch directory of a job's container."""
        spec, replica = job.assignment.spec, f"{self._node.node_uid}/{job.assignment.assignment_id}"
        sources = (steps_of(spec)[job.step - 1].mounts if job.step else None) or {}
        identities = {
            from_root(path): replica + from_root(sources.get(path, path)) for path in disk_scratch(spec)
        }
        return {
            path: f"swarmlet-scratch-{sha256_hex(identity.encode())[:24]}"
            for path, identity in identities.items()
        }

    def watch(self, job: Job) -> None:
        """Measure the scratch volumes of a job from now on."""
        spec = job.assignment.spec
        if disk_scratch(spec):
            limit = ((spec.container or ContainerOptions()).scratch_mb or SCRATCH_MB) * 1_000_000
            space = self._spaces.setdefault(job.assignment.assignment_id, _Space(set(), limit))
            space.names.update(self._names(job).values())

    def __bool__(self) -> bool:
        """Return whether a replica has scratch volumes."""
        return bool(self._spaces)

    async def count(self) -> None:
        """Count the bytes in all scratch volumes."""
        for assignment_id, space in list(self._spaces.items()):
            sizes = await sizes_of(self._engine, tuple(space.names))
            if self._spaces.get(assignment_id) is space:  # else it was emptied meanwhile
                self._sizes[assignment_id] = sum(sizes.values())

    def usage(self) -> dict[str, int]:
        """Return the bytes of each assignment, as last counted."""
        return dict(self._sizes)

    def left(self) -> float:
        """Return the fewest bytes that a replica may still write, as last counted."""
        spare = (space.limit - self._sizes.get(name, 0) for name, space in self._spaces.items())
        return min(spare, default=float("inf"))

    def too_full(self) -> Iterator[TooFull]:
        """Yield the assignments that have written more than they may, as last counted."""
        for assignment_id, size in self.usage().items():
            if size > (limit := self._spaces[assignment_id].limit):
                yield TooFull(
                    assignment_id, str(error(Code.SCRATCH_FULL, size=amount(size), limit=amount(limit)))
                )

    async def remove(self, is_over: Callable[[str], bool]) -> None:
        """Remove the volumes of the assignments for which ``is_over`` is true."""
        for assignment_id in list(filter(is_over, self._spaces)):
            del self._spaces[assignment_id]
            self._sizes.pop(assignment_id, None)
        filters = quote(msgspec.json.encode({"label": [f"{LABEL_NODE}={self._node.node_uid}"]}))
        listed = await ask_engine(self._engine, "GET", f"/volumes?filters={filters}") or {}
        volumes: Collection[Any] = listed.get("Volumes") or ()
        for volume in volumes:
            if LABEL_SCRATCH in volume["Labels"] and is_over(volume["Labels"][LABEL_SCRATCH]):
                await discard_helper(self._engine, volume["Name"])
                await ask_engine(self._engine, "DELETE", f"/volumes/{volume['Name']}")
