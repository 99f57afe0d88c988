"""The main job by real processes: a cluster, devices, work, and what survives which death."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.integration.harness import eventually
from tests.integration.home import Home

pytestmark = [pytest.mark.installed, pytest.mark.timeout(120)]
#: Keeps work from the node of ``up``.
ON_PI = ("--constraint", "name==pi-1")


@pytest.fixture
def cluster(home: Home) -> Home:
    home.up()
    return home


@pytest.mark.smoke
def test_a_device_joins_and_is_shown_ready(cluster: Home) -> None:
    agent = cluster.device("pi-1", token=cluster.token())
    node = cluster.wait_state("pi-1", "ready")
    eventually(lambda: "accepting work" in agent.output, "the sixth step")
    for number, label in enumerate(("hardware", "reach", "trust", "identity", "class", "ready"), 1):
        assert f"[{number}/6] {label}" in agent.output
    assert node["node_class"]
    assert node["profile"]["hardware"]["cpu_cores"] > 0
    assert "pi-1" in cluster.stratoswarm_ok("nodes", "ls")
    assert cluster.stratoswarm_ok("nodes", "ls", "-o", "name").split() == sorted(["pi-1", cluster.own_node])


@pytest.mark.smoke
def test_a_process_runs_and_its_output_is_shown(cluster: Home) -> None:
    cluster.device("pi-1", token=cluster.token())
    cluster.wait_state("pi-1", "ready")
    done = cluster.stratoswarm(
        "run", "--name", "hello", *ON_PI, "--", "sh", "-c", "echo hello from $SWARM_NODE_NAME; sleep 60"
    )
    assert done.returncode == 0, done.stderr
    eventually(lambda: "hello from pi-1" in cluster.stratoswarm_ok("logs", "hello"), "the output")
    listed = cluster.view("ps")["items"][0]
    assert (listed["name"], listed["state"], listed["running"]) == ("hello", "running", 1)
    assert cluster.stratoswarm_ok("stop", "hello").strip() == "hello"
    assert cluster.workload("hello")["state"] == "stopped"
    assert cluster.view("ps")["items"] == []


def test_waiting_passes_on_the_workloads_own_exit_code(cluster: Home) -> None:
    assert cluster.stratoswarm("run", "--wait", "--", "sh", "-c", "exit 0").returncode == 0
    done = cluster.stratoswarm("run", "--wait", "--", "sh", "-c", "exit 23")
    assert done.returncode == 23
    assert "exit code 23" in done.stderr


def test_a_command_that_does_not_exist_says_so(cluster: Home) -> None:
    done = cluster.stratoswarm("run", "--name", "nope", "--", "/bin/nope")
    assert done.returncode == 1
    assert "/bin/nope" in done.stderr
    assert "Traceback" not in done.stderr


def test_work_that_fits_no_node_waits_and_says_why(cluster: Home) -> None:
    cluster.device("pi-1", token=cluster.token())
    cluster.wait_state("pi-1", "ready")
    done = cluster.stratoswarm("run", "--name", "picky", "--constraint", "zone==garden", "--", "sleep", "60")
    assert done.returncode == 6
    assert "SWL-500" in done.stderr
    assert "zone" in done.stderr
    cluster.stratoswarm_ok("nodes", "label", "pi-1", "zone=garden")
    eventually(lambda: cluster.workload("picky").get("state") == "running", "picky running")


@pytest.mark.smoke
def test_a_killed_coordinator_has_every_node_back(cluster: Home) -> None:
    for name in ("pi-1", "pi-2"):
        cluster.device(name, token=cluster.token())
        cluster.wait_state(name, "ready")
    cluster.stratoswarm_ok(
        "run", "--name", "steady", "--replicas", "2", "--constraint", "name==pi-*", "--", "sleep", "600"
    )
    before = {one["assignment_id"] for one in cluster.workload("steady")["assignments"]}
    cluster.cut_power()
    cluster.up()
    for name in ("pi-1", "pi-2"):
        cluster.wait_state(name, "ready")
    after = cluster.workload("steady")
    assert after["state"] == "running"
    assert {one["assignment_id"] for one in after["assignments"]} == before


@pytest.mark.smoke
def test_a_killed_agent_comes_back_by_its_identity_and_starts_its_work_again(cluster: Home) -> None:
    agent = cluster.device("pi-1", token=cluster.token())
    node = cluster.wait_state("pi-1", "ready")
    cluster.stratoswarm_ok("run", "--name", "again", *ON_PI, "--", "sh", "-c", "echo started; sleep 600")
    agent.kill()
    cluster.wait_state("pi-1", "suspect")
    cluster.device("pi-1")
    back = cluster.wait_state("pi-1", "ready")
    assert back["node_uid"] == node["node_uid"]
    eventually(lambda: cluster.workload("again").get("running") == 1, "its work running again")
    assert len(cluster.workload("again")["assignments"]) == 1


@pytest.mark.core
def test_work_starts_after_a_reboot_without_any_coordinator(cluster: Home) -> None:
    agent = cluster.device("pi-1", token=cluster.token())
    cluster.wait_state("pi-1", "ready")
    cluster.stratoswarm_ok("run", "--name", "offline", *ON_PI, "--", "sleep", "600")
    (first,) = eventually(lambda: sleepers(cluster), "the first start")
    cluster.cut_power()
    agent.kill()
    eventually(lambda: not sleepers(cluster), "the death of the process with its agent")
    cluster.device("pi-1")
    (second,) = eventually(lambda: sleepers(cluster), "the start without a coordinator")
    assert second != first


def sleepers(cluster: Home) -> list[int]:
    """Return the processes that run in the private directories of this world's assignments."""
    found = []
    for entry in Path("/proc").iterdir():
        try:
            if entry.name.isdigit() and entry.joinpath("cwd").readlink().is_relative_to(cluster.directory):
                words = entry.joinpath("cmdline").read_bytes().split(b"\0")
                found += [int(entry.name)] if words[0] == b"sleep" else []
        except OSError:
            continue
    return found


