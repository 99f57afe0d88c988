"""What an open tab of the dashboard costs with a thousand devices: its busiest second, and whether it grows.

Every device reports another load with each heartbeat, so the page always has something to draw.
"""

from __future__ import annotations

import random
from collections.abc import Iterator

from playwright.sync_api import Page

from swarmlet.model.health import Reading
from tests.bench import cluster
from tests.bench.crowd import Crowd
from tests.bench.measure import Figure, Plan
from tests.bench.processes import MB
from tests.integration.browser import CHROMIUM, Dashboard, chromium

_DEVICES = 1000
#: As many as the page shows as cells, not as cards.
_FEW_DEVICES = 61
_BUSIEST, _MEMORY = "busiest second of a tab that shows {} devices", "memory of that tab"
_AT_ONCE = 100
_JOIN_DEADLINE_S = 150.0
#: Milliseconds that somebody notices: a second with less of them has no slow moment.
_BAR_MS = 100
#: Part of its memory by which a tab may grow: what it measures itself varies by less.
_GROWTH_BAR = 0.1


def figures(plan: Plan) -> Iterator[Figure]:
    """Show a fleet that never rests for some minutes."""
    many, seconds = plan.pick(_DEVICES, _DEVICES, _FEW_DEVICES), plan.pick(180, 60, 1)
    if CHROMIUM is None:
        for what, unit in ((_BUSIEST.format(many), "ms"), (_MEMORY, "MB")):
            yield Figure(
                what, None, unit, note="not measured: there is no Chromium (apt-get install chromium)"
            )
        return
    with cluster.gathered(plan, "dashboard") as (world, crowd), chromium() as browser:
        crowd.join(crowd.make(many), at_once=_AT_ONCE, deadline_s=_JOIN_DEADLINE_S)
        with Dashboard(world, browser).tab() as tab:
            tab.open("").locator(".cell").nth(many - 1).wait_for()
            watched = _Watched(tab.page, crowd)
            watched.for_seconds(plan.pick(20, 20, 1))  # what a page loads once is loaded then
            before = watched.memory()
            spent = watched.for_seconds(seconds)
            after = watched.memory()
    yield Figure(
        _BUSIEST.format(many), 1000 * max(spent), "ms",
        bar=f"{_BAR_MS} ms",
        met=1000 * max(spent) <= _BAR_MS,
        note=f"of processor time, in {seconds} s; {sum(spent) / len(spent):.1%} of a core in all",
    )  # fmt: skip
    yield Figure(
        _MEMORY, after, "MB", bar=f"{before:.1f} MB before, +{_GROWTH_BAR:.0%}",
        met=after <= before * (1 + _GROWTH_BAR), note="JavaScript's heap after its garbage was collected",
    )  # fmt: skip


class _Watched:
    """A tab, and the devices that it shows."""

    def __init__(self, page: Page, crowd: Crowd) -> None:
        self._page = page
        self._crowd = crowd
        self._devtools = page.context.new_cdp_session(page)
        self._devtools.send("Performance.enable")

    def for_seconds(self, count: int) -> list[float]:
        """Have the devices report something else each second; return the tab's processor time in each."""
        spent, before = [], self._busy()
        for _ in range(count):
            load, used = random.randrange(1000), random.randrange(4 << 30)
            self._crowd.engine.set_reading(Reading(cpu_permille=load, memory_used=used, memory_total=4 << 30))
            self._crowd.hold(0.01)
            self._page.wait_for_timeout(1000)
            now = self._busy()
            spent.append(now - before)
            before = now
        return spent

    def _busy(self) -> float:
        metrics = self._devtools.send("Performance.getMetrics")["metrics"]
        return float(next(one["value"] for one in metrics if one["name"] == "ThreadTime"))

    def memory(self) -> float:
        self._devtools.send("HeapProfiler.collectGarbage")
        return float(self._devtools.send("Runtime.getHeapUsage")["usedSize"]) / MB
