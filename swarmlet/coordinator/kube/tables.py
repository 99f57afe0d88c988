"""Turns objects into the rows that ``kubectl get`` prints. Pure."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from datetime import datetime
from typing import Any, Final, NamedTuple

from swarmlet.coordinator.kube.protocol.status import Object
from swarmlet.coordinator.kube.views.container_states import INITIALIZING
from swarmlet.coordinator.kube.views.nodes import ROLE
from swarmlet.coordinator.kube.views.pod_problems import UP_TO_DATE
from swarmlet.coordinator.kube.views.values import containers_in, dig, mapping, mappings, template_in

_NONE: Final = "<none>"
#: Units of time: the bound below which one is used, its seconds and letter, and those of a second unit.
_UNITS: Final = (
    (120, 1, "s", 0, ""),
    (600, 60, "m", 1, "s"),
    (3 * 3600, 60, "m", 0, ""),
    (8 * 3600, 3600, "h", 60, "m"),
    (48 * 3600, 3600, "h", 0, ""),
    (8 * 86400, 86400, "d", 3600, "h"),
)


class Column(NamedTuple):
    """A column; ``read`` gives its cell, or with ``is_age`` the time from which the cell is counted."""

    name: str
    read: Callable[[Object], Any]
    is_wide: bool = False
    is_age: bool = False


def length(seconds: float) -> str:
    """Return a length of time as kubectl users know it, such as ``5m3s``."""
    whole = max(0, int(seconds))
    _, large, letter, small, second = next((row for row in _UNITS if whole < row[0]), (0, 86400, "d", 0, ""))
    rest = whole % large // small if small else 0
    return f"{whole // large}{letter}" + (f"{rest}{second}" if rest else "")


def _seconds(stamp: str) -> float:
    return datetime.fromisoformat(stamp).timestamp()


def _at(path: str, otherwise: object = _NONE) -> Callable[[Object], Any]:
    fields = path.split(".")
    return lambda view: dig(view, *fields) or otherwise


def _pairs(labels: Object) -> str:
    return ",".join(f"{key}={value}" for key, value in sorted(labels.items())) or _NONE


def _of_containers(field: str) -> Callable[[Object], str]:
    return lambda view: ",".join(str(container.get(field)) for container in containers_in(template_in(view)))


def _ready(view: Object) -> str:
    return f"{dig(view, 'status', 'readyReplicas') or 0}/{dig(view, 'spec', 'replicas')}"


def _statuses(pod: Object) -> list[Object]:
    names = [container.get("name") for container in containers_in(pod)]
    both = (*mappings(pod, "status", "containerStatuses"), *mappings(pod, "status", "initContainerStatuses"))
    return [status for status in both if status["name"] in names]


def _steps(pod: Object) -> list[Object]:
    others = _statuses(pod)
    return [status for status in mappings(pod, "status", "initContainerStatuses") if status not in others]


def _reason(status: Object) -> str:
    return str(next(iter(status["state"].values())).get("reason", ""))


def _initializing(pod: Object) -> str:
    """Return the state of the init container that a pod waits for; an empty text if there is none."""
    if INITIALIZING not in map(_reason, _statuses(pod)):
        return ""
    steps = _steps(pod)
    done = sum(status["ready"] for status in steps)
    trouble = next((reason for reason in map(_reason, steps[done:]) if reason != INITIALIZING), "")
    return f"Init:{trouble or f'{done}/{len(steps)}'}"


def _restarts(pod: Object) -> int:
    return sum(status["restartCount"] for status in (*_statuses(pod), *_steps(pod)))


def _pod_ready(pod: Object) -> str:
    return f"{sum(status['ready'] for status in _statuses(pod))}/{len(containers_in(pod))}"


def _pod_status(pod: Object) -> str:
    if "deletionTimestamp" in pod["metadata"]:
        return "Terminating"
    reasons = (_initializing(pod), *map(_reason, _statuses(pod)))
    of_update = (entry["reason"] for entry in pod["status"]["conditions"] if entry["type"] == UP_TO_DATE)
    return ",".join((next(filter(None, reasons), pod["status"]["phase"]), *of_update))


def _node_status(node: Object) -> str:
    state = "Ready" if node["status"]["conditions"][0]["status"] == "True" else "NotReady"
    return f"{state},SchedulingDisabled" if node["spec"].get("unschedulable") else state


def _roles(node: Object) -> str:
    return ",".join(key.removeprefix(ROLE) for key in node["metadata"]["labels"] if key.startswith(ROLE))


def _node_address(node: Object) -> str:
    addresses = node["status"]["addresses"]
    return str(next((entry["address"] for entry in addresses if entry["type"] == "InternalIP"), _NONE))


def _job_status(job: Object) -> str:
    usual = (
        "Suspended"
        if job["spec"].get("suspend")
        else "Running"
        if "startTime" in job["status"]
        else "Pending"
    )
    return str(next((entry["type"] for entry in mappings(job, "status", "conditions")), usual))


def _completions(job: Object) -> str:
    spec = job["spec"]
    return f"{job['status'].get('succeeded', 0)}/{spec.get('completions') or spec['parallelism']}"


def _addresses(view: Object) -> str:
    entries = mappings(view, "status", "loadBalancer", "ingress")
    return ",".join(address for entry in entries for address in entry.values())


def _external(service: Object) -> str:
    return _addresses(service) or ("<pending>" if service["spec"]["type"] == "LoadBalancer" else _NONE)


def _hosts(ingress: Object) -> str:
    hosts = (str(rule["host"]) for rule in mappings(ingress, "spec", "rules") if rule.get("host"))
    return ",".join(dict.fromkeys(hosts)) or "*"


def _ports(service: Object) -> str:
    return ",".join(
        ":".join(str(port[field]) for field in ("port", "nodePort") if port.get(field))
        + f"/{port['protocol']}"
        for port in mappings(service, "spec", "ports")
    )


def _keys(view: Object) -> int:
    return len({key for field in ("data", "binaryData", "stringData") for key in mapping(view, field)})


def _subject(event: Object) -> str:
    return f"{event['involvedObject']['kind'].lower()}/{event['involvedObject']['name']}"


_NAME: Final = Column("Name", _at("metadata.name"))
_AGE: Final = Column("Age", _at("metadata.creationTimestamp"), is_age=True)
_WHY: Final = Column("Why", _at("status.message"), is_wide=True)
_PHASE: Final = Column("Status", _at("status.phase"))
_OF_WORKLOADS: Final = (
    _AGE,
    Column("Containers", _of_containers("name"), is_wide=True),
    Column("Images", _of_containers("image"), is_wide=True),
    _WHY,
)
_REPLICATED: Final = (
    _NAME,
    Column("Desired", _at("spec.replicas", 0)),
    Column("Current", _at("status.replicas", 0)),
    Column("Ready", _at("status.readyReplicas", 0)),
    *_OF_WORKLOADS,
)
_COLUMNS: Final[dict[str, tuple[Column, ...]]] = {
    "Pod": (
        _NAME,
        Column("Ready", _pod_ready),
        Column("Status", _pod_status),
        Column("Restarts", _restarts),
        _AGE,
        Column("Node", _at("spec.nodeName"), is_wide=True),
        _WHY,
    ),
    "Node": (
        _NAME,
        Column("Status", _node_status),
        Column("Roles", _roles),
        _AGE,
        Column("Version", _at("status.nodeInfo.kubeletVersion")),
        Column("Internal-IP", _node_address, is_wide=True),
        Column("Arch", _at("status.nodeInfo.architecture"), is_wide=True),
        Column("Why", lambda node: node["status"]["conditions"][0].get("message", _NONE), is_wide=True),
    ),
    "Deployment": (
        _NAME,
        Column("Ready", _ready),
        Column("Up-to-date", _at("status.updatedReplicas", 0)),
        Column("Available", _at("status.availableReplicas", 0)),
        *_OF_WORKLOADS,
    ),
    "StatefulSet": (_NAME, Column("Ready", _ready), *_OF_WORKLOADS),
    "ReplicaSet": _REPLICATED,
    "ReplicationController": _REPLICATED,
    "DaemonSet": (
        _NAME,
        Column("Desired", _at("status.desiredNumberScheduled", 0)),
        Column("Current", _at("status.currentNumberScheduled", 0)),
        Column("Ready", _at("status.numberReady", 0)),
        Column("Up-to-date", _at("status.updatedNumberScheduled", 0)),
        Column("Available", _at("status.numberAvailable", 0)),
        *_OF_WORKLOADS,
    ),
    "Job": (_NAME, Column("Status", _job_status), Column("Completions", _completions), *_OF_WORKLOADS),
    "CronJob": (
        _NAME,
        Column("Schedule", _at("spec.schedule")),
        Column("Timezone", _at("spec.timeZone")),
        Column("Suspend", lambda view: str(view["spec"]["suspend"])),
        Column("Active", lambda view: len(view["status"]["active"])),
        Column("Last Schedule", _at("status.lastScheduleTime"), is_age=True),
        *_OF_WORKLOADS,
    ),
    "ControllerRevision": (
        _NAME,
        Column("Controller", lambda view: view["metadata"]["ownerReferences"][0]["name"]),
        Column("Revision", _at("revision")),
        _AGE,
    ),
    "Service": (
        _NAME,
        Column("Type", _at("spec.type")),
        Column("Cluster-IP", _at("spec.clusterIP")),
        Column("External-IP", _external),
        Column("Port(s)", lambda service: _ports(service) or _NONE),
        _AGE,
        Column("Selector", lambda service: _pairs(mapping(service, "spec", "selector")), is_wide=True),
        _WHY,
    ),
    "Ingress": (
        _NAME,
        Column("Class", _at("spec.ingressClassName")),
        Column("Hosts", _hosts),
        Column("Address", _addresses),
        Column("Ports", lambda _: "80, 443"),
        _AGE,
    ),
    "ConfigMap": (_NAME, Column("Data", _keys), _AGE),
    "Secret": (_NAME, Column("Type", _at("type")), Column("Data", _keys), _AGE),
    "PersistentVolumeClaim": (_NAME, _PHASE, Column("Capacity", _at("status.capacity.storage")), _AGE),
    "Namespace": (_NAME, _PHASE, _AGE),
    "Event": (
        Column("Last Seen", _at("lastTimestamp"), is_age=True),
        Column("Type", _at("type")),
        Column("Reason", _at("reason")),
        Column("Object", _subject),
        Column("Source", _at("source.component"), is_wide=True),
        Column("Message", _at("message")),
    ),
}


def table(kind: str, views: Iterable[Object], now_ms: int, include: str = "Metadata") -> Object:
    """Return a ``Table``; each row includes its ``Object``, its ``Metadata`` or ``None``."""
    columns = _COLUMNS.get(kind, (_NAME, _AGE))
    definitions = [
        {
            "name": column.name,
            "type": "string",
            "format": "name" if column is _NAME else "",
            "description": "",
            "priority": int(column.is_wide),
        }
        for column in columns
    ]
    rows = [
        {
            "cells": [_cell(column, view, now_ms) for column in columns],
            "object": view if include == "Object" else None if include == "None" else metadata_only(view),
        }
        for view in views
    ]
    return {"kind": "Table", "apiVersion": "meta.k8s.io/v1", "columnDefinitions": definitions, "rows": rows}


def metadata_only(view: Object) -> Object:
    """Return the ``PartialObjectMetadata`` of an object."""
    return {"kind": "PartialObjectMetadata", "apiVersion": "meta.k8s.io/v1", "metadata": view["metadata"]}


def _cell(column: Column, view: Object, now_ms: int) -> Any:
    value = column.read(view)
    return length(now_ms / 1000 - _seconds(value)) if column.is_age and value != _NONE else value