def test_a_removed_node_is_refused_at_once(cluster: Home) -> None:
    agent = cluster.device("pi-1", token=cluster.token())
    cluster.wait_state("pi-1", "ready")
    cluster.stratoswarm_ok("nodes", "rm", "pi-1")
    assert eventually(agent.process.poll, "the agent ending") == 4
    assert "SWL-207" in agent.output
    again = cluster.device("pi-1")
    assert eventually(again.process.poll, "the second try ending") == 4


def test_blocked_hardware_stays_out_until_it_is_allowed(cluster: Home) -> None:
    cluster.device("pi-1", token=cluster.token())
    node = cluster.wait_state("pi-1", "ready")
    cluster.stratoswarm_ok("nodes", "rm", "--block", "pi-1")
    barred = cluster.device("pi-2", token=cluster.token())
    assert eventually(barred.process.poll, "the join being refused") == 4
    assert "SWL-111" in barred.output
    cluster.stratoswarm_ok("nodes", "allow", node["node_uid"])
    cluster.device("pi-3", token=cluster.token())
    cluster.wait_state("pi-3", "ready")


@pytest.mark.smoke
def test_leaving_tells_the_cluster_and_forgets_the_identity(cluster: Home) -> None:
    agent = cluster.device("pi-1", token=cluster.token())
    cluster.wait_state("pi-1", "ready")
    place = str(cluster.directory / "pi-1")
    done = cluster.swarmlet("leave", "--data-dir", place)
    assert done.returncode == 0, done.stderr
    assert eventually(lambda: agent.process.poll() is not None, "the agent ending")
    assert (cluster.node("pi-1") or {"state": "left"})["state"] in {"left", "revoked"}
    again = cluster.swarmlet("run", "--data-dir", place)
    assert again.returncode == 2
    assert "SWL-112" in again.stderr


def test_two_devices_of_one_name_both_get_in(cluster: Home) -> None:
    for place in ("a", "b"):
        cluster.device(place, token=cluster.token(), SWARM_NODE_NAME="twin")
    cluster.wait_state("twin", "ready")
    cluster.wait_state("twin-2", "ready")
