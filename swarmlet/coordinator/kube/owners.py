"""Groups workloads into the objects that stand for them, with or without an applied record."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from functools import cached_property
from typing import NamedTuple

from swarmlet.coordinator.kube.protocol.status import Object
from swarmlet.coordinator.kube.records import Record, RecordState, state_of
from swarmlet.coordinator.kube.views.templates import pod_spec
from swarmlet.coordinator.kube.views.values import containers_in, mapping, template_in, uid_of
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.replicas import is_live
from swarmlet.manifests.kubernetes.names import Key, kind_of, namespace_of, pod_of, workload_name
from swarmlet.manifests.kubernetes.objects import WORKLOAD_KINDS
from swarmlet.model.records import WorkloadRecord


class Owner:
    """An object that runs something.

    Args:
        cluster: The state of the cluster.
        key: The identity of the object.
        rows: Its workloads, that of the first container first; none while it waits or is idle.
        record: What was applied, if anything.
    """

    def __init__(
        self, cluster: ClusterState, key: Key, rows: Iterable[WorkloadRecord], record: Record | None = None
    ) -> None:
        self.cluster, self.key, self.record = cluster, key, record
        self.rows = tuple(sorted(rows, key=lambda row: (bool(row.spec.sidecar_of), row.spec.own_name)))
        self.created_ms = record.created_ms if record else self.rows[0].created_ms
        self._templates: dict[int | None, Object] = {}

    @cached_property
    def uid(self) -> str:
        """The id of the object."""
        return uid_of(*self.key, self.created_ms)

    @cached_property
    def is_current(self) -> bool:
        """Whether the applied manifest describes the workloads."""
        return self.record is not None and state_of(self.record, self.cluster) is RecordState.CURRENT

    @property
    def manifest(self) -> Object:
        """The applied object; empty without one."""
        return self.record.manifest if self.record else {}

    @property
    def version(self) -> int:
        """The version that was asked for last, which may wait for its window; 0 without a workload."""
        return (self.rows[0].rollout.next or self.rows[0].version) if self.rows else 0

    @cached_property
    def containers(self) -> dict[str, WorkloadRecord]:
        """The workloads by the names of their containers."""
        names = [str(container.get("name")) for container in containers_in(template_in(self.manifest))]
        applied = {workload_name(self.key.name, name): name for name in names[1:]}
        further = {applied.get(row.spec.own_name) or _container_of(row): row for row in self.rows[1:]}
        return (
            {names[0] if names else self.rows[0].spec.own_name: self.rows[0], **further} if self.rows else {}
        )

    def template(self, version: int | None = None) -> Object:
        """Return the pod template of a version of the first workload; by default the object's own."""
        if version not in self._templates:
            self._templates[version] = self._template(version)
        return self._templates[version]

    def _template(self, version: int | None) -> Object:
        applied = template_in(self.manifest)
        if self.record is not None:
            is_own = version is None or (version == self.version and not self.record.waits)
            if is_own and self.is_current:
                return applied
            # A new secret or  stratoswarm restart  makes a version with the template of the one before.
            applied_at = max((known for known in self.record.templates if known <= (version or 0)), default=0)
            if not is_own and applied_at and (applied_at == version or self.is_current):
                return self.record.templates[applied_at]
        specs = {
            name: self.cluster.whole_spec(
                row.workload_id, (row is self.rows[0] and version) or row.rollout.next
            )
            for name, row in self.containers.items()
        }
        metadata = mapping(applied, "metadata") if applied else {"labels": {"app": self.key.name}}
        return {"metadata": metadata, "spec": pod_spec(specs, ends=self.key.kind in {"Job", "CronJob"})}


def _container_of(row: WorkloadRecord) -> str:
    return pod_of(row.spec)[1] or row.spec.own_name


class Owners(NamedTuple):
    """The objects that run something, and the deleted ones whose pods have not ended yet."""

    by_key: dict[Key, Owner]
    deleted: tuple[Owner, ...]

    def labels_in(self, namespace: str) -> dict[Key, Object]:
        """Return the labels of the pods of each object in a namespace."""
        near = (owner for key, owner in self.by_key.items() if key.namespace == namespace)
        return {owner.key: mapping(owner.template(), "metadata", "labels") for owner in near}


def grouped(cluster: ClusterState, records: Mapping[Key, Record]) -> Owners:
    """Return the objects for all workloads of a cluster."""
    active = {name: row for name, row in cluster.listed.items() if not row.stopping}
    by_key: dict[Key, Owner] = {}
    for key, record in records.items():
        if key.kind in WORKLOAD_KINDS:
            rows = [active.pop(name) for name in record.fingerprints if name in active]
            if rows or state_of(record, cluster) is not RecordState.GONE:
                by_key[key] = Owner(cluster, key, rows, record)
    # Earlier runs of an applied task have its name, and are no objects of their own.
    since = {row.spec.name: row.created_ms for owner in by_key.values() for row in owner.rows}
    others = (row for row in active.values() if row.created_ms >= since.get(row.spec.name, 0))
    for key, rows in _pods(others).items():
        owner = by_key.get(key)
        # A workload without an application may have the name of one in ``default``.
        is_taken = owner is not None and owner.rows
        free = key._replace(name=f"{key.name}.{rows[0].workload_id[:6]}") if is_taken else key
        by_key[free] = Owner(cluster, free, rows)
    stopping = (row for row in cluster.listed.values() if row.stopping)
    ending = (row for row in stopping if any(map(is_live, cluster.latest(row.workload_id).values())))
    return Owners(by_key, tuple(Owner(cluster, key, rows) for key, rows in _pods(ending).items()))


def _pods(rows: Iterable[WorkloadRecord]) -> dict[Key, list[WorkloadRecord]]:
    """Return workloads by the pod that they share; of finished ones with the same name only the newest."""
    newest = {(row.spec.app, row.spec.own_name): row for row in sorted(rows, key=lambda row: row.created_ms)}
    namespaces = {app: namespace_of(app) for app in {app for app, _ in newest}}
    by_first: dict[tuple[str, str], list[WorkloadRecord]] = {}
    for (app, name), row in newest.items():
        first = app, pod_of(row.spec)[0]
        by_first.setdefault(first if first in newest else (app, name), []).append(row)
    pods: dict[Key, list[WorkloadRecord]] = {}
    for (app, name), members in by_first.items():
        row = newest[app, name]
        key = Key(kind_of(row.spec), namespaces[app], name)
        pods[key._replace(name=f"{name}.{row.workload_id[:6]}") if key in pods else key] = members
    return pods
