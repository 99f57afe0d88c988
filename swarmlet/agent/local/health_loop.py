"""At every heartbeat interval reads the device, judges its health, and starts what is due.

The native link sends the heartbeats, which never wait for this loop. Nothing is written to disk without a
change.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import math
from typing import NamedTuple

from swarmlet.agent.connection.events import Ails, LowDataWish, RenewalDue
from swarmlet.agent.connection.member import Member
from swarmlet.agent.connection.node import Node
from swarmlet.agent.connection.status import ConnectionStatus
from swarmlet.clock import Clock
from swarmlet.config.notify import Notifier
from swarmlet.hardware.readings import Sensors
from swarmlet.link.engine import Link
from swarmlet.model.devices import Lent
from swarmlet.model.health import Health, Sample
from swarmlet.model.low_data import HEARTBEAT_MS
from swarmlet.model.node_conditions import MEANINGS, Ailment
from swarmlet.report.health import HealthBoard
from swarmlet.report.readings import Verdict, judge, to_reading
from swarmlet.workloads.supervisor import Supervisor

_log = logging.getLogger("swarmlet.agent.pulse")

#: Limits of the interval, in seconds, whatever the cluster sets.
LEAST_S = 0.5
MOST_S = 60.0
#: Seconds for which the first measurement lets the connection go first: it loads a library meanwhile.
_CONNECTING_S = 0.1


class PulseParts(NamedTuple):
    """The objects that the health loop measures, and those to which it reports."""

    node: Node
    member: Member
    workloads: Supervisor
    link: Link
    sensors: Sensors
    board: HealthBoard
    connection_status: ConnectionStatus
    notifier: Notifier
    clock: Clock


class HealthLoop:
    """Measures the device at every interval until cancelled."""

    def __init__(self, parts: PulseParts) -> None:
        self._parts = parts
        self.sample: Sample | None = None
        self._verdict = Verdict()
        self._lent: tuple[Lent, ...] = parts.node.profile.devices
        self._reported_s = -math.inf

    @property
    def ailments(self) -> tuple[str, ...]:
        """The ailments of this device, as the coordinator receives them."""
        workloads = self._parts.workloads
        has_engine = not self._lacks_engine
        starts = not (has_engine and workloads.start_fault)
        ailments = ailments_of(self._verdict, records=workloads.records, starts=starts)
        ailments = ailments if has_engine else (*ailments, str(Ailment.ENGINE_DOWN))
        return (*ailments, str(Ailment.NO_METADATA)) if self._cloud_trouble else ailments

    @property
    def _lacks_engine(self) -> bool:
        """Whether an engine is away that this node has used; one that hangs shows only in its replicas."""
        workloads = self._parts.workloads
        has_left = workloads.engine_socket() and not self._parts.node.engine.report.version
        return bool(has_left or workloads.has_unwatched)

    @property
    def _cloud_trouble(self) -> str:
        cloud = self._parts.node.profile.cloud
        return cloud.trouble if cloud else ""

    async def run(self) -> None:
        """Measure at every interval until cancelled."""
        parts = self._parts
        # The first heartbeat may leave before the first full measurement, and must not ask for work on a full
        # disk.
        self._tell(parts.sensors.read_disk())
        parts.member.post(Ails(self.ailments, self._lent))
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_CONNECTING_S):
                await parts.node.was_welcomed.wait()
        while True:
            await self.beat()
            interval_s = parts.node.credentials.memory.settings.heartbeat_ms / 1000
            await asyncio.sleep(min(max(interval_s, LEAST_S), MOST_S))

    async def report_lent(self) -> None:
        """Report the devices and folders at once, because the owner has changed them."""
        self._lent = await asyncio.to_thread(self._parts.node.lent)
        self._parts.member.post(Ails(self.ailments, self._lent))

    async def beat(self) -> None:
        """Measure once."""
        parts = self._parts
        self.sample = await asyncio.to_thread(parts.sensors.read, parts.node.engine.folders)
        self._lent = await asyncio.to_thread(parts.node.lent) if self._lent else ()
        self._tell(self.sample)
        parts.node.is_metered = bool(self.sample.metered)
        parts.member.post(LowDataWish(parts.node.low_data_wish))
        if parts.node.renewal_is_due:
            parts.member.post(RenewalDue())
        now_s = parts.clock.boot()
        if not parts.node.is_low_data or is_batch_due(now_s, self._reported_s, parts.connection_status.since):
            self._reported_s = now_s
            parts.member.post(Ails(self.ailments, self._lent))
            parts.member.remind()
        await parts.node.save_settings()

    def _tell(self, sample: Sample) -> None:
        parts = self._parts
        self._judge(sample)
        records = parts.workloads.records
        reading = to_reading(
            sample,
            health=device_health(parts.board, takes_work=self._verdict.has_room and records),
            workloads=parts.workloads.active,
        )
        parts.link.engine.set_reading(reading)

    def _judge(self, sample: Sample) -> None:
        previous, self._verdict = self._verdict, judge(sample, self._verdict.ailments)
        verdict = self._verdict
        is_news = not set(verdict.ailments) <= set(previous.ailments)
        self._report("device", verdict.health, verdict.why, verdict.next, is_news=is_news)
        trouble = self._parts.workloads.trouble() or self._parts.workloads.start_fault or None
        if trouble is None and self._lacks_engine:
            trouble = MEANINGS[Ailment.ENGINE_DOWN].words
        health = Health.OK if trouble is None else Health.DEGRADED
        self._report("workloads", health, trouble or "", "")
        if self._parts.node.profile.cloud:
            why = self._cloud_trouble
            self._report("cloud", Health.DEGRADED if why else Health.OK, why, "")
        health, why, next_step = self._parts.connection_status.health()
        if self._report("cluster", health, why, next_step):
            name = self._parts.node.credentials.memory.name
            self._parts.notifier.status(why or f"{name} is connected and accepts work")

    def _report(self, name: str, health: Health, why: str, next_step: str, *, is_news: bool = False) -> bool:
        now = self._parts.clock.boot()
        changed = self._parts.board.report(name, health, now, why=why, next_step=next_step)
        if (changed or is_news) and why:
            # The part ``cluster`` has its own log lines, with the time of the next attempt.
            level = logging.DEBUG if name == "cluster" else logging.WARNING
            _log.log(level, "%s: %s", name, why, extra={"next": next_step})
        return changed


def is_batch_due(now_s: float, reported_s: float, connected_s: float) -> bool:
    """Return whether a node in low-data mode reports its changes: once a minute, and on a new connection."""
    return reported_s <= connected_s or now_s - reported_s >= HEARTBEAT_MS / 1000


def ailments_of(verdict: Verdict, *, records: bool, starts: bool = True) -> tuple[str, ...]:
    """Return the ailments for the coordinator.

    ``records`` says whether the journal can be written, ``starts`` that no start failed by the node's fault.
    """
    ailments = tuple(str(ailment) for ailment in verdict.ailments)
    if not starts and records and verdict.has_room:
        return (str(Ailment.CANNOT_START), *ailments)
    return ailments if records or not verdict.has_room else (str(Ailment.UNWRITABLE), *ailments)


def device_health(board: HealthBoard, *, takes_work: bool) -> Health:
    """Return the health for a heartbeat, without the connection: an arriving heartbeat proves that it works.

    ``FAILING`` prevents new workloads, and does not move running ones.
    """
    if not takes_work:
        return Health.FAILING
    return max((check.health for check in board.checks() if check.name != "cluster"), default=Health.OK)
