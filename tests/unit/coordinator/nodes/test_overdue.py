"""A certificate that ends while its connection is open: the member may renew it, and loses nothing."""

from __future__ import annotations

import contextlib

import pytest

from swarmlet.clock import SystemClock
from swarmlet.coordinator.nodes import expired_certificates
from swarmlet.coordinator.nodes.connections import node_bytes
from swarmlet.coordinator.nodes.expired_certificates import (
    AGAIN_S,
    ASK_S,
    LOOK_S,
    ExpiredCertificates,
    is_given_up,
)
from swarmlet.coordinator.nodes.relay import BrokenStreamError
from swarmlet.coordinator.nodes.session import Phase
from swarmlet.coordinator.store.commands import RenewCertificate
from swarmlet.coordinator.store.work_commands import StopWorkload, SubmitWorkload
from swarmlet.link import messages as m
from swarmlet.model.log_lines import Range
from swarmlet.model.membership import NodeState
from swarmlet.model.states import AssignmentState
from swarmlet.model.workload import Observation
from tests.fakes.coordinator import inside
from tests.fakes.records import spec
from tests.unit.coordinator.nodes.test_members import Cluster, greeting

DAY_MS = 86_400_000
RENEWAL = m.RenewRequest(b"csr")


class Clock(SystemClock):
    """The machine's clock, set ahead, and time that has passed."""

    def __init__(self) -> None:
        self.ahead_ms = 0
        self.passed_s = 0.0

    def wall_ms(self) -> int:
        return super().wall_ms() + self.ahead_ms + int(self.passed_s * 1000)

    def boot(self) -> float:
        return super().boot() + self.passed_s


class Late(Cluster):
    """A cluster with one member, whose certificate lives for a day."""

    def __init__(self, parts) -> None:
        parts.clock = Clock()
        super().__init__(parts)
        self.clock = parts.clock
        self.overdue = ExpiredCertificates(self.members.connections_by_node, parts.cluster, parts.clock)
        self.conn = 0
        self.uid = ""

    def shown(self, serial: str) -> tuple:
        ends_ms = self.clock.wall_ms() + DAY_MS
        return "node", node_bytes(self.uid), bytes.fromhex(serial).lstrip(b"\0"), ends_ms, False

    async def enter(self, serial: str) -> int:
        self.next += 1
        self.connections.opened(self.next, f"192.0.2.9:{self.next}", bytes(32), self.shown(serial))
        self.say(self.next, greeting())
        await self.hears(self.next, m.Welcome)
        return self.next

    async def begin(self) -> None:
        self.uid = await self.parts.join("pi")
        self.conn = await self.enter(self.parts.cluster.nodes[self.uid].serial)
        await self.submit("first")
        await self.parts.until(lambda: "first.0.1" in self.told())

    async def submit(self, name: str) -> None:
        await self.parts.apply(SubmitWorkload, workload_id=name, spec=spec(name))

    def told(self, conn: int | None = None) -> set[str]:
        """Return the assignments that the node was told."""
        desired = self.said(self.conn if conn is None else conn, m.Desired)
        return {one.assignment_id for message in desired for one in message.assignments}

    def reports(self, conn: int) -> None:
        """Say that the first workload ended."""
        seen = Observation("first.0.1", 1, 1, AssignmentState.SUCCEEDED, self.clock.wall_ms(), exit_code=0)
        self.say(conn, m.Observed((seen,)))


@contextlib.asynccontextmanager
async def late(tmp_path):
    async with inside(tmp_path) as parts:
        one = Late(parts)
        await one.begin()
        yield one


async def test_it_gets_no_new_work_until_it_has_another_certificate_and_keeps_what_it_runs(tmp_path) -> None:
    async with late(tmp_path) as one:
        cluster = one.parts.cluster
        one.clock.ahead_ms = DAY_MS + 60_000
        one.overdue.check()
        (refused,) = one.said(one.conn, m.Refused)
        assert (refused.code, refused.detail) == (
            "SWL-203",
            {"detail": "the certificate has expired and must be renewed"},
        )
        assert abs(refused.time_ms - one.clock.wall_ms()) < 5000
        await one.submit("second")
        await one.parts.until(lambda: cluster.workloads["second"].pending_reason != "")
        assert "the node's certificate has expired" in cluster.workloads["second"].pending_reason
        assert one.conn not in one.wire.closed
        assert cluster.nodes[one.uid].state is NodeState.READY
        assert cluster.assignments["first.0.1"].state is not AssignmentState.LOST

        one.say(one.conn, RENEWAL)
        await one.hears(one.conn, m.Renewed)
        await one.parts.apply(
            RenewCertificate, node_uid=one.uid, serial="77" * 16,
            not_after_ms=one.clock.wall_ms() + DAY_MS, chain=(b"n",), csr_key="k",
        )  # fmt: skip
        after = await one.enter("77" * 16)
        await one.parts.until(lambda: "second.0.1" in one.told(after))
        assert one.told() == {"first.0.1"}


