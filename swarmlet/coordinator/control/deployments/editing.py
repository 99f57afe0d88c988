"""Keeps the text that a workload was deployed from, and returns a file in which it can be changed."""

from __future__ import annotations

import asyncio
from typing import Final

import msgspec
from msgspec.structs import replace

from swarmlet.coordinator.control import lookup
from swarmlet.coordinator.control.access.privileged_apps import refuse_privileged
from swarmlet.coordinator.control.access.roles import Role, name_of
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.deployments.file_marks import Drift, drift, mark_of, with_earlier
from swarmlet.coordinator.sealing.environment import whole_spec
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.instances import is_renamed, list_history
from swarmlet.coordinator.state.names import shown_name
from swarmlet.coordinator.store import pasted_files, version_history
from swarmlet.coordinator.store.work_commands import KeepPastedFile
from swarmlet.errors import Code, error, invalid_request
from swarmlet.model.pasted_file import LONGEST_KEPT, FileSource, FileView, KeptFile
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.responses import View
from swarmlet.model.rollout import Dropped

_ABOUT: Final = "pasted-file"
_REDEPLOYED: Final = (
    "This file is out of date: the app was changed later by something that saves no file, such as kubectl. "
    "Make your change there, or run  stratoswarm deploy  with the current file."
)
_CHANGED: Final = (
    "This file is out of date: the app was changed later without saving a file, for example by a restore. "
    "Deploying this file would undo that."
)
_BACK: Final = (
    "The app may differ from this file, because it was rolled back, restored or deployed again later. "
    "Deploying this file would undo that."
)


