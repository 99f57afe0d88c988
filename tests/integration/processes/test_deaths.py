"""Agents that die, hang or start again: nothing of a workload outlives them, and none runs twice."""

from __future__ import annotations

import contextlib
import os
import signal
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Self

import docker
import pytest

from swarmlet.workloads.containers import identity
from tests.fakes.images import no_containers_left
from tests.integration.harness import Running, World, eventually
from tests.integration.namespaces import Host

pytestmark = pytest.mark.timeout(180)

#: A child, one in a session of its own, one that its parents left behind in another, and the leader.
FAMILY = "sleep 999 & setsid sleep 999 & (setsid sh -c 'sleep 999 & sleep 999 &' &); wait"
NAMES = ("a", "b")


class NoGroups(Host):
    """This machine, as a process sees it to which no control group is shown."""

    def __init__(self) -> None:
        """Nothing is made: each command has a mount namespace of its own."""

    def command(self, words: Any) -> list[str]:
        """Return ``words`` made to run without control groups."""
        hide = 'mount --make-rprivate /; while umount -l /sys/fs/cgroup 2>/dev/null; do :; done; exec "$@"'
        return ["unshare", "-m", "sh", "-c", hide, "sh", *words]


GROUPS = [
    pytest.param(None, id="with control groups"),
    pytest.param(
        NoGroups(),
        id="without control groups",
        marks=pytest.mark.skipif(os.geteuid() != 0, reason="only root can hide control groups"),
    ),
]


def living(directory: Path) -> dict[int, str]:
    """Return the living processes that work in the directory of an assignment, and which one that is."""
    found = {}
    for entry in os.listdir("/proc"):  # noqa: PTH208 - many times a second
        with contextlib.suppress(OSError, ValueError):
            place = os.readlink(f"/proc/{int(entry)}/cwd").removesuffix(" (deleted)")  # noqa: PTH115
            state = Path(f"/proc/{entry}/stat").read_text().rpartition(")")[2].split()[0]
            if place.startswith(f"{directory}/") and "/work/" in place and state != "Z":
                found[int(entry)] = place.split("/work/")[1].split("/")[0]
    return found


class Observer(threading.Thread):
    """Sees from outside which assignments of a cluster's one workload run, and trusts nobody's word."""

    def __init__(self, world: World, engine: docker.APIClient | None = None) -> None:
        super().__init__(name="observer")
        self._world = world
        self._engine = engine
        self._over = threading.Event()
        self.now: set[str] = set()
        self.seen: set[str] = set()
        self.twice: list[set[str]] = []

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._over.set()
        self.join()

    def _look(self) -> set[str]:
        if self._engine is None:
            return set(living(self._world.directory).values())
        listed = self._engine.containers(
            filters={"label": f"{identity.LABEL_CLUSTER}={cluster(self._world)}"}
        )
        return {one["Id"] for one in listed}

    def run(self) -> None:
        while not self._over.wait(0.05):
            self.now = self._look()
            self.seen |= self.now
            if len(self.now) > 1:
                self.twice.append(self.now)


def cluster(world: World) -> str:
    found: str = world.ask("/v1/cluster")["cluster_id"]
    return found


def start(world: World, host: Host | None = None) -> dict[str, Running]:
    """Start a coordinator and two devices."""
    if world.coordinator is None:
        world.start_coordinator()
    agents = {name: world.device(name, token=world.token("--allow", "docker"), host=host) for name in NAMES}
    for name in NAMES:
        world.wait_state(name, "ready")
    return agents


def where(world: World) -> str:
    """Return the name of the node that runs the workload."""

    def running() -> str | None:
        view = world.workload("one")
        places = [one["node"] for one in view["assignments"] if one["state"] == "running"]
        return places[0] if places else None

    return eventually(running, "the workload running")


# ---- processes


