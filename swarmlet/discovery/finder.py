"""Searches in all ways at once, and tries all addresses that they report.

This module decides nothing about trust: the handshake does (``cluster_probe.py``). It limits its memory and
its time, whatever comes from the network.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
from collections import Counter
from collections.abc import Sequence
from typing import Final, NamedTuple

from swarmlet.discovery.cluster_probe import Proof, Prover
from swarmlet.discovery.methods import Tell, Way
from swarmlet.discovery.sightings import DIRECT, Pool, Sighting

#: The most addresses that are tried at a time: a hundred that hang must not delay the right one.
AT_A_TIME: Final = 256
#: Seconds after a failed try before an address is tried again, if it is reported again.
AGAIN_S: Final = 2.0
#: The rank of a second try: after all first ones.
_SECOND_TRY: Final = 9
#: Seconds to wait for running tries after the deadline.
_LAST_S: Final = 1.0


class Given:
    """Addresses from a user, a token or an identity; implements ``Way``.

    Args:
        addresses: Each address as ``host:port``, with its source.
    """

    name = DIRECT

    def __init__(self, addresses: Sequence[tuple[str, str]]) -> None:
        self.trouble = (
            "" if addresses else "there is no address to try: no --cluster, no token and no identity"
        )
        self.idle = not addresses
        self.ignored: Counter[str] = Counter()
        self._addresses = tuple(addresses)

    async def search(self, tell: Tell) -> None:
        """Report the addresses repeatedly: a coordinator may be about to start."""
        while self._addresses:
            for address, source in self._addresses:
                tell(Sighting(address, DIRECT, source))
            await asyncio.sleep(AGAIN_S)


class Trial(NamedTuple):
    """An address with its sightings and the result of trying it; ``None`` if there was no time."""

    sightings: tuple[Sighting, ...]
    proof: Proof | None


class Outcome(NamedTuple):
    """The results of a search, in the order of their arrival, and the number of dropped addresses."""

    trials: tuple[Trial, ...]
    too_many: Counter[str]


class Finder:
    """One search.

    Args:
        ways: The ways of discovery.
        pins: The wanted keys; empty for any cluster.
        prover: Tries addresses.
    """

    def __init__(self, ways: Sequence[Way], pins: tuple[bytes, ...], prover: Prover) -> None:
        self._ways = tuple(ways)
        self._pool = Pool(tuple(pin.hex() for pin in pins))
        self._prover = prover
        self._counter = itertools.count()
        self._queue: asyncio.PriorityQueue[tuple[int, int, str]] = asyncio.PriorityQueue()
        self._proofs: dict[str, Proof] = {}
        #: The end times of tries that reached no coordinator, by the loop's clock.
        self._unreached: dict[str, float] = {}
        self._trusted = asyncio.Event()

    async def search(self, timeout_s: float, *, until_trusted: bool) -> Outcome:
        """Search in all ways.

        Args:
            timeout_s: The longest time of the search.
            until_trusted: Whether to end as soon as an address proved a wanted key.
        """
        searches = [asyncio.create_task(way.search(self._add_sighting)) for way in self._ways]
        tries = [asyncio.create_task(self._try()) for _ in range(AT_A_TIME)]
        try:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(timeout_s):
                    await self._trusted.wait()
                    if not until_trusted:
                        await asyncio.get_running_loop().create_future()
            await _end(searches)
            if not (until_trusted and self._trusted.is_set()):
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(_LAST_S):
                        await self._queue.join()
        finally:
            await _end([*searches, *tries])
        for task in (*searches, *tries):
            if not task.cancelled() and task.exception() is not None:
                task.result()
        trials = [
            Trial(self._pool.of(address), self._proofs.get(address)) for address in self._pool.addresses()
        ]
        return Outcome(tuple(trials), self._pool.too_many)

    def _add_sighting(self, sighting: Sighting) -> None:
        if self._pool.add(sighting):
            self._enqueue(self._pool.rank(sighting), sighting.address)
            return
        ended = self._unreached.get(sighting.address)
        if ended is not None and asyncio.get_running_loop().time() - ended > AGAIN_S:
            del self._unreached[sighting.address]
            self._enqueue(_SECOND_TRY, sighting.address)

    def _enqueue(self, rank: int, address: str) -> None:
        self._queue.put_nowait((rank, next(self._counter), address))

    async def _try(self) -> None:
        while True:
            _, _, address = await self._queue.get()
            try:
                proof = await self._prover.prove(address)
                self._proofs[address] = proof
                if proof.trusted:
                    self._trusted.set()
                elif not proof.key:
                    self._unreached[address] = asyncio.get_running_loop().time()
            finally:
                self._queue.task_done()


async def _end(tasks: Sequence[asyncio.Task[None]]) -> None:
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)
