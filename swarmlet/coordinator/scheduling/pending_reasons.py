"""Explains what a waiting replica waits for, and what an administrator can do about it. Pure.

A node would fit when it accepts the replica once the node is ready, healthy and idle. Where no node would,
each cure is tried on the facts of the nodes, and returned only when it is enough alone.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterator
from functools import partial
from typing import NamedTuple

from swarmlet.coordinator.feasibility.facts import (
    Capacity,
    Demand,
    NodeFacts,
    Usage,
    at_best,
    demand_of,
    without_cordon,
)
from swarmlet.coordinator.feasibility.filters import barred, crowded, unmet, unused_engine_of
from swarmlet.coordinator.feasibility.groups import Group
from swarmlet.coordinator.scheduling.colocation import current_seat, members_of, pinned_to, total_of
from swarmlet.coordinator.scheduling.shared_volumes import SharedVolumes
from swarmlet.coordinator.scheduling.volume_affinity import may_return
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.replicas import ENDED_ITSELF, is_live
from swarmlet.model.agent_facts import APART, CLOSED_ENGINES, HOST_PORTS, PRIVILEGED
from swarmlet.model.causes import names_error
from swarmlet.model.cloud import INTERRUPTIBLE
from swarmlet.model.cloud import LABELS as CLOUD_LABELS
from swarmlet.model.constraints import Constraint, label_of
from swarmlet.model.devices import Lent, asked, entries_for, find_lent
from swarmlet.model.engines import UPDATE_ENGINE
from swarmlet.model.folders import share_command
from swarmlet.model.membership import Availability, NodeState
from swarmlet.model.names import LABEL_KEY, LABEL_VALUE
from swarmlet.model.records import AssignmentRecord, NodeRecord, WorkloadRecord
from swarmlet.model.spec import Mode
from swarmlet.model.views import WaitsFor
from swarmlet.model.volumes import LOST
from swarmlet.model.workload import Resources

_START = "bring {name} back online"
_RESTORE = (
    "; if the node is lost, an administrator can restore a backup:  stratoswarm volume restore FILE --to"
    " NODE --replace"
)
_REPLACE = "; if the node is lost, an administrator can add another node that can run the workload"


class Prospect(NamedTuple):
    """The event that lets a replica start; ``remedy`` is a step after which a node can run it."""

    waits_for: WaitsFor | None
    remedy: str = ""


def prospect_of(cluster: ClusterState, workload: WorkloadRecord) -> Prospect:
    """Return what a replica of ``workload`` waits for if cluster and workload stay as they are."""
    if names_error(workload.pending_reason, LOST):
        return Prospect(WaitsFor.CHANGE)  # the reason names the ways out
    members = members_of(cluster, workload.instance) if workload.spec.together else []
    tied = [*filter(_may_be_tied, members or [workload])]
    shared = SharedVolumes(cluster)
    homes = (shared.of(row, replica).node for row in tied for replica in row.numbers)
    for home in filter(None, homes):
        if home.state is not NodeState.READY or home.notice:
            step = _START + (_RESTORE if any(row.spec.volumes for row in tied) else "")
            return Prospect(
                WaitsFor.NODE, step.format(name=home.name) if home.state is NodeState.DOWN else ""
            )
    demand, past_cordon = _placement_demand(cluster, shared, workload)
    waits_for, down = WaitsFor.CHANGE, ""
    records = cluster.latest(workload.workload_id).values()
    nodes = filter(None, (cluster.nodes.get(record.node_uid) for record in records))
    away = next((_START.format(name=node.name) for node in nodes if node.state is NodeState.DOWN), "")
    for reported, groups in cluster.groups.kinds():
        facts = without_cordon(reported) if past_cordon else reported
        fitting = next(_nodes_meeting(cluster, demand, groups), None) if _would_fit(demand, facts) else None
        if fitting is None:
            continue
        if barred(demand, facts) is None:
            return Prospect(WaitsFor.ROOM, away or _port_remedy(cluster, workload, demand))
        waits_for = WaitsFor.NODE
        if facts.state is NodeState.DOWN:
            down = down or _START.format(name=fitting.name) + _REPLACE
    if waits_for is WaitsFor.CHANGE:
        return Prospect(waits_for, remedy(cluster, demand, in_file=bool(workload.spec.app)))
    return Prospect(waits_for, away or down)


def _may_be_tied(workload: WorkloadRecord) -> bool:
    return bool(workload.spec.volumes or workload.spec.together or workload.rollout.moved)


def _needs_node(record: AssignmentRecord | None) -> bool:
    return record is None or not (is_live(record) or record.state in ENDED_ITSELF)


def _placement_demand(
    cluster: ClusterState, shared: SharedVolumes, workload: WorkloadRecord
) -> tuple[Demand, bool]:
    """Return what the first missing replica needs, and whether it may start on a cordoned node.

    It needs the node of its data or app, or one for the whole app.
    """
    spec, latest = workload.spec, cluster.latest(workload.workload_id)
    numbers = workload.numbers if _may_be_tied(workload) and spec.mode is not Mode.DAEMON else ()
    missing = next((one for one in numbers if _needs_node(latest.get(one))), None)
    if missing is None:
        return demand_of(spec), False
    home, together = shared.of(workload, missing)
    if home is not None:
        return demand_of(pinned_to(spec, home)), may_return(workload, home)
    members = members_of(cluster, workload.instance) if spec.together or together else []
    if not members:
        return demand_of(spec), False
    seat = current_seat(cluster, spec.app, members)
    if seat is None:
        return total_of((member.spec, member.wanted) for member in members), False
    return demand_of(spec if seat.node is None else pinned_to(spec, seat.node)), False


def _port_remedy(cluster: ClusterState, workload: WorkloadRecord, demand: Demand) -> str:
    """Return the advice for a workload whose replicas already use its port on every suitable node."""
    port, records = workload.spec.port, cluster.latest(workload.workload_id).values()
    homes = {record.node_uid: record.replica for record in records if is_live(record)}
    if not demand.ports or port is None or workload.spec.kind.has_own_network or not homes:
        return ""
    fitting = (groups for facts, groups in cluster.groups.kinds() if barred(demand, facts) is None)
    if any(
        node.node_uid not in homes for groups in fitting for node in _nodes_meeting(cluster, demand, groups)
    ):
        return ""
    outer = next((port_spec.publish for port_spec in workload.spec.ports if port_spec.publish), None)
    hint = "omit --port" if outer is None else f"use  -p {outer}:  (in a file, only  publish: {outer})"
    why = f"replica {min(homes.values())} of {workload.spec.full_name} already uses port {port} on that node"
    return f"{hint}  and make the program listen on $SWARM_PORT, which is different for each replica: {why}"


def _would_fit(demand: Demand, facts: NodeFacts) -> bool:
    """Return whether nodes with these facts accept a replica once they are ready, healthy and idle."""
    best = at_best(facts)
    return barred(demand, best) is None and crowded(demand, best, Usage()) is None


def _nodes(cluster: ClusterState, groups: Collection[Group]) -> Iterator[NodeRecord]:
    return (cluster.nodes[node_ref.node_uid] for group in groups for node_ref in group.node_refs)


def _nodes_meeting(cluster: ClusterState, demand: Demand, groups: Collection[Group]) -> Iterator[NodeRecord]:
    """Yield the nodes that meet the constraints."""
    failing = cluster.conditions.unmet(demand.constraints)
    return (node for node in _nodes(cluster, groups) if node.node_uid not in failing)


# ---- remedies


class _Cure(NamedTuple):
    """A change of a node, and the administrator's step that makes it."""

    cured: Callable[[NodeFacts], NodeFacts]
    how: str


