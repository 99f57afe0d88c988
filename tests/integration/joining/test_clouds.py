"""Agents in clouds, whose metadata services are stand-ins on loopback. One test is a proof."""

from __future__ import annotations

import json
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.fakes.metadata_services import MetadataStandIn
from tests.integration.harness import Running, World, eventually

pytestmark = pytest.mark.timeout(120)


class Fleet(World):
    """A world whose devices are machines of providers."""

    def __init__(self, directory: Path, stack: ExitStack) -> None:
        super().__init__(directory)
        self._stack = stack
        self.services: dict[str, MetadataStandIn] = {}
        self.agents: dict[str, Running] = {}

    def machine(self, name: str, provider: str = "aws", *, fault: str = "", **facts) -> None:
        service = MetadataStandIn(provider, number=len(self.services) + 1, **facts)
        service.fault = fault
        self.services[name] = self._stack.enter_context(service)
        self.agents[name] = self.device(name, token=self.token(), **service.env)
        self.wait_state(name, "ready")
        if not fault:
            eventually(lambda: "cloud.zone" in self.node(name)["labels"], f"the facts of {name}")

    def running_on(self, name: str) -> list[str]:
        assignments = self.workload(name).get("assignments", ())
        return sorted(item["node"] for item in assignments if item["state"] == "running")

    def metric(self, series: str) -> float:
        lines = self.stratoswarm_ok("cluster", "metrics").splitlines()
        return next(float(line.split()[-1]) for line in lines if line.startswith(f"{series} "))


@pytest.fixture
def fleet(tmp_path: Path) -> Iterator[Fleet]:
    with ExitStack() as stack:
        made = Fleet(tmp_path, stack)
        stack.callback(made.end)
        made.start_coordinator()
        yield made


def test_a_node_tells_its_cloud_and_keeps_it_through_a_restart(fleet: Fleet) -> None:
    fleet.machine("one", zone="b", spot=True)
    labels = fleet.node("one")["labels"]
    assert labels == {
        "cloud.provider": "aws",
        "cloud.region": "eu-west-1",
        "cloud.zone": "eu-west-1b",
        "cloud.type": "t4g.small",
        "cloud.id": "i-00000000000000001",
        "cloud.interruptible": "true",
        "topology.kubernetes.io/region": "eu-west-1",
        "topology.kubernetes.io/zone": "eu-west-1b",
        "node.kubernetes.io/instance-type": "t4g.small",
    }
    assert "aws/eu-west-1b/t4g.small/spot  i-00000000000000001" in fleet.stratoswarm_ok(
        "nodes", "ls", "-o", "wide"
    )
    series = 'interruptible="true",provider="aws",region="eu-west-1",type="t4g.small",zone="eu-west-1b"'
    assert fleet.metric(f"stratoswarm_nodes_in_clouds{{{series}}}") == 1
    assert fleet.ask("/v1/targets")[0]["labels"]["label_cloud_zone"] == "eu-west-1b"
    service = fleet.services["one"]
    printed = fleet.swarmlet("profile-hardware", "--data-dir", str(fleet.directory / "one"), **service.env)
    assert json.loads(printed.stdout)["cloud"] == fleet.view("nodes", "inspect", "one")["profile"]["cloud"]
    fleet.stratoswarm_ok("run", "--wait", "--constraint", "cloud.zone==eu-west-1b", "--", "true")

    fleet.agents["one"].stop()
    service.fault = "garbage"
    fleet.device("one", **service.env)
    eventually(lambda: "unknown form" in fleet.node("one")["reason"], "the reason")
    assert fleet.node("one")["labels"] == labels


def test_a_node_works_while_its_metadata_service_hangs(fleet: Fleet) -> None:
    fleet.machine("one", "gcp", fault="hang")
    fleet.stratoswarm_ok("run", "--wait", "--name", "db", "--volume", "data:data", "--", "true")
    assert "the metadata service did not respond" in fleet.node("one")["reason"]
    assert "this node runs without cloud metadata" in fleet.agents["one"].output
    fleet.services["one"].fault = ""
    eventually(lambda: fleet.node("one")["labels"].get("cloud.type") == "e2-medium", "the facts")


def test_a_metadata_service_that_breaks_later_is_a_problem_until_it_recovers(fleet: Fleet) -> None:
    fleet.machine("one", spot=True)
    fleet.services["one"].fault = "error"
    eventually(lambda: "ready,no-metadata" in fleet.stratoswarm_ok("nodes", "ls"), "the ailment", 40)
    assert "returned status 503" in fleet.node("one")["reason"]
    assert "metadata service is failing" in fleet.stratoswarm("problems").stdout
    fleet.services["one"].fault = ""
    eventually(lambda: "metadata" not in fleet.stratoswarm_ok("nodes", "ls", "-o", "wide"), "the recovery")


