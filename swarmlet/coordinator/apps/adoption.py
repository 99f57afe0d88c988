"""Works out the records of a store that has only workloads, from their names and times. Pure."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from swarmlet.coordinator.apps.definitions import is_same_definition, may_be_job
from swarmlet.coordinator.apps.records import Definition, DefinitionKey, Instance, Revision, Target, Trial
from swarmlet.coordinator.apps.registry import Registry
from swarmlet.coordinator.apps.targets import overlay
from swarmlet.model.records import InstanceId, VersionRecord, WorkloadRecord
from swarmlet.model.workload import ends_by_itself

#: The revisions of an adopted app: the version before of each service, and what it has now.
_EARLIER: Final = 1
_PRESENT: Final = 2


class Past(NamedTuple):
    """What a store knows of a workload besides its row: its other versions, and how it has ended."""

    find_version: Callable[[str, int], VersionRecord | None]
    has_succeeded: Callable[[WorkloadRecord], bool]
    has_ended: Callable[[WorkloadRecord], bool]


def adopt_names(workloads: Iterable[WorkloadRecord]) -> Registry:
    """Return the apps and instances that some workloads would have left, stopped and removed ones too."""
    registry = Registry()
    for row in _sort(workloads):
        if row.spec.app:
            registry.enter(row.instance, row.workload_id, row.spec)
    return registry


def _sort(rows: Iterable[WorkloadRecord]) -> list[WorkloadRecord]:
    return sorted(rows, key=lambda row: (row.created_ms, not row.stopping, row.workload_id))


def adopt_target(
    registry: Registry, instance_id: InstanceId, workloads: Iterable[WorkloadRecord], past: Past
) -> None:
    """Give an instance and its app the revisions and the done jobs that its ``workloads`` show."""
    instance, rows = registry.instances[instance_id], _sort(workloads)
    latest = {*instance.workloads.values()}
    members = [row for row in rows if row.workload_id in latest and not row.rollout.dropped]
    done = _find_done(rows, members, past)
    definitions, versions = list[Definition](), dict[str, dict[int, int]]()
    for row in members:
        service = row.spec.own_name
        records, versions[service] = _list_versions(row, past)
        if (run := done.get(service)) and run is not row:
            records[_EARLIER] = VersionRecord(run.workload_id, run.version, run.spec, run.env)
        definitions += (
            Definition(DefinitionKey(instance.app_id, service, number), record, service in done)
            for number, record in records.items()
        )
    target = Target(_PRESENT if members else 0, {row.spec.own_name: _PRESENT for row in members})
    instance = Instance(instance_id, instance.app_id, instance.workloads, target, versions=versions)
    earlier = {one.key.service for one in definitions if one.key.revision == _EARLIER}
    trials = _find_trials(instance, members, earlier)
    on_trial = {name for trial in trials for name in trial.workloads}
    repeated = {row.spec.own_name for row in members if done.get(row.spec.own_name, row) is not row}
    ended = {row.spec.own_name for row in members if row.stopping or past.has_ended(row)}
    abandoned = sorted((repeated & ended) - on_trial)
    target = overlay(target, dict.fromkeys(abandoned, _EARLIER))
    changed = _list_last_changed([row for row in members if row.spec.own_name in earlier - repeated])
    previous = overlay(replace(target, revision=_EARLIER), dict.fromkeys(changed, _EARLIER))
    at_ms = max((row.rollout.deployed_ms or row.created_ms for row in members), default=0)
    revisions = [Revision(previous)] * bool(changed) + [Revision(target, at_ms)] * bool(members)
    app = registry.apps[instance.app_id]
    registry.put(
        [replace(app, revisions=tuple(revisions), previous=previous if changed else None)],
        [
            replace(
                instance,
                target=target,
                trials=trials,
                done={job: run.workload_id for job, run in done.items()},
                abandoned=tuple(abandoned),
            )
        ],
        definitions,
    )


def _find_done(
    rows: Sequence[WorkloadRecord], members: Sequence[WorkloadRecord], past: Past
) -> dict[str, WorkloadRecord]:
    """Return the last successful run of each job; one that was stopped was meant to run again."""
    jobs = {row.spec.own_name for row in members if ends_by_itself(row.spec) or past.has_succeeded(row)}
    runs = (row for row in rows if row.spec.own_name in jobs and may_be_job(row.spec))
    last = {row.spec.own_name: row for row in runs if past.has_succeeded(row)}
    return {job: run for job, run in last.items() if not run.stopping}


def _list_versions(row: WorkloadRecord, past: Past) -> tuple[dict[int, VersionRecord], dict[int, int]]:
    """Return the definitions of a workload by their revisions, and the revision of each of its versions."""
    rollout, own = row.rollout, VersionRecord(row.workload_id, row.version, row.spec, row.env)
    present = (rollout.next and past.find_version(row.workload_id, rollout.next)) or own
    number = rollout.good or rollout.previous or (rollout.probation.previous if rollout.probation else None)
    earlier = own if present is not own else past.find_version(row.workload_id, number) if number else None
    if earlier is None:
        return {_PRESENT: present}, {present.version: _PRESENT}
    # A restart stores the same sealed variables again.
    if earlier.env == present.env and is_same_definition(earlier.spec, present.spec):
        return {_PRESENT: present}, {earlier.version: _PRESENT, present.version: _PRESENT}
    return {_EARLIER: earlier, _PRESENT: present}, {earlier.version: _EARLIER, present.version: _PRESENT}


def _find_trials(
    instance: Instance, members: Sequence[WorkloadRecord], earlier: set[str]
) -> tuple[Trial, ...]:
    """Return the last deployment that can still go back: the versions and the runs that have its time."""
    if not (at_ms := max((row.rollout.deployed_ms for row in members), default=0)):
        return ()
    rows = (row for row in members if at_ms in {row.rollout.deployed_ms, row.created_ms})
    workloads = {row.spec.own_name: row.workload_id for row in rows}
    good = overlay(
        Target(_EARLIER, instance.target.services), dict.fromkeys(earlier & {*workloads}, _EARLIER)
    )
    created = tuple(row.workload_id for row in members if row.created_ms == at_ms)
    return (Trial(_PRESENT, at_ms, workloads, good, created=created),)


def _list_last_changed(rows: Sequence[WorkloadRecord]) -> list[str]:
    """Return the services that the last update changed."""
    times_ms = {row.spec.own_name: row.rollout.deployed_ms or row.rollout.since_ms for row in rows}
    last_ms = max(times_ms.values(), default=0)
    return [service for service, at_ms in times_ms.items() if at_ms == last_ms]
