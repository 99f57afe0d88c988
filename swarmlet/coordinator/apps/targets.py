"""The rules by which the target of an instance and the revisions of its app change. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from typing import Final, NamedTuple

from msgspec.structs import replace

from swarmlet.coordinator.apps.records import (
    Aim,
    App,
    DefinitionKey,
    Device,
    Fleet,
    FleetRollout,
    Instance,
    Purpose,
    Revision,
    Target,
    Trial,
)
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.rollout import PROBATION_MS

#: The most revisions that an app offers, and the most deployments that are watched at a time.
MOST_REVISIONS: Final = 10


class Applied(NamedTuple):
    """What a command has done to the workloads of an instance.

    Attributes:
        at_ms: Its time.
        actor: Its sender.
        before: The target that the instance had.
        defined: The services whose workloads have a new definition.
        dropped: The services that it has pruned.
        judged: The services whose new versions take the rest of the deployment with them if they fail.
        created: The ids of its new workloads.
        stopped: The services that were stopped before it.
    """

    at_ms: int
    actor: str
    before: Target
    defined: Collection[str] = ()
    dropped: Collection[str] = ()
    judged: Collection[str] = ()
    created: Collection[str] = ()
    stopped: Collection[str] = ()


def overlay(target: Target, definitions: Mapping[str, int]) -> Target:
    """Return a target with other definitions for some services; one with 0 leaves."""
    merged = {**target.services, **definitions}
    return replace(target, services={name: revision for name, revision in merged.items() if revision})


def compare(before: Target, after: Target) -> dict[str, int]:
    """Return what :func:`overlay` needs to turn one target into another."""
    names = sorted(before.services.keys() | after.services.keys())
    changed = (name for name in names if before.services.get(name) != after.services.get(name))
    return {name: after.services.get(name, 0) for name in changed}


def retarget(app: App, instance: Instance, aim: Aim, applied: Applied) -> tuple[App, Instance]:
    """Return the records after a command. Only the instance counts if it is that of a device."""
    number = app.revisions[-1].target.revision + 1 if app.revisions else 1
    changes = dict.fromkeys(applied.dropped, 0) | dict.fromkeys(applied.defined, number)
    start = aim.target or instance.target
    target = start if instance.device else overlay(start, changes)
    if target != start or (target.services and not target.revision and not instance.device):
        target = replace(target, revision=number)
        revisions = (*app.revisions, Revision(target, applied.at_ms, applied.actor))
        app = replace(app, revisions=revisions[-MOST_REVISIONS:])
    done = {
        job: run for job, run in instance.done.items() if job in target.services and job not in aim.undone
    }
    abandoned = tuple(job for job in instance.abandoned if job in target.services)
    volumes = instance.volumes | aim.volumes
    instance = replace(
        instance, target=target, done=done, abandoned=abandoned, volumes=volumes, setback=aim.setback
    )
    if aim.keeps_schedule is not None:
        instance = replace(instance, keeps_schedule=aim.keeps_schedule)
    if aim.pulls is not None:
        instance = replace(instance, pulls=aim.pulls)
    if aim.purpose is Purpose.DEPLOY:
        return _begin_trial(app, instance, overlay(applied.before, aim.unproven), applied)
    if aim.purpose is Purpose.GIVE_UP:
        return _end_trial(app, instance, aim, applied.at_ms)
    is_changed = applied.before.services and compare(applied.before, target)
    return replace(app, previous=applied.before if is_changed else app.previous), replace(instance, trials=())


def _begin_trial(app: App, instance: Instance, good: Target, applied: Applied) -> tuple[App, Instance]:
    """Return the records after a deployment. One that is unfinished becomes a part of it."""
    is_changed = bool(compare(applied.before, instance.target))
    if not good.services or not (is_changed or applied.judged):
        return app, instance
    trials, previous, created = [*instance.trials], app.previous, {*applied.created}
    stopped = (applied.before.services.keys() - instance.target.services.keys()) & {*applied.stopped}
    services = {*compare(good, instance.target), *applied.judged}
    if trials and not trials[-1].workloads.keys().isdisjoint(compare(good, applied.before)):
        unfinished = trials.pop()
        good, previous = replace(good, revision=unfinished.good.revision), unfinished.previous
        created.update(unfinished.created)
        stopped.update(unfinished.stopped)
    workloads = {name: instance.workloads.get(name, "") for name in sorted(services)}
    watched = [trial for trial in trials if applied.at_ms - trial.at_ms < PROBATION_MS]
    new = tuple(key for key in workloads.values() if key in created)
    revision, were_stopped = instance.target.revision, tuple(sorted(stopped))
    watched.append(Trial(revision, applied.at_ms, workloads, good, previous, new, were_stopped))
    app = replace(app, previous=good) if is_changed else app
    return app, replace(instance, trials=tuple(watched[-MOST_REVISIONS:]))


def _end_trial(app: App, instance: Instance, aim: Aim, at_ms: int) -> tuple[App, Instance]:
    """Return the records after a deployment was taken back; no later one can lead to what it had brought."""
    if (failed := aim.trial) is None or failed not in instance.trials:
        return app, instance
    place = instance.trials.index(failed)
    undone = {
        name: revision
        for name in failed.workloads
        if (revision := failed.good.services.get(name, 0)) == instance.target.services.get(name, 0)
    }
    later = tuple(replace(trial, good=overlay(trial.good, undone)) for trial in instance.trials[place + 1 :])
    if later or instance.target.revision > failed.revision:
        previous = app.previous and overlay(app.previous, undone)
    else:
        previous = failed.good if compare(failed.good, instance.target) else failed.previous
    revisions = tuple(
        replace(one, failure=aim.failure, failed_ms=at_ms)
        if failed.good.revision < one.target.revision == failed.revision
        else one
        for one in app.revisions
    )
    trials = (*instance.trials[:place], *later)
    return replace(app, previous=previous, revisions=revisions), replace(instance, trials=trials)


def end_app(app: App, instance: Instance) -> tuple[App, Instance]:
    """Return the records of a removed app. What its jobs have done stays true of its data."""
    removed = replace(instance, target=Target(), trials=(), versions={}, abandoned=(), setback=None)
    device = instance.device and Device(
        instance.device.node_uid, instance.device.serial, exchange=instance.device.exchange
    )
    fleet = app.fleet and Fleet(app.fleet.settings, rollout=FleetRollout(app.fleet.rollout.number + 1))
    return (
        replace(app, revisions=(), previous=None, fleet=fleet),
        replace(removed, keeps_schedule=False, pulls=None, device=device),
    )


def find_definition_of(instance: Instance, row: WorkloadRecord, version: int | None) -> int:
    """Return the revision that brought the definition of a workload's version; 0 if that is unknown."""
    is_latest = instance.workloads.get(row.spec.own_name) == row.workload_id
    return instance.versions.get(row.spec.own_name, {}).get(version or 0, 0) if is_latest else 0


