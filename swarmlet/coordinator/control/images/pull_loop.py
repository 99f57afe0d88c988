"""Pulls the images of applications at their times (``deploy --every``), and lets nodes drop earlier ones.

A pull is a deployment of what the cluster has, by the coordinator itself. All that it has to remember stands
in the workloads, so a coordinator that was off catches up.
"""

from __future__ import annotations

import asyncio
import logging
import secrets
from collections import defaultdict
from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from swarmlet.coordinator.control.access.roles import Role
from swarmlet.coordinator.control.context import Context, Services
from swarmlet.coordinator.control.deployments.backups_before import back_up_first
from swarmlet.coordinator.control.deployments.dependents import with_dependents
from swarmlet.coordinator.control.deployments.deploy import enact
from swarmlet.coordinator.control.deployments.differences import differences
from swarmlet.coordinator.control.deployments.job_runs import decide_jobs
from swarmlet.coordinator.control.deployments.plans import Occasion, Plan
from swarmlet.coordinator.control.images import pull_rules
from swarmlet.coordinator.control.images.deployment_images import NEW, errand_for, note
from swarmlet.coordinator.control.images.image_survey import Outcome, Survey
from swarmlet.coordinator.host.time_zones import shifts_of
from swarmlet.coordinator.nodes.image_requests import remove_images, tidy_images
from swarmlet.coordinator.state.names import shown_name
from swarmlet.errors import SwarmletError
from swarmlet.model.cron import next_run
from swarmlet.model.pulls import Pulled
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.requests import DeployRequest
from swarmlet.model.rollout import Obstacle, Phase
from swarmlet.model.spec import Mode, Schedule
from swarmlet.model.steps import all_images
from swarmlet.model.workload import WorkloadSpec

logger = logging.getLogger("swarmlet.coordinator.api.pull_loop")

#: Seconds between two looks at the workloads.
_LOOK_S: Final = 5.0
#: Milliseconds after which a registry or a node that was away is asked again.
RETRY_MS: Final = 15 * 60_000


