"""Defines what a page can watch: lists, single items, and the output of a workload.

A list has the rows of the route of the same name with ``view=brief``, without values that change all the
time, such as the age of a heartbeat. Workloads that failed stay in their list: somebody has to look at them.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Mapping
from dataclasses import replace
from typing import Any, Final, NamedTuple

import msgspec

from swarmlet.coordinator.control import lists, reads
from swarmlet.coordinator.control.access.roles import Role
from swarmlet.coordinator.control.call import Call
from swarmlet.coordinator.control.listing import Listing
from swarmlet.model.views import FINISHED, WorkloadState

_encode: Final = msgspec.json.Encoder().encode
_DONE: Final = FINISHED - {WorkloadState.FAILED}


class Topic(NamedTuple):
    """One topic; ``look`` yields its rows, each with its key. ``part`` is as for routes."""

    role: Role
    look: Callable[[Call], AsyncIterator[tuple[str, bytes]]]
    #: Whether the topic is the single item that ``ref`` names.
    is_one: bool = False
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


def _brief(call: Call, **query: str) -> Call:
    return replace(call, query={"view": "brief", **query})


async def _nodes(call: Call) -> AsyncIterator[tuple[str, bytes]]:
    async for row in _listed(
        await lists.nodes(_brief(call)), "node_uid", {"heartbeat_age_ms": None, "mesh": None}
    ):
        yield row


async def _workloads(call: Call) -> AsyncIterator[tuple[str, bytes]]:
    async for row in _listed(await lists.workloads(_brief(call), _DONE), "workload_id", {}):
        yield row


async def _pairings(call: Call) -> AsyncIterator[tuple[str, bytes]]:
    async for row in _listed(await lists.pairings(replace(call, query={})), "pairing_id", {"silent_ms": 0}):
        yield row


async def _events(call: Call) -> AsyncIterator[tuple[str, bytes]]:
    async for row in _listed(await lists.events(replace(call, query={"limit": "200"})), "sequence", {}):
        yield row


async def _cluster(call: Call) -> AsyncIterator[tuple[str, bytes]]:
    view = await reads.cluster(call)
    yield view.cluster_id, _encode(msgspec.structs.replace(view, now_ms=0, stats={}))


async def _node(call: Call) -> AsyncIterator[tuple[str, bytes]]:
    view = await reads.node(call)
    yield view.node_uid, _encode(msgspec.structs.replace(view, heartbeat_age_ms=None, mesh=None))


async def _workload(call: Call) -> AsyncIterator[tuple[str, bytes]]:
    view = await reads.workload(call)
    yield view.workload_id, _encode(view)


TOPICS: Final[Mapping[str, Topic]] = {
    "cluster": Topic(Role.VIEWER, _cluster, part=True),
    "nodes": Topic(Role.VIEWER, _nodes, part=True),
    "workloads": Topic(Role.VIEWER, _workloads, part=True),
    "events": Topic(Role.VIEWER, _events),
    "pairings": Topic(Role.VIEWER, _pairings),
    "node": Topic(Role.VIEWER, _node, is_one=True, part=True),
    "workload": Topic(Role.VIEWER, _workload, is_one=True, part=True),
}
