"""Filters nodes that cannot run a replica, each with a reason in plain words. Pure.

Filters run in a fixed order, the most informative first, and the first refusal is the shown reason. The order
is: the workload's constraints (:func:`unmet`), the node's facts (:func:`barred`), the node's free room
(:func:`crowded`).

A filter depends only on a workload's :class:`Demand` and a node's :class:`NodeFacts`. So one judgement
holds for all nodes with equal facts, and for all workloads with equal demands.
"""

from __future__ import annotations

import functools
from collections.abc import Callable, Iterable
from typing import NamedTuple

from swarmlet.coordinator.feasibility.facts import CPU_LIMIT, MEMORY_LIMIT, Demand, NodeFacts, Usage
from swarmlet.link.messages import MOST_ASSIGNMENTS
from swarmlet.model.agent_facts import (
    APART,
    HOST_PORTS,
    METADATA_CLOSED,
    PRIVILEGED,
    SHARES_PROC,
    UNGUARDED,
    UNISOLATED,
)
from swarmlet.model.compatibility import describe_outdated
from swarmlet.model.constraints import Constraint, explain
from swarmlet.model.devices import asked, find_lent
from swarmlet.model.engine_access import UnusedEngine, unused_engine
from swarmlet.model.engines import OLDEST_API, PLATFORMS, WIDER, api_text
from swarmlet.model.folders import share_command
from swarmlet.model.health import Health
from swarmlet.model.interpreter import build_runs, explained, fits, words
from swarmlet.model.membership import Availability, NodeState
from swarmlet.model.node_conditions import MEANINGS, Ailment
from swarmlet.model.oci import runs_on
from swarmlet.model.records import NodeRecord
from swarmlet.model.resource_shares import PARTS
from swarmlet.model.workload import Kind

#: Most replicas on a node: as many as one snapshot holds, with room for recently ended ones.
MOST_REPLICAS = MOST_ASSIGNMENTS - 32
#: Why a node whose certificate has ended gets no new work.
OVERDUE = "the node's certificate has expired and has not been renewed yet"
#: Why a node refuses a workload that needs a permission.
_NOT_PERMITTED = {
    PRIVILEGED: "the node's owner does not allow privileged containers; to allow them, run  swarmlet"
    " privileged on  on that node",
    HOST_PORTS: "the node's owner does not let containers open host ports (SWARM_HOST_PORTS)",
    APART: "the node's agent cannot block containers from cloud credentials: the agent needs root and"
    " CAP_NET_ADMIN, or the workload needs  network: none",
}


class NodeRefusal(NamedTuple):
    """The filter that refuses a node, and its reason."""

    filter: str
    reason: str

    def about(self, name: str) -> NodeRefusal:
        """Return this refusal with a node's name in the command that it may have."""
        return (
            self._replace(reason=self.reason.replace("NODE", name)) if self.filter == "capability" else self
        )


class _Resource(NamedTuple):
    """A resource that is requested in amounts, with its texts for refusals."""

    filter: str
    limit: str
    option: str
    unknown: str
    amount: Callable[[float], str]
    free: str


_CPU = _Resource(
    "cpu",
    CPU_LIMIT,
    "--cpu",
    "the node's number of CPU cores is unknown",
    lambda cores: f"{cores:g} core{'' if cores == 1 else 's'}",
    "{:g} of {:g} free",
)
_MEMORY = _Resource(
    "memory",
    MEMORY_LIMIT,
    "--memory",
    "the node's memory size is unknown",
    lambda megabytes: f"{megabytes:.10g} MB",
    "{:.0f} of {:.0f} MB free",
)


# ---- facts of the node


def _state(demand: Demand, facts: NodeFacts) -> str | None:  # noqa: ARG001 - every filter has one shape
    if facts.state is NodeState.READY:
        return None
    return f"the node is {facts.state.in_words}: {facts.state_reason}"


def _availability(demand: Demand, facts: NodeFacts) -> str | None:  # noqa: ARG001 - as above
    if facts.availability is Availability.ACTIVE:
        return "the cloud provider is reclaiming the node" if facts.noticed else None
    action = "drained" if facts.availability is Availability.DRAINING else facts.availability
    return f"an administrator has {action} the node"


