"""The rule for versions (``docs/operate/upgrade.md``), with the programs of the last release."""

from __future__ import annotations

import json
import shutil
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest

from swarmlet import __version__
from tests.fakes.ports import free_port
from tests.fakes.process_ids import find_pid, say_id
from tests.integration.harness import TODAY, Running, eventually
from tests.integration.hostile import seen_off
from tests.integration.namespaces import Network
from tests.integration.released import FAKETIME, Dated, programs
from tests.integration.three import Three

pytestmark = pytest.mark.timeout(240)

#: Later than any certificate of a node is renewed.
HALF_A_DAY_S = 15 * 3600


@pytest.fixture
def world(tmp_path: Path) -> Iterator[Dated]:
    with seen_off(Dated(tmp_path)) as made:
        yield made


def restart_coordinator(world: Dated) -> None:
    assert world.coordinator.stop() == 0
    world.start_coordinator()


def upgrade_coordinator(world: Dated) -> None:
    """Upgrade by hand, with the copy of the data directory that a rollback needs."""
    assert world.coordinator.stop() == 0
    shutil.copytree(world.cluster_dir, world.directory / "other", ignore=shutil.ignore_patterns("*.sock"))
    world.of_cluster = TODAY
    world.start_coordinator()


def exchange_coordinator(world: Dated, version) -> None:
    """Start a version on the other one of the two data directories."""
    assert world.coordinator.stop() == 0
    aside = world.cluster_dir.rename(world.directory / "aside")
    (world.directory / "other").rename(world.cluster_dir)
    aside.rename(world.directory / "other")
    world.of_cluster = version
    world.start_coordinator()


def restart_agent(world: Dated, agent: Running) -> Running:
    assert agent.stop() == 0
    world.wait_state("pi", "suspect")
    agent = world.device("pi")
    world.wait_state("pi", "ready")
    return agent


def list_replicas(world: Dated, workload: str) -> list[tuple[str, int]]:
    """Return what runs of a workload, and how often each was started again."""
    found = world.workload(workload)["assignments"]
    return [(one["assignment_id"], one["restarts"]) for one in found if one["state"] == "running"]


def deploy(world: Dated, name: str, version: int = 1) -> None:
    """Deploy a process that writes its version and its process ID, without waiting for it."""
    service = {
        "command": ["sh", "-c", f"echo {version} {say_id()}; exec sleep 86400"],
        "update": {"healthy_for": "0s"},
    }
    (file := world.directory / f"{name}.yaml").write_text(json.dumps({"workloads": {name: service}}))
    world.stratoswarm("deploy", str(file), "--detach")


def find_process(world: Dated, name: str, version: int = 1) -> Path:
    """Wait until a version of a workload runs; return its folder in ``/proc``."""

    def find() -> Path | None:
        words = world.stratoswarm("logs", name).stdout.split()[-2:]
        is_running = words[:1] == [str(version)] and list_replicas(world, name)
        pid = find_pid(words[1]) if is_running else None
        return Path("/proc", str(pid)) if pid else None

    return eventually(find, f"version {version} of {name} running")


def start_released_cluster(world: Dated) -> tuple[Running, Path]:
    """Start the last release with a node and a workload; return the agent and the workload's process."""
    world.of_cluster = world.of_devices = programs()
    world.start_coordinator()
    agent = world.device("pi", token=world.token())
    world.wait_state("pi", "ready")
    deploy(world, "steady")
    return agent, find_process(world, "steady")


def names_both_versions(text: str) -> bool:
    return all(word in text for word in ("SWL-208", "0.4.0", __version__))


@pytest.mark.core
def test_an_outdated_agent_keeps_its_workloads_and_gets_others_after_its_update(world: Dated) -> None:
    agent, process = start_released_cluster(world)
    ran, serial = list_replicas(world, "steady"), world.node("pi")["certificate_serial"]
    world.of_cluster, world.ahead_s = TODAY, HALF_A_DAY_S if FAKETIME else 0
    restart_coordinator(world)
    if FAKETIME:
        eventually(lambda: world.node("pi")["certificate_serial"] != serial, "the certificate being renewed")
    reason = f"no new or changed workloads until its agent is updated from 0.4.0 to {__version__}"
    eventually(lambda: reason in world.stratoswarm("problems").stdout, "the problem")

    deploy(world, "steady", 2)
    deploy(world, "new")
    for name in ("steady", "new"):
        eventually(lambda name=name: reason in world.stratoswarm("why", name).stdout, f"why {name} waits")
    assert (list_replicas(world, "steady"), find_process(world, "steady")) == (ran, process)
    assert list_replicas(world, "new") == []

    world.of_devices = TODAY
    restart_agent(world, agent)
    find_process(world, "steady", 2)
    find_process(world, "new")
    assert "0.4.0" not in world.stratoswarm("problems").stdout


def test_an_outdated_agent_stops_its_workloads_and_leaves_when_it_is_asked(world: Dated) -> None:
    _, process = start_released_cluster(world)
    world.of_cluster = TODAY
    restart_coordinator(world)
    world.stratoswarm_ok("stop", "steady")
    eventually(lambda: not process.exists(), "the workload being stopped")
    left = world.swarmlet("leave", "--data-dir", str(world.directory / "pi"))
    assert left.returncode == 0, left.stderr
    eventually(lambda: world.ask("/v1/nodes")["items"] == [], "the node being removed")


