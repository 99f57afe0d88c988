"""What an engine with SELinux is asked for. Real engines take the requests; no policy is enforced here."""

from __future__ import annotations

import asyncio
import contextlib
from pathlib import Path

import pytest

from swarmlet.errors import SwarmletError
from swarmlet.model.folders import ListedFolder, why_denied
from swarmlet.model.spec import Network
from swarmlet.model.workload import Resources
from swarmlet.workloads.containers import request
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.features import read_facts
from swarmlet.workloads.containers.images.user_and_paths import unseen
from swarmlet.workloads.driver_protocol import Job, Node
from swarmlet.workloads.resources.grants import Grant, HostPath
from tests.integration import own_engines as own
from tests.unit.workloads.samples import assignment

pytestmark = pytest.mark.timeout(240)

NODE = Node("c" * 32, "u", "n")
WORDS = ("read", "/run/secrets/key", "read", "/etc/key", "write", "/dev/.swarmlet-0/key")


def body_of(secrets: Path, options: list[str], *, podman: bool = False) -> dict:
    places = (
        HostPath(str(secrets), "/run/secrets", relabel=True),
        HostPath(f"{secrets}/key", "/etc/key"),
        HostPath(str(secrets.parent), "/lent"),
    )
    job = Job(assignment(image="probe", command=WORDS, network=Network.NONE), Resources())
    facts = read_facts({"SecurityOptions": options}, podman=podman)._replace(init=False)
    return request.create_body(job, NODE, facts, unseen(""), Grant(places=places))


@pytest.mark.parametrize("program", ["dockerd", "podman"])
def test_secrets_get_the_label_of_containers_and_lent_folders_keep_theirs(
    tmp_path: Path, program: str
) -> None:
    own.lacking(program)
    secrets = tmp_path / "secrets"
    secrets.mkdir(mode=0o755)
    (secrets / "key").write_text("made-up")
    (secrets / "key").chmod(0o666)
    is_podman = program == "podman"

    async def start(socket: Path, source: Path) -> str:
        engine = Engine(str(socket), NODE)
        try:
            container, _ = await engine.create(
                body_of(source, ["name=selinux"], podman=is_podman), source.name
            )
            await engine.start(container)
            return container
        finally:
            await engine.close()

    with own.cell() as cell:
        socket = own.podman(cell) if is_podman else own.dockerd(cell)
        own.loaded(cell, socket, tmp_path)
        container = asyncio.run(start(socket, secrets))
        with contextlib.closing(own.answering(socket, cell.place / "log")) as client:
            client.wait(container)
            said = client.logs(container).decode().splitlines()
            assert said == ["read made-up", "read made-up", "write: Read-only file system"]
        if not is_podman:  # it creates every missing source
            with pytest.raises(SwarmletError, match="does not exist"):
                asyncio.run(start(socket, tmp_path / "unseen"))
    assert body_of(secrets, ["name=selinux"])["HostConfig"]["Binds"] == [f"{secrets}:/dev/.swarmlet-0:ro,z"]
    assert "Binds" not in body_of(secrets, ["name=seccomp,profile=builtin"])["HostConfig"]


@pytest.mark.parametrize(
    ("path", "label", "fix"),
    [
        ("/srv/my films", "var_t:s0", "sudo chcon -R -t container_file_t -l s0 '/srv/my films'"),
        ("/srv/films", "container_file_t:s0:c1,c2", "sudo chcon"),
        ("/srv/films", "container_ro_file_t:s0", "sudo chcon"),
        ("/root/films", "admin_home_t:s0", "sudo chcon"),
        ("/home/ana", "user_home_dir_t:s0", "share a subfolder instead"),
        ("/mnt/stick", "dosfs_t:s0", "mount the file system with the option  context="),
        ("/srv/films", "container_file_t:s0", None),
    ],
)
def test_a_folder_whose_label_keeps_containers_out_gets_a_fix(path: str, label: str, fix: str | None) -> None:
    denied = why_denied(ListedFolder("films", path), f"system_u:object_r:{label}")
    assert denied is None if fix is None else denied is not None and denied[1].startswith(fix)
