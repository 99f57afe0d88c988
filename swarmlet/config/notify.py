"""Reports a program's state to systemd (sd_notify(3)); without systemd every call does nothing.

READY means that local reconciling runs, not that the node has joined: a device without network has started
well. WATCHDOG means that the event loop and the native thread, which has every socket, both run: systemd
restarts an agent that sends heartbeats but cannot act, or acts but cannot send them. A hanging disk or engine
is no reason for a restart, so neither is checked.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
import socket
from collections.abc import Callable

from swarmlet.config.load import foreign_variable

_log = logging.getLogger("swarmlet.agent.notify")

_RELAXED_USEC = 300_000_000


class Notifier:
    """Sends states to the service manager."""

    def __init__(self, address: str | None, watchdog_usec: str | None, watchdog_pid: str | None) -> None:
        """Use the values of ``NOTIFY_SOCKET``, ``WATCHDOG_USEC`` and ``WATCHDOG_PID``."""
        self._address = address if address and address[0] in "/@" else None
        is_own = watchdog_pid in {None, "", str(os.getpid())}
        usec = self._usec = int(watchdog_usec) if watchdog_usec and watchdog_usec.isdigit() and is_own else 0
        #: Seconds between two calls of :meth:`alive`, half of what systemd allows; ``None`` without a
        #: watchdog.
        self.interval_s: float | None = usec / 2_000_000 if usec and self._address else None

    @classmethod
    def of_this_process(cls) -> Notifier:
        """Return the notifier that the variables of this process describe."""
        return cls(*map(foreign_variable, ("NOTIFY_SOCKET", "WATCHDOG_USEC", "WATCHDOG_PID")))

    def ready(self, status: str) -> None:
        """Report that the start is complete."""
        self._send(f"READY=1\nSTATUS={_one_line(status)}")

    def status(self, status: str) -> None:
        """Report the state in a sentence."""
        self._send(f"STATUS={_one_line(status)}")

    def alive(self) -> None:
        """Reset the watchdog."""
        self._send("WATCHDOG=1")

    def relax_watchdog(self) -> None:
        """Give the watchdog more time: the programs that start for an update do not reset it at first."""
        if self.interval_s is not None:
            self._send(f"WATCHDOG_USEC={max(self._usec, _RELAXED_USEC)}")

    def restore_watchdog(self) -> None:
        """Give the watchdog the time of the unit again."""
        if self.interval_s is not None:
            self._send(f"WATCHDOG_USEC={self._usec}")

    def stopping(self) -> None:
        """Report that the agent ends. From then on the service manager waits for ``TimeoutStopSec`` only."""
        self._send("STOPPING=1")

    def hand_to(self, pid: int) -> bool:
        """Make a child the main process of the service, if this process is that; return whether it is."""
        try:
            with open(f"/proc/{os.getppid()}/comm", encoding="utf-8", errors="replace") as name:  # noqa: PTH123
                is_main = self._address is not None and name.read() == "systemd\n"
        except OSError:
            return False
        if is_main:
            self.restore_watchdog()
            self._send(f"MAINPID={pid}")
        return is_main

    def _send(self, text: str) -> None:
        if self._address is None:
            return
        address = "\0" + self._address[1:] if self._address.startswith("@") else self._address
        with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as connection:
            # A service manager that does not read must not block the agent.
            connection.setblocking(False)  # noqa: FBT003
            connection.sendto(text.encode(), address)


class Watchdog:
    """Resets systemd's watchdog from the event loop, as long as the native thread runs too.

    Args:
        notifier: Sends the resets, and has their interval.
        rounds: Wakes the thread and returns its number of rounds so far (``Engine.rounds``).
    """

    def __init__(self, notifier: Notifier, rounds: Callable[[], int]) -> None:
        self._notifier = notifier
        self._rounds = rounds
        self._last: int | None = None
        self._fed = True

    async def run(self) -> None:
        """Check at half the interval until cancelled; return at once without a watchdog."""
        interval_s = self._notifier.interval_s
        while interval_s is not None:
            self.check()
            await asyncio.sleep(interval_s)

    def check(self) -> None:
        """Reset the watchdog, unless the native thread has made no round since the last check."""
        rounds = self._rounds()
        fed = rounds != self._last
        self._last = rounds
        if fed:
            self._notifier.alive()
        elif self._fed:
            _log.error("the network thread is stuck; the systemd watchdog is not reset until it continues")
        self._fed = fed


def _one_line(text: str) -> str:
    """Return text without line breaks: a break would begin another assignment, such as ``MAINPID=``."""
    return "".join(char if char.isprintable() else " " for char in text)
