"""Which workload pays when all together use more disk than is lent."""

from __future__ import annotations

import pytest

from swarmlet.workloads.usage.storage import choose_culprit


@pytest.mark.parametrize(
    ("usage", "before", "found"),
    [
        ({"db": 60, "newcomer": 45}, {"db": 60, "newcomer": 5}, "newcomer"),
        ({"db": 61, "newcomer": 45}, {"db": 60}, "newcomer"),
        ({"a": 10, "b": 20}, {}, "b"),  # the first look after a start
        ({"a": 10, "b": 20}, {"a": 10, "b": 20}, "b"),
        ({}, {"a": 1}, ""),
    ],
)
def test_it_is_the_one_that_grew_most_since_the_last_look(usage, before, found) -> None:
    assert choose_culprit(usage, before, (), excess=0) == found


@pytest.mark.parametrize(
    ("ended", "excess", "found"), [((), -1, ""), (["big"], 30, ""), (["big"], 81, "small")]
)
def test_no_workload_ends_for_the_files_of_one_that_is_ending(ended, excess, found):
    assert choose_culprit({"big": 80, "small": 2}, {"big": 80, "small": 1}, ended, excess) == found
