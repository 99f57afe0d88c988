"""Handlers that start one replica anew, move it off a cordoned node, and change nodes."""

from __future__ import annotations

from dataclasses import replace
from http import HTTPStatus
from typing import Any

import msgspec
from aiohttp import web

from swarmlet.coordinator.control import nodes
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.kube import mirror
from swarmlet.coordinator.kube.call import KubeCall, json_response
from swarmlet.coordinator.kube.pods import find_pod
from swarmlet.coordinator.kube.protocol.status import Object, StatusError, sentence_of
from swarmlet.coordinator.kube.views.nodes import ROLE
from swarmlet.coordinator.kube.views.values import mapping
from swarmlet.coordinator.kube.writes import bodies, handlers
from swarmlet.coordinator.kube.writes.object_change import check_preconditions
from swarmlet.coordinator.scheduling.volume_affinity import home_of
from swarmlet.coordinator.state.replicas import is_live
from swarmlet.coordinator.store.work_commands import PlanAssignments
from swarmlet.errors import Code, SwarmletError
from swarmlet.manifests import body
from swarmlet.manifests.kubernetes.names import Key
from swarmlet.manifests.kubernetes.object_reader import Remark
from swarmlet.model.membership import Availability
from swarmlet.model.records import AssignmentRecord
from swarmlet.model.requests import LabelsRequest


async def delete_pod(kube: KubeCall) -> web.Response:
    """``DELETE`` of a pod: delete one that was applied by itself; start any other anew."""
    uid, warnings = await _end(kube, await handlers.body_of(kube))
    return json_response(handlers.success(kube, uid), warnings=warnings)


async def evict(kube: KubeCall) -> web.Response:
    """``POST .../eviction``, by which ``kubectl drain`` empties a node."""
    uid, warnings = await _end(kube, mapping(await handlers.body_of(kube), "deleteOptions"))
    return json_response(handlers.success(kube, uid) | {"code": 201}, HTTPStatus.CREATED, warnings)


async def _end(kube: KubeCall, options: Any) -> tuple[str, list[str]]:
    is_bare = Key("Pod", kube.namespace, kube.name) in (await mirror.owners_of(kube.context)).by_key
    return await (handlers.deleted if is_bare else _restart_pod)(kube, options)


async def _restart_pod(kube: KubeCall, options: Any) -> tuple[str, list[str]]:
    """Stop the replicas of a pod, which the scheduler then starts anew; return its uid and warnings."""
    context, key = kube.context, Key("Pod", kube.namespace, kube.name)
    shown, pod = await mirror.require(kube.context, key), await find_pod(kube)
    if isinstance(options, dict) and isinstance(options.get("preconditions"), dict):
        await check_preconditions(context, key, shown, options["preconditions"])
    records = [record for record in map(pod.assignment_of, pod.owner.rows) if record and is_live(record)]
    if not records:
        message = f"{key} has no running replica: change, restart or delete {pod.owner.key}"
        # A drain goes on after a pod that is not found, and would wait for ever for this one to vanish.
        raise StatusError(HTTPStatus.NOT_FOUND if kube.subresource else HTTPStatus.CONFLICT, message)
    running, uid = [record for record in records if not record.stop], shown["metadata"]["uid"]
    if handlers.is_dry_run(kube, options) or not running:
        return uid, []
    node = context.services.cluster.nodes.get(running[0].node_uid)
    if node and node.availability is not Availability.ACTIVE and _is_pinned(context, running[0]):
        await _drain(context, node.node_uid)
        return uid, [f"{kube.name} cannot be evicted by itself, so all workloads are moved off {node.name}"]
    stop, now_ms = tuple(record.assignment_id for record in running), context.services.clock.wall_ms()
    await context.writer.apply(PlanAssignments(at_ms=now_ms, actor=context.actor, stop=stop))
    return uid, []


def _is_pinned(context: Context, record: AssignmentRecord) -> bool:
    """Return whether its data or its application keeps a replica on its node."""
    cluster = context.services.cluster
    row = cluster.workloads[record.workload_id]
    return bool(row.spec.together) or home_of(cluster, row, record.replica) is not None


async def _drain(context: Context, node_uid: str) -> None:
    try:
        await nodes.set_availability(replace(context, key=""), node_uid, Availability.DRAINING)
    except SwarmletError as refusal:
        if refusal.code != Code.VOLUME_LEFT_BEHIND:
            raise
        raise StatusError(HTTPStatus.CONFLICT, sentence_of(refusal)) from None


async def change_node(kube: KubeCall) -> web.Response:
    """``PUT`` and ``PATCH`` of a node: set its labels, and whether it takes new work."""
    key, sent = mirror.key_for(kube.resource, "", kube.name), await handlers.body_of(kube)
    live = await mirror.require(kube.context, key)
    wanted = sent if kube.request.method == "PUT" else handlers.patched(kube, live, sent)
    await check_preconditions(kube.context, key, live, bodies.metadata_of(wanted))
    before, after = bodies.manifest_of(key, live), bodies.manifest_of(key, wanted)
    old, new = (item["metadata"].get("labels", {}) for item in (before, after))
    labels = {name: new.get(name) for name in old | new if old.get(name) != new.get(name)}
    _refuse_other_changes(key, before, after, labels)
    request = body.read(LabelsRequest, msgspec.json.encode({"labels": labels})) if labels else None
    was_cordoned, is_cordoned = (bool(item.get("spec", {}).get("unschedulable")) for item in (before, after))
    if handlers.is_dry_run(kube):
        return json_response(wanted)
    context = replace(kube.context, key="")  # a key stands for one command
    if request is not None:
        await nodes.label(context, kube.name, request)
    if was_cordoned != is_cordoned:
        availability = Availability.CORDONED if is_cordoned else Availability.ACTIVE
        await nodes.set_availability(context, kube.name, availability)
    return json_response(await mirror.require(kube.context, key))


def _refuse_other_changes(key: Key, before: Object, after: Object, labels: Object) -> None:
    facts = (name for name in labels if name.startswith(("kubernetes.io/", ROLE)))
    faults = [
        Remark(f"metadata.labels.{name}", "this label is set automatically for the node: choose another key")
        for name in facts
    ]
    if before["metadata"].get("annotations") != after["metadata"].get("annotations"):
        faults.append(Remark("metadata.annotations", "nodes do not support annotations: use  kubectl label"))
    old, new = (item.get("spec", {}) | {"unschedulable": None} for item in (before, after))
    if old != new:
        faults.append(
            Remark("spec", "nodes do not support taints: use  kubectl cordon, or labels and nodeSelector")
        )
    if faults:
        raise bodies.invalid(key, faults)
