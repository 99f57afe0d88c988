"""A backup is one moment of a cluster in one file, closed by a passphrase, and never half of one."""

from __future__ import annotations

import contextlib
import io
import os
import re
import sqlite3
import stat
import subprocess
import tarfile
import threading
import time
from pathlib import Path

import pytest

from swarmlet.clock import SystemClock
from swarmlet.coordinator.authority.bootstrap import init_cluster
from swarmlet.coordinator.authority.keys import Keys
from swarmlet.coordinator.backups import archive_format
from swarmlet.coordinator.backups.backup import BackupOptions, stream_backup, write_backup
from swarmlet.coordinator.backups.restore import restore_backup
from swarmlet.coordinator.sealing.environment import whole_spec
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.connection import open_reader
from swarmlet.errors import SwarmletError
from swarmlet.model import coordinator_paths
from tests import trees

PASSPHRASE = b"correct horse"
ROOT = Path(__file__).parents[4]
RELEASED = ROOT / "tests/released/store-c0fc4cf.tar.gz"


@pytest.fixture
def cluster(tmp_path: Path) -> Path:
    directory = tmp_path / "cluster"
    init_cluster(directory, "home", SystemClock())
    return directory


def options(cluster: Path) -> BackupOptions:
    return BackupOptions(cluster, lambda: PASSPHRASE, SystemClock())


def refusal(cluster: Path, name: str) -> SwarmletError:
    with pytest.raises(SwarmletError) as caught:
        write_backup(options(cluster), name)
    return caught.value


def test_a_backup_is_an_archive_that_usual_tools_check_and_that_holds_no_open_key(
    cluster: Path, tmp_path: Path
) -> None:
    file = tmp_path / "backup.tar"
    made = write_backup(options(cluster), str(file))
    assert (made.cluster_name, made.format) == ("home", 1)
    assert stat.S_IMODE(file.stat().st_mode) == 0o600
    assert sorted(one.name for one in tmp_path.iterdir()) == ["backup.tar", "cluster"]
    place = tmp_path / "unpacked"
    with tarfile.open(file) as archive:
        assert archive.getnames() == [
            archive_format.MANIFEST,
            archive_format.SUMS,
            archive_format.KEYS,
            archive_format.DATABASE,
        ]
        trees.unpack(archive, place)
    subprocess.run(["sha256sum", "-c", "SHA256SUMS"], cwd=place, check=True, capture_output=True)
    data = file.read_bytes()
    for name in ("secrets/kek", "token.key"):
        assert (cluster / name).read_bytes() not in data


def test_a_backup_of_a_cluster_that_an_earlier_version_ran_holds_no_open_environment(tmp_path: Path) -> None:
    with tarfile.open(RELEASED) as archive:
        trees.unpack(archive, tmp_path)
    old = tmp_path / "store-c0fc4cf/clean/coordinator"
    before = {path: path.read_bytes() for path in old.rglob("*") if path.is_file()}
    file = tmp_path / "backup.tar"
    write_backup(options(old), str(file))
    assert b'"GREETING":"hello"' in before[old / archive_format.DATABASE]
    assert b"hello" not in file.read_bytes()
    kept = {path: path.read_bytes() for path in before}
    assert kept == before  # whoever runs the earlier version can go on
    assert not (old / coordinator_paths.DATA_KEYS).exists()
    restore_backup(str(file), tmp_path / "new", lambda: PASSPHRASE)
    keys = Keys.open(tmp_path / "new").data
    with contextlib.closing(open_reader(tmp_path / "new" / archive_format.DATABASE)) as db:
        envs = {row.spec.name: whole_spec(keys, row).env for row in queries.workloads(db)}
    assert envs["always-sleep"] == {"GREETING": "hello"}


def test_what_is_written_to_a_pipe_is_what_is_written_to_a_file(cluster: Path) -> None:
    out = io.BytesIO()
    stream_backup(options(cluster), out)
    out.seek(0)
    with tarfile.open(fileobj=out) as archive:
        assert archive.getnames() == [
            archive_format.MANIFEST,
            archive_format.SUMS,
            archive_format.KEYS,
            archive_format.DATABASE,
        ]


def test_a_pipe_that_breaks_is_not_spoken_of_as_a_file(cluster: Path) -> None:
    read, write = os.pipe()
    os.close(read)
    with pytest.raises(SwarmletError) as caught, os.fdopen(write, "wb", buffering=0) as out:
        stream_backup(options(cluster), out)
    told = caught.value
    assert (told.code, "broken pipe" in told.what) == ("SWL-622", True)
    assert "the output so far is not a backup" in told.unchanged
    assert "that reads the pipe" in told.next


