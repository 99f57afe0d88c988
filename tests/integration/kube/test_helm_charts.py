"""``make proof ONLY=helm``: public charts live a whole life with their default values, on stand-in images."""

from __future__ import annotations

import json
import os
from pathlib import Path

import docker
import pytest
import yaml

from tests.fakes.chart_images import stand_in_tar
from tests.fakes.waiting import eventually
from tests.integration.kube.test_sidecars import cluster  # noqa: F401 - a fixture
from tests.integration.kubectl import KubeCluster, Kubectl, program

CHARTS = os.environ.get("CHARTS", "")
pytestmark = [
    pytest.mark.docker,
    pytest.mark.timeout(3600),
    pytest.mark.proof("helm"),
]

#: The values by which charts annotate their pods, so that an upgrade replaces those.
UPGRADE = ",".join(f"{part}podAnnotations.proof=upgraded" for part in ("", "primary.", "master.", "server."))
WAIT = ("--wait", "--timeout", "150s")


def import_images(engine: docker.APIClient, rendered: str) -> None:
    for manifest in filter(None, yaml.safe_load_all(rendered)):
        pod = manifest.get("spec", {}).get("template", {}).get("spec", {})
        for container in pod.get("containers", ()):
            repository, _, tag = container["image"].rpartition(":")
            changes = ['ENTRYPOINT ["/stand-in"]', "ENV PATH=/usr/bin:/bin", "USER 1000"]
            engine.import_image_from_data(stand_in_tar(pod, container), repository, tag, changes)


def live(helm: Kubectl, kubectl: Kubectl, chart: Path) -> str:
    """Return what became of a chart; the words begin with ``works`` if each step did."""
    within, pods = ("--namespace", chart.name), []
    for verb, *words in (
        ("install", str(chart), "--create-namespace"),
        ("upgrade", str(chart), "--set", UPGRADE),
        ("rollback", "1"),
    ):
        done = helm.run(verb, "x", *words, *within, *WAIT, timeout_s=300)
        if done.returncode:
            return (
                f"FAILS at {verb}: {done.stderr[-900:]}\n{kubectl('get', 'pods,services', '-owide', *within)}"
            )
        # Helm 3 does not wait for the pods that ``maxUnavailable`` lets be missing.
        kubectl("rollout", "status", "deployments", *within)
        listed = kubectl.json("get", "pods", *within)["items"]
        pods = [pod for pod in listed if "deletionTimestamp" not in pod["metadata"]]
        ready = [pod["metadata"] for pod in pods if is_ready(pod)]
        changed = ["upgraded" in json.dumps(metadata) for metadata in ready]
        if (verb == "upgrade") not in changed and kubectl("get", "deploy,sts,ds", "-oname", *within):
            return f"FAILS: no new pod is ready after {verb}\n{kubectl('get', 'pods', '-owide', *within)}"
    return f"works, with {len(pods)} pods"


def is_ready(pod: dict[str, dict[str, list[dict[str, str]]]]) -> bool:
    return any((item["type"], item["status"]) == ("Ready", "True") for item in pod["status"]["conditions"])


@pytest.mark.parametrize("version", ["HELM", "HELM_4"])
def test_most_charts_are_installed_upgraded_rolled_back_and_uninstalled(
    cluster: KubeCluster,  # noqa: F811
    engine: docker.APIClient,
    version: str,
) -> None:
    helm, kubectl = Kubectl(program(version), cluster.config()), cluster.kubectl()
    charts, working = sorted(file.parent for file in Path(CHARTS).glob("*/Chart.yaml")), 0
    assert charts, f"no folder in {CHARTS} has a Chart.yaml"
    for chart in charts:
        import_images(engine, helm("template", "x", str(chart), "--kube-version", "1.33.0"))
        outcome = live(helm, kubectl, chart)
        print(f"{chart.name}: {outcome}", flush=True)
        helm("uninstall", "x", "--ignore-not-found", "--namespace", chart.name, *WAIT)
        eventually(lambda: not kubectl("get", "pods,services", "-A", "-oname"), "their end", deadline_s=90)
        working += outcome.startswith("works")
    print(f"{helm('version', '--short').strip()}: {working} of {len(charts)} work")
    cluster.world.end()
    cluster.world.running.clear()  # their logs would bury the list, and stay in the directory
    assert working >= 0.8 * len(charts)
