"""Coordinators name their new addresses to each other, and strangers cannot."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from swarmlet.coordinator.group.address_change import MAGIC, Move, read_notice, with_moves, write_notice
from swarmlet.model.coordinators import (
    CoordinatorList,
    CoordinatorRecord,
    CoordinatorView,
    Part,
    state_of_group,
)

OLD, NEW = "10.88.0.11:7947", "10.99.0.51:7947"


def test_a_notice_is_read_with_the_key_of_its_group_alone():
    notice = write_notice("key", 2**53 - 1, "[fd00::1]:7947")
    assert read_notice("key", notice) == (2**53 - 1, "[fd00::1]:7947")
    assert read_notice("another", notice) is None
    assert read_notice("key", notice[:-1] + b"8") is None


@given(st.binary(max_size=80))
def test_other_datagrams_are_no_notice(data):
    assert read_notice("key", data) is read_notice("key", MAGIC + data) is None


def test_a_found_address_counts_until_the_record_changes():
    def api(recorded: str) -> str:
        record = CoordinatorRecord(number=1, name="box1", api=recorded, endpoints=(), added_ms=0)
        return with_moves([record], {1: Move(OLD, NEW)})[0].api

    assert (api(OLD), api("10.7.0.1:7947")) == (NEW, "10.7.0.1:7947")


def test_a_coordinator_that_is_not_found_names_its_old_and_its_new_address():
    usual = {"part": Part.VOTES, "behind": None, "api": OLD, "endpoints": (), "added_ms": 0}
    others = [CoordinatorView(name=name, answers=False, **usual) for name in ("box2", "box3")]
    items = (CoordinatorView(name="box1", answers=True, new_api=NEW, **usual), *others)
    said = state_of_group(CoordinatorList(items=items, bears=0))
    assert f"box1 now has the address {NEW}, but the other coordinators expect it at {OLD}" in said
    assert "start the missing members" not in said
