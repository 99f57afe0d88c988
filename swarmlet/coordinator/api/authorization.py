"""Checks a request before its handler runs: the role that its route asks for, its form (P3), and its names.

``routes.py`` has the role of each route, and ``control/access/`` the rules.
"""

from __future__ import annotations

from functools import partial
from typing import Any, Final

from aiohttp import web
from msgspec.structs import replace

from swarmlet.coordinator.api.client_versions import check_client
from swarmlet.coordinator.api.routes import MAX_KEY, SAFE, Route
from swarmlet.coordinator.control.access import name_checks, references
from swarmlet.coordinator.control.access.roles import Access, Role
from swarmlet.coordinator.control.access.scopes import Sections
from swarmlet.coordinator.control.contents import Incoming
from swarmlet.coordinator.control.fleets import places
from swarmlet.coordinator.http.call import Call, Query
from swarmlet.coordinator.http.raw_body import Tap
from swarmlet.coordinator.http.request_body import read_body
from swarmlet.errors import Code, error, invalid_request
from swarmlet.manifests import body as bodies
from swarmlet.model.compatibility import CLIENT_PARAMETER

#: What a restricted user was refused, by the start of the route: one command may call several.
_ACTIONS: Final = {
    "images": "pushing or listing images, as  build:  in a Compose file does,",
    "secrets": "setting or listing secrets",
    "volumes": "listing volumes",
    "backups": "a backup",
    "restores": "a restore",
    "offsite": "managing off-site copies",
    "domains": "managing domains",
}


async def authorized_call(
    route: Route, sections: Sections, request: web.Request, access: Access
) -> Call[Any]:
    """Return the call of a request whose sender may make it, and whose form is right.

    Raises:
        SwarmletError: ``SWL-701``, ``SWL-706``, ``SWL-716``: it is not allowed. ``SWL-608``: it is malformed.
            ``SWL-208``: its client has another version.
    """
    check_client(request)
    refusal = access.refusal(route.role, exec=route.exec, part=route.part)
    if refusal is not None:
        action = _ACTIONS.get(route.path.split("/")[2]) if refusal.code == Code.OUTSIDE_THE_SCOPE else None
        raise error(refusal.code, **refusal.fields, action=action) if action else refusal
    unknown = sorted(set(request.query).difference(route.query, (CLIENT_PARAMETER,)))
    if unknown:
        known = ", ".join(sorted(route.query)) or "none"
        raise invalid_request(f"unknown parameter {unknown[0][:40]!r}", f"known: {known}")
    key = "" if route.method in SAFE else _key(route, access.actor, request)
    body = await _body(route, request)
    # A user who logs in may be signed in as another one already.
    context = sections.context(access if route.role > Role.NONE else access._replace(scope=""), key)
    call = Call(context, dict(request.match_info), Query(request.query), body)
    await name_checks.check_names(context, references.in_request(route.path, call.params, call.query, body))
    return _enter(route, call)


def _enter(route: Route, call: Call[Any]) -> Call[Any]:
    """Return a call on the device or the replica that its path names, as ``kiosk/collector@shop1`` does."""
    if route.path.startswith("/v1/applications/{name}"):
        context, name, _ = places.enter_for_app(call.context, call.params["name"], route.devices)
        return Call(context, {**call.params, "name": name}, call.query, call.body)
    if not route.path.startswith("/v1/workloads/{ref}"):
        return call
    context, ref, replica = places.enter_for_workload(call.context, call.ref, route.devices)
    query, body = call.query, call.body
    if replica is not None and "replica" in route.query:
        query = Query({"replica": str(replica), **query})
    elif replica is not None and getattr(body, "replica", 0) is None:
        body = replace(body, replica=replica)
    return Call(context, {**call.params, "ref": ref}, query, body)


async def _body(route: Route, request: web.Request) -> Any:
    if route.body is None:
        return None
    if route.body is bytes:
        length = request.content_length
        return Incoming(partial(Tap, request, length or 0), length)
    return bodies.read(route.body, await read_body(request))


def _key(route: Route, actor: str, request: web.Request) -> str:
    key = request.headers.get("Idempotency-Key", "")
    if not key or len(key) > MAX_KEY or not (key.isascii() and key.isprintable()):
        detail = (
            f"a request that changes something needs an Idempotency-Key header of 1 to {MAX_KEY} printable"
            " characters"
        )
        raise invalid_request(
            detail, "send a new random key for each change, and the same key when you retry it"
        )
    return f"{route.method} {route.path} {actor.removeprefix('uid:')} {key}"
