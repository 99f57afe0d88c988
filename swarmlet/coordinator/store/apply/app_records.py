"""Keeps the records of apps in step with each change of their workloads, by the rules of ``apps/``.

Application functions: deterministic over a connection and a command. They change nothing in a store whose
apps are not adopted yet.
"""

from __future__ import annotations

import sqlite3
from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping
from functools import partial
from typing import NamedTuple

from msgspec.structs import replace

from swarmlet.coordinator.apps import adoption, targets
from swarmlet.coordinator.apps.definitions import may_be_job, with_pull_schedule
from swarmlet.coordinator.apps.records import Aim, Definition, DefinitionKey, Instance, Target
from swarmlet.coordinator.apps.registry import Registry
from swarmlet.coordinator.store import apps, queries, rows
from swarmlet.coordinator.store.apply import fleet_records
from swarmlet.coordinator.store.command import Command
from swarmlet.coordinator.store.effects import Effects
from swarmlet.coordinator.store.results import lost_race
from swarmlet.coordinator.store.work_commands import Adjust, AdoptApps, Asked, Deploy, Steer
from swarmlet.model.records import NO_INSTANCE, FleetRole, InstanceId, VersionRecord, WorkloadRecord
from swarmlet.model.rollout import Dropped
from swarmlet.model.workload import WorkloadSpec, ends_by_itself


def adopt(db: sqlite3.Connection, _command: AdoptApps, effects: Effects) -> None:
    """Give the apps of an earlier store their records; no workload changes."""
    if not db.execute("UPDATE cluster SET keeps_apps = 1 WHERE keeps_apps = 0").rowcount:
        return
    workloads, by_instance = queries.workloads(db), defaultdict[InstanceId, list[WorkloadRecord]](list)
    for row in workloads:
        by_instance[row.instance].append(row)
    registry = adoption.adopt_names(workloads)
    past = adoption.Past(
        partial(queries.version, db),
        partial(queries.has_succeeded, db),
        lambda row: queries.is_over(db, row.workload_id),
    )
    for instance_id in sorted(registry.instances):
        adoption.adopt_target(registry, instance_id, by_instance[instance_id], past)
    apps.save(db, registry, effects)
    effects.touch()


def _find(db: sqlite3.Connection, row: WorkloadRecord) -> Instance | None:
    return next(iter(apps.read_instances(db, [row.instance])), None) if row.instance else None


def find_role(db: sqlite3.Connection, spec: WorkloadSpec, command: Command) -> FleetRole:
    """Return the part that a new workload of a command has in a fleet."""
    if isinstance(command, Deploy) and (command.instance or command.fleet):
        return FleetRole.DEVICE if command.instance else FleetRole.PATTERN
    is_fleet = db.execute("SELECT 1 FROM app WHERE name = ? AND fleet IS NOT NULL", (spec.app,)).fetchone()
    return FleetRole.PATTERN if is_fleet else FleetRole.NONE


def list_namesakes(db: sqlite3.Connection, name: str, command: Command) -> list[str]:
    """Return the ids of the workloads with a name that nobody has stopped; each device has its own names."""
    if isinstance(command, Deploy) and command.instance:
        rows_of_device = _list_latest(db, fleet_records.require_instance(db, command.instance))
        return [row.workload_id for row in rows_of_device if row.spec.name == name and not row.stopping]
    query = "SELECT workload_id FROM workload WHERE name = ? AND stopping = 0 AND fleet_role <> 'device'"
    return [workload_id for (workload_id,) in db.execute(query, (name,))]


def _list_latest(db: sqlite3.Connection, instance: Instance) -> list[WorkloadRecord]:
    return [*filter(None, (queries.workload(db, key) for key in instance.workloads.values()))]


