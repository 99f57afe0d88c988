"""Serves the route table, also on a unix socket.

The kernel or a token names the sender, and ``authorization.py`` checks the request. Only then the handler
runs. Errors are the catalogue's; any other failure is logged and returned as ``SWL-799``.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from functools import partial
from http import HTTPStatus
from typing import Any

import msgspec
from aiohttp import web
from aiohttp.typedefs import Middleware

from swarmlet.coordinator.api import live
from swarmlet.coordinator.api.authorization import authorized_call
from swarmlet.coordinator.api.client_versions import add_protocol_header
from swarmlet.coordinator.api.live import Boards, Live
from swarmlet.coordinator.api.routes import AUTHORITY, ROUTES, Route
from swarmlet.coordinator.control.access.roles import Access, Role
from swarmlet.coordinator.control.access.scopes import Sections
from swarmlet.coordinator.control.contents import Download
from swarmlet.coordinator.control.context import Services
from swarmlet.coordinator.control.workloads.streams import Upgrade
from swarmlet.coordinator.http import answers
from swarmlet.coordinator.http.authentication import Authenticator
from swarmlet.coordinator.http.connection_origins import Accepted, local_user
from swarmlet.coordinator.http.long_answers import stream
from swarmlet.coordinator.http.raw_body import TAPPED
from swarmlet.coordinator.http.sockets import listening
from swarmlet.coordinator.http.upgrades import upgrade
from swarmlet.errors import Code, SwarmletError, error, invalid_request
from swarmlet.model.coordinator_paths import KUBERNETES

#: The largest request body, in bytes (P3).
MAX_BODY = 1024 * 1024
#: Seconds for requests under way when the coordinator stops.
SHUTDOWN_S = 2.0

_Serve = Callable[[Access, web.WebSocketResponse], Awaitable[None]]

logger = logging.getLogger(__name__)


def application(
    services: Services,
    gate: Authenticator | None = None,
    more: tuple[Route, ...] = (),
    middlewares: Sequence[Middleware] = (),
) -> web.Application:
    """Return the web application of the route table.

    Args:
        services: The services of handlers.
        gate: Authenticates senders by their tokens; without one, the kernel authenticates local users.
        more: Routes that only this application has.
        middlewares: Check every request, and may refuse it with the catalogue's error.
    """
    app = web.Application(client_max_size=MAX_BODY, middlewares=[_with_catalogue_errors, *middlewares])
    app.on_response_prepare.append(add_protocol_header)
    boards, sections = Boards(), Sections(services)
    for route in (*ROUTES, *more):
        app.router.add_route(route.method, route.path, _endpoint(route, sections, boards, gate))
    app.router.add_route("*", KUBERNETES + "/{rest:.*}", partial(_kubernetes, sections, gate))
    return app


async def _kubernetes(
    sections: Sections, gate: Authenticator | None, request: web.Request
) -> web.StreamResponse:
    """Answer by the table of ``kube/routes.py``, which is imported with the first request."""
    from swarmlet.coordinator.kube.server import answer  # noqa: PLC0415 - most clusters never need it

    return await answer(request, sections, local_user if gate is None else gate.greet)


@contextlib.asynccontextmanager
async def served(services: Services, path: str) -> AsyncIterator[None]:
    """Serve the API on the unix socket ``path`` for the length of an ``async with`` block."""
    # A client that disconnects cancels its handler; a change under way is finished anyway (state_writer.py).
    app = application(services, more=(AUTHORITY._replace(role=Role.VIEWER),))
    runner = web.AppRunner(
        app, access_log=None, shutdown_timeout=SHUTDOWN_S, handler_cancellation=True, auto_decompress=False
    )
    await runner.setup()
    # One of several coordinators relays people to the leader on the same socket while it does not lead.
    with listening(path, instead=services.group is not None) as listener:
        site = await asyncio.get_running_loop().create_server(lambda: Accepted(runner), sock=listener)
        try:
            yield
        finally:
            services.stopping.set()
            site.close()
            await runner.cleanup()


def _endpoint(route: Route, sections: Sections, boards: Boards, gate: Authenticator | None) -> Any:
    whole, watch = sections.whole, partial(_watch, route, sections, boards)

    async def endpoint(request: web.Request) -> web.StreamResponse:
        access = local_user(request) if gate is None else gate.greet(request)
        if route.response is live.Shell and "Upgrade" in request.headers:
            return await _admitted(request, gate, access, partial(_shell, route, sections, request))
        if gate is not None and access.is_unproven and route.response is Live and not request.query:
            return await _admitted(request, gate, access, partial(watch, request))
        call = await authorized_call(route, sections, request, access)
        if whole.group is not None:
            await whole.store.confirm()
        answer = await route.handler(call)
        if isinstance(answer, msgspec.Struct | msgspec.Raw):
            return web.Response(body=answers.encode(answer), content_type="application/json")
        if isinstance(answer, Upgrade):
            return await upgrade(request, answer, whole.stopping)
        if isinstance(answer, Live):
            with whole.watches.held(access.actor):
                return await live.answer(request, answer, boards)
        if isinstance(answer, live.Shell):
            raise live.no_websocket(", or use  stratoswarm exec")
        is_lasting = isinstance(answer, Download) or call.query.flag("follow")
        with whole.watches.held(access.actor) if is_lasting else contextlib.nullcontext():
            return await stream(request, answer, whole.stopping)

    return endpoint


async def _admitted(
    request: web.Request, gate: Authenticator | None, access: Access, serve: _Serve
) -> web.StreamResponse:
    """Open a WebSocket and serve it; a browser sends no header, so its first message is its token."""
    page = await live.opened(request)
    proven: Access | None = access
    if gate is not None and access.is_unproven:
        proven = await live.introduced(page, partial(gate.admit, request))
    if proven is not None:
        await serve(proven, page)
    return page


async def _shell(
    route: Route, sections: Sections, request: web.Request, access: Access, page: web.WebSocketResponse
) -> None:
    """Serve a shell; a refusal is a message too, since browsers hide the answer to an upgrade."""
    from swarmlet.coordinator.api import shell  # noqa: PLC0415 - when somebody opens one

    with contextlib.suppress(ConnectionError):
        try:
            call = await authorized_call(route, sections, request, access)
            with sections.whole.watches.held(access.actor):
                await shell.converse(page, await live.shell(call))
        except SwarmletError as failure:
            await page.send_str(answers.body_of(failure).decode())
    await page.close()


async def _watch(  # noqa: PLR0913, PLR0917 - three of the route, three of the request
    route: Route,
    sections: Sections,
    boards: Boards,
    request: web.Request,
    access: Access,
    page: web.WebSocketResponse,
) -> None:
    """Serve the topics of a page; close it if its role is not enough, or there are too many watches."""
    if access.refusal(route.role, part=route.part) is not None:
        await page.close(code=4403, message=b"the role is not enough")
        return
    context = (await authorized_call(route, sections, request, access)).context
    with contextlib.ExitStack() as stack:
        try:
            stack.enter_context(context.services.watches.held(context.actor))
        except SwarmletError:
            await page.close(code=4429, message=b"too many watches")
        else:
            await live.converse(page, context, boards)


@web.middleware
async def _with_catalogue_errors(request: web.Request, handler: Any) -> web.StreamResponse:
    """Turn every failure into an error of the catalogue."""
    response = await _handle(request, handler)
    if request.get(TAPPED):
        response.force_close()  # the server has not seen the end of the body
    return response


async def _handle(request: web.Request, handler: Any) -> web.StreamResponse:
    try:
        response: web.StreamResponse = await handler(request)
    except SwarmletError as failure:
        return _error(failure)
    except web.HTTPRequestEntityTooLarge:
        detail = f"the request body is larger than {MAX_BODY} bytes"
        return _error(invalid_request(detail, "send a smaller request"), status=413)
    except web.HTTPException as refusal:
        return _error(answers.no_such_route(request.method, request.path), status=refusal.status)
    except ConnectionError:
        # The client is gone, which the server would log as a fault. Nobody reads this answer.
        if request.transport is not None:
            request.transport.close()
        return web.Response(status=HTTPStatus.SERVICE_UNAVAILABLE)
    except Exception as bug:
        logger.exception("a request failed", extra={"method": request.method, "path": request.path})
        return _error(error(Code.INTERNAL, detail=f"{type(bug).__name__} in {request.method} {request.path}"))
    return response


def _error(failure: SwarmletError, *, status: int | None = None) -> web.Response:
    return web.Response(
        status=status or answers.status_of(failure),
        body=answers.body_of(failure),
        content_type="application/json",
    )