def test_a_service_without_another_node_outlasts_a_notice(fleet: Fleet) -> None:
    fleet.machine("one", spot=True)
    fleet.stratoswarm_ok("run", "--name", "only", "--restart", "always", "--", "sleep", "600")
    fleet.services["one"].has_notice = True
    eventually(lambda: "until another node can run it" in fleet.stratoswarm_ok("why", "only"), "the reason")
    assert fleet.running_on("only") == ["one"]
    assert fleet.metric('stratoswarm_waiting_replicas{waits_for="node"}') == 1
    assert "AWS terminates this spot machine" in fleet.stratoswarm("nodes", "uncordon", "one").stderr
    fleet.machine("two")
    eventually(lambda: fleet.running_on("only") == ["two"], "the move", 40)
    fleet.stratoswarm_ok("nodes", "rm", "one")
    assert "removed by" in fleet.stratoswarm_ok("events")


def test_a_notice_moves_the_work_and_its_withdrawal_opens_the_node_again(fleet: Fleet) -> None:
    fleet.machine("a1", "azure", spot=True)
    fleet.machine("a2", "azure")
    fleet.machine("b1", "azure", zone="b", spot=True)
    fleet.stratoswarm_ok(
        "run", "--name", "web", "--replicas", "2", "--restart", "always", "--", "sleep", "600"
    )
    fleet.stratoswarm_ok("run", "-d", "--name", "db", "--volume", "data:data", "--", "sleep", "600")
    task = ("--name", "task", "--count", "1", "--constraint", "cloud.interruptible==true")
    fleet.stratoswarm_ok("run", "-d", *task, "--", "sleep", "600")
    eventually(lambda: [len(fleet.running_on(name)) for name in ("web", "db", "task")] == [2, 1, 1], "all")
    assert ([name[0] for name in fleet.running_on("web")], fleet.running_on("db")) == (["a", "b"], ["a2"])

    fleet.services["a1"].has_notice = fleet.services["b1"].has_notice = True
    eventually(lambda: (fleet.running_on("web"), fleet.running_on("task")) == (["a2", "a2"], []), "the drain")
    assert (fleet.node("b1")["availability"], fleet.node("a2")["availability"]) == ("draining", "active")
    assert "Azure evicts this machine at Mon, 19 Sep 2026 18:29:47 GMT" in fleet.stratoswarm_ok("events")
    eventually(
        lambda: "the cloud provider is reclaiming the node" in fleet.stratoswarm_ok("why", "task"),
        "the reason",
    )
    assert fleet.metric("stratoswarm_nodes_interrupted") == 2

    fleet.stratoswarm_ok("nodes", "cordon", "a1")
    fleet.services["a1"].has_notice = fleet.services["b1"].has_notice = False
    eventually(lambda: fleet.running_on("task") == ["b1"], "the task")
    eventually(lambda: fleet.node("a1")["availability"] == "cordoned", "the administrator's choice")
    assert "withdrawn" in fleet.stratoswarm_ok("events")


def test_a_metric_says_how_much_work_waits_for_room(fleet: Fleet) -> None:
    fleet.device("one", token=fleet.token(), SWARM_MAX_MEMORY_MB="250")
    fleet.wait_state("one", "ready")
    series = 'stratoswarm_waiting_replicas{waits_for="room"}'
    assert fleet.metric(series) == 0
    fleet.stratoswarm_ok("run", "-d", "--name", "w", "--count", "9", "--memory", "200", "--", "sleep", "600")
    eventually(lambda: fleet.metric(series) == 8, "the waiting tasks")
    assert fleet.metric('stratoswarm_waiting_memory_bytes{waits_for="room"}') == 8 * 200e6


@pytest.mark.proof("clouds")
@pytest.mark.timeout(900)
def test_a_batch_ends_whole_while_half_of_its_nodes_are_taken_away(fleet: Fleet) -> None:
    """Three machines get a notice and lose power 10 s later; the fourth loses it without one."""
    for number, provider in enumerate(("aws", "gcp", "azure", "aws") * 2):
        fleet.machine(f"m{number}", provider, zone="ab"[number % 2], spot=number < 4)
    began = time.monotonic()
    script = 'sleep 1; echo "$SWARM_INDEX"'
    fleet.stratoswarm_ok(
        "run", "-d", "--name", "batch", "--count", "2000", "--logs-keep", "1h", "--", "sh", "-c", script
    )
    time.sleep(10)
    noticed, drained = time.monotonic(), []
    for name in ("m0", "m1", "m2"):
        assert fleet.node(name)["workloads"]
        fleet.services[name].has_notice = True
    for name in ("m0", "m1", "m2"):
        eventually(lambda name=name: not fleet.node(name)["workloads"], f"the drain of {name}", 30)
        drained.append(round(time.monotonic() - noticed, 1))
    time.sleep(max(0.0, noticed + 10 - time.monotonic()))
    for name in ("m0", "m1", "m2", "m3"):
        fleet.agents[name].kill()
    while fleet.workload("batch")["state"] not in {"succeeded", "failed"}:
        time.sleep(2)
    latest = {item["replica"]: item["state"] for item in reversed(fleet.workload("batch")["assignments"])}
    print(f"\ndrained after {drained} s; the batch took {time.monotonic() - began:.0f} s")
    print(fleet.stratoswarm_ok("ps", "-a"), fleet.stratoswarm_ok("events"))
    assert Counter(latest.values()) == {"succeeded": 2000}
    runs = Counter(int(word) for word in fleet.stratoswarm_ok("logs", "batch").split() if word.isdecimal())
    print(f"{len(runs)} tasks have output, {sum(count > 1 for count in runs.values())} of them twice")
