"""Desired state over a line that takes little at a time, to agents of today and of the first release."""

from __future__ import annotations

import random
from collections import deque

from swarmlet.agent.connection.events import Applied, Apply, Opened, Received, Send
from swarmlet.agent.connection.session import Session
from swarmlet.coordinator.feasibility.facts import Usage, demand_of, facts_of
from swarmlet.coordinator.feasibility.filters import MOST_REPLICAS, refuse
from swarmlet.coordinator.nodes.dispatcher import Dispatch, Wanted
from swarmlet.link.messages import MOST_ASSIGNMENTS, Challenge, Desired, Settings, Welcome, encode
from swarmlet.model.compatibility import PROTOCOL
from tests.fakes.records import desired, node, spec

CLUSTER = "ab" * 16


class Today:
    """A node with today's session; what it applies is kept in memory."""

    def __init__(self, generation: int = 0, *held) -> None:
        self.generation = generation
        self.has = {one.assignment_id: one for one in held}
        self.log: list[Desired] = []
        self.session = Session(CLUSTER, 10)
        settings = Settings(CLUSTER, "home", (), (), 5000, 15_000)
        for message in (Challenge(1, CLUSTER, "home", 5, "", PROTOCOL), Welcome("n", settings, 5)):
            if message.__class__ is Challenge:
                self.session.handle(Opened())
            self.session.handle(Received(message))

    def hear(self, message: Desired) -> list[int]:
        """Take a message; return the generations with which it asks for a snapshot."""
        asked = []
        for action in self.session.handle(Received(message)):
            assert isinstance(action, Apply), action
            said = self.session.handle(Applied(self.apply(action.desired), self.generation))
            asked += [one.message.generation for one in said if isinstance(one, Send)]
        return asked

    def apply(self, told: Desired) -> bool:
        if not told.full and told.base != self.generation:
            return False
        self.log.append(told)
        if told.full:
            self.has = {}
        self.has.update((one.assignment_id, one) for one in told.assignments)
        for name in told.removed:
            self.has.pop(name, None)
        self.generation = told.generation
        return True


class Line:
    """Between a coordinator and a node; takes ``room`` messages at a time."""

    def __init__(self, device: Today, room: int = 2) -> None:
        self.device = device
        self.dispatch = Dispatch()
        self.dispatch.greeted(device.generation)
        self.queue: deque[Desired] = deque()
        self.room = room
        self.bytes = 0

    def send_changes(self, now: Wanted) -> None:
        self.dispatch.send_changes(now, self._send)

    def _send(self, message: Desired) -> bool:
        if len(self.queue) >= self.room:
            return False
        self.queue.append(message)
        self.bytes += len(encode(message))
        return True

    def drain(self, now: Wanted) -> None:
        """Let everything that is queued arrive; then there is room again."""
        while self.queue:
            for generation in self.device.hear(self.queue.popleft()):
                self.dispatch.restart(generation)
        self.send_changes(now)

    def settle(self, now: Wanted, most: int = 10_000) -> int:
        """Let all of it arrive; return how often the line was emptied for it."""
        self.send_changes(now)
        for turns in range(most):
            if not self.queue:
                return turns
            self.drain(now)
        raise AssertionError("it never ends")


def work(count: int, *, first: int = 0):
    return [desired(f"a{number}", spec=spec(env={"K": "v" * 3000})) for number in range(first, first + count)]


def told(generation: int, assignments) -> Wanted:
    stops = tuple(one.assignment_id for one in assignments if one.stop)
    return Wanted(generation, {one.assignment_id: one for one in assignments}, stops)


def stopped(assignment):
    return desired(assignment.assignment_id, spec=assignment.spec, stop=True)


def test_a_full_line_takes_a_large_snapshot_once_and_in_order() -> None:
    many = work(1000)
    line = Line(Today())
    line.settle(told(7, many))
    assert list(line.device.has.values()) == many
    assert len(line.device.log) == 1
    assert line.bytes < 1.02 * sum(len(encode(Desired(7, 0, full=True, assignments=(one,)))) for one in many)


def test_what_is_to_stop_comes_before_the_rest_of_a_snapshot() -> None:
    many = work(1000)
    line = Line(Today(5, *many))
    line.send_changes(told(7, many))
    for _ in range(5):
        line.drain(told(7, many))
    after = [stopped(many[900]), *many[:900], *many[901:]]
    line.drain(told(8, after))
    line.drain(told(8, after))
    assert line.device.has["a900"].stop, "it would wait for megabytes"
    assert len(line.device.has) == 1000, "nothing else ends for it"
    line.settle(told(8, after))
    assert line.device.has == {one.assignment_id: one for one in after}


def test_what_was_to_stop_while_the_node_was_away_comes_first() -> None:
    many = work(200)
    after = [*many[:-1], stopped(many[-1])]
    line = Line(Today(5, *many), room=1)
    line.send_changes(told(9, after))
    assert [one.assignment_id for one in line.queue[0].assignments] == ["a199"]
    line.settle(told(9, after))
    assert line.device.has == {one.assignment_id: one for one in after}


def test_changes_while_a_snapshot_is_under_way_do_not_begin_it_anew_for_ever() -> None:
    """Each time the line has room something else is placed and something else is to stop."""
    many = work(1000)
    line = Line(Today(5, *many))
    now = told(7, many)
    line.send_changes(now)
    for turn in range(300):
        many = [*many, *work(1, first=1000 + turn)]
        many[turn] = stopped(many[turn])
        now = told(8 + turn, many)
        line.drain(now)
    line.settle(now)
    assert line.device.has == {one.assignment_id: one for one in many}
    whole = sum(len(encode(Desired(7, 0, full=True, assignments=(one,)))) for one in many)
    assert line.bytes < 3 * whole


def test_a_node_ends_nothing_that_was_wanted_all_the_time(seed: int) -> None:
    """Random changes over a line of random width, with snapshots that the node asks for in between."""
    dice = random.Random(seed)
    steady = work(80)
    line = Line(Today(3, *steady))
    others: dict[str, object] = {}
    for generation in range(4, 400):
        number = dice.randrange(80, 200)
        (one,) = work(1, first=number)
        others[one.assignment_id] = stopped(one) if dice.random() < 0.4 else one
        if dice.random() < 0.3:
            others.pop(dice.choice(list(others)))
        now = told(generation, [*steady, *others.values()])
        line.room = dice.randint(1, 4)
        if dice.random() < 0.1:  # its journal lost something: what builds on it does not fit
            line.device.generation -= 1
        (line.drain if dice.random() < 0.7 else line.send_changes)(now)
        assert {one.assignment_id for one in steady} <= line.device.has.keys()
    line.settle(now)
    line.settle(told(1000, list(now.assignments.values())))
    assert line.device.has == now.assignments


def test_a_snapshot_of_more_than_a_node_takes_is_completed_by_changes() -> None:
    many = [desired(f"a{number}") for number in range(MOST_ASSIGNMENTS + 50)]
    line = Line(Today())
    line.settle(told(7, many))
    assert list(line.device.has.values()) == many


def test_a_node_gets_no_more_replicas_than_one_snapshot_holds() -> None:
    row = node()
    asked, facts = demand_of(spec()), facts_of(row)
    assert refuse(asked, row, facts, Usage(replicas=MOST_REPLICAS - 1)) is None
    refused = refuse(asked, row, facts, Usage(replicas=MOST_REPLICAS))
    assert refused == ("replicas", "the node already has 4064 replicas, and the limit is 4064")
