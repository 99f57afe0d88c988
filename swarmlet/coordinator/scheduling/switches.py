"""Exchanges the replicas on one device of a fleet, and judges the result. Pure.

A device is a place, so there is no node to choose and no replica to spare. All that has to stop and to start
there goes to its agent in one step (``workloads/switches.py``), which needs no further message to finish.
The device then succeeds or fails as a whole, and a failure takes back this device alone.
"""

from __future__ import annotations

import math
import re
from collections.abc import Iterator, Mapping
from functools import cached_property
from typing import Final, NamedTuple

from msgspec.structs import replace

from swarmlet.coordinator.apps.definitions import exact_image
from swarmlet.coordinator.apps.fleet_rules import record_failure
from swarmlet.coordinator.apps.records import Attempt, Device, Exchange
from swarmlet.coordinator.apps.targets import compare, overlay
from swarmlet.coordinator.scheduling.colocation import Applications
from swarmlet.coordinator.scheduling.device_fit import why_unfit
from swarmlet.coordinator.scheduling.node_pool import NodePool
from swarmlet.coordinator.scheduling.planner import assignment_id, next_epoch
from swarmlet.coordinator.scheduling.replica_steps import PlanContext
from swarmlet.coordinator.scheduling.successors import Successors
from swarmlet.coordinator.scheduling.updates import failures
from swarmlet.coordinator.scheduling.updates.application_revert import Culprit, find_culprit, give_up
from swarmlet.coordinator.scheduling.updates.replica_evaluation import Now
from swarmlet.coordinator.state.dependencies import Dependencies
from swarmlet.coordinator.state.devices import DeviceView
from swarmlet.coordinator.state.instances import list_unstopped
from swarmlet.coordinator.state.replicas import ENDED_ITSELF, is_live, was_in_place
from swarmlet.coordinator.state.safe_target import SafeTarget, Staying, find_safe_target, writes_data
from swarmlet.coordinator.store.command import ACTOR
from swarmlet.coordinator.store.fleet_commands import StepDevice
from swarmlet.coordinator.store.work_commands import Deploy, Place, Steer
from swarmlet.link.messages import Fallback
from swarmlet.model.causes import UNHEALTHY, Why, cause_of, without_retry
from swarmlet.model.membership import NodeState
from swarmlet.model.records import AssignmentRecord, WorkloadRecord
from swarmlet.model.rollout import PROBATION_MS, Phase, untried
from swarmlet.model.spec import Mode
from swarmlet.model.states import AssignmentState
from swarmlet.model.workload import WorkloadSpec, ends_by_itself, host_access

#: Seconds that a device waits beyond the deadline. A connected one gets its verdict within that time, also
#: with the rare heartbeats of low-data mode.
_MARGIN_S: Final = 90.0
#: Seconds between two checks for the heartbeat that confirms a device.
_HEARTBEAT_POLL_S: Final = 1.0
_CUT_OFF: Final = "the device lost its connection, and went back by itself"


class DeviceStep(NamedTuple):
    """What to do about one device now, or after how many seconds to ask again; ``obstacle`` is in the way."""

    command: Deploy | StepDevice | None = None
    wake_s: float | None = None
    obstacle: str = ""


class Health(NamedTuple):
    """The state of the services on a device, by its last reports.

    Attributes:
        serving: The services that work, and the jobs that are done.
        since_ms: Since when all of them do.
        ailing: The first one that does not.
        reason: Why it does not.
        lacking: All that do not.
    """

    serving: frozenset[str]
    since_ms: int = 0
    ailing: WorkloadRecord | None = None
    reason: str = ""
    lacking: frozenset[str] = frozenset()


