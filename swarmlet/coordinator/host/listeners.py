"""Opens the cluster's ports, and finds the addresses at which nodes reach them.

Several coordinators on one machine are normal. If the default port is taken, the coordinator uses a free one
and stores it in its directory, because tokens and nodes have the address. If a configured port is taken, the
start fails with an error that names the port's holder.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from swarmlet._native import Engine, NativeError, ServerTls
from swarmlet.clock import Clock, SystemClock
from swarmlet.coordinator.host.addresses import ANY, ANY_IPV4, reached_at, usual_bind
from swarmlet.coordinator.host.counters import read_number, write_number
from swarmlet.errors import Code, SwarmletError, error, from_native
from swarmlet.model.address import Address, is_loopback, parse_address
from swarmlet.model.notes import Note
from swarmlet.system.port_holders import holder_of

_PORT_FILE = "port"
_PORT_KEY = "STRATOSWARM_PORT"
_SECOND_KEY = "STRATOSWARM_SECOND_PORT"
#: Most addresses in a token.
MOST_ENDPOINTS = 4
#: Seconds between two checks of this machine's addresses.
LOOK_AGAIN_S = 5.0


class ListenOptions(NamedTuple):
    """The configured address and ports.

    Attributes:
        bind: The IP address.
        port: The port; 0 is any.
        asked: Whether the port was configured; 0 does not count.
        second: A second port with the same service, if any.
        advertise: Configured addresses for nodes, if any; the cluster's port is added where none is given.
    """

    bind: str
    port: int
    asked: bool
    second: int | None
    advertise: tuple[str, ...]


class Flood(NamedTuple):
    """Limits of unproven connections (D1); further ones wait in the backlog."""

    max_unproven: int = 256
    max_per_address: int = 32
    handshake_ms: int = 5000


class Listening:
    """The open ports, and the addresses at which nodes reach them now.

    Args:
        listeners: Numbers of the listeners.
        bound: Their addresses.
        notes: Notes about unusual ports, for users.
        look: Returns the current addresses for nodes, best first.
        chosen: Whether these addresses were configured.
        clock: The clock for the time between two checks.
    """

    def __init__(  # noqa: PLR0913 - all but the first two are for one who listens
        self,
        listeners: tuple[int, ...] = (),
        bound: tuple[str, ...] = (),
        notes: tuple[Note, ...] = (),
        look: Callable[[], tuple[str, ...]] = tuple,
        *,
        chosen: bool = False,
        clock: Clock | None = None,
    ) -> None:
        self.listeners, self.bound, self.start_notes = listeners, bound, notes
        self._find_endpoints, self._chosen, self._clock = look, chosen, clock or SystemClock()
        self._endpoints, self._checked_s = look(), self._clock.boot()

    @property
    def endpoints(self) -> tuple[str, ...]:
        """Return the addresses that nodes connect to; without a network, the previous ones."""
        now_s = self._clock.boot()
        if now_s - self._checked_s >= LOOK_AGAIN_S:
            endpoints, self._checked_s = self._find_endpoints(), now_s
            self._endpoints = self._endpoints if _is_local_only(endpoints) else endpoints
        return self._endpoints

    def notes(self) -> list[Note]:
        """Return why other machines cannot reach the cluster, if they cannot."""
        if self._chosen or not _is_local_only(self.endpoints):
            return []
        why = "the machine has no other network address (set STRATOSWARM_ADVERTISE)"
        if self.bound and parse_address(self.bound[0]).host == ANY_IPV4 and usual_bind() == ANY:
            why = (
                "the coordinator listens on IPv4, but the machine has only IPv6 (restart the coordinator"
                " with  --bind :: )"
            )
        return [
            Note(
                "part:only this machine can reach the cluster", "only this machine can reach the cluster", why
            )
        ]


def whereabouts(options: ListenOptions, clock: Clock) -> Callable[[], tuple[str, ...]]:
    """Return a function that returns this machine's hosts for others, best first, without open ports."""
    listening = Listening(
        look=lambda: advertised(options, [options.port], reached_at(options.bind)), clock=clock
    )
    return lambda: tuple(dict.fromkeys(parse_address(endpoint).host for endpoint in listening.endpoints))


def _is_local_only(endpoints: tuple[str, ...]) -> bool:
    return all(is_loopback(parse_address(endpoint).host) for endpoint in endpoints)


