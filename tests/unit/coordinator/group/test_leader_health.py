"""When a leader gives the lead away, and to whom."""

from __future__ import annotations

from types import SimpleNamespace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.coordinator.group.leader_health import (
    DISK_FULL,
    PATIENCE_S,
    REST_S,
    Hearing,
    Report,
    Rest,
    Situation,
    cluster_time,
    handover,
)
from swarmlet.coordinator.nodes.heard_nodes import NodeCounts, devices_among
from swarmlet.model.membership import NodeState

WELL = Report(wall_ms=1)
troubles, seconds = st.sampled_from(["", "", DISK_FULL]), st.sampled_from([0.0, 0.0, 7.5, PATIENCE_S])
reports = st.builds(
    Report, wall_ms=st.just(1), trouble=troubles, rests=st.booleans(), callers=st.integers(0, 3)
)
situations = st.builds(
    Situation,
    heirs=st.dictionaries(st.integers(1, 6), reports),
    trouble=troubles,
    starting_s=seconds,
    busy_s=seconds,
    stalled_s=seconds,
    heard_nodes=st.none() | st.integers(0, 3),
)


@given(situations)
def test_the_lead_goes_to_one_without_trouble_and_to_a_resting_one_only_from_a_troubled_leader(
    now: Situation,
) -> None:
    if (due := handover(now)) is not None and due.heir is not None:
        assert not now.heirs[due.heir].trouble
        assert now.trouble or not now.heirs[due.heir].rests


@given(situations)
def test_a_leader_that_serves_nobody_hands_over_if_another_one_can_lead(now: Situation) -> None:
    serves_nobody = now.trouble or max(now.starting_s, now.busy_s, now.stalled_s) >= PATIENCE_S
    due = handover(now)
    if serves_nobody and any(not (report.trouble or report.rests) for report in now.heirs.values()):
        assert due is not None
        assert due.why
        assert due.heir is not None
    if not serves_nobody and now.heard_nodes is None:
        assert due is None


@pytest.mark.parametrize(("heard", "callers", "heir"), [(0, 0, None), (0, 1, 3), (1, 1, None), (4, 5, 3)])
def test_a_leader_with_few_nodes_hands_over_only_where_more_call(
    heard: int, callers: int, heir: int | None
) -> None:
    due = handover(Situation({2: WELL, 3: Report(wall_ms=1, callers=callers)}, heard_nodes=heard))
    assert (due and due.heir) == heir


def test_the_leaders_time_counts_before_the_own_and_that_before_any_other() -> None:
    leader, follower = Report(wall_ms=1, cluster_ms=10, decides=True), Report(wall_ms=1, cluster_ms=30)
    assert cluster_time(20, [follower, leader]) == 10
    assert cluster_time(20, [follower]) == 20
    assert cluster_time(None, [WELL, follower]) == 30
    assert cluster_time(None, [WELL]) is None


def test_rests_double_until_another_leader_has_served_well() -> None:
    rest, now_s = Rest(), 1000.0
    for length_s in (REST_S, 2 * REST_S, 4 * REST_S):
        rest.begin(now_s)
        assert rest.lasts(now_s + length_s - 1, is_served_well=False)
        now_s += length_s
        assert not rest.lasts(now_s, is_served_well=False)
    rest.begin(now_s)
    assert not rest.lasts(now_s + REST_S, is_served_well=True)
    rest.begin(now_s + REST_S)
    assert not rest.lasts(now_s + 2 * REST_S, is_served_well=False)


def test_nodes_are_missed_once_at_most_half_are_heard_and_none_has_arrived_for_a_while() -> None:
    hearing = Hearing(6)
    assert [hearing.few(second, NodeCounts(0, 0, 4)) for second in (0, 5, 6)] == [None, None, 0]
    assert [hearing.few(second, NodeCounts(2, 2, 4)) for second in (7, 12, 13)] == [None, None, 2]
    assert hearing.few(14, NodeCounts(2, 2, 3)) is None
    assert hearing.few(15, NodeCounts(0, 0, 0)) is None


def test_nodes_on_the_machines_of_coordinators_count_only_where_there_are_no_others() -> None:
    seen = {"own": "127.0.0.1", "second": "192.0.2.2", "pi": "192.0.2.9"}
    nodes = [SimpleNamespace(node_uid=uid, seen=host, state=NodeState.READY) for uid, host in seen.items()]
    assert devices_among(nodes, {"192.0.2.2"}) == {"pi"}
    assert devices_among(nodes[:2], {"192.0.2.2"}) == {"own", "second"}
