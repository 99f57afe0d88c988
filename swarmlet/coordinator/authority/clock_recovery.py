"""Repairs the effects of a wrong clock or a long absence of the coordinator.

Certificates from the future do no harm, because members renew them. A token from the future would stay valid
for as long as the clock was ahead, so it is revoked. The last leap of the cluster time is stored beside the
database, so that members which were off during the leap can return after the next start too.
"""

from __future__ import annotations

import contextlib
import logging
from collections.abc import Iterable
from pathlib import Path
from typing import Final

from swarmlet.coordinator.authority.ca import EARLY_MS
from swarmlet.coordinator.host.timekeeper import NO_LEAP, Leap
from swarmlet.coordinator.store.command import ACTOR
from swarmlet.coordinator.store.commands import RenewIntermediate, RevokeToken
from swarmlet.coordinator.store.results import Apply
from swarmlet.model.records import TokenRecord

logger = logging.getLogger("swarmlet.coordinator.aftermath")

_LEAP: Final = "time-leap"


async def accept(apply: Apply, intermediate: bytes, now_ms: int) -> None:
    """Record that an administrator accepted the clock; later starts use this record.

    The command has a key, so that it is recorded even if it changes nothing.
    """
    key = f"accept-clock-{now_ms}"
    await apply(RenewIntermediate(at_ms=now_ms, actor=ACTOR, key=key, intermediate=intermediate))


async def revoke_unborn(apply: Apply, tokens: Iterable[TokenRecord], now_ms: int) -> None:
    """Revoke tokens whose time of issue is in the future."""
    for token in tokens:
        if token.revoked_ms is None and token.created_ms > now_ms + EARLY_MS:
            await apply(RevokeToken(at_ms=now_ms, actor=ACTOR, jti=token.jti))
            logger.warning(
                "revoked a token that was created while this machine's clock was ahead",
                extra={"token": token.jti[:12]},
            )


def last_leap(directory: Path) -> Leap:
    """Return the last leap of the cluster time; no leap if the file cannot be read."""
    try:
        left_ms, arrived_ms = map(int, (directory / _LEAP).read_text()[:64].split())
    except (OSError, ValueError):
        return NO_LEAP
    return Leap(left_ms, arrived_ms)


def keep_leap(directory: Path, leap: Leap) -> None:
    """Store the last leap of the cluster time. Without it a device that was off might have to join again."""
    if leap == last_leap(directory):
        return
    draft = directory / f"{_LEAP}.new"
    with contextlib.suppress(OSError):
        draft.write_text(f"{leap.left_ms} {leap.arrived_ms}\n")
        draft.replace(directory / _LEAP)
