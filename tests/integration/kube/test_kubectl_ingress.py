"""The real kubectl and Helm give workloads domains by Ingresses."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.integration.harness import eventually
from tests.integration.kubectl import VERSIONS, KubeCluster, Kubectl, kube_cluster, program

pytestmark = pytest.mark.timeout(300)

WEB = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      runtimeClassName: swarmlet-process
      containers: [{name: main, image: unused, command: [sleep, "600"]}]
---
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [port: 80]}}
"""
INGRESS = """
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: door}
spec:
  ingressClassName: nginx
  rules:
  - host: %s
    http:
      paths: [{path: %s, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]
"""
OLD = """
apiVersion: extensions/v1beta1
kind: Ingress
metadata: {name: old}
spec: {backend: {serviceName: web, servicePort: 80}}
"""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[KubeCluster]:
    with kube_cluster(tmp_path_factory.mktemp("ingress"), "pi") as running:
        yield running


def inspected(cluster: KubeCluster, name: str) -> Any:
    return json.loads(cluster.world.stratoswarm_ok("inspect", name, "-o", "json"))


@pytest.mark.parametrize("version", VERSIONS)
def test_kubectl_changes_the_domains_of_a_running_workload(cluster: KubeCluster, version: str) -> None:
    app = version.lower().replace("_", "-")
    host = f"{app}.example.com"

    def kubectl(*words: str, stdin: str = "") -> str:
        return cluster.kubectl(version)("-n", app, *words, stdin=stdin)

    def domains() -> Any:
        view = inspected(cluster, f"{app}/web")
        assert view["version"] == 1
        return view["spec"].get("domains")

    kubectl("apply", "-f", "-", stdin=f"{INGRESS % (host, '/')}---{WEB}")
    kubectl("rollout", "status", "deploy/web")
    assert domains() == [{"name": host}]
    assert "unchanged" in kubectl("apply", "-f", "-", stdin=INGRESS % (host, "/"))
    kubectl("apply", "-f", "-", stdin=INGRESS % (host, "/a"))
    assert domains() == [{"name": host, "path": "/a"}]
    kubectl("apply", "--server-side", "--force-conflicts", "-f", "-", stdin=INGRESS % (host, "/b"))
    assert domains() == [{"name": host, "path": "/b"}]
    head, row = (line.split() for line in kubectl("get", "ing").splitlines())
    assert (head, row[:5]) == (
        ["NAME", "CLASS", "HOSTS", "ADDRESS", "PORTS", "AGE"],
        ["door", "nginx", host, "80,", "443"],
    )
    print(described := kubectl("describe", "ingress", "door"))
    assert (host in described, "web:80" in described) == (True, True)
    kubectl("delete", "ingress", "door")
    assert not domains()

    kubectl("create", "secret", "generic", "pem", "--from-literal=tls.crt=a", "--from-literal=tls.key=b")
    kubectl("create", "ingress", "made", f"--rule={host}/c=web:80,tls=pem", "--default-backend=web:80")
    pair = {"name": host, "certificate": f"{app}.pem.tls.crt", "key": f"{app}.pem.tls.key"}
    assert domains() == [pair, pair | {"path": "/c", "exact": True}]
    guard = "nginx.ingress.kubernetes.io/auth-type=basic"
    assert "only protection" in cluster.kubectl(version).run("-n", app, "annotate", "ing/made", guard).stderr
    assert "networking.k8s.io/v1" in cluster.kubectl(version).run("apply", "-f", "-", stdin=OLD).stderr


def test_deploy_gives_domains_unless_ingresses_are_left_out(cluster: KubeCluster, tmp_path: Path) -> None:
    (file := tmp_path / "all.yaml").write_text(f"{INGRESS % ('files.example.com', '/')}---{WEB}")
    for words, expected in ((["--without", "Ingress"], None), ([], [{"name": "files.example.com"}])):
        cluster.world.stratoswarm_ok("deploy", str(file), "-n", "files", "--detach", *words)
        assert inspected(cluster, "files/web")["spec"].get("domains") == expected


def test_helm_installs_and_removes_the_ingress_of_its_own_chart(cluster: KubeCluster, tmp_path: Path) -> None:
    helm, chart = Kubectl(program("HELM"), cluster.config()), str(tmp_path / "site")
    helm("create", chart)
    # No node has an engine, so the pod waits.
    helm("install", "site", chart, "--set", "ingress.enabled=true")
    cluster.kubectl()("get", "pods")
    spec = eventually(lambda: inspected(cluster, "default/site")["spec"], "the workload")
    assert spec["domains"] == [{"name": "chart-example.local", "port": 80}]
    helm("uninstall", "site", "--wait")
    assert cluster.kubectl()("get", "ingress", "-o", "name") == ""
