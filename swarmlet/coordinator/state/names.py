"""Finds workloads by name, and gives those of applications names that no other workload has. Pure.

``WorkloadSpec.name`` is unique in the cluster: nodes find volumes by it. Within its application a workload
has a name of its own, such as ``db`` of ``blog/db``. Both are the same, unless another application had that
name before.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator
from itertools import chain, count
from typing import TYPE_CHECKING

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.apps.records import Instance
from swarmlet.coordinator.state.instances import find_latest
from swarmlet.coordinator.state.workload_status import state_of
from swarmlet.model.digest import sha256_hex
from swarmlet.model.fleets import AT_NODE
from swarmlet.model.names import to_node_name, with_number
from swarmlet.model.records import InstanceId, WorkloadRecord
from swarmlet.model.spec import Mode
from swarmlet.model.states import FINISHED, WorkloadState
from swarmlet.model.workload import WorkloadSpec

if TYPE_CHECKING:
    from swarmlet.coordinator.state.cluster_state import ClusterState


class WorkloadNames:
    """The ids of workloads by their names, of past ones too."""

    def __init__(self, workloads: Iterable[WorkloadRecord] = ()) -> None:
        #: Ids by the name within the application, then by application.
        self._own: defaultdict[str, defaultdict[str, set[str]]] = defaultdict(lambda: defaultdict(set))
        self._unique: defaultdict[str, set[str]] = defaultdict(set)
        self._apps: defaultdict[str, set[str]] = defaultdict(set)
        self._instances: defaultdict[str, set[str]] = defaultdict(set)
        for workload in workloads:
            self.put(workload)

    def put_unnamed(self, workload: WorkloadRecord) -> None:
        """Add a workload that is found by its instance alone, as those on the devices of a fleet are."""
        self._instances[workload.instance].add(workload.workload_id)

    def drop_unnamed(self, workload: WorkloadRecord) -> None:
        """Remove such a workload."""
        _discard(self._instances, workload.instance, workload.workload_id)

    def put(self, workload: WorkloadRecord) -> None:
        """Add a workload; its names never change."""
        spec = workload.spec
        self._own[spec.own_name][spec.app].add(workload.workload_id)
        self._unique[spec.name].add(workload.workload_id)
        self._apps[spec.app].add(workload.workload_id)
        self._instances[workload.instance].add(workload.workload_id)

    def drop(self, workload: WorkloadRecord) -> None:
        """Remove a workload."""
        spec = workload.spec
        _discard(self._own[spec.own_name], spec.app, workload.workload_id)
        if not self._own[spec.own_name]:
            del self._own[spec.own_name]
        _discard(self._unique, spec.name, workload.workload_id)
        _discard(self._apps, spec.app, workload.workload_id)
        _discard(self._instances, workload.instance, workload.workload_id)

    def named(self, name: str) -> frozenset[str]:
        """Return the ids of all workloads with this unique name."""
        return frozenset(self._unique.get(name, ()))

    def of_app(self, app: str) -> frozenset[str]:
        """Return the ids of all workloads of an application."""
        return frozenset(self._apps.get(app, ()))

    def of_instance(self, instance_id: InstanceId) -> frozenset[str]:
        """Return the ids of all workloads of one instance of an application."""
        return frozenset(self._instances.get(instance_id, ()) if instance_id else ())

    def of(self, app: str, own_name: str) -> frozenset[str]:
        """Return the ids of all workloads that have a name within an application."""
        return frozenset(self._own[own_name].get(app, ())) if own_name in self._own else frozenset()

    def elsewhere(self, app: str, own_name: str) -> Iterator[str]:
        """Yield the ids of the workloads that have this name outside an application."""
        for other, ids in self._own.get(own_name, {}).items():
            if other != app:
                yield from ids


def _discard(index: dict[str, set[str]], key: str, workload_id: str) -> None:
    index[key].discard(workload_id)
    if not index[key]:
        del index[key]


def oldest_first(cluster: ClusterState, app: str) -> list[WorkloadRecord]:
    """Return all workloads of an application, also stopped ones, in the order of their creation."""
    return sorted(
        map(cluster.workloads.__getitem__, cluster.names.of_app(app)), key=lambda row: row.created_ms
    )


def is_over(cluster: ClusterState, workload: WorkloadRecord) -> bool:
    """Return whether a workload has ended, so that another one may have its name."""
    if workload.stopping or workload.spec.mode is Mode.DAEMON:  # a daemon starts on the next new node
        return workload.stopping
    return state_of(workload, cluster.latest(workload.workload_id), cluster.nodes) in FINISHED


def has_failed(cluster: ClusterState, workload: WorkloadRecord) -> bool:
    """Return whether a workload has ended with a failure, and nobody has stopped it."""
    if workload.stopping or workload.spec.mode is Mode.DAEMON:
        return False
    latest = cluster.latest(workload.workload_id)
    return state_of(workload, latest, cluster.nodes) is WorkloadState.FAILED


def is_replaced(cluster: ClusterState, workload: WorkloadRecord) -> bool:
    """Return whether a newer workload has taken the place of this one in its instance, or else its name."""
    if workload.instance:
        latest = find_latest(cluster.whole, workload.instance, workload.spec.own_name)
        return latest is None or latest.workload_id != workload.workload_id
    others = filter(None, map(cluster.workloads.get, cluster.names.named(workload.spec.name)))
    return any(other.created_ms > workload.created_ms for other in others)


def is_earlier_run(cluster: ClusterState, workload: WorkloadRecord) -> bool:
    """Return whether a workload has ended by itself, and a newer one has taken its name and its volumes."""
    return not workload.stopping and is_replaced(cluster, workload) and is_over(cluster, workload)


def shown_name(cluster: ClusterState, spec: WorkloadSpec) -> str:
    """Return the shortest name that means this workload alone: ``db``, or ``blog/db`` beside ``shop/db``."""
    if not spec.app:
        return spec.name
    if cluster.place and cluster.apps.find_fleet(spec.app):
        return f"{spec.full_name}{AT_NODE}{cluster.place}"
    return f"{spec.app}/{spec.own_name}" if _means_another(cluster, spec) else spec.own_name


def _means_another(cluster: ClusterState, spec: WorkloadSpec) -> bool:
    """Return whether a workload's own name may lead to another application, by the rule of :func:`meant`."""
    newest_ms = -1
    for other in filter(None, map(cluster.workloads.get, cluster.names.elsewhere(spec.app, spec.own_name))):
        if _is_present(cluster, other):
            return True
        newest_ms = max(newest_ms, other.created_ms)
    ids = cluster.names.of(spec.app, spec.own_name) if newest_ms >= 0 else ()
    own = [*filter(None, map(cluster.workloads.get, ids))]
    return bool(own) and all(row.created_ms < newest_ms and not _is_present(cluster, row) for row in own)


