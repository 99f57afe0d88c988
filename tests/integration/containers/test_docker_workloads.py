"""Containers on a real engine, from images made here: run, limited, told, adopted, and nothing left."""

from __future__ import annotations

import asyncio
import contextlib
import socket
import subprocess
import sys
import threading
import uuid
from collections.abc import Awaitable, Callable, Iterator
from pathlib import Path
from typing import Any, NamedTuple

import docker
import msgspec
import pytest

from swarmlet.model.log_lines import Range
from swarmlet.model.spec import ContainerOptions, Isolation, Mode, Network
from swarmlet.model.states import AssignmentState as State
from swarmlet.model.workload import Assignment, Resources, RestartPolicy
from swarmlet.workloads.containers import identity, request
from swarmlet.workloads.containers.run import ContainerRun
from swarmlet.workloads.limits import Limits
from tests.fakes.images import built_image, no_containers_left
from tests.integration.registries import registry
from tests.integration.workload_node import WorkloadNode, workload_node
from tests.unit.workloads.samples import assignment

pytestmark = [pytest.mark.docker, pytest.mark.timeout(180)]

ROOT = Path(__file__).parents[3]


def listed(engine: docker.APIClient, uid: str) -> list[dict[str, Any]]:
    found: list[dict[str, Any]] = engine.containers(
        all=True, filters={"label": f"{identity.LABEL_NODE}={uid}"}
    )
    return found


def play(tmp_path: Path, uid: str, act: Callable[[WorkloadNode], Awaitable[None]], **options: Any) -> None:
    async def run() -> None:
        async with workload_node(tmp_path / "data", uid=uid, **options) as node:
            await act(node)

    asyncio.run(run())


def probe(image: str, *words: str, **fields: Any) -> Assignment:
    return assignment(image=image, command=words, **fields)


def test_a_container_runs_and_its_end_output_and_exit_code_are_told(
    tmp_path: Path, uid: str, image: str, engine: docker.APIClient
) -> None:
    async def act(node: WorkloadNode) -> None:
        await node.run(probe(image, "out", "hello", "err", "oops", "exit", "3"))
        last = await node.until_state(State.FAILED)
        assert (last.reason, last.exit_code) == ("exit code 3", 3)
        assert sorted((await node.output()).splitlines()) == ["hello", "oops"]
        await node.until(lambda: not listed(engine, uid), "the dead container was not removed")
        await node.run(probe(image, "out", "well", workload="v", name="v.0.1"))
        assert (await node.until_state(State.SUCCEEDED, "v.0.1")).exit_code == 0

    play(tmp_path, uid, act)


def test_output_is_followed_as_it_comes(tmp_path: Path, uid: str, image: str) -> None:
    async def act(node: WorkloadNode) -> None:
        await node.run(probe(image, "out", "one", "sleep", "0.3", "out", "two"))
        await node.until_state(State.RUNNING)
        parts = [part async for part in node.supervisor.output("w.0.1", Range(follow=True), lines=False)]
        assert b"".join(parts) == b"one\ntwo\n"
        assert len(parts) == 2

    play(tmp_path, uid, act)


def test_it_has_no_privilege_and_the_limits_it_was_given(
    tmp_path: Path, uid: str, image: str, engine: docker.APIClient
) -> None:
    async def act(node: WorkloadNode) -> None:
        words = ("id", "mount", "mknod", "raw", "write", "/file", "write", "/tmp/file", "write", "/run/file")
        await node.run(
            probe(
                image, *words, "out", "ready", "sleep", "forever", resources=Resources(cpu=0.5, memory_mb=64)
            )
        )
        said = await node.until_said("ready")
        assert "uid 65534 gid 65534" in said
        assert "CapEff:\t0000000000000000" in said
        assert "CapBnd:\t0000000000000400" in said  # a file may carry the right to listen below 1024
        assert "NoNewPrivs:\t1" in said
        assert "Seccomp:\t2" in said
        assert "mount: Operation not permitted" in said
        assert "mknod: Operation not permitted" in said
        assert "raw: Operation not permitted" in said
        assert "write: Permission denied\nwrite: done\nwrite: done" in said
        (found,) = listed(engine, uid)
        host = engine.inspect_container(found["Id"])["HostConfig"]
        assert (host["Memory"], host["NanoCpus"], host["PidsLimit"]) == (
            64_000_000,
            500_000_000,
            request.PIDS,
        )
        assert host["Privileged"] is False
        assert (host["Binds"], host["PortBindings"] or {}, host["Devices"] or []) == (None, {}, [])
        assert host["Init"] is True
        assert host["LogConfig"]["Config"] == request.LOG_OPTIONS
        assert found["Labels"][identity.LABEL_EPOCH] == "1"

    play(tmp_path, uid, act)


