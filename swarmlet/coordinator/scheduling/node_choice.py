"""Chooses the node of one replica, and records why the other nodes refuse it. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Final, NamedTuple

from swarmlet.coordinator.feasibility.facts import demand_of
from swarmlet.coordinator.feasibility.filters import NodeRefusal
from swarmlet.coordinator.scheduling.candidates import Candidates, Pick
from swarmlet.coordinator.scheduling.colocation import AppPlacement
from swarmlet.coordinator.scheduling.node_pool import NodePool
from swarmlet.coordinator.scheduling.scoring import shown
from swarmlet.coordinator.scheduling.volume_affinity import may_return, why_not
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.replicas import Replicas, is_finishing, is_live
from swarmlet.model.membership import ONLINE, Availability
from swarmlet.model.records import AssignmentRecord, NodeRecord, WorkloadRecord
from swarmlet.model.rollout import Phase
from swarmlet.model.spec import Mode
from swarmlet.model.views import PlacementView, RefusalView, ScoreView

#: Most rows in each explanation.
SHOWN: Final = 16


class Choice(NamedTuple):
    """The node chosen for one replica, or the reason why there is none.

    Attributes:
        pick: The node.
        refused: Nodes that refuse the replica, by name.
        reason: Why no node was chosen.
    """

    pick: Pick | None
    refused: Sequence[tuple[str, NodeRefusal]]
    reason: str = ""


def staying(workload: WorkloadRecord, replicas: Replicas) -> Counter[str]:
    """Return how many replicas stay on each node; one that is being replaced does not count."""
    if not workload.changing or workload.rollout.phase is Phase.SETTLED:
        return replicas.homes
    records = (replicas.latest.get(number) for number in workload.numbers)
    return Counter(
        record.node_uid
        for record in records
        if record is not None and is_live(record) and not record.stop and record.version == workload.version
    )


def without_other_node(cluster: ClusterState, pool: NodePool, workload: WorkloadRecord) -> dict[int, str]:
    """Return the replicas that stay on a node with a notice because no other node fits, each with the reason.

    A notice may come an hour ahead, or be withdrawn. Tasks, applications and work with volumes never stay.
    """
    spec, replicas = workload.spec, cluster.replicas(workload.workload_id)
    if spec.volumes or spec.together or spec.mode in {Mode.BATCH, Mode.CRON}:
        return {}
    records = (replicas.latest.get(number) for number in sorted(replicas.unsettled))
    noticed = [record for record in records if record and _may_stay(cluster, workload, record)]
    if not noticed:
        return {}
    running = cluster.version(workload.workload_id, noticed[0].version).spec
    candidates = Candidates(demand_of(running), pool, staying(workload, replicas))
    # New copies that have a node count too, and replicas without a node get the free room first.
    placed = sum(_is_placed(replicas.latest.get(number)) for number in workload.numbers)
    needed = len(noticed) + workload.wanted - placed
    lacking = sum(candidates.place_best(table=0) is None for _ in range(needed))
    return {
        record.replica: (
            f"the replica stays on {cluster.nodes[record.node_uid].name} until another node can run it:"
            f" {candidates.refused.summary()}"
        )
        for record in noticed[:lacking]
    }


def _is_placed(record: AssignmentRecord | None) -> bool:
    return record is not None and is_live(record) and not record.stop


def _may_stay(cluster: ClusterState, workload: WorkloadRecord, record: AssignmentRecord) -> bool:
    """Return whether a replica of a service has to leave its node only for a notice of interruption."""
    node = cluster.nodes.get(record.node_uid)
    return (
        node is not None
        and bool(node.notice)
        and node.state in ONLINE
        and node.availability is not Availability.DRAINING
        and record.replica in workload.numbers
        and record.replica not in workload.rollout.kept
        and _is_placed(record)
        and not is_finishing(record, workload.spec)
    )


def choose_any(candidates: Candidates, pinned_uid: str, *, table: int) -> Choice:
    """Choose the pinned node if it accepts the replica, or else the best one."""
    # The refusals are read first: this replica may fill its node.
    refused = candidates.refused.first(SHOWN)
    pick = candidates.place_on(pinned_uid) or candidates.place_best(table=table)
    return Choice(pick, refused, "" if pick else candidates.refused.summary())


def choose_home(candidates: Candidates, workload: WorkloadRecord, home: NodeRecord) -> Choice:
    """Choose the node that has the replica's volumes, if that node accepts the replica.

    A replica that was stopped for a move may go back to a cordoned node.
    """
    refused = candidates.refused.first(SHOWN)
    was_moved = may_return(workload, home)
    refusal = candidates.refusal(home.node_uid, past_cordon=was_moved)
    if pick := candidates.place_on(home.node_uid, past_cordon=was_moved):
        return Choice(pick, refused)
    reason = why_not(workload, home, refusal)
    return Choice(None, [(home.name, reason)], reason.reason)


def choose_seat(candidates: Candidates, seat: AppPlacement, *, table: int) -> Choice:
    """Choose the node of the replica's application, if that node accepts the replica."""
    if seat.node is None:
        return Choice(None, [], seat.reason)
    refused, refusal = candidates.refused.first(SHOWN), candidates.refusal(seat.node.node_uid)
    rows = candidates.best_rows(table)
    if pick := candidates.place_on(seat.node.node_uid):
        return Choice(pick._replace(table=rows), refused)
    reason = seat.why_not(refusal and refusal.about(seat.node.name))
    return Choice(None, [(seat.node.name, reason)], reason.reason)


def view_of(replica: int, now_ms: int, choice: Choice) -> PlacementView:
    """Return a choice as users see it."""
    # A placement is shown for as long as its replica lives, when these nodes may be back.
    past = {} if choice.pick is None else {"state": "the node was not ready at that time"}
    refusals = tuple(
        RefusalView(node, one.filter, past.get(one.filter, one.reason)) for node, one in choice.refused
    )
    if choice.pick is None:
        return PlacementView(replica, now_ms, None, (), refusals)
    scored = [(score_row.name, shown(score_row.parts)) for score_row in choice.pick.table]
    scores = tuple(ScoreView(name, score.total, score.parts) for name, score in scored)
    return PlacementView(replica, now_ms, choice.pick.name, scores, refusals)
