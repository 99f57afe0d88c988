"""A task, a join, a heartbeat, a connection and ``ps`` stay as cheap as they are. No test reads a clock.

Most budgets are a fifth or more above today's count; system calls have most room: they depend on the machine.
A test prints its counts. Lower a budget after a gain. Before you raise one, measure with ``make bench``.
"""

from __future__ import annotations

import contextlib
import os
import shutil
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import pytest

from swarmlet.client.transport import Transport
from swarmlet.model.spec import Mode, Port
from swarmlet.model.states import FINISHED
from swarmlet.model.views import WorkloadView
from swarmlet.model.workload import Kind
from swarmlet.model.workload_requests import SubmitRequest
from tests.bench import cluster
from tests.bench.crowd import Crowd
from tests.budgets.counter import Counter, Counts, least
from tests.fakes.ports import free_port
from tests.fakes.waiting import eventually
from tests.integration.harness import Running, World

pytestmark = [
    pytest.mark.skipif(shutil.which("strace") is None, reason="strace is not installed"),
    pytest.mark.timeout(300),
]

BUDGETS = {
    "a task, on its node": Counts(calls=4_800, system_calls=700, files=7, syncs=3),
    "a task, on the coordinator": Counts(calls=5_700, system_calls=220, syncs=6),
    "a task of a batch, on the coordinator": Counts(calls=4_500, system_calls=120, syncs=3.5, modules=1),
    "a join, on its device": Counts(calls=270_000, system_calls=8_500, files=8, syncs=7, modules=420),
    "a join, on the coordinator": Counts(calls=2_100, system_calls=190, syncs=2),
    "a heartbeat, on the coordinator": Counts(calls=3, system_calls=6),
    "a connection, on its node": Counts(calls=400, system_calls=55),
    "a connection, on the coordinator": Counts(calls=570, system_calls=60),
    "ps": Counts(calls=78_000, system_calls=2_500, modules=120),
}
_AGENT, _ADMIN = "swarmlet.start:swarmlet", "swarmlet.start:stratoswarm"
_DEADLINE_S = 120.0
#: The records of a user, which a process of root needs where it gets no mounts of its own.
_USER_RECORDS = Counts(calls=500, system_calls=50, files=6)
#: Programs may keep their bytecode, and look for no container engine.
_ENV = {"PYTHONDONTWRITEBYTECODE": "", "SWARM_DOCKER_HOST": "off"}
_GREETER = """
import os, socket
server = socket.create_server(("127.0.0.1", int(os.environ["SWARM_PORT"])))
while True:
    with server.accept()[0] as client:
        client.send(b"hello")
"""


class Counted(NamedTuple):
    """A program that runs, and its counter."""

    running: Running
    counter: Counter

    def take(self) -> Counts:
        return self.counter.take(self.running)


class Scene(NamedTuple):
    world: World
    admin: Transport
    coordinator: Counted
    agent: Counted


def check(counted: dict[str, Counts], allowance: Counts = Counts()) -> None:  # noqa: B008 - immutable
    over = []
    for what, counts in counted.items():
        print(f"{what}: {counts}")
        rows = zip(Counts._fields, counts, BUDGETS[what], allowance, strict=True)
        over += [f"{what}: {name} {n:g} > {most + more:g}" for name, n, most, more in rows if n > most + more]
    assert not over, "over budget:\n" + "\n".join(over)


def founded(directory: Path) -> World:
    world = World(directory)
    world.forks = False
    world.stratoswarm_ok("cluster", "init", "--data-dir", str(world.cluster_dir), admin=False)
    return world


@pytest.fixture(scope="module")
def scene(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Scene]:
    world = founded(tmp_path_factory.mktemp("budgets"))
    counters = Counter(world.directory, "coordinator", _ADMIN), Counter(world.directory, "agent", _AGENT)
    try:
        world.of_cluster = world.of_cluster._replace(stratoswarm=counters[0].words)
        world.of_devices = world.of_devices._replace(swarmlet=counters[1].words)
        world.start_coordinator(**_ENV)
        agent = world.device("worker", token=cluster.token(world), **_ENV)
        world.wait_state("worker", "ready", _DEADLINE_S)
        assert world.coordinator is not None
        coordinator = Counted(world.coordinator, counters[0])
        yield Scene(world, cluster.admin(world), coordinator, Counted(agent, counters[1]))
    finally:
        world.end()


def start_tasks(scene: Scene, count: int, awaited: int) -> str:
    """Submit tasks, and return their path once some have started; the coordinator would count questions."""
    request = SubmitRequest(kind=Kind.PROCESS, command=("true",), mode=Mode.BATCH, replicas=count)
    path = f"/v1/workloads/{scene.admin.change(WorkloadView, 'POST', '/v1/workloads', request).workload_id}"
    eventually(lambda: scene.agent.counter.seen("execve") >= awaited, "the tasks starting", _DEADLINE_S)
    return path


def until_ended(scene: Scene, path: str) -> None:
    work = scene.world.directory / "worker" / "work"
    eventually(lambda: not any(work.iterdir()), "their directories going")
    eventually(lambda: scene.admin.get(WorkloadView, path).state in FINISHED, "their end")


