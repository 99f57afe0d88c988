"""Numbers as people read and write them."""

from __future__ import annotations

import argparse
import re

from swarmlet.clock import spoken
from swarmlet.errors import SwarmletError, usage_error


def age(ms: int | None) -> str:
    """Return a span as its largest unit: ``2s``, ``5min``, ``3h``, ``12d``; ``-`` for unknown."""
    return "-" if ms is None else spoken(ms / 1000).replace(" ", "")


def instant(ms: int | None) -> str:
    """Return Unix milliseconds as ``2024-08-01 15:30:00 UTC``."""
    if ms is None:
        return "-"
    import time  # noqa: PLC0415 - formatting only, no clock is read

    return time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime(ms / 1000))


def exact(ms: int) -> str:
    """Return Unix milliseconds as ``2024-08-01T15:30:00.123Z``; 0 is an unknown time."""
    import time  # noqa: PLC0415 - as above

    if not ms:
        return f"{'-':<24}"
    return time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(ms // 1000)) + f".{ms % 1000:03}Z"


def gigabytes(used: int | None, total: int | None) -> str:
    """Return ``0.3/8.0 GB``; ``-`` for unknown."""
    if total is None:
        return "-"
    left = "-" if used is None else f"{used / 1e9:.1f}"
    return f"{left}/{total / 1e9:.1f} GB"


def percent_of(permille: int | None, cores: float | None) -> str:
    """Return ``12% of 4``; ``-`` for unknown."""
    if cores is None:
        return "-"
    use = "-" if permille is None else f"{permille / 10:.0f}%"
    return f"{use} of {cores:g}"


# ---- values that people write; the coordinator checks their limits, so that each limit has one text


def moment(text: str, now_ms: int) -> int:
    """Return the Unix milliseconds of a time, or of so long ago: ``2026-08-01 15:30``, ``10m``.

    A time without a zone is that of this machine's zone.

    Raises:
        SwarmletError: ``SWL-400`` for anything else.
    """
    from datetime import datetime  # noqa: PLC0415 - only when one is given

    from swarmlet.tokens.durations import length_of_time  # noqa: PLC0415 - as above

    try:
        if re.match(r"[0-9]{4}-", text):
            return max(0, int(datetime.fromisoformat(text.replace(" UTC", "Z")).timestamp() * 1000))
        return max(0, now_ms - length_of_time(text) * 1000)
    except (ValueError, OverflowError, OSError, SwarmletError):
        detail = f"--since {text[:40]!r} is not a time"
        hint = "--since 10m, or  --since '2026-08-01 15:30'"
        raise usage_error(detail, hint) from None


def whole(text: str) -> int:
    """Read a whole number for argparse.

    Raises:
        argparse.ArgumentTypeError: The text is no whole number, or too long for a message.
    """
    if not re.match(r"-?[0-9]{1,18}\Z", text):
        raise argparse.ArgumentTypeError(f"{text[:40]!r} is not a whole number, such as 3")
    return int(text)


def number(text: str) -> float:
    """Read a number for argparse.

    Raises:
        argparse.ArgumentTypeError: The text is no finite number.
    """
    if not re.match(r"-?[0-9]{1,18}(\.[0-9]{1,18})?\Z", text):
        raise argparse.ArgumentTypeError(f"{text[:40]!r} is not a number, such as 0.5")
    return float(text)
