"""Yields the objects of a kind as they are now, from the state that the coordinator has anyway."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from functools import cached_property
from itertools import chain
from typing import NamedTuple

from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.deployments.applications import why_spread
from swarmlet.coordinator.control.workloads.published_ports import status_of
from swarmlet.coordinator.control.workloads.status import Reasons
from swarmlet.coordinator.kube.conversion import is_together
from swarmlet.coordinator.kube.failed_probes import FailedProbes
from swarmlet.coordinator.kube.owners import Owner, Owners
from swarmlet.coordinator.kube.protocol.status import Object
from swarmlet.coordinator.kube.records import Record
from swarmlet.coordinator.kube.views import events
from swarmlet.coordinator.kube.views.claims import claim_views
from swarmlet.coordinator.kube.views.controllers import controller_view
from swarmlet.coordinator.kube.views.ingresses import ingress_view
from swarmlet.coordinator.kube.views.nodes import node_object
from swarmlet.coordinator.kube.views.plain_objects import implied_namespace, stored_view
from swarmlet.coordinator.kube.views.pods import Replica, pod_view, replicas_of
from swarmlet.coordinator.kube.views.revisions import revision_views
from swarmlet.coordinator.kube.views.services import service_view
from swarmlet.coordinator.kube.views.values import mapping
from swarmlet.coordinator.mesh.node_events import MOST
from swarmlet.coordinator.state.domains import proxy_addresses
from swarmlet.coordinator.state.names import is_over
from swarmlet.coordinator.views.network import why_refused
from swarmlet.coordinator.views.nodes import node_view
from swarmlet.manifests.kubernetes.names import DEFAULT, Key, host_names
from swarmlet.manifests.kubernetes.objects import WORKLOAD_KINDS
from swarmlet.manifests.kubernetes.service_faults import why_without_pods
from swarmlet.manifests.kubernetes.services import Place, Service
from swarmlet.model.membership import PAST
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.unserved_ports import unserved_ports


class Selection(NamedTuple):
    """The objects of a namespace, or those with a name; an empty text stands for all."""

    namespace: str = ""
    name: str = ""

    def has(self, namespace: str, name: str) -> bool:
        """Return whether an object is selected."""
        return self.namespace in {"", namespace} and self.name in {"", name}


class Objects:
    """One pass over the cluster. It may change between two objects, and more may come than selected."""

    def __init__(
        self,
        context: Context,
        owners: Owners,
        records: Mapping[Key, Record],
        selection: Selection,
        probes: FailedProbes,
    ) -> None:
        self._context = context
        self._cluster = context.services.cluster
        self._all_owners = owners
        self._records = records
        self._selection = selection
        self._probes = probes
        self._reasons = Reasons(self._cluster, context.services.planning)
        self._labels: dict[str, dict[Key, Object]] = {}

    def of_kind(self, kind: str) -> Iterator[Object]:
        """Yield the objects of a kind; of two with one name the later one counts."""
        match kind:
            case "Node":
                yield from self._nodes()
            case "Event":
                yield from self._events()
            case "Pod":
                yield from (pod for _, pod in self._pods())
            case "ControllerRevision":
                yield from self._revisions({"StatefulSet", "DaemonSet"})
            case "ReplicaSet":
                yield from self._revisions({"Deployment"})
                yield from self._controllers({kind})
            case "Namespace":
                yield from self._namespaces()
                yield from self._stored(kind)
            case "PersistentVolumeClaim":
                yield from list(claim_views(self._cluster, self._all_owners, self._records))
                yield from self._stored(kind)
            case "Ingress":
                yield from self._ingresses()
            case _:
                yield from self._controllers({kind}) if kind in WORKLOAD_KINDS else self._stored(kind)

    def _owners(self, kinds: Collection[str], *, with_deleted: bool = False) -> Iterator[Owner]:
        """Yield the owners of selected objects, whose names begin with that of their owner."""
        namespace, name = self._selection
        for owner in (*(self._all_owners.deleted if with_deleted else ()), *self._all_owners.by_key.values()):
            key = owner.key
            if key.kind not in kinds or namespace not in {"", key.namespace}:
                continue
            is_there = all(row.workload_id in self._cluster.workloads for row in owner.rows)
            if is_there and (not name or name.startswith(key.name)):
                yield owner

    def _controllers(self, kinds: Collection[str]) -> Iterator[Object]:
        for owner in self._owners(kinds):
            statuses = [status_of(self._context.services, self._reasons.explained(row)) for row in owner.rows]
            yield controller_view(owner, statuses, self._why_unnamed(owner))

    def _why_unnamed(self, owner: Owner) -> str:
        """Return why the pods of an object do not run together although they should; empty if they do."""
        if not (owner.rows and owner.is_current) or owner.rows[0].spec.together:
            return ""
        spec, namespace = owner.rows[0].spec, owner.key.namespace
        why = why_spread(self._cluster, spec.app, [spec.own_name]) if spec.volumes else ""
        records = {key: item for key, item in self._records.items() if why and key.namespace == namespace}
        return why if why and is_together(owner.key, records) else ""

    def _revisions(self, kinds: Collection[str]) -> Iterator[Object]:
        for owner in self._owners(kinds):
            yield from list(revision_views(owner))

    def _pods(self) -> Iterator[tuple[Replica, Object]]:
        for owner in self._owners(WORKLOAD_KINDS, with_deleted=True):
            if owner.rows:
                waits = self._reasons.explained(owner.rows[0]).pending_reason
            else:
                waits = "; ".join(owner.record.waits if owner.record else ())
            for replica in list(replicas_of(owner)):
                is_there = all(row.workload_id in self._cluster.workloads for row in owner.rows)
                if is_there and self._selection.name in {"", replica.name}:
                    yield replica, pod_view(replica, waits)

    def _nodes(self) -> Iterator[Object]:
        services, cluster = self._context.services, self._cluster
        members = (node for node in cluster.nodes.values() if node.state not in PAST)
        nodes = {node.node_uid: node for node in members if self._selection.name in {"", node.name}}
        heartbeats, suspicions = services.members.heartbeats(list(nodes)), services.members.suspicions()
        now_ms = services.clock.wall_ms()
        for uid, node in nodes.items():
            ailments = cluster.ailments.get(uid, ())
            yield node_object(
                node_view(node, (), heartbeats.get(uid), suspicions.get(uid), None, now_ms, ailments)
            )

    def _events(self) -> Iterator[Object]:
        if not self._context.access.scope and self._selection.namespace in {"", DEFAULT}:
            for happening in self._context.services.mesh.happenings.after(0, MOST):
                yield events.node_event(happening, self._cluster.called(happening.node_uid) or happening.node)
        around = Objects(
            self._context, self._all_owners, self._records, Selection(self._selection.namespace), self._probes
        )
        for controller in chain(around._controllers(WORKLOAD_KINDS - {"Pod"}), around._stored("Service")):
            yield from events.controller_events(controller)
        for replica, pod in around._pods():
            failures = list(self._probes.of(replica))
            yield from events.pod_events(pod)
            yield from (events.probe_event(pod, name, record) for name, record in failures)

    def _namespaces(self) -> Iterator[Object]:
        oldest = {DEFAULT: self._cluster.cluster.created_ms}
        created = {
            key: item.created_ms for key, item in self._records.items() if key.kind not in WORKLOAD_KINDS
        }
        created |= {key: owner.created_ms for key, owner in self._all_owners.by_key.items()}
        for key, created_ms in created.items():
            oldest[key.namespace] = min(created_ms, oldest.get(key.namespace, created_ms))
        return (implied_namespace(name, created_ms) for name, created_ms in oldest.items())

    def _stored(self, kind: str) -> Iterator[Object]:
        host = next(iter(self._context.services.hosts()), "")
        for key, record in list(self._records.items()):
            if key.kind == kind and self._selection.has(key.namespace, key.name):
                yield (
                    service_view(key, record, host, self._why_closed, self._why_unanswered)
                    if kind == "Service"
                    else stored_view(key, record)
                )

    def _ingresses(self) -> Iterator[Object]:
        services = self._context.services
        for key, record in list(self._records.items()):
            if key.kind == "Ingress" and self._selection.has(key.namespace, key.name):
                hosts = proxy_addresses(self._cluster, services.network.directory.proxies, services.hosts())
                yield ingress_view(key, record, hosts)

    @cached_property
    def _publishers(self) -> dict[Place, tuple[Owner, WorkloadRecord]]:
        """The workloads to which the ports of the coordinator lead."""
        return {
            (port.publish, port.is_udp): (owner, row)
            for owner in self._all_owners.by_key.values()
            for row in owner.rows
            for port in row.spec.ports
            if port.publish and not is_over(self._cluster, row)
        }

    def _why_unanswered(self, service: Service) -> str:
        """Return why a Service selects no pod, or why its ready pods refuse one of its ports."""
        network, (_, namespace, name) = self._context.services.network, service.key
        if namespace not in self._labels:
            self._labels[namespace] = self._all_owners.labels_in(namespace)
        target = network.directory.service(host_names(name, namespace)[-1])
        refusal = why_refused(self._cluster, network, target) if target else ""
        return why_without_pods(service, self._labels[namespace]) or refusal

    def _why_closed(self, service: Service) -> str:
        """Return why a published port of a Service does not lead to its pods; empty if it has none yet."""

        def is_selected(owner: Owner) -> bool:
            is_near = owner.key.namespace == service.key.namespace
            return is_near and service.matches(owner.key, mapping(owner.template(), "metadata", "labels"))

        places = [service.place_of(port) for port in service.ports if service.published(port)]
        for place in filter(self._publishers.get, places):
            (owner, row), number = self._publishers[place], place[0]
            if not is_selected(owner):
                return (
                    f"port {number} is already used by {owner.key} in the namespace {owner.key.namespace}:"
                    " choose another port"
                )
            if why := self._context.services.publishing.unserved(row).get(number):
                return unserved_ports({number: why})
        deployed = (owner for owner in self._all_owners.by_key.values() if owner.rows)
        if places and not any(map(self._publishers.get, places)) and any(map(is_selected, deployed)):
            return "no pod serves the Service's ports: check targetPort, or create the Service again"
        return ""
