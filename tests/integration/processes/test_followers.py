"""Followers of a silent workload get their headers at once, and do not use up its node."""

from __future__ import annotations

import contextlib
import socket
from pathlib import Path

import pytest

from tests.integration.harness import World
from tests.integration.hostile import seen_off

pytestmark = pytest.mark.timeout(120)


def test_a_node_with_256_followers_still_runs_commands_sends_logs_and_is_backed_up(tmp_path: Path) -> None:
    with seen_off(World(tmp_path)) as world, contextlib.ExitStack() as followers:
        world.start_coordinator()
        world.device("pi", token=world.token("--allow", "exec"), SWARM_DOCKER_HOST="off")
        world.wait_state("pi", "ready")
        quiet = ["--mode", "service", "-v", "data:data", "--", "sleep", "900"]
        world.stratoswarm_ok("run", "--name", "quiet", *quiet)
        world.stratoswarm_ok("run", "--wait", "--name", "loud", "--", "echo", "hello")
        for _ in range(256):
            follower = followers.enter_context(socket.socket(socket.AF_UNIX))
            follower.settimeout(30)
            follower.connect(str(world.cluster_dir / "admin.sock"))
            follower.sendall(b"GET /v1/workloads/quiet/lines?follow=true HTTP/1.1\r\nHost: cluster\r\n\r\n")
            assert follower.recv(4096).startswith(b"HTTP/1.1 200 ")
        assert world.stratoswarm_ok("logs", "loud") == "hello\n"
        assert world.stratoswarm_ok("exec", "quiet", "--", "echo", "inside") == "inside\n"
        assert Path(world.stratoswarm_ok("backup", "quiet", str(tmp_path)).strip()).exists()
