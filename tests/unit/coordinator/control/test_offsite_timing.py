"""When an off-site copy is due."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from swarmlet.coordinator.control.offsite.timing import is_due
from swarmlet.model.rollout import Rollout
from swarmlet.model.runs import Ran
from swarmlet.model.spec import Folder, Mode, Schedule
from swarmlet.model.states import AssignmentState
from swarmlet.model.volumes import Kept, Verified
from tests.fakes.records import assignment, node, profile, workload
from tests.unit.coordinator.state.test_retention import cluster

MINUTE_MS, ASKED_MS = 60_000, 1_000_000_000
HERE, ELSEWHERE = Verified("uid-n", "backups"), Verified("uid-n", "usb")


@pytest.mark.parametrize(
    ("minutes", "exit_code", "backup", "due"),
    [
        (5, 0, None, False),
        (5, 0, HERE, True),
        (5, 0, ELSEWHERE, False),
        (5, 0, Verified(), False),  # into a file
        (0.5, None, HERE, False),  # the last one is about to begin
        (5, "running", HERE, False),
        (10, 1, None, False),
        (20, 1, None, True),
        (23 * 60, 0, None, False),
        (24 * 60, 0, None, True),
    ],
)
def test_a_copy_follows_a_backup_a_failure_or_a_day(minutes, exit_code, backup, due) -> None:
    fields = {"mode": Mode.CRON, "schedule": Schedule("0 6 * * *"), "constraints": ("id==uid-n",)}
    row = workload("offsite", folders=(Folder("backups", "/data/backups"),), **fields)
    row = replace(row, rollout=Rollout(asked=ASKED_MS // 1000))
    runs = (
        (Ran(ASKED_MS // 1000, ASKED_MS + 1000, "", exit_code, bool(exit_code)),)
        if exit_code in {0, 1}
        else ()
    )
    state = AssignmentState.RUNNING if exit_code == "running" else AssignmentState.PREPARING
    found = cluster(workloads=[row], assignments=[assignment("offsite", state=state, runs=runs)])
    volumes = (Kept("db", 0, "data", 1, 0, ASKED_MS + 5000, verified=backup),) if backup else ()
    found.nodes["uid-n"] = node(profile=replace(profile("n"), volumes=volumes))
    assert is_due(found, row, ASKED_MS + int(minutes * MINUTE_MS)) is due
    if backup is HERE:  # also once the volume was removed
        found.nodes["uid-n"] = node()
        found.backups_written_ms["uid-n", "backups"] = ASKED_MS + 5000
        assert is_due(found, row, ASKED_MS + int(minutes * MINUTE_MS)) is due
