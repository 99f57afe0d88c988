"""All that ``stratoswarm up`` of a release stored opens with today's programs, as its README.txt says."""

from __future__ import annotations

import socket
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.integration.harness import eventually
from tests.integration.home import Home, socket_on
from tests.integration.hostile import seen_off
from tests.integration.namespaces import Network
from tests.integration.released import FAKETIME, KEPT, Dated, unpack

pytestmark = [
    pytest.mark.core,
    pytest.mark.netns,
    pytest.mark.timeout(240),
    pytest.mark.skipif(FAKETIME is None, reason="libfaketime (Debian: faketime) is not installed"),
]


class Sample(NamedTuple):
    """The facts of a sample. ``made`` is soon after it was: finished work is forgotten a week later."""

    made: datetime
    cluster_id: str
    begun: int
    has_outputs: bool
    has_ipv6: bool = True


SAMPLES = {
    "32b09f17": Sample(
        datetime(2026, 12, 26, 20, tzinfo=UTC),
        "d47f24d8aa7dcd1134f73b989d0fc269",
        1798301119,
        has_outputs=False,
        has_ipv6=False,
    ),
    "75a9d9a9": Sample(
        datetime(2026, 12, 30, 12, tzinfo=UTC),
        "8d8256d18697fac007ffd042bf8c4108",
        1798616608,
        has_outputs=True,
    ),
    "d830c21a": Sample(
        datetime(2027, 1, 8, 14, tzinfo=UTC),
        "7b431b68f2bc370b9c4737f3cff2e841",
        1799402677,
        has_outputs=True,
    ),
}
WORK = {
    "web": "running",
    "night": "scheduled",
    "report": "succeeded",
    "done-bad": "failed",
    "waits": "pending",
}


class DatedHome(Home, Dated):
    """A home at the date of the sample."""

    sample: Sample

    def start_both(self) -> None:
        """Start the coordinator and the node as ``up`` does, whose own sleeps fail under libfaketime."""
        self.port = 7946
        self.start_coordinator("--bind=0.0.0.0", host=self.desk, STRATOSWARM_API="127.0.0.1")
        words = [*self.of_devices.swarmlet, "run", "--data-dir", str(self.cluster_dir / "node")]
        self.start(words, "node.log", self.desk)


@pytest.fixture(params=SAMPLES)
def home(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[DatedHome]:
    unpack(KEPT / f"store-{request.param}.tar.gz", tmp_path / "sample")
    with Network() as network, seen_off(DatedHome(tmp_path / "sample", network)) as made:
        made.sample = SAMPLES[request.param]
        made.turn_to(made.sample.made)
        yield made


def serves_its_page(home: DatedHome) -> None:
    page = f"begun at {home.sample.begun}, sesame, good day, hello\n"
    assert eventually(lambda: home.get(home.desk, "127.0.0.1", 8080, "/index.html") == page, "the page")


@pytest.mark.parametrize("end", ["killed", "clean"])
def test_the_cluster_goes_on_with_its_node_work_data_and_people(home: DatedHome, end: str) -> None:
    home.cluster_dir = home.directory / end / "cluster"
    home.start_both()
    assert home.ask("/v1/cluster")["cluster_id"] == home.sample.cluster_id
    assert home.wait_state("keeper", "ready")["labels"] == {"zone": "garden"}
    serves_its_page(home)
    with socket_on(home.desk, family=socket.AF_INET6) as client:
        assert (client.connect_ex(("::1", 8080)) == 0) is home.sample.has_ipv6

    def work() -> dict[str, str]:
        return {item["name"]: item["state"] for item in home.ask("/v1/workloads?all=true")["items"]}

    eventually(lambda: work() == WORK, "all work being as it was")
    assert home.workload("done-bad")["exit_code"] == 3
    assert home.stratoswarm_ok("logs", "report") == "the report is done\n"
    if home.sample.has_outputs:
        home.stratoswarm_ok("cp", "report:result.txt", str(home.directory / "result.txt"))
        assert (home.directory / "result.txt").read_text() == "42\n"
    assert "the audit log is intact" in home.stratoswarm("audit").stderr
    words = [*home.of_cluster.stratoswarm, "nodes", "ls", "-o", "name"]
    anna = home.start(words, "anna.log", home.desk, XDG_CONFIG_HOME=str(home.directory / "home/.config"))
    assert (anna.process.wait(60), anna.output) == (0, "keeper\n")
    home.device("newcomer", token=(home.directory / "token-open.txt").read_text(), host=home.desk)
    home.wait_state("newcomer", "ready")


def test_its_backups_bring_the_cluster_and_the_application_back(home: DatedHome) -> None:
    passphrase = home.directory / "passphrase"
    passphrase.touch(mode=0o600)
    passphrase.write_text("a made-up sample")
    words = [*home.of_cluster.stratoswarm, "cluster", "restore", str(home.directory / "cluster.backup")]
    words += ["--passphrase-file", str(passphrase), "--data-dir", str(home.cluster_dir)]
    restoring = home.start(words, "restore.log", home.desk)
    assert restoring.process.wait(60) == 0, restoring.output
    home.start_both()
    assert home.ask("/v1/cluster")["cluster_id"] == home.sample.cluster_id
    home.wait_state("keeper", "ready")
    home.stratoswarm_ok("volume", "restore", str(home.directory / "shop.tar"), "--replace")
    serves_its_page(home)
