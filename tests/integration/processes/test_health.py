"""Replicas that are asked whether they are well, by their own node: real processes, real answers."""

from __future__ import annotations

import asyncio
import os
import socket
from collections.abc import Awaitable, Callable, Iterator
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import pytest

from swarmlet.model.spec import HealthCheck
from swarmlet.model.states import AssignmentState as State
from swarmlet.model.workload import Assignment, Observation, RestartPolicy
from tests.fakes.images import build_program
from tests.integration.harness import World, eventually
from tests.integration.workload_node import WorkloadNode, workload_node
from tests.unit.workloads.samples import assignment

pytestmark = pytest.mark.timeout(120)


@pytest.fixture(scope="session")
def program() -> Iterator[str]:
    """A program where any user can reach it."""
    with TemporaryDirectory(prefix="swarmlet-probe-") as directory:
        Path(directory).chmod(0o755)
        yield str(build_program(Path(directory)))


def play(tmp_path: Path, act: Callable[[WorkloadNode], Awaitable[None]], **options: Any) -> None:
    async def run() -> None:
        async with workload_node(tmp_path / "data", **{"engine": "off", **options}) as node:
            await act(node)

    asyncio.run(run())


def check(**fields: Any) -> HealthCheck:
    return HealthCheck(**{"every_s": 0.2, "timeout_s": 2.0, "start_s": 20.0, **fields})


def service(*command: str, **fields: Any) -> Assignment:
    return assignment(**{"command": command, "restart": RestartPolicy.ALWAYS, **fields})


async def until_well(node: WorkloadNode, name: str = "w.0.1") -> Observation:
    def is_well() -> bool:
        one = node.seen(name)
        return one is not None and one.healthy_ms is not None

    await node.until(is_well, f"{name} did not become well")
    one = node.seen(name)
    assert one is not None
    return one


def test_a_service_that_answers_is_well_and_one_that_stops_answering_well_starts_again(
    tmp_path: Path, program: str
) -> None:
    async def act(node: WorkloadNode) -> None:
        told: list[Observation] = []
        node.supervisor.subscribe(lambda: told.extend(node.supervisor.unacknowledged()))
        await node.run(service(program, "sleep", "0.5", "serve", "4", health=check(http="/healthz")))
        well = await until_well(node)
        assert well.state is State.RUNNING
        assert well.healthy_ms is not None
        assert well.healthy_ms > well.since_ms
        await node.until(lambda: (one := node.seen()) is not None and one.restarts == 1, "it goes on")
        reasons = [one.reason for one in told]
        assert "health check failed 3 times: GET /healthz returned status 500" in reasons
        assert any(one.endswith("returned status 500; starts again in 1 s") for one in reasons)
        assert len({one.sequence for one in told if one.healthy_ms is not None}) == 1
        assert (await until_well(node)).restarts == 1
        await node.until_said("asked GET /healthz HTTP/1.1")

    play(tmp_path, act)


def test_a_check_that_only_tells_restarts_nothing(tmp_path: Path, program: str) -> None:
    async def act(node: WorkloadNode) -> None:
        telling = check(http="/healthz", restart=False)
        await node.run(service(program, "serve", "4", health=telling))
        await until_well(node)
        await node.until(lambda: (one := node.seen()) and one.healthy_ms is None, "it stays well")
        last = node.seen()
        assert last is not None
        assert (last.state, last.restarts) == (State.RUNNING, 0)
        assert last.reason == "health check failed 3 times: GET /healthz returned status 500"

    play(tmp_path, act)


def test_a_task_that_never_answers_has_failed_and_says_what_was_asked(tmp_path: Path, program: str) -> None:
    async def act(node: WorkloadNode) -> None:
        silent = check(tcp=True, start_s=0.0, retries=2)
        await node.run(assignment(command=(program, "sleep", "forever"), health=silent, port=21_999))
        last = await node.until_state(State.FAILED)
        assert (
            last.reason
            == "health check failed 2 times: port 21999 did not accept the connection (connection refused)"
        )

    play(tmp_path, act)


