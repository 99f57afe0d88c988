"""The routes of join tokens, and devices that ask to join without one."""

from __future__ import annotations

from typing import TYPE_CHECKING, TypeVar

from swarmlet.client.transport import Routes, part
from swarmlet.model.views import MintedView, PairingList, PairingView, TokenList, TokenView

if TYPE_CHECKING:
    from swarmlet.model.requests import ApproveRequest, MintRequest, RevokeRequest

T = TypeVar("T")


class TokensRoutes(Routes):
    """One method for each route; all raise as :meth:`~swarmlet.client.transport.Transport.change`."""

    def list(self) -> TokenList:
        """Return all tokens."""
        return self._transport.get(TokenList, "/v1/tokens")

    def page(self, kind: type[T], **query: str) -> T:
        """Return a part of the tokens as ``kind``, by ``limit``, ``after`` and ``view``."""
        return self._transport.get(kind, "/v1/tokens", **query)

    def get(self, jti: str) -> TokenView:
        """Return a token, without its secret."""
        return self._transport.get(TokenView, f"/v1/tokens/{part(jti)}")

    def create(self, request: MintRequest) -> MintedView:
        """Let the cluster sign a token for the request's key."""
        return self._transport.change(MintedView, "POST", "/v1/tokens", request)

    def revoke(self, jti: str, request: RevokeRequest) -> TokenView:
        """Refuse a token from now on."""
        return self._transport.change(TokenView, "POST", f"/v1/tokens/{part(jti)}/revoke", request)

    def pairings(self) -> PairingList:
        """Return the devices that ask to join."""
        return self._transport.get(PairingList, "/v1/pairings")

    def approve(self, ref: str, request: ApproveRequest) -> PairingView:
        """Let a device join that has asked."""
        return self._transport.change(PairingView, "POST", f"/v1/pairings/{part(ref)}/approve", request)

    def deny(self, ref: str) -> PairingView:
        """Refuse a device that has asked."""
        return self._transport.change(PairingView, "POST", f"/v1/pairings/{part(ref)}/deny")
