"""Handlers for join tokens, and for devices that ask to join without one."""

from __future__ import annotations

from swarmlet.coordinator.control import (
    paging,
    pairings,
    tokens,
)
from swarmlet.coordinator.control.listing import Listing
from swarmlet.coordinator.http.call import Call, Nothing
from swarmlet.coordinator.joining.pairings import Pairing
from swarmlet.model.records import TokenRecord
from swarmlet.model.requests import ApproveRequest, MintRequest, RevokeRequest
from swarmlet.model.views import MintedView, PairingView, TokenView


async def waiting(call: Call[None]) -> Listing[Pairing]:
    """``GET /v1/pairings``."""
    return await pairings.listing(call.context, call.query.page(paging.PAIRINGS))


async def approve(call: Call[ApproveRequest]) -> PairingView:
    """``POST /v1/pairings/{ref}/approve``."""
    return await pairings.approve(call.context, call.ref, call.body.allow)


async def deny(call: Call[Nothing]) -> PairingView:
    """``POST /v1/pairings/{ref}/deny``."""
    return await pairings.deny(call.context, call.ref)


async def listing(call: Call[None]) -> Listing[TokenRecord]:
    """``GET /v1/tokens``."""
    return await tokens.listing(call.context, call.query.page(paging.TOKENS), brief=call.query.is_brief())


async def get(call: Call[None]) -> TokenView:
    """``GET /v1/tokens/{jti}``."""
    return await tokens.get(call.context, call.params["jti"])


async def mint(call: Call[MintRequest]) -> MintedView:
    """``POST /v1/tokens``."""
    return await tokens.mint(call.context, call.body)


async def revoke(call: Call[RevokeRequest]) -> TokenView:
    """``POST /v1/tokens/{jti}/revoke``."""
    return await tokens.revoke(call.context, call.params["jti"], cascade=call.body.cascade)
