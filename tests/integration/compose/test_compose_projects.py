"""Compose projects of several files, with secrets, builds and devices, on a node with a real engine."""

from __future__ import annotations

import contextlib
import re
import uuid
from collections.abc import Iterator
from pathlib import Path

import docker
import docker.errors
import pytest

from tests.fakes.images import built_image, shell_image
from tests.integration.harness import World, eventually
from tests.integration.home import Home

pytestmark = [pytest.mark.docker, pytest.mark.timeout(240)]


def prints(world: World, name: str, *words: str) -> None:
    """Wait until a workload has written some words."""

    def written() -> bool:
        text = world.stratoswarm("logs", name).stdout
        return all(word in text for word in words)

    eventually(written, f"{name} writing {words}")


def test_a_project_of_several_files_runs_with_its_secrets_and_a_changed_one_is_an_update(
    home: Home, tmp_path: Path
) -> None:
    home.up()
    folder = tmp_path / "shop"
    (folder / "common").mkdir(parents=True)
    with built_image(tmp_path) as image:
        (folder / "common" / "base.yaml").write_text(
            f"services: {{sum: {{image: {image}, environment: {{ONE: '1'}}, env_file: base.env}}}}"
        )
        (folder / "common" / "base.env").write_text("FILE=read\n")
        (folder / "compose.yaml").write_text("""
services:
  sum:
    extends: {file: common/base.yaml, service: sum}
    command: [env, read, /run/secrets/code, read, /word, sleep, forever]
    environment: {TWO: "2"}
    secrets: [code, {source: word, target: /word}]
    privileged: true
    stop_grace_period: 0s
    deploy: {update_config: {monitor: 0s}}
secrets:
  code: {file: ./code.txt}
  word: {environment: WORD}
""")
        (folder / "compose.override.yaml").write_text("services: {sum: {environment: {THREE: '3'}}}")
        (folder / "code.txt").write_text("first canary")
        (folder / ".env").write_text("WORD=second canary\n")

        refused = home.stratoswarm("deploy", str(folder))
        assert refused.returncode == 2
        deploy = ["deploy", str(folder), "--without", "privileged"]
        assert f"{folder} --without privileged  deploys without" in refused.stderr

        tried = home.stratoswarm(*deploy, "--dry-run", "-o", "json")
        assert (tried.returncode, home.own_node in tried.stdout) == (0, True), tried.stderr
        assert home.stratoswarm_ok("secret", "ls", "-o", "name").split() == []
        done = home.stratoswarm(*deploy)
        assert done.returncode == 0, done.stderr
        prints(home, "sum", "ONE=1\n", "TWO=2\n", "THREE=3\n", "FILE=read\n")
        prints(home, "sum", "read first canary\n", "read second canary\n")
        assert home.stratoswarm_ok("secret", "ls", "-o", "name").split() == ["shop.code", "shop.word"]
        assert "unchanged" in home.stratoswarm_ok(*deploy)

        (folder / "code.txt").write_text("third canary")
        assert "update" in home.stratoswarm_ok(*deploy, "--dry-run")
        assert "update" in home.stratoswarm_ok(*deploy)
        prints(home, "sum", "read third canary\n")
        shown = [tried.stdout, tried.stderr, done.stdout, done.stderr, home.stratoswarm_ok("audit", "--all")]
        assert not any("canary" in text for text in shown)
        home.stratoswarm_ok("stop", "sum")


def test_a_device_is_found_by_its_path_and_the_container_has_it_at_another(
    world: World, tmp_path: Path
) -> None:
    world.start_coordinator()
    token = world.token("--allow", "docker,device")
    world.device("pi-1", token=token, SWARM_DEVICES="stick=/dev/zero")
    world.wait_state("pi-1", "ready")
    with built_image(tmp_path) as image:
        (tmp_path / "radio.yaml").write_text(f"""
services:
  radio:
    image: {image}
    command: [env, read, /dev/ttyACM0, out, opened, sleep, forever]
    devices: ["/dev/zero:/dev/ttyACM0"]
    stop_grace_period: 0s
""")
        done = world.stratoswarm("deploy", str(tmp_path / "radio.yaml"), "--detach")
        assert done.returncode == 0, done.stderr
        prints(world, "radio", "SWARM_DEVICE_STICK=/dev/ttyACM0\n", "read \n", "opened\n")
        (tmp_path / "radio.yaml").write_text(
            f"services: {{other: {{image: {image}, devices: [/dev/ttyS9:/dev/x]}}}}"
        )
        tried = world.stratoswarm("deploy", str(tmp_path / "radio.yaml"), "--dry-run")
        assert (tried.returncode, "does not share /dev/ttyS9" in tried.stdout) == (6, True)
        assert "is not shared by any node:  --without devices  deploys without the device" in tried.stderr
        world.stratoswarm_ok("deploy", str(tmp_path / "radio.yaml"), "--dry-run", "--without", "devices")
        world.stratoswarm_ok("stop", "radio")


@pytest.fixture
def label() -> Iterator[str]:
    """Return a word; images with a step that has it are removed afterwards."""
    made = f"swarmlet-built-{uuid.uuid4().hex[:8]}"
    yield made
    client = docker.APIClient(version="auto", timeout=60)
    for image in client.images(all=True):
        with contextlib.suppress(docker.errors.APIError):  # it went with another one
            if made in str(client.history(image["Id"])):
                client.remove_image(image["Id"], force=True)
    client.close()


