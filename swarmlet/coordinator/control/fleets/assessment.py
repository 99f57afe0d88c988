"""Looks at one device of a fleet: what has to be done there now, and where it stands."""

from __future__ import annotations

from functools import cached_property, lru_cache
from typing import Final, NamedTuple, TypeVar

from swarmlet.coordinator.apps.fleet_rules import Mark, is_held, is_promoted
from swarmlet.coordinator.apps.records import Order
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.fleets import windows
from swarmlet.coordinator.control.fleets.changes import (
    DeviceChange,
    make_order_command,
    make_stop_command,
    plan_change,
)
from swarmlet.coordinator.control.fleets.images import DeviceImages, Errand
from swarmlet.coordinator.control.fleets.orders import Need, Pattern, find_need, is_stopped_by_user
from swarmlet.coordinator.control.fleets.places import enter_device
from swarmlet.coordinator.scheduling.device_fit import why_unfit
from swarmlet.coordinator.scheduling.replica_steps import PlanContext
from swarmlet.coordinator.scheduling.switches import abandon_attempt, check_health, plan_device
from swarmlet.coordinator.scheduling.updates.update_window import Wait
from swarmlet.coordinator.state.devices import DeviceView
from swarmlet.coordinator.state.standings import Standing
from swarmlet.coordinator.store.fleet_commands import StepDevice
from swarmlet.coordinator.store.work_commands import Deploy
from swarmlet.model.fleets import DeviceState
from swarmlet.model.membership import NodeState
from swarmlet.model.names import few
from swarmlet.model.states import AssignmentState
from swarmlet.model.workload import ends_by_itself

#: Seconds between two looks at a device that waits for an operation, and for a time: the clock may be set.
_BUSY_S: Final = 2.0
_LOOK_S: Final = 600.0
#: Seconds after its return for which a device that does not work yet counts as starting.
_STARTING_S: Final = 180.0
_NAMED: Final = 5

_Item = TypeVar("_Item")


@lru_cache(maxsize=1024)
def _share(items: frozenset[_Item]) -> frozenset[_Item]:
    """Return one object for all equal sets: thousands of devices have the same few."""
    return items


class Assessment(NamedTuple):
    """The result of one look at a device.

    Attributes:
        standing: Where it stands, before ``command``.
        command: What to store about it now.
        wake_s: Seconds after which to look again.
        is_last: Whether it gets its turn after all others: it does not work, or has failed before.
    """

    standing: Standing
    command: Deploy | StepDevice | None = None
    wake_s: float | None = None
    is_last: bool = False


