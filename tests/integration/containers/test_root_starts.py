"""Images that begin as root: start scripts give directories to a user and go on as that user."""

from __future__ import annotations

import asyncio
import subprocess
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from swarmlet.model.spec import Isolation, Network, Volume
from swarmlet.model.states import AssignmentState as State
from swarmlet.model.workload import Assignment, RestartPolicy
from tests.fakes.images import built_image, shell_image
from tests.integration import own_engines as own
from tests.integration.workload_node import WorkloadNode, workload_node
from tests.unit.workloads.samples import assignment

pytestmark = [pytest.mark.docker, pytest.mark.timeout(300)]

DRAWER = (Volume("drawer", "/drawer"),)
#: What a start script does as root, and its program afterwards.
BEGIN = ("drop", "1200", "/drawer", "id", "write", "/drawer/key")
#: A start script that insists on root.
INSISTS = ("write", "/drawer/half", "write", "/etc/passwd", "exit", "1")


def play(tmp_path: Path, uid: str, act: Callable[[WorkloadNode], Awaitable[None]], *, root: bool) -> None:
    async def run() -> None:
        async with workload_node(tmp_path / "data", uid=uid, allows_root=root) as node:
            await act(node)

    asyncio.run(run())


def probe(image: str, *words: str, **fields: Any) -> Assignment:
    return assignment(image=image, command=words, **fields)


def test_a_start_script_gives_a_volume_away_and_its_program_has_no_right_left(
    tmp_path: Path, uid: str, image: str
) -> None:
    async def act(node: WorkloadNode) -> None:
        await node.run(probe(image, *BEGIN, "mount", "mknod", "raw", volumes=DRAWER))
        await node.until_state(State.SUCCEEDED)
        said = await node.output()
        assert "uid 1200 gid 1200\nCapEff:\t0000000000000000" in said
        assert "NoNewPrivs:\t1\nSeccomp:\t2\nwrite: done\n" in said
        assert [said.count(f"{what}: Operation not permitted") for what in ("mount", "mknod", "raw")] == [
            1
        ] * 3

    play(tmp_path, uid, act, root=True)


@pytest.mark.parametrize("user", ["0", "77:5"])
def test_a_container_has_the_privileges_of_docker_run(
    tmp_path: Path, uid: str, image: str, user: str
) -> None:
    words = ("id", "mknod", "raw", "mount")
    theirs = subprocess.run(
        ["docker", "run", "--rm", "--user", user, image, *words], capture_output=True, text=True, check=True
    ).stdout

    async def act(node: WorkloadNode) -> None:
        await node.run(replace(probe(image, *words, user=user), engine_privileges=True))
        await node.until_state(State.SUCCEEDED)
        assert "NoNewPrivs:\t0" in theirs
        assert await node.output() == theirs

    play(tmp_path, uid, act, root=True)


def test_root_with_reduced_privileges_has_the_rights_of_start_scripts_and_no_others(
    tmp_path: Path, uid: str, image: str
) -> None:
    async def act(node: WorkloadNode) -> None:
        strict: dict[str, Any] = {"isolation": Isolation.STRICT, "network": Network.NONE}
        await node.run(
            probe(image, "id", "write", "/etc/passwd", "mount", "mknod", "raw"),
            probe(image, "id", name="s.0.1", workload="s", **strict),
            probe(image, "id", name="u.0.1", workload="u", user="77:5"),
        )
        for name in ("w.0.1", "s.0.1", "u.0.1"):
            await node.until_state(State.SUCCEEDED, name)
        said = await node.output()
        # CHOWN, DAC_OVERRIDE, FOWNER, KILL, SETGID, SETUID, NET_BIND_SERVICE, SYS_CHROOT, SETFCAP
        # (capabilities(7))
        assert "uid 0 gid 0\nCapEff:\t00000000800404eb\nCapBnd:\t00000000800404eb\nNoNewPrivs:\t1" in said
        assert "write: done" in said
        assert [said.count(f"{what}: Operation not permitted") for what in ("mount", "mknod", "raw")] == [
            1
        ] * 3
        assert "uid 65534 gid 65534" in await node.output("s.0.1")
        assert "uid 77 gid 5" in await node.output("u.0.1")

    play(tmp_path, uid, act, root=True)


def test_a_server_that_begins_as_root_can_shut_itself_into_a_directory(tmp_path: Path, uid: str) -> None:
    enter = "mkdir -p /empty/bin && cp /bin/busybox /empty/bin && chroot /empty /bin/busybox ls /"

    async def act(node: WorkloadNode) -> None:
        with shell_image() as shell:
            await node.run(assignment(image=shell, command=("sh", "-c", enter)))
            await node.until_state(State.SUCCEEDED)
            assert await node.output() == "bin\n"

    play(tmp_path, uid, act, root=True)