def _enter_device(db: sqlite3.Connection, request: Asked, instance: Instance, effects: Effects) -> None:
    """Make a new workload the latest one of its service on a device; a renamed service leaves with that."""
    spec, service = request.spec, request.spec.own_name
    others = (row for row in _list_latest(db, instance) if row.spec.name != spec.name)
    workloads = {row.spec.own_name: row.workload_id for row in others} | {service: request.workload_id}
    versions = {name: known for name, known in instance.versions.items() if name in workloads}
    revision = instance.target.services.get(service)
    entered = replace(
        instance,
        workloads=workloads,
        versions=versions | {service: {1: revision} if revision else {}},
        abandoned=tuple(job for job in instance.abandoned if job != service),
    )
    apps.save_instance(db, entered, effects)


def enter(db: sqlite3.Connection, request: Asked, command: Command, effects: Effects) -> InstanceId:
    """Make a new workload the latest one of its service, and return its instance."""
    spec, service = request.spec, request.spec.own_name
    if not spec.app or not apps.are_kept(db):
        return NO_INSTANCE
    if isinstance(command, Deploy) and command.instance:
        _enter_device(db, request, fleet_records.require_instance(db, command.instance), effects)
        return command.instance
    registry = apps.load(db, spec.app, spec.name)
    instance_id = registry.find_instance(spec.app) or InstanceId(request.workload_id)
    registry.enter(instance_id, request.workload_id, spec)
    instance = registry.instances[instance_id]
    if not request.history:
        versions = {1: revision} if (revision := instance.target.services.get(service)) else {}
        instance = replace(instance, versions=instance.versions | {service: versions})
    registry.put(instances=[instance])
    apps.save(db, registry, effects)
    return instance_id


def forget(db: sqlite3.Connection, row: WorkloadRecord, effects: Effects) -> None:
    """Take a deleted workload from its instance, and delete the records that nothing is left of."""
    if (instance := _find(db, row)) is None:
        return
    registry = apps.load(db, row.spec.app)
    registry.put(instances=[instance])
    registry.forget(row)
    if instance.device:
        if registry.instances[row.instance] != instance:
            apps.save_instance(db, registry.instances[row.instance], effects)
        return
    if row.instance not in registry.instances:
        apps.drop_instance(db, row.instance, effects)
    apps.drop_unused(db, registry, instance.app_id, effects)
    apps.save(db, registry, effects)


def follow_version(
    db: sqlite3.Connection, before: WorkloadRecord, after: WorkloadRecord, effects: Effects
) -> None:
    """Record the definition of a workload's version, if that has changed."""
    if (before.version, before.rollout.next) == (after.version, after.rollout.next):
        return
    if (instance := _find(db, before)) is None:
        return
    followed = targets.follow_version(instance, before, after)
    if followed.done != instance.done and not instance.device:  # it may keep running this time
        apps.set_success(db, _key_of(instance, before), effects, has_succeeded=False)
    apps.save_instance(db, followed, effects)


def with_pulls(db: sqlite3.Connection, row: WorkloadRecord, spec: WorkloadSpec) -> WorkloadSpec:
    """Return another version of a workload with the pull schedule that its instance has now."""
    instance = _find(db, row)
    return with_pull_schedule(spec, instance.pulls) if instance and instance.pulls is not None else spec


def _key_of(instance: Instance, row: WorkloadRecord) -> DefinitionKey:
    revision = targets.find_definition_of(instance, row, row.version)
    return DefinitionKey(instance.app_id, row.spec.own_name, revision)


def record_successes(db: sqlite3.Connection, workload_ids: Iterable[str], effects: Effects) -> None:
    """Record those of some workloads as done that are jobs of an app, and have succeeded with all tasks."""
    query = """
        SELECT 1 FROM workload WHERE workload_id = ?1
        AND (fleet_role = 'device' OR name IN (SELECT name FROM app_name))
        AND NOT EXISTS (SELECT 1 FROM assignment WHERE workload_id = ?1 AND ended = 0)
    """
    for workload_id in workload_ids:
        row = queries.workload(db, workload_id) if db.execute(query, (workload_id,)).fetchone() else None
        # A program may also exit with 0 because it is stopped.
        if row is None or row.stopping or not may_be_job(row.spec) or not queries.has_succeeded(db, row):
            continue
        if (instance := _find(db, row)) and instance.workloads.get(row.spec.own_name) == workload_id:
            apps.set_success(db, _key_of(instance, row), effects, has_succeeded=True)
            apps.save_instance(db, targets.record_success(instance, row), effects)


