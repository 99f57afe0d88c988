"""Handlers that create, replace, patch and delete objects. Each is one command, or changes nothing."""

from __future__ import annotations

import secrets
from collections.abc import Awaitable, Callable
from http import HTTPStatus
from typing import Any, Final

from aiohttp import web

from swarmlet.coordinator.control.deployments.deploy import TRIES
from swarmlet.coordinator.http.request_body import read_body
from swarmlet.coordinator.kube import mirror, redaction, secret_values
from swarmlet.coordinator.kube.call import KubeCall, is_set, json_response
from swarmlet.coordinator.kube.protocol import ownership, patches
from swarmlet.coordinator.kube.protocol.status import Object, StatusError, bad_request, not_found, sentence_of
from swarmlet.coordinator.kube.records import lock_of
from swarmlet.coordinator.kube.views.values import with_defaults
from swarmlet.coordinator.kube.writes import bodies, delayed_start
from swarmlet.coordinator.kube.writes.object_change import ObjectChange
from swarmlet.coordinator.kube.writes.removal import went_with_namespace
from swarmlet.coordinator.kube.writes.staging import is_committed
from swarmlet.errors import NotFoundError, UsageError, WorkError
from swarmlet.manifests.kubernetes.names import Key
from swarmlet.manifests.kubernetes.object_reader import Remark

_APPLY: Final = "application/apply-patch+yaml"
_JSON_PATCH: Final = "application/json-patch+json"
_PATCHES: Final[dict[str, Callable[[Any, Any], Any]]] = {
    "application/merge-patch+json": patches.merge_patch,
    "application/strategic-merge-patch+json": patches.strategic_patch,
    _JSON_PATCH: patches.json_patch,
}


async def body_of(kube: KubeCall) -> Any:
    """Return the body of a request; an empty one is an empty object."""
    return bodies.decoded(await read_body(kube.request) or b"{}", kube.request.content_type)


def is_dry_run(kube: KubeCall, options: object = None) -> bool:
    """Return whether a request, or the options of a deletion in its body, ask to change nothing."""
    return "dryRun" in kube.request.query or (isinstance(options, dict) and bool(options.get("dryRun")))


def patched(kube: KubeCall, target: Object, patch: object) -> Object:
    """Return an object after the patch of a request.

    Raises:
        StatusError: The patch has an unknown type, or does not fit the object.
    """
    if kube.request.content_type not in _PATCHES:
        message = f"the patch must have one of these types: {', '.join(_PATCHES)}"
        raise StatusError(HTTPStatus.UNSUPPORTED_MEDIA_TYPE, message)
    try:
        result: Object = _PATCHES[kube.request.content_type](target, patch)
        patches.check_size(result)
    except patches.PatchError as fault:
        raise bad_request(f"the patch cannot be applied: {fault}") from None
    bodies.metadata_of(result)
    return result


async def _change(
    kube: KubeCall, key: Key, stage: Callable[[ObjectChange], Awaitable[None]], body: object = None
) -> ObjectChange:
    """Stage a change and apply it; begin again if the scheduler changed the same workload meanwhile."""
    async with lock_of(kube.context):
        for tries_left in reversed(range(TRIES)):
            options = body if kube.request.method == "DELETE" else None
            change = await ObjectChange.begin(kube.context, key, body, is_dry_run=is_dry_run(kube, options))
            try:
                await stage(change)
            except (UsageError, WorkError, NotFoundError) as refusal:
                raise bodies.invalid(key, [Remark("spec", sentence_of(refusal))]) from None
            if await is_committed(change.commit(), may_retry=tries_left > 0):
                break
        await delayed_start.follow(kube)
        return change


def _key(kube: KubeCall, name: str = "") -> Key:
    return mirror.key_for(kube.resource, kube.namespace, name or kube.name)


def _manager(kube: KubeCall) -> str:
    agent = kube.request.headers.get("User-Agent", "").partition("/")[0]
    return (kube.request.query.get("fieldManager") or agent or "unknown")[:128]


async def _answer(kube: KubeCall, change: ObjectChange, body: object) -> web.Response:
    status = HTTPStatus.CREATED if change.live is None or not kube.name else HTTPStatus.OK
    shown = with_defaults(redaction.shown(change.result, kube.context.role))
    shown |= {"apiVersion": kube.resource.api_version}
    if kube.resource.kind != "Secret":
        return json_response(shown, status, change.warnings)
    (secret,), warnings = await secret_values.revealed(kube.context, [shown], secret_values.sent_values(body))
    return json_response(secret, status, (*change.warnings, *warnings))


def _existing(kube: KubeCall, change: ObjectChange) -> Object:
    if change.live is None:
        raise not_found(kube.resource, kube.name)
    return change.base()


async def create(kube: KubeCall) -> web.Response:
    """``POST``: store a new object, and deploy what follows from it."""
    body = await body_of(kube)
    metadata = bodies.metadata_of(body)
    name = metadata.get("name") or (
        metadata.get("generateName") and f"{metadata['generateName']}{secrets.token_hex(3)}"
    )
    if (
        not isinstance(name, str)
        or not name
        or kube.name
        or (kube.resource.is_namespaced and not kube.namespace)
    ):
        raise bad_request(
            "a new object must have  metadata.name, and be sent to the collection of its namespace"
        )
    key = _key(kube, name[:300])

    async def stage(change: ObjectChange) -> None:
        if change.exists:
            details = {"name": name, "group": kube.resource.group, "kind": kube.resource.plural}
            message = f'{kube.resource.title} "{name}" already exists'
            raise StatusError(HTTPStatus.CONFLICT, message, "AlreadyExists", details)
        if ownership.last_applied(body):
            await change.adopt()
        await change.put(body, _manager(kube), is_whole=True)

    return await _answer(kube, await _change(kube, key, stage, body), body)


