"""Lets an operation work on one device of a fleet, as if that device had an ordinary app.

``kiosk/collector@shop1`` and ``kiosk@shop1`` name a service and the app on one node. The operation then gets
a context in which every name has the meaning that it has there.
"""

from __future__ import annotations

import dataclasses
import enum
from typing import Any, NamedTuple

from msgspec.structs import replace

from swarmlet.coordinator.control import lookup
from swarmlet.coordinator.control.context import Context, Reader, Writer
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.devices import DeviceView
from swarmlet.coordinator.state.replicas import is_live
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.commands import AnyCommand
from swarmlet.coordinator.store.results import Result
from swarmlet.coordinator.store.work_commands import Asked, Deploy, SubmitWorkload
from swarmlet.coordinator.views.fleets import find_tally
from swarmlet.errors import NotFoundError, SwarmletError, invalid_request
from swarmlet.model.fleets import AT_NODE, at_node
from swarmlet.model.names import few
from swarmlet.model.records import NodeRecord, WorkloadRecord


class Devices(enum.Enum):
    """Which devices of a fleet an operation can work on."""

    ALL = enum.auto()
    ONE = enum.auto()
    EITHER = enum.auto()


class Entered(NamedTuple):
    """Where an operation works: its context, the name of its subject, and the replica on a named node."""

    context: Context
    reference: str
    replica: int | None = None


def enter_for_workload(context: Context, reference: str, devices: Devices) -> Entered:
    """Return where an operation on a workload works, which may be one of a fleet, or name a node.

    Raises:
        SwarmletError: ``SWL-608``: the operation needs one device and the fleet has several, or the reverse.
    """
    cluster = context.services.cluster
    if not (cluster.apps.fleets or AT_NODE in reference):
        return Entered(context, reference)
    try:
        row = lookup.workload(context, reference)
    except NotFoundError:
        if AT_NODE in reference:
            raise
        return Entered(context, reference)  # the operation may know more, such as kept logs
    if row.is_pattern and devices is Devices.ONE:
        row = lookup.workload(context, f"{row.workload_id}{AT_NODE}{_find_only_device(cluster, row)}")
    if row.is_on_device and devices is Devices.ALL:
        raise _describe_whole_fleet(row.spec.app)
    if row.is_on_device:
        return Entered(enter_place(context, row), row.workload_id)
    if AT_NODE not in reference or devices is Devices.EITHER:
        return Entered(context, reference)
    if devices is Devices.ALL:
        raise invalid_request(f"that applies to all replicas of {row.spec.full_name}", "leave the node out")
    node = lookup.member_named(context, reference.rpartition(AT_NODE)[2])
    return Entered(context, row.workload_id, _find_replica(cluster, row, node))


def _find_replica(cluster: ClusterState, row: WorkloadRecord, node: NodeRecord) -> int:
    """Return the number of a workload's replica on a node: one that runs, or else one that has run there."""
    latest = cluster.latest(row.workload_id).values()
    if here := [one for one in latest if one.node_uid == node.node_uid]:
        return min(here, key=lambda one: (not is_live(one), one.replica)).replica
    names = sorted({cluster.called(one.node_uid) for one in latest if is_live(one)})
    hint = f"it runs on {few(names, 5)}" if names else f"stratoswarm why {row.spec.full_name}"
    raise invalid_request(f"{row.spec.full_name} has no replica on {node.name}", hint)


def enter_for_app(context: Context, reference: str, devices: Devices) -> Entered:
    """Return where an operation on an app works; raises as :func:`enter_for_workload`."""
    name, has_node, node = reference.rpartition(AT_NODE)
    cluster = context.services.cluster
    is_fleet = cluster.apps.find_fleet(name) and cluster.names.of_app(name)
    if not has_node or (devices is Devices.EITHER and not is_fleet):
        return Entered(context, reference)
    view = lookup.device(context, name, node)
    if devices is Devices.ALL:
        raise _describe_whole_fleet(view.app.name)
    return Entered(enter_device(context, view), view.app.name)


def enter_for_data(context: Context, reference: str, node: str = "") -> tuple[Context, str]:
    """Return the context and the name for an operation on the data of an app, which each device has apart.

    The device is a part of the name, or else ``node``.

    Raises:
        SwarmletError: ``SWL-608``: the app is a fleet, and no device of it is named.
    """
    name, _, named = reference.partition(AT_NODE)
    app = name.partition("/")[0]
    if not (named or context.services.cluster.apps.find_fleet(app)):
        return context, reference
    if not (named or node):
        hint = f"name one device as  {app}{AT_NODE}NODE,  or restore with  --to NODE"
        raise invalid_request(f"each device of {app} has its own data", hint)
    return enter_device(context, lookup.device(context, app, named or node)), app


def _find_only_device(cluster: ClusterState, row: WorkloadRecord) -> str:
    """Return the uid of the one device of a fleet, or refuse to choose among several."""
    standings = find_tally(cluster, cluster.apps.instances[row.instance].app_id).standings
    if len(standings) == 1:
        return next(iter(standings))
    first = min(map(cluster.called, standings), default="NODE")
    raise invalid_request(
        f"{row.spec.full_name} runs on each of {len(standings)} devices",
        f"choose one with  --node {first}  or as  {row.spec.full_name}{AT_NODE}{first}",
    )


def _describe_whole_fleet(app: str) -> SwarmletError:
    return invalid_request(
        f"that applies to all devices of {app}",
        "leave the node out, or give one device another revision with"
        f"  stratoswarm update pin {app} --node NODE --to REVISION",
    )


def enter_device(context: Context, view: DeviceView) -> Context:
    """Return the context of the same sender on one device; a restricted one has found it in a section."""
    if isinstance(context.services.cluster, DeviceView):
        return context
    context = context.widen() if context.widen else context
    transfers = context.services.transfers.within(view)
    services = dataclasses.replace(context.services, cluster=view, transfers=transfers)
    reader, writer = _DeviceReader(context.reader, view), _DeviceWriter(context.writer, view)
    return dataclasses.replace(context, services=services, reader=reader, writer=writer)


def enter_place(context: Context, row: WorkloadRecord) -> Context:
    """Return the context in which the names of a workload have their meaning."""
    return (
        enter_device(context, DeviceView(context.services.cluster, row.instance))
        if row.is_on_device
        else context
    )


class _DeviceReader(NamedTuple):
    """Reads the store, in which a device's own value of a secret takes the place of the cluster's."""

    reader: Reader
    view: DeviceView

    async def read(self, query: Any, *given: Any, **options: Any) -> Any:
        if query is queries.secret and len(given) == 1:
            given = given[0], self.view.node.values.secrets.get(given[0])
        return await self.reader.read(query, *given, **options)


class _DeviceWriter(NamedTuple):
    """Takes commands for an app, and lets them change the instance of one device."""

    writer: Writer
    view: DeviceView

    async def apply(self, command: AnyCommand) -> Result:
        if isinstance(command, SubmitWorkload) and command.spec.app:
            sender: dict[str, Any] = {
                name: getattr(command, name) for name in ("at_ms", "actor", "key", "intent")
            }
            asked = Asked(command.workload_id, command.spec, command.env)
            command = Deploy(**sender, app=command.spec.app, submit=(asked,))
        if isinstance(command, Deploy):
            intent = at_node(command.intent, self.view.place)  # the audit log names the device by it
            command = replace(command, instance=self.view.instance.instance_id, intent=intent)
        return await self.writer.apply(command)
