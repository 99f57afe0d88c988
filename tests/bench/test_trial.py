"""Every measurement works: each runs once, as small as can be. How fast it is decides nothing here."""

from __future__ import annotations

import importlib
import tempfile
import time
from pathlib import Path

import pytest

from tests.bench import machine, report
from tests.bench.__main__ import NAMES
from tests.bench.measure import OverdueError, Plan, compared, limited

pytestmark = pytest.mark.timeout(300)


@pytest.mark.parametrize("name", NAMES)
def test_a_measurement_works(name: str, tmp_path: Path) -> None:
    # Sockets need a short path.
    with tempfile.TemporaryDirectory(prefix="swarmlet-bench-") as directory:
        plan = Plan(quick=True, directory=Path(directory), trial=True)
        found = list(importlib.import_module(f"tests.bench.{name}").figures(plan))
    made = report.Report(
        machine.describe(), {name: 1.0}, quick=True, limits="", figures={name: found}, failed={}
    )
    report.write(made, tmp_path)
    written = (tmp_path / "benchmarks.md").read_text()
    assert found
    assert all(one.what in written for one in found)
    if all(one.value is None for one in found):
        pytest.skip(found[-1].note)


def test_a_measurement_that_takes_too_long_is_interrupted() -> None:
    with pytest.raises(OverdueError, match=r"not done after 0\.01 s"), limited(0.01):
        time.sleep(20)


def test_a_ratio_that_does_not_stand_within_a_tenth_keeps_its_spread() -> None:
    steady = [(1.0 + step / 100, 1.0) for step in range(20)]
    assert compared("a", [*steady, (9.0, 1.0)], "s", "peer", note="").ratio_range is None
    assert compared("a", [(1.0, 1.0), (1.5, 1.0), (2.0, 1.0)], "s", "peer", note="").ratio_range == (1.0, 2.0)