def check_health(view: DeviceView) -> Health:
    """Return which services of a device work; one that only waits for another is blamed last."""
    serving, times_ms, troubles = set[str](), [0], list[tuple[bool, str, WorkloadRecord, str]]()
    for row in _list_wanted(view):
        records = [*map(view.latest(row.workload_id).get, () if row.rollout.inherited else row.numbers)]
        if bad := [
            one for one in records if one is None or not _works(row, one) or _is_silent(view, row, one)
        ]:
            is_waiting = bad[0] is None or bad[0].state is AssignmentState.ASSIGNED
            troubles.append((is_waiting, row.spec.own_name, row, _describe_trouble(row, bad[0])))
        else:
            serving.add(row.spec.own_name)
            times_ms += (_find_start_ms(row, one) for one in records if one)
    ailing, reason = min(troubles, key=lambda one: one[:2])[2:] if troubles else (None, "")
    return Health(frozenset(serving), max(times_ms), ailing, reason, frozenset(one[1] for one in troubles))


def _list_wanted(view: DeviceView) -> list[WorkloadRecord]:
    """Return the workloads that should run, without the runs of jobs whose deployment was taken back."""
    rows = list_unstopped(view, view.instance.instance_id)
    return [row for row in rows if row.spec.own_name not in view.instance.abandoned]


def _works(row: WorkloadRecord, record: AssignmentRecord) -> bool:
    if record.version != row.version:
        return False
    if record.state is AssignmentState.SUCCEEDED:  # Compose files do not mark all of their jobs
        return ends_by_itself(row.spec) or not row.spec.ports
    is_checked = row.rollout.image_check and cause_of(record).kind in UNHEALTHY
    return not ends_by_itself(row.spec) and not is_checked and was_in_place(record, row.spec)


def _is_silent(view: DeviceView, row: WorkloadRecord, record: AssignmentRecord) -> bool:
    """Return whether a new version does not listen on its ports yet, although the one before it did."""
    return row.rollout.port_check and row.changing and not view.listening.get(record.assignment_id, True)


def _find_start_ms(row: WorkloadRecord, record: AssignmentRecord) -> int:
    """Return since when a replica works; the runs of a schedule come and go."""
    return record.created_ms if row.spec.mode is Mode.CRON else record.healthy_ms or record.state_since_ms


def _describe_trouble(row: WorkloadRecord, record: AssignmentRecord | None) -> str:
    if record is None or record.version != row.version:
        return "not started yet"
    if _works(row, record):
        return "not listening on its ports"
    is_running = record.state is AssignmentState.RUNNING
    usual = "its health check has not passed" if is_running else f"it is {record.state}"
    return (record.exits and not is_running and record.exits.reason) or without_retry(record) or usual


def plan_device(view: DeviceView, context: PlanContext) -> DeviceStep:
    """Return the next step on a device: taking over its fallback, an exchange, or a verdict."""
    return _Planner(view, context).plan()


def abandon_attempt(view: DeviceView, context: PlanContext, reason: str) -> Deploy | StepDevice:
    """Return the command that ends a change of a device before its verdict; no rollout counts that."""
    planner, health = _Planner(view, context), check_health(view)
    command = planner.fail(Culprit(health.ailing or planner.any_row, Why(reason)))
    return replace(command, device=replace(command.device or view.device, failures=view.device.failures))


