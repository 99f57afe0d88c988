"""The programs of the manual and the README as they stand, and the library under bad conditions."""

from __future__ import annotations

import os
import pickle
import platform
import re
import subprocess
import sys
import threading
import traceback
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from swarmlet import client
from swarmlet.client import Code, NotFoundError, Swarm, SwarmletError, UsageError, WorkError
from tests.fakes.ports import free_port
from tests.integration.commands.test_contexts import Person
from tests.integration.harness import World, eventually
from tests.integration.hostile import seen_off
from tests.integration.interpreters import use_open_python
from tests.integration.python.test_python import make_wheel

pytestmark = pytest.mark.timeout(240)

ROOT = Path(__file__).parents[3]
API = f"127.0.0.1:{free_port()}"
SHOP = """
app: shop
workloads:
  web:
    command: [sh, -c, "echo 1,2 >report.csv; echo open; printf for; sleep 0.2; echo ' business'; sleep 600"]
    update: {healthy_for: 1s}
"""


def programs(page: str) -> list[str]:
    return re.findall(r"(?s)```python\n(.*?)```", (ROOT / page).read_text())


@pytest.fixture(scope="module")
def world(tmp_path_factory: pytest.TempPathFactory) -> Iterator[World]:
    with seen_off(World(tmp_path_factory.mktemp("library"))) as made:
        made.start_coordinator("--api", API)
        use_open_python(made)
        made.device("pi", token=made.token(), SWARM_ALLOW_EXEC="true")
        made.wait_state("pi", "ready")
        yield made


@pytest.fixture(scope="module")
def access(world: World) -> str:
    return world.stratoswarm_ok("users", "token", "ci", "--role", "operator", "--exec", "--access").strip()


@pytest.fixture
def swarm(access: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Swarm]:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("STRATOSWARM_ACCESS", access)
    with Swarm() as made:
        yield made


class Enough(Exception):  # noqa: N818 - no error
    """Ends a program that would print for ever."""


def printed(program: str, swarm: Swarm, until: object = None) -> list[object]:
    """Run a program of the manual, and return the last argument of each ``print``."""
    seen: list[object] = []

    def note(*values: object) -> None:
        seen.append(values[-1])
        if until is not None and until in values:
            raise Enough

    try:
        exec(program, {"swarm": swarm, "print": note})  # noqa: S102 - the manual's own text
    except Enough:
        return seen
    return seen


