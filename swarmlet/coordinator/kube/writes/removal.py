"""Stages the deletion of an object or of a namespace. No data of a volume is deleted; a warning says so."""

from __future__ import annotations

import weakref
from collections.abc import Mapping, Sequence
from http import HTTPStatus

from swarmlet.coordinator.control.access.roles import Role
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.kube.protocol.status import StatusError
from swarmlet.coordinator.kube.records import Record
from swarmlet.coordinator.kube.writes.reconciler import Reconciler
from swarmlet.coordinator.kube.writes.staging import Staging
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.errors import Code, error
from swarmlet.manifests.kubernetes.names import DEFAULT, Key, namespace_of, secret_name
from swarmlet.model.names import few
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.warning_classes import Harmless

_DESTROY = "list the volumes with  stratoswarm volume ls  and delete them with  stratoswarm volume rm"
_RECENT_MS = 60_000
#: When objects were deleted with their namespace.
_taken_along: weakref.WeakKeyDictionary[ClusterState, dict[Key, int]] = weakref.WeakKeyDictionary()


async def remove(
    staging: Staging, stored: Mapping[Key, Record], key: Key, rows: Sequence[WorkloadRecord]
) -> None:
    """Stage the deletion of the object ``key``, whose workloads are ``rows``.

    Raises:
        StatusError: The object only shows a part of another one.
    """
    if key.kind == "Namespace":
        await _remove_namespace(staging, stored, key.name)
        return
    if key not in stored and not rows:
        message = f"{key} only represents a version of a Deployment: change or delete the Deployment instead"
        raise StatusError(HTTPStatus.METHOD_NOT_ALLOWED, message)
    cluster = staging.context.services.cluster
    # Earlier runs of a task have its name too.
    runs = (
        cluster.workloads[item] for row in rows for item in cluster.names.of(row.spec.app, row.spec.own_name)
    )
    await _stop(staging, [row for row in runs if not row.stopping])
    if key.kind == "PersistentVolumeClaim":
        staging.warnings.append(
            Harmless.KEEPS_MORE.note(f"the data of {key.name} stays on its node, if it has any: {_DESTROY}")
        )
    if key.kind == "Secret":
        await _remove_secrets(staging, key, stored[key])
    if not staging.context.access.scope:
        await Reconciler(staging, stored, key).remove()


def went_with_namespace(context: Context, key: Key) -> bool:
    """Return whether a missing object was just deleted with its namespace.

    Kubernetes empties a namespace slowly, so ``kubectl delete -f`` still finds the objects that follow it.
    """
    return key in _recent(context)


def _recent(context: Context) -> dict[Key, int]:
    oldest_ms = context.services.clock.wall_ms() - _RECENT_MS
    deleted = _taken_along.get(context.services.cluster, {})
    return {key: at_ms for key, at_ms in deleted.items() if at_ms > oldest_ms}


async def _remove_namespace(staging: Staging, stored: Mapping[Key, Record], name: str) -> None:
    access = staging.context.access
    if name == DEFAULT:
        raise StatusError(
            HTTPStatus.FORBIDDEN, "the namespace default cannot be deleted: delete the objects in it instead"
        )
    if access.scope:
        raise error(Code.OUTSIDE_THE_SCOPE, user=access.shown, scope=access.scope)
    keys = [key for key in stored if key.namespace == name]
    if any(key.kind == "Secret" for key in keys) and (refusal := access.refusal(Role.ADMIN)):
        raise refusal
    workloads = staging.context.services.cluster.listed.values()
    rows = [row for row in workloads if not row.stopping and namespace_of(row.spec.app) == name]
    await _stop(staging, rows)
    services = staging.context.services
    if not staging.is_dry_run:
        deleted = dict.fromkeys(keys, services.clock.wall_ms())
        _taken_along[services.cluster] = _recent(staging.context) | deleted
    for key in keys:
        staging.records[key] = None
        if key.kind == "Secret":
            await _remove_secrets(staging, key, stored[key])


async def _stop(staging: Staging, rows: Sequence[WorkloadRecord]) -> None:
    for row in rows:
        await staging.stop(row)
    own_names = {row.spec.name: row.spec.own_name for row in rows}
    volumes = ((item.of or row.spec.name, item.name) for row in rows for item in row.spec.volumes)
    if names := sorted({f"{own_names.get(owner, owner)}/{name}" for owner, name in volumes}):
        staging.warnings.append(
            Harmless.KEEPS_MORE.note(f"the data of {few(names, 5)} stays on its node: {_DESTROY}")
        )


async def _remove_secrets(staging: Staging, key: Key, record: Record) -> None:
    for name in record.manifest.get("data", ()):
        await staging.remove_secret(secret_name(key.namespace, key.name, name))