def _enabled(facts: NodeFacts, permission: str) -> NodeFacts:
    """Return a node with a permission that its owner can give."""
    return facts._replace(agent=facts.agent._replace(facts=facts.agent.facts | {permission}))


_START_ENGINE = (
    "start Docker or Podman on {name} (Podman: systemctl enable --now podman.socket); if one is already"
    " running, run  swarmlet status  on that node to see why the agent cannot use it"
)
_CURES = (
    _Cure(
        lambda facts: facts._replace(availability=Availability.ACTIVE), "stratoswarm nodes uncordon {name}"
    ),
    _Cure(lambda facts: facts._replace(root=True), "stratoswarm nodes grant {name} --allow root"),
    _Cure(
        lambda facts: facts._replace(rights=("host-network",)),
        "stratoswarm nodes grant {name} --allow host-network",
    ),
    _Cure(
        lambda facts: facts._replace(rights=("net-admin",)),
        "stratoswarm nodes grant {name} --allow net-admin",
    ),
    _Cure(
        lambda facts: facts._replace(rights=("host-network", "net-admin")),
        "stratoswarm nodes grant {name} --allow host-network,net-admin",
    ),
    _Cure(lambda facts: facts._replace(gpu=True), "stratoswarm nodes grant {name} --allow gpu"),
    _Cure(lambda facts: facts._replace(device=True), "stratoswarm nodes grant {name} --allow device"),
    _Cure(
        lambda facts: facts._replace(engine=facts.engine or facts.old_engine), f"on {{name}}, {UPDATE_ENGINE}"
    ),
    _Cure(lambda facts: facts._replace(engine=True), _START_ENGINE),
    _Cure(
        lambda facts: facts._replace(engine=True, docker=True),
        f"stratoswarm nodes grant {{name}} --allow docker, and {_START_ENGINE}",
    ),
    _Cure(
        lambda facts: _enabled(facts, HOST_PORTS),
        "add the port to SWARM_HOST_PORTS on {name}, and restart its agent",
    ),
    _Cure(
        lambda facts: _enabled(facts, APART),
        "run the agent on {name} as root and outside a container, so that it may change the routing",
    ),
    _Cure(
        lambda facts: _enabled(facts, PRIVILEGED),
        "on {name}, run  swarmlet privileged on",
    ),
    _Cure(lambda facts: facts._replace(agent=facts.agent._replace(update_step="")), "{update}"),
    _Cure(
        lambda facts: facts._replace(interruptible=False),
        "add a permanent node, or accept the risk of data loss: stratoswarm nodes label {name}"
        f" {INTERRUPTIBLE}=false",
    ),
)


