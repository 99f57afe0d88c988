"""A restored cluster is the one that was backed up; what is no whole backup changes nothing."""

from __future__ import annotations

import contextlib
import gzip
import hashlib
import io
import json
import os
import sqlite3
import subprocess
import sys
import tarfile
from collections.abc import Callable
from pathlib import Path

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from swarmlet.clock import SystemClock
from swarmlet.coordinator.authority.bootstrap import init_cluster
from swarmlet.coordinator.authority.keys import Keys
from swarmlet.coordinator.backups import archive_format
from swarmlet.coordinator.backups.backup import BackupOptions, write_backup
from swarmlet.coordinator.backups.restore import restore_backup
from swarmlet.coordinator.host import lock
from swarmlet.errors import SwarmletError

PASSPHRASE = b"correct horse"


@pytest.fixture(scope="module")
def backup(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A backup of a cluster with everything in it that one can have."""
    place = tmp_path_factory.mktemp("made")
    cluster = place / "cluster"
    init_cluster(cluster, "home", SystemClock())
    (cluster / "mesh.key").write_bytes(b"of the mesh")
    (cluster / "mesh-epoch").write_text("7")
    (cluster / "node" / "identity").mkdir(parents=True)
    (cluster / "node" / "identity" / "a").write_bytes(b"of the node")
    push(cluster, b"layer one", b"layer two")
    write_backup(BackupOptions(cluster, lambda: PASSPHRASE, SystemClock()), str(place / "backup.tar"))
    return place / "backup.tar"


def push(cluster: Path, *layers: bytes) -> list[str]:
    """Let a cluster have an image that consists of these, and a file that nothing needs."""
    digests = [hashlib.sha256(layer).hexdigest() for layer in layers]
    (cluster / "content").mkdir()
    for digest, layer in zip(digests, layers, strict=True):
        (cluster / "content" / digest).write_bytes(layer)
    sizes = json.dumps({digest: len(layer) for digest, layer in zip(digests, layers, strict=True)})
    with contextlib.closing(sqlite3.connect(cluster / archive_format.DATABASE)) as db, db:
        image = ("web", digests[0], len(layers[0]), "[]", sizes, 0, "uid:0", 1)
        db.execute("INSERT INTO image VALUES (?, ?, ?, ?, ?, ?, ?, ?)", image)
    return digests


def restore(file: Path | str, directory: Path, passphrase: bytes = PASSPHRASE) -> None:
    restore_backup(str(file), directory, lambda: passphrase)


def refusal(file: Path | str, directory: Path, passphrase: bytes = PASSPHRASE) -> SwarmletError:
    """Return why a restore was refused, which left nothing behind."""
    with pytest.raises(SwarmletError) as caught:
        restore(file, directory, passphrase)
    assert not directory.exists()
    assert "?" not in caught.value.what + caught.value.next
    return caught.value


def tree(directory: Path) -> dict[str, bytes]:
    return {
        str(path.relative_to(directory)): path.read_bytes()
        for path in directory.rglob("*")
        if path.is_file() and not path.name.startswith(("coordinator.lock", archive_format.DATABASE))
    }


def test_a_restored_cluster_has_the_same_keys_and_never_an_old_epoch(backup: Path, tmp_path: Path) -> None:
    restore(backup, tmp_path / "new" / "place")
    before = tree(backup.parent / "cluster")
    # A number that was used is never used again: without its file it begins above all of them.
    assert before.pop("mesh-epoch") == b"7"
    assert tree(tmp_path / "new" / "place") == before
    assert Keys.open(tmp_path / "new" / "place").authority.cluster_id
    modes = {path.stat().st_mode & 0o077 for path in (tmp_path / "new" / "place").rglob("*")}
    assert modes == {0}


def of_another(_: bytes) -> bytes:
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as archive:
        archive.addfile(tarfile.TarInfo("home/photo.jpg"))
    return out.getvalue()


def newer(_: bytes) -> bytes:
    return archive_format.whole(archive_format.MANIFEST, b'{"format": 3, "version": "9.1", "parts": []}', 0)


def with_more(whole: bytes) -> bytes:
    return whole[:-1024] + archive_format.whole("../../etc/passwd", b"x", 0) + bytes(1024)


def huge(whole: bytes) -> bytes:
    return archive_format.header(archive_format.MANIFEST, 1 << 40, 0) + whole[512:]


BAD: dict[str, tuple[Callable[[bytes], bytes], str, str]] = {
    "empty": (lambda _: b"", "the file is empty", "another copy"),
    "a note": (lambda _: b"dear diary\n", "the file is not a cluster backup", "cluster backup"),
    "cut in its first block": (lambda whole: whole[:100], "truncated", "another copy"),
    "text": (lambda _: b"dear diary\n" * 1000, "the file is not a cluster backup", "cluster backup"),
    "another program's archive": (of_another, "the archive is not a cluster backup", "cluster backup"),
    "compressed": (gzip.compress, "compressed", "gunzip -c"),
    "of a newer form": (newer, "version 9.1", "install"),
    "cut in its database": (lambda whole: whole[:-5000], "truncated", "another copy"),
    "cut at its end": (lambda whole: whole[:-1], "truncated", "another copy"),
    "with another file": (with_more, "unexpected data", "another copy"),
    "with an endless file": (huge, "invalid size", "another copy"),
}


@pytest.mark.parametrize("kind", BAD)
def test_what_is_no_whole_backup_is_refused_and_leaves_nothing(
    kind: str, backup: Path, tmp_path: Path
) -> None:
    spoil, why, step = BAD[kind]
    file = tmp_path / "bad.tar"
    file.write_bytes(spoil(backup.read_bytes()))
    told = refusal(file, tmp_path / "new")
    assert told.code == "SWL-620"
    assert why in told.what
    assert step in told.next


def test_a_file_that_is_not_there_or_a_directory_is_refused(tmp_path: Path) -> None:
    assert "no such file" in refusal(tmp_path / "none", tmp_path / "new").what
    assert "is a directory" in refusal(tmp_path, tmp_path / "new").what


@settings(max_examples=25, deadline=None)
@given(data=st.data())
def test_one_changed_byte_anywhere_is_found(data: st.DataObject, backup: Path, tmp_path_factory) -> None:
    place = tmp_path_factory.mktemp("changed")
    whole = bytearray(backup.read_bytes())
    # The small files come first and are as likely to be hit as the database.
    at = data.draw(st.one_of(st.integers(0, 8000), st.integers(0, len(whole) - 1)))
    whole[at] ^= data.draw(st.integers(1, 255))
    (place / "bad.tar").write_bytes(whole)
    assert refusal(place / "bad.tar", place / "new").code == "SWL-620"


def test_a_changed_digest_of_the_database_is_no_wrong_passphrase(backup: Path, tmp_path: Path) -> None:
    whole = backup.read_bytes()
    at = whole.index(b"  cluster.db\n") - 1
    (tmp_path / "bad.tar").write_bytes(whole[:at] + (b"0" if whole[at] != 0x30 else b"1") + whole[at + 1 :])
    assert "cluster.db in the backup is damaged" in refusal(tmp_path / "bad.tar", tmp_path / "new").what


def test_one_changed_byte_of_a_header_is_found(backup: Path) -> None:
    block = backup.read_bytes()[: archive_format.BLOCK]
    for at in range(archive_format.BLOCK):
        changed = bytearray(block)
        changed[at] ^= 1
        with pytest.raises(archive_format.UnusableError):
            archive_format.read_header(bytes(changed), archive_format.MANIFEST)


def test_one_changed_byte_of_the_sums_is_found() -> None:
    sums = archive_format.write_sums(
        dict.fromkeys((archive_format.MANIFEST, archive_format.DATABASE, archive_format.KEYS), "0a" * 32)
    )
    assert len(archive_format.read_sums(sums)) == 3
    for at in range(len(sums)):
        for other in set(range(256)) - {sums[at]}:
            changed = sums[:at] + bytes((other,)) + sums[at + 1 :]
            try:
                digests = archive_format.read_sums(changed)
            except archive_format.UnusableError:
                continue
            assert archive_format.write_sums(digests) == changed, "a digest that no file has"


def test_a_manifest_that_is_no_text_is_found(backup: Path, tmp_path: Path) -> None:
    whole = backup.read_bytes()
    at = whole.index(b'"version":"') + len(b'"version":"')
    (tmp_path / "bad.tar").write_bytes(whole[:at] + b"\xff" + whole[at + 1 :])
    assert refusal(tmp_path / "bad.tar", tmp_path / "new").code == "SWL-620"


def test_another_passphrase_is_told_before_the_database_is_read(backup: Path, tmp_path: Path) -> None:
    assert refusal(backup, tmp_path / "new", b"wrong horse").code == "SWL-621"
    assert refusal(backup, tmp_path / "new", b"").code == "SWL-621"


def test_a_directory_with_a_cluster_is_left_alone_and_the_next_command_moves_it(
    backup: Path, tmp_path: Path
) -> None:
    init_cluster(tmp_path / "here", "other", SystemClock())
    before = tree(tmp_path / "here")
    with pytest.raises(SwarmletError) as caught:
        restore(backup, tmp_path / "here")
    assert caught.value.code == "SWL-623"
    assert tree(tmp_path / "here") == before
    command, _, _ = caught.value.next.partition("  ")
    subprocess.run(command, shell=True, check=True)  # noqa: S602 - what a user would paste
    restore(backup, tmp_path / "here")


def test_a_link_to_a_directory_that_was_moved_away_leads_to_the_new_one(backup: Path, tmp_path: Path) -> None:
    (tmp_path / "link").symlink_to(tmp_path / "private")
    restore(backup, tmp_path / "link")
    assert (tmp_path / "private" / archive_format.DATABASE).exists()
    assert (tmp_path / "link").is_symlink()


def test_a_coordinator_that_runs_there_is_named(backup: Path, tmp_path: Path) -> None:
    init_cluster(tmp_path / "here", "other", SystemClock())
    with lock.locked(tmp_path / "here"), pytest.raises(SwarmletError) as caught:
        restore(backup, tmp_path / "here")
    assert caught.value.code == "SWL-623"
    assert f"process {os.getpid()}" in caught.value.what


KILLED = """
import os, sys
from pathlib import Path
from swarmlet.coordinator.backups.restore import restore_backup
moves, rename = 0, Path.rename
def counted(self, target):
    global moves
    if moves == int(sys.argv[3]):
        os._exit(9)
    moves += 1
    return rename(self, target)
Path.rename = counted
restore_backup(sys.argv[1], Path(sys.argv[2]), lambda: b"correct horse")
"""


@pytest.mark.timeout(180)  # a passphrase is slow to try, and it is tried at each move
@pytest.mark.core
def test_a_restore_that_was_killed_at_any_move_is_no_cluster_and_the_next_one_works(
    backup: Path, tmp_path: Path
) -> None:
    for moves in range(20):
        place = tmp_path / str(moves)
        done = subprocess.run(
            [sys.executable, "-c", KILLED, str(backup), str(place), str(moves)], check=False
        )
        if done.returncode == 0:
            break
        assert done.returncode == 9
        assert not (place / archive_format.DATABASE).exists()
        restore(backup, place)
        assert Keys.open(place).authority.cluster_id
        assert not list(place.glob("restore.*"))
    assert moves == 11


def test_pushed_images_come_back_unless_they_were_left_out_or_damaged(tmp_path: Path) -> None:
    cluster = tmp_path / "cluster"
    init_cluster(cluster, "home", SystemClock())
    one, two = push(cluster, b"layer one", b"layer two")
    (cluster / "content" / ("0" * 64)).write_bytes(b"needed by nobody")
    options = BackupOptions(cluster, lambda: PASSPHRASE, SystemClock())

    def back(name: str, options: BackupOptions) -> tuple[int, int, set[str]]:
        made = write_backup(options, str(tmp_path / f"{name}.tar"))
        done = restore_backup(str(tmp_path / f"{name}.tar"), tmp_path / name, lambda: PASSPHRASE)
        found = {file.name for file in (tmp_path / name).glob("content/*")}
        return made.format, done.missing, found

    assert back("whole", options) == (2, 0, {one, two})
    assert back("small", msgspec.structs.replace(options, content=False)) == (1, 2, set())
    (cluster / "content" / two).write_bytes(b"layer tow")
    assert back("damaged", options) == (2, 1, {one})
