"""What a program writes to a mounted file stays: through restarts, updates, backups, moves and adoption."""

from __future__ import annotations

import asyncio
import contextlib
import json
import shutil
import subprocess
import uuid
from collections.abc import Iterator
from pathlib import Path

import pytest

from swarmlet.client.folder_archive import listing
from swarmlet.client.uploads import look
from swarmlet.model.spec import Access, Listing, Volume
from swarmlet.model.states import AssignmentState as State
from swarmlet.model.volume_paths import FILE_KEPT
from tests.fakes.images import shell_image
from tests.integration import own_engines as own
from tests.integration.containers.test_container_files import Sent
from tests.integration.harness import World, eventually
from tests.integration.workload_node import workload_node
from tests.unit.workloads.samples import assignment

pytestmark = [pytest.mark.docker, pytest.mark.timeout(240)]


@contextlib.contextmanager
def engine_with_shell(kind: str) -> Iterator[tuple[dict[str, str], str]]:
    if kind == "docker":
        with shell_image() as image:
            yield {}, image
        return
    rootless = kind != "podman"
    own.lacking("podman", "catatonit", *(("newuidmap", "slirp4netns") if rootless else ()))
    with own.cell() as cell:
        socket = own.podman(cell, rootless=rootless)
        yield {"engine": str(socket)}, own.with_shell(cell, socket)


@pytest.mark.parametrize("kind", ["podman", "rootless podman"])
def test_a_file_follows_deployments_until_a_program_writes_to_it(tmp_path: Path, uid: str, kind: str) -> None:
    sent = Sent(tmp_path / "data")
    show = "echo $(cat /db/state) $(stat -c '%u %a' /db/state)"
    #: The deployed content, the user, its command, and what it says.
    starts = [
        (b"one\n", "1000", show, "one 1000 600"),
        (b"two\n", "1000", f"echo own >> /db/state; {show}", "two own 1000 600"),
        (b"three\n", "2000", f"echo more >> /db/state; {show}", "two own more 2000 600"),
    ]

    async def run(options: dict[str, str], image: str) -> None:
        async with workload_node(tmp_path / "data", uid=uid, **options) as node:
            for epoch, (content, user, command, says) in enumerate(starts, 1):
                file = Volume("state", "/db/state", initial=sent.file(".", content), file=Access(0o600, 7, 7))
                name, words = f"w.0.{epoch}", ("sh", "-c", f"{command}; exec sleep 600")
                volumes = (file, Volume("db", "/db"))
                await node.run(
                    assignment(
                        name,
                        image=image,
                        epoch=epoch,
                        command=words,
                        user=user,
                        volumes=volumes,
                        stop_grace_s=0,
                    )
                )
                assert await node.until_said("\n", name) == f"{says}\n"
                running = await node.until_state(State.RUNNING, name)
                assert (FILE_KEPT in running.reason) == (content == b"three\n")
                await node.run()
                await node.until(lambda: not node.supervisor.volumes.users(("w", 0, "db")), "it did not end")
            for kept in node.supervisor.volumes.kept():
                await node.supervisor.volumes.remove(kept.key)

    with engine_with_shell(kind) as (options, image):
        asyncio.run(run(options, image))


def test_a_folder_follows_deployments_where_the_agent_needs_a_copier(tmp_path: Path, uid: str) -> None:
    sent, folder = Sent(tmp_path / "data"), tmp_path / "conf"
    folder.mkdir(0o750)
    shutil.chown(folder, 1000, 1000)
    words = ("sh", "-c", "echo $(cat /conf/*; stat -c %u:%a /conf; echo own >/conf/own); exec sleep 600")

    async def run(options: dict[str, str], image: str) -> None:
        async with workload_node(tmp_path / "data", uid=uid, **options) as node:
            for epoch, says in enumerate(("1 1000:750\n", "2 own 1000:750\n"), 1):
                (folder / "a").write_text(f"{epoch}\n")
                local, listed, name = (
                    look(folder, "."),
                    sent.file(".", listing(folder) or b""),
                    f"w.0.{epoch}",
                )
                sent.file(".", b"".join(local.read()))
                volume = Volume(
                    "conf", "/conf", initial=local.request, listing=Listing(listed.digest, listed.size)
                )
                await node.run(
                    assignment(
                        name,
                        image=image,
                        epoch=epoch,
                        command=words,
                        user="1000",
                        volumes=(volume,),
                        stop_grace_s=0,
                    )
                )
                assert await node.until_said("\n", name) == says
            await node.run()

    with engine_with_shell("rootless podman") as (options, image):
        asyncio.run(run(options, image))


