"""Reads the last versions of a workload, and checks that a stored specification can still run."""

from __future__ import annotations

from msgspec.structs import replace

from swarmlet.coordinator.control.access.name_checks import permitted
from swarmlet.coordinator.control.contents import refuse_missing
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.secrets import with_secrets
from swarmlet.coordinator.control.workloads.submissions import lost_image
from swarmlet.coordinator.state.names import shown_name
from swarmlet.coordinator.store import version_history
from swarmlet.coordinator.store.version_history import KeptVersion
from swarmlet.errors import Code, SwarmletError, invalid_request
from swarmlet.model.records import VersionRecord, WorkloadRecord
from swarmlet.model.workload import WorkloadSpec


async def list_kept(context: Context, row: WorkloadRecord) -> list[KeptVersion]:
    """Return the stored versions, the oldest first; a workload that was never updated has its own."""
    stored = await context.reader.read(version_history.of_workload, row.workload_id)
    current = KeptVersion.of_current(row)
    has_current = any(one.record.version == row.version for one in stored)
    return sorted([*stored, *([] if has_current else [current])], key=lambda one: one.record.version)


async def find_runnable(context: Context, row: WorkloadRecord, number: int) -> VersionRecord:
    """Return a stored version with today's secrets.

    Raises:
        SwarmletError: ``SWL-608``: the version is no longer kept; as :func:`make_runnable`.
    """
    cluster = context.services.cluster
    name = shown_name(cluster, row.spec)
    subject = f"version {number} of {name}"
    kept = {one.record.version: one.record for one in await list_kept(context, row)}
    if number not in kept:
        raise invalid_request(f"{subject} is not in the update history", f"stratoswarm update history {name}")
    runnable = await make_runnable(context, cluster.unseal(kept[number]), subject)
    return replace(kept[number], spec=replace(kept[number].spec, secrets=runnable.secrets))


async def make_runnable(context: Context, spec: WorkloadSpec, subject: str) -> WorkloadSpec:
    """Return a stored specification with today's secrets; a refusal calls it ``subject``.

    Raises:
        SwarmletError: ``SWL-608``: the user may not run it, or its files or its pushed image are gone.
    """
    hint = "deploy that version again from its files"
    await permitted(context, [spec], is_repeated=True)
    if obstacle := await lost_image(context, spec):
        raise invalid_request(f"{subject} {obstacle}", hint)
    try:
        await refuse_missing(context, [spec])
    except SwarmletError as refusal:
        if refusal.code != Code.REQUEST_REFUSED:
            raise
        raise invalid_request(f"the files of {subject} are no longer kept", hint) from None
    return await with_secrets(context.reader, spec)
