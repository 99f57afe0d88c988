"""What earlier versions kept open is sealed at the first start, and nothing of it is left in the file."""

from __future__ import annotations

import shutil
import sqlite3
import tarfile
from functools import partial
from pathlib import Path

import pytest

from swarmlet.coordinator.sealing.environment import whole_spec
from swarmlet.coordinator.sealing.values import DataKeys
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.apply.dispatch import decode
from swarmlet.coordinator.store.encryption_migration import as_written, holds_sealed, open_sealed
from swarmlet.errors import SwarmletError
from tests import trees
from tests.fakes.history import Bench, dump, init, submit

KEYS = DataKeys.new()
SECRET = "-----BEGIN PRIVATE KEY-----" + "s3cr3t" * 20
RELEASED = Path(__file__).parents[3] / "released" / "store-c0fc4cf.tar.gz"


@pytest.fixture
def old(tmp_path: Path) -> Path:
    """A database as the migration of an earlier version's leaves it, with old content in unused pages."""
    path = tmp_path / "cluster.db"
    bench = Bench(path)
    bench.db.execute("PRAGMA secure_delete = OFF")
    bench.do(init())
    for number in range(60):
        bench.do(submit(f"w{number}", env={"KEY": SECRET, "N": str(number)}))
    bench.do(submit("plain"))
    for number in range(0, 60, 2):
        bench.db.execute("DELETE FROM workload WHERE workload_id = ?", (f"w{number}",))
    bench.db.execute("INSERT INTO unsealed SELECT seq FROM log WHERE kind = 'submit-workload'")
    bench.close()
    assert SECRET.encode() in everything(path)
    return path


def everything(path: Path) -> bytes:
    return b"".join(file.read_bytes() for file in path.parent.rglob("*") if file.is_file())


def test_nothing_open_is_left_in_the_file_and_every_workload_keeps_its_environment(old: Path) -> None:
    db = open_sealed(old, KEYS)
    assert SECRET.encode() not in everything(old)
    kept = queries.workloads(db)
    assert len(kept) == 31
    envs = {row.workload_id: whole_spec(KEYS, row).env for row in kept}
    assert envs.pop("plain") == {}
    assert envs == {f"w{n}": {"KEY": SECRET, "N": str(n)} for n in range(1, 60, 2)}
    db.close()
    assert SECRET.encode() not in everything(old)


def test_the_chain_of_the_log_holds_as_it_was_written_and_shows_a_change(old: Path) -> None:
    db = open_sealed(old, KEYS)
    undo = partial(as_written, keys=KEYS)
    assert queries.verify_audit(db, (), undo).intact
    (payload,) = db.execute("SELECT payload FROM log WHERE seq = 5").fetchone()
    for edited in (payload.replace(b"process", b"professor"), payload[:-1] + bytes([payload[-1] ^ 1])):
        db.execute("UPDATE log SET payload = ? WHERE seq = 5", (edited,))
        assert queries.verify_audit(db, (), undo).broken == 5
    db.close()


def test_a_replay_of_the_sealed_log_gives_the_same_rows(old: Path, tmp_path: Path) -> None:
    db = open_sealed(old, KEYS)
    copy = Bench()
    for record in queries.log(db):
        assert record.payload is not None
        copy.do(decode(record.payload))
    here, there = dump(db)["workload"], dump(copy.db)["workload"]
    assert [row for row in there if row in here] == here
    db.close()
    copy.close()


def test_what_could_not_be_wiped_is_said_and_tried_again(old: Path, caplog: pytest.LogCaptureFixture) -> None:
    open_sealed(old, KEYS, most_bytes=0).close()
    assert "unused database pages" in caplog.text
    db = sqlite3.connect(old)
    assert db.execute("SELECT seq FROM unsealed").fetchall() == [(0,)]
    db.close()
    caplog.clear()
    open_sealed(old, KEYS).close()
    assert caplog.text == ""
    assert SECRET.encode() not in everything(old)


def test_a_database_without_environments_is_not_written_anew(tmp_path: Path) -> None:
    path = tmp_path / "cluster.db"
    bench = Bench(path)
    for command in (init(), submit("w")):
        bench.do(command)
    bench.db.execute("INSERT INTO unsealed SELECT seq FROM log WHERE kind = 'submit-workload'")
    bench.close()
    assert not holds_sealed(path)
    db = open_sealed(path, KEYS, most_bytes=0)
    assert db.execute("SELECT seq FROM unsealed").fetchall() == []
    db.close()


def test_keys_of_another_cluster_are_refused(old: Path) -> None:
    open_sealed(old, KEYS).close()
    assert holds_sealed(old)
    with pytest.raises(SwarmletError) as caught:
        open_sealed(old, DataKeys.new())
    assert caught.value.code == "SWL-611"
    assert "secrets/data.key" in caught.value.what


@pytest.mark.parametrize("end", ["clean", "killed"])
def test_the_first_releases_database_is_sealed(tmp_path: Path, end: str) -> None:
    with tarfile.open(RELEASED) as archive:
        trees.unpack(archive, tmp_path)
    place = tmp_path / "coordinator"
    shutil.move(tmp_path / "store-c0fc4cf" / end / "coordinator", place)
    path = place / "cluster.db"
    assert b'"GREETING":"hello"' in everything(path)
    db = open_sealed(path, KEYS)
    found = {row.spec.name: whole_spec(KEYS, row).env for row in queries.workloads(db)}
    assert found["always-sleep"] == {"GREETING": "hello"}
    assert queries.verify_audit(db, (), partial(as_written, keys=KEYS)).intact
    db.close()
    assert b"hello" not in everything(path)
