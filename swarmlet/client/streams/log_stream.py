"""Follows a workload's output across restarts of the coordinator.

After a restart the output is requested from its beginning, and the part that was read already is left
out. That is exact as long as the node still keeps the beginning. Output that was read from the middle, or
is longer, continues with new output only, and the user gets a message.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from typing import TypeVar

from swarmlet.client.transport import AWAY, ELECTING, RESTART_S, hung_up
from swarmlet.errors import Code, SwarmletError
from swarmlet.model.log_lines import Line, LineKind, Reader, Seen

#: The most bytes that are requested a second time; every node keeps more than that of a running workload.
_AGAIN_BYTES = 256 * 1024
_PAUSE_S = 0.2
#: Milliseconds before the newest line from which lines are requested again: nodes differ so much.
_AGAIN_MS = 60_000

#: Refusals while another coordinator takes over, or a node is not back yet.
_SOON = AWAY | {Code.OUTPUT_UNREACHABLE}

T = TypeVar("T")

#: A route that yields output; its keyword arguments are the parameters of the request.
Open = Callable[..., Iterator[bytes]]


def follow(
    read: Open, query: dict[str, str], say: Callable[[str], None], *, most_s: float = RESTART_S
) -> Iterator[bytes]:
    """Yield the output that ``query`` asks for until it ends.

    Args:
        read: Opens the output once.
        query: The parameters of the request.
        say: Called with a message when the wait begins, and when output may be missing.
        most_s: Seconds for the coordinator to come back, and for the node to reach it.

    Raises:
        SwarmletError: As ``read``; a refusal before any output was read is final.
    """
    received = 0

    def read_once(again: bool) -> Iterator[bytes]:
        nonlocal received
        parameters, skip = _rest(query, received) if again else (query, 0)
        for chunk in read(**parameters):
            rest = chunk[skip:]
            skip -= len(chunk) - len(rest)
            received += len(rest)
            if rest:
                yield rest

    def missing() -> str:
        if "tail" not in _rest(query, received)[0]:
            return ""
        return "; to see the logs from this gap later, run  stratoswarm logs  without --follow"

    yield from _patiently(read_once, say, missing, most_s)


def follow_lines(
    read: Open, query: dict[str, str], say: Callable[[str], None], *, most_s: float = RESTART_S
) -> Iterator[list[Line]]:
    """Yield the lines (``log_lines.py``) that ``query`` asks for until they end; else as :func:`follow`."""
    seen = Seen()

    def read_once(again: bool) -> Iterator[list[Line]]:
        reader, parameters = Reader(), query
        if again:
            since_ms = max(int(query.get("since", "0")), seen.newest_ms - _AGAIN_MS)
            parameters = {key: value for key, value in query.items() if key != "tail"} | {
                "since": str(since_ms)
            }
        seen.expect_repeats()
        for chunk in read(**parameters):
            yield [line for line in reader.feed(chunk) if line.kind is LineKind.ASIDE or seen.is_new(line)]

    yield from _patiently(read_once, say, str, most_s)


def _patiently(
    read_once: Callable[[bool], Iterator[T]],
    say: Callable[[str], None],
    missing: Callable[[], str],
    most_s: float,
) -> Iterator[T]:
    """Yield the output of ``read_once``; call it again whenever the coordinator was there and went away."""
    until, again = 0.0, False
    while True:
        has_output = False
        try:
            for part in read_once(again):
                has_output = True
                yield part
        except SwarmletError as failure:
            now = time.monotonic()
            if (hung_up(failure) or (has_output and failure.code in ELECTING)) and now >= until:
                # The coordinator was there until now. From here on it is away, and the node a moment longer.
                until = now + most_s
            elif failure.code not in _SOON or now >= until:
                raise
        else:
            return
        if not again:
            say(f"the coordinator is not responding; waiting for it to come back{missing()}")
        again = True
        time.sleep(_PAUSE_S)


def _rest(query: dict[str, str], received: int) -> tuple[dict[str, str], int]:
    """Return the parameters after ``received`` bytes were read, and how many bytes of the answer to skip."""
    if "tail" not in query and received <= _AGAIN_BYTES:
        return query, received
    return {**query, "tail": "0"}, 0
