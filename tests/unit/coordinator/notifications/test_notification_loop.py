"""One message for each cause and one when it is over, with the real store and a clock that the test turns."""

from __future__ import annotations

import contextlib
from dataclasses import replace

import pytest

from swarmlet.clock import SystemClock
from swarmlet.coordinator.control import notifications
from swarmlet.coordinator.control.notification_loop import NotificationLoop
from swarmlet.coordinator.notifications import messages
from swarmlet.coordinator.notifications.delivery import Outcome
from swarmlet.coordinator.views.problems.full_disks import describe_own_disk
from swarmlet.model.causes import Cause, CauseKind
from swarmlet.model.health import Health, Reading
from swarmlet.model.membership import NodeState
from swarmlet.model.notes import Note
from swarmlet.model.problems import ProblemKind
from swarmlet.model.runs import Ran
from swarmlet.model.states import AssignmentState
from swarmlet.workloads.health.rules import with_output
from tests.fakes.mesh import QuietMesh
from tests.fakes.records import AGENT
from tests.unit.coordinator.api.test_api import api, services_of
from tests.unit.coordinator.api.test_conditions import WEB, deploy, observe, updated
from tests.unit.coordinator.api.test_problems import SERVICE, listed, replicas, started, turn

URL = "ntfy://127.0.0.1:9/hidden-topic"