@pytest.mark.parametrize("host", GROUPS)
def test_nothing_of_a_process_outlives_its_end_its_stop_or_a_killed_agent(
    world: World, host: Host | None
) -> None:
    world.start_coordinator()
    agent = world.device("a", token=world.token(), host=host)
    world.wait_state("a", "ready")

    def family(name: str, script: str) -> None:
        world.stratoswarm_ok("run", "--name", name, "-d", "--", "sh", "-c", script)
        eventually(lambda: len(living(world.directory)) >= 5, "the whole family running")

    family("ended", FAMILY.replace("wait", "while ! test -e end; do sleep 0.1; done"))
    (work,) = set(living(world.directory).values())
    (world.directory / "a" / "work" / work / "end").touch()
    eventually(lambda: not living(world.directory), "nothing of it being left after its end")
    family("stopped", FAMILY)
    world.stratoswarm_ok("stop", "stopped")
    eventually(lambda: not living(world.directory), "nothing of it being left after its stop")
    family("orphaned", FAMILY)
    agent.kill()
    eventually(lambda: not living(world.directory), "nothing of it being left after its agent", 5.0)


@pytest.mark.parametrize("host", GROUPS)
@pytest.mark.parametrize("how", [signal.SIGKILL, signal.SIGSTOP], ids=["killed", "hanging"])
def test_what_must_not_run_twice_does_not_when_its_agent_is(
    world: World, host: Host | None, how: signal.Signals
) -> None:
    agents = start(world, host)
    with Observer(world) as observer:
        words = ("run", "--name", "one", "--on-partition", "stop", "--restart", "always", "-d")
        world.stratoswarm_ok(*words, "--", "sh", "-c", FAMILY)
        before = where(world)
        eventually(lambda: observer.now, "it being seen")
        agents[before].process.send_signal(how)
        try:
            eventually(lambda: where(world) != before, "it running elsewhere", 60.0)
            time.sleep(1.0)
        finally:
            agents[before].process.send_signal(signal.SIGCONT)
    assert len(observer.seen) == 2
    assert observer.twice == []


# ---- containers


@pytest.fixture
def engine(world: World) -> Iterator[docker.APIClient]:
    """The engine, free of this world's containers afterwards."""
    client = docker.APIClient(version="auto", timeout=60)
    world.start_coordinator()
    with no_containers_left(f"{identity.LABEL_CLUSTER}={cluster(world)}"):
        yield client
        world.end()
    client.close()


def run_one(world: World, image: str) -> str:
    """Run a container that must never run twice; return where it is."""
    words = ("run", image, "--name", "one", "--on-partition", "stop", "--restart", "always")
    world.stratoswarm_ok(*words, "-d", "--", "sleep", "forever")
    return where(world)


@pytest.mark.docker
@pytest.mark.parametrize("how", [signal.SIGKILL, signal.SIGSTOP], ids=["killed", "hanging"])
def test_a_container_that_must_not_run_twice_does_not_when_its_agent_is(
    world: World, engine: docker.APIClient, image: str, how: signal.Signals
) -> None:
    agents = start(world)
    with Observer(world, engine) as observer:
        before = run_one(world, image)
        eventually(lambda: observer.now, "it being seen")
        agents[before].process.send_signal(how)
        try:
            eventually(lambda: where(world) != before, "it running elsewhere", 60.0)
            time.sleep(1.0)
        finally:
            agents[before].process.send_signal(signal.SIGCONT)
    assert len(observer.seen) == 2
    assert observer.twice == []


@pytest.mark.docker
@pytest.mark.parametrize("how", [signal.SIGKILL, signal.SIGTERM], ids=["killed", "updated"])
def test_an_agent_that_is_back_within_its_lease_restarts_no_container(
    world: World, engine: docker.APIClient, image: str, how: signal.Signals
) -> None:
    agents = start(world)
    with Observer(world, engine) as observer:
        place = run_one(world, image)
        eventually(lambda: observer.now, "it being seen")
        agents[place].process.send_signal(how)
        agents[place].process.wait(timeout=15)
        world.device(place)
        world.wait_state(place, "ready")
        # Longer than any deadline that the guard of the dead agent may still have had.
        time.sleep(14.0)
        assert where(world) == place
    assert len(observer.seen) == 1