def run_command(scene: Scene, program: str, *words: str) -> Counts:
    counter = Counter(scene.world.directory, "command", program)
    env = {**os.environ, **_ENV}
    done = subprocess.run([*counter.words, *words], env=env, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return counter.take()


def test_a_task_keeps_its_budget(scene: Scene) -> None:
    tries, has_mounts = [], False
    for _ in range(8):
        scene.agent.take(), scene.coordinator.take()
        until_ended(scene, start_tasks(scene, 1, 1))
        has_mounts |= bool(scene.agent.counter.seen("unshare"))
        tries.append((scene.agent.take(), scene.coordinator.take()))
    on_node, on_coordinator = map(least, zip(*tries, strict=True))
    needs_records = os.geteuid() == 0 and not has_mounts
    counted = {"a task, on its node": on_node, "a task, on the coordinator": on_coordinator}
    check(counted, _USER_RECORDS if needs_records else Counts())


def test_a_task_costs_the_coordinator_no_more_when_many_others_wait(scene: Scene) -> None:
    tries = []
    for _ in range(2):  # the coordinator may create its file of events during the first
        scene.agent.take(), scene.coordinator.take()
        path = start_tasks(scene, 500, 20)
        tries.append(scene.coordinator.take().each(scene.agent.counter.seen("execve")))
        scene.admin.change(WorkloadView, "POST", f"{path}/stop")
        until_ended(scene, path)
    check({"a task of a batch, on the coordinator": least(tries)})


def test_ps_keeps_its_budget(scene: Scene) -> None:
    words = "ps", "--data-dir", str(scene.world.cluster_dir)
    check({"ps": least(run_command(scene, _ADMIN, *words) for _ in range(2))})


def test_a_connection_to_a_published_port_keeps_its_budget(scene: Scene) -> None:
    def answered() -> bool:
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port), 30) as connection:
            return connection.recv(9, socket.MSG_WAITALL) == b"hello"
        return False

    port, tries = free_port(), []
    command, ports = ("/usr/bin/python3", "-c", _GREETER), (Port(publish=port),)
    request = SubmitRequest(kind=Kind.PROCESS, command=command, mode=Mode.SERVICE, ports=ports)
    path = f"/v1/workloads/{scene.admin.change(WorkloadView, 'POST', '/v1/workloads', request).workload_id}"
    eventually(answered, "an answer", _DEADLINE_S)
    for _ in range(3):
        scene.agent.take(), scene.coordinator.take()
        assert all(answered() for _ in range(30))
        tries.append((scene.agent.take().each(30), scene.coordinator.take().each(30)))
    scene.admin.change(WorkloadView, "POST", f"{path}/stop")
    until_ended(scene, path)
    on_node, on_coordinator = map(least, zip(*tries, strict=True))
    check({"a connection, on its node": on_node, "a connection, on the coordinator": on_coordinator})


def test_a_join_keeps_its_budget_on_the_device(scene: Scene) -> None:
    def join(name: str) -> Counts:
        file = scene.world.directory / f"{name}.token"
        file.write_text(cluster.token(scene.world))
        file.chmod(0o600)
        words = "--once", "--token-file", str(file), "--data-dir", str(scene.world.directory / name)
        return run_command(scene, _AGENT, "join", *words)

    check({"a join, on its device": least(map(join, ("first", "second")))})


def test_a_join_and_a_heartbeat_keep_their_budgets_on_the_coordinator(tmp_path: Path) -> None:
    world = founded(tmp_path)
    counter = Counter(tmp_path, "coordinator", "tests.bench.coordinator:main")
    world.port = free_port()
    try:
        running = world.start(
            [*counter.words, str(world.cluster_dir), str(world.port), "50", "600000"], "log"
        )
        eventually(lambda: world.ask("/v1/cluster"), "the coordinator answering", _DEADLINE_S)
        crowd = Crowd(f"127.0.0.1:{world.port}", cluster.token(world, uses=100), cluster.profile())
        try:
            joins = [one_join(crowd, Counted(running, counter)) for _ in range(8)]
            beats = [heartbeats(crowd, Counted(running, counter)) for _ in range(3)]
        finally:
            crowd.close()
    finally:
        world.end()
    check({"a join, on the coordinator": least(joins), "a heartbeat, on the coordinator": least(beats)})


def one_join(crowd: Crowd, coordinator: Counted) -> Counts:
    coordinator.take()
    (device,) = crowd.make(1)
    crowd.join([device], at_once=1, deadline_s=_DEADLINE_S)
    assert crowd.until(lambda: bool(device.leased_at), _DEADLINE_S), device.fault
    return coordinator.take()


def heartbeats(crowd: Crowd, coordinator: Counted) -> Counts:
    """Return the counts of one of a hundred heartbeats; nothing but their answers comes to the nodes now."""
    coordinator.take()
    before = crowd.engine.stats()["frames_in"]
    assert crowd.until(lambda: crowd.engine.stats()["frames_in"] >= before + 100, _DEADLINE_S)
    return coordinator.take().each(crowd.engine.stats()["frames_in"] - before)
