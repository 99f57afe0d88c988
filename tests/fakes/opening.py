"""Directories of tests that other users can pass through."""

from __future__ import annotations

from pathlib import Path


def open_to_all(directory: Path) -> None:
    """Let every user into a test's directory; pytest closes those above it."""
    own = [place for place in (directory, *directory.parents) if "/pytest-of-" in str(place)]
    assert own, f"{directory} is no directory of pytest's"
    for place in own:
        place.chmod(0o755)
