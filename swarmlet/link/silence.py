"""Notices within seconds that a node no longer acknowledges what it is sent, as after a power cut.

That only sends connections to other replicas; the lease alone decides what may run. The evidence is TCP's own
retransmissions. They cost no extra bytes, wait longer on a slow line, and are answered by the kernel of a
node however busy it is.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
from collections.abc import Callable, Iterable, Iterator
from typing import Final, NamedTuple

from swarmlet.link.node_stream import NodeStream

_LOOK_S: Final = 0.2
#: The fewest unanswered retransmissions that count as silence. They take about 1.6 seconds in a LAN.
_LEAST_TIMEOUTS: Final = 3
#: The highest chance with which random loss alone may explain a silence.
_CHANCE: Final = 1e-7
#: The loss of a line is that of about so many of its latest segments.
_SEGMENTS: Final = 200

#: Returns the nodes that have other replicas for a connection.
Others = Callable[[], Iterable[str]]


class Delivery(NamedTuple):
    """The state of a TCP connection: ``timeouts`` in a row, and counts of segments."""

    timeouts: int = 0
    unacknowledged: int = 0
    rtt_us: int = 0
    sent: int = 0
    resent: int = 0


class Line(NamedTuple):
    """What is known of the way to a node.

    Attributes:
        counted: The last state in which the node answered.
        loss: The share of segments that were lost until then.
        silent_from: The time at which the node counts as silent, unless it answers before.
    """

    counted: Delivery = Delivery()
    loss: float = 0.0
    silent_from: float = math.inf

    def after(self, delivery: Delivery, now: float) -> Line:
        """Return the line after another look at it."""
        if delivery.timeouts >= self.tolerated_timeouts:
            # The answer to the last retransmission may be on its way.
            return self._replace(silent_from=min(self.silent_from, now + 2 * delivery.rtt_us / 1e6))
        if delivery.timeouts and self.counted.sent:
            return self._replace(silent_from=math.inf)
        sent, resent = delivery.sent - self.counted.sent, delivery.resent - self.counted.resent
        if sent < 0 or resent < 0:  # a new connection
            sent, resent = delivery.sent, delivery.resent
        weight = min(1.0, sent / _SEGMENTS)
        return Line(delivery, self.loss + weight * (resent / max(sent, 1) - self.loss))

    @property
    def tolerated_timeouts(self) -> int:
        """The number of timeouts that the loss cannot explain; TCP sends a segment twice before the first."""
        tries = math.log(_CHANCE) / math.log(min(max(self.loss, _CHANCE), 0.9))
        return max(_LEAST_TIMEOUTS, math.ceil(tries) - 2)


class SilenceWatch:
    """Watches the nodes to which connections go; ``delivery_of`` reads the connection to one."""

    def __init__(self, delivery_of: Callable[[str], tuple[int, ...] | None] = lambda _node_uid: None) -> None:
        self._delivery_of = delivery_of
        self._lines: dict[str, Line] = {}
        self._streams: dict[str, dict[int, tuple[NodeStream, Others]]] = {}
        self._silent: set[str] = set()

    def is_silent(self, node_uid: str) -> bool:
        """Return whether a node has stopped answering."""
        return node_uid in self._silent

    def avoids(self, node_uid: str, others: Others) -> bool:
        """Return whether a node is silent, and one of the others is not."""
        return node_uid in self._silent and not self._silent.issuperset(others())

    def watch(self, node_uid: str) -> None:
        """Watch a node until it has acknowledged everything, and has no streams."""
        if not self._lines:
            asyncio.get_running_loop().call_later(_LOOK_S, self._look)
        if node_uid not in self._lines:
            self._lines[node_uid], self._streams[node_uid] = Line(), {}

    @contextlib.contextmanager
    def guarding(self, node_uid: str, stream: NodeStream, others: Others) -> Iterator[None]:
        """End a stream that awaits an answer from a node that is avoided, so that its caller tries again."""
        self.watch(node_uid)
        streams = self._streams[node_uid]
        streams[id(stream)] = stream, others
        try:
            yield
        finally:
            del streams[id(stream)]

    def _look(self) -> None:
        loop, before = asyncio.get_running_loop(), self._silent
        now = loop.time()
        for node_uid, line in [*self._lines.items()]:
            delivery = Delivery(*self._delivery_of(node_uid) or ())
            self._lines[node_uid] = line.after(delivery, now)
            if not (delivery.unacknowledged or self._streams[node_uid]):
                del self._lines[node_uid], self._streams[node_uid]
        self._silent = {node_uid for node_uid, line in self._lines.items() if line.silent_from < now}
        if self._lines:
            loop.call_later(_LOOK_S, self._look)
        for node_uid in before | self._silent if before != self._silent else ():
            for stream, others in self._streams.get(node_uid, {}).values():
                stream.set_silent(silent=self.avoids(node_uid, others))
