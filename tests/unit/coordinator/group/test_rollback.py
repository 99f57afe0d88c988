"""The way back of a coordinator from a version that failed its trial, on real databases."""

from __future__ import annotations

import contextlib
import sqlite3
from pathlib import Path

import pytest

from swarmlet.clock import SystemClock
from swarmlet.coordinator.authority.bootstrap import init_cluster
from swarmlet.coordinator.group import rollback
from swarmlet.coordinator.group.group_store import found_group
from swarmlet.coordinator.group.rollback import go_back, keep_copy
from swarmlet.coordinator.host import lock
from swarmlet.coordinator.store.apply.dispatch import apply
from swarmlet.coordinator.store.commands import SetPairing
from swarmlet.coordinator.store.schema import VERSION
from swarmlet.errors import SwarmletError

NEW = "9.0.0"


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    init_cluster(tmp_path, "test", SystemClock())
    (tmp_path / "programs" / NEW).mkdir(parents=True)
    return tmp_path


def tried(directory: Path, *, migrates: bool, records: bool, kind: str = "") -> None:
    """Do to the database what a new version does."""
    keep_copy(directory, NEW)
    with contextlib.closing(sqlite3.connect(directory / "cluster.db")) as db, db:
        if records:
            apply(db, SetPairing(at_ms=1, actor="test", on=True))
        if kind:
            db.execute("UPDATE log SET kind = ?, audited = 0 WHERE kind = 'set-pairing'", (kind,))
        db.execute(f"PRAGMA user_version = {VERSION + migrates}")


def found(directory: Path) -> tuple[int, bool]:
    """Return the format of the database, and whether it has the change."""
    with contextlib.closing(sqlite3.connect(directory / "cluster.db")) as db:
        (form,), (pairing,) = (
            db.execute(ask).fetchone() for ask in ("PRAGMA user_version", "SELECT pairing FROM cluster")
        )
    return form, bool(pairing)


@pytest.mark.parametrize(
    ("did", "stays", "left"),
    [
        ({"migrates": False, "records": True}, False, (VERSION, True)),
        ({"migrates": True, "records": False}, False, (VERSION, False)),
        ({"migrates": True, "records": True, "kind": "node-transition"}, False, (VERSION, False)),
        ({"migrates": True, "records": True, "kind": "report-observed"}, True, (VERSION + 1, True)),
        ({"migrates": True, "records": True}, True, (VERSION + 1, True)),
    ],
)
def test_a_single_coordinator_goes_back_unless_that_loses_a_change(
    directory: Path, did: dict, stays: bool, left: tuple[int, bool]
) -> None:
    tried(directory, **did)
    for _ in range(2):  # again, as after a power cut
        assert (bool(go_back(directory, NEW)), found(directory)) == (stays, left)


@pytest.mark.parametrize(("kind", "stays"), [("", False), ("of-a-later-version", True)])
def test_one_of_several_goes_back_where_it_can_read_the_log_again(
    directory: Path, kind: str, stays: bool
) -> None:
    found_group(directory, "one")
    tried(directory, migrates=True, records=True, kind=kind)
    assert (bool(go_back(directory, NEW)), found(directory)) == (stays, (VERSION + stays, stays))


def test_a_way_back_that_a_power_cut_interrupted_is_completed(directory: Path) -> None:
    tried(directory, migrates=True, records=False)
    (directory / "programs" / NEW / rollback.COPY).rename(directory / "cluster.db.back")
    (directory / "cluster.db-wal").write_bytes(b"of the newer version")
    assert (go_back(directory, NEW), found(directory)) == ("", (VERSION, False))


def test_the_database_of_a_coordinator_that_runs_is_left_alone(
    directory: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(rollback, "_ENDING_S", 0)
    tried(directory, migrates=True, records=False)
    with lock.locked(directory), pytest.raises(SwarmletError, match="SWL-306"):
        go_back(directory, NEW)
    assert found(directory) == (VERSION + 1, False)
