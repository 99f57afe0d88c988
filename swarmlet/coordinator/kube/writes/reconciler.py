"""Stages the change of one object, and what follows from it for the workloads of its namespace.

The objects that it can affect are converted again. A workload is deployed only if its requests differ from
the last ones, and keeps its number of replicas unless its own object changes. The first deployment of an
object is only tried; ``delayed_start.py`` makes it a moment later.
"""

from __future__ import annotations

import asyncio
import base64
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from http import HTTPStatus
from typing import Final, NamedTuple

from msgspec.structs import replace

from swarmlet.coordinator.kube.conversion import (
    SCALED,
    affected,
    converted,
    digest_of,
    services_of,
    with_partners,
)
from swarmlet.coordinator.kube.protocol.status import Object, StatusError, sentence_of
from swarmlet.coordinator.kube.records import Record, RecordState, state_of
from swarmlet.coordinator.kube.views.values import template_in
from swarmlet.coordinator.kube.writes.bodies import invalid, without_values
from swarmlet.coordinator.kube.writes.immutable import refuse_immutable
from swarmlet.coordinator.kube.writes.staging import Staging
from swarmlet.coordinator.scheduling.shared_volumes import rows_of
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.names import is_over
from swarmlet.errors import NotFoundError, SwarmletError, UsageError, WorkError
from swarmlet.manifests.kubernetes.convert import Converted, Options, deployment
from swarmlet.manifests.kubernetes.deployed import Deployed
from swarmlet.manifests.kubernetes.files import unrendered
from swarmlet.manifests.kubernetes.names import HELM_RELEASE, Key, app_of, namespace_of, secret_name
from swarmlet.manifests.kubernetes.object_reader import Remark, Topic
from swarmlet.manifests.kubernetes.objects import WORKLOAD_KINDS
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.rollout import EXCHANGING
from swarmlet.model.spec import Mode
from swarmlet.model.volumes import key_of
from swarmlet.model.warning_classes import Harmless, WarningText
from swarmlet.model.workload import ends_by_itself

#: Why an object waits whose first deployment was tried, and is still to be made.
HELD: Final = ("starts in a moment, together with the objects that are applied after it",)


def is_restarted(before: Object, after: Object) -> bool:
    """Return whether a change asks for new replicas by an annotation, as ``kubectl rollout restart`` does."""
    old, new = (template_in(item).get("metadata", {}).get("annotations") for item in (before, after))
    return after["kind"] not in {"Pod", "Job", "CronJob"} and (old or {}) != (new or {})


def is_paused(manifest: Object) -> bool:
    """Return whether the changes of an object wait, as after ``kubectl rollout pause``."""
    return manifest["kind"] == "Deployment" and manifest.get("spec", {}).get("paused") is True


def current_records(staging: Staging, stored: Mapping[Key, Record], namespace: str) -> dict[Key, Record]:
    """Return the records of a namespace that still count, and stage the removal of those that are gone."""
    records = {}
    for key, record in stored.items():
        state = state_of(record, staging.context.services.cluster) if key.namespace == namespace else None
        if state is RecordState.CURRENT:
            records[key] = record
        elif state is RecordState.GONE:
            staging.records[key] = None
    return records


async def options_for(staging: Staging, namespace: str) -> Options:
    """Return the facts around the records of a namespace."""
    cluster = staging.context.services.cluster
    return Options(
        await staging.stored_secrets(),
        volumes=_stored_volumes(cluster, namespace),
        deployed=_deployed_in(cluster),
    )


def _deployed_in(cluster: ClusterState) -> Deployed:
    """Return the workloads of a cluster."""
    rows = sorted(cluster.listed.values(), key=lambda row: row.created_ms)
    return Deployed(
        running=(row.spec for row in rows if not (row.stopping or is_over(cluster, row))),
        ended=(row.spec for row in rows if not row.stopping),
        stopped=(row.spec for row in rows),
    )


