"""Refuses a deployment that does not fit a fleet, and completes the services of one that does. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.apps.fleet_rules import matches
from swarmlet.coordinator.control.secrets import ON_DEVICES
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.instances import list_members, list_unstopped
from swarmlet.coordinator.state.names import is_over
from swarmlet.errors import Code, error, invalid_request
from swarmlet.manifests.variables import NotSetError, filled, list_mentioned
from swarmlet.model import window
from swarmlet.model.constraints import parse_constraint
from swarmlet.model.fleets import MOST_REPLICAS, FleetSettings
from swarmlet.model.membership import PAST
from swarmlet.model.names import few
from swarmlet.model.records import NodeRecord
from swarmlet.model.requests import DeployRequest
from swarmlet.model.spec import Mode, Secret, Together
from swarmlet.model.workload import OnPartition, WorkloadSpec

_NAMED: Final = 5


def list_matching(cluster: ClusterState, conditions: Sequence[str]) -> list[NodeRecord]:
    """Return the members that meet some conditions, by name."""
    return sorted(
        (one for one in cluster.nodes.values() if matches(conditions, one)), key=lambda one: one.name
    )


def check_request(cluster: ClusterState, request: DeployRequest, settings: FleetSettings) -> None:
    """Refuse settings of a fleet that cannot work, or that would stop devices without being asked to.

    Raises:
        SwarmletError: ``SWL-608``.
    """
    app, before = request.app, cluster.apps.find_fleet(request.app)
    if not app or request.copies or not cluster.keeps_apps:
        raise invalid_request(*_describe_unsupported(request))
    _check_syntax(settings, request.canary or ())
    members = list_members(cluster, cluster.apps.find_instance(app))
    if before is None and not all(is_over(cluster, row) for row in members):
        raise invalid_request(
            f"{app} is running, and is no fleet yet",
            f"run  stratoswarm stop --app {app}  and deploy again; each device keeps its volumes",
        )
    devices = list_matching(cluster, settings.where)
    if not devices and not (before and before.settings.where == settings.where):
        raise invalid_request(
            f"no node matches {', '.join(settings.where)}" if settings.where else "the cluster has no node",
            "label the devices first:  stratoswarm nodes label NODE KEY=VALUE",
        )
    if request.canary and not any(matches(request.canary, one) for one in devices):
        raise invalid_request(
            f"no device of {app} matches --canary {', '.join(request.canary)}",
            "label the test devices first:  stratoswarm nodes label NODE KEY=VALUE",
        )
    if (dropped := list_dropped(cluster, app, settings)) and not request.prune:
        raise invalid_request(
            f"this would stop {app} on {few(dropped, _NAMED)}, which no longer match"
            f"{'es' * (len(dropped) == 1)}",
            "to stop it there and keep its data, add  --prune",
        )


def list_dropped(cluster: ClusterState, app: str, settings: FleetSettings) -> list[str]:
    """Return the names of the devices that run a fleet now, and that other settings would leave out."""
    record, fleet = cluster.apps.find(app), cluster.apps.find_fleet(app)
    if record is None or fleet is None or fleet.settings.where == settings.where:
        return []
    devices = cluster.apps.list_devices(record.app_id)
    present = (one for one in list_matching(cluster, fleet.settings.where) if one.node_uid in devices)
    running = (one for one in present if cluster.apps.instances[devices[one.node_uid]].target.services)
    return [one.name for one in running if one.state not in PAST and not matches(settings.where, one)]


def refuse_leaving(cluster: ClusterState, node: NodeRecord, changed: NodeRecord) -> None:
    """Refuse a change of a node that would stop the fleets which run on it.

    Raises:
        SwarmletError: ``SWL-608``, whose field ``stops`` lists them with their services.
    """
    stops = []
    for app_id, instance_id in cluster.whole.apps.list_on_node(node.node_uid).items():
        where = cluster.whole.apps.fleets[app_id].settings.where
        rows = list_unstopped(cluster.whole, instance_id)
        if rows and matches(where, node) and not matches(where, changed):
            stops.append(f"{rows[0].spec.app} ({few(sorted(row.spec.own_name for row in rows), _NAMED)})")
    if listed := ", ".join(sorted(stops)):
        detail = f"this would stop {listed} on {node.name}"
        hint = "to stop that and keep its data, add  --yes  (stop_apps  in the API)"
        raise error(Code.REQUEST_REFUSED, detail=detail, hint=hint, stops=listed)


def _describe_unsupported(request: DeployRequest) -> tuple[str, str]:
    if not request.app:
        return "a fleet needs the name of its app", "write  app: NAME  at the top of the file"
    if request.copies:
        return "the data of a fleet cannot be copied into host folders", "deploy it without  --use-shared"
    return (
        "fleets need this version on all coordinators",
        "try again once  stratoswarm cluster update  has ended",
    )


def _check_conditions(field: str, conditions: Iterable[str]) -> None:
    """Refuse conditions for nodes that cannot be read.

    Raises:
        SwarmletError: ``SWL-608``.
    """
    try:
        [*map(parse_constraint, conditions)]
    except ValueError as fault:
        raise invalid_request(f"{field}: {fault}", "write a condition such as  role==shop") from None


def _check_syntax(settings: FleetSettings, canary: Iterable[str]) -> None:
    _check_conditions("where", settings.where)
    _check_conditions("--canary", canary)
    try:
        _ = settings.update.window and window.read(settings.update.window)
    except ValueError as fault:
        raise invalid_request(f"window: {fault}", "window: Mon-Fri 02:00-05:00") from None


def refuse_ordinary(cluster: ClusterState, request: DeployRequest) -> None:
    """Refuse a user's deployment without ``fleet`` that names a fleet, or has test devices.

    Raises:
        SwarmletError: ``SWL-608``.
    """
    if cluster.apps.find_fleet(request.app):
        raise invalid_request(
            f"{request.app} is a fleet, whose devices each have their own data, but the file has no  x-fleet",
            "add  x-fleet  again (fleet  in a deploy file), or give this app another name",
        )
    if request.canary:
        raise invalid_request(
            "--canary chooses the test devices of a fleet, but the file has no  x-fleet",
            "remove the option, or add  x-fleet: {where: KEY==VALUE}  at the top of the file",
        )


def complete_specs(specs: Sequence[WorkloadSpec], settings: FleetSettings) -> list[WorkloadSpec]:
    """Return services as a fleet has them: together, and with the values that devices bring marked.

    Raises:
        SwarmletError: ``SWL-608`` with all that a fleet cannot run.
    """
    faults = [f"{spec.own_name}: {fault}" for spec in specs for fault in _list_faults(spec, settings)]
    if sum(spec.replicas for spec in specs) > MOST_REPLICAS:
        faults.append(f"a fleet can have at most {MOST_REPLICAS} replicas on each device")
    if faults:
        raise invalid_request("; ".join(faults), "fix that and deploy again")
    return [
        replace(
            spec,
            together=spec.together or Together(),
            secrets=tuple(Secret(one.name, ON_DEVICES) for one in spec.secrets),
            device_variables=tuple(sorted(_list_variables(spec, settings))) or UNSET,
        )
        for spec in specs
    ]


def _list_variables(spec: WorkloadSpec, settings: FleetSettings) -> set[str]:
    return {name for text in spec.env.values() for name in list_mentioned(text, settings.variables)}


def _list_faults(spec: WorkloadSpec, settings: FleetSettings) -> Iterator[str]:
    """Yield what keeps a service from being part of a fleet."""
    if not spec.kind.needs_engine or spec.pod or spec.sidecar_of:
        yield "a fleet runs only containers, from a Compose file or a deploy file"
    if spec.mode is Mode.DAEMON:
        yield "each device runs every service already, so remove  mode: global"
    if spec.domains:
        yield "a domain leads to one app, and a fleet has many; publish a port, which opens on each device"
    if shared := [name for name in spec.names or () if name.startswith("/")]:
        yield f"the name {shared[0]} cannot be shared with other apps, because each device has its own"
    if spec.on_partition is OnPartition.STOP:
        yield "a device keeps running without the cluster, so remove  on_partition: stop"
    if spec.update.window or spec.update.canary:
        yield "a device switches all services at once; use  x-fleet: {update: {window: ...}}  and  --canary"
    for key, text in spec.env.items():
        if any(list_mentioned(text, settings.variables)) and (fault := _check_template(text, settings)):
            yield f"the variable {key} {fault}"


def _check_template(text: str, settings: FleetSettings) -> str:
    """Return what is wrong with a value that devices fill in; the text itself may be secret."""
    unknown = set[str]()
    try:
        filled(text, dict.fromkeys(settings.variables, "set"), unknown)
    except NotSetError as fault:
        unknown.add(fault.name or "{")
    return "has a  $  that begins no variable of the fleet; write it as  $$" if unknown else ""