@pytest.mark.parametrize("path", ["/run/probe", "/tmp/probe"])
def test_programs_run_from_memory_unless_isolation_is_strict(
    tmp_path: Path, uid: str, image: str, path: str
) -> None:
    async def act(node: WorkloadNode) -> None:
        words = ("from", path, "out", "ran")
        await node.run(
            probe(image, *words),
            probe(
                image, *words, name="s.0.1", network=Network.NONE, isolation=Isolation.STRICT, workload="s"
            ),
        )
        await node.until_said("ran")
        await node.until_said(f"{path}: Permission denied", "s.0.1")

    play(tmp_path, uid, act)


def test_a_program_writes_beside_its_own_files_and_large_ones_to_tmp(tmp_path: Path, uid: str) -> None:
    async def act(node: WorkloadNode) -> None:
        words = ("write", "/home/app/settings", "fill", "/tmp/wall", "150", "write", "/etc/settings")
        small = Resources(memory_mb=48)
        closed = ContainerOptions(read_only=True)
        await node.run(
            probe(homely, *words, resources=small),
            probe(homely, *words[:2], name="r.0.1", workload="r", container=closed),
            probe(
                homely,
                *words[:2],
                name="s.0.1",
                workload="s",
                isolation=Isolation.STRICT,
                network=Network.NONE,
            ),
        )
        await node.until_state(State.SUCCEEDED)
        assert await node.output() == "write: done\nfill: done\nwrite: Permission denied\n"
        for name in ("r.0.1", "s.0.1"):
            assert "write: Read-only file system" in await node.until_said("write", name)

    with built_image(tmp_path, "USER 1234:77", places={"/home/app": 1234}) as homely:
        play(tmp_path, uid, act)


@pytest.mark.parametrize("path", ["/tmp/wall", "/data/wall"])
def test_a_container_that_writes_more_than_the_node_lends_is_ended_with_the_reason(
    tmp_path: Path, uid: str, path: str
) -> None:
    async def act(node: WorkloadNode) -> None:
        await node.run(
            probe(image, "write", "/tmp/small", "sleep", "forever"),
            probe(image, "fill", path, "80", "sleep", "forever", name="f.0.1", workload="f"),
        )
        # Space that other tests free hides the writes; then the node counts again after 30 s.
        last = await node.until_state(State.FAILED, "f.0.1", deadline_s=50)
        assert "the files of all workloads use 0.0" in last.reason
        assert "SWARM_MAX_STORAGE_GB" in last.reason
        small = node.seen()
        assert small is not None
        assert small.state is State.RUNNING

    with built_image(tmp_path, 'VOLUME ["/data"]', places={"/data": 65534}) as image:
        play(tmp_path, uid, act, limits=Limits(storage_gb=0.05))


