"""Handlers that list tokens, pairings, nodes, events, workloads and the audit log.

Each list accepts ``limit`` and ``after`` (``paging.py``) and is encoded slice by slice (``listing.py``). A
row that changes meanwhile is listed in its old or its new state, never in a mix of both, and never twice.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from msgspec.structs import replace

from swarmlet.coordinator.control import paging
from swarmlet.coordinator.control.access.roles import Role
from swarmlet.coordinator.control.call import Call
from swarmlet.coordinator.control.listing import Listing, Next
from swarmlet.coordinator.control.published_ports import status_of
from swarmlet.coordinator.control.reads import show_pairing, show_token
from swarmlet.coordinator.feasibility.facts import Demand, demand_of
from swarmlet.coordinator.joining.pairings import Pairing
from swarmlet.coordinator.mesh.node_events import Happening
from swarmlet.coordinator.scheduling.scheduler_loop import SchedulerLoop
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.audit import AuditRecord
from swarmlet.coordinator.views.audit import audit_view
from swarmlet.coordinator.views.nodes import claims_of, node_row, node_view, token_row, two_speak
from swarmlet.coordinator.views.workloads import workload_row, workload_view
from swarmlet.errors import invalid_request
from swarmlet.model.brief import NodeRow, TokenRow, WorkloadRow
from swarmlet.model.constraints import Constraint, explain, parse_constraint
from swarmlet.model.membership import PAST
from swarmlet.model.records import NodeRecord, TokenRecord, WorkloadRecord
from swarmlet.model.views import (
    FINISHED,
    AuditList,
    AuditView,
    EventList,
    EventView,
    NodeList,
    NodeView,
    PairingList,
    PairingView,
    PlacementView,
    TokenList,
    TokenView,
    WorkloadList,
    WorkloadState,
    WorkloadView,
)

#: Records and events in an answer: by default, and at most.
_USUAL = 100
_MOST = 1000
#: Workloads that are encoded without a pause: one may have a thousand replicas, or its own reason to wait.
_WORKLOADS = 1


async def tokens(call: Call) -> Listing[TokenRecord]:
    """``GET /v1/tokens``: newest first."""
    page, brief = paging.requested_page(call, paging.TOKENS), paging.is_brief(call)
    rows = await call.services.store.read(
        queries.tokens, after=page.after, limit=page.most, with_nodes=not brief
    )

    def show(part: Sequence[TokenRecord]) -> list[TokenRow] | list[TokenView]:
        now_ms = call.services.clock.wall_ms()
        if brief:
            return [token_row(row, claims_of(row), now_ms) for row in part]
        return [show_token(call, row) for row in part]

    return Listing(
        rows, show, lambda next_page: TokenList(items=(), next=next_page), paging.TOKENS.cursor, page.limit
    )


async def pairings(call: Call) -> Listing[Pairing]:
    """``GET /v1/pairings``: devices without a token that wait to be approved, oldest first."""
    page, pairing = paging.requested_page(call, paging.PAIRINGS), call.services.pairing

    def show(part: Sequence[Pairing]) -> list[PairingView]:
        return [show_pairing(call, device) for device in part]

    return Listing(
        paging.PAIRINGS.rest(pairing.pending(), page.after),
        show,
        lambda next_page: PairingList(items=(), on=pairing.on, next=next_page),
        paging.PAIRINGS.cursor,
        page.limit,
    )


# ---- nodes


async def nodes(call: Call) -> Listing[NodeRecord]:
    """``GET /v1/nodes``: members by name, and with ``all`` past nodes too."""
    page, with_past = paging.requested_page(call, paging.NODES), call.flag("all")
    cluster = call.services.cluster
    conditions = _conditions(call)
    limit = None if conditions else page.most  # every node has to be checked against the conditions
    records = [cluster.nodes[uid] for uid in cluster.roster.uids(page.after, limit)]
    if with_past:
        # Read after the members: a node that is removed in between is found twice, and not missed.
        past = await call.services.store.read(queries.past_nodes, after=page.after, limit=limit)
        by_uid = {node.node_uid: node for node in (*records, *past)}
        records = paging.NODES.rest(by_uid.values(), page.after, limit)
    records = [node for node in records if all(explain(condition, node) is None for condition in conditions)]
    return Listing(
        records,
        _shown_nodes(call, None if page.limit is None else records, brief=paging.is_brief(call)),
        partial(_node_list, call),
        paging.NODES.cursor,
        page.limit,
    )


def _conditions(call: Call) -> list[Constraint]:
    """Return the conditions for listed nodes, in the syntax of placement constraints.

    Raises:
        SwarmletError: ``SWL-608`` for a text that is no condition.
    """
    try:
        return [parse_constraint(text) for text in call.query.get("where", "").split(",") if text.strip()]
    except ValueError as fault:
        raise invalid_request(f"where: {fault}", "--where room==lab") from None


def _shown_nodes(
    call: Call, page: Sequence[NodeRecord] | None, *, brief: bool
) -> Callable[[Sequence[NodeRecord]], list[NodeRow] | list[NodeView]]:
    """Return the function that shows nodes of a page, or all; it reads their peers' reports once."""
    services = call.services
    suspicions = services.members.suspicions()
    peers = services.mesh.members(None if page is None else [node.node_uid for node in page])

    def show(part: Sequence[NodeRecord]) -> list[NodeRow] | list[NodeView]:
        heartbeats = services.members.heartbeats([node.node_uid for node in part])
        now_ms, newest = services.clock.wall_ms(), services.node_updates.version
        entries = (
            (
                (
                    node,
                    services.cluster.live_on(uid),
                    heartbeats.get(uid),
                    suspicions.get(uid),
                    peers.get(uid),
                ),
                services.cluster.ailments.get(uid, ()),
            )
            for node in map(services.cluster.with_reported_devices, part)
            for uid in (node.node_uid,)
        )
        if brief:
            return [node_row(*facts, ailments, now_ms, newest) for facts, ailments in entries]
        return [node_view(*facts, now_ms, ailments, newest) for facts, ailments in entries]

    return show


