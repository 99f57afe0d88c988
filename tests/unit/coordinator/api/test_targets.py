"""Nodes as Prometheus discovers them."""

from __future__ import annotations

import re

from swarmlet.coordinator.api.prometheus import own_labels, target
from swarmlet.model.membership import NodeState
from tests.fakes.records import node
from tests.unit.coordinator.api.test_api import api


async def test_each_member_is_one_target_in_an_array_without_anything_around_it(tmp_path) -> None:
    async with api(tmp_path, planning=False) as client:
        assert await client.ask("GET", "/v1/targets") == (200, [])
        uid = await client.parts.join("pi-1")
        await client.parts.join("pi-2", state=NodeState.DOWN)
        client.parts.cluster.put_node(node("gone", state=NodeState.REVOKED))
        status, found = await client.ask("GET", "/v1/targets")
        assert status == 200
        assert [one["targets"] for one in found] == [["pi-1"], ["pi-2"]]
        assert found[0]["labels"] == {
            "__metrics_path__": f"/v1/nodes/{uid}/metrics",
            "name": "pi-1",
            "class": "Edge",
            "arch": "arm64",
            "state": "ready",
        }


def test_a_nodes_own_labels_take_the_place_of_none_of_ours() -> None:
    labels = target(node("pi-1", labels={"name": "kitchen", "room": "lab"})).labels
    assert (labels["name"], labels["label_name"], labels["label_room"]) == ("pi-1", "kitchen", "lab")


def test_no_label_is_lost_when_several_get_one_name() -> None:
    given = {"a.b": "1", "a_b": "2", "a/b": "3", "a_b_2": "4", "9": "5"}
    named = own_labels(given)
    assert named["label_a_b"] == "2"
    assert named["label_a_b_2"] == "4"
    assert sorted(named.values()) == sorted(given.values())
    assert all(re.fullmatch(r"[a-zA-Z_][a-zA-Z0-9_]*", name) for name in named)