def test_its_environment_is_its_own(
    tmp_path: Path, uid: str, image: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("CANARY_OF_THE_AGENT", "secret")

    async def act(node: WorkloadNode) -> None:
        await node.run(probe(image, "args", "env", env={"COLOUR": "gr=n", "EMPTY": ""}))
        await node.until_state(State.SUCCEEDED)
        said = (await node.output()).splitlines()
        assert "arg args" in said
        assert "env COLOUR=gr=n" in said
        assert "env EMPTY=" in said
        assert "env SWARM_ASSIGNMENT_ID=w.0.1" in said
        assert "env SWARM_EPOCH=1" in said
        assert "env SWARM_NODE_NAME=node-1" in said
        assert not [line for line in said if "CANARY" in line]

    play(tmp_path, uid, act)


def test_memory_over_the_limit_is_told_as_what_it_is(tmp_path: Path, uid: str, image: str) -> None:
    async def act(node: WorkloadNode) -> None:
        await node.run(probe(image, "eat", "200", resources=Resources(memory_mb=32)))
        last = await node.until_state(State.FAILED)
        assert (last.reason, last.exit_code) == ("killed: out of memory", 137)

    play(tmp_path, uid, act)


def test_the_node_bounds_who_asks_for_nothing(
    tmp_path: Path, uid: str, image: str, engine: docker.APIClient
) -> None:
    async def act(node: WorkloadNode) -> None:
        await node.run(probe(image, "sleep", "forever"))
        await node.until_state(State.RUNNING)
        (found,) = listed(engine, uid)
        host = engine.inspect_container(found["Id"])["HostConfig"]
        assert (host["Memory"], host["NanoCpus"]) == (100_000_000, 1_000_000_000)

    play(tmp_path, uid, act, limits=Limits(memory_mb=100, cpu_cores=1))


def test_containers_that_ask_for_nothing_share_what_the_node_lends(
    tmp_path: Path, uid: str, image: str, engine: docker.APIClient
) -> None:
    def bounds() -> list[tuple[int, int]]:
        there = [engine.inspect_container(one["Id"])["HostConfig"] for one in listed(engine, uid)]
        return [(host["Memory"], host["NanoCpus"]) for host in there]

    async def act(node: WorkloadNode) -> None:
        one, two = (probe(image, "sleep", "forever", name=f"{n}.0.1", workload=n) for n in "ab")
        await node.run(one)
        await node.until_state(State.RUNNING, "a.0.1")
        await node.run(one, two)
        await node.until_state(State.RUNNING, "b.0.1")
        assert bounds() == [(50_000_000, 500_000_000)] * 2
        await node.run(two)
        await node.until(lambda: len(listed(engine, uid)) == 1, "the one that was stopped is left")
        await node.until(lambda: bounds() == [(100_000_000, 1_000_000_000)], "it has not what is free")

    play(tmp_path, uid, act, limits=Limits(memory_mb=100, cpu_cores=1))


def test_stopping_asks_first_and_kills_after_the_grace(
    tmp_path: Path, uid: str, image: str, engine: docker.APIClient
) -> None:
    async def act(node: WorkloadNode) -> None:
        polite = {"workload": "p", "name": "p.0.1"}
        stubborn: dict[str, Any] = {"workload": "s", "name": "s.0.1", "stop_grace_s": 0.3}
        await node.run(
            probe(image, "out", "up", "sleep", "forever", **polite),
            probe(image, "ignore", "out", "up", "sleep", "forever", **stubborn),
        )
        await node.until_said("up", "p.0.1")
        await node.until_said("up", "s.0.1")
        await node.run(
            probe(image, "out", "up", "sleep", "forever", stop=True, **polite),
            probe(image, "ignore", "out", "up", "sleep", "forever", stop=True, **stubborn),
        )
        assert (await node.until_state(State.STOPPED, "p.0.1")).exit_code == 143
        last = await node.until_state(State.STOPPED, "s.0.1")
        assert last.exit_code == 137
        assert "was killed" in last.reason
        await node.run()
        await node.until(lambda: not listed(engine, uid), "containers are left")

    play(tmp_path, uid, act)


def test_the_images_own_user_is_kept_and_root_is_not(
    tmp_path: Path, uid: str, tmp_path_factory: pytest.TempPathFactory
) -> None:
    async def act(node: WorkloadNode) -> None:
        await node.run(
            probe(named, "id", name="a.0.1", workload="a"), probe(root, "id", name="b.0.1", workload="b")
        )
        await node.until_state(State.SUCCEEDED, "a.0.1")
        await node.until_state(State.SUCCEEDED, "b.0.1")
        assert "uid 1234 gid 77" in await node.output("a.0.1")
        assert "uid 65534 gid 65534" in await node.output("b.0.1")

    where = tmp_path_factory.mktemp("users")
    with built_image(where, "USER 1234:77") as named, built_image(where, "USER 0") as root:
        play(tmp_path, uid, act)


class Shape(NamedTuple):
    """An image that begins as root, and what it does: directories by owner, its volume, who it goes on as."""

    places: dict[str, int]
    volume: str
    user: int
    words: tuple[str, ...]


@pytest.mark.parametrize(
    "shape",
    [
        pytest.param(
            Shape(
                {"/var/cache/nginx": 101, "/var/log/nginx": 0}, "/var/www", 65534,
                ("mkdir", "/var/cache/nginx/client_temp", "write", "/run/nginx.pid", "write", "/dev/stderr"),
            ),
            id="nginx",
        ),
        pytest.param(
            Shape(
                {"/usr/local/apache2/logs": 0}, "/var/www", 65534,
                ("write", "/usr/local/apache2/logs/httpd.pid"),
            ),
            id="httpd",
        ),
        pytest.param(Shape({"/data": 999}, "/data", 999, ("write", "/data/dump.rdb")), id="redis"),
        pytest.param(
            Shape(
                {"/var/lib/postgresql/data": 998, "/run/postgresql": 998}, "/var/lib/postgresql/data", 998,
                ("mkdir", "/var/lib/postgresql/data/base", "write", "/run/postgresql/.s.PGSQL.5432.lock"),
            ),
            id="postgres",
        ),
    ],
)  # fmt: skip
def test_an_image_that_begins_as_root_finds_what_it_is_made_for(
    shape: Shape, tmp_path: Path, uid: str
) -> None:
    async def act(node: WorkloadNode) -> None:
        await node.run(probe(shaped, "id", *shape.words, "write", "/etc/passwd"))
        await node.until_state(State.SUCCEEDED)
        said = await node.output()
        assert f"uid {shape.user} gid {shape.user}" in said
        assert "CapEff:\t0000000000000000" in said
        assert said.count(": done\n") == len(shape.words) // 2
        assert "write: Permission denied\n" in said

    entry = f'ENTRYPOINT ["/probe", "drop", "{shape.user}", "{shape.volume}"]'
    more = (f'VOLUME ["{shape.volume}"]', f"WORKDIR {Path(next(iter(shape.places))).parent}")
    with built_image(tmp_path, entry, *more, places=shape.places) as shaped:
        play(tmp_path, uid, act)


def test_restarts_are_new_containers_and_old_ones_are_gone(
    tmp_path: Path, uid: str, image: str, engine: docker.APIClient
) -> None:
    async def act(node: WorkloadNode) -> None:
        await node.run(probe(image, "out", "again", "exit", "1", restart=RestartPolicy.ON_FAILURE))

        def twice() -> bool:
            one = node.seen()
            return one is not None and one.restarts >= 2

        await node.until(twice, "it was not restarted")
        assert (await node.output()).count("again") >= 2
        assert len(listed(engine, uid)) <= 1

    play(tmp_path, uid, act)


# ---- bad input


def test_an_image_that_is_not_there_is_told_with_the_engines_words(tmp_path: Path, uid: str) -> None:
    async def act(node: WorkloadNode) -> None:
        await node.run(probe(there.image, restart=RestartPolicy.ALWAYS))
        last = await node.until_state(State.FAILED)
        assert last.reason.startswith(f"SWL-502: the image {there.image} is not on the node")
        assert "404" in last.reason or "not found" in last.reason

    with registry(tmp_path, 404) as there:
        play(tmp_path, uid, act)


def test_a_registry_that_is_away_or_busy_is_asked_again_until_it_has_the_image(
    tmp_path: Path, uid: str, engine: docker.APIClient
) -> None:
    def waits(node: WorkloadNode, word: str) -> Callable[[], bool]:
        return lambda: any(
            word in seen.reason and "tried again" in seen.reason for seen in node.supervisor.observations()
        )

    async def act(node: WorkloadNode) -> None:
        await node.run(probe(there.image, "out", "here", "exit", "0"))
        await node.until(waits(node, "503"), "it does not say why it waits")
        there.refusal = 0
        last = await node.until_state(State.SUCCEEDED)
        assert (last.restarts, await node.output()) == (0, "here\n")
        with socket.socket() as closed:
            closed.bind(("127.0.0.1", 0))
            await node.run(probe(f"127.0.0.1:{closed.getsockname()[1]}/nothing/here:1", name="w.1.1"))
            await node.until(waits(node, "refused"), "it does not say why it waits")
            await node.run()
            await node.until_state(State.STOPPED, "w.1.1")

    with registry(tmp_path, 503) as there:
        try:
            play(tmp_path, uid, act)
        finally:
            with contextlib.suppress(docker.errors.ImageNotFound):
                engine.remove_image(there.image, force=True)


def test_a_name_that_is_no_image_is_told(tmp_path: Path, uid: str) -> None:
    async def act(node: WorkloadNode) -> None:
        await node.run(probe("NOT AN IMAGE!!"))
        last = await node.until_state(State.FAILED)
        assert last.reason.startswith("SWL-50")

    play(tmp_path, uid, act)


@pytest.fixture(scope="module")
def bare(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    with built_image(tmp_path_factory.mktemp("bare"), "ENTRYPOINT []") as tag:
        yield tag


@pytest.mark.parametrize("command", ["/bin/nope", "nope", "late"])
def test_a_program_that_is_not_in_the_image_is_told(
    command: str, tmp_path: Path, uid: str, bare: str, engine: docker.APIClient
) -> None:
    async def passes(_run: ContainerRun) -> None:
        """The init is slower than the moment that it is given."""

    async def act(node: WorkloadNode) -> None:
        # The same as of a process, although an init before the program keeps the engine from telling.
        await node.run(probe(bare, command))
        last = await node.until_state(State.FAILED)
        said = f"SWL-501: the command {command} does not exist in the image {bare}"
        assert (last.reason, last.exit_code) == (said, None)
        await node.until(lambda: not listed(engine, uid), "the container that never ran is left")

    with pytest.MonkeyPatch.context() as patch:
        if command == "late":
            patch.setattr(ContainerRun, "settle", passes)
        play(tmp_path, uid, act)


@pytest.mark.parametrize(
    ("script", "why"),
    [
        (b"#!/bin/sh\r\necho\r\n", "/bin/run has Windows line endings; dos2unix fixes that"),
        (b"#!/opt/ruby -w\n", "/bin/run needs the interpreter /opt/ruby, which does not exist"),
        (b"echo\n", "/bin/run does not start with a shebang line, such as #!/bin/sh"),
    ],
)
def test_a_script_that_cannot_be_run_is_told_by_its_cause(
    script: bytes, why: str, tmp_path: Path, uid: str
) -> None:
    async def act(node: WorkloadNode) -> None:
        await node.run(probe(made, "run"))
        last = await node.until_state(State.FAILED)
        assert last.reason == f"SWL-510: the command cannot be run in the image {made}: {why}"

    with built_image(tmp_path, "ENTRYPOINT []", files={"/bin/run": script}) as made:
        play(tmp_path, uid, act)


def test_what_the_engine_refuses_is_told_in_its_words(tmp_path: Path, uid: str, image: str) -> None:
    async def act(node: WorkloadNode) -> None:
        await node.run(probe(image, "out", "x", resources=Resources(memory_mb=1)))
        last = await node.until_state(State.FAILED)
        assert last.reason.startswith("SWL-507: the container engine refused the workload: ")
        assert "memory" in last.reason.lower()

    play(tmp_path, uid, act)


@pytest.mark.parametrize("kind", ["absent", "dead", "off", "not-an-engine"])
def test_without_an_engine_containers_wait_and_say_why(
    tmp_path: Path, uid: str, image: str, kind: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    path = tmp_path / "engine.sock"
    listener = socket.socket(socket.AF_UNIX)
    if kind in {"dead", "not-an-engine"}:
        listener.bind(str(path))
    if kind == "not-an-engine":
        listener.listen()

        def hang_up() -> None:
            with contextlib.suppress(OSError):
                while True:
                    listener.accept()[0].close()

        threading.Thread(target=hang_up, daemon=True).start()

    async def act(node: WorkloadNode) -> None:
        await node.run(probe(image, "out", "x"))
        await node.until(lambda: "SWL-503" in getattr(node.seen("w.0.1"), "reason", ""), "nothing said why")
        assert node.seen("w.0.1").reason.startswith(
            "SWL-503: no container engine is available on this node: "
        )
        assert node.seen("w.0.1").state is State.PREPARING, "it waits until another node takes it"

    play(tmp_path, uid, act, engine="off" if kind == "off" else str(path))
    with contextlib.suppress(OSError):
        listener.shutdown(socket.SHUT_RDWR)
    listener.close()


# ---- the agent goes and comes


def kill_an_agent(tmp_path: Path, uid: str, *assignments: Assignment) -> None:
    """Start an agent of its own with these assignments, and kill it once they run."""
    file = tmp_path / "assignments"
    file.write_bytes(msgspec.json.encode(assignments))
    agent = subprocess.Popen(
        [sys.executable, "-m", "tests.integration.workload_node", str(tmp_path / "data"), uid, str(file)],
        cwd=ROOT, stdout=subprocess.PIPE, text=True,
    )  # fmt: skip
    assert agent.stdout is not None
    try:
        assert agent.stdout.readline().strip() == "running"
    finally:
        agent.kill()
        agent.wait(10)
        agent.stdout.close()


def test_a_killed_agent_finds_its_container_again(
    tmp_path: Path, uid: str, image: str, engine: docker.APIClient
) -> None:
    work = probe(image, "out", "first", "sleep", "forever")
    kill_an_agent(tmp_path, uid, work)
    (before,) = listed(engine, uid)
    assert before["State"] == "running"

    async def act(node: WorkloadNode) -> None:
        last = await node.until_state(State.RUNNING)
        assert last.restarts == 0
        assert "first" in await node.until_said("first")
        await node.run(work)
        (after,) = listed(engine, uid)
        assert after["Id"] == before["Id"]
        assert engine.inspect_container(after["Id"])["RestartCount"] == 0
        engine.kill(after["Id"], "SIGKILL")
        last = await node.until_state(State.FAILED)
        assert last.exit_code == 137

    play(tmp_path, uid, act)


def test_a_container_that_ended_while_the_agent_was_away_is_told(
    tmp_path: Path, uid: str, image: str, engine: docker.APIClient
) -> None:
    kill_an_agent(tmp_path, uid, probe(image, "out", "bye", "sleep", "1", "exit", "5"))
    (before,) = listed(engine, uid)
    engine.wait(before["Id"], timeout=30)

    async def act(node: WorkloadNode) -> None:
        last = await node.until_state(State.FAILED)
        assert (last.reason, last.exit_code) == ("exit code 5", 5)
        assert "bye" in await node.output()
        await node.until(lambda: not listed(engine, uid), "the dead container is left")

    play(tmp_path, uid, act)


def test_a_service_that_was_stopped_with_its_device_starts_again_though_it_ended_well(
    tmp_path: Path, uid: str, image: str, engine: docker.APIClient
) -> None:
    service = {"mode": Mode.SERVICE, "restart": RestartPolicy.ON_FAILURE}
    kill_an_agent(tmp_path, uid, probe(image, "sleep", "1", "exit", "0", **service))
    (before,) = listed(engine, uid)
    assert engine.wait(before["Id"], timeout=30)["StatusCode"] == 0

    async def act(node: WorkloadNode) -> None:
        last = await node.until_state(State.SUCCEEDED)  # nobody stopped it this time
        assert last.restarts == 1

    play(tmp_path, uid, act)


def test_a_container_that_vanished_while_the_agent_was_away_is_started_again(
    tmp_path: Path, uid: str, image: str, engine: docker.APIClient
) -> None:
    kill_an_agent(tmp_path, uid, probe(image, "sleep", "forever"))
    (before,) = listed(engine, uid)
    engine.remove_container(before["Id"], force=True)

    async def act(node: WorkloadNode) -> None:
        last = await node.until_state(State.RUNNING)
        assert last.restarts == 1
        (after,) = listed(engine, uid)
        assert after["Id"] != before["Id"]

    play(tmp_path, uid, act)


def test_after_losing_the_journal_a_snapshot_adopts_nothing_wrong_and_sweeps_the_rest(
    tmp_path: Path, uid: str, image: str, engine: docker.APIClient
) -> None:
    kill_an_agent(
        tmp_path, uid, probe(image, "sleep", "forever"),
        probe(image, "sleep", "forever", name="old.0.1", workload="old"),
    )  # fmt: skip
    for slot in (tmp_path / "data" / "journal").iterdir():
        slot.write_bytes(b"gone")

    async def act(node: WorkloadNode) -> None:
        assert "SWL-309" in (node.supervisor.trouble() or "")
        assert len(listed(engine, uid)) == 2, "running workloads were touched before the cluster spoke"
        await node.run(probe(image, "sleep", "forever"))
        await node.until_state(State.RUNNING)

        def one_left() -> bool:
            return [c["Labels"][identity.LABEL_ASSIGNMENT] for c in listed(engine, uid)] == ["w.0.1"]

        await node.until(one_left, "what is not wanted is left")

    play(tmp_path, uid, act)


def test_a_container_runs_on_through_the_loss_of_the_journal(
    tmp_path: Path, uid: str, image: str, engine: docker.APIClient
) -> None:
    wanted = probe(image, "out", "hello", "sleep", "forever")
    before: list[dict[str, Any]] = []

    async def first(node: WorkloadNode) -> None:
        await node.run(wanted)
        await node.until_state(State.RUNNING)
        before.extend(listed(engine, uid))

    async def after(node: WorkloadNode) -> None:
        assert "SWL-309" in (node.supervisor.trouble() or "")
        await node.run(wanted)
        await node.until_state(State.RUNNING)
        assert [one["Id"] for one in listed(engine, uid)] == [one["Id"] for one in before]
        assert "hello" in await node.until_said("hello")
        # It is watched like any other: an end is seen, and what ran once is not taken over again.
        engine.kill(before[0]["Id"])
        assert (await node.until_state(State.FAILED)).exit_code == 137

    play(tmp_path, uid, first)
    for slot in (tmp_path / "data" / "journal").iterdir():
        slot.write_bytes(b"gone")
    play(tmp_path, uid, after)


def test_closing_leaves_containers_and_leaving_removes_them(
    tmp_path: Path, uid: str, image: str, engine: docker.APIClient
) -> None:
    async def close(node: WorkloadNode) -> None:
        await node.run(probe(image, "sleep", "forever"))
        await node.until_state(State.RUNNING)

    async def leave(node: WorkloadNode) -> None:
        await node.until_state(State.RUNNING)
        await node.supervisor.stop_all("this node left the cluster")
        assert listed(engine, uid) == []

    play(tmp_path, uid, close)
    (left,) = listed(engine, uid)
    assert left["State"] == "running"
    play(tmp_path, uid, leave)


def test_two_agents_share_an_engine_and_touch_only_what_is_theirs(
    tmp_path: Path, uid: str, image: str, engine: docker.APIClient
) -> None:
    other = str(uuid.uuid4())

    async def run() -> None:
        async with (
            workload_node(tmp_path / "one", uid=uid) as one,
            workload_node(tmp_path / "two", uid=other) as two,
        ):
            for node in (one, two):
                await node.run(probe(image, "sleep", "forever"))
                await node.until_state(State.RUNNING)
            await one.run()
            await one.until(lambda: not listed(engine, uid), "its own is left")
            await one.supervisor.stop_all("left")
            (theirs,) = listed(engine, other)
            assert theirs["State"] == "running"

    with no_containers_left(f"{identity.LABEL_NODE}={other}"):
        asyncio.run(run())


def test_a_container_that_someone_removes_is_told(
    tmp_path: Path, uid: str, image: str, engine: docker.APIClient
) -> None:
    async def act(node: WorkloadNode) -> None:
        await node.run(probe(image, "sleep", "forever"))
        await node.until_state(State.RUNNING)
        (found,) = listed(engine, uid)
        await asyncio.to_thread(engine.remove_container, found["Id"], force=True)
        await node.until_state(State.FAILED)

    play(tmp_path, uid, act)


class Cable:
    """A unix socket that leads to the engine while it is plugged in."""

    def __init__(self, path: Path) -> None:
        self.path = str(path)
        #: The answer to the next request that holds these bytes is lost.
        self.lose: bytes | None = None
        self._server: asyncio.Server | None = None
        self._open: set[asyncio.StreamWriter] = set()

    async def plug(self) -> None:
        self._server = await asyncio.start_unix_server(self._carry, self.path)

    async def pull(self) -> None:
        assert self._server is not None
        self._server.close()
        for end in list(self._open):
            end.transport.abort()
        Path(self.path).unlink()

    async def _carry(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        back, forth = await asyncio.open_unix_connection("/var/run/docker.sock")
        self._open |= {writer, forth}
        try:
            request = await reader.read(65536)
            forth.write(request)
            if self.lose is not None and self.lose in request:
                self.lose = None
                await back.read(65536)
                return
            await asyncio.gather(self._copy(reader, forth), self._copy(back, writer))
        finally:
            self._open -= {writer, forth}
            for end in (writer, forth):
                end.close()

    async def _copy(self, source: asyncio.StreamReader, sink: asyncio.StreamWriter) -> None:
        with contextlib.suppress(OSError):
            while data := await source.read(65536):
                sink.write(data)
                await sink.drain()
            if sink.can_write_eof():
                sink.write_eof()


def test_an_end_while_the_engine_cannot_be_heard_is_told_afterwards(
    tmp_path: Path, uid: str, image: str, engine: docker.APIClient
) -> None:
    async def run() -> None:
        cable = Cable(tmp_path / "engine.sock")
        await cable.plug()
        async with workload_node(tmp_path / "data", uid=uid, engine=cable.path) as node:
            await node.run(probe(image, "out", "up", "sleep", "forever"))
            await node.until_said("up")
            await node.until_state(State.RUNNING)
            (found,) = listed(engine, uid)
            await cable.pull()
            await asyncio.to_thread(engine.kill, found["Id"], "SIGKILL")
            await asyncio.to_thread(engine.wait, found["Id"], timeout=30)
            await node.until(node.supervisor.trouble, "nothing was said of the engine")
            assert node.seen() is not None
            assert "SWL-503" in (node.supervisor.trouble() or "")
            await cable.plug()
            last = await node.until_state(State.FAILED)
            assert last.exit_code == 137
            await node.until(lambda: not listed(engine, uid), "the dead container is left")
        await cable.pull()

    asyncio.run(run())


def test_a_service_that_was_stopped_with_its_engine_starts_again_though_it_ended_well(
    tmp_path: Path, uid: str, image: str, engine: docker.APIClient
) -> None:
    async def run() -> None:
        cable = Cable(tmp_path / "engine.sock")
        await cable.plug()
        async with workload_node(tmp_path / "data", uid=uid, engine=cable.path) as node:
            service = {"mode": Mode.SERVICE, "restart": RestartPolicy.ON_FAILURE}
            await node.run(probe(image, "out", "up", "sleep", "2", "exit", "0", **service))
            await node.until_said("up")
            await node.until_state(State.RUNNING)
            (found,) = listed(engine, uid)
            await cable.pull()
            assert (await asyncio.to_thread(engine.wait, found["Id"], timeout=30))["StatusCode"] == 0
            await cable.plug()
            last = await node.until_state(State.SUCCEEDED)  # nobody stopped it this time
            assert last.restarts == 1
        await cable.pull()

    asyncio.run(run())


def test_a_start_whose_answer_is_lost_is_looked_into(
    tmp_path: Path, uid: str, image: str, engine: docker.APIClient
) -> None:
    async def run() -> None:
        cable = Cable(tmp_path / "engine.sock")
        await cable.plug()
        async with workload_node(tmp_path / "data", uid=uid, engine=cable.path) as node:
            cable.lose = b"/start"
            await node.run(probe(image, "out", "up", "sleep", "forever"))
            await node.until_said("up")
            await node.until_state(State.RUNNING)
            (found,) = listed(engine, uid)
            assert found["State"] == "running"
            await node.run()
            await node.until_state(State.STOPPED)
            await node.until(lambda: not listed(engine, uid), "the container is left")
        await cable.pull()

    asyncio.run(run())


def test_after_a_boot_an_engine_that_comes_late_is_waited_for(
    tmp_path: Path, uid: str, image: str, engine: docker.APIClient
) -> None:
    kill_an_agent(tmp_path, uid, probe(image, "sleep", "forever"))
    (before,) = listed(engine, uid)

    async def run() -> None:
        cable = Cable(tmp_path / "engine.sock")
        async with workload_node(tmp_path / "data", uid=uid, engine=cable.path) as node:
            await node.until(node.supervisor.trouble, "nothing was said of the engine")
            await cable.plug()
            await node.until_state(State.RUNNING)
            await node.until(lambda: not node.supervisor.trouble(), "the trouble stays")
            (after,) = listed(engine, uid)
            assert after["Id"] == before["Id"]
        await cable.pull()

    asyncio.run(run())


def test_fifty_quick_containers_leave_nothing_behind(
    tmp_path: Path, uid: str, image: str, engine: docker.APIClient
) -> None:
    async def act(node: WorkloadNode) -> None:
        many = [probe(image, "out", f"n{n}", name=f"w{n}.0.1", workload=f"w{n}") for n in range(50)]
        threads, tasks = threading.active_count(), len(asyncio.all_tasks())
        await node.run(*many)

        def over() -> bool:
            return all(one.state is State.SUCCEEDED for one in node.supervisor.observations())

        await node.until(over, "not all ended well", 120)
        assert len(node.supervisor.observations()) == 50
        for n in (0, 25, 49):
            assert await node.output(f"w{n}.0.1") == f"n{n}\n"
        await node.until(lambda: not listed(engine, uid), "containers are left")
        assert threading.active_count() - threads <= 8
        # The writer of the journal and the watchers of events, disk and volumes go on, nothing else.
        await node.until(lambda: len(asyncio.all_tasks()) <= tasks + 4, "tasks are left")

    play(tmp_path, uid, act)
    assert len(list((tmp_path / "data").glob("work/*"))) == 0


def test_a_flood_of_output_is_bounded(tmp_path: Path, uid: str, image: str) -> None:
    async def act(node: WorkloadNode) -> None:
        await node.run(probe(image, "flood", "3000000", "out", "the end"))
        await node.until_state(State.SUCCEEDED)
        said = await node.output()
        assert said.endswith("the end\n")
        assert len(said) <= 256 * 1024

    play(tmp_path, uid, act)


def test_a_container_runs_as_who_is_asked_for_and_writes_where_it_was_given_room(
    tmp_path: Path, uid: str, image: str, engine: docker.APIClient
) -> None:
    async def act(node: WorkloadNode) -> None:
        own = probe(
            image, "id", "write", "/var/own/file", "write", "/etc/file", "out", "ready", "sleep", "forever",
            user="1234:55", scratch=("/var/own",), stop_signal="QUIT",
        )  # fmt: skip
        await node.run(own, probe(image, "id", name="r.0.1", workload="r", user="0:0"))
        said = await node.until_said("ready")
        assert "uid 1234 gid 55" in said
        assert "write: done\nwrite: Permission denied" in said
        assert "CapEff:\t0000000000000000" in said
        refused = await node.until_state(State.FAILED, "r.0.1")
        assert "stratoswarm nodes grant node-1 --allow root" in refused.reason
        (found,) = listed(engine, uid)
        assert engine.inspect_container(found["Id"])["Config"]["StopSignal"] == "QUIT"
        await node.run(msgspec.structs.replace(own, stop=True))
        last = await node.until_state(State.STOPPED)
        assert last.exit_code == 128 + 3

    play(tmp_path, uid, act)


def test_output_is_there_once_after_somebody_restarts_the_container(
    tmp_path: Path, uid: str, image: str, engine: docker.APIClient
) -> None:
    async def act(node: WorkloadNode) -> None:
        await node.run(probe(image, "out", "up", "sleep", "forever", restart=RestartPolicy.ALWAYS))
        await node.until_said("up")
        (found,) = listed(engine, uid)
        await asyncio.to_thread(engine.restart, found["Id"], 1)
        await node.until_said("up\nup\n")
        await node.until_state(State.RUNNING)
        assert await node.output() == "up\nup\n"

    play(tmp_path, uid, act)


def test_a_process_and_a_container_do_not_use_more_together_than_the_node_lends(
    tmp_path: Path, uid: str, image: str
) -> None:
    async def act() -> None:
        async with workload_node(tmp_path / "data", uid=uid, limits=Limits(memory_mb=100)) as node:
            container = probe(
                image, "eat", "60", "out", "holds", "sleep", "forever", name="c.0.1", workload="c"
            )
            await node.run(container)
            await node.until_said("holds", "c.0.1")
            hold = ("/bin/sh", "-c", "dd if=/dev/zero bs=60M count=1 | sleep 80")
            await node.run(container, assignment(command=hold))
            await node.until(lambda: "allows 100 MB" in str(node.supervisor.observations()), "both went on")
            await node.supervisor.stop_all("the test ends")

    asyncio.run(act())
