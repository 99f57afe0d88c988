"""The coordinator's part of the mesh: where nodes are reached, epochs that are remembered, no mesh at all."""

from __future__ import annotations

import asyncio

import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet import _native
from swarmlet.clock import SystemClock
from swarmlet.coordinator.mesh import hub as module
from swarmlet.coordinator.mesh.hub import AFTER_REMOVAL, Hub, Peers, Terms, epoch_after, reached_at
from swarmlet.coordinator.store.commands import ExpireNodes, SuspectNodes
from swarmlet.coordinator.store.results import Result
from swarmlet.errors import SwarmletError
from swarmlet.link.events import Gossip
from swarmlet.model.membership import NodeState

CLUSTER = "c1" * 16


@pytest.mark.parametrize(
    ("seen", "host"),
    [
        ("192.0.2.7:41000", "192.0.2.7"),
        ("[2001:db8::7]:41000", "2001:db8::7"),
        ("127.0.0.1:41000", "10.0.0.1"),
        ("[::1]:41000", "10.0.0.1"),
    ],
)
def test_a_node_on_the_coordinators_machine_is_where_the_coordinator_is(seen, host):
    assert reached_at(seen, "10.0.0.1") == host


async def lead(tmp_path, *, probe_ms: int | None = 1000, endpoint: str = "127.0.0.1:7946", apply=None):
    engine = _native.Engine()
    tasks = asyncio.TaskGroup()
    async with tasks:
        peers = Peers(dict, lambda _: None, lambda _: "it stayed away")
        hub = Hub(engine, Terms(tmp_path, CLUSTER, probe_ms), SystemClock(), tasks, peers, apply)
        hub.begin(endpoint, "127.0.0.1")
        try:
            yield hub
        finally:
            await asyncio.get_running_loop().run_in_executor(None, engine.stop)


def remembered(tmp_path) -> int:
    return int((tmp_path / "mesh-epoch").read_text())


async def test_epochs_turn_with_days_removals_and_starts_and_are_remembered(tmp_path):
    (tmp_path / "mesh-epoch").write_text("7\n")
    async for hub in lead(tmp_path):
        assert hub.notes() == ()
        assert remembered(tmp_path) == 8
        hub.turn()
        assert remembered(tmp_path) == 9
        hub.removed(["00000000-0000-0000-0000-000000000001"], left=False)
        assert remembered(tmp_path) == 9 + AFTER_REMOVAL
    assert (tmp_path / "mesh.key").stat().st_mode & 0o777 == 0o600
    async for _ in lead(tmp_path):
        assert remembered(tmp_path) == 10 + AFTER_REMOVAL


@pytest.mark.parametrize("content", [None, "", "x", "-1", "9" * 40, "\N{SNOWMAN}"])
async def test_a_number_of_the_epoch_that_is_lost_is_never_used_again(tmp_path, content):
    if content is not None:
        (tmp_path / "mesh-epoch").write_text(content)
    before_ms = SystemClock().wall_ms()
    async for _ in lead(tmp_path):
        assert before_ms <= remembered(tmp_path) <= SystemClock().wall_ms()


@given(st.integers(0, 2**42), st.integers(0, 1000))
def test_who_forgot_goes_on_above_whoever_remembers(now_ms, turns):
    forgot = epoch_after(None, now_ms)
    assert epoch_after(forgot + turns, now_ms) > forgot
    assert epoch_after(None, now_ms + 86_400_000) > forgot + turns


async def test_an_epoch_that_a_backup_forgot_is_left_behind_once_everybody_is_back(tmp_path, monkeypatch):
    monkeypatch.setattr(module, "SETTLED_S", 0.0)
    (tmp_path / "mesh-epoch").write_text("7\n")
    before_ms = SystemClock().wall_ms()
    async for hub in lead(tmp_path):
        assert remembered(tmp_path) == 8  # beside the one that members have who are not back yet
        running = asyncio.create_task(hub.run())
        async with asyncio.timeout(20):
            while remembered(tmp_path) == 8:
                await asyncio.sleep(0.002)
        running.cancel()
        assert remembered(tmp_path) >= before_ms


async def test_removals_that_members_remember_are_recorded_together_and_once(tmp_path, monkeypatch):
    monkeypatch.setattr(module, "GATHER_S", 0.0)
    recorded = []

    async def apply(command):
        recorded.append(command.gone)

    def tell(hub, number):
        hub.happened(Gossip(0, "removed", bytes(15) + bytes([number]), "revoked", b""))

    async for hub in lead(tmp_path, apply=apply):
        hub.removed(["00000000-0000-0000-0000-000000000003"], left=False)
        for number in (2, 1, 2, 3):
            tell(hub, number)
        async with asyncio.timeout(20):
            while not recorded:
                await asyncio.sleep(0.002)
        tell(hub, 1)
    ends = [[one[-1] for one in gone] for gone in recorded]
    assert ends == [["1", "2"]]


async def test_the_event_of_a_removal_has_its_reason(tmp_path):
    uid = "00000000-0000-0000-0000-000000000003"
    async for hub in lead(tmp_path):
        hub.removed([uid], left=False)
        for _ in range(2):
            hub.changed(ExpireNodes(at_ms=1, actor="test", nodes=(uid,)), Result(nodes=(uid,)))
        assert [(one.what, one.detail) for one in hub.happenings.after(0, 9)] == [
            ("revoked", "it stayed away")
        ]


async def test_a_damaged_root_key_costs_the_mesh_and_is_said(tmp_path):
    (tmp_path / "mesh.key").write_bytes(b"junk")
    async for hub in lead(tmp_path):
        assert "between nodes) is not running" in str(hub.notes()[0])
        with pytest.raises(SwarmletError, match="SWL-617"):
            hub.broadcast("hello", "k")


async def test_an_address_of_another_machine_leaves_the_coordinator_without_udp(tmp_path):
    async for hub in lead(tmp_path, endpoint="192.0.2.77:7946"):
        assert "not an address of this machine" in str(hub.notes()[0])
        hub.broadcast("hello", "k")


async def test_an_event_is_told_once_for_each_key_and_not_when_too_long(tmp_path):
    async for hub in lead(tmp_path):
        hub.broadcast("hello", "k")
        hub.broadcast("hello", "k")
        assert [one.detail for one in hub.happenings.after(0, 9)] == ["hello"]
        with pytest.raises(SwarmletError, match="512"):
            hub.broadcast("x" * 513, "k2")


async def test_without_a_mesh_states_are_told_all_the_same(tmp_path):
    async for hub in lead(tmp_path, probe_ms=None):
        hub.became("00000000-0000-0000-0000-000000000001", NodeState.DOWN, "its lease lapsed")
        hub.turn()
        assert hub.members() == {}
        assert [one.what for one in hub.happenings.after(0, 9)] == ["down"]
    assert not (tmp_path / "mesh.key").exists()


async def test_each_node_that_is_not_back_after_a_restart_is_told_of(tmp_path):
    async for hub in lead(tmp_path, probe_ms=None):
        hub.changed(SuspectNodes(at_ms=1, actor="test", nodes=("a", "b"), reason="it restarted"), Result())
        told = [(one.node_uid, one.what, one.detail) for one in hub.happenings.after(0, 9)]
        assert told == [("a", "suspect", "it restarted"), ("b", "suspect", "it restarted")]
