"""Stages the edit of an object whose workloads came from a deploy file, a Compose file or ``run``.

The workloads stay what counts. The record keeps the labels and annotations of the object, and nothing else.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

import msgspec
from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.kube.conversion import SCALED
from swarmlet.coordinator.kube.protocol.status import Object
from swarmlet.coordinator.kube.records import Record
from swarmlet.coordinator.kube.writes.bodies import invalid
from swarmlet.coordinator.kube.writes.edits import carried_over, touched
from swarmlet.coordinator.kube.writes.reconciler import is_paused, is_restarted
from swarmlet.coordinator.kube.writes.staging import Staging
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.service_directory import app_of
from swarmlet.manifests import body
from swarmlet.manifests.kubernetes.convert import Converted, Options, convert
from swarmlet.manifests.kubernetes.names import Key
from swarmlet.manifests.kubernetes.object_reader import Remark, Wait
from swarmlet.model.network_spec import PodNetwork
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.redeploy_request import deployment_of
from swarmlet.model.requests import DeployRequest
from swarmlet.model.warning_classes import Harmless
from swarmlet.model.workload import WorkloadSpec
from swarmlet.model.workload_requests import SubmitRequest

_BY_FILE: Final = "edit the workload's file, then run  stratoswarm deploy"
#: The network of a workload that is no pod, and has a Service: its variables and its host name stay.
_EXPOSED: Final = PodNetwork(service_links=False, as_before=True)


def note_metadata(
    staging: Staging, key: Key, manifest: Object, rows: Sequence[WorkloadRecord], earlier: Record | None
) -> None:
    """Stage a record with the labels and annotations of an object; ``earlier`` is the one that it has."""
    if staging.context.access.scope:
        sentence = "a restricted user cannot store labels or annotations: leave them unchanged"
        raise invalid(key, [Remark("metadata", sentence)])
    fingerprints = {row.workload_id: "" for row in rows}
    if earlier is None or not earlier.fingerprints.keys() & fingerprints.keys():
        earlier = Record(manifest={}, created_ms=rows[0].created_ms)
    kept = {name: manifest[name] for name in ("apiVersion", "kind", "metadata")}
    staging.records[key] = replace(
        earlier, manifest=earlier.manifest | kept, fingerprints=fingerprints, waits=()
    )


class WorkloadEdit:
    """The edit of the object ``key``, whose workloads are ``rows``; its pod may name ``referable``."""

    def __init__(
        self, staging: Staging, key: Key, rows: Sequence[WorkloadRecord], referable: Mapping[Key, Object]
    ) -> None:
        self._staging, self._key, self._referable = staging, key, referable
        self._rows = {row.spec.own_name: row for row in rows}
        self._app = rows[0].spec.app

    async def edit(self, before: Object, after: Object) -> None:
        """Stage what differs between two forms of the object, and leave all other fields as they are.

        Raises:
            StatusError: The edit is invalid, or cannot be carried over.
            SwarmletError: The cluster refuses the workloads.
        """
        spec, staging = after.get("spec", {}), self._staging
        replicas: int | None = spec.get("replicas", 1) if self._key.kind in SCALED else None
        if is_paused(after):
            sentence = (
                "the workload was not created from a manifest, so it cannot be paused: make all changes in"
                " one edit"
            )
            raise invalid(self._key, [Remark("spec.paused", sentence)])
        is_deployed = False
        if {**before.get("spec", {}), "replicas": 0} != {**spec, "replicas": 0}:
            old, new = [await self._convert(touched(*pair)) for pair in ((before, after), (after, before))]
            is_deployed = await self._deploy(old, new, replicas)
            if not (is_deployed or is_restarted(before, after)):
                staging.warnings.append(
                    Harmless.NO_EFFECT.note(
                        f"this changes nothing in the workload {self._key.name}: {_BY_FILE}"
                    )
                )
        for row in () if is_deployed else self._rows.values():
            if replicas not in {None, row.wanted}:
                await staging.scale(row, spec.get("replicas", 1))
            if is_restarted(before, after):
                await staging.restart(row, replicas)

    async def follow(
        self, manifest: Object, service: Key, before: Object | None, after: Object | None
    ) -> bool:
        """Stage the ports and names that a changed Service gives the object; return whether it selects it."""
        bare = touched(manifest, manifest)
        options = await self._options()
        old, new = [
            convert(self._key, {**({service: form} if form else {}), self._key: bare}, options)
            for form in (before, after)
        ]
        if service in old.uses | new.uses:
            await self._deploy(old, new, None)
        if after is not None and service in new.uses:
            remarks = convert(service, {self._key: bare, service: after}, options).warnings
            self._staging.warnings[:] = (remark.notice for remark in remarks)
            is_internal = after["spec"].get("type") in {None, "ClusterIP"}
            if is_internal and not remarks and not any(map(_has_names, self._rows.values())):
                reason = f"{self._key.name} is not in an app, or does not use its app's service names"
                self._staging.warnings.append(
                    Harmless.FAILS_OPENLY.note(f"the name {service.name} does not resolve: {reason}")
                )
        return service in new.uses

    async def _deploy(self, old: Converted, new: Converted, replicas: int | None) -> bool:
        """Deploy the difference of two conversions; return whether there is one."""
        if not old.is_ready or any(request.name not in self._rows for request in old.workloads):
            raise invalid(
                self._key, [Remark("spec", f"kubectl cannot change this part of the workload: {_BY_FILE}")]
            )
        if not new.is_ready:
            raise invalid(self._key, [*new.refusals, *map(_missing, new.waits)])
        self._staging.warnings += (remark.notice for remark in new.warnings if remark not in old.warnings)
        if (old.workloads, old.is_idle) == (new.workloads, new.is_idle):
            return False
        specs = _with_partners(self._staging.context.services.cluster, self._app, self._rows.values())
        requests = {
            item.name: replace(item, replicas=item.replicas or 1) for item in deployment_of(specs).workloads
        }
        counts: dict[str, int] = {spec.own_name: spec.replicas for spec in specs if not spec.replicas}
        earlier = {request.name: request for request in old.workloads}
        for request in new.workloads:
            base = earlier.pop(request.name, None)
            requests[request.name] = (
                replace(request, pod=UNSET)
                if base is None
                else _edited(requests[request.name], base, request)
            )
            if replicas is not None or new.is_idle != old.is_idle:
                counts[request.name] = 0 if new.is_idle else request.replicas
        for name in earlier:
            del requests[name]
            await self._staging.stop(self._rows[name])
        partners = requests.keys() - {request.name for request in new.workloads}
        deployment = DeployRequest(app=self._app, workloads=tuple(requests.values()))
        view = await self._staging.deploy(deployment, new.contents, counts, partners)
        self._staging.warnings += view.warnings
        return True

    async def _convert(self, manifest: Object) -> Converted:
        return convert(self._key, {**self._referable, self._key: manifest}, await self._options())

    async def _options(self) -> Options:
        """Return the options for both forms, which are converted as new: only their difference counts."""
        is_together = any(row.spec.together for row in self._rows.values())
        return Options(await self._staging.stored_secrets(), together=is_together)


def _missing(wait: Wait) -> Remark:
    return Remark(wait.path, f"needs {wait.needed}: create that first")


def _edited(live: SubmitRequest, before: SubmitRequest, after: SubmitRequest) -> SubmitRequest:
    fields = carried_over(*(msgspec.json.decode(msgspec.json.encode(item)) for item in (live, before, after)))
    request: SubmitRequest = body.read(SubmitRequest, msgspec.json.encode(fields))
    pod = request.pod
    if pod and not live.pod:
        pod = replace(_EXPOSED, services=pod.services)
    return replace(request, pod=UNSET if pod == _EXPOSED else pod)


def _has_names(row: WorkloadRecord) -> bool:
    return bool(row.spec.app and app_of(row.spec))


def _with_partners(cluster: ClusterState, app: str, rows: Iterable[WorkloadRecord]) -> list[WorkloadSpec]:
    """Return some workloads as they are deployed, with those of their application that share volumes."""
    others = (cluster.workloads[item] for item in cluster.names.of_app(app)) if app else ()
    sharing = [row for row in others if not row.stopping and any(volume.of for volume in row.spec.volumes)]
    owners = {volume.of for row in sharing for volume in row.spec.volumes}
    owning = [cluster.workloads[item] for name in owners if name for item in cluster.names.named(name)]
    partners = sorted(
        (row for row in (*sharing, *owning) if not row.stopping), key=lambda row: row.created_ms
    )
    newest = {row.spec.name: row for row in (*partners, *rows)}
    return [
        replace(cluster.whole_spec(row.workload_id, row.rollout.next), replicas=row.wanted)
        for row in newest.values()
    ]
