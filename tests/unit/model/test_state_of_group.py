"""What people are told about the coordinators of a cluster."""

from __future__ import annotations

import pytest

from swarmlet.model.coordinators import CoordinatorList, CoordinatorView, Part, state_of_group

LEADS, VOTES, ONLY_VOTES, WAITS = Part.LEADS, Part.VOTES, Part.ONLY_VOTES, Part.WAITS


def one(name: str, part: Part, *, answers: bool = True) -> CoordinatorView:
    return CoordinatorView(
        name=name, part=part, answers=answers, behind=None, api="", endpoints=(), added_ms=0
    )


@pytest.mark.parametrize(
    ("bears", "items", "said"),
    [
        (
            0,
            [one("a", LEADS)],
            "if this coordinator fails, workloads keep running and no changes are possible",
        ),
        (
            0,
            [one("a", LEADS), one("pi", WAITS)],
            "if this coordinator fails, workloads keep running and no changes are possible",
        ),
        (0, [one("a", LEADS), one("b", Part.FOLLOWS)], "needs a third voting member"),
        (0, [one("a", LEADS), one("b", Part.FOLLOWS), one("c", Part.FOLLOWS)], "not voting yet: b, c"),
        (0, [one("a", VOTES), one("b", VOTES), one("c", VOTES)], "if they can reach each other"),
        (1, [one("a", LEADS), one("b", VOTES), one("pi", ONLY_VOTES)], "stays available when any one fails"),
        (2, [one(name, VOTES) for name in "bcde"] + [one("a", LEADS)], "when any 2 fail together"),
        (
            0,
            [one("a", LEADS), one("b", VOTES), one("b", ONLY_VOTES, answers=False)],
            "the node b does not respond; if another member fails, workloads keep running",
        ),
        (
            0,
            [one("a", VOTES), one("b", VOTES, answers=False), one("c", LEADS, answers=False)],
            "b, c do not respond; no changes are possible until more than half of the voting members respond",
        ),
    ],
)
def test_it_says_what_may_fail_without_harm(bears: int, items: list[CoordinatorView], said: str) -> None:
    assert said in state_of_group(CoordinatorList(items=tuple(items), bears=bears))
