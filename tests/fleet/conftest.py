"""The fixtures of ``make proof ONLY=python``, which has all tests of this folder."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.fleet.fleet import Client, Fleet, fleet_in
from tests.fleet.pythons import VERSIONS


def pytest_itemcollected(item: pytest.Item) -> None:
    item.add_marker(pytest.mark.timeout(1800))  # the first run fetches Pythons and packages
    item.add_marker(pytest.mark.proof("python"))


@pytest.fixture(scope="session")
def fleet(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Fleet]:
    """One fleet for all tests, so that each Python travels once. A test leaves both nodes ready."""
    with fleet_in(tmp_path_factory.mktemp("fleet")) as made:
        yield made


@pytest.fixture
def client(fleet: Fleet, tmp_path: Path) -> Client:
    """A client with Python 3.12, which the agents do not have."""
    return fleet.client("3.12", tmp_path)


@pytest.fixture(params=VERSIONS)
def each_client(request: pytest.FixtureRequest, fleet: Fleet, tmp_path: Path) -> Client:
    """A client of each version of Python in turn."""
    return fleet.client(request.param, tmp_path)
