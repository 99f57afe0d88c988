"""The outputs of ended tasks, and batches whose failed tasks run again."""

from __future__ import annotations

import os
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from swarmlet.client import Code, Swarm, SwarmletError
from tests.fakes.images import built_image
from tests.fakes.ports import free_port
from tests.integration.harness import World, eventually
from tests.integration.hostile import seen_off
from tests.integration.interpreters import use_open_python
from tests.integration.python.test_library import programs

pytestmark = pytest.mark.timeout(180)

API = f"127.0.0.1:{free_port()}"


@pytest.fixture(scope="module")
def world(tmp_path_factory: pytest.TempPathFactory) -> Iterator[World]:
    """A cluster with one node whose owner allows no commands in workloads."""
    with seen_off(World(tmp_path_factory.mktemp("outputs"))) as made:
        made.start_coordinator("--api", API)
        use_open_python(made)
        made.device("pi", token=made.token("--allow", "docker"))
        made.wait_state("pi", "ready")
        yield made


@pytest.fixture(scope="module")
def access(world: World) -> str:
    """The access of an operator without the right to exec."""
    return world.stratoswarm_ok("users", "token", "ci", "--role", "operator", "--access").strip()


@pytest.fixture
def swarm(access: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Swarm]:
    monkeypatch.chdir(tmp_path)
    with Swarm(access=access) as made:
        yield made


def refusal(action: Callable[[], object], code: str) -> str:
    with pytest.raises(SwarmletError) as refused:
        action()
    assert refused.value.code == code, refused.value
    return refused.value.what


def sh(script: str) -> list[str]:
    return ["sh", "-c", script]


def test_the_program_of_the_manual_fetches_a_model_on_default_settings(
    swarm: Swarm, world: World, tmp_path: Path
) -> None:
    (tmp_path / "train.py").write_text("open('model.pt', 'wb').write(bytes(range(256)) * 9001)")
    exec(programs("docs/guides/results.md")[0], {"swarm": swarm})  # noqa: S102 - the manual's own text
    assert (tmp_path / "model.pt").read_bytes() == bytes(range(256)) * 9001
    assert "cp from model.pt" in world.view("audit")["items"][0]["detail"]


def test_the_command_line_copies_files_and_folders_of_a_failed_task_and_names_what_is_missing(
    world: World, tmp_path: Path
) -> None:
    script = (
        "mkdir -p out/deep; echo 1 >out/deep/a; ln -s deep/a out/b; ln -s out/b last; echo 2 >other; exit 3"
    )
    outputs = ("--outputs", "out/", "--outputs", "last", "--outputs", "never")
    assert world.stratoswarm("run", "--wait", "--name", "half", *outputs, "--", *sh(script)).returncode == 3
    done = world.stratoswarm("cp", "half:out", "half:last", str(tmp_path))
    assert (done.returncode, "the task did not succeed" in done.stderr) == (0, True)
    assert [(tmp_path / name).read_text() for name in ("out/deep/a", "out/b", "last")] == ["1\n"] * 3
    assert ((tmp_path / "out/b").is_symlink(), (tmp_path / "last").is_symlink()) == (True, False)
    done = world.stratoswarm("cp", "half:", str(tmp_path / "all"))
    assert (done.returncode, "never: the task did not create it" in done.stderr) == (1, True)
    assert sorted(path.name for path in (tmp_path / "all").iterdir()) == ["last", "out"]
    assert "the output never is not kept" in world.stratoswarm_ok("logs", "half")
    assert "--outputs PATH" in world.stratoswarm("run", "--output", "model.pt", "--", "true").stderr
    assert "only its outputs are kept: out/, last" in world.stratoswarm("cp", "half:other", ".").stderr
    assert "did you mean last?" in world.stratoswarm("cp", "half:lasst", ".").stderr
    assert "wildcards are not expanded" in world.stratoswarm("cp", "half:out*", ".").stderr
    assert "repeat --outputs" in world.stratoswarm("run", "--outputs", "a,b", "--", "true").stderr


