"""Collects the commands of operations, so that one command applies them with the records.

An operation gets the sender's rights and services, and checks as ever. Only its writer and reader are others.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Collection, Iterable, Iterator, Mapping
from typing import Any, Final

from msgspec.structs import replace

from swarmlet.coordinator.control import secrets
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.deployments import deploy, plan_views
from swarmlet.coordinator.control.deployments.differences import Difference
from swarmlet.coordinator.control.deployments.store_command import steer_of
from swarmlet.coordinator.control.workloads import scaling, submissions
from swarmlet.coordinator.kube.records import Record, fingerprint_of, sealed
from swarmlet.coordinator.kube.views.revisions import MOST_REVISIONS
from swarmlet.coordinator.kube.views.values import template_in
from swarmlet.coordinator.kube.writes.authors import check_configs, with_authors
from swarmlet.coordinator.scheduling.updates.rollout import go_back
from swarmlet.coordinator.scheduling.updates.update_window import wait_of
from swarmlet.coordinator.sealing.copied_values import filled
from swarmlet.coordinator.sealing.environment import whole_spec
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.commands import AnyCommand
from swarmlet.coordinator.store.results import LostRaceError, Result
from swarmlet.coordinator.store.work_commands import (
    ChangeObjects,
    Deploy,
    ObjectStep,
    SetSecret,
    Steer,
    StopWorkload,
)
from swarmlet.errors import Code, SwarmletError
from swarmlet.manifests import body
from swarmlet.manifests.kubernetes.names import Key
from swarmlet.manifests.kubernetes.objects import WORKLOAD_KINDS
from swarmlet.model.deployment_view import Change, DeploymentView
from swarmlet.model.records import SecretRecord, VersionRecord, WorkloadRecord
from swarmlet.model.requests import DeployRequest, ScaleRequest, SecretRequest, UpdateAction
from swarmlet.model.rollout import sized
from swarmlet.model.spec import Mode
from swarmlet.model.steps import all_env, with_env
from swarmlet.model.warning_classes import Harmless, WarningText
from swarmlet.model.workload import WorkloadSpec

#: Further refusals of a commit that another change of the same workloads can cause.
_RACES: Final = frozenset({Code.WORKLOAD_NOT_FOUND, Code.NAME_TAKEN, Code.OBJECT_CHANGED})
#: Most earlier pod templates of an object.
_TEMPLATES: Final = 4


class Staging:
    """One change that is being put together; nothing happens before :meth:`commit`, and nothing in a dry run.

    Attributes:
        records: The records to store; ``None`` deletes one.
        warnings: Sentences for the sender.
        sent: The texts in the sender's request.
    """

    def __init__(self, context: Context, *, is_dry_run: bool) -> None:
        self.context, self.is_dry_run = context, is_dry_run
        self._staged = Context(context.services, context.access, reader=self, writer=self)
        self.records: dict[Key, Record | None] = {}
        self.warnings: list[WarningText] = []
        self.sent: frozenset[str] = frozenset()
        self._steps: list[ObjectStep] = []
        self._secrets: dict[str, SetSecret] = {}
        self._reverted: dict[str, int] = {}
        self._certificates: list[str] = []

    # ---- the writer and the reader of operations

    async def apply(self, command: AnyCommand) -> Result:
        """Keep a command for later."""
        if not isinstance(command, ObjectStep):
            raise TypeError(f"{type(command).__name__} cannot be a step of a change")
        self._steps.append(replace(command, intent=""))
        if isinstance(command, SetSecret):
            self._secrets[command.name] = replace(command, intent="", update=True)
        return Result()

    async def read(self, query: Any, *given: Any, **options: Any) -> Any:
        """Read the store as if the secrets of this change were set."""
        if query in {queries.secret, queries.secrets} and given and given[0] in self._secrets:
            step = self._secrets[given[0]]
            record = SecretRecord(step.name, step.version, step.value, step.actor)
            return record if query is queries.secret else (record,)
        return await self.context.reader.read(query, *given, **options)

    # ---- steps

    async def set_secret(self, name: str, value: bytes) -> int:
        """Set a secret and return its version; its workloads get it at the end, unless they have it."""
        view = await secrets.put(self._staged, name, SecretRequest(value=value, update=False))
        return view.set_ms

    async def remove_secret(self, name: str) -> None:
        """Remove a secret, or warn that workloads still need it; those that this change stops do not."""
        services = self.context.services
        versions = await self.context.reader.read(queries.secrets, name)
        stops = (step.workload_id for step in self._steps if isinstance(step, StopWorkload))
        stopped = {services.cluster.workloads[item].spec.name for item in stops}
        if users := sorted({user for version in versions for user in version.used_by} - stopped):
            self._warn_of_kept(name, users)
        elif versions and secrets.domains_with(self.context, name):
            self._certificates.append(name)
        elif versions:
            await secrets.remove(self._staged, name)

    def _warn_of_kept(self, name: str, users: list[str]) -> None:
        self.warnings.append(
            Harmless.KEEPS_MORE.note(
                f"the secret {name} stays in the cluster, as {', '.join(users[:5])} still has it:"
                f"  stratoswarm secret rm {name}  removes it afterwards"
            )
        )

    async def _remove_certificates(self) -> None:
        """Remove the secrets of domains that this change takes from them; warn of the others."""
        rows = self.context.services.cluster.listed.values() if self._certificates else ()
        specs = {row.workload_id: row.spec for row in rows if not row.stopping}
        for step in self._steps:
            if isinstance(step, StopWorkload):
                specs.pop(step.workload_id, None)
            elif isinstance(step, Deploy):
                specs |= {asked.workload_id: asked.spec for asked in (*step.submit, *step.update)}
                specs |= {adjusted.workload_id: adjusted.spec for adjusted in step.adjust}
        domains = [domain for spec in specs.values() for domain in spec.domains or ()]
        for name in self._certificates:
            if users := {domain.name for domain in domains if name in {domain.certificate, domain.key}}:
                self._warn_of_kept(name, sorted(users))
            else:
                await self.apply(secrets.removal_of(self._staged, name))

    async def stored_secrets(self) -> frozenset[str]:
        """Return the names of the secrets, with those of this change."""
        stored = () if self.context.access.scope else await self.context.reader.read(queries.secrets)
        return frozenset(record.name for record in stored).union(self._secrets)

    async def stop(self, row: WorkloadRecord) -> None:
        """Stop a workload."""
        await submissions.stop(self._staged, row.workload_id)

    async def scale(self, row: WorkloadRecord, replicas: int) -> None:
        """Set the number of a workload's replicas; a sidecar follows its main workload by itself."""
        if row.spec.sidecar_of:
            return
        request = body.read(ScaleRequest, b'{"replicas": %d}' % replicas)
        await scaling.scale(self._staged, row.workload_id, request.replicas)

    async def restart(self, row: WorkloadRecord, replicas: int | None = None) -> None:
        """Exchange the replicas of a workload; ``replicas`` is the number to which this change scales it."""
        await scaling.restart(self._staged, row.workload_id, replicas)

    async def revert(self, row: WorkloadRecord) -> None:
        """Let a workload go back to its version before."""
        await scaling.steer(self._staged, row.workload_id, UpdateAction.REVERT)

    async def deploy_unchanged(self, request: DeployRequest) -> DeploymentView:
        """Deploy a request as ``POST /v1/deployments`` does; the cluster has its files."""
        plan = await deploy.planned(self._staged, request)
        # A registry's answer would be noted in these workloads as they were before the change.
        adjusted = {diff.spec.name for diff in plan.diffs if diff.change in {Change.ADJUST, Change.SCALE}}
        found = [finding for finding in plan.found if finding.name not in adjusted]
        await deploy.enact(self._staged, plan._replace(found=found))
        return await plan_views.view_of(self._staged, plan)

    async def deploy(
        self,
        request: DeployRequest,
        contents: Mapping[str, bytes],
        replicas: Mapping[str, int],
        untouched: Collection[str] = (),
    ) -> DeploymentView:
        """Deploy workloads.

        Args:
            request: The workloads.
            contents: The contents of their files, by digest.
            replicas: Numbers of replicas by own names, which may be 0 unlike those of a request.
            untouched: Own names of workloads that stay as they are; others share their volumes.
        """
        for digest, content in () if self.is_dry_run else contents.items():
            await asyncio.to_thread(self.context.services.content.add, digest, 0, len(content), [content])
        trial = replace(request, dry_run=self.is_dry_run, found=())
        plan = await deploy.planned(self._staged, trial, replicas)
        diffs, reverts = list[Difference](), list[Steer]()
        for diff in (diff for diff in plan.diffs if diff.spec.own_name not in untouched):
            if diff.change is Change.UPDATE and diff.row and self._is_revert(diff.row, diff.spec):
                reverts.append(self._revert_for(diff.row, diff.spec))
            else:
                diffs.append(diff)
        await deploy.enact(self._staged, plan._replace(diffs=diffs, steer=tuple(reverts)))
        return await plan_views.view_of(self._staged, plan)

    def _is_revert(self, row: WorkloadRecord, spec: WorkloadSpec) -> bool:
        """Return whether an update asks for the version that replicas still run during an unfinished one."""
        is_waiting = row.rollout.next or wait_of(spec.update, self.context.now_ms())
        if self.is_dry_run or row.rollout.good in {None, row.version} or is_waiting:
            return False
        good = self.context.services.cluster.whole_spec(row.workload_id, row.rollout.good)
        return replace(spec, replicas=good.replicas, pulled=good.pulled) == good

    def _revert_for(self, row: WorkloadRecord, spec: WorkloadSpec) -> Steer:
        """Return the revert that stands for an update, and leaves the replicas of the good version alone."""
        step = go_back(row, self.context.now_ms())
        # With its failure,  kubectl rollout status  would take the revert for the update that failed.
        rollout = replace(step.rollout or row.rollout, failed=None, reason="")
        if spec.mode is not Mode.DAEMON:
            rollout = sized(rollout, row.numbers, spec.replicas)
        self._reverted[row.workload_id] = step.version
        return steer_of(row, rollout, step.version)

    # ---- the result

    def version_of(self, row: WorkloadRecord) -> int | None:
        """Return the version that this change gives a workload; ``None`` if it gives it none."""
        updates = (part for step in self._steps if isinstance(step, Deploy) for part in step.update)
        is_updated = any(part.workload_id == row.workload_id for part in updates)
        return row.rollout.newest + 1 if is_updated else self._reverted.get(row.workload_id)

    def new_versions(self) -> Iterator[WorkloadSpec]:
        """Yield the workloads that this change creates or updates, with their environments."""
        keys = self.context.services.keys
        for step in (step for step in self._steps if isinstance(step, Deploy)):
            for asked in (*step.submit, *step.update):
                yield whole_spec(keys, VersionRecord(asked.workload_id, 0, asked.spec, asked.env))

    def with_template(self, record: Record, first: WorkloadRecord | None) -> Record:
        """Return a record that keeps its pod template for ``rollout undo``; ``first`` is its workload."""
        if record.manifest["kind"] in {"Pod", "Job", "CronJob"}:
            return record
        version = 1 if first is None else self.version_of(first) or first.version
        templates = (record.templates if first else {}) | {version: template_in(record.manifest)}
        undone = set(record.undone if first else ())
        if first is not None and first.workload_id in self._reverted:
            undone.update(range(version + 1, first.rollout.newest + 1))
        kept = dict(sorted(templates.items())[-_TEMPLATES:])
        return replace(record, templates=kept, undone=tuple(sorted(undone - {version})[-MOST_REVISIONS:]))

    def fingerprints(
        self, app: str, names: Collection[str], rows: Iterable[WorkloadRecord]
    ) -> dict[str, str]:
        """Return the fingerprints of workloads by own ``names`` after the change; ``rows`` are today's."""
        cluster, keys = self.context.services.cluster, self.context.services.keys
        specs: dict[str, tuple[str, WorkloadSpec]] = {}
        for row in (row for row in rows if row.spec.own_name in names):
            version = self._reverted.get(row.workload_id, row.rollout.next)
            specs[row.spec.own_name] = row.workload_id, cluster.whole_spec(row.workload_id, version)
        for step in self._steps:
            if isinstance(step, Deploy) and step.app == app:
                for asked in (part for part in (*step.submit, *step.update) if part.spec.own_name in names):
                    spec = whole_spec(keys, VersionRecord(asked.workload_id, 0, asked.spec, asked.env))
                    specs[spec.own_name] = asked.workload_id, spec
                for adjusted in (part for part in step.adjust if part.spec.own_name in names):
                    spec = filled(with_env(adjusted.spec, all_env(cluster.whole_spec(adjusted.workload_id))))
                    specs[spec.own_name] = adjusted.workload_id, spec
        return {workload_id: fingerprint_of(spec) for workload_id, spec in specs.values()}

    async def commit(self, subject: Key, stored: Mapping[Key, Record]) -> None:
        """Apply the change; ``stored`` has the records from which it was made.

        Raises:
            SwarmletError: Any refusal of a step, which leaves everything as it was; ``SWL-719``, ``SWL-736``.
        """
        services, access = self.context.services, self.context.access
        for key, record in self.records.items():
            if record is not None and key.kind in WORKLOAD_KINDS:
                self.records[key] = with_authors(record, stored.get(key), access, self.sent)
        check_configs(services.cluster, stored, self.records, access)
        await self._remove_certificates()
        steps = (
            *sorted(self._steps, key=lambda step: not isinstance(step, StopWorkload)),
            *self._secrets.values(),
        )
        changed = tuple(
            sealed(services.keys, key, record, stored[key].revision if key in stored else 0)
            for key, record in self.records.items()
            if record != stored.get(key)
        )
        if self.is_dry_run:
            return
        if not changed and (len(steps) < 2 or self.context.access.scope):
            for step in steps:  # every coordinator knows these commands, and a section checks them
                await self.context.writer.apply(step)
            return
        now_ms = services.clock.wall_ms()
        await self.context.writer.apply(
            ChangeObjects(
                at_ms=now_ms, actor=self.context.actor, name=str(subject), objects=changed, steps=steps
            )
        )


async def is_committed(commit: Awaitable[None], *, may_retry: bool) -> bool:
    """Await a commit; return false if it lost a race, and the change may be staged again."""
    try:
        await commit
    except SwarmletError as refusal:
        if not (may_retry and (isinstance(refusal, LostRaceError) or refusal.code in _RACES)):
            raise
        return False
    return True
