"""Answers a request below ``/k8s``: checks its sender by the table, and turns failures into a ``Status``."""

from __future__ import annotations

import contextlib
import logging
import secrets
from collections.abc import Callable, Sequence
from http import HTTPStatus

from aiohttp import web

from swarmlet.coordinator.control.access.roles import Access, Role
from swarmlet.coordinator.control.access.scopes import Sections
from swarmlet.coordinator.kube import discovery
from swarmlet.coordinator.kube.call import KubeCall, first_route, is_set, json_response
from swarmlet.coordinator.kube.protocol import openapi
from swarmlet.coordinator.kube.protocol.paths import Target, target_of
from swarmlet.coordinator.kube.protocol.status import StatusError, from_catalogue
from swarmlet.coordinator.kube.responses import failure_response, too_large
from swarmlet.coordinator.kube.routes import ROUTES
from swarmlet.coordinator.kube.writes import delayed_start
from swarmlet.errors import Code, SwarmletError, error

logger = logging.getLogger("swarmlet.coordinator.api.kube.server")


async def answer(
    request: web.Request, sections: Sections, greet: Callable[[web.Request], Access]
) -> web.StreamResponse:
    """Answer a request; ``greet`` returns the access of its sender."""
    try:
        return await _dispatch(request, sections, greet(request))
    except StatusError as refusal:
        failure = refusal
    except SwarmletError as refusal:
        failure = from_catalogue(refusal)
    except web.HTTPRequestEntityTooLarge:
        failure = too_large(request)
    except ConnectionError:
        raise
    except Exception as bug:
        logger.exception("a request failed", extra={"method": request.method, "path": request.path})
        detail = f"{type(bug).__name__} in {request.method} {request.path}"
        failure = from_catalogue(error(Code.INTERNAL, detail=detail))
    return failure_response(failure)


async def _dispatch(request: web.Request, sections: Sections, access: Access) -> web.StreamResponse:
    # Every role may learn the kinds, so that kubectl gets as far as the request that is refused.
    _require(access.refusal(Role.SCRAPER, part=True))
    segments = [segment for segment in request.rel_url.parts[2:] if segment]
    target = target_of(segments)
    if target is None:
        return _describe(request, segments)
    verb = target.verb(request.method, watches=is_set(request, "watch"))
    route = first_route(ROUTES, verb, target.resource, target.subresource)
    if route is None:
        raise _no_route(verb, target)
    _require(access.refusal(route.role, exec=route.exec, part=route.part))
    key = "" if request.method == "GET" else f"{request.method} /k8s {secrets.token_hex(16)}"
    if sections.whole.group is not None:
        await sections.whole.store.confirm()
    kube = KubeCall(request, sections.context(access, key), *target)
    await delayed_start.follow(kube)
    if verb == "list" and target.resource.kind == "Pod":
        await delayed_start.started(kube)
    is_open = verb == "watch" or is_set(request, "follow")
    with sections.whole.watches.held(access.actor) if is_open else contextlib.nullcontext():
        return await route.handler(kube)


def _require(refusal: SwarmletError | None) -> None:
    if refusal is not None:
        raise refusal


def _no_route(verb: str, target: Target) -> StatusError:
    verbs = discovery.verbs_of(target.resource).get(target.subresource)
    name = f"{target.resource.title}/{target.subresource[:40]}".rstrip("/")
    if target.subresource == "ephemeralcontainers":  # kubectl shows its own words for a 404
        message = (
            "containers cannot be added to a running pod: use  kubectl exec,  or  kubectl run  in its"
            " namespace"
        )
        return StatusError(HTTPStatus.METHOD_NOT_ALLOWED, message)
    if verbs is None:
        return StatusError(
            HTTPStatus.NOT_FOUND, f"Swarmlet does not support {name}: see docs/guides/kubectl.md"
        )
    message = f"Swarmlet cannot {verb[:20]} {name}; it can: {', '.join(verbs)}"
    return StatusError(HTTPStatus.METHOD_NOT_ALLOWED, message)


def _describe(request: web.Request, segments: Sequence[str]) -> web.Response:
    """Answer a request about the API itself."""
    if request.method == "GET":
        if segments in (["healthz"], ["livez"], ["readyz"]):
            return web.Response(text="ok")
        if segments == ["openapi", "v2"]:
            return web.Response(body=openapi.version_2(), headers={"Content-Type": openapi.V2_TYPE})
        is_schema = segments[:2] == ["openapi", "v3"]
        document = openapi.version_3("/".join(segments[2:])) if is_schema else discovery.document(segments)
        if document is not None:
            return json_response(document)
    message = "the server could not find the requested resource:  kubectl api-resources  lists all"
    raise StatusError(HTTPStatus.NOT_FOUND, message)
