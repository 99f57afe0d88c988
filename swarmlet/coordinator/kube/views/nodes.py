"""Shows members as nodes. Readings are left to ``kubectl top``, so that heartbeats change nothing. Pure."""

from __future__ import annotations

from typing import Final

from swarmlet.coordinator.kube.protocol.status import Object
from swarmlet.coordinator.kube.views.values import condition, new_object
from swarmlet.manifests.kubernetes.names import DEFAULT, Key
from swarmlet.model.membership import Availability, NodeState
from swarmlet.model.records import NodeRecord
from swarmlet.model.views import NodeView

#: The prefix of the label that has the class of a node.
ROLE: Final = "node-role.kubernetes.io/"
_ARCHITECTURES: Final = {"x86_64": "amd64", "aarch64": "arm64", "armv7": "arm", "armv7l": "arm"}
_UNKNOWN: Final = ("machineID", "systemUUID", "kernelVersion", "kubeProxyVersion", "osImage")


def address_of(node: NodeRecord | NodeView) -> str:
    """Return the IP address from which a node connected last; empty if it is unknown."""
    seen = node.seen
    return seen.rpartition(":")[0].strip("[]") if seen.count(":") == 1 or "]:" in seen else seen


def node_object(node: NodeView) -> Object:
    """Return a node."""
    arch = _ARCHITECTURES.get(node.arch or "", node.arch or "")
    labels = {
        "kubernetes.io/arch": arch,
        "kubernetes.io/hostname": node.name,
        "kubernetes.io/os": "linux",
        f"{ROLE}{node.node_class}": "",
        **node.labels,
    }
    size = {
        "cpu": f"{round((node.cpu_cores or 0) * 1000)}m",
        "memory": f"{(node.memory_total or 0) // 1024}Ki",
    }
    if gpus := node.profile.capabilities.gpu_count:
        size["nvidia.com/gpu"] = str(gpus)
    addresses = {"InternalIP": address_of(node), "Hostname": node.name}
    status = {
        "capacity": size,
        "allocatable": size,
        "conditions": [_ready(node)],
        "addresses": [{"type": kind, "address": address} for kind, address in addresses.items() if address],
        "nodeInfo": {
            **dict.fromkeys(_UNKNOWN, ""),
            "architecture": arch,
            "bootID": node.boot_id,
            "containerRuntimeVersion": "docker" if "docker" in node.capabilities else "",
            "kubeletVersion": f"swarmlet-{node.version}",
            "operatingSystem": "linux",
        },
    }
    spec = {} if node.availability is Availability.ACTIVE else {"unschedulable": True}
    metadata = {"uid": node.node_uid, "labels": labels}
    return new_object(Key("Node", DEFAULT, node.name), node.joined_ms, metadata, spec=spec, status=status)


def _ready(node: NodeView) -> Object:
    message = "; ".join(filter(None, (node.reason, node.next_step)))
    holds = node.state is NodeState.READY
    ready = condition("Ready", node.since_ms, node.state.capitalize(), message, holds=holds)
    return ready if holds else {**ready, "status": "Unknown"}