async def update(kube: KubeCall) -> web.Response:
    """``PUT``: replace an object."""
    body = await body_of(kube)

    async def stage(change: ObjectChange) -> None:
        _existing(kube, change)
        await change.check(bodies.metadata_of(body))
        await change.replace(body, _manager(kube))

    return await _answer(kube, await _change(kube, _key(kube), stage, body), body)


async def patch(kube: KubeCall) -> web.Response:
    """``PATCH``: change an object by a patch, or apply a manifest on the server's side."""
    body, manager = await body_of(kube), _manager(kube)

    async def stage_patch(change: ObjectChange) -> None:
        base = _existing(kube, change)
        # Operations can copy and test values, so they get what the sender may see.
        target = (
            redaction.shown(base, kube.context.role) if kube.request.content_type == _JSON_PATCH else base
        )
        if kube.resource.kind == "Secret" and "data" in base:
            target = target | {"data": dict.fromkeys(base["data"], secret_values.SEALED)}
        result = patched(kube, target, body)
        await change.check(result["metadata"])
        if _replaces_template(body):
            await change.undo(result, manager)
        elif (
            manager == "kubectl-client-side-apply" and change.is_unmanaged and (file := _applied_file(result))
        ):
            await change.put(file, manager, is_whole=True)
        else:
            await change.put(result, manager)

    async def stage_apply(change: ObjectChange) -> None:
        await change.check(bodies.metadata_of(body))
        await change.adopt()
        await change.apply(body, manager, force=is_set(kube.request, "force"))

    stage = stage_apply if kube.request.content_type == _APPLY else stage_patch
    return await _answer(kube, await _change(kube, _key(kube), stage, body), body)


def _replaces_template(body: object) -> bool:
    """Return whether a patch is one of ``kubectl rollout undo``."""
    match body:
        case [{"op": "replace", "path": "/spec/template"}, *_] | {
            "spec": {"template": {"$patch": "replace"}}
        }:
            return True
    return False


def _applied_file(result: Object) -> Object | None:
    """Return the manifest that kubectl applies, unless it is one that was read from here."""
    annotations = result["metadata"].get("annotations")
    file = ownership.last_applied(result)
    if not isinstance(file.get("metadata"), dict) or file["metadata"].get("uid"):
        return None
    return file | {"metadata": file["metadata"] | {"annotations": annotations}}


async def delete(kube: KubeCall) -> web.Response:
    """``DELETE``: remove an object and stop its workloads; the data of volumes stays."""
    uid, warnings = await deleted(kube, await body_of(kube))
    return json_response(success(kube, uid), warnings=warnings)


async def deleted(kube: KubeCall, options: object) -> tuple[str, list[str]]:
    """Delete the object of a request; return its uid and the warnings."""

    async def stage(change: ObjectChange) -> None:
        _existing(kube, change)
        await _check_deletion(change, options)
        await change.remove()

    try:
        change = await _change(kube, _key(kube), stage, options)
    except StatusError as refusal:
        if refusal.code == HTTPStatus.NOT_FOUND and went_with_namespace(kube.context, _key(kube)):
            return "", []
        raise
    return (change.live or {})["metadata"]["uid"], change.warnings


async def _check_deletion(change: ObjectChange, options: object) -> None:
    """Refuse a deletion whose preconditions fail, or that would leave replicas without their workload."""
    match options:
        case {"preconditions": dict(preconditions)}:
            await change.check(preconditions)
    match options:
        case {"propagationPolicy": "Orphan"} | {"orphanDependents": True} if change.rows:
            raise bad_request("replicas are always deleted with their workload: omit  --cascade")


def success(kube: KubeCall, uid: str) -> Object:
    """Return the answer to a deletion; kubectl waits until no object has this ``uid``."""
    details = {"name": kube.name, "group": kube.resource.group, "kind": kube.resource.plural, "uid": uid}
    return {"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success", "details": details}


# ---- the number of replicas


def _scale_of(owner: Object) -> Object:
    kept = ("name", "namespace", "uid", "resourceVersion", "creationTimestamp")
    labels = owner["spec"].get("selector", {})
    labels = labels.get("matchLabels", {}) if owner["kind"] != "ReplicationController" else labels
    return {
        "apiVersion": "autoscaling/v1",
        "kind": "Scale",
        "metadata": {name: value for name, value in owner["metadata"].items() if name in kept},
        "spec": {"replicas": owner["spec"].get("replicas", 1)},
        "status": {
            "replicas": owner.get("status", {}).get("replicas", 0),
            "selector": ",".join(f"{name}={value}" for name, value in labels.items()),
        },
    }


async def read_scale(kube: KubeCall) -> web.Response:
    """``GET .../scale``."""
    return json_response(_scale_of(await mirror.require(kube.context, _key(kube))))


async def scale(kube: KubeCall) -> web.Response:
    """``PUT`` and ``PATCH .../scale``: set the number of replicas."""
    body = await body_of(kube)

    async def stage(change: ObjectChange) -> None:
        base = _existing(kube, change)
        wanted = body if kube.request.method == "PUT" else patched(kube, _scale_of(change.live or base), body)
        await change.check(bodies.metadata_of(wanted))
        spec = wanted.get("spec")
        replicas = spec.get("replicas", 0) if isinstance(spec, dict) else 0  # clients leave a zero out
        await change.put(patches.merge_patch(base, {"spec": {"replicas": replicas}}), _manager(kube))

    change = await _change(kube, _key(kube), stage)
    return json_response(_scale_of(change.result), warnings=change.warnings)
