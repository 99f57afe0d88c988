"""Steps before a start, and secrets as variables and at paths: by real processes and containers."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterator
from pathlib import Path

import docker
import pytest

from swarmlet.model.spec import ContainerOptions, Step, Together, Volume
from swarmlet.model.states import AssignmentState as State
from swarmlet.workloads.containers.storage.scratch import LABEL_SCRATCH
from tests.fakes.images import shell_image
from tests.fakes.waiting import MANY_CONTAINERS_S
from tests.integration import own_engines as own
from tests.integration.containers.test_container_files import Sent
from tests.integration.harness import World, eventually
from tests.integration.workload_node import workload_node
from tests.unit.workloads.samples import assignment

pytestmark = pytest.mark.timeout(300)


def sh(text: str) -> tuple[str, ...]:
    return ("sh", "-c", text)


@pytest.fixture(scope="module")
def shell() -> Iterator[str]:
    with shell_image() as tag:
        yield tag


async def share_between_users(data: Path, image: str, other_image: str, **node_options) -> None:
    """Let two steps and a program, each of another user, use one volume and two scratch directories."""
    fill = "ls -A /out; cp /home/app/settings /bin/busybox /out; echo a > /keep/a; test ! -e /data"
    steps = (
        Step(
            "fill", sh(fill), image=other_image, user="1300", mounts={"/out": "/home/app", "/keep": "/data"}
        ),
        Step("check", sh("cat /etc/app.conf; echo $WORD > /work/word"), env={"WORD": "own"}, user="1400"),
    )
    reads = "cat /work/word /data/a; /home/app/busybox echo $WORD"
    writes = "rm /work/word; echo b > /data/b; stat -c %a /data /work; id -u"
    work = assignment(
        image=image,
        command=sh(f"set -e; {reads}; {writes}"),
        env={"WORD": "shared"},
        user="1500",
        files=(Sent(data).file("etc/app.conf", b"level=1\n"),),
        scratch=("/home/app", "/work"),
        volumes=(Volume("data", "/data"),),
        container=ContainerOptions(read_only=True),
        before=steps,
    )
    async with workload_node(data, **node_options) as node:
        await node.run(work)
        await node.until(
            lambda: (seen := node.seen()) and seen.exit_code is not None, "its end", MANY_CONTAINERS_S
        )
        lines = (await node.output()).splitlines()
        assert lines == ["level=1", "own", "a", "shared", "755", "777", "1500"]
        await node.until_state(State.SUCCEEDED)
        await node.supervisor.stop_all("the test is over")


def test_steps_share_volumes_files_and_scratch_with_a_container_and_no_scratch_stays(
    tmp_path: Path, uid: str, shell: str, engine: docker.APIClient
) -> None:
    with shell_image("ENV OTHER=1") as other:
        asyncio.run(share_between_users(tmp_path / "data", shell, other, uid=uid))
    left = engine.volumes(filters={"label": f"stratoswarm.node={uid}"})["Volumes"]
    assert [LABEL_SCRATCH in volume["Labels"] for volume in left] == [False]


def test_steps_share_them_with_podman(tmp_path: Path) -> None:
    own.lacking("podman", "catatonit")
    with own.cell() as cell:
        socket = own.podman(cell)
        image = own.with_shell(cell, socket)
        asyncio.run(share_between_users(tmp_path / "data", image, f"{image}:latest", engine=str(socket)))


def test_the_container_of_a_step_outlives_the_agent_and_no_step_runs_twice(
    tmp_path: Path, uid: str, shell: str, engine: docker.APIClient
) -> None:
    asyncio.run(restart_during_a_step(tmp_path, uid, shell, engine))


async def restart_during_a_step(tmp_path: Path, uid: str, shell: str, engine: docker.APIClient) -> None:
    steps = (
        Step("first", sh("echo first >> /work/ran")),
        Step("wait", sh("trap 'exit 0' USR1; echo wait >> /work/ran; echo up; while sleep 0.1; do :; done")),
    )
    work = assignment(
        image=shell,
        command=("cat", "/work/ran"),
        scratch=("/work",),
        before=steps,
        app="a",
        together=Together(),
    )
    async with workload_node(tmp_path, uid=uid) as node:
        await node.run(work)
        await node.until_said("up\n")
        await node.until(lambda: node.seen().reason == "step wait (2 of 2) runs", "no step is named")
        assert node.seen().state is State.PREPARING
    (container,) = engine.containers(filters={"label": f"stratoswarm.node={uid}"})
    async with workload_node(tmp_path, uid=uid) as node:
        await node.run(work)
        engine.kill(container["Id"], "SIGUSR1")
        assert (await node.until_state(State.SUCCEEDED)).restarts == 0
        assert (await node.output()).endswith("first\nwait\n")
        await node.supervisor.stop_all("the test is over")


def test_a_deploy_file_gives_secrets_and_steps_to_a_process_and_a_container_and_keeps_no_value(
    world: World, tmp_path: Path, shell: str, engine: docker.APIClient
) -> None:
    world.start_coordinator("--log-level", "debug")
    agent = world.device("pi", "--log-level", "debug", token=world.token("--allow", "docker"))

    def set_secret(name: str, value: bytes) -> None:
        (tmp_path / "value").write_bytes(value)
        world.stratoswarm_ok("secret", "set", name, "--file", str(tmp_path / "value"))

    def until_logged(name: str, *texts: str) -> None:
        for text in texts:
            eventually(
                lambda text=text: text in world.stratoswarm("logs", name).stdout, f"{text!r} of {name}"
            )

    for name in ("word", "admin", "key"):
        set_secret(name, f"canary-{name}".encode())
    step = "test -e tried || { touch tried; echo not yet; exit 3; }; echo step ${ADMIN#*-} ${OWN#*-}"
    program = "echo got ${WORD#*-} [$ADMIN$OWN] $(cut -c8- $KEYS) $(ls $SWARM_SECRETS); exec sleep 600"
    common = {
        "command": sh(program),
        "secret_env": {"WORD": "word"},
        "before": [
            {
                "name": "migrate",
                "command": sh(step),
                "env": {"OWN": "canary-own"},
                "secret_env": {"ADMIN": "admin"},
            }
        ],
        "update": {"order": "stop-first"},
    }
    with shell_image("ENV TOOL=1") as tool:
        world.stratoswarm_ok("image", "push", tool)
    paths = ("/etc/deep/key", "/run/secrets/db/key")
    workloads = {
        "plain": {**common, "env": {"KEYS": "etc/key"}, "secret_files": {"./etc/key": "key"}},
        "boxed": {
            **common,
            "image": shell,
            "before": [{**common["before"][0], "image": tool, "directory": "/data"}],
            "env": {"KEYS": " ".join(paths)},
            "secret_files": dict.fromkeys(paths, "key"),
            "volumes": ["data:/data"],
            "container": {"directory": "/data"},
        },
    }
    (tmp_path / "app.json").write_text(json.dumps({"app": "shop", "workloads": workloads}))
    try:
        world.stratoswarm_ok("deploy", str(tmp_path / "app.json"))
        until_logged("plain", "not yet", "step admin own", "got word [] key\n")
        until_logged("boxed", "not yet", "step admin own", "got word [] key key db\n")
        assert [image["used_by"] for image in world.ask("/v1/images")["items"]] == [["boxed"]]
        assert "step migrate begins" in world.stratoswarm_ok("logs", "--timestamps", "boxed")
        assert "unchanged" in world.stratoswarm_ok("deploy", str(tmp_path / "app.json"))
        shown = [world.stratoswarm_ok(*words) for words in (("audit", "-o", "json"), ("ps", "-o", "json"))]
        for_admin = json.dumps(world.workload("plain"))
        assert "canary-own" in for_admin
        shown += [for_admin.replace("canary-own", ""), agent.output, world.coordinator.output]
        assert not [text for text in shown if "canary-" in text]
        stored = (file for place in (world.cluster_dir, tmp_path / "pi") for file in place.rglob("*"))
        files = (file for file in stored if file.is_file() and not file.is_symlink())
        assert not [file for file in files if b"canary-" in file.read_bytes()]
        set_secret("word", b"canary-anew")
        until_logged("plain", "got anew")
        until_logged("boxed", "got anew")
    finally:
        world.stratoswarm("stop", "plain", "boxed")
        for image in world.ask("/v1/images")["items"]:
            for delivered in engine.images(f"localhost/swarmlet/swarmlet-test-shell:{image['digest']}"):
                engine.remove_image(delivered["Id"], force=True)


def test_a_replica_ends_when_its_step_overfills_its_scratch(tmp_path: Path, uid: str, shell: str) -> None:
    work = assignment(
        image=shell,
        command=("true",),
        scratch=("/work",),
        container=ContainerOptions(scratch_mb=1),
        before=(Step("fill", sh("head -c 3000000 /dev/zero > /work/large; sleep 600")),),
        stop_grace_s=0,
    )

    async def overfill() -> None:
        async with workload_node(tmp_path, uid=uid) as node:
            await node.run(work)
            assert "SWL-594" in (await node.until_state(State.FAILED)).reason
            await node.supervisor.stop_all("the test is over")

    asyncio.run(overfill())
