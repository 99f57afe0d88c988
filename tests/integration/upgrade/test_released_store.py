"""Stored data of released versions: today's programs open it as it is, and everything in it is still so."""

from __future__ import annotations

import shutil
import subprocess
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

from tests.integration.harness import eventually
from tests.integration.hostile import seen_off
from tests.integration.namespaces import Host, Network
from tests.integration.released import FAKETIME, KEPT, Dated, unpack

pytestmark = [
    pytest.mark.core,
    pytest.mark.netns,
    pytest.mark.timeout(180),
    pytest.mark.skipif(FAKETIME is None, reason="libfaketime (Debian: faketime) is not installed"),
]

#: The day of the sample: its finished work is forgotten a week later, its node needs a token 90 days later.
MADE = datetime(2026, 12, 17, 20, tzinfo=UTC)
MADE_MS = int(MADE.timestamp() * 1000)
CLUSTER = ("storecheck", "b132ea6dea7a8fcb57847622d20cb534", True)
NODES = {
    "keeper": ("ready", {"rack": "7", "zone": "garden"}),
    "gone": ("revoked", {}),
    "blocked": ("revoked", {}),
}
#: State, running, wanted, exit code.
WORK = {
    "always-sleep": ("running", 1, 1, None),
    "single": ("running", 2, 2, None),
    "done-ok": ("succeeded", 0, 1, 0),
    "done-bad": ("failed", 0, 1, 3),
    "waits": ("pending", 0, 1, None),
    "image-waits": ("pending", 0, 1, None),
    "stopped": ("stopped", 0, 1, None),
}
#: State, uses, allowed uses, classes.
TOKENS = {
    "a0fdd662f3cd": ("revoked", 0, 1, []),
    "6cf796f269fd": ("usable", 0, 1, ["edge"]),
    "2802b6958813": ("usable", 3, 50, []),
}
REVOKED_AT = (44, "revoke-token", "a0fdd662f3cd4b6fa4535196e0492795")


class Opened(Dated):
    """The sample's coordinator and node, on a host that has nothing but them."""

    def __init__(self, directory: Path, host: Host) -> None:
        super().__init__(directory)
        self.host = host
        self.cluster_dir = directory / "coordinator"
        self.port = 17946
        self.turn_to(MADE)

    def all(self, *words: str) -> dict[str, Any]:
        """Return the items of a list by their name, or by the start of their id."""
        items = self.view(*words)["items"]
        return {one.get("name") or one["jti"][:12]: one for one in items}

    def work(self) -> dict[str, Any]:
        fields = ("state", "running", "wanted", "exit_code")
        return {name: tuple(one[key] for key in fields) for name, one in self.all("ps", "--all").items()}

    def sleeps(self) -> list[str]:
        """Return how long each ``sleep`` that runs on the host was asked to take."""
        listed = subprocess.run(
            ["ip", "netns", "pids", self.host.namespace], capture_output=True, text=True, check=True
        )
        found = []
        for pid in listed.stdout.split():
            command = Path(f"/proc/{pid}/cmdline")
            words = command.read_text().split("\0") if command.exists() else []
            if words[0].endswith("sleep"):
                found.append(words[1])
        return sorted(found)


@pytest.fixture(scope="module", params=["killed", "clean"])
def opened(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Opened]:
    place = tmp_path_factory.mktemp("stored") / "c0fc4cf"
    unpack(KEPT / "store-c0fc4cf.tar.gz", place)
    with Network() as net, seen_off(Opened(place / request.param, net.host("one"))) as made:
        shutil.copy(place / "token-open.txt", made.directory)
        made.start_coordinator("--announce", "false", host=made.host)
        made.device(
            "agent", host=made.host, SWARM_NODE_NAME="keeper", SWARM_API_PORT="18080",
            SWARM_DISCOVERY_PORT="17947", SWARM_DOCKER_HOST="off",
        )  # fmt: skip
        made.wait_state("keeper", "ready")
        yield made


def test_the_cluster_its_nodes_and_their_labels_are_there(opened: Opened) -> None:
    status = opened.ask("/v1/cluster")
    assert (status["name"], status["cluster_id"], status["pairing"]) == CLUSTER
    nodes = opened.all("nodes", "ls", "--all")
    assert {name: (one["state"], one["labels"]) for name, one in nodes.items()} == NODES


def test_work_goes_on_and_what_was_over_stays_over(opened: Opened) -> None:
    eventually(lambda: opened.work() == WORK, "all work being as it was")
    assert eventually(lambda: len(found := opened.sleeps()) >= 3 and found, "all processes running") == [
        "864000", "864001", "864001",
    ]  # fmt: skip
    work = opened.all("ps", "--all")
    for name in ("done-ok", "done-bad", "stopped"):
        assert work[name]["since_ms"] < MADE_MS, f"{name} ended again"


def test_work_is_what_was_asked_for(opened: Opened) -> None:
    always = opened.workload("always-sleep")
    assert (always["spec"]["kind"], always["spec"]["restart"]) == ("process", "always")
    assert always["spec"]["env"] == {"GREETING": "hello"}
    single = opened.workload("single")["spec"]
    assert (single["on_partition"], single["constraints"]) == ("stop", ["zone==garden"])
    for name in ("always-sleep", "single"):
        nodes = {one["node"] for one in opened.workload(name)["assignments"]}
        assert nodes == {"keeper"}
    work = opened.all("ps", "--all")
    assert "zone==attic" in work["waits"]["reason"]
    assert "no container engine" in work["image-waits"]["reason"]


def test_tokens_and_the_audit_log_are_whole(opened: Opened) -> None:
    found = {
        name: (one["state"], one["uses"], one["max_uses"], one["node_classes"])
        for name, one in opened.all("cluster", "token", "ls").items()
    }
    assert found == TOKENS
    audit = opened.stratoswarm("audit", "--limit", "1000", "-o", "json")
    assert audit.returncode == 0, audit.stderr
    entries = opened.view("audit", "--limit", "1000")["items"]
    assert REVOKED_AT in {(one["sequence"], one["action"], one["subject"]) for one in entries}
    assert "the audit log is intact" in opened.stratoswarm("audit").stderr


def test_a_new_device_joins_by_a_token_of_then(opened: Opened) -> None:
    opened.stratoswarm_ok("nodes", "allow", "blocked")
    token = (opened.directory / "token-open.txt").read_text()
    opened.device("newcomer", token=token, host=opened.host, SWARM_DOCKER_HOST="off")
    opened.wait_state("newcomer", "ready")
    uses = opened.all("cluster", "token", "ls")["2802b6958813"]["uses"]
    assert uses == 4