def test_a_program_that_takes_a_question_and_says_nothing_is_not_well(tmp_path: Path) -> None:
    async def act(node: WorkloadNode) -> None:
        with socket.create_server(("127.0.0.1", 0)) as mute:
            asked = check(http="/", port=mute.getsockname()[1], timeout_s=0.2, start_s=0.0, retries=1)
            await node.run(assignment(command=("/bin/sleep", "60"), health=asked))
            last = await node.until_state(State.FAILED)
        assert last.reason == "health check failed: GET / did not respond within 0.2 s"

    play(tmp_path, act)


def test_replicas_of_one_service_on_one_node_have_ports_of_their_own(tmp_path: Path, program: str) -> None:
    async def act(node: WorkloadNode) -> None:
        names = [f"w.{number}.1" for number in range(3)]
        served = [
            service(
                program, "env", "serve", "999", name=name, replica=number, replicas=3, health=check(tcp=True)
            )
            for number, name in enumerate(names)
        ]
        await node.run(*served)
        ports = set()
        for number, name in enumerate(names):
            await until_well(node, name)
            said = dict(
                line.removeprefix("env ").split("=", 1)
                for line in (await node.until_said("serves at", name)).splitlines()
                if line.startswith("env ")
            )
            assert (said["SWARM_INDEX"], said["SWARM_COUNT"]) == (str(number), "3")
            ports.add(said["SWARM_PORT"])
        assert len(ports) == 3

    play(tmp_path, act)


def test_a_port_that_is_taken_is_a_failure_that_names_it(tmp_path: Path, program: str) -> None:
    async def act(node: WorkloadNode) -> None:
        with socket.create_server(("127.0.0.1", 0)) as other:
            port = other.getsockname()[1]
            await node.run(
                assignment(command=(program, "serve", "9"), port=port),
                service(program, "serve", "9", name="s.0.1", workload="s", port=port, health=check(tcp=True)),
            )
            last = await node.until_state(State.FAILED)
            assert last.reason.startswith(f"SWL-304: port {port} is in use by ")
            assert last.reason.endswith(f"(process {os.getpid()})")
            waiting = await node.until_state(State.PREPARING, "s.0.1")
            assert f"(process {os.getpid()}); is tried again" in waiting.reason
        assert (await until_well(node, "s.0.1")).state is State.RUNNING

    play(tmp_path, act)


def test_a_command_is_asked_within_all_that_bounds_its_replica(tmp_path: Path, program: str) -> None:
    async def act(node: WorkloadNode) -> None:
        outside = tmp_path / "outside"
        outside.mkdir()
        outside.chmod(0o777)
        about = "id -u; grep -h . /proc/self/cgroup; readlink /proc/self/ns/mnt; touch /tmp/here;"
        about += "grep -E '^(CapEff|NoNewPrivs|Seccomp):' /proc/self/status;"
        asks = f"(echo asked; {about}) >> $TMPDIR/said; touch {outside}/file; test -e $HOME/well"
        runs = f"{about} touch well; echo ready; exec sleep 600"
        checked = check(command=("/bin/sh", "-c", asks), every_s=0.3)
        await node.run(service("/bin/sh", "-c", runs, health=checked))
        await until_well(node)
        own = (await node.until_said("ready")).split("ready")[0]
        said = (node.data / "work" / "w.0.1" / "tmp" / "said").read_text().split("asked\n")
        assert said[-1] == own
        assert not list(outside.iterdir())
        (node.data / "work" / "w.0.1" / "well").unlink()
        await node.until(lambda: (one := node.seen()) is not None and one.restarts == 1, "it goes on")

    play(tmp_path, act)


def test_a_command_that_takes_too_long_is_ended_and_its_replica_too(tmp_path: Path) -> None:
    async def act(node: WorkloadNode) -> None:
        slow = check(command=("/bin/sh", "-c", "sleep 61.25; true"), timeout_s=0.5, start_s=0.0, retries=2)
        await node.run(assignment(command=("/bin/sleep", "600"), health=slow))
        last = await node.until_state(State.FAILED)
        assert last.reason == "health check failed 2 times: /bin/sh did not respond within 0.5 s"
        await node.until(lambda: not running("61.25"), "what was asked goes on")

    play(tmp_path, act)


