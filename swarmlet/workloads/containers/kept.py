"""Starts the ended container of a replica again, so that it keeps the files outside its volumes."""

from __future__ import annotations

import contextlib
from collections.abc import Mapping
from typing import Any, Final
from urllib.parse import quote

import msgspec

from swarmlet.errors import SwarmletError
from swarmlet.model.digest import sha256_hex
from swarmlet.model.workload import Assignment
from swarmlet.workloads.containers import identity
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.engine_errors import GoneError
from swarmlet.workloads.driver_protocol import Job, Node

#: The fields of ``HostConfig`` that depend on the node, and that a container has for life.
_FIXED: Final = (
    "CapAdd",
    "DeviceRequests",
    "Devices",
    "GroupAdd",
    "NetworkMode",
    "PortBindings",
    "SecurityOpt",
)


class ChangedError(Exception):
    """The ended container of a replica is not what its next start needs."""


def hash_setup(job: Job, image_id: str, body: Mapping[str, Any]) -> str:
    """Return a hash of all in a create request that cannot change later; no value of a secret is in it."""
    spec = msgspec.structs.replace(job.assignment.spec, image=None)  # it may get its digest later
    is_limited = job.bounds.cpu is not None, job.bounds.memory_mb is not None
    host = body["HostConfig"]
    # Workload and image decide where mounts are, and a target may be named with or without links.
    mounts = [mount | {"Target": ""} for mount in host.get("Mounts") or ()]
    binds = [bind.split(":")[::2] for bind in host.get("Binds") or ()]
    fixed = [mounts, binds, *(host.get(name) for name in _FIXED)]
    setup = (identity.spec_hash(spec), image_id, body["User"], is_limited, fixed)
    return sha256_hex(msgspec.json.encode(setup, order="sorted"))[:32]


async def take_over(engine: Engine, container: identity.Found, assignment: Assignment, node: Node) -> None:
    """Give the container of an earlier assignment the name by which this one finds it."""
    if container.assignment_id == assignment.assignment_id:
        return
    name, spec_hash = identity.name_of(assignment, node), identity.spec_hash(assignment.spec)
    name += "" if spec_hash == container.labels.get(identity.LABEL_SPEC) else f".{spec_hash}"
    await engine.ask(f"/containers/{container.container_id}/rename?name={quote(name)}", "POST")


async def leave_networks(engine: Engine, container_id: str, names: Mapping[str, object]) -> None:
    """Take an ended container out of networks: they may be new, or another may have its address by now."""
    for name in names:
        with contextlib.suppress(SwarmletError, GoneError):  # an earlier try has done so
            await engine.change_network(name, "disconnect", {"Container": container_id, "Force": True})
