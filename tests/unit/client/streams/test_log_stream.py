"""Followed output goes on after a restart of the coordinator: nothing twice, nothing left out."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from swarmlet.client.streams import log_stream
from swarmlet.errors import SwarmletError, error

AWAY = error("SWL-700", path="/s", detail="nothing listens on it")
HUNG_UP = error(
    "SWL-700", path="/s", detail="the connection was closed (in the middle of the response)", hung_up=""
)
NODE_AWAY = error("SWL-509", workload="w", node="pi", detail="the node is not connected")


class Coordinator:
    """Answers one after another: chunks, then a failure or the end."""

    def __init__(self, *answers: tuple[list[bytes], SwarmletError | None]) -> None:
        self.answers = list(answers)
        self.asked: list[dict[str, str]] = []

    def read(self, **query: str) -> Iterator[bytes]:
        self.asked.append(query)
        chunks, failure = self.answers.pop(0)
        yield from chunks
        if failure is not None:
            raise failure


@pytest.fixture(autouse=True)
def hurried(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(log_stream.time, "sleep", lambda _s: None)


def test_it_goes_on_where_it_broke_off() -> None:
    peer = Coordinator(
        ([b"one\n", b"tw"], HUNG_UP),
        ([], AWAY),
        ([], NODE_AWAY),
        ([b"one", b"\ntwo\nthr", b"ee\n"], None),
    )
    said: list[str] = []
    assert b"".join(log_stream.follow(peer.read, {"follow": "true"}, said.append)) == b"one\ntwo\nthree\n"
    assert said == ["the coordinator is not responding; waiting for it to come back"]


def test_what_began_in_the_middle_goes_on_with_what_is_new_and_says_so() -> None:
    peer = Coordinator(([b"nine\n"], HUNG_UP), ([b"ten\n"], None))
    said: list[str] = []
    query = {"follow": "true", "tail": "1"}
    assert b"".join(log_stream.follow(peer.read, query, said.append)) == b"nine\nten\n"
    assert peer.asked == [query, {"follow": "true", "tail": "0"}]
    assert "stratoswarm logs" in said[0]


@pytest.mark.parametrize("failure", [AWAY, NODE_AWAY])
def test_what_is_away_from_the_start_is_told_at_once(failure: SwarmletError) -> None:
    with pytest.raises(SwarmletError) as caught:
        list(log_stream.follow(Coordinator(([], failure)).read, {}, pytest.fail))
    assert caught.value is failure


def test_a_node_that_goes_away_ends_it() -> None:
    read: list[bytes] = []
    with pytest.raises(SwarmletError) as caught:
        read.extend(log_stream.follow(Coordinator(([b"one\n"], NODE_AWAY)).read, {}, pytest.fail))
    assert (read, caught.value.code) == ([b"one\n"], "SWL-509")


def test_a_coordinator_that_stays_away_is_told_in_the_end() -> None:
    peer = Coordinator(([b"one\n"], HUNG_UP), ([], AWAY))
    with pytest.raises(SwarmletError) as caught:
        list(log_stream.follow(peer.read, {}, lambda _text: None, most_s=0))
    assert caught.value.code == "SWL-700"


def test_lines_go_on_where_they_broke_off() -> None:
    peer = Coordinator(
        ([b"0.1 90000 o one\n0.1 90000 o one\n1.1 90001 o b\n0.1 9000"], HUNG_UP),
        ([], AWAY),
        ([b"0.1 90000 o one\n0.1 90000 o one\n0.1 90000 o two\n1.1 90001 o b\n", b"1.1 90002 o b\n"], None),
    )
    said: list[str] = []
    query = {"follow": "true", "tail": "1"}
    found = log_stream.follow_lines(peer.read, query, said.append)
    assert [line.text for lines in found for line in lines] == [b"one", b"one", b"b", b"two", b"b"]
    assert peer.asked[1:] == [{"follow": "true", "since": "30001"}] * 2
    assert said == ["the coordinator is not responding; waiting for it to come back"]
