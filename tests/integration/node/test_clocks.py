"""Clocks that lie, by real processes: T6 (expiry and skew), C4 (renewal), C10 (what time is).

libfaketime moves the wall clock of one process and leaves the boot clock alone, as a dead battery or a
zealous time server does. The coordinator's clock is moved too: it alone judges tokens and certificates.
"""

from __future__ import annotations

import contextlib
import os
import re
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from swarmlet.report import local
from tests.integration.clocks import Clocks
from tests.integration.harness import eventually
from tests.integration.hostile import fill, no_traceback, refused, small_disk
from tests.integration.released import FAKETIME

pytestmark = [
    pytest.mark.skipif(FAKETIME is None, reason="libfaketime (Debian: faketime) is not installed"),
    pytest.mark.timeout(120),
]

#: What each device believes: no battery, summer time, another summer time, after the end of 32-bit seconds.
BELIEFS = {
    "y1970": "@1970-01-01 00:10:00",
    "behind": "-1h",
    "ahead": "+1h",
    "y2038": "@2038-02-01 00:00:00",
}
LEASE_S = 15.0
#: The device whose disk is full when its certificate is to be renewed.
CRAMPED = "ahead"


@pytest.fixture(scope="module")
def world(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Clocks]:
    made = Clocks(tmp_path_factory.mktemp("clocks"))
    made.start_coordinator()
    disk = contextlib.ExitStack()
    if os.geteuid() == 0:
        disk.enter_context(small_disk(made.directory / CRAMPED, "256k"))
    try:
        for name, belief in BELIEFS.items():
            made.believe(name, belief)
            made.device(name, token=made.token())
        for name in BELIEFS:
            made.wait_state(name, "ready")
        yield made
        no_traceback(made)
    finally:
        made.end()
        disk.close()
        for one in made.running:
            print(f"---- {one.log.name}\n{one.output[-4000:]}")


def test_t6_a_device_joins_whatever_its_clock_says(world: Clocks) -> None:
    for name in BELIEFS:
        world.wait_state(name, "ready")
    says = {one.log.stem: one.output for one in world.running}
    year = time.gmtime().tm_year
    skew = re.search(r"clock skew (\d+) y", says["y1970"])
    assert int(skew[1]) == pytest.approx(year - 1970, abs=1)
    expired = re.search(
        r"according to this device's clock the token expired (\d+) y ago;"
        " trying anyway, because only the cluster's clock counts",
        says["y2038"],
    )
    assert int(expired[1]) == pytest.approx(2038 - year, abs=1)
    for name in ("y1970", "behind", "ahead"):
        assert "expired" not in says[name]


def test_g2_members_hear_each_other_whatever_their_clocks_say(world: Clocks) -> None:
    """Packets tell cluster time, which is the coordinator's word and not a clock's."""
    for name in BELIEFS:
        world.wait_state(name, "ready")

    def seen() -> bool:
        answers = [
            local.send_command(str(world.directory / name), local.Command("status"), 10) for name in BELIEFS
        ]
        return all(isinstance(one, dict) and one["gossip"]["alive"] == len(BELIEFS) + 1 for one in answers)

    eventually(seen, "every device and the coordinator seeing all", 60)
    told = [one["what"] for one in world.ask("/v1/events?limit=500")["items"]]
    assert "unreachable" not in told


def test_c10_jumps_of_every_wall_clock_expire_no_lease_and_disturb_no_work(world: Clocks) -> None:
    for name in BELIEFS:
        world.wait_state(name, "ready")
    world.stratoswarm_ok(
        "run", "--name", "ticking", "--replicas", "4", "--on-partition", "stop", "--", "sleep", "600"
    )
    before = {one["name"]: one["since_ms"] for one in world.ask("/v1/nodes")["items"]}
    work = world.workload("ticking")["assignments"]
    until = time.monotonic() + LEASE_S + 1.0
    jump = 0
    while time.monotonic() < until:
        jump += 1
        for number, who in enumerate((*BELIEFS, "coordinator")):
            world.believe(
                who, ("+1h", "-1h", "@1970-01-02 00:00:00", "@2038-02-01 00:00:00")[(jump + number) % 4]
            )
        time.sleep(0.4)
    for who in (*BELIEFS, "coordinator"):
        world.believe(who, "+0")
    after = world.ask("/v1/nodes")["items"]
    assert {one["name"]: one["since_ms"] for one in after} == before
    assert {one["state"] for one in after} == {"ready"}
    assert world.workload("ticking")["assignments"] == work
    assert world.stratoswarm("audit").returncode == 0