def _ready_first(cluster: ClusterState) -> list[tuple[NodeFacts, Collection[Group]]]:
    """Return the kinds of nodes, ready ones first: a step helps at once only on a ready node."""
    return sorted(cluster.groups.kinds(), key=lambda kind: kind[0].state is not NodeState.READY)


def remedy(cluster: ClusterState, demand: Demand, *, in_file: bool = True) -> str:
    """Return a step that is enough for one of the nodes, if any; ``in_file`` leaves options out."""
    if step := _node_remedy(cluster, demand):
        return _by_administrator(cluster, step)
    return (
        _size_remedy(cluster, demand, in_file=in_file)
        or _class_remedy(cluster, demand, in_file=in_file)
        or _machine_remedy(cluster, demand)
    )


def _by_administrator(cluster: ClusterState, step: str) -> str:
    """Return a step on nodes, which a user who sees only a part of the cluster may not take."""
    return step if cluster is cluster.whole else f"ask an administrator to do this:  {step}"


def _node_remedy(cluster: ClusterState, demand: Demand) -> str:
    if not len(cluster.groups):
        return "stratoswarm cluster create-join-token"
    if step := _engine_remedy(cluster, demand):
        return step
    for cure in _CURES:
        for facts, groups in _ready_first(cluster):
            if _would_fit(demand, facts) or not _would_fit(demand, cure.cured(facts)):
                continue
            for node in _nodes_meeting(cluster, demand, groups):
                return cure.how.format(name=node.name, update=facts.agent.update_step)
    return (
        _device_remedy(cluster, demand) or _folder_remedy(cluster, demand) or _label_remedy(cluster, demand)
    )


def last_resort(cluster: ClusterState, demand: Demand) -> str:
    """Return the advice for a demand that no step on one present node meets."""
    allowed = [
        node for _, groups in cluster.groups.kinds() for node in _nodes_meeting(cluster, demand, groups)
    ]
    if not allowed:
        texts = dict.fromkeys(constraint.text for constraint in demand.constraints)
        return f"change the constraints, which no node meets: {', '.join(texts)}"
    if all(node.state is not NodeState.READY for node in allowed):
        return f"bring {allowed[0].name} back online, or change the constraints that require that node"
    lacks = {"a GPU": demand.resources.gpus, "these devices": demand.devices}
    what = next((name for name, is_wanted in lacks.items() if is_wanted), "the required resources")
    if cluster is not cluster.whole:
        return f"request fewer resources, or ask an administrator for a node that has {what}"
    return f"request fewer resources, or join a node that has {what}:  stratoswarm cluster create-join-token"


def _engine_remedy(cluster: ClusterState, demand: Demand) -> str:
    """Return the step that lets a node use the container engine that it has."""
    for facts, groups in _ready_first(cluster) if demand.kind.needs_engine else ():
        unused = unused_engine_of(facts)
        opened = facts._replace(
            engine=True,
            docker=True,
            root=facts.root or not facts.docker,
            agent=facts.agent._replace(facts=facts.agent.facts - CLOSED_ENGINES),
        )
        if unused and _would_fit(demand, opened):
            for node in _nodes_meeting(cluster, demand, groups):
                return unused.fix.format(name=node.name)
    return ""


def _device_remedy(cluster: ClusterState, demand: Demand) -> str:
    """Return the step by which the owner of a node lends the devices that the demand needs."""
    sources = [asked(device).source for device in demand.devices]
    for facts, groups in _ready_first(cluster):
        missing = entries_for(source for source in sources if find_lent(facts.lent, source) is None)
        lending = facts._replace(lent=tuple(map(Lent, sources)), device=True)
        if not demand.devices or not _would_fit(demand, lending):
            continue
        for node in _nodes_meeting(cluster, demand, groups):
            allow = "" if facts.device else f"stratoswarm nodes grant {node.name} --allow device; "
            if missing:
                return f"{allow}add {missing} to SWARM_DEVICES on {node.name}, and restart its agent"
            return f"{allow}run  swarmlet doctor  on {node.name}, which suggests a fix"
    return ""


