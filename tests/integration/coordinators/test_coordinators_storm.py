"""Somebody always decides, once: through full disks, wrong clocks, cuts, ends, handovers and a restore.

An ordinary run has one trouble of each kind. ``make storm-coordinators SECONDS=3600`` has each trouble once,
goes on with all faults in random order, and ends with the restore; ``FAULTS=disk-leader,restore`` chooses
some.
"""

from __future__ import annotations

import contextlib
import os
import random
import time
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.integration.harness import eventually
from tests.integration.outages import LENGTHS_S
from tests.integration.released import FAKETIME
from tests.integration.storm_faults import FAULTS, TROUBLES, Strike, restore_on
from tests.integration.storm_group import NODES, StormGroup, storm_group
from tests.integration.storm_observer import TIME_ERROR_S, Count, Observer

#: The last tenth of the time is for the group in which a node votes (``test_coordinators_apart.py``).
STORM_S = 0.9 * float(os.environ.get("STORM_SECONDS") or 0)
_USUAL = [*FAULTS, "restore"] if STORM_S else ["disk-leader", "sigterm-leader", "jump-behind"]
CHOSEN = (os.environ.get("STORM_FAULTS") or ",".join(_USUAL)).split(",")
#: Seconds that the restore takes, and in which the cluster must be well after a fault.
RESTORE_S, HEALS_S = 75, 60
#: The longest pause of a writer in seconds: usually, and under load.
PAUSE_S, LOAD_PAUSE_S = (0.4, 0.02) if STORM_S else (1.0, 0.15)

pytestmark = [
    pytest.mark.netns,
    pytest.mark.timeout(1.1 * STORM_S + 900),
    pytest.mark.skipif(FAKETIME is None, reason="libfaketime (Debian: faketime) is not installed"),
]


class Storm:
    """Strikes a cluster with one fault after the other, and collects the observer's counts and findings."""

    def __init__(self, group: StormGroup, observer: Observer, dice: random.Random) -> None:
        self._group, self._observer, self._dice = group, observer, dice
        self.counts: dict[str, list[Count]] = defaultdict(list)
        self.findings: list[str] = []
        self._current = "start"

    def _announce(self, kind: str) -> float:
        self._current = f"{time.strftime('%H:%M:%S', time.gmtime())} {kind}"
        print(self._current, flush=True)
        return time.monotonic()

    def _expect(self, holds: object, finding: str) -> None:
        if not holds:
            self.findings.append(f"{self._current}: {finding}")
            print(f"    FINDING: {finding}", flush=True)

    @contextlib.contextmanager
    def _noting(self) -> Iterator[None]:
        """Turn a failed check of a block into a finding."""
        try:
            yield
        except AssertionError as failure:
            self._expect(holds=False, finding=str(failure).partition("\n")[0])

    def heal(self) -> bool:
        """Wait until coordinators, nodes and replicas are well; return whether they are."""
        group = self._group
        for name, member in group.members.items():
            self._expect(member.process.poll() is None, f"{name} ended by itself: {member.process.poll()}")
        with self._noting():
            self._observer.wait_for_write(HEALS_S)
            group.settle()
            eventually(group.nodes_ready, "all nodes being ready", HEALS_S)
            eventually(
                lambda: not any(group.listed(name).get("trouble") for name in group.names),
                "the end of all troubles",
                HEALS_S,
            )
            self._observer.wait_for_work([host.address for host in group.hosts.values()], HEALS_S)
            return True
        return False

    def strike(self, kind: str, length_s: float) -> bool:
        """Let one fault come and go; return whether the cluster is well again."""
        fault, begin = FAULTS[kind], self._announce(f"{kind}, {length_s:g} s")
        self._observer.writers.pause_s = LOAD_PAUSE_S if fault.under_load else PAUSE_S
        with self._noting():
            fault.act(Strike(self._group, self._dice, length_s))
        self._observer.writers.pause_s = PAUSE_S
        well = self.heal()
        count = self._observer.count(begin, answers=well)
        self._judge(kind, count)
        self._expect(count.write_gap_s <= fault.write_gap_s, f"no write for {count.write_gap_s:.1f} s")
        self._expect(count.port_gap_s <= fault.port_gap_s, f"no port answered for {count.port_gap_s:.1f} s")
        return well

    def restore(self) -> None:
        """End the storm with a restore, during which no majority lives: its gaps have no limit."""
        group, begin = self._group, self._announce("restore")
        # Nodes search for half a minute before they find a new address: only a long storm waits for that.
        host, well = group.net.host("new") if STORM_S else group.hosts[group.leader()], False
        self._observer.add_port(host.address)
        with self._noting():
            restore_on(group, host)
            self._observer.wait_for_work([host.address], HEALS_S)
            group.stratoswarm_ok("nodes", "label", NODES[0], "restored=yes")
            well = True
        self._judge("restore", self._observer.count(begin, answers=well))

    def _judge(self, kind: str, count: Count) -> None:
        self.counts[kind].append(count)
        self._expect(count.time_error_s <= TIME_ERROR_S, f"the time was wrong by {count.time_error_s:.0f} s")
        self._expect(not count.other_starts, f"{count.other_starts} replicas were started without need")

    def table(self) -> str:
        """Return for each kind of fault the worst times in seconds, and the starts of replicas."""
        row = "{:<20}{:>6}{:>10}{:>9}{:>12}{:>18}{:>14}".format
        lines = [
            row("fault", "times", "no write", "no port", "time error", "singleton starts", "other starts")
        ]
        for kind, counts in self.counts.items():
            columns = list(zip(*counts, strict=True))
            worst = (f"{max(seconds):.1f}" for seconds in columns[:3])
            lines.append(row(kind, len(counts), *worst, *map(sum, columns[3:])))
        return "\n".join(lines)


def _plan(dice: random.Random, until: float) -> Iterator[tuple[str, float]]:
    """Yield faults and their lengths: each trouble once and briefly, then all in rounds until a time."""
    yield from ((kind, 0) for kind in TROUBLES if kind in CHOSEN)
    kinds = [kind for kind in CHOSEN if kind != "restore"]
    while kinds:
        for kind in dice.sample(kinds, len(kinds)):
            if time.monotonic() >= until:
                return
            yield kind, dice.choice(LENGTHS_S)


def test_somebody_always_decides_and_nothing_is_lost_or_runs_twice(tmp_path: Path, seed: int) -> None:
    assert set(CHOSEN) <= {*FAULTS, "restore"}, f"the faults are: {', '.join(FAULTS)}, restore"
    dice, until = random.Random(seed), time.monotonic() + STORM_S - RESTORE_S * ("restore" in CHOSEN)
    print(f"logs: {tmp_path}")
    with storm_group(tmp_path) as group, Observer(group, registers=2 if STORM_S else 1) as observer:
        storm = Storm(group, observer, dice)
        try:
            well = storm.heal() and all(storm.strike(*fault) for fault in _plan(dice, until))
            observer.writers.stop()  # a restore loses later writes
            if well:
                assert len(group.heads()) == 1
                if "restore" in CHOSEN:
                    storm.restore()
                storm.findings += observer.lost_writes()
        finally:
            storm.findings += observer.findings()
            print(f"\n{storm.table()}\n{dict(observer.writers.answers)}", *storm.findings, sep="\n")
    assert not storm.findings, f"the logs are in {tmp_path}"