class Assessor:
    """One look at a node that matches its fleet. ``context`` is that of the whole cluster."""

    def __init__(
        self, context: Context, view: DeviceView, pattern: Pattern, images: DeviceImages, now: PlanContext
    ) -> None:
        self._context, self._view, self._pattern = context, view, pattern
        self._images, self._now = images, now
        self._device, self._fleet, self._health = view.device, view.fleet, check_health(view)
        self._is_online = view.node.state is NodeState.READY and view.has_said_hello(view.node.node_uid)
        self._is_open = self._device.attempt is not None and self._device.attempt.is_open
        self._is_halted = pattern.is_stopped or view.node.is_draining

    @cached_property
    def _need(self) -> Need:
        is_left_alone = self._is_halted or is_stopped_by_user(self._view)
        return Need() if is_left_alone else find_need(self._view, self._pattern, self._health)

    def assess(self, *, has_turn: bool = False) -> Assessment:
        """Return what to do; only a device that ``has_turn`` gets a change of the whole fleet."""
        stopped = None if self._is_halted else self._pattern.stopped
        if stop := make_stop_command(self._view, stopped, self._now.now_ms):
            return self._report(DeviceState.SWITCHING, "stopping")._replace(command=stop)
        command, wake_s, obstacle = plan_device(self._view, self._now)
        if not self._is_online:
            self._images.forget(self._view.instance.instance_id)
            return self._report_offline()._replace(command=command)
        if obstacle and not (self._need.order and not self._is_open):
            return self._report(DeviceState.BLOCKED, obstacle)
        if command or (not obstacle and (self._is_open or self._device.exchange)):
            return self._report_switching(command)._replace(wake_s=wake_s)
        is_kept_back = is_held(self._fleet) and self._device.given.target.services and not self._need.is_own
        if self._need.order and not is_kept_back:
            return self._prepare(self._need.order, has_turn=has_turn)
        self._images.forget(self._view.instance.instance_id)
        return self._report_calm()

    # ---- the next order

    def _prepare(self, order: Order, *, has_turn: bool) -> Assessment:
        """Return the next step towards an order."""
        view, is_own = self._view, self._need.is_own
        specs, missing = self._pattern.fill_specs(view, order.target)
        is_urgent = is_own or not self._device.given.target.services or self._is_restart(order)
        lack = f"it has no value for {few(sorted(missing), _NAMED)}" if missing else ""
        if fault := lack or ("" if is_urgent else windows.check_zone(view)):
            return self._report(DeviceState.BLOCKED, fault)
        wait = None if is_urgent else windows.find_wait(view, self._now.now_ms)
        errand, change = self._images.find(view, order, needs_fresh=wait is None and not has_turn), None
        if errand is None and not (change := plan_change(view, order, specs)).is_noticed:
            return self._give(change, has_turn=False)
        if obstacle := why_unfit(view, specs):
            self._images.forget(view.instance.instance_id)
            return self._report(DeviceState.BLOCKED, obstacle)
        errand = errand or self._images.begin(view, order, change.starting if change else ())
        if (
            delay := self._report(DeviceState.BLOCKED, errand.failure)
            if errand.failure
            else self._find_delay(errand, wait)
        ):
            return delay
        if is_own or has_turn:
            return self._give(plan_change(view, order, specs), has_turn=not is_own)
        detail = f"has revision {order.target.revision}, and waits for its turn"
        queued = self._report(DeviceState.QUEUED, detail, Mark.COMING)
        return queued._replace(is_last=bool(self._health.ailing or self._device.failures))

    def _find_delay(self, errand: Errand, wait: Wait | None) -> Assessment | None:
        """Return what keeps a device from switching now: its download, its window or an operation."""
        view, revision = self._view, errand.order.target.revision
        if errand.fetched_s is None:
            return self._report(DeviceState.FETCHING, f"downloading revision {revision}", Mark.COMING)
        if wait:
            wake_s = min((wait.opens_ms - self._now.now_ms) / 1000, _LOOK_S)
            return self._report(DeviceState.WAITING, wait.reason, Mark.COMING)._replace(wake_s=wake_s)
        # Only what it ran before is a way back, so one that has just returned gets the time to start that.
        patience_s = min(_STARTING_S, self._fleet.settings.update.deadline_s)
        left_s = (view.node.state_since_ms - self._now.now_ms) / 1000 + patience_s
        if self._health.ailing and left_s > 0 and not self._need.is_own:
            starting = self._report(DeviceState.SWITCHING, "starting its services first", Mark.COMING)
            return starting._replace(wake_s=left_s)
        if errand.needs_backup:
            self._images.back_up(view, errand)
            return self._report(DeviceState.FETCHING, "backing itself up", Mark.COMING)
        if operation := self._context.services.transfers.jobs.name_locking(view.instance.instance_id):
            waiting = self._report(DeviceState.WAITING, f"waiting for {operation}", Mark.COMING)
            return waiting._replace(wake_s=_BUSY_S)
        return None

    def _is_restart(self, order: Order) -> bool:
        given = self._device.given
        return order.target == given.target and order.restarts != given.restarts

    def _give(self, change: DeviceChange, *, has_turn: bool) -> Assessment:
        rollout, mark = (self._fleet.rollout.number, Mark.TURN) if has_turn else (0, Mark.COMING)
        context = enter_device(self._context, self._view)
        command = make_order_command(context, self._view, self._pattern, change, rollout)
        return self._report(DeviceState.SWITCHING, "", mark)._replace(command=command)

    # ---- standings

    def _report_switching(self, command: Deploy | StepDevice | None) -> Assessment:
        attempt, given, order = self._device.attempt, self._device.given, self._need.order
        is_revision = attempt is not None and attempt.before.target != given.target
        is_earlier = is_revision and attempt and attempt.rollout != self._fleet.rollout.number
        is_superseded = (
            order is not None and order.target != given.target and (is_earlier or self._need.is_own)
        )
        # A job may be converting data, and ends the change by itself if it fails.
        is_stuck = self._health.ailing is not None and not ends_by_itself(self._health.ailing.spec)
        if command is None and self._is_open and is_superseded and is_stuck:
            command = abandon_attempt(self._view, self._now, "another revision has taken its place")
        is_stopping = self._is_halted or is_stopped_by_user(self._view)
        detail = "stopping" if is_stopping else f"switching to revision {given.target.revision}"
        if self._health.ailing:
            detail += f"; {self._health.ailing.spec.own_name}: {self._health.reason}"
        mark = Mark.TURN if self._is_open and attempt and attempt.rollout else Mark.COMING
        return self._report(DeviceState.SWITCHING, detail, mark)._replace(command=command)

    def _report_offline(self) -> Assessment:
        """Return the standing of an absent device; one that vanished in its turn has until its deadline."""
        attempt = self._device.attempt
        if not (self._is_open and attempt and attempt.rollout):
            return self._report(DeviceState.OFFLINE)
        detail = f"silent since it began to switch to revision {self._device.given.target.revision}"
        left_s = (attempt.at_ms - self._now.now_ms) / 1000 + self._fleet.settings.update.deadline_s
        if left_s > 0:
            return self._report(DeviceState.SWITCHING, detail, Mark.TURN)._replace(wake_s=left_s)
        is_counted = attempt.rollout == self._fleet.rollout.number
        return self._report(DeviceState.OFFLINE, detail, *[self._mark_failed(attempt.at_ms)] * is_counted)

    def _report_calm(self) -> Assessment:
        (_, _, failure, missed), health, device = self._need, self._health, self._device
        if self._is_halted or is_stopped_by_user(self._view):
            return self._report(DeviceState.STOPPED, "the node is drained" * self._view.node.is_draining)
        if failure and not self._has_recovered:
            return self._report(
                DeviceState.FAILED, f"revision {failure.order.target.revision} failed: {failure.reason}"
            )
        if missed:
            return self._report(
                DeviceState.BLOCKED,
                f"it has missed the job {missed.job} of revision {missed.revision}, which is no longer"
                " kept; to go on without it:"
                f"  stratoswarm update pin {self._view.app.name} --node NODE --to REVISION",
            )
        ailment = f"{health.ailing.spec.own_name}: {health.reason}" if health.ailing else ""
        if trouble := ailment or self._find_closed_port():
            return self._report(DeviceState.UNHEALTHY, trouble)
        if device.pin:
            return self._report(DeviceState.PINNED)
        is_behind = device.given.target.revision != self._fleet.rollout.target.revision or self._need.order
        is_kept_back = is_behind and (is_held(self._fleet) or not is_promoted(self._fleet))
        state = DeviceState.WAITING if is_kept_back else DeviceState.RUNNING
        return self._report(state, "waiting for the rollout to go on" if is_kept_back else "")

    def _find_closed_port(self) -> str:
        """Return why the device cannot open a published port, which is the only way to its service."""
        for row in (row for row in self._view.listed.values() if row.spec.ports and not row.stopping):
            report = self._context.services.network.reports_of(row.workload_id).get(self._view.node.node_uid)
            if report and report.closed:
                port, why = min(report.closed.items())
                return f"{row.spec.own_name}: port {port} is {why}"
        return ""

    @cached_property
    def _has_recovered(self) -> bool:
        """Whether a device works with a revision that it had failed with, and kept."""
        failure = self._need.failure
        return (
            failure is not None
            and failure.order == self._device.given
            and not (self._health.ailing or self._is_open)
        )

    def _report(self, state: DeviceState, detail: str = "", *own_marks: Mark) -> Assessment:
        marks, attempt, failure = {*own_marks}, self._device.attempt, self._need.failure
        has_passed = (
            attempt is not None and attempt.rollout == self._fleet.rollout.number and not self._is_open
        )
        if self._has_recovered or (has_passed and not failure):
            marks.add(Mark.PASSED)
        elif failure and failure.counts:
            marks.add(self._mark_failed(failure.at_ms))
        is_newest = self._device.given.target.revision == self._fleet.rollout.target.revision
        is_well = self._health.serving and not (self._health.ailing or self._is_open or self._device.exchange)
        if is_newest and is_well and (self._has_recovered or not failure):
            marks.add(Mark.UPDATED)
        serving = _share(self._health.serving if self._is_online else frozenset())
        return Assessment(Standing(state, self._find_revision(), detail, _share(frozenset(marks)), serving))

    def _mark_failed(self, at_ms: int) -> Mark:
        return Mark.FAILED_LATE if 0 < self._fleet.rollout.ended_ms < at_ms else Mark.FAILED

    def _find_revision(self) -> int:
        """Return the revision that the device runs by its last reports; a change counts once it has begun."""
        device, assignments = self._device, self._view.assignments
        if not (self._is_open and device.attempt):
            return device.given.target.revision
        ids = (*device.exchange.starts, *device.exchange.ends) if device.exchange else ()
        records = filter(None, map(assignments.get, ids))
        unbegun = {True: AssignmentState.RUNNING, False: AssignmentState.ASSIGNED}
        has_begun = any(one.state is not unbegun[one.stop] for one in records)
        return (device.given if has_begun else device.attempt.before).target.revision
