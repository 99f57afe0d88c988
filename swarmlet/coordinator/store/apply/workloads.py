"""Applies commands about workloads and assignments.

Application functions: deterministic over a connection and a command. A node's generation grows with every
change of the set of assignments that have not ended, or of their ``stop``.
"""

from __future__ import annotations

import sqlite3

from msgspec import UnsetType
from msgspec.structs import replace

from swarmlet.coordinator.store import operations, queries, rows
from swarmlet.coordinator.store.apply import app_records
from swarmlet.coordinator.store.apply.removal import end
from swarmlet.coordinator.store.apply.rollouts import ask_to_stop, steer
from swarmlet.coordinator.store.command import Command
from swarmlet.coordinator.store.effects import Effects
from swarmlet.coordinator.store.results import lost_race
from swarmlet.coordinator.store.work_commands import (
    Asked,
    Place,
    PlanAssignments,
    ReportObserved,
    RetryTasks,
    StopWorkload,
    SubmitWorkload,
)
from swarmlet.errors import Code, SwarmletError, error, invalid_request
from swarmlet.model.causes import CRASHES, Cause, cause_of, without_retry
from swarmlet.model.exits import Exits
from swarmlet.model.membership import ONLINE, NodeState
from swarmlet.model.records import AssignmentRecord, FleetRole
from swarmlet.model.rollout import Moved, Rollout
from swarmlet.model.runs import last_runs
from swarmlet.model.spec import Mode
from swarmlet.model.states import TERMINAL, AssignmentState
from swarmlet.model.workload import Observation, WorkloadSpec, may_advance, pushed_images


def submit_workload(db: sqlite3.Connection, command: SubmitWorkload, effects: Effects) -> None:
    """Add a workload, unless another one with its name is active."""
    submit(db, Asked(command.workload_id, command.spec, command.env), command, effects)


def submit(db: sqlite3.Connection, request: Asked, command: Command, effects: Effects) -> None:
    """Insert a workload of ``command``; a proxy of domains stops the failed ones before it."""
    name = request.spec.name
    if not all(queries.is_over(db, key) for key in app_records.list_namesakes(db, name, command)):
        raise error(Code.NAME_TAKEN, name=name)
    role = app_records.find_role(db, request.spec, command)
    request = with_needs(db, request, role)
    predecessors = _proxies(db) if request.spec.proxy else ()
    # The scheduler adds a replica of a daemon for each node.
    rollout = Rollout(numbers="" if request.spec.mode is Mode.DAEMON else None, inherited=request.inherited)
    if request.node_uid:
        rollout = replace(
            rollout, moved=dict.fromkeys(range(request.spec.replicas), Moved(request.node_uid, 0))
        )
    db.execute(
        """
        INSERT INTO workload
            (workload_id, name, spec, env, created_ms, created_by, rollout, instance_id, fleet_role)
        VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)
        """,
        (
            request.workload_id,
            name,
            rows.text(request.spec),
            None if request.env is None else rows.packed(request.env),
            command.at_ms,
            command.actor,
            None if rollout == Rollout() else rows.text(rollout),
            app_records.enter(db, request, command, effects),
            role.value,
        ),
    )
    effects.workload(request.workload_id)  # the first workload of a result is the new one
    for workload_id in predecessors:
        stop(db, workload_id, effects)


def _proxies(db: sqlite3.Connection) -> list[str]:
    """Return the ids of the proxies that nobody has stopped."""
    query = """SELECT workload_id FROM workload WHERE stopping = 0 AND instr(spec, '"proxy":') ORDER BY 1"""
    candidates = (queries.workload(db, workload_id) for (workload_id,) in db.execute(query).fetchall())
    return [row.workload_id for row in candidates if row and row.spec.proxy]


def with_needs(db: sqlite3.Connection, request: Asked, role: FleetRole) -> Asked:
    """Return a request whose secrets exist, as far as it ``returns``; else raise as :func:`check_needs`.

    The secrets of a pattern may have a value on each device alone.
    """
    if not request.returns:
        check_needs(db, replace(request.spec, secrets=()) if role is FleetRole.PATTERN else request.spec)
        return request
    secrets = []
    for item in request.spec.secrets:
        kept = item.version and (queries.secret(db, item.name, item.version) or queries.secret(db, item.name))
        secrets.append(replace(item, version=kept.version) if kept else item)
    return replace(request, spec=replace(request.spec, secrets=tuple(secrets)))