def test_a_program_downloads_all_outputs_and_hears_of_missing_ones(
    swarm: Swarm, caplog: pytest.LogCaptureFixture
) -> None:
    swarm.run(sh("mkdir out; echo 1 >out/a; echo 2 >b"), outputs=["out", "b"]).download(".", "all")
    assert sorted(map(str, Path().rglob("*"))) == ["all", "all/b", "all/out", "all/out/a"]
    assert list(swarm.run(["echo", "hi"], outputs=["never"]).logs()) == ["hi"]
    assert "the output never is not kept: the task did not create it" in caplog.text


def test_a_task_that_writes_its_result_under_another_name_fails_and_keeps_it(
    world: World, swarm: Swarm, tmp_path: Path
) -> None:
    train = ("--name", "train", "--outputs", "model.pt", "--", *sh("echo weights >model.pth"))
    done = world.stratoswarm("run", "--wait", *train)
    assert (done.returncode, world.workload("train")["state"]) == (1, "failed")
    assert "the output model.pt is not kept: the task did not create it" in world.workload("train")["reason"]
    eventually(lambda: not [*(world.directory / "pi/work").glob("*/model.pth")], "its directory going")
    world.stratoswarm_ok("cp", "train:model.pth", str(tmp_path))
    assert (tmp_path / "model.pth").read_text() == "weights\n"
    assert "SWL-562" in world.stratoswarm("cp", "train:../../about.json", str(tmp_path)).stderr
    assert "may contain secrets" in refusal(
        lambda: swarm.workload("train").download("model.pth"), Code.OUTPUT_NOT_KEPT
    )


def test_a_short_task_without_outputs_says_that_it_keeps_none(world: World, tmp_path: Path) -> None:
    agent = world.device("open", token=world.token("--allow", "exec"))
    world.wait_state("open", "ready")
    access = world.stratoswarm_ok("users", "token", "dev", "--role", "operator", "--exec", "--access").strip()
    with Swarm(access=access) as swarm:
        for _ in range(10):
            job = swarm.run(["true"], constraints=["name==open"])
            with pytest.raises(SwarmletError) as refused:
                job.download("model.pt", tmp_path)
            assert refused.value.code in {Code.OUTPUT_NOT_KEPT, Code.COPY_FAILED}, refused.value
    agent.stop()


def test_no_link_leads_the_agent_to_files_that_are_not_the_tasks(
    swarm: Swarm, world: World, tmp_path: Path
) -> None:
    private = tmp_path / "private"
    private.mkdir()
    (private / "key").write_text("not the task's")
    script = f"ln -s {private}/key file; ln -s {private} folder; ln -s .. up; mkdir out; mkfifo out/pipe"
    script += f"; ln -s {private} out/link; until [ -e go ]; do sleep 0.05; done"
    job = swarm.run(sh(script), outputs=["file", "folder/key", "up", "out"])
    out = eventually(lambda: next((world.directory / "pi/work").glob("*/out/link"), None), "its links").parent
    assert "has not ended" in refusal(lambda: job.download("out", wait=False), Code.OUTPUT_NOT_KEPT)
    if os.geteuid() == 0:  # as a task can where the kernel does not protect hard links
        (out / "hard").hardlink_to(private / "key")
    (out.parent / "go").touch()
    for path in ("file", "folder/key", "up", "out/link", "out/link/key"):
        assert "a link points outside" in refusal(lambda: job.download(path), Code.OUTPUT_NOT_KEPT)  # noqa: B023
    assert "not an output" in refusal(lambda: job.download("out/../../about.json"), Code.OUTPUT_NOT_KEPT)
    assert "out/pipe: the path is neither" in refusal(lambda: job.download("out"), Code.COPY_FAILED)
    assert [(path.name, path.is_symlink()) for path in Path("out").iterdir()] == [("link", True)]


