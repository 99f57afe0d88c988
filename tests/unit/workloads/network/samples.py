"""Tables of a node for tests."""

from __future__ import annotations

from swarmlet.link.network_messages import Backend, Endpoint, Member, NetworkRows, Route, Row
from swarmlet.workloads.network.table import Table

#: Two workloads of one application; ``mine`` may not use the route to ``db``.
WEB, MINE = Member("web", "shop"), Member("mine", "shop", barred=("db",))


def route(name: str = "db", *endpoints: Endpoint) -> Route:
    return Route("shop", name, (Backend(name, endpoints),), (name,))


def table_of(**rows: Row) -> Table:
    table = Table()
    table.apply(NetworkRows(rows))
    return table
