"""Provides the certificate for other machines: the coordinator's own one, or files of the owner.

The certificate is checked when a client connects, so that it is always valid and has the current addresses.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from pathlib import Path
from typing import Final, NamedTuple

from swarmlet.clock import Clock
from swarmlet.coordinator.authority import api_authority
from swarmlet.coordinator.authority.api_authority import LEAF_MS, ApiAuthority
from swarmlet.coordinator.authority.keys import Keys
from swarmlet.coordinator.control.context import Reach
from swarmlet.link.tls import Context, node_context, server_context
from swarmlet.model.address import parse_address
from swarmlet.model.digest import sha256

#: Seconds between two checks of whether a new certificate is needed.
_LOOK_S: Final = 30.0
#: This machine's own names for itself.
_HERE: Final = ("localhost", "127.0.0.1", "::1")

logger = logging.getLogger("swarmlet.coordinator.api.certificates")


#: Seconds after which nodes get a new certificate: the authority may have been renewed.
_FRESH_S: Final = 12 * 3600.0


class PapersForNodes:
    """The certificate for nodes while this coordinator may not decide; its key is on no disk."""

    def __init__(self, directory: Path, clock: Clock) -> None:
        self._directory, self._clock = directory, clock
        self._created_s = 0.0
        self._context: Context | None = None

    def context(self) -> Context:
        """Return the TLS context; raises as :meth:`~swarmlet.coordinator.authority.keys.Keys.open`."""
        now = self._clock.boot()
        if self._context is None or now - self._created_s >= _FRESH_S:
            authority = Keys.open(self._directory).authority
            chain = api_authority.leaf_for_nodes(authority, self._clock.wall_ms())
            self._context = node_context(*chain, api_authority.pem(authority.root))
            self._created_s = now
        return self._context


class Own(NamedTuple):
    """Files of the owner: a certificate chain and its key (PEM)."""

    certificate: Path
    key: Path


class ServerCertificate:
    """The certificate of the port for other machines.

    Args:
        source: The cluster's own authority for the port, or the owner's files instead.
        endpoints: Returns the addresses at which others reach the port now.
        clock: The coordinator's clock.

    Raises:
        OSError: A file of the owner's cannot be read.
        ValueError: The files are damaged, or do not belong together.
    """

    def __init__(
        self, source: ApiAuthority | Own, endpoints: Callable[[], tuple[str, ...]], clock: Clock
    ) -> None:
        self._source = source
        self._endpoints = endpoints
        self._clock = clock
        self._checked_s = clock.boot()
        self._state = self._inputs()
        self._context = self._new_context()

    @property
    def reach(self) -> Reach:
        """The addresses of the port for other machines, and the certificate that identifies it."""
        if isinstance(self._source, Own):
            return Reach(self._endpoints())
        certificate = self._source.certificate
        pin = sha256(certificate).digest()
        return Reach(self._endpoints(), api_authority.pem(certificate), pin)

    def context(self) -> Context:
        """Return the current TLS context."""
        now = self._clock.boot()
        if now - self._checked_s >= _LOOK_S:
            self._checked_s, state = now, self._inputs()
            if state != self._state:
                try:
                    self._context, self._state = self._new_context(), state
                    logger.info("renewed the API certificate")
                except (OSError, ValueError) as failure:
                    logger.warning("failed to renew the API certificate: %s", failure)
        return self._context

    def _inputs(self) -> object:
        """Return the inputs of the certificate: another value requires a new certificate."""
        if isinstance(self._source, Own):
            return [path.stat().st_mtime_ns for path in self._source]
        return self._hosts(), self._clock.wall_ms() // (LEAF_MS // 2)

    def _hosts(self) -> tuple[str, ...]:
        hosts = (parse_address(endpoint).host for endpoint in self._endpoints())
        return tuple(dict.fromkeys((*hosts, *_HERE)))

    def _new_context(self) -> Context:
        if isinstance(self._source, Own):
            return server_context(self._source.certificate.read_bytes(), self._source.key.read_bytes())
        return server_context(*api_authority.leaf(self._source, self._hosts(), self._clock.wall_ms()))
