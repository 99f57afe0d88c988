"""Cleans up after each simulation."""

from __future__ import annotations

from tests.sim.brain import OPEN


def pytest_runtest_teardown() -> None:
    OPEN.close()
