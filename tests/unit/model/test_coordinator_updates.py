"""Which coordinator restarts for an update, and when."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from swarmlet.model.coordinator_updates import ProgramList, ProgramStatus, lacking, obstacle
from swarmlet.model.coordinators import OF_NODES, CoordinatorList, CoordinatorView, Part
from swarmlet.model.updates import UpdateStatus

OTHERS = st.lists(st.tuples(st.sampled_from(sorted(set(Part) - {Part.LEADS})), st.booleans()), max_size=6)


def group(*others: tuple[Part, bool], on_trial: str = "") -> ProgramList:
    """Return a leader, which is called 0, and others with their part and whether they answer."""
    items = tuple(
        CoordinatorView(name=str(at), part=part, answers=answers, behind=0, api="", endpoints=(), added_ms=0)
        for at, (part, answers) in enumerate([(Part.LEADS, True), *others])
    )
    programs = {
        member.name: ProgramStatus("0.2.0", UpdateStatus(on_trial=member.name == on_trial))
        for member in items
        if member.answers and member.part not in OF_NODES
    }
    return ProgramList(group=CoordinatorList(items=items, bears=0), programs=programs)


@given(OTHERS)
def test_a_voter_restarts_exactly_when_most_voters_are_left(others: list[tuple[Part, bool]]) -> None:
    now = group((Part.VOTES, True), *others)
    voters = [member for member in now.group.items if member.part not in {Part.FOLLOWS, Part.WAITS}]
    left = sum(member.answers for member in voters) - 1
    assert (obstacle(now, "1") == "") == (left > len(voters) // 2)


@given(OTHERS)
def test_the_leader_comes_last_and_restarts_as_leader_only_when_it_is_alone(
    others: list[tuple[Part, bool]],
) -> None:
    now = group(*others)
    order = lacking(now, "0.3.0")
    assert order[-1] == "0"
    assert (obstacle(now, "0") == "") == (len(order) == 1)
    assert set(lacking(now, "0.2.0")).isdisjoint(now.programs)


def test_no_coordinator_restarts_during_the_trial_of_another_one() -> None:
    now = group(*[(Part.VOTES, True)] * 4, (Part.FOLLOWS, True), on_trial="1")
    assert obstacle(now, "2") == obstacle(now, "5") == "1 is still testing a new version"
