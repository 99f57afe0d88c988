"""The settings of a join, and its addresses. Values only."""

from __future__ import annotations

import msgspec


class Plan(msgspec.Struct, frozen=True):
    """The settings of a join.

    Args:
        names: Addresses to try in order, ``host:port``: the configured one first, then the token's.
        name: The requested node name.
        cluster_id: The token's cluster, hex.
        pins: The token's CA pins.
        expires_s: The token's expiry, Unix seconds: only for the text of a refusal.
        data_dir: The directory for the identity: only for the text of step 4.
        connect_s: Seconds for one connection in the first round, the second and later ones. The first is
            short, so that a dead address costs little; the last is long, for slow links.
        greeting_s: Seconds for the handshake after TCP connected, when no other address is left to try: when
            a thousand devices join at once most wait in the coordinator's kernel, and a device that
            disconnects there loses its place.
        reply_s: Seconds for a challenge or a response. Above the coordinator's handshake limit of 5 s.
        patience_s: Seconds to try to connect, and to repeat the request after the first one (T5: below the
            ten minutes for which the coordinator gives the same answer).
        timeout_s: Seconds to try when nothing answers, if the user set a limit.
        resumes: Whether another run has the same token: only for the text of a failure.
    """

    names: tuple[str, ...]
    name: str
    cluster_id: str
    pins: tuple[bytes, ...]
    expires_s: int
    data_dir: str
    connect_s: tuple[float, ...] = (2.5, 10.0, 30.0)
    greeting_s: float = 10.0
    reply_s: float = 15.0
    patience_s: float = 60.0
    timeout_s: float | None = None
    resumes: bool = True


class Target(msgspec.Struct, frozen=True):
    """One address to dial, and the name that it belongs to."""

    name: str
    address: str

    @property
    def label(self) -> str:
        """The address in the form that users know."""
        return self.address if self.address.startswith(self.name) else f"{self.name} ({self.address})"
