"""Handles members whose certificate expired while they were connected: they may only renew it.

Such a member keeps its lease and its replicas, so that a late renewal on a bad line costs nothing. It is sent
the time, and gets no new replicas until it connects with another certificate. A member that requests no
renewal has a wrong clock: its connection is closed, and it gets the time as it connects again. ``session.py``
lists the messages that are allowed meanwhile.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Mapping
from typing import Final

from swarmlet.clock import Clock
from swarmlet.coordinator.nodes.connections import Peer
from swarmlet.coordinator.nodes.session import Phase
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.errors import Code
from swarmlet.link.messages import Refused

#: Longest time between two checks, in seconds: the cluster's clock may be set.
LOOK_S: Final = 5.0
#: Seconds that a notified member has to request a renewal; it checks for one at each heartbeat.
ASK_S: Final = 30.0
#: Longest time between two requests, in seconds: an agent that could not save the answer retries after 60 s.
AGAIN_S: Final = 120.0
#: Most members notified in one check. Setting the clock may expire every certificate of a cluster at once,
#: and each request must be answered in time: a coordinator signs some hundreds a second.
MOST_TOLD: Final = 1000

logger = logging.getLogger("swarmlet.coordinator.overdue")


def is_given_up(now: float, notified: float, asked: float | None) -> bool:
    """Return whether to disconnect a member that requests no renewal. All are seconds on the boot clock."""
    return now > notified + ASK_S and (asked is None or now > asked + AGAIN_S)


class ExpiredCertificates:
    """Notifies members with expired certificates, and disconnects those that do not renew.

    Args:
        speaking: Returns the current connection of each member, by uid.
        cluster: The cluster state, which marks members that get no new replicas.
        clock: The cluster's clock.
    """

    def __init__(
        self, speaking: Callable[[], Mapping[str, Peer]], cluster: ClusterState, clock: Clock
    ) -> None:
        self._speaking = speaking
        self._cluster = cluster
        self._clock = clock
        #: When each member was notified, by the number of its connection.
        self._notified: dict[int, float] = {}
        self._notices_left = MOST_TOLD

    async def run(self) -> None:
        """Check whenever a certificate expires, and at least every :data:`LOOK_S`, until cancelled."""
        while True:
            wait_s = self.check()
            await asyncio.sleep(wait_s)

    def check(self) -> float:
        """Handle each member whose certificate has expired; return the seconds until the next check."""
        now_ms = self._clock.wall_ms()
        next_ms = LOOK_S * 1000
        notified, self._notified = self._notified, {}
        self._notices_left = MOST_TOLD
        for peer in list(self._speaking().values()):
            if peer.certificate is None:
                continue
            left_ms = peer.certificate.not_after_ms - now_ms
            if left_ms >= 0:
                next_ms = min(next_ms, left_ms + 1)
            else:
                self._check(peer, now_ms, notified.get(peer.conn))
        return next_ms / 1000

    def _check(self, peer: Peer, now_ms: int, notified_s: float | None) -> None:
        now_s = self._clock.boot()
        if peer.follow(now_ms) is not Phase.OVERDUE:
            return
        self._cluster.put_overdue(peer.node_uid, overdue=True)
        if notified_s is None:
            if not self._notices_left:
                return  # a later check notifies this member
            self._notices_left -= 1
            self._notify(peer, now_ms)
        self._notified[peer.conn] = notified_s = now_s if notified_s is None else notified_s
        if is_given_up(now_s, notified_s, peer.asked):
            extra = {"node": self._cluster.nodes[peer.node_uid].name}
            logger.warning("closed the connection of a node that does not renew its certificate", extra=extra)
            peer.end("closed")

    def _notify(self, peer: Peer, now_ms: int) -> None:
        extra = {"node": self._cluster.nodes[peer.node_uid].name}
        logger.warning(
            "a node's certificate has expired: the node gets no new workloads until the certificate is"
            " renewed",
            extra=extra,
        )
        peer.mesh = None
        if peer.relay is not None:
            peer.relay.close()
        if peer.asked is None or self._clock.boot() > peer.asked + AGAIN_S:
            # A member that waits for its renewal needs no notice. Released agents only log it.
            peer.send(
                Refused(
                    Code.CERTIFICATE_REFUSED,
                    {"detail": "the certificate has expired and must be renewed"},
                    now_ms,
                    peer.seen,
                )
            )
