"""Authenticates people and robots at the port for other machines, by their tokens or by a proxy.

The gate lists every request under way. So a request ends as soon as its token is revoked or expires, or its
sender loses a role. A wrong token costs time (``host/limiter.py``); a valid one never waits.
"""

from __future__ import annotations

import asyncio
import logging
import re
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

from aiohttp import web

from swarmlet.clock import Clock
from swarmlet.coordinator.control.access.roles import STRANGER, Access, Role, access_of, is_less, unknown
from swarmlet.coordinator.host.limiter import Limiter, source_of
from swarmlet.coordinator.http.connection_origins import opener
from swarmlet.coordinator.http.proxies import Proxies
from swarmlet.coordinator.state.people import People
from swarmlet.coordinator.store.commands import AnyCommand, LabelNode, SetDashboardDomain
from swarmlet.coordinator.store.results import Result
from swarmlet.errors import Code, SwarmletError, error, invalid_request
from swarmlet.model.people import PrincipalKind, Proof
from swarmlet.tokens.access import read_token

logger = logging.getLogger("swarmlet.coordinator.api.gate")


class Visitor:
    """The client of a connection from another machine.

    Args:
        seen: The address of the client.
        hang_up: Closes the connection at once.
        proven: Called after each valid token, perhaps more than once.
    """

    def __init__(self, seen: str, hang_up: Callable[[], None], proven: Callable[[], None]) -> None:
        self.seen, self.hang_up, self.proven = seen, hang_up, proven
        #: The administrator of another coordinator's machine for whom that coordinator connects.
        self.speaks_for: Access | None = None


class _Visit(NamedTuple):
    """One request that is under way."""

    access: Access
    #: Returns the current access of the sender.
    look: Callable[[], Access | None]
    visitor: Visitor
    #: Ends the request when its token expires.
    timer: asyncio.TimerHandle | None = None


