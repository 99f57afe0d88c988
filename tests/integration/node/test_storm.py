"""After any weather everything acknowledged is so, and nothing else runs: counted outside the product.

Two minutes here; by hand ``make storm SECONDS=3600 SEED=7`` for as long as wanted.
"""

from __future__ import annotations

import os
import random
import shutil
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from tests.fakes.images import built_image
from tests.integration.counting import Count, Observer
from tests.integration.harness import eventually
from tests.integration.hostile import seen_off
from tests.integration.namespaces import Network
from tests.integration.storm import NAMES, Clerk, Promise, Storm

STORM_S = float(os.environ.get("STORM_SECONDS") or 100)
#: A lease, the longest pause before a reconnection, and a start, on a busy machine.
CALM_S = 120.0

pytestmark = [pytest.mark.netns, pytest.mark.timeout(STORM_S + 600)]


def differences(told: list[dict[str, Any]], seen: Count, promises: Mapping[str, Promise]) -> list[str]:
    """Compare what the cluster says, what runs, and what was promised."""
    found = []
    known = {one["workload_id"] for one in told}
    found += [f"{place} runs and nobody knows it" for place in seen if place.workload not in known]
    by_name = {one["name"]: one for one in told}
    for name, promise in promises.items():
        one = by_name.get(name)
        if one is None:
            found += [] if promise.unsure else [f"{name} is lost"]
            continue
        runs = {place: ids for place, ids in seen.items() if place.workload == one["workload_id"]}
        if one["running"] != len(runs):
            found.append(f"{name}: {one['running']} running by its word, really {runs}")
        whole = 1 if promise.kind.endswith("container") else 2  # a process has a child
        found += [f"{name}: {place} has {ids}" for place, ids in runs.items() if len(ids) != whole]
        expected = {promise.replicas if promise.runs else 0}
        if len(runs) not in (expected | {0, promise.replicas} if promise.unsure else expected):
            found.append(f"{name}: {one['state']} ({one['reason']}) with {len(runs)}, not {promise}")
    return found


class Weather:
    """One storm, and what must hold after each of its rounds."""

    def __init__(self, storm: Storm, clerk: Clerk, observer: Observer) -> None:
        self.storm = storm
        self.clerk = clerk
        self.observer = observer
        self.broken: list[str] = []

    def calm(self) -> None:
        """Wait until all nodes are ready and what runs is what was promised."""
        began = time.monotonic()
        last = [""]

        def quiet() -> bool:
            self.storm.start_programs(*self.storm.hosts)
            nodes = self.storm.ask("/v1/nodes")
            told = self.storm.ask("/v1/workloads?all=true")
            last[:] = [f"{one['name']} {one['state']}" for one in (nodes or {}).get("items", ())]
            if [one.partition(" ")[2] for one in last] != ["ready"] * len(NAMES) or told is None:
                return False
            last[:] = differences(told["items"], self.observer.count(), self.clerk.promises)
            return not last

        try:
            eventually(quiet, "calm", CALM_S)
        except AssertionError:
            raise AssertionError("\n".join(["it does not get calm:", *last])) from None
        print(f"  calm after {time.monotonic() - began:.0f} s, {len(self.observer.count())} replicas")

    def containers(self, *, singles: bool) -> dict[Any, frozenset[str]]:
        """Return the container of each assignment that is not to be restarted."""
        told = {one["workload_id"]: one["name"] for one in self.storm.view("ps")["items"]}
        kinds = ("container", "single-container") if singles else ("container",)
        return {
            place: ids
            for place, ids in self.observer.count().items()
            if told.get(place.workload, "").rpartition("-")[0] in kinds
        }

    @contextmanager
    def undisturbed(self, law: str, *, singles: bool) -> Iterator[None]:
        """Check that containers which keep their assignment are the same ones afterwards."""
        before = self.containers(singles=singles)
        yield
        after = self.containers(singles=singles)
        changed = [f"{place}" for place, ids in before.items() if after.get(place, ids) != ids]
        if changed:
            self.fail(law, f"other containers than before: {changed}")

    def fail(self, law: str, said: str) -> None:
        print(f"  {law}: {said}")
        self.broken.append(f"{law}: {said}")

    def rounds(self) -> None:
        until = time.monotonic() + STORM_S
        number = 0
        while time.monotonic() < until:
            number += 1
            faults = self.storm.faults()
            print(f"round {number}: {'; '.join(map(str, faults))}")
            with self.undisturbed("needless restart of containers", singles=False):
                self.storm.rage(faults)
                with self.clerk.pause:
                    self.calm()


@pytest.fixture
def image(tmp_path: Path) -> Iterator[str | None]:
    """An image for containers, or ``None`` without an engine."""
    if shutil.which("docker") is None:
        yield None
        return
    with built_image(tmp_path) as tag:
        yield tag


def test_after_each_round_of_a_storm_what_was_promised_runs_and_nothing_else(
    tmp_path: Path, seed: int, image: str | None
) -> None:
    dice = random.Random(seed)
    place = tmp_path / "storm"
    with Network() as net, seen_off(Storm(place, net, dice)) as storm, storm.small_disks():
        storm.begin()
        cluster_id = storm.ask("/v1/cluster")["cluster_id"] if image else None
        clerk = Clerk(storm, random.Random(seed + 1), image)
        with Observer(place, cluster_id) as observer:
            weather = Weather(storm, clerk, observer)
            try:
                for _ in range(12):
                    clerk.act()
                weather.calm()
                with weather.undisturbed("update restarts single containers", singles=True):
                    storm.update_agents()
                    weather.calm()
                clerk.start()
                weather.rounds()
                clerk.over.set()
                clerk.join()
                print(f"asked: {dict(clerk.answers)}")
                singles = {
                    one["workload_id"]
                    for one in storm.view("ps", "--all")["items"]
                    if "single" in one["name"]
                }
                for replica, (places, seconds) in observer.twice.items():
                    if replica.rpartition(".")[0] in singles:
                        weather.fail("single runs twice", f"{replica} for {seconds:.1f} s: {places}")
                assert clerk.odd == []
                assert storm.stratoswarm("audit", "--limit", "1").returncode == 0
                assert weather.broken == []
            finally:
                clerk.over.set()
                storm.end()
                observer.end_everything()
