"""A scrape of a large fleet keeps nobody waiting."""

from __future__ import annotations

import asyncio

from swarmlet.coordinator.views.metrics import Tally
from tests.fakes.records import workload
from tests.unit.coordinator.control.test_lists import crowded

#: Rows after which everybody else has a turn, at the latest.
MOST = 1000


class Counting(Tally):
    """Counts the rows that are looked at without a pause."""

    looked = 0
    longest = 0

    def _look(self, rows: int) -> None:
        Counting.looked += rows
        Counting.longest = max(Counting.longest, Counting.looked)

    def add_node(self, *given) -> None:
        self._look(1)
        super().add_node(*given)

    def add_workload(self, row, *given) -> None:
        self._look(len(row.numbers))
        super().add_workload(row, *given)


async def test_others_have_their_turn_while_nodes_and_replicas_are_counted(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr("swarmlet.coordinator.api.prometheus.Tally", Counting)

    async def others() -> None:
        while True:
            Counting.looked = 0
            await asyncio.sleep(0)

    async with crowded(tmp_path, 3 * MOST) as client:
        for number in range(30):
            client.parts.cluster.put_workload(workload(f"w{number}", replicas=MOST // 5))
        turns = asyncio.create_task(others())
        status, text = await client.ask("GET", "/v1/metrics")
        turns.cancel()
    assert status == 200
    assert f"stratoswarm_replicas_wanted {30 * MOST // 5:.1f}".encode() in text
    assert 0 < Counting.longest <= MOST
