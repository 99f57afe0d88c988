"""A device takes the place of a node, and a node gets another name."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from swarmlet.coordinator.store import commands as c
from swarmlet.coordinator.store import queries
from swarmlet.model.membership import Availability, NodeState
from swarmlet.model.records import NodeRecord
from swarmlet.model.volumes import Kept
from tests.fakes.history import T0, Bench, admit, mint, remove, serial, uid

HEIR, RIVAL = "bb" * 16, "cc" * 16
BY = {"at_ms": T0, "actor": "uid:0"}


@pytest.fixture
def shop(bench: Bench) -> Bench:
    bench.do(mint(uses=99, labels={"role": "till", "zone": "north"}))
    bench.do(admit(1, "shop"))
    bench.do(mint(HEIR, replaces=uid(1), labels={"zone": "south"}))
    return bench


def node(bench: Bench, number: int) -> NodeRecord:
    found = queries.node(bench.db, uid(number))
    assert found is not None
    return found


def rename(number: int, to: str) -> c.RenameNode:
    return c.RenameNode(**BY, node_uid=uid(number), was="", to=to)


def test_one_command_removes_the_old_node_and_gives_the_new_one_what_it_has_by_then(shop: Bench) -> None:
    shop.do(rename(1, "station"))
    shop.do(c.LabelNode(**BY, node_uid=uid(1), labels={"floor": "2"}))
    shop.do(c.SetAvailability(**BY, node_uid=uid(1), availability=Availability.CORDONED))
    result = shop.do(admit(2, "raspberrypi", jti=HEIR))
    old, new = node(shop, 1), node(shop, 2)
    assert (old.state, old.replaced_by, result.denied) == (NodeState.REVOKED, uid(2), (serial(1),))
    assert (new.name, new.profile.node_id, new.availability) == ("station", "station", Availability.CORDONED)
    assert new.labels == {"floor": "2", "role": "till", "zone": "south"}
    assert shop.do(admit(2, "raspberrypi", jti=HEIR)).repeated
    assert shop.refusal(admit(3, jti=HEIR)) == "SWL-106"


def test_only_one_of_two_tokens_replaces_a_node(shop: Bench) -> None:
    shop.do(mint(RIVAL, replaces=uid(1)))
    shop.do(admit(2, jti=HEIR))
    assert shop.refusal(admit(3, jti=RIVAL)) == "SWL-127"
    assert shop.refusal(mint("dd" * 16, replaces=uid(1))) == "SWL-127"
    assert node(shop, 2).state is NodeState.JOINED


def test_a_removed_node_is_replaced_while_its_name_is_free(shop: Bench) -> None:
    shop.do(remove(1))
    shop.do(admit(2, "shop"))
    assert shop.refusal(admit(3, jti=HEIR)) == "SWL-127"
    shop.do(rename(2, "other"))
    shop.do(admit(3, jti=HEIR))
    assert (node(shop, 3).name, node(shop, 3).labels["role"]) == ("shop", "till")


def test_a_rename_frees_the_old_name_and_takes_none_of_a_member(shop: Bench) -> None:
    shop.do(admit(2, "shop"))
    assert shop.refusal(rename(2, "shop")) == "SWL-738"
    assert not shop.do(rename(2, "shop-2")).changed
    shop.do(rename(2, "nas"))
    shop.do(admit(3, "shop"))
    assert node(shop, 3).name == "shop-2"
    shop.do(remove(3))
    assert shop.refusal(rename(3, "free")) == "SWL-605"


def test_a_renamed_node_stays_the_heir_of_lost_volumes(shop: Bench) -> None:
    profile = replace(node(shop, 1).profile, volumes=(Kept("till", 0, "data", used_ms=T0),))
    shop.do(c.UpdateNode(**BY, node_uid=uid(1), boot_id="", version="", profile=profile, limits={}, seen=""))
    shop.do(admit(2, jti=HEIR))
    shop.do(mint(RIVAL, replaces=uid(2)))
    shop.do(admit(3, jti=RIVAL))
    assert uid(1) in shop.do(rename(3, "station")).nodes
    assert node(shop, 1).replaced_by == uid(3)