@pytest.mark.core
def test_no_workload_stops_when_the_coordinator_is_rolled_back_after_its_nodes_were_updated(
    world: Dated,
) -> None:
    agent, _ = start_released_cluster(world)
    upgrade_coordinator(world)
    world.of_devices = TODAY
    agent = restart_agent(world, agent)
    deploy(world, "later")
    processes = [find_process(world, name) for name in ("steady", "later")]

    exchange_coordinator(world, programs())
    eventually(lambda: names_both_versions(agent.output), "the agent refusing the coordinator")
    status = world.swarmlet("status", "--data-dir", str(world.directory / "pi"))
    assert "stratoswarm cluster update" in status.stdout + status.stderr, status
    world.wait_state("pi", "down", 90)
    assert all(process.exists() for process in processes)

    exchange_coordinator(world, TODAY)
    world.wait_state("pi", "ready", 90)
    assert [find_process(world, name) for name in ("steady", "later")] == processes


def test_the_last_release_runs_its_workloads_again_after_both_are_rolled_back(world: Dated) -> None:
    agent, _ = start_released_cluster(world)
    upgrade_coordinator(world)
    world.of_devices = TODAY
    agent = restart_agent(world, agent)
    find_process(world, "steady")
    world.of_devices = programs()
    restart_agent(world, agent)
    process = find_process(world, "steady")
    exchange_coordinator(world, programs())
    world.wait_state("pi", "ready")
    assert find_process(world, "steady") == process
    assert world.stratoswarm("audit").returncode == 0


@pytest.mark.netns
def test_a_port_of_the_last_release_admits_anyone_and_is_a_problem_until_its_next_deployment(
    world: Dated,
) -> None:
    web = {"command": ["sleep", "86400"], "ports": [{"publish": 8000}], "update": {"healthy_for": "0s"}}
    (file := world.directory / "web.yaml").write_text(json.dumps({"workloads": {"web": web}}))
    with Network() as net:
        desk = net.host("desk")
        world.of_cluster = programs()
        world.start_coordinator(bind=desk.address, host=desk)
        world.stratoswarm_ok("deploy", str(file), "--detach")
        assert world.coordinator.stop() == 0
        world.of_cluster = TODAY
        world.start_coordinator(bind=desk.address, host=desk)
        assert world.workload("web")["admits"] == {"8000": ["anyone"]}
        assert "web admits clients from the internet at port 8000" in world.stratoswarm("problems").stdout

        assert "who can reach it" in world.stratoswarm_ok("deploy", str(file), "--detach")
        assert (world.workload("web")["admits"], world.workload("web")["version"]) == (
            {"8000": ["private"]},
            1,
        )
        assert "admits clients" not in world.stratoswarm("problems").stdout


def test_a_device_does_not_join_an_earlier_coordinator(world: Dated) -> None:
    world.of_cluster = programs()
    world.start_coordinator()
    agent = world.device("pi", token=world.token())
    eventually(lambda: names_both_versions(agent.output), "the refusal")
    assert "accepting work" not in agent.output


@pytest.mark.parametrize(
    ("newer", "step"), [("coordinator", f"install stratoswarm {__version__}"), ("client", "cluster update")]
)
def test_a_client_of_another_version_is_told_both_versions_and_the_step(world: Dated, newer, step) -> None:
    versions = [programs(), TODAY]
    world.of_cluster = versions.pop(newer == "coordinator")
    world.start_coordinator()
    (world.of_cluster,) = versions
    for words in (("ps",), ("run", "-d", "--", "true"), ("secret", "ls"), ("logs", "web")):
        done = world.stratoswarm(*words)
        assert (done.returncode != 0, names_both_versions(done.stderr), step in done.stderr) == (True,) * 3, (
            done
        )
    assert world.ask("/v1/workloads?all=true")["items"] == []
    world.stratoswarm_ok("nodes", "ls")


def test_outdated_and_current_agents_probe_each_other_by_gossip(world: Dated) -> None:
    world.start_coordinator()
    world.device("new", token=world.token())
    world.of_devices = programs()
    world.device("old", token=world.token())

    def probed(name: str, other: str) -> bool:
        asked = world.stratoswarm("nodes", "rtt", name, other, "-o", "json")
        return bool(asked.stdout) and json.loads(asked.stdout).get("rtt_ms") is not None

    for name, other in (("new", "old"), ("old", "new")):
        eventually(partial(probed, name, other), f"{name} being answered by {other}", 60)


def test_three_coordinators_are_upgraded_by_hand_one_after_the_other(tmp_path: Path) -> None:
    with seen_off(Three(tmp_path)) as group:
        group.of_cluster = programs()
        group.begin((), ())
        group.settle()
        first, *others = sorted(group.names, key=group.leader().__eq__)
        group.of_cluster = TODAY
        assert group.members[first].stop() == 0
        group.settle()
        eventually(lambda: group.leader() == first, "the upgraded one taking the lead")
        group.device("pi", token=group.token())
        group.wait_state("pi", "ready")
        deploy(group, "steady")
        process = find_process(group, "steady")

        # An earlier coordinator would open this port to anyone.
        publish = "run", "-d", "--name", "web", "-p", f"{free_port()}:", "--", "sleep", "60"
        assert "SWL-736" in group.stratoswarm(*publish).stderr

        for name in others:
            assert group.members[name].stop() == 0
            group.leader(name)
            group.token()
            group.settle()
        assert (len(group.heads()), process.exists()) == (1, True)
        assert "SWL-736" not in group.stratoswarm(*publish).stderr


def test_an_outdated_agent_refuses_a_root_shell_and_names_its_update(world: Dated) -> None:
    start_released_cluster(world)
    upgrade_coordinator(world)

    def is_refused() -> bool:
        said = world.stratoswarm("nodes", "shell", "pi", "--", "true").stderr
        return "version 0.4.0, which is too old" in said

    eventually(is_refused, "the refusal")
