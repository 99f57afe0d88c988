"""Several coordinators: one may die at any moment, and nothing that was acknowledged is lost."""

from __future__ import annotations

import http.client
import math
import signal
import time
from collections.abc import Iterator, Mapping
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from tests.fakes.strangers import tls_client
from tests.integration.asking import requested
from tests.integration.harness import eventually
from tests.integration.registers import Act, People, contradiction, saw, wrote
from tests.integration.three import Three, three

pytestmark = pytest.mark.timeout(240)


@pytest.fixture
def group(tmp_path: Path) -> Iterator[Three]:
    with three(tmp_path, early=["pi"], ahead_s={"two": 3700, "three": -3700}) as made:
        yield made


@pytest.mark.core
def test_whatever_becomes_of_leaders_one_order_explains_every_answer(group: Three) -> None:
    group.stratoswarm_ok("run", "--name", "steady", "-d", "--", "sleep", "1000")
    eventually(lambda: group.workload("steady").get("running") == 1, "the work running")
    before = group.workload("steady")["assignments"]

    with People(list(group.places.values()), "pi") as people:
        first = group.leader()
        group.members[first].kill()
        group.cluster_dir = next(place for name, place in group.places.items() if name != first)
        # A command waits 5 s for a leader, and on a busy machine the new one can need longer to start.
        early = group.stratoswarm("nodes", "label", "pi", "room=hall")
        assert early.returncode == 0 or "SWL-722" in early.stderr, early.stderr
        second = group.leader(first)
        group.stratoswarm_ok("nodes", "label", "pi", "room=lab")
        group.wait_state("pi", "ready")
        group.run(first)
        group.settle()
        group.members[second].process.send_signal(signal.SIGSTOP)
        time.sleep(5)
        group.leader(second)
        group.members[second].process.send_signal(signal.SIGCONT)
        group.settle()
        third = group.leader()
        assert group.members[third].stop() == 0
        group.settle()
        group.wait_state("pi", "ready")
    print(people.answers, f"longest time without an acknowledged write: {people.gap_s:.1f} s")
    assert people.contradictions() == {}
    after = group.workload("steady")["assignments"]
    assert [(one["assignment_id"], one["restarts"]) for one in after] == [(before[0]["assignment_id"], 0)]
    assert len(group.heads()) == 1


def unfinished_login(address: str) -> http.client.HTTPSConnection:
    """Start a request whose body never comes; a leader waits some seconds for it before it stops."""
    connection = http.client.HTTPSConnection(address, context=tls_client(), timeout=30)
    headers = {"Idempotency-Key": "slow", "Content-Length": "9", "Content-Type": "application/json"}
    connection.request("POST", "/v1/login", headers=headers | {"Expect": "100-continue"})
    assert b" 100 " in connection.sock.recv(100)
    return connection


def accepted(place: Path, *request: Any) -> Mapping[str, Any]:
    """Send a request until a coordinator accepts it; return the answer."""
    return eventually(
        lambda: (reply := requested(place, *request))[0] == "taken" and reply[1], f"an answer to {request}"
    )


def test_a_leader_that_is_elected_again_while_it_stops_gives_no_outdated_answer(tmp_path: Path) -> None:
    with three(tmp_path, early=["pi"]) as group:
        first = group.leader()
        second = next(name for name in group.names if name != first)
        back, away = ({"name": group.named(name)} for name in (first, second))
        with closing(unfinished_login(group.api(first))):
            accepted(group.places[first], "POST", "/v1/coordinators/lead", away)
            eventually(lambda: group.parts(second).get(away["name"]) == "leads", "the handover")
            accepted(group.places[second], "PATCH", "/v1/nodes/pi/labels", {"labels": {"room": "lab"}})
            accepted(group.places[second], "POST", "/v1/coordinators/lead", back)
            assert accepted(group.places[first], "GET", "/v1/nodes/pi")["labels"].get("room") == "lab"


@pytest.mark.parametrize(
    ("acts", "why"),
    [
        ([wrote("a", 0, 1), saw("a", 2, 3)], None),
        ([wrote("a", 0, 1), saw("", 0.5, 3), saw("a", 0.6, 0.9)], None),
        ([wrote("a", 0, math.inf), saw("", 8, 9)], None),
        ([wrote("a", 0, 1), saw("", 2, 3)], "came and went"),
        (
            [wrote("a", 0, 1), wrote("b", 2, 3), saw("b", 4, 5), saw("a", 5, 6)],
            "stood at one time",
        ),
        ([wrote("a", 0, 1), wrote("b", 2, 3), saw("a", 4, 5)], "came and went"),
        ([saw("a", 0, 1), wrote("a", 2, 3)], "before it was written"),
        ([saw("a", 0, 1)], "nobody wrote it"),
    ],
)
def test_what_no_order_explains_is_found(acts: list[Act], why: str | None) -> None:
    found = contradiction(acts)
    assert (found is None) if why is None else (why in str(found))
