"""Defines the inputs of placement: :class:`Demand` of a workload, :class:`NodeFacts` and usage. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Final, NamedTuple

from swarmlet.model.agent_facts import MAPS_ROOT, UNKNOWN_AGENT, Agent, find_permissions
from swarmlet.model.cloud import ZONE
from swarmlet.model.constraints import (
    Constraint,
    accepts_interruptible,
    is_interruptible,
    is_unanswered,
    parse_constraint,
)
from swarmlet.model.devices import Lent
from swarmlet.model.health import Health
from swarmlet.model.interpreter import Interpreter
from swarmlet.model.membership import RETURNED, Availability, NodeState
from swarmlet.model.node_conditions import Ailment, idle_for, strain_of
from swarmlet.model.profile import UNENFORCED, container_architecture, gaps
from swarmlet.model.records import NodeRecord
from swarmlet.model.spec import Folder, Isolation, Mode, size_of
from swarmlet.model.workload import NO_PORTS, Kind, OnPartition, Resources, WorkloadSpec, files_of, own_ports
from swarmlet.model.workload_rights import needs_root, network_rights

#: Memory reserved for the system and the agent if the owner set no SWARM_MAX_MEMORY_MB, in MB: the larger of
#: a fixed amount and a share.
RESERVED_MB = 150.0
RESERVED_SHARE = 0.05
#: Concurrent tasks of one batch for each core of a node.
TASKS_A_CORE = 2
_NO_NEEDS: Final = Resources()
#: Names of the limits that owners set.
CPU_LIMIT: Final = "cpu_cores"
MEMORY_LIMIT: Final = "memory_mb"


_Ports = frozenset[int]


class Usage(NamedTuple):
    """The total demand of the replicas assigned to one node.

    ``open_cpu`` and ``open_memory`` count replicas without a request, in parts of the node's capacity
    (``model/resource_shares.py``). ``ports`` and ``gpus`` are those that replicas use exclusively.
    """

    replicas: int = 0
    cpu: float = 0.0
    memory_mb: float = 0.0
    open_cpu: int = 0
    open_memory: int = 0
    ports: frozenset[int] = NO_PORTS
    gpus: int = 0

    def plus(self, resources: Resources, ports: frozenset[int] = NO_PORTS) -> Usage:
        """Return the usage with one more replica."""
        return Usage(
            self.replicas + 1,
            self.cpu + (resources.cpu or 0.0),
            self.memory_mb + (resources.memory_mb or 0),
            self.open_cpu + (resources.cpu is None),
            self.open_memory + (resources.memory_mb is None),
            self.ports | ports if ports else self.ports,
            self.gpus + resources.gpus,
        )

    def minus(self, resources: Resources, ports: frozenset[int] = NO_PORTS) -> Usage:
        """Return the usage with one replica less."""
        return Usage(
            self.replicas - 1,
            self.cpu - (resources.cpu or 0.0),
            self.memory_mb - (resources.memory_mb or 0),
            self.open_cpu - (resources.cpu is None),
            self.open_memory - (resources.memory_mb is None),
            self.ports - ports if ports else self.ports,
            self.gpus - resources.gpus,
        )

    def union(self, other: Usage) -> Usage:
        """Return the least usage that covers both usages in every resource."""
        pairs: Iterator[tuple[Any, Any]] = zip(self, other, strict=True)
        return Usage(
            *(left | right if isinstance(left, frozenset) else max(left, right) for left, right in pairs)
        )


class Capacity(NamedTuple):
    """The resources of a node for all workloads together; ``None`` is "not known"."""

    cpu: float | None
    memory_mb: float | None
    gpus: int = 0  # only those that workloads can use


class Demand(NamedTuple):
    """All properties of a workload that filters and scores need, with its constraints parsed."""

    kind: Kind
    singleton: bool  # two copies must never run
    permissions: frozenset[str]  # facts that the agent must report
    node_type: str | None
    constraints: tuple[Constraint, ...]
    resources: Resources
    per_core: int = 0  # the most replicas at a time for each core of a node; 0 for no limit
    platforms: tuple[str, ...] = ()  # platforms of its image, where they are known
    ports: frozenset[int] = NO_PORTS  # ports of the node that it uses exclusively
    packages: tuple[Interpreter, ...] = ()  # interpreters that its Python packages are for
    builds: tuple[Interpreter, ...] = ()  # interpreters that it brings, each with packages
    strict: bool = False  # needs a kernel that enforces the whole sandbox
    devices: tuple[str, ...] = ()  # names of the node's devices that it uses
    folders: tuple[Folder, ...] = ()  # folders of the node that it uses
    stays: bool = False  # its replicas run only where their volumes are
    files: int = 0  # size of its files, in bytes
    published: frozenset[int] = NO_PORTS  # ports that the coordinator publishes under the same number
    root: bool = False  # its containers have to begin as root
    rights: tuple[str, ...] = ()  # capabilities of the node that it needs for its network
    own_program: bool = False  # it brings a program, or packages with machine code
    lasting: bool = False  # it stays off machines that may be taken away
    spread_by: tuple[str, ...] = ()  # labels over whose values its replicas spread
    spreads_strictly: bool = False  # the workload names these labels
    restricted: bool = False  # it is a process of a restricted user
    metadata: bool = False  # it is a process that asks for the cloud's metadata service

    def most(self, facts: NodeFacts) -> int | None:
        """Return the most concurrent replicas on a node; ``None`` when only its room limits them."""
        share = self.per_core / 4 if facts.strain else self.per_core
        return max(1, int(share * (facts.capacity.cpu or 1))) if share else None


class NodeFacts(NamedTuple):
    """All properties of a node that filters and scores need, except its usage, name and labels.

    Attributes:
        state: The node's state.
        state_reason: The reason of a state other than ready.
        availability: Whether an administrator allows new replicas on the node.
        health: The health that the node reports.
        agent: What the agent has said of itself.
        version: The version of the agent.
        engine: Whether a container engine answers on the node.
        old_engine: Whether the node has one that is too old to be used.
        docker: Whether the node's token allows the container engine.
        forgotten: The node's name, if its token is missing after a restore.
        node_class: The node's class.
        capacity: The resources for workloads.
        limited: Names of the resources that the owner limits.
        overdue: Whether the node's certificate has expired, and it has not connected with another.
        ails: The reported trouble that keeps new replicas off the node; empty when there is none.
        battery: Whether the node may run on a battery.
        bounds: Whether the kernel enforces the memory and processor limits of processes.
        architecture: The architecture for which the node runs containers.
        python: The interpreter of the agent.
        python_closed: The reason why workloads cannot use that interpreter, if any.
        glibc: The machine's glibc as a platform of wheels, if it has one.
        gpu: Whether the node's token allows its graphics processors.
        idle_gpus: The reason why workloads can use none of the graphics processors, if so.
        gaps: The parts of the sandbox that the kernel does not fully enforce.
        device: Whether the node's token allows its devices.
        lent: The devices and folders that the owner lends.
        strain: The strain that reduces new work: heat, or too little power.
        metered: Whether the node's connection is metered.
        storage_gb: The disk space that the owner lends, if limited.
        here: Whether the node shares the coordinator's ports.
        root: Whether containers may begin as root there.
        rights: What containers may do there with the network.
        noexec: Whether the node's data directory is mounted noexec.
        falters: Whether work lately did not start by a fault of the node.
        interruptible: Whether the node may be taken away; ``None`` while its provider has yet to tell.
        noticed: Whether the node's provider has announced that it takes it away.
        unanswered: Whether the node's metadata service has failed to tell if it may be taken away.
    """

    state: NodeState
    state_reason: str
    availability: Availability
    health: Health
    agent: Agent
    version: str
    engine: bool
    docker: bool
    forgotten: str
    node_class: str
    capacity: Capacity
    limited: tuple[str, ...]
    overdue: bool = False
    ails: str = ""
    battery: bool = False
    bounds: bool = True
    architecture: str | None = None
    python: Interpreter | None = None
    python_closed: str = ""
    glibc: str = ""
    gpu: bool = False
    idle_gpus: str = ""
    gaps: tuple[str, ...] = ()
    device: bool = False
    lent: tuple[Lent, ...] = ()
    strain: str = ""
    metered: bool = False
    storage_gb: float | None = None
    here: bool = False
    root: bool = False
    rights: tuple[str, ...] = ()
    noexec: bool = False
    falters: bool = False
    old_engine: bool = False
    interruptible: bool | None = False
    noticed: bool = False
    unanswered: bool = False


def may_queue(spec: WorkloadSpec) -> bool:
    """Return whether tasks may wait on their nodes: they can be short, and keep nothing from others there."""
    is_tied = spec.volumes or spec.together or spec.devices or spec.on_partition is OnPartition.STOP
    is_batch = spec.mode is Mode.BATCH and spec.replicas > 1 and not spec.one_per_core
    return is_batch and not (
        spec.kind.needs_engine or is_tied or own_ports(spec) or spec.resources != _NO_NEEDS
    )


def tasks_at_once(facts: NodeFacts) -> int:
    """Return how many tasks of one batch a node runs at a time, unless it is strained."""
    return max(1, int(TASKS_A_CORE * (facts.capacity.cpu or 1)))


def demand_of(spec: WorkloadSpec) -> Demand:
    """Return the demand of a workload, whose specification was checked at submission."""
    constraints = tuple(
        parse_constraint(text, of_container=spec.kind.needs_engine) for text in spec.constraints
    )
    keeps_data = bool(spec.volumes) and spec.mode is not Mode.DAEMON and not spec.one_off
    return Demand(
        kind=spec.kind,
        singleton=spec.on_partition is OnPartition.STOP,
        permissions=find_permissions(spec),
        node_type=spec.node_type,
        constraints=constraints,
        resources=spec.resources,
        per_core=1 if spec.one_per_core else TASKS_A_CORE if spec.mode is Mode.BATCH else 0,
        platforms=() if spec.pushed is None else spec.pushed.platforms,
        ports=own_ports(spec),
        packages=tuple(package.interpreter for package in spec.packages if not package.build),
        builds=tuple(package.interpreter for package in spec.packages if package.build),
        strict=spec.isolation is Isolation.STRICT,
        devices=spec.devices,
        folders=tuple(folder for folder in spec.folders or () if not folder.source),
        stays=bool(spec.volumes),
        files=size_of(files_of(spec)),
        published=own_ports(spec) & {port_spec.publish for port_spec in spec.ports}
        if spec.ports
        else NO_PORTS,
        root=needs_root(spec),
        rights=network_rights(spec),
        own_program=_has_own_program(spec),
        lasting=keeps_data and not accepts_interruptible(constraints),
        spread_by=spec.spread_by or (() if spec.mode in {Mode.BATCH, Mode.DAEMON} else (ZONE,)),
        spreads_strictly=bool(spec.spread_by),
        restricted=bool(spec.restricted),
        metadata=bool(spec.cloud_metadata) and not spec.kind.needs_engine,
    )


def _has_own_program(spec: WorkloadSpec) -> bool:
    program = spec.command[0] if spec.command else ""
    wheels = (file.path for packages in spec.packages for file in packages.files)
    has_machine_code = any(not wheel.endswith("-any.whl") for wheel in wheels)
    return has_machine_code or (spec.kind is Kind.PROCESS and "/" in program and not program.startswith("/"))


def facts_of(  # noqa: PLR0913 - one parameter for each source
    node: NodeRecord,
    health: Health = Health.OK,
    agent: Agent = UNKNOWN_AGENT,
    *,
    overdue: bool = False,
    ailments: tuple[str, ...] = (),
    lent: tuple[Lent, ...] = (),
    here: bool = False,
) -> NodeFacts:
    """Return the facts of a node from its record and its last reports."""
    gpus = node.profile.gpus or ()
    return NodeFacts(
        state=node.state,
        state_reason="" if node.state is NodeState.READY else node.state_reason,
        availability=node.availability,
        health=health,
        agent=agent,
        version=node.version,
        engine=node.profile.container_engine is not None,
        old_engine=bool(node.profile.old_engine),
        docker="docker" in node.capabilities,
        forgotten=node.name if node.jti == RETURNED else "",
        node_class=node.profile.classification.node_class,
        capacity=capacity_of(node),
        limited=tuple(limit for limit in (CPU_LIMIT, MEMORY_LIMIT) if limit in node.limits),
        overdue=overdue,
        ails=idle_for(ailments),
        battery=node.profile.capabilities.battery_powered is True,
        bounds=UNENFORCED not in {node.profile.enforcement.memory, node.profile.enforcement.cpu},
        architecture=container_architecture(node.profile),
        python=node.profile.python,
        python_closed=node.profile.python_closed or "",
        glibc=node.profile.glibc or "",
        gpu="gpu" in node.capabilities,
        idle_gpus=gpus[0].lacks if gpus and all(gpu.lacks for gpu in gpus) else "",
        gaps=gaps(node.profile.enforcement),
        device="device" in node.capabilities,
        lent=lent,
        strain=strain_of(ailments),
        noexec=Ailment.NOEXEC in ailments,
        falters=Ailment.CANNOT_START in ailments or Ailment.ENGINE_DOWN in ailments,
        metered=Ailment.METERED in ailments,
        storage_gb=node.limits.get("storage_gb"),
        here=here,
        root="root" in node.capabilities or MAPS_ROOT in agent.facts,
        rights=tuple(right for right in ("host-network", "net-admin") if right in node.capabilities),
        interruptible=is_interruptible(node),
        noticed=bool(node.notice),
        unanswered=is_unanswered(node),
    )


def at_best(facts: NodeFacts) -> NodeFacts:
    """Return the facts of a node once it is ready and healthy, and its provider answers with no notice."""
    return facts._replace(
        state=NodeState.READY,
        health=Health.OK,
        overdue=False,
        interruptible=bool(facts.interruptible),
        noticed=False,
    )


def capacity_of(node: NodeRecord) -> Capacity:
    """Return the capacity for workloads: the owner's limits, else the hardware less a reserve."""
    hardware = node.profile.hardware
    memory_mb = None
    if hardware.memory_gb is not None:
        total_mb = hardware.memory_gb * 1000
        memory_mb = max(0.0, total_mb - max(RESERVED_MB, total_mb * RESERVED_SHARE))
        if "memory_mb" in node.limits:
            memory_mb = min(total_mb, node.limits["memory_mb"])
    else:
        memory_mb = node.limits.get("memory_mb")
    cpu = hardware.cpu_cores
    if "cpu_cores" in node.limits:
        cpu = node.limits["cpu_cores"] if cpu is None else min(cpu, node.limits["cpu_cores"])
    return Capacity(cpu, memory_mb, sum(not gpu.lacks for gpu in node.profile.gpus or ()))


def without_cordon(facts: NodeFacts) -> NodeFacts:
    """Return the facts of a node as if it were not cordoned; a node that is draining stays so."""
    is_cordoned = facts.availability is Availability.CORDONED
    return facts._replace(availability=Availability.ACTIVE) if is_cordoned else facts
