"""Pauses and resumes the rollout of a fleet, and pins, takes back or starts one of its devices."""

from __future__ import annotations

from collections.abc import Callable

from msgspec.structs import replace

from swarmlet.coordinator.apps.fleet_rules import resume_rollout
from swarmlet.coordinator.apps.records import Fleet, Target
from swarmlet.coordinator.apps.targets import compare
from swarmlet.coordinator.control import lookup
from swarmlet.coordinator.control.access.privileged_apps import refuse_privileged
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.deployments.deploy import TRIES
from swarmlet.coordinator.control.fleets import status
from swarmlet.coordinator.control.fleets.changes import make_order_command, plan_change
from swarmlet.coordinator.control.fleets.orders import Pattern
from swarmlet.coordinator.state.devices import DeviceView
from swarmlet.coordinator.state.instances import find_latest
from swarmlet.coordinator.state.names import shown_name
from swarmlet.coordinator.store.fleet_commands import PinDevice, SteerFleet
from swarmlet.coordinator.store.results import LostRaceError
from swarmlet.errors import invalid_request
from swarmlet.model.deployment_view import ChangeView, DeploymentView
from swarmlet.model.fleets import FleetView, PinRequest
from swarmlet.model.names import few


async def pause(context: Context, name: str) -> FleetView:
    """Admit no further device to the last change of a fleet; those that are switching finish."""
    return await _steer(
        context, name, lambda fleet: replace(fleet, rollout=replace(fleet.rollout, is_paused=True))
    )


async def resume(context: Context, name: str) -> FleetView:
    """Let the last change of a fleet reach all devices: after its test devices, a pause or a failure."""
    return await _steer(context, name, resume_rollout)


async def _steer(context: Context, name: str, decide: Callable[[Fleet], Fleet]) -> FleetView:
    for tries_left in reversed(range(TRIES)):
        app, fleet = status.find_fleet(context, name)
        refuse_privileged(context, (), app.name)
        command = SteerFleet(
            at_ms=context.now_ms(), actor=context.actor, app=app.name, base=fleet.rollout, fleet=decide(fleet)
        )
        try:
            await context.writer.apply(replace(command, key=context.key, intent=context.intent()))
            break
        except LostRaceError:
            if not tries_left:
                raise
    return await status.get(context, name)


async def pin(context: Context, name: str, node: str, request: PinRequest) -> FleetView:
    """Keep a device at a revision: the one that it has, the one before that, or one by its number."""
    view = lookup.device(context, status.find_fleet(context, name)[0].name, node)
    return await _store_pin(context, view, _choose_pin(view, request))


def _choose_pin(view: DeviceView, request: PinRequest) -> Target:
    app, device, name = view.app, view.device, view.node.name
    offered = {one.target.revision: one.target for one in app.revisions}
    offered |= {one.revision: one for one in (view.fleet.current, device.given.target) if one.services}
    if request.revision in offered:
        return offered[request.revision]
    choices = f"choose one of {', '.join(map(str, sorted(offered)))}"
    if request.revision:
        raise invalid_request(f"{app.name} has no revision {request.revision}", choices)
    if not device.given.target.services:
        raise invalid_request(
            f"{name} runs no revision of {app.name} yet", f"add  --to REVISION  and {choices}"
        )
    if not request.is_previous:
        return device.given.target
    trials = (one.good for one in view.instance.trials[::-1])
    before = (*trials, *([device.attempt.before.target] if device.attempt else []))
    earlier = (offered.get(one.revision) for one in before if compare(one, device.given.target))
    worked = (one.target for one in app.revisions[::-1] if not one.failure)
    older = (one for one in worked if one.revision < device.given.target.revision)
    if target := next(filter(None, (*earlier, *older)), None):
        return target
    raise invalid_request(f"{app.name} has no earlier revision for {name}", "stratoswarm deploy FILE")


async def unpin(context: Context, name: str, node: str) -> FleetView:
    """Let a pinned device follow its fleet again."""
    return await _store_pin(
        context, lookup.device(context, status.find_fleet(context, name)[0].name, node), None
    )


async def _store_pin(context: Context, view: DeviceView, target: Target | None) -> FleetView:
    app, pattern = view.app.name, Pattern(view.cluster_wide, view.app)
    refuse_privileged(context, pattern.render(target).values() if target else (), app)
    command = PinDevice(
        at_ms=context.now_ms(), actor=context.actor, app=app, node_uid=view.node.node_uid, pin=target
    )
    await context.writer.apply(replace(command, key=context.key, intent=f"pin:{app}@{command.node_uid}"))
    return await status.get(context, app)


async def start_device(context: Context, view: DeviceView) -> DeploymentView:
    """Start what a user has stopped on one device, at the revision that it had; it then follows its fleet."""
    app, pattern, target = view.app.name, Pattern(view.cluster_wide, view.app), view.device.given.target
    if pattern.is_stopped or view.device.node_uid not in view.standings.tallies[view.app.app_id].standings:
        detail = (
            f"{app} is stopped on all devices"
            if pattern.is_stopped
            else f"{view.node.name} does not match {app}"
        )
        raise invalid_request(
            detail, f"stratoswarm {'start' if pattern.is_stopped else 'update status'} {app}"
        )
    specs, missing = pattern.fill_specs(view, target)
    if missing:
        detail = f"{view.node.name} has no value for {few(sorted(missing), 5)}"
        raise invalid_request(detail, f"stratoswarm nodes set {view.node.name} NAME=VALUE")
    change = plan_change(view, pattern.make_order(view, target), specs)
    command = make_order_command(context, view, pattern, change)
    await context.writer.apply(replace(command, intent=f"start:{app}"))
    rows = (
        (diff, find_latest(view, view.instance.instance_id, diff.spec.own_name)) for diff in change.starting
    )
    items = (
        ChangeView(
            name=shown_name(view, row.spec),
            change=diff.change,
            workload_id=row.workload_id,
            version=row.version,
        )
        for diff, row in rows
        if row
    )
    return DeploymentView(app=app, items=tuple(items))
