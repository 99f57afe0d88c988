"""A node's table: who may use a route, what a new coordinator changes, and what the journal keeps."""

from __future__ import annotations

import msgspec
import pytest

from swarmlet.link.network_messages import Endpoint, Member, Neighbour, NetworkRows, NodePort, Route
from swarmlet.model.spec import Port
from swarmlet.workloads.network.table import Table, is_foreign
from tests.unit.workloads.network.samples import MINE, WEB, route, table_of

READY = Endpoint("db.0.1", "b", (5432,))
NEIGHBOUR = Neighbour("b", ("1",))


@pytest.mark.parametrize(
    ("members", "service", "callers"),
    [
        ([WEB], "db", None),
        ([WEB, MINE], "db", {"web"}),
        ([WEB, MINE], "cache", None),
        ([WEB, MINE], "unknown", set()),
        ([MINE, Member("blog", "blog")], "db", set()),
        ([WEB, Member("hers", "blog", barred=("db",))], "db", None),
    ],
)
def test_a_route_is_for_all_of_its_application_but_the_barred(members, service, callers) -> None:
    table = table_of(db=route(), cache=route("cache"), **{one.workload_id: one for one in members})
    assert table.callers("shop", service) == callers
    assert (table.routes_of(WEB), table.routes_of(MINE)) == ([route(), route("cache")], [route("cache")])


def test_a_new_coordinator_replaces_all_but_the_neighbours_and_the_ports_that_it_does_not_know_yet() -> None:
    table = table_of(web=WEB, mine=MINE, db=route("db", READY, Endpoint("db.1.1", "b", (1,))), b=NEIGHBOUR)
    new = Endpoint("db.2.1", "c", None)
    table.apply(NetworkRows({"web": WEB}, anew=True, more=True))
    table.apply(NetworkRows({"db": route("db", Endpoint("db.0.1", "b", None), new)}))
    assert (table.members, table.neighbours) == ({"web": WEB}, {"b": NEIGHBOUR})
    assert table.route("shop", "db") == route("db", READY, new)


def test_the_journal_keeps_rows_and_addresses_and_does_not_change_with_other_nodes() -> None:
    port = NodePort("web", Port(publish=8080))
    table = table_of(mine=MINE, db=route("db", READY), port=port, b=NEIGHBOUR)
    assert table.stored() == table_of(port=port, db=route(), mine=MINE).stored()
    table.addresses["shop"] = {"db": "10.0.0.14"}
    later = Table(table.stored())
    later.apply(NetworkRows({"web": WEB}))
    assert (later.members, later.routes) == ({"mine": MINE, "web": WEB}, {"shop": {"db": route()}})
    assert (later.node_ports, later.neighbours, later.addresses) == ({"web": [port]}, {}, table.addresses)


@pytest.mark.parametrize("stored", [b"", b"\xc1", msgspec.msgpack.encode({"rows": {"a": {"k": "later"}}})])
def test_a_stored_table_that_cannot_be_read_is_an_empty_one(stored) -> None:
    assert Table(stored).stored() == b""


@pytest.mark.parametrize(
    ("first", "expected"), [("db", False), ("db.ops", True), ("db-0.db", False), ("db-0.db.ops", True)]
)
def test_a_route_of_another_namespace_has_no_name_without_that_namespace(first, expected) -> None:
    names = (first, f"{first.removesuffix('.ops')}.ops.svc.cluster.local")
    assert is_foreign(Route("shop", "db.ops.svc", (), names)) == expected
