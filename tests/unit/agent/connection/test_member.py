"""A member over real connections: work, observations, output, leases, and where it goes next."""

from __future__ import annotations

import asyncio
import contextlib
import random
import struct
from types import SimpleNamespace

import pytest

from swarmlet import _native
from swarmlet.agent.connection.events import End, LeaveAsked, Outcome, RenewalDue
from swarmlet.agent.connection.member import Member, MemberParts, trouble_of
from swarmlet.agent.connection.node import TlsIdentity
from swarmlet.agent.connection.status import ConnectionStatus
from swarmlet.clock import SystemClock
from swarmlet.errors import SwarmletError, error
from swarmlet.link import messages as m
from swarmlet.link import stream_messages
from swarmlet.link.engine import Link
from swarmlet.link.events import Lease
from swarmlet.model.compatibility import PROTOCOL
from swarmlet.model.engines import EngineReport
from swarmlet.model.profile import Capabilities, Classification, Hardware, Profile
from swarmlet.model.states import AssignmentState
from swarmlet.model.workload import Assignment, Kind, Observation, WorkloadSpec
from tests.fakes.scripted import Scripted
from tests.fakes.workloads import Idle

PROFILE = Profile("pi", Hardware(), Capabilities(), Classification("Edge", (), ""))


def seen(number, sequence=1):
    return Observation(f"a{number}", 1, sequence, AssignmentState.RUNNING, 0)


class Half:
    """The node's half, without disk: fits ``member.World`` and ``conversation.Duties``."""

    restore = None
    engine = SimpleNamespace(report=EngineReport())
    credentials = SimpleNamespace(memory=SimpleNamespace(node_uid="pi"))

    def __init__(self, coordinator, connection_status):
        self.link = Link(self._on_link)
        self.leaf = coordinator.authority.node()
        self.addresses = {"home:7946": (coordinator.address,)}
        self.order = ("home:7946",)
        self.member = None
        self.workloads = None
        self._coordinator = coordinator
        self._connection_status = connection_status
        self.stored = []
        self.looks, self.elsewhere = 0, None
        self.keeps_renewed = False

    def _on_link(self, event):
        if isinstance(event, Lease) and self.member is not None:
            self.member.lease(held=event.state == "held")

    def tls_identity(self):
        tls = self._coordinator.authority.client_tls(self.leaf)
        return TlsIdentity(tls, self._coordinator.authority.cluster_id, self.leaf.not_after_ms)

    async def copied(self):
        return None

    def names(self):
        return self.order

    async def resolve(self, name):
        if name not in self.addresses:
            raise error("SWL-204", host=name, detail="not known")
        return self.addresses[name]

    def dial(self, address, tls, timeout_s):
        return self.link.dial(address, tls, timeout_ms=int(timeout_s * 1000))

    async def search(self):
        self.looks += 1
        return self.elsewhere

    def learn(self, time_ms):
        self.learned = time_ms

    def now_ms(self):
        return self.learned

    def hello(self):
        return m.Hello(
            PROTOCOL,
            "0",
            "boot",
            "pi",
            PROFILE,
            self.workloads.generation,
            {},
            self.workloads.observations(),
        )

    def welcomed(self, name, settings):
        self._connection_status.welcomed(SystemClock().boot())

    def mesh_hello(self):
        return None

    def handle_mesh_message(self, message):
        raise AssertionError(message)

    def metrics(self):
        return b""

    async def request_renewal(self):
        return _native.KeyPair.generate().csr("pi")

    async def store(self, renewed):
        self.stored.append(renewed)
        return self.keeps_renewed


@contextlib.asynccontextmanager
async def member_of(coordinator, workloads=None):
    connection_status = ConnectionStatus(0.0)
    half = Half(coordinator, connection_status)
    half.workloads = workloads = workloads or Idle()
    member = Member(MemberParts(half, workloads, connection_status, SystemClock(), random.Random(1)))
    half.member, half.connection_status = member, connection_status
    task = asyncio.create_task(member.run())
    half.task = task
    try:
        yield half
    finally:
        member.stop()
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.wait({task}, timeout=5)
            task.cancel()
            await task
        await half.link.stop()