def _interruption(demand: Demand, facts: NodeFacts) -> str | None:
    if not demand.lasting or facts.interruptible is False:
        return None
    if facts.interruptible is None:
        return "the cloud provider has not yet reported whether the node is a spot instance"
    return "the cloud provider may reclaim the node, and the workload's volumes would be lost"


def _certificate(demand: Demand, facts: NodeFacts) -> str | None:  # noqa: ARG001 - as above
    return OVERDUE if facts.overdue else None


def _health(demand: Demand, facts: NodeFacts) -> str | None:
    if facts.health is not Health.FAILING:
        return MEANINGS[Ailment.NOEXEC].words if facts.noexec and demand.own_program else None
    return facts.ails or "the node's disk is full or not writable"


def _version(demand: Demand, facts: NodeFacts) -> str | None:  # noqa: ARG001 - as above
    step = facts.agent.update_step
    return f"{describe_outdated(facts.version)}: {step}" if step else None


def _permission(demand: Demand, facts: NodeFacts) -> str | None:
    missing = demand.permissions - facts.agent.facts
    return next((reason for name, reason in _NOT_PERMITTED.items() if name in missing), None)


def _guard(demand: Demand, facts: NodeFacts) -> str | None:
    """Refuse a container that must never run twice if it would survive a killed agent."""
    if not demand.kind.needs_engine or not demand.singleton or UNGUARDED not in facts.agent.facts:
        return None
    return (
        "the node's agent runs in a container, and could not stop this workload in time if the agent were"
        " killed"
    )


def _capability(demand: Demand, facts: NodeFacts) -> str | None:
    if not demand.kind.needs_engine:
        return None
    if not facts.forgotten and (unused := unused_engine_of(facts)):
        return f"{unused.why}: {unused.fix.format(name='NODE')}"
    if not facts.engine:
        too_old = f"the node's container engine is too old: API {api_text(OLDEST_API)} or newer is needed"
        return (
            too_old if facts.old_engine else "no container engine (Docker or Podman) is reachable on the node"
        )
    if not facts.docker:
        return _not_allowed("docker", facts)
    if demand.root and not facts.root:
        return (
            "containers may not start as root on the node; to allow that, run: stratoswarm nodes grant NODE"
            " --allow root"
        )
    missing = next((right for right in demand.rights if right not in facts.rights), None)
    return None if missing is None else f"the node's owner does not allow {missing}"


def unused_engine_of(facts: NodeFacts) -> UnusedEngine | None:
    """Return what keeps nodes with these facts from the container engine that they have."""
    return unused_engine(answers=facts.engine, is_allowed=facts.docker, facts=facts.agent.facts)


def _not_allowed(capability: str, facts: NodeFacts) -> str:
    if facts.forgotten:
        return (
            "the node's permissions were lost in a cluster restore; to grant them again, run: stratoswarm"
            f" nodes grant {facts.forgotten} --allow {capability}"
        )
    return f"the node's join token did not allow {capability}"


def _device(demand: Demand, facts: NodeFacts) -> str | None:
    if not demand.devices:
        return None
    sources = [asked(device).source for device in demand.devices]
    lent = [(source, find_lent(facts.lent, source)) for source in sources]
    for name, device in lent:
        if device is None:
            return (
                f"the node's owner does not share {name}: SWARM_DEVICES on the node lists the devices that"
                " workloads may use"
            )
    if not facts.device:
        return _not_allowed("device", facts)
    troubled = ((name, device.trouble) for name, device in lent if device and device.trouble)
    return next((f"{name} cannot be used on the node: {trouble}" for name, trouble in troubled), None)


def _folder(demand: Demand, facts: NodeFacts) -> str | None:
    lent = {folder.name: folder for folder in facts.lent if folder.path}
    for wanted in demand.folders:
        name, folder = wanted.name, lent.get(wanted.name)
        if folder is None:
            command = share_command(f"{name}={wanted.host_path or '/PATH'}")
            return (
                f"the node does not share the host folder {name}; to share it, run  {command}  on that node"
            )
        if wanted.host_path and folder.path != wanted.host_path:
            return f"the node's host folder {name} is {folder.path}, not {wanted.host_path}"
        if folder.trouble:
            return f"the host folder {name} cannot be used on the node: {folder.trouble}"
        if folder.read_only and not wanted.read_only:
            return f"the node shares the host folder {name} read-only"
    return None


