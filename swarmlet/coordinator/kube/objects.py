"""Yields the objects of a kind as they are now, from the state that the coordinator has anyway."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import NamedTuple

from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.deployments.applications import why_spread
from swarmlet.coordinator.control.workloads.published_ports import status_of
from swarmlet.coordinator.control.workloads.status import Reasons
from swarmlet.coordinator.kube.conversion import is_together
from swarmlet.coordinator.kube.owners import Owner, Owners
from swarmlet.coordinator.kube.protocol.status import Object
from swarmlet.coordinator.kube.records import Record
from swarmlet.coordinator.kube.views import events
from swarmlet.coordinator.kube.views.claims import claim_views
from swarmlet.coordinator.kube.views.controllers import controller_view
from swarmlet.coordinator.kube.views.nodes import node_object
from swarmlet.coordinator.kube.views.plain_objects import implied_namespace, stored_view
from swarmlet.coordinator.kube.views.pods import pod_view, replicas_of
from swarmlet.coordinator.kube.views.revisions import revision_views
from swarmlet.coordinator.mesh.node_events import MOST
from swarmlet.coordinator.views.nodes import node_view
from swarmlet.manifests.kubernetes.names import DEFAULT, Key
from swarmlet.manifests.kubernetes.objects import WORKLOAD_KINDS
from swarmlet.model.address import parse_address
from swarmlet.model.membership import PAST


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
        self, context: Context, owners: Owners, records: Mapping[Key, Record], selection: Selection
    ) -> None:
        self._context = context
        self._cluster = context.services.cluster
        self._all_owners = owners
        self._records = records
        self._selection = selection
        self._reasons = Reasons(self._cluster, context.services.planning)

    def of_kind(self, kind: str) -> Iterator[Object]:
        """Yield the objects of a kind; of two with one name the later one counts."""
        match kind:
            case "Node":
                yield from self._nodes()
            case "Event":
                yield from self._events()
            case "Pod":
                yield from self._pods()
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
        """Return why the pods of an object have no names although they should; empty if they have."""
        if not (owner.rows and owner.is_current) or owner.rows[0].spec.together:
            return ""
        spec, namespace = owner.rows[0].spec, owner.key.namespace
        why = why_spread(self._cluster, spec.app, [spec.own_name]) if spec.volumes else ""
        records = {key: item for key, item in self._records.items() if why and key.namespace == namespace}
        return why if why and is_together(owner.key, records) else ""

    def _revisions(self, kinds: Collection[str]) -> Iterator[Object]:
        for owner in self._owners(kinds):
            yield from list(revision_views(owner))

    def _pods(self) -> Iterator[Object]:
        for owner in self._owners(WORKLOAD_KINDS, with_deleted=True):
            if owner.rows:
                waits = self._reasons.explained(owner.rows[0]).pending_reason
            else:
                waits = "; ".join(owner.record.waits if owner.record else ())
            for replica in list(replicas_of(owner)):
                is_there = all(row.workload_id in self._cluster.workloads for row in owner.rows)
                if is_there and self._selection.name in {"", replica.name}:
                    yield pod_view(replica, waits)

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
            for happening in self._context.services.mesh.events(0, MOST):
                yield events.node_event(happening, self._cluster.called(happening.node_uid))
        around = Objects(self._context, self._all_owners, self._records, Selection(self._selection.namespace))
        for controller in around._controllers(WORKLOAD_KINDS - {"Pod"}):
            yield from events.controller_events(controller)
        for pod in around._pods():
            yield from events.pod_events(pod)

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
        reach = self._context.services.reach() if kind == "Service" else None
        host = parse_address(reach.endpoints[0]).host if reach and reach.endpoints else ""
        for key, record in list(self._records.items()):
            if key.kind == kind and self._selection.has(key.namespace, key.name):
                yield stored_view(key, record, host)
