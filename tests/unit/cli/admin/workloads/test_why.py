"""``stratoswarm why`` explains the choice of a node in words."""

from __future__ import annotations

import pytest

from swarmlet.cli.admin.workloads import why
from swarmlet.coordinator.scheduling import planner, scoring
from swarmlet.model.views import PlacementView, ScoreView

COMPARED = "compared with the next best node (nas), garden"


def score(node: str, parts: dict[str, float]) -> ScoreView:
    return ScoreView(node, sum(parts.values()), parts)


@pytest.mark.parametrize(
    ("garden", "nas", "reason"),
    [
        ({"idle": 1, "mains": 0}, {"idle": 0.25, "mains": 0.5}, f"{COMPARED} was less busy"),
        (
            {"free cpu": 0.5, "idle": 1, "spread": 2},
            {"free cpu": 0.25, "idle": 0.5, "spread": 1},
            f"{COMPARED} ran fewer replicas of this workload and was less busy",
        ),
        ({"not metered": 0}, {"not metered": -1.5}, f"{COMPARED} was not on a metered connection"),
        ({"newer part": 1}, {"newer part": 0}, f"{COMPARED} scored higher for newer part"),
        (
            {"idle": 1},
            {"idle": 1},
            "garden and nas were equally suitable, so the order of their names decided",
        ),
        ({"idle": 0.5}, {"idle": 1}, "that node spreads the replicas most evenly"),
    ],
)
def test_the_chosen_node_is_compared_with_the_next_best_one_without_numbers(
    garden: dict[str, float], nas: dict[str, float], reason: str
) -> None:
    scores = (score("garden", garden), score("nas", nas), score("worst", {"healthy": -12}))
    assert why.explained(PlacementView(0, 0, "garden", scores)) == [f"replica 0 is on garden: {reason}"]


def test_a_node_is_called_the_only_one_only_where_all_scores_are_kept() -> None:
    scores, late = (score("garden", {"idle": 1}),), planner._TABLES
    assert why.explained(PlacementView(late - 1, 0, "garden", scores)) == [
        f"replica {late - 1} is on garden: no other node could run the replica"
    ]
    assert why.explained(PlacementView(late, 0, "garden", scores)) == [
        f"replica {late} is on garden: the best of the nodes that could run the replica"
    ]


def test_every_part_of_a_score_has_words() -> None:
    assert set(why._ADVANTAGES) == set(scoring._NAMES)
