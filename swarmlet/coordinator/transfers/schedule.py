"""Begins the backups that files ask for at set times, and tells of those that fail.

The time of the last backup is that which the nodes report with their volumes. So a backup that was missed,
with a coordinator or a node off, is made up for as soon as it can be.
"""

from __future__ import annotations

import asyncio
from functools import partial
from typing import Final, NamedTuple

from swarmlet.coordinator.host.time_zones import shifts_of
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.transfers.application_lookup import (
    Application,
    application_of,
    owners_by_node,
    volumes_on,
)
from swarmlet.coordinator.transfers.backups import back_up
from swarmlet.coordinator.transfers.jobs import Job, Jobs
from swarmlet.coordinator.transfers.steps import Steps
from swarmlet.errors import SwarmletError
from swarmlet.model.backups import BackupRequest
from swarmlet.model.cron import next_run
from swarmlet.model.spec import BackupPolicy, Schedule

#: Seconds between two looks at the schedules.
LOOK_S: Final = 20.0
#: Seconds after which a failed backup is tried again; each further failure doubles them, up to the second.
_RETRY_S, _MOST_RETRY_S = 60.0, 3600.0


class _Try(NamedTuple):
    """The last scheduled backup of an application, after so many failed ones in a row."""

    job: Job
    began_ms: int
    failures: int
    last_failure: str


def is_due(cluster: ClusterState, application: Application, policy: BackupPolicy, now_ms: int) -> bool:
    """Return whether a time of the schedule has passed since a volume was backed up, or was deployed."""
    owners = owners_by_node(cluster, application).items()
    times = [
        volume.backed_up_ms for uid, on_node in owners for volume in volumes_on(cluster.nodes[uid], on_node)
    ]
    if not times:
        return False
    last_ms = max(times) or min(row.created_ms for row in application.workloads)
    schedule = Schedule(policy.schedule, policy.timezone, shifts=shifts_of(policy.timezone, now_ms))
    due = next_run(schedule, last_ms // 1000)
    return due is not None and due <= now_ms // 1000


class Transfers:
    """The transfers of a coordinator. Scheduled backups run one at a time: each fills a line."""

    def __init__(self, steps: Steps, tasks: asyncio.TaskGroup) -> None:
        self.steps = steps
        self.jobs = Jobs(tasks)
        self._tries: dict[str, _Try] = {}

    async def run(self) -> None:
        """Look at the schedules until cancelled, which ends all jobs too."""
        try:
            while True:
                await asyncio.sleep(LOOK_S)
                self.look()
        finally:
            self.jobs.stop()

    def look(self) -> None:
        """Begin the backup that has waited longest, if one is due."""
        cluster, now_ms = self.steps.cluster, self.steps.clock.wall_ms()
        scheduled = {
            (application := application_of(cluster, row)).name: (application, row.spec.backup)
            for row in cluster.workloads.values()
            if row.spec.backup and row.spec.backup.schedule and not row.stopping
        }
        due = {name: found for name, found in scheduled.items() if is_due(cluster, *found, now_ms)}
        if any(not last.job.view.ended for last in self._tries.values()):
            return
        self._tries = {name: last for name, last in self._tries.items() if name in due}
        for name in sorted(due, key=lambda name: self._tries[name].began_ms if name in self._tries else 0):
            if self._may_try(name, now_ms) and self._begin(*due[name], now_ms):
                return

    def _may_try(self, name: str, now_ms: int) -> bool:
        last = self._tries.get(name)
        if last is None or not last.job.view.code:
            return True
        return now_ms - last.began_ms >= 1000 * min(_RETRY_S * (1 << min(last.failures, 10)), _MOST_RETRY_S)

    def _begin(self, application: Application, policy: BackupPolicy, now_ms: int) -> bool:
        """Begin a backup; return false while another job copies its volumes."""
        name, request = (
            application.name,
            BackupRequest(folder=policy.folder, node=policy.node, keep=policy.keep),
        )
        work = partial(back_up, self.steps, application, request)
        workloads = (row.spec.name for row in application.workloads)
        try:
            job = self.jobs.start(f"{name} {now_ms}", f"the backup of {name}", workloads, work)
        except SwarmletError:
            return False
        last = self._tries.get(name)
        failure = last.job.view.stage if last and last.job.view.code else ""
        self._tries[name] = _Try(job, now_ms, last.failures + 1 if last and failure else 0, failure)
        return True

    def notes(self) -> tuple[str, ...]:
        """Return a sentence for each application whose last scheduled backup failed."""
        failures = {
            name: last.job.view.stage
            if last.job.view.code
            else ""
            if last.job.view.ended
            else last.last_failure
            for name, last in self._tries.items()
        }
        return tuple(
            f"the scheduled backup of {name} failed, and is tried again: {failure}"
            for name, failure in failures.items()
            if failure
        )
