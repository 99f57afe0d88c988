"""The real kubectl goes on from what ``stratoswarm deploy`` made of manifests."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.integration.harness import eventually
from tests.integration.hostile import seen_off
from tests.integration.kubectl import VERSIONS, KubeCluster, Kubectl, kube_cluster, program
from tests.integration.three import Three

pytestmark = pytest.mark.timeout(300)

FILES = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 1
  minReadySeconds: 0
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      runtimeClassName: swarmlet-process
      containers:
      - name: main
        image: unused
        command: [sh, -c, "echo $COLOUR $CODE && exec sleep 600"]
        envFrom: [configMapRef: {name: page}, secretRef: {name: till}]
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: page}, data: {COLOUR: red, SIZE: "12"}}
---
{apiVersion: v1, kind: Secret, metadata: {name: till}, stringData: {CODE: sesame}}
---
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [port: 80]}}
"""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[KubeCluster]:
    with kube_cluster(tmp_path_factory.mktemp("deployed"), "pi-1") as running:
        yield running


@pytest.mark.parametrize("version", VERSIONS)
def test_kubectl_knows_deployed_objects_as_its_own(
    cluster: KubeCluster, version: str, tmp_path: Path
) -> None:
    world, app, file = cluster.world, version.lower().replace("_", "-"), tmp_path / "shop.yaml"
    file.write_text(FILES)

    def kubectl(*words: str) -> str:
        return cluster.kubectl(version)("-n", app, *words)

    def deploy(*words: str) -> str:
        return world.stratoswarm_ok("deploy", str(file), "-n", app, *words)

    def said(words: str) -> None:
        logs = ("-n", app, "logs", "deploy/web", "-c", "main")
        eventually(lambda: words in cluster.kubectl(version).run(*logs).stdout, f"web saying {words}")

    def stored() -> list[str]:
        return kubectl("get", "deploy,svc,cm,secrets", "-o", "name").split()

    deploy("--dry-run")
    assert stored() == []
    deploy()
    assert stored() == ["deployment.apps/web", "service/web", "configmap/page", "secret/till"]
    said("red sesame")
    assert kubectl("apply", "-f", str(file)).count("unchanged") == 3  # the Secret sends its values again
    assert kubectl("get", "replicasets", "-o", "name").split() == ["replicaset.apps/web-v1"]
    kubectl("patch", "cm", "page", "-p", '{"data": {"COLOUR": "blue"}}')
    said("blue sesame")
    kubectl("set", "env", "deploy/web", "-c", "main", "COLOUR=green")
    said("green sesame")
    assert "update" in deploy()
    said("red sesame")
    world.stratoswarm_ok("stop", "--app", app)
    assert stored() == ["secret/till"]
    deploy("--detach")
    kubectl("delete", "-f", str(file))
    assert stored() == []


def test_manifests_that_are_too_large_to_store_are_deployed(cluster: KubeCluster, tmp_path: Path) -> None:
    (tmp_path / "shop.yaml").write_text(FILES)
    for name in "abc":
        text = (
            f"{{apiVersion: v1, kind: ConfigMap, metadata: {{name: {name}}}, data: {{a: {name * 500_000}}}}}"
        )
        (tmp_path / f"{name}.yaml").write_text(text)
    done = cluster.world.stratoswarm("deploy", str(tmp_path), "-n", "large")
    assert (done.returncode, "the Kubernetes objects of large were not stored" in done.stderr) == (0, True), (
        done.stderr
    )
    cluster.world.stratoswarm_ok("stop", "--app", "large")


def test_the_next_leader_starts_what_was_applied_and_what_waits_for_a_secret(tmp_path: Path) -> None:
    kubectl = Kubectl(program(VERSIONS[-1]), tmp_path / "kubeconfig")
    web, page, *_ = FILES.replace(", secretRef: {name: till}", "").split("---")
    variable = "env: [{name: CODE, valueFrom: {secretKeyRef: {name: till, key: code}}}]"
    till = web.replace("web", "till").replace("envFrom: [configMapRef: {name: page}]", variable)
    with seen_off(Three(tmp_path)) as group:

        def names() -> list[str]:
            return sorted(group.stratoswarm("ps", "-o", "name").stdout.split())

        group.begin((), ())
        group.settle()
        leader = group.leader()
        group.stratoswarm_ok("kubeconfig", "--file", str(kubectl.config), "--address", group.api(leader))
        kubectl("apply", "-f", "-", stdin=f"{till}---{page}---{web}")
        group.members[leader].kill()
        group.leader(leader)
        eventually(lambda: names() == ["web"], "the start of web", deadline_s=90)
        (tmp_path / "code").write_text("sesame")
        group.stratoswarm_ok("secret", "set", "default.till.code", "--file", str(tmp_path / "code"))
        eventually(lambda: names() == ["till", "web"], "the start of till", deadline_s=90)
