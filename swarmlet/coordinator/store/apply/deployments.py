"""Applies a deployment: changes several workloads in one step.

Application functions: deterministic over a connection and a command.
"""

from __future__ import annotations

import sqlite3

from msgspec import UnsetType
from msgspec.structs import replace

from swarmlet.coordinator.apps.definitions import find_pull_schedule, with_pull_schedule
from swarmlet.coordinator.store import apps, operations, queries, rows, version_history
from swarmlet.coordinator.store.apply import app_records, fleet_records
from swarmlet.coordinator.store.apply.rollouts import become, keep, steer
from swarmlet.coordinator.store.apply.workloads import check_needs, stop, submit, with_needs
from swarmlet.coordinator.store.command import Command
from swarmlet.coordinator.store.effects import Effects
from swarmlet.coordinator.store.results import lost_race
from swarmlet.coordinator.store.work_commands import Adjust, Asked, Deploy, History, SteerWorkload
from swarmlet.errors import Code, error
from swarmlet.model.pulls import Pulled
from swarmlet.model.records import VersionRecord, WorkloadRecord
from swarmlet.model.rollout import Dropped, Phase, begun, sized, waiting_rollout
from swarmlet.model.spec import Mode
from swarmlet.model.workload import WorkloadSpec, with_settings_change


def deploy(db: sqlite3.Connection, command: Deploy, effects: Effects) -> None:
    """Change the workloads of an application; stopped workloads free their names first."""
    for removal in fleet_records.list_removals(db, command):
        deploy(db, removal, effects)
    before = app_records.look_before(db, command)
    for workload_id in command.stop:
        stop(db, workload_id, effects)
        _drop(db, workload_id, command, effects)
    for request in command.submit:
        submit(db, request, command, effects)
        if request.history:
            _continue(db, request.workload_id, request.history)
        if request.stopped:
            stop(db, request.workload_id, effects)
    for request in command.update:
        update(db, request, command, effects)
    for rollout_change in command.steer:
        steer(db, rollout_change, effects)
    for change in command.adjust:
        _adjust(db, change, command.at_ms, effects)
    app_records.record_deployment(db, command, before, effects)
    fleet_records.follow_deployment(db, command, effects)
    if command.source:
        apps.set_source(db, command.app, command.source, effects)
    operations.save(db, command.operation, command.at_ms, effects)


def _continue(db: sqlite3.Connection, workload_id: str, history: History) -> None:
    """Give a new workload the version number and the earlier versions of a stopped one."""
    stopped, new = queries.workload(db, history.workload_id), queries.workload(db, workload_id)
    if stopped is None or new is None:
        return
    version_history.take_over(db, stopped, workload_id, history)
    rollout = replace(new.rollout, newest=stopped.rollout.newest)
    if history.previous:
        check_needs(db, history.previous.spec)
        keep(db, history.previous)
        rollout = replace(rollout, previous=history.previous.version)
    db.execute(
        "UPDATE workload SET version = ?, rollout = ? WHERE workload_id = ?",
        (history.version or stopped.version, rows.text(rollout), workload_id),
    )


def _drop(db: sqlite3.Connection, workload_id: str, command: Deploy, effects: Effects) -> None:
    """Mark a stopped workload if it leaves its app, with the reason if its deployment has failed."""
    if (workload := queries.workload(db, workload_id)) is None:
        return
    rollout, aim = workload.rollout, command.aim
    has_left = aim and aim.target and workload.spec.own_name not in aim.target.services
    if dropped := command.dropped or (has_left and Dropped.PRUNED):
        rollout = replace(rollout, dropped=dropped)
    if aim and aim.failure:
        rollout = replace(rollout, failed=workload.version, reason=aim.failure)
    if rollout != workload.rollout:
        db.execute("UPDATE workload SET rollout = ? WHERE workload_id = ?", (rows.text(rollout), workload_id))
        effects.workload(workload_id)


