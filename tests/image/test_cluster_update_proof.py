"""Updates of real coordinators, alone and as three. Run: ``make proof ONLY=cluster-update``."""

from __future__ import annotations

import contextlib
import os
import sqlite3
import tarfile
import tempfile
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import TypeVar

import pytest

from swarmlet import __version__
from swarmlet.client.admin_socket import socket_of
from swarmlet.client.transport import Transport
from swarmlet.coordinator.store.schema import VERSION as FORM
from swarmlet.errors import SwarmletError
from swarmlet.model.requests import SecretRequest
from swarmlet.model.responses import View
from tests.fakes.ports import free_port
from tests.fakes.releases import Signer
from tests.fakes.waiting import eventually
from tests.image import programs
from tests.image.programs import FAULTS, PROCESSOR
from tests.integration.harness import Programs, World
from tests.integration.hostile import seen_off
from tests.integration.three import NAMES, Three

pytestmark = [
    pytest.mark.docker,
    pytest.mark.timeout(1200),
    pytest.mark.proof("cluster-update"),
]

W = TypeVar("W", bound=World)
TAG = "stratoswarm/coordinator:latest"
SIGNER = Signer()
MIGRATES = (
    "import swarmlet.coordinator.store.schema as s;"
    " s.MIGRATIONS += (('CREATE TABLE later (id INTEGER) STRICT',),); s.VERSION += 1"
)
MIGRATES_AND_CRASHES = f"{MIGRATES}; {FAULTS['crashes later']}"
#: Ends once, after it has recorded a secret.
MIGRATES_AND_CRASHES_AFTER_A_CHANGE = (
    f"{MIGRATES}; import os, threading, swarmlet.coordinator.store.apply.secrets as a; put = a.set_secret;"
    " tried = not os.path.exists(os.environ['CRASHED']);"
    " a.set_secret = lambda *given: (put(*given), tried and"
    " (open(os.environ['CRASHED'], 'w'), threading.Timer(1, os.abort).start()))"
)
CANNOT_LEAD = "import os, swarmlet.coordinator.service as s; s.Coordinator._log_ready = lambda _: os._exit(3)"


@contextlib.contextmanager
def installed(kind: type[W]) -> Iterator[W]:
    """Yield a world whose coordinators and devices run one-file programs of today's version."""
    with tempfile.TemporaryDirectory(prefix="swl-") as name, seen_off(kind(Path(name))) as world:
        place = world.directory / "bin"
        settings = (
            "env", f"SWARMLET_UNPACK_DIR={place}", f"STRATOSWARM_UPDATE_KEYS={SIGNER.key}",
            f"CRASHED={place}/crashed", "STRATOSWARM_ANNOUNCE=false",
        )  # fmt: skip
        programs.offer(place, SIGNER, __version__)
        world.of_cluster = Programs((*settings, str(programs.write(place / "stratoswarm", tag=TAG))), ())
        world.of_devices = Programs((), (*settings[:2], str(place / f"swarmlet-{PROCESSOR}")))
        yield world


def release(world: World, version: str, fault: str = "", signer: Signer = SIGNER) -> str:
    """Return the archive of a version whose coordinator has a fault."""
    folder = world.directory / f"stratoswarm-{version}"
    signer.sign(
        programs.write(folder / "stratoswarm", version, fault, TAG), version, PROCESSOR, "stratoswarm"
    )
    programs.offer(folder, signer, version)
    with tarfile.open(f"{folder}.tar.gz", "w:gz", compresslevel=1) as archive:
        archive.add(folder, folder.name)
    return f"{folder}.tar.gz"


def update(world: World, *words: str) -> tuple[int, str]:
    done = world.stratoswarm("cluster", "update", *words, "--trial", "60s", timeout_s=600)
    print(f"$ cluster update {' '.join(words)}\n{done.stderr}")
    return done.returncode, done.stderr


def versions(world: World) -> list[str]:
    """Return the versions of the coordinators that answer."""
    listed = eventually(
        lambda: (world.ask("/v1/coordinators/programs") or {}).get("programs"), "an answer", 60
    )
    return sorted(status["version"] for status in listed.values())


def format_of(directory: Path) -> int:
    with contextlib.closing(sqlite3.connect(f"file:{directory}/cluster.db?mode=ro", uri=True)) as db:
        return int(db.execute("PRAGMA user_version").fetchone()[0])


@contextlib.contextmanager
def writing(world: World) -> Iterator[None]:
    """Set secrets during a block, and check after it that each one is there that was acknowledged."""
    acknowledged, stop = set(), threading.Event()
    admin = Transport(socket_of(str(world.cluster_dir)))

    def write() -> None:
        while not stop.wait(0.2):
            name = f"s{os.urandom(4).hex()}"
            with contextlib.suppress(SwarmletError):
                admin.change(View, "PUT", f"/v1/secrets/{name}", SecretRequest(value=b"made up"))
                acknowledged.add(name)

    thread = threading.Thread(target=write)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()
    stored = {secret["name"] for secret in world.view("secret", "ls")["items"]}
    print(f"{len(acknowledged)} changes were acknowledged meanwhile, {len(acknowledged - stored)} are lost")
    assert acknowledged
    assert acknowledged <= stored


@pytest.fixture
def three() -> Iterator[Three]:
    with installed(Three) as made:
        made.begin(["lamp"], ())
        made.settle()
        yield made


