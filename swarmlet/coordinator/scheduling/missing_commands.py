"""Finds other nodes for the replicas of a service whose command does not exist on their node. Pure.

Nodes do not report their programs, so a replica tries a few of them. It gets one decision after each failure
(``Replicas.seeking``): where no node is left then, it stays failed.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from itertools import groupby, takewhile
from operator import attrgetter
from typing import Final

from swarmlet.coordinator.feasibility.facts import demand_of
from swarmlet.coordinator.feasibility.filters import NodeRefusal
from swarmlet.coordinator.scheduling.candidates import Candidates
from swarmlet.coordinator.scheduling.node_choice import SHOWN, Choice, choose_any
from swarmlet.coordinator.scheduling.node_pool import NodePool
from swarmlet.coordinator.sealing.copied_values import without_marks
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.replicas import lacks_command
from swarmlet.model.records import AssignmentRecord, WorkloadRecord

#: Most nodes that one replica tries, so that a mistyped command fails soon in any cluster.
MOST_NODES: Final = 5


def elsewhere(
    cluster: ClusterState, workload: WorkloadRecord, pool: NodePool
) -> Iterator[tuple[AssignmentRecord, Choice]]:
    """Yield each seeking replica that may try another node, with its choice; record that in ``pool``."""
    replicas = cluster.replicas(workload.workload_id)
    records = cluster.of_workload(workload.workload_id)
    tried = [
        record
        for _, of_replica in groupby(records, attrgetter("replica"))
        for record in takewhile(lacks_command, of_replica)
        if record.version == workload.version
    ]
    tries = Counter(record.replica for record in tried)
    refusal = NodeRefusal(
        "command", f"the command {without_marks(workload.spec.command[0])} was not found on the node"
    )
    lacking = dict.fromkeys((record.node_uid for record in tried), refusal)
    candidates = Candidates(demand_of(workload.spec), pool, replicas.homes, lacking)
    for number, record in replicas.latest.items():
        is_wanted = record.assignment_id in replicas.seeking and number in replicas.numbers
        if is_wanted and 0 < tries[number] < MOST_NODES:
            yield record, choose_any(candidates, "", table=SHOWN)
    candidates.settle()
