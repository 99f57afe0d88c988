"""Writes and reads the datagram by which a coordinator names its new address to the others. Pure.

::

    MAGIC (4)  SEAL (32)  NUMBER (8)  HOST:PORT

The seal is an HMAC with the key of the group, so a stranger cannot make a coordinator connect anywhere. A
stranger can repeat a datagram: its address counts only after the coordinator has answered there.
"""

from __future__ import annotations

import hmac
from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

from msgspec.structs import replace

from swarmlet.model.coordinators import CoordinatorRecord

MAGIC: Final = b"SWMV"
_SEAL: Final = 32
_NUMBER: Final = 8


class Move(NamedTuple):
    """The recorded address of a coordinator, and the one at which it was found."""

    old: str
    new: str


def write_notice(key: str, number: int, api: str) -> bytes:
    """Return the datagram that says that the coordinator ``number`` has the address ``api``."""
    body = number.to_bytes(_NUMBER) + api.encode()
    return MAGIC + _seal(key, body) + body


def read_notice(key: str, data: bytes) -> tuple[int, str] | None:
    """Return number and address in a datagram; ``None`` unless a coordinator of this group wrote it."""
    body = data[len(MAGIC) + _SEAL :]
    if not hmac.compare_digest(data, MAGIC + _seal(key, body) + body):
        return None
    return int.from_bytes(body[:_NUMBER]), body[_NUMBER:].decode()


def with_moves(records: Iterable[CoordinatorRecord], moves: Mapping[int, Move]) -> list[CoordinatorRecord]:
    """Return the records with the found addresses; a record that has changed since then is newer."""
    return [
        replace(record, api=move.new)
        if (move := moves.get(record.number)) and move.old == record.api
        else record
        for record in records
    ]


def _seal(key: str, body: bytes) -> bytes:
    return hmac.digest(key.encode(), MAGIC + body, "sha256")
