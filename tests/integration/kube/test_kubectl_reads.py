"""The real kubectl and Python's client look at workloads that no manifest describes."""

from __future__ import annotations

import os
import subprocess

import pytest

from tests.fakes.waiting import eventually
from tests.integration.kubectl import VERSIONS, Kubectl, kube_cluster, program
from tests.integration.three import three

pytestmark = pytest.mark.timeout(180)
SERVICE = ("run", "--detach", "--restart", "always", "--stop-grace", "1s")
#: Lists all kinds with the client's own types, which refuse an object without a required field.
CLIENT = """
from kubernetes import client, config, watch
config.load_kube_config()
core, apps, batch = client.CoreV1Api(), client.AppsV1Api(), client.BatchV1Api()
for listing in (
    core.list_node, core.list_namespace, core.list_pod_for_all_namespaces, core.list_event_for_all_namespaces,
    apps.list_deployment_for_all_namespaces, apps.list_replica_set_for_all_namespaces,
    batch.list_job_for_all_namespaces, client.EventsV1Api().list_event_for_all_namespaces,
):
    assert listing().items
for event in watch.Watch().stream(core.list_namespaced_pod, "default", label_selector="app=web"):
    print(event["type"], event["object"].metadata.name)
    break
apps.patch_namespaced_deployment_scale("big", "default", {"spec": {"replicas": 2}})
print(apps.read_namespaced_deployment("big", "default").spec.replicas)
"""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with kube_cluster(tmp_path_factory.mktemp("reads"), "n1") as made:
        run = made.world.stratoswarm_ok
        run(*SERVICE, "--name", "web", "--replicas", "2", "--env", "KEY=tea", "--", "sleep", "600")
        run(*SERVICE, "--name", "big", "--memory", "9000g", "--", "sleep", "600")
        run("run", "--name", "once", "--", "true")
        yield made


@pytest.mark.parametrize("version", VERSIONS)
def test_kubectl_shows_what_runs_and_why_the_rest_waits(cluster, version) -> None:
    kubectl = cluster.kubectl(version)
    assert "successfully rolled out" in kubectl("rollout", "status", "deploy/web")
    kubectl("wait", "--for=condition=complete", "job/once")
    rows = {line.split()[0]: line for line in kubectl("get", "all,nodes", "-o", "wide").splitlines() if line}
    assert "2/2" in rows["deployment.apps/web"]
    assert "9000000 MB requested" in rows["pod/big-0"]
    assert "Ready" in rows["node/n1"]
    described = kubectl("describe", "all,nodes,namespaces", "--show-events")
    assert all(text in described for text in ("web-v1 (2/2 replicas", "FailedScheduling", "RenewTime"))
    selected = ("-l", "app in (web,big)", "--field-selector", "status.phase=Running", "--chunk-size=1")
    assert kubectl("get", "pods", "-A", *selected, "-o", "name").split() == ["pod/web-0", "pod/web-1"]
    assert "web-1" in kubectl("top", "pods")
    assert "stop_grace" in kubectl("explain", "deploy.spec.template.spec.terminationGracePeriodSeconds")


def test_a_viewer_learns_what_is_missing(cluster) -> None:
    kubectl = cluster.kubectl(VERSIONS[-1], "eve", "--role", "viewer")
    assert "(sealed)" in kubectl("get", "pod", "web-0", "-o", "yaml")
    assert "stratoswarm users grant eve admin" in kubectl.run("get", "secrets").stderr
    assert kubectl.run("auth", "can-i", "get", "secrets").stdout.startswith("no - eve has the role viewer")


def test_the_client_of_python_lists_watches_and_scales(cluster) -> None:
    env = {**os.environ, "KUBECONFIG": str(cluster.config())}
    done = subprocess.run(
        [program("KUBE_PYTHON"), "-c", CLIENT], env=env, capture_output=True, text=True, check=False
    )
    assert done.stdout == "ADDED web-0\n2\n", done.stderr


def test_kubectl_works_against_a_follower_also_after_the_leader_changed(tmp_path) -> None:
    newest = program(VERSIONS[-1])
    with three(tmp_path) as world:
        leader = world.leader()
        world.device("n1", token=world.token(), SWARM_ALLOW_EXEC="true")
        world.stratoswarm_ok(*SERVICE, "--name", "web", "--", "sleep", "600")
        follower = next(name for name in world.names if name != leader)
        config, log = tmp_path / "kubeconfig", tmp_path / "watch.log"
        world.stratoswarm_ok("kubeconfig", "--file", str(config), "--address", world.api(follower))
        kubectl = Kubectl(newest, config)
        assert "stratoswarm kubeconfig" in kubectl.run("--token", "wrong", "get", "nodes").stderr
        kubectl("rollout", "status", "deploy/web")
        text = "line\n" * 200_000
        for version in filter(os.environ.get, VERSIONS):  # by SPDY and by WebSocket
            assert Kubectl(program(version), config)("exec", "-i", "web-0", "--", "cat", stdin=text) == text
        with kubectl.started("get", "nodes", "--watch", "--show-labels", log=log) as watching:
            eventually(lambda: "n1" in log.read_text(), "the list")
            world.stratoswarm_ok("nodes", "label", "n1", "room=lab")
            eventually(lambda: "room=lab" in log.read_text(), "the change")
            world.members[leader].kill()
            watching.wait(60)
        world.leader(leader)
        assert "n1" in kubectl("get", "nodes")