def scenario(work, **options):
    async def wrapped():
        async with Scripted(**options).running() as coordinator, member_of(coordinator) as half:
            return await work(coordinator, half)

    return asyncio.run(wrapped())


def an_assignment(name):
    return Assignment(name, "w", 0, 1, WorkloadSpec(name="w", kind=Kind.PROCESS, command=("true",)))


def test_desired_state_is_applied_in_the_order_it_came():
    async def work(coordinator, half):
        await coordinator.hear(m.Hello)
        guest = coordinator.guests[-1]
        for number in range(2, 30):
            coordinator.say(
                guest, m.Desired(number, number - 1, full=False, assignments=(an_assignment(str(number)),))
            )
        coordinator.say(guest, m.Desired(99, 98, full=False, assignments=()))
        resync = await coordinator.hear(m.Resync)
        return resync, [one.generation for one in half.workloads.applied]

    resync, applied = scenario(work)
    assert applied == list(range(1, 30))
    assert resync.generation == 29


def test_observations_go_out_as_they_come_and_again_after_a_reconnect():
    async def work(coordinator, half):
        await coordinator.hear(m.Hello)
        half.workloads.observe(seen(1), seen(2))
        first = await coordinator.hear(m.Observed)
        coordinator.say(coordinator.guests[-1], m.ObservedAck((("a1", 1, 1),)))
        half.workloads.observe(seen(2, 2))
        second = await coordinator.hear(m.Observed, 2)
        coordinator.close(coordinator.guests[-1])
        hello = await coordinator.hear(m.Hello, 2)
        third = await coordinator.hear(m.Observed, 3)
        return first, second, third, hello

    first, second, third, hello = scenario(work)
    assert first.observations == (seen(1), seen(2))
    assert second.observations == (seen(2, 2),)
    assert third.observations == (seen(2), seen(2, 2))
    assert hello.observed == (seen(2), seen(2, 2))


def test_output_travels_within_its_credit():
    async def work(coordinator, half):
        await coordinator.hear(m.Hello)
        guest = coordinator.guests[-1]
        half.workloads.outputs = {"a": [b"line\n" * 20_000]}
        coordinator.say(guest, stream_messages.LogsOpen(5, "a"))
        coordinator.link.engine.send(guest.conn, _native.KIND_CREDIT, 5, struct.pack(">I", 1 << 20))
        end = await coordinator.hear(stream_messages.StreamClose)
        return end, guest.data

    end, data = scenario(work)
    assert end == stream_messages.StreamClose(5)
    assert {(kind, stream) for kind, stream, _ in data} == {(_native.KIND_DATA, 5)}
    assert b"".join(payload for _, _, payload in data) == b"line\n" * 20_000


def test_a_lease_is_held_and_when_it_lapses_the_dead_connection_is_left():
    async def work(coordinator, half):
        await coordinator.until(lambda: half.workloads.held == [True], "the lease to be held")
        # From here on the coordinator's engine no longer answers heartbeats, as a host that lost its network.
        coordinator.answers[m.Hello] = lambda _guest, _hello: None
        coordinator.link.engine.forget(coordinator.guests[-1].uid)
        coordinator.close(coordinator.guests[-1])
        await coordinator.until(lambda: half.workloads.held == [True, False], "the lease to lapse")
        return half.connection_status.lease

    assert scenario(work, heartbeat_ms=50, lease_ms=600) == "lapsed"


def test_an_earlier_coordinator_is_the_trouble_although_other_addresses_fail_later():
    async def work(coordinator, half):
        challenge, status = coordinator.challenge, half.connection_status
        coordinator.challenge = lambda: challenge(newest=0)
        half.order = ("home:7946", "gone:7946")
        await coordinator.until(lambda: status.trouble, "the trouble")
        return status.trouble.code, status.coordinator

    assert scenario(work) == ("SWL-208", "home:7946")


