"""A file is deployed, changed, broken and emptied: a real coordinator, two agents, real processes."""

from __future__ import annotations

import json
import signal
import subprocess
from pathlib import Path

import pytest

from tests.integration.harness import World, eventually

pytestmark = pytest.mark.timeout(240)

SHOP = """\
app: shop
workloads:
  web:
    command: sh -c 'echo {page} >index.html; exec python3 -m http.server "$SWARM_PORT"'
    replicas: 2
    health: {{http: /{asked}, every: 1s, start: 3s}}
    update: {{max_unavailable: 0, healthy_for: 1s}}
{more}"""
TASKS = """\
  tasks: {mode: batch, command: sh -c 'echo task $SWARM_INDEX', count: 3}
  load: {mode: daemon, command: sleep 1000, update: {healthy_for: 1s}}
"""


def shop(world: World, page: str = "one", asked: str = "index.html", more: str = TASKS) -> str:
    path = world.directory / "shop.yaml"
    path.write_text(SHOP.format(page=page, asked=asked, more=more))
    return str(path)


@pytest.fixture
def cluster(world: World) -> World:
    world.start_coordinator()
    for name in ("n1", "n2"):
        world.device(name, token=world.token())
    for name in ("n1", "n2"):
        world.wait_state(name, "ready")
    return world


def test_a_dry_run_of_run_says_what_the_real_one_does_and_changes_nothing(cluster: World) -> None:
    script = cluster.directory / "hello.py"
    script.write_text("print('hello')")
    options = ("--dry-run", "--replicas", "2", "--file", str(script), "-o", "json")
    (would,) = json.loads(cluster.stratoswarm_ok("run", *options, "--", "id"))["items"]
    assert (would["change"], would["nodes"]) == ("create", {"n1": 1, "n2": 1})
    done = cluster.stratoswarm("run", "--dry-run", "--constraint", "zone==x", "--python", str(script))
    assert (done.returncode, " on n" in done.stdout) == (6, False), done.stderr
    assert done.stderr.startswith("error SWL-528")
    assert done.stderr.endswith(" n1 zone=x\n")
    assert cluster.view("ps", "--all")["items"] == []
    assert not any(path.is_file() for path in (cluster.cluster_dir / "content").rglob("*"))

    words = ("--name", "nap", "--constraint", "name==n2", "--", "sleep", "600")
    cluster.stratoswarm_ok("run", *words)
    for refused in (words, ("--secret", "missing", "--", "id"), ("--name", "No Name", "--", "id")):
        tried, real = (cluster.stratoswarm("run", *option, *refused) for option in (["--dry-run"], []))
        assert (tried.returncode, tried.stderr) == (real.returncode, real.stderr)
        assert tried.returncode != 0
    cluster.stratoswarm_ok("stop", "nap")
    assert "1 on n2" in cluster.stratoswarm_ok("run", "--dry-run", "--attach", *words)


@pytest.mark.core
def test_a_file_is_deployed_updated_taken_back_and_pruned(cluster: World) -> None:
    path = shop(cluster)
    would = {one["name"]: one for one in cluster.view("deploy", path, "--dry-run")["items"]}
    assert {name: one["change"] for name, one in would.items()} == dict.fromkeys(would, "create")
    assert sum(would["web"]["nodes"].values()) == 2
    assert would["load"]["nodes"] == {"n1": 1, "n2": 1}
    assert "error" in cluster.workload("web")

    assert cluster.stratoswarm_ok("deploy", path, "-o", "name").split() == ["web", "tasks", "load"]
    assert all(one["healthy"] for one in cluster.workload("web")["assignments"])
    eventually(lambda: cluster.workload("tasks")["state"] == "succeeded", "the tasks ending")
    again = {one["name"]: one["change"] for one in cluster.view("deploy", path)["items"]}
    assert again == dict.fromkeys(again, "unchanged")

    done = cluster.stratoswarm("deploy", shop(cluster, page="two"))
    assert done.returncode == 0, done.stderr
    assert "web version 2 runs" in done.stderr
    assert cluster.workload("web")["update"]["phase"] == "settled"

    failed = cluster.stratoswarm("deploy", shop(cluster, page="three", asked="nothing.html"))
    assert failed.returncode == 1, failed.stderr
    assert "SWL-515: version 3 of shop/web failed" in failed.stderr
    assert "last log lines of shop/web:" in failed.stderr
    assert "version 2 is still running" in failed.stderr

    named = cluster.stratoswarm("deploy", shop(cluster, page="two", more=""))
    assert (named.returncode, "load was skipped or is no longer in the file" in named.stderr) == (0, True)
    assert cluster.workload("load")["state"] == "running"
    cluster.stratoswarm_ok("deploy", shop(cluster, page="two", more=""), "--prune")
    assert cluster.workload("load")["state"] == "stopped"


def test_whoever_watches_may_leave_and_hears_of_a_later_deployment(cluster: World) -> None:
    path = cluster.directory / "slow.yaml"
    text = "workloads:\n  slow: {command: sleep 1000, update: {healthy_for: 100s}, env: {A: 1}}\n"
    path.write_text(text)
    watching = follower(cluster, path)
    eventually(lambda: cluster.workload("slow").get("state") == "running", "the service running")
    watching.send_signal(signal.SIGINT)
    _, said = watching.communicate(timeout=30)
    assert (watching.returncode, "continues in the background" in said) == (130, True)
    assert cluster.workload("slow")["state"] == "running"

    path.write_text(text.replace("A: 1", "A: 2"))
    watching = follower(cluster, path)
    eventually(lambda: cluster.workload("slow")["version"] == 2, "the second version")
    path.write_text(text.replace("A: 1", "A: 3"))
    cluster.stratoswarm_ok("deploy", str(path), "--detach")
    _, said = watching.communicate(timeout=30)
    assert watching.returncode == 1
    assert "SWL-516: somebody else changed slow after you: their version 3 replaces your version 2" in said
    late = cluster.stratoswarm("deploy", str(path), "--timeout", "1s")
    assert (late.returncode, "SWL-511" in late.stderr) == (7, True)


def follower(world: World, path: Path) -> subprocess.Popen[str]:
    """Deploy a file in the background."""
    words = [*world.of_cluster.stratoswarm, "deploy", str(path), "--data-dir", str(world.cluster_dir)]
    return subprocess.Popen(words, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)
