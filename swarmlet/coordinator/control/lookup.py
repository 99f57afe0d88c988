"""Finds the record that a name or an id refers to."""

from __future__ import annotations

from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.state.devices import DeviceView, view_device
from swarmlet.coordinator.state.instances import find_latest, list_members
from swarmlet.coordinator.state.names import meant, shown_name
from swarmlet.coordinator.store import queries
from swarmlet.errors import Code, NotFoundError, error, invalid_request
from swarmlet.model.fleets import AT_NODE
from swarmlet.model.membership import PAST
from swarmlet.model.names import few
from swarmlet.model.records import NodeRecord, TokenRecord, WorkloadRecord
from swarmlet.model.refs import Named, matches, resolve

#: Most names that an error lists for an ambiguous reference.
_SHOWN = 5


async def token(context: Context, reference: str) -> TokenRecord:
    """Return the token with an id, or the beginning of one.

    Raises:
        SwarmletError: ``SWL-604``, ``SWL-606``.
    """
    rows = {row.jti: row for row in await context.reader.read(queries.tokens, with_nodes=False)}
    jti = resolve(reference, [Named(jti, jti) for jti in rows], Code.TOKEN_NOT_FOUND)
    return await context.reader.read(queries.token, jti) or rows[jti]


async def node(context: Context, reference: str) -> NodeRecord:
    """Return the node that a reference means: a member, else the newest past node with that name.

    Raises:
        SwarmletError: ``SWL-605``, ``SWL-606``.
    """
    members = context.services.cluster.nodes
    if reference in members:
        return members[reference]
    # Only one member has a name, so past nodes need not be read for it.
    member = next((row for row in members.values() if row.name == reference and row.state not in PAST), None)
    if member is not None:
        return member
    rows = {row.node_uid: row for row in await context.reader.read(queries.past_nodes)} | members
    return rows[resolve(reference, [_named(row) for row in rows.values()], Code.NODE_NOT_FOUND)]


async def named_whole(context: Context, reference: str) -> NodeRecord:
    """Return the node whose full name or beginning of an id is given: for changes that cannot be undone.

    After a restore, an unknown name may be the beginning of another one.

    Raises:
        SwarmletError: As :func:`node`, and ``SWL-606`` for the beginning of a name.
    """
    row = await node(context, reference)
    if row.name != reference and not row.node_uid.startswith(reference):
        raise error(Code.AMBIGUOUS, name=reference, matches=row.name)
    return row


async def removed(context: Context, reference: str) -> NodeRecord:
    """Return the removed node that a reference means, else a member, as another one may have its name.

    Raises:
        SwarmletError: ``SWL-605``, ``SWL-606``.
    """
    rows = {row.node_uid: row for row in await context.reader.read(queries.past_nodes)}
    past = [_named(row) for row in rows.values()]
    if not matches(reference, past):
        return await node(context, reference)
    return rows[resolve(reference, past, Code.NODE_NOT_FOUND)]


def _named(row: NodeRecord) -> Named:
    return Named(row.node_uid, row.name, row.state not in PAST, row.joined_ms)


async def member(context: Context, reference: str) -> NodeRecord:
    """Return the member that a reference means.

    Raises:
        SwarmletError: As :func:`node`, and ``SWL-605`` for a past node.
    """
    row = await node(context, reference)
    if row.state in PAST:
        raise error(Code.NODE_NOT_FOUND, name=f"{reference} any more: it is {row.state}")
    return row


def member_named(context: Context, reference: str) -> NodeRecord:
    """Return the member that a reference means, as if there were no past nodes.

    Raises:
        SwarmletError: ``SWL-605``, ``SWL-606``.
    """
    cluster = context.services.cluster
    for uid in cluster.roster.uids((reference, -1, ""), 1):
        if cluster.nodes[uid].name == reference and cluster.nodes[uid].state not in PAST:
            return cluster.nodes[uid]
    rows = {uid: row for uid, row in cluster.nodes.items() if row.state not in PAST}
    return rows[resolve(reference, [_named(row) for row in rows.values()], Code.NODE_NOT_FOUND)]


