"""Returns the current usage of replicas, which their nodes report, and the past usage of services."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Iterable

import msgspec

from swarmlet.coordinator.control import lookup
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.names import shown_name
from swarmlet.errors import SwarmletError
from swarmlet.link.node_stream import read_answer
from swarmlet.link.stream_targets import UsageTarget
from swarmlet.model.records import AssignmentRecord, WorkloadRecord
from swarmlet.model.states import AssignmentState
from swarmlet.model.usage import NodeUsage, ReplicaUsage, UsageList, WorkloadHistoryView

#: Seconds for a node to answer.
_ANSWER_S = 10.0
#: Most nodes that are asked at a time.
_AT_ONCE = 64


async def usage(context: Context, ref: str | None = None) -> UsageList:
    """Return the current usage of the replicas of one workload, or of all."""
    rows = context.services.cluster.listed.values() if ref is None else [lookup.workload(context, ref)]
    return await measure(
        context, (one for row in rows for one in _list_running(context.services.cluster, row))
    )


def _list_running(cluster: ClusterState, row: WorkloadRecord) -> Iterable[WorkloadRecord]:
    """Return a workload, or those that run a fleet's service on its devices."""
    if not row.is_pattern:
        return [row]
    devices = cluster.apps.list_devices(cluster.apps.instances[row.instance].app_id)
    instances = (cluster.apps.instances[key] for uid, key in devices.items() if uid in cluster.nodes)
    ids = (one.workloads.get(row.spec.own_name, "") for one in instances)
    return filter(None, map(cluster.workloads.get, ids))


async def history(context: Context, ref: str, *, week: bool) -> WorkloadHistoryView:
    """Return the usage of a service in the last hour, or in the last ``week``."""
    services, row = context.services, lookup.workload(context, ref)
    first_s, step_s, values = services.service_history.of(
        services.cluster, row, context.now_ms() // 1000, week=week
    )
    cpu, memory = (
        tuple(None if value is None else round(value) for value in column)
        for column in zip(*values, strict=True)
    )
    return WorkloadHistoryView(
        from_ms=first_s * 1000, step_ms=step_s * 1000, cpu_permille=cpu, memory_used=memory
    )


async def measure(context: Context, rows: Iterable[WorkloadRecord]) -> UsageList:
    """Return the current usage of the replicas of some workloads, which their nodes are asked for."""
    cluster = context.services.cluster
    places: defaultdict[str, list[AssignmentRecord]] = defaultdict(list)
    for row in rows:
        for record in cluster.latest(row.workload_id).values():
            if record.state is AssignmentState.RUNNING:
                places[record.node_uid].append(record)
    turns = asyncio.Semaphore(_AT_ONCE)
    items: list[ReplicaUsage] = []
    silent: dict[str, str] = {}

    async def ask(node_uid: str, records: list[AssignmentRecord]) -> None:
        member = cluster.nodes.get(node_uid)
        node = node_uid if member is None else member.name
        try:
            async with (
                turns,
                asyncio.timeout(_ANSWER_S),
                context.services.members.open_stream(node_uid, UsageTarget()) as node_stream,
            ):
                node_usage = msgspec.msgpack.decode(await read_answer(node_stream), type=NodeUsage)
        except SwarmletError as failure:
            silent[node] = str(failure.fields.get("detail") or failure)
            return
        except (TimeoutError, msgspec.MsgspecError, UnicodeDecodeError) as failure:
            silent[node] = (
                "the node does not respond"
                if isinstance(failure, TimeoutError)
                else "the node sent an invalid response"
            )
            return
        used = {replica.assignment_id: replica for replica in node_usage.replicas}
        for record in records:
            replica, row = used.get(record.assignment_id), cluster.workloads.get(record.workload_id)
            if replica is not None and row is not None:
                items.append(
                    ReplicaUsage(
                        workload=shown_name(cluster, row.spec),
                        replica=record.replica,
                        node=node,
                        assignment_id=record.assignment_id,
                        at_s=node_usage.at_s,
                        cpu_s=replica.cpu_s,
                        memory_mb=replica.memory_mb,
                        memory_limit_mb=row.spec.resources.memory_mb,
                        processes=replica.processes,
                    )
                )

    await asyncio.gather(*(ask(node_uid, records) for node_uid, records in places.items()))
    return UsageList(
        items=tuple(sorted(items, key=lambda item: (item.workload, item.replica))), silent=silent
    )
