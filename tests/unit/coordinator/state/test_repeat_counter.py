"""What strangers and nodes can do at will is recorded once, then counted."""

from __future__ import annotations

import msgspec

from swarmlet.coordinator.state.repeat_counter import AT_ONCE, RepeatCounter
from swarmlet.coordinator.store import commands as c
from swarmlet.coordinator.store.results import Result
from tests.fakes.history import T0, mint, twin, uid


def refuse(at_ms: int = T0, code: str = "SWL-104", jti: str = "aa", seen: str = "10.0.0.1") -> c.RefuseJoin:
    return c.RefuseJoin(at_ms=at_ms, actor=f"token:{jti}", jti=jti, code=code, name="pi", seen=seen)


def hello(*clamped: str, at_ms: int = T0, node: int = 1) -> c.UpdateNode:
    return c.UpdateNode(
        at_ms=at_ms, actor=f"node:{uid(node)}", node_uid=uid(node), boot_id="b", version="1",
        profile=twin(None), limits={}, seen="10.0.0.2", clamped=clamped,
    )  # fmt: skip


def record(tries: RepeatCounter, command: c.AnyCommand, seq: int) -> None:
    """Record a command as the state writer does."""
    assert tries.sift(command) == command
    tries.recorded(command, Result(seq=seq))


def test_the_first_refusal_is_recorded_and_the_others_are_counted() -> None:
    tries = RepeatCounter()
    record(tries, refuse(), 7)
    for number in range(1, 5000):
        assert tries.sift(refuse(T0 + number, seen=f"10.0.1.{number % 9}")) is None
    assert tries.of(7) == c.RepeatCount("token:aa", "SWL-104", T0 + 4999, "10.0.1.4", 5000, 7)
    assert tries.of(8) is None


def test_another_token_and_another_reason_are_recorded_too() -> None:
    tries = RepeatCounter()
    for seq, command in enumerate((refuse(), refuse(code="SWL-105"), refuse(jti="bb")), 1):
        record(tries, command, seq)


def test_a_node_that_claims_the_same_again_is_heard_and_its_claim_is_counted() -> None:
    tries = RepeatCounter()
    record(tries, hello("gpu_count 1 to 0"), 3)
    again = hello("gpu_count 2 to 0", at_ms=T0 + 1)
    assert tries.sift(again) == msgspec.structs.replace(again, clamped=())
    assert (tries.of(3) or c.RepeatCount("", "", 0)).times == 2
    record(tries, hello("gpu_count 1 to 0", "the changed hardware fingerprint was ignored"), 4)
    record(tries, hello("gpu_count 1 to 0", node=2), 5)


def test_everything_else_is_recorded_each_time() -> None:
    tries = RepeatCounter()
    for command in (mint(), hello()):
        assert [tries.sift(command) for _ in range(3)] == [command] * 3
        tries.recorded(command, Result(seq=1))
    assert tries.unsaved() == []


def test_what_could_not_be_recorded_is_recorded_at_the_next_try() -> None:
    tries = RepeatCounter()
    for _ in range(3):
        assert tries.sift(refuse()) is not None
        assert tries.sift(refuse()) is None  # it came while the first was under way
        tries.failed(refuse())
        assert tries.unsaved() == []
    record(tries, refuse(), 9)
    tries.failed(refuse())  # of one that came at the same time: the record is there
    assert tries.sift(refuse()) is None


def test_a_restart_goes_on_counting_from_what_was_saved() -> None:
    tries = RepeatCounter()
    record(tries, refuse(), 1)
    tries.sift(refuse())
    (part,) = tries.unsaved()
    tries.sift(refuse())
    tries.saved(part)
    assert [one.times for one in tries.unsaved()[0]] == [3]  # it was tried again meanwhile
    tries.saved(tries.unsaved()[0])
    assert tries.unsaved() == []
    after = RepeatCounter(part)
    assert after.sift(refuse()) is None
    assert (after.of(1) or c.RepeatCount("", "", 0)).times == 3


def test_many_counts_are_saved_in_parts() -> None:
    tries = RepeatCounter()
    for seq in range(1, AT_ONCE + 2):
        record(tries, refuse(jti=f"{seq:04}"), seq)
    assert [len(part) for part in tries.unsaved()] == [AT_ONCE, 1]
