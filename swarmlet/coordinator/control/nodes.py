"""Lists, labels, drains, renames and removes nodes."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.control import lookup, paging, volumes
from swarmlet.coordinator.control.access.roles import Role
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.fleets.checks import refuse_leaving
from swarmlet.coordinator.control.listing import Listing, Next
from swarmlet.coordinator.control.paging import RequestedPage
from swarmlet.coordinator.feasibility.filters import unmet
from swarmlet.coordinator.feasibility.user_scopes import key_of
from swarmlet.coordinator.joining.node_replacement import naming
from swarmlet.coordinator.joining.token_claims import capability
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.names import shown_name
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.commands import (
    AllowHardware,
    LabelNode,
    ReadmitNode,
    RemoveNode,
    RenameNode,
    SetAvailability,
)
from swarmlet.coordinator.views.nodes import (
    node_row,
    node_view,
    two_speak,
)
from swarmlet.coordinator.views.unused_engines import unused_engine_notes, with_engine_fix
from swarmlet.errors import Code, error, invalid_request
from swarmlet.model.brief_views import NodeRow
from swarmlet.model.constraints import Constraint, explain, parse_constraint
from swarmlet.model.low_data import LABEL as LOW_DATA
from swarmlet.model.low_data import LONG_LEASE
from swarmlet.model.membership import PAST, Availability, NodeState
from swarmlet.model.names import is_node_name, to_node_name
from swarmlet.model.records import NodeRecord
from swarmlet.model.requests import LabelsRequest, RenameRequest
from swarmlet.model.spec import Mode
from swarmlet.model.views import (
    NodeList,
    NodeView,
    RenamedView,
    RoundTripView,
)


async def get(context: Context, ref: str) -> NodeView:
    """Return one node."""
    return show_node(context, await lookup.node(context, ref))


async def round_trip(context: Context, ref: str, other_ref: str) -> RoundTripView:
    """Measure the state and the round-trip time from one node to another."""
    source, other = await lookup.member(context, ref), await lookup.member(context, other_ref)
    answer = await context.services.mesh.measure(source, other)
    return RoundTripView(
        node=source.name,
        to=other.name,
        state=answer.state or None,
        rtt_ms=answer.rtt_us / 1000 if answer.rtt_us else None,
    )


def show_node(context: Context, row: NodeRecord) -> NodeView:
    """Return a node's view."""
    services, uid = context.services, row.node_uid
    view = node_view(
        services.cluster.with_reported_devices(row),
        services.cluster.live_on(uid),
        services.members.heartbeats([uid]).get(uid),
        services.members.suspicions().get(uid),
        services.mesh.members([uid]).get(uid),
        services.clock.wall_ms(),
        services.cluster.ailments.get(uid, ()),
        services.node_updates.version,
    )
    return with_engine_fix(view, services.cluster)


async def listing(
    context: Context,
    page: RequestedPage,
    conditions: Sequence[Constraint] = (),
    *,
    brief: bool,
    with_past: bool = False,
) -> Listing[NodeRecord]:
    """List the members that meet all conditions, by name; ``with_past`` adds past nodes."""
    cluster = context.services.cluster
    limit = None if conditions else page.most  # every node has to be checked against the conditions
    records = [cluster.nodes[uid] for uid in cluster.roster.uids(page.after, limit)]
    if with_past:
        # Read after the members: a node that is removed in between is found twice, and not missed.
        past = await context.reader.read(queries.past_nodes, after=page.after, limit=limit)
        by_uid = {node.node_uid: node for node in (*records, *past)}
        records = paging.NODES.rest(by_uid.values(), page.after, limit)
    records = [node for node in records if all(explain(condition, node) is None for condition in conditions)]
    return Listing(
        records,
        _shown_nodes(context, None if page.limit is None else records, brief=brief),
        partial(_node_list, context),
        paging.NODES.cursor,
        page.limit,
    )


def _shown_nodes(
    context: Context, page: Sequence[NodeRecord] | None, *, brief: bool
) -> Callable[[Sequence[NodeRecord]], list[NodeRow] | list[NodeView]]:
    """Return the function that shows nodes of a page, or all; it reads their peers' reports once."""
    services = context.services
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
        views = (node_view(*facts, now_ms, ailments, newest) for facts, ailments in entries)
        return [with_engine_fix(view, services.cluster) for view in views]

    return show


def _node_list(context: Context, next_page: Next) -> NodeList:
    services = context.services
    suspicions = services.members.suspicions()
    suspected = [node for uid in suspicions if (node := services.cluster.nodes.get(uid)) is not None]
    warnings = [
        f"{node.name}: {two_speak(suspicions[node.node_uid])}"
        for node in sorted(suspected, key=paging.NODES.key)
        if node.state not in PAST
    ]
    return NodeList(
        items=(),
        notes=(*services.troubles(), *warnings, *unused_engine_notes(services.cluster)),
        next=next_page,
    )


# ---- changes


