"""Sends requests to the coordinator: HTTP and JSON, over its unix socket or another way (``endpoints.py``).

This module handles transport, errors and idempotency keys; callers know what a request means.
"""

from __future__ import annotations

import contextlib
import functools
import os
import socket
import time
from collections.abc import Callable, Iterator
from typing import Any, TypeVar

import msgspec

from swarmlet import __version__, decoding
from swarmlet.client.endpoints import Here, Way
from swarmlet.client.http1 import SWITCHING, Answer, BrokenAnswerError, Connection, Payload
from swarmlet.errors import CATALOGUE, Code, SwarmletError, error, usage_error
from swarmlet.model import compatibility
from swarmlet.model.responses import OTHERS, ErrorView

T = TypeVar("T")
#: A connection that has left HTTP, and the bytes that already arrived over it.
Joined = tuple[socket.socket, bytes]

_TIMEOUT_S = 30.0
#: Seconds to wait for a coordinator to come back: its supervisor restarts it.
RESTART_S = 30.0
_PAUSE_S = 0.2
#: Errors of a connection that ends before its answer is complete.
_LOST = (BrokenAnswerError, ConnectionResetError, BrokenPipeError, TimeoutError)
_LONGEST_REFERENCE = 400
#: Refusals of coordinators that elect a leader, and the seconds that an election may take.
ELECTING = frozenset({Code.NOT_THE_LEADER, Code.NO_LEADER})
#: Failures after which a caller that has time sends the request again.
AWAY = ELECTING | {Code.COORDINATOR_NOT_RUNNING}
_ELECTION_S = 5.0
#: The refusal that names the leader.
_ELSEWHERE = Code.NOT_THE_LEADER
#: The refusal of a coordinator that lost the lead, and cannot know whether a change is recorded.
_UNSETTLED = Code.LEADER_CHANGED
#: The refusal while other coordinators fetch files, which takes as long as their lines need.
_FETCHING = Code.FILES_ON_THEIR_WAY


class _Versioned(msgspec.Struct):
    """The part of the cluster's view that every version has."""

    version: str


