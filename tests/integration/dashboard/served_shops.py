"""Serves the dashboard of a simulated fleet (``tests/sim/fleet_life``) to a real browser."""

from __future__ import annotations

import asyncio
import contextlib
import selectors
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any, TypeVar
from unittest import mock

from tests.sim.fleet_life.shops import Shops, open_shops

_T = TypeVar("_T")
_LOOK_S = 0.05


class ServedShops:
    """Runs a simulation on its own thread. Between two calls its time passes ``speed`` times too fast."""

    def __init__(self, shops: Shops, thread: ThreadPoolExecutor, speed: float) -> None:
        self.shops, self.speed, self._thread = shops, speed, thread
        self._is_serving = False

    def call(self, function: Callable[..., _T], *arguments: Any) -> _T:
        """Call something that uses the simulation."""
        self.pause()
        try:
            return self._thread.submit(function, *arguments).result()
        finally:
            self._is_serving = True
            self._thread.submit(self._serve)

    def run(self, *words: str) -> str:
        """Run a command that has to succeed."""
        return self.call(self.shops.run_well, *words)

    def make_link(self, *options: str) -> str:
        """Return an address that signs a new user in."""
        name = f"user{len(self.shops.story)}"
        token = self.run("users", "token", name, "--quiet", *options).strip()
        return f"https://{self.shops.world._api.address}/#t={token}"

    def pause(self) -> None:
        self._is_serving = False
        self._thread.submit(lambda: None).result()

    def _serve(self) -> None:
        world = self.shops.world
        selector = world.loop._selector

        def select(timeout: float | None = None) -> list:
            began = time.monotonic()
            wait_s = _LOOK_S if timeout is None else min(timeout / self.speed, _LOOK_S)
            ready = selectors.PollSelector.select(selector, wait_s)
            world.clock.now += (time.monotonic() - began) * self.speed
            return ready

        async def wait() -> None:
            while self._is_serving:
                await asyncio.sleep(_LOOK_S * self.speed)

        # The simulation runs the work of executors on its loop, for which a translation would wait.
        on_thread = partial(asyncio.BaseEventLoop.run_in_executor, world.loop)
        with (
            mock.patch.object(selector, "select", select),
            mock.patch.object(world.loop, "run_in_executor", on_thread),
        ):
            world.wait_for(wait())


@contextlib.contextmanager
def serve_shops(count: int, *, is_deployed: bool = True, speed: float = 5) -> Iterator[ServedShops]:
    """Yield a fleet whose coordinator serves the dashboard. Start the browser first: this empties PATH."""
    with ThreadPoolExecutor(1, "shops") as thread:
        opening = open_shops(count, is_deployed=is_deployed)
        served = ServedShops(thread.submit(opening.__enter__).result(), thread, speed)
        try:
            served.call(served.shops.world.open_api)
            yield served
            assert served.shops.world.faults.found == []
        finally:
            served.pause()
            thread.submit(opening.__exit__, None, None, None).result()
