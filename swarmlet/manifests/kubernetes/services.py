"""Reads Services: the pods that they select, their names, and their ports. Pure."""

from __future__ import annotations

import re
import zlib
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Final

from swarmlet.manifests.kubernetes.ingress_annotations import read_networks
from swarmlet.manifests.kubernetes.names import Key, host_names, is_usable_ip, service_variables
from swarmlet.manifests.kubernetes.object_reader import Part
from swarmlet.manifests.kubernetes.objects import Pod
from swarmlet.model.address import is_ip
from swarmlet.model.admission import PRIVATE, Clients, is_among
from swarmlet.model.network_spec import MOST_SERVICE_PORTS

_PORTS: Final = range(1, 65536)
#: The ports among which Kubernetes chooses a ``nodePort``.
_NODE_PORTS: Final = range(30000, 32768)
_SCHEMES: Final = {"http://": 80, "ws://": 80, "https://": 443}
#: The labels that tell the pods of a StatefulSet apart.
POD_NAME: Final = "statefulset.kubernetes.io/pod-name"
_POD_INDEX: Final = "apps.kubernetes.io/pod-index"
_SOURCE_RANGES: Final = "service.beta.kubernetes.io/load-balancer-source-ranges"
#: An annotation, with its value, by which a cloud keeps a load balancer in a private network.
_INTERNAL: Final = r"load-balancer-(internal=(?!false)|(type|scheme)=internal\Z)"

#: A port of the coordinator, and whether it is of UDP.
Place = tuple[int, bool]