class Transport:
    """Sends requests to a coordinator, and keeps connections for further ones.

    Args:
        way: The way to the coordinator, or the path of its socket on this machine.
        timeout_s: Seconds to wait for an answer.
        restart_s: Seconds to wait for a coordinator to come back.
        say: Called with a message when the client begins to wait for the coordinator.
        context: The name of the cluster on this machine; empty for the cluster of this machine.
    """

    def __init__(
        self,
        way: Way | str,
        *,
        timeout_s: float = _TIMEOUT_S,
        restart_s: float = RESTART_S,
        say: Callable[[str], None] | None = None,
        context: str = "",
    ) -> None:
        self.way = Here(way) if isinstance(way, str) else way
        self.context = context
        #: The data directory of the cluster, if it is that of this machine.
        self.data_dir = ""
        self._idle: list[Connection] = []
        self._timeout_s = timeout_s
        self._restart_s = restart_s
        self._say = say

    def get(self, kind: type[T], path: str, **query: str) -> T:
        """Return the view at ``path``.

        Args:
            kind: The view's type.
            path: The route, with its parts already quoted (:func:`part`).
            query: Query parameters.

        Raises:
            SwarmletError: The coordinator's refusal, or ``SWL-700`` when no coordinator answers.
        """
        try:
            return _decode(kind, self._once("GET", _with_query(path, query), None, {}))
        except _LOST as failure:
            raise self._hung_up(failure) from failure

    def change(self, kind: type[T], method: str, path: str, body: Any = None, **query: str) -> T:
        """Make a change once, however often the connection breaks; return the view in the answer.

        Raises:
            SwarmletError: As :meth:`get`; ``SWL-702`` when the coordinator may have made the change.
        """
        path, payload = _with_query(path, query), b"{}" if body is None else msgspec.json.encode(body)
        headers = {"Idempotency-Key": os.urandom(16).hex(), "Content-Type": "application/json"}
        try:
            return _decode(kind, self._once(method, path, payload, headers))
        except _LOST as failure:
            lost = self._hung_up(failure)
        except SwarmletError as failure:
            if failure.code != _UNSETTLED:
                raise
            lost = self._hung_up(failure)

        def repeat() -> bytes:
            # By the same key the coordinator answers again for a change that it made, and does not repeat it.
            try:
                return self._once(method, path, payload, headers)
            except _LOST as failure:
                raise self._hung_up(failure) from None

        try:
            return _decode(kind, riding(repeat, self._say, most_s=self._restart_s)())
        except SwarmletError as failure:
            if failure.code not in AWAY:
                raise
            look = "stratoswarm ps --all, stratoswarm nodes ls --all, or  stratoswarm audit"
            raise error(
                Code.COORDINATOR_LOST, path=self.way.shown, detail=lost.fields["detail"], look=look
            ) from None

    def send(self, kind: type[T], path: str, data: Iterator[bytes], length: int, **query: str) -> T:
        """Send ``length`` bytes, which does no harm twice; return the view in the answer."""
        headers = {
            "Idempotency-Key": os.urandom(16).hex(),
            "Content-Type": "application/octet-stream",
            "Content-Length": str(length),
        }
        try:
            return _decode(kind, self._once("PUT", _with_query(path, query), data, headers))
        except _LOST as failure:
            raise self._hung_up(failure) from failure

    def stream(self, path: str, body: Any = None, /, **query: str) -> Iterator[bytes]:
        """Yield the body at ``path`` as it arrives (logs), until the coordinator ends it.

        A ``body`` is posted; such a request has to do no harm twice.

        Raises:
            SwarmletError: As :meth:`get`, also in the middle; ``SWL-700`` when the coordinator goes away.
        """
        target = _with_query(path, query)
        method, payload, headers = "GET", None, {}
        if body is not None:
            method, payload = "POST", msgspec.json.encode(body)
            headers = {"Idempotency-Key": os.urandom(16).hex(), "Content-Type": "application/json"}
        connection, response = self._elected(
            lambda: self._opened(method, target, payload, headers, patient=True)
        )
        try:
            mark = response.headers.get("failure-mark", "").encode()
            yield from until_failure(response.pieces(), mark)
        except _LOST as failure:
            raise self._hung_up(failure) from failure
        finally:
            connection.close()

    def join(self, path: str, body: Any = None, **query: str) -> Joined:
        """Return a connection to the target of ``path``, and the bytes that already arrived over it.

        A ``body`` describes the target further.

        Raises:
            SwarmletError: As :meth:`get`.
        """
        payload = None if body is None else msgspec.json.encode(body)
        method = "GET" if body is None else "POST"
        headers = {} if body is None else {"Idempotency-Key": os.urandom(16).hex()}
        target = _with_query(path, query)
        connection, response = self._elected(lambda: self._opened(method, target, payload, headers))
        try:
            if response.status != SWITCHING:
                raise _refusal(response.read())
            return connection.detach()
        except _LOST as failure:
            raise self._hung_up(failure) from failure
        finally:
            connection.close()

    def close(self) -> None:
        """Close the connections that were kept; a later request opens a new one."""
        idle, self._idle = self._idle, []
        for connection in idle:
            connection.close()

    def _hung_up(self, failure: Exception) -> SwarmletError:
        why = str(failure) or "no response in time"
        return error(
            Code.COORDINATOR_NOT_RUNNING,
            path=self.way.shown,
            detail=f"the connection was closed ({why})",
            hung_up=why,
        )

    def _elected(self, send: Callable[[], T], *, again: bool = True) -> T:
        """Call ``send``, and with ``again`` repeat it during an election; a refused request changed nothing.

        While other coordinators fetch files, the call is always repeated.
        """
        until = time.monotonic() + _ELECTION_S
        while True:
            try:
                return send()
            except SwarmletError as failure:
                if failure.code == _ELSEWHERE:
                    self.way.turn_to(failure.fields["api"])
                is_late = not again or time.monotonic() >= until
                if failure.code != _FETCHING and (failure.code not in ELECTING or is_late):
                    raise
            time.sleep(_PAUSE_S)

    def _opened(
        self, method: str, path: str, payload: Payload, headers: dict[str, str], *, patient: bool = False
    ) -> tuple[Connection, Answer]:
        """Return a new connection and the head of the answer; ``patient`` waits for it without a limit.

        Raises:
            SwarmletError: As :meth:`get`.
        """
        connection = Connection(self.way, self._timeout_s, is_patient=patient)
        with contextlib.ExitStack() as failed:
            failed.callback(connection.close)
            try:
                response = self._send(connection, method, path, payload, headers)
                body = response.read() if response.status >= 400 else None
            except _LOST as failure:
                raise self._hung_up(failure) from failure
            if body is not None:
                raise self._explain_refusal(method, path, response, body)
            failed.pop_all()
        return connection, response

    def _once(self, method: str, path: str, payload: Payload, headers: dict[str, str]) -> bytes:
        is_repeatable = not isinstance(payload, Iterator)
        return self._elected(lambda: self._ask(method, path, payload, headers), again=is_repeatable)

    def _ask(self, method: str, path: str, payload: Payload, headers: dict[str, str]) -> bytes:
        try:
            connection = self._idle.pop()  # in one step: another thread may take the last one
        except IndexError:
            connection = Connection(self.way, self._timeout_s)
        is_kept = False
        try:
            response = self._send(connection, method, path, payload, headers)
            body = response.read()
            # A new connection takes round trips from another machine, and here a check of the caller.
            is_kept = not response.will_close
        finally:
            if is_kept:
                self._idle.append(connection)
            else:
                connection.close()
        if response.status >= 400:
            raise self._explain_refusal(method, path, response, body)
        return body

    def _explain_refusal(self, method: str, path: str, response: Answer, body: bytes) -> SwarmletError:
        """Return the error in a response; ``SWL-208`` if the coordinator is too old to check versions."""
        refusal = _refusal(body)
        is_checked = compatibility.PROTOCOL_HEADER.lower() in response.headers
        if is_checked or refusal.code != Code.REQUEST_REFUSED or _with_version(method, path) == path:
            return refusal
        return compatibility.mismatch_error(
            address=self.way.shown,
            coordinator=self.get(_Versioned, "/v1/cluster").version,
            peer=__version__,
            step=compatibility.UPDATE_COORDINATOR,
        )

    def _send(
        self,
        connection: Connection,
        method: str,
        path: str,
        payload: Payload,
        headers: dict[str, str],
    ) -> Answer:
        """Send a request and return the head of the answer; ``SWL-700`` when nothing was sent."""
        if connection.is_over():
            connection.connect()
        # The coordinator also answers a request that it refuses before the whole body arrived.
        with contextlib.suppress(BrokenPipeError):
            connection.request(method, _with_version(method, path), payload, {**headers, **self.way.headers})
        response = connection.answer()
        self.way.store_addresses(response.headers.get(OTHERS.lower(), ""))
        return response


