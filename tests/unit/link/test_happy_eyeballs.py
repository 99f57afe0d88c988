"""A silent attempt does not hold up the next one, and a slow one is not given up."""

from __future__ import annotations

import asyncio
from functools import partial

from swarmlet.link.happy_eyeballs import stagger


def winners(script: str) -> tuple[bool, list[int]]:
    """Run attempts that are silent (s), refuse (r), succeed (y), or succeed once the last has started (l)."""
    won: list[int] = []

    async def run() -> bool:
        last_started = asyncio.Event()

        async def attempt(number: int, succeeded) -> None:
            if number == len(script) - 1:
                last_started.set()
            if script[number] in "sl":
                await (last_started if script[number] == "l" else asyncio.Event()).wait()
            if script[number] != "r":
                succeeded()
                await asyncio.sleep(0.02)
                won.append(number)

        return await stagger((partial(attempt, number) for number in range(len(script))), 0.01)

    return asyncio.run(run()), won


def test_the_next_one_is_tried_after_a_silent_one_and_none_after_a_success() -> None:
    assert winners("sryy") == (True, [2])


def test_of_slow_ones_that_answer_together_one_goes_on() -> None:
    assert winners("lls") == (True, [0])


def test_refusals_alone_are_no_success() -> None:
    assert winners("rr") == winners("") == (False, [])
