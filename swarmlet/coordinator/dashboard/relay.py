"""Serves the page on this machine alone, and passes its requests on to a coordinator.

The browser proves itself by a session, the relay by the user it runs as, or by a token. Any page that the
browser has open can send requests here. So there are no cookies, and what names another host or comes from
another page is refused.
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
from collections.abc import AsyncIterator, Callable, Mapping
from functools import partial
from types import MappingProxyType
from typing import Any, Final, NamedTuple

import aiohttp
import msgspec
from aiohttp import web

from swarmlet.coordinator.dashboard.files import HEADERS, add_files
from swarmlet.coordinator.dashboard.sessions import Sessions
from swarmlet.coordinator.host.tasks import wait_for_first
from swarmlet.coordinator.http import answers
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.link.tls import Context

#: Seconds in which a stream has to say whose it is.
_PROOF_S: Final = 2.0
#: Seconds to connect to the coordinator; answers may take any time, as logs do.
_CONNECT_S: Final = 5.0
_LONGEST: Final = 64 * 1024
_PASSED_ON: Final = ("Idempotency-Key", "Content-Type", "Content-Length")
_ANSWERED: Final = ("Content-Type", "Content-Length", "Content-Disposition", "Failure-Mark")
#: Takes the JSON of a request, and returns that of its answer.
Action = Callable[[bytes], bytes]


class Behind(NamedTuple):
    """The coordinator behind the page: the path of its admin socket, or its address and what judges that."""

    place: str
    context: Context | None = None
    headers: Mapping[str, str] = MappingProxyType({})

    @property
    def url(self) -> str:
        """What every address of its API begins with."""
        return "http://coordinator" if self.context is None else f"https://{self.place}"

    def connector(self) -> aiohttp.BaseConnector:
        """Return what connects to it."""
        if self.context is None:
            return aiohttp.UnixConnector(self.place, limit=0)
        return aiohttp.TCPConnector(ssl=self.context, limit=0)


class Relay:
    """The server of one ``stratoswarm ui``."""

    def __init__(self, behind: Behind, sessions: Sessions, host: str, actions: Mapping[str, Action]) -> None:
        """Serve as ``host``, which is ``ADDRESS:PORT`` as the browser names it, and as ``localhost``.

        ``actions`` answer paths on this machine, on a thread: the coordinator must not know a token's key.
        """
        self._actions = actions
        self._behind = behind
        self._sessions = sessions
        self._hosts = {host, f"localhost:{host.rpartition(':')[2]}"}
        self._asking: aiohttp.ClientSession | None = None

    @contextlib.asynccontextmanager
    async def serving(self, listener: socket.socket) -> AsyncIterator[None]:
        """Serve on a bound socket for the length of an ``async with`` block."""
        app = web.Application(middlewares=[self._guard], client_max_size=2 * 1024 * 1024)
        add_files(app)
        app.router.add_post("/session", self._begin)
        for path, action in self._actions.items():
            app.router.add_post(path, partial(_act, action))
        app.router.add_get("/v1/stream", self._stream)
        app.router.add_get("/v1/workloads/{ref}/shell", self._stream)
        app.router.add_route("*", "/v1/{rest:.*}", self._pass_on)
        runner = web.AppRunner(
            app, access_log=None, shutdown_timeout=0.5, handler_cancellation=True, auto_decompress=False
        )
        await runner.setup()
        timeout = aiohttp.ClientTimeout(total=None, connect=_CONNECT_S)
        async with aiohttp.ClientSession(
            connector=self._behind.connector(),
            timeout=timeout,
            auto_decompress=False,
            headers=self._behind.headers,
        ) as asking:
            self._asking = asking
            try:
                await web.SockSite(runner, listener).start()
                yield
            finally:
                await runner.cleanup()

    # ---- who may

    @web.middleware
    async def _guard(self, request: web.Request, handler: Any) -> web.StreamResponse:
        """Refuse what another page sends, and all but the files to those without a session."""
        host, origin = request.headers.get("Host"), request.headers.get("Origin")
        if host not in self._hosts or origin not in {None, f"http://{host}"}:
            return web.Response(
                status=403, text="open the dashboard at the address that stratoswarm ui printed\n"
            )
        is_socket = request.match_info.handler == self._stream and "Upgrade" in request.headers
        if (request.path.startswith("/v1/") or request.path in self._actions) and not is_socket:
            _, _, session = request.headers.get("Authorization", "").partition("Bearer ")
            if not self._sessions.left_s(session):
                return _refusal(error(Code.NO_SESSION), 401)
        try:
            response: web.StreamResponse = await handler(request)
        except SwarmletError as failure:
            return _refusal(failure, answers.status_of(failure))
        except web.HTTPException as refusal:
            return web.Response(status=refusal.status, text=f"{refusal.reason}\n", headers=HEADERS)
        return response

    async def _begin(self, request: web.Request) -> web.Response:
        """``POST /session``: exchange the code of the address for a session, and say what else there is."""
        session = self._sessions.begin((await request.read())[:200].decode("utf-8", "replace"))
        if session is None:
            return _refusal(error(Code.NO_SESSION), 401)
        return web.json_response({"session": session, "invites": True}, headers=HEADERS)

    # ---- what is passed on

    async def _pass_on(self, request: web.Request) -> web.StreamResponse:
        headers = {name: request.headers[name] for name in _PASSED_ON if name in request.headers}
        body = request.content if request.body_exists else None
        url = f"{self._behind.url}{request.raw_path}"
        try:
            answer = await self._ask.request(request.method, url, headers=headers, data=body)
        except aiohttp.ClientConnectionError as failure:
            return _refusal(
                error(Code.COORDINATOR_NOT_RUNNING, path=self._behind.place, detail=str(failure)), 502
            )
        async with answer:
            told = {name: answer.headers[name] for name in _ANSWERED if name in answer.headers}
            response = web.StreamResponse(status=answer.status, headers={**HEADERS, **told})
            await response.prepare(request)
            try:
                async for piece in answer.content.iter_any():
                    await response.write(piece)
            except aiohttp.ClientError:
                if request.transport is not None:
                    request.transport.abort()  # the browser is to see that the answer is not whole
            return response

    async def _stream(self, request: web.Request) -> web.StreamResponse:
        """Pass a WebSocket on: a browser cannot send a header along, so its first message has the session."""
        if "Upgrade" not in request.headers:  # its header has proved the session
            return await self._pass_on(request)
        page = web.WebSocketResponse(heartbeat=30, max_msg_size=_LONGEST, compress=False)
        await page.prepare(request)
        left_s = 0.0
        with contextlib.suppress(TimeoutError, TypeError, msgspec.MsgspecError):
            first = await page.receive_str(timeout=_PROOF_S)
            left_s = self._sessions.left_s(msgspec.json.decode(first, type=_Proof).auth)
        if not left_s:
            await page.close(code=4401, message=b"no session")
            return page
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(left_s):
                await self._join(page, request.raw_path)
        await page.close(code=4401, message=b"the session is over")
        return page

    async def _join(self, page: web.WebSocketResponse, path: str) -> None:
        """Pass messages on, both ways, until one side ends."""
        try:
            async with self._ask.ws_connect(f"{self._behind.url}{path}", max_msg_size=0) as far:
                await wait_for_first(_pour(page, far), _pour(far, page))
        except aiohttp.ClientError:
            await page.close(code=4503, message=b"the coordinator does not answer")
        else:
            await page.close()

    @property
    def _ask(self) -> aiohttp.ClientSession:
        if self._asking is None:
            raise error(Code.INTERNAL, detail="the dashboard is not ready yet")
        return self._asking


async def _act(action: Action, request: web.Request) -> web.Response:
    body = await asyncio.to_thread(action, await request.read())
    return web.Response(body=body, content_type="application/json", headers=HEADERS)


class _Proof(msgspec.Struct, forbid_unknown_fields=True):
    auth: str


async def _pour(
    source: web.WebSocketResponse | aiohttp.ClientWebSocketResponse,
    sink: web.WebSocketResponse | aiohttp.ClientWebSocketResponse,
) -> None:
    with contextlib.suppress(ConnectionError):
        async for message in source:
            if message.type is aiohttp.WSMsgType.TEXT:
                await sink.send_str(message.data)
            elif message.type is aiohttp.WSMsgType.BINARY:
                await sink.send_bytes(message.data)
            else:
                return


def _refusal(failure: SwarmletError, status: int) -> web.Response:
    body = answers.body_of(failure)
    return web.Response(status=status, body=body, content_type="application/json", headers=HEADERS)
