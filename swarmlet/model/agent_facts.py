"""The facts about a node that its agent reports in ``Hello``. A released name keeps its meaning. Pure."""

from __future__ import annotations

from collections.abc import Collection
from typing import Final, NamedTuple

from swarmlet.model.engines import EngineReport
from swarmlet.model.workload import WorkloadSpec, host_access, host_ports
from swarmlet.model.workload_rights import needs_network_apart

#: The owner allows privileged containers.
PRIVILEGED: Final = "privileged"
#: The owner lets containers open some ports of the device (``SWARM_HOST_PORTS``).
HOST_PORTS: Final = "host-ports"
#: The agent may change the routing, and so can block containers from the credentials of a cloud's machine.
APART: Final = "apart"
#: The agent's guard dies with it, as process 1 of a container. Nothing then stops the workloads that the
#: agent started outside that container.
UNGUARDED: Final = "unguarded"
#: The engine gives containers another root than the machine's, so they need no permission to start as root.
MAPS_ROOT: Final = "maps-root"
#: The node has a container engine that its agent may not use: as ``swarmlet.service``, or as another user.
CLOSED_TO_SERVICE: Final = "engine-closed-to-service"
CLOSED_TO_USER: Final = "engine-closed-to-user"
#: The coordinator should keep the agent's log lines (``SWARM_LOG_EXPORT``).
EXPORTS_LOGS: Final = "exports-logs"
#: Processes could read all that the agent can, and the owner has not accepted that.
UNISOLATED: Final = "unisolated"
#: Processes see each other's command lines, and the owner has not accepted that.
SHARES_PROC: Final = "shares-proc"
#: All processes share a user that is blocked from the cloud's metadata service, so none can get access.
METADATA_CLOSED: Final = "metadata-closed"

CLOSED_ENGINES: Final = frozenset({CLOSED_TO_SERVICE, CLOSED_TO_USER})
#: The facts that some workloads need of their node.
PERMISSIONS: Final = frozenset({PRIVILEGED, HOST_PORTS, APART})
_NO_PERMISSIONS: Final = frozenset[str]()
_OF_SANDBOX: Final = frozenset({UNISOLATED, SHARES_PROC, METADATA_CLOSED})
FACTS: Final = PERMISSIONS | CLOSED_ENGINES | _OF_SANDBOX | {UNGUARDED, MAPS_ROOT, EXPORTS_LOGS}


class Agent(NamedTuple):
    """What the coordinator knows of an agent that has said hello.

    Attributes:
        facts: Those of :data:`FACTS` that hold for its node.
        update_step: How to update it, if it has an earlier protocol number; else empty.
        zone: The name of its node's time zone, if the node knows that.
        offset_s: The seconds by which its node's clock was ahead of UTC at the hello.
    """

    facts: frozenset[str]
    update_step: str = ""
    zone: str = ""
    offset_s: int = 0


#: Stands for an agent that has not said hello yet, so that its node is only ruled out by its absence.
UNKNOWN_AGENT: Final = Agent(PERMISSIONS)


def apply_engine_facts(facts: Collection[str], engine: EngineReport) -> frozenset[str]:
    """Return the facts of a node, with those about its container engine taken from a report."""
    holds = {MAPS_ROOT: engine.maps_root, PRIVILEGED: engine.privileged}
    holds |= {name: name == engine.closed for name in CLOSED_ENGINES}
    return frozenset(name for name in FACTS if holds.get(name, name in facts))


def find_permissions(spec: WorkloadSpec) -> frozenset[str]:
    """Return those of :data:`PERMISSIONS` that a workload needs of its node."""
    needs = {PRIVILEGED: host_access(spec), HOST_PORTS: host_ports(spec), APART: needs_network_apart(spec)}
    return frozenset(name for name, is_needed in needs.items() if is_needed) or _NO_PERMISSIONS