@pytest.mark.parametrize("share", [0, 0.5, 1])
def test_only_a_whole_backup_takes_the_place_of_the_last_one_on_another_machine(
    cluster: Path, tmp_path: Path, share: float
) -> None:
    """The far half of the command that ``docs/operate/recovery.md`` gives."""
    far = re.search(r"ssh nas '([^']+)'", (ROOT / "docs/operate/recovery.md").read_text())
    assert far is not None
    out = io.BytesIO()
    stream_backup(options(cluster), out)
    sent = out.getvalue()[: int(share * len(out.getvalue()))]
    kept = tmp_path / "cluster.tar"
    kept.write_bytes(b"yesterday's")
    subprocess.run(["sh", "-c", far[1]], cwd=tmp_path, input=sent, capture_output=True, check=False)
    assert kept.read_bytes() == (sent if share == 1 else b"yesterday's")


def test_writes_without_a_pause_neither_end_up_half_in_it_nor_hold_it_up(
    cluster: Path, tmp_path: Path
) -> None:
    """Each transaction writes two rows: a copy of one moment holds as many of the one as of the other."""
    database = cluster / archive_format.DATABASE
    with contextlib.closing(sqlite3.connect(database)) as db, db:
        db.execute("CREATE TABLE one (at INTEGER)")
        db.execute("CREATE TABLE two (at INTEGER, filler BLOB)")
    ended, largest = threading.Event(), 0

    def write() -> None:
        writer = sqlite3.connect(database)
        while not ended.is_set():
            with writer:
                writer.execute("INSERT INTO one VALUES (1)")
                writer.execute("INSERT INTO two VALUES (1, randomblob(4000))")
        writer.close()

    thread = threading.Thread(target=write)
    thread.start()
    try:
        for number in range(5):
            time.sleep(0.2)
            write_backup(options(cluster), str(tmp_path / f"{number}.tar"))
            largest = max(largest, database.with_name("cluster.db-wal").stat().st_size)
    finally:
        ended.set()
        thread.join()
    assert largest < 64 * 1024 * 1024
    counts = []
    for number in range(5):
        with tarfile.open(tmp_path / f"{number}.tar") as archive:
            trees.unpack(archive, tmp_path / str(number), archive_format.DATABASE)
        db = sqlite3.connect(tmp_path / str(number) / archive_format.DATABASE)
        counts.append(db.execute("SELECT (SELECT count(*) FROM one), (SELECT count(*) FROM two)").fetchone())
        db.close()
    assert all(one == two for one, two in counts)
    assert counts == sorted(counts)
    assert counts[0][0] > 0


def test_what_stood_there_stays_until_the_new_backup_is_whole(cluster: Path, tmp_path: Path) -> None:
    file = tmp_path / "backup.tar"
    file.write_text("yesterday's")
    (cluster / "secrets/kek").rename(cluster / "kek")
    told = refusal(cluster, str(file))
    assert (told.code, file.read_text()) == ("SWL-622", "yesterday's")
    assert "secrets/kek is missing" in told.what
    (cluster / "secrets/kek").write_bytes(os.urandom(32))
    assert "cannot be decrypted" in refusal(cluster, str(file)).what
    assert file.read_text() == "yesterday's"
    assert sorted(one.name for one in tmp_path.iterdir()) == ["backup.tar", "cluster"]


def test_a_link_to_the_newest_backup_stays_a_link(cluster: Path, tmp_path: Path) -> None:
    (tmp_path / "newest.tar").symlink_to("monday.tar")
    write_backup(options(cluster), str(tmp_path / "newest.tar"))
    assert (tmp_path / "newest.tar").is_symlink()
    assert tarfile.is_tarfile(tmp_path / "monday.tar")


def test_what_a_killed_backup_left_is_no_hindrance(cluster: Path, tmp_path: Path) -> None:
    left = tmp_path / "backup.tar.new"
    left.mkdir()
    for name in ("backup.tar", archive_format.DATABASE):
        (left / name).write_bytes(bytes(100))
    write_backup(options(cluster), str(tmp_path / "backup.tar"))
    assert not left.exists()


def test_a_target_that_cannot_be_is_refused_with_what_would_be_taken(cluster: Path, tmp_path: Path) -> None:
    assert f"backup {tmp_path}/cluster-backup.tar" in refusal(cluster, str(tmp_path)).next
    assert "mkdir -p" in refusal(cluster, str(tmp_path / "none" / "x.tar")).next
    assert "backup - >" in refusal(cluster, "/dev/null").next
    assert refusal(tmp_path / "nothing", str(tmp_path / "x.tar")).code == "SWL-601"
