"""Lists, approves and denies the devices that ask to join without a token."""

from __future__ import annotations

from collections.abc import Sequence

from swarmlet.coordinator.control import paging
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.listing import Listing
from swarmlet.coordinator.control.paging import RequestedPage
from swarmlet.coordinator.joining.pairings import Pairing
from swarmlet.coordinator.views.nodes import (
    pairing_view,
)
from swarmlet.model.views import (
    PairingList,
    PairingView,
)


async def listing(context: Context, page: RequestedPage) -> Listing[Pairing]:
    """List the devices without a token that wait to be approved, oldest first."""
    pairing = context.services.pairing

    def show(part: Sequence[Pairing]) -> list[PairingView]:
        return [show_pairing(context, device) for device in part]

    return Listing(
        paging.PAIRINGS.rest(pairing.pending(), page.after),
        show,
        lambda next_page: PairingList(items=(), on=pairing.on, next=next_page),
        paging.PAIRINGS.cursor,
        page.limit,
    )


async def approve(context: Context, ref: str, allow: tuple[str, ...]) -> PairingView:
    """Mint a token for a device that waits."""
    pairing = context.services.pairing.find(ref)
    await context.services.pairing.approve(pairing, allow, context.actor)
    return show_pairing(context, pairing)


async def deny(context: Context, ref: str) -> PairingView:
    """Refuse a device that waits. No command: the log stores no requests of strangers (D4)."""
    pairing = context.services.pairing.find(ref)
    await context.services.pairing.deny(pairing)
    return show_pairing(context, pairing)


def show_pairing(context: Context, pairing: Pairing) -> PairingView:
    """Return the view of a device that asks for approval."""
    return pairing_view(pairing, context.services.clock.boot())
