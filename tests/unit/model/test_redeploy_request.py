"""A stored workload becomes a request that deploys the same workload."""

from __future__ import annotations

import msgspec
import pytest
from msgspec.structs import replace

from swarmlet.manifests import body
from swarmlet.manifests.validation import workload_spec
from swarmlet.model.redeploy_request import as_copy, deployment_of, differences_of_copy, unpublished
from swarmlet.model.requests import DeployRequest
from swarmlet.model.spec import BackupPolicy, Secret, Volume

FILE = {"path": "a.whl", "digest": "0" * 64, "size": 3}
WORKLOADS = [
    {"kind": "process", "command": ["store"], "env": {"A": "b"}, "ports": [{"port": 80, "publish": 8080}]},
    {"kind": "python", "command": ["x.py"], "packages": [{"abi": "cp312", "files": [FILE]}], "files": [FILE]},
    {"kind": "process", "command": ["job"], "mode": "cron", "schedule": "@daily", "timezone": "Asia/Tokyo"},
    {
        "kind": "container",
        "image": "db:16",
        "mode": "service",
        "replicas": 2,
        "secrets": ["code"],
        "update": {"window": "02:00-05:00", "zone": "Europe/Berlin", "canary": 1},
        "health": {"command": ["ready"], "restart": False},
        "container": {"shm_mb": 64},
        "together": {"names": ["database"]},
        "volumes": [{"name": "data", "path": "/data", "initial": FILE}],
        "backup": {"command": ["dump"]},
        "pull": "daily",
    },
]


def specs_of(text: bytes) -> list:
    request = body.read(DeployRequest, text)
    return [workload.spec(workload.name, request.app) for workload in request.workloads]


@pytest.mark.parametrize("workload", WORKLOADS)
def test_the_request_of_a_workload_gives_that_workload(workload: dict) -> None:
    specs = specs_of(msgspec.json.encode({"app": "shop", "workloads": [{"name": "db", **workload}]}))
    assert specs_of(msgspec.json.encode(deployment_of(specs))) == specs


def test_a_request_has_nothing_that_only_its_cluster_knows() -> None:
    (spec,) = specs_of(msgspec.json.encode({"app": "shop", "workloads": [{"name": "db", **WORKLOADS[3]}]}))
    db = replace(spec, name="shop-db", service="db", secrets=(Secret("code", 7), Secret("registry/a.b")))
    web = replace(spec, name="web", volumes=(Volume("data", "/data", of="shop-db"),))
    request = as_copy(deployment_of([db, web]), "copy", {})
    first, second = specs_of(msgspec.json.encode(request))
    assert (first.app, first.name, first.secrets) == ("copy", "db", (Secret("code"),))
    assert second.volumes[0].of == "db"


@pytest.mark.parametrize("command", [[], ["dump"]])
def test_a_copy_is_a_valid_request_that_makes_no_backups_and_writes_to_no_folder(command: list[str]) -> None:
    fields = {
        "backup": {"schedule": "@daily", "folder": "shelf", "keep": 3, "command": command},
        "folders": [{"name": "films", "path": "/films"}],
    }
    text = msgspec.json.encode({"app": "shop", "workloads": [{"name": "db", **WORKLOADS[3], **fields}]})
    (workload,) = as_copy(deployment_of(specs_of(text)), "copy", {"db:16": "db:16-copy"}).workloads
    spec = workload_spec(workload, "0" * 16, "copy")
    assert (spec.image, spec.folders[0].read_only) == ("db:16-copy", True)
    assert (spec.backup or None) == (BackupPolicy(("dump",)) if command else None)


def test_a_copy_leaves_visitors_to_the_original() -> None:
    fields = {
        "kind": "container",
        "image": "web",
        "domains": [{"name": "a.local", "from": ["::1"]}],
        "proxy": {},
    }
    request = deployment_of(specs_of(msgspec.json.encode({"workloads": [{"name": "web", **fields}]})))
    (original,), (copy,) = request.workloads, as_copy(request, "copy", {}).workloads
    assert (original.domains[0].visitors, bool(original.proxy)) == (("::1",), True)
    assert not any((copy.domains, copy.proxy, unpublished(request).workloads[0].domains))
    domains, proxy = differences_of_copy(request)
    assert domains.endswith("visitors stay with the original: a.local")
    assert "not the proxy" in proxy