def bind_version(instance: Instance, row: WorkloadRecord) -> Instance:
    """Return an instance in which the newest version of a workload has the definition of the target."""
    service = row.spec.own_name
    if not (revision := instance.target.services.get(service)):
        return instance
    versions = instance.versions.get(service, {}) | {row.rollout.next or row.version: revision}
    return replace(instance, versions=instance.versions | {service: versions})


def follow_version(instance: Instance, before: WorkloadRecord, after: WorkloadRecord) -> Instance:
    """Return an instance after one of its workloads has got another version.

    A new version has the definition of the one that it is made from, until a deployment says otherwise. If
    the workload goes back to an earlier version, its part of the target goes with it.
    """
    service, old, new = after.spec.own_name, before.rollout, after.rollout
    if not (revision := find_definition_of(instance, before, before.version)):
        return instance
    known = instance.versions[service]
    versions = {after.version: revision, new.next or 0: known.get(old.next or 0, revision)} | known
    versions = {
        number: versions[number] for number in sorted({after.version, *new.other_versions} & {*versions})
    }
    target = instance.target
    if new.newest == old.newest and service in target.services:
        target = overlay(target, {service: versions[new.next or after.version]})
    done = {job: run for job, run in instance.done.items() if run != after.workload_id}
    return replace(instance, target=target, versions=instance.versions | {service: versions}, done=done)


def record_success(instance: Instance, row: WorkloadRecord) -> Instance:
    """Return an instance on whose data the run of a job has succeeded."""
    job = row.spec.own_name
    abandoned = tuple(other for other in instance.abandoned if other != job)
    return replace(instance, done=instance.done | {job: row.workload_id}, abandoned=abandoned)


def list_keys(app_id: str, target: Target | None) -> list[DefinitionKey]:
    """Return the keys of the definitions in a target."""
    return [DefinitionKey(app_id, *pair) for pair in target.services.items()] if target else []


def list_needed(app: App, instances: Iterable[Instance]) -> set[DefinitionKey]:
    """Return the definitions that an app offers, or that one of its instances has or can go back to."""
    targets = [app.previous, *(revision.target for revision in app.revisions)]
    targets += (app.fleet.current, app.fleet.rollout.before) if app.fleet else ()
    pairs = set[tuple[str, int]]()
    for instance in instances:
        targets += (instance.device.pin, instance.device.given.target) if instance.device else ()
        targets += (
            instance.target,
            *(one for trial in instance.trials for one in (trial.good, trial.previous)),
        )
        pairs.update((name, one) for name, versions in instance.versions.items() for one in versions.values())
    pairs.update(pair for target in targets if target for pair in target.services.items())
    return {DefinitionKey(app.app_id, *pair) for pair in pairs}
