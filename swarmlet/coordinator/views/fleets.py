"""Shows fleets and their devices, from the standings that the loop of fleets keeps. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from swarmlet.coordinator.apps.fleet_rules import Mark, is_promoted, matches
from swarmlet.coordinator.apps.records import App, Fleet
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.devices import DeviceView
from swarmlet.coordinator.state.instances import list_members
from swarmlet.coordinator.state.names import is_over
from swarmlet.coordinator.state.replicas import is_live
from swarmlet.coordinator.state.standings import Standing, Tally
from swarmlet.coordinator.state.workload_status import WorkloadStatus
from swarmlet.model.deployment_view import DeploymentView
from swarmlet.model.fleets import DeviceRow, DeviceState, FleetView, RolloutState
from swarmlet.model.membership import NodeState
from swarmlet.model.records import NO_INSTANCE, WorkloadRecord
from swarmlet.model.rollout import Dropped
from swarmlet.model.states import WorkloadState
from swarmlet.model.workload import ends_by_itself


def find_tally(cluster: ClusterState, app_id: str) -> Tally:
    """Return the standings of a fleet's devices; a section has those of its own nodes."""
    whole = cluster.whole.standings.tallies.get(app_id) or Tally()
    if cluster is cluster.whole:
        return whole
    return Tally((uid, whole.standings[uid]) for uid in cluster.nodes if uid in whole.standings)


def with_devices(cluster: ClusterState, view: DeploymentView) -> DeploymentView:
    """Return the changes of an app, with the number of its devices if they are those of a whole fleet."""
    fleet = cluster.apps.find_fleet(view.app)
    if fleet is None or isinstance(cluster, DeviceView):
        return view
    devices = sum(matches(fleet.settings.where, one) for one in cluster.nodes.values())
    return replace(view, items=tuple(replace(one, fleet=view.app) for one in view.items), devices=devices)


class Wanted(NamedTuple):
    """The devices that a view of a fleet lists: those in some states that meet some conditions."""

    states: Collection[DeviceState]
    limit: int
    where: Sequence[str] = ()


def show_fleet(cluster: ClusterState, app: App, fleet: Fleet, wanted: Wanted) -> FleetView:
    """Return a fleet with some of its devices, those in trouble first."""
    (states, limit, where), tally, rollout = wanted, find_tally(cluster, app.app_id), fleet.rollout
    if where:
        known = ((uid, one) for uid, one in tally.standings.items() if uid in cluster.nodes)
        tally = Tally((uid, one) for uid, one in known if matches(where, cluster.nodes[uid]))
    failed = tally.marks[Mark.FAILED] + tally.marks[Mark.FAILED_LATE]
    policy, rows = fleet.settings.update, list[DeviceRow]()
    for state in (one for one in DeviceState if one in states and len(rows) < limit):
        uids = sorted(tally.by_state[state], key=cluster.called)[: limit - len(rows)]
        rows += (show_device(cluster, app, uid, tally.standings[uid]) for uid in uids)
    return FleetView(
        app=app.name,
        settings=fleet.settings,
        revision=rollout.target.revision,
        current=fleet.current.revision,
        state=_find_state(cluster, app, fleet),
        canary=rollout.canary,
        failure=rollout.failure or rollout.why_reverted,
        reverted=rollout.reverted,
        is_busy=cluster.whole.standings.is_busy(app.app_id),
        total=len(tally.standings),
        updated=tally.updated[rollout.target.revision],
        failed=len(tally.by_state[DeviceState.FAILED]) or failed,
        is_tolerated=bool(policy.max_failures) and policy.allows(failed, failed + tally.marks[Mark.PASSED]),
        states={state: len(tally.by_state[state]) for state in DeviceState if tally.by_state[state]},
        revisions=dict(sorted((+tally.revisions).items(), reverse=True)),
        devices=tuple(rows),
        omitted=sum(len(tally.by_state[state]) for state in states) - len(rows),
    )


def _find_state(cluster: ClusterState, app: App, fleet: Fleet) -> RolloutState:
    rollout, whole = fleet.rollout, cluster.whole
    if all(is_over(whole, row) for row in list_members(whole, whole.apps.find_instance(app.name))):
        return RolloutState.STOPPED
    states = {
        RolloutState.FAILED: rollout.failure,
        RolloutState.PAUSED: rollout.is_paused,
        RolloutState.TESTING: rollout.canary,
        RolloutState.DONE: rollout.ended_ms and is_promoted(fleet),
    }
    return next((state for state, holds in states.items() if holds), RolloutState.ROLLING)


def show_device(cluster: ClusterState, app: App, node_uid: str, standing: Standing) -> DeviceRow:
    """Return one device of a fleet."""
    instance = cluster.apps.instances.get(cluster.apps.list_devices(app.app_id).get(node_uid) or NO_INSTANCE)
    pin, node = instance and instance.device and instance.device.pin, cluster.nodes.get(node_uid)
    return DeviceRow(
        node=node.name if node else "",
        node_uid=node_uid,
        revision=standing.revision,
        state=standing.state,
        detail=standing.detail,
        pin=pin.revision if pin else 0,
        offline_ms=node.state_since_ms if node and standing.state is DeviceState.OFFLINE else 0,
    )


def describe_pattern(cluster: ClusterState, row: WorkloadRecord) -> WorkloadStatus:
    """Return the status of one service on all devices of its fleet, each of which counts as a replica."""
    instance = cluster.apps.instances.get(row.instance)
    tally = find_tally(cluster, instance.app_id) if instance else Tally()
    serving, devices = tally.serving[row.spec.own_name], len(tally.standings)
    is_latest = instance is not None and instance.workloads.get(row.spec.own_name) == row.workload_id
    if row.stopping:
        is_ending = (
            is_latest and row.rollout.dropped in {None, Dropped.REMOVED} and _runs_anywhere(cluster, row)
        )
        state = WorkloadState.STOPPING if is_ending else WorkloadState.STOPPED
        return WorkloadStatus(state, row.created_ms, "", 0, None, devices=devices)
    since_ms, reason = row.rollout.since_ms or row.created_ms, ", ".join(_list_troubles(tally))
    if serving and ends_by_itself(row.spec):
        return WorkloadStatus(WorkloadState.SUCCEEDED, since_ms, "", 0, 0, serving, devices=devices)
    idle = WorkloadState.STARTING if tally.is_busy else WorkloadState.PENDING
    state = WorkloadState.RUNNING if serving else idle
    reason = reason if devices else "no node matches its fleet"
    return WorkloadStatus(
        state, since_ms, reason * (serving < devices or not devices), serving, None, devices=devices
    )


def _runs_anywhere(cluster: ClusterState, row: WorkloadRecord) -> bool:
    """Return whether a service of a fleet has a replica on a device that is connected."""
    devices = cluster.apps.list_devices(cluster.apps.instances[row.instance].app_id).values()
    ids = (cluster.apps.instances[key].workloads.get(row.spec.own_name, "") for key in devices)
    live = (one for key in ids for one in cluster.latest(key).values() if is_live(one))
    return any(cluster.nodes[one.node_uid].state is NodeState.READY for one in live)


def _list_troubles(tally: Tally) -> Iterator[str]:
    states = (
        DeviceState.FAILED,
        DeviceState.BLOCKED,
        DeviceState.UNHEALTHY,
        DeviceState.OFFLINE,
        DeviceState.STOPPED,
    )
    for state in states:
        if count := len(tally.by_state[state]):
            yield f"{count} device{'s' * (count > 1)} {state}"
