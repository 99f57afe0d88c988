"""Handlers for Prometheus: the cluster's metrics, and the list of nodes to read (``http_sd``)."""

from __future__ import annotations

import asyncio
import re
import shutil
from collections.abc import AsyncGenerator, Mapping, Sequence
from typing import Final

import msgspec

from swarmlet.coordinator.control import paging
from swarmlet.coordinator.control.context import Services
from swarmlet.coordinator.control.listing import Listing
from swarmlet.coordinator.http.call import Call
from swarmlet.coordinator.scheduling.daemons import unplaced_on
from swarmlet.coordinator.scheduling.pending_reasons import prospect_of
from swarmlet.coordinator.views.metrics import SILENT, Disk, Snapshot, Tally, exposition
from swarmlet.coordinator.views.nodes import is_behind
from swarmlet.model.constraints import labels_of
from swarmlet.model.records import NodeRecord
from swarmlet.model.views import ClusterView

#: Nodes or replicas that are counted without a pause: some milliseconds.
_SLICE = 500


async def metrics(call: Call[None]) -> AsyncGenerator[bytes, None]:
    """``GET /v1/metrics``: the state of nodes and workloads, and the counters of this coordinator."""
    services, tally = call.context.services, Tally()
    await _count_nodes(services, tally)
    await _count_replicas(services, tally)
    view, waiting = await services.overview(), len(services.pairing.pending())
    text = await asyncio.to_thread(_text, view, tally, waiting)

    async def once() -> AsyncGenerator[bytes, None]:
        yield text

    return once()


async def _count_nodes(services: Services, tally: Tally) -> None:
    nodes, peers = list(services.cluster.nodes.values()), services.mesh.members()
    for begin in range(0, len(nodes), _SLICE):
        part = nodes[begin : begin + _SLICE]
        for node in part:
            tally.add_node(node, peers.get(node.node_uid), services.cluster.ailments.get(node.node_uid, ()))
        tally.behind += sum(is_behind(node, services.node_updates.version) for node in part)
        silent = [node for node in part if node.state in SILENT]
        heartbeats = services.members.heartbeats([node.node_uid for node in silent])
        now_ms = services.clock.wall_ms()
        for node in silent:
            tally.add_silent(node, heartbeats.get(node.node_uid), now_ms)
        await asyncio.sleep(0)


async def _count_replicas(services: Services, tally: Tally) -> None:
    cluster, counted = services.cluster, 0
    for row in list(cluster.listed.values()):
        waits_for = prospect_of(cluster, row).waits_for if row.pending_reason and not row.stopping else None
        tally.add_workload(row, cluster.latest(row.workload_id), cluster.nodes, waits_for)
        tally.wanted += len(unplaced_on(cluster, row))
        counted += 1 + len(row.numbers)
        if counted >= _SLICE:
            counted = 0
            await asyncio.sleep(0)


def _text(view: ClusterView, tally: Tally, waiting: int) -> bytes:
    """Return the text; runs beside the event loop, since its imports or a slow disk take long."""
    try:
        usage = shutil.disk_usage(view.directory)
    except OSError:
        disk = None
    else:
        disk = Disk(usage.total, usage.free)
    return exposition(Snapshot(view, tally, waiting, disk))


#: The prefix of a node's own labels, which keeps them apart from this file's labels and from a metric's.
_OWN: Final = "label_"
#: Characters that Prometheus does not accept in the name of a label.
_ODD: Final = re.compile(r"[^a-zA-Z0-9_]")


class Target(msgspec.Struct, frozen=True):
    """One node in the form that Prometheus reads."""

    targets: tuple[str, ...]
    labels: dict[str, str]


async def targets(call: Call[None]) -> Listing[NodeRecord]:
    """``GET /v1/targets``: one target for each member, by name."""
    cluster = call.context.services.cluster
    rows = [cluster.nodes[uid] for uid in cluster.roster.uids()]
    return Listing(rows, _shown, None, paging.NODES.cursor)


def _shown(nodes: Sequence[NodeRecord]) -> list[Target]:
    return [target(node) for node in nodes]


def target(node: NodeRecord) -> Target:
    """Return the target of a node."""
    labels = {
        "__metrics_path__": f"/v1/nodes/{node.node_uid}/metrics",
        "name": node.name,
        "class": node.profile.classification.node_class,
        "arch": node.profile.hardware.architecture or "",
        "state": node.state.value,
    }
    return Target((node.name,), labels | own_labels(labels_of(node)))


def own_labels(labels: Mapping[str, str]) -> dict[str, str]:
    """Return a node's own labels by names that Prometheus accepts.

    ``room`` becomes ``label_room``. Of several that would get one name the second gets ``_2`` behind it, the
    third ``_3``; one that needs no change comes first.
    """
    named: dict[str, str] = {}
    for key in sorted(labels, key=lambda label: (_ODD.search(label) is not None, label)):
        plain = name = _OWN + _ODD.sub("_", key)
        number = 1
        while name in named:
            number += 1
            name = f"{plain}_{number}"
        named[name] = labels[key]
    return named
