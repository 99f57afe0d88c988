"""Keeps the scratch directories of a replica with steps as volumes of the engine, until the replica ends.

A directory in memory would be gone with the container of the step that filled it.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import Any, Final
from urllib.parse import quote

import msgspec

from swarmlet.model.digest import sha256_hex
from swarmlet.model.paths import from_root
from swarmlet.model.steps import steps_of
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.identity import LABEL_NODE
from swarmlet.workloads.containers.volumes import ask_engine
from swarmlet.workloads.driver_protocol import Job, Node
from swarmlet.workloads.granting import Grant, HostPath

#: The label of such a volume; its value is the id of the assignment.
LABEL_SCRATCH: Final = "stratoswarm.scratch"


class SharedScratch:
    """The scratch volumes of one node."""

    def __init__(self, engine: Engine, node: Node) -> None:
        """Keep volumes in ``engine`` for ``node``."""
        self._engine = engine
        self._node = node

    async def grant(self, job: Job) -> Grant:
        """Return the scratch volumes of a job, emptied for its first step."""
        spec, assignment_id = job.assignment.spec, job.assignment.assignment_id
        if not spec.before:
            return Grant()
        if job.step == 1:
            await self.remove(lambda other: other == assignment_id)
        sources = (steps_of(spec)[job.step - 1].mounts if job.step else None) or {}
        labels = {LABEL_NODE: self._node.node_uid, LABEL_SCRATCH: assignment_id}
        places = {}
        for path in spec.scratch:
            identity = f"{self._node.node_uid}/{assignment_id}{from_root(sources.get(path, path))}"
            name = f"swarmlet-scratch-{sha256_hex(identity.encode())[:24]}"
            await ask_engine(self._engine, "POST", "/volumes/create", {"Name": name, "Labels": labels})
            places[from_root(path)] = HostPath(name, from_root(path), writable=True, is_scratch=True)
        return Grant(places=tuple(places.values()))

    async def remove(self, is_over: Callable[[str], bool]) -> None:
        """Remove the volumes of the assignments for which ``is_over`` is true."""
        filters = quote(msgspec.json.encode({"label": [f"{LABEL_NODE}={self._node.node_uid}"]}))
        listed = await ask_engine(self._engine, "GET", f"/volumes?filters={filters}") or {}
        volumes: Collection[Any] = listed.get("Volumes") or ()
        for volume in volumes:
            if LABEL_SCRATCH in volume["Labels"] and is_over(volume["Labels"][LABEL_SCRATCH]):
                await ask_engine(self._engine, "DELETE", f"/volumes/{volume['Name']}")
