"""Manifests of Kubernetes deployed to a real cluster."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path

import docker
import pytest

from swarmlet.workloads.containers.images.derived_images import LABEL_FILES
from tests.fakes.images import remove_image, shell_image
from tests.integration.harness import World, eventually

pytestmark = pytest.mark.timeout(300)

SHOP = """
{apiVersion: v1, kind: Secret, metadata: {name: till}, stringData: {CODE: open-sesame}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: till}, data: {amount: AMOUNT}}
---
apiVersion: v1
kind: Service
metadata: {name: cash}
spec: {selector: {app: till}, ports: [{port: 80, targetPort: 7000}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: till}
spec:
  minReadySeconds: 0
  template:
    metadata: {labels: {app: till}}
    spec:
      terminationGracePeriodSeconds: 0
      volumes: [{name: page, emptyDir: {}}, {name: conf, configMap: {name: till}}]
      initContainers:
      - name: fill
        image: IMAGE
        command: [sh, -c, "echo $CODE `cat /conf/amount` >/out/index.html"]
        envFrom: [secretRef: {name: till}]
        volumeMounts: [{name: page, mountPath: /out}, {name: conf, mountPath: /conf}]
      containers:
      - name: main
        image: IMAGE
        command: [httpd, -f, -p, "7000", -h, /www]
        volumeMounts: [{name: page, mountPath: /www}]
      - {name: near, image: IMAGE, command: [sh, -c, "while :; do wget -qO- 127.0.0.1:7000; sleep 1; done"]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: buyer}
spec:
  replicas: BUYERS
  template:
    spec:
      terminationGracePeriodSeconds: 0
      containers:
      - name: main
        image: IMAGE
        command: [sh, -c, "wget -qO- $(TILL); sleep 600"]
        env: [{name: TILL, value: "http://cash.shop.svc.cluster.local/"}]
"""


@contextmanager
def no_filled_images_left(node_uid: str) -> Iterator[None]:
    """Remove the images that a node made for the files of workloads, at the end."""
    with closing(docker.APIClient(version="auto")) as client:

        def listed() -> list:
            # Docker fails to list images while another test removes one.
            with suppress(docker.errors.NotFound):
                return [client.images(filters={"label": f"{LABEL_FILES}={node_uid}"})]
            return []

        try:
            yield
        finally:
            for image in eventually(listed, "a list of the images")[0]:
                remove_image(client, image["Id"])


@pytest.mark.docker
def test_pods_find_their_services_and_follow_their_manifests(world: World, tmp_path: Path) -> None:
    world.start_coordinator()
    world.device("pi-1", token=world.token("--allow", "docker"))
    node = world.wait_state("pi-1", "ready")
    file = tmp_path / "shop.yaml"

    def said(name: str, words: str) -> None:
        eventually(
            lambda: words in world.stratoswarm("logs", name).stdout, f"{name} saying {words}", deadline_s=90
        )

    with shell_image() as image, no_filled_images_left(node["node_uid"]):

        def deploy(amount: str, buyers: str, more: str = "") -> int:
            text = SHOP.replace("AMOUNT", amount).replace("BUYERS", buyers) + more
            file.write_text(text.replace("IMAGE", image))
            return world.stratoswarm("deploy", str(file), "-n", "shop", "--detach").returncode

        assert deploy("twelve", "1", "---\n{apiVersion: a.io/v1, kind: Redis}") == 2
        assert world.ask("/v1/workloads")["items"] == world.ask("/v1/secrets")["items"] == []
        assert deploy("twelve", "0") == 0
        said("till-near", "open-sesame twelve")
        assert deploy("twelve", "1") == 0
        said("buyer", "open-sesame twelve")
        assert deploy("thirteen", "0") == 0
        said("till-near", "open-sesame thirteen")
        eventually(lambda: world.workload("buyer")["state"] == "stopped", "the end of the buyer")
        world.stratoswarm_ok("stop", "--app", "shop")


TASK = """
apiVersion: batch/v1
kind: Job
metadata: {name: greet, namespace: NAMESPACE}
spec:
  template:
    spec:
      runtimeClassName: swarmlet-process
      volumes: [{name: words, configMap: {name: words}}]
      containers: [{command: [cat, etc/word], volumeMounts: [{name: words, mountPath: /etc}]}]
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: words, namespace: NAMESPACE}, data: {word: NAMESPACE}}
"""
NIGHTLY = """
apiVersion: batch/v1
kind: CronJob
metadata: {name: nightly, namespace: west}
spec:
  schedule: "@daily"
  timeZone: Mars/Olympus
  jobTemplate: {spec: {template: {spec: {containers: [image: a]}}}}
"""


def test_no_namespace_is_deployed_while_the_coordinator_refuses_another(world: World, tmp_path: Path) -> None:
    world.start_coordinator()
    world.device("pi-1", token=world.token())
    world.wait_state("pi-1", "ready")
    folder = tmp_path / "k8s"
    folder.mkdir()
    for namespace in ("east", "west"):
        (folder / f"{namespace}.yaml").write_text(TASK.replace("NAMESPACE", namespace))
    (folder / "nightly.yaml").write_text(NIGHTLY)
    assert "Mars/Olympus" in world.stratoswarm("deploy", str(folder)).stderr
    (folder / "nightly.yaml").unlink()
    assert world.stratoswarm_ok("deploy", str(folder), "--dry-run").count("1 on pi-1") == 2
    assert world.ask("/v1/workloads")["items"] == []
    world.stratoswarm_ok("deploy", str(folder), "--detach")
    for name in ("east", "west"):
        eventually(
            lambda name=name: name in world.stratoswarm("logs", f"{name}/greet").stdout, f"{name} greeting"
        )
