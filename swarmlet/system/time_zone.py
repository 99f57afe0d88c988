"""Finds the name of this machine's time zone."""

from __future__ import annotations

import os


def name_time_zone() -> str:
    """Return a name such as ``Europe/Berlin``; an empty text if the system has only the zone's rules."""
    path = os.path.realpath("/etc/localtime")
    named = path.rpartition("/zoneinfo/")[2] if "/zoneinfo/" in path else ""
    return os.environ.get("TZ", "").removeprefix(":") or named
