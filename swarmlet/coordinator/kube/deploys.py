"""Stores the objects of ``stratoswarm deploy`` as if kubectl had applied them, with their workloads.

The command has converted the objects, shown the changes and fetched the images, so its requests are deployed
as they are. The records say that they stand for these workloads.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Mapping
from typing import Final

from msgspec.structs import replace

from swarmlet.coordinator.control.access.roles import Role
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.deployments.deploy import TRIES
from swarmlet.coordinator.kube import mirror
from swarmlet.coordinator.kube.conversion import affected, converted, digest_of
from swarmlet.coordinator.kube.protocol.resources import BY_KIND
from swarmlet.coordinator.kube.protocol.status import Object, StatusError
from swarmlet.coordinator.kube.records import Record, lock_of, namespace_key, records_of
from swarmlet.coordinator.kube.views.ingresses import is_left_out
from swarmlet.coordinator.kube.writes import bodies, delayed_start
from swarmlet.coordinator.kube.writes.kept_values import texts_in
from swarmlet.coordinator.kube.writes.reconciler import HELD, current_records, options_for
from swarmlet.coordinator.kube.writes.staging import Staging, is_committed
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.names import shown_name
from swarmlet.errors import invalid_request, usage_error
from swarmlet.manifests.kubernetes.convert import Converted, Options
from swarmlet.manifests.kubernetes.names import Key, app_of, key_of, workload_name
from swarmlet.manifests.kubernetes.object_reader import Topic
from swarmlet.manifests.kubernetes.objects import WORKLOAD_KINDS, row_of
from swarmlet.manifests.kubernetes.tables import KINDS
from swarmlet.model.deployment_view import ChangeView, DeploymentView
from swarmlet.model.objects import ObjectList, ObjectsRequest
from swarmlet.model.warning_classes import Harmless
from swarmlet.model.workload import ends_by_itself

#: The kinds that outlast ``--prune``, as secrets and volumes do.
_LASTING: Final = frozenset({"Secret", "PersistentVolumeClaim"})


def _is_pruned(key: Key, record: Record) -> bool:
    """Return whether ``--prune`` removes an object that is not in the files."""
    return key.kind in WORKLOAD_KINDS or (record.is_from_deploy and key.kind not in _LASTING)


def _may_use(context: Context, key: Key) -> bool:
    return key.kind != "Secret" or context.role >= Role.ADMIN


async def usable(context: Context, namespace: str, *, prune: bool) -> ObjectList:
    """Return the objects of a namespace that run nothing; with ``prune`` only those that it leaves."""
    return ObjectList(
        items=tuple(
            record.manifest
            for key, record in (await records_of(context)).items()
            if key.namespace == namespace and key.kind not in WORKLOAD_KINDS and _may_use(context, key)
            if not (prune and _is_pruned(key, record)) and not is_left_out(key, record)
        )
    )


async def prune(context: Context, namespace: str) -> None:
    """Remove the records that ``--prune`` would, so that nothing of a stopped application starts again."""
    async with lock_of(context):
        stored, staging = dict(await records_of(context)), Staging(context, is_dry_run=False)
        for key, record in stored.items():
            if key.namespace == namespace and _is_pruned(key, record):
                staging.records[key] = None
        await staging.commit(namespace_key(namespace), stored)


async def deploy(context: Context, namespace: str, request: ObjectsRequest) -> DeploymentView:
    """Store objects and deploy their workloads by one command.

    Raises:
        SwarmletError: Any refusal of the deployment; ``SWL-608`` for an object that kubectl could not read.
    """
    if request.deployment.app != app_of(namespace) or request.deployment.dry_run:
        detail = "the deployment has to be for the namespace's app, and cannot be a dry run"
        raise invalid_request(detail, "send a dry run to  /v1/deployments")
    manifests = {key: manifest for key, manifest in _manifests(namespace, request) if _may_use(context, key)}
    async with lock_of(context):
        for tries_left in reversed(range(TRIES)):
            stored, staging = dict(await records_of(context)), Staging(context, is_dry_run=False)
            view = await _Deployment(staging, stored, namespace, request).stage(manifests)
            if await is_committed(staging.commit(namespace_key(namespace), stored), may_retry=tries_left > 0):
                break
        await delayed_start.plan(context)
    items = tuple(_as_deployed(context.services.cluster, item) for item in view.items)
    return replace(view, items=items, warnings=(*view.warnings, *staging.warnings))


def _manifests(namespace: str, request: ObjectsRequest) -> Iterator[tuple[Key, Object]]:
    """Yield the objects of the kinds that kubectl can ask for, as it would have applied them."""
    for body in request.objects:
        kind, _, name = key_of(body, namespace)
        if kind not in KINDS or kind not in BY_KIND or row_of(body) is not KINDS[kind].row or not name:
            continue
        key = mirror.key_for(BY_KIND[kind], namespace if BY_KIND[kind].is_namespaced else "", name)
        try:
            yield key, bodies.applied_manifest(key, body)
        except StatusError as refusal:
            raise invalid_request(refusal.message, "fix that and deploy again") from None


def _as_deployed(cluster: ClusterState, item: ChangeView) -> ChangeView:
    """Return a staged change with the name and the version that its workload has now."""
    row = cluster.workloads.get(item.workload_id)
    if row is None:
        return item
    return replace(item, name=shown_name(cluster, row.spec), version=row.rollout.next or row.version)


class _Deployment:
    """One try to stage a request; ``stored`` has all records as they are."""

    def __init__(
        self, staging: Staging, stored: Mapping[Key, Record], namespace: str, request: ObjectsRequest
    ) -> None:
        self._staging, self._stored, self._namespace, self._request = staging, stored, namespace, request
        self._before = current_records(staging, stored, namespace)
        cluster = staging.context.services.cluster
        rows = (cluster.workloads[item] for item in cluster.names.of_app(request.deployment.app))
        self._rows = sorted((row for row in rows if not row.stopping), key=lambda row: row.created_ms)

    async def stage(self, manifests: Mapping[Key, Object]) -> DeploymentView:
        """Stage the workloads and the records; return the changes of the workloads."""
        staging, request = self._staging, self._request
        staging.sent = frozenset(texts_in(request.objects))
        view = await staging.deploy_unchanged(request.deployment)
        for row in () if request.deployment.prune else self._rows:
            if row.workload_id in request.stop:
                await staging.stop(row)
        removed = self._removed(manifests)
        staging.records |= dict.fromkeys(removed)
        staging.records |= {key: self._record(key, manifest) for key, manifest in manifests.items()}
        after = {
            key: record
            for key, record in (self._before | staging.records).items()
            if record is not None and key.namespace == self._namespace
        }
        changed = [key for key in (*manifests, *removed) if key.namespace == self._namespace]
        if changed:
            await self._link(changed, after)
        return view

    def _removed(self, manifests: Mapping[Key, Object]) -> list[Key]:
        """Return the stored objects that are pruned, or whose workload is now that of another kind."""
        pods = {workload_name(key.name) for key in manifests if key.kind in WORKLOAD_KINDS}
        return [
            key
            for key, record in self._stored.items()
            if key.namespace == self._namespace and key not in manifests
            if (self._request.deployment.prune and _is_pruned(key, record))
            or (key.kind in WORKLOAD_KINDS and workload_name(key.name) in pods)
        ]

    def _record(self, key: Key, manifest: Object) -> Record:
        request = self._request
        earlier = self._before.get(key) if key.namespace == self._namespace else self._stored.get(key)
        record = earlier or Record(
            manifest={}, created_ms=self._staging.context.services.clock.wall_ms(), generation=0
        )
        has_choice = key.kind in WORKLOAD_KINDS and (request.together or request.spread)
        return replace(
            record.with_manifest(manifest),
            is_from_deploy=True,
            together=request.together if has_choice else None,
            without=request.without,
            values={},  # the command has set secrets of the cluster instead
        )

    async def _link(self, changed: list[Key], after: Mapping[Key, Record]) -> None:
        """Link the objects of the files to their workloads; other workloads follow them in a moment."""
        options = await options_for(self._staging, self._namespace)
        results = await asyncio.to_thread(self._converted, changed, after, options)
        for key, result in results.items():
            record = after[key]
            if key in changed and not result.is_ready:
                detail = f"{key}: {(*result.refusals, *result.waits)[0]}"
                is_unshared = any(first.topic is Topic.UNSHARED_CLAIM for first in result.refusals[:1])
                # After SWL-608 the command deploys the workloads without their objects.
                raise (usage_error if is_unshared else invalid_request)(detail, "fix that and deploy again")
            if key.kind not in WORKLOAD_KINDS:
                continue
            if key in changed:
                self._staging.records[key] = self._linked(key, record, result)
            elif result.is_ready and self._follows(record) and digest_of(key, result) != record.deployed:
                self._staging.warnings.append(
                    Harmless.AS_ORIGINAL.note(
                        f"{key} is not in these files, but is updated because it depends on them"
                    )
                )
                self._staging.records[key] = replace(record, waits=HELD)

    def _follows(self, record: Record) -> bool:
        """Return whether an object waits, or has workloads that a change of other objects updates."""
        rows = [row for row in self._rows if row.workload_id in record.fingerprints]
        return not any(ends_by_itself(row.spec) for row in rows) and bool(rows or record.waits)

    def _converted(
        self, changed: list[Key], after: Mapping[Key, Record], options: Options
    ) -> dict[Key, Converted]:
        keys = affected(changed, self._before, after, options) | (after.keys() & changed)
        return converted(after, keys, options)

    def _linked(self, key: Key, record: Record, result: Converted) -> Record:
        """Return a record with the workloads that the request deploys for it; an idle object has none."""
        if result.is_idle:
            return replace(record, fingerprints={}, waits=(), deployed="", templates={})
        names = [request.name for request in result.workloads]
        fingerprints = self._staging.fingerprints(self._request.deployment.app, names, self._rows)
        rows = (
            row for row in self._rows if row.workload_id in fingerprints and row.spec.own_name == names[0]
        )
        record = replace(record, fingerprints=fingerprints, waits=(), deployed=digest_of(key, result))
        return self._staging.with_template(record, next(rows, None))
