"""Asks nodes for the usage of their services at regular times, and saves the history of it.

Only connected nodes that run a service are asked, and none in low-data mode.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Collection
from pathlib import Path
from typing import Final

import msgspec

from swarmlet.clock import Clock
from swarmlet.coordinator.host.record_file import RecordFile
from swarmlet.coordinator.nodes.members import Members
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.service_history import (
    HOUR,
    Measured,
    Meter,
    Saved,
    ServiceHistory,
    key_of,
    running_services,
    scale_for,
)
from swarmlet.errors import SwarmletError
from swarmlet.link.node_stream import read_answer
from swarmlet.link.stream_targets import UsageTarget
from swarmlet.model.membership import NodeState
from swarmlet.model.usage import NodeUsage

FILE: Final = "services.1"
#: Seconds for a node to answer, and the most nodes that are asked at a time.
_ANSWER_S, _AT_ONCE = 10.0, 32
#: The part of a step after which no more answers are awaited.
_ASKING: Final = 0.8


class UsageRecording:
    """Writes the history of services."""

    def __init__(self, cluster: ClusterState, members: Members, clock: Clock, folder: Path) -> None:
        self.history = ServiceHistory()
        self._cluster = cluster
        self._members = members
        self._clock = clock
        self._meter = Meter()
        self._file = RecordFile[Measured | Saved](
            folder / FILE, Measured | Saved, cluster.cluster.cluster_id, HOUR[1]
        )
        #: Whether the file lacks a change, so that it has to be replaced.
        self._is_outdated = False

    async def run(self) -> None:
        """Record the usage one second into each step, until cancelled."""
        await self.restore()
        self._meter.measure(self._clock.wall_ms(), (), {})
        while True:
            step_s = HOUR[0] * self.history.scale
            await asyncio.sleep(step_s - self._clock.wall_ms() / 1000 % step_s + 1)
            await self.record()

    async def restore(self) -> None:
        """Read the history from the disk."""
        for record in await self._file.read():
            self.history.add(record)
            await asyncio.sleep(0)

    async def record(self) -> None:
        """Measure the running services, and save that."""
        cluster, history, at_ms = self._cluster, self.history, self._clock.wall_ms()
        askable = (
            uid
            for uid, peer in self._members.connections_by_node().items()
            if not peer.low_data
            if uid in cluster.nodes and cluster.nodes[uid].state is NodeState.READY
        )
        services = running_services(cluster, askable)
        nodes = {replica.node_uid for service in services for replica in service.replicas}
        history.scale = scale_for(len(nodes))
        self._is_outdated |= history.prune(cluster, (key_of(service.row) for service in services))
        measured = self._meter.measure(at_ms, services, await self._ask(nodes))
        history.add(measured)
        if measured.services or self._is_outdated:
            new = None if self._is_outdated else [measured]
            self._is_outdated = not await self._file.write(new, history.saved)

    async def _ask(self, node_uids: Collection[str]) -> dict[str, NodeUsage]:
        """Return the answers that nodes give in time."""
        answers: dict[str, NodeUsage] = {}
        waiting = iter(node_uids)

        async def ask_in_turn() -> None:
            for node_uid in waiting:
                with contextlib.suppress(SwarmletError, OSError, msgspec.MsgspecError, UnicodeDecodeError):
                    async with (
                        asyncio.timeout(_ANSWER_S),
                        self._members.open_stream(node_uid, UsageTarget()) as stream,
                    ):
                        answers[node_uid] = msgspec.msgpack.decode(await read_answer(stream), type=NodeUsage)

        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_ASKING * HOUR[0] * self.history.scale), asyncio.TaskGroup() as tasks:
                for _ in range(min(_AT_ONCE, len(node_uids))):
                    tasks.create_task(ask_in_turn())
        return answers