def check_needs(db: sqlite3.Connection, spec: WorkloadSpec) -> None:
    """Check that the image and the secrets of a specification are still there.

    Raises:
        SwarmletError: ``SWL-608`` if one of them was changed or removed since its name was looked up.
    """
    for name, image in pushed_images(spec).items():
        row = db.execute("SELECT 1 FROM image WHERE digest = ?", (image.digest,)).fetchone()
        if row is None:
            raise lost_race(f"the image {name} was removed at the same moment")
    for item in spec.secrets:
        if queries.secret(db, item.name, item.version or None) is None:
            raise lost_race(f"the secret {item.name} was changed at the same moment")


def stop_workload(db: sqlite3.Connection, command: StopWorkload, effects: Effects) -> None:
    """Stop a workload on every node that still runs a replica."""
    stop(db, command.workload_id, effects)
    app_records.forget_success(db, command.workload_id, effects)


def stop(db: sqlite3.Connection, workload_id: str, effects: Effects) -> None:
    """Mark a workload as stopping, and request the stop of its replicas.

    Those on a device of a fleet stop with its next exchange, which also has their successors.
    """
    if (workload := queries.workload(db, workload_id)) is None:
        raise error(Code.WORKLOAD_NOT_FOUND, name=workload_id)
    changed = db.execute(
        "UPDATE workload SET stopping = 1, pending_reason = '' WHERE workload_id = ? AND stopping = 0",
        (workload_id,),
    )
    if changed.rowcount:
        effects.workload(workload_id)
    live = () if workload.is_on_device else queries.assignments(db, workload_id=workload_id, live=True)
    for assignment in live:
        ask_to_stop(db, assignment, effects)


def retry_tasks(db: sqlite3.Connection, command: RetryTasks, effects: Effects) -> None:
    """Mark the failed tasks of a workload as stopped, so that the scheduler places them again."""
    workload = queries.workload(db, command.workload_id)
    if workload is None or workload.stopping:
        raise error(Code.WORKLOAD_NOT_FOUND, name=command.workload_id)
    spec = replace(workload.spec, secrets=command.secrets)
    newer = "SELECT 1 FROM workload WHERE name = ? AND workload_id <> ? AND created_ms >= ?"
    if db.execute(newer, (spec.name, workload.workload_id, workload.created_ms)).fetchone():
        detail = f"a newer workload has the name {spec.full_name}, so this run cannot be retried"
        raise invalid_request(detail, f"stratoswarm inspect {spec.full_name}")
    failed = db.execute(
        """
        SELECT assignment_id, node_uid, reason
        FROM assignment JOIN replica USING (workload_id, replica, epoch)
        WHERE workload_id = ? AND state = 'failed' ORDER BY replica
        """,
        (workload.workload_id,),
    ).fetchall()
    if not failed:
        hint = f"to run all tasks again after they have finished, use  stratoswarm trigger {spec.full_name}"
        raise invalid_request(f"no task of {spec.full_name} has failed", hint)
    check_needs(db, spec)
    db.execute("UPDATE workload SET spec = ? WHERE workload_id = ?", (rows.text(spec), workload.workload_id))
    effects.workload(workload.workload_id)
    for assignment_id, node_uid, reason in failed:
        db.execute(
            "UPDATE assignment SET state = 'stopped', reason = ? WHERE assignment_id = ?",
            (f"it failed and was retried: {reason}", assignment_id),
        )
        effects.assignment(assignment_id, node_uid, desired=False)


def plan_assignments(db: sqlite3.Connection, command: PlanAssignments, effects: Effects) -> None:
    """Apply the scheduler's decisions, all or none."""
    for rollout_change in command.steer:
        steer(db, rollout_change, effects)
    for assignment_id in command.lose:
        _lose(db, _require_assignment(db, assignment_id), command.at_ms, effects)
    for assignment_id in command.stop:
        ask_to_stop(db, _require_assignment(db, assignment_id), effects)
    for place in command.place:
        place_replica(db, place, command.at_ms, effects)
    for workload_id, reason in sorted(command.pending.items()):
        _set_pending_reason(db, workload_id, reason, effects)
    operations.save(db, command.operation, command.at_ms, effects)


