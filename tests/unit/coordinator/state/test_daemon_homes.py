"""A name leads from a daemon to another daemon of its app only on the same node."""

from __future__ import annotations

import pytest

from swarmlet.model.spec import Mode
from swarmlet.model.states import AssignmentState
from tests.fakes.network import Named, service

DAEMON = {"mode": Mode.DAEMON}


def others(scene: Named, node: str, app: str = "shop") -> set[str]:
    """Return the other nodes to which the name of the broker leads from a node."""
    (backend,) = scene.table_of(node)[f"{app}/shop-broker"].backends
    return {endpoint.node_uid for endpoint in backend.endpoints}


@pytest.mark.parametrize("state", [AssignmentState.RUNNING, AssignmentState.STOPPED, AssignmentState.FAILED])
def test_a_daemon_never_reaches_another_devices_replica_of_its_app(state) -> None:
    scene = Named()
    scene.run(service("shop/broker", **DAEMON), "a", "b")
    scene.run(service("shop/reader", **DAEMON), "a", "b", "new")
    scene.change("shop-broker.0.1", state=state)
    assert [others(scene, node) for node in ("a", "b", "new")] == [set()] * 3


def test_other_nodes_answer_services_other_apps_and_nodes_where_the_daemon_does_not_belong() -> None:
    scene = Named()
    scene.run(service("shop/broker", "/broker", constraints=("name!=leaf",), **DAEMON), "a", "b")
    scene.run(service("shop/reader", **DAEMON), "leaf", "b")
    scene.run(service("shop/central"), "a")
    scene.run(service("office/probe", **DAEMON), "b")
    assert others(scene, "leaf") == {"a", "b"}
    assert (others(scene, "a"), others(scene, "b", "office"), others(scene, "b")) == ({"b"}, {"a"}, set())