def test_a_command_that_does_not_exist_is_told(tmp_path: Path) -> None:
    async def act(node: WorkloadNode) -> None:
        await node.run(
            assignment(
                command=("/bin/sleep", "600"), health=check(command=("/bin/nope",), start_s=0.0, retries=1)
            )
        )
        last = await node.until_state(State.FAILED)
        assert "SWL-501: the command /bin/nope does not exist" in last.reason

    play(tmp_path, act)


def running(word: str) -> list[str]:
    """Return the processes of this machine with an argument."""
    found = []
    for one in Path("/proc").glob("[0-9]*/cmdline"):
        with suppress(OSError):
            if word.encode() in one.read_bytes().split(b"\0"):
                found.append(one.parent.name)
    return found


def test_a_node_that_is_cut_off_goes_on_asking_and_tells_it_afterwards(world: World, program: str) -> None:
    """The whole way: a user's command, the coordinator, an agent, a replica that falls ill in between."""
    world.start_coordinator()
    world.device("n1", token=world.token())
    world.wait_state("n1", "ready")
    world.stratoswarm_ok(
        "run", "--name", "web", "--restart", "always", "--health-http", "/up", "--health-interval", "1s",
        "--health-retries", "1", "--detach", "--", program, "serve", "12",
    )  # fmt: skip

    def replica() -> dict[str, Any]:
        return next(iter(world.workload("web").get("assignments", ())), {})

    eventually(lambda: replica().get("healthy") is True, "the service being healthy")
    (first,) = running(program)
    assert world.coordinator is not None
    world.coordinator.kill()
    eventually(lambda: running(program) not in ([], [first]), "a new process")
    world.start_coordinator()
    eventually(lambda: replica().get("restarts", 0) >= 1 and replica()["healthy"], "its return being told")
    world.stratoswarm_ok("stop", "web")


# ---- containers


@pytest.mark.docker
def test_a_container_is_asked_at_its_own_address_and_stays_well_over_a_restart_of_the_agent(
    tmp_path: Path, uid: str, image: str
) -> None:
    web = service("serve", "999", image=image, port=80, health=check(http="/up"))
    since: list[int | None] = []

    async def first(node: WorkloadNode) -> None:
        await node.run(web)
        since.append((await until_well(node)).healthy_ms)
        await node.until_said("asked GET /up HTTP/1.1")

    async def second(node: WorkloadNode) -> None:
        await node.until_state(State.RUNNING)
        assert (await until_well(node)).healthy_ms == since[0]
        (seen,) = node.supervisor.observations()
        assert seen.restarts == 0
        await node.run()
        await node.until_state(State.STOPPED)

    play(tmp_path, first, uid=uid, engine="auto")
    play(tmp_path, second, uid=uid, engine="auto")


@pytest.mark.docker
def test_a_container_is_started_again_when_its_own_command_says_that_it_is_ill(
    tmp_path: Path, uid: str, image: str
) -> None:
    async def act(node: WorkloadNode) -> None:
        ill = check(command=("/probe", "id", "out", "no room", "exit", "3"), start_s=0.0, retries=2)
        well = check(command=("/probe", "write", "/tmp/asked"))
        missing = check(command=("/nope",), start_s=0.0, retries=1)
        slow = check(command=("/probe", "sleep", "61"), start_s=0.0, retries=2, timeout_s=0.5)
        await node.run(
            assignment(image=image, command=("sleep", "forever"), health=ill, stop_grace_s=1.0),
            service("sleep", "forever", name="v.0.1", workload="v", image=image, health=well),
            assignment("m.0.1", workload="m", image=image, command=("sleep", "forever"), health=missing),
            assignment("s.0.1", workload="s", image=image, command=("sleep", "forever"), health=slow),
        )
        last = await node.until_state(State.FAILED)
        assert last.reason == "health check failed 2 times: /probe ended with exit code 3: no room"
        await until_well(node, "v.0.1")
        lacks = await node.until_state(State.FAILED, "m.0.1")
        assert lacks.reason.startswith("health check failed: /nope ")
        late = await node.until_state(State.FAILED, "s.0.1")
        assert late.reason == "health check failed 2 times: /probe did not respond within 0.5 s"

    play(tmp_path, act, uid=uid, engine="auto")
