"""Opens, moves and closes the port for other machines; creates its authority the first time."""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from ipaddress import ip_address
from typing import Final, NamedTuple, Self

from swarmlet.clock import Clock
from swarmlet.coordinator.api.https_port import HttpsServer, Taker, bind, listen, served_outside
from swarmlet.coordinator.authority import api_authority
from swarmlet.coordinator.authority.api_authority import ApiAuthority
from swarmlet.coordinator.control.context import Reach, Services
from swarmlet.coordinator.host.listeners import Flood
from swarmlet.coordinator.http.authentication import Authenticator
from swarmlet.coordinator.http.certificates import Own, ServerCertificate
from swarmlet.coordinator.http.proxies import Proxies
from swarmlet.coordinator.http.sockets import attended
from swarmlet.coordinator.sealing.authority_format import SealError
from swarmlet.coordinator.sealing.values import DataKeys
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.command import ACTOR
from swarmlet.coordinator.store.commands import FoundApiAuthority
from swarmlet.coordinator.store.sqlite import Store
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model import coordinator_paths
from swarmlet.model.address import Address
from swarmlet.model.coordinators import API_PORT

logger = logging.getLogger("swarmlet.coordinator.api.opening")

#: The purpose of the sealed key.
_ABOUT: Final = "api-authority"


class ApiWish(NamedTuple):
    """The address for other machines, and the owner's own certificate if there is one.

    ``outside`` is the port itself, if it is open already; ``proxies`` may name the user of a request there.
    """

    address: Address
    own: Own | None = None
    outside: HttpsServer | None = None
    proxies: Proxies = Proxies()


#: The port for the logins of this machine's users, while there is none for other machines.
LOCAL: Final = ApiWish(Address("127.0.0.1", API_PORT))
#: Seconds in which the user who closes the port still gets the answer.
_ANSWERED_S: Final = 0.5


class ApiPort:
    """The port for other machines, which may be opened and closed while the coordinator runs.

    Args:
        services: The services of handlers; :attr:`services` are these with the port's addresses.
        hosts: Returns the current addresses of this machine.
        has_local_logins: Whether users of this machine get :data:`LOCAL` while the port is closed.
        flood: Limits of connections without a valid token.
    """

    def __init__(
        self,
        services: Services,
        hosts: Callable[[], tuple[str, ...]],
        *,
        has_local_logins: bool = False,
        flood: Flood = Flood(),  # noqa: B008 - a value
    ) -> None:
        self.services = replace(services, reach=self._reach, local_authority=self._local_authority)
        self._hosts, self._flood = hosts, flood
        self._closed = LOCAL if has_local_logins else None
        self._options: ApiWish | None = None
        self._server: HttpsServer | None = None
        self._take: Taker | None = None
        self._gate = Authenticator(services.cluster.people, services.clock, Proxies())
        self._serving, self._listening = contextlib.AsyncExitStack(), contextlib.ExitStack()
        self._lock = asyncio.Lock()
        services.on_changed(self._gate.follow)

    def _reach(self) -> Reach | None:
        is_open = self._options is not None and self._options is not LOCAL
        return self._server.papers.reach if self._server and is_open else None

    def _local_authority(self) -> str:
        return self._server.papers.reach.certificate if self._server and self._options is LOCAL else ""

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_failure: object) -> None:
        self._listening.close()
        await self._serving.aclose()

    async def open(self, options: ApiWish | None) -> None:
        """Listen as the options say, or for no other machine; after a failure all stays as it was.

        Raises:
            SwarmletError: The port or the owner's certificate cannot be used.
        """
        async with self._lock:
            before = self._options
            if options is not None and (options != before or before is LOCAL):
                try:
                    await self._listen(options)
                except SwarmletError:
                    await self._fall_back(before)
                    raise
                self._log(options)
            elif options is None and before is not LOCAL:
                await self._fall_back(self._closed)
                if self._server is not None and before is not None:
                    hang_up = partial(self._server.hang_up, keeps_local=self._options is LOCAL)
                    asyncio.get_running_loop().call_later(_ANSWERED_S, hang_up)

    async def _fall_back(self, options: ApiWish | None) -> None:
        try:
            await self._listen(options)
        except SwarmletError as failure:
            logger.warning("users on this machine cannot use their logins: %s", failure.what)

    async def _listen(self, options: ApiWish | None) -> None:
        self._listening.close()
        self._options = None
        if options is None:
            return
        services = self.services
        if options.outside is not None:
            self._server = options.outside
            await self._serving.enter_async_context(served_outside(services, self._gate, options.outside))
        else:
            certificate = options.own or await found_authority(services.store, services.keys, services.clock)
            papers = papers_of(options, certificate, self._hosts, services.clock)
            take = await self._taker(papers)
            self._listening = await listen(bind(options.address), take)
        self._options, self._gate.proxies = options, options.proxies

    async def _taker(self, papers: ServerCertificate) -> Taker:
        """Return what serves connections with a certificate; the server begins with the first port."""
        if self._server is None or self._take is None:
            self._server = HttpsServer(papers, self._flood)
            self._take = await self._serving.enter_async_context(attended(self._server.accept))
            await self._serving.enter_async_context(served_outside(self.services, self._gate, self._server))
        self._server.papers = self._server.known_by = papers
        return self._take

    def _log(self, options: ApiWish) -> None:
        if any(map(options.proxies.has, ("127.0.0.1", "::1"))):
            logger.warning(
                "any program on this machine can impersonate any user, because STRATOSWARM_API_PROXY"
                " includes this machine"
            )
        if reach := self._reach():
            logger.info(
                "the API is available to other machines", extra={"endpoints": ", ".join(reach.endpoints)}
            )


