"""Fetches from the cluster again and again, until a condition holds."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import TypeVar

from swarmlet.client.transport import RESTART_S, riding
from swarmlet.errors import Code, SwarmletError, error

T = TypeVar("T")

#: Seconds in which pauses stay short, so that a user who waits sees a change at once.
_SOON_S = 10.0


def wait_until(
    fetch: Callable[[], T],
    done: Callable[[T], bool],
    *,
    timeout_s: float | None,
    late: Callable[[T], SwarmletError],
    say: Callable[[str], None] | None = None,
) -> T:
    """Fetch until ``done``, at most every half second, also while the coordinator restarts.

    Args:
        fetch: Returns the newest value.
        done: Returns whether a value ends the wait.
        timeout_s: Seconds to wait; ``None`` for ever.
        late: Returns the error to raise after that, for the last value.
        say: Called with a message when the wait for the coordinator begins.

    Raises:
        SwarmletError: ``late`` after ``timeout_s``; ``SWL-703`` when the coordinator went away for good.
    """
    started = time.monotonic()
    pause = 0.02
    most_s = RESTART_S if timeout_s is None else timeout_s
    fetch_with_retries = riding(fetch, say, most_s=most_s)
    while True:
        asked = time.monotonic()
        try:
            value = fetch_with_retries()
        except SwarmletError as failure:
            if failure.code != Code.COORDINATOR_NOT_RUNNING:
                raise
            raise error(Code.COORDINATOR_AWAY, **{**failure.fields, "seconds": f"{most_s:g}"}) from None
        if done(value):
            return value
        if timeout_s is not None and time.monotonic() - started > timeout_s:
            raise late(value)
        time.sleep(max(0.0, asked + pause - time.monotonic()))  # the coordinator may have held the request
        pause = min(pause * 1.5, 0.1 if time.monotonic() - started < _SOON_S else 0.5)