class Home(SystemClock):
    """A cluster with one receiver, whose messages stay here; ``test_delivery.py`` sends real ones."""

    def __init__(self) -> None:
        self.ahead_ms, self.failure, self.notes, self.sent = 0, "", [], []

    def wall_ms(self) -> int:
        return super().wall_ms() + self.ahead_ms

    async def deliver(self, url, due) -> Outcome:
        assert url == URL
        self.sent += [] if self.failure else due
        return Outcome("ntfy", 0 if self.failure else len(due), self.failure, self.failure == "error=400")

    def restart(self) -> None:
        async def notes():
            return self.notes

        self.services = replace(
            services_of(self.client.parts, self.client.nodes, QuietMesh()), clock=self, notes=notes
        )
        self.loop = NotificationLoop(self.services)

    async def titles(self, seconds: int) -> list[str]:
        """Let time pass, and return the titles of the new messages."""
        before = len(self.sent)
        for _ in range(seconds // 5):
            await self.loop.look()
            await self.loop.send_due()
            self.ahead_ms += 5000
        return [message.title.removeprefix("test: ") for message in self.sent[before:]]


@pytest.fixture
def opened(tmp_path, monkeypatch):
    @contextlib.asynccontextmanager
    async def open_home():
        home = Home()
        monkeypatch.setattr(notifications, "deliver", home.deliver)
        async with api(tmp_path) as home.client:
            assert (await home.client.ask("PUT", "/v1/receivers/phone", {"url": URL}))[0] == 200
            home.restart()
            yield home, home.client

    return open_home


async def test_97_devices_that_go_down_one_by_one_are_one_message_and_one_when_they_are_back(opened) -> None:
    async with opened() as (home, client):
        uids = [await client.parts.join(f"till-{number}") for number in range(100)]
        await turn(client, uids[:97], NodeState.SUSPECT)
        for some in (uids[:1], uids[1:40], uids[40:90]):
            await turn(client, some, NodeState.DOWN)
            assert await home.titles(15) == []
        await turn(client, uids[90:97], NodeState.DOWN)
        assert await home.titles(20) == ["97 nodes are down"]
        assert "Nodes: till-0, till-1" in home.sent[0].body
        await turn(client, uids[97:98], NodeState.DOWN)
        await turn(client, uids[:50], NodeState.READY)
        assert await home.titles(90) == []
        await turn(client, uids[50:98], NodeState.READY)
        assert await home.titles(90) == ["Resolved: 97 nodes are down"]


async def test_a_second_device_is_told_and_a_short_absence_is_not(opened) -> None:
    async with opened() as (home, client):
        pi, nas, laptop = [await client.parts.join(name) for name in ("pi", "nas", "laptop")]
        await turn(client, [laptop], NodeState.DOWN)
        assert await home.titles(5) == []
        await turn(client, [laptop], NodeState.READY)
        await turn(client, [pi], NodeState.DOWN)
        assert await home.titles(60) == ["pi is down"]
        await turn(client, [nas], NodeState.DOWN)
        assert await home.titles(60) == ["nas is down"]


async def test_a_restart_repeats_nothing_and_forgets_nothing(opened) -> None:
    async with opened() as (home, _):
        home.notes = [Note("backup:db", "the backup of db failed", kind=ProblemKind.BACKUP_MISSED)]
        assert await home.titles(20) == ["the backup of db failed"]
        known, home.notes = home.notes, []
        home.restart()
        assert await home.titles(100) == []  # it has not been tried again yet
        home.notes = [known[0]._replace(summary="the backup of db is 3 h overdue")]
        assert await home.titles(100) == []
        home.notes = []
        assert await home.titles(70) == ["Resolved: the backup of db failed"]
        home.restart()
        assert await home.titles(200) == []


async def test_a_schedule_that_runs_every_minute_is_resolved_and_reported_again(opened, monkeypatch) -> None:
    async with opened() as (home, client):
        client.parts.cluster.put_agent(await client.parts.join("pi"), AGENT)
        monkeypatch.setattr(client.parts.clock, "wall_ms", home.wall_ms)
        job = {
            "name": "dump",
            "kind": "process",
            "command": ["true"],
            "mode": "cron",
            "schedule": "* * * * *",
        }
        (key,) = await started(client, job)
        for runs, code in enumerate((1, 0, 0, 0, 1)):
            await observe(client, key, AssignmentState.RUNNING, restarts=runs)
            await home.titles(10)
            run = Ran(home.wall_ms() // 1000, home.wall_ms(), f"exit code {code}", code, failed=bool(code))
            await observe(client, key, AssignmentState.PREPARING, restarts=runs + 1, runs=(run,))
            await home.titles(50)
        assert [one.title.split()[1] for one in home.sent] == ["The", "Resolved:", "Again:"]


async def test_a_service_that_keeps_ending_is_one_message(opened) -> None:
    async with opened() as (home, client):
        await client.parts.join("pi")
        (replica,) = await started(client, {**SERVICE, "name": "shop"})
        for restarts in range(1, 6):
            await client.parts.observe(
                replica, AssignmentState.PREPARING, restarts=restarts, reason="exit code 1"
            )
            await home.titles(20)
            await client.parts.observe(replica, AssignmentState.RUNNING, restarts=restarts)
            await home.titles(20)
        await home.titles(60)
        assert [one.title for one in home.sent] == ["test: shop is down", "test: Resolved: shop is down"]


async def test_what_was_put_away_is_not_told(opened) -> None:
    async with opened() as (home, client):
        await turn(client, [await client.parts.join("pi")], NodeState.DOWN)
        (problem,) = await listed(client)
        await client.ask("POST", f"/v1/problems/{problem['problem_id']}/dismissal", {})
        assert await home.titles(60) == []


async def test_a_receiver_that_is_away_is_a_problem_and_gets_its_messages_later(opened) -> None:
    async with opened() as (home, client):
        home.failure = "Connection refused"
        await turn(client, [await client.parts.join("pi")], NodeState.DOWN)
        assert await home.titles(60) == []
        assert [note.summary for note in home.services.outbox.notes()] == [
            "notifications cannot be delivered to phone"
        ]
        home.restart()
        home.failure = ""
        assert await home.titles(60) == ["pi is down"]


async def test_many_causes_at_once_are_one_message(opened) -> None:
    async with opened() as (home, _):
        home.notes = [Note(f"n{number}", f"thing {number} is wrong") for number in range(40)]
        assert await home.titles(150) == ["Problems: 40 new"]
        assert home.sent[0].tone == "warning"
        assert "and 16 more" in home.sent[0].body


async def test_a_url_is_in_no_answer_and_not_in_the_database(opened, tmp_path) -> None:
    async with opened() as (home, client):
        answers = [await client.ask("GET", path) for path in ("/v1/receivers", "/v1/audit")]
        answers.append(await client.ask("POST", "/v1/receivers/phone/trial", {}))
        answers.append(await client.ask("PUT", "/v1/receivers/phone", {"url": URL * 200}))
        assert [status for status, _ in answers] == [200, 200, 200, 400]
        assert home.sent[0].title == f"test: {messages.trial('').title}"
        assert "hidden-topic" not in str(answers)
        assert not any(b"hidden-topic" in path.read_bytes() for path in tmp_path.rglob("cluster.db*"))
        assert (await client.ask("DELETE", "/v1/receivers/phone", {}))[1]["items"] == []
        assert (await client.ask("POST", "/v1/receivers/phone/trial", {}))[0] == 404


async def test_a_node_that_comes_and_goes_is_told_once_as_such(opened) -> None:
    async with opened() as (home, client):
        pi = await client.parts.join("pi")
        for _ in range(8):
            await turn(client, [pi], NodeState.DOWN, home.ahead_ms)
            await home.titles(40)
            await turn(client, [pi], NodeState.READY, home.ahead_ms)
            await home.titles(90)
        assert [one.title for one in home.sent] == [
            "test: pi is down",
            "test: Resolved: pi is down",
            "test: Again: pi is down",
        ]
        assert await home.titles(600) == ["Resolved: pi is down"]


async def test_a_service_that_was_stopped_is_not_called_fixed(opened) -> None:
    async with opened() as (home, client):
        await client.parts.join("pi")
        (replica,) = await started(client, {**SERVICE, "name": "shop"})
        await client.parts.observe(replica, AssignmentState.PREPARING, restarts=1, reason="exit code 1")
        assert await home.titles(60) == ["shop is down"]
        await client.ask("POST", "/v1/workloads/shop/stop", {})
        assert await home.titles(90) == ["Closed: shop is down"]


async def test_failed_updates_of_a_service_that_is_then_stopped_are_closed_by_one_message(opened) -> None:
    async with opened() as (home, client):
        client.parts.cluster.put_agent(await client.parts.join("pi"), AGENT)
        workload_id, new = await updated(client)
        for version in (3, 0):
            await observe(client, new, AssignmentState.FAILED, exit_code=1, reason="exit code 1")
            await client.parts.until(lambda: not client.parts.cluster.workloads[workload_id].rollout.active)
            assert await home.titles(20) == ["The update of shop/web failed"]
            if version:
                await deploy(client, {**WEB, "command": ["third"], "update": {"order": "start-first"}})
                (new,) = await replicas(client, workload_id, version=version)
        await client.ask("POST", "/v1/workloads/web/stop", {})
        assert await home.titles(90) == ["Closed: The update of shop/web failed"]


async def test_a_broken_domain_is_one_message_and_not_over_while_its_node_is_down(opened) -> None:
    async with opened() as (home, client):
        pi = await client.parts.join("pi")
        await started(client, {**SERVICE, "name": "wiki", "domains": [{"name": "wiki.example.com"}]})
        assert await home.titles(200) == ["wiki cannot be reached"]
        await turn(client, [pi], NodeState.DOWN)
        assert await home.titles(200) == ["pi is down"]
        await turn(client, [pi], NodeState.READY)
        assert await home.titles(200) == ["Resolved: pi is down"]


async def test_services_that_their_node_interrupts_one_by_one_are_one_message(opened) -> None:
    removed = {"reason": "its container was removed", "cause": Cause(CauseKind.INTERRUPTED, retry_s=1)}
    async with opened() as (home, client):
        await client.parts.join("pi")
        for name in "abcdef":
            (replica,) = await started(client, {**SERVICE, "name": name})
            await client.parts.observe(replica, AssignmentState.PREPARING, restarts=1, **removed)
            await home.titles(40)
        assert len(home.sent) == 1


async def test_what_a_health_check_printed_is_in_the_problem_and_not_in_its_message(opened) -> None:
    reason, cause = with_output("health check failed: psql ended with exit code 2", "no table customers")
    async with opened() as (home, client):
        client.parts.cluster.put_agent(await client.parts.join("pi"), AGENT)
        (replica,) = await started(client, {**SERVICE, "name": "db", "health": {"command": ["psql"]}})
        await client.parts.observe(replica, AssignmentState.RUNNING, reason=reason, cause=cause)
        assert await home.titles(40) == ["db is unhealthy"]
        assert (await listed(client))[0]["detail"] == reason
        assert home.sent[0].body.startswith("health check failed: psql ended with exit code 2\n")


async def test_a_message_that_is_refused_does_not_block_later_ones(opened) -> None:
    async with opened() as (home, _):
        home.failure, home.notes = "error=400", [Note("a", "first", kind=ProblemKind.BACKUP_MISSED)]
        assert await home.titles(10) == []
        assert [note.summary for note in home.services.outbox.notes()] == [
            "notifications cannot be delivered to phone"
        ]
        home.failure, home.notes = "", [*home.notes, Note("b", "second", kind=ProblemKind.BACKUP_MISSED)]
        assert await home.titles(10) == ["second"]
        assert home.services.outbox.notes() == []


async def test_a_full_disk_that_a_node_and_then_its_coordinator_notice_is_one_message(opened) -> None:
    async with opened() as (home, client):
        uid = await client.parts.join("server")
        readings = {uid: (1500, Reading(health=Health.FAILING, disk_free=0))}
        client.nodes.heartbeats = lambda _uids: readings
        assert await home.titles(200) == ["server needs attention"]
        home.notes = [describe_own_disk("/var/lib/stratoswarm", [uid])]
        assert await home.titles(600) == []
        home.restart()
        assert await home.titles(600) == []
        home.notes = []
        readings.clear()
        assert await home.titles(200) == ["Resolved: server needs attention"]
