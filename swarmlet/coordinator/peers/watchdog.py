"""Watches whether this coordinator can lead, reports that to the others, and gives the lead away if not.

The checks run in the thread of the group, so that they also notice an event loop that stands still.
``group/leader_health.py`` and ``group/clocks.py`` decide.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final, NamedTuple

from swarmlet._native import Quorum, clock_is_synchronised
from swarmlet.clock import Clock
from swarmlet.coordinator.group import leader_health
from swarmlet.coordinator.group.clocks import AgreedClock, ClockReading, clock_trouble
from swarmlet.coordinator.group.leader_health import Handover, Hearing, Report, Rest, Situation
from swarmlet.coordinator.group.leadership import Leadership
from swarmlet.coordinator.group.votes import up_to_date
from swarmlet.coordinator.nodes.heard_nodes import Attendance
from swarmlet.coordinator.peers.callers import Callers
from swarmlet.coordinator.peers.connections import Peers
from swarmlet.coordinator.peers.peer_client import OtherCoordinators
from swarmlet.coordinator.store.reserve import lacks_room
from swarmlet.coordinator.store.sqlite import Store
from swarmlet.model.address import parse_address

#: Seconds between two checks. Checks are counted, so a machine that slept has not waited.
_CHECK_S: Final = 0.5
#: Seconds for which an elected coordinator waits for the others' reports, and for a handover that is due.
_REPORTS_S: Final = 2.0
_HANDOVER_S: Final = 2.0
_POLL_S: Final = 0.02

logger = logging.getLogger("swarmlet.coordinator.api.group.watchdog")


class Watched(NamedTuple):
    """The parts of a coordinator that its watchdog looks at; ``machine`` is the clock of its machine."""

    number: int
    directory: Path
    store: Store
    quorum: Quorum
    leadership: Leadership
    others: OtherCoordinators
    peers: Peers
    machine: Clock


@dataclass(slots=True)
class _Waited:
    """Seconds of checks since the election, since the main event loop ran, and since an entry was applied."""

    starting_s: float = 0
    busy_s: float = 0
    stalled_s: float = 0


class Watchdog:
    """The fitness of this coordinator to lead. Create it on the main event loop."""

    def __init__(self, parts: Watched, recorded_ms: int) -> None:
        self._parts = parts
        self._main_loop = asyncio.get_running_loop()
        #: The clock for all decisions and records.
        self.clock = AgreedClock(parts.machine, recorded_ms)
        self.callers = Callers(parts.machine)
        #: Whether this coordinator leads and answers users and nodes.
        self.decides = False
        self.is_ending = False
        #: The step of its start as the leader, as the end of a sentence.
        self.step = ""
        self._rest, self._rests = Rest(), False
        self._is_disk_full = False
        self._waited = _Waited()
        self._progress = (0, 0)
        self._hear: Callable[[], int | None] = lambda: None
        self._heard_nodes: int | None = None
        self._last_trouble = ""
        self._logged_handover: tuple[int, bool] | None = None

    # ---- on the main event loop

    def report(self) -> Report:
        """Return the state of this coordinator for the others."""
        return Report(
            wall_ms=self._parts.machine.wall_ms(),
            synchronised=clock_is_synchronised(),
            cluster_ms=self.clock.settled_ms(),
            decides=self.decides,
            trouble=self.trouble(),
            rests=self._rests,
            misses_nodes=self._heard_nodes is not None,
            callers=self.callers.count,
        )

    def leader_misses_nodes(self) -> bool:
        """Return whether the leader asks the others to count the nodes that call them."""
        report = self._parts.peers.reports().get(self._parts.leadership.role.leader)
        return report is not None and report.misses_nodes

    @contextlib.contextmanager
    def deciding(self, attendance: Attendance) -> Iterator[None]:
        """Count this coordinator as deciding during a block, and watch whether it hears its nodes."""
        hearing = Hearing(attendance.window_s)
        self.decides = True
        self._hear = lambda: hearing.few(self.clock.boot(), attendance.counts(self._coordinator_hosts))
        try:
            yield
        finally:
            self.decides, self._hear, self._heard_nodes = False, lambda: None, None

    async def pass_on_if_unfit(self, connected: Callable[[], frozenset[int]]) -> None:
        """Compare clocks after an election, and wait for the handover if another coordinator should lead.

        Args:
            connected: Returns the coordinators that have a connection to this one.
        """
        peers = self._parts.peers
        await _until(lambda: connected() | peers.answering() <= peers.reports().keys(), _REPORTS_S)
        await asyncio.wrap_future(peers.run(self._compare_clocks_now()))
        if self.trouble() and self.give_away():
            await _until(lambda: not self._leads(), _HANDOVER_S)

    async def leave(self) -> None:
        """Hand the lead over, if this coordinator has it, and refuse it from now on."""
        self.is_ending = True
        leadership = self._parts.leadership
        if self._leads() and self.give_away():
            await _until(lambda: leadership.latest.leader not in {0, self._parts.number}, _HANDOVER_S)

    def _coordinator_hosts(self) -> frozenset[str]:
        records = self._parts.others.everybody()
        return frozenset(
            parse_address(at).host for record in records for at in (record.api, *record.endpoints)
        )

    def _beat(self) -> None:
        self._waited.busy_s = 0
        self._heard_nodes = self._hear()

    # ---- for any thread

    def trouble(self) -> str:
        """Return why this coordinator should not lead; empty if it can."""
        if self.is_ending:
            return leader_health.ENDING
        if self.is_disk_full():
            return leader_health.DISK_FULL
        return clock_trouble(self.clock.ahead_ms())

    def is_disk_full(self) -> bool:
        """Return whether the disk has too little room to lead."""
        return self._is_disk_full or self._parts.store.short_of_room

    def give_away(self) -> bool:
        """Begin a handover if one is due and another coordinator can lead; return whether it was begun."""
        waited = self._waited
        now = Situation(
            self._heirs(),
            self.trouble(),
            step=self.step,
            heard_nodes=self._heard_nodes,
            starting_s=waited.starting_s,
            busy_s=waited.busy_s,
            stalled_s=waited.stalled_s,
        )
        due = leader_health.handover(now)
        if due is None:
            return False
        self._announce(due, rests=not now.trouble)
        if due.heir is not None:
            self._parts.quorum.hand_over(due.heir)
        return due.heir is not None

    def _leads(self) -> bool:
        return self._parts.leadership.latest.leader == self._parts.number

    def _heirs(self) -> Mapping[int, Report]:
        parts = self._parts
        reports = parts.peers.reports()
        able = up_to_date(parts.quorum.status(), reports) & parts.leadership.voters
        return {number: reports[number] for number in able}

    def _announce(self, due: Handover, *, rests: bool) -> None:
        """Log a handover once in a term, and begin the rest that follows it."""
        event = (self._parts.leadership.latest.term, due.heir is not None)
        if event == self._logged_handover:
            return
        self._logged_handover = event
        heir = self._parts.others.records.get(due.heir or 0)
        level = logging.INFO if self.is_ending else logging.WARNING
        if heir is None:
            logger.log(level, "no other coordinator can take over as the leader", extra={"why": due.why})
            return
        logger.log(
            level,
            "this coordinator is handing over to another leader",
            extra={"why": due.why, "to": heir.name},
        )
        if rests:
            self._rest.begin(self.clock.boot())
            self._rests = True

    # ---- in the thread of the group

    async def run(self) -> None:
        """Check this coordinator twice a second, until cancelled."""
        while True:
            self._check()
            await asyncio.sleep(_CHECK_S)

    def _check(self) -> None:
        reports = self._parts.peers.reports().values()
        self._compare_clocks()
        self._is_disk_full = lacks_room(self._parts.directory)
        is_served_well = any(report.decides and not report.misses_nodes for report in reports)
        self._rests = self._rest.lasts(self.clock.boot(), is_served_well=is_served_well)
        self._count_waiting()
        trouble = self.trouble()
        if trouble and not (self._last_trouble or self.is_ending):
            logger.warning(
                "this coordinator will be the leader only if no other coordinator can", extra={"why": trouble}
            )
        elif self._last_trouble and not trouble:
            solved = (
                "its disk has free space"
                if self._last_trouble == leader_health.DISK_FULL
                else "its clock is correct"
            )
            logger.warning("this coordinator can be the leader again", extra={"why": solved})
        self._last_trouble = trouble
        if self._leads():
            self.give_away()

    def _count_waiting(self) -> None:
        waited, status = self._waited, self._parts.quorum.status()
        previous, self._progress = self._progress, (status["term"], self._parts.store.stats()["applied"])
        is_stalled = previous == self._progress and status["last"] > self._progress[1]
        waited.stalled_s = waited.stalled_s + _CHECK_S if self._leads() and is_stalled else 0
        waited.starting_s = waited.starting_s + _CHECK_S if self._leads() and not self.decides else 0
        waited.busy_s += _CHECK_S
        with contextlib.suppress(RuntimeError):  # that loop is closed
            self._main_loop.call_soon_threadsafe(self._beat)

    async def _compare_clocks_now(self) -> None:
        self._compare_clocks()

    def _compare_clocks(self) -> None:
        parts = self._parts
        reports = [*parts.peers.reports().values()]
        readings = [
            ClockReading(parts.machine.wall_ms(), clock_is_synchronised()),
            *(ClockReading(report.wall_ms, report.synchronised) for report in reports),
        ]
        cluster_ms = leader_health.cluster_time(self.clock.settled_ms(), reports)
        self.clock.compare(readings, len(parts.others.records), cluster_ms)


async def _until(condition: Callable[[], bool], most_s: float) -> None:
    """Wait until another thread makes a condition true, or the time is over."""
    for _ in range(round(most_s / _POLL_S)):
        if condition():
            return
        await asyncio.sleep(_POLL_S)
