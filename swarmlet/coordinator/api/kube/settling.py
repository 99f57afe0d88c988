"""Stages the change of one object, and what follows from it for the workloads of its namespace.

The objects of the namespace are converted again. A workload is deployed only if its requests differ from the
last ones, and keeps its number of replicas unless its own object changes. The first deployment of an object
is only tried; ``starting.py`` makes it a moment later.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterator, Mapping, Sequence
from http import HTTPStatus
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from swarmlet.coordinator.api.kube.bodies import invalid, without_values
from swarmlet.coordinator.api.kube.edits import template_of
from swarmlet.coordinator.api.kube.records import Record, RecordState, state_of
from swarmlet.coordinator.api.kube.staging import Staging
from swarmlet.coordinator.api.kube.status import Object, StatusError, sentence_of
from swarmlet.errors import NotFoundError, SwarmletError, UsageError, WorkError
from swarmlet.manifests.kubernetes.convert import Converted, Options, convert, convert_all, deployment
from swarmlet.manifests.kubernetes.names import Key, app_of, namespace_of, secret_name
from swarmlet.manifests.kubernetes.objects import WORKLOAD_KINDS
from swarmlet.manifests.kubernetes.parts import Remark
from swarmlet.model.digest import sha256_hex
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.spec import Mode
from swarmlet.model.workload import ends_by_itself

#: The kinds that ``kubectl scale`` changes.
SCALED: Final = frozenset({"Deployment", "StatefulSet", "ReplicaSet", "ReplicationController"})
#: Why an object waits whose first deployment was tried, and is still to be made.
HELD: Final = ("starts in a moment, with the objects that follow it",)
#: Most earlier pod templates of an object.
_TEMPLATES: Final = 4


def is_restarted(before: Object, after: Object) -> bool:
    """Return whether a change asks for new replicas by an annotation, as ``kubectl rollout restart`` does."""
    old, new = (template_of(item).get("metadata", {}).get("annotations") for item in (before, after))
    return after["kind"] not in {"Pod", "Job", "CronJob"} and (old or {}) != (new or {})


class _Member(NamedTuple):
    """An object of the namespace that runs something: its record after the change, and its workloads now."""

    record: Record
    rows: Sequence[WorkloadRecord]
    result: Converted
    digest: str


class Settling:
    """The change of the object ``subject``; ``stored`` has all records as they are."""

    def __init__(self, staging: Staging, stored: Mapping[Key, Record], subject: Key) -> None:
        self._staging, self._stored, self._subject = staging, stored, subject
        self._cluster = staging.call.services.cluster
        self._records: dict[Key, Record] = {}
        self._members: dict[Key, _Member] = {}
        self._options = Options()
        self._is_starting = False
        for key, record in stored.items():
            state = state_of(record, self._cluster) if key.namespace == subject.namespace else None
            if state is RecordState.CURRENT:
                self._records[key] = record
            elif state is RecordState.GONE:
                staging.records[key] = None

    async def store(self, manifest: Object, rows: Sequence[WorkloadRecord]) -> None:
        """Stage a new or changed object, whose workloads are ``rows`` so far.

        Raises:
            StatusError: The object is invalid.
            SwarmletError: The cluster refuses its workloads, or those that use it.
        """
        key, staging = self._subject, self._staging
        before = self._records.get(key)
        now_ms = min([row.created_ms for row in rows], default=staging.call.services.clock.wall_ms())
        marks = staging.marks("", {row.spec.own_name for row in rows}, rows)
        record = before or Record(manifest={}, created_ms=now_ms, generation=0, marks=marks)
        is_changed = record.manifest.get("spec", 0) != manifest.get("spec")
        earlier = {key: record.manifest for key, record in self._records.items()}
        self._records[key] = replace(record, manifest=manifest, generation=record.generation + is_changed)
        result = (await self._convert())[key]
        if result.refusals:
            raise invalid(key, result.refusals)
        known: tuple[Remark, ...] = ()
        if before is not None and result.warnings:
            known = (await asyncio.to_thread(convert, key, earlier, self._options)).warnings
        staging.warnings += map(
            str, (*result.waits, *(item for item in result.warnings if item not in known))
        )
        if key.kind == "Secret":
            await self._set_secrets(result, before)
        staging.records[key] = self._records[key]
        await self._settle(is_changed=is_changed)
        if key in self._members:
            await self._steer(before)

    async def remove(self) -> None:
        """Stage the removal of an object's record; workloads that need the object run on, and say so."""
        self._records.pop(self._subject, None)
        if self._subject in self._stored:
            self._staging.records[self._subject] = None
        await self._convert()
        await self._settle(is_changed=False)

    async def start(self) -> None:
        """Stage the first deployment of the held objects; if it is refused, they wait and say why."""
        self._is_starting = True
        await self._convert()
        try:
            await self._settle(is_changed=False)
        except (UsageError, WorkError, NotFoundError, StatusError) as refusal:
            sentence = sentence_of(refusal) if isinstance(refusal, SwarmletError) else str(refusal)
            for key, member in self._members.items():
                staged = self._staging.records[key]
                if member.record.waits and staged and not staged.waits and staged.deployed != member.digest:
                    self._note(key, (sentence,))

    async def _convert(self) -> dict[Key, Converted]:
        namespace, workloads = self._subject.namespace, self._cluster.workloads
        manifests = {key: record.manifest for key, record in self._records.items()}
        others = set(self._rows_of_namespace()) - {*self._marked(), *self._stored_marks()}
        is_together = any(workloads[item].spec.together and workloads[item].spec.app for item in others)
        secrets = await self._staging.stored_secrets()
        self._options = Options(secrets, running_together=[namespace] * is_together)
        results = await asyncio.to_thread(convert_all, manifests, self._options)
        for key, record in self._records.items():
            # Somebody may have stopped or deployed a workload during the conversion.
            if key.kind in WORKLOAD_KINDS and state_of(record, self._cluster) is RecordState.CURRENT:
                rows = [workloads[item] for item in record.marks if item in workloads]
                self._members[key] = _Member(record, rows, results[key], _digest(key, results[key]))
        return results

    def _rows_of_namespace(self) -> Iterator[str]:
        for row in self._cluster.workloads.values():
            if not row.stopping and namespace_of(row.spec.app) == self._subject.namespace:
                yield row.workload_id

    def _marked(self) -> set[str]:
        return {item for record in self._records.values() for item in record.marks}

    def _stored_marks(self) -> Collection[str]:
        record = self._stored.get(self._subject)
        return () if record is None else record.marks

    async def _set_secrets(self, result: Converted, before: Record | None) -> None:
        """Store the values of a Secret as the cluster's secrets, and keep only its keys in the record."""
        key, record = self._subject, self._records[self._subject]
        self._records[key] = record = replace(record, manifest=without_values(record.manifest))
        for name, value in result.secrets.items():
            await self._staging.set_secret(name, value)
        names = {secret_name(*key[1:], name) for name in record.manifest.get("data", ())}
        earlier = {secret_name(*key[1:], name) for name in (before or record).manifest.get("data", ())}
        for name in sorted(earlier - names):
            await self._staging.remove_secret(name)

    # ---- workloads

    async def _settle(self, *, is_changed: bool) -> None:
        """Deploy the members whose requests changed; one that was refused before blocks no other object."""
        changed: list[Key] = []
        for key, member in self._members.items():
            waits = self._waits(key, member)
            is_kept = self._has_begun(member) and not (key == self._subject and is_changed)
            self._note(key, () if is_kept else waits)
            if not (waits or is_kept) and member.digest != member.record.deployed:
                changed.append(key)
        needed = [key for key in changed if self._is_needed(key)]
        try:
            await self._deploy(changed)
        except (UsageError, WorkError) as refusal:
            if needed == changed:
                raise
            await self._deploy(needed)
            for key in set(changed) - set(needed):
                self._note(key, (sentence_of(refusal),))

    def _is_needed(self, key: Key) -> bool:
        """Return whether the subject's change is refused if a member cannot be deployed."""
        member = self._members[key]
        is_well = member.record.waits in {(), HELD}
        if self._is_starting:
            return is_well
        is_affected = key == self._subject or self._subject in member.result.uses or is_well
        return self._subject in self._records and is_affected

    @staticmethod
    def _has_begun(member: _Member) -> bool:
        """Return whether a member is a task that has begun: no other object's change starts it again."""
        return any(ends_by_itself(row.spec) for row in member.rows)

    def _waits(self, key: Key, member: _Member) -> tuple[str, ...]:
        if key.kind == "Job" and member.result.is_idle:
            if member.rows and key == self._subject:
                raise invalid(key, [Remark("spec", "a Job that has begun cannot be suspended: delete it")])
            return ("spec: waits while it is suspended, or asks for no pods",)
        return tuple(map(str, (*member.result.refusals, *member.result.waits)))

    def _note(self, key: Key, waits: tuple[str, ...]) -> None:
        record = self._members[key].record
        self._staging.records[key] = replace(record, waits=waits)
        if waits and waits != HELD and record.waits in {(), HELD} and key != self._subject:
            self._staging.warnings.append(f"{key} stays as it is: {waits[0]}")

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
            self._note(key, HELD)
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
            self._staging.warnings += (
                f"{item.name}: {item.detail}" for item in view.items if "stays behind" in item.detail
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
        rows = [self._cluster.workloads[item] for item in set(self._rows_of_namespace()) - self._marked()]
        for key, member in members.items():
            new_names = set(_names(member)) - {row.spec.own_name for row in member.rows}
            for name in new_names & {row.spec.own_name for row in rows}:
                message = f"{key} would be the workload {name}, which exists: delete that, or rename this"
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
        marks = self._staging.marks(app, names, member.rows)
        self._staging.records[key] = replace(member.record, waits=(), marks=marks, deployed=member.digest)
        self._keep_template(key)

    def _keep_template(self, key: Key) -> None:
        """Keep the pod template of a member that this change gives a new version, for ``rollout undo``."""
        member, record = self._members[key], self._staging.records[key]
        first = next((row for row in member.rows if [row.spec.own_name] == _names(member)[:1]), None)
        if record is None or key.kind in {"Pod", "Job", "CronJob"}:
            return
        version = 1 if first is None else self._staging.version_of(first) or first.version
        templates = record.templates | {version: template_of(record.manifest)}
        self._staging.records[key] = replace(record, templates=dict(sorted(templates.items())[-_TEMPLATES:]))

    async def _steer(self, before: Record | None) -> None:
        """Scale or restart the subject's workloads, unless this change deploys them."""
        key, staging = self._subject, self._staging
        member, record = self._members[key], staging.records[key]
        if record is None:
            return
        is_deployed = record.deployed != (before.deployed if before else "")
        replicas = record.manifest.get("spec", {}).get("replicas", 1)
        restarts = before is not None and is_restarted(before.manifest, record.manifest) and not record.waits
        for row in member.rows:
            if not is_deployed and key.kind in SCALED and _is_scalable(row) and row.wanted != replicas:
                await staging.scale(row, replicas)
            if restarts and staging.version_of(row) is None and row.workload_id in record.marks:
                await staging.restart(row, replicas if key.kind in SCALED else None)
        if restarts:
            self._keep_template(key)


def _is_scalable(row: WorkloadRecord) -> bool:
    return row.spec.mode is not Mode.SINGLETON


def _names(member: _Member) -> list[str]:
    return [request.name for request in member.result.workloads]


def _digest(key: Key, result: Converted) -> str:
    """Return a digest of an object's requests, without a number of replicas that scaling sets."""
    requests = [
        replace(request, replicas=1) if key.kind in SCALED else request for request in result.workloads
    ]
    is_suspended = result.is_idle and key.kind not in SCALED
    return sha256_hex(msgspec.json.encode((requests, is_suspended), order="sorted"))[:32]
