"""How long a coordinator that starts waits for its members before it gives their work away."""

from __future__ import annotations

import pytest

from swarmlet.agent.connection import reconnect
from swarmlet.coordinator.nodes.lease_events import longest_return_ms


@pytest.mark.parametrize("absence_ms", [0, 500, 20_000, 30_000, 86_400_000])
def test_it_is_no_less_than_the_pause_of_a_member_between_two_tries(absence_ms: int) -> None:
    pause_ms = min(reconnect.MOST_S * 1000, absence_ms)  # none is longer than the member was cut off
    assert pause_ms <= longest_return_ms(absence_ms, 10) <= reconnect.MOST_S * 1000 + 5000


def test_a_clock_that_went_back_asks_for_no_patience() -> None:
    assert longest_return_ms(-5, 0) == 0


def test_of_thousands_nobody_is_called_lost_who_waits_for_a_turn() -> None:
    """A coordinator greets some hundred a second: the last of 19,000 comes after a minute."""
    assert longest_return_ms(5000, 19_000) > 60_000
