"""Services of Kubernetes on two nodes behind routers, by the real kubectl. The tests share one cluster."""

from __future__ import annotations

import json
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from tests.integration.harness import eventually
from tests.integration.home import Home
from tests.integration.kubectl import Kubectl, program
from tests.integration.two_engines import inside, two_engines, until_answer

pytestmark = [pytest.mark.docker, pytest.mark.netns, pytest.mark.timeout(300)]

#: Answers with its full host name and its node; it is ready while ``/tmp/w/ready`` exists.
SERVER = """
mkdir /tmp/w; cd /tmp/w; echo $(hostname -f) $SWARM_NODE_NAME >index.html; touch ready
httpd -p 0.0.0.0:8080; httpd -p 0.0.0.0:9090; trap exit TERM; sleep 999 & wait
"""
PROBE = {"exec": {"command": ["test", "-e", "/tmp/w/ready"]}, "periodSeconds": 1, "failureThreshold": 1}


def pods(home: Home, kind: str, name: str, script: str = SERVER, replicas: int = 1, **spec: Any) -> dict:
    labels = {"app": spec.pop("label", name)}
    container = {"name": "c", "image": home.image, "command": ["sh", "-c", script]}
    if script == SERVER:
        container |= {"ports": [{"name": "http", "containerPort": 8080}], "readinessProbe": PROBE}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [container], **spec}}
    counted = {"selector": {"matchLabels": labels}, "minReadySeconds": 1} if kind != "Job" else {}
    counted |= {"replicas": replicas} if kind in {"Deployment", "StatefulSet"} else {}
    group = "batch/v1" if kind == "Job" else "apps/v1"
    return {
        "apiVersion": group,
        "kind": kind,
        "metadata": {"name": name},
        "spec": {"template": template, **counted},
    }


def service(name: str, label: str = "", **spec: Any) -> dict:
    ports = [{"name": "web", "port": 80, "targetPort": "http"}]
    usual = {"selector": {"app": label or name}, "ports": ports} if "externalName" not in spec else {}
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": usual | spec}


def on(node: str) -> dict[str, Any]:
    return {"nodeSelector": {"kubernetes.io/hostname": node}}


def apply(home: Home, namespace: str, *items: dict) -> str:
    own = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}}
    listed = json.dumps({"apiVersion": "v1", "kind": "List", "items": [own, *items]})
    done = home.kubectl.run("apply", "-n", namespace, "-f", "-", stdin=listed)
    assert done.returncode == 0, done.stderr
    for item in items:
        if item["kind"] in {"Deployment", "StatefulSet", "DaemonSet"}:
            home.kubectl("rollout", "status", "-n", namespace, f"{item['kind']}/{item['metadata']['name']}")
    return done.stderr


@pytest.fixture(scope="module")
def cluster(tmp_path_factory) -> Iterator[Home]:
    real = program("KUBECTL_NEW")
    with two_engines(tmp_path_factory.mktemp("services"), STRATOSWARM_API="127.0.0.1") as home:
        home.stratoswarm_ok("kubeconfig", "--file", str(config := home.directory / "kubeconfig"))
        home.kubectl = Kubectl(real, config, host=home.desk)
        home.warned = apply(
            home,
            "shop",
            service("api"),
            pods(home, "Deployment", "api", **on("right")),
            pods(home, "Deployment", "web", **on("left")),
            service("web", type="NodePort"),
        )
        yield home


def answers(home: Home, caller: str, address: str) -> set[str]:
    return set(inside(home, caller, f"for _ in $(seq 8); do wget -qO- {address} 2>&1; done").splitlines())


def test_the_port_of_a_service_leads_to_its_target_port_on_another_node(cluster: Home) -> None:
    for name in ("api", "api.shop", "api.shop.svc", "api.shop.svc.cluster.local.", "api:8080"):
        until_answer(cluster, "web", name, "api-0 right")
    until_answer(cluster, "api", "web", "web-0 left")
    until_answer(cluster, "api", "api", "api-0 right")
    assert "Warning" not in cluster.warned
    cluster.until_why("web", "this workload reaches api at port 80\n")


def test_the_cluster_ip_and_the_variables_of_a_service_lead_to_it(cluster: Home) -> None:
    for caller, other in (("web", "api"), ("api", "web")):
        address = cluster.kubectl.json("get", "service", "-n", "shop", other)["spec"]["clusterIP"]
        until_answer(cluster, caller, address, f"{other}-0")
        host = f"${other.upper()}_SERVICE_HOST"
        until_answer(cluster, caller, f"{host}:${other.upper()}_SERVICE_PORT_WEB", f"{other}-0")
    assert inside(cluster, "web", "echo $API_SERVICE_PORT:$API_PORT") == "80:"


def test_a_service_that_comes_later_restarts_nothing_and_has_the_address_that_it_chose(cluster: Home) -> None:
    inside(cluster, "api", "touch /tmp/same")
    external = service("backend", type="ExternalName", externalName="api.shop.svc.cluster.local")
    local = service("near", type="ExternalName", externalName="localhost")
    apply(cluster, "shop", service("fixed", "api", clusterIP="10.96.0.50"), external, local)
    for address in ("fixed", "10.96.0.50", "backend"):
        until_answer(cluster, "web", address, "api-0 right")
    until_answer(cluster, "web", "near:9090", "web-0 left")
    assert inside(cluster, "api", "ls /tmp/same") == "/tmp/same"


