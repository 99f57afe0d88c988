"""Finds the record that a path refers to."""

from __future__ import annotations

from swarmlet.coordinator.control.call import Call
from swarmlet.coordinator.state.names import meant, shown_name
from swarmlet.coordinator.store import queries
from swarmlet.errors import Code, error
from swarmlet.model.membership import PAST
from swarmlet.model.names import few
from swarmlet.model.records import NodeRecord, TokenRecord, WorkloadRecord
from swarmlet.model.refs import Named, matches, resolve

#: Most names that an error lists for an ambiguous reference.
_SHOWN = 5


async def token(call: Call) -> TokenRecord:
    """Return the token that ``{jti}`` refers to.

    Raises:
        SwarmletError: ``SWL-604``, ``SWL-606``.
    """
    store = call.services.store
    rows = {row.jti: row for row in await store.read(queries.tokens, with_nodes=False)}
    jti = resolve(call.params["jti"], [Named(jti, jti) for jti in rows], Code.TOKEN_NOT_FOUND)
    return await store.read(queries.token, jti) or rows[jti]


async def node(call: Call, name: str = "ref") -> NodeRecord:
    """Return the node that ``{ref}`` refers to: a member, else the newest past node with that name.

    Args:
        call: The request.
        name: The parameter of the path that holds the reference.

    Raises:
        SwarmletError: ``SWL-605``, ``SWL-606``.
    """
    return await _node(call, call.params[name])


async def _node(call: Call, reference: str) -> NodeRecord:
    members = call.services.cluster.nodes
    if reference in members:
        return members[reference]
    # Only one member has a name, so past nodes need not be read for it.
    member = next((row for row in members.values() if row.name == reference and row.state not in PAST), None)
    if member is not None:
        return member
    rows = {row.node_uid: row for row in await call.services.store.read(queries.past_nodes)} | members
    return rows[resolve(reference, [_named(row) for row in rows.values()], Code.NODE_NOT_FOUND)]


async def named_whole(call: Call, reference: str = "") -> NodeRecord:
    """Return the node whose full name or beginning of an id is ``{ref}``: for changes that cannot be undone.

    A ``reference`` from the body stands in for ``{ref}``. After a restore, an unknown name may be the
    beginning of another one.

    Raises:
        SwarmletError: As :func:`node`, and ``SWL-606`` for the beginning of a name.
    """
    reference = reference or call.params["ref"]
    row = await _node(call, reference)
    if row.name != reference and not row.node_uid.startswith(reference):
        raise error(Code.AMBIGUOUS, name=reference, matches=row.name)
    return row


async def removed(call: Call) -> NodeRecord:
    """Return the removed node that ``{ref}`` refers to, else a member, as another one may have its name.

    Raises:
        SwarmletError: ``SWL-605``, ``SWL-606``.
    """
    rows = {row.node_uid: row for row in await call.services.store.read(queries.past_nodes)}
    past = [_named(row) for row in rows.values()]
    if not matches(call.params["ref"], past):
        return await node(call)
    return rows[resolve(call.params["ref"], past, Code.NODE_NOT_FOUND)]


def _named(row: NodeRecord) -> Named:
    return Named(row.node_uid, row.name, row.state not in PAST, row.joined_ms)


async def member(call: Call, name: str = "ref") -> NodeRecord:
    """Return the member that ``{ref}`` refers to.

    Raises:
        SwarmletError: As :func:`node`, and ``SWL-605`` for a past node.
    """
    row = await node(call, name)
    if row.state in PAST:
        raise error(Code.NODE_NOT_FOUND, name=f"{call.params[name]} any more: it is {row.state}")
    return row


def member_named(call: Call, reference: str) -> NodeRecord:
    """Return the member that the body of a request refers to.

    Raises:
        SwarmletError: ``SWL-605``, ``SWL-606``.
    """
    rows = {uid: row for uid, row in call.services.cluster.nodes.items() if row.state not in PAST}
    return rows[resolve(reference, [_named(row) for row in rows.values()], Code.NODE_NOT_FOUND)]


def workload(call: Call) -> WorkloadRecord:
    """Return the workload that ``{ref}`` refers to: ``db``, ``blog/db`` or an id; of several, the newest.

    Raises:
        SwarmletError: ``SWL-504``, ``SWL-606``.
    """
    cluster, reference = call.services.cluster, call.params["ref"]
    if reference in cluster.workloads:
        return cluster.workloads[reference]
    exact = meant(cluster, reference)
    if len(exact) == 1:
        return exact[0]
    if exact:
        names = [shown_name(cluster, row.spec) for row in exact]
        raise error(Code.AMBIGUOUS, name=reference, matches=few(sorted(names), _SHOWN))
    newest: dict[str, WorkloadRecord] = {}
    for row in cluster.workloads.values():
        # A name is free again once its workload is over, so several may have had it.
        other = newest.get(row.spec.name)
        if other is None or row.created_ms >= other.created_ms:
            newest[row.spec.name] = row
    named = [
        Named(row.workload_id, shown_name(cluster, row.spec), newest[row.spec.name] is row)
        for row in cluster.workloads.values()
    ]
    return cluster.workloads[resolve(reference, named, Code.WORKLOAD_NOT_FOUND)]
