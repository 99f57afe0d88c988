"""Works out what a device of a fleet should be given next. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from functools import cached_property
from typing import NamedTuple

import msgspec

from swarmlet.coordinator.apps.fleet_rules import MissedJob, choose_target, find_missed_job
from swarmlet.coordinator.apps.records import App, Failure, Order, Target
from swarmlet.coordinator.scheduling.switches import Health
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.device_values import fill_in
from swarmlet.coordinator.state.devices import DeviceView
from swarmlet.coordinator.state.instances import list_members
from swarmlet.coordinator.state.names import is_over
from swarmlet.coordinator.state.rendering import render
from swarmlet.model.digest import sha256_hex
from swarmlet.model.workload import WorkloadSpec, ends_by_itself


class Pattern:
    """What one fleet has for its devices. It is valid until the fleet or its pattern changes."""

    def __init__(self, cluster: ClusterState, app: App) -> None:
        self._cluster = cluster
        self._instance = cluster.apps.instances[cluster.apps.find_instance(app.name)]
        self._rendered: dict[tuple[tuple[str, int], ...], dict[str, WorkloadSpec]] = {}

    @property
    def is_removed(self) -> bool:
        """Whether the fleet has no service any more."""
        return not self._instance.target.services

    @cached_property
    def stopped(self) -> frozenset[str]:
        """The services that are stopped on all devices."""
        rows = list_members(self._cluster, self._instance.instance_id)
        return frozenset(row.spec.own_name for row in rows if row.stopping)

    @cached_property
    def is_stopped(self) -> bool:
        """Whether nothing of the fleet should run."""
        return all(
            is_over(self._cluster, row) for row in list_members(self._cluster, self._instance.instance_id)
        )

    def render(self, target: Target) -> Mapping[str, WorkloadSpec]:
        """Return the services of a target with today's settings, but without the values of any device."""
        if (key := tuple(target.services.items())) not in self._rendered:
            self._rendered[key] = render(self._cluster, self._instance, target)
        return self._rendered[key]

    def make_order(self, view: DeviceView, target: Target) -> Order:
        """Return the order that gives a device a target, with all values as they are now."""
        specs, fleet, own = self.render(target).values(), view.fleet, view.node.values
        secrets = sorted({one.name for spec in specs for one in spec.secrets if one.version})
        variables = sorted({name for spec in specs for name in spec.device_variables or ()})
        shared = (
            sorted((spec.own_name, spec.replicas, spec.own_name in self.stopped) for spec in specs),
            [fleet.secrets.get(name) for name in secrets if name not in own.secrets],
        )
        owned = (
            [(name, own.variables[name].version) for name in variables if name in own.variables],
            [(name, own.secrets[name]) for name in secrets if name in own.secrets],
        )
        return Order(target, _digest(shared), _digest(owned), fleet.restarts)

    def fill_specs(self, view: DeviceView, target: Target) -> tuple[list[WorkloadSpec], set[str]]:
        """Return the services that a device runs for a target, and the values that it lacks for them."""
        missing, specs = set[str](), self.render(target).items()
        running = (spec for name, spec in specs if name not in self.stopped)
        return [fill_in(view.keys, view.fleet, view.node, spec, missing) for spec in running], missing


def _digest(value: object) -> str:
    return sha256_hex(msgspec.json.encode(value))[:16]


class Need(NamedTuple):
    """What a device lacks.

    Attributes:
        order: What it should get next, if anything.
        is_own: Whether that concerns this device alone, and so waits for no turn and no window.
        failure: What it should have, but has failed with.
        missed: A job that it would skip, and whose revision is gone.
    """

    order: Order | None = None
    is_own: bool = False
    failure: Failure | None = None
    missed: MissedJob | None = None


def find_need(view: DeviceView, pattern: Pattern, health: Health) -> Need:
    """Return what a device should get next; after a failure it keeps its revision, with new values."""
    device, given, number = view.device, view.device.given, view.fleet.rollout.number
    target = choose_target(view.fleet, view.instance, view.node)
    if missed := find_missed_job(view.app, view.instance, target, health.lacking):
        target = missed.target or given.target
    goal = pattern.make_order(view, target)
    stay = goal if target == given.target else pattern.make_order(view, given.target)
    recent = [one for one in device.failures if one.rollout == number]
    refused = [one.order for one in recent if not one.may_retry]
    # A failure no longer matters once the device has its target with other values, or no device should.
    past = {given.target.revision, view.fleet.rollout.reverted}
    failure = next(
        (one for one in recent[::-1] if one.order == goal or one.order.target.revision not in past), None
    )
    need = Need(failure=failure, missed=missed if missed and missed.target is None else None)

    def is_due(order: Order) -> bool:
        is_retry = any(one.order == order and one.rollout != number for one in device.failures)
        return bool(order.target.services) and order not in refused and (order != given or is_retry)

    is_start = not pattern.stopped.issuperset(device.idle)
    if is_due(goal) and (device.pin == target != given.target):
        return need._replace(order=goal, is_own=True)
    if is_due(stay) and (is_start or stay.own != given.own):
        return need._replace(order=stay, is_own=True)
    return need._replace(order=next(filter(is_due, (goal, stay)), None))


def is_stopped_by_user(view: DeviceView) -> bool:
    """Return whether a user has stopped a service on one device, which then gets no change until a start."""
    explained = {*view.device.idle, *view.instance.abandoned, *view.instance.done}
    rows = list_members(view, view.instance.instance_id)
    return any(
        row.stopping and not ends_by_itself(row.spec) and row.spec.own_name not in explained for row in rows
    )
