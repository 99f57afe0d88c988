"""Coordinators on hosts of their own: cables are pulled, also so that only one side hears the other.

``make storm-coordinators`` gives a tenth of its time to the group in which a node votes.
"""

from __future__ import annotations

import contextlib
import os
import random
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.integration import outages
from tests.integration.harness import eventually
from tests.integration.hostile import Watch, overlaps
from tests.integration.namespaces import Host, Network
from tests.integration.registers import People
from tests.integration.three import NAMES, Three, three

STORM_S = float(os.environ.get("STORM_SECONDS") or 0) / 10

pytestmark = [pytest.mark.netns, pytest.mark.timeout(STORM_S + 300)]


@contextlib.contextmanager
def _nothing_lost(group: Three, node: str) -> Iterator[None]:
    """Let people write and read for the length of a block; then check what they were told, and some work."""
    wanted = ("--name", "steady", "--constraint", f"name=={node}", "-d")
    group.stratoswarm_ok("run", *wanted, "--", "sleep", "9999")
    eventually(lambda: group.workload("steady").get("running") == 1, "the work running")
    before = group.workload("steady")["assignments"]
    with People(list(group.places.values()), node) as people:
        yield
    print(people.answers, f"longest time without an acknowledged write: {people.gap_s:.1f} s")
    assert people.contradictions() == {}
    group.wait_state(node, "ready")
    after = group.workload("steady")["assignments"]
    assert [(one["assignment_id"], one["restarts"]) for one in after] == [(before[0]["assignment_id"], 0)]
    assert len(group.heads()) == 1


def _storm(group: Three, dice: random.Random, until: float) -> None:
    """Let one after the other suffer, most often the one that decides."""
    while time.monotonic() < until:
        _suffer(
            group,
            dice.choice(outages.ALL),
            dice.choice(outages.LENGTHS_S),
            dice.choice((*group.hosts, None, None)),
        )
        time.sleep(dice.uniform(0, 3))


def test_one_that_is_cut_off_neither_decides_nor_answers(tmp_path: Path) -> None:
    with Network() as net, three(tmp_path, [net.host(name) for name in NAMES]) as group:
        near, far = net.host("pi"), net.host("far")
        group.device("pi", token=group.token(), host=near)
        group.wait_state("pi", "ready")
        with _nothing_lost(group, "pi"):
            for cut in (outages.unplug, outages.mute, outages.deafen):
                _suffer(group, cut, 4.0)
        _part(group, near, far)
        assert len(group.heads()) == 1


def test_a_node_that_votes_suffers_as_coordinators_do(tmp_path: Path, seed: int) -> None:
    until = time.monotonic() + STORM_S
    with Network() as net, three(tmp_path, [net.host(name) for name in NAMES[:2]], names=NAMES[:2]) as group:
        group.add_voter("pi", net.host("pi"))
        group.device("far", token=group.token(), host=net.host("far"))
        group.wait_state("far", "ready")
        with _nothing_lost(group, "far"):
            for fault, whom in ((outages.unplug, "pi"), (outages.kill, "pi"), (outages.unplug, None)):
                _suffer(group, fault, 4.0, whom)
            _storm(group, random.Random(seed), until)


def _part(group: Three, near: Host, far: Host) -> None:
    """Cut off a leader together with a device: what may run once moves, and never runs twice."""
    group.stratoswarm_ok("run", "--name", "single", "--on-partition", "stop", "-d", "--", "sleep", "9999")
    eventually(lambda: group.workload("single").get("running") == 1, "the singleton running")
    group.device("far", token=group.token(), host=far)
    group.wait_state("far", "ready")
    leader, workload_id = group.leader(), group.workload("single")["workload_id"]
    here = (group.hosts[leader], near)
    there = (*(host for name, host in group.hosts.items() if name != leader), far)
    ways = [way for one in here for other in there for way in ((one, other), (other, one))]
    with Watch(group.directory) as watch:
        for one, other in ways:
            one.mute(other)
        group.leader(leader)

        def moved() -> bool:
            return any(run.device == "far" and run.workload_id == workload_id for run in watch.living())

        eventually(moved, "the singleton running on the other device", 90)
        for one, other in ways:
            one.unmute(other)
        group.settle()
        group.wait_state("pi", "ready")
    assert overlaps(watch.runs, workload_id) == []


def _suffer(
    group: Three,
    fault: outages.Outage,
    length_s: float,
    whom: str | None = None,
) -> None:
    """Let one of them suffer for a while, by default the one that decides, and wait until all are well."""
    name = whom or group.leader()
    print(f"{time.monotonic():.1f}: {fault.__name__} {name} for {length_s:g} s", flush=True)
    over = fault(group, name)
    if length_s > 3:
        group.leader(name)
    time.sleep(length_s)
    over()
    group.settle()


def test_coordinators_find_each_other_after_all_got_other_addresses(tmp_path: Path) -> None:
    with Network() as net, three(tmp_path, [net.host(name) for name in NAMES]) as group:
        group.settings["STRATOSWARM_ANNOUNCE"] = "true"
        for member in group.members.values():
            member.process.kill()
            member.process.wait()
        for number, (name, host) in enumerate(group.hosts.items(), 201):
            host.move(f"{host.address.rpartition('.')[0]}.{number}")
            group.run(name)

        def known(name: str) -> set[str]:
            items = (group.asked(name, "/v1/coordinators") or {}).get("items", ())
            return {one["api"] for one in items if one["answers"] and "new_api" not in one}

        wanted = {group.api(name) for name in NAMES}
        eventually(lambda: all(known(name) == wanted for name in NAMES), "all at their new addresses", 120)