def update(db: sqlite3.Connection, request: Asked, command: Command, effects: Effects) -> None:
    """Give a workload its next version."""
    at_ms = command.at_ms
    workload = queries.workload(db, request.workload_id)
    if workload is None or workload.stopping:
        raise error(Code.WORKLOAD_NOT_FOUND, name=request.spec.full_name)
    request = with_needs(db, request, workload.fleet_role)
    rollout = begun(workload.rollout, workload.version, at_ms, canary=request.spec.update.canary > 0)
    if request.spec.mode is not Mode.DAEMON and request.spec.replicas != workload.wanted:
        rollout = sized(rollout, workload.numbers, request.spec.replicas)
    rollout = replace(rollout, revision=workload.rollout.revision + 1)
    is_restart, before = not (isinstance(command, Deploy) and command.aim), workload.rollout
    # A restart or a new secret does not take a version out of its unfinished deployment.
    if is_restart and workload.is_unproven and apps.are_kept(db):
        checks, deployed_ms = (before.image_check, before.port_check), before.deployed_ms
    else:
        checks, deployed_ms = (request.image_check, request.port_check), at_ms if request.joint else 0
    rollout = replace(rollout, deployed_ms=deployed_ms, image_check=checks[0], port_check=checks[1])
    wanted = VersionRecord(request.workload_id, rollout.newest, request.spec, request.env)
    if not workload.is_on_device:  # the history of its pattern serves all devices
        version_history.add(db, workload, wanted, command)
    if request.at_once:
        rollout = replace(rollout, at_once=True, next=workload.rollout.next if is_restart else None)
    if request.final:
        rollout = replace(rollout, good=None, previous=None, probation=None)
    interim = _interim_version(db, workload, rollout.good) if request.opens_ms else None
    if interim is not None:
        keep(db, wanted)
        rollout = waiting_rollout(rollout, wanted.version, request.opens_ms, request.reason)
        if workload.rollout.failed == workload.version:  # a failed version is reverted at once
            rollout = replace(rollout, phase=Phase.REVERTING)
    become(db, workload, interim or wanted, rollout, effects)


def _interim_version(
    db: sqlite3.Connection, workload: WorkloadRecord, good: int | None
) -> VersionRecord | None:
    """Return the last good version, which runs while the next one waits, if there is one."""
    if good == workload.version:
        return VersionRecord(workload.workload_id, workload.version, workload.spec, workload.env)
    return None if good is None else queries.version(db, workload.workload_id, good)


def _adjust(db: sqlite3.Connection, adjustment: Adjust, at_ms: int, effects: Effects) -> None:
    """Change a specification in parts that nodes do not get; the replicas continue.

    A stopped workload can only give up its domains.
    """
    workload = queries.workload(db, adjustment.workload_id)
    if workload is None or (workload.stopping and (adjustment.spec.domains or not workload.spec.domains)):
        raise error(Code.WORKLOAD_NOT_FOUND, name=adjustment.spec.full_name)
    if workload.version != adjustment.version:
        detail = f"{adjustment.spec.full_name} was updated by another request at the same moment"
        raise lost_race(detail)
    rollout = workload.rollout
    if adjustment.spec.mode is not Mode.DAEMON and adjustment.spec.replicas != workload.wanted:
        rollout = sized(rollout, workload.numbers, adjustment.spec.replicas)
    rollout = replace(rollout, revision=workload.rollout.revision + 1)
    # Nodes get the original number of replicas, so keep it in the specification.
    spec = replace(
        adjustment.spec, replicas=workload.spec.replicas, pulled=_pulled(db, workload, adjustment, at_ms)
    )
    if adjustment.lasting:
        _adjust_other_versions(db, workload, spec)
    become(
        db,
        workload,
        VersionRecord(workload.workload_id, workload.version, spec, workload.env),
        rollout,
        effects,
    )


def _adjust_other_versions(db: sqlite3.Connection, workload: WorkloadRecord, adjusted: WorkloadSpec) -> None:
    pulls = find_pull_schedule([adjusted])
    for table in ("version", "revision"):
        query = f"SELECT {rows.VERSION} FROM {table} WHERE workload_id = ?"  # noqa: S608 - own table names
        for record in map(rows.version, db.execute(query, (workload.workload_id,)).fetchall()):
            spec = with_settings_change(record.spec, workload.spec, adjusted)
            spec = with_pull_schedule(spec, pulls) if pulls != find_pull_schedule([workload.spec]) else spec
            db.execute(
                f"UPDATE {table} SET spec = ? WHERE workload_id = ? AND version = ?",  # noqa: S608 - as above
                (rows.text(spec), record.workload_id, record.version),
            )


def _pulled(
    db: sqlite3.Connection, workload: WorkloadRecord, adjustment: Adjust, at_ms: int
) -> Pulled | UnsetType:
    """Return ``pulled`` of an adjusted version: a digest stays, and a new one is for later assignments."""
    before, after = workload.spec.pulled or Pulled(), adjustment.spec.pulled

    def find_next_ms() -> int:
        records = queries.assignments(db, workload_id=workload.workload_id)
        return max([at_ms, *(record.created_ms for record in records)]) + 1

    if after and after.late_steps and not before.late_steps:
        after = replace(after, steps_since_ms=find_next_ms())
    if before.digest:
        return replace(after or Pulled(), digest=before.digest, since_ms=before.since_ms)
    return replace(after, since_ms=find_next_ms()) if after and after.digest else after


def steer_workload(db: sqlite3.Connection, command: SteerWorkload, effects: Effects) -> None:
    """Apply an administrator's change of a workload's replicas."""
    steer(db, command.steer, effects)
    if (row := queries.workload(db, command.steer.workload_id)) and row.is_pattern:
        fleet_records.renew_fleet(db, row.spec.app, effects)
