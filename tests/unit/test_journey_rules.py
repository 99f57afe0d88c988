"""The journeys have every pair of values, and their rules see each kind of false status."""

from __future__ import annotations

from itertools import combinations, product

from tests.integration.journeys import rules
from tests.integration.journeys.observer import Answer, Claim, Message, Timeline, Visit
from tests.integration.journeys.plan import DIMENSIONS, Journey, cover, makes_sense
from tests.integration.journeys.test_journeys import FIXED

GOOD = Answer(1, "100.1", "-", "pages", frozenset())


def timeline(*, works: bool, problems: tuple[str, ...] = (), messages: tuple[str, ...] = ()) -> Timeline:
    visits = [Visit(at, f"r{at}", GOOD if works else None, works) for at in range(200)]
    claims = [Claim(at, problems, problems) for at in range(0, 200, 3)]
    return Timeline(visits, claims, [Message(60 + at, title, "") for at, title in enumerate(messages)])


def test_a_cover_has_every_pair_of_values_that_a_journey_can_have() -> None:
    journeys = cover(0)
    assert all(map(makes_sense, (*journeys, *map(Journey.named, FIXED))))
    met = {pair for journey in journeys for pair in combinations(journey, 2)}
    pairs = (pair for two in combinations(DIMENSIONS.values(), 2) for pair in product(*two))
    assert [pair for pair in pairs if makes_sense(pair) and pair not in met] == []


def test_silence_about_a_failure_and_an_alarm_without_one_are_found() -> None:
    down = ("work-down: store is down",)
    for works, problems, is_false in ((True, (), 0), (True, down, 1), (False, (), 1), (False, down, 0)):
        assert len([*rules.status(timeline(works=works, problems=problems))]) == is_false


def test_a_missing_a_repeated_and_a_false_message_are_found() -> None:
    assert not [*rules.messages(timeline(works=False, messages=("store is down",)))]
    for messages in ((), ("store is down",) * 2, ("store is down", "Resolved: store is down")):
        assert len([*rules.messages(timeline(works=False, messages=messages))]) == 1


def test_a_lost_record_is_found_unless_a_restore_explains_it() -> None:
    visits = [Visit(at, f"r{at}", GOOD._replace(records=frozenset({f"r{at}"})), works=True) for at in (1, 2)]
    assert [one.rule for one in rules.data(visits)] == ["data"]
    assert not [*rules.data(visits, lost=(0.5, 1.5))]
