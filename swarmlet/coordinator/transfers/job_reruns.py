"""Decides which jobs run when the data of an instance has moved or a part of it was restored. Pure."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.apps.definitions import fingerprint_job, is_job
from swarmlet.coordinator.apps.records import Aim, Instance, Purpose
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.dependencies import awaited_among
from swarmlet.coordinator.state.instances import find_latest
from swarmlet.coordinator.state.job_results import Outcome, find_done, list_reached, locate_result
from swarmlet.coordinator.state.names import is_over, make_workload_id
from swarmlet.coordinator.state.rendering import find_definition, render
from swarmlet.coordinator.state.stored_specs import Sealer
from swarmlet.coordinator.store.command import ACTOR
from swarmlet.coordinator.store.work_commands import Deploy
from swarmlet.model.pulls import Finding, Pulled
from swarmlet.model.volumes import Key, key_of
from swarmlet.model.workload import WorkloadSpec


class Reruns(NamedTuple):
    """The jobs that run, and those that count as done from now on in these versions."""

    running: Sequence[WorkloadSpec] = ()
    inherited: Sequence[WorkloadSpec] = ()


class BackedUpJobs(NamedTuple):
    """The fingerprints of the jobs that had succeeded at a backup, and what the tags of its images meant."""

    done: Mapping[str, str]
    found: Sequence[Finding]

    def include(self, job: WorkloadSpec) -> bool:
        """Return whether a version of a job had succeeded."""
        pulled = job.pulled or Pulled()
        digests = pulled.steps | {job.image or "": pulled.digest}
        own = (one for one in self.found if one.name == job.own_name)
        is_same_image = all(digests.get(one.image, "") in {"", one.digest} for one in own)
        return is_same_image and self.done.get(job.own_name) == fingerprint_job(job)


def _list_awaited_jobs(
    cluster: ClusterState, instance: Instance, specs: Sequence[WorkloadSpec]
) -> list[WorkloadSpec]:
    """Return the jobs of the target that a service waits for, unless a user has stopped them."""
    jobs = []
    for spec in awaited_among(specs):
        definition = find_definition(
            cluster, instance, spec.own_name, instance.target.services[spec.own_name]
        )
        row = find_latest(cluster, instance.instance_id, spec.own_name)
        is_stopped = row is None or (row.stopping and spec.own_name not in instance.abandoned)
        if definition and is_job(definition) and spec.replicas and not is_stopped:
            jobs.append(spec)
    return jobs


def find_reruns_of_move(cluster: ClusterState, instance: Instance) -> Reruns:
    """Return the jobs whose results do not move with the volumes."""
    specs = [*render(cluster, instance, instance.target).values()]
    jobs = _list_awaited_jobs(cluster, instance, specs)
    return Reruns([job for job in jobs if locate_result(cluster, specs, job) is Outcome.FLEETING])


def find_reruns_of_restore(
    cluster: ClusterState, instance: Instance, restored: Collection[Key], backup: BackedUpJobs
) -> Reruns:
    """Return what becomes of the jobs when only some volumes are restored.

    Args:
        cluster: The cluster.
        instance: The instance, whose services keep their versions.
        restored: The volumes.
        backup: The jobs whose results are in those.
    """
    specs = [*render(cluster, instance, instance.target).values()]
    running, inherited = list[WorkloadSpec](), list[WorkloadSpec]()
    for job in _list_awaited_jobs(cluster, instance, specs):
        reached = list_reached(specs, job)
        names = {spec.name for spec in reached} | {
            key_of(spec, 0, one)[0] for spec in reached for one in spec.volumes
        }
        run = find_done(cluster, instance, job.own_name)
        is_shared = run is not None and backup.include(cluster.unseal(run))
        if locate_result(cluster, specs, job, restored) is Outcome.FLEETING:
            running.append(job)
        elif not is_shared and any(key[0] in names for key in restored):
            (inherited if backup.include(job) else running).append(job)
    return Reruns(running, inherited)


def make_command(
    cluster: ClusterState, instance: Instance, reruns: Reruns, now_ms: int, *, is_restore: bool
) -> Deploy:
    """Return the command that gives each of the jobs a new workload."""
    sealer, jobs = Sealer(cluster.keys), (*reruns.running, *reruns.inherited)
    asked = (sealer.asked(make_workload_id(instance, job, now_ms), job) for job in jobs)
    latest = filter(None, (find_latest(cluster, instance.instance_id, job.own_name) for job in jobs))
    aim = Aim(Purpose.RESTORE, undone=tuple(job.own_name for job in reruns.running))
    return Deploy(
        at_ms=now_ms,
        actor=ACTOR,
        app=cluster.apps.apps[instance.app_id].name,
        stop=tuple(row.workload_id for row in latest if not is_over(cluster, row)),
        submit=tuple(
            replace(one, returns=cluster.keeps_apps, inherited=job in reruns.inherited)
            for one, job in zip(asked, jobs, strict=True)
        ),
        aim=aim if is_restore and cluster.keeps_apps else UNSET,
        instance=instance.instance_id if instance.device else UNSET,
    )