class Authenticator:
    """Authenticates the sender of a request, and disconnects senders who lose their access."""

    def __init__(self, people: People, clock: Clock, proxies: Proxies = Proxies()) -> None:  # noqa: B008 - a value
        self._people = people
        self._clock = clock
        self.proxies = proxies
        self._limiter = Limiter()
        #: By the ``id()`` of the request, which is unique until :meth:`watch` ends.
        self._open_requests: dict[int, _Visit] = {}

    def greet(self, request: web.Request) -> Access:
        """Return the access of a request's sender; none if neither a proxy nor a token names the sender.

        Raises:
            SwarmletError: As :meth:`admit`.
        """
        visitor = opener(request)
        if isinstance(visitor, Visitor) and visitor.speaks_for is not None:
            return visitor.speaks_for
        signed_in = self._proxy_access(request, visitor)
        if signed_in is not None and not signed_in.is_unproven:
            return signed_in
        kind, _, token = request.headers.get("Authorization", "").partition(" ")
        if kind.lower() != "bearer" or not token:
            return signed_in or STRANGER
        return self.admit(request, token.strip())

    def _proxy_access(self, request: web.Request, visitor: object) -> Access | None:
        """Return the access of the person whom a proxy names; ``None`` if no proxy names one."""
        if not isinstance(visitor, Visitor):
            return None
        name = self.proxies.signed_in(visitor.seen, request.headers.getall(self.proxies.header, ()))
        if not name:
            return None
        self._refuse_suspended(name)
        access = self._person_access(name)
        if access is None:
            return unknown(name)
        self._open_requests[id(request)] = _Visit(access, lambda: self._person_access(name), visitor)
        return access

    def admit(self, request: web.Request, token: str) -> Access:
        """Return the access of a token's holder, and list the request until :meth:`watch` ends.

        Raises:
            SwarmletError: ``SWL-705``: no person or robot has this token. ``SWL-713``: too many were wrong.
                ``SWL-650``: the holder is suspended.
        """
        visitor, digest, now_ms = opener(request), read_token(token), self._clock.wall_ms()
        credential = self._people.credential(Proof.TOKEN, digest or b"", now_ms)
        self._refuse_suspended(credential.name if credential else "")
        access = self._holder_access(digest)
        if credential is None or access is None or not isinstance(visitor, Visitor):
            self._count_failure(request)
            raise error(Code.UNKNOWN_TOKEN)
        visitor.proven()
        self._people.used_ms[credential.credential_id] = now_ms
        left_s = (credential.expires_ms - now_ms) / 1000
        timer = asyncio.get_running_loop().call_later(left_s, visitor.hang_up)
        self._open_requests[id(request)] = _Visit(access, lambda: self._holder_access(digest), visitor, timer)
        return access

    def _refuse_suspended(self, name: str) -> None:
        """Raise ``SWL-650`` for a user whom a restore of the cluster has suspended."""
        if (principal := self._people.find(name)) is not None and principal.suspended:
            raise error(Code.USER_SUSPENDED, name=name)

    def _holder_access(self, digest: bytes | None) -> Access | None:
        """Return the current access of a token's holder."""
        credential = self._people.credential(Proof.TOKEN, digest or b"", self._clock.wall_ms())
        principal = None if credential is None else self._people.find(credential.name)
        return None if principal is None or principal.suspended else access_of(principal)

    def _person_access(self, name: str) -> Access | None:
        """Return the current access of a person; robots cannot sign in."""
        principal = self._people.find(name)
        if principal is None or principal.suspended:
            return None
        return access_of(principal) if principal.kind is PrincipalKind.PERSON else None

    def follow(self, command: AnyCommand, result: Result) -> None:
        """Disconnect the senders who lose access by a command."""
        if result.people:
            self.changed()
        if isinstance(command, LabelNode) and result.nodes:
            self.relabeled(command.labels)
        if isinstance(command, SetDashboardDomain) and command.name:
            # Any of these requests may be a shell in the proxy, which only administrators may have now.
            for access, _, visitor, _ in list(self._open_requests.values()):
                if access.exec and access.role is Role.OPERATOR and not access.scope:
                    visitor.hang_up()

    def changed(self) -> None:
        """Disconnect each sender who has less access than at the start of the request."""
        for visit in list(self._open_requests.values()):
            if is_less(visit.look(), visit.access):
                visit.visitor.hang_up()

    def relabeled(self, labels: Mapping[str, str | None]) -> None:
        """Disconnect the restricted users whose nodes no longer include one that has got these labels."""
        for visit in list(self._open_requests.values()):
            key, _, value = visit.access.scope.partition("=")
            if labels.get(key, value) != value:
                visit.visitor.hang_up()

    @web.middleware
    async def watch(self, request: web.Request, handler: Any) -> web.StreamResponse:
        """Refuse requests from pages of other sites, and drop a request from the list when it is over."""
        visitor = opener(request)
        if isinstance(visitor, Visitor) and self.proxies.has(visitor.seen):
            visitor.proven()  # many people share its address
        # The page's files are no secret, and without its script a browser would not show this refusal.
        is_script = request.method == "GET" and re.fullmatch(r"(/vendor)?/\w+\.js", request.path)
        if _is_from_another_site(request) and not is_script:
            detail = (
                f"the request came from a web page at {request.headers['Origin'][:100]}, and only the"
                " cluster's own dashboard may send it"
            )
            hint = "a reverse proxy must accept HTTPS from browsers, and forward their Host header"
            raise invalid_request(detail, f"open the dashboard with https:// ({hint})")
        try:
            response: web.StreamResponse = await handler(request)
        except SwarmletError as failure:
            if failure.code == Code.INVITATION_OVER:  # an invitation can be guessed like a token
                self._count_failure(request)
            raise
        finally:
            visit = self._open_requests.pop(id(request), None)
            if visit is not None and visit.timer is not None:
                visit.timer.cancel()
        return response

    def _count_failure(self, request: web.Request) -> None:
        """Count a wrong token.

        Raises:
            SwarmletError: ``SWL-713``: there were too many from that address.
        """
        visitor = opener(request)
        seen = visitor.seen if isinstance(visitor, Visitor) else ""
        source, now = source_of(seen), self._clock.boot()
        wait_s = self._limiter.wait_s(source, now)
        logger.warning("rejected an invalid token", extra={"seen": seen})
        if wait_s > 0:
            raise error(Code.TOO_MANY_TOKENS, seen=seen, seconds=f"{max(1, round(wait_s))}")
        self._limiter.failed(source, now)


def _is_from_another_site(request: web.Request) -> bool:
    """Return whether a page sent a request that is not the cluster's own page, served by HTTPS."""
    origin = request.headers.get("Origin")
    if origin is None or origin == f"https://{request.host}":
        return False
    # Many proxies put their own word in ``Host``. No page can set the browser's word, which they pass on.
    return not (origin.startswith("https://") and request.headers.get("Sec-Fetch-Site") == "same-origin")
