"""Keeps the text that a workload was deployed from, and returns a file in which it can be changed."""

from __future__ import annotations

import asyncio
from typing import Final

import msgspec

from swarmlet.coordinator.control import lookup
from swarmlet.coordinator.control.access.privileged_apps import refuse_privileged
from swarmlet.coordinator.control.access.roles import Role, name_of
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.names import shown_name
from swarmlet.coordinator.store import pasted_files
from swarmlet.coordinator.store.work_commands import KeepPastedFile
from swarmlet.errors import invalid_request
from swarmlet.manifests.written_file import deploy_file_of
from swarmlet.model.pasted_file import FileView, PastedFile
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.responses import View

#: Most bytes of a text that is kept.
LONGEST: Final = 256 * 1024
_ABOUT: Final = "pasted-file"


async def keep(context: Context, ref: str, pasted: PastedFile) -> View:
    """Store a text sealed for the application of a workload, until its workloads are deleted."""
    pasted = msgspec.structs.replace(pasted, privileged=msgspec.UNSET)  # each deployment has to say so
    row, services, data = lookup.workload(context, ref), context.services, msgspec.json.encode(pasted)
    refuse_privileged(context, [row.spec])
    if len(data) > LONGEST:
        raise invalid_request(
            f"a file larger than {LONGEST // 1024} kB cannot be saved in the cluster",
            "keep the file on your own machine",
        )
    name = pasted_files.name_of(row.spec.app, row.spec.name)
    kept = await context.reader.read(pasted_files.pasted, name)
    if kept and not _is_author(context, kept) and kept.at_ms >= _deployed_ms(services.cluster, row):
        detail = (
            f"{name_of(kept.actor)} pasted the file that is currently deployed, and nothing has been"
            " deployed since"
        )
        raise invalid_request(detail, "deploy a change first, or ask an administrator")
    if services.group is not None:
        await services.group.prepare(pasted_files.FORM, ())
    await context.writer.apply(
        KeepPastedFile(
            at_ms=context.now_ms(),
            actor=context.actor,
            key=context.key,
            intent=context.intent(pasted, secret=True),
            name=name,
            value=services.keys.seal(data, _ABOUT, name),
        )
    )
    return View()


def _is_author(context: Context, kept: pasted_files.Pasted) -> bool:
    return context.role is Role.ADMIN or kept.actor == context.actor


def _deployed_ms(cluster: ClusterState, row: WorkloadRecord) -> int:
    """Return when a workload of the same application was last created or updated."""
    others = map(cluster.workloads.get, cluster.names.of_app(row.spec.app) if row.spec.app else ())
    return max(max(one.created_ms, one.rollout.since_ms) for one in (row, *others) if one)


async def file_of(context: Context, ref: str) -> FileView:
    """Return the kept text to its author and to administrators; else write a file that says the same.

    Raises:
        SwarmletError: ``SWL-608``: no pasted file can say it, or the sender may not read its variables.
    """
    row, cluster = lookup.workload(context, ref), context.services.cluster
    name, is_admin = pasted_files.name_of(row.spec.app, row.spec.name), context.role is Role.ADMIN
    kept = await context.reader.read(pasted_files.pasted, name)
    if kept is not None and _is_author(context, kept):
        fields = msgspec.json.decode(context.services.keys.unseal(kept.value, _ABOUT, name))
        return FileView(**fields, kept_by=name_of(kept.actor), kept_ms=kept.at_ms)
    shown, hint = (
        shown_name(cluster, row.spec),
        "edit the files that the workload was deployed from, then run  stratoswarm deploy",
    )
    if row.env is not None and not is_admin:
        raise invalid_request(f"only administrators can read the environment variables of {shown}", hint)
    spec = msgspec.structs.replace(cluster.whole_spec(row.workload_id), replicas=row.wanted or 1)
    text = await asyncio.to_thread(deploy_file_of, spec)
    if text is None:
        raise invalid_request(f"{shown} has settings that a pasted file cannot express", hint)
    return FileView(text=text)
