"""Begins the backups that files ask for at set times, and tells of those that fail.

The time of the last backup is that which the nodes report with their volumes. So a backup that was missed,
with a coordinator or a node off, is made up for as soon as it can be. A full disk can lose that report, and
each further backup would delete an older one. So the folder decides: a scheduled time gets one backup there.
"""

from __future__ import annotations

import asyncio
import copy
import itertools
import shutil
from collections.abc import Iterable, Iterator
from functools import cache, partial
from pathlib import Path
from typing import TYPE_CHECKING, Final, NamedTuple

from swarmlet.clock import spoken
from swarmlet.coordinator.apps.operations import Claim, Operation
from swarmlet.coordinator.apps.runner import Job, Jobs
from swarmlet.coordinator.host.time_zones import shifts_of
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.devices import DeviceView, find_place
from swarmlet.coordinator.transfers import missing_backups
from swarmlet.coordinator.transfers.application_lookup import (
    Application,
    application_named,
    make_origin,
    owners_by_node,
    volumes_on,
)
from swarmlet.coordinator.transfers.backups import (
    back_up,
    lender_of,
    list_backups,
    stopped_with_data,
    why_unreachable,
    without_command,
)
from swarmlet.coordinator.transfers.destinations import schedule_note, schedules
from swarmlet.coordinator.transfers.steps import Steps
from swarmlet.coordinator.transfers.working_versions import for_backup, is_updating
from swarmlet.errors import Code, SwarmletError
from swarmlet.model.backups import BackupRequest
from swarmlet.model.cron import next_run
from swarmlet.model.fleets import AT_NODE, at_node
from swarmlet.model.in_place import advise_other_tool, list_foreign_data
from swarmlet.model.membership import ONLINE
from swarmlet.model.names import few
from swarmlet.model.notes import Note
from swarmlet.model.problems import ProblemKind
from swarmlet.model.spec import BackupPolicy, Schedule

if TYPE_CHECKING:
    from swarmlet.coordinator.transfers.backup_upload import BackupUpload

#: Seconds between two looks at the schedules.
LOOK_S: Final = 20.0
#: Seconds in which nodes connect to a new leader.
_RETURN_S: Final = 20.0
#: Looks between two checks that the folders still have the last backups.
_LOOKS_PER_CHECK: Final = 30
#: Seconds after which a failed backup is tried again; each further failure doubles them, up to the second.
_RETRY_S, _MOST_RETRY_S = 60.0, 3600.0
#: Seconds after which a due backup counts as missed, although it has not failed.
OVERDUE_S: Final = 3 * 3600
#: Seconds for which a backup waits unnoticed for a replica that has to run its command, as in an update.
_COMMAND_WAIT_S: Final = 120
#: Seconds for which a backup waits for an update to succeed or fail.
_UPDATE_WAIT_S: Final = 900
#: The scheduled backups of devices that run at the same time; each has its own line.
_DEVICES_AT_ONCE: Final = 8

_Scheduled = dict[str, tuple[Application, BackupPolicy]]


class _Try(NamedTuple):
    """The last scheduled backup of an application, after so many failed ones in a row."""

    job: Job
    began_ms: int
    failures: int
    last_failure: str
    #: The command that makes the same backup.
    command: str

    @property
    def failure(self) -> str:
        """Why the last backup that has ended failed; empty if it did not."""
        view = self.job.view
        if view.code == Code.REQUEST_REFUSED:  # nobody has sent a request
            return "; ".join(filter(None, map(view.fields.get, ("detail", "hint"))))
        return view.stage if view.code else "" if view.ended else self.last_failure


def is_due(
    cluster: ClusterState, application: Application, policy: BackupPolicy, now_ms: int, newest_ms: int = 0
) -> bool:
    """Return whether a time of the schedule has passed since a volume was backed up, or was deployed.

    ``newest_ms`` is the time of the newest backup in the folder, if that is known.
    """
    cluster = find_place(cluster, application.workloads[0])
    owners = owners_by_node(cluster, application).items()
    times = [
        volume.backed_up_ms for uid, on_node in owners for volume in volumes_on(cluster.nodes[uid], on_node)
    ]
    if not times and not any(owner.folder for _, on_node in owners for owner in on_node):
        return False
    last_ms = max(times, default=0) or min(row.created_ms for row in application.workloads)
    return _has_passed(policy, max(last_ms, newest_ms), now_ms)


