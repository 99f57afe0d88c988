"""Defines how long admissions, refused certificates and idempotency keys are kept. Pure.

Times are Unix milliseconds by the coordinator's clock, taken from commands.
"""

from __future__ import annotations

from typing import Final

from swarmlet.model.membership import NodeState
from swarmlet.model.records import NodeRecord

#: Time in which a device may request a lost join reply again without burning another use (T5).
RETRY_MS: Final = 10 * 60_000

#: Time after which an admitted node that never connected counts as gone.
NEVER_CAME_MS: Final = 60_000

#: Time after its expiry for which a removed node's certificate is refused: the time in which it could renew.
REMOVED_GRACE_MS: Final = 90 * 86_400_000

#: Time after its expiry for which a superseded certificate is refused; later it is no current one anyway.
SUPERSEDED_GRACE_MS: Final = 86_400_000

#: Time for which the result of an idempotency key is stored.
KEY_MS: Final = 86_400_000


def lease_lapsed(node: NodeRecord, now_ms: int) -> bool:
    """Return whether ``node`` holds no lease, so that a twin may replace it.

    A suspect node still holds its lease. An admitted node has a minute to connect.
    """
    if node.state is NodeState.JOINED:
        return now_ms - node.state_since_ms > NEVER_CAME_MS
    return node.state in {NodeState.DOWN, NodeState.LEFT}


def is_dispensable(node: NodeRecord, now_ms: int) -> bool:
    """Return whether ``node`` is an ephemeral member without a lease and without volumes."""
    is_member = node.ephemeral and node.state is not NodeState.LEFT
    return is_member and not node.profile.volumes and lease_lapsed(node, now_ms)


def may_repeat(first_ms: int, now_ms: int) -> bool:
    """Return whether the result of an admission at ``first_ms`` may still be repeated for the same device."""
    return now_ms - first_ms <= RETRY_MS