def test_three_coordinators_go_back_from_broken_versions_and_take_a_good_one(three: Three) -> None:
    leader = three.leader()
    code, said = update(three, release(three, "9.3.0", signer=Signer()))
    assert (code, "signed with a key that this machine does not trust" in said) == (4, True)
    assert not any((place / "programs").exists() for place in three.places.values())

    for version, fault, why in (
        ("9.3.0", "crashes", "exited with code 3"),
        ("9.4.0", MIGRATES_AND_CRASHES, "signal 6"),
    ):
        with writing(three):
            code, said = update(three, release(three, version, fault))
        assert (code, "SWL-746" in said, why in said, said.count("restarting with")) == (1, True, True, 1)
        three.settle()
        assert versions(three) == [__version__] * 3
        assert {format_of(place) for place in three.places.values()} == {FORM}
        assert len(three.heads()) == 1

    name = three.named(leader)
    with writing(three):
        code, said = update(three, release(three, "9.5.0", MIGRATES))
    assert code == 0
    assert [line for line in said.splitlines() if "restarting with" in line][2:] == [
        f"{name}: restarting with 9.5.0"
    ]
    three.settle()
    assert versions(three) == ["9.5.0"] * 3
    assert {format_of(place) for place in three.places.values()} == {FORM + 1}
    assert len(three.heads()) == 1
    assert three.wait_state("lamp", "ready")["version"] == "9.5.0"
    audit = three.ask("/v1/audit?limit=1000")["items"]
    assert name in {record["subject"] for record in audit if record["action"] == "update-coordinator"}

    for member in three.members.values():
        member.stop()
    three.settle()
    assert versions(three) == ["9.5.0"] * 3


def test_it_ends_where_fewer_than_most_would_be_left_and_keeps_a_leader_that_can_lead(three: Three) -> None:
    leader = three.leader()
    away = next(name for name in three.names if name != leader)
    three.members[away].kill()
    archive = release(three, "9.3.0", CANNOT_LEAD)
    code, said = update(three, archive)
    assert (code, "only 1 of the 3 voting members would be left" in said) == (1, True)
    assert versions(three) == [__version__] * 2

    three.settle()
    code, said = update(three, archive)
    assert (code, "SWL-745" in said) == (1, True)
    assert not (three.places[leader] / "programs/state.json").exists()


def test_one_coordinator_under_up_goes_back_with_its_database_or_stays_and_loses_nothing() -> None:
    with installed(World) as world:
        port, place = free_port(), ("--data-dir", str(world.cluster_dir))
        words = [*world.of_cluster.stratoswarm, "up", *place, "--bind", "127.0.0.1", "--port", str(port)]
        settings = {"SWARM_NODE_NAME": "here", "SWARM_API_PORT": str(free_port())}
        up = world.start(words, "up.log", **settings)
        world.wait_state("here", "ready", 120)

        code, said = update(world, release(world, "9.3.0", MIGRATES_AND_CRASHES))
        assert (code, f"the coordinator rolled back to {__version__}" in said) == (1, True)
        assert (versions(world), format_of(world.cluster_dir)) == ([__version__], FORM)

        with writing(world):
            code, said = update(world, release(world, "9.4.0", FAULTS["crashes later"]))
        assert (code, versions(world)) == (1, [__version__])

        with writing(world):
            code, said = update(world, release(world, "9.5.0", MIGRATES_AND_CRASHES_AFTER_A_CHANGE))
        assert (code, "SWL-747" in said, versions(world)) == (1, True, ["9.5.0"])

        world.wait_state("here", "ready", 120)
        assert update(world, release(world, "9.6.0", MIGRATES))[0] == 0
        assert (versions(world), world.wait_state("here", "ready")["version"]) == (["9.6.0"], "9.6.0")

        passphrase, backup = world.directory / "passphrase", world.directory / "backup.tar"
        passphrase.write_text("a made-up passphrase")
        passphrase.chmod(0o600)
        world.stratoswarm_ok("cluster", "backup", str(backup), "--passphrase-file", str(passphrase))
        with tarfile.open(backup) as archive:
            assert not [name for name in archive.getnames() if "programs" in name]

        assert up.stop(60) == 0
        world.start(words, "up.log", **settings)
        assert (versions(world), world.wait_state("here", "ready", 120)["version"]) == (["9.6.0"], "9.6.0")


def test_a_node_that_votes_waits_for_a_spare_vote_and_another_leader_finishes_its_update() -> None:
    with (
        tempfile.TemporaryDirectory(prefix="swl-") as name,
        seen_off(Three(Path(name), names=NAMES[:2])) as two,
    ):
        agent = programs.write(two.directory / "bin/swarmlet")
        two.of_devices = Programs((), ("env", f"SWARMLET_UNPACK_DIR={agent.parent}", str(agent)))
        two.settings = {"STRATOSWARM_AGENTS_DIR": str(two.directory / "agents")}
        programs.offer(two.directory / "agents", SIGNER, __version__)
        two.begin(["lamp"], ())
        eventually(lambda: two.behind("two") == 0, "the second one having everything", 120)
        two.stratoswarm_ok("cluster", "members", "add", "lamp", "--votes-only")
        two.settle()
        leader = two.leader()
        (other,) = set(two.names) - {leader}
        two.members[other].kill()
        eventually(lambda: two.ask("/v1/coordinators")["bears"] == 0, "no vote to spare")

        def lamp(progress: str) -> dict[str, str] | None:
            nodes = (two.ask("/v1/agents/update") or {}).get("nodes", ())
            return next((node for node in nodes if node["progress"] == progress), None)

        programs.offer(two.directory / "agents", SIGNER, "9.3.0")
        two.stratoswarm_ok("nodes", "update", "--detach")
        assert (
            "have a majority without its vote"
            in eventually(lambda: lamp("ready"), "its download", 120)["reason"]
        )

        two.settle()
        eventually(lambda: lamp("restarting") or lamp("updated"), "its restart", 120)
        two.stratoswarm_ok("cluster", "members", "handover")
        assert two.leader(leader) == other
        assert eventually(lambda: lamp("updated"), "its update", 120)["version"] == "9.3.0"