def _is_present(cluster: ClusterState, row: WorkloadRecord) -> bool:
    """Return whether a workload runs, or is a part of its app that has ended by itself, such as a job."""
    is_part = bool(row.instance) and not (row.stopping or is_replaced(cluster, row))
    return is_part or not is_over(cluster, row)


def meant(cluster: ClusterState, reference: str) -> list[WorkloadRecord]:
    """Return the workloads that an exact name means: that of each application, unless it is stopped.

    A name without an application means the workload that has no application, if there is one.
    """
    app, _, written = reference.rpartition("/")
    own_name = to_node_name(written) or written  # Compose files have names such as cash_desk
    if app:
        ids = cluster.names.of(app, own_name)
    else:
        ids = frozenset((*cluster.names.of("", own_name), *cluster.names.elsewhere("", own_name)))
        ids |= cluster.names.named(own_name)
    rows = sorted((cluster.workloads[item] for item in ids), key=lambda row: row.created_ms)
    running = {row.spec.app: row for row in rows if _is_present(cluster, row)}
    if "" in running:
        return [running[""]]
    return list(running.values()) or rows[-1:]


def list_newest_first(cluster: ClusterState, name: str) -> list[WorkloadRecord]:
    """Return the workloads that have had a name on nodes, also those that a restricted user may not see."""
    rows = map(cluster.whole.workloads.__getitem__, cluster.whole.names.named(name))
    return sorted(rows, key=lambda row: row.created_ms, reverse=True)