def test_when_a_coordinator_goes_silent_the_others_are_asked_and_not_that_one():
    async def work(coordinator, half):
        await coordinator.until(lambda: half.connection_status.connected, "the welcome")
        half.order = ("home:7946", "other:7946")
        half.addresses["other:7946"] = half.addresses["home:7946"]
        asked, resolve = [], half.resolve

        async def noted(name):
            asked.append(name)
            return await resolve(name)

        half.resolve = noted
        half.member.unanswered()
        await coordinator.hear(m.Hello, 2)
        return asked

    assert scenario(work) == ["other:7946"]


def test_an_unknown_message_and_a_failed_renewal_do_not_end_the_session():
    async def work(coordinator, half):
        await coordinator.hear(m.Hello)
        await coordinator.until(lambda: half.connection_status.connected, "the welcome")
        guest = coordinator.guests[-1]
        coordinator.link.engine.send(guest.conn, _native.KIND_CONTROL, 0, b"\x81\xa1t\xa8from-now")
        await coordinator.hear(m.Problem)
        half.member.post(RenewalDue())
        await coordinator.until(lambda: half.stored, "the renewed certificate")
        half.workloads.observe(seen(1))
        await coordinator.hear(m.Observed)
        return len(coordinator.guests), half.stored

    guests, stored = scenario(work)
    assert guests == 1
    assert len(stored) == 1


def settled(half) -> bool:
    """Say whether it was welcomed and holds its lease, whichever came first: a renewal before is put off."""
    return half.workloads.held == [True] and half.connection_status.connected


def test_c4_a_renewal_connects_anew_before_it_parts_and_is_no_absence():
    async def work(coordinator, half):
        half.keeps_renewed = True
        await coordinator.until(lambda: settled(half), "a held lease of a welcomed member")
        old = coordinator.guests[-1]
        welcome, ends = coordinator.answers[m.Hello], []

        def note(guest, hello):
            ends.append(old.closed)
            welcome(guest, hello)

        coordinator.answers[m.Hello] = note
        half.member.post(RenewalDue())
        await coordinator.until(lambda: old.closed, "the old connection's end")
        beats = coordinator.link.engine.stats()["heartbeats_in"]
        await coordinator.until(
            lambda: coordinator.link.engine.stats()["heartbeats_in"] > beats + 2, "heartbeats on the new one"
        )
        return ends, list(coordinator.standings), list(half.workloads.held), half.connection_status.connected

    ends, standings, held, connected = scenario(work)
    assert ends == [None]
    assert standings == ["joined"]
    assert held == [True]
    assert connected


def test_a_renewed_node_whose_next_connection_fails_parts_from_the_old_one_too():
    async def work(coordinator, half):
        half.keeps_renewed = True
        await coordinator.until(lambda: settled(half), "a held lease of a welcomed member")
        old = coordinator.guests[-1]
        honest = coordinator.answers[m.Hello]
        coordinator.answers[m.Hello] = lambda guest, _hello: coordinator.close(guest)
        half.member.post(RenewalDue())
        await coordinator.until(lambda: old.closed, "the old connection's end")
        coordinator.answers[m.Hello] = honest
        await coordinator.until(lambda: "back" in coordinator.standings, "its return")
        return list(coordinator.standings)

    assert scenario(work) == ["joined", "suspect", "back"]


def test_every_address_is_tried_and_the_one_that_works_is_kept():
    async def work(coordinator, half):
        await coordinator.hear(m.Hello)
        half.order = ("dead:1", "nowhere:1", "home:7946")
        half.addresses["dead:1"] = ("127.0.0.1:1",)
        coordinator.close(coordinator.guests[-1])
        await coordinator.hear(m.Hello, 2)
        return half.connection_status.coordinator

    assert scenario(work) == "home:7946"


