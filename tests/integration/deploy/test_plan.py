"""A program plans and applies deployments, and describes single workloads, against a real coordinator."""

from __future__ import annotations

import datetime as dt
import gc
import subprocess
import sys
from pathlib import Path

import pytest

from swarmlet.client.api import Api
from swarmlet.client.deploy.options import DeployOptions
from swarmlet.client.deploy.plan import apply, plan
from swarmlet.client.deploy.single import request_of
from swarmlet.errors import SwarmletError
from tests.integration.harness import World


class Lines(list[str]):
    say = warn = list.append


@pytest.fixture
def api(world: World, monkeypatch: pytest.MonkeyPatch) -> Api:
    world.start_coordinator()
    monkeypatch.chdir(world.directory)
    return Api(str(world.cluster_dir / "admin.sock"))


def test_only_applying_a_plan_changes_the_cluster(
    api: Api, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("TAG", "of-the-process")
    content = {
        "name": "shop",
        "services": {"web": {"image": "web:${TAG}", "secrets": ["key"]}},
        "secrets": {"key": {"environment": "KEY"}},
    }
    options = DeployOptions(detach=True, environment={"TAG": "2", "KEY": "hidden"})
    gc.disable()
    try:
        planned = plan(api, content, options, Lines())
        assert not gc.isenabled()
    finally:
        gc.enable()
    assert [item.change for item in planned.preview().items] == ["create"]
    assert (api.workloads.list().items, api.secrets.list().items) == ((), ())
    assert "hidden" not in repr(planned)

    assert not apply(planned).dry_run
    assert [item.spec.image for item in api.workloads.list().items] == ["web:2"]
    assert len(api.secrets.list().items) == 1
    assert capsys.readouterr() == ("", "")

    with pytest.raises(SwarmletError, match="did you mean image") as refusal:
        plan(api, {"workloads": {"web": {"imgae": "web"}}}, options, Lines())
    assert refusal.value.code == "SWL-405"


def test_the_fields_of_one_workload_become_its_request(api: Api) -> None:
    Path("job.py").write_text("print(1)")
    fields = {"kind": "python", "source": Path("job.py"), "stop_grace": dt.timedelta(minutes=1), "user": None}
    request = request_of(api, fields | {"resources": {"memory": "64m"}}, Lines())
    assert (request.name, request.command, request.stop_grace_s) == ("", ("job.py",), 60)
    assert api.deployments.content(request.files[0].digest).whole

    with pytest.raises(SwarmletError) as refusal:
        request_of(api, {"name": "web", "image": "web", "replicsa": 2}, Lines())
    assert refusal.value.what.endswith(": replicsa: unknown field; did you mean replicas?")
    for wrong in ({"name": "No Name"}, {"env": {"A": object()}}, {"source": "missing"}):
        with pytest.raises(SwarmletError):
            request_of(api, {"command": ["id"], **wrong}, Lines())


def test_planning_imports_nothing_that_only_linux_has(api: Api, world: World) -> None:
    program = """
import sys, types
sys.modules.update(dict.fromkeys(["fcntl", "termios", "pwd", "grp", "resource", "swarmlet._native"]))
from swarmlet.client.api import Api
from swarmlet.client.deploy.options import DeployOptions
from swarmlet.client.deploy.plan import plan
reporter = types.SimpleNamespace(say=print, warn=print)
for content in {"workloads": {"a": {"image": "a"}}}, {"services": {"a": {"image": "a", "volumes": ["d:/d"]}}}:
    plan(Api(sys.argv[1]), content, DeployOptions(), reporter).preview()
assert not {"argparse", "swarmlet.cli", "swarmlet.hardware"} & sys.modules.keys()
"""
    words = [sys.executable, "-c", program, str(world.cluster_dir / "admin.sock")]
    done = subprocess.run(words, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
