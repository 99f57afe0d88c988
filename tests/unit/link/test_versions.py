"""A side that speaks a newer protocol goes on with an older one (docs/develop/protocol.md, *Versions*)."""

from __future__ import annotations

import pytest

from swarmlet.agent.connection.events import End, Opened, Received, SayHello
from swarmlet.agent.connection.session import Session
from swarmlet.coordinator.nodes import connections
from swarmlet.link import messages as m
from tests.unit.coordinator.nodes.test_members import cluster, greeting

CLUSTER = "ab" * 16


def speaking(monkeypatch, oldest: int, newest: int) -> None:
    monkeypatch.setattr(m, "OLDEST_VERSION", oldest)
    monkeypatch.setattr(m, "PROTOCOL_VERSION", newest)


def challenge(oldest: int, newest: int = 0) -> m.Challenge:
    return m.Challenge(oldest, CLUSTER, "home", 5, "192.0.2.1:1", newest)


@pytest.mark.parametrize(
    ("ours", "theirs", "spoken"),
    [
        ((1, 1), challenge(1), 1),
        ((1, 1), challenge(1, 3), 1),
        ((1, 3), challenge(1), 1),
        ((1, 3), challenge(1, 2), 2),
        ((2, 3), challenge(1, 5), 3),
        ((2, 3), challenge(1), None),
        ((1, 2), challenge(3, 4), None),
        ((1, 1), challenge(99), None),
    ],
)
def test_an_agent_says_hello_in_the_newest_version_that_both_know(monkeypatch, ours, theirs, spoken) -> None:
    speaking(monkeypatch, *ours)
    session = Session(CLUSTER, 1000)
    session.handle(Opened())
    actions = session.handle(Received(theirs))
    assert [one.protocol for one in actions if isinstance(one, SayHello)] == ([spoken] if spoken else [])
    assert any(isinstance(one, End) for one in actions) == (spoken is None)


async def test_a_later_coordinator_says_the_version_that_released_agents_take(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(connections, "PROTOCOL_VERSION", 2)
    async with cluster(tmp_path) as one:
        (said,) = one.wire.said[one.open()]
        assert (said.protocol, said.newest) == (1, 2)


@pytest.mark.parametrize(("theirs", "taken"), [(1, True), (2, True), (0, False), (3, False)])
async def test_a_later_coordinator_takes_nodes_of_each_version_it_speaks(
    tmp_path, monkeypatch, theirs, taken
) -> None:
    speaking(monkeypatch, 1, 2)
    async with cluster(tmp_path) as one:
        conn = one.open(await one.parts.join("pi"))
        one.say(conn, greeting(protocol=theirs))
        if taken:
            await one.hears(conn, m.Welcome)
        else:
            assert (await one.hears(conn, m.Refused)).code == "SWL-208"
