"""Remembers how other machines reach a coordinator, so that a backup has it and a restore brings it back.

Settings live outside the data directory, and are lost with the machine. So each start copies them here.
"""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from pathlib import Path
from typing import Final

import msgspec

from swarmlet.coordinator.host import api_address, disk
from swarmlet.errors import SwarmletError
from swarmlet.link.interfaces import own_addresses
from swarmlet.model.address import ANY_IPV4, is_ip, is_loopback, parse_address

FILE: Final = "reach.json"


class Reach(msgspec.Struct, frozen=True, omit_defaults=True):
    """How other machines reach a coordinator.

    Attributes:
        names: The advertised DNS names, with or without ports. IP addresses stay with their machine.
        api: The address of the API, empty if it is off; ``None`` if ``cluster api`` decides that.
        is_restored: Whether the names come from a backup, and hold until a setting replaces them.
    """

    names: tuple[str, ...] = ()
    api: str | None = None
    is_restored: bool = False


def follow_settings(directory: Path, advertise: Sequence[str], api: str | None) -> tuple[str, ...]:
    """Record the settings of a start, and return the addresses to advertise: those, or restored names."""
    before = _read(directory)
    if before.is_restored and not advertise:
        reach = Reach(before.names, api, is_restored=True)
    else:
        reach = Reach(tuple(filter(_is_name, advertise)), api)
    if reach != before:
        with contextlib.suppress(SwarmletError):  # a full disk must not prevent the start
            disk.replace(directory / FILE, msgspec.json.encode(reach))
    return tuple(advertise) or reach.names


def describe_reach(directory: Path) -> Reach:
    """Return the names and the API address of the coordinator in ``directory``, for its backup."""
    reach = _read(directory)
    return Reach(
        reach.names, str(api_address.remembered(directory) or "") if reach.api is None else reach.api
    )


def restore_reach(directory: Path, reach: Reach) -> bool:
    """Let the next start in ``directory`` use the names and the API of a backup.

    Returns:
        False if the API stays off, because it was open at one address that this machine does not have.
        Opening it at another one might expose it to other networks.

    Raises:
        SwarmletError: ``SWL-301`` or ``SWL-302`` if the disk cannot be written.
    """
    disk.replace(directory / FILE, msgspec.json.encode(Reach(reach.names, is_restored=True)))
    address = parse_address(reach.api) if reach.api else None
    if address and not _can_listen(address.host):
        return False
    api_address.remember(directory, address)
    return True


def _can_listen(host: str) -> bool:
    return (
        host in {ANY_IPV4, "::"} or is_loopback(host) or any(own.address == host for own in own_addresses())
    )


def _is_name(address: str) -> bool:
    host = parse_address(address, 1).host
    return not (is_ip(host) or is_loopback(host))


def _read(directory: Path) -> Reach:
    try:
        return msgspec.json.decode((directory / FILE).read_bytes(), type=Reach)
    except (OSError, msgspec.MsgspecError, UnicodeDecodeError):
        return Reach()