def _lose(db: sqlite3.Connection, assignment: AssignmentRecord, at_ms: int, effects: Effects) -> None:
    """Declare an assignment lost with its node, unless the node came back since the plan was made (N4)."""
    if assignment.state in TERMINAL:
        return
    (state,) = db.execute("SELECT state FROM node WHERE node_uid = ?", (assignment.node_uid,)).fetchone()
    if NodeState(state) in ONLINE:
        detail = f"{assignment.assignment_id} cannot be marked as lost: its node is {state}"
        raise invalid_request(detail, "plan again")
    end(
        db,
        effects,
        assignment.assignment_id,
        state=AssignmentState.LOST,
        at_ms=at_ms,
        reason="its node went down",
    )


_KEEP_EXITS = """
    UPDATE assignment SET exits = (
        SELECT exits FROM assignment AS lost
        WHERE (lost.workload_id, lost.replica, lost.epoch) = (?2, ?3, ?4)
        AND lost.state = 'lost' AND lost.version = assignment.version
    ) WHERE assignment_id = ?1
"""


def place_replica(db: sqlite3.Connection, place: Place, at_ms: int, effects: Effects) -> None:
    """Add an assignment, unless its workload, its replica or its node is gone, or its epoch is old."""
    workload = queries.workload(db, place.workload_id)
    if workload is None or workload.stopping:
        raise _not_placed(place, "the workload was stopped or removed")
    if place.replica not in workload.numbers:
        raise _not_placed(place, "this replica is no longer needed")
    node = db.execute("SELECT removed_ms FROM node WHERE node_uid = ?", (place.node_uid,)).fetchone()
    if node is None or node[0] is not None:
        raise _not_placed(place, "the node is not a member")
    newest = queries.epoch(db, place.workload_id, place.replica)
    if place.epoch <= newest:
        raise _not_placed(place, f"the placement number {place.epoch} does not follow {newest}")
    db.execute(
        """
        INSERT INTO replica (workload_id, replica, epoch) VALUES (?, ?, ?)
        ON CONFLICT (workload_id, replica) DO UPDATE SET epoch = excluded.epoch
        """,
        (place.workload_id, place.replica, place.epoch),
    )
    db.execute(
        """
        INSERT INTO assignment
            (assignment_id, workload_id, replica, epoch, node_uid, state, state_since_ms, created_ms, version)
        VALUES (?1, ?2, ?3, ?4, ?5, 'assigned', ?6, ?6, ?7)
        """,
        (
            place.assignment_id,
            place.workload_id,
            place.replica,
            place.epoch,
            place.node_uid,
            at_ms,
            place.version or workload.version,
        ),
    )
    if newest:  # a crash loop does not end because its node has failed
        db.execute(_KEEP_EXITS, (place.assignment_id, place.workload_id, place.replica, newest))
    effects.assignment(place.assignment_id, place.node_uid, desired=True)


def _not_placed(place: Place, reason: str) -> SwarmletError:
    detail = f"replica {place.replica} of {place.workload_id} cannot be placed: {reason}"
    return invalid_request(detail, "plan again")


def _set_pending_reason(db: sqlite3.Connection, workload_id: str, reason: str, effects: Effects) -> None:
    changed = db.execute(
        "UPDATE workload SET pending_reason = ?1 WHERE workload_id = ?2 AND pending_reason <> ?1",
        (reason, workload_id),
    )
    if changed.rowcount:
        effects.workload(workload_id)


def _require_assignment(db: sqlite3.Connection, assignment_id: str) -> AssignmentRecord:
    assignment = queries.assignment(db, assignment_id)
    if assignment is None:
        raise invalid_request(f"there is no replica with the id {assignment_id}", "plan again")
    return assignment


# ---- observations

#: More restarts than these in one report count as exits, whatever its cause.
_UNSEEN_RESTARTS = 2


