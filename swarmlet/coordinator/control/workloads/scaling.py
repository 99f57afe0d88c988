"""Changes the number of replicas of a workload, its update, and the nodes of its replicas."""

from __future__ import annotations

from collections.abc import Callable

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.apps.records import Aim
from swarmlet.coordinator.control import lookup, volumes
from swarmlet.coordinator.control.access.name_checks import refuse_in_place
from swarmlet.coordinator.control.access.privileged_apps import refuse_privileged
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.deployments.deploy import TRIES
from swarmlet.coordinator.control.deployments.domain_claims import (
    refuse_dashboards,
    refuse_regained,
    refuse_taken,
)
from swarmlet.coordinator.control.deployments.host_changes import refuse_going_back
from swarmlet.coordinator.control.deployments.store_command import steer_of, with_unproven
from swarmlet.coordinator.control.secrets import with_secrets
from swarmlet.coordinator.control.workloads.status import show_workload
from swarmlet.coordinator.control.workloads.submissions import run_again
from swarmlet.coordinator.feasibility.facts import demand_of, facts_of
from swarmlet.coordinator.feasibility.filters import refuse, unmet
from swarmlet.coordinator.scheduling.rebalance import crowded_out, moving
from swarmlet.coordinator.scheduling.sidecars import main_of
from swarmlet.coordinator.scheduling.updates.rollout import go_back
from swarmlet.coordinator.scheduling.updates.update_window import begin, give_up
from swarmlet.coordinator.scheduling.volume_affinity import home_of, stays
from swarmlet.coordinator.state.dependencies import Dependencies
from swarmlet.coordinator.state.names import shown_name
from swarmlet.coordinator.state.replicas import ELSEWHERE, is_live
from swarmlet.coordinator.store.results import LostRaceError
from swarmlet.coordinator.store.work_commands import Asked, Deploy, PlanAssignments, SteerWorkload
from swarmlet.errors import Code, error, invalid_request
from swarmlet.model.membership import ONLINE
from swarmlet.model.records import VersionRecord, WorkloadRecord
from swarmlet.model.requests import (
    MigrateRequest,
    ScaleRequest,
    SteerRequest,
    UpdateAction,
)
from swarmlet.model.rollout import Phase, Rollout, sized
from swarmlet.model.spec import Mode, Overlap
from swarmlet.model.states import AssignmentState
from swarmlet.model.views import WorkloadView
from swarmlet.model.workload import ClosedEnv, WorkloadSpec, ends_by_itself


async def apply_decision(
    context: Context,
    decide: Callable[[WorkloadRecord], tuple[Rollout, int]],
    row: WorkloadRecord,
    intent: str,
) -> WorkloadView:
    """Apply a decision about a workload's replicas; repeat it if the scheduler changed them meanwhile."""
    cluster = context.services.cluster
    for tries_left in reversed(range(TRIES)):
        row = cluster.workloads.get(row.workload_id, row)
        rollout, version = decide(row)
        command = SteerWorkload(
            at_ms=context.services.clock.wall_ms(),
            actor=context.actor,
            key=context.key,
            intent=intent,
            steer=steer_of(row, rollout, version),
        )
        try:
            await context.writer.apply(command)
        except LostRaceError:
            if not tries_left:
                raise
            continue
        break
    return show_workload(context, cluster.workloads[row.workload_id])


def changeable(context: Context, ref: str, action: str) -> WorkloadRecord:
    """Return the requested workload, if its replicas can be exchanged."""
    row = lookup.workload(context, ref)
    if row.stopping:
        raise error(Code.WORKLOAD_NOT_FOUND, name=f"{row.spec.full_name} any more: it was stopped")
    if ends_by_itself(row.spec):
        name = row.spec.full_name
        hint = f"to run the task again after it has finished, use  stratoswarm trigger {name}"
        raise invalid_request(f"{name} is a task, and cannot be {action}", hint)
    return row


def _check_domains(context: Context, row: WorkloadRecord, spec: WorkloadSpec, replicas: int = 1) -> None:
    """Refuse to run a stored version of a workload if the sender cannot give it its domains now."""
    sites = context.services.network.directory.sites
    refuse_regained(context.services.cluster, sites, row, spec)
    refuse_taken(sites, spec, replicas)
    refuse_dashboards(context.services.cluster, spec)


