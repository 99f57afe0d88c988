"""Lets the new workload of a stopped service go on with its versions, and go back if a changed one fails."""

from __future__ import annotations

import contextlib
from collections.abc import Mapping, Sequence

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.apps.definitions import is_everywhere, is_same_definition
from swarmlet.coordinator.apps.records import Purpose
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.deployments.differences import Difference, find_current
from swarmlet.coordinator.control.deployments.plans import Occasion, Resumed
from swarmlet.coordinator.control.workloads.kept_versions import find_runnable, list_kept
from swarmlet.coordinator.sealing.environment import close, opened
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.safe_target import is_unfinished
from swarmlet.coordinator.store.work_commands import History
from swarmlet.errors import SwarmletError
from swarmlet.model.deployment_view import Change
from swarmlet.model.records import VersionRecord, WorkloadRecord
from swarmlet.model.workload import WorkloadSpec, ends_by_itself, with_schedule_of


async def list_resumed(
    context: Context, diffs: Sequence[Difference], ids: Mapping[str, str], occasion: Occasion
) -> dict[str, Resumed]:
    """Return how each created workload goes on from the stopped one of its service, by their names."""
    created = (diff.spec for diff in diffs if diff.change is Change.CREATE and not ends_by_itself(diff.spec))
    resumed = {}
    for spec in () if occasion.aim.purpose is Purpose.RESTORE else created:
        stopped = _find_stopped(context.services.cluster, spec, is_start=occasion.stored is not None)
        if stopped and (found := await _resume(context, stopped, ids[spec.name], spec)):
            resumed[spec.name] = found
    return resumed


def _find_stopped(cluster: ClusterState, spec: WorkloadSpec, *, is_start: bool) -> WorkloadRecord | None:
    """Return the workload that a new one goes on from. Only a start resumes pods and those without an app."""
    row = find_current(cluster, spec)
    if row is None or row.rollout.dropped or (row.spec.app, row.spec.own_name) != (spec.app, spec.own_name):
        return None
    instance = cluster.apps.instances.get(row.instance)
    is_job = ends_by_itself(row.spec) or (instance is not None and spec.own_name in instance.done)
    is_resumed = is_start or (row.stopping and bool(spec.app) and not spec.pod)
    return row if is_resumed and not is_job and is_everywhere(row.spec) is is_everywhere(spec) else None


async def _resume(
    context: Context, stopped: WorkloadRecord, workload_id: str, spec: WorkloadSpec
) -> Resumed | None:
    """Return how a workload goes on; ``None`` if it has changed, and the version that worked cannot run."""
    keys, cluster, rollout = context.services.keys, context.services.cluster, stopped.rollout
    envs = {
        record.version: record.env and close(keys, workload_id, opened(keys, record.workload_id, record.env))
        for record, *_ in await list_kept(context, stopped)
    }
    is_back = is_unfinished(stopped) and rollout.good in envs
    number = rollout.good if is_back and rollout.good else stopped.version
    history = History(stopped.workload_id, tuple(envs.items()), version=number if is_back else UNSET)
    worked = cluster.whole_spec(stopped.workload_id, number)
    if is_same_definition(worked, spec) or not spec.app:
        if earlier := None if is_back else rollout.previous:
            with contextlib.suppress(SwarmletError):  # rollback --to  says why it cannot run any more
                record = await find_runnable(context, stopped, earlier)
                history = replace(
                    history, previous=VersionRecord(workload_id, earlier, record.spec, envs[earlier])
                )
        return Resumed(history)
    try:
        secrets = (await find_runnable(context, stopped, number)).spec.secrets
    except SwarmletError:
        return None
    return Resumed(history, replace(with_schedule_of(worked, spec), secrets=secrets, replicas=spec.replicas))
