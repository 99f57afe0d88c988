"""A large journal is written as edits: each state is found again, and a change writes few bytes."""

from __future__ import annotations

import errno
import os
import random
from pathlib import Path

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.workloads.persistence.edits import apply_edits, find_edits
from swarmlet.workloads.persistence.journal import SEALED, Journal, JournalState
from swarmlet.workloads.persistence.reserve import Reserve
from swarmlet.workloads.persistence.sealed_secrets import Sealed
from tests.unit.workloads.samples import replica

PASSWORD = "correct-horse"


def make_state(count: int, env: dict[str, str] | None = None) -> JournalState:
    """Return the state of a node with some replicas, whose rows lie anywhere in its table."""
    ids = [random.Random(number).randbytes(8).hex() for number in range(count)]
    replicas = (replica(name=f"{key}.0.1", workload=key, env=env or {}) for key in ids)
    table = b"".join(key.encode() * 12 for key in sorted(ids))
    return JournalState(generation=count, replicas=(*replicas,), fences=dict.fromkeys(ids, 1), network=table)


def open_journal(place: Path) -> Journal:
    return Journal(str(place / "journal"), Sealed(place / "secrets", lambda: None).key)


def grow(place: Path, first: int, last: int, env: dict[str, str] | None = None) -> Journal:
    journal = open_journal(place)
    for count in range(first, last + 1):
        journal.save(make_state(count, env))
    return journal


PLACES = st.integers(0, 60_000)


@given(st.lists(st.tuples(PLACES, st.integers(0, 3000), st.binary(max_size=300)), max_size=5), st.booleans())
def test_edits_give_the_new_bytes_and_hold_little_more_than_what_is_new(changes, is_uniform) -> None:
    before = after = bytes(50_000) if is_uniform else random.Random(1).randbytes(50_000)
    for place, removed, added in changes:
        after = after[:place] + added + after[place + removed :]
    edits = find_edits(before, after, 600 * len(changes))
    assert apply_edits(before, edits) == after


def test_bytes_that_are_mostly_new_have_no_edits() -> None:
    assert find_edits(bytes(5000), random.Random(1).randbytes(5000), 1000) is None


def count_written(place: Path, count: int, monkeypatch: pytest.MonkeyPatch) -> int:
    """Return the bytes of the blocks that forty new replicas write."""
    journal, blocks, write = grow(place, count - 1, count, {"A": "b"}), [], os.pwrite
    journal._slots = None  # all of it goes into the reserve
    with monkeypatch.context() as patch:
        patch.setattr(os, "pwrite", lambda *given: blocks.append(-len(given[1]) // 4096) or write(*given))
        for more in range(1, 41):
            journal.save(make_state(count + more, {"A": "b"}))
    return -4096 * sum(blocks)


def test_a_new_replica_writes_no_more_among_many_than_among_few(tmp_path, monkeypatch) -> None:
    assert count_written(tmp_path / "many", 500, monkeypatch) <= count_written(
        tmp_path / "few", 10, monkeypatch
    )


@pytest.mark.parametrize("env", [None, {"PASSWORD": PASSWORD}], ids=["plain", "encrypted"])
def test_each_state_is_found_also_when_the_edits_have_filled_their_file(tmp_path, env) -> None:
    journal = open_journal(tmp_path)
    for step in range(100):
        state = make_state(200 + step % 7, env)
        assert journal.save(state)
        assert open_journal(tmp_path).load() == (state, None)
    files = [file.read_bytes() for file in (tmp_path / "journal").iterdir()]
    assert not any(PASSWORD.encode() in content for content in files)
    assert all(Reserve(str(tmp_path / "journal"))._paths[at].read_bytes()[:3] == b"swl" for at in (0, 1))


@pytest.mark.parametrize("written", [0, 3, 100])
def test_an_edit_that_is_cut_short_loses_only_itself(tmp_path, monkeypatch, written) -> None:
    journal, write = grow(tmp_path, 200, 204), os.pwrite

    def crash(descriptor: int, content: memoryview, offset: int) -> int:
        write(descriptor, content[:written], offset)
        raise SystemExit

    with monkeypatch.context() as patch, pytest.raises(SystemExit):  # noqa: PT012 - the patch ends with it
        patch.setattr(os, "pwrite", crash)
        journal.save(make_state(205))
    later = open_journal(tmp_path)
    assert later.load() == (make_state(204), None)
    for count in (206, 207, 208):
        later.save(make_state(count))
        assert open_journal(tmp_path).load() == (make_state(count), None)


def test_after_an_edit_that_failed_the_whole_state_is_written(tmp_path, monkeypatch) -> None:
    journal, sync = grow(tmp_path, 200, 204), os.fdatasync

    def fail_once(_descriptor: int) -> None:
        monkeypatch.setattr(os, "fdatasync", sync)
        raise OSError(errno.EIO, os.strerror(errno.EIO))

    monkeypatch.setattr(os, "fdatasync", fail_once)
    for count in (205, 206):
        journal.save(make_state(count))
        assert open_journal(tmp_path).load() == (make_state(count), None)


@pytest.mark.parametrize("has_crashed", [False, True])
def test_an_earlier_release_reads_the_state_of_an_agent_that_stopped_and_never_an_outdated_one(
    tmp_path, has_crashed
) -> None:
    def read_without_edits() -> JournalState:
        generation, payload = journal._slots.load()
        payload, *_ = Reserve(str(tmp_path / "journal")).newest(generation) or (payload,)
        assert not payload.startswith(SEALED)
        return msgspec.msgpack.decode(payload, type=JournalState)

    journal = grow(tmp_path, 200, 204)
    with pytest.raises(msgspec.MsgspecError):
        read_without_edits()
    if has_crashed:
        (journal := open_journal(tmp_path)).load()
    journal.stop_editing()
    assert journal.save(make_state(204))
    assert read_without_edits() == make_state(204)
