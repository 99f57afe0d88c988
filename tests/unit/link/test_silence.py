"""A node is silent when loss cannot explain its missing answers; only then do connections go elsewhere."""

from __future__ import annotations

import math
from types import SimpleNamespace

import pytest

from swarmlet.link.silence import Delivery, Line, SilenceWatch


@pytest.mark.parametrize(("lost", "timeouts"), [(0, 3), (20, 3), (90, 5), (190, 8)])
def test_a_lossy_line_gets_more_retransmissions(lost: int, timeouts: int) -> None:
    line = Line().after(Delivery(sent=1000, resent=lost), 0)
    for count in range(1, timeouts + 1):
        assert line.silent_from == math.inf
        line = line.after(Delivery(count, 1, 0, 1000 + count, lost + count), count)
    assert line.silent_from == timeouts
    assert line.after(Delivery(sent=1020, resent=lost + timeouts), 20).silent_from == math.inf


def test_a_slow_line_has_time_to_answer_the_last_retransmission() -> None:
    assert Line().after(Delivery(3, 1, rtt_us=600_000), 10).silent_from == pytest.approx(11.2)


def test_only_recent_loss_counts() -> None:
    lossy = Line().after(Delivery(sent=10**6), 0).after(Delivery(sent=10**6 + 200, resent=40), 1)
    assert lossy.loss == pytest.approx(0.2)
    assert lossy.after(Delivery(sent=10**6 + 400, resent=40), 2).loss == 0
    assert lossy.after(Delivery(sent=200), 2).loss == 0  # a new connection


async def test_a_stream_is_given_up_only_while_another_node_answers() -> None:
    states, told = {"pi": Delivery(3, 1)}, {}
    watch = SilenceWatch(states.get)

    def guarding(name: str, *nodes: str):
        stream = SimpleNamespace(set_silent=lambda silent: told.update({name: silent}))
        return watch.guarding("pi", stream, lambda: nodes)

    def look() -> dict[str, bool]:
        watch._look()
        watch._lines = {
            uid: one._replace(silent_from=one.silent_from - 1) for uid, one in watch._lines.items()
        }
        watch._look()
        return told

    with guarding("db", "pi"), guarding("web", "pi", "nas"):
        assert look() == {"db": False, "web": True}
        states["nas"] = Delivery(3, 1)
        watch.watch("nas")
        assert look() == {"db": False, "web": False}
        del states["nas"]
        assert look()["web"]
        del states["pi"]
        assert not look()["web"]
    look()
    assert not watch._lines
