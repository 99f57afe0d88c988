"""Backups at set times: when one is due, and what is said when it fails."""

from __future__ import annotations

import asyncio

import pytest

from swarmlet.coordinator.apps.operations import Claim
from swarmlet.coordinator.nodes.volume_records import volumes_command
from swarmlet.coordinator.transfers import schedule
from swarmlet.coordinator.transfers.application_lookup import application_of
from swarmlet.coordinator.transfers.schedule import is_due
from swarmlet.model.devices import Lent
from swarmlet.model.spec import BackupPolicy
from swarmlet.model.volumes import Kept
from tests.fakes.mesh import QuietMesh
from tests.fakes.waiting import until
from tests.unit.coordinator.api.test_api import api, services_of
from tests.unit.coordinator.control.deployments.test_deploy import deploy, placed
from tests.unit.coordinator.control.test_volumes import DB, ready

HOUR_MS, DAY_MS = 3_600_000, 86_400_000


async def sharing(client, name: str) -> str:
    """Join a node that shares the host folder ``shelf``, and return its uid."""
    await ready(client, name)
    (uid,) = (uid for uid, node in client.parts.cluster.nodes.items() if node.name == name)
    client.parts.cluster.put_devices(uid, (Lent("shelf", path="/shelf"),))
    return uid


