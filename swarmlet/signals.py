"""The reactions to signals: some ask the process to end in order, others are ignored."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import signal
import socket
from collections.abc import Callable, Iterator, Mapping
from types import FrameType
from typing import Final

_log = logging.getLogger(__name__)

#: Gets the number of a signal.
Reaction = Callable[[int], object]

#: By default these would end a process without a log line; the sender expected a program that uses them.
MEANINGLESS: Final = (
    signal.SIGUSR1,
    signal.SIGUSR2,
    signal.SIGALRM,
    signal.SIGVTALRM,
    signal.SIGPROF,
    signal.SIGPOLL,
)


def asking_to_end() -> tuple[signal.Signals, ...]:
    """Return SIGTERM and SIGINT, and SIGHUP, which a closed terminal or a lost connection to it sends.

    An ignored SIGHUP means that the process should outlive its terminal (``nohup``); it stays ignored.
    """
    usual = (signal.SIGTERM, signal.SIGINT)
    return usual if signal.getsignal(signal.SIGHUP) is signal.SIG_IGN else (*usual, signal.SIGHUP)


def reactions(stop: Reaction) -> dict[int, Reaction]:
    """Return the reaction to each signal: ``stop`` for those that ask to end."""
    return {**dict.fromkeys(asking_to_end(), stop), **dict.fromkeys(MEANINGLESS, go_on)}


@contextlib.contextmanager
def handled(loop: asyncio.AbstractEventLoop, by_number: Mapping[int, Reaction]) -> Iterator[None]:
    """Let the loop of the main thread call the reaction to each signal, for the length of a block.

    ``loop.add_signal_handler`` would load ``inspect``, which takes a megabyte of an agent's memory.
    """

    def schedule(number: int, _frame: FrameType | None) -> None:
        loop.call_soon_threadsafe(by_number[number], number)

    with contextlib.ExitStack() as stack:
        # A signal may interrupt any thread, and only the main thread runs handlers: this wakes it.
        woken, waking = map(
            stack.enter_context, socket.socketpair(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        )
        loop.add_reader(woken, woken.recv, 4096)
        stack.callback(loop.remove_reader, woken)
        stack.callback(signal.set_wakeup_fd, signal.set_wakeup_fd(waking.fileno(), warn_on_full_buffer=False))
        for number in by_number:
            default = signal.default_int_handler if number == signal.SIGINT else signal.SIG_DFL
            stack.callback(signal.signal, number, default)
            signal.signal(number, schedule)
            signal.siginterrupt(number, False)  # noqa: FBT003 - it takes no keywords
        yield


def go_on(number: int, _frame: FrameType | None = None) -> None:
    """Log that a signal has no meaning here."""
    _log.warning("%s means nothing to this program; it continues", signal.Signals(number).name)