class _Planner:
    def __init__(self, view: DeviceView, context: PlanContext) -> None:
        self._view, self._context, self._now_ms = view, context, context.now_ms
        self._instance, self._device, self._node = view.instance, view.device, view.node
        self._policy = view.fleet.settings.update
        self._rows = _list_wanted(view)
        self._attempt = self._device.attempt or Attempt(0, is_open=False)

    @cached_property
    def _fallback(self) -> Fallback | None:
        """The exchange that the device has taken back, unless a later one is on its way to it."""
        fallback, exchange = self._view.fallback, self._device.exchange
        return None if fallback and exchange and exchange.at_ms > fallback.number else fallback

    @property
    def any_row(self) -> WorkloadRecord:
        """A workload that the last change has touched, to stand for all of them."""
        changed = compare(self._attempt.before.target, self._instance.target)
        rows = self._view.listed.values()
        return max(rows, key=lambda row: (row.spec.own_name in changed, row.changing, row.created_ms))

    def plan(self) -> DeviceStep:
        attempt, fallback = self._attempt, self._fallback
        # It may also have missed the news that its change has succeeded.
        if fallback and fallback.number >= attempt.at_ms and attempt.before != self._device.given:
            return DeviceStep(self._accept(fallback))
        step = self._exchange()
        is_held = any(row.workload_id in self._view.holds for row in self._rows)
        is_behind = self._view.fallback is not None
        if step.command or step.obstacle or is_held or is_behind or self._node.state is not NodeState.READY:
            return step
        if self._device.exchange or self._attempt.is_open or any(row.changing for row in self._rows):
            return self._judge()
        return self._watch()

    # ---- the exchange

    def _exchange(self) -> DeviceStep:
        """Return the step that stops all outdated replicas and starts all missing ones, if there are any."""
        view = self._view
        live = [one for one in view.live_on(self._node.node_uid) if self._is_own(one)]
        stop = [one.assignment_id for one in live if not one.stop and self._is_outdated(one)]
        place = [*self._list_missing()]
        if not (stop or place or self._fallback):
            return DeviceStep()
        if place and (obstacle := why_unfit(view, [row.spec for row in self._rows], is_placed=True)):
            # What a user has stopped does not wait for that.
            stop = [key for key in stop if view.workloads[view.assignments[key].workload_id].stopping]
            if self._attempt.is_open or not stop:
                return DeviceStep(obstacle=obstacle)
            place = []
        earlier = self._device.exchange or Exchange(0)
        unbegun = (one for one in live if one.state is AssignmentState.ASSIGNED and not one.stop)
        starts = [*(one.assignment_id for one in unbegun if one.assignment_id not in stop)]
        ends = sorted({*stop, *(one.assignment_id for one in live if one.stop)})
        patience_s = self._policy.deadline_s + self._policy.healthy_for_s + _MARGIN_S
        exchange = Exchange(
            max(self._now_ms, earlier.at_ms + 1, self._fallback.number + 1 if self._fallback else 0),
            (*starts, *(one.assignment_id for one in place)),
            tuple(ends),
            tuple(
                one.assignment_id for one in place if self._may_convert_data(view.workloads[one.workload_id])
            ),
            patience_s if self._attempt.is_open and self._attempt.before != self._device.given else 0,
        )
        step = self._make_step(replace(self._device, exchange=exchange))
        return DeviceStep(replace(step, place=tuple(place), stop=tuple(stop)))

    def _is_own(self, record: AssignmentRecord) -> bool:
        return self._view.workloads[record.workload_id].instance == self._instance.instance_id

    def _is_outdated(self, record: AssignmentRecord) -> bool:
        row = self._view.workloads[record.workload_id]
        return row.stopping or record.version != row.version or record.replica not in row.numbers

    def _list_missing(self) -> Iterator[Place]:
        """Yield the replicas that have no assignment of their version. Those of a fallback are taken over."""
        revived = self._fallback.revived if self._fallback else {}
        for row in self._rows:
            latest = self._view.latest(row.workload_id)
            is_due = not (row.rollout.inherited or row.workload_id in self._view.holds)
            for replica in row.numbers if is_due else ():
                record = latest.get(replica)
                is_current = record is not None and record.version == row.version
                if (
                    record
                    and is_current
                    and (record.state in ENDED_ITSELF or (is_live(record) and not record.stop))
                ):
                    continue
                epoch = record.epoch + 1 if record else 0
                if revived.get(assignment_id(row.workload_id, replica, epoch)) != row.version:
                    epoch = next_epoch(record, row, self._context) + bool(record)  # the next is the agent's
                key = assignment_id(row.workload_id, replica, epoch)
                yield Place(key, row.workload_id, replica, epoch, self._node.node_uid, row.version)

    def _may_convert_data(self, row: WorkloadRecord) -> bool:
        """Return whether a service opens data with a new image, and cannot be what cuts the device's line."""
        good = self._view.version(row.workload_id, row.rollout.good).spec
        is_new = self._attempt.is_open and exact_image(good) != exact_image(row.spec)
        return is_new and writes_data(self._view, row.spec) and not may_cut_line(row.spec)

    # ---- the verdict

    def _judge(self) -> DeviceStep:
        health, now_ms = check_health(self._view), self._now_ms
        exchange = self._device.exchange or Exchange(self._attempt.at_ms)
        records = filter(None, map(self._view.assignments.get, exchange.ends))
        if health.ailing is None and not any(map(is_live, records)):
            # A node's clock may be wrong, and an exchange that only removes something has nothing to report.
            since_ms = max(exchange.at_ms, min(health.since_ms, now_ms))
            left_s = (since_ms - now_ms) / 1000 + self._policy.healthy_for_s
            if left_s + self._context.silent_ms(self._node.node_uid) / 1000 <= 0 or not self._rows:
                closed = self._device.attempt and replace(self._attempt, is_open=False)
                left = tuple(one for one in self._device.failures if one.order != self._device.given)
                return DeviceStep(
                    self._settle(replace(self._device, attempt=closed, exchange=None, failures=left))
                )
            wake_s = left_s if left_s > 0 else _HEARTBEAT_POLL_S
        elif culprit := self._find_fault():
            return DeviceStep(self.fail(culprit))
        else:
            wake_s = math.inf
        patience_s = self._policy.deadline_s + (self._policy.healthy_for_s + _MARGIN_S) * (not health.ailing)
        left_s = (max(exchange.at_ms, self._node.state_since_ms) - now_ms) / 1000 + patience_s
        if left_s > 0:
            return DeviceStep(wake_s=min(wake_s, left_s))
        reason = f"not healthy after {self._policy.deadline_s:g} s: {health.reason or 'it keeps restarting'}"
        return DeviceStep(self.fail(Culprit(health.ailing or self.any_row, Why(reason))))

    def _watch(self) -> DeviceStep:
        """Return the way back if a change dies soon after its verdict."""
        attempt, is_kept = (
            self._attempt,
            any(one.order == self._device.given for one in self._device.failures),
        )
        if self._now_ms - attempt.at_ms >= PROBATION_MS or attempt.was_failing or is_kept:
            return DeviceStep()
        if (
            not compare(attempt.before.target, self._instance.target)
            and attempt.before.own == self._device.given.own
        ):
            return DeviceStep()
        application = Dependencies(self._view, self._instance.instance_id)
        culprit = check_health(self._view).ailing and find_culprit(application, self._observe, self._now_ms)
        return DeviceStep(self.fail(culprit) if culprit else None)

    def _find_fault(self) -> Culprit | None:
        """Return a workload of the exchange that has failed by its own doing."""
        started = self._device.exchange.starts if self._device.exchange else ()
        ids = {record.workload_id for record in filter(None, map(self._view.assignments.get, started))}
        for row in (row for row in self._rows if row.workload_id in ids):
            records = self._view.latest(row.workload_id).values()
            if any(one.restarts or one.state is AssignmentState.FAILED for one in records) and (
                why := failures.fault_of(row, self._observe(row), row.version)
            ):
                return Culprit(row, why)
            # A run that a power cut has ended is not repeated, so no wait can help.
            if ended := [one for one in records if one.state is AssignmentState.FAILED and not one.stop]:
                return Culprit(row, Why(ended[0].reason, cause_of(ended[0])))
        return None

    @cached_property
    def _successors(self) -> Successors:
        view = self._view
        pool = NodePool(view.groups, view.nodes, view.loads, (), view.conditions)
        return Successors(view, pool, Applications(view, pool), self._context)

    def _observe(self, row: WorkloadRecord) -> Now:
        return self._successors.observed(row)._replace(seen=None)

    def _settle(self, device: Device, culprit: Culprit | None = None) -> StepDevice:
        """Return the step that ends the updates of all workloads; that of a culprit has failed."""
        steers = []
        for row in self._rows:
            rollout = replace(untried(row.rollout), phase=Phase.SETTLED, good=None, at_once=False)
            if culprit:  # it keeps what it has, so nothing is left to take back
                rollout = replace(rollout, deployed_ms=0, probation=None)
            if culprit and culprit.row.workload_id == row.workload_id and row.changing:
                rollout = replace(
                    rollout, failed=row.version, reason=culprit.why.reason, cause=culprit.why.cause
                )
            if rollout != row.rollout:
                rollout = replace(rollout, since_ms=self._now_ms, revision=rollout.revision + 1)
                steers.append(Steer(row.workload_id, row.version, rollout))
        return replace(self._make_step(device), steer=tuple(steers))

    def _make_step(self, device: Device) -> StepDevice:
        return StepDevice(at_ms=self._now_ms, actor=ACTOR, instance=self._instance.instance_id, device=device)

    # ---- failures

    def fail(self, culprit: Culprit) -> Deploy | StepDevice:
        """Return the command for a failed change: its way back, unless nothing that worked is left."""
        attempt, service = self._attempt, culprit.row.spec.own_name
        if attempt.before == self._device.given or not (attempt.is_open or self._device.exchange is None):
            closed = self._device.attempt and replace(attempt, is_open=False)
            return self._settle(replace(self._device, attempt=closed, exchange=None), culprit)
        reason = f"{service}: {_drop_place(culprit.why.reason, self._node.name)}"
        device = record_failure(self._view.fleet, self._device, reason, service)
        if attempt.was_failing or not attempt.before.target.services:
            return self._settle(device, culprit)
        safe = find_safe_target(self._view, self._instance, culprit.row)
        return self._go_back(device, culprit, safe.staying)

    def _accept(self, fallback: Fallback) -> Deploy:
        """Return the command that records what a device has gone back to by itself."""
        records = filter(None, map(self._view.assignments.get, fallback.kept))
        kept = {self._view.workloads[one.workload_id].spec.own_name: Staying.DATA for one in records}
        device = record_failure(self._view.fleet, self._device, _CUT_OFF, "", was_ready=fallback.was_ready)
        return self._go_back(device, Culprit(self.any_row, Why(_CUT_OFF)), kept)

    def _go_back(self, device: Device, culprit: Culprit, staying: Mapping[str, Staying]) -> Deploy:
        """Return the command that gives a device what it had before its change, but for ``staying``."""
        view, instance, before = self._view, self._instance, self._attempt.before
        updated = [
            row for row in self._rows if row.rollout.good or row.rollout.deployed_ms >= self._attempt.at_ms
        ]
        good = compare(instance.target, before.target)
        good |= {row.spec.own_name: before.target.services.get(row.spec.own_name, 0) for row in updated}
        target = overlay(before.target, {name: instance.target.services.get(name, 0) for name in staying})
        trial = next((one for one in instance.trials[::-1] if one.at_ms >= self._attempt.at_ms), None)
        application = Dependencies(view, instance.instance_id)
        safe = SafeTarget(target, good, staying, trial)
        command = give_up(application, instance, culprit, updated, safe, self._now_ms)
        given = replace(before, target=target)
        attempt = Attempt(self._attempt.at_ms, given, is_open=False)
        # The agent keeps its way back, or what it has gone back to, until the next exchange replaces that.
        return replace(
            command, device=replace(device, given=given, attempt=attempt, exchange=self._device.exchange)
        )


def _drop_place(text: str, node: str) -> str:
    """Return a reason without its replica and node, so that devices with one trouble have one text."""
    return re.sub(rf"replica \d+ on {re.escape(node)}: ", "", text)


def may_cut_line(spec: WorkloadSpec) -> bool:
    """Return whether a service can change the network of its device, as a modem's or a VPN's does."""
    return bool(host_access(spec) or (spec.container and spec.container.net_admin))