@pytest.mark.skipif(shutil.which("docker-compose") is None, reason="docker-compose is not installed")
def test_files_are_adopted_shared_edited_backed_up_and_moved(world: World, tmp_path: Path) -> None:
    app = f"shop{uuid.uuid4().hex[:8]}"
    folder = tmp_path / app
    folder.mkdir()
    for name, text in (("users.db", "disk\n"), ("app.conf", "first\n")):
        (folder / name).write_text(text)
        (folder / name).chmod(0o600)
        shutil.chown(folder / name, 1000, 1000)

    def service(image: str, command: str) -> dict[str, object]:
        return {
            "image": image,
            "command": ["sh", "-c", f"trap exit TERM; {command}; sleep 600 & wait"],
            "user": "1000:1000",
            "volumes": [
                "./users.db:/users.db",
                {"type": "bind", "source": "./app.conf", "target": "/etc/app.conf"},
            ],
            "network_mode": "none",
            "deploy": {"update_config": {"monitor": "1s"}},
        }

    def says(words: str) -> None:
        eventually(
            lambda: world.stratoswarm_ok("logs", "web").splitlines()[-1:] == [words], f"web saying {words}"
        )

    world.start_coordinator()
    for name in "ab":
        world.device(name, token=world.token("--allow", "docker"))
    for name in "ab":
        world.wait_state(name, "ready")
    with shell_image() as image:
        write = "echo $${SWARM_NODE_NAME:+ours}x >> /users.db; echo $$(cat /etc/app.conf /users.db)"
        services = {"web": service(image, write), "worker": service(image, "true")}
        (folder / "docker-compose.yml").write_text(json.dumps({"services": services}))
        subprocess.run(["docker-compose", "up", "-d"], cwd=folder, check=True)
        try:
            eventually(lambda: "x" in (folder / "users.db").read_text(), "the project writing")
            world.stratoswarm_ok("deploy", str(folder), "--adopt")
            says("first disk x oursx")
            assert world.stratoswarm_ok("deploy", str(folder)).count("unchanged") == 2

            (folder / "app.conf").write_text("second\n")
            (folder / "users.db").write_text("edited\n")
            updated = world.stratoswarm("deploy", str(folder))
            assert (updated.returncode, f"/users.db {FILE_KEPT}" in updated.stderr) == (0, True), (
                updated.stderr
            )
            assert "app.conf" not in updated.stderr
            says("second disk x oursx oursx")

            backup = str(tmp_path / "backup.tar")
            world.stratoswarm_ok("volume", "backup", app, backup)
            other = "b" if world.ask("/v1/volumes")["items"][0]["node"] == "a" else "a"
            world.stratoswarm_ok("migrate", app, "--to", other)
            says("second disk x oursx oursx oursx")
            world.stratoswarm_ok("restart", "web")
            says("second disk x oursx oursx oursx oursx")

            world.stratoswarm_ok("volume", "restore", backup, "--replace")
            says("second disk x oursx oursx oursx")
        finally:
            subprocess.run(["docker-compose", "down", "--timeout", "1"], cwd=folder, check=True)
            world.stratoswarm("stop", "--app", app)
            for volume in world.ask("/v1/volumes")["items"]:
                world.stratoswarm("volume", "rm", volume["name"], "--yes")