async def test_what_a_node_says_with_an_ended_certificate_is_not_taken_and_costs_it_nothing(tmp_path) -> None:
    """Also before anybody looked: each message is judged by the time at which it comes."""
    async with late(tmp_path) as one:
        one.clock.ahead_ms = DAY_MS + 1000
        one.reports(one.conn)
        one.say(one.conn, RENEWAL)
        await one.hears(one.conn, m.Renewed)
        assert one.said(one.conn, m.ObservedAck) == []
        assert one.parts.cluster.assignments["first.0.1"].state is AssignmentState.ASSIGNED
        assert one.conn not in one.wire.closed


async def test_nothing_is_told_or_asked_over_it(tmp_path) -> None:
    async with late(tmp_path) as one:
        with one.members.output(one.uid, "first.0.1", Range(follow=True), lines=False) as stream:
            one.clock.ahead_ms = DAY_MS + 1000
            one.overdue.check()
            with pytest.raises(BrokenStreamError):
                [_ async for _ in stream.read()]
        with pytest.raises(BrokenStreamError), one.members.output(one.uid, "x", Range(), lines=False):
            pass
        said = len(one.said(one.conn, m.Desired))
        await one.parts.apply(StopWorkload, workload_id="first")
        await one.parts.until(lambda: one.parts.cluster.assignments["first.0.1"].stop)
        assert len(one.said(one.conn, m.Desired)) == said


async def test_work_that_was_placed_in_the_moment_of_the_end_waits_for_the_next_certificate(tmp_path) -> None:
    async with late(tmp_path) as one:
        one.clock.ahead_ms = DAY_MS + 1000
        await one.submit("second")
        await one.parts.until(lambda: "second.0.1" in one.parts.cluster.assignments)
        assert one.told() == {"first.0.1"}


async def test_who_leaves_is_sent_to_renew_first(tmp_path) -> None:
    async with late(tmp_path) as one:
        one.clock.ahead_ms = DAY_MS + 1000
        one.say(one.conn, m.Leave())
        await one.parts.until(lambda: one.conn in one.wire.closed)
        assert one.parts.cluster.nodes[one.uid].state is NodeState.READY


async def test_who_asks_is_waited_for_and_who_does_not_is_let_go(tmp_path) -> None:
    """An agent of the first release does not take the time from a message: it learns it by connecting."""
    async with late(tmp_path) as one:
        one.clock.ahead_ms = DAY_MS + 1000
        one.overdue.check()
        one.clock.passed_s += ASK_S - 1
        one.overdue.check()
        one.say(one.conn, RENEWAL)
        await one.hears(one.conn, m.Renewed)
        one.clock.passed_s += AGAIN_S - 1
        one.overdue.check()
        assert one.conn not in one.wire.closed
        one.clock.passed_s += 2
        one.overdue.check()
        assert one.wire.closed[one.conn] == "closed"
        assert one.wire.said[one.conn][-1] == m.Goodbye("closed")
        assert len(one.said(one.conn, m.Refused)) == 1


async def test_a_crowd_is_told_in_turns_and_none_of_it_gets_new_work_meanwhile(tmp_path, monkeypatch) -> None:
    """As when the clock of a large cluster is set: each is to get its certificate in time."""
    monkeypatch.setattr(expired_certificates, "MOST_TOLD", 1)
    async with late(tmp_path) as one:
        one.uid = await one.parts.join("two")
        other = await one.enter(one.parts.cluster.nodes[one.uid].serial)
        one.clock.ahead_ms = DAY_MS + 1000
        for count in (1, 2):
            one.overdue.check()
            assert len(one.said(one.conn, m.Refused) + one.said(other, m.Refused)) == count
            assert len(one.parts.cluster.overdue) == 2


async def test_the_next_look_comes_with_the_end_of_a_certificate(tmp_path) -> None:
    async with late(tmp_path) as one:
        assert one.overdue.check() == LOOK_S
        one.clock.ahead_ms = DAY_MS - 2000
        assert 0 < one.overdue.check() <= 2.001
        (peer,) = one.connections.peers
        assert peer.phase is Phase.MEMBER


@pytest.mark.parametrize(("now", "told", "asked", "over"), [
    (ASK_S, 0.0, None, False),
    (ASK_S + 1, 0.0, None, True),
    (AGAIN_S, 0.0, 0.0, False),
    (AGAIN_S + 1, 0.0, 0.0, True),
    (AGAIN_S + 1, AGAIN_S, 0.0, False),
])  # fmt: skip
def test_patience(now: float, told: float, asked: float | None, over: bool) -> None:
    assert is_given_up(now, told, asked) is over