def _gpu(facts: NodeFacts) -> NodeRefusal | None:
    """Return why a node has no graphics processors for workloads, whatever else runs there."""
    if not facts.capacity.gpus:
        lacks = (
            f"workloads cannot use the node's GPU: {facts.idle_gpus}"
            if facts.idle_gpus
            else "the node has no GPU"
        )
        return NodeRefusal("gpu", lacks)
    if facts.gpu:
        return None
    forgotten = (
        "the node's permissions were lost in a cluster restore; to grant them again, run: stratoswarm nodes"
        f" grant {facts.forgotten} --allow gpu"
    )
    return NodeRefusal(
        "capability", forgotten if facts.forgotten else "the node's join token did not allow gpu"
    )


def _image(demand: Demand, facts: NodeFacts) -> str | None:
    if runs_on(demand.platforms, facts.architecture):
        return None
    why = (
        f"the image is built for {', '.join(demand.platforms)}, and the node's architecture is"
        f" {facts.architecture}"
    )
    own = facts.architecture or ""
    if own in WIDER and runs_on(demand.platforms, WIDER[own]):
        return f"{why} for containers: a 32-bit system needs an image for {PLATFORMS[own]}"
    return why


def _python(demand: Demand, facts: NodeFacts) -> str | None:
    if demand.kind is not Kind.PYTHON or not facts.python_closed:
        return None
    return f"the node's {explained(facts.python_closed)}"


def _packages(demand: Demand, facts: NodeFacts) -> str | None:
    if not (demand.packages or demand.builds) or any(fits(one, facts.python) for one in demand.packages):
        return None
    if any(build_runs(build, facts.glibc) for build in demand.builds):
        return None
    if not demand.packages and not facts.glibc:
        return "the node's agent found no glibc, which this workload's Python needs"
    interpreter_text = (
        "the node has an unknown Python version"
        if facts.python is None
        else f"the node has {words(facts.python)}"
    )
    return f"{interpreter_text}, for which no packages were uploaded: deploy the workload again"


def _storage(demand: Demand, facts: NodeFacts) -> str | None:
    if facts.storage_gb is None or demand.files <= facts.storage_gb * 1e9:
        return None
    lent = f"the node allows {facts.storage_gb * 1000:g} MB of disk"
    return f"the workload's files need {demand.files / 1000000.0:.1f} MB, and {lent}"


def _class(demand: Demand, facts: NodeFacts) -> str | None:
    wanted_class, node_class = demand.node_type, facts.node_class
    if wanted_class is None or wanted_class.lower() == node_class.lower():
        return None
    return f"the node's class is {node_class}, but the workload needs {wanted_class}"


def _isolation(demand: Demand, facts: NodeFacts) -> str | None:
    """Refuse a process whose sandbox the node cannot make as needed; the engine isolates containers."""
    if demand.restricted and not facts.agent.facts.isdisjoint({SHARES_PROC, UNISOLATED}):
        return (
            "the node cannot hide other workloads from a restricted user's process; to accept that, set"
            " SWARM_ALLOW_UNISOLATED=true on that node"
        )
    if demand.metadata and METADATA_CLOSED in facts.agent.facts:
        return (
            "the node's processes share one user, which is blocked from the cloud's metadata service; to"
            " allow cloud_metadata, run its agent as root (docs/guides/clouds.md)"
        )
    if not demand.strict or demand.kind.needs_engine or not facts.gaps:
        return None
    return f"isolation is strict, but the node cannot fully enforce: {', '.join(facts.gaps)}"


# ---- free room


class _Request(NamedTuple):
    """The requested amount of a resource; without an amount ``share`` counts, as a part of the capacity."""

    amount: float | None
    share: float


def _room(
    good: _Resource, request: _Request, lent: float | None, used: tuple[float, float], *, bounded: bool
) -> NodeRefusal | None:
    """Refuse a request that exceeds the free part of ``good``; ``used`` has the amount and shares in use."""
    if lent is None:
        return NodeRefusal(good.filter, good.unknown)
    amount, shares = used
    free = lent - amount - (shares * lent if bounded else 0.0)
    # Sums of decimal fractions have rounding errors, so tolerate a millionth of a core.
    if (request.share * lent if request.amount is None else request.amount) <= free + 1e-6:
        return None
    return _too_little(good, request, max(free, 0), lent)


