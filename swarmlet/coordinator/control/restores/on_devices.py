"""Turns the restore of a fleet into that of one device's volumes. The device keeps its revision."""

from __future__ import annotations

from msgspec.structs import replace

from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.fleets import places
from swarmlet.coordinator.state.devices import DeviceView
from swarmlet.coordinator.state.instances import list_unstopped
from swarmlet.coordinator.transfers.backups import why_unreachable
from swarmlet.errors import Code, error, invalid_request
from swarmlet.model.backups import RestoreRequest


def enter(context: Context, request: RestoreRequest) -> tuple[Context, RestoreRequest]:
    """Return the context and the request of a restore; for a fleet they are those of one device."""
    if not context.services.cluster.apps.find_fleet(app := request.deployment.app):
        if request.device:
            raise invalid_request(
                f"this backup has only the data of the device {request.device}, and {app} is no fleet here",
                "deploy the fleet first, and restore without  --as",
            )
        return context, request
    context, _ = places.enter_for_data(context, app, request.node or request.device or "")
    return context, replace(request, only=True, node=context.services.cluster.place)


def refuse_unfit(view: DeviceView, request: RestoreRequest) -> None:
    """Refuse a restore that a device cannot take, or whose data would miss a migration.

    Raises:
        SwarmletError: ``SWL-576``: it is away; ``SWL-608``.
    """
    app, node = view.app.name, view.node.name
    if reason := why_unreachable(view, view.node):
        raise error(Code.TRANSFER_FAILED, detail=reason)
    if not list_unstopped(view, view.instance.instance_id):
        hint = f"first run  stratoswarm start {app} --node {node}  or see  stratoswarm update status {app}"
        raise invalid_request(f"{app} is not deployed on {node}, or is stopped there", hint)
    made = {one.target.revision: one.at_ms or 0 for one in view.app.revisions}
    for last in sorted(view.fleet.left_jobs.values(), key=lambda one: one.revision):
        ((job, first),) = last.services.items()
        # A job that has run under that name before this one was deployed was an earlier one.
        lacks_job = job not in (request.done or ()) or (request.made_ms or 0) < made.get(first, 0)
        is_passed = last.revision < view.instance.target.revision
        if is_passed and lacks_job and (request.made_ms or 0) < _bound(made, last.revision):
            raise invalid_request(
                f"the data in this backup has not had the job {job}, which {app} no longer has",
                f"run  stratoswarm update pin {app} --node {node} --to {last.revision}  first, and"
                " unpin it after the restore",
            )


def _bound(made: dict[int, int], revision: int) -> int:
    """Return when the next revision was deployed; 0 if the given one cannot be pinned any more."""
    return min((at_ms for one, at_ms in made.items() if one > revision), default=0) * (revision in made)
