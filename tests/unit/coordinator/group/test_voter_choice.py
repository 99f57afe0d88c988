"""The cluster gives a missing vote to the steadiest node that fails alone."""

from __future__ import annotations

import pytest

from swarmlet.coordinator.group.voter_choice import steadiest
from swarmlet.model.membership import Availability, NodeState
from swarmlet.model.node_conditions import Ailment
from tests.fakes.records import node

OLDEST = {"seen": "192.0.2.7", "state_since_ms": 10}


def chosen(**changes: object) -> str | None:
    """Return who is chosen of a younger node and an older one with these changes."""
    given = {"greeted": True, "ailments": (), **OLDEST, **changes}
    greeted, ailments = given.pop("greeted"), given.pop("ailments")
    nodes = [node("young", seen="192.0.2.8", state_since_ms=20), node("old", **given)]
    uids = [one.node_uid for one in nodes]
    found = steadiest(nodes, uids if greeted else uids[:1], {uids[1]: ailments}, {"192.0.2.1"})
    return next((one.name for one in nodes if one.node_uid == found), None)


def test_the_one_that_has_been_there_for_longest_votes() -> None:
    assert chosen() == "old"
    assert chosen(ailments=(Ailment.HOT,)) == "old"


@pytest.mark.parametrize(
    "against",
    [
        {"greeted": False},
        {"ailments": (Ailment.METERED,)},
        {"ailments": (Ailment.READ_ONLY,)},
        {"labels": {"swarmlet/long-lease": "true"}},
        {"state": NodeState.SUSPECT},
        {"availability": Availability.DRAINING},
        {"seen": "192.0.2.1"},
        {"seen": "127.0.0.1"},
    ],
)
def test_what_speaks_against_a_node(against: dict[str, object]) -> None:
    assert chosen(**against) == "young"


def test_nobody_votes_where_nobody_can() -> None:
    assert steadiest([], {}, {}, ()) is None
