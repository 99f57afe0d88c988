from __future__ import annotations

import random

import msgspec

from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.scoped_state import ELSEWHERE, Section
from swarmlet.coordinator.state.workload_status import is_down
from swarmlet.coordinator.store.results import Result
from swarmlet.model.membership import NodeState
from swarmlet.model.records import VersionRecord
from swarmlet.model.rollout import Rollout
from swarmlet.model.states import AssignmentState
from tests.fakes.records import CLUSTER, assignment, node, spec, workload

LAB = "room=lab"


def seen(section: Section) -> dict[str, object]:
    """Return all that can be read of a section."""
    return {
        "nodes": section.nodes,
        "members": section.roster.uids(),
        "workloads": section.workloads,
        "assignments": section.assignments,
        "of": {name: section.of_workload(name) for name in section.workloads},
        "latest": {name: dict(section.latest(name)) for name in section.workloads},
        "on": {uid: sorted(one.assignment_id for one in section.live_on(uid)) for uid in section.nodes},
        "waiting": set(section.waiting),
        "groups": {uid: section.groups.find(uid) and section.groups.find(uid)[0] for uid in section.nodes},
    }


def test_it_follows_to_what_it_would_be_from_the_start_and_names_nothing_else(seed: int) -> None:
    dice = random.Random(seed)
    whole = ClusterState(CLUSTER)
    section = Section(whole, LAB)

    def change() -> Result:
        number, other = dice.randrange(6), dice.randrange(6)
        match dice.randrange(4):
            case 0:
                # Whoever is outside has the word in its name as long as it is there.
                labels = {"room": dice.choice(["lab", "lab", "zorbl"])}
                name = f"pi-{number}" if labels["room"] == "lab" else f"zorbl-{number}"
                state = dice.choice([NodeState.READY, NodeState.READY, NodeState.DOWN])
                whole.put_node(node(name, node_uid=f"uid-{number}", labels=labels, state=state))
                return Result(nodes=(f"uid-{number}",))
            case 1:
                inside = dice.random() < 0.7
                asks = ("label.room==lab",) if inside else ("room==zorbl",)
                pending = dice.choice(["", "zorbl-1 is full"])
                whole.put_workload(workload(f"w{number}", constraints=asks, pending=pending, replicas=3))
                return Result(workloads=(f"w{number}",))
            case 2 if f"w{number}" in whole.workloads and f"uid-{other}" in whole.nodes:
                known = whole.latest(f"w{number}").get(other)
                epoch = 1 if known is None else known.epoch + 1
                record = assignment(f"w{number}", other, epoch, node_uid=f"uid-{other}", reason="")
                whole.put_assignment(record)
                return Result(assignments=(record.assignment_id,))
            case 3 if whole.assignments:
                record = dice.choice(list(whole.assignments.values()))
                ended = msgspec.structs.replace(record, state=AssignmentState.FAILED)
                whole.put_assignment(ended)
                return Result(assignments=(ended.assignment_id,))
        return Result()

    for _ in range(1500):
        section.follow(change())
        assert seen(section) == seen(Section(whole, LAB))
        rows = [*section.nodes.values(), *section.workloads.values(), *section.assignments.values()]
        assert b"zorbl" not in msgspec.json.encode(rows)


def test_a_version_that_waits_for_its_window_counts_already() -> None:
    whole = ClusterState(CLUSTER)
    mine = ("label.room==lab",)
    for name, following in (("stays", mine), ("leaves", ("room==zorbl",))):
        row = workload(name, constraints=mine)
        whole.put_version(VersionRecord(name, 2, spec(name, constraints=following), None))
        whole.put_workload(msgspec.structs.replace(row, rollout=Rollout(newest=2, next=2)))
    section = Section(whole, LAB)
    assert set(section.workloads) == {"stays"}
    following = section.next_version("stays")
    assert following is not None
    assert following.spec.constraints == mine


def test_a_replica_on_a_node_that_left_is_elsewhere() -> None:
    whole = ClusterState(CLUSTER)
    whole.put_node(node("pi", labels={"room": "lab"}))
    whole.put_workload(workload(constraints=("label.room==lab",)))
    whole.put_assignment(assignment(node_uid="uid-pi"))
    section = Section(whole, LAB)
    assert section.latest("w")[0].node_uid == "uid-pi"
    whole.put_node(node("pi", labels={"room": "attic"}))
    section.follow(Result(nodes=("uid-pi",)))
    assert section.nodes == {}
    assert section.latest("w")[0].node_uid == ELSEWHERE
    assert not is_down(section.workloads["w"], section.latest("w").values(), section.nodes)
