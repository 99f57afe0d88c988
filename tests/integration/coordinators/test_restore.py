"""A cluster that lost its coordinator's disk comes back from last night's backup, by real processes."""

from __future__ import annotations

import shutil
import subprocess
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.fakes.ports import free_port
from tests.fakes.process_ids import find_pid, say_id
from tests.integration.clocks import Clocks
from tests.integration.harness import BIN, eventually
from tests.integration.hostile import refused, seen_off, small_disk
from tests.integration.namespaces import Host, Network
from tests.integration.released import FAKETIME

pytestmark = [
    pytest.mark.skipif(FAKETIME is None, reason="libfaketime (Debian: faketime) is not installed"),
    pytest.mark.timeout(300),
]

#: Half a minute of silence, a look around, and the rest for a loaded machine.
BACK_S = 120.0
#: Devices that the backup knows: of fewer than three the first one back is given the work of the others.
BEFORE = ("one", "two", "three")


class Night(Clocks):
    """A cluster that is backed up in the evening and lost the next day."""

    def __init__(self, directory: Path) -> None:
        super().__init__(directory)
        self.backup = directory / "backup.tar"
        #: The process id of work that the backup does not know.
        self.since = ""
        self.passphrase = directory / "passphrase"
        self.passphrase.write_text("correct horse\n")
        self.passphrase.chmod(0o600)

    def cluster(self, *words: str) -> subprocess.CompletedProcess[str]:
        """Run ``cluster backup`` or ``restore``."""
        return self.stratoswarm("cluster", *words, "--passphrase-file", str(self.passphrase))

    def back_up_under_writes(self) -> None:
        """Back up while tokens are minted without a pause."""
        ended = threading.Event()

        def write() -> None:
            while not ended.is_set():
                self.token()

        writers = [threading.Thread(target=write) for _ in range(2)]
        for one in writers:
            one.start()
        try:
            done = self.cluster("backup", str(self.backup))
        finally:
            ended.set()
            for one in writers:
                one.join()
        assert done.returncode == 0, done.stderr

    def said(self, workload: str) -> str:
        """Return the id of the process that a workload named in its output."""

        def told() -> str:
            return str(find_pid(self.stratoswarm("logs", workload).stdout) or "")

        return eventually(told, f"{workload} telling its process id")

    def begin(self, workload: str) -> str:
        self.stratoswarm_ok("run", "--name", workload, "--", "sh", "-c", f"echo {say_id()}; exec sleep 900")
        return self.said(workload)

    def next_day(self, host: Host | None, bind: str) -> None:
        """Let twenty hours pass in a moment: every device renews its certificate once it hears the time."""
        before = self.serials()
        assert self.coordinator is not None
        self.coordinator.kill()
        for who in (*before, "coordinator"):
            self.believe(who, "+20h")
        self.start_coordinator(host=host, bind=bind)

        def renewed() -> bool:
            after = self.serials()
            return all(after[name] != serial for name, serial in before.items())

        eventually(renewed, "every device renewing", 60)

    def lose(self) -> None:
        """Lose the coordinator with its disk."""
        assert self.coordinator is not None
        self.coordinator.kill()
        shutil.rmtree(self.cluster_dir)

    def restore(self) -> str:
        done = self.cluster("restore", str(self.backup))
        assert done.returncode == 0, done.stderr
        return done.stderr


@pytest.fixture
def world(tmp_path: Path) -> Iterator[Night]:
    with seen_off(Night(tmp_path)) as made:
        yield made


def a_day_later(world: Night, centre: Host | None, place: Host | None) -> str:
    """Back a cluster up, go on for a day, and lose it; return the process id of its work."""
    bind = "127.0.0.1" if centre is None else centre.address
    world.start_coordinator(host=centre, bind=bind)
    for name in BEFORE:
        world.device(name, token=world.token(), host=place)
        world.wait_state(name, "ready")
    pid = world.begin("steady")
    world.begin("stopped")
    world.back_up_under_writes()
    world.stratoswarm_ok("stop", "stopped")
    world.since = world.begin("started")
    world.device("late", token=world.token(), host=place)
    world.wait_state("late", "ready")
    world.next_day(centre, bind)
    world.lose()
    return pid


def all_is_back(world: Night, pid: str) -> None:
    for name in (*BEFORE, "late"):
        world.wait_state(name, "ready", BACK_S)
    eventually(lambda: world.workload("steady").get("state") == "running", "the work running")
    assert world.said("steady") == pid, "its work went on all the time"
    # What was done since the backup is not known any more, and is undone.
    eventually(lambda: world.workload("stopped").get("state") == "running", "the stopped work running")
    assert world.stratoswarm("inspect", "started").returncode == 5
    eventually(lambda: not Path(f"/proc/{world.since}").exists(), "the unknown work ending")
    assert world.stratoswarm("audit").returncode == 0
    world.begin("after")


@pytest.mark.core
def test_every_node_is_back_after_a_restore_the_next_day_also_one_that_joined_since(world: Night) -> None:
    pid = a_day_later(world, None, None)
    told = world.restore()
    assert "next: stratoswarm cluster start" in told
    world.start_coordinator()
    all_is_back(world, pid)


@pytest.mark.netns
def test_a_cluster_that_is_restored_on_another_machine_and_port_has_its_nodes_back(tmp_path: Path) -> None:
    with Network() as net, seen_off(Night(tmp_path)) as world:
        old, new, far = net.host("old"), net.host("new"), net.host("far")
        pid = a_day_later(world, old, far)
        old.unplug()
        world.restore()
        world.port = free_port()
        world.start_coordinator(host=new, bind=new.address)
        all_is_back(world, pid)


def test_a_full_disk_leaves_yesterdays_backup_and_a_cluster_that_goes_on(world: Night) -> None:
    world.start_coordinator()
    with small_disk(world.directory / "disk", "256k") as disk:
        file = disk / "backup.tar"
        file.write_text("yesterday's")
        told = refused(world.cluster("backup", str(file)), "SWL-622", 1)
        assert "disk is full" in told
        assert [(one.name, one.read_text()) for one in disk.iterdir()] == [("backup.tar", "yesterday's")]
        assert world.cluster("backup", str(world.backup)).returncode == 0
        filler = disk / "filler"
        filler.write_bytes(bytes(150_000))
        place = ["--data-dir", str(disk / "cluster")]
        words = ["cluster", "restore", str(world.backup), "--passphrase-file", str(world.passphrase)]
        told = refused(world.stratoswarm(*words, *place, admin=False), "SWL-623", 1)
        assert "MB free" in told
        assert sorted(one.name for one in disk.iterdir()) == ["backup.tar", "filler"]
    assert world.stratoswarm("cluster", "status").returncode == 0


def test_a_backup_goes_through_a_pipe_and_nobody_is_asked_where_nobody_is(world: Night) -> None:
    world.start_coordinator()
    place, secret = f"--data-dir {world.cluster_dir}", f"--passphrase-file {world.passphrase}"
    program = BIN / "stratoswarm"
    piped = (
        f"{program} cluster backup - {place} {secret} |"
        f" {program} cluster restore - --trial {secret} --data-dir {world.directory}/copy"
    )
    done = subprocess.run(["sh", "-c", piped], capture_output=True, text=True, check=True)
    assert done.stdout.strip() == world.ask("/v1/cluster")["cluster_id"]
    alone = subprocess.run(
        ["setsid", "--wait", str(program), "cluster", "backup", str(world.backup), *place.split()],
        stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False,
    )  # fmt: skip
    assert "--passphrase-file" in refused(alone, "SWL-400", 2)
