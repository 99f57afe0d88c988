"""Handlers for ``kubectl auth``: who the sender is, and which rows of the table the sender may use."""

from __future__ import annotations

from collections.abc import Sequence
from http import HTTPStatus
from typing import Any

import msgspec
from aiohttp import web

from swarmlet.coordinator.control.access.roles import Access, Role
from swarmlet.coordinator.http.request_body import read_body
from swarmlet.coordinator.kube.call import KubeCall, KubeRoute, first_route, json_response
from swarmlet.coordinator.kube.protocol import protobuf
from swarmlet.coordinator.kube.protocol.resources import RESOURCES, Resource
from swarmlet.coordinator.kube.protocol.status import Object, bad_request, from_catalogue
from swarmlet.coordinator.kube.views.values import mapping


async def whoami(kube: KubeCall) -> web.Response:
    """Answer with the name of the sender, whose rights stand in place of groups."""
    access = kube.context.access
    rights = (access.role.name.lower(), "exec" if access.exec else "", access.scope and f"on {access.scope}")
    return _answer(kube, {}, {"userInfo": {"username": access.shown, "groups": list(filter(None, rights))}})


async def can_i(routes: Sequence[KubeRoute], kube: KubeCall) -> web.Response:
    """Answer whether the sender may make a request, and else what would allow it."""
    body = await read_body(kube.request)
    try:
        is_binary = kube.request.content_type == protobuf.MEDIA_TYPE
        review = protobuf.decode(body) if is_binary else msgspec.json.decode(body, type=dict[str, Any])
    except (ValueError, RecursionError):
        raise bad_request("the body is not a SelfSubjectAccessReview: use  kubectl auth can-i") from None
    spec = mapping(review, "spec")
    reason = _obstacle(routes, kube.context.access, mapping(spec, "resourceAttributes"))
    return _answer(kube, spec, {"allowed": not reason, "reason": reason})


def _obstacle(routes: Sequence[KubeRoute], access: Access, asked: Object) -> str:
    """Return why a request would be refused; without attributes it is one about the API itself."""
    verb, plural, group, subresource = (
        str(asked.get(field) or "")[:100] for field in ("verb", "resource", "group", "subresource")
    )
    if not asked:
        return ""
    if "*" in {verb, plural}:
        refusal = access.refusal(Role.ADMIN)
    else:
        named = (resource for resource in RESOURCES if resource.plural == plural)
        fitting = (resource for resource in named if group in {"", "*", resource.group})
        route = next(
            filter(None, (first_route(routes, verb, resource, subresource) for resource in fitting)), None
        )
        if route is None:
            return f"Swarmlet cannot {verb} {plural}/{subresource}".rstrip("/")
        refusal = access.refusal(route.role, exec=route.exec, part=route.part)
    return from_catalogue(refusal).message if refusal else ""


async def rules(routes: Sequence[KubeRoute], kube: KubeCall) -> web.Response:
    """Answer with all that the sender may do."""
    allowed = [rule for resource in RESOURCES for rule in _rules(routes, kube.context.access, resource)]
    return _answer(kube, {}, {"resourceRules": allowed, "nonResourceRules": [], "incomplete": False})


def _rules(routes: Sequence[KubeRoute], access: Access, resource: Resource) -> list[Object]:
    own = [route for route in routes if route.has(resource)]
    first = {(route.subresource, verb): route for route in reversed(own) for verb in route.verbs.split()}
    return [
        {
            "apiGroups": [resource.group],
            "resources": [f"{resource.plural}/{name}".rstrip("/")],
            "verbs": [verb],
        }
        for (name, verb), route in first.items()
        if access.refusal(route.role, exec=route.exec, part=route.part) is None
    ]


def _answer(kube: KubeCall, spec: Object, status: Object) -> web.Response:
    identity = {"kind": kube.resource.kind, "apiVersion": kube.resource.api_version, "metadata": {}}
    return json_response({**identity, "spec": spec, "status": status}, HTTPStatus.CREATED)
