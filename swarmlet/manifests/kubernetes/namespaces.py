"""Decides which pods of a namespace run together, and warns of Services that are not found. Pure.

Services are service addresses, on any node. Pods get their names from the engine, and so run together, only
for what those cannot do.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from functools import cache, cached_property
from itertools import islice
from types import MappingProxyType
from typing import Final, NamedTuple

from swarmlet.manifests.budget import Budget
from swarmlet.manifests.kubernetes import tables
from swarmlet.manifests.kubernetes.claims import Claims
from swarmlet.manifests.kubernetes.deployed import Deployed
from swarmlet.manifests.kubernetes.ingresses import INGRESS, Routing, ingress_in
from swarmlet.manifests.kubernetes.names import Key, Manifest, is_usable_ip
from swarmlet.manifests.kubernetes.object_reader import Effect, Part, Topic, part_of
from swarmlet.manifests.kubernetes.objects import WORKLOAD_KINDS, Pod, data_of, pod_in, row_of
from swarmlet.manifests.kubernetes.service_faults import near_miss, why_undeclared
from swarmlet.manifests.kubernetes.services import Place, Service, protocol_of, target_of
from swarmlet.model.digest import sha256_hex
from swarmlet.model.names import is_node_name
from swarmlet.model.network_spec import CHOSEN_CLUSTER_IPS, MOST_EXTERNAL, MOST_SERVICE_PORTS
from swarmlet.model.spec import HOSTNAME
from swarmlet.model.warning_classes import Harmless

#: The reason why a Service leads nowhere; kubectl hears it only with a hint, as it may send the pods next.
NO_PODS: Final = "the Service does not select any workload yet"


class Options(NamedTuple):
    """The facts around some objects.

    Attributes:
        stored_secrets: The names of the cluster's secrets; they stand in for keys of missing Secrets.
        together: The user's choice whether pods run together, for those without the annotation.
        without: The refused fields and kinds that the user leaves out.
        volumes: The names of the volumes that nodes have for the namespace.
        deployed: The workloads of the cluster.
        edited: The objects whose pods the user changes.
        own_without: The ``without`` of stored objects, which holds for them whatever is converted.
        may_lack_secrets: Whether the cluster may have Secrets that are not at hand, as for an operator.
    """

    stored_secrets: Collection[str] = ()
    together: bool | None = None
    without: Collection[str] = ()
    volumes: Collection[str] = ()
    deployed: Deployed = Deployed()
    edited: Collection[Key] = ()
    own_without: Mapping[Key, Collection[str]] = MappingProxyType({})
    may_lack_secrets: bool = False


class Namespace:
    """The objects of one namespace. Reading them adds no remarks: each gets its own when it is converted."""

    def __init__(
        self, name: str, objects: Mapping[Key, Manifest], options: Options, budget: Budget | None = None
    ) -> None:
        """Keep those of ``objects`` that are in the namespace ``name``; ``budget`` counts references."""
        self.name, self.options, self.budget = name, options, budget or Budget()
        #: Returns the digest of a file; many pods may mount the same large one.
        self.digest_of = cache(sha256_hex)
        self.objects = {
            key: part_of(objects[key])
            for key in sorted(objects)
            if key.namespace == name and row_of(objects[key]).effect is Effect.KEPT
        }
        self.pods = [pod_in(key, top) for key, top in self.objects.items() if key.kind in WORKLOAD_KINDS]
        self.services = [
            Service(key, top.at("spec")) for key, top in self.objects.items() if key.kind == "Service"
        ]
        self._data: dict[tuple[str, str], dict[str, bytes]] = {}
        self._selected: dict[Key, list[Pod]] = {}

    @cached_property
    def claims(self) -> Claims:
        """The claims, and the pods that mount them."""
        names = [key.name for key in self.objects if key.kind == "PersistentVolumeClaim"]
        return Claims(self.pods, names, self.options.volumes)

    @cached_property
    def routing(self) -> Routing:
        """The routes of the Ingresses that are not left out."""
        own, usual = self.options.own_without, self.options.without
        keys = (key for key in self.objects if key.kind == INGRESS and INGRESS not in own.get(key, usual))
        return Routing(ingress_in(key, self.objects[key].quiet()) for key in keys)

    def find(self, kind: str, name: str) -> Part | None:
        """Return an object of the namespace."""
        return self.objects.get(Key(kind, self.name, name))

    def data(self, kind: str, name: str) -> Mapping[str, bytes]:
        """Return the values of a ConfigMap or a Secret by key; none if it is missing."""
        if (kind, name) not in self._data:
            top = self.find(kind, name)
            self._data[kind, name] = {} if top is None else data_of(top)
        return self._data[kind, name]

    def selected(self, service: Service) -> list[Pod]:
        """Return the pods to which a Service leads; those that have replicas come first."""
        if service.key not in self._selected:
            pods = filter(service.selects, self.pods)
            self._selected[service.key] = sorted(pods, key=lambda pod: not pod.replicas)
        return self._selected[service.key]

    def is_together(self, pod: Pod) -> bool:
        """Return whether a pod runs on the node of its namespace, and in its network."""
        if pod.why_apart:
            return False
        choices = (
            len(pod.containers) > 1 or None,
            _together_annotation(pod.top),
            self.options.together,
            _together_annotation(self.find("Namespace", self.name) or part_of({})),
        )
        choice = next((choice for choice in choices if choice is not None), None)
        return bool(self.why_together(pod)) if choice is None else choice

    def why_together(self, pod: Pod) -> str:
        """Return why a pod runs together unless somebody says otherwise; empty if it does not."""
        if self._needs_udp:
            return "a Service has a UDP port"
        if not pod.chooses_nodes and any(one.is_headless and one.selects(pod) for one in self.services):
            return "pods of a headless Service may connect to each other by IP address"
        # Its node keeps what its image declares as volumes, also after a stop.
        known = self.options.deployed.known.get((self.name, pod.workload_names[0]))
        return "the pods were first deployed on one node" if known and known.together else ""

    def is_as_before(self, pod: Pod) -> bool:
        """Return whether a pod was deployed without service addresses, and so keeps its variables."""
        present = self.options.deployed.present.get((self.name, pod.workload_names[0]))
        is_earlier = present is not None and (not present.pod or present.pod.as_before)
        return is_earlier and pod.key not in self.options.edited

    def lacks_services(self, pod: Pod) -> bool:
        """Return whether a pod runs without the service addresses that it can have now."""
        present = self.options.deployed.present.get((self.name, pod.workload_names[0]))
        is_earlier = present is not None and not present.pod
        return is_earlier and any(service.selects(pod) for service in self.services)

    def has_engine_name(self, service: Service, pod: Pod) -> bool:
        """Return whether a Service is a name of the engine for a pod."""
        is_direct = service.is_headless or service.has_udp or self.is_as_before(pod)
        return self.is_together(pod) and is_direct and service.replica is None

    @cached_property
    def external_names(self) -> dict[str, str]:
        """The host of each ``ExternalName``."""
        external = (service for service in self.services if service.type == "ExternalName")
        hosts = {one.key.name: one.spec.at("externalName").text().removesuffix(".") for one in external}
        valid = (name for name, host in hosts.items() if re.match(HOSTNAME, host) and is_node_name(name))
        return {name: hosts[name] for name in islice(valid, MOST_EXTERNAL)}

    @cached_property
    def variables(self) -> dict[str, tuple[str, Key]]:
        """The variables of all Services, each with its Service."""
        return {name: (text, one.key) for one in self.services for name, text in one.variables.items()}

    @cached_property
    def _needs_udp(self) -> bool:
        return any(service.has_udp and self._needs_name(service) for service in self.services)

    def _needs_name(self, service: Service) -> bool:
        """Return whether a Service exists to be found by name, or another pod names it."""
        pods = self.selected(service)
        if all(pod.why_apart for pod in pods):
            return False
        if service.type == "ClusterIP":
            return True
        texts = [pod.command_and_env for pod in self.pods if not service.selects(pod)]
        return bool(texts) and service.is_named_in("\n".join((*texts, self._config_values)))

    @cached_property
    def _config_values(self) -> str:
        """The values of all ConfigMaps."""
        maps = (self.data("ConfigMap", key.name) for key in self.objects if key.kind == "ConfigMap")
        return "\n".join(value.decode(errors="replace") for data in maps for value in data.values())

    def why_not_found(self, service: Service) -> str:
        """Return why the names of a Service lead nowhere; empty if they lead to a pod."""
        if self.selected(service):
            return ""
        return NO_PODS if service.spec.at("selector") else "the Service has no selector"

    def topic_of(self, service: Service) -> Topic:
        """Return the topic of a warning that a Service leads nowhere."""
        return (
            Topic.NO_PODS_YET if service.spec.at("selector") and not self.selected(service) else Topic.OTHER
        )

    def holder_of(self, service: Service, port: Part) -> str:
        """Return who else has the port that a LoadBalancer asks for; empty if it gets the port."""
        place = service.place_of(port)
        if service.type != "LoadBalancer":
            return ""
        namespace, name = self.options.deployed.publishers.get(place, (self.name, ""))
        if namespace != self.name:
            return f"{name} of the namespace {namespace}"
        owner = self._port_owners.get(place, service)
        return "" if self.selected(owner)[:1] == self.selected(service)[:1] else str(owner.key)

    @cached_property
    def _port_owners(self) -> dict[Place, Service]:
        """The Service that gets each published port: one whose pod has it already, else the first."""
        owners: dict[Place, Service] = {}
        for service in self.services:
            for pod in self.selected(service)[:1]:
                for place in map(service.place_of, service.ports):
                    has_it = self.options.deployed.publishers.get(place) == (self.name, pod.workload_names[0])
                    if (has_it or place not in owners) and not pod.is_idle:
                        owners[place] = service
        return owners

    def check(self, service: Service) -> None:
        """Add the remarks about a Service."""
        service.spec.required().check(tables.SERVICE)
        if not is_node_name(service.key.name):
            service.spec.warn(
                Harmless.FAILS_OPENLY,
                f"the name {service.key.name[:70]} does not resolve: it must have at most 63 characters, of "
                "a-z, digits and -",
            )
        if service.type == "ExternalName":
            self._check_external(service)
            return
        address = service.spec.at("clusterIP")
        if address and not (service.is_headless or is_usable_ip(address.text())):
            address.warn(
                Harmless.DETAIL,
                f"is ignored: the address must be in {' or '.join(CHOSEN_CLUSTER_IPS)}, so the cluster "
                "chooses another",
            )
        pods, reason = self.selected(service), self.why_not_found(service)
        if reason:
            hint = near_miss(service, {pod.key: pod.labels for pod in self.pods})
            reason += f"; {hint}" if hint else ""
            topic = Topic.OTHER if hint else self.topic_of(service)
            service.spec.at("selector").warn(
                Harmless.FAILS_OPENLY, f"the name {service.key.name} does not resolve: {reason}", topic
            )
        if service.type != "ClusterIP":
            _check_published(service, pods)
        if service.ports[MOST_SERVICE_PORTS:]:
            service.spec.at("ports").warn(
                Harmless.FAILS_OPENLY,
                f"only the first {MOST_SERVICE_PORTS} ports can be reached by the Service's name",
            )
        for port in service.ports:
            _check_port(service, port)
            if holder := self.holder_of(service, port):
                port.at("port").warn(
                    Harmless.FAILS_OPENLY,
                    f"is pending, because {holder} already uses this port on the coordinator: choose "
                    "another port, or create the Service again once the port is free",
                )
            if pods:
                self._check_target(service, port, pods)

    def _check_target(self, service: Service, port: Part, pods: list[Pod]) -> None:
        name, number = service.key.name, port.at("port").whole()
        target = next(filter(None, (target_of(port, pod) for pod in pods)), 0)
        if not target:
            port.at("targetPort").warn(
                Harmless.FAILS_OPENLY, f"is ignored: {pods[0].key} has no port with this name"
            )
        elif doubt := why_undeclared(service, port, pods):
            port.at("targetPort").warn(Harmless.ADVICE, doubt)
        if not target or service.type != "ClusterIP":
            return
        if protocol_of(port) and not any(map(self.is_together, pods)):
            port.warn(
                Harmless.FAILS_OPENLY,
                f"UDP cannot reach {name}: Service names work for UDP only between pods that run together "
                "on one node",
            )
        elif target != number and service.has_udp and any(map(self.is_together, pods)):
            port.warn(
                Harmless.FAILS_OPENLY,
                f"pods reach this Service at {name}:{target}, not at {name}:{number}; the port is rewritten "
                "in their variables and arguments, but not in files or images",
            )

    def _check_external(self, service: Service) -> None:
        host = service.spec.at("externalName")
        if service.key.name not in self.external_names:
            host.warn(
                Harmless.FAILS_OPENLY,
                "is ignored: the value must be a host name, and a namespace can have at most "
                f"{MOST_EXTERNAL} external names",
            )


def _check_published(service: Service, pods: list[Pod]) -> None:
    if pods and service.replica is not None:
        service.spec.at("type").warn(
            Harmless.FAILS_OPENLY,
            "no port is published: a Service that selects a single pod can be reached only by its name",
        )
    elif pods[1:]:
        service.spec.at("selector").warn(
            Harmless.DETAIL,
            f"the Service selects several workloads, but its ports forward only to {pods[0].key}",
        )


def _check_port(service: Service, port: Part) -> None:
    protocol_of(port)
    service.published(port)
    if service.type == "LoadBalancer" and port.at("nodePort").quiet().whole():
        port.at("nodePort").warn(
            Harmless.FAILS_OPENLY, "is ignored: a LoadBalancer publishes only its  port,  not a nodePort"
        )
    for number in (port.at("port").required(), port.at("nodePort"), port.at("targetPort")):
        if number.text().lstrip("-").isdecimal() and not 0 <= number.whole() <= 65535:
            number.refuse("the value must be a port from 1 to 65535")


def _together_annotation(top: Part) -> bool | None:
    """Return whether the annotation of an object asks for running together; ``None`` without one."""
    annotation = top.at("metadata", "annotations", tables.TOGETHER)
    return annotation.flag() if annotation else None
