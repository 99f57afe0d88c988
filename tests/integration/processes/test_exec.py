"""Commands inside replicas: typed here, run where the replica runs, as its user and within its bounds."""

from __future__ import annotations

import os
import pty
import select
import signal
import struct
import subprocess
import termios
from fcntl import ioctl
from pathlib import Path

import pytest

from tests.fakes.images import built_image
from tests.fakes.process_ids import find_pid, say_id
from tests.integration.harness import World, eventually


@pytest.fixture
def cluster(world: World) -> World:
    world.start_coordinator()
    world.device("pi-1", token=world.token(), SWARM_ALLOW_EXEC="true")
    world.wait_state("pi-1", "ready")
    return world


def up(world: World, name: str = "web", *words: str) -> None:
    """Run something that goes on."""
    world.stratoswarm_ok("run", "--name", name, *words, "--", "/bin/sh", "-c", "echo $$; exec sleep 600")
    eventually(lambda: world.workload(name).get("running"), f"{name} running")


def command(world: World, *words: str) -> list[str]:
    """Return the words of an ``exec``."""
    return [*world.of_cluster.stratoswarm, "exec", "--data-dir", str(world.cluster_dir), *words]


def test_a_command_runs_inside_a_replica_and_its_exit_code_is_passed_on(cluster: World) -> None:
    up(cluster, "web", "--replicas", "2")
    done = cluster.stratoswarm("exec", "web", "--", "/bin/sh", "-c", "echo out; echo err >&2; exit 7")
    assert (done.returncode, done.stdout, done.stderr) == (7, "out\n", "err\n")
    inside = cluster.stratoswarm_ok(
        "exec", "--replica", "1", "web", "--", "sh", "-c", "echo $SWARM_INDEX; pwd; id -u"
    )
    assert cluster.stratoswarm_ok("exec", "web.1", "--", "sh", "-c", "echo $SWARM_INDEX") == "1\n"
    index, place, user = inside.split()
    assert (index, int(user) > 0) == ("1", True), "as the user of the replica, never as the agent"
    assert Path(place).is_relative_to(cluster.directory / "pi-1" / "work")
    audit = cluster.view("audit")["items"][0]
    assert audit["action"] == "enter-replica"
    assert "program=sh" in audit["detail"]
    assert "words=3" in audit["detail"]
    assert "SWARM_INDEX" not in str(cluster.view("audit"))


def test_input_goes_in_to_its_end_and_comes_back_whole(cluster: World) -> None:
    up(cluster)
    text = os.urandom(5_000_000)
    done = subprocess.run(
        command(cluster, "-i", "web", "--", "cat"), input=text, capture_output=True, timeout=60, check=False
    )
    assert (done.returncode, done.stdout == text, done.stderr) == (0, True, b"")
    closed = subprocess.run(
        command(cluster, "web", "--", "cat"), input=text, capture_output=True, timeout=60, check=False
    )
    assert (closed.returncode, closed.stdout) == (0, b""), "without -i there is none"


def test_a_terminal_has_the_size_of_the_one_here(cluster: World) -> None:
    up(cluster)
    ours, theirs = pty.openpty()
    ioctl(theirs, termios.TIOCSWINSZ, struct.pack("HHHH", 41, 97, 0, 0))
    before = termios.tcgetattr(theirs)
    shell = subprocess.Popen(
        command(cluster, "-it", "web", "--", "/bin/sh"),
        stdin=theirs, stdout=theirs, stderr=theirs, start_new_session=True,
    )  # fmt: skip
    seen = b""

    def until(text: bytes) -> None:
        nonlocal seen
        while text not in seen:
            assert select.select([ours], [], [], 30)[0], seen
            seen += os.read(ours, 4096)
        seen = seen.partition(text)[2]

    os.write(ours, b"test -c $(tty) && echo has a $((1 + 1))nd name\n")
    until(b"has a 2nd name")
    os.write(ours, b"stty size; echo to it > /dev/tty\n")
    until(b"41 97\r\n")
    until(b"to it\r\n")
    ioctl(theirs, termios.TIOCSWINSZ, struct.pack("HHHH", 30, 120, 0, 0))
    shell.send_signal(signal.SIGWINCH)
    os.write(ours, b"while [ \"$(stty size)\" != '30 120' ]; do sleep 0.1; done; echo chan''ged\n")
    until(b"changed\r\n")
    os.write(ours, b"echo re''ady; cat\n")
    until(b"ready\r\n")
    os.write(ours, b"\x03")  # which is the command's
    until(b"^C")
    until(b"$ ")
    os.write(ours, b"exit 5\n")
    assert shell.wait(30) == 5
    assert termios.tcgetattr(theirs) == before
    os.close(ours)
    os.close(theirs)