def test_where_it_is_not_allowed_the_reason_names_the_command_that_allows_it(
    tmp_path: Path, uid: str, image: str
) -> None:
    async def act(node: WorkloadNode) -> None:
        await node.run(
            probe(image, *INSISTS, volumes=DRAWER),
            probe(image, "id", name="r.0.1", workload="r", user="root"),
        )
        for name in ("w.0.1", "r.0.1"):
            last = await node.until_state(State.FAILED, name)
            assert last.reason.count("stratoswarm nodes grant node-1 --allow root") == 1

    play(tmp_path, uid, act, root=False)


def test_what_ran_well_before_root_was_allowed_keeps_running_as_the_owner_of_its_volume(
    tmp_path: Path, uid: str, image: str
) -> None:
    runs = probe(image, "id", "write", "/drawer/key", "out", "up", "sleep", "forever", volumes=DRAWER)

    async def before(node: WorkloadNode) -> None:
        await node.run(runs)
        assert "uid 65534" in await node.until_said("up")

    async def after(node: WorkloadNode) -> None:
        await node.until_state(State.RUNNING)
        assert (await node.until_said("up")).count("up") == 1, "it was not started again"
        await node.run(probe(image, *runs.spec.command, name="w.0.2", epoch=2, volumes=DRAWER))
        said = await node.until_said("up", "w.0.2")
        assert "uid 65534" in said
        assert "write: done" in said

    play(tmp_path, uid, before, root=False)
    play(tmp_path, uid, after, root=True)


def test_an_image_with_a_volume_of_another_user_begins_as_root_unless_that_user_holds_the_data(
    tmp_path: Path, uid: str
) -> None:
    async def user_of(node: WorkloadNode, name: str, *volumes: Volume) -> str:
        workload, _, epoch = name.split(".")
        job = probe(image, "id", name=name, workload=workload, epoch=int(epoch), volumes=volumes)
        await node.run(replace(job, spec=replace(job.spec, name=workload)))
        await node.until_state(State.SUCCEEDED, name)
        return (await node.output(name)).split()[1]

    async def before(node: WorkloadNode) -> None:
        assert await user_of(node, "old.0.1", html) == "33"

    async def after(node: WorkloadNode) -> None:
        assert await user_of(node, "new.0.1", html) == "0"
        assert await user_of(node, "cron.0.1", replace(html, of="old")) == "0"
        assert await user_of(node, "old.0.2", html) == "33"

    html = Volume("html", "/html")
    with built_image(tmp_path, "VOLUME /html", places={"/html": 33}) as image:
        play(tmp_path, uid, before, root=False)
        play(tmp_path, uid, after, root=True)


def test_what_failed_for_want_of_root_begins_as_root_once_that_is_allowed(
    tmp_path: Path, uid: str, image: str
) -> None:
    fails = {"volumes": DRAWER, "restart": RestartPolicy.NEVER}

    async def before(node: WorkloadNode) -> None:
        await node.run(probe(image, *INSISTS, **fails))
        await node.until_state(State.FAILED)

    async def after(node: WorkloadNode) -> None:
        await node.run(probe(image, *BEGIN, name="w.0.2", epoch=2, **fails))
        await node.until_state(State.SUCCEEDED, "w.0.2")
        assert "uid 1200 gid 1200" in await node.output("w.0.2")

    play(tmp_path, uid, before, root=False)
    play(tmp_path, uid, after, root=True)


def test_a_rootless_engine_needs_no_permission(tmp_path: Path) -> None:
    own.lacking("podman", "catatonit", "newuidmap", "slirp4netns")

    async def run(socket: Path, image: str) -> None:
        async with workload_node(tmp_path / "data", engine=str(socket)) as node:
            await node.run(
                probe(image, *BEGIN, volumes=DRAWER),
                probe(image, "id", "write", "/file", name="r.0.1", workload="r", user="root"),
            )
            for name in ("w.0.1", "r.0.1"):
                await node.until_state(State.SUCCEEDED, name)
            assert "uid 1200 gid 1200" in await node.output()
            assert "uid 0 gid 0" in (said := await node.output("r.0.1"))
            assert "write: done" in said

    with own.cell() as cell:
        socket = own.podman(cell, rootless=True)
        asyncio.run(run(socket, own.loaded(cell, socket, tmp_path)))
