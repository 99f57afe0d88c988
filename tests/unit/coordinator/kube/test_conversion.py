"""A change converts the workloads that it can affect, and no others."""

from __future__ import annotations

from itertools import combinations
from typing import Any

import pytest

from swarmlet.coordinator.kube.conversion import affected, converted, with_partners
from swarmlet.coordinator.kube.records import Record
from swarmlet.manifests.kubernetes.convert import Options
from swarmlet.manifests.kubernetes.names import Key, key_of
from swarmlet.manifests.kubernetes.objects import WORKLOAD_KINDS
from tests.unit.coordinator.kube.writes.test_handlers import claiming, from_key, thing, workload

IN_CONTAINER = {"runtimeClassName": None}


def service(name: str, app: str, kind: str) -> dict[str, Any]:
    ports = [{"port": 8000, "targetPort": 8080}]
    return thing("Service", name, spec={"type": kind, "selector": {"app": app}, "ports": ports})


def records_of(*manifests: dict[str, Any]) -> dict[Key, Record]:
    return {key_of(item): Record(manifest=item, created_ms=0) for item in manifests}


RECORDS = records_of(
    workload("db", pod=IN_CONTAINER),
    workload("web", pod=IN_CONTAINER, env=from_key("configMap", "page")),
    workload("job", pod=IN_CONTAINER, args=["ask", "store:8000"], env=from_key("secret", "pw")),
    workload("alone", pod=IN_CONTAINER),
    claiming("writer"),
    claiming("reader"),
    service("store", "db", "ClusterIP"),
    service("front", "web", "LoadBalancer"),
    service("other", "alone", "ClusterIP"),
    thing("ConfigMap", "page", data={"colour": "http://store:8000"}),
    thing("Secret", "pw", stringData={"colour": "red"}),
    thing("PersistentVolumeClaim", "data"),
)


@pytest.mark.parametrize("key", RECORDS, ids=str)
def test_no_other_workload_differs_when_an_object_comes_or_goes(key: Key) -> None:
    for absent in ((), *combinations(RECORDS.keys() - {key}, 1)):
        more = {other: record for other, record in RECORDS.items() if other not in absent}
        less = {other: record for other, record in more.items() if other != key}
        pods = [other for other in less if other.kind in WORKLOAD_KINDS]
        old, new = (converted(records, pods, Options()) for records in (less, more))
        differing = {other for other in pods if old[other] != new[other]}
        for before, after in ((less, more), (more, less)):
            assert differing <= with_partners(affected([key], before, after, Options()), after), absent


def test_a_change_leaves_unrelated_workloads_alone() -> None:
    def names(kind: str, name: str) -> set[str]:
        keys = affected([Key(kind, "default", name)], RECORDS, RECORDS, Options())
        return {key.name for key in with_partners(keys, RECORDS)}

    assert names("ConfigMap", "page") == {"web"}
    assert names("Service", "store") == {"db", "web", "job"}
    assert names("Deployment", "writer") == {"writer", "reader"}
