"""Describes the groups, kinds and verbs of the API, by the table of routes. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from swarmlet import __version__
from swarmlet.coordinator.kube.protocol.resources import RESOURCES, Resource
from swarmlet.coordinator.kube.protocol.status import Object
from swarmlet.coordinator.kube.routes import ROUTES

#: The minor version of Kubernetes whose behaviour the API follows.
MINOR: Final = 33
#: The kinds of ``kubectl get all``.
_ALL: Final = frozenset(
    {"Pod", "Service", "DaemonSet", "Deployment", "ReplicaSet", "StatefulSet", "CronJob", "Job"}
)
_SUBRESOURCES: Final[dict[str, Object]] = {
    "scale": {"group": "autoscaling", "version": "v1", "kind": "Scale"},
    "eviction": {"group": "policy", "version": "v1", "kind": "Eviction"},
    "exec": {"kind": "PodExecOptions"},
    "attach": {"kind": "PodAttachOptions"},
    "portforward": {"kind": "PodPortForwardOptions"},
}


def document(segments: Sequence[str]) -> Object | None:
    """Return the document at a path; ``None`` if there is none."""
    groups = dict.fromkeys(resource.group for resource in RESOURCES if resource.group)
    match segments:
        case ["version"]:
            unknown = ("gitCommit", "gitTreeState", "buildDate", "goVersion", "compiler", "platform")
            version = f"v1.{MINOR}.0+swarmlet-{__version__}"
            return {"major": "1", "minor": str(MINOR), "gitVersion": version, **dict.fromkeys(unknown, "")}
        case ["api"]:
            return {"kind": "APIVersions", "versions": ["v1"], "serverAddressByClientCIDRs": []}
        case ["apis"]:
            return {"kind": "APIGroupList", "apiVersion": "v1", "groups": list(map(_group, groups))}
        case ["apis", group] if group in groups:
            return {"kind": "APIGroup", "apiVersion": "v1", **_group(group)}
        case ["api", _] | ["apis", _, _]:
            return _resource_list("/".join(segments[1:]))
        case _:
            return None


def _group(name: str) -> Object:
    numbers = dict.fromkeys(resource.version for resource in RESOURCES if resource.group == name)
    versions = [{"groupVersion": f"{name}/{version}", "version": version} for version in numbers]
    return {"name": name, "versions": versions, "preferredVersion": versions[0]}


def _resource_list(api_version: str) -> Object | None:
    resources = [resource for resource in RESOURCES if resource.api_version == api_version]
    entries = [entry for resource in resources for entry in _entries(resource)]
    listing = {"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": api_version}
    return {**listing, "resources": entries} if resources else None


def verbs_of(resource: Resource) -> dict[str, list[str]]:
    """Return the verbs of a kind by subresource; those of the kind itself are under the empty name."""
    verbs: dict[str, set[str]] = {}
    for route in ROUTES:
        if route.has(resource):
            verbs.setdefault(route.subresource, set()).update(route.verbs.split())
    return {name: sorted(verbs[name]) for name in sorted(verbs)}


def _entries(resource: Resource) -> list[Object]:
    own = {
        "singularName": "" if resource.kind.endswith("Metrics") else resource.kind.lower(),
        "shortNames": resource.short.split(),
        "categories": ["all"] if resource.kind in _ALL else [],
    }
    return [
        {
            "name": f"{resource.plural}/{name}".rstrip("/"),
            "singularName": "",
            "namespaced": resource.is_namespaced,
            "kind": resource.kind,
            "verbs": verbs,
            **(_SUBRESOURCES.get(name, {}) if name else own),
        }
        for name, verbs in verbs_of(resource).items()
    ]
