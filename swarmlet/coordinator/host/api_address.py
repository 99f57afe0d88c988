"""Remembers in the data directory where the coordinator answers other machines."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from swarmlet.coordinator.host import disk
from swarmlet.model.address import Address, is_ip, parse_address

FILE: Final = "api-address"


def remembered(directory: Path) -> Address | None:
    """Return the address; ``None`` without the file, or with one that has none."""
    try:
        address = parse_address((directory / FILE).read_text(encoding="ascii").strip())
    except (OSError, ValueError):
        return None
    return address if is_ip(address.host) else None


def remember(directory: Path, address: Address | None) -> None:
    """Store an address, or forget it.

    Raises:
        OSError: The file cannot be written.
    """
    if address is None:
        (directory / FILE).unlink(missing_ok=True)
    elif address != remembered(directory):
        disk.replace(directory / FILE, f"{address}\n".encode())