def test_only_ready_pods_that_have_the_port_get_connections(cluster: Home) -> None:
    job = pods(cluster, "Job", "check", "httpd -f -p 8080 -h /etc", label="api", restartPolicy="Never")
    canary = pods(cluster, "Deployment", "canary", label="api", **on("right"))
    apply(cluster, "shop", job, canary, service("all", "api", publishNotReadyAddresses=True))
    both = {"api-0 right", "canary-0 right"}
    eventually(lambda: answers(cluster, "web", "api") == both, "both Deployments")
    inside(cluster, "canary", "rm /tmp/w/ready")
    for caller in ("web", "api"):
        eventually(lambda caller=caller: answers(cluster, caller, "api") == {"api-0 right"}, "one of them")
        assert answers(cluster, caller, "all") == both
    cluster.kubectl("delete", "-n", "shop", "--wait=false", "job/check", "deployment/canary")


def test_a_bad_update_leaves_the_good_pod_serving(cluster: Home) -> None:
    bad = [{"op": "replace", "path": "/spec/template/spec/containers/0/command", "value": ["false"]}]
    cluster.kubectl("patch", "-n", "shop", "deployment/api", "--type=json", "-p", json.dumps(bad))
    assert cluster.kubectl.run("rollout", "status", "-n", "shop", "deployment/api").returncode == 1
    assert answers(cluster, "web", "api") == {"api-0 right"}
    cluster.kubectl("rollout", "undo", "-n", "shop", "deployment/api")


def test_a_pod_of_two_containers_answers_all_requests_through_two_updates(cluster: Home) -> None:
    pair = pods(cluster, "Deployment", "pair", "trap exit TERM; sleep 999 & wait", **on("right"))
    pair["spec"]["minReadySeconds"] = 0
    containers = pair["spec"]["template"]["spec"]["containers"]
    containers += pods(cluster, "Deployment", "side")["spec"]["template"]["spec"]["containers"]
    containers[1]["name"] = "side"
    apply(cluster, "shop", service("pair"), pair)
    until_answer(cluster, "web", "pair", "pair-0 right")
    ask = "until [ -e /tmp/end ]; do timeout 9 wget -qO- pair || echo failed; sleep .05; done >/tmp/got 2>&1"
    with ThreadPoolExecutor(1) as thread:
        asking = thread.submit(inside, cluster, "web", ask)
        for version in (2, 3):  # the second one has the name of the first pod again, if that has ended
            cluster.kubectl("set", "env", "-n", "shop", "deployment/pair", f"VERSION={version}")
            cluster.kubectl("rollout", "status", "-n", "shop", "deployment/pair")
        inside(cluster, "web", "touch /tmp/end")
        asking.result()
    answered = set(inside(cluster, "web", "cat /tmp/got").splitlines())
    assert {"pair-0 right", "pair-1 right"} == answered - {"pair-2 right"}
    cluster.kubectl("delete", "-n", "shop", "--wait=false", "deployment/pair", "service/pair")


def test_namespaces_reach_each_other_and_no_other_application(cluster: Home) -> None:
    apply(cluster, "ops", pods(cluster, "DaemonSet", "probe"), service("probe"))
    until_answer(cluster, "probe", "api.shop", "api-0 right")
    until_answer(cluster, "web", "probe.ops.svc.cluster.local", " left")
    until_answer(cluster, "api", "probe.ops", " right")
    assert "Connection refused" in inside(cluster, "probe", "wget api.shop:9090")
    server = {"image": cluster.image, "command": ["sh", "-c", SERVER.replace("$", "$$")]}
    cluster.deploy({"name": "blog", "x-together": False, "services": {"one": server, "two": server}})
    assert "shop" not in inside(cluster, "one", "cat /etc/hosts")
    hosts = inside(cluster, "probe", "cat /etc/hosts").split()
    assert {"api", "one", "one.blog"}.isdisjoint(hosts)
    cluster.stratoswarm_ok("stop", "--app", "blog")


@pytest.mark.parametrize(("namespace", "nodes"), [("blue", {"left"}), ("green", {"left", "right"})])
def test_the_pods_of_a_stateful_set_keep_their_names(cluster: Home, namespace: str, nodes: set[str]) -> None:
    apart = {"labelSelector": {"matchLabels": {"app": "twin"}}, "topologyKey": "kubernetes.io/hostname"}
    affinity = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [apart]}}
    twin = pods(
        cluster, "StatefulSet", "twin", replicas=2, **({"affinity": affinity} if len(nodes) > 1 else {})
    )
    second = service("second", selector={"app": "twin", "statefulset.kubernetes.io/pod-name": "twin-1"})
    said = apply(cluster, namespace, service("twin", clusterIP="None"), twin, second)
    assert "does not resolve" not in said
    cluster.kubectl("set", "env", "-n", namespace, "statefulset/twin", "VERSION=2")
    cluster.kubectl("rollout", "status", "-n", namespace, "statefulset/twin")
    for number in (0, 1):
        full = f"twin-{number}.twin.{namespace}.svc.cluster.local"
        until_answer(cluster, f"{namespace}/twin", f"twin-{number}.twin:8080", full)
        until_answer(cluster, "web", f"{full}:8080", full)
    until_answer(cluster, "web", f"second.{namespace}", "twin-1")
    for caller in ("web", f"{namespace}/twin"):
        assert {line[:6] for line in answers(cluster, caller, f"second.{namespace}")} == {"twin-1"}
    listed = cluster.kubectl.json("get", "pods", "-n", namespace)["items"]
    assert len({pod["spec"]["nodeName"] for pod in listed}) == len(nodes)
    own = "httpd -p $(hostname -i):7000 -h /tmp/w && wget -qO- $(hostname).twin:7000"
    assert inside(cluster, f"{namespace}/twin", own).startswith("twin-")
    cluster.kubectl("delete", "namespace", namespace, "--wait=false")
