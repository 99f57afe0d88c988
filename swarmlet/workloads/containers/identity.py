"""Finds the containers of this node again: their names, labels, and the hash of what they run. Pure."""

from __future__ import annotations

import functools
import re
from collections.abc import Mapping, Sequence
from types import MappingProxyType
from typing import Any, NamedTuple

import msgspec

from swarmlet.model.digest import sha256_hex
from swarmlet.model.spec import as_hashed
from swarmlet.model.workload import LONGEST_LABEL, Assignment, OnPartition, WorkloadSpec, replica_hostname
from swarmlet.workloads.driver_protocol import Node

LABEL_ASSIGNMENT = "stratoswarm.assignment"

LABEL_EPOCH = "stratoswarm.epoch"

LABEL_WORKLOAD = "stratoswarm.workload"

LABEL_SPEC = "stratoswarm.spec-hash"

LABEL_CLUSTER = "stratoswarm.cluster"

LABEL_NODE = "stratoswarm.node"

#: ``root`` on containers whose image expects to begin as root, which the node does not allow.
LABEL_LACKS = "stratoswarm.lacks"
#: The label of an image with files; its value is the uid of the node.
LABEL_FILES = "stratoswarm.files"
#: The id of the image to which these files were added. Podman names no parent of an image.
LABEL_BASE = "stratoswarm.base"

#: The application of a container, its names there, and the id of the container whose network it has.
LABEL_APP = "stratoswarm.app"
LABEL_NAMES = "stratoswarm.names"
LABEL_NETWORK_OF = "stratoswarm.network-of"
#: On a container that starts again with its files: the hash of all that an engine cannot change in it.
LABEL_SETUP = "stratoswarm.setup"
#: On a socket helper: the uid of its node.
LABEL_HELPER = "stratoswarm.socket-helper"
#: ``stop`` on containers that may run only under the lease (``native/host/src/guard/engine.rs``).
LABEL_ON_PARTITION = "stratoswarm.on-partition"

#: States of an ended container. Podman before 5.6 reports ``stopped`` until it has cleaned up.
ENDED = frozenset({"exited", "dead", "stopped"})

#: The end of a container's name: its epoch, and the hash of its specification if its label has another.
_NAME_END = re.compile(r"-e([0-9]+)-[0-9a-f]{8}(?:\.([0-9a-f]{32}))?\Z")
_NOT_IN_NAMES = re.compile(r"[^a-zA-Z0-9_.-]+")


class Found(NamedTuple):
    """A container of this node, as the engine lists it."""

    container_id: str
    assignment_id: str
    epoch: str
    spec_hash: str
    state: str
    leased: bool = False
    labels: Mapping[str, str] = MappingProxyType({})
    image_id: str = ""


#: The fields that ``c0fc4cf`` hashed, in its order. They must not change: an agent finds
#: the containers of an earlier agent by this hash, and replaces all others.
_FIRST = (
    "name", "kind", "command", "image", "env", "replicas", "resources", "restart", "on_partition",
    "node_type", "constraints", "stop_grace_s",
)  # fmt: skip

_FIRST_RESOURCES = ("cpu", "memory_mb")

_FirstSpec = msgspec.defstruct("_FirstSpec", _FIRST)

_FirstResources = msgspec.defstruct("_FirstResources", _FIRST_RESOURCES)


def spec_hash(spec: WorkloadSpec) -> str:
    """Return a hash of a specification for a label. A later field counts only when it is set.

    The schedule does not count: a node gets updates of it during a run.
    """
    spec = msgspec.structs.replace(spec, schedule=None)
    resources = _FirstResources(*(getattr(spec.resources, name) for name in _FIRST_RESOURCES))
    values = (resources if name == "resources" else getattr(spec, name) for name in _FIRST)
    packed = msgspec.msgpack.encode(_FirstSpec(*values), order="deterministic")
    later = (_set_later(spec, _FIRST), _set_later(spec.resources, _FIRST_RESOURCES))
    if any(later):
        packed += as_hashed(msgspec.msgpack.encode(later, order="deterministic"))
    return sha256_hex(packed)[:32]


def _set_later(value: msgspec.Struct, first: tuple[str, ...]) -> dict[str, Any]:
    """Return the fields beside ``first`` that are not at their defaults."""
    later = (
        (name, getattr(value, name), usual) for name, usual in _defaults(type(value)) if name not in first
    )
    return {name: current for name, current, usual in later if current != usual}


@functools.cache
def _defaults(kind: type[msgspec.Struct]) -> tuple[tuple[str, Any], ...]:
    """Return the fields of a structure with their defaults: looking them up costs more than a hash."""
    return tuple((field.name, _default(field)) for field in msgspec.structs.fields(kind))


def _default(field: msgspec.structs.FieldInfo) -> Any:
    return field.default if field.default_factory is msgspec.NODEFAULT else field.default_factory()