async def remove(context: Context, ref: str, *, block: bool, leave_volumes: bool) -> NodeView:
    """Remove a node; with ``block``, its hardware may not come back until it is allowed."""
    row = await lookup.named_whole(context, ref)
    hint = f"to move the data to other nodes first, run  stratoswarm nodes drain {row.name}"
    if row.state is not NodeState.READY:
        hint = (
            f"{row.name} is {row.state}: start it and drain it, or first restore its apps on other nodes:"
            f"  stratoswarm nodes recover {row.name}"
        )
    await volumes.leave(context, row, hint, agreed=leave_volumes)
    shared = _list_shared_secrets(context.services.cluster, row)
    await context.writer.apply(
        RemoveNode(
            at_ms=context.now_ms(),
            actor=context.actor,
            key=context.key,
            node_uid=row.node_uid,
            block=block,
        )
    )
    current = await context.reader.read(queries.node, row.node_uid)
    return replace(show_node(context, current or row), shared_secrets=shared or UNSET)


def _list_shared_secrets(cluster: ClusterState, node: NodeRecord) -> tuple[str, ...]:
    """Return the secrets of the cluster that a node may have: those of its present and past replicas."""
    records = (*cluster.live_on(node.node_uid), *cluster.ended_on(node.node_uid))
    specs = (cluster.version(one.workload_id, one.version).spec for one in records)
    held = {one for spec in specs for one in spec.secrets}
    return tuple(sorted({one.name for one in held if node.values.secrets.get(one.name) != one.version}))


async def allow_hardware(context: Context, ref: str) -> NodeView:
    """Remove the block of a removed node's hardware."""
    row = await lookup.removed(context, ref)
    await context.writer.apply(
        AllowHardware(at_ms=context.now_ms(), actor=context.actor, key=context.key, node_uid=row.node_uid)
    )
    return show_node(context, row)


async def readmit(context: Context, ref: str, capabilities: tuple[str, ...]) -> NodeView:
    """Let a node renew after its grace period."""
    row = await lookup.member(context, ref)
    try:
        allow = tuple(capability(word) for word in capabilities)
    except ValueError as fault:
        raise invalid_request(str(fault), "--allow docker") from fault
    await context.writer.apply(
        ReadmitNode(
            at_ms=context.now_ms(), actor=context.actor, key=context.key, node_uid=row.node_uid, allow=allow
        )
    )
    context.services.members.resettle(row.node_uid)
    return show_node(context, context.services.cluster.nodes[row.node_uid])


async def label(context: Context, ref: str, request: LabelsRequest) -> NodeView:
    """Set and remove labels of a node; only administrators set labels that limit who may use it."""
    labels = request.labels
    scope_labels = {
        key_of(principal.scope)
        for principal in context.services.cluster.people.everybody()
        if principal.scope
    }
    if context.role < Role.ADMIN and (reserved := sorted(scope_labels & labels.keys())):
        raise error(Code.LABEL_OF_A_SCOPE, label=reserved[0])
    row = await lookup.member(context, ref)
    if LONG_LEASE in labels:
        hint = f"to switch low-data mode: stratoswarm nodes label {row.name} {LOW_DATA}=true  or  =false"
        raise invalid_request(f"the label {LONG_LEASE} is managed by the coordinator", hint)
    if not request.stop_apps:
        changed = {key: value for key, value in {**row.labels, **labels}.items() if value is not None}
        refuse_leaving(context.services.cluster, row, replace(row, labels=changed))
    await context.writer.apply(
        LabelNode(
            at_ms=context.now_ms(), actor=context.actor, key=context.key, node_uid=row.node_uid, labels=labels
        )
    )
    cluster = context.services.cluster
    node = cluster.nodes[row.node_uid]
    specs = (
        cluster.workloads[one.workload_id].spec for one in cluster.live_on(node.node_uid) if not one.stop
    )
    misplaced = {
        shown_name(cluster, spec)
        for spec in specs
        if spec.mode is not Mode.DAEMON and unmet(map(parse_constraint, spec.constraints), node)
    }
    return replace(show_node(context, node), misplaced=tuple(sorted(misplaced)) or UNSET)


async def set_availability(
    context: Context, ref: str, availability: Availability, *, leave_volumes: bool = False
) -> NodeView:
    """Let a node take work, take no new work, or give up its work."""
    row = await lookup.member(context, ref)
    if availability is Availability.DRAINING:
        hint = f"to move the data too, run  stratoswarm nodes drain {row.name}"
        await volumes.leave(context, row, hint, agreed=leave_volumes)
    await context.writer.apply(
        SetAvailability(
            at_ms=context.now_ms(),
            actor=context.actor,
            key=context.key,
            node_uid=row.node_uid,
            availability=availability,
        )
    )
    return show_node(context, context.services.cluster.nodes[row.node_uid])


async def rename(context: Context, ref: str, request: RenameRequest) -> RenamedView:
    """Give a node another name."""
    services, node, name = context.services, await lookup.member(context, ref), request.name
    if not is_node_name(name):
        detail = f"{name!r} is not a valid node name: use lowercase letters, digits and inner hyphens"
        raise invalid_request(detail, f"stratoswarm nodes rename {node.name} {to_node_name(name) or 'NAME'}")
    if not request.stop_apps:
        refuse_leaving(services.cluster, node, replace(node, name=name))
    await context.writer.apply(
        RenameNode(
            at_ms=services.clock.wall_ms(),
            actor=context.actor,
            key=context.key,
            intent=f"{node.node_uid} {name}",
            node_uid=node.node_uid,
            was=node.name,
            to=name,
        )
    )
    services.members.resettle(node.node_uid)
    workloads = naming(services.cluster, node, replace(node, name=name))
    return RenamedView(node_uid=node.node_uid, name=name, was=node.name, workloads=tuple(workloads))
