"""Lists who changed what, in sentences."""

from __future__ import annotations

import contextlib
from collections.abc import Sequence

import msgspec

from swarmlet.coordinator.control import paging
from swarmlet.coordinator.control.access.roles import name_of
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.listing import Listing
from swarmlet.coordinator.control.paging import RequestedPage
from swarmlet.coordinator.control.workloads import versions
from swarmlet.coordinator.state.names import shown_name
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.apply.dispatch import decode
from swarmlet.coordinator.store.audit import AuditRecord
from swarmlet.coordinator.store.commands import AnyCommand
from swarmlet.coordinator.store.work_commands import Deploy
from swarmlet.coordinator.views.audit import audit_view
from swarmlet.coordinator.views.sentences import Versions, sentence
from swarmlet.errors import NotFoundError
from swarmlet.model.views import AuditList, AuditView


async def listing(context: Context, page: RequestedPage, about: str) -> Listing[AuditRecord]:
    """List what people and robots did, newest first; with ``about`` to the node or workload of that id."""
    cluster, before = context.services.cluster, None if page.after is None else -page.after[0]
    records = await context.reader.read(
        queries.audit_of_users, before, page.most or paging.USUAL_RECORDS, about
    )
    commands = dict[int, AnyCommand]()
    for record in records:
        with contextlib.suppress(msgspec.MsgspecError):  # it was edited, which ``audit`` tells
            commands[record.seq] = decode(record.payload or b"")
    made = await _versions(context, [*commands.values()])

    def name(item_id: str) -> str:
        row = cluster.workloads.get(item_id)
        return shown_name(cluster, row.spec) if row else cluster.called(item_id) or item_id[:12]

    def view(record: AuditRecord) -> AuditView:
        user, command = name_of(record.actor), commands.get(record.seq)
        words = sentence(user, command, name, made) if command else f"{user} did {record.kind}."
        return msgspec.structs.replace(audit_view(record, None, cluster.called), sentence=words)

    return Listing(
        records,
        lambda part: [*map(view, part)],
        lambda next_page: AuditList(items=(), intact=None, broken=None, next=next_page),
        paging.RECORDS.cursor,
        page.limit,
    )


async def _versions(context: Context, commands: Sequence[AnyCommand]) -> Versions:
    """Return the kept versions of the workloads that some deployments have updated."""
    updated = {asked.workload_id for it in commands if isinstance(it, Deploy) for asked in it.update}
    made = {}
    for workload_id in updated & context.services.cluster.workloads.keys():
        with contextlib.suppress(NotFoundError):  # it was deleted meanwhile
            for version in (await versions.listing(context, workload_id)).items:
                made[workload_id, version.at_ms or 0] = version
    return made
