"""Secrets on their way from the coordinator into files in memory, and what is left of them: nothing."""

from __future__ import annotations

import asyncio
import base64
import contextlib
import errno
import json
import os
import tempfile
import threading
from collections.abc import Iterator
from pathlib import Path
from uuid import uuid4

import pytest

from swarmlet.coordinator.sealing.nodes import sealed_for
from swarmlet.errors import SwarmletError
from swarmlet.link.stream_messages import SecretSent, SecretWant
from swarmlet.model.node_conditions import NODE_FAULTS
from swarmlet.model.spec import Secret
from swarmlet.model.workload import Resources
from swarmlet.workloads.driver_protocol import Job, Node, NotYetError
from swarmlet.workloads.persistence import sealed_secrets
from swarmlet.workloads.resources import secrets
from tests.unit.workloads.samples import assignment

ONE = Secret("password", 7)
VALUE = b"canary of the workload's own"


class Cluster:
    """A node's secrets, and a coordinator that answers at once while it is there."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.node = Node("c", str(uuid4()), "pi")
        self.asked: list[SecretWant] = []
        self.answers = True
        self.value = VALUE
        self.needed = {"w.0.1": (ONE,)}
        self.start()

    def start(self) -> None:
        """Begin as an agent does after a reboot."""
        self.sealed = sealed_secrets.Sealed(self.directory / "secrets", self.changed)
        self.sealed.needed = lambda: self.needed
        self.provider = secrets.Secrets(self.sealed, self.node)

    def changed(self) -> None:
        for want in self.sealed.next_requests() if self.answers else ():
            self.asked.append(want)
            secret = Secret(want.name, want.version)
            answer = sealed_for(want.key, secret.about(self.node.node_uid), self.value)
            self.sealed.accept(SecretSent(want.name, want.version, answer))

    def job(self, name: str = "w.0.1", uid: int | None = None, **fields) -> Job:
        return Job(assignment(name, **{"secrets": (ONE,), **fields}), Resources(), uid)

    def homes(self) -> list[Path]:
        return [
            one for place in ("/run", "/dev/shm") for one in Path(place).glob(f"*{self.node.node_uid[:8]}")
        ]


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Cluster]:
    made = Cluster(tmp_path)
    yield made
    made.needed = {}
    asyncio.run(made.provider.take_back("w.0.1"))
    assert made.homes() == []


async def test_a_process_finds_its_secret_by_a_variable_and_nobody_else_reaches_it(cluster: Cluster) -> None:
    uid = 47_321 if os.geteuid() == 0 else None
    grant = await cluster.provider.grant(cluster.job(uid=uid))
    place = Path(grant.env["SWARM_SECRETS"])
    assert (place / "password").read_bytes() == VALUE
    assert [(one.source, one.target, one.writable) for one in grant.places] == [(str(place), "", False)]
    around = place.parent.stat()
    assert (around.st_mode & 0o777, around.st_uid) == (0o700, os.geteuid() if uid is None else uid)


async def test_a_container_finds_it_where_other_engines_have_them(cluster: Cluster) -> None:
    grant = await cluster.provider.grant(cluster.job(image="web"))
    (place,) = grant.places
    assert (grant.env, place.target, place.writable) == (
        {"SWARM_SECRETS": "/run/secrets"},
        "/run/secrets",
        False,
    )
    assert place.source.startswith("/dev/shm/")
    assert Path(place.source, "password").read_bytes() == VALUE


async def test_a_secret_lies_in_files_of_other_names_where_the_workload_says_so(cluster: Cluster) -> None:
    files = {"code": "password", "/etc/app/key": "password"}
    folder, key = (await cluster.provider.grant(cluster.job(image="web", secret_files=files))).places
    assert Path(folder.source, "code").read_bytes() == VALUE
    assert not Path(folder.source, "password").exists()
    assert (Path(key.source).read_bytes(), key.target, key.writable) == (VALUE, "/etc/app/key", False)


async def test_on_the_disk_it_is_sealed_and_it_opens_again_without_a_coordinator(cluster: Cluster) -> None:
    await cluster.provider.grant(cluster.job())
    assert all(VALUE not in path.read_bytes() for path in cluster.directory.rglob("*") if path.is_file())
    cluster.answers = False
    cluster.start()
    grant = await cluster.provider.grant(cluster.job())
    assert Path(grant.env["SWARM_SECRETS"], "password").read_bytes() == VALUE
    assert len(cluster.asked) == 1


async def test_nothing_is_left_when_a_replica_has_ended(cluster: Cluster) -> None:
    await cluster.provider.grant(cluster.job())
    cluster.needed = {}
    await cluster.provider.take_back("w.0.1")
    assert cluster.homes() == []
    assert [path.name for path in (cluster.directory / "secrets").iterdir()] == ["key"]


async def test_what_a_killed_agent_left_goes_with_the_next_end(cluster: Cluster) -> None:
    cluster.needed["w.1.1"] = (ONE,)
    await cluster.provider.grant(cluster.job("w.0.1"))
    await cluster.provider.grant(cluster.job("w.1.1"))
    cluster.needed = {}
    cluster.start()
    await cluster.provider.take_back("other")
    assert cluster.homes() == []


async def test_a_start_without_the_coordinator_is_tried_again_later(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sealed_secrets, "PATIENCE_S", 0.01)
    cluster.answers = False
    with pytest.raises(NotYetError, match="SWL-544: the secret password is not on the node yet"):
        await cluster.provider.grant(cluster.job())


async def test_what_the_coordinator_refuses_is_told_and_asked_for_again(cluster: Cluster) -> None:
    cluster.answers = False
    giving = asyncio.create_task(cluster.provider.grant(cluster.job()))
    while not cluster.sealed.next_requests():
        await asyncio.sleep(0)
    cluster.sealed.accept(SecretSent("password", 7, why="it was removed"))
    with pytest.raises(NotYetError, match="it was removed"):
        await giving
    cluster.answers = True
    assert (await cluster.provider.grant(cluster.job())).places


async def test_a_node_with_another_key_asks_for_its_secrets_again(cluster: Cluster) -> None:
    await cluster.provider.grant(cluster.job())
    (cluster.directory / "secrets/key").write_bytes(b"damaged")
    (cluster.directory / "secrets/key").chmod(0o600)
    cluster.start()
    with pytest.raises(NotYetError, match="another key"):
        await cluster.provider.grant(cluster.job())
    assert (await cluster.provider.grant(cluster.job())).places


async def test_a_node_without_files_in_memory_says_what_to_mount(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(secrets, "_places", lambda: (str(cluster.directory),))
    monkeypatch.setattr(secrets, "_IN_MEMORY", frozenset())
    with pytest.raises(SwarmletError) as refused:
        await cluster.provider.grant(cluster.job())
    assert refused.value.code in NODE_FAULTS
    assert "mount -t tmpfs" in refused.value.next


async def test_a_registry_is_told_who_asks_and_nothing_of_that_is_kept(cluster: Cluster) -> None:
    login = Secret("registry/ghcr.io")
    cluster.needed = {"w.0.1": (login,)}
    cluster.value = b"me:a:secret\n"
    job = cluster.job(image="ghcr.io/me/web", secrets=(login,))
    for _ in range(2):
        told = await cluster.provider.login(job)
        assert json.loads(base64.urlsafe_b64decode(told or "")) == {
            "username": "me",
            "password": "a:secret",
            "serveraddress": "ghcr.io",
        }
    assert len(cluster.asked) == 2
    assert [path.name for path in (cluster.directory / "secrets").iterdir()] == ["key"]
    assert [path for home in cluster.homes() for path in home.iterdir()] == []
    assert not (await cluster.provider.grant(job)).places
    cluster.value = b"token"
    with pytest.raises(SwarmletError, match="USER:PASSWORD"):
        await cluster.provider.login(job)


async def test_a_workload_without_secrets_costs_nothing(cluster: Cluster) -> None:
    assert not (await cluster.provider.grant(cluster.job(secrets=()))).places
    await cluster.provider.take_back("w.0.1")
    assert list(cluster.directory.iterdir()) == []


async def test_a_variable_has_the_exact_value_and_leaves_no_file(cluster: Cluster) -> None:
    cluster.value = "käse=1\n".encode()
    grant = await cluster.provider.grant(cluster.job(secret_env={"KEY": ONE.name}))
    assert (grant.secret_env, grant.env, grant.places) == ({"KEY": "käse=1\n"}, {}, ())
    assert [path for home in cluster.homes() for path in home.iterdir()] == []


@pytest.mark.parametrize(
    ("value", "why"),
    [(b"canary\0", "NUL byte"), (b"canary\xff", "not UTF-8 text"), (b"canary" * 8000, "above 1 MiB")],
    ids=["nul", "binary", "long"],
)
async def test_a_value_that_cannot_be_a_variable_is_refused_and_not_shown(
    cluster: Cluster, value: bytes, why: str
) -> None:
    cluster.value = value
    with pytest.raises(
        SwarmletError, match=f"SWL-542.*password.*{why}, so it cannot be used as the variable K"
    ) as refusal:
        await cluster.provider.grant(cluster.job(secret_env={f"K{number}": ONE.name for number in range(30)}))
    assert "canary" not in str(refusal.value)


async def test_replicas_that_start_together_store_their_secret_in_turn(cluster: Cluster, monkeypatch) -> None:
    both = threading.Barrier(2)

    def fsync(_descriptor: int) -> None:
        with contextlib.suppress(threading.BrokenBarrierError):
            both.wait(0.2)

    monkeypatch.setattr(sealed_secrets.os, "fsync", fsync)
    cluster.answers = False
    starts = asyncio.gather(cluster.sealed.get(ONE), cluster.sealed.get(ONE))
    await asyncio.sleep(0.1)
    cluster.answers = True
    cluster.changed()
    first, second = await starts
    assert first == second


async def test_an_end_removes_nothing_of_a_replica_that_begins_meanwhile(
    cluster: Cluster, monkeypatch
) -> None:
    await cluster.provider.grant(cluster.job())
    to_thread, grants = asyncio.to_thread, []

    async def late(function, *arguments):
        if function.__name__ == "remove":  # the end has decided that no secret is needed
            cluster.needed = {"w.0.2": (ONE,)}
            grants.append(await cluster.provider.grant(cluster.job("w.0.2")))
        return await to_thread(function, *arguments)

    cluster.needed = {}
    with monkeypatch.context() as patch:
        patch.setattr(asyncio, "to_thread", late)
        await cluster.provider.take_back("w.0.1")
    assert Path(grants[0].env["SWARM_SECRETS"], "password").read_bytes() == VALUE
    assert len(list((cluster.directory / "secrets").iterdir())) == 2


async def test_secrets_of_containers_lie_where_the_unit_keeps_them(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    with tempfile.TemporaryDirectory(dir="/dev/shm", suffix="-kept") as kept:
        monkeypatch.setenv("RUNTIME_DIRECTORY", kept)
        assert (await cluster.provider.grant(cluster.job(image="web"))).places[0].source.startswith(kept)
        of_process = (await cluster.provider.grant(cluster.job())).places[0].source
        assert of_process.startswith(kept) == (os.geteuid() != 0)


async def test_a_place_that_the_unit_closes_is_passed_over(cluster: Cluster, monkeypatch) -> None:
    real = os.stat

    def stat(path, **options):
        if str(path).startswith("/run/user/"):  # ProtectHome=yes
            raise PermissionError(errno.EACCES, "Permission denied")
        return real(path, **options)

    monkeypatch.setattr(os, "stat", stat)
    grant = await cluster.provider.grant(cluster.job())
    assert Path(grant.env["SWARM_SECRETS"], "password").read_bytes() == VALUE


async def test_a_full_place_is_passed_over(cluster: Cluster, monkeypatch) -> None:
    real, full = os.statvfs, os.statvfs_result((4096, 4096, 9, 0, 0, 9, 9, 9, 0, 255))
    with tempfile.TemporaryDirectory(dir="/dev/shm") as first:
        monkeypatch.setattr(secrets, "_places", lambda: (first, "/dev/shm"))
        monkeypatch.setattr(os, "statvfs", lambda path: full if path == first else real(path))
        assert not (await cluster.provider.grant(cluster.job())).env["SWARM_SECRETS"].startswith(first)


async def test_secrets_lie_where_no_logout_removes_them(cluster: Cluster, monkeypatch) -> None:
    with tempfile.TemporaryDirectory(dir="/dev/shm") as lasting:
        monkeypatch.setattr(secrets, "_LASTING", lasting)
        monkeypatch.setattr(secrets, "_logout_risk", lambda: "ana")
        assert (await cluster.provider.grant(cluster.job())).env["SWARM_SECRETS"].startswith(lasting)
        await cluster.provider.take_back("w.0.1")
        assert not os.listdir(lasting)  # noqa: PTH208


async def test_a_secret_whose_answer_was_lost_is_requested_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sealed_secrets, "PATIENCE_S", 0)
    changes = []
    sealed = sealed_secrets.Sealed(tmp_path, lambda: changes.append("changed"))
    with pytest.raises(SwarmletError, match="not connected"):
        await sealed.get(ONE)
    lists = []
    while changes:  # as the session does, which sends only what the previous list lacked
        changes.clear()
        lists.append([request.name for request in sealed.next_requests()])
    assert lists == [[], [ONE.name]]