def test_a_cluster_that_answers_nowhere_is_looked_for_and_tried_where_it_was_found(monkeypatch):
    monkeypatch.setattr("swarmlet.agent.connection.reconnect.LOOK_S", 0.5)
    monkeypatch.setattr("swarmlet.agent.connection.reconnect.LOOK_SPREAD_S", 0.0)

    async def work(coordinator, half):
        await coordinator.hear(m.Hello)
        half.addresses = {"moved:7946": half.addresses["home:7946"]}
        half.order, half.elsewhere = ("home:7946", "moved:7946"), "moved:7946"
        half.addresses["home:7946"] = ()
        hidden = half.addresses.pop("moved:7946")
        coordinator.close(coordinator.guests[-1])
        async with asyncio.timeout(20):
            while not half.looks:
                await asyncio.sleep(0.01)
        half.addresses["moved:7946"] = hidden
        await coordinator.hear(m.Hello, 2)
        return half.looks

    assert scenario(work) == 1


def test_being_superseded_does_not_start_a_fight():
    async def work(coordinator, half):
        await coordinator.hear(m.Hello)
        coordinator.say_and_close(coordinator.guests[-1], m.Goodbye("superseded"))
        async with asyncio.timeout(20):
            while half.connection_status.state != "waiting":
                await asyncio.sleep(0.01)
        return half.connection_status.view(SystemClock().boot())

    view = scenario(work)
    assert view.code == "SWL-210"
    assert view.retry_in_seconds > 25


def test_leaving_ends_its_life():
    async def work(coordinator, half):
        await coordinator.hear(m.Hello)
        half.member.leave()
        async with asyncio.timeout(20):
            return await half.task

    assert scenario(work) is Outcome.LEFT


def test_leaving_cuts_a_wait_short():
    async def work(coordinator, half):
        await coordinator.hear(m.Hello)
        coordinator.say_and_close(coordinator.guests[-1], m.Goodbye("superseded"))
        async with asyncio.timeout(20):
            while half.connection_status.state != "waiting":
                await asyncio.sleep(0.01)
            half.member.leave()
            return await half.task

    assert scenario(work) is Outcome.LEFT


def test_a_flood_of_local_news_is_bounded_and_kept():
    async def work(coordinator, half):
        await coordinator.hear(m.Hello)
        for number in range(2000):
            half.workloads.observe(seen(number))
            half.member.post(LeaveAsked() if number == 1999 else RenewalDue())
        await coordinator.hear(m.Leave)
        return sum(len(one.observations) for one in coordinator.heard(m.Observed))

    assert scenario(work) in {0, 2000}


@pytest.mark.parametrize(
    ("end", "code"),
    [
        (End(Outcome.LOST, "connection-refused", ""), "SWL-200"),
        (End(Outcome.LOST, "name-unresolved", "x"), "SWL-204"),
        (End(Outcome.LOST, "SWL-404", "is not here", {"interface": "wlan7"}), "SWL-404"),
        (End(Outcome.LOST, "pin-mismatch", "found=a expected=b"), "SWL-202"),
        (End(Outcome.LOST, "certificate-invalid", "it has expired"), "SWL-211"),
        (End(Outcome.LOST, "lease-lapsed", ""), "SWL-200"),
        (End(Outcome.LOST, "shutdown", ""), "SWL-200"),
        (End(Outcome.LOST, "protocol", "odd"), "SWL-201"),
        (End(Outcome.REFUSED, "certificate-refused", "it has expired"), "SWL-203"),
        (End(Outcome.LOST, "refused", "SWL-116"), "SWL-200"),
        (End(Outcome.LOST, "refused", "SWL-203", {"detail": "it asks too often"}), "SWL-203"),
        (End(Outcome.LOST, "refused", "SWL-203", {"detail": "it expired", "means": "SWL-213"}), "SWL-213"),
        (End(Outcome.LOST, "refused", "SWL-203", {"detail": "x", "means": "SWL-999"}), "SWL-200"),
        (End(Outcome.SUPERSEDED, "superseded", ""), "SWL-210"),
        (End(Outcome.REVOKED, "revoked", ""), "SWL-207"),
    ],
)
def test_every_end_has_words(end, code):
    trouble = trouble_of(end, "10.0.0.1:7946")
    assert isinstance(trouble, SwarmletError)
    assert trouble.code == code
    assert "?" not in trouble.what
    assert trouble.next
