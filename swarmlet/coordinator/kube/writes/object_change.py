"""Decides what the change of one object is: a manifest to store, or an edit of workloads of other origin."""

from __future__ import annotations

import copy
from collections.abc import Iterator, Mapping, Sequence
from http import HTTPStatus
from typing import Any, Final, Self

from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.kube import mirror, redaction, secret_values
from swarmlet.coordinator.kube.conversion import SCALED
from swarmlet.coordinator.kube.owners import Owner
from swarmlet.coordinator.kube.protocol import ownership, patches
from swarmlet.coordinator.kube.protocol.status import Object, StatusError, bad_request, sentence_of
from swarmlet.coordinator.kube.records import Record, RecordState, records_of, state_of
from swarmlet.coordinator.kube.views.controllers import REVISION
from swarmlet.coordinator.kube.views.plain_objects import CHANGES
from swarmlet.coordinator.kube.views.values import mapping, template_in, with_defaults
from swarmlet.coordinator.kube.writes import authors, bodies, kept_values
from swarmlet.coordinator.kube.writes.reconciler import Reconciler
from swarmlet.coordinator.kube.writes.removal import remove
from swarmlet.coordinator.kube.writes.staging import Staging
from swarmlet.coordinator.kube.writes.workload_edits import WorkloadEdit, note_metadata
from swarmlet.coordinator.sealing.copied_values import copied_values
from swarmlet.errors import Code, error
from swarmlet.manifests.kubernetes.names import Key
from swarmlet.manifests.kubernetes.object_reader import Remark, part_of
from swarmlet.manifests.kubernetes.objects import WORKLOAD_KINDS
from swarmlet.manifests.kubernetes.services import Service
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.steps import steps_of
from swarmlet.model.warning_classes import Harmless

#: The kinds as which the workloads of other kinds are shown after a ``deploy`` that stored no records.
_SHOWN_AS: Final = {
    "Pod": ("Deployment", "Job"),
    "ReplicaSet": ("Deployment",),
    "ReplicationController": ("Deployment",),
}


async def check_preconditions(context: Context, key: Key, live: Object, metadata: Mapping[str, Any]) -> None:
    """Raise a conflict if ``metadata`` is that of another object, or of an earlier form of this one."""
    uid, version = metadata.get("uid"), metadata.get("resourceVersion")
    is_current = not version or version == live["metadata"]["resourceVersion"]
    if (uid and uid != live["metadata"]["uid"]) or not (
        is_current or not await mirror.has_changed_since(context, key, str(version))
    ):
        failure = error(Code.OBJECT_CHANGED, name=str(key))
        raise StatusError(HTTPStatus.CONFLICT, sentence_of(failure))