class Saved(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The stored form of a text."""

    text: str
    variables: str = ""
    project: str = ""
    source: FileSource = FileSource.DASHBOARD
    read_only: str = ""
    marks: dict[str, tuple[str, ...]] = {}


async def keep(context: Context, ref: str, file: KeptFile) -> View:
    """Store a text sealed for the application of a workload, until its workloads are deleted."""
    row, services = lookup.workload(context, ref), context.services
    refuse_privileged(context, [row.spec])
    new = Saved(**{name: getattr(file, name) for name in Saved.__struct_fields__ if name != "marks"})
    if len(msgspec.json.encode(new)) > LONGEST_KEPT:
        raise invalid_request(
            f"a file larger than {LONGEST_KEPT // 1024} kB cannot be saved in the cluster",
            "keep the file on your own machine",
        )
    name, rows = pasted_files.name_of(row.spec.app, row.spec.name), _workloads(services.cluster, row)
    kept, present = await context.reader.read(pasted_files.pasted, name), _marks(services.cluster, rows)
    old = kept and _opened(context, name, kept)
    is_current = old is not None and (not old.marks or drift(old.marks, present) is Drift.NONE)
    if kept and is_current and not _is_author(context, kept) and kept.at_ms >= _deployed_ms(rows):
        detail = (
            f"{name_of(kept.actor)} pasted the file that is currently deployed, and nothing has been"
            " deployed since"
        )
        raise invalid_request(detail, "deploy a change first, or ask an administrator")
    marks = await _history(context, rows, present, old)
    if file.partly:  # no version is exactly that of the file
        marks = {name: with_earlier("", known) for name, known in marks.items()}
    new = replace(new, marks=marks)
    if new == old and kept and _is_author(context, kept):
        return View()
    await context.writer.apply(
        KeepPastedFile(
            at_ms=context.now_ms(),
            actor=context.actor,
            key=context.key,
            intent=context.intent(file, secret=True),
            name=name,
            value=services.keys.seal(msgspec.json.encode(new), _ABOUT, name),
        )
    )
    return View()


async def file_of(context: Context, ref: str) -> FileView:
    """Return the kept text to its author and to administrators; else write a file that says the same.

    Raises:
        SwarmletError: ``SWL-608``: the sender may read no text of an app that may come from a Compose file
            or from manifests; no pasted file can say the workload; or the sender may not read its variables.
            It has the field ``no_file`` if nobody could get a file.
    """
    row = lookup.workload(context, ref)
    name = pasted_files.name_of(row.spec.app, row.spec.name)
    kept = await context.reader.read(pasted_files.pasted, name)
    if kept is not None and _is_author(context, kept):
        saved = _opened(context, name, kept)
        moved = await _drift(context, row, saved, kept.at_ms)
        # Marks cannot tell every restored version from a change, so only the manifests of kubectl are locked.
        is_locked = moved is Drift.REDEPLOYED and bool(row.spec.pod)
        return FileView(
            text=saved.text,
            variables=saved.variables,
            project=saved.project,
            kept_by=name_of(kept.actor),
            kept_ms=kept.at_ms,
            source=saved.source,
            read_only=_REDEPLOYED if is_locked else saved.read_only,
            note="" if is_locked else {Drift.BACK: _BACK, Drift.REDEPLOYED: _CHANGED}.get(moved, ""),
        )
    if row.spec.app and row.spec.kind.needs_engine:  # nothing tells it from an app of a deploy file
        if kept is not None:
            who = name_of(kept.actor)
            detail = f"only {who}, who deployed {name}, and administrators can read its file"
            raise invalid_request(detail, f"ask {who} or an administrator for the file")
        if context.access.scope:
            detail = "the cluster does not save or show files for restricted users"
            raise invalid_request(detail, "edit your own copy of the file, and deploy it again")
        raise error(
            Code.REQUEST_REFUSED,
            detail=f"the cluster has no file for {name}, because it was restored, or deployed without one",
            hint=f"deploy a file whose app is named {name}, from the command line or in the dashboard",
            no_file="yes",
        )
    return await _generated(context, row)


async def _generated(context: Context, row: WorkloadRecord) -> FileView:
    from swarmlet.manifests.written_file import deploy_file_of  # noqa: PLC0415 - loads yaml

    cluster = context.services.cluster
    shown, hint = (
        shown_name(cluster, row.spec),
        "edit the files that the workload was deployed from, then run  stratoswarm deploy",
    )
    if row.env is not None and context.role is not Role.ADMIN:
        raise invalid_request(f"only administrators can read the environment variables of {shown}", hint)
    spec = replace(cluster.whole_spec(row.workload_id), replicas=row.wanted or 1)
    text = await asyncio.to_thread(deploy_file_of, spec)
    if text is None:
        detail = f"{shown} has settings that a pasted file cannot express"
        raise error(Code.REQUEST_REFUSED, detail=detail, hint=hint, no_file="yes")
    return FileView(text=text)


def _opened(context: Context, name: str, kept: pasted_files.Pasted) -> Saved:
    return msgspec.json.decode(context.services.keys.unseal(kept.value, _ABOUT, name), type=Saved)


def _is_author(context: Context, kept: pasted_files.Pasted) -> bool:
    return context.role is Role.ADMIN or kept.actor == context.actor


# ---- whether a text still says what runs


def _workloads(cluster: ClusterState, row: WorkloadRecord) -> list[WorkloadRecord]:
    """Return the newest workload of each name in the application of one, also those that are stopped."""
    rows = list_history(cluster, row.instance) or [row]
    newest = {one.spec.own_name: one for one in sorted(rows, key=lambda one: not one.stopping)}
    return [one for one in newest.values() if one is row or not is_renamed(cluster, one)]


def _deployed_ms(rows: list[WorkloadRecord]) -> int:
    """Return when one of some workloads was last created or updated."""
    return max(max(one.created_ms, one.rollout.since_ms) for one in rows)


def _marks(cluster: ClusterState, rows: list[WorkloadRecord]) -> dict[str, str]:
    """Return the marks of the newest versions; a service that only ``run --like`` has defined has none."""
    return {
        row.spec.own_name: mark_of(cluster.whole_spec(row.workload_id, row.rollout.next))
        for row in rows
        if row.rollout.dropped is not Dropped.PRUNED and (row.wanted or not row.spec.together)
    }


async def _versions(context: Context, row: WorkloadRecord, until_ms: int) -> list[str]:
    """Return the marks of the stored versions that a workload had until some time, the newest first."""
    stored = await context.reader.read(version_history.of_workload, row.workload_id)
    records = [one.record for one in reversed(stored) if one.at_ms <= until_ms]
    return [mark_of(whole_spec(context.services.keys, record)) for record in records]


async def _history(
    context: Context, rows: list[WorkloadRecord], present: dict[str, str], old: Saved | None
) -> dict[str, tuple[str, ...]]:
    """Return the present marks with those that a rollback or a restore can bring back."""
    marks = {}
    for row in (row for row in rows if row.spec.own_name in present):
        name = row.spec.own_name
        known = old.marks.get(name, ()) if old else ()
        is_known = row.version == 1 or present[name] in known[:1]
        earlier = () if is_known else await _versions(context, row, context.now_ms())
        marks[name] = with_earlier(present[name], (*earlier, *known))
    return marks


async def _drift(context: Context, row: WorkloadRecord, saved: Saved, saved_ms: int) -> Drift:
    cluster = context.services.cluster
    rows = _workloads(cluster, row)
    present = _marks(cluster, rows)
    if saved.marks:
        pruned = (one for one in rows if one.rollout.dropped is Dropped.PRUNED)
        is_cut = any(one.spec.own_name in saved.marks for one in pruned)
        return Drift.REDEPLOYED if is_cut else drift(saved.marks, present)
    # For a text that ``75a9d9a9`` saved, only the versions of the workloads from that time tell.
    then = {one.spec.own_name: await _versions(context, one, saved_ms) for one in rows}
    moved = drift(then, {name: mark for name, mark in present.items() if then[name]})
    return max(moved, Drift.BACK if any(one.created_ms > saved_ms for one in rows) else Drift.NONE)
