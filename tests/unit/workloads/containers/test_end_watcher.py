"""A container's end is noticed even if its engine loses the event."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace
from unittest.mock import AsyncMock

from swarmlet.workloads.containers.end_watcher import RESYNC_S, EndWatcher
from tests.sim.clockwork import Clockwork
from tests.sim.supervised import VirtualLoop


def test_the_events_of_other_containers_do_not_hide_a_lost_one() -> None:
    async def main() -> int:
        state = AsyncMock(return_value={"Status": "exited", "ExitCode": 3})
        engine = SimpleNamespace(containers=AsyncMock(return_value=[]), state=state, podman=False)
        watcher, events = EndWatcher(engine, *[None] * 5), asyncio.StreamReader()
        run = watcher.runs["lost"] = SimpleNamespace(
            container_id="lost", unsure=False, earlier_start="", ended=asyncio.Future()
        )
        reading = asyncio.create_task(watcher._read_events(events))
        for _ in range(3):
            await asyncio.sleep(RESYNC_S * 0.4)
            events.feed_data(b'{"Actor": {"ID": "another"}}\n')
        events.feed_eof()
        await reading
        return run.ended.result().code

    with asyncio.Runner(loop_factory=lambda: VirtualLoop(Clockwork(0))) as runner:
        assert runner.run(main()) == 3