async def scale(context: Context, ref: str, replicas: int) -> WorkloadView:
    """Set the number of replicas; those that stay are not touched."""
    row = changeable(context, ref, "scaled")
    refuse_privileged(context, [row.spec])
    if row.spec.mode in {Mode.DAEMON, Mode.SINGLETON, Mode.CRON}:
        limit = (
            "one replica on every node that fits" if row.spec.mode is Mode.DAEMON else "at most one replica"
        )
        raise invalid_request(
            f"{row.spec.full_name} has {limit}", f"to stop it, run:  stratoswarm stop {row.spec.full_name}"
        )
    if main := main_of(context.services.cluster, row):
        name = main.spec.full_name
        detail = f"{row.spec.full_name} is a sidecar, so it always has one replica per replica of {name}"
        raise invalid_request(detail, f"stratoswarm scale {name}={replicas}")
    if replicas:
        _check_domains(context, row, row.spec, replicas)
    intent = context.intent(ScaleRequest(replicas=replicas))
    return await apply_decision(
        context, lambda row: (sized(row.rollout, row.numbers, replicas), row.version), row, intent
    )


async def restart(context: Context, ref: str, replicas: int | None = None) -> WorkloadView:
    """Exchange every replica for a new one of the same kind; ``replicas`` sets their number too."""
    row = changeable(context, ref, "restarted")
    asked = await _renew_version(context, row, row.wanted if replicas is None else replicas)
    return await exchange(context, row, asked.spec, asked.env)


async def make_restart(context: Context, row: WorkloadRecord) -> Asked:
    """Return the version by which a workload restarts, or refuse that as :func:`exchange` does."""
    asked = await _renew_version(context, row, row.wanted)
    _refuse_exchange(context, row, asked.spec)
    return asked


async def _renew_version(context: Context, row: WorkloadRecord, replicas: int) -> Asked:
    """Return a workload's version with the present values of its secrets."""
    # A user with a scope gives a workload no secret, and takes none from it.
    spec = row.spec if context.access.scope else await with_secrets(context.reader, row.spec)
    env = context.services.cluster.version(row.workload_id).env
    return Asked(row.workload_id, replace(spec, replicas=replicas), env, at_once=True)


def _refuse_exchange(context: Context, row: WorkloadRecord, spec: WorkloadSpec) -> None:
    latest, next_version = context.services.cluster.latest(row.workload_id), row.rollout.next
    if row.spec.keeps_volumes and any(record.version == next_version for record in latest.values()):
        raise invalid_request(
            f"an update of {row.spec.full_name} is unfinished: some replicas and their volumes are already at"
            f" version {next_version}",
            f"to update the remaining replicas now, run  stratoswarm update resume {row.spec.full_name}",
        )
    _check_domains(context, row, spec, spec.replicas)


async def exchange(  # noqa: PLR0913 - the version, and why it comes
    context: Context,
    row: WorkloadRecord,
    spec: WorkloadSpec,
    env: ClosedEnv | None,
    intent: str = "",
    *,
    is_redefined: bool = False,
) -> WorkloadView:
    """Give a workload a stored specification as its next version, whatever its window says.

    One that ``is_redefined`` by that makes a revision of its app.
    """
    _refuse_exchange(context, row, spec)
    application = Dependencies(context.services.cluster, row.instance) if row.spec.together else None
    dependents = (
        Asked(other.workload_id, replace(other.spec, replicas=other.wanted), other.env, at_once=True)
        for other, _ in (application.restarted_with([row.spec.name]) if application else ())
    )
    cluster = context.services.cluster
    instance = cluster.apps.instances.get(row.instance) if is_redefined and cluster.keeps_apps else None
    await context.writer.apply(
        Deploy(
            at_ms=context.services.clock.wall_ms(),
            actor=context.actor,
            key=context.key,
            intent=intent,
            app=row.spec.app,
            update=(Asked(row.workload_id, spec, env, at_once=True), *dependents),
            aim=with_unproven(cluster, instance, Aim(defines=(row.spec.own_name,))) if instance else UNSET,
        )
    )
    return show_workload(context, context.services.cluster.workloads[row.workload_id])


