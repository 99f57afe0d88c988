"""Some fixed journeys, and the proof ``journeys``, which takes a whole cover."""

from __future__ import annotations

import os
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.integration import kubectl
from tests.integration import own_engines as own
from tests.integration.data import offsite
from tests.integration.internet import caddy
from tests.integration.journeys.plan import Journey, cover
from tests.integration.journeys.rules import Finding
from tests.integration.journeys.travel import travel

pytestmark = [pytest.mark.netns, pytest.mark.timeout(1200)]

#: The long ones come first.
FIXED = [
    "container,spread,host-folder,domain,admin,cli,exits-later,no-event",
    "schedule,one-node,no-data,port,operator,library,exits-at-once,coordinator-restarted",
    "script,two-replicas,file,domain,local-admin,cli,never-listens,no-event",
    "setup,pinned,volume,name,operator,dashboard,turns-unhealthy,agent-killed",
    "setup,pinned,volume,port,admin,cli,recover,node-lost",
    "setup,one-node,volume,port,operator,cli,setup-fails,coordinator-restarted",
    "setup,one-node,volume,name,admin,cli,restore-after-failure,no-event",
    "container,two-replicas,file,name,admin,kubectl,update,engine-restarted",
    "process,spread,volume,name,local-admin,cli,restore-folder,upgrade",
    "process,one-node,no-data,port,restricted,cli,scale,node-lost",
    "process,one-node,no-data,port,restricted,cli,exits-at-once,no-event",
    "container,spread,volume,name,admin,cli,migrate,pruned",
    "script,pinned,file,name,operator,library,roll-back,agent-killed",
    "privileged,pinned,volume,front-proxy,admin,library,restore-elsewhere,engine-restarted",
    "container,one-node,volume,port,admin,cli,use-shared,upgrade",
    "process,pinned,volume,port,operator,cli,remove,no-event",
    "process,one-node,volume,name,admin,cli,fix-first-deploy,no-event",
]
#: Faults that later work will fix: the values that meet in one, the rule that it breaks, and that work.
EXPECTED: list[tuple[set[str], str, str]] = []
#: Journeys mostly wait.
_AT_ONCE = 3 * len(os.sched_getaffinity(0))


class Outcome(NamedTuple):
    findings: list[Finding]
    story: str


def take(journey: Journey, directory: Path) -> Outcome:
    try:
        findings = travel(journey, directory)
    except AssertionError as failure:
        findings = [Finding("set-up", str(failure))]
    story = directory / "story.txt"
    return Outcome(findings, story.read_text() if story.exists() else "")


def complaints(journey: Journey, outcome: Outcome) -> str:
    """Return what was not expected of a journey, with its story; nothing if it has passed."""
    expected = {rule: work for values, rule, work in EXPECTED if values <= {*journey}}
    lines = [f"{one.rule}: {one.text}" for one in outcome.findings if one.rule not in expected]
    fixed = expected.keys() - {one.rule for one in outcome.findings}
    lines += (f"this works now, so remove it from EXPECTED: {expected[rule]}" for rule in fixed)
    again = f"again: make proof ONLY=journeys K=cover JOURNEYS={journey}"
    return "\n".join([*lines, again, outcome.story]) if lines else ""


@pytest.fixture(scope="module")
def begin(tmp_path_factory) -> Iterator:
    """A function that begins journeys, several at a time."""
    own.lacking("busybox", "dockerd")
    caddy()
    offsite.tools()
    kubectl.program("KUBECTL_NEW")
    with ThreadPoolExecutor(_AT_ONCE) as pool:
        yield lambda chosen: {one: pool.submit(take, one, tmp_path_factory.mktemp("j")) for one in chosen}
        pool.shutdown(cancel_futures=True)


@pytest.fixture(scope="module")
def outcomes(request, begin) -> dict[Journey, Future[Outcome]]:
    chosen = (getattr(item, "callspec", None) for item in request.session.items)
    return begin([spec.params["journey"] for spec in chosen if spec and "journey" in spec.params])


@pytest.mark.parametrize("journey", [*map(Journey.named, FIXED)], ids=str)
def test_a_journey_breaks_no_rule(journey: Journey, outcomes) -> None:
    found = complaints(journey, outcomes[journey].result())
    assert not found, found


@pytest.mark.proof("journeys")
@pytest.mark.timeout(0)
def test_no_journey_of_a_cover_breaks_a_rule(begin) -> None:
    named = [*map(Journey.named, os.environ.get("JOURNEYS", "").split())]
    broken = []
    for journey, future in begin(named or cover(int(os.environ.get("SEED", "0")))).items():
        found = complaints(journey, future.result())
        print(f"==== {journey}: {found or 'passed'}", flush=True)
        broken += [str(journey)] if found else []
    assert broken == []
