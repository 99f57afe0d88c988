"""Handlers for measured values: the last heartbeats of nodes, and the usage of their replicas."""

from __future__ import annotations

import asyncio
from typing import Final

from aiohttp import web

from swarmlet.coordinator.control.workloads import usages
from swarmlet.coordinator.kube.call import KubeCall, json_response
from swarmlet.coordinator.kube.mirror import find, objects_of, owners_of
from swarmlet.coordinator.kube.protocol.selectors import selector_of
from swarmlet.coordinator.kube.protocol.status import Object, not_found
from swarmlet.coordinator.kube.views.pods import replicas_of
from swarmlet.coordinator.kube.views.values import stamp
from swarmlet.manifests.kubernetes.names import DEFAULT, Key
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.usage import ReplicaUsage

#: Seconds between the two measurements that give a replica's share of the processor.
WINDOW_S: Final = 1.0
_LEASES: Final = "kube-node-lease"


async def nodes(kube: KubeCall) -> web.Response:
    """Answer with the usage of the nodes that hold their lease."""
    services, items = kube.context.services, []
    views = {view["metadata"]["uid"]: view for view in await _selected(kube, "Node")}
    heartbeats = services.members.heartbeats(list(views))
    for uid, view in views.items():
        node, heartbeat = services.cluster.nodes.get(uid), heartbeats.get(uid)
        if node is not None and heartbeat is not None and view["status"]["conditions"][0]["status"] == "True":
            reading = heartbeat[1]
            cores = (reading.cpu_permille or 0) / 1000 * (node.profile.hardware.cpu_cores or 0)
            items.append(_item(kube, view, usage=_usage(cores, reading.memory_used or 0)))
    return _answer(kube, items)


async def lease(kube: KubeCall) -> web.Response:
    """Answer with the time of a node's last heartbeat, for ``kubectl describe node``."""
    services = kube.context.services
    node = await find(kube.context, Key("Node", DEFAULT, kube.name)) if kube.namespace == _LEASES else None
    if node is None:
        raise not_found(kube.resource, kube.name)
    spec = {"holderIdentity": kube.name}
    for age_ms, _ in services.members.heartbeats([node["metadata"]["uid"]]).values():
        spec["renewTime"] = stamp(services.clock.wall_ms() - age_ms).replace("Z", ".000000Z")
    identity = {"kind": kube.resource.kind, "apiVersion": kube.resource.api_version}
    return json_response({**identity, "metadata": {"name": kube.name, "namespace": _LEASES}, "spec": spec})


async def pods(kube: KubeCall) -> web.Response:
    """Answer with the usage of the pods that run."""
    views = {
        (view["metadata"]["namespace"], view["metadata"]["name"]): view
        for view in await _selected(kube, "Pod")
    }
    owners = (await owners_of(kube.context)).by_key.values()
    named = (((owner.key.namespace, pod.name), pod) for owner in owners for pod in replicas_of(owner))
    selected = {name: pod for name, pod in named if name in views}
    rows = list({row.workload_id: row for pod in selected.values() for row in pod.owner.rows}.values())
    before = await _measured(kube, rows)
    await asyncio.sleep(WINDOW_S if before else 0)
    after, items = await _measured(kube, rows), []
    for name, pod in sorted(selected.items()):
        records = {container: pod.assignment_of(row) for container, row in pod.owner.containers.items()}
        containers = [
            {
                "name": container,
                "usage": _between(before.get(record.assignment_id), after[record.assignment_id]),
            }
            for container, record in records.items()
            if record is not None and record.assignment_id in after
        ]
        if containers:
            items.append(_item(kube, views[name], containers=containers))
    return _answer(kube, items)


async def _measured(kube: KubeCall, rows: list[WorkloadRecord]) -> dict[str, ReplicaUsage]:
    return {item.assignment_id: item for item in (await usages.measure(kube.context, rows)).items}


def _between(before: ReplicaUsage | None, after: ReplicaUsage) -> Object:
    has_window = before is not None and after.at_s > before.at_s
    cores = (after.cpu_s - before.cpu_s) / (after.at_s - before.at_s) if before and has_window else 0.0
    return _usage(max(0.0, cores), after.memory_mb * 1e6)


def _usage(cores: float, memory: float) -> Object:
    return {"cpu": f"{round(cores * 1000)}m", "memory": f"{round(memory / 1024)}Ki"}


async def _selected(kube: KubeCall, kind: str) -> list[Object]:
    query = kube.request.query
    selector = selector_of(kind, query.get("labelSelector", ""), query.get("fieldSelector", ""))
    views = await objects_of(kube.context, kind, kube.namespace)
    return [view for view in views if kube.name in {"", view["metadata"]["name"]} and selector.matches(view)]


def _item(kube: KubeCall, view: Object, **usage: object) -> Object:
    now = stamp(kube.context.services.clock.wall_ms())
    metadata = {
        field: value for field, value in view["metadata"].items() if field in {"name", "namespace", "labels"}
    }
    identity = {"kind": kube.resource.kind, "apiVersion": kube.resource.api_version}
    return {**identity, "metadata": metadata, "timestamp": now, "window": f"{WINDOW_S:g}s", **usage}


def _answer(kube: KubeCall, items: list[Object]) -> web.Response:
    if kube.name and not items:
        raise not_found(kube.resource, kube.name)
    listing = {"kind": f"{kube.resource.kind}List", "apiVersion": kube.resource.api_version, "metadata": {}}
    return json_response(items[0] if kube.name else {**listing, "items": items})