def test_a_command_ends_with_whoever_asked_for_it(cluster: World) -> None:
    up(cluster)
    mark = cluster.directory / "pi-1" / "work"
    with subprocess.Popen(
        command(cluster, "-i", "web", "--", "sh", "-c", f"echo {say_id()} >number; echo up; exec sleep 1234"),
        stdin=subprocess.PIPE, stdout=subprocess.PIPE,
    ) as asked:  # fmt: skip
        assert asked.stdout is not None
        assert asked.stdout.readline() == b"up\n"
        number = find_pid(next(mark.glob("*/number")).read_text())
        assert Path(f"/proc/{number}").exists()
        asked.kill()
    eventually(lambda: not Path(f"/proc/{number}").exists(), "the end of the command")
    assert cluster.workload("web")["running"] == 1


@pytest.mark.parametrize("how", ["stop", "agent"])
def test_the_end_of_the_replica_is_said(cluster: World, how: str) -> None:
    up(cluster)
    asked = subprocess.Popen(
        command(cluster, "web", "--", "sh", "-c", "echo up; exec sleep 1234"),
        stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True,
    )  # fmt: skip
    assert asked.stdout is not None
    assert asked.stdout.readline() == "up\n"
    if how == "stop":
        cluster.stratoswarm_ok("stop", "web")
    else:
        cluster.running[-1].kill()
    _, said = asked.communicate(timeout=30)
    assert asked.returncode == 3
    assert "SWL-526" in said
    assert {"stop": "the replica exited", "agent": "connection"}[how] in said


def test_it_is_off_unless_the_owner_of_the_node_allows_it(world: World) -> None:
    world.start_coordinator()
    world.device("pi-1", token=world.token())
    world.wait_state("pi-1", "ready")
    up(world)
    done = world.stratoswarm("exec", "web", "--", "id")
    assert (done.returncode, done.stdout) == (1, "")
    assert "SWL-525" in done.stderr
    assert "SWARM_ALLOW_EXEC" in done.stderr
    assert "pi-1" in done.stderr


@pytest.mark.parametrize(
    ("words", "code", "says"),
    [
        (("nobody", "--", "id"), 5, "there is no workload nobody"),
        (("web",), 2, "needs a command"),
        (("web", "--replica", "9", "--", "id"), 1, "there is no replica 9"),
        (("web", "--", "no-such-program"), 1, "no-such-program"),
        (("web", "ls", "-la"), 2, "stratoswarm exec web -- "),
        (("-t", "web", "--", "sh"), 2, "-t requires a terminal"),
        (("web", "--", ""), 1, "command"),
    ],
)
def test_what_cannot_be_run_is_said(cluster: World, words: tuple[str, ...], code: int, says: str) -> None:
    up(cluster)
    done = cluster.stratoswarm("exec", *words)
    assert (done.returncode, done.stdout) == (code, ""), done.stderr
    assert says in done.stderr


@pytest.mark.docker
def test_a_command_runs_inside_a_container(world: World, tmp_path: Path) -> None:
    world.start_coordinator()
    world.device("pi-1", token=world.token("--allow", "docker"), SWARM_ALLOW_EXEC="true")
    world.wait_state("pi-1", "ready")
    with built_image(tmp_path) as image:
        world.stratoswarm_ok("run", "--name", "web", image, "--", "sleep", "forever")
        eventually(lambda: world.workload("web").get("running"), "it running")
        done = world.stratoswarm("exec", "web", "--", "/probe", "out", "here", "err", "there", "exit", "7")
        assert (done.returncode, done.stdout, done.stderr) == (7, "here\n", "there\n")
        missing = world.stratoswarm("exec", "web", "--", "/nope")
        assert missing.returncode in {126, 127}, "as the engine has it"
        assert "/nope" in missing.stdout + missing.stderr
        world.stratoswarm_ok("stop", "web")


def test_a_token_opens_a_new_node_unless_its_owner_closes_it(world: World) -> None:
    world.start_coordinator()
    token = world.token("--allow", "exec", "--uses", "2")
    world.device("open", token=token)
    world.device("closed", token=token, SWARM_ALLOW_EXEC="false")
    world.device("granted", token=world.token())
    for name in ("open", "closed", "granted"):
        world.wait_state(name, "ready")
        world.stratoswarm_ok("nodes", "grant", name, "--allow", "exec")
        up(world, name, "--constraint", f"name=={name}")
        done = world.stratoswarm("exec", name, "--", "true")
        assert (done.returncode, "SWL-525" in done.stderr) == ((0, False) if name == "open" else (1, True))
