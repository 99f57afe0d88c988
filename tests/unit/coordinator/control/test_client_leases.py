"""A workload with ``lease_s`` runs only while its creator renews it."""

from __future__ import annotations

import pytest

from swarmlet.coordinator.control.client_leases import ClientLeases
from swarmlet.coordinator.control.workloads.interpreters import room_on
from swarmlet.coordinator.feasibility.facts import Capacity
from swarmlet.model.people import Granted
from swarmlet.model.workload import Resources, for_node
from tests.fakes.fleet import Fleet
from tests.unit.coordinator.api.test_https_port import outside


def test_a_lease_begins_when_a_coordinator_first_sees_it_and_with_each_renewal() -> None:
    fleet, leases = Fleet(), ClientLeases()
    fleet.start("web")
    fleet.start("map", lease_s=30.0)
    rows = fleet.cluster.workloads.values()
    (leased,) = (row for row in rows if row.spec.name == "map")
    assert leases.lapsed(rows, 1000) == leases.lapsed(rows, 1030) == []
    leases.renew(leased.workload_id, 1020)
    assert leases.lapsed(rows, 1050) == []
    assert leases.lapsed(rows, 1051) == [leased.workload_id]
    assert not for_node(leased.spec).lease_s


async def test_only_its_creator_renews_a_workload_or_reaches_it_without_the_right_to_exec(tmp_path) -> None:
    async with outside(tmp_path) as far:
        ana, bob = await far.token("ana", Granted.OPERATOR), await far.token("bob", Granted.OPERATOR)
        for name, lease_s in (("map", 30), ("web", None)):
            body = {"name": name, "kind": "process", "command": ["true"], "lease_s": lease_s}
            async with far.request("POST", "/v1/workloads", ana, body) as made:
                assert made.status == 200
        for token, name, is_own in ((ana, "map", True), (bob, "map", False), (ana, "web", False)):
            async with far.request("POST", f"/v1/workloads/{name}/renew", token, {}) as answer:
                assert (answer.status == 200) is is_own
            async with far.request("GET", f"/v1/workloads/{name}/worker", token, None) as answer:
                assert (await answer.json())["error"]["code"] == ("SWL-520" if is_own else "SWL-608")


@pytest.mark.parametrize(
    ("capacity", "asked", "room"),
    [
        (Capacity(4, 1000), Resources(), 4),
        (Capacity(0.5, 1000), Resources(), 1),
        (Capacity(None, None), Resources(), 1),
        (Capacity(4, 1000), Resources(memory_mb=400), 2),
        (Capacity(4, 1000), Resources(cpu=0.1), 4),
        (Capacity(4, 1000), Resources(gpus=1), 0),
        (Capacity(16, 64_000, 2), Resources(gpus=1), 2),
    ],
)
def test_the_room_of_a_node_is_what_its_scarcest_resource_allows(capacity, asked, room) -> None:
    assert room_on(capacity, asked) == room