class Routes:
    """Base of the groups of routes in ``api/``."""

    def __init_subclass__(cls) -> None:
        for name, method in vars(cls).items():
            if callable(method) and not name.startswith("_"):
                setattr(cls, name, _refusing_wrong_arguments(method))

    def __init__(self, transport: Transport) -> None:
        self._transport = transport


def _refusing_wrong_arguments(method: Callable[..., T]) -> Callable[..., T]:
    """Return a method that raises ``SWL-400`` for arguments of which no request can be made."""

    @functools.wraps(method)
    def call(*args: Any, **kwargs: Any) -> T:
        try:
            return method(*args, **kwargs)
        except (TypeError, UnicodeEncodeError) as failure:
            group = type(args[0]).__name__.removesuffix("Routes").lower()
            title = f"api.{group}.{method.__name__}"
            detail = f"{title} does not accept these arguments: {failure}"
            raise usage_error(detail, f"help(swarm.{title}) lists the arguments") from failure

    return call


def hung_up(failure: SwarmletError) -> bool:
    """Return whether the coordinator accepted a connection and did not complete its answer."""
    return failure.code == Code.COORDINATOR_NOT_RUNNING and "hung_up" in failure.fields


def riding(
    fetch: Callable[[], T], say: Callable[[str], None] | None, *, most_s: float = RESTART_S
) -> Callable[[], T]:
    """Return ``fetch`` with retries while the coordinator restarts.

    Args:
        fetch: Asks the coordinator.
        say: Called once with a message when the wait begins.
        most_s: Seconds to wait each time.

    Raises:
        SwarmletError: From the returned function: ``SWL-700`` when the coordinator does not come back.
    """
    is_announced = False

    def with_retries() -> T:
        nonlocal is_announced
        until = time.monotonic() + most_s
        while True:
            try:
                return fetch()
            except SwarmletError as failure:
                if failure.code not in AWAY or time.monotonic() >= until:
                    raise
            if say is not None and not is_announced:
                say("the coordinator is not responding; waiting for it to come back")
                is_announced = True
            time.sleep(_PAUSE_S)

    return with_retries


