"""The names of Kubernetes and of the cluster lead to each other."""

from __future__ import annotations

import re

import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.manifests.kubernetes import names
from swarmlet.model.names import is_node_name
from swarmlet.model.spec import CALLED
from tests.unit.manifests.kubernetes.objects import converted, made, workload


def test_the_containers_of_a_pod_lead_back_to_it() -> None:
    pod = workload(container="}, {name: proxy, image: p")
    specs = [request.spec(request.name, "shop") for request in converted(pod).workloads]
    assert [spec.name for spec in specs] == ["web", "web-proxy"]
    assert [names.pod_of(spec) for spec in specs] == [("web", ""), ("web", "proxy")]


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet", "DaemonSet", "Job", "CronJob"])
def test_a_workload_shows_as_the_kind_that_it_came_from(kind: str) -> None:
    manifest = workload(kind=kind)
    if kind == "CronJob":
        manifest = made(kind, "web") | {
            "spec": {"schedule": "@daily", "jobTemplate": {"spec": manifest["spec"]}}
        }
    (request,) = converted(manifest).workloads
    assert names.kind_of(request.spec("web")) == kind


def test_the_default_namespace_shows_workloads_without_an_application_too() -> None:
    assert names.namespace_of("") == names.namespace_of(names.app_of("default")) == "default"
    assert names.namespace_of("My_Shop") == "my-shop"


@given(
    st.from_regex(r"[a-z][a-z0-9.-]{0,99}", fullmatch=True),
    st.from_regex(r"[-._A-Za-z0-9]{1,99}", fullmatch=True),
)
def test_every_object_and_key_gets_a_name_that_the_cluster_accepts(name: str, key: str) -> None:
    assert re.match(CALLED, names.secret_name("shop", name, key))
    assert is_node_name(names.workload_name(name, "proxy"))


def test_secrets_have_plain_names_that_no_other_key_gets() -> None:
    assert names.secret_name("shop", "db", "DB_PASSWORD") == "shop.db.db_password"
    assert names.secret_name("shop", "a.b", "c") != names.secret_name("shop", "a", "b.c")
    assert names.workload_name("a" * 70 + "x") != names.workload_name("a" * 70 + "y")
