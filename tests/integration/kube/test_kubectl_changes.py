"""kubectl 1.20 and the newest change a real cluster, each in a namespace of its own."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any

import pytest

from tests.fakes.ports import free_port
from tests.fakes.waiting import eventually
from tests.integration.kubectl import VERSIONS, KubeCluster, Kubectl, kube_cluster

APPLY = ("apply", "-f", "-")
PROCESS = {"runtimeClassName": "swarmlet-process", "terminationGracePeriodSeconds": 1}
PAGE = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "page"}, "data": {"colour": "red"}}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[KubeCluster]:
    with kube_cluster(tmp_path_factory.mktemp("changes"), "n1", "n2") as running:
        yield running


class Namespaced:
    """One version of kubectl in a namespace that ends with the test."""

    def __init__(self, cluster: KubeCluster, kubectl: Kubectl, name: str) -> None:
        self.world, self.kubectl, self.name = cluster.world, kubectl, name

    def __call__(self, *words: str, stdin: str = "") -> str:
        return self.kubectl("-n", self.name, *words, stdin=stdin)

    def fails(self, *words: str, stdin: str = "") -> str:
        done = self.kubectl.run("-n", self.name, *words, stdin=stdin)
        assert done.returncode == 1, done.stdout + done.stderr
        return done.stdout + done.stderr

    def workload(self, name: str = "web") -> dict[str, Any]:
        self("get", "pods")  # waits for new workloads
        return self.world.workload(f"{self.name}%2F{name}")

    def template(self) -> dict[str, Any]:
        return json.loads(self("get", "deploy/web", "-o", "jsonpath={.spec.template.spec.containers[0]}"))

    def settle(self) -> None:
        self("rollout", "status", "deploy/web", "--timeout=80s")


@pytest.fixture(params=VERSIONS)
def k(request: pytest.FixtureRequest, cluster: KubeCluster) -> Iterator[Namespaced]:
    name = f"{request.node.originalname.split('_')[1]}-{request.param[-3:].lower()}"
    kubectl = cluster.kubectl(request.param)
    kubectl("create", "namespace", name)
    yield Namespaced(cluster, kubectl, name)
    kubectl("delete", "namespace", name, "--wait=false")


def web(**env: str) -> dict[str, Any]:
    variables = [{"name": name, "value": value} for name, value in env.items()]
    container = {"name": "web", "image": "unused", "args": ["sleep", "600"], "env": variables}
    labels = {"app": "web"}
    template = {"metadata": {"labels": labels}, "spec": {**PROCESS, "containers": [container]}}
    spec = {"selector": {"matchLabels": labels}, "minReadySeconds": 0, "template": template}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": spec}


def listed(*items: dict[str, Any]) -> str:
    labelled = [item | {"metadata": item["metadata"] | {"labels": {"part": "shop"}}} for item in items]
    return json.dumps({"apiVersion": "v1", "kind": "List", "items": labelled})


@pytest.mark.core
def test_apply_shows_a_difference_removes_fields_and_prunes_on_either_side(k: Namespaced) -> None:
    k(*APPLY, stdin=listed(web(A="1", B="2"), PAGE))
    assert k(*APPLY, stdin=listed(web(A="1", B="2"), PAGE)).count("unchanged") == 2
    assert k("diff", "-f", "-", stdin=listed(web(A="1", B="2"))) == ""
    assert "-        - name: B" in k.fails("diff", "-f", "-", stdin=listed(web(A="1")))
    k(*APPLY, "--dry-run=server", stdin=listed(web(C="3")))
    assert list(k.workload()["spec"]["env"]) == ["A", "B"]
    assert "configmap/page pruned" in k(*APPLY, "--prune", "-l", "part=shop", stdin=listed(web(A="1", C="3")))
    assert list(k.workload()["spec"]["env"]) == ["A", "C"]
    k(*APPLY, "--server-side", stdin=listed(web(A="1")))
    assert list(k.workload()["spec"]["env"]) == ["A"]
    k("set", "env", "deploy/web", "A=other")
    assert "--force-conflicts" in k.fails(*APPLY, "--server-side", stdin=listed(web(A="1")))
    k(*APPLY, "--server-side", "--force-conflicts", stdin=listed(web(A="1")))
    refused = web()
    refused["spec"]["template"]["spec"] |= {"hostPID": True, "hostIPC": True}
    words = k.fails(*APPLY, stdin=listed(refused))
    assert all(f"spec.template.spec.{name}: " in words for name in ("hostPID", "hostIPC"))
    assert k.template()["env"] == [{"name": "A", "value": "1"}]


def test_create_makes_each_kind_from_its_flags(k: Namespaced) -> None:
    port = free_port()
    for words in (
        "create deployment web --image=nginx:1 --replicas=0 --port=80",
        "create job once --image=busybox -- echo hello",
        "create cronjob nightly --image=busybox --schedule=@daily -- date",
        "create configmap page --from-literal=colour=red",
        "create secret generic pw --from-literal=key=tea",
        "create service clusterip db --tcp=5432:5432",
        f"expose deployment web --type=LoadBalancer --port={port} --target-port=80",
        "run alone --image=busybox --restart=Never --env=A=b -- true",
        "set image deploy/web nginx=nginx:2",
        "set env deploy/web --from=secret/pw",
    ):
        k(*words.split())
    spec = k.workload()["spec"]
    assert (spec["image"], spec["port"], spec["secret_env"]) == ("nginx:2", 80, {"KEY": f"{k.name}.pw.key"})
    assert [entry["publish"] for entry in spec["ports"]] == [port]
    assert k.workload("once")["spec"]["container"]["entrypoint"] == ["echo", "hello"]
    assert k.workload("nightly")["spec"]["schedule"]["at"] == "@daily"
    assert k.workload("alone")["spec"]["command"] == ["true"]
    assert "already exists" in k.fails("create", "configmap", "page")


def test_rollouts_restart_undo_and_a_pod_begins_anew_or_leaves_its_node(k: Namespaced) -> None:
    def pod() -> tuple[str, ...]:
        columns = "-o=custom-columns=:.metadata.name,:.metadata.uid,:.spec.nodeName"
        lines = k(
            "get", "pods", "--no-headers", "--field-selector=status.phase=Running", columns
        ).splitlines()
        return tuple(lines[0].split()) if len(lines) == 1 else ()

    k(*APPLY, stdin=listed(web(A="1")))
    k.settle()
    k("set", "env", "deploy/web", "A=2")
    k.settle()
    k("rollout", "undo", "deploy/web")
    assert k.template()["env"] == [{"name": "A", "value": "1"}]
    k("rollout", "restart", "deploy/web")
    assert k.workload()["version"] == 4
    k.settle()
    first = eventually(pod)
    k("delete", "pod", first[0])
    name, uid, node = eventually(pod)
    assert (name, uid == first[1]) == (first[0], False)
    k("drain", node, "--ignore-daemonsets", "--timeout=80s")
    assert eventually(pod)[2] != node
    k("uncordon", node)
    assert k.world.node(node)["availability"] == "active"


def test_an_undo_of_an_update_that_cannot_start_leaves_the_healthy_pod_alone(k: Namespaced) -> None:
    def pods() -> str:
        return k("get", "pods", "-o", "jsonpath={.items[*].metadata.uid}")

    k(*APPLY, stdin=listed(web()))
    k.settle()
    healthy = pods()
    k("patch", "deploy/web", "-p", '{"spec": {"template": {"spec": {"nodeSelector": {"room": "none"}}}}}')
    k("rollout", "undo", "deploy/web")
    k.settle()
    assert (pods(), k.workload()["version"]) == (healthy, 1)


def test_edits_keep_what_a_deploy_file_says_and_a_finished_job_is_deleted(k: Namespaced, tmp_path) -> None:
    file = tmp_path / "deploy.json"
    service = {"kind": "process", "mode": "service", "command": ["sleep", "9m"], "priority": 7}
    workloads = {"web": service, "once": {"kind": "process", "mode": "batch", "command": ["true"]}}
    file.write_text(json.dumps({"app": k.name, "workloads": workloads}))
    k.world.stratoswarm_ok("deploy", str(file), "--detach")
    stale = k("get", "deploy/web", "-o", "json")
    k("scale", "deploy/web", "--current-replicas=1", "--replicas=2")
    k("annotate", "deploy/web", "note=kept")
    editing = k.kubectl._replace(more_env=(("KUBE_EDITOR", "sed -i s/9m/8m/"),))
    editing("-n", k.name, "edit", "deploy/web")
    view = k.workload()
    assert (view["spec"]["command"], view["spec"]["priority"], view["spec"]["replicas"]) == (
        ["sleep", "8m"],
        7,
        2,
    )
    assert "(Conflict)" in k.fails("replace", "-f", "-", stdin=stale)
    k("wait", "job/once", "--for=condition=complete", "--timeout=80s")
    node = k("get", "pod/once-0", "-o", "jsonpath={.spec.nodeName}")
    k("drain", node, "--pod-selector=job-name=once", "--timeout=80s")
    k("uncordon", node)
    k("delete", "job/once")
    assert k("get", "jobs") == ""


def test_deleting_a_file_works_when_its_namespace_comes_first(k: Namespaced) -> None:
    name = f"{k.name}-own"
    namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}
    file = listed(namespace, PAGE | {"metadata": {"name": "page", "namespace": name}})
    k.kubectl(*APPLY, stdin=file)
    assert k.kubectl("delete", "-f", "-", stdin=file).count("deleted") == 2
    assert k.kubectl.run("-n", name, "delete", "cm", "other").returncode == 1
