"""A file that reads differently than before changes no variable's value, and reruns no job."""

import pytest

from swarmlet.model.states import AssignmentState
from tests.fakes.records import profile
from tests.unit.coordinator.api.test_api import api
from tests.unit.coordinator.control.deployments.test_deploy import deploy, placed, shown

JOB = {"name": "job", "kind": "container", "image": "app", "mode": "batch", "restart": "never"}


@pytest.mark.parametrize(
    ("changes", "is_rerun"),
    [
        ({"container": {"cap_drop": ["ALL"], "shm_mb": 16}}, False),
        ({"together": {}}, False),
        ({"mode": "service", "together": {}}, False),
        ({"container": {"entrypoint": ["other"]}}, True),
        ({"command": ["again"]}, True),
        ({"env": {"STEP": "2"}}, True),
        ({"volumes": [{"name": "data", "path": "/data"}]}, True),
    ],
    ids=str,
)
async def test_a_finished_job_runs_again_only_for_other_work(tmp_path, changes, is_rerun) -> None:
    async with api(tmp_path) as client:
        await client.parts.join("pi", profile=profile("pi", engine="docker"), capabilities=("docker",))
        await deploy(client, JOB, compose="fitting")
        await placed(client, "job", 1)
        (replica,) = (await shown(client, "job"))["assignments"]
        await client.parts.observe(replica["assignment_id"], AssignmentState.SUCCEEDED, exit_code=0)
        again = await deploy(client, JOB | changes, compose="fitting")
        assert (again["job"]["change"] != "unchanged") is is_rerun


@pytest.mark.parametrize(("was_deployed", "value"), [(True, "010"), (False, "8")])
async def test_an_unquoted_variable_keeps_the_value_with_which_it_runs(tmp_path, was_deployed, value) -> None:
    db = JOB | {"name": "db", "mode": "service", "restart": "always", "env": {"KEY": "010"}}
    async with api(tmp_path) as client:
        if was_deployed:
            await deploy(client, db, compose="fitting")
        await deploy(client, db, compose="fitting", unquoted={"db": ["KEY"]})
        workload_id = (await shown(client, "db"))["workload_id"]
        assert client.parts.cluster.whole_spec(workload_id).env == {"KEY": value}
