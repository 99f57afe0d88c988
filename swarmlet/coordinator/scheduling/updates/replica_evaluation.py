"""Evaluates the replicas of a workload for an update or a move. Pure."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, Final, NamedTuple, Protocol

from swarmlet.coordinator.state.replicas import is_in_place, is_live
from swarmlet.model.causes import UNHEALTHY, cause_of
from swarmlet.model.membership import ONLINE, PAST, NodeState
from swarmlet.model.records import AssignmentRecord, NodeRecord, WorkloadRecord
from swarmlet.model.rollout import EXCHANGING, Obstacle
from swarmlet.model.spec import Mode
from swarmlet.model.states import AssignmentState
from swarmlet.model.workload import WorkloadSpec

#: Key in ``Now.seen`` of the version and phase that its entries are for; no replica has this number.
_CONTEXT: Final = -1


class Successor(NamedTuple):
    """The prospects of the copy that would follow an old one.

    Attributes:
        node_uid: The node that takes it once the old copy is gone.
        obstacle: Why the old copy has to go on for now.
        reason: That obstacle in words, or why the version fails.
        fails: Whether the version can never run there: its image is missing, or for another processor.
        retires: Whether the version does not want a replica on the node of this daemon.
    """

    node_uid: str = ""
    obstacle: Obstacle | None = None
    reason: str = ""
    fails: bool = False
    retires: bool = False


class Room(Protocol):
    """The room on the nodes for the wanted version of one workload (``scheduling/successors.py``)."""

    def beside(self, count: int) -> tuple[int, str]:
        """Return how many of ``count`` new copies fit beside all others, and why none does."""
        ...

    def instead(self, record: AssignmentRecord) -> Successor:
        """Return where a new copy would run once this one is gone."""
        ...

    def reserve(self, record: AssignmentRecord, node_uid: str) -> None:
        """Keep room on a node for the copy that follows this one."""
        ...


class Sidecar(NamedTuple):
    """A sidecar of a replica, and since when it is healthy: infinity while it is not."""

    well_ms: float
    name: str


class Needs(NamedTuple):
    """The state of the daemons that a replica starts after, on its node.

    Attributes:
        ready_ms: Since when all are ready, with their wanted versions; ``None`` while one is not.
        trouble: Why one will not be ready soon.
    """

    ready_ms: int | None = 0
    trouble: str = ""


class EarlyJob(NamedTuple):
    """A job that has to succeed before an update replaces any replica.

    Attributes:
        name: Its name in its application.
        placed_ms: When it got its node, if the workload depends on it: the deadline counts from then.
    """

    name: str
    placed_ms: int | None = None


class Now(NamedTuple):
    """The observed state of one workload and its nodes.

    Attributes:
        latest: The newest assignment of each number.
        nodes: By uid.
        spec_of: Returns the specification that an assignment runs.
        now_ms: Unix milliseconds.
        room: The room for new copies.
        homeless: The replicas that find no node, each with the reason.
        crowded: Whether any replica waits, for a node or for the end of a suspension.
        seen: Cache of the evaluated replicas, valid for those that did not change since.
        closing: Whether to finish replicas under way and start no other exchange.
        has_data: Whether a replica may migrate data when it starts, its own or that of its application.
        served_ms: Since when the workloads that this one depends on are healthy; ``None`` while one is not.
        sidecars: For each replica that has sidecars, the one that an update waits for longest.
        stranded: The replicas that stay on a node with a notice of interruption, because no other node fits.
        listening: Whether the assignments that should listen do so, by id; ``None`` until one was tried.
        silent_ms: Returns the milliseconds since a node's last heartbeat.
        needs_on: Returns the state of the daemons that the workload starts after, by the uid of a node.
        early_job: The job that holds up the update.
    """

    latest: Mapping[int, AssignmentRecord]
    nodes: Mapping[str, NodeRecord]
    spec_of: Callable[[AssignmentRecord], WorkloadSpec]
    now_ms: int
    room: Room
    homeless: Mapping[int, str] = {}
    crowded: bool = False
    seen: dict[int, Any] | None = None
    closing: bool = False
    has_data: bool = False
    served_ms: int | None = 0
    sidecars: Mapping[int, Sidecar] = {}
    stranded: frozenset[int] = frozenset()
    listening: Mapping[str, bool | None] = {}
    silent_ms: Callable[[str], float] = lambda _node_uid: 0
    needs_on: Callable[[str], Needs] | None = None
    early_job: EarlyJob | None = None


class Copy(NamedTuple):
    """One replica, evaluated for the exchange."""

    number: int
    record: AssignmentRecord | None
    node: NodeRecord | None = None
    stale: bool = False  # to be exchanged
    moves: bool = False  # stale because it was asked to leave its node, or for no other reason than a drain
    drained: bool = False  # stale because its node is drained
    busy: bool = False  # a cron job runs, and may finish
    well: bool = False
    since_ms: int = 0  # start of ``well``
    sidecar: str = ""  # the sidecar that alone keeps a new copy from being well
    is_silent: bool = False  # a new copy that would be well if it listened
    needs: Needs = Needs()

    @property
    def away(self) -> bool:
        """Whether its node is neither ready nor suspect."""
        return self.node is not None and self.node.state not in ONLINE

    @property
    def ready(self) -> bool:
        """Whether its node is connected."""
        return self.node is not None and self.node.state is NodeState.READY

    @property
    def name(self) -> str:
        """The replica and its node, as reasons begin."""
        return f"replica {self.number}" + ("" if self.node is None else f" on {self.node.name}")


def copies_of(workload: WorkloadRecord, observed: Now) -> list[Copy]:
    """Return all replicas, evaluated; only those that changed since the last step are evaluated again."""
    rollout, seen = workload.rollout, {} if observed.seen is None else observed.seen
    context = workload.version, rollout.phase in EXCHANGING, rollout.leaving, rollout.kept, observed.stranded
    if seen.get(_CONTEXT) != context:
        seen.clear()
        seen[_CONTEXT] = context
    copies = []
    for number in workload.numbers:
        record = observed.latest.get(number)
        node = None if record is None else observed.nodes.get(record.node_uid)
        cached = seen.get(number)
        if cached is None or cached.record is not record or cached.node is not node:
            cached = seen[number] = _evaluated(workload, Copy(number, record, node), observed)
        if observed.needs_on is not None and node is not None:
            cached = cached._replace(needs=observed.needs_on(node.node_uid))
        copies.append(cached)
    return copies


def _evaluated(workload: WorkloadRecord, copy: Copy, observed: Now) -> Copy:
    record, rollout = copy.record, workload.rollout
    if record is not None and record.state is AssignmentState.SUCCEEDED:  # it did what it was to do
        return copy._replace(well=record.version == workload.version)
    if record is None or not is_live(record) or record.stop:
        return copy
    spec = observed.spec_of(record)
    is_cron = spec.mode is Mode.CRON
    since_ms = record.healthy_ms or (record.state_since_ms if spec.health is None else None)
    if is_cron:
        since_ms = record.created_ms  # its runs come and go
    drained = (
        is_drained(copy.node) and copy.number not in rollout.kept and copy.number not in observed.stranded
    )
    outdated = record.version != workload.version and rollout.phase in EXCHANGING
    moves = copy.number in rollout.leaving or (drained and not outdated)
    is_checked = rollout.image_check and rollout.phase in EXCHANGING and record.version == rollout.newest
    return copy._replace(
        stale=outdated or moves,
        moves=moves,
        drained=drained,
        busy=is_cron and record.state is AssignmentState.RUNNING,
        well=is_in_place(record, spec, copy.node) and not (is_checked and cause_of(record).kind in UNHEALTHY),
        since_ms=observed.now_ms if since_ms is None else since_ms,
    )


def is_drained(node: NodeRecord | None) -> bool:
    """Return whether a member is being emptied."""
    return node is not None and node.state not in PAST and node.is_draining