def is_due(pulled: Pulled, now_ms: int) -> bool:
    """Return whether a time of the schedule has come since the registry was asked last."""
    if not pulled.every:
        return False
    schedule = Schedule(pulled.every, shifts=shifts_of(pulled.timezone, now_ms))
    at = next_run(schedule, pulled.checked_ms // 1000)
    return at is not None and at * 1000 <= now_ms


class PullLoop:
    """Looks after the workloads whose images were pulled, and after the images that nodes keep."""

    def __init__(self, services: Services) -> None:
        self._services = services
        #: The applications that are being pulled; a workload without one is its own.
        self._pulling: set[tuple[str, str]] = set()
        #: The earliest time for the next question about each workload that got no answer.
        self._retry_ms: dict[str, int] = {}
        #: The last failure of each workload that is in the events, with the time of the pull before it.
        self._reported: dict[str, tuple[int, str]] = {}
        #: The version, and its last try, for which each node has dropped earlier images of each workload.
        self._tidied: dict[tuple[str, str], tuple[int, str]] = {}
        self._unused = pull_rules.UnusedImages()

    async def run(self) -> None:
        """Pull and tidy until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            while True:
                await asyncio.sleep(_LOOK_S)
                self.look(tasks)
                for uid, names in self._unused.due(self._services.cluster).items():
                    tasks.create_task(remove_images(self._services.members, uid, names))

    def look(self, tasks: asyncio.TaskGroup) -> None:
        """Start what is due, in ``tasks``: a slow pull holds up no other application."""
        cluster, now_ms = self._services.cluster, self._services.clock.wall_ms()
        names = {row.spec.name for row in cluster.listed.values() if row.spec.pulled and not row.stopping}
        rows = pull_rules.newest(row for row in cluster.listed.values() if row.spec.name in names).values()
        self._retry_ms = {name: at_ms for name, at_ms in self._retry_ms.items() if at_ms > now_ms}
        self._tidied = {key: done for key, done in self._tidied.items() if key[0] in cluster.workloads}
        self._reported = {name: last for name, last in self._reported.items() if name in cluster.workloads}
        due: defaultdict[tuple[str, str], list[WorkloadRecord]] = defaultdict(list)
        for row in filter(self._is_steady, rows):
            if row.spec.pulled and is_due(row.spec.pulled, now_ms) and row.workload_id not in self._retry_ms:
                due[row.spec.app, "" if row.spec.app else row.spec.name].append(row)
            else:
                self._tidy(row, tasks)
        for key in due.keys() - self._pulling:
            self._pulling.add(key)
            tasks.create_task(self._pull_guarded(key, due[key]))

    def _is_steady(self, row: WorkloadRecord) -> bool:
        """Return whether a workload is wanted, and nobody is changing, holding or has paused it."""
        is_held = row.workload_id in self._services.cluster.holds
        is_settled = row.rollout.phase is Phase.SETTLED and not row.changing
        # A device that is off for weeks must not keep new images from all others.
        awaits_nodes = row.rollout.active and row.rollout.obstacle is Obstacle.AWAY
        return (is_settled or awaits_nodes) and not (row.stopping or is_held)

    # ---- new images

    async def _pull_guarded(self, key: tuple[str, str], rows: Sequence[WorkloadRecord]) -> None:
        try:
            await self._pull(key[0], rows)
        except Exception as failure:
            is_fault = not isinstance(failure, SwarmletError)
            logger.warning(
                "failed to pull an image", extra={"app": key[0], "why": str(failure)}, exc_info=is_fault
            )
            trouble = failure.what if isinstance(failure, SwarmletError) else "see the coordinator's log"
            for row in rows:
                self._report(row, trouble)
            self._retry_ms |= {row.workload_id: self._services.clock.wall_ms() + RETRY_MS for row in rows}
        finally:
            self._pulling.discard(key)

    async def _pull(self, app: str, rows: Sequence[WorkloadRecord]) -> None:
        """Ask the registries about some workloads of an application, and update those with a new image."""
        cluster = self._services.cluster
        errands = [errand_for(cluster, self._deployed(row), row) for row in rows]
        outcomes = await Survey(self._services).run(errands)
        now_ms, changed, notes = self._services.clock.wall_ms(), list[WorkloadSpec](), []
        for row, outcome in zip(rows, outcomes, strict=True):
            now = cluster.workloads.get(row.workload_id)
            if now is None or not self._is_steady(now) or self._deployed(now) != outcome.errand.spec:
                continue  # somebody changed it meanwhile: the next look sees what is due then
            tried = (now.spec.pulled or Pulled()).tried
            if outcome.finding is not None and outcome.finding.is_new and tried not in outcome.digests:
                changed.append(pull_rules.with_finding(outcome.errand.spec, outcome.finding, now_ms))
            else:
                notes.append((now, self._after(now, outcome, now_ms)))
            self._report(now, outcome.trouble)
        context = Context.of_coordinator(self._services, Role.OPERATOR)
        await note(context, app, notes)
        diffs = [diff for diff in differences(cluster, app, changed, prune=False) if diff.change in NEW]
        if diffs:
            logger.info("pulled new images", extra={"workloads": ", ".join(diff.spec.name for diff in diffs)})
            jobs = decide_jobs(cluster, app, diffs, Occasion())
            diffs = with_dependents(cluster, app, jobs.diffs)
            found = [outcome.finding for outcome in outcomes if outcome.finding]
            ids = {diff.spec.name: secrets.token_hex(8) for diff in diffs}
            request = DeployRequest(workloads=(), app=app)
            plan = Plan(request, diffs, ids, found, inherited=frozenset(jobs.inherited))
            await back_up_first(context, plan)
            await enact(context, plan)

    def _report(self, row: WorkloadRecord, trouble: str) -> None:
        """Add a failed pull to the events, unless it repeats the failure of the same time of the schedule."""
        failure = (row.spec.pulled or Pulled()).checked_ms, trouble
        if trouble and self._reported.get(row.workload_id) != failure:
            self._reported[row.workload_id] = failure
            name = shown_name(self._services.cluster, row.spec)
            self._services.mesh.image_event("pull-failed", f"{name}: {trouble}")

    def _deployed(self, row: WorkloadRecord) -> WorkloadSpec:
        """Return a workload as a deployment would ask for it that changes nothing."""
        spec = self._services.cluster.whole_spec(row.workload_id, row.rollout.next)
        return spec if spec.mode is Mode.DAEMON else replace(spec, replicas=row.wanted)

    def _after(self, row: WorkloadRecord, outcome: Outcome, now_ms: int) -> WorkloadSpec:
        """Return a workload that gets no new image, with the time and the trouble of the question."""
        if outcome.finding is not None:
            return pull_rules.noted(row.spec, row.spec, outcome.finding, now_ms)
        pulled = replace(row.spec.pulled or Pulled(), trouble=outcome.trouble)
        if outcome.may_pass:
            self._retry_ms[row.workload_id] = now_ms + RETRY_MS
        return replace(row.spec, pulled=pulled if outcome.may_pass else replace(pulled, checked_ms=now_ms))

    # ---- earlier images

    def _tidy(self, row: WorkloadRecord, tasks: asyncio.TaskGroup) -> None:
        """Tell the nodes of a workload once which of its images they still need."""
        cluster, pulled = self._services.cluster, row.spec.pulled
        if not pulled or not (pulled.digest or pulled.steps):
            return
        nodes = {
            record.node_uid for record in cluster.latest(row.workload_id).values()
        } & cluster.nodes.keys()
        state = row.version, pulled.tried
        nodes = {uid for uid in nodes if self._tidied.get((row.workload_id, uid)) != state}
        nodes = {uid for uid in nodes if pull_rules.can_fetch(cluster, uid)}
        for image in (one for one in all_images(row.spec) if nodes and one.pulled and one.pulled.digest):
            digests, meant = pull_rules.needed(cluster, image)
            for uid in nodes:
                self._tidied[row.workload_id, uid] = state
                tasks.create_task(tidy_images(self._services.members, uid, image, digests, meant))
