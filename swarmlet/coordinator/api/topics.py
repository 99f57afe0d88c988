"""Defines what a page can watch: lists, single items, and the output of a workload.

A list has the rows of the route of the same name with ``view=brief``, without values that change all the
time, such as the age of a heartbeat. ``node-states`` lacks the loads too. Workloads that failed stay in their
list until somebody stops or replaces them.

``devices`` and ``fleet-data`` have one short row for each device of a fleet. Only ``app``, with a reference
such as ``kiosk@shop1``, and ``replicas``, which is about one node, have the workloads of a device.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Iterable, Mapping
from functools import partial
from typing import Any, Final, NamedTuple

import msgspec

from swarmlet.coordinator.control import cluster, events, lookup, nodes, pairings, problems
from swarmlet.coordinator.control.access.roles import Role
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.listing import Listing
from swarmlet.coordinator.control.paging import RequestedPage
from swarmlet.coordinator.control.workloads import status
from swarmlet.coordinator.state.devices import find_place
from swarmlet.coordinator.views.fleet_data import list_data
from swarmlet.coordinator.views.fleets import find_tally, show_device
from swarmlet.coordinator.views.node_work import list_replicas
from swarmlet.model.states import FINISHED, WorkloadState
from swarmlet.model.views import WorkloadView

_encode: Final = msgspec.json.Encoder().encode
_ALL: Final = RequestedPage()
_DONE: Final = FINISHED - {WorkloadState.FAILED}
_AGES: Final = dict.fromkeys(("heartbeat_age_ms", "mesh"))
_LOADS: Final = dict.fromkeys(("cpu_permille", "memory_used", "temperature_c", "disk_free"))
#: Short rows that are encoded without a pause.
_AT_ONCE: Final = 200


class _DeviceWorkload(WorkloadView, frozen=True, kw_only=True):
    """A workload that belongs to one ``device`` of a fleet."""

    device: str


class Topic(NamedTuple):
    """One topic; ``look`` yields its rows, each with its key. ``part`` is as for routes."""

    role: Role
    look: Callable[[Context, str], AsyncIterator[tuple[str, bytes]]]
    #: Whether the topic is about the item that ``ref`` names.
    has_ref: bool = False
    part: bool = False


async def _listed(
    listing: Listing[Any], key: str, quiet: Mapping[str, Any]
) -> AsyncIterator[tuple[str, bytes]]:
    """Yield the rows of a listing; ``quiet`` has constants for the fields that always change."""
    for start in range(0, len(listing.rows), listing.slice):
        for row in listing.show(listing.rows[start : start + listing.slice]):
            steady = msgspec.structs.replace(row, **quiet) if quiet else row
            yield str(getattr(row, key)), _encode(steady)
        await asyncio.sleep(0)


async def _paced(rows: Iterable[Any], key: str) -> AsyncIterator[tuple[str, bytes]]:
    for count, row in enumerate(rows, 1):
        yield getattr(row, key), _encode(row)
        if count % _AT_ONCE == 0:
            await asyncio.sleep(0)


async def _nodes(context: Context, _ref: str, quiet: Mapping[str, None]) -> AsyncIterator[tuple[str, bytes]]:
    async for row in _listed(await nodes.listing(context, _ALL, brief=True), "node_uid", quiet):
        yield row


async def _problems(context: Context, _ref: str) -> AsyncIterator[tuple[str, bytes]]:
    for view in (await problems.listing(context, with_dismissed=True)).items:
        yield view.problem_id, _encode(view)


async def _workloads(context: Context, _ref: str) -> AsyncIterator[tuple[str, bytes]]:
    async for row in _listed(
        await status.listing(context, _ALL, brief=True, hidden=_DONE), "workload_id", {}
    ):
        yield row


async def _apps(context: Context, _ref: str) -> AsyncIterator[tuple[str, bytes]]:
    from swarmlet.coordinator.control import apps  # noqa: PLC0415 - only for the dashboard

    for view in apps.listing(context):
        yield view.key, _encode(view)
        await asyncio.sleep(0)


async def _app(context: Context, ref: str) -> AsyncIterator[tuple[str, bytes]]:
    from swarmlet.coordinator.control import apps  # noqa: PLC0415 - as above

    view = apps.get(context, ref)
    yield view.key, _encode(view)


async def _pairings(context: Context, _ref: str) -> AsyncIterator[tuple[str, bytes]]:
    async for row in _listed(await pairings.listing(context, _ALL), "pairing_id", {"silent_ms": 0}):
        yield row


async def _events(context: Context, ref: str) -> AsyncIterator[tuple[str, bytes]]:
    listing = await events.listing(context, limit=200, with_work=True, about=ref)
    async for row in _listed(listing, "sequence", {}):
        yield row


async def _cluster(context: Context, _ref: str) -> AsyncIterator[tuple[str, bytes]]:
    view = await cluster.status(context)
    yield view.cluster_id, _encode(msgspec.structs.replace(view, now_ms=0, stats={}))


async def _node(context: Context, ref: str) -> AsyncIterator[tuple[str, bytes]]:
    view = await nodes.get(context, ref)
    yield view.node_uid, _encode(msgspec.structs.replace(view, heartbeat_age_ms=None, mesh=None))


async def _workload(context: Context, ref: str) -> AsyncIterator[tuple[str, bytes]]:
    view, state = await status.get(context, ref), context.services.cluster
    if (row := state.workloads.get(view.workload_id)) and row.is_on_device:
        view = _DeviceWorkload(**msgspec.structs.asdict(view), device=find_place(state, row).place)
    yield view.workload_id, _encode(view)


async def _replicas(context: Context, ref: str) -> AsyncIterator[tuple[str, bytes]]:
    node = await lookup.node(context, ref)
    async for row in _paced([*list_replicas(context.services.cluster, node.node_uid)], "assignment_id"):
        yield row


async def _values(context: Context, ref: str) -> AsyncIterator[tuple[str, bytes]]:
    from swarmlet.coordinator.control.fleets import values  # noqa: PLC0415 - only for the dashboard

    view = await values.get(context, ref)
    yield view.node, _encode(msgspec.structs.replace(view, is_busy=False))


async def _devices(context: Context, ref: str) -> AsyncIterator[tuple[str, bytes]]:
    from swarmlet.coordinator.control.fleets.status import find_fleet  # noqa: PLC0415 - for fleets alone

    state, (app, _) = context.services.cluster, find_fleet(context, ref)
    standings = [*find_tally(state, app.app_id).standings.items()]
    async for row in _paced((show_device(state, app, *one) for one in standings), "node_uid"):
        yield row


def _fleet_data(context: Context, ref: str) -> AsyncIterator[tuple[str, bytes]]:
    return _paced(list_data(context.services.cluster, ref), "key")


TOPICS: Final[Mapping[str, Topic]] = {
    "cluster": Topic(Role.VIEWER, _cluster, part=True),
    "nodes": Topic(Role.VIEWER, partial(_nodes, quiet=_AGES), part=True),
    "node-states": Topic(Role.VIEWER, partial(_nodes, quiet=_AGES | _LOADS), part=True),
    "problems": Topic(Role.VIEWER, _problems, part=True),
    "workloads": Topic(Role.VIEWER, _workloads, part=True),
    "apps": Topic(Role.VIEWER, _apps, part=True),
    "app": Topic(Role.VIEWER, _app, has_ref=True, part=True),
    "events": Topic(Role.VIEWER, _events, has_ref=True),
    "pairings": Topic(Role.VIEWER, _pairings),
    "node": Topic(Role.VIEWER, _node, has_ref=True, part=True),
    "workload": Topic(Role.VIEWER, _workload, has_ref=True, part=True),
    "replicas": Topic(Role.VIEWER, _replicas, has_ref=True, part=True),
    "values": Topic(Role.VIEWER, _values, has_ref=True, part=True),
    "devices": Topic(Role.VIEWER, _devices, has_ref=True, part=True),
    "fleet-data": Topic(Role.VIEWER, _fleet_data, has_ref=True),
}
