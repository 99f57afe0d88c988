"""Shows a fleet with its devices, and what a deployment changes in it."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Final

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.apps.records import App, Fleet
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.deployments.differences import left_volumes
from swarmlet.coordinator.control.deployments.plans import Plan
from swarmlet.coordinator.control.fleets.checks import list_dropped, list_matching
from swarmlet.coordinator.state.instances import find_latest
from swarmlet.coordinator.state.names import shown_name
from swarmlet.coordinator.views.exposures import Entrances, Machine, exposures
from swarmlet.coordinator.views.fleets import Wanted, show_fleet
from swarmlet.errors import Code, error, invalid_request
from swarmlet.model.deployment_view import Change, ChangeView, DeploymentView, Exposure
from swarmlet.model.fleets import DeviceState, FleetView
from swarmlet.model.names import few, to_node_name
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.update_policy import Order
from swarmlet.model.warning_classes import Harmless
from swarmlet.model.workload import WorkloadSpec, privileges_of

#: The devices that a view has unless more are asked for, and the states that those are in.
USUAL_LIMIT: Final = 50
NOT_RUNNING: Final = frozenset(DeviceState) - {DeviceState.RUNNING}
_NAMED: Final = 5
_ENDING: Final = frozenset({Change.GONE, Change.REMOVE})
#: Stands for all devices. Each opens the published ports itself, as the coordinator does for other apps.
_DEVICE: Final = Machine("each device", is_leader=True)


def find_fleet(context: Context, name: str) -> tuple[App, Fleet]:
    """Return the records of the fleet with a name.

    Raises:
        SwarmletError: ``SWL-504``: the sender sees no such app; ``SWL-608``: it is no fleet.
    """
    cluster = context.services.cluster
    app = cluster.apps.find(name) or cluster.apps.find(to_node_name(name) or "")
    instance = cluster.whole.apps.instances.get(cluster.whole.apps.find_instance(app.name)) if app else None
    if app is None or not cluster.names.of_app(app.name) or (instance and not instance.target.services):
        raise error(Code.WORKLOAD_NOT_FOUND, name=name[:255])
    if app.fleet is None:
        hint = "to run it on each device, add  x-fleet: {where: KEY==VALUE}  at the top of its file"
        raise invalid_request(f"{app.name} is not a fleet", hint)
    return app, app.fleet


async def get(
    context: Context,
    name: str,
    states: Collection[DeviceState] = NOT_RUNNING,
    limit: int = USUAL_LIMIT,
    where: Sequence[str] = (),
) -> FleetView:
    """Return a fleet with some of its devices; by default those that do not simply run.

    With conditions it has only the devices that meet them.
    """
    return show_fleet(context.services.cluster, *find_fleet(context, name), Wanted(states, limit, where))


def show_plan(context: Context, plan: Plan) -> DeploymentView:
    """Return the changes of a fleet's services, with the number of devices that get them."""
    cluster, request = context.services.cluster, plan.request
    settings = request.fleet or find_fleet(context, request.app)[1].settings
    items, warnings = [], [*plan.warnings]
    for change, spec, row, detail in plan.diffs:
        latest = (
            row
            if request.dry_run
            else find_latest(cluster, cluster.apps.find_instance(request.app), spec.own_name)
        )
        item = ChangeView(
            name=shown_name(cluster, spec),
            change=change,
            detail=detail,
            left_volumes=left_volumes(row.spec, spec) if row else (),
            privileges=() if change is Change.REMOVE else privileges_of(spec),
            fleet=request.app,
            exposes=_list_exposures(spec, row) if request.dry_run and change not in _ENDING else UNSET,
        )
        items.append(
            replace(item, workload_id=latest.workload_id, version=latest.version) if latest else item
        )
        if spec.update.order is Order.START_FIRST and change is not Change.UNCHANGED:
            text = f"start-first has no effect on {spec.own_name}: a device stops its old services first"
            warnings.append(Harmless.NO_EFFECT.note(text))
    if request.dry_run and (dropped := list_dropped(cluster, request.app, settings)):
        warnings.append(
            Harmless.AS_WRITTEN.note(f"this stops {request.app} on {few(dropped, _NAMED)}; the data stays")
        )
    devices = len(list_matching(cluster, settings.where))
    return DeploymentView(
        app=request.app,
        items=tuple(items),
        dry_run=request.dry_run,
        warnings=tuple(warnings),
        devices=devices,
    )


def _list_exposures(spec: WorkloadSpec, row: WorkloadRecord | None) -> tuple[Exposure, ...]:
    """Return what a service would open, or be granted, on each device."""
    entrances = Entrances(_DEVICE, (), _DEVICE)
    return exposures(spec, [_DEVICE], entrances, exposures(row.spec, [_DEVICE], entrances) if row else ())
