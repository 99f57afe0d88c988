"""Tells the shutdown of the machine from a stop of one service."""

from __future__ import annotations

import subprocess
from pathlib import Path

from swarmlet.boot.manager import find_command
from swarmlet.boot.optional_files import text_of

_ANSWER_S = 3.0


def is_shutting_down() -> bool:
    """Return whether systemd or OpenRC powers this machine off or restarts it. Blocks."""
    if text_of(Path("/run/openrc/softlevel")).strip() in {"shutdown", "reboot"}:
        return True
    words = [find_command("systemctl") or "systemctl", "is-system-running"]
    try:
        done = subprocess.run(words, capture_output=True, env={}, timeout=_ANSWER_S, check=False)
    except (OSError, subprocess.TimeoutExpired):
        return False
    return done.stdout.strip() == b"stopping"
