"""Ephemeral nodes on a real store and a clock that the test moves."""

from __future__ import annotations

import contextlib
import sqlite3
from collections.abc import AsyncIterator, Sized
from pathlib import Path

import pytest
from msgspec.structs import replace

from swarmlet.coordinator.mesh.hub import removal_lasts_ms
from swarmlet.coordinator.nodes.absences import DEAF_S, Absences
from swarmlet.coordinator.nodes.ephemeral_sweep import KEPT_MS, EphemeralSweep
from swarmlet.coordinator.nodes.session import NODE_ROLE, Certificate, objection
from swarmlet.coordinator.state.housekeeping import LOG_KEPT_MS
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.commands import AdmitNode, MintToken, RemoveNode
from swarmlet.coordinator.store.schema import STATE_TABLES
from swarmlet.coordinator.store.work_commands import SubmitWorkload
from swarmlet.coordinator.views.ephemeral_notes import ephemeral_notes
from swarmlet.errors import SwarmletError
from swarmlet.model.ephemeral import ephemeral_uid
from swarmlet.model.membership import NodeState
from swarmlet.model.records import TokenRecord
from swarmlet.model.states import AssignmentState
from swarmlet.model.volumes import Kept
from tests.fakes.coordinator import CLAIMS, NOW_MS, Inside, inside
from tests.fakes.records import AGENT, profile, spec

JTI = "aa" * 16
DAY_MS = 86_400_000


class Clock:
    def __init__(self) -> None:
        self.seconds = 0.0

    def boot(self) -> float:
        return self.seconds

    def wall_ms(self) -> int:
        return NOW_MS + int(self.seconds * 1000)