def _node_list(call: Call, next_page: Next) -> NodeList:
    services = call.services
    suspicions = services.members.suspicions()
    suspected = [node for uid in suspicions if (node := services.cluster.nodes.get(uid)) is not None]
    warnings = [
        f"{node.name}: {two_speak(suspicions[node.node_uid])}"
        for node in sorted(suspected, key=paging.NODES.key)
        if node.state not in PAST
    ]
    return NodeList(items=(), notes=(*services.troubles(), *warnings), next=next_page)


# ---- workloads


async def workloads(call: Call, over: frozenset[WorkloadState] = FINISHED) -> Listing[WorkloadRecord]:
    """``GET /v1/workloads``: workloads in no state of ``over``, newest first; with ``all`` every workload.

    Environments are listed without values: people copy listings, and request values one by one.
    """
    page = paging.requested_page(call, paging.WORKLOADS)
    return Listing(
        paging.WORKLOADS.rest(call.services.cluster.workloads.values(), page.after),
        _shown_workloads(call, brief=paging.is_brief(call), hidden=frozenset() if call.flag("all") else over),
        lambda next_page: WorkloadList(items=(), next=next_page),
        paging.WORKLOADS.cursor,
        page.limit,
        _WORKLOADS,
    )


def _shown_workloads(
    call: Call, *, brief: bool, hidden: frozenset[WorkloadState]
) -> Callable[[Sequence[WorkloadRecord]], list[WorkloadRow] | list[WorkloadView]]:
    cluster = call.services.cluster
    reasons, is_admin = Reasons(cluster, call.services.planning), call.role >= Role.ADMIN

    def show(part: Sequence[WorkloadRecord]) -> list[WorkloadRow] | list[WorkloadView]:
        # Current records; a workload that was dropped since the listing began ended long ago.
        current = (cluster.workloads.get(record.workload_id) for record in part)
        rows = [reasons.explained(row) for row in current if row is not None]
        statuses = [(row, status_of(call.services, row)) for row in rows]
        listed = [(row, status) for row, status in statuses if status.state not in hidden]
        if brief:
            return [workload_row(cluster, row, status, is_admin=is_admin) for row, status in listed]
        return [
            workload_view(cluster, row, reasons.placement(row), status, is_admin=is_admin)
            for row, status in listed
        ]

    return show


