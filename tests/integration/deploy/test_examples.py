"""The examples of ``deploy/examples`` do what they say, some without what only a few devices have."""

from __future__ import annotations

import os
import shutil
import zipfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.integration.harness import World, eventually
from tests.integration.home import home_in
from tests.integration.interpreters import use_open_python

pytestmark = pytest.mark.timeout(180)
EXAMPLES = Path(__file__).parents[3] / "deploy/examples"
THERMAL = Path("/sys/class/thermal/thermal_zone0/temp")


@pytest.fixture(scope="module")
def world(tmp_path_factory: pytest.TempPathFactory) -> Iterator[World]:
    """A cluster of ``up`` with one device."""
    with home_in(tmp_path_factory.mktemp("examples")) as made:
        use_open_python(made)
        made.up()
        made.device("pi", token=made.token())
        made.wait_state("pi", "ready")
        yield made


def written(world: World, name: str) -> list[str]:
    """Return the lines that a workload wrote, without who wrote them."""
    lines = world.stratoswarm("logs", name).stdout.splitlines()
    return [line.rpartition(" | ")[2] for line in lines]


def test_each_task_of_the_batch_is_told_its_number(world: World) -> None:
    world.stratoswarm_ok("deploy", str(EXAMPLES / "batch.yaml"))
    eventually(lambda: world.workload("thumbs")["state"] == "succeeded", "all tasks", 90)
    assert sorted(written(world, "thumbs")) == sorted(f"picture {number} of 20" for number in range(20))


def test_the_daemon_runs_on_each_node(world: World) -> None:
    world.stratoswarm_ok("deploy", str(EXAMPLES / "everywhere.yaml"))
    replicas = {replica["node"]: replica["state"] for replica in world.workload("load")["assignments"]}
    assert replicas == {node["name"]: "running" for node in world.ask("/v1/nodes")["items"]}
    assert len(replicas) == 2


def test_the_program_is_brought_with_its_words(world: World) -> None:
    world.stratoswarm_ok("deploy", str(EXAMPLES / "program.yaml"))
    eventually(lambda: any("Hello" in line for line in written(world, "greeter")), "its greeting")


def test_the_web_server_answers_in_every_copy(world: World) -> None:
    world.stratoswarm_ok("deploy", str(EXAMPLES / "web.yaml"))
    web = world.workload("web")
    assert (web["running"], web["state"]) == (3, "running")
    assert all(one["healthy"] for one in web["assignments"])


def test_the_python_program_finds_its_package(
    world: World, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with zipfile.ZipFile(tmp_path / "paho_mqtt-2.1.0-py3-none-any.whl", "w") as wheel:
        info = "paho_mqtt-2.1.0.dist-info"
        wheel.writestr("paho/mqtt/publish.py", "")
        wheel.writestr(f"{info}/METADATA", "Metadata-Version: 2.1\nName: paho-mqtt\nVersion: 2.1.0\n")
        wheel.writestr(f"{info}/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
        wheel.writestr(f"{info}/RECORD", "")
    for name, value in (("CONFIG_FILE", os.devnull), ("NO_INDEX", "1"), ("FIND_LINKS", str(tmp_path))):
        monkeypatch.setenv(f"PIP_{name}", value)
    folder = tmp_path / "garden"
    shutil.copytree(EXAMPLES, folder)
    text = (folder / "climate.yaml").read_text()
    assert "    constraints: [device==raspberry_pi*]\n" in text
    (folder / "here.yaml").write_text(text.replace("device==raspberry_pi*", "name==pi"))
    world.stratoswarm_ok("deploy", "--detach", str(folder / "here.yaml"))
    # A machine without a sensor tells which one it lacks: the package was found before that.
    told = " C" if THERMAL.exists() else str(THERMAL)
    eventually(lambda: any(told in line for line in written(world, "climate")), "the temperature")