def test_only_failed_tasks_run_again_and_the_others_keep_their_logs_and_outputs(
    swarm: Swarm, world: World, tmp_path: Path
) -> None:
    def set_mode(value: str) -> None:
        (tmp_path / "mode").write_text(value)
        world.stratoswarm_ok("secret", "set", "mode", "--file", str(tmp_path / "mode"))

    set_mode("bad")
    script = 'echo $SWARM_INDEX $MODE | tee part; [ $SWARM_INDEX = 1 -o "$MODE" = good ]'
    job = swarm.run(sh(script), count=3, parallel=2, outputs=["part"], secret_env={"MODE": "mode"})
    assert job.wait() == 1
    assert "the tasks 0-2" in refusal(lambda: job.download("part"), Code.REQUEST_REFUSED)
    assert "no task 3" in refusal(lambda: job.download("part", replica=3), Code.REQUEST_REFUSED)
    assert "1 of 3 have succeeded" in world.stratoswarm_ok("trigger", "--failed", job.name)
    with pytest.raises(subprocess.CalledProcessError):
        job.output()
    set_mode("good")
    job.retry()
    assert swarm.workload(job.name).output() == "0 good\n1 bad\n2 good\n"
    for number in range(3):
        swarm.workload(job.name).download("part", f"part-{number}", replica=number)
    assert [Path(f"part-{number}").read_text() for number in range(3)] == ["0 good\n", "1 bad\n", "2 good\n"]
    assert "has failed" in refusal(job.retry, Code.REQUEST_REFUSED)


def test_outputs_outlive_their_agent_and_go_when_they_expire_or_work_needs_the_room(
    swarm: Swarm, world: World
) -> None:
    agent = world.device("small", token=world.token(), SWARM_MAX_STORAGE_GB="0.1")
    world.wait_state("small", "ready")
    results, here = world.directory / "small/results", ["name==small"]
    write = sh("head -c 40000000 /dev/zero >data")
    brief = swarm.run(sh("echo >data"), outputs=["data"], outputs_keep="1s", constraints=here)
    old = swarm.run(write, outputs=["data"], constraints=here)
    assert (brief.wait(), old.wait()) == (0, 0)
    expiry = time.monotonic() + 1
    newer = swarm.run(write, outputs=["data"], constraints=here)
    assert newer.wait() == 0
    agent.kill()
    assert "on the node small" in refusal(lambda: old.download("data"), Code.OUTPUTS_AWAY)
    agent = world.device("small", SWARM_MAX_STORAGE_GB="0.1")
    assert swarm.run(["true"], constraints=here).wait() == 0
    old.download("data")
    assert Path("data").stat().st_size == 40_000_000

    newest = swarm.run(write, outputs=["data"], constraints=here)
    assert newest.wait() == 0
    eventually(lambda: len(list(results.glob("*/files/data"))) == 2, "the oldest outputs going")
    assert "newer workloads needed the space" in refusal(lambda: old.download("data"), Code.OUTPUTS_GONE)
    time.sleep(max(0, expiry - time.monotonic()))
    assert "expired at" in refusal(lambda: brief.download("data"), Code.OUTPUTS_GONE)
    newer.download("data")
    newest.download("data")
    agent.stop()


@pytest.mark.docker
@pytest.mark.engine
def test_a_container_without_a_shell_has_outputs_but_not_what_the_node_mounts(
    swarm: Swarm, world: World, tmp_path: Path
) -> None:
    (tmp_path / "key").write_text("not an output")
    world.stratoswarm_ok("secret", "set", "key", "--file", str(tmp_path / "key"))
    steps = "mkdir /tmp/out fill /tmp/out/model 2 write /tmp/note link note /tmp/last link /etc/app /tmp/up"
    outputs = ["out", "/tmp/last", "up/key", "/etc/app", "never"]
    with built_image(tmp_path) as image:
        job = swarm.run(
            f"{steps} exit 4", image=image, outputs=outputs,
            secret_files={"/etc/app/key": "key"}, container={"directory": "/tmp"},
        )  # fmt: skip
        job.download("out")
        assert (job.wait(), Path("out/model").stat().st_size) == (4, 2_000_000)
        job.download("/tmp/last")
        assert not Path("last").is_symlink()
        assert "did not create" in refusal(lambda: job.download("never"), Code.OUTPUT_NOT_KEPT)
        assert "is a mount" in refusal(lambda: job.download("up/key"), Code.OUTPUT_NOT_KEPT)
        assert "is a mount" in refusal(lambda: job.download("/etc/app"), Code.COPY_FAILED)
        assert list(Path("app").iterdir()) == []
        steps = "mkdir /tmp/out fill /tmp/out/model.pth 1 exit 0"
        job = swarm.run(steps, image=image, outputs=["/tmp/out/model.pt"])
        assert job.wait() == 1
        world.stratoswarm_ok("cp", f"{job.name}:/tmp/out/model.pth", str(tmp_path))
        assert (tmp_path / "model.pth").stat().st_size == 1_000_000