def test_an_image_is_built_here_and_runs_on_a_node_and_only_a_change_is_sent(
    home: Home, tmp_path: Path, label: str
) -> None:
    home.up()
    folder = tmp_path / label
    folder.mkdir()
    with built_image(tmp_path) as base:
        dockerfile = folder / "b.Dockerfile"
        dockerfile.write_text(
            f'FROM {base}\nLABEL {label}=\nARG WORD\nENV WORD=$WORD\nCMD ["env", "sleep", "forever"]\n'
        )
        (folder / "compose.yaml").write_text(f"""
services:
  a: {{image: "{base}", build: ., command: [sleep, forever], stop_grace_period: 0s}}
  b:
    build: {{context: ., dockerfile: b.Dockerfile, args: {{WORD: first}}}}
    stop_grace_period: 0s
    deploy: {{update_config: {{monitor: 0s}}}}
""")
        tried = home.stratoswarm("deploy", str(folder), "--dry-run")
        assert (tried.returncode, "b would be built from ." in tried.stderr) == (0, True), tried.stderr
        assert home.view("image", "ls")["items"] == []
        done = home.stratoswarm("deploy", str(folder))
        assert done.returncode == 0, done.stderr
        assert re.findall(r"^building \S+-(\w) ", done.stderr, re.MULTILINE) == ["b"], (
            "the image of a is there"
        )
        prints(home, "b", "WORD=first\n")

        (folder / "new").write_text("what no instruction copies changes nothing")
        assert (
            "the service is updated if the image changes"
            in home.stratoswarm("deploy", str(folder), "--dry-run").stderr
        )
        again = home.stratoswarm("deploy", str(folder))
        assert (again.stdout.count("unchanged"), "is already in the cluster" in again.stderr) == (2, True)

        text = (folder / "compose.yaml").read_text()
        (folder / "compose.yaml").write_text(text.replace("first", "second"))
        home.stratoswarm_ok("deploy", str(folder))
        prints(home, "b", "WORD=second\n")

        dockerfile.write_text(f"FROM {base}\nLABEL {label}=\nCOPY nowhere /\n")
        failed = home.stratoswarm("deploy", str(folder))
        assert (failed.returncode, "SWL-539" in failed.stderr, "nowhere" in failed.stderr) == (1, True, True)
        assert {item["name"].partition(":")[0] for item in home.view("image", "ls")["items"]} == {
            f"{label}-b"
        }
        home.stratoswarm_ok("stop", "a", "b")


def test_an_image_is_for_all_processors_for_which_this_machine_can_build_it(
    world: World, tmp_path: Path, label: str
) -> None:
    world.start_coordinator()
    folder = tmp_path / label
    folder.mkdir()
    (folder / "compose.yaml").write_text(f"""
services:
  both: &both
    build:
      dockerfile_inline: |
        FROM scratch
        COPY compose.yaml /{label}
        CMD ["/none"]
      platforms: [linux/amd64, linux/arm64]
  twin: *both
""")
    done = world.stratoswarm("deploy", str(folder), "--detach")
    assert done.returncode == 0, done.stderr
    image, twin = world.view("image", "ls")["items"]
    assert (twin["digest"], done.stderr.count("building "), done.stderr.count("reading ")) == (
        image["digest"],
        1,
        2,
    )
    assert image["platforms"] == ["linux/amd64", "linux/arm64"], done.stderr
    again = world.stratoswarm("deploy", str(folder), "--detach")
    assert "is already in the cluster" in again.stderr, again.stderr


def test_a_service_without_restart_fails_once_and_returns_after_an_interruption(
    world: World, tmp_path: Path
) -> None:
    world.start_coordinator()
    agent = world.device("pi-1", token=world.token("--allow", "docker"))
    node = world.wait_state("pi-1", "ready")
    file = tmp_path / "compose.yaml"

    def deploy(name: str, script: str) -> int:
        service = f"image: '{image}', command: [sh, -c, '{script}'], stop_grace_period: 0s"
        service += ", deploy: {update_config: {monitor: 0s}}"
        file.write_text(f"name: {name}\nservices: {{{name}: {{{service}}}}}")
        return world.stratoswarm("deploy", str(file)).returncode

    def running() -> list[dict[str, str]]:
        return engine.containers(filters={"label": f"stratoswarm.node={node['node_uid']}"})

    with shell_image() as image, contextlib.closing(docker.APIClient(version="auto")) as engine:
        deploy("seed", "echo half; exit 1")
        eventually(lambda: world.workload("seed")["state"] == "failed", "the seed failing")
        assert "seed" in world.stratoswarm_ok("ps")
        assert deploy("web", "sleep 600") == 0
        deploy("web", "sleep 2; exit 1")
        eventually(lambda: ["sleep 600" in one["Command"] for one in running()] == [True], "the way back")
        agent.kill()
        engine.kill(running()[0])
        world.device("pi-1")
        eventually(running, "the service returning")
        assert [one["restarts"] for one in world.workload("seed")["assignments"]] == [0]
        world.stratoswarm_ok("stop", "--app", "web")
