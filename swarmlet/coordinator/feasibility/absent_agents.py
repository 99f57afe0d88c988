"""Infers the features of absent agents from their versions. Pure.

What a workload does without is decided once, and all nodes are absent just after a coordinator's update.
"""

from __future__ import annotations

from typing import Final

from swarmlet.coordinator.feasibility.facts import NodeFacts
from swarmlet.coordinator.feasibility.groups import Groups
from swarmlet.model.features import names
from swarmlet.model.health import Health
from swarmlet.model.membership import NodeState

_FIRST_VERSION: Final = "0.1.0"
_OF_83B5FB21: Final = (
    "apart", "containers", "devices", "files", "gpus", "health", "host-ports", "images", "isolation", "lines",
    "ports", "python", "schedules", "secrets", "shares", "tasks", "volumes",
)  # fmt: skip
_OF_32B09F17: Final = (
    *_OF_83B5FB21, "datagrams", "device-paths", "folders", "health-grpc", "health-ready", "health-restart",
    "mounts", "network-rights", "never-root", "numbered", "pids", "root", "secret-env", "secret-files",
    "secret-paths", "sidecars", "starts", "steps", "together",
)  # fmt: skip
#: The features of each earlier release that a workload may need.
_RELEASED: Final = {_FIRST_VERSION: _OF_83B5FB21, "0.2.0": _OF_32B09F17}


def with_features(facts: NodeFacts) -> NodeFacts:
    """Return the facts of a node; one that is absent since the start has the features of its version."""
    if facts.features or facts.state is NodeState.READY:
        return facts
    return facts._replace(features=_RELEASED.get(facts.version) or names())


def at_best(facts: NodeFacts) -> NodeFacts:
    """Return the facts of a node once it is ready and healthy, and its provider answers with no notice."""
    return with_features(facts)._replace(
        state=NodeState.READY,
        health=Health.OK,
        overdue=False,
        interruptible=bool(facts.interruptible),
        noticed=False,
    )


def with_first_agents_present(groups: Groups) -> Groups:
    """Return the groups of nodes as they are once the absent agents of ``83b5fb21`` have returned."""
    kinds = list(groups.kinds())
    returned = {
        facts: with_features(facts)._replace(state=NodeState.READY)
        for facts, _ in kinds
        if facts.version == _FIRST_VERSION and facts.state is not NodeState.READY
    }
    if not returned:
        return groups
    present = Groups()
    for facts, kind in kinds:
        for group in kind:
            for node_ref in group.node_refs:
                present.put(node_ref, returned.get(facts, facts), group.usage)
    return present