async def steer(context: Context, ref: str, action: UpdateAction) -> WorkloadView:
    """Pause, resume or revert an update."""
    row = changeable(context, ref, "updated")
    now_ms = context.services.clock.wall_ms()

    def decide(row: WorkloadRecord) -> tuple[Rollout, int]:
        refuse_privileged(context, [row.spec])
        rollout, next_version = row.rollout, context.services.cluster.next_version(row.workload_id)
        if next_version is not None:
            return _steer_waiting(action, row, next_version, now_ms)
        if action is UpdateAction.REVERT:
            if rollout.good is None and rollout.previous is None:
                name = shown_name(context.services.cluster, row.spec)
                raise invalid_request(
                    f"{name} has no earlier version to roll back to",
                    f"to choose one from  stratoswarm update history {name},  pass  --to N"
                    if rollout.failed is not None
                    else "deploy the version that you want:  stratoswarm deploy FILE",
                )
            step = go_back(row, now_ms)
            earlier = context.services.cluster.version(row.workload_id, step.version).spec
            refuse_in_place(context.access, [earlier])
            refuse_privileged(context, [earlier])
            _check_domains(context, row, earlier)
            if rollout.phase is Phase.SETTLED:  # an update that fails may go back to its volume
                refuse_going_back(row.spec, earlier)
            return step.rollout or rollout, step.version
        under_way = rollout.phase not in {Phase.SETTLED, Phase.PAUSED}
        if action is UpdateAction.PAUSE and under_way:
            return replace(rollout, phase=Phase.PAUSED, since_ms=now_ms), row.version
        if action is UpdateAction.RESUME and rollout.phase is Phase.PAUSED:
            resumed = replace(
                rollout, phase=Phase.ROLLING, since_ms=now_ms, failed=None, reason="", at_once=True
            )
            return resumed, row.version
        state = "is in progress" if action is UpdateAction.PAUSE else "is paused"
        raise invalid_request(
            f"no update of {row.spec.full_name} {state}", f"stratoswarm update status {row.spec.full_name}"
        )

    return await apply_decision(context, decide, row, context.intent(SteerRequest(action=action)))


def _steer_waiting(
    action: UpdateAction, row: WorkloadRecord, next_version: VersionRecord, now_ms: int
) -> tuple[Rollout, int]:
    """Return the rollout and the version after an action on a version that waits for its window."""
    if action is UpdateAction.PAUSE:
        return replace(row.rollout, phase=Phase.PAUSED, since_ms=now_ms, opens_ms=0, reason=""), row.version
    if action is UpdateAction.RESUME:
        step = begin(row, next_version, now_ms, at_once=True)
    else:
        step = give_up(row, now_ms)
    return step.rollout or row.rollout, step.version