def forget_success(db: sqlite3.Connection, workload_id: str, effects: Effects) -> None:
    """Let the next deployment run a job again whose successful run a user has stopped."""
    row = queries.workload(db, workload_id)
    if row and (instance := _find(db, row)) and workload_id in instance.done.values():
        done = {job: run for job, run in instance.done.items() if run != workload_id}
        apps.save_instance(db, replace(instance, done=done), effects)


class Before(NamedTuple):
    """An instance before a deployment: its target, the workloads that may change, its stopped services."""

    target: Target = Target()
    rows: Mapping[str, WorkloadRecord] = {}
    stopped: Collection[str] = ()


def _load_changed(db: sqlite3.Connection, command: Deploy) -> tuple[Registry, Instance | None]:
    """Return the records of a deployment's app, and the instance that it changes."""
    registry = apps.load(db, command.app)
    if command.instance:
        return registry, fleet_records.require_instance(db, command.instance)
    return registry, registry.instances.get(registry.find_instance(command.app))


def look_before(db: sqlite3.Connection, command: Deploy) -> Before:
    """Return what :func:`record_deployment` needs to know of the time before a deployment.

    Raises:
        LostRaceError: It goes back from a target that its instance no longer has, or to one that is gone.
    """
    (registry, instance), aim = _load_changed(db, command), command.aim or Aim()
    if instance is None:
        return Before()
    if command.device:
        fleet_records.refuse_outdated(instance, command.device)
    wanted = targets.list_keys(instance.app_id, aim.target)
    needed = targets.list_needed(registry.apps[instance.app_id], [instance]) if wanted else set()
    if (aim.base or instance.target) != instance.target or not needed.issuperset(wanted):
        raise lost_race(f"{command.app} was changed by another request at the same moment")
    changed = {*aim.defines, *targets.compare(instance.target, aim.target or instance.target)}
    ids = {*command.stop, *(instance.workloads.get(service, "") for service in changed)}
    if instance.device:  # its workloads have its own values, which the fleet's definitions must not get
        ids.clear()
    touched = filter(None, (queries.workload(db, workload_id) for workload_id in sorted(ids)))
    in_use = {
        row.spec.own_name: row
        for row in touched
        if (revision := targets.find_definition_of(instance, row, row.version))
        and revision == instance.target.services.get(row.spec.own_name)
    }
    jobs = {name for name, row in in_use.items() if name in instance.done or ends_by_itself(row.spec)}
    query = """
        SELECT key FROM json_each(?) JOIN workload ON workload_id = value WHERE stopping ORDER BY key
    """
    stopped = [name for (name,) in db.execute(query, (rows.text(instance.workloads),))] if command.aim else []
    return Before(instance.target, {name: row for name, row in in_use.items() if name not in jobs}, stopped)


def record_deployment(db: sqlite3.Connection, command: Deploy, before: Before, effects: Effects) -> None:
    """Store the target and the revision after the workloads of a deployment have changed."""
    if not (command.aim or command.submit or command.dropped):
        return
    (registry, instance), aim = _load_changed(db, command), command.aim or Aim()
    if instance is None:
        return
    app = registry.apps[instance.app_id]
    if command.dropped is Dropped.REMOVED:
        app, instance = targets.end_app(app, instance)
    else:
        applied = _describe(command, instance, before)
        jobs = instance.done, instance.abandoned
        app, instance = targets.retarget(app, instance, aim, applied)
        instance = _bind_workloads(db, command, instance, applied, effects)
        _complete_left(db, instance, before, effects)
        if jobs != (instance.done, instance.abandoned):
            _renew_orders(db, instance, effects)
    if instance.device:  # one device's changes add nothing to the history of its app
        apps.save_instance(db, instance, effects)
        return
    registry.put([app], [instance])
    apps.save(db, registry, effects)
    apps.drop_unused(db, registry, app.app_id, effects)