def papers_of(
    options: ApiWish, certificate: ApiAuthority | Own, hosts: Callable[[], tuple[str, ...]], clock: Clock
) -> ServerCertificate:
    """Return the certificate of the port.

    Raises:
        SwarmletError: The owner's certificate cannot be used.
    """
    address = options.address
    is_everywhere = ip_address(address.host.partition("%")[0]).is_unspecified

    def endpoints() -> tuple[str, ...]:
        names = hosts() if is_everywhere else (address.host,)
        return tuple(dict.fromkeys(str(Address(host, address.port)) for host in names))

    try:
        return ServerCertificate(certificate, endpoints, clock)
    except OSError as failure:
        raise error(Code.KEY_UNREADABLE, path=str(failure.filename), detail=failure.strerror or "?") from None
    except ValueError as failure:
        path = "" if options.own is None else str(options.own.key)
        raise error(Code.KEY_DAMAGED, path=path, detail=str(failure)) from None


def authority_of(known: tuple[bytes, bytes], keys: DataKeys) -> ApiAuthority:
    """Return the authority in a database, with its key unsealed.

    Raises:
        SwarmletError: ``SWL-611`` for the keys of another cluster.
    """
    try:
        return ApiAuthority(known[0], keys.unseal(known[1], _ABOUT))
    except SealError as failure:
        raise error(Code.KEY_DAMAGED, path=coordinator_paths.DATA_KEYS, detail=str(failure)) from None


async def found_authority(store: Store, keys: DataKeys, clock: Clock) -> ApiAuthority:
    """Return the authority, which is created if there is none; its key is always stored sealed."""
    if (known := await store.read(queries.api_authority)) is not None:
        return authority_of(known, keys)
    cluster = await store.read(queries.cluster)
    now_ms = clock.wall_ms()
    authority = api_authority.found("" if cluster is None else cluster.name, now_ms)
    sealed = keys.seal(authority.key, _ABOUT)
    await store.apply(
        FoundApiAuthority(at_ms=now_ms, actor=ACTOR, certificate=authority.certificate, value=sealed)
    )
    return authority