# ---- events


async def events(call: Call) -> Listing[Happening]:
    """``GET /v1/events``: events of nodes since this coordinator started, oldest first.

    A cursor is the number of an event. With ``limit`` alone, the answer has the newest events. With ``after``
    too, it has the first events after that number, so that a client that reads page by page misses none.
    """
    limit, after = call.number("limit", 1, _MOST), call.number("after", 0, 2**62)
    paged = limit is not None and after is not None
    happenings = call.services.mesh.events(after or 0, _MOST if paged else limit or _USUAL)
    return Listing(
        happenings,
        partial(_show_events, call),
        lambda next_page: EventList(items=(), next=next_page),
        lambda event: str(event.sequence),
        limit,
    )


def _show_events(call: Call, part: Sequence[Happening]) -> list[EventView]:
    nodes = call.services.cluster.nodes
    return [
        EventView(
            sequence=event.sequence,
            at_ms=event.at_ms,
            source=event.source,
            what=event.what,
            node=nodes[event.node_uid].name if event.node_uid in nodes else event.node_uid,
            detail=event.detail,
        )
        for event in part
    ]


async def audit(call: Call) -> Listing[AuditRecord]:
    """``GET /v1/audit``: newest first; the whole chain is checked unless ``verify=false``."""
    store, page = call.services.store, paging.requested_page(call, paging.RECORDS, _MOST)
    tries = call.services.state_writer.tries
    bounds = [call.number("before", 1, 2**62), None if page.after is None else -page.after[0]]
    records = await store.read(
        queries.audit,
        before=min((bound for bound in bounds if bound is not None), default=None),
        limit=page.most or _USUAL,
        everything=call.flag("all"),
    )
    intact, broken = None, None
    if call.flag("verify", default=True):
        verdict = await store.verify_audit()
        intact = verdict.intact
        broken = None if verdict.intact else f"record {verdict.broken}: {verdict.problem}"

    def show(part: Sequence[AuditRecord]) -> list[AuditView]:
        return [audit_view(record, tries.of(record.seq), call.services.cluster.called) for record in part]

    def around(next_page: Next) -> AuditList:
        return AuditList(items=(), intact=intact, broken=broken, next=next_page)

    return Listing(records, show, around, paging.RECORDS.cursor, page.limit)


class Reasons:
    """The explanations of one listing so far. Each explanation checks every kind of node in the cluster."""

    def __init__(self, cluster: ClusterState, planning: SchedulerLoop) -> None:
        self._cluster = cluster
        self._planning = planning
        self._explained: dict[tuple[Demand, int], WorkloadRecord] = {}
        self._placements: dict[str, tuple[PlacementView, ...]] = {}

    def explained(self, row: WorkloadRecord) -> WorkloadRecord:
        """Return a workload's row with the reason why it waits now, if it waits."""
        if not self._is_shared(row):
            return self._planning.explained(row)
        demand = demand_of(row.spec), row.spec.replicas
        if demand not in self._explained:
            self._explained[demand] = self._planning.explained(row)
        return replace(row, pending_reason=self._explained[demand].pending_reason)

    def placement(self, row: WorkloadRecord) -> tuple[PlacementView, ...]:
        """Return why each replica of an explained workload is on its node, or why the replica waits."""
        if not self._is_shared(row):
            return self._planning.placement(row.workload_id)
        first = self._explained[demand_of(row.spec), row.spec.replicas].workload_id
        if first not in self._placements:
            self._placements[first] = self._planning.placement(first)
        return self._placements[first]

    def _is_shared(self, row: WorkloadRecord) -> bool:
        return row.workload_id in self._cluster.waiting and not self._cluster.latest(row.workload_id)