def test_the_programs_of_the_manual_do_what_it_says(
    swarm: Swarm, world: World, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # tests/sim/test_fleet_life.py runs the one about fleets.
    script, task, deployment, _, workload, events, errors = programs("docs/guides/library.md")
    (tmp_path / "index").mkdir()
    make_wheel(tmp_path / "index", "toolz", "py3-none-any", version="1.2.0")
    monkeypatch.setenv("PIP_CONFIG_FILE", os.devnull)
    monkeypatch.setenv("PIP_NO_INDEX", "1")
    monkeypatch.setenv("PIP_FIND_LINKS", str(tmp_path / "index"))
    (tmp_path / "report.py").write_text(
        "import sys, toolz\nprint(toolz.WORDS, end='')\nprint('no', file=sys.stderr)"
    )
    assert printed(script, swarm) == ["toolz 1.2.0"]

    (tmp_path / "Makefile").write_text("release:\n\t@exit 3\n")
    (reason,) = printed(task, swarm)
    assert "2" in reason  # the exit code of make

    (tmp_path / "shop.yaml").write_text(SHOP)
    assert printed(deployment, swarm) == [[("web", "unchanged")]]
    (tmp_path / "settings.toml").write_text("level = 1")
    listing, *lines = printed(workload, swarm, until="for business")
    assert (b"settings.toml" in listing, lines) == (True, ["open", "for business"])
    assert (tmp_path / "report.csv").read_text() == "1,2\n"
    swarm.run(["sleep", "600"], name="taken")
    assert printed(errors.replace('"web"', '"taken"'), swarm) == []

    stream = swarm.events()
    monkeypatch.setattr(swarm, "events", lambda: stream)
    world.stratoswarm_ok("events", "--send", "closing time")
    assert printed(events.replace('== "down"', '!= ""'), swarm, until="closing time")[-1] == "closing time"


def test_the_program_of_the_readme_runs_on_the_cluster_of_this_machine(world: World) -> None:
    (program,) = programs("README.md")
    loaded = "import sys; print({'swarmlet._native', 'aiohttp', 'cryptography', 'argparse'} & {*sys.modules})"
    done = subprocess.run(
        [sys.executable, "-W", "error", "-c", program + loaded],
        env=os.environ | {"STRATOSWARM_DATA_DIR": str(world.cluster_dir)},
        capture_output=True, text=True, timeout=120, check=False,
    )  # fmt: skip
    assert (done.stdout.split(), done.stderr) == ([os.uname().machine, "set()"], "")


def test_a_failure_has_its_exit_code_and_both_streams(swarm: Swarm) -> None:
    job = swarm.run("sh -c 'echo half; echo broken >&2; exit 3'")
    with pytest.raises(subprocess.CalledProcessError) as failed:
        job.output()
    assert (failed.value.returncode, failed.value.stdout, failed.value.stderr) == (3, "half\n", "broken\n")
    assert swarm.run(["sh", "-c", "echo $SWARM_INDEX"], count=3, restart=None).output() == "0\n1\n2\n"
    with pytest.raises(WorkError) as unfit:
        swarm.run(["true"], constraints=["room==moon"]).output()
    assert unfit.value.code == Code.NO_NODE_FITS


def test_a_slow_reader_gets_every_line_of_a_fast_task(swarm: Swarm) -> None:
    job = swarm.run(["sh", "-c", "echo 0; until [ -e go ]; do sleep 0.1; done; seq -f %01000g 8000"])
    lines = job.logs()
    assert next(lines) == "0"
    job.exec("touch", "go")
    job.wait()
    assert [*map(int, lines)] == [*range(1, 8001)]


def test_a_service_is_entered_scaled_and_stopped(swarm: Swarm) -> None:
    swarm.deploy({"workloads": {"idle": {"command": ["sleep", "600"], "update": {"healthy_for": "1s"}}}})
    idle, threads = swarm.workload("idle"), threading.active_count()
    data = os.urandom(1_000_000)
    assert idle.exec("cat", input=data).stdout == data
    assert idle.exec("sh", "-c", "exit 4", input=data).returncode == 4
    with pytest.raises(subprocess.TimeoutExpired):
        idle.exec("yes", timeout=2)
    with pytest.raises(SwarmletError) as missing:
        idle.download("nothing")
    assert missing.value.code == Code.COPY_FAILED
    eventually(lambda: threading.active_count() <= threads, "the threads of commands ending")
    with pytest.raises(SwarmletError) as late:
        idle.wait(timeout=0.1)
    assert late.value.code == Code.WAIT_OVER
    idle.scale(2)
    assert idle.view.running == 2
    idle.stop()
    assert "idle" not in [workload.name for workload in swarm.workloads()]


def test_mistakes_are_errors_of_our_classes_with_a_next_step(swarm: Swarm) -> None:
    with pytest.raises(UsageError, match="did you mean replicas"):
        swarm.run(["true"], replicaz=2)
    job = swarm.run(["sleep", 600])
    for mistake, step in (
        (lambda: swarm.deploy("shop.yaml", prun=True), "did you mean prune?"),
        (lambda: job.wait(timout=1), "did you mean timeout?"),
        (lambda: job.logs(folow=False), "did you mean follow?"),
        (lambda: Swarm(acess="x"), "did you mean access?"),
        (lambda: job.wait("1s"), "pass a number of seconds"),
        (lambda: job.exec("cat", input=5), "pass bytes or a string"),
        (job.exec, 'pass each word of the command as a separate string, as in exec("ls", "-l")'),
        (
            lambda: job.exec(["ls"]),
            'pass each word of the command as a separate string, as in exec("ls", "-l")',
        ),
        (lambda: swarm.deploy("shop.yaml", timout=None), "did you mean timeout?"),
        (lambda: swarm.plan("shop.yaml", without=None), "deploy(FILE)"),
        (lambda: swarm.plan("shop.yaml", timezone="UTC"), 'deploy(FILE, pull=True, every="night")'),
        (lambda: next(job.logs(tail=-1)), "tail=0"),
        (job.scale, "help(Workload.scale) lists its arguments"),
        (lambda: swarm.apply("shop.yaml"), "pass the result of Swarm.plan"),
        (lambda: swarm.run(["echo", None]), "pass a string, or a list of words"),
        (lambda: swarm.plan("shop.yaml", prune="no"), "pass True or False"),
        (lambda: swarm.plan("shop.yaml", environment=["A=1"]), "pass a dict of strings"),
    ):
        with pytest.raises(UsageError) as refused:
            mistake()
        assert refused.value.next == step
    with pytest.raises(client.WorkError, match="SWL-511"):
        job.wait(timeout=0)
    job.stop()
    plan = swarm.plan({"app": "shop", "workloads": {"db": {"command": "true", "env": {"PASSWORD": "x"}}}})
    assert repr(plan) == "<Plan of shop>"
    with pytest.raises(UsageError, match="is a secret") as refused:
        Swarm("swarm_access_abcdef")
    assert "abcdef" not in f"{refused.value} {refused.value.next}"
    with pytest.raises(NotFoundError) as missing:
        swarm.workload("nobody")
    assert f"next: {missing.value.next}" in "".join(traceback.format_exception(missing.value))
    assert str(pickle.loads(pickle.dumps(missing.value))) == str(missing.value)  # noqa: S301 - our own


def test_a_line_of_access_serves_commands_too_and_is_never_shown(
    world: World, access: str, tmp_path: Path
) -> None:
    robot = Person(world, tmp_path / "robot")
    (tmp_path / "access").write_text(access + "\n")
    for variables in ({"STRATOSWARM_ACCESS": access}, {"STRATOSWARM_ACCESS_FILE": str(tmp_path / "access")}):
        assert robot.run("nodes", "ls", "-o", "name", **variables).stdout == b"pi\n"
    for text, fault in ((access[:-9], b"does not contain a complete access string"), ("", b"is empty")):
        refused = robot.run("ps", STRATOSWARM_ACCESS=text)
        assert (refused.returncode, fault in refused.stderr) == (2, True)
    assert access[20:60].encode() not in robot.run("logs", access, STRATOSWARM_ACCESS=access).stderr


CROWD = """
import resource, threading
from concurrent.futures import ThreadPoolExecutor
from swarmlet.client import Swarm

resource.setrlimit(resource.RLIMIT_NOFILE, (2000, 2000))
files = [open("/dev/null") for _ in range(1100)]
swarm, together = Swarm(), threading.Barrier(32)

def first_call(number):
    together.wait()
    if number % 8:
        return swarm.nodes()[0].name
    return swarm.run(["echo", "-n", "pi"]).output()

print(*set(ThreadPoolExecutor(32).map(first_call, range(32))))
"""


def test_threads_begin_together_in_a_program_with_many_open_files(access: str) -> None:
    environment = os.environ | {"STRATOSWARM_ACCESS": access}
    done = subprocess.run(
        [sys.executable, "-c", CROWD],
        env=environment,
        capture_output=True,
        text=True,
        timeout=200,
        check=False,
    )
    assert (done.returncode, done.stdout) == (0, "pi\n"), done.stderr


def test_logs_and_a_wait_go_on_when_the_coordinator_restarts(swarm: Swarm, world: World) -> None:
    job = swarm.run(["sh", "-c", "echo one; until [ -e go ]; do sleep 0.1; done; echo two"])
    lines = job.logs()
    assert next(lines) == "one"
    with ThreadPoolExecutor() as pool:
        code, rest = pool.submit(swarm.workload(job.name).wait), pool.submit(list, lines)
        assert world.coordinator is not None
        world.coordinator.kill()
        world.start_coordinator("--api", API)
        eventually(lambda: world.stratoswarm("exec", job.name, "--", "touch", "go").returncode == 0)
        assert (code.result(), rest.result()) == (0, ["two"])


def test_the_public_names_are_those_of_the_manual() -> None:
    page = (ROOT / "docs/guides/library.md").read_text()
    assert sorted(client.__all__) == [
        "Code", "DeploymentView", "EventView", "Fleet", "FleetView", "LocalError", "NodeView",
        "NotFoundError", "Plan", "RefusedError", "RemoteTracebackError", "Swarm", "SwarmletError",
        "UnreachableError", "UsageError", "WorkError", "Workload", "WorkloadView",
    ]  # fmt: skip
    assert [name for name in client.__all__ if getattr(client, name).__name__ not in page] == []


def test_the_guide_to_functions_prints_what_its_comments_say(swarm: Swarm, tmp_path: Path) -> None:
    (script := tmp_path / "guide.py").write_text("\n".join(programs("docs/guides/functions.md")))
    shown = re.findall(r"print\(.*  # (.*)", script.read_text())
    lines = subprocess.check_output([sys.executable, script], text=True, timeout=100).splitlines()
    assert lines == [str({"pi": platform.machine()}) if "armv7l" in line else line for line in shown]
