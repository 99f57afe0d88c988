"""While its container engine is away, a node reports only what it sees of the containers."""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import signal
import socket as sockets
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.parse import quote

import pytest

from swarmlet.model.states import AssignmentState
from tests.integration import own_engines as own
from tests.integration.harness import World, eventually
from tests.integration.hostile import seen_off
from tests.integration.workload_node import workload_node
from tests.unit.workloads.samples import assignment

pytestmark = pytest.mark.timeout(300)

SERVE = "trap 'exit 0' TERM; nc -ll -p 8000 -e /bin/busybox echo hello & wait"


class Shop:
    """A cluster of one node, which has a Docker engine of its own."""

    def __init__(self, world: World, cell: own.Cell, *, live_restore: bool) -> None:
        self.world, self.cell, self._live_restore = world, cell, live_restore
        self.socket = self.start_engine()
        own.with_shell(cell, self.socket)
        world.start_coordinator()
        self.start_agent(world.token("--allow", "docker"))
        world.wait_state("pi", "ready")

    def start_engine(self) -> Path:
        return own.dockerd(self.cell, bridges=True, live_restore=self._live_restore)

    def start_agent(self, token: str | None = None) -> None:
        self.agent = self.world.device("pi", token=token, SWARM_DOCKER_HOST=str(self.socket))

    def deploy(self, name: str, document: dict[str, object], *words: str) -> None:
        (file := self.world.directory / name).write_text(json.dumps(document))
        self.world.stratoswarm_ok("deploy", str(file), *words, timeout_s=120)

    def workload(self, name: str) -> dict[str, Any]:
        return self.world.workload(quote(name, safe=""))

    def count(self, *names: str) -> list[int]:
        return [self.workload(name)["running"] for name in names]

    def problems(self) -> list[str]:
        return [f"{one['summary']}: {one['detail']}" for one in self.world.ask("/v1/problems")["items"]]

    def connect(self) -> contextlib.closing:
        return contextlib.closing(own.answering(self.socket, self.cell.place / "log"))

    def starts(self) -> dict[str, str]:
        """Return when each running container of a workload started."""
        with self.connect() as engine:
            found = (one["Id"] for one in engine.containers() if one["Image"].startswith("shell"))
            return {one: engine.inspect_container(one)["State"]["StartedAt"] for one in found}

    def wait_for_trouble(self) -> None:
        eventually(lambda: self.world.node("pi")["ailments"] == ["engine-down"], "the condition")

    def wait_for_recovery(self) -> None:
        eventually(lambda: not (self.world.node("pi")["ailments"] or self.problems()), "the recovery", 90)


@contextlib.contextmanager
def shop(directory: Path, *, live_restore: bool) -> Iterator[Shop]:
    own.lacking("dockerd")
    with own.cell() as cell, seen_off(World(directory)) as world:
        yield Shop(world, cell, live_restore=live_restore)


def test_containers_that_end_with_their_engine_do_not_count_and_come_back_with_it(tmp_path: Path) -> None:
    with shop(tmp_path, live_restore=False) as one:
        service = {"image": "shell", "command": ["sh", "-c", SERVE], "restart": "on-failure"}
        services = {"web": service, "db": service}
        one.deploy("compose.yaml", {"name": "shop", "x-together": False, "services": services})
        eventually(lambda: one.count("shop/web", "shop/db") == [1, 1], "the start")

        own.stop_dockerd(one.cell)
        one.wait_for_trouble()
        eventually(lambda: one.count("shop/web", "shop/db") == [0, 0], "the end of the containers")
        assert all("container engine" in text for text in one.problems()), one.problems()
        eventually(lambda: "are down" in one.problems()[0], "one problem for both")
        assert " running " not in one.world.stratoswarm_ok("ps")
        assert len(one.problems()) == 2

        one.start_engine()
        one.wait_for_recovery()
        assert one.count("shop/web", "shop/db") == [1, 1]
        assert len(one.starts()) == 2


