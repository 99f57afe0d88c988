"""Which restore outranks which, and which reports of one end a coordinator."""

from __future__ import annotations

import asyncio
from pathlib import Path
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from swarmlet.clock import SystemClock
from swarmlet.coordinator.authority.bootstrap import init_cluster
from swarmlet.coordinator.authority.restores import FILE, raise_number, read_restores
from swarmlet.coordinator.nodes.lease_grants import Terms
from swarmlet.coordinator.nodes.restore_fencing import RestoreFencing
from swarmlet.coordinator.nodes.singleton_hold import CALL_S, hold_after
from swarmlet.errors import SwarmletError
from swarmlet.link.messages import Outranked
from swarmlet.model.membership import NodeState
from swarmlet.model.restores import Restore, has_moved, next_number, outranks
from swarmlet.system.restore_copy import displacement, read_copied
from tests.fakes.records import node

NOW_MS = 1_800_000_000_000
LEASE_MS = 15_000
HOUR = range(NOW_MS - 3_600_000, NOW_MS)


def founded(directory: Path) -> Path:
    init_cluster(directory, "home", SystemClock())
    (directory / "node/identity").mkdir(parents=True)
    return directory


def restored_elsewhere(directory: Path, at_ms: int = NOW_MS) -> Restore:
    """Return a restore that the cluster signed, and leave the directory without any."""
    raise_number(directory, at_ms, "attic", "copied")
    restore = read_restores(directory).own
    (directory / FILE).unlink()
    assert restore is not None
    return restore


def is_ended_by(directory: Path, restore: Restore, sender: str = "member", away: range = range(0)) -> bool:
    async def report() -> bool:
        stop = asyncio.Event()
        peer = SimpleNamespace(node_uid=sender, hang_up=lambda _reason: None)
        rank = RestoreFencing(directory, stop)
        clock = SimpleNamespace(wall_ms=lambda: away.stop, boot=lambda: 0.0)
        rank.begin(SimpleNamespace(recorded_ms=away.start, nodes=()), clock, Terms(lease_ms=LEASE_MS))
        await rank.reported({"member", "copied"}, peer, Outranked(restore))
        return stop.is_set()

    return asyncio.run(report())


def test_the_later_restore_of_a_backup_outranks_the_earlier_one_and_the_original() -> None:
    first, second = (Restore(next_number(at_ms, None), at_ms, "m") for at_ms in (NOW_MS, NOW_MS + 1))
    order = [None, first, second]
    for place, one in enumerate(order):
        assert [outranks(one, other) for other in order] == [place > other for other in range(3)]


def test_a_report_ends_a_coordinator_for_good_until_it_is_recovered_even_by_a_slow_clock(
    tmp_path: Path,
) -> None:
    later = restored_elsewhere(founded(tmp_path))
    assert is_ended_by(tmp_path, later)
    with pytest.raises(SwarmletError, match="SWL-624: this cluster was restored on attic at 2027"):
        RestoreFencing(tmp_path, asyncio.Event()).check()

    raise_number(tmp_path, NOW_MS - 86_400_000, "cellar")
    RestoreFencing(tmp_path, asyncio.Event()).check()
    assert outranks(read_restores(tmp_path).own, later)
    assert not is_ended_by(tmp_path, later)


def test_no_node_can_make_up_a_restore(tmp_path: Path) -> None:
    home, other = founded(tmp_path / "home"), founded(tmp_path / "other")
    raise_number(home, NOW_MS, "cellar", "copied")
    own = read_restores(home).own
    foreign = restored_elsewhere(other, NOW_MS + 1)
    for restore in (own, replace(own, number=own.number + 1), replace(own, at_ms=2**62), foreign):
        assert not is_ended_by(home, restore)


@pytest.mark.parametrize("sender", ["copied", "joined-the-trial"])
def test_the_nodes_of_a_trial_do_not_end_the_living_cluster(tmp_path: Path, sender: str) -> None:
    assert not is_ended_by(tmp_path, restored_elsewhere(founded(tmp_path)), sender)


def test_the_node_from_the_backup_ends_a_coordinator_that_was_away_during_the_restore(tmp_path: Path) -> None:
    restore = restored_elsewhere(founded(tmp_path))
    assert not is_ended_by(tmp_path, restore, "copied", away=range(NOW_MS + 1, NOW_MS + 9))
    assert not is_ended_by(tmp_path, restore, "copied", away=range(NOW_MS - 9, NOW_MS - 1))
    assert is_ended_by(tmp_path, restore, "copied", away=range(NOW_MS - 9, NOW_MS + 9))


def test_singletons_wait_after_an_absence_until_most_nodes_are_back_or_could_have_called() -> None:
    nodes = [*map(node, "abcd"), node("gone", state=NodeState.DOWN)]
    uids = [record.node_uid for record in nodes]
    hold = hold_after(HOUR, nodes, None, LEASE_MS)
    assert "most nodes have not reconnected" in hold.reason(CALL_S - 1, uids[2:])
    assert not hold.reason(0, uids[:3])
    assert not hold.reason(CALL_S, ())
    assert not hold_after(HOUR[-LEASE_MS:], nodes, None, LEASE_MS).reason(0, ())
    assert not hold_after(HOUR, (), None, LEASE_MS).reason(0, ())


def test_singletons_wait_for_a_lease_only_at_the_first_start_after_a_restore() -> None:
    first = hold_after(HOUR, (), Restore(1, NOW_MS - 1, "attic"), LEASE_MS)
    assert "just restored" in first.reason(LEASE_MS / 1000, ())
    assert not first.reason(LEASE_MS / 1000 + 3, ())
    assert not hold_after(HOUR, (), Restore(1, HOUR.start - 1, "attic"), LEASE_MS).reason(0, ())


def test_a_coordinator_that_takes_over_from_another_leader_holds_no_singleton(tmp_path: Path) -> None:
    snapshot = SimpleNamespace(recorded_ms=HOUR.start, nodes=[node("a")])
    clock = SimpleNamespace(wall_ms=lambda: NOW_MS, boot=lambda: 1000.0)
    assert (
        RestoreFencing(tmp_path, asyncio.Event(), 999)
        .begin(snapshot, clock, Terms(lease_ms=LEASE_MS))
        .reason(0, ())
    )
    assert (
        not RestoreFencing(tmp_path, asyncio.Event(), 0)
        .begin(snapshot, clock, Terms(lease_ms=LEASE_MS))
        .reason(0, ())
    )


def test_a_new_cluster_ignores_the_restores_that_an_earlier_one_left(tmp_path: Path) -> None:
    old, new = founded(tmp_path / "old"), founded(tmp_path / "new")
    assert is_ended_by(old, restored_elsewhere(old))
    (old / FILE).rename(new / FILE)
    RestoreFencing(new, asyncio.Event()).check()


def test_only_the_identity_that_the_latest_restore_brought_stays_valid(tmp_path: Path) -> None:
    first = restored_elsewhere(founded(tmp_path))
    note = read_copied(tmp_path / "node")
    assert not has_moved("copied", note, first)
    assert has_moved("copied", None, first)
    assert has_moved("copied", note, restored_elsewhere(tmp_path, NOW_MS + 1))
    assert not has_moved("member", None, first)


def test_an_outranked_coordinator_tells_the_node_beside_it_that_it_was_copied(tmp_path: Path) -> None:
    assert is_ended_by(tmp_path, restored_elsewhere(founded(tmp_path)))
    assert "restored on attic" in displacement(str(tmp_path / "node"), "copied").what
    assert displacement(str(tmp_path / "node"), "member") is None