def listen(
    engine: Engine, tls: ServerTls, options: ListenOptions, flood: Flood, directory: Path
) -> Listening:
    """Open the configured ports.

    Raises:
        SwarmletError: ``SWL-304``, ``SWL-305``, or ``SWL-313`` for an address that is not on this machine.
    """

    def bind(port: int) -> tuple[int, str]:
        return engine.listen(str(Address(options.bind, port)), tls, https=True, **flood._asdict())

    listener, address, notes = _bind_cluster_port(bind, options, directory)
    listeners, bound = [listener], [address]
    if options.second is not None:
        number, second = _bind_requested(bind, options.second, _SECOND_KEY)
        listeners.append(number)
        bound.append(second)
    ports = [parse_address(bound_address).port for bound_address in bound]
    return Listening(
        tuple(listeners),
        tuple(bound),
        tuple(notes),
        lambda: advertised(options, ports, reached_at(options.bind)),
        chosen=bool(options.advertise),
    )


def cluster_address(options: ListenOptions, directory: Path) -> Address:
    """Return the address on which :func:`listen` would open the cluster's port, if that is free."""
    return Address(options.bind, (not options.asked and _stored_port(directory)) or options.port)


def _bind_cluster_port(
    bind: Callable[[int], tuple[int, str]], options: ListenOptions, directory: Path
) -> tuple[int, str, list[Note]]:
    """Open the cluster's port: the configured one, the stored one, the default, or a free one."""
    if options.asked:
        listener, address = _bind_requested(bind, options.port, _PORT_KEY)
        _store_port(directory, None)
        return listener, address, []
    remembered = _stored_port(directory)
    for port in filter(None, (remembered, options.port)):
        with contextlib.suppress(NativeError):
            return _with_notes(*bind(port), options, directory)
    return _with_notes(*_bind_requested(bind, 0, _PORT_KEY), options, directory)


def _with_notes(
    listener: int, address: str, options: ListenOptions, directory: Path
) -> tuple[int, str, list[Note]]:
    """Store a port other than the default; return the listener with notes about unusual ports."""
    port, remembered = parse_address(address).port, _stored_port(directory)
    _store_port(directory, port if port != options.port else None)
    notes = []
    if options.port and port == remembered != options.port:
        key = f"start:the cluster listens on port {port}, as last time, not on {options.port}"
        notes.append(Note(key, f"the cluster listens on port {port}, as last time, not on {options.port}"))
    elif options.port not in (0, port):
        summary = (
            f"port {options.port} is in use{holder_of(options.port)}; the cluster listens on {port} instead"
        )
        notes.append(Note("start:port-taken", summary))  # the next start has the note above
    if remembered not in (None, port):
        summary = f"nodes expect the cluster on port {remembered}, which is in use{holder_of(remembered)}"
        notes.append(Note("start:known-port-taken", summary, "free that port and restart the coordinator"))
    return listener, address, notes


def _bind_requested(bind: Callable[[int], tuple[int, str]], port: int, key: str) -> tuple[int, str]:
    try:
        return bind(port)
    except NativeError as failure:
        kind, detail = failure.args
        if kind == "address-unavailable":
            raise _not_ours(detail) from None
        raise from_native(
            kind, detail, port=str(port), key=key, holder=holder_of(port), address=detail
        ) from None


def _not_ours(detail: str) -> SwarmletError:
    """Return the error for an address that cannot be bound; ``detail`` is ``ADDRESS:PORT: WHY``."""
    host_port, _, reason = detail.partition(": ")
    return error(Code.ADDRESS_NOT_OURS, address=host_port.rpartition(":")[0], detail=reason)


def _stored_port(directory: Path) -> int | None:
    return read_number(directory / _PORT_FILE, 65536)


def _store_port(directory: Path, port: int | None) -> None:
    """Store a port other than the default; if the file is lost, users only miss a note."""
    if port is None:
        with contextlib.suppress(OSError):
            (directory / _PORT_FILE).unlink(missing_ok=True)
    elif _stored_port(directory) != port:
        write_number(directory / _PORT_FILE, port)


def advertised(options: ListenOptions, ports: list[int], hosts: tuple[str, ...]) -> tuple[str, ...]:
    """Return the addresses that nodes connect to, best first: each network before a second port.

    Args:
        options: The configuration.
        ports: The open ports, the cluster's port first.
        hosts: This machine's addresses for others, best first.
    """
    if options.advertise:
        addresses = [parse_address(text, ports[0]) for text in options.advertise]
        return tuple(map(str, addresses[:MOST_ENDPOINTS]))
    return tuple(str(Address(host, port)) for port in ports for host in hosts)[:MOST_ENDPOINTS]
