"""Whose work is kept where it is after the coordinator was away."""

from __future__ import annotations

import pytest

from swarmlet.coordinator.nodes.node_states import StartupGrace


@pytest.mark.parametrize("first", [1.0, 40.0, 500.0])
def test_all_others_have_as_long_as_after_a_restart_once_the_first_is_back(first: float) -> None:
    home = StartupGrace(("a", "b", "c"), 47.0)
    assert home.suspended(first, {"a", "b", "c"}) is not None, "nobody is back yet"
    home.record_return("a", first)
    waits = home.suspended(first + 20, {"b", "c"})
    assert waits is not None
    assert waits.wake_s == 27.0
    assert "2 nodes" in waits.reason
    home.record_return("b", first + 21)
    assert home.suspended(first + 47, {"c"}) is None, "it had its time"
    assert home.suspended(first + 48, {"b", "c"}) is None, "what happens later is no return"


def test_nothing_waits_for_nodes_that_are_there_or_still_have_their_lease() -> None:
    home = StartupGrace(("a", "b"), 47.0)
    assert home.suspended(5, set()) is None
    home.record_return("a", 5)
    assert home.suspended(6, {"stranger"}) is None


def test_a_new_node_gets_the_work_of_a_cluster_that_never_comes_back() -> None:
    home = StartupGrace(("a", "b"), 47.0)
    home.record_return("new", 100)
    assert home.suspended(101, {"a", "b"}) is not None
    assert home.suspended(147, {"a", "b"}) is None


def test_members_that_were_cut_off_from_the_last_leader_are_waited_for_but_not_one_of_many() -> None:
    grace = StartupGrace((), 15.0, lapsed=("a", "b"))
    grace.record_return("a", 100.0)
    assert grace.suspended(101.0, ()) is not None
    grace.record_return("b", 102.0)
    assert grace.suspended(103.0, ()) is None
    assert StartupGrace(("a", "b"), 15.0, lapsed=("c",)).suspended(0.0, ()) is None