class Group:
    """The machines of one ephemeral token, all with one name and one fingerprint."""

    def __init__(self, parts: Inside) -> None:
        self.parts, self.joined = parts, 0
        parts.clock = Clock()
        self.sweep = EphemeralSweep(
            parts.store, parts.state_writer, parts.cluster, parts.registry, parts.clock, parts.clock.wall_ms
        )

    async def join(self, *volumes: Kept) -> str:
        self.joined += 1
        uid = ephemeral_uid(f"{self.joined:08x}-0000-4000-8000-000000000000")
        name, same = f"worker-{self.joined:06x}", replace(profile("worker"), fingerprint="same")
        await self.parts.apply(
            AdmitNode, jti=JTI, csr_key=uid, node_uid=uid, name=name, asked_name=name, chain=(b"leaf",),
            serial=f"{self.joined:032x}", not_after_ms=self.parts.clock.wall_ms() + DAY_MS, capabilities=(),
            profile=replace(same, volumes=volumes) if volumes else same, clamped=(), version="", seen="",
        )  # fmt: skip
        self.parts.cluster.put_agent(uid, AGENT)
        await self.lease(uid, "joined")
        return uid

    async def lease(self, uid: str, change: str) -> None:
        parts = self.parts
        node = parts.cluster.nodes[uid]
        command = parts.registry.lease(node, change, 0, parts.clock.boot(), parts.clock.wall_ms())
        assert command is not None
        await parts.state_writer.apply(command)

    async def wait(self, seconds: int) -> None:
        for _ in range(seconds // 30):
            await self.sweep.once()
            self.parts.clock.seconds += 30
        await self.sweep.once()

    def state(self, uid: str) -> NodeState:
        return self.parts.cluster.nodes[uid].state

    async def sizes(self) -> dict[str, int]:
        """Return the rows of each table, and the entries of each collection in memory."""

        def rows(db: sqlite3.Connection) -> dict[str, int]:
            tables = (*STATE_TABLES, "log WHERE audited")
            return {name: db.execute(f"SELECT count(*) FROM {name}").fetchone()[0] for name in tables}  # noqa: S608

        cluster = self.parts.cluster
        owners = (cluster, cluster.loads, cluster.roster, cluster.groups, self.parts.registry)
        fields = (
            (f"{type(owner).__name__}.{name}", value)
            for owner in owners
            for name, value in vars(owner).items()
        )
        memory = {name: len(value) for name, value in fields if isinstance(value, Sized)}
        return await self.parts.store.read(rows) | memory


@contextlib.asynccontextmanager
async def group(
    directory: Path, uses: int, lasts_ms: int = 30 * DAY_MS, *, planning: bool = False
) -> AsyncIterator[Group]:
    async with inside(directory, planning=planning) as parts:
        made = Group(parts)

        def removed(_command, result) -> None:  # as Members does
            for uid in result.nodes:
                if uid in parts.cluster.nodes:
                    parts.registry.removed(uid, parts.clock.boot())

        parts.state_writer.on_denied(removed)
        expires_ms = NOW_MS + lasts_ms
        await parts.apply(
            MintToken, jti=JTI, claims=CLAIMS, expires_ms=expires_ms, max_uses=uses, remove_after_s=300
        )
        yield made


async def test_500_machines_that_come_and_go_in_an_hour_leave_only_digests_behind(tmp_path: Path) -> None:
    async with group(tmp_path, uses=40) as nodes:
        parts = nodes.parts
        await nodes.join()
        before = await nodes.sizes()
        for _ in range(20):
            wave = [await nodes.join() for _ in range(25)]
            for uid in wave[:12]:
                await parts.apply(RemoveNode, node_uid=uid, left=True)
            for uid in wave[12:]:
                await nodes.lease(uid, "lost")
            await nodes.wait(180)
        assert (await nodes.sizes())["node"] == 501
        await nodes.wait(KEPT_MS // 1000 + 1200)

        assert await nodes.sizes() == before | {"admission": 0}
        token = await parts.store.read(queries.token, JTI)
        assert (token.uses, len(token.nodes)) == (1, 1)
        await parts.store.prune(parts.clock.wall_ms() + LOG_KEPT_MS)
        assert await parts.store.read(lambda db: db.execute("SELECT count(*) FROM log").fetchone()[0]) == 3
        packed = "SELECT total(length(records)) FROM packed"
        assert await parts.store.read(lambda db: db.execute(packed).fetchone()[0]) < 500 * 200
        assert (await parts.store.read(queries.verify_audit)).intact
        # Gossip holds 20,000 removals, and forgets each before the store does.
        assert removal_lasts_ms(wave[0]) < KEPT_MS
        certificate = Certificate(NODE_ROLE, wave[0], "1", NOW_MS + DAY_MS, expired=False)
        assert objection(certificate, None) == "revoked"


async def test_a_record_goes_with_its_past_replicas_unless_it_has_a_result(tmp_path: Path) -> None:
    async with group(tmp_path, uses=5, planning=True) as nodes:
        parts, cluster = nodes.parts, nodes.parts.cluster
        first = await nodes.join()
        await parts.apply(SubmitWorkload, workload_id="w", spec=spec())
        await parts.until(lambda: any(cluster.live_on(first)))
        second = await nodes.join()
        await parts.apply(RemoveNode, node_uid=first, left=True)
        await parts.until(lambda: any(cluster.live_on(second)))
        result = next(cluster.live_on(second)).assignment_id
        await parts.observe(result, AssignmentState.SUCCEEDED, exit_code=0)
        await parts.apply(RemoveNode, node_uid=second, left=True)
        await nodes.wait(KEPT_MS // 1000 + 1200)
        assert (list(cluster.nodes), list(cluster.assignments)) == ([second], [result])

        third = await nodes.join()
        await parts.apply(SubmitWorkload, workload_id="x", spec=spec("x"))
        await parts.until(lambda: any(cluster.live_on(third)))


async def test_a_full_token_admits_a_node_in_place_of_one_that_is_down(tmp_path: Path) -> None:
    async with group(tmp_path, uses=2) as nodes:
        first, second = await nodes.join(), await nodes.join()
        await nodes.lease(first, "suspect")
        with pytest.raises(SwarmletError, match="SWL-106"):
            await nodes.join()
        await nodes.lease(first, "lost")
        await nodes.join()
        assert (nodes.state(first), nodes.state(second)) == (NodeState.REVOKED, NodeState.READY)


async def test_an_expired_token_removes_no_node_to_make_way(tmp_path: Path) -> None:
    async with group(tmp_path, uses=1, lasts_ms=1000) as nodes:
        first = await nodes.join()
        await nodes.lease(first, "lost")
        nodes.parts.clock.seconds += 100
        with pytest.raises(SwarmletError, match="SWL-104"):
            await nodes.join()
        assert nodes.state(first) is NodeState.DOWN


async def test_a_node_with_volumes_stays_keeps_its_place_and_is_named(tmp_path: Path) -> None:
    async with group(tmp_path, uses=2) as nodes:
        await nodes.join()
        keeper = await nodes.join(Kept(workload="db", replica=0, name="data", used_ms=NOW_MS))
        await nodes.lease(keeper, "lost")
        await nodes.wait(7200)
        with pytest.raises(SwarmletError, match="SWL-106"):
            await nodes.join()
        down = await nodes.parts.store.read(queries.down_ephemeral_nodes)
        (note,) = map(str, ephemeral_notes((), down, NOW_MS))
        assert "nodes rm worker-000002 --leave-volumes" in note

        await nodes.parts.apply(RemoveNode, node_uid=keeper)
        await nodes.wait(KEPT_MS // 1000 + 1200)
        assert nodes.parts.cluster.homes.lost()
        assert await nodes.parts.store.read(queries.node, keeper) is not None


async def test_the_hold_on_reassignment_ends_when_most_of_a_group_stays_away(tmp_path: Path) -> None:
    async with group(tmp_path, uses=10) as nodes:
        registry, clock = nodes.parts.registry, nodes.parts.clock
        for uid in [await nodes.join() for _ in range(10)][1:]:
            await nodes.lease(uid, "lost")
        assert registry.suspended(clock.boot()) is not None
        await nodes.wait(270)
        assert registry.suspended(clock.boot()) is not None
        await nodes.wait(90)
        assert registry.suspended(clock.boot()) is None


def overdue_at(absences: Absences, start: int, *, hears: bool) -> int:
    """Return the second at which a node that may be away for 300 s is due."""
    return next(now for now in range(start, 9000, 5) if absences.overdue({"a": 300}, now, hears=hears))


def test_a_coordinator_that_hears_no_machine_waits_an_hour() -> None:
    assert overdue_at(Absences(), 0, hears=True) == 300
    assert overdue_at(Absences(), 0, hears=False) == DEAF_S


@pytest.mark.parametrize(("until", "hears"), [(2000, False), (200, True)], ids=["cut off", "asleep"])
def test_a_coordinator_that_was_away_gives_each_node_its_whole_time(until: int, hears: bool) -> None:
    absences = Absences()
    assert not any(absences.overdue({"a": 300}, now, hears=hears) for now in range(0, until, 5))
    assert overdue_at(absences, 2000, hears=True) == 2300


@pytest.mark.parametrize(
    ("day", "uses", "words"),
    [(5, 1, ""), (7, 0, "expires in"), (9, 0, "expired"), (16, 0, ""), (16, 1, "expired")],
)
def test_the_status_warns_before_and_after_a_token_runs_out(day: int, uses: int, words: str) -> None:
    token = TokenRecord(JTI, b"", 0, "test", 8 * DAY_MS, 5, uses, None, (), remove_after_s=300)
    notes = [*map(str, ephemeral_notes([token], (), day * DAY_MS))]
    assert [words in note and "--ephemeral" in note for note in notes] == ([True] if words else [])