def find_owner(cluster: ClusterState, name: str, volume: str) -> WorkloadSpec | None:
    """Return the last workload with a name that mounted a volume; else the last that may have declared it."""
    specs = [row.spec for row in list_newest_first(cluster, name) if row.spec.keeps_volumes]
    mounting = (spec for spec in specs if any(one.name == volume for one in spec.volumes))
    declaring = (spec for spec in specs if spec.may_have_unlisted_volumes)
    return next(mounting, None) or next(declaring, None) or next(iter(specs), None)


def has_foreign_data(cluster: ClusterState, name: str, app: str) -> bool:
    """Return whether the volumes under a name on nodes are all of workloads outside an app.

    The record of an app keeps the name of a stopped service, but does not reserve it while it has no data.
    """
    owners = [find_owner(cluster, name, key[2]) for key in cluster.whole.homes.list_keys(name)]
    return bool(owners) and all(owner and owner.app != app for owner in owners)


def unique_name(cluster: ClusterState, app: str, own_name: str) -> str:
    """Return the name on nodes for a service: the one that it holds, or else one that is free."""
    record, latest = cluster.apps.find(app), find_latest(cluster, cluster.apps.find_instance(app), own_name)
    if latest is not None and not is_over(cluster, latest):
        return latest.spec.name
    held = record.names.get(own_name) if record else None
    if held and not (_is_in_use(cluster, held) or has_foreign_data(cluster, held, app)):
        return held
    longer = to_node_name(f"{app}-{own_name}") or own_name
    choices = chain((own_name, longer), (with_number(longer, number) for number in count(2)))
    return next(name for name in choices if _is_free(cluster, name, app))


def may_hold_name(cluster: ClusterState, spec: WorkloadSpec, ending: Collection[str]) -> bool:
    """Return whether a stored service can have its name on nodes again, once some workloads have ended."""
    rows = (cluster.workloads[key] for key in cluster.names.named(spec.name) if key not in ending)
    others = [row for row in rows if row.spec.app != spec.app or not is_over(cluster, row)]
    holder = cluster.apps.find_holder(spec.name)
    has_data = cluster.homes.has_any(spec.name) and (holder.app != spec.app if holder else bool(others))
    has_data = has_data or has_foreign_data(cluster, spec.name, spec.app)
    return not has_data and all(is_over(cluster, row) for row in others)


def is_taken(cluster: ClusterState, name: str, app: str) -> bool:
    """Return whether a workload outside an app runs under a name on nodes, or has data under it."""
    others = (row for row in list_newest_first(cluster, name) if row.spec.app != app)
    return has_foreign_data(cluster, name, app) or not all(is_over(cluster, row) for row in others)


def with_free_name(cluster: ClusterState, spec: WorkloadSpec) -> WorkloadSpec:
    """Return a stored service with another name on nodes, if one outside its app has taken its own.

    That name had none of the app's data, or it would have been refused. Volumes that would lie under it stay
    there, since other services may mount them by that name.
    """
    if not is_taken(cluster, spec.name, spec.app) or any(not volume.of for volume in spec.volumes):
        return spec
    name = unique_name(cluster, spec.app, spec.own_name)
    return replace(spec, name=name, service=UNSET if name == spec.own_name else spec.own_name)


def make_workload_id(instance: Instance, spec: WorkloadSpec, now_ms: int) -> str:
    """Return the id for a workload that the coordinator adds to an instance by itself."""
    before = instance.workloads.get(spec.own_name, "")
    return sha256_hex(f"{instance.instance_id} {spec.own_name} {before} {now_ms}".encode())[:16]


def _is_in_use(cluster: ClusterState, name: str) -> bool:
    return not all(is_over(cluster, cluster.workloads[item]) for item in cluster.names.named(name))


def _is_free(cluster: ClusterState, name: str, app: str) -> bool:
    """Return whether a new service of an app may take a name, and finds nobody else's volumes under it."""
    holder = cluster.apps.find_holder(name)
    if holder and (holder.app == app or cluster.homes.has_any(name)):
        return False
    rows = map(cluster.workloads.__getitem__, cluster.names.named(name))
    return not any(row.spec.keeps_volumes for row in rows) and not _is_in_use(cluster, name)
