"""Converts between the names of Kubernetes and the names of the cluster, in both directions. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from ipaddress import IPv4Address, IPv4Network
from typing import Any, Final, NamedTuple

from swarmlet.model.digest import sha256_hex
from swarmlet.model.names import MAX_NAME, is_node_name, to_node_name
from swarmlet.model.network_spec import CHOSEN_CLUSTER_IPS, CLUSTER_IPS
from swarmlet.model.spec import CALLED, Mode
from swarmlet.model.workload import OnPartition, WorkloadSpec, ends_by_itself

DEFAULT: Final = "default"
#: The type of the Secrets in which Helm keeps its releases.
HELM_RELEASE: Final = "helm.sh/release.v1"
#: The annotation in which kubectl keeps a copy of the whole object.
LAST_APPLIED: Final = "kubectl.kubernetes.io/last-applied-configuration"

#: An object as JSON has it; numbers and truth values may be texts, as they are in files.
Manifest = Mapping[str, Any]


class Key(NamedTuple):
    """The identity of an object. A Namespace is in its own namespace."""

    kind: str
    namespace: str
    name: str

    def __str__(self) -> str:
        """Return the kind and the name, for a sentence."""
        return f"{self.kind} {self.name}"


def key_of(manifest: Manifest, namespace: str = DEFAULT) -> Key:
    """Return the identity of an object, which is in ``namespace`` unless it names another."""
    metadata = manifest.get("metadata")
    metadata = metadata if isinstance(metadata, Mapping) else {}
    kind, name = str(manifest.get("kind") or ""), str(metadata.get("name") or "")
    return Key(kind, name if kind == "Namespace" else str(metadata.get("namespace") or namespace), name)


def app_of(namespace: str) -> str:
    """Return the application of a namespace; ``default`` is one too, so that its pods can run together."""
    return namespace or DEFAULT


def namespace_of(app: str) -> str:
    """Return the namespace that shows an application's workloads; ``default`` shows those without one."""
    return app if is_node_name(app) else to_node_name(app) or DEFAULT


def workload_name(name: str, container: str = "") -> str:
    """Return the workload of an object's first container, or of the sidecar that ``container`` names."""
    whole = f"{name}-{container}" if container else name
    return _shortened(whole, whole) if len(whole) > MAX_NAME else to_node_name(whole) or whole


def pod_of(spec: WorkloadSpec) -> tuple[str, str]:
    """Return the name of a workload's object, and its container; that is empty for the first of a pod."""
    if spec.sidecar_of:
        return spec.sidecar_of, spec.own_name.removeprefix(f"{spec.sidecar_of}-")
    return spec.own_name, ""


def kind_of(spec: WorkloadSpec) -> str:
    """Return the kind of object that stands for a workload."""
    if spec.mode is Mode.CRON:
        return "CronJob"
    if spec.mode is Mode.DAEMON:
        return "DaemonSet"
    if ends_by_itself(spec):
        return "Job"
    return "StatefulSet" if spec.on_partition is OnPartition.STOP else "Deployment"


def secret_name(namespace: str, name: str, key: str) -> str:
    """Return the secret of the cluster that holds one key of a Secret: ``NAMESPACE.NAME.KEY`` if possible."""
    whole = f"{app_of(namespace)}.{name}.{key}".lower()
    if "." not in name and re.match(CALLED, whole):
        return whole
    return _shortened(whole, f"{app_of(namespace)}\0{name}\0{key}")


def host_names(name: str, namespace: str) -> tuple[str, ...]:
    """Return the host names of a Service, or of a replica such as ``db-0.db``, the shortest first."""
    within = f"{name}.{namespace}"
    return name, within, f"{within}.svc", f"{within}.svc.cluster.local"


def service_variables(name: str, ports: Iterable[tuple[str, int]], host: str) -> dict[str, str]:
    """Return the variables of a Service, whose ports have these names and numbers."""
    variables = {"HOST": host}
    for port_name, number in ports:
        variables.setdefault("PORT", str(number))
        if port_name:
            variables[f"PORT_{port_name}"] = str(number)
    return {
        re.sub("[^A-Z0-9]", "_", f"{name}_SERVICE_{key}".upper()): text for key, text in variables.items()
    }


def cluster_ip(name: str, namespace: str, chosen: str = "") -> str:
    """Return the address of a Service: the chosen one if that is usable, else one from its name."""
    if is_usable_ip(chosen):
        return chosen
    network, number = (
        IPv4Network(CLUSTER_IPS),
        int(sha256_hex(f"{namespace}/{name}".encode(errors="replace")), 16),
    )
    return str(network[1 + number % (network.num_addresses - 2)])


def is_usable_ip(chosen: str) -> bool:
    """Return whether a manifest may give a Service this address."""
    try:
        return any(
            IPv4Address(chosen) in IPv4Network(usable) for usable in (CLUSTER_IPS, *CHOSEN_CLUSTER_IPS)
        )
    except ValueError:
        return False


def volume_name(name: str, sub_path: str = "") -> str:
    """Return the volume that stands for a claim or an emptyDir, or for a folder in it."""
    return workload_name(name, sub_path.strip("/"))


def _shortened(text: str, identity: str) -> str:
    """Return a valid name that begins like ``text``, and differs for each ``identity``."""
    start = (to_node_name(text) or "x")[: MAX_NAME - 11].rstrip("-")
    return f"{start}-{sha256_hex(identity.encode(errors='replace'))[:10]}"
