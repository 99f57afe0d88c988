"""Opens the port for other machines, if the options ask for it; creates its authority the first time."""

from __future__ import annotations

import contextlib
import logging
import socket
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager
from dataclasses import replace
from ipaddress import ip_address
from typing import Final, NamedTuple

from swarmlet.clock import Clock
from swarmlet.coordinator.api.https_port import HttpsServer, bind, served_outside
from swarmlet.coordinator.authority import api_authority
from swarmlet.coordinator.authority.api_authority import ApiAuthority
from swarmlet.coordinator.control.context import Services
from swarmlet.coordinator.host.listeners import Flood
from swarmlet.coordinator.http.authentication import Authenticator
from swarmlet.coordinator.http.certificates import Own, ServerCertificate
from swarmlet.coordinator.http.proxies import Proxies
from swarmlet.coordinator.sealing.authority_format import SealError
from swarmlet.coordinator.sealing.values import DataKeys
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.command import ACTOR
from swarmlet.coordinator.store.commands import AnyCommand, FoundApiAuthority
from swarmlet.coordinator.store.results import Result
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


async def open_outside(
    options: ApiWish | None,
    services: Services,
    known: tuple[bytes, bytes] | None,
    hosts: Callable[[], tuple[str, ...]],
    flood: Flood = Flood(),  # noqa: B008 - a value
) -> tuple[Services, AbstractAsyncContextManager[None]]:
    """Listen for other machines.

    Args:
        options: The address of the port; ``None`` for no port.
        services: The services of handlers.
        known: The authority's certificate and its sealed key, when there is one.
        hosts: Returns the current addresses of this machine.
        flood: Limits of connections without a valid token.

    Returns:
        The services, with the port's address, and a context manager that serves the port in a ``with`` block.

    Raises:
        SwarmletError: The port or the owner's certificate cannot be used.
    """
    if options is None:
        return services, contextlib.nullcontext()
    if options.outside is None:
        papers = papers_of(options, options.own or await _authority(services, known), hosts, services.clock)
    else:
        papers = options.outside.papers
    gate = Authenticator(services.cluster.people, services.clock, options.proxies)

    def changed(_command: AnyCommand, result: Result) -> None:
        if result.people:
            gate.changed()

    services.on_changed(changed)
    if options is LOCAL:
        try:
            listener = bind(options.address)
        except SwarmletError as failure:
            logger.warning("users of this machine cannot use their logins: %s", failure.what)
            return services, contextlib.nullcontext()
        services = replace(services, local_authority=papers.reach.certificate)
        return services, _open(services, gate, HttpsServer(papers, flood), listener)
    services = replace(services, reach=lambda: papers.reach)
    if any(map(options.proxies.has, ("127.0.0.1", "::1"))):
        logger.warning("each program on this machine can be any person: STRATOSWARM_API_PROXY names it")
    logger.info("other machines are answered", extra={"endpoints": ", ".join(papers.reach.endpoints)})
    if options.outside is not None:
        return services, served_outside(services, gate, options.outside)
    return services, _open(services, gate, HttpsServer(papers, flood), bind(options.address))


@contextlib.asynccontextmanager
async def _open(
    services: Services, gate: Authenticator, outside: HttpsServer, listener: socket.socket
) -> AsyncIterator[None]:
    async with outside.listening(listener), served_outside(services, gate, outside):
        yield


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


async def _authority(services: Services, known: tuple[bytes, bytes] | None) -> ApiAuthority:
    """Return the cluster's authority for other machines, which is created if there is none."""
    if known is not None:
        return authority_of(known, services.keys)
    return await found_authority(services.store, services.keys, services.clock)


async def found_authority(store: Store, keys: DataKeys, clock: Clock) -> ApiAuthority:
    """Return the authority, which is created if there is none; its key is always stored sealed."""
    snapshot = await store.read(queries.snapshot)
    if snapshot.api_authority is not None:
        return authority_of(snapshot.api_authority, keys)
    now_ms = clock.wall_ms()
    authority = api_authority.found("" if snapshot.cluster is None else snapshot.cluster.name, now_ms)
    sealed = keys.seal(authority.key, _ABOUT)
    await store.apply(
        FoundApiAuthority(at_ms=now_ms, actor=ACTOR, certificate=authority.certificate, value=sealed)
    )
    return authority
