"""The real Helm installs, upgrades and removes a chart, and waits for each kind in it."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.integration.kubectl import Kubectl, kube_cluster, program

pytestmark = pytest.mark.timeout(300)


def controller(kind: str, script: str, **spec: object) -> dict[str, object]:
    """Return an object with none of the fields that Kubernetes fills in."""
    name = kind.lower()
    container = {"name": "main", "image": "none", "command": ["sh", "-c", script]}
    pod = {"runtimeClassName": "swarmlet-process", "containers": [container], **spec}
    labels = {"app": name}
    selector = {} if kind == "Job" else {"selector": {"matchLabels": labels}}
    template = {"metadata": {"labels": labels}, "spec": pod}
    return {
        "apiVersion": "batch/v1" if kind == "Job" else "apps/v1",
        "kind": kind,
        "metadata": {"name": name},
        "spec": {**selector, "template": template},
    }


def test_helm_waits_until_a_release_is_ready(tmp_path: Path) -> None:
    helm_program = program("HELM")
    sleeps = "echo {{ .Values.word }}; exec sleep 600"
    objects = [
        *(controller(kind, sleeps) for kind in ("Deployment", "DaemonSet", "StatefulSet")),
        controller("Job", "true", restartPolicy="Never"),
        {
            "apiVersion": "v1",
            "kind": "Service",
            "metadata": {"name": "db"},
            "spec": {"ports": [{"port": 5432}]},
        },
    ]
    chart = tmp_path / "chart"
    (chart / "templates").mkdir(parents=True)
    (chart / "Chart.yaml").write_text("{apiVersion: v2, name: shop, version: 1.0.0}")
    (chart / "templates/all.yaml").write_text("\n---\n".join(map(json.dumps, objects)))
    with kube_cluster(tmp_path, "pi") as cluster:
        helm, kubectl = Kubectl(helm_program, cluster.config()), cluster.kubectl()
        waits = ("--wait", "--wait-for-jobs", "--timeout", "80s")
        helm("install", "shop", str(chart), "--set", "word=one", *waits)
        assert kubectl.json("get", "job", "job")["status"]["succeeded"] == 1
        assert kubectl.json("get", "deployment", "deployment")["status"]["readyReplicas"] == 1
        helm("upgrade", "shop", str(chart), "--set", "word=two", *waits)
        assert kubectl.json("get", "deployment", "deployment")["status"]["updatedReplicas"] == 1
        helm("uninstall", "shop", "--wait")
        assert kubectl("get", "deployments,statefulsets,jobs", "-o", "name") == ""
