"""Lists and sends the events of nodes, and lists the audit log."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from msgspec import UNSET

from swarmlet.coordinator.control import paging
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.listing import Listing, Next
from swarmlet.coordinator.control.paging import RequestedPage
from swarmlet.coordinator.mesh.node_events import Happening
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.audit import AuditRecord
from swarmlet.coordinator.views.audit import audit_view
from swarmlet.model.views import (
    AuditList,
    AuditView,
    EventList,
    EventView,
)


async def listing(
    context: Context,
    limit: int | None = None,
    after: int | None = None,
    *,
    with_work: bool = False,
    about: str = "",
) -> Listing[Happening]:
    """List the recent events of nodes, oldest first.

    A cursor is the number of an event. With ``limit`` alone, the answer has the newest events. With ``after``
    too, it has the first events after that number, so that a client that reads page by page misses none.
    ``with_work`` adds the events of workloads, and ``about`` keeps those of the node or workload of that id.
    """
    paged = limit is not None and after is not None
    most = paging.MOST_RECORDS if paged else limit or paging.USUAL_RECORDS
    happenings = context.services.mesh.happenings.after(after or 0, most, with_work=with_work, about=about)
    return Listing(
        happenings,
        partial(_show_events, context),
        lambda next_page: EventList(items=(), next=next_page),
        lambda event: str(event.sequence),
        limit,
    )


def _show_events(context: Context, part: Sequence[Happening]) -> list[EventView]:
    nodes = context.services.cluster.nodes
    return [
        EventView(
            sequence=event.sequence,
            at_ms=event.at_ms,
            source=event.source,
            what=event.what,
            node=nodes[event.node_uid].name if event.node_uid in nodes else event.node or event.node_uid,
            detail=event.detail,
            workload=event.workload or UNSET,
            workload_id=event.workload_id or UNSET,
        )
        for event in part
    ]


async def broadcast(context: Context, text: str) -> EventList:
    """Send a text to every member once. No command: the log does not store it."""
    context.services.mesh.broadcast(text, context.key)
    return EventList(items=())


async def audit(
    context: Context, page: RequestedPage, before: int | None = None, *, everything: bool, verify: bool
) -> Listing[AuditRecord]:
    """List the records of the audit log, newest first; ``verify`` checks the whole chain."""
    store, tries = context.services.store, context.services.state_writer.tries
    bounds = [before, None if page.after is None else -page.after[0]]
    records = await store.read(
        queries.audit,
        before=min((bound for bound in bounds if bound is not None), default=None),
        limit=page.most or paging.USUAL_RECORDS,
        everything=everything,
    )
    intact, broken = None, None
    if verify:
        verdict = await store.verify_audit()
        intact = verdict.intact
        broken = None if verdict.intact else f"record {verdict.broken}: {verdict.problem}"

    def show(part: Sequence[AuditRecord]) -> list[AuditView]:
        return [audit_view(record, tries.of(record.seq), context.services.cluster.called) for record in part]

    def around(next_page: Next) -> AuditList:
        return AuditList(items=(), intact=intact, broken=broken, next=next_page)

    return Listing(records, show, around, paging.RECORDS.cursor, page.limit)
