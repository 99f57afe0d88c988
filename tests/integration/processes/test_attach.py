"""``run --attach``, and what commands read from pipes."""

from __future__ import annotations

import signal
import socket
import subprocess
import time
from collections.abc import Iterator

import pytest

from swarmlet.coordinator import log_collector
from tests.integration.harness import World, eventually
from tests.integration.hostile import seen_off
from tests.integration.interpreters import use_open_python


@pytest.fixture(scope="module")
def home(tmp_path_factory: pytest.TempPathFactory) -> Iterator[World]:
    with seen_off(World(tmp_path_factory.mktemp("attach"))) as world:
        use_open_python(world)
        world.start_coordinator()
        world.device("pi-1", token=world.token())
        world.wait_state("pi-1", "ready")
        yield world


def command(world: World, name: str, *words: str) -> list[str]:
    return [*world.of_cluster.stratoswarm, *name.split(), "--data-dir", str(world.cluster_dir), *words]


def test_the_output_comes_on_its_own_streams_and_the_exit_code_is_the_workloads(home: World) -> None:
    done = home.stratoswarm("run", "--attach", "-q", "--", "sh", "-c", "echo a; echo b >&2; printf c; exit 3")
    assert (done.stdout, done.stderr, done.returncode) == ("a\nc", "b\n", 3)


def test_no_task_of_a_batch_is_missed_however_short_it_is(home: World) -> None:
    words = ("--name", "short", "--count", "6", "--parallel", "1", "--", "sh", "-c", "echo $SWARM_INDEX")
    lines = home.stratoswarm_ok("run", "--attach", *words).splitlines()
    assert sorted(lines) == [f"short.{number} | {number}" for number in range(6)]


def test_each_of_many_tasks_runs_once_though_they_are_sent_ahead(home: World) -> None:
    words = ("--name", "many", "--count", "100", "--", "sh", "-c", "echo $SWARM_INDEX")
    lines = home.stratoswarm_ok("run", "--attach", *words).splitlines()
    assert sorted(int(line.split()[-1]) for line in lines) == list(range(100))


def test_output_comes_while_it_runs_and_ctrl_c_stops_it(home: World) -> None:
    words = command(
        home,
        "run",
        "--attach",
        "--name",
        "long",
        "--",
        "sh",
        "-c",
        "trap 'echo bye; exit' TERM; echo up; sleep 600 & wait",
    )
    with subprocess.Popen(
        words, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL,
        preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),  # noqa: PLW1509 - pytest may ignore it
    ) as attached:  # fmt: skip
        assert attached.stdout.readline() == b"up\n"
        attached.send_signal(signal.SIGINT)
        assert attached.stdout.read() == b"bye\n"
        assert attached.wait(30) != 0
    eventually(lambda: home.workload("long")["state"] == "stopped", "the workload stopping")


def test_a_script_and_a_secret_come_from_a_socket_as_sshd_gives_it(home: World) -> None:
    def piped(data: bytes, words: list[str]) -> bytes:
        ours, theirs = socket.socketpair()
        with ours, theirs:
            ours.sendall(data)
            ours.shutdown(socket.SHUT_WR)
            return subprocess.run(words, stdin=theirs, stdout=subprocess.PIPE, check=True, timeout=50).stdout

    piped(b"sesame", command(home, "secret set", "word", "-"))
    script = b"import os, sys; print(os.environ['WORD'], sys.argv[1])"
    words = command(home, "run", "--attach", "--secret-env", "WORD=word", "--python", "-", "--", "open")
    assert piped(script, words) == b"sesame open\n"


@pytest.fixture
def numbers() -> str:
    """The output of ``seq 100000``."""
    return "".join(f"{number}\n" for number in range(1, 100_001))


def test_attached_output_is_whole_however_fast_it_is_written(home: World, numbers: str) -> None:
    is_whole = home.stratoswarm_ok("run", "--attach", "--", "seq", "100000") == numbers
    assert is_whole


def test_kept_output_is_whole_however_fast_it_is_written(home: World, numbers: str) -> None:
    home.stratoswarm_ok("run", "--name", "flood", "--logs-keep", "1d", "--wait", "--", "seq", "100000")
    is_whole = home.stratoswarm_ok("logs", "flood") == numbers
    assert is_whole


def test_kept_output_of_an_ended_task_is_not_kept_again_with_the_next(home: World) -> None:
    task = "echo task $SWARM_INDEX; sleep 2"
    words = ("--name", "twice", "--count", "2", "--parallel", "1", "--logs-keep", "1h")
    home.stratoswarm_ok("run", *words, "--", "sh", "-c", task)
    home.stratoswarm_ok("nodes", "cordon", "pi-1")
    eventually(lambda: home.workload("twice")["succeeded"], "the first task ending")
    time.sleep(3 * log_collector.EVERY_S)  # lets the coordinator notice that it has all of that output
    home.stratoswarm_ok("nodes", "uncordon", "pi-1")
    eventually(lambda: home.workload("twice")["state"] == "succeeded", "the second task ending")
    assert home.stratoswarm_ok("logs", "twice").splitlines() == ["twice.0 | task 0", "twice.1 | task 1"]
