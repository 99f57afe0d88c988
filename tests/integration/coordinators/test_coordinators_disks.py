"""Disks of coordinators that are full or damaged: only that one stops, and it says what to do."""

from __future__ import annotations

import os
import shutil
from base64 import b64encode
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.integration.asking import requested
from tests.integration.harness import eventually
from tests.integration.hostile import fill, small_disk, spoil
from tests.integration.three import NAMES, three

pytestmark = [pytest.mark.netns, pytest.mark.timeout(240)]


def test_a_full_or_damaged_disk_stops_only_its_own_coordinator(tmp_path: Path) -> None:
    with ExitStack() as disks:
        for name in NAMES:
            disks.enter_context(small_disk(tmp_path / name, "64m"))
        group = disks.enter_context(three(tmp_path))
        leader = group.leader()
        filler = fill(group.places[leader])
        second = group.leader(leader)
        group.device("pi", token=group.token())
        group.wait_state("pi", "ready")

        def list_problems() -> list[str]:
            return [one["summary"] for one in group.view("problems")["items"]]

        (name,) = (one["name"] for one in group.view("cluster", "members")["items"] if one["trouble"])
        full = [f"the disk of the coordinator {name} is full"]
        assert list_problems() == full
        for number in range(80):
            value = {"value": b64encode(os.urandom(48_000)).decode()}
            assert requested(group.places[second], "PUT", f"/v1/secrets/s{number}", value)[0] == "taken"
        assert "is inactive until its disk has free space" in group.members[leader].output
        assert list_problems() == full
        filler.unlink()
        group.settle()
        assert len(group.heads()) == 1

        third = next(name for name in NAMES if name not in {leader, second})
        group.members[third].kill()
        spoil(min((group.places[third] / "group").glob("log-*")), 300)
        group.leader(third)
        group.run(third)
        assert group.members[third].process.wait(30) == 1
        assert "SWL-732" in group.members[third].output
        group.leader(third)
        group.stratoswarm_ok("nodes", "label", "pi", "room=lab")


def test_while_all_disks_are_full_commands_say_that_nothing_starts_and_logs_say_the_end(
    tmp_path: Path,
) -> None:
    with ExitStack() as disks:
        for name in NAMES:
            disks.enter_context(small_disk(tmp_path / name, "64m"))
        group = disks.enter_context(three(tmp_path))
        fillers = [place / "filler" for place in group.places.values()]
        for filler in fillers:  # too little to lead, and at every moment enough for a record
            filler.write_bytes(bytes(shutil.disk_usage(filler.parent).free - (2 << 20)))
        no_room = "nothing new starts until disk space is freed"
        eventually(lambda: no_room in group.stratoswarm("cluster", "members").stderr, "members saying it")
        group.leader()
        assert no_room in group.stratoswarm("run", "-d", "--name", "late", "--", "true").stderr
        for filler in fillers:
            filler.unlink()
        eventually(
            lambda: all("disk has free space" in member.output for member in group.members.values()),
            "the logs",
        )
        eventually(
            lambda: "when any one fails" in group.stratoswarm("cluster", "members").stderr, "all being well"
        )


def test_one_whose_files_are_an_older_copy_takes_no_part_any_more(tmp_path: Path) -> None:
    with three(tmp_path, early=["pi"]) as group:
        old = next(name for name in NAMES if name != group.leader())
        assert group.members[old].stop() == 0
        copy = tmp_path / "copy"
        shutil.copytree(group.places[old], copy, ignore=shutil.ignore_patterns("*.sock"))
        group.run(old)
        group.settle()
        group.leader()
        for number in range(5):
            group.stratoswarm_ok("nodes", "label", "pi", f"number={number}")
        group.settle()

        assert group.members[old].stop() == 0
        shutil.rmtree(group.places[old])
        copy.rename(group.places[old])
        group.run(old)
        assert group.members[old].process.wait(30) == 1
        assert "an older copy" in group.members[old].output
        group.leader(old)
        group.stratoswarm_ok("nodes", "label", "pi", "number=last")
