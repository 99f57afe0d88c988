"""``nodes shell`` with an agent that is root on this machine. Only the proof ``boot`` reboots anything."""

from __future__ import annotations

import os
import pty
import select
import subprocess

import pytest

from swarmlet.agent.root.access import read_placement
from swarmlet.agent.root.obstacles import find_obstacle
from tests.integration.harness import World, eventually

pytestmark = pytest.mark.skipif(find_obstacle(read_placement()) is not None, reason="needs root on a host")


def build_command(world: World, *words: str) -> list[str]:
    return [
        *world.of_cluster.stratoswarm,
        "nodes",
        "shell",
        "--data-dir",
        str(world.cluster_dir),
        "pi",
        *words,
    ]


def set_consent(world: World, *state: str) -> str:
    done = world.swarmlet("privileged", *state, "--data-dir", str(world.directory / "pi"))
    assert done.returncode == 0, done.stderr
    return done.stdout.strip()


def test_a_token_gives_no_root_access_and_the_owner_does(world: World) -> None:
    world.start_coordinator()
    assert " --privileged\n" in world.stratoswarm("cluster", "create-join-token", "--privileged").stderr
    world.device("pi", token=world.token("--privileged"))
    world.wait_state("pi", "ready")
    refused = world.stratoswarm("nodes", "shell", "pi", "--", "true")
    assert (refused.returncode, "sudo swarmlet privileged on" in refused.stderr) == (4, True)

    set_consent(world, "on")
    eventually(lambda: world.stratoswarm("nodes", "shell", "pi", "--", "true").returncode == 0, "the consent")
    data, script = os.urandom(3_000_000), "cat; id -u >&2; exit 7 # hush-hush"
    words = build_command(world, "--", "sh", "-c", script)
    done = subprocess.run(words, input=data, capture_output=True, timeout=60, check=False)
    assert (done.returncode, done.stdout == data, done.stderr) == (7, True, b"0\n")
    audit = world.view("audit")["items"]
    assert "ran sh as root on pi" in str(world.ask("/v1/audit?people=true"))
    assert "hush-hush" not in str(audit)


def test_a_terminal_closes_when_the_owner_says_no_and_a_restart_does_not_undo_that(world: World) -> None:
    world.start_coordinator()
    token = world.token()
    agent = world.device("pi", "--privileged", token=token)
    world.wait_state("pi", "ready")
    ours, theirs = pty.openpty()
    words = build_command(world, "--", "sh", "-c", "echo on a terminal >/dev/tty; sleep 600")
    with subprocess.Popen(words, stdin=theirs, stdout=theirs, stderr=subprocess.PIPE) as shell:
        assert select.select([ours], [], [], 30)[0]
        assert os.read(ours, 99).startswith(b"on a terminal")
        set_consent(world, "off")
        assert b"SWL-672" in shell.communicate(timeout=30)[1]
    os.close(ours)
    os.close(theirs)

    assert agent.stop() == 0
    agent = world.device("pi", "--privileged", token=token)
    eventually(lambda: "applies only when a device joins" in agent.output, "the warning")
    assert set_consent(world) == "off"