@functools.lru_cache(maxsize=4096)
def _too_little(good: _Resource, request: _Request, free: float, lent: float) -> NodeRefusal:
    if request.amount is not None:
        wanted = f"{good.amount(request.amount)} requested"
    else:
        share = good.amount(round(request.share * lent, 3))
        wanted = f"{share} requested (the default without {good.option})"
    return NodeRefusal(good.filter, f"{wanted}, {good.free.format(free, lent)}")


def _too_few(requested: int, free: int, total: int) -> NodeRefusal:
    return NodeRefusal(
        "gpu", f"{requested} GPU{'' if requested == 1 else 's'} requested, {max(free, 0)} of {total} free"
    )


_NODE_FILTERS: tuple[tuple[str, Callable[[Demand, NodeFacts], str | None]], ...] = (
    ("state", _state),
    ("availability", _availability),
    ("certificate", _certificate),
    ("health", _health),
    ("version", _version),
    ("capability", _permission),
    ("guard", _guard),
    ("capability", _capability),
    ("image", _image),
    ("class", _class),
    ("python", _python),
    ("packages", _packages),
    ("isolation", _isolation),
    ("device", _device),
    ("folder", _folder),
    ("storage", _storage),
    ("interruption", _interruption),
)


def barred(demand: Demand, facts: NodeFacts) -> NodeRefusal | None:
    """Return why nodes with these facts cannot run a replica of ``demand``, whatever else they run."""
    for name, judge in _NODE_FILTERS:
        if (reason := judge(demand, facts)) is not None:
            return NodeRefusal(name, reason)
    if demand.published and facts.here:
        port = min(demand.published)
        reason = (
            f"the cluster already publishes port {port} on the node: make the program listen on another port"
        )
        return NodeRefusal("port", reason)
    # Not in the table, to save a call for most workloads, which need no graphics processor.
    return _gpu(facts) if demand.resources.gpus else None


def excluded(demand: Demand, node: NodeRecord, facts: NodeFacts) -> NodeRefusal | None:
    """Return why a node can never run a replica of ``demand``, whatever its state and usage."""
    for name, judge in (("capability", _permission), ("class", _class)):
        if (reason := judge(demand, facts)) is not None:
            return NodeRefusal(name, reason)
    return unmet(demand.constraints, node)


def unmet(constraints: Iterable[Constraint], node: NodeRecord) -> NodeRefusal | None:
    """Return the first constraint that ``node`` does not meet."""
    for constraint in constraints:
        if (reason := explain(constraint, node)) is not None:
            return NodeRefusal("constraints", reason)
    return None


def crowded(demand: Demand, facts: NodeFacts, usage: Usage) -> NodeRefusal | None:
    """Return why nodes with these facts and this usage have no room for a replica of ``demand``."""
    if usage.replicas >= MOST_REPLICAS:
        reason = f"the node already has {usage.replicas} replicas, and the limit is {MOST_REPLICAS}"
        return NodeRefusal("replicas", reason)
    if taken := demand.ports & usage.ports:
        return NodeRefusal("port", f"another replica on the node already listens on port {min(taken)}")
    requested, lent, refusal = demand.resources, facts.capacity, None
    if requested.gpus and requested.gpus > (free := lent.gpus - usage.gpus):
        return _too_few(requested.gpus, free, lent.gpus)
    share = 1 / PARTS
    bounded = _CPU.limit in facts.limited
    if requested.cpu is not None or bounded:
        used = usage.cpu, usage.open_cpu / PARTS
        refusal = _room(_CPU, _Request(requested.cpu, share), lent.cpu, used, bounded=bounded)
    bounded = _MEMORY.limit in facts.limited
    if refusal is None and (requested.memory_mb is not None or bounded):
        used = usage.memory_mb, usage.open_memory / PARTS
        refusal = _room(_MEMORY, _Request(requested.memory_mb, share), lent.memory_mb, used, bounded=bounded)
    return refusal


def refuse(demand: Demand, node: NodeRecord, facts: NodeFacts, usage: Usage) -> NodeRefusal | None:
    """Return the first reason why one node cannot run a replica of ``demand``, or ``None`` when it can."""
    return unmet(demand.constraints, node) or barred(demand, facts) or crowded(demand, facts, usage)