def _stored_volumes(cluster: ClusterState, namespace: str) -> set[str]:
    keys = (
        key_of(row.spec, 0, volume)
        for row in rows_of(cluster, cluster.apps.find_instance(app_of(namespace)))
        for volume in row.spec.volumes
    )
    return {key[2] for key in keys if cluster.homes.copies(key)}


def _unrecorded(cluster: ClusterState, namespace: str, records: Iterable[Record]) -> list[WorkloadRecord]:
    """Return the workloads of a namespace that belong to none of its records."""
    recorded = {item for record in records for item in record.fingerprints}
    rows = (row for item, row in cluster.listed.items() if item not in recorded and not row.stopping)
    return [row for row in rows if namespace_of(row.spec.app) == namespace]


class _Member(NamedTuple):
    """An object of the namespace that runs something: its record after the change, and its workloads now."""

    record: Record
    rows: Sequence[WorkloadRecord]
    result: Converted
    digest: str


class Reconciler:
    """The change of the object ``subject``; ``stored`` has all records as they are."""

    def __init__(self, staging: Staging, stored: Mapping[Key, Record], subject: Key) -> None:
        self._staging, self._stored, self._subject = staging, stored, subject
        self._cluster = staging.context.services.cluster
        self._before = current_records(staging, stored, subject.namespace)
        self._records = dict(self._before)
        self._members: dict[Key, _Member] = {}
        self._options = Options()
        self._is_starting = False

    async def store(self, manifest: Object, rows: Sequence[WorkloadRecord]) -> None:
        """Stage a new or changed object, whose workloads are ``rows`` so far.

        Raises:
            StatusError: The object is invalid.
            SwarmletError: The cluster refuses its workloads, or those that use it.
        """
        key, staging = self._subject, self._staging
        if action := next(unrendered(manifest), None):
            raise invalid(key, [action])
        before = self._records.get(key)
        if before is not None:
            await refuse_immutable(staging.context, key, before.manifest, manifest)
        now_ms = min([row.created_ms for row in rows], default=staging.context.services.clock.wall_ms())
        fingerprints = staging.fingerprints("", {row.spec.own_name for row in rows}, rows)
        record = before or Record(manifest={}, created_ms=now_ms, generation=0, fingerprints=fingerprints)
        self._records[key] = record.with_manifest(manifest)
        is_changed = self._records[key].generation != record.generation
        result = (await self._convert())[key]
        if result.refusals:
            raise invalid(key, result.refusals)
        known: tuple[Remark, ...] = ()
        if before is not None and result.warnings:
            unchanged = self._options._replace(edited=())
            known = (await asyncio.to_thread(converted, self._before, [key], unchanged))[key].warnings
            if key in self._options.edited:
                known = tuple(remark for remark in known if remark.topic is not Topic.OLD_POD_FIRST)
        news = (item for item in result.warnings if item not in known and item.topic is not Topic.NO_PODS_YET)
        staging.warnings += (Harmless.STATE.note(str(wait)) for wait in result.waits)
        staging.warnings += (remark.notice for remark in news)
        if key in self._options.edited and key.kind in WORKLOAD_KINDS:
            staging.warnings += await asyncio.to_thread(self._news_of_services)
        if key.kind == "Secret":
            await self._set_secrets(result, before)
        staging.records[key] = self._records[key]
        await self._reconcile(is_changed=is_changed)
        if key in self._members:
            await self._scale_or_restart(before)

    def _news_of_services(self) -> list[WarningText]:
        """Return the warnings that Services get by the subject's pods, which kubectl may send after them."""
        keys = services_of(self._subject, self._records)
        before, after = (converted(records, keys, self._options) for records in (self._before, self._records))
        return [
            remark.row.note(f"{key}: {remark}")
            for key in keys
            for remark in after[key].warnings
            if remark not in before[key].warnings and remark.topic is not Topic.NO_PODS_YET
        ]

    async def remove(self) -> None:
        """Stage the removal of an object's record; workloads that need the object run on, and say so."""
        self._records.pop(self._subject, None)
        if self._subject in self._stored:
            self._staging.records[self._subject] = None
        await self._convert()
        await self._reconcile(is_changed=False)

    async def start(self) -> None:
        """Stage the deployment of the objects that are held or wait; one that is refused says why."""
        self._is_starting = True
        await self._convert()
        await self._reconcile(is_changed=False)

    async def _convert(self) -> dict[Key, Converted]:
        """Convert the subject, the objects that its change can affect, and those that wait."""
        self._options = await options_for(self._staging, self._subject.namespace)
        edited = set(filter(self._has_new_pod, self._records))
        self._options = self._options._replace(edited=edited)
        results = await asyncio.to_thread(self._converted)
        for key in sorted(key for key in results if key.kind in WORKLOAD_KINDS):
            record, workloads = self._records[key], self._cluster.workloads
            # Somebody may have stopped or deployed a workload during the conversion.
            if state_of(record, self._cluster) is RecordState.CURRENT:
                rows = [workloads[item] for item in record.fingerprints if item in workloads]
                self._members[key] = _Member(record, rows, results[key], digest_of(key, results[key]))
        return results

    def _has_new_pod(self, key: Key) -> bool:
        """Return whether an object's pod changes now, or has a change that waits."""
        record = self._records[key]
        template = template_in(record.manifest)
        if record.waits and record.templates and template not in record.templates.values():
            return True
        before = template_in(self._before[key].manifest) if key in self._before else {}
        return before.get("spec") != template.get("spec") or (key.kind != "Pod" and before != template)

    def _converted(self) -> dict[Key, Converted]:
        records, options = self._records, self._options
        keys = {key for key, record in records.items() if record.waits}
        if not self._is_starting:
            keys = {key for key in keys if records[key].waits != HELD} | (records.keys() & {self._subject})
            keys |= affected([self._subject], self._before, records, options)
        return converted(records, with_partners(keys, records), options)

    async def _set_secrets(self, result: Converted, before: Record | None) -> None:
        """Store the values of a Secret as the cluster's secrets, and keep only its keys in the record."""
        key, record = self._subject, self._records[self._subject]
        manifest = without_values(record.manifest)
        keys = {secret_name(*key[1:], name): name for name in manifest.get("data", ())}
        names = keys.keys()
        readable = {name: version for name, version in record.readable.items() if name in keys.values()}
        values = {name: text for name, text in record.values.items() if name in keys.values()}
        if values and manifest.get("type") != HELM_RELEASE:
            raise invalid(
                key, [Remark("type", "the type is immutable: delete the Secret, and create a new one")]
            )
        for name, value in result.secrets.items():
            if manifest.get("type") == HELM_RELEASE:
                values[keys[name]] = base64.b64encode(value).decode()
            else:
                readable[keys[name]] = await self._staging.set_secret(name, value)
        self._records[key] = replace(record, manifest=manifest, readable=readable, values=values)
        earlier = {secret_name(*key[1:], name) for name in (before or record).manifest.get("data", ())}
        for name in sorted(earlier - names):
            await self._staging.remove_secret(name)

    # ---- workloads

    async def _reconcile(self, *, is_changed: bool) -> None:
        """Deploy the members whose requests changed; one that is refused blocks no unrelated change."""
        changed: list[Key] = []
        for key, member in self._members.items():
            waits, is_own = self._waits(key, member), key == self._subject
            is_kept = self._has_begun(member) and not (is_own and is_changed)
            self._set_waits(key, () if is_kept else waits)
            # An idle object of  stratoswarm deploy  has no workload, and gets one by a change of its own.
            stays_idle = member.result.is_idle and not (member.rows or member.record.waits or is_own)
            if not (waits or is_kept or stays_idle) and member.digest != member.record.deployed:
                changed.append(key)
        needed = [key for key in changed if self._is_needed(key)]
        optional = [key for key in changed if key not in needed]
        await self._deploy([*needed, *await self._accepted(needed, optional)])

    def _is_needed(self, key: Key) -> bool:
        """Return whether the subject's change is refused if a member cannot be deployed."""
        member = self._members[key]
        is_affected = key == self._subject or self._subject in member.result.uses
        is_stored = self._subject in self._records and not self._is_starting
        return is_stored and (is_affected or member.record.waits in {(), HELD})

    async def _accepted(self, certain: list[Key], keys: list[Key]) -> list[Key]:
        """Return those of ``keys`` that the cluster accepts beside ``certain``; the others say why not."""
        try:
            await self._stage([*certain, *keys] if keys else (), is_trial=True)
        except (UsageError, WorkError, NotFoundError, StatusError) as refusal:
            if keys[1:]:
                first = await self._accepted(certain, keys[: len(keys) // 2])
                return first + await self._accepted(certain + first, keys[len(keys) // 2 :])
            self._set_waits(
                keys[0], (sentence_of(refusal) if isinstance(refusal, SwarmletError) else str(refusal),)
            )
            return []
        return keys

    @staticmethod
    def _has_begun(member: _Member) -> bool:
        """Return whether a member is a task that has begun: no other object's change starts it again."""
        return any(ends_by_itself(row.spec) for row in member.rows)

    def _waits(self, key: Key, member: _Member) -> tuple[str, ...]:
        if key.kind == "Job" and member.result.is_idle:
            if member.rows and key == self._subject:
                raise invalid(
                    key, [Remark("spec", "a Job that has started cannot be suspended: delete it instead")]
                )
            return ("spec: does not start while it is suspended or requests no pods",)
        is_new = member.result.is_ready and member.digest != member.record.deployed
        if is_new and is_paused(member.record.manifest):
            return (
                (
                    "spec.paused: changes are not applied until you run  kubectl rollout resume"
                    f" deploy/{key.name}"
                ),
            )
        return tuple(map(str, (*member.result.refusals, *member.result.waits)))

    def _set_waits(self, key: Key, waits: tuple[str, ...]) -> None:
        record = self._members[key].record
        self._staging.records[key] = replace(record, waits=waits)
        if waits and waits != HELD and record.waits in {(), HELD} and key != self._subject:
            self._staging.warnings.append(Harmless.AS_BEFORE.note(f"{key} is left unchanged: {waits[0]}"))

    def _app(self, member: _Member) -> str:
        return member.rows[0].spec.app if member.rows else app_of(self._subject.namespace)

    def _is_held(self, key: Key) -> bool:
        member = self._members[key]
        is_first = not (member.record.deployed or self._has_begun(member))
        return is_first and not (self._is_starting or self._staging.is_dry_run)

    async def _deploy(self, changed: Sequence[Key]) -> None:
        held = [key for key in changed if self._is_held(key)]
        if held:
            await self._stage(changed, is_trial=True)
        for key in held:
            self._set_waits(key, HELD)
        await self._stage([key for key in changed if key not in held], is_trial=False)

    async def _stage(self, changed: Sequence[Key], *, is_trial: bool) -> None:
        for app in dict.fromkeys(self._app(self._members[key]) for key in changed):
            members = self._with_partners(
                [key for key in changed if self._app(self._members[key]) == app], app
            )
            begun = [key for key in members if key not in changed and self._has_begun(members[key])]
            untouched = list(members) if is_trial else begun
            self._refuse_taken_names(members)
            results = [member.result for member in members.values()]
            view = await self._staging.deploy(
                replace(deployment(self._subject.namespace, results), app=app),
                {digest: content for result in results for digest, content in result.contents.items()},
                dict(count for key in members for count in self._counts(key)),
                [name for key in untouched for name in _names(members[key])],
            )
            self._staging.warnings += view.warnings
            self._staging.warnings += (
                Harmless.KEEPS_MORE.note(f"{item.name}: {item.detail}")
                for item in view.items
                if item.left_volumes
            )
            for key in members.keys() - set(untouched):
                await self._record_deployment(key, app)

    def _with_partners(self, keys: Collection[Key], app: str) -> dict[Key, _Member]:
        """Return some members with all that share claims with them, as one of those owns the volume."""
        able = {
            key: member
            for key, member in sorted(self._members.items())
            if self._app(member) == app and member.result.is_ready and (member.rows or key in keys)
        }
        chosen: set[Key] = set(keys)
        while True:
            claims = {claim for key in chosen for claim in able[key].result.claims}
            partners = {key for key, member in able.items() if member.result.claims & claims}
            if partners <= chosen:
                return {key: member for key, member in able.items() if key in chosen}
            chosen |= partners

    def _refuse_taken_names(self, members: Mapping[Key, _Member]) -> None:
        """Refuse a workload that has the name of another object's, which a deployment would replace."""
        rows = _unrecorded(self._cluster, self._subject.namespace, self._records.values())
        for key, member in members.items():
            new_names = set(_names(member)) - {row.spec.own_name for row in member.rows}
            for name in new_names & {row.spec.own_name for row in rows}:
                message = (
                    f"{key} needs the workload name {name}, which is in use: delete that workload, or rename"
                    " this object"
                )
                raise StatusError(HTTPStatus.CONFLICT, message, "AlreadyExists")

    def _counts(self, key: Key) -> Iterator[tuple[str, int]]:
        member = self._members[key]
        wanted = {row.spec.own_name: row.wanted for row in member.rows if _is_scalable(row)}
        for name in _names(member):
            if key.kind in SCALED and key != self._subject and name in wanted:
                yield name, wanted[name]
            elif member.result.is_idle:
                yield name, 0

    async def _record_deployment(self, key: Key, app: str) -> None:
        member, names = self._members[key], _names(self._members[key])
        for row in member.rows:
            if row.spec.own_name not in names:
                await self._staging.stop(row)
        fingerprints = self._staging.fingerprints(app, names, member.rows)
        self._staging.records[key] = replace(
            member.record, waits=(), fingerprints=fingerprints, deployed=member.digest
        )
        self._keep_template(key)

    def _keep_template(self, key: Key) -> None:
        member, record = self._members[key], self._staging.records[key]
        first = next((row for row in member.rows if [row.spec.own_name] == _names(member)[:1]), None)
        if record is not None:
            self._staging.records[key] = self._staging.with_template(record, first)

    async def _scale_or_restart(self, before: Record | None) -> None:
        """Scale or restart the subject's workloads, unless this change deploys them."""
        key, staging = self._subject, self._staging
        member, record = self._members[key], staging.records[key]
        if record is None:
            return
        if is_paused(record.manifest):
            staging.warnings += map(Harmless.STATE.note, _while_paused(member, record))
        is_deployed = record.deployed != (before.deployed if before else "")
        replicas = record.manifest.get("spec", {}).get("replicas", 1)
        restarts = before is not None and is_restarted(before.manifest, record.manifest) and not record.waits
        for row in member.rows:
            if not is_deployed and key.kind in SCALED and _is_scalable(row) and row.wanted != replicas:
                await staging.scale(row, replicas)
            if restarts and staging.version_of(row) is None and row.workload_id in record.fingerprints:
                await staging.restart(row, replicas if key.kind in SCALED else None)
        if restarts:
            self._keep_template(key)


def _while_paused(member: _Member, record: Record) -> Iterator[str]:
    """Yield what waits in a paused object, and what does not."""
    yield from record.waits if member.result.is_ready and record.waits != HELD else ()
    for row in (row for row in member.rows if row.rollout.phase in EXCHANGING):
        yield f"the update in progress continues; to pause it, run  stratoswarm update pause {row.spec.name}"


def _is_scalable(row: WorkloadRecord) -> bool:
    return row.spec.mode is not Mode.SINGLETON


def _names(member: _Member) -> list[str]:
    return [request.name for request in member.result.workloads]
