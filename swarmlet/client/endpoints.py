"""The ways to a coordinator: the admin socket of this machine, or the port of another one."""

from __future__ import annotations

import contextlib
import os
import socket
import stat
from collections.abc import Callable, Mapping, Sequence
from types import MappingProxyType
from typing import TYPE_CHECKING, Final, Protocol

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model import coordinator_paths
from swarmlet.model.address import Address, parse_address

if TYPE_CHECKING:
    from swarmlet.link.tls import Context

_NOTHING: Final[Mapping[str, str]] = MappingProxyType({})


class Way(Protocol):
    """A way to reach a coordinator."""

    @property
    def shown(self) -> str:
        """The address that messages show."""
        ...

    @property
    def host(self) -> str:
        """The name of the coordinator in requests."""
        ...

    @property
    def headers(self) -> Mapping[str, str]:
        """Fields that authenticate a request, where the connection does not."""
        ...

    @property
    def token(self) -> str:
        """The token in these fields; empty without one."""
        ...

    @property
    def context(self) -> Context | None:
        """The check of the coordinator's certificate; ``None`` where the kernel keeps others away."""
        ...

    def connect(self, timeout_s: float) -> socket.socket:
        """Return a new connection; ``SWL-700`` when nobody answers."""
        ...

    def turn_to(self, api: str) -> None:
        """Send further requests to the coordinator at this address first: it is the leader."""
        ...

    def store_addresses(self, others: str) -> None:
        """Store the addresses of all coordinators, as an answer lists them."""
        ...


class Here:
    """The admin socket of this machine."""

    host = "coordinator"
    headers = _NOTHING
    token = ""
    context = None

    def __init__(self, path: str) -> None:
        self.shown = path

    def connect(self, timeout_s: float) -> socket.socket:
        """Return a new connection.

        Raises:
            SwarmletError: ``SWL-700`` when none answers, ``SWL-701`` for a user without permission.
        """
        if not _is_owners(os.path.dirname(self.shown)):  # noqa: PTH120
            raise self._away(
                "the socket's directory belongs to another user or is open to other users, so nothing was "
                "sent"
            )
        try:
            connection = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        except OSError as failure:
            raise self._refusal(failure) from None
        try:
            connection.settimeout(timeout_s)
            connection.connect(self.shown)
        except OSError as failure:
            connection.close()
            raise self._refusal(failure) from None
        return connection

    def turn_to(self, api: str) -> None:
        """Keep the socket: this machine's coordinator asks the others."""

    def store_addresses(self, others: str) -> None:
        """Ignore the addresses, for the same reason."""

    def _refusal(self, failure: OSError) -> SwarmletError:
        match failure:
            case FileNotFoundError():
                return self._away("the socket does not exist")
            case ConnectionRefusedError():
                return self._away("nothing is listening on the socket")
            case PermissionError():
                return error(Code.FORBIDDEN, user=str(os.getuid()), role="admin")
            case TimeoutError():
                return self._away("the socket is not responding")
        return self._away(failure.strerror or str(failure))

    def _away(self, detail: str) -> SwarmletError:
        return error(Code.COORDINATOR_NOT_RUNNING, path=self.shown, detail=detail)


class There:
    """The port for other machines.

    Args:
        endpoints: Addresses of the coordinator, best first.
        context: Checks its certificate.
        token: Authenticates the user; empty for a user who has none yet.
        moved: Called with the addresses of the cluster when they change.
    """

    def __init__(
        self,
        endpoints: Sequence[str],
        context: Context,
        token: str = "",
        moved: Callable[[tuple[str, ...]], None] = lambda _: None,
    ) -> None:
        self._addresses = [parse_address(endpoint) for endpoint in endpoints]
        self._known, self._moved = frozenset(endpoints), moved
        self.context, self.token = context, token
        self.headers: Mapping[str, str] = {"Authorization": f"Bearer {token}"} if token else _NOTHING

    @property
    def shown(self) -> str:
        """The address that is tried first."""
        return str(self._addresses[0])

    @property
    def host(self) -> str:
        """The same address, as requests name it."""
        return self.shown

    def connect(self, timeout_s: float) -> socket.socket:
        """Return a new connection to the first address that answers, and try that address first from then on.

        Raises:
            SwarmletError: ``SWL-700`` when none answers, ``SWL-712`` when another machine answers.
        """
        from swarmlet.link.dialer import dial  # noqa: PLC0415 - loads OpenSSL
        from swarmlet.link.tls import UntrustedError  # noqa: PLC0415

        failures = {}
        for address in tuple(self._addresses):
            try:
                connection = dial(address, self.context, timeout_s)
            except UntrustedError as failure:
                raise error(Code.OTHER_AUTHORITY, address=str(address), detail=str(failure)) from None
            except OSError as failure:
                failures[address] = "no response" if isinstance(failure, TimeoutError) else _reason(failure)
                continue
            self._addresses = sorted(self._addresses, key=address.__ne__)  # other threads read the list
            connection.settimeout(timeout_s)
            return connection
        raise self._away(failures)

    def turn_to(self, api: str) -> None:
        """Try this address first from now on, if it is valid."""
        with contextlib.suppress(ValueError):
            address = parse_address(api)
            self._addresses = [address, *filter(address.__ne__, self._addresses)]

    def store_addresses(self, others: str) -> None:
        """Store the addresses to try when the first one fails; one may lead to the same coordinator."""
        endpoints = tuple(dict.fromkeys((self.shown, *filter(None, others.split(", ")))))
        if others and self._known != frozenset(endpoints):
            with contextlib.suppress(ValueError):
                self._addresses = [parse_address(endpoint) for endpoint in endpoints]
                self._known = frozenset(endpoints)
                self._moved(endpoints)

    def _away(self, failures: Mapping[Address, str]) -> SwarmletError:
        path = ", ".join(map(str, failures))
        first = "check the address and the network;  or on its machine  "
        return error(
            Code.COORDINATOR_NOT_RUNNING,
            path=path,
            detail="; ".join(dict.fromkeys(failures.values())),
            first=first,
        )


def _reason(failure: OSError) -> str:
    return (failure.strerror or str(failure)).lower()


def _is_owners(directory: str) -> bool:
    """Return whether a socket's directory is its owner's (or root's) alone; in /tmp anybody can create one.

    Only a short directory is checked: the coordinator's own directory is the one that the user named.
    """
    owner = coordinator_paths.short_owner(directory)
    if owner is None:
        return True
    try:
        status = os.lstat(directory)
    except FileNotFoundError:
        return True  # the connection reports it
    return stat.S_ISDIR(status.st_mode) and status.st_uid in {owner, 0} and not status.st_mode & 0o077
