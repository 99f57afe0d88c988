"""Makes the warnings of ``cluster status`` about ephemeral tokens and their nodes. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from typing import Final

from swarmlet.clock import spoken
from swarmlet.model.names import few
from swarmlet.model.records import NodeRecord, TokenRecord

#: A token is named in the last quarter of its life, for a month at most, and for a week after its expiry.
_BEFORE_MS: Final = 30 * 86_400_000
_AFTER_MS: Final = 7 * 86_400_000
_SHOWN: Final = 5


def ephemeral_notes(
    tokens: Collection[TokenRecord], down: Iterable[NodeRecord], now_ms: int
) -> Iterator[str]:
    """Yield the warnings about ephemeral tokens that are not revoked, and their nodes that stay down."""
    for token in tokens:
        if note := _token_note(token, now_ms):
            yield note
    if names := sorted(node.name for node in down if node.profile.volumes):
        yield (
            f"ephemeral nodes are down and stay because they have volumes: {few(names, _SHOWN)}; start them,"
            f" or give their data up:  stratoswarm nodes rm {names[0]} --leave-volumes"
        )


def _token_note(token: TokenRecord, now_ms: int) -> str:
    left_ms, name = token.expires_ms - now_ms, f"the ephemeral token {token.jti[:12]}"
    way = (
        "put a new one into the launch template:  stratoswarm cluster create-join-token --ephemeral,"
        f"  then  stratoswarm cluster token revoke {token.jti[:12]}"
    )
    if left_ms <= 0:
        is_of_interest = token.uses or -left_ms < _AFTER_MS
        ago = spoken(-left_ms / 1000)
        return f"{name} expired {ago} ago, so its group gets no new nodes; {way}" if is_of_interest else ""
    if left_ms <= min(_BEFORE_MS, (token.expires_ms - token.created_ms) // 4):
        return f"{name} expires in {spoken(left_ms / 1000)}; {way}"
    return ""
