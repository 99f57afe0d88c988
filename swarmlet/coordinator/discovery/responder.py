"""Answers devices on the coordinator's networks that search for a cluster by broadcast, and nobody else.

An answer is never longer than the question. It goes to the sender over the interface of the question, through
no gateway, and only if the question came over no router and its sender is on that link. Too frequent
questions are not answered, and the kernel drops other datagrams. :class:`Answerer` decides about answers; the
shell below it owns the sockets.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import socket
import sys
from collections import Counter
from collections.abc import Callable, Iterable

from swarmlet.clock import Clock
from swarmlet.coordinator.host.limiter import Bucket, Limiter, Rate, refill
from swarmlet.link import datagrams
from swarmlet.link.datagrams import Datagram
from swarmlet.link.interfaces import Interface, routes
from swarmlet.model import discovery_datagrams
from swarmlet.model.address_scope import Route, is_on_link
from swarmlet.model.announcement import Announcement

logger = logging.getLogger("swarmlet.coordinator.responder")

#: Answers to one address, and to all: a device sends a few questions in a search.
PER_SOURCE = Rate(2.0, 8.0)
ALTOGETHER = Rate(100.0, 200.0)
#: Most addresses that are kept.
SOURCES = 1024
#: Limit of datagrams that are read; beyond it the kernel's queue may overflow.
READING = Rate(500.0, 500.0)
_BATCH = 32
_PAUSE_S = 0.1
_BROADCAST = "255.255.255.255"


class Answerer:
    """Returns the answer to each datagram, and counts the datagrams. No socket, no clock.

    Args:
        bind: The IP address the coordinator listens on.
    """

    def __init__(self, bind: str) -> None:
        self._bind = bind
        self._anywhere = {"0.0.0.0": 4, "::": 6}.get(bind)  # noqa: S104 - compared, not bound
        self._limiter = Limiter(PER_SOURCE, ALTOGETHER, SOURCES)
        self.counts: Counter[str] = Counter()

    def answer(
        self, datagram: Datagram, what: Announcement, near: tuple[Route, ...], now: float
    ) -> bytes | None:
        """Return the answer to a datagram, or ``None`` for none.

        Args:
            datagram: The datagram.
            what: The announcement; its port is sent only to devices that can reach it at the answering
                address.
            near: The networks of this machine's links.
            now: Seconds on a clock that only grows.
        """
        question = discovery_datagrams.read_question(datagram.data)
        reason = self._refusal_reason(datagram, question, what, near, now)
        self.counts[reason or "answered"] += 1
        if reason or question is None:
            return None
        announcement = what if self._listens_at(datagram) else _portless(what)
        return discovery_datagrams.write_answer(question.number, announcement)

    def _refusal_reason(
        self,
        datagram: Datagram,
        question: discovery_datagrams.Question | None,
        what: Announcement,
        near: tuple[Route, ...],
        now: float,
    ) -> str | None:
        if question is None:
            return "junk"
        if question.wanted not in ("", what.cluster_id):
            return "for_others"
        if datagram.hops != discovery_datagrams.HOPS:
            return "routed"
        if not is_on_link(datagram.host, datagram.interface, near, order=sys.byteorder):
            return "off_link"
        if self._limiter.wait_s(datagram.host, now) > 0 or not self._limiter.failed(datagram.host, now):
            return "too_often"
        return None

    def _listens_at(self, datagram: Datagram) -> bool:
        """Return whether the coordinator listens at the address from which a datagram is answered."""
        if self._anywhere is not None:
            return self._anywhere == 6 or ":" not in datagram.host
        return bool(datagram.local) and datagram.local == self._bind


def _portless(what: Announcement) -> Announcement:
    return Announcement(
        cluster_id=what.cluster_id,
        cluster_name=what.cluster_name,
        key=what.key,
        protocol=what.protocol,
        endpoints=what.endpoints,
    )


class Responder:
    """The sockets: one for IPv4 broadcasts, one for IPv6 on each interface.

    Args:
        answerer: Decides about answers.
        what: Returns the current announcement.
        ports: The UDP ports for questions.
        clock: The clock for limits.
    """

    def __init__(
        self, answerer: Answerer, what: Callable[[], Announcement], ports: Iterable[int], clock: Clock
    ) -> None:
        self._answerer = answerer
        self._what = what
        self._ports = tuple(dict.fromkeys(ports))
        self._clock = clock
        self._sockets: dict[tuple[int, int], socket.socket] = {}
        self._routes: tuple[Route, ...] = ()
        self._reading = Bucket(READING.burst, clock.boot())
        self._paused: asyncio.TimerHandle | None = None
        self._loop = asyncio.get_running_loop()
        self._failed = ""

    def follow(self, present: tuple[Interface, ...]) -> str:
        """Listen on these interfaces from now on; return why that is not possible, or an empty text."""
        self._failed = ""
        self._routes = routes()
        wanted = {(0, port) for port in self._ports if any(interface.address for interface in present)}
        wanted |= {
            (interface.number, port) for interface in present if interface.link_local for port in self._ports
        }
        for key in [key for key in self._sockets if key not in wanted]:
            self._close(key)
        for key in sorted(wanted - self._sockets.keys()):
            self._open(*key)
        return "" if self._sockets else self._failed

    def counts(self) -> dict[str, int]:
        """Return the number of answered datagrams, and of the others by reason."""
        dropped = sum(datagrams.dropped(open_socket) for open_socket in self._sockets.values())
        return {**self._answerer.counts, "dropped_by_kernel": dropped}

    def close(self) -> None:
        """Stop listening."""
        if self._paused is not None:
            self._paused.cancel()
            self._paused = None
        for key in list(self._sockets):
            self._close(key)

    def _open(self, number: int, port: int) -> None:
        try:
            if number:
                new_socket = datagrams.open_ipv6(discovery_datagrams.GROUP, port, number, join=True)
            else:
                new_socket = datagrams.open_ipv4(_BROADCAST, port)
        except OSError as fault:
            self._failed = (fault.strerror or str(fault)).lower()
            logger.debug(
                "discovery is not available on an interface",
                extra={"interface": number, "detail": self._failed},
            )
            return
        with contextlib.suppress(OSError):  # without the filter other datagrams are refused here
            datagrams.refuse_junk(
                new_socket, discovery_datagrams.MAGIC, discovery_datagrams.LENGTH, discovery_datagrams.LENGTH
            )
        self._sockets[number, port] = new_socket
        if self._paused is None:
            self._loop.add_reader(new_socket, self._read, new_socket)

    def _close(self, key: tuple[int, int]) -> None:
        closed_socket = self._sockets.pop(key)
        self._loop.remove_reader(closed_socket)
        closed_socket.close()

    def _read(self, source: socket.socket) -> None:
        now = self._clock.boot()
        for _ in range(_BATCH):
            self._reading = refill(self._reading, READING, now)
            if self._reading.left < 1:
                self._pause()
                return
            try:
                datagram = datagrams.receive(source)
            except OSError:
                return  # its interface was removed; the next check closes the socket
            if datagram is None:
                return
            self._reading = self._reading._replace(left=self._reading.left - 1)
            answer = self._answerer.answer(datagram, self._what(), self._routes, now)
            if answer is not None:
                # After a full queue or a lost link the device repeats its question.
                with contextlib.suppress(OSError):
                    datagrams.send(source, answer, datagram.host, datagram.port, datagram.number)

    def _pause(self) -> None:
        for open_socket in self._sockets.values():
            self._loop.remove_reader(open_socket)
        self._paused = self._loop.call_later(_PAUSE_S, self._resume)

    def _resume(self) -> None:
        self._paused = None
        for open_socket in self._sockets.values():
            self._loop.add_reader(open_socket, self._read, open_socket)