@pytest.mark.parametrize(
    ("backed_up_h", "now_h", "zone", "due"),
    [
        (2, 2.9, "UTC", False),
        (2, 3, "UTC", True),
        (3, 26.9, "UTC", False),
        (3, 200, "UTC", True),  # it was missed
        (2, 3, "Asia/Tokyo", False),
        (2, 18, "Asia/Tokyo", True),
        (None, 3, "UTC", True),
    ],
)
async def test_a_backup_is_due_once_a_time_has_passed_since_the_last(tmp_path, backed_up_h, now_h, zone, due):
    async with api(tmp_path) as client:
        await ready(client, "a")
        await deploy(client, DB)
        await placed(client, "db", 1)
        cluster, policy = client.parts.cluster, BackupPolicy(schedule="0 3 * * *", timezone=zone, folder="f")
        (node,), (row,) = cluster.nodes.values(), cluster.workloads.values()
        midnight_ms = (row.created_ms // DAY_MS + 1) * DAY_MS
        now_ms = midnight_ms + int(now_h * HOUR_MS)
        assert not is_due(cluster, application_of(cluster, row), policy, now_ms), "it has no volume yet"
        backed_up_ms = 0 if backed_up_h is None else midnight_ms + backed_up_h * HOUR_MS
        kept = (Kept("db", 0, "data", 1, 0, backed_up_ms),)
        await client.parts.state_writer.apply(volumes_command(node, kept, now_ms))
        assert is_due(cluster, application_of(cluster, row), policy, now_ms) is due


async def test_a_backup_that_is_overdue_or_fails_is_told_and_not_tried_again_at_once(tmp_path, monkeypatch):
    async with api(tmp_path) as client:
        parts = client.parts
        await sharing(client, "a")
        await deploy(client, {**DB, "backup": {"schedule": "* * * * *", "folder": "shelf"}})
        await placed(client, "db", 1)
        (node,) = parts.cluster.nodes.values()
        await parts.state_writer.apply(
            volumes_command(node, (Kept("db", 0, "data", 1, 0, 1),), parts.clock.wall_ms())
        )
        transfers, moved = services_of(parts, client.nodes, QuietMesh()).transfers, asyncio.Event()
        move = transfers.jobs.add(
            "move", "a move that hangs", Claim.of_rows(parts.cluster.workloads.values())
        )
        transfers.jobs.launch(move, lambda _job: moved.wait())
        transfers.look()
        assert transfers.notes() == ()
        with monkeypatch.context() as patch:
            patch.setattr(schedule, "OVERDUE_S", -1)
            (note,) = transfers.notes()
        assert (note.kind, note.detail) == (
            "backup-missed",
            "the backup is waiting for another volume transfer to finish",
        )
        del parts.cluster.agents[node.node_uid]
        moved.set()
        (note,) = await until(lambda: transfers.look() or transfers.notes())
        assert "failed, and will be retried" in note.summary
        assert "has not connected" in note.detail
        assert note.step.endswith("  stratoswarm backup shop --folder shelf")
        transfers.look()
        assert len(transfers.jobs.views()) == 2
        monkeypatch.setattr(schedule, "_RETRY_S", 0.0)
        await until(lambda: transfers.look() or len(transfers.jobs.views()) > 2)
        assert transfers.notes() == (note,)
        await deploy(client, DB)
        await until(lambda: transfers.look() or not transfers.notes())


@pytest.mark.parametrize(("verb", "body"), [("stop", None), ("scale", {"replicas": 0})])
async def test_a_backup_waits_for_the_service_of_its_command_and_names_one_without_replicas(
    tmp_path, monkeypatch, verb, body
):
    async with api(tmp_path) as client:
        parts, policy = client.parts, {"schedule": "* * * * *", "folder": "shelf"}
        await sharing(client, "a")
        await deploy(
            client,
            {**DB, "backup": policy | {"command": ["dump"]}},
            {**DB, "name": "files", "backup": policy},
        )
        await placed(client, "db", 1)
        await placed(client, "files", 1)
        (node,) = parts.cluster.nodes.values()
        kept = tuple(Kept(name, 0, "data", 1, 0, 1) for name in ("db", "files"))
        await parts.state_writer.apply(volumes_command(node, kept, parts.clock.wall_ms()))
        transfers = services_of(parts, client.nodes, QuietMesh()).transfers
        monkeypatch.setattr(schedule, "_COMMAND_WAIT_S", -1)
        transfers.look()
        assert [note.detail for note in transfers.notes()] == [
            "db must be running for its backup command, but is not"
        ]
        assert not transfers.jobs.views()
        await client.ask("POST", f"/v1/workloads/db/{verb}", body)
        transfers.look()
        assert len(transfers.jobs.views()) == 1
        lacking = ["the scheduled backups of shop do not include db, which is stopped"] * (verb == "scale")
        assert [note.summary for note in transfers.notes()] == lacking
        transfers.jobs.stop()


async def test_a_backup_waits_for_an_update_but_not_for_ever(tmp_path, monkeypatch):
    async with api(tmp_path) as client:
        parts, db = client.parts, {**DB, "backup": {"schedule": "* * * * *", "folder": "shelf"}}
        await ready(client, "a")
        await deploy(client, db)
        await placed(client, "db", 1)
        (node,) = parts.cluster.nodes.values()
        await parts.state_writer.apply(
            volumes_command(node, (Kept("db", 0, "data", 1, 0, 1),), parts.clock.wall_ms())
        )
        await deploy(client, {**db, "env": {"VERSION": "2"}})
        transfers = services_of(parts, client.nodes, QuietMesh()).transfers
        transfers.look()
        assert len(transfers.jobs.views()) == 0
        monkeypatch.setattr(schedule, "_UPDATE_WAIT_S", 0)
        transfers.look()
        assert len(transfers.jobs.views()) == 1


async def test_a_schedule_without_exactly_one_folder_is_a_problem_before_it_is_due(tmp_path):
    async with api(tmp_path) as client:
        transfers = services_of(client.parts, client.nodes, QuietMesh()).transfers
        policy = {"schedule": "0 4 29 2 *", "folder": "shelf"}
        await deploy(client, {**DB, "backup": policy})
        transfers.look()
        assert [note.detail for note in transfers.notes()] == ["no node shares a host folder named shelf"]
        await sharing(client, "a")
        assert transfers.notes() == ()
        await sharing(client, "b")
        (note,) = transfers.notes()
        assert (note.summary, note.detail) == (
            "the scheduled backups of shop will fail",
            "a, b all share shelf",
        )
        assert "node: a" in note.step
        await deploy(client, {**DB, "backup": policy | {"node": "a"}})
        transfers.look()
        assert transfers.notes() == ()