def _folder_remedy(cluster: ClusterState, demand: Demand) -> str:
    """Return the command by which the owner of a node shares the folders that the demand needs."""
    for facts, groups in _ready_first(cluster) if demand.folders else ():
        if not _would_fit(demand._replace(folders=()), facts):
            continue
        shared = {lent.name: lent for lent in facts.lent if lent.path}
        unusable = [one for one in demand.folders if not _would_fit(demand._replace(folders=(one,)), facts)]
        for node in _nodes_meeting(cluster, demand, groups) if unusable else ():
            if any(one.name in shared and shared[one.name].trouble for one in unusable):
                return f"run  swarmlet doctor  on {node.name}, which suggests a fix"
            entries = (one.host_path or f"{one.name}=/PATH" for one in unusable)
            again = "  and then deploy again" if any(one.host_path for one in unusable) else ""
            return f"on {node.name}, run  {share_command(*dict.fromkeys(entries))}{again}"
    return ""


def _label_remedy(cluster: ClusterState, demand: Demand) -> str:
    """Return the labels that let a node meet the constraints."""
    for facts, groups in _ready_first(cluster):
        if not (demand.constraints and _would_fit(demand, facts)):
            continue
        for node in _nodes(cluster, groups):
            changes = [
                _label_change(constraint)
                for constraint in demand.constraints
                if unmet((constraint,), node) is not None
            ]
            if changes and all(changes):
                return f"stratoswarm nodes label {node.name} {' '.join(changes)}"
    return ""


def _label_change(constraint: Constraint) -> str:
    """Return the change of a label that meets a constraint; an empty text where no true label can."""
    key = label_of(constraint)
    if key in CLOUD_LABELS or not re.search(LABEL_KEY, key) or not re.search(LABEL_VALUE, constraint.value):
        return ""
    return f"{key}={constraint.value}" if constraint.equal else f"{key}-"


def _machine_remedy(cluster: ClusterState, demand: Demand) -> str:
    """Return the advice for constraints on the facts of a cloud, which only a node itself can report."""
    wanted = tuple(constraint for constraint in demand.constraints if label_of(constraint) in CLOUD_LABELS)
    if not wanted:
        return ""
    advice = f"add a machine with {' and '.join(constraint.text for constraint in wanted)}"
    others = demand._replace(constraints=tuple(other for other in demand.constraints if other not in wanted))
    for facts, groups in _ready_first(cluster):
        if facts.interruptible is None or facts.unanswered:
            for node in _nodes_meeting(cluster, others, groups):
                return f"{advice}, or wait until the cloud metadata service of {node.name} responds"
    return advice


def _size_remedy(cluster: ClusterState, demand: Demand, *, in_file: bool) -> str:
    """Return the largest demand that a node can meet, where only the resources are too large."""
    modest = demand._replace(resources=Resources(gpus=min(demand.resources.gpus, 1)))
    capacities = [
        facts.capacity
        for facts, groups in cluster.groups.kinds()
        if _would_fit(modest, facts) and next(_nodes_meeting(cluster, demand, groups), None) is not None
    ]
    most = _most(demand, max(capacities, key=partial(_size, demand))).items() if capacities else ()
    if not most:
        return ""
    fields = ", ".join(f"{name}: {value}" for name, value in most)
    options = " ".join(f"--{name} {value}" for name, value in most)
    return (
        f"in the file, request at most  {fields}"
        if in_file
        else f"request at most {options} (in a file:  {fields})"
    )


def _size(demand: Demand, capacity: Capacity) -> tuple[float, ...]:
    return min(capacity.gpus, demand.resources.gpus), capacity.memory_mb or 0.0, capacity.cpu or 0.0


def _most(demand: Demand, capacity: Capacity) -> dict[str, str]:
    """Return what a node has of the resources of which the demand asks for more."""
    wanted, most = demand.resources, {}
    if wanted.cpu is not None and wanted.cpu > (capacity.cpu or 0.0):
        most["cpu"] = f"{capacity.cpu or 0.0:g}"
    if wanted.memory_mb is not None and wanted.memory_mb > (capacity.memory_mb or 0.0):
        most["memory"] = f"{int(capacity.memory_mb or 0.0)}m"
    if wanted.gpus > capacity.gpus:
        most["gpus"] = str(capacity.gpus)
    return most


def _class_remedy(cluster: ClusterState, demand: Demand, *, in_file: bool) -> str:
    """Return the option with the classes whose nodes would accept the replica."""
    anywhere = demand._replace(node_type=None)
    classes = {
        facts.node_class.lower()
        for facts, groups in cluster.groups.kinds()
        if _would_fit(anywhere, facts) and next(_nodes_meeting(cluster, demand, groups), None) is not None
    }
    option = "in the file, write  node_type:" if in_file else "--node-type"
    return f"{option} {' or '.join(sorted(classes))}" if classes else ""