def report_observed(db: sqlite3.Connection, command: ReportObserved, effects: Effects) -> None:
    """Record each observation that is news about an assignment of this node and epoch (N2).

    Observations that are repeated, reordered, about another node's or an older assignment, or would move a
    state backwards change nothing. All are acknowledged, because sending them again would not help.
    """
    succeeded: dict[str, None] = {}
    for observation in command.observations:
        assignment = queries.assignment(db, observation.assignment_id)
        if assignment is not None and is_news(assignment, command.node_uid, observation):
            _record_observation(db, assignment, observation, command.at_ms)
            effects.assignment(
                assignment.assignment_id, command.node_uid, desired=observation.state in TERMINAL
            )
            if observation.state is AssignmentState.SUCCEEDED:
                succeeded[assignment.workload_id] = None
    app_records.record_successes(db, succeeded, effects)
    effects.taken = tuple(
        (observation.assignment_id, observation.epoch, observation.sequence)
        for observation in command.observations
    )


def is_news(assignment: AssignmentRecord, node_uid: str, observation: Observation) -> bool:
    """Return whether ``observation`` from ``node_uid`` changes the record of ``assignment``."""
    # A lower count also means a restart: a node that lost its journal counts from 0. The sequence detects old
    # observations, and a lost journal does not reset it.
    restarted = observation.restarts != assignment.restarts
    return (
        assignment.node_uid == node_uid
        and assignment.epoch == observation.epoch
        and observation.sequence > assignment.sequence
        and may_advance(assignment.state, observation.state, restarted=restarted)
    )


def _record_observation(
    db: sqlite3.Connection, assignment: AssignmentRecord, observation: Observation, at_ms: int
) -> None:
    has_restarted = observation.restarts != assignment.restarts
    # An agent that finds a container again does not know since when it runs.
    runs_on = not has_restarted and assignment.state is observation.state is AssignmentState.RUNNING
    is_checked_anew = cause_of(assignment).code == Code.ENGINE_MISSING and observation.healthy_ms is None
    exits = exits_after(assignment, observation, at_ms) if has_restarted else assignment.exits
    cause = _dated(assignment, observation.cause, at_ms) if runs_on else observation.cause
    db.execute(
        """
        UPDATE assignment SET state = ?, ended = ?, sequence = ?, state_since_ms = ?, reason = ?,
            exit_code = ?, restarts = ?, healthy_ms = ?, runs = ?, cause = ?, exits = ?
        WHERE assignment_id = ?
        """,
        (
            observation.state.value,
            observation.state in TERMINAL,
            observation.sequence,
            assignment.state_since_ms if runs_on and not is_checked_anew else observation.since_ms,
            observation.reason,
            observation.exit_code,
            observation.restarts,
            observation.healthy_ms,
            rows.text(last_runs((*assignment.runs, *observation.runs)))
            if assignment.runs or observation.runs
            else None,
            rows.text(cause) if cause else None,
            rows.text(exits) if exits else None,
            observation.assignment_id,
        ),
    )


def _dated(running: AssignmentRecord, cause: Cause | UnsetType, at_ms: int) -> Cause | UnsetType:
    """Return the cause of a replica that keeps running, with the time at which it began."""
    if not cause or not cause.kind:
        return cause
    before = cause_of(running)
    return replace(cause, since_ms=before.since_ms if before.kind == cause.kind else at_ms)


def exits_after(record: AssignmentRecord, observation: Observation, at_ms: int) -> Exits | None:
    """Return the series of exits of a replica whose node reports a restart."""
    cause, before, count = cause_of(observation), record.exits, observation.restarts - record.restarts
    # A boot restarts a replica once. Several restarts that nobody saw are a crash loop.
    if count < 1 or not (cause.kind in CRASHES or count > _UNSEEN_RESTARTS):
        return before
    if record.state is AssignmentState.RUNNING:
        ran_ms = observation.since_ms - record.state_since_ms
    elif record.state is AssignmentState.STOPPING:  # for its health check
        ran_ms = at_ms - (before.at_ms if before else record.created_ms)
    else:
        ran_ms = 0
    reason = without_retry(observation) if cause.kind in CRASHES else ""
    exits = Exits(count, at_ms, max(0, ran_ms) // count, reason, cause, observation.exit_code, began_ms=at_ms)
    return before.followed_by(exits) if before else exits
