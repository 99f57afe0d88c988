"""Resolves names to addresses, and connects to addresses. Has no rules."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Iterable
from typing import TYPE_CHECKING, Final, NamedTuple

from swarmlet._native import ClientTls, NativeError
from swarmlet.config.check import check_tls
from swarmlet.config.load import proxy_variables
from swarmlet.config.node_settings import Config
from swarmlet.discovery.direct import Resolver, candidates
from swarmlet.errors import ConfigError, SwarmletError
from swarmlet.hardware.network import addresses, require_addresses
from swarmlet.link.engine import Connection, Link
from swarmlet.link.messages import Settings
from swarmlet.model.address import parse_address

if TYPE_CHECKING:
    from swarmlet.link.http_proxy import HttpProxy

#: Follows a name in place of an address that is tried through the proxy of the environment.
THROUGH_PROXY: Final = " through https_proxy"
#: Seconds for a name server where a proxy can look the name up too; callers wait longer.
_RESOLVE_S: Final = 3.0


class Dialer(NamedTuple):
    """Resolves names and begins connections."""

    config: Config
    link: Link
    resolver: Resolver

    async def resolve(self, name: str) -> tuple[str, ...]:
        """Return the addresses of a name; without TLS only addresses of this machine are allowed (C9).

        Where the environment names a proxy, the last one stands for the way through that.

        Raises:
            SwarmletError: ``SWL-204``, ``SWL-402``, or ``SWL-404`` while the chosen interface is missing.
        """
        check_tls(tls_enabled=self.config.tls_enabled, address=name)
        if self.config.bind_interface is not None:
            require_addresses(self.config.bind_interface)
        if self._proxy_for(name) is None:
            return await self.resolver.resolve(name)
        direct: tuple[str, ...] = ()
        with contextlib.suppress(SwarmletError, TimeoutError):
            direct = await asyncio.wait_for(self.resolver.resolve(name), _RESOLVE_S)
        return (*direct, name + THROUGH_PROXY)

    def _proxy_for(self, name: str) -> HttpProxy | None:
        if self.config.bind_interface or not (variables := proxy_variables()):
            return None
        from swarmlet.link.http_proxy import proxy_for  # noqa: PLC0415 - few devices have one

        return proxy_for(parse_address(name), variables)

    def check(self, names: Iterable[str]) -> None:
        """Refuse settings with which a member can never reach any coordinator.

        Raises:
            ConfigError: ``SWL-402``.
        """
        refusals = []
        for name in names:
            try:
                check_tls(tls_enabled=self.config.tls_enabled, address=name)
            except ConfigError as refusal:
                refusals.append(refusal)
            else:
                return
        if refusals:
            raise refusals[0]

    def dial(
        self,
        address: str,
        tls: ClientTls,
        timeout_s: float,
        greeting_s: float | None = None,
        unheard_s: float | None = None,
    ) -> Connection:
        """Start a connection from the configured interface.

        Args:
            address: One that :meth:`resolve` returned.
            tls: The trusted keys and this device's certificate.
            timeout_s: Seconds that TCP may take.
            greeting_s: Seconds that the handshake may take after that; by default about the same.
            unheard_s: Seconds that sent data may stay unconfirmed before the connection is closed.

        Raises:
            NativeError: ``address-unavailable``.
        """
        source, name = None, address.removesuffix(THROUGH_PROXY)
        if name != address and (proxy := self._proxy_for(name)):
            from swarmlet.link.http_proxy import open_tunnel  # noqa: PLC0415 - as above

            # The tunnel fails only after this method has returned.
            address = open_tunnel(
                proxy, parse_address(name), lambda why: connection.explain_end("proxy-failed", why)
            )
        # An address with a zone names its interface itself.
        if self.config.bind_interface is not None and "%" not in address:
            source = source_of(addresses(self.config.bind_interface), address)
            if source is None:
                detail = (
                    f"the interface {self.config.bind_interface} has no IP address that can reach this host"
                )
                raise NativeError("address-unavailable", detail)
        connection = self.link.dial(
            address,
            tls,
            timeout_ms=int(timeout_s * 1000),
            handshake_ms=None if greeting_s is None else int(greeting_s * 1000),
            unheard_ms=None if unheard_s is None else int(unheard_s * 1000),
            source=source,
        )
        return connection


def source_of(own: Iterable[str], target: str) -> str | None:
    """Return an interface's first address that has the family of ``target`` (``ip:port``)."""
    wants_ipv6 = target.startswith("[")
    return next((address for address in own if (":" in address) == wants_ipv6 and "%" not in address), None)


def coordinators(config: Config, settings: Settings, found: tuple[str, ...] = ()) -> tuple[str, ...]:
    """Return the addresses at which a member tries its cluster, best first."""
    configured = () if config.cluster is None else (config.cluster,)
    return candidates(config.discovery_port, configured, settings.endpoints, found)
