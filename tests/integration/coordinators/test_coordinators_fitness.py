"""A coordinator that cannot serve gives the lead away, is named, and ends when it is told to."""

from __future__ import annotations

import os
import time
from pathlib import Path

import pytest

from tests.integration.harness import eventually
from tests.integration.released import FAKETIME
from tests.integration.three import NAMES, three

pytestmark = pytest.mark.timeout(240)


def test_one_that_is_elected_and_hangs_gives_the_lead_away_and_ends_when_told(tmp_path: Path) -> None:
    with three(tmp_path, early=["pi"]) as group:
        first = group.leader()
        hung = next(name for name in NAMES if name != first)
        note, called = group.places[hung] / "group.keys", group.named(hung)
        eventually(note.exists, "its keys arriving")
        note.unlink()
        os.mkfifo(note)  # reading it never ends, as on a disk that hangs

        handover = group.start(
            [*group.of_cluster.stratoswarm, "cluster", "members", "handover", called],
            "handover.log",
            **group.env(first),
        )
        eventually(lambda: (group.asked(first, "/v1/coordinators") or {}).get("decides") is False, "nobody")
        assert "leads" not in group.parts(first).values()
        assert "the cluster has no leader" in group.stratoswarm("cluster", "members").stderr

        group.leader(hung)
        group.stratoswarm_ok("nodes", "label", "pi", "room=lab")
        assert (
            "it was elected, but received no keys from the other coordinators for 8 s"
            in group.members[hung].output
        )
        assert handover.process.wait(30) != 0
        assert f"{called} cannot take over as the leader: it did not become ready" in handover.output

        assert group.members[hung].stop() == 0
        assert "did not stop within 8 s, and is exiting immediately" in group.members[hung].output


@pytest.mark.skipif(FAKETIME is None, reason="libfaketime is not installed")
def test_one_with_a_wrong_clock_is_named_and_leads_only_by_the_time_of_the_others(tmp_path: Path) -> None:
    with three(tmp_path, early=["pi"], ahead_s={"two": 7200}, names=NAMES[:2]) as group:
        eventually(lambda: group.behind("two") == 0, "the second one having everything", 60)
        group.leader()
        group.stratoswarm_ok("cluster", "members", "add", "pi", "--votes-only")
        group.settle()
        called = group.named("two")
        warning = (
            f"{called} is the leader only if no other coordinator can be: its clock is 2 h ahead of the"
            " others"
        )
        eventually(lambda: warning in group.stratoswarm("cluster", "members").stderr, "the warning")
        assert any(warning in note for note in group.asked("one", "/v1/cluster")["notes"])
        refused = group.stratoswarm("cluster", "members", "handover", called)
        assert (refused.returncode, "SWL-739" in refused.stderr) == (1, True)

        group.members["one"].kill()
        group.leader("one")
        group.token()
        (token,) = (token for token in group.asked("two", "/v1/tokens")["items"] if not token["uses"])
        assert abs(token["created_ms"] / 1000 - time.time()) < 600

        group.run("one")
        assert group.leader("two") == "one"
