"""Sizes in words. Pure."""

from __future__ import annotations


def amount(size: int) -> str:
    """Return a size as people read it."""
    if size < 1e6:
        return f"{size / 1e3:.0f} kB"
    return f"{size / 1e9:.1f} GB" if size >= 1e9 else f"{size / 1e6:.0f} MB"
