"""Gives the proxy its configuration after each change, and looks at the certificates that it shows."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import socket
from collections.abc import Iterable, Mapping, Sequence
from http import HTTPStatus
from typing import Final

import msgspec

from swarmlet.coordinator.control.context import Services
from swarmlet.coordinator.domains.caddy_config import caddy_config, refused_pair
from swarmlet.coordinator.domains.certificates import KeyPair, certificate_of, failures_in, key_pair
from swarmlet.coordinator.domains.ingress_paths import changes_ingresses, ingress_paths
from swarmlet.coordinator.domains.proxy_client import FAILURES, ProxyClient
from swarmlet.coordinator.state.domains import Site, proxy_replica, with_certificates, with_closed
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.commands import AnyCommand
from swarmlet.coordinator.store.results import Result
from swarmlet.coordinator.store.work_commands import SetSecret
from swarmlet.errors import SwarmletError
from swarmlet.link.port_gate import read_neighbours
from swarmlet.model.network_spec import Domain, Proxy
from swarmlet.model.text import printable

logger = logging.getLogger("swarmlet.coordinator.domains")

#: Seconds for which changes are collected.
_COLLECT_S: Final = 0.1
#: The first and the longest pause while something is missing, and the pause while nothing is.
_RETRY_S: Final = (0.25, 30.0)
_AGAIN_S: Final = 600.0
_LOOKUP_S: Final = 3.0
#: Domains that are looked at at a time, and names that are looked up: each of those holds a thread.
_AT_ONCE: Final = 8
_LOOKUPS: Final = 2


class _Answer(msgspec.Struct):
    error: str = ""
    root_certificate: str = ""


class ProxyLoop:
    """Keeps the proxy of a cluster up to date, and ``services.network.proxy`` with it."""

    def __init__(self, services: Services) -> None:
        self._services = services
        self._status = services.network.proxy
        self._changed = asyncio.Event()
        #: Counts the changes of secrets and Ingresses, which are read from the store.
        self._stored_changes = 0
        #: What the running proxy was configured from.
        self._loaded: object = None
        #: The run of the proxy and the key pairs with which it showed its certificates.
        self._shown: object = None
        #: When a look is at all certificates again, and not only at those that lack.
        self._whole_s = 0.0
        self._turns = asyncio.Semaphore(_AT_ONCE)
        services.on_changed(self._note)

    def _note(self, command: AnyCommand, _result: Result) -> None:
        self._stored_changes += isinstance(command, SetSecret) or changes_ingresses(command)
        self._changed.set()

    async def run(self) -> None:
        """Follow the cluster until cancelled."""
        loop, tried = asyncio.get_running_loop(), None
        pause_s, due = _RETRY_S[0], 0.0
        while True:
            self._changed.clear()
            if (inputs := self._inputs()) != tried:
                tried, pause_s, due = inputs, _RETRY_S[0], 0.0
            if loop.time() >= due:
                is_whole = await self._round(inputs)
                due = loop.time() + (_AGAIN_S if is_whole else pause_s)
                pause_s = min(1.5 * pause_s, _RETRY_S[1])
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout_at(due):
                    await self._changed.wait()
                await asyncio.sleep(_COLLECT_S)

    def _inputs(self) -> object:
        """Return all on which the configuration of the running proxy depends."""
        directory = self._services.network.directory
        replica = proxy_replica(self._services.cluster, directory.proxies)
        run = replica and (replica.assignment_id, replica.restarts)
        proxies, domains = (
            [row.spec.proxy for row in directory.proxies],
            [
                (site.domain, site.is_closed, site.is_guarded)
                for site in (*directory.sites, *directory.list_vacant_sites())
            ],
        )
        return (
            run,
            proxies,
            domains,
            self._services.cluster.dashboard,
            self._stored_changes,
            run and read_neighbours(),
        )

    async def _round(self, inputs: object) -> bool:
        """Configure the proxy and look at its certificates; return whether nothing is missing."""
        services, status = self._services, self._status
        directory = services.network.directory
        if (replica := proxy_replica(services.cluster, directory.proxies)) is None:
            self._loaded, status.trouble, status.root, status.loaded = None, "", "", frozenset()
            status.claimed, status.dashboard, status.dashboard_status = (), "", 0
            if not directory.proxies:
                status.certificates = {}
            return True
        client, proxy = ProxyClient(services.members, replica), directory.proxies[0].spec.proxy or Proxy()
        try:
            if inputs != self._loaded:
                self._loaded = None  # a load that fails may have taken effect, and leaves its trouble
                if await self._load(client, proxy, directory.sites, replica.assignment_id):
                    self._loaded = inputs
            is_fresh = await self._look(client, proxy)
            return await self._visit_dashboard(client) and is_fresh and inputs == self._loaded
        except FAILURES as failure:
            why = (
                failure.fields.get("detail", failure.what) if isinstance(failure, SwarmletError) else failure
            )
            logger.debug("the proxy does not respond", extra={"why": str(why)})
        except Exception:  # no domain may end the coordinator
            logger.exception("the proxy could not be configured")
        return False

    async def _load(self, client: ProxyClient, proxy: Proxy, sites: Sequence[Site], run: str) -> bool:
        status, domains = self._status, with_certificates(site.domain for site in sites)
        dashboard = self._services.cluster.dashboard
        brought, faults = dict[str, KeyPair](), dict[str, str]()
        for name, domain in domains.items():
            try:
                brought[name] = await self._key_pair(domain)
            except ValueError as fault:
                faults[name] = str(fault)
        claims = await ingress_paths(self._services)
        routed, status.claimed = with_closed(sites, claims), tuple(domain for _, domain in claims)
        routed += self._services.network.directory.list_vacant_sites()
        while refusal := await _refusal_of(
            client, caddy_config(proxy, routed, brought, dashboard, read_neighbours())
        ):
            pair, why = refused_pair(refusal, brought)
            if pair is None:
                status.trouble = f"Caddy rejected its configuration: {why}"
                return False
            for name in [name for name in brought if brought[name] == pair]:
                del brought[name]
                faults[name] = f"contains a certificate that Caddy rejected: {why}"
        status.trouble, status.loaded = "", frozenset(site.domain for site in sites)
        status.options = proxy
        status.unusable = {name: f"the secret {domains[name].certificate} {faults[name]}" for name in faults}
        if dashboard != status.dashboard:
            status.certificates.pop(dashboard, None)  # that of an app which had the name
            status.dashboard, status.dashboard_status = dashboard, 0
        kept = status.names - faults.keys()
        status.certificates = {name: one for name, one in status.certificates.items() if name in kept}
        if (shown := (run, proxy, brought)) != self._shown:
            self._shown, self._whole_s = shown, 0.0
        status.root = _decoded((await client.ask("GET", "/pki/ca/local"))[1]).root_certificate
        return True

    async def _key_pair(self, domain: Domain) -> KeyPair:
        services, pem = self._services, b""
        for name in filter(None, (domain.certificate, domain.key)):
            if (record := await services.store.read(queries.secret, name)) is not None:
                pem += services.keys.unseal(record.value, "secret", name) + b"\n"
        return await asyncio.to_thread(key_pair, domain.name, pem, services.cluster.dashboard)

    async def _look(self, client: ProxyClient, proxy: Proxy) -> bool:
        """Note the certificate of each domain, and why one lacks it; return whether all are fresh."""
        status, now_ms = self._status, self._services.clock.wall_ms()
        names = status.names - status.unusable.keys()

        def lacking() -> list[str]:
            known = status.certificates
            return [name for name in names if name not in known or known[name].is_overdue(now_ms)]

        is_whole = (now_s := asyncio.get_running_loop().time()) >= self._whole_s
        for result in await asyncio.gather(
            *(self._ask(client, name) for name in (names if is_whole else lacking())),
            return_exceptions=True,
        ):
            if isinstance(result, BaseException):
                raise result
        if is_whole:
            self._whole_s = now_s + _AGAIN_S
        if missing := lacking():
            failures: Mapping[str, str] = status.failures | failures_in(await client.output())
            status.failures = {name: failures[name] for name in missing if failures.get(name)}
            public = [name for name in missing if not (proxy.is_private(name) or name.startswith("*"))]
            status.addresses = await _addresses(public)
        return not missing

    async def _visit_dashboard(self, client: ProxyClient) -> bool:
        """Ask for the dashboard as a visitor does, once it has a certificate; return false if that fails."""
        status = self._status
        if status.dashboard not in status.certificates:
            return True
        status.dashboard_status = await client.status(status.dashboard)
        return status.dashboard_status == HTTPStatus.OK

    async def _ask(self, client: ProxyClient, name: str) -> None:
        async with self._turns:
            try:
                self._status.certificates[name] = certificate_of(await client.certificate(name))
            except ValueError:
                self._status.certificates.pop(name, None)


async def _refusal_of(client: ProxyClient, config: object) -> str:
    """Load a configuration; return why Caddy refuses it, if it does."""
    code, answer = await client.ask("POST", "/load", msgspec.json.encode(config))
    return "" if code == 200 else printable(_decoded(answer).error, 300) or f"status {code}"


async def _addresses(names: Iterable[str]) -> dict[str, tuple[str, ...]]:
    """Return the addresses to which names lead from here, without the names that get no answer in time."""
    addresses, waiting = dict[str, tuple[str, ...]](), iter(names)

    async def look_up() -> None:
        for name in waiting:
            try:
                answers = await asyncio.get_running_loop().getaddrinfo(name, None, type=socket.SOCK_STREAM)
            except OSError:
                answers = []
            addresses[name] = tuple(sorted({str(answer[4][0]) for answer in answers}))

    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(_LOOKUP_S):
            await asyncio.gather(*(look_up() for _ in range(_LOOKUPS)))
    return addresses


def _decoded(answer: bytes) -> _Answer:
    try:
        return msgspec.json.decode(answer, type=_Answer)
    except msgspec.DecodeError:
        return _Answer(answer.decode(errors="replace"))
