"""Ends and times in words."""

from __future__ import annotations

import pytest

from swarmlet.workloads.exit_reasons import span


@pytest.mark.parametrize(
    ("seconds", "said"),
    [(0.5, "0.5s"), (1, "1s"), (60, "1m"), (90, "90s"), (3600, "1h"), (5400, "90m"), (172800, "2d")],
)
def test_a_time_is_said_as_a_specification_has_it(seconds: float, said: str) -> None:
    assert span(seconds) == said
