"""``deploy`` reads manifests of Kubernetes from files and folders, and refuses bad ones in one answer."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from swarmlet.errors import SwarmletError
from swarmlet.model.requests import DeployRequest
from tests.fakes.api import FakeApi
from tests.fakes.deploy_line import requests_of

POD = """apiVersion: v1
kind: Pod
metadata: {name: %s}
spec:
  containers:
  - name: main
    image: shop
"""
WEB, DB = POD % "web", POD % "db"
AS_JSON = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {"name": "a"},
    "spec": {"containers": [{"image": "a"}]},
}


class EmptyCluster(FakeApi):
    def get(self, kind: type, path: str, **_query: str) -> object:
        assert path in {"/v1/nodes", "/v1/workloads", "/v1/secrets"} or path.endswith("/objects")
        return kind(items=())


@pytest.fixture(autouse=True)
def _in_empty_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def read(files: dict[str, str | bytes], *words: str) -> list[DeployRequest]:
    for name, text in files.items():
        Path(name).parent.mkdir(exist_ok=True)
        Path(name).write_bytes(text.encode() if isinstance(text, str) else text)
    return list(requests_of(EmptyCluster(), words or [*files]))


def names(files: dict[str, str | bytes], *words: str) -> list[str]:
    return [f"{item.app}/{workload.name}" for item in read(files, *words) for workload in item.workloads]


def refused(files: dict[str, str | bytes], *words: str) -> str:
    with pytest.raises(SwarmletError) as caught:
        read(files, *words)
    return f"{caught.value.what}\n{caught.value.next}"


def test_a_folder_means_its_documents_lists_and_json() -> None:
    files = {
        "k8s/a.yaml": f"---\n# empty\n---\n{WEB}---\n{POD % 'db, namespace: shop'}",
        "k8s/b.json": json.dumps({"apiVersion": "v1", "kind": "List", "items": [AS_JSON]}, indent="\t"),
        "k8s/c.yml": (POD % "windows").encode("utf-16"),
        "k8s/same.yaml": WEB,
        "k8s/values.yaml": "replicas: 3",
    }
    assert names(files, "k8s") == ["default/a", "default/web", "default/windows", "shop/db"]
    assert names({}, "k8s/same.yaml", "-n", "test") == ["test/web"]
    assert "the namespace is shop, but --namespace is test" in refused({}, "k8s", "-n", "test")


def test_other_files_are_read_as_before() -> None:
    assert names({"a.yaml": "workloads: {a: {image: a, env: {apiVersion: v1}}}"}) == ["/a"]
    assert names({"shop/compose.yaml": "services: {b: {image: b}}", "shop/pod.yaml": WEB}, "shop") == [
        "shop/b"
    ]
    assert "--namespace applies only to Kubernetes manifests" in refused({}, "a.yaml", "-n", "shop")


@pytest.mark.parametrize(
    ("files", "sentence"),
    [
        (
            {"a.yaml": POD % "{{ .Release.Name }}"},
            "a.yaml:3: this is a Helm chart template, which must be rendered first:",
        ),
        (
            {"a.yaml": POD % "'{{ .Values.name }}'"},
            "a.yaml:3: this is a Helm chart template, which must be rendered first",
        ),
        (
            {"a.yaml": "{{- if .Values.on }}\n" + WEB},
            "a.yaml:1: this is a Helm chart template, which must be rendered first",
        ),
        ({"a.yaml": POD % "{{name}}"}, "a.yaml:3: this file is a template: replace"),
        (
            {"a.yaml": "apiVersion: kustomize.config.k8s.io/v1\nkind: Kustomization"},
            "kubectl kustomize FOLDER |",
        ),
        (
            {"a.yaml": "apiVersion: a.io/v1\nkind: Redis"},
            "a.yaml:2 Redis/ kind: Redis is a custom resource of a.io",
        ),
        (
            {"a.yaml": WEB, "b.yaml": WEB + "    tty: true"},
            "b.yaml:1 Pod/web: this object is already defined in a.yaml:1",
        ),
        ({"a.yaml": WEB + "#" * 3_000_000}, "a.yaml:1: the file is larger than 1 MiB: split it"),
        ({"a.yaml": WEB, "b.yaml": "services: {}"}, "b.yaml:1: this is not a Kubernetes object"),
        (
            {"a.yaml": WEB + "    envFrom: [configMapRef: {name: c}]"},
            "ConfigMap c is not defined in these files",
        ),
    ],
)
def test_bad_input_gets_one_sentence(files: dict[str, str | bytes], sentence: str) -> None:
    answer = refused(files)
    assert "found 1 to fix" in answer
    assert sentence in answer


def test_sources_of_manifests_get_the_command_that_renders_them() -> None:
    assert "helm template NAME chart | stratoswarm deploy -" in refused(
        {"chart/Chart.yaml": "name: a"}, "chart"
    )
    assert "kubectl kustomize base | stratoswarm deploy -" in refused(
        {"base/kustomization.yaml": "resources: []"}
    )
    assert "contain no workload" in refused(
        {"a.yaml": "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}"}
    )


def test_a_config_map_may_hold_a_template() -> None:
    config = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\ndata:\n  a: |\n    {{ if .Values.x }}\n"
    assert names({"a.yaml": f"{config}---\n{WEB}"}) == ["default/web"]


def test_a_mistyped_field_is_to_be_corrected_and_not_left_out() -> None:
    answer = refused({"a.yaml": f"{WEB}    arg: [a]\n"})
    assert ("did you mean args?" in answer, "--without" in answer) == (True, False)


def test_all_faults_have_their_lines_and_the_command_that_leaves_them_out() -> None:
    files = {
        "a.yaml": f"{DB}---\n{WEB}    securityContext:\n      privileged: true\n",
        "b.yaml": "apiVersion: networking.k8s.io/v1\nkind: Ingress\nmetadata: {name: web}",
    }
    answer = refused(files, *files, "-n", "shop")
    assert (
        "a.yaml:17 Pod/web spec.containers[0].securityContext.privileged: privileged containers are not "
        "supported" in answer
    )
    assert "b.yaml:1 Ingress/web spec: this field is required" in answer
    assert (
        "\nstratoswarm deploy a.yaml b.yaml --namespace=shop --without Ingress,privileged  deploys without"
        in answer
    )
    assert names(files, *files, "--without", "Ingress,privileged") == ["default/db", "default/web"]