def _has_passed(policy: BackupPolicy, since_ms: int, now_ms: int) -> bool:
    """Return whether a schedule has had one of its times since a moment."""
    schedule = Schedule(policy.schedule, policy.timezone, shifts=shifts_of(policy.timezone, now_ms))
    due = next_run(schedule, since_ms // 1000)
    return due is not None and due <= now_ms // 1000


class Transfers:
    """The transfers of a coordinator. Scheduled backups fill lines, so only those of devices run together."""

    def __init__(self, steps: Steps, tasks: asyncio.TaskGroup, scratch: Path) -> None:
        self.steps = steps
        #: The directory for a backup that passes through the coordinator.
        self.scratch = scratch
        self.jobs = Jobs(tasks, steps.finish)
        self._began_s = steps.clock.boot()
        #: The backup that a browser has uploaded, once one has.
        self.upload: BackupUpload | None = None
        #: The last backup of the cluster for the off-site copies, if it has failed.
        self.failed_cluster_backup: Note | None = None
        self._policies: dict[str, BackupPolicy] = {}
        self._tries: dict[str, _Try] = {}
        #: The time of the newest backup that each application was found to have in its folder.
        self._newest_ms: dict[str, int] = {}
        #: The Unix second since which this coordinator knows each backup to be due.
        self._due: dict[str, int] = {}
        #: The services of each application whose backup waits until they run.
        self._awaited: dict[str, list[str]] = {}
        self._partial: list[Note] = []
        #: When each device of a fleet was last found to need no backup, and by which settings.
        self._checked: dict[str, tuple[int, BackupPolicy]] = {}

    def within(self, cluster: ClusterState) -> Transfers:
        """Return the same jobs, with the steps for the workloads of another state."""
        other = copy.copy(self)
        other.steps = self.steps.within(cluster)
        return other

    def load(self, operations: Iterable[Operation]) -> None:
        """Take the stored operations, and hold what they hold before the scheduler's first plan."""
        for operation in operations:
            job = self.jobs.add_stored(operation)
            self.steps.cluster.holds.update(job.holds or {})

    @property
    def expects_nodes(self) -> bool:
        """Whether this leader is new, and some nodes that ran under the last one have not found it yet."""
        cluster = self.steps.cluster
        online = (uid for uid, node in cluster.nodes.items() if node.state in ONLINE)
        is_new = self.steps.clock.boot() < self._began_s + _RETURN_S
        return is_new and not all(map(cluster.has_said_hello, online))

    async def await_nodes(self) -> None:
        """Return when this leader expects no more nodes."""
        await self.steps.until(lambda: not self.expects_nodes, _RETURN_S)

    async def run(self) -> None:
        """Look at the schedules until cancelled, which ends all jobs too."""
        try:
            await self.clear_scratch()  # after a crash
            for looks in itertools.count(1):
                await asyncio.sleep(LOOK_S)
                self.look()
                if looks % _LOOKS_PER_CHECK == 0:
                    await missing_backups.check_folders(self.steps)
                if self.upload:
                    self.upload.drop_if_abandoned()
        finally:
            self.jobs.stop()
            if self.upload:
                self.upload.drop()

    async def clear_scratch(self) -> None:
        """Delete what a restore has stored on the coordinator's disk."""
        await asyncio.to_thread(shutil.rmtree, self.scratch, ignore_errors=True)

    def look(self) -> None:
        """Begin the backup that has waited longest, if one is due."""
        cluster, now_ms = self.steps.cluster, self.steps.clock.wall_ms()
        scheduled = schedules(cluster)
        self._policies = {name: policy for name, (_, policy) in scheduled.items()}
        scheduled = self._with_devices(scheduled, now_ms)
        newest = self._newest_ms = {name: self._newest_ms.get(name, 0) for name in scheduled}
        due = [name for name, found in scheduled.items() if is_due(cluster, *found, now_ms, newest[name])]
        self._due = {name: self._due.get(name, now_ms // 1000) for name in due}
        # A backup without the command's dump would push out one that has it.
        self._awaited = {
            name: without_command(find_place(cluster, one.workloads[0]), one)
            for name, (one, _) in scheduled.items()
            if name in self._due
        }
        ordinary = (one for one, _ in scheduled.values() if not one.place)
        self._partial = [note for one in ordinary for note in _describe_partial(cluster, one)]
        running = {name for name, last in self._tries.items() if not last.job.view.ended}
        self._tries = {
            name: last for name, last in self._tries.items() if name in running or name in self._due
        }
        for name in sorted(due, key=lambda name: self._tries[name].began_ms if name in self._tries else 0):
            alike = sum((AT_NODE in one) == (AT_NODE in name) for one in running)
            has_room = name not in running and alike < (_DEVICES_AT_ONCE if AT_NODE in name else 1)
            if (
                has_room
                and self._may_try(scheduled[name][0], now_ms)
                and self._begin(*scheduled[name], now_ms)
            ):
                running.add(name)

    def _with_devices(self, scheduled: _Scheduled, now_ms: int) -> _Scheduled:
        """Return scheduled backups with the devices that are connected and due in place of each fleet."""
        cluster, result, before = self.steps.cluster, _Scheduled(), self._checked
        self._checked = {}
        for name, (application, policy) in scheduled.items():
            if not (row := application.workloads[0]).is_pattern:
                result[name] = application, policy
                continue
            has_passed = cache(partial(_has_passed, policy, now_ms=now_ms))
            for node_uid, key in cluster.apps.list_devices(
                cluster.apps.instances[row.instance].app_id
            ).items():
                if key in before and before[key][1] == policy and not has_passed(before[key][0]):
                    self._checked[key] = before[key]
                elif node_uid in cluster.nodes and not why_unreachable(cluster, cluster.nodes[node_uid]):
                    own = application_named(DeviceView(cluster, key), name)
                    is_running = own is not None and not all(one.stopping for one in own.workloads)
                    newest_ms = self._newest_ms.get(own.title, 0) if own else 0
                    if own and is_running and is_due(cluster, own, policy, now_ms, newest_ms):
                        result[own.title] = own, policy
                    else:
                        self._checked[key] = now_ms, policy
        return result

    def _may_try(self, application: Application, now_ms: int) -> bool:
        name = application.title
        last, waited_s = self._tries.get(name), now_ms // 1000 - self._due[name]
        if self._awaited[name] or (is_updating(application) and waited_s < _UPDATE_WAIT_S):
            return False
        if last is None or not last.job.view.code:
            return True
        return now_ms - last.began_ms >= 1000 * min(_RETRY_S * (1 << min(last.failures, 10)), _MOST_RETRY_S)

    def _begin(self, application: Application, policy: BackupPolicy, now_ms: int) -> bool:
        """Begin a backup; return false while another job copies its volumes."""
        name, work = application.title, partial(self._back_up_once, application, policy)
        try:
            job = self.jobs.add(
                f"{name} {now_ms}", f"the backup of {name}", Claim.of_rows(application.workloads)
            )
        except SwarmletError:
            return False
        self.jobs.launch(job, work, can_cancel=True)
        last = self._tries.get(name)
        failure = last.failure if last and last.job.view.code else ""
        node = policy.node and f" --node {policy.node}"
        command = f"stratoswarm backup {name} --folder {policy.folder}{node}"
        self._tries[name] = _Try(job, now_ms, last.failures + 1 if last and failure else 0, failure, command)
        return True

    async def _back_up_once(self, application: Application, policy: BackupPolicy, job: Job) -> None:
        """Back up an application, unless its folder has a backup since the last time of the schedule."""
        steps = self.steps.within(find_place(self.steps.cluster, application.workloads[0]))
        name = application.title
        # What it lacks is a problem for as long as that lasts.
        request = BackupRequest(folder=policy.folder, node=policy.node, keep=policy.keep, partial=True)
        listed = await list_backups(steps, lender_of(steps.cluster, request), policy.folder, application.name)
        now_ms = steps.clock.wall_ms()
        # One from the future was made by a wrong clock, and would put off all others until then.
        origin = make_origin(steps.cluster, name)
        own = (one for one in listed if one.app == application.name and one.origin.may_be(origin))
        newest_ms = max((one.made_ms for one in own if one.made_ms <= now_ms), default=0)
        if is_due(steps.cluster, application, policy, now_ms, newest_ms):
            await back_up(steps, for_backup(steps.cluster, application), request, job)
            newest_ms = now_ms
        else:
            job.report(f"the host folder {policy.folder} already has the backup for this time")
        self._newest_ms[name] = newest_ms

    @property
    def is_backing_up(self) -> bool:
        """Whether scheduled backups run or wait for their first try, and have not been due for long."""
        now_s = self.steps.clock.wall_ms() // 1000
        waiting = (
            name for name in self._due if name not in self._tries or not self._tries[name].job.view.ended
        )
        return any(now_s - self._due[name] < OVERDUE_S for name in waiting if not self._awaited[name])

    def notes(self) -> tuple[Note, ...]:
        """Return a note for each application whose scheduled backup has failed, is overdue or will fail."""
        now_s, notes = self.steps.clock.wall_ms() // 1000, []
        for name, since_s in self._due.items():
            key, subject = f"backup:{name}", f"the scheduled backup of {name}"
            if name in self._tries and (failure := self._tries[name].failure):
                step = f"fix the cause; then, to back up right away:  {self._tries[name].command}"
                notes.append(Note(key, f"{subject} failed, and will be retried", failure, step))
            elif (awaited := self._awaited[name]) and now_s - since_s > _COMMAND_WAIT_S:
                why = f"{few(awaited, 3)} must be running for its backup command, but is not"
                notes.append(Note(key, f"{subject} cannot start", why, _advise_why(name, awaited[0])))
            elif now_s - since_s > OVERDUE_S:
                is_running = name in self._tries and not self._tries[name].job.view.ended
                why = (
                    "the backup is still running"
                    if is_running
                    else "the backup is waiting for another volume transfer to finish"
                )
                notes.append(Note(key, f"{subject} is {spoken(now_s - since_s)} overdue", why))
        notes += (
            *self._partial,
            *missing_backups.describe_missing(self.steps.cluster),
            *filter(None, [self.failed_cluster_backup]),
        )
        # A note on the folder replaces that of the failure which it causes.
        notes += filter(None, (schedule_note(self.steps.cluster, *item) for item in self._policies.items()))
        missed = {note.key: note._replace(kind=ProblemKind.BACKUP_MISSED) for note in notes}
        return (*missed.values(), *map(_describe_stalled, self.jobs.list_stalled_holders()))


def _advise_why(title: str, service: str) -> str:
    app, _, node = title.partition(AT_NODE)
    return f"stratoswarm why {at_node(f'{app}/{service}', node)}"


def _describe_partial(cluster: ClusterState, application: Application) -> Iterator[Note]:
    """Yield a note for each kind of data that the scheduled backups of an app lack."""
    name = application.title
    lacks = f"the scheduled backups of {name} do not include"
    stopped = stopped_with_data(cluster, application)
    if stopped := stopped and stopped_with_data(cluster, for_backup(cluster, application)):
        step = "start or scale up that workload, or remove it from the file and deploy with --prune"
        yield Note(f"backup-partial:{name}", f"{lacks} {few(stopped, 3)}, which is stopped", step=step)
    if foreign := list_foreign_data([row.spec for row in application.workloads]):
        step = f"{advise_other_tool(foreign)};  then deploy"
        yield Note(f"backup-foreign:{name}", f"{lacks} {few(foreign, 3)}", step=step)


def _describe_stalled(job: Job) -> Note:
    """Return the note on an operation that holds an app while it waits for a node."""
    why, _, way_out = job.view.stage.partition("; ")
    return Note(f"operation:{job.view.id}", f"{job.view.name} cannot finish", why, way_out)