def workload(context: Context, reference: str) -> WorkloadRecord:
    """Return the workload that a reference means: ``db``, ``blog/db`` or an id; of several, the newest.

    Raises:
        SwarmletError: ``SWL-504``, with the field ``app`` if the reference names an app; ``SWL-606``.
    """
    cluster = context.services.cluster
    if reference in cluster.workloads:
        return cluster.workloads[reference]
    if AT_NODE in reference:
        return _on_device(context, *reference.rsplit(AT_NODE, 1))
    exact = meant(cluster, reference)
    if len(exact) == 1:
        return exact[0]
    if exact:
        names = [row.spec.full_name for row in exact]
        raise error(Code.AMBIGUOUS, name=reference, matches=few(sorted(names), _SHOWN))
    newest: dict[str, WorkloadRecord] = {}
    for row in cluster.listed.values():
        # A name is free again once its workload is over, so several may have had it.
        other = newest.get(row.spec.name)
        if other is None or row.created_ms >= other.created_ms:
            newest[row.spec.name] = row
    named = [
        Named(row.workload_id, shown_name(cluster, row.spec), newest[row.spec.name] is row)
        for row in cluster.listed.values()
    ]
    if services := list_members(cluster, cluster.apps.find_instance(reference)):
        # The name of an app is no prefix of ``app/service``: it would mean some of its services by chance.
        named = [one for one in named if not one.name.startswith(f"{reference}/")]
        if not matches(reference, named):
            choices = few(sorted(row.spec.full_name for row in services), _SHOWN)
            hint = f"{reference} is an app; name one of its services: {choices}"
            raise error(Code.WORKLOAD_NOT_FOUND, name=reference, app=reference, instead=hint)
    return cluster.workloads[resolve(reference, named, Code.WORKLOAD_NOT_FOUND)]


def _on_device(context: Context, reference: str, node_name: str) -> WorkloadRecord:
    """Return the workload of a fleet's service on one node; any other workload is the same on all nodes."""
    named = workload(context, reference)
    if not named.fleet_role:
        member_named(context, node_name)
        return named
    spec = named.spec
    view = device(context, spec.app or spec.name, node_name)
    if named.is_on_device and named.instance != view.instance.instance_id:
        raise invalid_request(f"{reference[:200]} is not on {view.node.name}", "name only one device")
    if row := find_latest(view, view.instance.instance_id, spec.own_name):
        return row
    hint = f"to see why, run  stratoswarm update status {spec.app}"
    raise error(Code.WORKLOAD_NOT_FOUND, name=f"{spec.full_name} on {view.node.name}", instead=hint)


def device(context: Context, app: str, node_name: str) -> DeviceView:
    """Return the view of a member that is, or was, a device of a fleet.

    Raises:
        SwarmletError: ``SWL-605``, ``SWL-606``; ``SWL-608``: the app is no fleet, or the node not one of it.
    """
    cluster, row = context.services.cluster, member_named(context, node_name)
    fleet = cluster.apps.find_fleet(app)
    if fleet is None or not cluster.names.of_app(app):  # a restricted user may not know it
        raise invalid_request(
            f"{app[:63]} is not a fleet, so it has no copy on each node", "leave the node out"
        )
    if view := view_device(cluster, app, row.node_uid):
        return view
    detail = f"{row.name} is not a device of {app}, which runs where {', '.join(fleet.settings.where)}"
    raise invalid_request(detail, f"stratoswarm update status {app} --all")


def last_replica(context: Context, reference: str) -> int | None:
    """Return the highest number that a replica of a workload has or had; ``None`` if it is unknown."""
    try:
        row = workload(context, reference)
    except NotFoundError:
        return None
    return max((*row.numbers, *context.services.cluster.latest(row.workload_id)), default=0)