def test_c4_and_t6_half_a_day_later_every_device_renews_and_old_tokens_are_over(
    world: Clocks, tmp_path: Path
) -> None:
    old = tmp_path / "old"
    old.write_text(world.token("--expires", "2h"))
    old.chmod(0o600)
    for name, belief in BELIEFS.items():
        world.wait_state(name, "ready")
        world.believe(name, belief)
    before = world.serials()
    slots = world.directory / CRAMPED / "identity"
    eventually(lambda: (slots / "a").exists() and (slots / "b").exists(), "its second copy on disk")
    filler = fill(world.directory / CRAMPED) if os.geteuid() == 0 else None
    world.restart_coordinator("+15h")
    renewed = set(before)  # the device whose disk is full among them: its slots have the room
    eventually(lambda: renewed <= changed(before, world.serials()), "every device renewing", 90)
    # A renewal is no absence: since the coordinator is back each of them came back once, and none was missed.
    assert world.coordinator is not None
    coordinator = world.coordinator

    def told() -> list[str]:
        since = coordinator.output.rpartition("the coordinator is ready")[2]
        states = [
            line for line in since.splitlines() if re.search(r'"(node|\d+ nodes) (suspect|ready|down)"', line)
        ]
        names = re.findall(r"\w+", " ".join(re.findall(r'"nodes?":"([^"]+)"', "".join(states))))
        return sorted(name for name in names if name in renewed)

    eventually(lambda: set(told()) == renewed, "each being told to be back")
    assert told() == sorted(renewed)
    if filler is not None:
        filler.unlink()
    # The device that is still yesterday, and says so, is told by the clock that decides.
    done = world.swarmlet("join", "--once", "--token-file", str(old), "--data-dir", str(tmp_path / "late"))
    assert "expired 13 h ago" in refused(done, "SWL-104", 4)
    assert not (tmp_path / "late" / "identity").exists()


def test_the_machine_of_an_expired_launch_template_says_why_it_is_no_node(
    tmp_path, request: pytest.FixtureRequest
) -> None:
    world = Clocks(tmp_path)  # the other tests share theirs, and its clock
    request.addfinalizer(world.end)
    world.start_coordinator()
    token = world.token("--ephemeral", "--expires", "1h")
    world.restart_coordinator("+3h")
    for _ in range(2):
        machine = world.device("late", token=token)
        assert machine.process.wait(timeout=60) == 4
    assert "SWL-128" in machine.output
    assert "launch template" in machine.output
    assert "so new machines cannot join with it" in world.stratoswarm("cluster", "status").stderr
    assert world.stratoswarm_ok("audit").count("refuse-join") == 1


def changed(before: dict[str, str], after: dict[str, str]) -> set[str]:
    """Return the devices that have another certificate than before."""
    return {name for name, serial in before.items() if after.get(name, serial) != serial}


def test_c4_certificates_that_ran_out_while_the_coordinator_was_away_are_renewed_and_work_goes_on(
    world: Clocks,
) -> None:
    before = world.serials()
    work = [one["assignment_id"] for one in world.workload("ticking")["assignments"]]
    world.restart_coordinator("+75h")
    eventually(lambda: changed(before, world.serials()) == set(before), "every device renewing", 90)
    for name in BELIEFS:
        world.wait_state(name, "ready")
    eventually(lambda: world.workload("ticking").get("running") == 4, "all work running")
    assert world.coordinator is not None
    # On a machine too slow for a lease of 15 s a node may be given up; then its work moved, as it should.
    if "node down" not in world.coordinator.output.rpartition("the coordinator is ready")[2]:
        found = [one["assignment_id"] for one in world.workload("ticking")["assignments"]]
        assert found == work
    assert world.stratoswarm("audit").returncode == 0


@pytest.mark.parametrize("when", ["+2h", "@1970-01-01 00:10:00"], ids=["set back by days", "no battery"])
def test_a_coordinator_whose_clock_goes_back_keeps_its_members_and_says_so(world: Clocks, when: str) -> None:
    # All that is known of the time then is the newest record.
    before = world.ask("/v1/audit?all=true&limit=1")["items"][0]["at_ms"]
    world.restart_coordinator(when)
    # Connections that were cut often lately are tried again after a while: work may have moved meanwhile.
    for name in BELIEFS:
        world.wait_state(name, "ready", 60)
    eventually(lambda: world.workload("ticking").get("running") == 4, "all work running")
    assert world.ask("/v1/cluster")["now_ms"] >= before
    for command in (["cluster", "status"], ["nodes", "ls"]):
        said = world.stratoswarm(*command).stderr
        assert "earlier than the cluster's last record" in said
        assert "set the clock" in said
    # A newcomer joins at the cluster's time, whatever the clock says.
    newcomer = f"late{len(when)}"
    world.device(newcomer, token=world.token())
    world.wait_state(newcomer, "ready")
    assert world.stratoswarm("audit").returncode == 0