async def trigger(context: Context, ref: str) -> WorkloadView:
    """Run a scheduled workload once, or an ended batch again."""
    row = lookup.workload(context, ref)
    if ends_by_itself(row.spec):
        return await run_again(context, row)
    row = changeable(context, ref, "run on demand")
    schedule, cluster = row.spec.schedule, context.services.cluster
    if schedule is None:
        detail = f"{row.spec.full_name} has no schedule: it runs all the time"
        raise invalid_request(detail, f"stratoswarm restart {row.spec.full_name}")
    record = cluster.latest(row.workload_id).get(0)
    if record is not None and is_live(record):
        if record.node_uid == ELSEWHERE:
            detail = f"{row.spec.full_name} is on a node that you may no longer use"
            raise invalid_request(
                detail, f"to move it to one of your nodes:  stratoswarm restart {row.spec.full_name}"
            )
        node = cluster.nodes.get(record.node_uid)
        is_running = record.state is AssignmentState.RUNNING and node is not None and node.state in ONLINE
        if is_running and schedule.overlap is Overlap.SKIP:
            detail = f"{row.spec.full_name} is running now, and its schedule allows only one run at a time"
            raise invalid_request(detail, f"stratoswarm logs -f {row.spec.full_name}")

    def decide(row: WorkloadRecord) -> tuple[Rollout, int]:
        # The name of a run is its second, and a run may have begun in this second already.
        after_s = max(context.services.clock.wall_ms() // 1000, row.rollout.asked)
        return replace(row.rollout, asked=after_s + 1), row.version

    return await apply_decision(context, decide, row, context.intent())


def _how_to_move(context: Context, what: str, name: str, node: str) -> str:
    """Return the advice to move data, which a restricted user cannot follow."""
    run = "ask an administrator to run" if context.access.scope else "run"
    return f"to move {what}, {run}  stratoswarm migrate {name} --to {node}"


async def migrate(context: Context, ref: str, request: MigrateRequest) -> WorkloadView:
    """Move a replica to another node."""
    row = changeable(context, ref, "moved")
    refuse_fleet(row)
    refuse_privileged(context, [row.spec])
    cluster = context.services.cluster
    target = lookup.member_named(context, request.node)
    if row.spec.together:
        detail = (
            f"{row.spec.full_name} runs on one node with the rest of {row.spec.app}, and cannot move"
            " separately"
        )
        hint = _how_to_move(context, "the whole app", row.spec.app, target.name)
        raise invalid_request(detail, hint)
    replica = replica_to_move(row, request.replica)
    record = cluster.latest(row.workload_id).get(replica)
    if (record is None and not stays(row)) or (record and record.node_uid == target.node_uid):
        raise invalid_request(
            f"replica {replica} of {row.spec.full_name} is already on {target.name}", "nothing needs to move"
        )
    place = cluster.groups.find(target.node_uid)
    facts = facts_of(target) if place is None else place[1].facts
    refusal = refuse(demand_of(row.spec), target, facts, cluster.usage(target.node_uid))
    if refusal is not None:
        is_pinned = unmet(demand_of(row.spec).constraints, target) is not None
        hint = "remove that constraint and deploy again, or " * is_pinned + "choose another node"
        raise invalid_request(f"{target.name} cannot run {row.spec.full_name}: {refusal.reason}", hint)
    home = home_of(cluster, row, replica)
    if home is not None and not request.leave_volumes:
        hint = _how_to_move(context, "the data too", row.spec.full_name, target.name)
        raise volumes.left_behind(cluster, home, [(row, replica)], hint)
    node = None if record is None else cluster.nodes.get(record.node_uid)
    # A replica with volumes that waits for its node, or is away with it, needs only a node to start on.
    waits = stays(row) and (node is None or node.state not in ONLINE)

    def decide(row: WorkloadRecord) -> tuple[Rollout, int]:
        rollout = row.rollout
        leaving = rollout.leaving if waits else tuple(sorted({*rollout.leaving, replica}))
        left_behind = volumes.left(cluster, row, [replica]) if stays(row) else rollout.left
        pins = {**rollout.pins, replica: target.node_uid}
        return replace(rollout, leaving=leaving, pins=pins, left=left_behind, stuck=""), row.version

    return await apply_decision(context, decide, row, context.intent(request))


def refuse_fleet(row: WorkloadRecord) -> None:
    """Refuse to move a service of a fleet."""
    if row.fleet_role:
        raise invalid_request(
            f"{row.spec.app} is a fleet, which runs on each of its devices and does not move",
            "to give a new device the place and the data of another:  stratoswarm cluster create-join-token"
            " --replace NODE",
        )


def replica_to_move(row: WorkloadRecord, replica: int | None) -> int:
    """Return the number of the replica to move: the named one, or the only one."""
    if row.spec.mode is Mode.DAEMON:
        raise invalid_request(
            f"{row.spec.full_name} has a replica on every node that fits", "nothing needs to move"
        )
    if replica is None and len(row.numbers) == 1:
        replica = row.numbers[0]
    if replica is None or replica not in row.numbers:
        numbers = ", ".join(map(str, row.numbers[:20]))
        raise invalid_request(
            f"{row.spec.full_name} has the replicas {numbers}: choose which one to move", "--replica N"
        )
    return replica


async def rebalance(context: Context, ref: str) -> WorkloadView:
    """Move one replica, if another node suits it better.

    The answer shows the replica: it is asked to stop, or leaves once its new copy is well.
    """
    row = lookup.workload(context, ref)
    moved = crowded_out(context.services.cluster, row)
    if moved is not None:
        now_ms = context.services.clock.wall_ms()
        stop, steer = moving(context.services.cluster, [moved])
        await context.writer.apply(
            PlanAssignments(at_ms=now_ms, actor=context.actor, key=context.key, stop=stop, steer=steer)
        )
    return show_workload(context, context.services.cluster.workloads[row.workload_id])
