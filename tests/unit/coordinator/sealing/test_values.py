"""Values are closed under a key of the cluster, and open as what they are about alone."""

from __future__ import annotations

import os

import pytest
from msgspec.structs import replace

from swarmlet.coordinator.sealing import environment
from swarmlet.coordinator.sealing.authority_format import SealError
from swarmlet.coordinator.sealing.values import MOST, DataKeys
from tests.fakes.records import spec, workload

KEYS = DataKeys.new()
KEK = os.urandom(32)
VALUE = b"-----BEGIN PRIVATE KEY-----"


def test_a_value_opens_as_what_it_is_about() -> None:
    closed = KEYS.seal(VALUE, "env", "w1", "KEY")
    assert KEYS.unseal(closed, "env", "w1", "KEY") == VALUE
    assert VALUE not in closed
    assert closed != KEYS.seal(VALUE, "env", "w1", "KEY")


@pytest.mark.parametrize("about", [("env", "w2", "KEY"), ("env", "w1", "OTHER"), ("env", "w1KEY"), ()])
def test_a_value_that_was_moved_does_not_open(about: tuple[str, ...]) -> None:
    with pytest.raises(SealError):
        KEYS.unseal(KEYS.seal(VALUE, "env", "w1", "KEY"), *about)


def test_a_value_that_was_changed_or_cut_does_not_open() -> None:
    closed = KEYS.seal(VALUE, "x")
    for at in range(len(closed)):
        changed = bytearray(closed)
        changed[at] ^= 1
        for damaged in (bytes(changed), closed[:at]):
            with pytest.raises(SealError):
                KEYS.unseal(damaged, "x")


def test_after_a_change_of_the_key_the_old_values_open_and_new_ones_need_the_new_key() -> None:
    old, new = os.urandom(32), os.urandom(32)
    before = DataKeys([old])
    now = DataKeys([new, old])
    assert now.unseal(before.seal(VALUE, "x"), "x") == VALUE
    with pytest.raises(SealError, match="a different key"):
        before.unseal(now.seal(VALUE, "x"), "x")


def test_all_keys_are_kept_closed_and_come_back_in_their_order() -> None:
    keys, kek = (os.urandom(32), os.urandom(32)), os.urandom(32)
    text = DataKeys(keys).to_text(kek)
    back = DataKeys.from_text(text, kek)
    assert back.unseal(DataKeys(keys[1:]).seal(VALUE, "x"), "x") == VALUE
    assert DataKeys(keys[:1]).unseal(back.seal(VALUE, "x"), "x") == VALUE
    with pytest.raises(SealError):
        DataKeys.from_text(text, os.urandom(32))
    with pytest.raises(ValueError):
        DataKeys.from_text(text[:40], kek)


def test_a_mark_tells_requests_apart_and_needs_the_key() -> None:
    assert KEYS.mark(b"a") == KEYS.mark(b"a") != KEYS.mark(b"b")
    assert KEYS.mark(b"a") != DataKeys.new().mark(b"a")


def test_an_environment_is_kept_by_its_names_and_given_back_whole() -> None:
    env = {"KEY": VALUE.decode(), "EMPTY": "", "NÄME": "wört"}
    closed = environment.close(KEYS, "w1", env)
    assert closed is not None
    assert (closed.names, VALUE in closed.values) == (tuple(env), False)
    row = replace(workload("w1"), spec=spec(), env=closed)
    assert environment.whole_spec(KEYS, row) == spec(env=env)
    assert environment.shown_spec(environment.whole_spec(KEYS, row)).env == dict.fromkeys(env, "(sealed)")
    assert environment.close(KEYS, "w1", {}) is None


def test_a_traceback_names_variables_and_no_value() -> None:
    shown = repr([spec(name="web", env={"KEY": VALUE.decode()})])
    assert "web" in shown
    assert "KEY" in shown
    assert VALUE.decode() not in shown


def test_turning_the_key_keeps_the_earlier_ones_and_changes_nothing_before_the_disk_has_both() -> None:
    keys, kept = DataKeys.new(), list[DataKeys]()
    old = DataKeys.from_text(keys.to_text(KEK), KEK)
    before = keys.seal(VALUE, "x")

    def full(_: DataKeys) -> None:
        raise OSError("no room")

    with pytest.raises(OSError, match="no room"):
        keys.turn(full)
    assert old.unseal(keys.seal(VALUE, "x"), "x") == VALUE
    keys.turn(kept.append)
    after = keys.seal(VALUE, "x")
    for holder in (keys, *kept):
        assert [holder.unseal(one, "x") for one in (before, after)] == [VALUE, VALUE]
    with pytest.raises(SealError, match="a different key"):
        old.unseal(after, "x")


def test_a_cluster_has_no_more_keys_than_its_file_takes() -> None:
    keys = DataKeys([os.urandom(32) for _ in range(MOST)])
    assert len(keys.to_text(KEK)) < 64 * 1024
    with pytest.raises(OverflowError):
        keys.turn(lambda _: None)
