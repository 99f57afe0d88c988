"""Checks settings that are valid alone but conflict with each other. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from swarmlet.config.resolve import Problem
from swarmlet.errors import Code, ConfigError, error
from swarmlet.model.address import is_loopback, parse_address

_TLS_STAYS = (
    "SWARM_TLS_ENABLED=false has no effect:"
    " the connection always uses TLS, even to a coordinator on this machine"
)


def port_clashes(values: Mapping[str, object], first: str, second: str, prefix: str) -> tuple[Problem, ...]:
    """Return a problem when two settings name the same port (0, "any free one", conflicts with nothing)."""
    if not values.get(first) or values.get(first) != values.get(second):
        return ()
    other = f"must be a different port than {prefix}{first.upper()}"
    return (Problem(prefix + second.upper(), str(values[second]), "together", other),)


def complete_address(text: str, port: int) -> str:
    """Return ``text`` as ``host:port``, with ``port`` where it names none."""
    return str(parse_address(text, port))


def check_tls(*, tls_enabled: bool, address: str) -> None:
    """Refuse to connect to ``address`` (``host:port`` or a host) without TLS, unless it is this machine (C9).

    Raises:
        ConfigError: ``SWL-402``.
    """
    if not tls_enabled and not is_loopback(parse_address(address, 1).host):
        raise error(Code.TLS_REQUIRED, address=address)


def tls_problems(values: Mapping[str, object], prefix: str) -> tuple[Problem, ...]:
    """Return the refusal of a connection to the chosen cluster, as a problem of the settings."""
    cluster = values.get("cluster")
    if values.get("tls_enabled") is not False or not isinstance(cluster, str):
        return ()
    try:
        check_tls(tls_enabled=False, address=cluster)
    except ConfigError as refusal:
        return (Problem(f"{prefix}TLS_ENABLED", "false", "together", str(refusal), refusal.next),)
    return ()


class Environment(NamedTuple):
    """The properties of this environment that the default data directory depends on."""

    has_data: bool  # /data is a directory
    in_container: bool
    is_root: bool
    home: str | None
    state_home: str | None  # XDG_STATE_HOME


def default_data_dir(program: str, place: Environment) -> str:
    """Return the default data directory of ``program``.

    The state directory of a user is that of the XDG Base Directory Specification, version 0.8.
    """
    if place.has_data and place.in_container:
        return "/data"
    if place.is_root:
        return f"/var/lib/{program}"
    if place.state_home and place.state_home.startswith("/"):
        return f"{place.state_home}/{program}"
    if place.home and place.home.startswith("/"):
        return f"{place.home.rstrip('/')}/.local/state/{program}"
    return f"/var/lib/{program}"


def warnings_without_effect(values: Mapping[str, object]) -> tuple[str, ...]:
    """Return a warning for each value that is accepted and has no effect yet."""
    return (_TLS_STAYS,) if values.get("tls_enabled") is False else ()
