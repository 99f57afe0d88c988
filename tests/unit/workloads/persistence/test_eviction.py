"""Files of the cluster stay within what is lent; what something waits for is never taken away."""

from __future__ import annotations

import os
import time
from pathlib import Path

import pytest

from swarmlet.errors import SwarmletError
from swarmlet.workloads.limits import Limits
from swarmlet.workloads.persistence import eviction

MB = 1_000_000


def kept(directory: Path, **ages: float) -> None:
    for name, age in ages.items():
        (directory / name).write_bytes(bytes(MB))
        os.utime(directory / name, (0, time.time() - age))


def names(directory: Path) -> set[str]:
    return {one.name for one in directory.iterdir()}


def test_the_oldest_unused_go_first_and_never_what_is_needed(tmp_path: Path) -> None:
    kept(tmp_path, needed=900, old=800, older=850, new=1)
    lent = eviction.Room(Limits(storage_gb=0.0065), lambda: {"a": 2 * MB})
    lent.make(tmp_path, 2 * MB, {"needed"})
    assert names(tmp_path) == {"needed", "new"}


def test_more_than_is_lent_is_refused_with_the_numbers(tmp_path: Path) -> None:
    kept(tmp_path, needed=900)
    with pytest.raises(SwarmletError, match="more while other files on the node use") as refusal:
        eviction.Room(Limits(storage_gb=0.005), dict).make(tmp_path, 5 * MB, {"needed"})
    assert refusal.value.code == "SWL-506"
    assert names(tmp_path) == {"needed"}


def test_a_full_disk_is_told_before_anything_comes(tmp_path: Path) -> None:
    with pytest.raises(SwarmletError, match="is full") as refusal:
        eviction.Room(Limits(), dict).make(tmp_path, 1 << 50, ())
    assert refusal.value.code == "SWL-302"


def test_what_nothing_needs_goes_after_a_while(tmp_path: Path) -> None:
    kept(tmp_path, **{"needed.part": 90_000, "left": 90_000, "lately": 80_000})
    eviction.sweep(tmp_path, {"needed"})
    assert names(tmp_path) == {"needed.part", "lately"}
    eviction.sweep(tmp_path / "none", ())
