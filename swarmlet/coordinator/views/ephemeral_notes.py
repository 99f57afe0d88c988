"""Makes the warnings of ``cluster status`` about ephemeral tokens and their nodes. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from typing import Final

from swarmlet.clock import spoken
from swarmlet.model.names import few
from swarmlet.model.notes import Note
from swarmlet.model.records import NodeRecord, TokenRecord

#: A token is named in the last quarter of its life, for a month at most, and for a week after its expiry.
_BEFORE_MS: Final = 30 * 86_400_000
_AFTER_MS: Final = 7 * 86_400_000
_SHOWN: Final = 5


def ephemeral_notes(
    tokens: Collection[TokenRecord], down: Iterable[NodeRecord], now_ms: int
) -> Iterator[Note]:
    """Yield the warnings about ephemeral tokens that are not revoked, and their nodes that stay down."""
    for token in tokens:
        if note := _token_note(token, now_ms):
            yield note
    if names := sorted(node.name for node in down if node.profile.volumes):
        summary = "ephemeral nodes are down, but are not removed because they have volumes"
        step = f"start them, or discard their data:  stratoswarm nodes rm {names[0]} --leave-volumes"
        yield Note("ephemeral-volumes", summary, few(names, _SHOWN), step)


def _token_note(token: TokenRecord, now_ms: int) -> Note | None:
    left_ms, name = token.expires_ms - now_ms, f"the ephemeral token {token.jti[:12]}"
    way = (
        "create a new token for the launch template with  stratoswarm cluster create-join-token --ephemeral"
        f"  and then run  stratoswarm cluster token revoke {token.jti[:12]}"
    )
    if left_ms <= 0:
        is_of_interest = token.uses or -left_ms < _AFTER_MS
        summary = f"{name} expired {spoken(-left_ms / 1000)} ago, so new machines cannot join with it"
        return Note(f"token:{token.jti}", summary, step=way) if is_of_interest else None
    if left_ms <= min(_BEFORE_MS, (token.expires_ms - token.created_ms) // 4):
        return Note(f"token:{token.jti}", f"{name} expires in {spoken(left_ms / 1000)}", step=way)
    return None
