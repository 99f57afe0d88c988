"""Workloads without any work: what a session does with them can be watched."""

from __future__ import annotations

import asyncio

from swarmlet.errors import error


class NoContents:
    """Nothing is wanted."""

    def next_requests(self):
        return ()


class NoNetwork:
    """Has no table."""

    def connected(self, send):
        pass

    def clear(self):
        pass


class Idle:
    """Has the methods of a supervisor that a session calls."""

    def __init__(self) -> None:
        self.generation, self.fallbacks = 0, ()
        self.contents = NoContents()
        self.network = NoNetwork()
        self.active = 0
        self.applied = []
        self.held = []
        self.open = []
        self.outputs = {}
        self.followed = asyncio.Event()
        self._changed = lambda: None

    def kept_volumes(self):
        return ()

    def subscribe(self, changed):
        self._changed = changed

    def observe(self, *observations):
        self.open += observations
        self._changed()

    async def start(self):
        pass

    async def apply(self, desired):
        if not desired.full and desired.base != self.generation:
            return False
        self.applied.append(desired)
        self.generation = desired.generation
        return True

    def observations(self):
        return tuple(self.open)

    def unacknowledged(self):
        return tuple(self.open)

    async def acknowledge(self, taken):
        done = set(taken)
        self.open = [one for one in self.open if (one.assignment_id, one.epoch, one.sequence) not in done]

    def lease(self, *, held):
        self.held.append(held)

    async def output(self, name, wanted, *, lines):
        assert not lines
        if name not in self.outputs:
            raise error("SWL-504", name=name)
        for chunk in self.outputs[name]:
            yield chunk
        if wanted.follow:
            self.followed.set()
            await asyncio.Event().wait()

    def trouble(self):
        return None

    async def stop_all(self, reason):
        pass

    def hurry(self):
        pass

    async def close(self):
        pass