def until_failure(chunks: Iterator[bytes], mark: bytes) -> Iterator[bytes]:
    """Yield the output of a workload, up to the failure that the coordinator may put behind ``mark``.

    Args:
        chunks: The bytes as they arrive, cut anywhere.
        mark: The mark that the head of the answer names; empty when it names none.

    Raises:
        SwarmletError: The failure.
    """
    buffer = b""
    for chunk in chunks:
        buffer += chunk
        position = buffer.find(mark) if mark else -1
        if position >= 0:
            yield buffer[:position]
            raise _refusal(buffer[position + len(mark) :] + b"".join(chunks))
        kept = next(
            (
                length
                for length in range(min(len(mark) - 1, len(buffer)), 0, -1)
                if buffer.endswith(mark[:length])
            ),
            0,
        )
        if len(buffer) > kept:
            yield buffer[: len(buffer) - kept]
        buffer = buffer[len(buffer) - kept :]
    if buffer:
        yield buffer


def part(text: str) -> str:
    """Quote one part of a path: the name or id of a node, a token or a workload.

    Raises:
        SwarmletError: ``SWL-400`` for an empty text, which would make another path.
    """
    if not text:
        raise usage_error("the name or id is empty", "specify a name, an ID, or a prefix of one")
    # No name is so long: its beginning alone is as unknown, and fits into the first line of a request.
    return _quoted(text[:_LONGEST_REFERENCE])


def query_of(**values: str | int | None) -> dict[str, str]:
    """Return the parameters of a request; none for ``None`` and ``False``, which are the defaults."""
    given = {name: value for name, value in values.items() if value is not None and value is not False}
    return {name.replace("_", "-"): "true" if value is True else str(value) for name, value in given.items()}


def _with_query(path: str, query: dict[str, str]) -> str:
    pairs = "&".join(f"{_quoted(name)}={_quoted(str(value))}" for name, value in query.items())
    return f"{path}?{pairs}" if query else path


def _with_version(method: str, target: str) -> str:
    """Return the target of a request with this client's version, unless every version may send it."""
    path, has_query, _ = target.partition("?")
    if compatibility.is_for_every_version(method, path):
        return target
    named = f"{compatibility.CLIENT_PARAMETER}={compatibility.PROTOCOL}-{__version__}"
    return f"{target}{'&' if has_query else '?'}{named}"


def _quoted(text: str) -> str:
    if text.isascii() and text.replace("-", "").isalnum():
        return text
    from urllib.parse import quote  # noqa: PLC0415 - costs milliseconds, and most texts need nothing of it

    return quote(text, safe="")


def _decode(kind: type[T], body: bytes) -> T:
    try:
        return decoding.from_json(body, kind)
    except (msgspec.MsgspecError, UnicodeDecodeError) as failure:
        raise error(
            Code.INTERNAL, detail=f"unexpected response from the coordinator ({failure})"
        ) from failure


def _refusal(body: bytes) -> SwarmletError:
    try:
        refusal = decoding.from_json(body, ErrorView).error
    except (msgspec.MsgspecError, UnicodeDecodeError):
        return error(Code.INTERNAL, detail="the coordinator refused the request without giving a reason")
    if refusal.code not in CATALOGUE:
        return error(Code.INTERNAL, detail=f"{refusal.code}: {refusal.what}")
    return error(refusal.code, **refusal.fields)