@dataclass(frozen=True)
class Service:
    """A Service."""

    key: Key
    spec: Part

    @cached_property
    def type(self) -> str:
        """The type of the Service."""
        return self.spec.at("type").choice("ClusterIP", "NodePort", "LoadBalancer", "ExternalName")

    @cached_property
    def names(self) -> tuple[str, ...]:
        """The host names of the Service."""
        return host_names(self.key.name, self.key.namespace)

    @cached_property
    def is_headless(self) -> bool:
        """Whether it has no address, and its name stands for the addresses of its pods."""
        return self.spec.at("clusterIP").text() == "None"

    @cached_property
    def has_udp(self) -> bool:
        """Whether it has a port of UDP, which no service address carries."""
        return any(map(protocol_of, self.ports))

    @cached_property
    def variables(self) -> dict[str, str]:
        """The variables of the Service for ``$(NAME)``, with its name in place of its address."""
        if self.is_headless or self.type == "ExternalName":
            return {}
        ports = ((port.at("name").text(), port.at("port").whole()) for port in self.ports)
        return service_variables(self.key.name, ports, self.key.name)

    def entry_for(self, pod: Pod) -> dict[str, object]:
        """Return the Service as a pod that it selects has it in its specification."""
        ports = [
            {"port": number, "target": target if target in _PORTS else None, "name": _port_name(port)}
            for port in self.ports[:MOST_SERVICE_PORTS]
            if not protocol_of(port) and (number := port.at("port").whole()) in _PORTS
            for target in [target_of(port, pod)]
        ]
        chosen = self.spec.at("clusterIP").text()
        return {
            "name": self.key.name,
            "ports": ports,
            "cluster_ip": chosen if self.is_headless or is_usable_ip(chosen) else "",
            "unready": self.spec.at("publishNotReadyAddresses").flag(),
            "udp": self.has_udp,
            **({} if self.replica is None else {"replica": self.replica}),
        }

    @cached_property
    def ports(self) -> list[Part]:
        """The entries of its ``ports``."""
        return self.spec.at("ports").items()

    @cached_property
    def selector(self) -> dict[str, str]:
        """The labels that its pods have."""
        return self.spec.at("selector").labels()

    def selects(self, pod: Pod) -> bool:
        """Return whether the Service leads to a pod."""
        return self.matches(pod.key, pod.labels)

    def selects_all(self, pod: Pod) -> bool:
        """Return whether it leads to every replica, as published ports, domains and an engine's names do."""
        return self.replica is None and self.selects(pod)

    @cached_property
    def replica(self) -> int | None:
        """The number of the one pod of a StatefulSet that its selector names, if it names one."""
        number = self.selector.get(_POD_INDEX) or self.selector.get(POD_NAME, "").rpartition("-")[2]
        return int(number) if re.fullmatch("[0-9]{1,6}", number) else None

    def matches(self, key: Key, labels: Mapping[str, str]) -> bool:
        """Return whether the Service leads to a pod of an object of its namespace, which has these labels."""
        if key.kind == "StatefulSet" and self.replica is not None:
            labels = {**labels, POD_NAME: f"{key.name}-{self.replica}", _POD_INDEX: str(self.replica)}
        return self.type != "ExternalName" and bool(self.selector) and self.selector.items() <= labels.items()

    def place_of(self, port: Part) -> Place:
        """Return where an entry of ``ports`` is published; the number is 0 if it is not."""
        return self.published(port) or 0, bool(protocol_of(port))

    def published(self, port: Part) -> int | None:
        """Return the port of the coordinator for an entry of ``ports``; a chosen one stays the same."""
        if self.type == "LoadBalancer":
            return port.at("port").whole()
        if self.type != "NodePort":
            return None
        identity = f"{self.key.namespace}/{self.key.name}/{port.at('port').text()}".encode(errors="replace")
        return port.at("nodePort").whole() or _NODE_PORTS[zlib.crc32(identity) % len(_NODE_PORTS)]

    def moved_ports(self, pod: Pod) -> dict[int, int]:
        """Return the ports of the Service that lead to another number at a pod, each with that number."""
        pairs = ((port.at("port").whole(), target_of(port, pod)) for port in self.ports)
        return {port: target for port, target in pairs if target not in {0, port}}

    def is_named_in(self, text: str) -> bool:
        """Return whether a text has a host name of the Service."""
        return self.key.name in text and re.search(self._address, text) is not None

    def redirected(self, text: str, pod: Pod) -> str:
        """Return a text whose addresses of the Service have the ports at which ``pod`` listens."""
        moved = self.moved_ports(pod) if self.key.name in text else {}

        def address(match: re.Match[str]) -> str:
            port = int(match["port"]) if match["port"] else _SCHEMES.get(match["scheme"], 0)
            return f"{match['scheme'] or ''}{match['host']}:{moved[port]}" if port in moved else match[0]

        return re.sub(self._address, address, text) if moved else text

    @cached_property
    def _address(self) -> str:
        """The pattern of an address of the Service; a part of a path is none."""
        hosts = "|".join(map(re.escape, self.names))
        before = r"(?:(?P<scheme>\b[a-z]{1,16}://)|(?<![\w./-]))"
        return rf"{before}(?P<host>{hosts})(?::(?P<port>[0-9]{{1,5}}))?(?![\w.:@-])"


def read_clients(top: Part) -> Clients:
    """Return the clients that the published ports of a Service admit; none for the default."""
    annotations = top.at("metadata", "annotations")
    if ranges := top.at("spec", "loadBalancerSourceRanges") or annotations.at(_SOURCE_RANGES):
        return read_networks(ranges)
    marks = (
        f"{name[:320]}={entry.text()[:40]}".lower() for name, entry in annotations.quiet().entries().items()
    )
    address = top.quiet().at("spec", "loadBalancerIP").text()
    return (
        PRIVATE
        if (is_ip(address) and is_among(address, PRIVATE))
        or any(re.search(_INTERNAL, mark) for mark in marks)
        else ()
    )


def _port_name(port: Part) -> str:
    """Return the name of a Service's port in the letters that Kubernetes allows; its variable is the same."""
    return re.sub("[^a-z0-9]", "-", port.at("name").text().lower())[:63]


def target_of(port: Part, pod: Pod) -> int:
    """Return the port of a pod to which an entry of a Service's ``ports`` leads; 0 if the pod lacks it."""
    return pod.port_number(port.at("targetPort") or port.at("port"))


def protocol_of(port: Part) -> dict[str, str]:
    """Return the field of a workload's port for the protocol of a port of Kubernetes."""
    return {"protocol": "udp"} if port.at("protocol").choice("TCP", "UDP") == "UDP" else {}
