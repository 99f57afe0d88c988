"""Lets pytest select tests by tier or by proof, and write down what each test did."""

from __future__ import annotations

import json
from collections.abc import Generator
from pathlib import Path

import pytest

from tests.tiers.layout import PROOF, tier_of
from tests.tiers.proofs import PROOFS


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--tier", action="append", default=[], help="run only this tier: quick, core or an area")
    parser.addoption(
        "--proof", choices=sorted(PROOFS), help="run only this proof, and fail instead of skipping"
    )
    parser.addoption(
        "--results", type=Path, help="append a line of JSON to this file for each step of a test"
    )


def pytest_configure(config: pytest.Config) -> None:
    if (file := config.getoption("--results")) and not hasattr(config, "workerinput"):
        config.pluginmanager.register(_Results(file))


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    tiers, proof = config.getoption("--tier"), config.getoption("--proof")
    kept, dropped = [], []
    for item in items:
        tier = tier_of(item.nodeid.partition("::")[0], {mark.name for mark in item.iter_markers()})
        name = item.get_closest_marker("proof").args[0] if tier == PROOF else None
        if tier is None or (name and name not in PROOFS):
            raise pytest.UsageError(f"{item.nodeid} belongs to no tier, so nothing runs it (tests/tiers/)")
        if name and not proof:
            item.add_marker(pytest.mark.skip(reason=f"run it with: make proof ONLY={name}"))
        is_wanted = name == proof if proof else not tiers or tier in tiers
        (kept if is_wanted else dropped).append(item)
    config.hook.pytest_deselected(items=dropped)
    items[:] = kept


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if report.skipped and item.config.getoption("--proof") and not hasattr(report, "wasxfail"):
        report.outcome, report.longrepr = "failed", f"a proof may not be skipped: {report.longrepr[2]}"
    return report


class _Results:
    def __init__(self, file: Path) -> None:
        self._file = file

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        crash = getattr(report.longrepr, "reprcrash", None)
        why = " ".join((crash.message if crash else report.longreprtext).split()) if report.failed else ""
        with self._file.open("a") as file:
            print(json.dumps([report.nodeid, report.outcome, round(report.duration, 3), why]), file=file)