class ObjectChange:
    """The change of the object ``key``, made by :meth:`begin`.

    Attributes:
        live: The object as it is shown before the change; ``None`` if there is none.
        rows: Its workloads, that of the first container first.
        result: The object after the change.
    """

    def __init__(
        self,
        staging: Staging,
        key: Key,
        stored: Mapping[Key, Record],
        live: Object | None,
        rows: Sequence[WorkloadRecord],
    ) -> None:
        self._staging, self._context, self._key, self._stored = staging, staging.context, key, stored
        self.live, self.rows = live, rows
        self.result: Object = {}
        record = stored.get(key)
        state = RecordState.GONE if record is None else state_of(record, self._context.services.cluster)
        self._record = record if state is RecordState.CURRENT else None

    @classmethod
    async def begin(cls, context: Context, key: Key, body: object, *, is_dry_run: bool) -> Self:
        """Read an object, its record and its workloads; ``body`` is that of the request."""
        stored = dict(await records_of(context))
        live, owner = await mirror.find(context, key), (await mirror.owners_of(context)).by_key.get(key)
        staging = Staging(context, is_dry_run=is_dry_run)
        staging.sent = frozenset(kept_values.texts_in(body))
        for name, text in secret_values.sent_values(body).items() if key.kind == "Secret" else ():
            if not text and await secret_values.has_value(context, key, stored.get(key), name):
                staging.warnings.append(
                    Harmless.KEEPS_MORE.note(
                        f"{name} is empty, so its previous value is kept: to delete the value, remove the key"
                    )
                )
        return cls(staging, key, stored, live, owner.rows if owner else ())

    @property
    def is_unmanaged(self) -> bool:
        """Whether the object stands for workloads that were deployed by other means."""
        return bool(self.rows) and self._record is None

    @property
    def exists(self) -> bool:
        """Whether the object exists; a namespace that only its objects imply may still be created."""
        is_implied = self._key.kind == "Namespace" and self._record is None
        return self.live is not None and not is_implied

    @property
    def warnings(self) -> list[str]:
        """The sentences for the sender, each once."""
        return list(dict.fromkeys(self._staging.warnings))

    def base(self) -> Object:
        """Return the form of an existing object to which a patch applies."""
        live = self.live or {}
        if self._record is None:
            return {name: part for name, part in live.items() if name != "status"}
        shown: Object = {"metadata": {name: live["metadata"][name] for name in ("uid", "resourceVersion")}}
        if self._key.kind in SCALED:
            shown["spec"] = {"replicas": live["spec"]["replicas"]}
        return {**patches.merge_patch(self._record.manifest, shown)}

    async def check(self, metadata: Mapping[str, Any]) -> None:
        """Raise a conflict if ``metadata`` is not that of the object as it is."""
        if self.live is not None:
            await check_preconditions(self._context, self._key, self.live, metadata)

    # ---- changes

    async def adopt(self) -> None:
        """Give a new object the workloads of other origin that have its name, and show as another kind."""
        owners = (await mirror.owners_of(self._context)).by_key
        for kind in () if self.live else _SHOWN_AS.get(self._key.kind, ()):
            owner = owners.get(self._key._replace(kind=kind))
            if owner is not None and not owner.is_current:
                self.rows = owner.rows
                self._staging.records[owner.key] = None

    async def put(self, body: Object, manager: str, *, is_whole: bool = False) -> None:
        """Stage a new form of the object; one that ``is_whole`` replaces workloads of other origin too."""
        manifest = bodies.manifest_of(self._key, body)
        before = bodies.manifest_of(self._key, self.base()) if self.live else {}
        bodies.restore_hidden(self._key, manifest, before)
        await self._stage(before, ownership.updated(before, manifest, manager), is_whole=is_whole)

    async def replace(self, body: Object, manager: str) -> None:
        """Stage a replacement; one with a ``uid`` was read from here, and only its changes count."""
        if not body["metadata"].get("uid"):
            return await self.put(body, manager, is_whole=True)
        shown, wanted = (
            with_defaults(bodies.manifest_of(self._key, item)) for item in (self.live or {}, body)
        )
        shown.pop(CHANGES, None)
        bodies.restore_hidden(self._key, wanted, shown)
        return await self.put(patches.merge_patch(self.base(), patches.difference(shown, wanted)), manager)

    async def apply(self, body: Object, manager: str, *, force: bool) -> None:
        """Stage a manifest that is applied on the server's side."""
        manifest = bodies.manifest_of(self._key, body)
        before = bodies.manifest_of(self._key, self.base()) if self.live else {}
        bodies.restore_hidden(self._key, manifest, before)
        is_whole = not body["metadata"].get("uid")
        try:
            live = {} if is_whole and self._record is None else before
            manifest = ownership.applied(live, manifest, manager, force=force)
        except patches.PatchError as fault:
            raise bad_request(f"the manifest cannot be applied: {fault}") from None
        except ownership.FieldConflictError as refusal:
            raise _conflict(refusal.conflicts) from None
        await self._stage(before, bodies.manifest_of(self._key, manifest), is_whole=is_whole)

    async def undo(self, body: Object, manager: str) -> None:
        """Stage the return to an earlier pod template, with the values that the sender does not see."""
        wanted = with_defaults(template_in(bodies.manifest_of(self._key, body)))
        for revision, earlier in await self._revisions(body):
            if with_defaults(template_in(redaction.shown(earlier, self._context.role))) != wanted:
                continue
            rollout = self.rows[0].rollout
            if self.is_unmanaged and revision == (rollout.good or rollout.previous) and not self.rows[1:]:
                self.result = self._predicted(self.base(), earlier)
                return await self._staging.revert(self.rows[0])  # also what the template does not show
            return await self._put_earlier(earlier, manager)
        return await self.put(body, manager)

    async def _put_earlier(self, earlier: Object, manager: str) -> None:
        """Stage a template that ran with its values before, unless its ConfigMaps may have changed since."""
        access, before = self._context.access, bodies.manifest_of(self._key, self.base())
        returning = kept_values.values_in(earlier) - kept_values.values_in(before)
        if returning and kept_values.uses_config(earlier) and not kept_values.may_read(access):
            raise kept_values.refusal(access, self._key, "its variables")
        await self._stage(before, ownership.updated(before, earlier, manager), is_whole=False, has_run=True)

    async def _revisions(self, body: Object) -> list[tuple[int, Object]]:
        """Return the object with each of its earlier templates, the newest first."""
        kind = "ReplicaSet" if self._key.kind == "Deployment" else "ControllerRevision"
        revisions = _templates(
            self.live or {}, await mirror.objects_of(self._context, kind, self._key.namespace)
        )
        return [
            (number, bodies.manifest_of(self._key, body | {"spec": body["spec"] | {"template": template}}))
            for number, template in sorted(revisions, key=lambda pair: -pair[0])
            if self.rows and number != self.rows[0].version
        ]

    async def _stage(
        self, before: Object, manifest: Object, *, is_whole: bool, has_run: bool = False
    ) -> None:
        key, staging = self._key, self._staging
        if key.kind == "Secret":
            manifest = secret_values.with_kept_values(manifest, before)
        if self.live and key.kind in WORKLOAD_KINDS and not (self.rows or self._record):
            sentence = (
                "the object is generated from a template: change spec.template of its workload with  kubectl"
                " edit"
            )
            field = "spec" if manifest.get("spec") != before.get("spec") else "metadata"
            raise bodies.invalid(key, [Remark(field, sentence)])
        if key.kind in WORKLOAD_KINDS and not (has_run or kept_values.may_read(self._context.access)):
            self._check_kept(before, manifest, is_edit=self.is_unmanaged and not is_whole)
        if self.is_unmanaged and not is_whole:
            await WorkloadEdit(staging, key, self.rows, self._referable()).edit(before, manifest)
            if manifest["metadata"] != before["metadata"]:
                note_metadata(staging, key, manifest, self.rows, self._stored.get(key))
        elif scope := self._context.access.scope:
            raise error(Code.OUTSIDE_THE_SCOPE, user=self._context.access.shown, scope=scope)
        else:
            if self.is_unmanaged:
                staging.warnings.append(
                    Harmless.AS_WRITTEN.note(
                        f"{key} was not deployed with kubectl, and now follows this manifest"
                    )
                )
            await Reconciler(staging, self._stored, key).store(manifest, self.rows)
            await self._follow_service(manifest)
        self.result = self._predicted(
            before, bodies.without_values(manifest) if key.kind == "Secret" else manifest
        )

    def _check_kept(self, before: Object, after: Object, *, is_edit: bool) -> None:
        """Refuse a change that could show sealed values; an edit also keeps some that no object shows."""
        access, configs = self._context.access, authors.configs_in(self._stored, self._key.namespace)
        known = self._staging.sent | authors.known_values(self._record, access)
        part = kept_values.exposing(before, after, configs, known)
        cluster = self._context.services.cluster
        for spec in (cluster.whole_spec(row.workload_id, row.rollout.next) for row in self.rows if is_edit):
            gone = kept_values.values_in(before) - kept_values.values_in(after) - known
            if gone & copied_values(spec):
                part = part or "a variable whose value also appears in a command"
            if {value for step in steps_of(spec) for value in step.env.values() if value} - known:
                part = part or kept_values.changed_program(before, after, configs, configs)
        if part:
            raise kept_values.refusal(access, self._key, part)

    async def _follow_service(self, after: Object | None) -> None:
        """Carry a Service's change over to workloads of other origin, unless it selects an applied one."""
        if self._key.kind != "Service":
            return
        before = self._record.manifest if self._record else None
        owners = (await mirror.owners_of(self._context)).by_key.values()
        selected = [owner for owner in owners if owner.key.namespace == self._key.namespace]
        if any(owner.is_current and _selects(after, owner) for owner in selected):
            after = None
        for owner in (owner for owner in selected if not owner.is_current):
            view = await mirror.find(self._context, owner.key)
            if view is not None and (_selects(before, owner) or _selects(after, owner)):
                editing = WorkloadEdit(self._staging, owner.key, owner.rows, {})
                if await editing.follow(bodies.manifest_of(owner.key, view), self._key, before, after):
                    after = None  # its ports lead to one workload

    def _referable(self) -> dict[Key, Object]:
        """Return the objects to which a pod can refer."""
        namespace = self._key.namespace
        kinds = {"ConfigMap", "Secret", "PersistentVolumeClaim"}
        stored = self._stored.items()
        return {
            key: item.manifest for key, item in stored if key.namespace == namespace and key.kind in kinds
        }

    def _predicted(self, before: Object, after: Object) -> Object:
        """Return the object as it will be shown: what the server adds to it stays."""
        if self.live is None:
            return after | {"metadata": after["metadata"] | {"creationTimestamp": None}}
        return {**patches.merge_patch(self.live, patches.difference(before, after))}

    async def remove(self) -> None:
        """Stage the deletion of the object."""
        await remove(self._staging, self._stored, self._key, self.rows)
        await self._follow_service(None)

    async def commit(self) -> None:
        """Apply what was staged, and read the object again."""
        access, cluster = self._context.access, self._context.services.cluster
        for spec in () if kept_values.may_read(access) else self._staging.new_versions():
            authors.check_image(cluster, self._stored, spec, access, self._staging.sent)
        await self._staging.commit(self._key, self._stored)
        if not self._staging.is_dry_run:
            self.result = await mirror.find(self._context, self._key) or self.result


def _selects(service: Object | None, owner: Owner) -> bool:
    labels = mapping(owner.template(), "metadata", "labels")
    return Service(owner.key, part_of(mapping(service, "spec"))).matches(owner.key, labels)


def _templates(owner: Object, revisions: Sequence[Object]) -> Iterator[tuple[int, Object]]:
    for revision in revisions:
        metadata = revision["metadata"]
        if any(item["uid"] == owner["metadata"]["uid"] for item in metadata.get("ownerReferences", ())):
            template = copy.deepcopy(revision.get("data", revision)["spec"]["template"])
            template.pop("$patch", None)
            template.get("metadata", {}).get("labels", {}).pop("pod-template-hash", None)
            yield int(revision.get("revision") or metadata["annotations"][REVISION]), template


def _conflict(conflicts: Sequence[tuple[str, str]]) -> StatusError:
    causes = [
        {"reason": "FieldManagerConflict", "message": f'conflict with "{manager}"', "field": field}
        for manager, field in conflicts
    ]
    named = "; ".join(f"{manager} has set {field}" for manager, field in conflicts[:20])
    message = f"{named}: remove those fields from the manifest, or add  --force-conflicts"
    return StatusError(HTTPStatus.CONFLICT, message, details={"causes": causes})