def test_containers_that_outlive_their_engine_are_not_restarted_and_keep_their_exit_codes(
    tmp_path: Path,
) -> None:
    with shop(tmp_path, live_restore=True) as one:
        world = one.world
        service = {"image": "shell", "command": ["sh", "-c", SERVE], "restart": "always"}
        one.deploy("compose.yaml", {"name": "shop", "services": {"web": service}})
        eventually(lambda: one.count("shop/web") == [1], "the start")
        before = one.starts()
        world.stratoswarm_ok("run", "-d", "--name", "task", "shell", "--", "sleep", "8")
        eventually(lambda: one.count("task") == [1], "the task")
        # Some engines forget how a container ended while they were away, and report 255.
        with one.connect() as engine:
            control = engine.create_container("shell", ["sleep", "8"], network_disabled=True)
            engine.start(control)

        own.stop_dockerd(one.cell)
        one.wait_for_trouble()
        eventually(lambda: "has exited" in one.workload("task")["reason"], "the end of the task")
        assert (one.workload("task")["condition"], one.count("task", "shop/web")) == ("unknown", [0, 1])
        assert "still running" in one.workload("shop/web")["reason"]
        assert not any("web" in text for text in one.problems())

        one.agent.kill()  # the next agent has never seen the container
        one.start_agent()
        eventually(lambda: one.workload("shop/web").get("condition") == "unknown", "the new agent's word")
        assert one.count("shop/web") == [0]
        assert " running " not in world.stratoswarm_ok("ps")
        one.wait_for_trouble()

        one.start_engine()
        with one.connect() as engine:
            exit_code = engine.wait(control)["StatusCode"]
        eventually(lambda: one.workload("task").get("exit_code") == exit_code, "the task's exit code", 90)
        task = one.workload("task")
        world.stratoswarm_ok("stop", "task")
        one.wait_for_recovery()
        assert one.starts() == before
        web = one.workload("shop/web")
        assert (web["running"], web["reason"], web["assignments"][0]["restarts"]) == (1, "", 0)
        assert (task["state"], task["assignments"][0]["restarts"]) == (
            "failed" if exit_code else "succeeded",
            0,
        )


@pytest.mark.parametrize("live_restore", [False, True])
def test_an_update_waits_for_the_engine_beyond_its_deadline(tmp_path: Path, live_restore: bool) -> None:
    def document(delay_s: int) -> dict[str, object]:
        web = {
            "image": "shell",
            "command": ["sh", "-c", f"(sleep {delay_s}; touch /tmp/ready) & {SERVE}"],
            "health": {"command": ["test", "-e", "/tmp/ready"], "every": "1s", "retries": 30},
            "update": {"deadline": "15s", "order": "stop-first"},
        }
        return {"app": "shop", "workloads": {"web": web}}

    def is_new_one_running() -> bool:
        replicas = one.workload("shop/web")["assignments"]
        return any((replica["version"], replica["state"]) == (2, "running") for replica in replicas)

    with shop(tmp_path, live_restore=live_restore) as one:
        one.deploy("shop.yaml", document(0))
        one.deploy("shop.yaml", document(5), "--detach")
        eventually(is_new_one_running, "the new version")
        own.stop_dockerd(one.cell)
        one.wait_for_trouble()
        time.sleep(18)
        one.start_engine()
        one.wait_for_recovery()
        eventually(lambda: one.count("shop/web") == [1], "the health check")
        assert is_new_one_running()
        assert one.workload("shop/web")["version"] == 2


def test_a_service_moves_away_from_a_dead_engine_and_a_task_that_may_have_succeeded_stays(
    tmp_path: Path,
) -> None:
    def homes(name: str) -> list[tuple[str, str]]:
        return [(replica["node"], replica["state"]) for replica in one.workload(name)["assignments"]]

    with own.cell() as cell, shop(tmp_path, live_restore=False) as one:
        work = {"image": "shell", "command": ["sh", "-c", SERVE]}
        one.deploy("shop.yaml", {"app": "shop", "workloads": {"web": work}})
        one.world.stratoswarm_ok("run", "-d", "--name", "task", "shell", "--", "sh", "-c", SERVE)
        eventually(lambda: one.count("task") == [1], "the task")
        socket = own.dockerd(cell, bridges=True)
        own.with_shell(cell, socket)
        one.world.device("spare", token=one.world.token("--allow", "docker"), SWARM_DOCKER_HOST=str(socket))
        one.world.wait_state("spare", "ready")

        own.stop_dockerd(one.cell)
        eventually(lambda: ("spare", "running") in homes("shop/web"), "the move", 90)
        assert ([node for node, _ in homes("task")], one.count("task")) == (["pi"], [0])


def test_a_container_of_podman_is_seen_running_without_podmans_socket(tmp_path: Path) -> None:
    own.lacking("podman", "catatonit")

    async def run(socket: Path, image: str) -> None:
        async with workload_node(tmp_path / "data", engine=str(socket)) as node:
            await node.run(assignment(image=image, command=("sleep", "forever")))
            await node.until_state(AssignmentState.RUNNING)
            with sockets.socket(sockets.AF_UNIX) as line:
                line.connect(str(socket))
                os.kill(line.getsockopt(sockets.SOL_SOCKET, sockets.SO_PEERCRED), signal.SIGKILL)
            await node.until(lambda: node.supervisor.has_unwatched, "the engine was not missed")
            seen = await node.until_state(AssignmentState.RUNNING)
            assert "the container is still running" in seen.reason

    with own.cell() as cell:
        socket = own.podman(cell)
        asyncio.run(run(socket, own.loaded(cell, socket, tmp_path)))
