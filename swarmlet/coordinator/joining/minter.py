"""Signs and records tokens: the shell of ``token_claims.py``. The token's one-use key never comes here.

A token is recorded before it is returned, so every token in use has a record.
"""

from __future__ import annotations

import os
from collections.abc import Awaitable, Callable

from swarmlet import _native
from swarmlet.clock import Clock
from swarmlet.coordinator.authority.ca import Authority
from swarmlet.coordinator.joining.token_claims import Mint, build_claims, intent, remove_after_s
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.commands import MintToken
from swarmlet.coordinator.store.results import Apply
from swarmlet.coordinator.store.sqlite import Store
from swarmlet.errors import Code, error, from_native, invalid_request
from swarmlet.model.ephemeral import is_ephemeral_jti
from swarmlet.model.requests import MintRequest
from swarmlet.model.views import Installer, MintedView
from swarmlet.tokens.claims import Claims


class Minter:
    """Mints tokens; callable as the API's ``mint``.

    Args:
        apply: Applies a command, as the state writer does.
        store: The store, for reads.
        key: The token key, which is not the authority's key (T2).
        authority: Gives the cluster's id and the root's pin.
        cluster_name: The name shown to users.
        endpoints: Returns the cluster's addresses for nodes; called for every token.
        installer: Returns where devices fetch the agent, given the addresses that a request chose, if any.
        clock: The coordinator's clock.
        random: Returns random bytes for token ids.
    """

    def __init__(  # noqa: PLR0913 - one collaborator each
        self,
        apply: Apply,
        store: Store,
        key: _native.SigningKey,
        authority: Authority,
        clock: Clock,
        *,
        cluster_name: str,
        endpoints: Callable[[], tuple[str, ...]],
        installer: Callable[[tuple[str, ...]], Awaitable[Installer | None]] | None = None,
        random: Callable[[int], bytes] = os.urandom,
    ) -> None:
        self._apply = apply
        self._store = store
        self._key = key
        self._authority = authority
        self._cluster_name = cluster_name
        self._endpoints = endpoints
        self._installer = installer
        self._clock = clock
        self._random = random

    async def __call__(self, wishes: MintRequest, actor: str, key: str) -> MintedView:
        """Sign and record a token; the same idempotency key gives the same token.

        Args:
            wishes: The request.
            actor: The user who sent the request.
            key: The request's idempotency key, or an empty text.

        Raises:
            SwarmletError: Any error of ``build_claims`` or of the store's ``apply``.
        """
        now_ms = self._clock.wall_ms()
        claims = build_claims(wishes, self._mint(now_ms // 1000))
        encoded = self._encode(claims)
        command = MintToken(
            at_ms=now_ms,
            actor=actor,
            key=key,
            intent=intent(wishes),
            jti=claims.jti.hex(),
            claims=encoded,
            expires_ms=claims.expires_s * 1000,
            max_uses=claims.max_uses,
            labels=wishes.labels or {},
            replaces=wishes.replace or None,
            remove_after_s=remove_after_s(wishes),
        )
        result = await self._apply(command)
        if result.repeated:
            encoded = await self._recorded_claims(result.tokens[0])
        signed = self._key.sign_claims(encoded)
        chosen = claims.endpoints if wishes.endpoints else ()
        installer = None if self._installer is None else await self._installer(chosen)
        return self._view(signed, command.labels, installer)

    def _mint(self, now_s: int) -> Mint:
        return Mint(
            cluster_id=self._authority.cluster_id,
            cluster_name=self._cluster_name,
            kid=self._key.kid,
            ca_pins=(self._authority.pin,),
            endpoints=self._endpoints(),
            jti=self._random(16),
            now_s=now_s,
        )

    def _encode(self, claims: Claims) -> bytes:
        try:
            return _native.encode_claims(claims.to_tuple())
        except _native.NativeError as failure:
            kind, detail = failure.args
            if kind == "token-claims":
                hint = "specify fewer or shorter endpoints, networks and names"
                raise invalid_request(f"these options do not fit into a token: {detail}", hint) from failure
            raise from_native(kind, detail) from failure

    async def _recorded_claims(self, jti: str) -> bytes:
        """Return the recorded claims of a repeated request; their Ed25519 signature is always the same."""
        token = await self._store.read(queries.token, jti)
        if token is None:
            raise error(Code.TOKEN_NOT_FOUND, name=jti)
        return token.claims

    def _view(self, signed: bytes, labels: dict[str, str], installer: Installer | None) -> MintedView:
        claims = Claims.from_tuple(_native.decode_claims(signed))
        return MintedView(
            signed=signed,
            jti=claims.jti.hex(),
            cluster_id=claims.cluster_id.hex(),
            cluster_name=claims.cluster_name,
            expires_ms=claims.expires_s * 1000,
            endpoints=claims.endpoints,
            fingerprint=f"SHA256:{claims.ca_pins[0].hex()}",
            max_uses=claims.max_uses,
            node_classes=claims.node_classes,
            allow=claims.allow,
            cidrs=claims.cidrs,
            name_pattern=claims.name_pattern,
            installer=installer,
            labels=labels,
            ephemeral=is_ephemeral_jti(claims.jti),
        )
