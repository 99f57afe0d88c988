"""File systems on loop devices, and their state after a power cut. Needs root."""

from __future__ import annotations

import contextlib
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest


@contextlib.contextmanager
def ext4(place: Path, size: str) -> Iterator[Path]:
    """Give ``place`` an ext4 file system of its own for the length of a block."""
    place.parent.mkdir(parents=True, exist_ok=True)
    subprocess.run(["mkfs.ext4", "-q", place.with_suffix(".ext4"), size], check=True)
    with _mounted(place):
        yield place


@contextlib.contextmanager
def after_power_cut(place: Path) -> Iterator[Path]:
    """Mount a copy of what the disk of :func:`ext4` holds now: all names, and the flushed content."""
    with (place / "commits-the-journal").open("wb") as file:
        os.fsync(file.fileno())
    copy = place.with_name(f"{place.name}-after")
    subprocess.run(["cp", place.with_suffix(".ext4"), copy.with_suffix(".ext4")], check=True)
    with _mounted(copy):
        yield copy


@contextlib.contextmanager
def _mounted(place: Path) -> Iterator[None]:
    place.mkdir(exist_ok=True)
    words = ["mount", "-o", "loop,errors=remount-ro", place.with_suffix(".ext4"), place]
    if subprocess.run(words, capture_output=True, check=False).returncode != 0:
        pytest.skip("this machine has no loop devices")
    try:
        yield
    finally:
        subprocess.run(["umount", "-l", place], check=True)
