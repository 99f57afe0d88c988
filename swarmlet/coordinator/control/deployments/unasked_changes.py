"""Keeps a deployment from changing a variable or rerunning a job when the file did not ask for it. Pure.

A release may make more of a file than the one that deployed it. Services then restart, and ``deploy`` shows
why. But a variable may be a password, and a job may be a migration.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from msgspec import UNSET
from msgspec.structs import asdict, replace

from swarmlet.coordinator.control.deployments.differences import changed_fields, differences
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.instances import list_history, list_latest
from swarmlet.coordinator.state.names import is_over
from swarmlet.model.compose_scalars import respelled
from swarmlet.model.deployment_view import KEEPS_VERSION
from swarmlet.model.names import few, to_node_name
from swarmlet.model.paths import from_root
from swarmlet.model.requests import DeployRequest
from swarmlet.model.spec import ContainerOptions, Mode, Network
from swarmlet.model.warning_classes import Harmless, WarningText
from swarmlet.model.workload import WorkloadSpec, ends_by_itself

_NAMED: Final = 5
_DEFAULT_OPTIONS: Final = asdict(ContainerOptions())


class Prepared(NamedTuple):
    """Workloads as they will be deployed, and warnings of what differs from their file."""

    specs: list[WorkloadSpec]
    warnings: tuple[WarningText, ...] = ()


def spell_variables(cluster: ClusterState, request: DeployRequest, specs: Sequence[WorkloadSpec]) -> Prepared:
    """Give unquoted variables Compose's spelling, unless they are deployed as they are written."""
    rows = {row.spec.name: row for row in list_latest(cluster, cluster.apps.find_instance(request.app))}
    spelled, kept, changed = list[WorkloadSpec](), set[str](), set[str]()
    for spec in specs:
        names = spec.env.keys() & (request.unquoted or {}).get(spec.own_name, ())
        row = rows.get(spec.name)
        before = cluster.whole_spec(row.workload_id, row.rollout.next).env if names and row else {}
        new = {name: respelled(spec.env[name]) for name in names if before.get(name) != spec.env[name]}
        kept |= names - new.keys()
        changed |= {name for name in new if before.get(name) != new[name]}
        spelled.append(replace(spec, env=spec.env | new))
    how = "True as true, 1.10 as 1.1 and 010 as 8. Put a value in quotes to keep it exactly as written"
    texts = (
        (kept, "the value is still passed as written, although Docker Compose reads"),
        (changed, "the value is now read as in Docker Compose, which reads"),
    )
    return Prepared(
        spelled,
        tuple(
            Harmless.AS_ORIGINAL.note(f"{few(sorted(names), _NAMED)}: {text} {how}")
            for names, text in texts
            if names
        ),
    )


def keep_finished_jobs(cluster: ClusterState, app: str, specs: Sequence[WorkloadSpec]) -> Prepared:
    """Leave the jobs that have succeeded as they are, if they only gain settings of their container."""
    kept = {job.name: job for job in _find_finished_jobs(cluster, app, specs)}
    warnings = (
        Harmless.AS_BEFORE.note(
            f"{spec.own_name} has already succeeded, and is not rerun for a change of {changes}. To rerun it,"
            f" run  stratoswarm stop {app}/{spec.own_name}  and deploy again"
        )
        for spec in specs
        if spec.name in kept
        if (changes := _describe_changes(kept[spec.name], spec))
    )
    # A job that ran outside the app's network cannot tell the others there that it is done.
    outside = {job.own_name for job in kept.values() if not job.together}
    return Prepared([kept.get(spec.name) or _drop_waits(spec, outside) for spec in specs], tuple(warnings))


def _describe_changes(ran: WorkloadSpec, asked: WorkloadSpec) -> str:
    """Return the settings in which a job's file differs from its run, each one once."""
    return ", ".join(dict.fromkeys(changed_fields(replace(ran, together=asked.together), asked)))


def _find_finished_jobs(
    cluster: ClusterState, app: str, specs: Sequence[WorkloadSpec]
) -> Iterator[WorkloadSpec]:
    """Yield the finished jobs that would do the same work again, each with the settings that it ran with."""
    history = list_history(cluster, cluster.apps.find_instance(app))
    rows = {row.spec.name: row for row in history if not row.stopping}
    jobs = [
        _copy_settings(spec, row.spec)
        for spec in specs
        if (row := rows.get(spec.name)) and ends_by_itself(row.spec) and is_over(cluster, row)
        if _has_same_inputs(row.spec, spec) and _only_gains_options(row.spec, spec)
    ]
    changes = differences(cluster, app, jobs, prune=False) if jobs else ()
    return (job for job, diff in zip(jobs, changes, strict=False) if diff.change in KEEPS_VERSION)


def _copy_settings(spec: WorkloadSpec, before: WorkloadSpec) -> WorkloadSpec:
    """Return a workload with the settings of an earlier run that decide how its container starts."""
    return replace(
        spec,
        container=before.container,
        files=before.files,
        health=before.health,
        mode=before.mode if spec.mode is Mode.SERVICE and spec.restart is before.restart else spec.mode,
        network=before.network if spec.network is Network.NONE else spec.network,
        pod=before.pod,
        together=spec.together if spec.together and spec.together.network_of else before.together,
        volumes=before.volumes,
    )


def _has_same_inputs(before: WorkloadSpec, after: WorkloadSpec) -> bool:
    """Return whether two versions mount the same files and volumes, in whatever way."""

    def list_inputs(spec: WorkloadSpec) -> set[tuple[str, str]]:
        filled = (one for one in spec.volumes if one.initial and (one.file or one.initial.most_files))
        return {
            *((from_root(file.path), file.digest) for file in spec.files),
            *((from_root(one.path), one.initial.digest) for one in filled if one.initial),
            *((from_root(one.path), one.name) for one in spec.volumes if not one.file),
        }

    return list_inputs(before) == list_inputs(after) and not any(one.overwrite for one in after.volumes)


def _only_gains_options(before: WorkloadSpec, after: WorkloadSpec) -> bool:
    """Return whether a container starts the same program, and keeps every option that it had."""
    old, new = (asdict(spec.container or ContainerOptions()) for spec in (before, after))
    fixed = {"entrypoint", "host", *(() if before.container is UNSET else ("directory",))}
    return all(new[name] == old[name] for name in old if name in fixed or old[name] != _DEFAULT_OPTIONS[name])


def _drop_waits(spec: WorkloadSpec, jobs: set[str]) -> WorkloadSpec:
    """Return a workload that does not wait for the jobs with these names."""
    if not (spec.together and jobs):
        return spec
    after = {name: wait for name, wait in spec.together.after.items() if to_node_name(name) not in jobs}
    return replace(spec, together=replace(spec.together, after=after))
