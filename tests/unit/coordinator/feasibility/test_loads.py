from __future__ import annotations

from array import array

from swarmlet.coordinator.feasibility.groups import NodeRef
from swarmlet.coordinator.feasibility.loads import UNKNOWN_LOAD, Loads
from swarmlet.coordinator.scheduling.load_sampler import GOOD_S, LoadSampler

UIDS = {name: f"00000000-0000-4000-8000-00000000000{number}" for number, name in enumerate("abcd")}


class Engine:
    """Knows one node, and how often it was asked."""

    def __init__(self) -> None:
        self.asked: list[int] = []

    def loads(self, nodes: bytes, unknown: int) -> bytes:
        uids = [nodes[at : at + 16] for at in range(0, len(nodes), 16)]
        self.asked.append(len(uids))
        return array("H", [7 if uid[-1] == 2 else unknown for uid in uids]).tobytes()


class Clock:
    now = 0.0

    def boot(self) -> float:
        return self.now


def loads_of(*names: str) -> Loads:
    made = Loads()
    for name in names:
        made.put(NodeRef(name, UIDS[name]))
    return made


def test_the_idlest_node_comes_first_and_equal_ones_by_name() -> None:
    loads = loads_of("c", "a", "b")
    assert [node_ref.name for node_ref in loads.idlest()] == ["a", "b", "c"]
    loads.renew([900, 100, 100])
    assert [node_ref.name for node_ref in loads.idlest()] == ["b", "c", "a"]
    assert loads.of(UIDS["a"]) == 900


def test_a_node_that_is_new_is_neither_busy_nor_idle() -> None:
    loads = loads_of("a", "c")
    loads.renew([900, 100])
    loads.put(NodeRef("b", UIDS["b"]))
    loads.put(NodeRef("a", UIDS["a"]))
    assert [node_ref.name for node_ref in loads.idlest()] == ["c", "b", "a"]
    assert loads.of(UIDS["b"]) == UNKNOWN_LOAD


def test_plans_in_a_burst_ask_the_engine_once() -> None:
    loads, engine, clock = loads_of("a", "c"), Engine(), Clock()
    readings = LoadSampler(loads, engine, clock)  # type: ignore[arg-type]
    readings.renew()
    readings.renew()
    assert (engine.asked, loads.of(UIDS["c"]), loads.of(UIDS["a"])) == ([2], 7, UNKNOWN_LOAD)
    loads.put(NodeRef("b", UIDS["b"]))
    clock.now += GOOD_S + 0.1
    readings.renew()
    assert (engine.asked, loads.of(UIDS["c"]), loads.of(UIDS["b"])) == ([2, 3], 7, UNKNOWN_LOAD)
