"""Keeps a restored workload from being rolled back to a version that is pinned to another node.

Such a version could not run: its node is lost, or has only an old copy of the data.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Iterable
from functools import partial

from msgspec.structs import replace

from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.workloads.scaling import apply_decision
from swarmlet.coordinator.scheduling.updates.update_window import begin
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.model.deployment_view import Change, ChangeView
from swarmlet.model.pins import pin_of
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.rollout import Rollout


async def make_final(context: Context, changes: Iterable[ChangeView]) -> None:
    """Let the updates that change a pin begin at once, with no version to roll back to."""
    cluster = context.services.cluster
    for change in changes:
        row = cluster.workloads.get(change.workload_id or "")
        if row is not None and change.change is Change.UPDATE and _leaves_a_pin(cluster, row):
            own = dataclasses.replace(context, key=f"{context.key} pin of {row.workload_id}")
            await apply_decision(own, partial(_final, cluster, context.now_ms()), row, own.intent())


def _leaves_a_pin(cluster: ClusterState, row: WorkloadRecord) -> bool:
    rollout = row.rollout
    newest = cluster.version(row.workload_id, rollout.newest).spec
    earlier = cluster.version(row.workload_id, rollout.good or rollout.previous).spec
    return any(pin_of(spec) not in {None, pin_of(newest)} for spec in (row.spec, earlier))


def _final(cluster: ClusterState, now_ms: int, row: WorkloadRecord) -> tuple[Rollout, int]:
    rollout, version = row.rollout, row.version
    if waiting := cluster.next_version(row.workload_id):
        step = begin(row, waiting, now_ms, at_once=True)
        rollout, version = step.rollout or rollout, step.version
    return replace(rollout, good=None, previous=None, deployed_ms=0, probation=None), version
