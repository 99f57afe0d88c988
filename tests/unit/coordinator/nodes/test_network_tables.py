"""A node's table arrives whole: in parts, over new connections, and before the work that needs it."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet import _native
from swarmlet.coordinator.nodes import network_tables
from swarmlet.coordinator.nodes.network_tables import _Sent
from swarmlet.coordinator.state.network_state import TableChanges
from swarmlet.coordinator.store.work_commands import Place, PlanAssignments, SubmitWorkload
from swarmlet.link import messages as m
from swarmlet.link import network_messages as net
from swarmlet.model.states import AssignmentState
from swarmlet.model.workload import MOST_PORTS
from swarmlet.workloads.network.table import Table
from tests.fakes.network import service
from tests.unit.coordinator.nodes.test_members import Cluster, cluster


def deliver(sent: _Sent, wanted: dict[str, net.Row], table: Table, most: int = 99) -> int:
    """Pass on up to ``most`` messages as the wire does; return how many there were."""
    sent.put_changes(TableChanges({"shop": wanted}))
    for count in range(most):
        if (message := sent.next_message()) is None:
            return count
        payload = m.encode(message)
        assert len(payload) <= _native.MAX_PAYLOAD
        _native.check_msgpack(payload)
        sent.note(message)
        table.apply(m.decode(payload))
    return most


#: Tables of which two rows fill a message, or one.
TABLES = st.dictionaries(st.sampled_from("abcdef"), st.sampled_from([1, 2, 25_000, 40_000])).map(
    lambda sizes: {key: net.Member(key, "x" * size) for key, size in sizes.items()}
)


@given(st.lists(st.tuples(TABLES, st.integers(0, 7), st.booleans()), min_size=1, max_size=6))
def test_a_node_only_ever_uses_a_whole_table_and_ends_with_the_last_one(steps) -> None:
    sent, table = _Sent(), Table()
    for wanted, room, reconnects in steps:
        sent, before = _Sent() if reconnects else sent, dict(table.members)
        sent.put_known(())
        deliver(sent, wanted, table, room)
        assert table.members == (wanted if sent.next_message() is None else before)
    assert deliver(sent, wanted, table) <= 6
    assert table.members == wanted


def test_only_changes_are_sent() -> None:
    sent, rows = _Sent(), {key: net.Member(key, "shop") for key in "abc"}
    assert deliver(sent, rows, Table()) == 1
    changed = net.Member("b", "shop", serves=True)
    sent.put_changes(TableChanges({"shop": {"a": rows["a"], "b": changed}}))
    assert sent.next_message() == net.NetworkRows({"b": changed, "c": None})


@pytest.mark.parametrize(
    ("routes", "replicas", "ports"), [(200, 16, 1), (8, 16, MOST_PORTS), (80, 1, MOST_PORTS)]
)
def test_a_large_table_comes_in_messages_that_the_engine_takes(routes, replicas, ports) -> None:
    numbers = tuple(range(8000, 8000 + ports))
    endpoints = tuple(net.Endpoint(f"{'a' * 16}.{one}.1", "u" * 36, numbers) for one in range(replicas))
    wanted = {
        f"app{one}/db": net.Route(f"app{one}", "db", (net.Backend("a" * 16, endpoints),), ("db",))
        for one in range(routes)
    }
    table = Table()
    assert deliver(_Sent(), wanted, table) > 1
    assert [routes["db"] for routes in table.routes.values()] == list(wanted.values())


# ---- over connections


async def place(one: Cluster, **nodes: str) -> None:
    """Run a service of one application on each of these nodes."""
    for name in nodes:
        await one.parts.apply(SubmitWorkload, workload_id=name, spec=service(f"shop/{name}").spec)
    places = tuple(Place(f"{name}.0.1", name, 0, 1, uid) for name, uid in nodes.items())
    await one.parts.apply(PlanAssignments, place=places)


def table_of(one: Cluster, conn: int) -> Table:
    table = Table()
    for message in one.said(conn, net.NetworkRows):
        table.apply(message)
    return table


async def rounds_end(one: Cluster) -> None:
    tables = one.members.network
    await one.parts.until(lambda: not (tables._is_due or tables._is_sending))


async def test_the_table_comes_before_the_work_and_only_to_agents_that_need_it(tmp_path) -> None:
    async with cluster(tmp_path, planning=False) as one:
        uids = [await one.parts.join(name) for name in ("web", "db", "idle")]
        web, _, idle = [await one.connect(uid) for uid in uids]
        await place(one, web=uids[0], db=uids[1])
        await rounds_end(one)
        assert [type(message) for message in one.wire.said[web][-2:]] == [net.NetworkRows, m.Desired]
        assert table_of(one, web).routes["shop"].keys() == {"shop-web", "shop-db"}
        assert one.said(idle, net.NetworkRows) == []
        assert one.said(web, m.Welcome)[0].network


async def test_a_report_reaches_all_callers_and_a_full_connection_once_it_has_room(
    tmp_path, monkeypatch
) -> None:
    monkeypatch.setattr(network_tables, "_REST", 0)
    async with cluster(tmp_path, planning=False) as one:
        uids = {name: await one.parts.join(name) for name in ("web", "slow", "db")}
        web, slow, db = [await one.connect(uid) for uid in uids.values()]
        await place(one, **uids)
        await one.parts.observe("db.0.1", AssignmentState.RUNNING)
        await rounds_end(one)

        def ports(conn: int) -> list:
            (backend,) = table_of(one, conn).route("shop", "shop-db").backends
            return [endpoint.ports for endpoint in backend.endpoints]

        one.wire.full.add(slow)
        one.say(db, net.NetworkReport("db", {"db.0.1": (5432,)}))
        await one.parts.until(lambda: ports(web) == [(5432,)])
        await rounds_end(one)
        assert ports(slow) == [None]
        one.wire.full.clear()
        one.members.drained(one.members._peers[uids["slow"]])
        assert ports(slow) == [(5432,)]


async def test_a_node_that_returns_with_an_outdated_table_loses_its_rows_and_neighbours(tmp_path) -> None:
    async with cluster(tmp_path, planning=False) as one:
        conn, table = await one.connect(await one.parts.join("pi")), Table()
        table.apply(net.NetworkRows({"w": net.Member("w", "shop"), "gone": net.Neighbour("gone", ("1",))}))
        one.say(conn, net.NetworkHello(tuple(table.neighbours)))
        table.apply(await one.hears(conn, net.NetworkRows))
        assert (table.members, table.neighbours) == ({}, {})
        await rounds_end(one)
        one.close(conn)
        assert not one.members.network._sent