def labels(assignment: Assignment, node: Node) -> dict[str, str]:
    """Return the labels by which the agent and its guard find a container."""
    spec = assignment.spec
    leased = spec.on_partition is OnPartition.STOP
    return {
        LABEL_ASSIGNMENT: assignment.assignment_id,
        LABEL_EPOCH: str(assignment.epoch),
        LABEL_WORKLOAD: assignment.workload_id,
        LABEL_SPEC: spec_hash(assignment.spec),
        LABEL_CLUSTER: node.cluster_id,
        LABEL_NODE: node.node_uid,
        **({LABEL_ON_PARTITION: "stop"} if leased else {}),
        **({LABEL_APP: spec.app, LABEL_NAMES: " ".join(spec.together.names)} if spec.together else {}),
    }


def name_of(assignment: Assignment, node: Node) -> str:
    """Return a container's name: readable, and unique over the agents that share an engine."""
    readable = _NOT_IN_NAMES.sub("-", assignment.spec.name).strip("-.")[:40] or "workload"
    unique = sha256_hex(f"{node.node_uid}/{assignment.assignment_id}".encode())[:8]
    return f"swarmlet-{readable}-{assignment.replica}-e{assignment.epoch}-{unique}"


def helper_names(container_id: str) -> tuple[str, str]:
    """Return the names of the socket helpers in a container's network: for a look, and for visitors."""
    return f"swarmlet-sockets-{container_id[:12]}", f"swarmlet-visitors-{container_id[:12]}"


def hostname_of(assignment: Assignment) -> str | None:
    """Return the name that a container has for itself; ``None`` if the engine chooses it."""
    return replica_hostname(assignment.spec, assignment.replica)


def aliases_of(assignment: Assignment, names: Sequence[str]) -> list[str]:
    """Return the names under which its application finds a replica of a workload with these ``names``."""
    options = assignment.spec.container
    own = [f"{hostname_of(assignment)}.{name}" for name in names] if options and options.numbered else []
    # What Docker Compose calls the container.
    numbered = [f"{assignment.spec.app}-{name}-{assignment.replica + 1}" for name in names[:1]]
    return [*names, *own, *(name for name in numbered if len(name) <= LONGEST_LABEL)]


def read_found(listed: Mapping[str, Any]) -> Found:
    """Return one entry of the engine's list of containers.

    Labels cannot change, so a container that a later assignment has taken over has that one in its name.
    """
    found_labels = listed.get("Labels") or {}
    found = Found(
        container_id=str(listed.get("Id", "")),
        assignment_id=str(found_labels.get(LABEL_ASSIGNMENT, "")),
        epoch=str(found_labels.get(LABEL_EPOCH, "")),
        spec_hash=str(found_labels.get(LABEL_SPEC, "")),
        state=str(listed.get("State", "")),
        leased=found_labels.get(LABEL_ON_PARTITION) == "stop",
        labels=found_labels,
        image_id=str(listed.get("ImageID", "")),
    )
    named = (
        _NAME_END.search(next(iter(listed.get("Names") or ()), "")) if LABEL_SETUP in found_labels else None
    )
    if named is None or named[1] == found.epoch:
        return found
    assignment_id = f"{found.assignment_id.rpartition('.')[0]}.{named[1]}"
    return found._replace(assignment_id=assignment_id, epoch=named[1], spec_hash=named[2] or found.spec_hash)


def is_of_replica(container: Found, assignment: Assignment) -> bool:
    """Return whether a container belongs to this assignment, or to an earlier one of the same replica."""
    is_earlier = container.epoch.isdecimal() and int(container.epoch) < assignment.epoch
    return container.assignment_id == assignment.assignment_id or (
        is_earlier and container.assignment_id.startswith(f"{assignment.workload_id}.{assignment.replica}.")
    )


def is_resting(container: Found) -> bool:
    """Return whether a container has ended, and waits with its files for its next start."""
    return LABEL_SETUP in container.labels and container.state in {"exited", "stopped"}


def matches(container: Found, assignment: Assignment) -> bool:
    """Return whether a container belongs to this assignment: same epoch, same spec, and it was started."""
    return (
        container.assignment_id == assignment.assignment_id
        and container.epoch == str(assignment.epoch)
        and container.spec_hash == spec_hash(assignment.spec)
        and container.state in {"running", "paused", "restarting", "exited", "stopped"}
    )


def may_stay(container: Found, assignment: Assignment) -> bool:
    """Return whether a running container may be adopted at a start: the guard must know it too."""
    leased = assignment.spec.on_partition is OnPartition.STOP
    return runs(container, assignment) and container.leased == leased


def runs(container: Found, assignment: Assignment) -> bool:
    """Return whether a container belongs to this assignment and has not ended."""
    return container.state not in ENDED and matches(container, assignment)
