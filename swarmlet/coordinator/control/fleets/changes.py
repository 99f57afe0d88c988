"""Turns an order for a device into the command that changes its workloads."""

from __future__ import annotations

import secrets
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from swarmlet.coordinator.apps.records import Aim, Attempt, Order
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.deployments.dependents import with_dependents
from swarmlet.coordinator.control.deployments.differences import Difference, differences
from swarmlet.coordinator.control.deployments.job_runs import JobRuns, decide_jobs
from swarmlet.coordinator.control.deployments.plans import Occasion, Plan
from swarmlet.coordinator.control.deployments.store_command import make_command
from swarmlet.coordinator.control.fleets.orders import Pattern
from swarmlet.coordinator.control.images.deployment_images import NEW
from swarmlet.coordinator.scheduling.switches import check_health
from swarmlet.coordinator.state.devices import DeviceView
from swarmlet.coordinator.state.instances import list_members
from swarmlet.coordinator.state.names import is_over
from swarmlet.coordinator.store.command import ACTOR
from swarmlet.coordinator.store.work_commands import Deploy
from swarmlet.model.deployment_view import KEEPS_VERSION, Change
from swarmlet.model.requests import DeployRequest
from swarmlet.model.workload import WorkloadSpec, ends_by_itself

#: The changes that start or stop replicas.
_EXCHANGING = frozenset({*NEW, Change.SCALE, Change.REMOVE})


class DeviceChange(NamedTuple):
    """How the workloads of a device get an order."""

    order: Order
    jobs: JobRuns

    @property
    def starting(self) -> list[Difference]:
        """The changes that start replicas with images which the device may lack."""
        diffs = (one for one in self.jobs.diffs if one.change in {*NEW, Change.SCALE} and one.spec.replicas)
        return [one for one in diffs if one.spec.name not in self.jobs.inherited]

    @property
    def is_noticed(self) -> bool:
        """Whether anything starts or stops on the device."""
        diffs = (one for one in self.jobs.diffs if one.spec.name not in self.jobs.inherited)
        return any(one.change in _EXCHANGING for one in diffs)


def plan_change(view: DeviceView, order: Order, specs: Sequence[WorkloadSpec]) -> DeviceChange:
    """Return how a device gets an order, whose running services are ``specs``.

    Only a later revision runs a job for having changed: a rollback, a pin and a new value run none.
    """
    app, instance = view.app.name, view.instance
    members = {row.spec.own_name: row for row in list_members(view, instance.instance_id)}
    heirs = {spec.name: spec.own_name for spec in specs if spec.own_name not in members}
    renamed = {name: heirs[row.spec.name] for name, row in members.items() if row.spec.name in heirs}

    def list_diffs() -> Iterator[Difference]:
        for diff in differences(view, app, specs, renamed, prune=True):
            name, row = diff.spec.own_name, members.get(diff.spec.own_name)
            is_restarted = order.restarts.get(name, 0) > view.device.given.restarts.get(name, 0)
            if diff.change is Change.REMOVE and name in order.target.services:
                continue  # it is stopped on all devices
            if row and not is_over(view, row) and diff.change is Change.CREATE:  # with another name on nodes
                yield Difference(Change.REPLACE, diff.spec, row)
            elif row and is_restarted and diff.change in KEEPS_VERSION and not is_over(view, row):
                yield diff if ends_by_itself(row.spec) else diff._replace(change=Change.UPDATE)
            else:
                yield diff

    is_later = order.target.revision > instance.target.revision
    occasion = Occasion(stored=None if is_later else {spec.own_name: spec for spec in specs})
    jobs = decide_jobs(view, app, [*list_diffs()], occasion)
    return DeviceChange(order, jobs._replace(diffs=[*with_dependents(view, app, jobs.diffs)]))


def make_order_command(
    context: Context, view: DeviceView, pattern: Pattern, change: DeviceChange, rollout: int = 0
) -> Deploy:
    """Return the command for a change in the context of its device; ``rollout`` is the one that admits it."""
    (order, jobs), device = change, view.device
    aim = Aim(target=order.target, base=view.instance.target, undone=tuple(sorted(jobs.undone)))
    ids = {diff.spec.name: secrets.token_hex(8) for diff in jobs.diffs}
    request, inherited = DeployRequest(workloads=(), app=view.app.name), frozenset(jobs.inherited)
    plan = Plan(request, jobs.diffs, ids, (), inherited=inherited, occasion=Occasion(aim, stored={}))
    command = make_command(context, plan, set())
    # A start has nothing to go back to.
    is_start = order.target == device.given.target and any(
        row.stopping for row in list_members(view, view.instance.instance_id)
    )
    attempt = device.attempt
    if change.is_noticed:
        was_failing = check_health(view).ailing is not None
        attempt = Attempt(
            command.at_ms, order if is_start else device.given, rollout, was_failing=was_failing
        )
    elif attempt and attempt.before == device.given:
        attempt = replace(attempt, before=order)
    # An order that has failed in an earlier rollout is given once more.
    counted = view.fleet.rollout.number if change.is_noticed else None
    failures = tuple(one for one in device.failures if one.order != order or one.rollout == counted)
    idle = tuple(sorted(pattern.stopped.intersection(order.target.services)))
    given = replace(device, given=order, idle=idle, attempt=attempt, failures=failures)
    return replace(command, instance=view.instance.instance_id, device=given)


def make_stop_command(view: DeviceView, stopped: frozenset[str] | None, now_ms: int) -> Deploy | None:
    """Return the command that stops some services on a device, or all of them; ``None`` if they are."""
    device, services = view.device, view.instance.target.services.keys()
    idle = services if stopped is None else stopped.intersection(services)
    if idle <= {*device.idle}:
        return None
    rows = (row for row in list_members(view, view.instance.instance_id) if row.spec.own_name in idle)
    given = replace(device.given, shared="")
    device = replace(
        device,
        given=given,
        idle=tuple(sorted({*idle, *device.idle})),
        attempt=Attempt(now_ms, given, is_open=False) if stopped is None else device.attempt,
    )
    stop = tuple(row.workload_id for row in rows if not is_over(view, row))
    return Deploy(
        at_ms=now_ms,
        actor=ACTOR,
        app=view.app.name,
        stop=stop,
        instance=view.instance.instance_id,
        device=device,
    )
