"""Ends the rollout of a fleet: with success, with a halt, or with the way back for all devices. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from msgspec.structs import replace

from swarmlet.coordinator.apps import fleet_rules
from swarmlet.coordinator.apps.definitions import exact_image, is_job
from swarmlet.coordinator.apps.fleet_rules import Mark, Verdict
from swarmlet.coordinator.apps.records import Aim, App, Failure, Fleet, Instance, Purpose, Target
from swarmlet.coordinator.apps.targets import compare
from swarmlet.coordinator.scheduling.switches import may_cut_line
from swarmlet.coordinator.scheduling.updates.way_back import WayBack
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.rendering import find_definition, render
from swarmlet.coordinator.state.safe_target import writes_data
from swarmlet.coordinator.store.command import ACTOR
from swarmlet.coordinator.store.fleet_commands import SteerFleet
from swarmlet.coordinator.store.work_commands import Deploy


def conclude(cluster: ClusterState, app: App, fleet: Fleet, now_ms: int) -> Deploy | SteerFleet | None:
    """Return the command that ends a fleet's rollout, if its devices have decided that."""
    verdict = fleet_rules.judge_rollout(fleet, cluster.standings.tallies[app.app_id].marks, now_ms)
    if verdict is Verdict.GO_ON:
        return None
    if verdict is Verdict.REVERT:
        pattern = cluster.apps.instances[cluster.apps.find_instance(app.name)]
        return _revert(cluster, app, fleet, pattern, now_ms)
    if verdict is Verdict.SUCCEED:
        return _promote(cluster, app, fleet, now_ms)
    halted = replace(fleet, rollout=replace(fleet.rollout, failure=_describe_failures(cluster, app, fleet)))
    return SteerFleet(at_ms=now_ms, actor=ACTOR, app=app.name, base=fleet.rollout, fleet=halted)


def conclude_overtaken(cluster: ClusterState, name: str, now_ms: int) -> SteerFleet | None:
    """Return the command that ends the rollout which a new deployment overtakes, if it has worked so far.

    The new one then goes back to that revision, and not to the one before it.
    """
    app = cluster.apps.find(name)
    if app is None or app.fleet is None or fleet_rules.is_promoted(app.fleet):
        return None
    rollout, tally = app.fleet.rollout, cluster.standings.tallies[app.app_id]
    is_released = not (rollout.canary or rollout.is_paused or rollout.failure)
    has_worked = tally.updated[rollout.target.revision] > tally.marks[Mark.FAILED]
    return _promote(cluster, app, app.fleet, now_ms) if is_released and has_worked else None


def _promote(cluster: ClusterState, app: App, fleet: Fleet, now_ms: int) -> SteerFleet:
    pattern = cluster.apps.instances[cluster.apps.find_instance(app.name)]

    def list_commands(target: Target) -> dict[str, object]:
        definitions = (find_definition(cluster, pattern, *one) for one in target.services.items())
        specs = {one.key.service: one.record.spec for one in definitions if one and is_job(one)}
        return {job: (one.command, one.container and one.container.entrypoint) for job, one in specs.items()}

    # A new image of a job brings all of its migrations. Another command is another job.
    old, new = list_commands(fleet.current), list_commands(fleet.rollout.target)
    gone = old.keys() - fleet.rollout.target.services.keys()
    left = sorted(job for job in old if job in gone or new.get(job, old[job]) != old[job])
    ended = fleet_rules.promote(fleet, left, now_ms)
    return SteerFleet(at_ms=now_ms, actor=ACTOR, app=app.name, base=fleet.rollout, fleet=ended)


def _list_failures(cluster: ClusterState, app: App, fleet: Fleet) -> Iterator[Failure | None]:
    """Yield the failure of each device that counts against a rollout; a silent one has none."""
    for node_uid, standing in cluster.standings.tallies[app.app_id].standings.items():
        if not standing.marks.isdisjoint({Mark.FAILED, Mark.FAILED_LATE}):
            device = cluster.apps.instances[cluster.apps.list_devices(app.app_id)[node_uid]].device
            recent = (
                one for one in (device.failures if device else ()) if one.rollout == fleet.rollout.number
            )
            yield next(recent, None)


def _describe_failures(cluster: ClusterState, app: App, fleet: Fleet) -> str:
    failures = _list_failures(cluster, app, fleet)
    reasons = Counter(
        one.reason if one else "the device has been silent since its update" for one in failures
    )
    judged = reasons.total() + cluster.standings.tallies[app.app_id].marks[Mark.PASSED]
    reason, _ = reasons.most_common(1)[0]
    return f"it failed on {reasons.total()} of {judged} device{'s' * (judged > 1)}: {reason}"


def _revert(cluster: ClusterState, app: App, fleet: Fleet, pattern: Instance, now_ms: int) -> Deploy:
    """Return the command that takes a fleet back; a new image that may have changed its data stays."""
    good = fleet.rollout.before
    culprits = {one.culprit if one else "" for one in _list_failures(cluster, app, fleet)}
    changed = Target(0, {name: one for name, one in compare(pattern.target, good).items() if one})
    earlier, new = render(cluster, pattern, changed), render(cluster, pattern, pattern.target)
    blamed = {
        exact_image(spec)
        for name, spec in new.items()
        if name in culprits or ("" in culprits and may_cut_line(spec))
    }
    keeps = (
        name
        for name in earlier.keys() & new.keys()
        if exact_image(new[name]) not in {exact_image(earlier[name]), *blamed}
        and writes_data(cluster, new[name])
    )
    trial = next((one for one in pattern.trials[::-1] if one.revision == pattern.target.revision), None)
    failure = _describe_failures(cluster, app, fleet)
    way = WayBack(cluster, pattern, Aim(Purpose.GIVE_UP, target=good, trial=trial, failure=failure), now_ms)
    way.bring(earlier, {})
    return replace(way.make_command(ACTOR), reverted=fleet_rules.revert_rollout(fleet, keeps, failure))
