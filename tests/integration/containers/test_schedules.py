"""A scheduled container on a real engine: its run outlives the agent, and news of its clock."""

from __future__ import annotations

import asyncio
import time
import uuid
from pathlib import Path

import docker
import pytest

from swarmlet.model.cron import last_run
from swarmlet.model.spec import Schedule
from swarmlet.model.states import AssignmentState as State
from swarmlet.model.workload import Assignment
from swarmlet.workloads.containers import identity
from tests.fakes.images import built_image, no_containers_left
from tests.integration.workload_node import workload_node
from tests.unit.workloads.samples import assignment

pytestmark = [pytest.mark.docker, pytest.mark.timeout(180)]


def test_a_run_goes_on_through_a_restart_of_the_agent_and_counts_once(tmp_path: Path) -> None:
    now, uid = int(time.time()), str(uuid.uuid4())
    label = f"{identity.LABEL_NODE}={uid}"
    client = docker.APIClient(version="auto", timeout=60)

    def work(*shifts: tuple[int, int]) -> Assignment:
        hourly = Schedule("0 * * * *", since=now - 7200, shifts=shifts)
        return assignment(image=image, command=("sleep", "forever"), schedule=hourly)

    async def act() -> None:
        async with workload_node(tmp_path / "data", uid=uid) as node:
            await node.run(work())  # a run was due before the node had it
            await node.until_state(State.RUNNING)
        (before,) = client.containers(filters={"label": label})
        async with workload_node(tmp_path / "data", uid=uid) as node:
            await node.run(work((0, 0), (now + 10**7, 3600)))
            await node.until_state(State.RUNNING)
            assert [one["Id"] for one in client.containers(filters={"label": label})] == [before["Id"]]
            client.kill(before["Id"])
            (ran,) = (await node.until_state(State.PREPARING)).runs
            assert (ran.due, ran.exit_code, ran.failed) == (
                last_run(Schedule("0 * * * *"), 0, now),
                137,
                True,
            )

    with built_image(tmp_path) as image, no_containers_left(label):
        asyncio.run(act())
    client.close()
