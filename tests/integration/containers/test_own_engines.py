"""Containers on engines other than the machine's: Podman, a rootless one, and Docker with live-restore."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Iterator
from pathlib import Path

import pytest
from msgspec.structs import replace

from swarmlet.model.spec import Condition, HealthCheck, Together, Volume
from swarmlet.model.states import AssignmentState as State
from swarmlet.model.workload import Assignment, Resources
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.storage.volumes import EngineVolumes
from swarmlet.workloads.driver_protocol import Node
from swarmlet.workloads.limits import Limits
from swarmlet.workloads.persistence.contents import Contents
from tests.integration import own_engines as own
from tests.integration.containers.test_container_files import Sent
from tests.integration.workload_node import workload_node
from tests.unit.workloads.samples import assignment

pytestmark = pytest.mark.timeout(300)


@pytest.fixture
def docker_cell() -> Iterator[own.Cell]:
    own.lacking("dockerd")
    with own.cell() as made:
        yield made


@pytest.fixture(params=["podman", "rootless podman"])
def podman(request: pytest.FixtureRequest) -> Iterator[tuple[own.Cell, Path]]:
    rootless = request.param != "podman"
    own.lacking("podman", "catatonit", *(("newuidmap", "slirp4netns") if rootless else ()))
    with own.cell() as made:
        yield made, own.podman(made, rootless=rootless)


def test_podman_runs_containers_tells_their_end_at_once_and_stops_them(
    tmp_path: Path, podman: tuple[own.Cell, Path], request: pytest.FixtureRequest
) -> None:
    rootless = "rootless" in request.node.name  # then root of a container is no root
    cell, socket = podman
    image = own.loaded(cell, socket, tmp_path)

    async def run() -> None:
        async with workload_node(tmp_path / "data", engine=str(socket)) as node:
            places = ("/tmp/file", "/run/file", "/var/cache/nginx/file", "/data/file", "/file")
            words = ("id", "listen", "80", *(word for place in places for word in ("write", place)))
            await node.run(
                assignment(
                    image=image, command=(*words, "exit", "3"), resources=Resources(cpu=0.5, memory_mb=64)
                )
            )
            # Within half the time that a lost event takes to be noticed.
            last = await node.until_state(State.FAILED)
            assert last.exit_code == 3
            said = await node.output()
            assert ("uid 0 gid 0" if rootless else "uid 65534 gid 65534") in said
            last_write = "done" if rootless else "Permission denied"
            assert "listen: done\n" + "write: done\n" * 4 + f"write: {last_write}" in said
            work = assignment("s.0.1", image=image, workload="s", command=("out", "up", "sleep", "forever"))
            await node.run(work)
            await node.until_said("up", "s.0.1")
            await node.run()
            # By the signal and not by force: Podman's init passes it on.
            assert (await node.until_state(State.STOPPED, "s.0.1")).exit_code == 143

    asyncio.run(run())


def test_podman_keeps_what_the_image_of_a_service_declares(
    tmp_path: Path, podman: tuple[own.Cell, Path]
) -> None:
    cell, socket = podman
    image = own.loaded(cell, socket, tmp_path)

    async def run() -> None:
        async with workload_node(tmp_path / "data", engine=str(socket)) as node:
            said: list[str] = []
            for epoch, did in enumerate(("write", "read"), 1):
                name = f"w.0.{epoch}"
                words = (did, "/data/file")
                await node.run(
                    assignment(name, image=image, epoch=epoch, command=words, app="shop", together=Together())
                )
                await node.until_state(State.SUCCEEDED, name)
                said.append(await node.output(name))
            assert said[0] == "write: done\n"
            assert "No such file" not in said[1]
            assert [kept.key for kept in node.supervisor.volumes.kept()] == [("w", 0, "data")]

    asyncio.run(run())


def test_podman_gets_a_volume_that_many_containers_ask_for_at_the_same_moment(tmp_path: Path) -> None:
    own.lacking("podman")

    async def run(socket: Path) -> None:
        node = Node("c" * 32, "u", "n")
        engine = Engine(str(socket), node)
        volumes = EngineVolumes(engine, node, Contents(tmp_path, lambda: None))
        for key in (("w", replica, "book") for replica in range(10)):
            names = await asyncio.gather(*(volumes.make(key, "") for _ in range(8)))
            assert set(names) == {volumes.name_of(key)}
        await engine.close()

    with own.cell() as cell:
        socket = own.podman(cell)
        own.answering(socket, cell.place / "log").close()
        asyncio.run(run(socket))


def test_podman_tells_what_a_container_writes_and_too_much_ends_it(
    tmp_path: Path, podman: tuple[own.Cell, Path]
) -> None:
    cell, socket = podman
    image = own.loaded(cell, socket, tmp_path)

    async def run() -> None:
        limits = Limits(storage_gb=0.05)
        async with workload_node(tmp_path / "data", engine=str(socket), limits=limits) as node:
            await node.run(assignment(image=image, command=("fill", "/tmp/wall", "80", "sleep", "forever")))
            assert "SWARM_MAX_STORAGE_GB" in (await node.until_state(State.FAILED)).reason
            await node.run()
            await node.until(lambda: node.supervisor.active == 0, "it did not end")

    asyncio.run(run())


def test_podman_is_asked_by_commands_for_the_health_of_its_containers(
    tmp_path: Path, podman: tuple[own.Cell, Path], request: pytest.FixtureRequest
) -> None:
    cell, socket = podman
    image = own.loaded(cell, socket, tmp_path)

    async def run() -> None:
        async with workload_node(tmp_path / "data", engine=str(socket)) as node:
            well = HealthCheck(command=("/probe", "write", "/tmp/asked"), every_s=1.0)
            ill = HealthCheck(
                command=("/probe", "out", "full", "exit", "3"), retries=1, start_s=0, every_s=1.0
            )
            await node.run(
                assignment(image=image, command=("sleep", "forever"), health=well),
                assignment("i.0.1", image=image, workload="i", command=("sleep", "forever"), health=ill),
            )
            await node.until(lambda: (one := node.seen()) and one.healthy_ms, "it is not well")
            last = await node.until_state(State.FAILED, "i.0.1")
            assert last.reason == "health check failed: /probe ended with exit code 3: full"
            if "rootless" in request.node.name:
                asked = assignment("p.0.1", image=image, workload="p", port=80, health=HealthCheck(tcp=True))
                await node.run(asked)
                assert (
                    "use a command as the health check"
                    in (await node.until_state(State.FAILED, "p.0.1")).reason
                )
            await node.run()
            await node.until(lambda: node.supervisor.active == 0, "they did not end")

    asyncio.run(run())


def test_podman_containers_of_an_application_find_each_other(
    tmp_path: Path, podman: tuple[own.Cell, Path]
) -> None:
    own.lacking("busybox")
    cell, socket = podman
    image = own.with_shell(cell, socket)
    serve = "echo the till has 12 >/tmp/till; exec httpd -f -p 7000 -h /tmp"
    # A static program of glibc cannot look up names in every image, so another one does it.
    address = "$(nslookup cash_desk | sed -n 's/^Address: //p' | head -n 1)"
    ask = f"until wget -qO- http://{address}:7000/till; do sleep 0.2; done; sleep 600"

    async def run() -> None:
        async with workload_node(tmp_path / "data", engine=str(socket)) as node:

            def member(name: str, command: str, *names: str, **after: Condition) -> Assignment:
                together = Together((name, *names), after)
                return assignment(
                    f"{name}.0.1", image=image, workload=name, command=("sh", "-c", command), title=name,
                    app="shop", together=together,
                )  # fmt: skip

            await node.run(member("web", ask, till=Condition.STARTED), member("till", serve, "cash_desk"))
            await node.until_said("the till has 12", "web.0.1")
            await node.run()
            await node.until(lambda: node.supervisor.active == 0, "they did not end")

    asyncio.run(run())


def test_output_goes_on_where_it_was_when_docker_is_restarted_with_live_restore(
    tmp_path: Path, docker_cell: own.Cell
) -> None:
    socket = own.dockerd(docker_cell)
    image = own.loaded(docker_cell, socket, tmp_path)
    count = 50
    words = [word for number in range(count) for word in ("out", f"line {number}", "sleep", "0.1")]

    async def run() -> None:
        async with workload_node(tmp_path / "data", engine=str(socket)) as node:
            await node.run(assignment(image=image, command=(*words, "sleep", "forever")))
            await node.until_said("line 5\n")
            await asyncio.to_thread(own.restart_dockerd, docker_cell)
            await node.until_said(f"line {count - 1}\n")
            lines = (await node.output()).splitlines()
            assert [line for line in lines if line.startswith("line ")] == [f"line {n}" for n in range(count)]
            assert len(lines) == count + 1, "there is one notice"
            await node.run()
            await node.until_state(State.STOPPED)

    asyncio.run(run())


def test_podman_begins_volumes_with_folders_and_has_files_in_volumes(
    tmp_path: Path, podman: tuple[own.Cell, Path]
) -> None:
    cell, socket = podman
    image = own.loaded(cell, socket, tmp_path)
    sent = Sent(tmp_path / "data")
    (tmp_path / "web" / "deep").mkdir(parents=True)
    (tmp_path / "web" / "deep" / "page").write_text("page")
    volumes = (Volume("web", "/web", of="w", initial=sent.folder(".", tmp_path / "web")),)
    seen = (replace(volumes[0], read_only=True),)
    files = (sent.file("data/conf", b"level=1"), sent.file("web/deep/conf", b"level=2"))
    places = ("/web/deep/page", "/web/deep/new", "/web/new", "/data/new", "/data/conf")
    words = ("read", "/web/deep/page", "read", "/data/conf", "read", "/web/deep/conf")
    temporary = {*(cell.place / "tmp").glob("*.tar*")}

    async def run() -> None:
        async with workload_node(tmp_path / "data", engine=str(socket)) as node:
            reader = assignment(
                "r.0.1", workload="r", title="r", image=image, user="2000:2000", volumes=seen,
                command=("read", "/web/deep/page", "sleep", "forever"),
            )  # fmt: skip
            await node.run(reader)
            await node.until_said("read page", "r.0.1")
            written = [word for place in places for word in ("write", place)]
            given = {"image": image, "user": "998:998", "volumes": volumes, "files": files}
            await node.run(reader, assignment(command=(*words, *written, "sleep", "forever"), **given))
            said = await node.until_said("Permission denied")
            assert said.splitlines()[:3] == ["read page", "read level=1", "read level=2"]
            assert said.splitlines()[3:] == [*["write: done"] * 4, "write: Permission denied"]
            await node.run()
            await node.until_state(State.STOPPED)

    asyncio.run(run())
    assert {*(cell.place / "tmp").glob("*.tar*")} == temporary, "the image of a copier was left behind"


def test_an_app_names_the_address_pools_that_other_networks_use_up(
    tmp_path: Path, docker_cell: own.Cell
) -> None:
    socket = own.dockerd(docker_cell, bridges=True)
    image = own.loaded(docker_cell, socket, tmp_path)
    with contextlib.closing(own.answering(socket, docker_cell.place / "log")) as client:
        for subnet in ("172.18.0.0/15", "172.20.0.0/14", "172.24.0.0/13", "192.168.0.0/16"):
            client.create_network(subnet.partition("/")[0], ipam={"Config": [{"Subnet": subnet}]})

    async def run() -> None:
        async with workload_node(tmp_path / "data", engine=str(socket)) as node:
            await node.run(assignment(image=image, command=("id",), app="shop", together=Together()))
            last = await node.until_state(State.FAILED)
            assert "use up its address pools" in last.reason

    asyncio.run(run())