def _describe(command: Deploy, instance: Instance, before: Before) -> targets.Applied:
    aim, stopped = command.aim or Aim(), {*command.stop} if command.dropped else ()
    known = (aim.target or instance.target).services
    new = (one.spec.own_name for one in command.submit if one.spec.own_name not in known)
    defined = () if instance.device else {*aim.defines, *new} & instance.workloads.keys()
    # A service whose name on nodes has passed to another one has no workload.
    dropped = [name for name in known if instance.workloads.get(name, "") in {"", *stopped}]
    judged = [one.spec.own_name for one in command.update if one.joint]
    created = [one.workload_id for one in command.submit if not one.inherited]
    return targets.Applied(
        command.at_ms, command.actor, before.target, sorted(defined), dropped, judged, created, before.stopped
    )


def _bind_workloads(
    db: sqlite3.Connection, command: Deploy, instance: Instance, applied: targets.Applied, effects: Effects
) -> Instance:
    """Store the new definitions, and return the instance that knows which version and run has each."""
    changed: list[Asked | Adjust | Steer] = [
        *command.submit,
        *command.update,
        *command.adjust,
        *command.steer,
    ]
    ids = {one.workload_id for one in changed} | {instance.workloads[name] for name in applied.defined}
    new = {one.spec.own_name for one in command.submit}
    returned = targets.compare(applied.before, instance.target) if command.aim and command.aim.target else {}
    for row in filter(None, (queries.workload(db, workload_id) for workload_id in sorted(ids))):
        service = row.spec.own_name
        if instance.workloads.get(service) != row.workload_id:
            continue
        if service in applied.defined or service in new or service in returned:
            instance = targets.bind_version(instance, row)
        if row.rollout.inherited:
            instance = targets.record_success(instance, row)
        if service in applied.defined:
            waiting = row.rollout.next and queries.version(db, row.workload_id, row.rollout.next)
            record = waiting or VersionRecord(row.workload_id, row.version, row.spec, row.env)
            key = DefinitionKey(instance.app_id, service, instance.target.revision)
            apps.save_definition(
                db, Definition(key, record, row.workload_id in instance.done.values()), effects
            )
    left = {*returned, *(command.aim.trial.workloads if command.aim and command.aim.trial else ())} - new
    jobs = (name for name in left if _is_abandoned(db, instance, name))
    return replace(instance, abandoned=tuple(sorted({*instance.abandoned, *jobs})))


def _is_abandoned(db: sqlite3.Connection, instance: Instance, service: str) -> bool:
    """Return whether the latest workload of a service that has gone back is an unfinished run of a job."""
    row = (
        queries.workload(db, instance.workloads.get(service, ""))
        if service in instance.target.services
        else None
    )
    if row is None or instance.done.get(service) == row.workload_id:
        return False
    is_other = targets.find_definition_of(instance, row, row.version) != instance.target.services[service]
    return is_other and (service in instance.done or ends_by_itself(row.spec))


def _renew_orders(db: sqlite3.Connection, instance: Instance, effects: Effects) -> None:
    """Send the replicas that have not begun to their nodes again: they may wait for a job that is done."""
    query = """
        SELECT assignment_id, node_uid FROM assignment
        WHERE workload_id IN (SELECT value FROM json_each(?)) AND state = 'assigned' ORDER BY 1
    """
    for assignment_id, node_uid in db.execute(query, (rows.text(instance.workloads),)).fetchall():
        effects.assignment(assignment_id, node_uid, desired=True)


def _complete_left(db: sqlite3.Connection, instance: Instance, before: Before, effects: Effects) -> None:
    """Give the definitions that are no longer in use what their workloads had at the end."""
    left = targets.compare(before.target, instance.target).keys() & before.rows.keys()
    keys = [DefinitionKey(instance.app_id, name, before.target.services[name]) for name in sorted(left)]
    for definition in apps.read_definitions(db, keys):
        row = before.rows[definition.key.service]
        spec = replace(row.spec, replicas=max(1, row.wanted))
        record = VersionRecord(row.workload_id, definition.record.version, spec, row.env)
        apps.save_definition(db, replace(definition, record=record), effects)
