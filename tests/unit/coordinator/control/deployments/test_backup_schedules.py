"""A backup or a stopped app may have several backup schedules, which a deployment would refuse."""

from __future__ import annotations

from swarmlet.coordinator.control.deployments.backup_schedules import unified
from swarmlet.model.requests import DeployRequest
from swarmlet.model.spec import BackupPolicy, Mode
from swarmlet.model.workload import Kind, RestartPolicy
from swarmlet.model.workload_requests import SubmitRequest


def test_an_old_run_of_a_task_gets_the_schedule_of_a_service_and_each_keeps_its_command() -> None:
    old, new = BackupPolicy((), "0 4 * * *", keep=2), BackupPolicy(("dump",), "0 5 * * *", keep=30)
    workloads = (
        SubmitRequest(kind=Kind.PROCESS, name="migrate", mode=Mode.BATCH, backup=old),
        SubmitRequest(kind=Kind.PROCESS, name="db", restart=RestartPolicy.ALWAYS, backup=new),
    )
    request = unified(DeployRequest(app="shop", workloads=workloads), ())
    assert [one.backup for one in request.workloads] == [BackupPolicy((), "0 5 * * *", keep=30), new]
