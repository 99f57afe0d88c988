"""The local API over HTTP/1.1: one request a connection, limited in number, size and time. Has no rules.

``requests.py`` decides on the responses; h11 encodes them. The first request imports h11, since most runs of
an agent end before any request.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import socket
from collections.abc import Callable, Iterator, Mapping
from typing import TYPE_CHECKING

from swarmlet.report.ports import Bound
from swarmlet.report.requests import Request, Response, Route, answer, failure

if TYPE_CHECKING:
    import h11

_log = logging.getLogger(__name__)

#: The most bytes of the request line and headers together (D1; nginx and Tomcat accept 8 KiB).
MOST_HEADER = 8_192
#: Connections that are served at the same time; more wait in the backlog.
MOST_CONNECTIONS = 16
#: Seconds from accepting a connection to receiving the request: clients are on this machine.
REQUEST_S = 2.0
#: Seconds from receiving the request to sending the response.
DEADLINE_S = 5.0
#: When all connections are in use, the oldest one is closed for the next client if it is older than this: a
#: normal client needs some milliseconds, so slow clients, however many, cannot block ``/health``.
PATIENCE_S = 0.25


class LocalServer:
    """Serves routes on bound loopback sockets until :meth:`serve` is cancelled."""

    def __init__(
        self,
        bound: Bound,
        routes: Mapping[str, Route],
        is_workload: Callable[[socket.socket], bool] = lambda _: False,
    ) -> None:
        """Serve ``routes`` on ``bound``, except to clients for which ``is_workload`` is true."""
        self._bound = bound
        self._routes = dict(routes)
        self._is_workload = is_workload
        #: The served connections with their start times, oldest first.
        self._served: dict[asyncio.Task[None], float] = {}
        self._slot_freed = asyncio.Event()

    async def serve(self) -> None:
        """Accept and answer connections; close the sockets at the end."""
        try:
            async with asyncio.TaskGroup() as group:
                for listener in self._bound.sockets:
                    group.create_task(self._accept(listener, group))
        finally:
            self._bound.close()

    async def _accept(self, listener: socket.socket, group: asyncio.TaskGroup) -> None:
        loop = asyncio.get_running_loop()
        while True:
            try:
                connection, _ = await loop.sock_accept(listener)
            except OSError:
                # The process has no free descriptors, or the client disconnected first: neither may end the
                # API.
                await asyncio.sleep(0.1)
                continue
            try:
                await self._wait_for_slot()
            except BaseException:
                connection.close()
                raise
            task = group.create_task(self._serve_one(connection))
            self._served[task] = loop.time()
            task.add_done_callback(self._on_served)

    async def _wait_for_slot(self) -> None:
        """Wait for a free connection; close the oldest one when it is too old."""
        while len(self._served) >= MOST_CONNECTIONS:
            oldest, since = next(iter(self._served.items()))
            remaining_s = since + PATIENCE_S - asyncio.get_running_loop().time()
            if remaining_s <= 0:
                oldest.cancel()
            self._slot_freed.clear()
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(remaining_s if remaining_s > 0 else None):
                    await self._slot_freed.wait()

    def _on_served(self, task: asyncio.Task[None]) -> None:
        del self._served[task]
        self._slot_freed.set()

    async def _serve_one(self, connection: socket.socket) -> None:
        with connection, contextlib.suppress(OSError, TimeoutError):
            await _handle(connection, None if self._is_workload(connection) else self._routes)


async def _handle(connection: socket.socket, routes: Mapping[str, Route] | None) -> None:
    import h11  # noqa: PLC0415 - see the module's header

    loop = asyncio.get_running_loop()
    wire = h11.Connection(h11.SERVER, max_incomplete_event_size=MOST_HEADER)
    request: Request | None = None
    try:
        async with asyncio.timeout(REQUEST_S):
            request = await _read(connection, wire)
        response = failure(400, "no request was received") if request is None else _answer(request, routes)
    except h11.RemoteProtocolError as fault:
        response = failure(fault.error_status_hint, "the request is not valid HTTP")
    except TimeoutError:
        response = failure(408, "the request took too long")
    if wire.our_state not in {h11.IDLE, h11.SEND_RESPONSE}:
        return
    async with asyncio.timeout(DEADLINE_S):
        for part in _parts(response, bodiless=request is not None and request.method == "HEAD"):
            await loop.sock_sendall(connection, wire.send(part) or b"")
        connection.shutdown(socket.SHUT_WR)
        # Closing with unread bytes would reset the connection and could discard the response.
        while await loop.sock_recv(connection, 4096):
            pass


def _answer(request: Request, routes: Mapping[str, Route] | None) -> Response:
    if routes is None:
        return failure(403, "workloads are not allowed to use the agent's local API")
    try:
        return answer(request, routes)
    except Exception:  # noqa: BLE001 - it is logged with its traceback
        # An error in one route must not end the agent, which runs workloads.
        _log.exception("the local API failed", extra={"target": request.target[:200]})
        return failure(500, "the agent hit an internal error; the log shows more")


async def _read(connection: socket.socket, wire: h11.Connection) -> Request | None:
    import h11  # noqa: PLC0415 - already imported

    loop = asyncio.get_running_loop()
    while True:
        event = wire.next_event()
        if isinstance(event, h11.Request):
            return Request(
                event.method.decode("ascii"),
                event.target.decode("ascii", "replace"),
                tuple((name.decode("ascii"), value.decode("latin-1")) for name, value in event.headers),
            )
        if event is not h11.NEED_DATA:
            return None
        wire.receive_data(await loop.sock_recv(connection, 4096))


def _parts(response: Response, *, bodiless: bool) -> Iterator[h11.Response | h11.Data | h11.EndOfMessage]:
    import h11  # noqa: PLC0415 - already imported

    headers = [
        ("Content-Type", response.content_type),
        ("Content-Length", str(len(response.body))),
        ("Cache-Control", "no-store"),
        ("X-Content-Type-Options", "nosniff"),
        ("Connection", "close"),
        *response.extra,
    ]
    yield h11.Response(status_code=response.status, headers=headers)
    if not bodiless:
        yield h11.Data(data=response.body)
    yield h11.EndOfMessage()
