"""A coordinator makes the key that earlier versions had not, and never instead of one that is missing."""

from __future__ import annotations

from pathlib import Path

import pytest

from swarmlet.clock import SystemClock
from swarmlet.coordinator.authority.bootstrap import init_cluster
from swarmlet.coordinator.authority.keys import Keys
from swarmlet.coordinator.backups.backup import BackupOptions, write_backup
from swarmlet.coordinator.backups.restore import restore_backup
from swarmlet.coordinator.sealing.environment import close
from swarmlet.coordinator.sealing.values import DataKeys
from swarmlet.errors import SwarmletError
from swarmlet.model import coordinator_paths
from tests.fakes.history import Bench, submit


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    init_cluster(tmp_path / "cluster", "home", SystemClock())
    return tmp_path / "cluster"


def hold_something_sealed(directory: Path) -> None:
    bench = Bench(directory / coordinator_paths.DATABASE)
    bench.do(submit(closed=close(Keys.open(directory).data, "w", {"KEY": "value"})))
    bench.close()


def backed_up(directory: Path) -> str:
    with pytest.raises(SwarmletError) as caught:
        write_backup(
            BackupOptions(directory, lambda: b"correct horse", SystemClock()), str(directory / "backup.tar")
        )
    return caught.value.what


def test_a_cluster_of_an_earlier_version_gets_a_key_for_its_data_once(directory: Path) -> None:
    (directory / coordinator_paths.DATA_KEYS).unlink()
    closed = Keys.open(directory).data.seal(b"x")
    assert (directory / coordinator_paths.DATA_KEYS).stat().st_mode & 0o777 == 0o600
    assert Keys.open(directory).data.unseal(closed) == b"x"


def test_a_missing_key_is_not_made_anew_where_something_is_sealed(directory: Path) -> None:
    hold_something_sealed(directory)
    (directory / coordinator_paths.DATA_KEYS).unlink()
    with pytest.raises(SwarmletError) as caught:
        Keys.open(directory)
    assert caught.value.code == "SWL-612"
    assert coordinator_paths.DATA_KEYS in caught.value.what
    assert f"{directory / coordinator_paths.DATA_KEYS} is missing" in backed_up(directory)


def test_the_key_of_another_cluster_is_no_backup(directory: Path) -> None:
    hold_something_sealed(directory)
    kek = (directory / "secrets/kek").read_bytes()
    (directory / coordinator_paths.DATA_KEYS).write_text(DataKeys.new().to_text(kek))
    assert (
        f"{directory / coordinator_paths.DATA_KEYS} and the database belong to different clusters"
        in backed_up(directory)
    )


def test_a_key_that_is_turned_while_a_backup_is_made_is_in_it(directory: Path, tmp_path: Path) -> None:
    keys = Keys.open(directory)

    def passphrase() -> bytes:  # somebody types it, and meanwhile the cluster goes on
        keys.data.turn(keys.files.keep_data_keys)
        bench = Bench(directory / coordinator_paths.DATABASE)
        bench.do(submit(closed=close(keys.data, "w", {"KEY": "value"})))
        bench.close()
        return b"correct horse"

    write_backup(BackupOptions(directory, passphrase, SystemClock()), str(tmp_path / "backup.tar"))
    restore_backup(str(tmp_path / "backup.tar"), tmp_path / "again", lambda: b"correct horse")
    closed = keys.data.seal(b"x")
    assert Keys.open(tmp_path / "again").data.unseal(closed) == b"x"
