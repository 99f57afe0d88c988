"""Pods of several containers, scaled and updated on a real engine."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import docker
import pytest

from swarmlet.workloads.containers.identity import LABEL_HELPER, LABEL_NODE
from tests.fakes.images import remove_containers, shell_image
from tests.fakes.waiting import eventually
from tests.integration.kubectl import KubeCluster, Kubectl, kube_cluster

pytestmark = [pytest.mark.docker, pytest.mark.timeout(300)]

POD = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 2
  minReadySeconds: 0
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 0
      volumes: [{name: page, emptyDir: {}}]
      containers:
      - name: main
        image: IMAGE
        command: [sh, -c, "echo $WORD $SWARM_INDEX >/www/index.html; exec httpd -f -p 7000 -h /www"]
        env: [{name: WORD, value: old}]
        volumeMounts: [{name: page, mountPath: /www}]
      - name: side
        image: IMAGE
        command: [sh, -c, "echo $WORD side $SWARM_INDEX; exec sleep 600"]
        env: [{name: WORD, value: old}]
        volumeMounts: [{name: page, mountPath: /page}]
"""
BOTH = "wget -qO- 127.0.0.1:7000; cat /page/index.html"


@pytest.fixture
def cluster(tmp_path: Path, engine: docker.APIClient) -> Iterator[KubeCluster]:
    with kube_cluster(tmp_path, "pi", allow="docker", SWARM_ALLOW_EXEC="true") as made:
        uid = made.world.wait_state("pi", "ready")["node_uid"]
        yield made
    for label in LABEL_NODE, LABEL_HELPER:
        remove_containers(engine, f"{label}={uid}")
    own = {"label": f"{LABEL_NODE}={uid}"}
    for volume in engine.volumes(filters=own)["Volumes"] or ():
        engine.remove_volume(volume["Name"])
    for network in engine.networks(filters=own):
        engine.remove_network(network["Id"])


def settled(kubectl: Kubectl, count: int, main: str, side: str) -> None:
    """Wait until each of ``count`` pods shows the word of its own main container in both ways."""
    kubectl("rollout", "status", "deploy/web", "--timeout=120s")

    def pods() -> list[list[str]]:
        return [line.split()[:3] for line in kubectl("get", "pods", "--no-headers").splitlines()]

    def has_page(number: int) -> bool:
        pod = f"web-{number}", "-c", "side"
        pages, said = kubectl.run("exec", *pod, "--", "sh", "-c", BOTH), kubectl.run("logs", *pod)
        return pages.stdout == f"{main} {number}\n" * 2 and said.stdout.endswith(f"{side} side {number}\n")

    whole = [[f"web-{number}", "2/2", "Running"] for number in range(count)]
    eventually(lambda: pods() == whole, f"{count} whole pods", deadline_s=60)
    eventually(lambda: all(map(has_page, range(count))), "a page for each pod", deadline_s=60)


def test_each_replica_has_its_own_sidecar_through_scaling_and_updates(cluster: KubeCluster) -> None:
    kubectl, world = cluster.kubectl(), cluster.world
    with shell_image() as image:
        kubectl("apply", "-f", "-", stdin=POD.replace("IMAGE", image))
        settled(kubectl, 2, "old", "old")
        kubectl("scale", "deploy/web", "--replicas=3")
        settled(kubectl, 3, "old", "old")
        assert " default/web=2" in world.stratoswarm("scale", "web-side=2").stderr
        world.stratoswarm_ok("scale", "web=2")
        kubectl("set", "env", "deploy/web", "-c", "main", "WORD=new")
        settled(kubectl, 2, "new", "old")
        kubectl("set", "env", "deploy/web", "-c", "side", "WORD=new")
        settled(kubectl, 2, "new", "new")
        kubectl("rollout", "undo", "deploy/web")
        settled(kubectl, 2, "new", "old")
        kubectl("delete", "deploy/web")
