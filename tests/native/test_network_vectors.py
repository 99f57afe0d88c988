"""The messages about names and ports, written a second time as the maps that are on the wire."""

from __future__ import annotations

from typing import get_args

import msgspec
import pytest

from swarmlet import _native
from swarmlet.link import messages as m
from swarmlet.link import network_messages as net
from swarmlet.link.stream_messages import StreamOpen
from swarmlet.link.stream_targets import CallerTarget, PortTarget
from swarmlet.model.spec import Port

ENDPOINTS = (net.Endpoint("d.0.1", "b", (80,)), net.Endpoint("d.1.1", "c", None))
ROWS = {
    "w": (
        net.Member("w", "shop", serves=True, barred=("d",), unready=True, service_links=True),
        {
            "k": "member", "workload_id": "w", "app": "shop", "serves": True, "barred": ["d"],
            "unready": True, "service_links": True,
        },
    ),
    "shop/db": (
        net.Route("shop", "db", (net.Backend("d", ENDPOINTS),), ("db", "sql"), ("db",), 80, (81,)),
        {
            "k": "route", "app": "shop", "service": "db", "backends": [
                {
                    "workload_id": "d", "endpoints": [
                        {"assignment_id": "d.0.1", "node_uid": "b", "ports": [80]},
                        {"assignment_id": "d.1.1", "node_uid": "c", "ports": None},
                    ],
                },
            ],
            "names": ["db", "sql"], "of_engine": ["db"], "port": 80, "declared": [81],
        },
    ),
    "shop/api.ops.svc": (
        net.Route(
            "shop", "api.ops.svc", (net.Backend("a", (), ((80, 8080),), replica=0, unready=True),),
            ("api.ops",), is_declared_only=True, cluster_ip="240.0.0.1", variables={"A": ""},
        ),
        {
            "k": "route", "app": "shop", "service": "api.ops.svc",
            "backends": [{"workload_id": "a", "ports": [[80, 8080]], "replica": 0, "unready": True}],
            "names": ["api.ops"], "is_declared_only": True, "cluster_ip": "240.0.0.1", "variables": {"A": ""},
        },
    ),
    "shop/mail.shop.svc": (
        net.Route("shop", "mail.shop.svc", (), ("mail",), external="example.com"),
        {
            "k": "route", "app": "shop", "service": "mail.shop.svc", "backends": [], "names": ["mail"],
            "external": "example.com",
        },
    ),
    "w:8080": (
        net.NodePort("w", Port(port=80, publish=8080, proxy_protocol=True)),
        {
            "k": "port", "workload_id": "w",
            "port": {"port": 80, "publish": 8080, "mdns": "", "host": None, "proxy_protocol": True},
        },
    ),
    "b": (
        net.Neighbour("b", ("ab",), ("192.0.2.2:7947",), ("w",)),
        {
            "k": "neighbour", "node_uid": "b", "serials": ["ab"], "addresses": ["192.0.2.2:7947"],
            "workloads": ["w"],
        },
    ),
    "gone": (None, None),
}  # fmt: skip


def opening(**end: object) -> dict[str, object]:
    return {"t": "stream-open", "stream": 3, "end": end}


VECTORS = [
    *(
        (net.NetworkRows({key: row}), {"t": "network-rows", "rows": {key: plain}})
        for key, (row, plain) in ROWS.items()
    ),
    (
        net.NetworkRows({}, anew=True, more=True),
        {"t": "network-rows", "rows": {}, "anew": True, "more": True},
    ),
    (net.NetworkHello(), {"t": "network-hello"}),
    (
        net.NetworkHello(("b",), 7947, ("192.0.2.1",)),
        {"t": "network-hello", "neighbours": ["b"], "port": 7947, "hosts": ["192.0.2.1"]},
    ),
    (net.NetworkReport("w"), {"t": "network-report", "workload_id": "w"}),
    (
        net.NetworkReport("w", {"w.0.1": (80,)}, (81,), ("why",), {"w.1.1": (80,)}, "10.89.0.0/24"),
        {
            "t": "network-report",
            "workload_id": "w",
            "ready": {"w.0.1": [80]},
            "opened": [81],
            "problems": ["why"],
            "unready": {"w.1.1": [80]},
            "subnet": "10.89.0.0/24",
        },
    ),
    (
        net.ConnectWant(2**48, "shop", "d.0.1", 80),
        {"t": "connect-want", "ticket": 2**48, "app": "shop", "assignment_id": "d.0.1", "port": 80},
    ),
    (net.ConnectRefused(7), {"t": "connect-refused", "ticket": 7}),
    (net.ConnectRefused(7, is_full=True), {"t": "connect-refused", "ticket": 7, "is_full": True}),
    (StreamOpen(3, CallerTarget(7)), opening(k="caller", ticket=7)),
    (StreamOpen(3, PortTarget("d.0.1", 80)), opening(k="port", assignment_id="d.0.1", port=80)),
    (
        StreamOpen(3, PortTarget("d.0.1", 80, "192.0.2.7", by_name=True)),
        opening(k="port", assignment_id="d.0.1", port=80, visitor="192.0.2.7", by_name=True),
    ),
]


@pytest.mark.parametrize(("message", "plain"), VECTORS, ids=[plain["t"] for _, plain in VECTORS])
def test_a_message_has_these_bytes_and_is_read_from_them(message, plain) -> None:
    payload = msgspec.msgpack.encode(plain)
    _native.check_msgpack(payload)
    assert (m.encode(message), m.decode(payload)) == (payload, message)


def test_every_message_and_every_row_has_a_vector() -> None:
    assert {*get_args(net.ToNode | net.ToCoordinator), StreamOpen} == {type(one) for one, _ in VECTORS}
    assert set(get_args(net.Row | None)) == {type(row) for row, _ in ROWS.values()}
