"""The faults of a coordinators' storm.

Each one strikes a cluster that is well, lasts ``length_s`` longer than the cluster needs to cope, and
removes its cause. It raises ``AssertionError`` when the cluster does not cope in time.
"""

from __future__ import annotations

import contextlib
import random
import shutil
import time
from collections.abc import Callable, Iterator
from functools import partial
from typing import NamedTuple

from swarmlet.errors import Exit
from tests.integration import outages
from tests.integration.asking import requested
from tests.integration.coordinators.test_outranked import copy
from tests.integration.harness import eventually
from tests.integration.hostile import remount, take_room
from tests.integration.namespaces import Host
from tests.integration.storm_group import DISK_SIZE, StormGroup

#: Seconds in which another coordinator must decide once a fault shows, and those added for a busy machine.
PROMISED_S, BUSY_S = 10.0, 5.0
#: Seconds until a fault shows: among coordinators, and between a leader and nodes that fall silent.
SHOWS_S, SILENCE_SHOWS_S = 5.0, 20.0
COPES_S = SHOWS_S + PROMISED_S + BUSY_S
COPES_WITH_SILENCE_S = SILENCE_SHOWS_S + PROMISED_S + BUSY_S
HANDOVERS = 6
_HOUR_S = 3600
#: A leader that steps aside logs one of these.
_REASONS = ("this coordinator is handing over to another leader", "is inactive until its disk has free space")


class Strike(NamedTuple):
    """The arguments of one fault."""

    group: StormGroup
    dice: random.Random
    length_s: float

    def follower(self) -> str:
        """Return a coordinator that does not lead."""
        leader = self.group.leader()
        return self.dice.choice([name for name in self.group.names if name != leader])

    def anyone(self) -> str:
        """Return a coordinator, most often the leader."""
        return self.group.leader() if self.dice.random() < 0.6 else self.follower()


class Fault(NamedTuple):
    """A kind of fault, and the seconds for which it may interrupt writes and the published port."""

    act: Callable[[Strike], None]
    write_gap_s: float = COPES_S
    port_gap_s: float = COPES_S
    #: Whether the writers work as fast as they can meanwhile.
    under_load: bool = False


@contextlib.contextmanager
def _stepping_aside(group: StormGroup, name: str) -> Iterator[None]:
    """Check that a leader logs during a block, or soon after it, why it leads no more."""
    member = group.members[name]
    known = len(member.output)
    yield
    eventually(lambda: any(why in member.output[known:] for why in _REASONS), f"{name} logging why", COPES_S)


def _ask_handover(group: StormGroup, name: str) -> bool:
    """Ask once that a coordinator leads; return whether the cluster agreed."""
    called = group.listed(name).get("name")
    return (
        bool(called)
        and requested(group.cluster_dir, "POST", "/v1/coordinators/lead", {"name": called})[0] == "taken"
    )


def _hand_over(group: StormGroup, name: str) -> None:
    def leads() -> bool:
        if group.leader() != name:
            _ask_handover(group, name)
        return group.leader() == name

    eventually(leads, f"the handover to {name}", COPES_S)


# ---- disks


@contextlib.contextmanager
def _full_disk(group: StormGroup, name: str) -> Iterator[None]:
    place = group.places[name]
    remount(place, f"size={shutil.disk_usage(place).used + (16 << 20)}")  # less to fill
    filler = take_room(place)
    try:
        yield
    finally:
        filler.unlink()
        remount(place, f"size={DISK_SIZE}")


def _fill_leader(strike: Strike) -> None:
    group, name = strike.group, strike.group.leader()
    with _stepping_aside(group, name), _full_disk(group, name):
        group.leader(name, deadline_s=COPES_S)
        time.sleep(strike.length_s)


def _fill_leader_twice(strike: Strike) -> None:
    name = strike.group.leader()
    _fill_leader(strike._replace(length_s=0))
    _hand_over(strike.group, name)
    _fill_leader(strike)


def _fill_follower(strike: Strike) -> None:
    with _full_disk(strike.group, strike.follower()):
        time.sleep(2 + strike.length_s)


# ---- clocks


@contextlib.contextmanager
def _wrong_clock(strike: Strike, name: str, sign: int) -> Iterator[None]:
    """Set a clock wrong by hours; after the block, check that its coordinator is named and cannot lead."""
    group = strike.group
    group.set_clock(name, sign * strike.dice.randint(2, 30) * _HOUR_S)
    try:
        yield
        group.leader(name, deadline_s=COPES_S)
        eventually(
            lambda: "clock" in group.listed(name).get("trouble", ""), f"naming {name}'s clock", COPES_S
        )
        group.leader(name, deadline_s=COPES_S)
        handover = group.stratoswarm("cluster", "members", "handover", group.listed(name)["name"])
        assert handover.returncode == Exit.FAILED, f"a handover to {name} gave {handover.returncode}"
        time.sleep(strike.length_s)
        assert group.leader() != name, f"{name} leads with a wrong clock"
    finally:
        group.set_clock(name, 0)


def _start_with_wrong_clock(sign: int, strike: Strike) -> None:
    name = strike.anyone()
    start = outages.kill(strike.group, name)
    with _wrong_clock(strike, name, sign):
        start()


def _jump_leader(sign: int, strike: Strike) -> None:
    name = strike.group.leader()
    with _stepping_aside(strike.group, name), _wrong_clock(strike, name, sign):
        pass


def _jump_successor(strike: Strike) -> None:
    """Ask for a handover to a coordinator whose clock has just jumped, perhaps before others know."""
    name = strike.follower()
    with _wrong_clock(strike, name, strike.dice.choice((1, -1))):
        time.sleep(strike.dice.uniform(0, 2))
        _ask_handover(strike.group, name)


# ---- cuts, ends and handovers


def _cut_nodes(strike: Strike) -> None:
    """Lose what nodes send to the leader, or what it sends to them; the others reach everybody."""
    group, name = strike.group, strike.group.leader()
    leader, inwards = group.hosts[name], strike.dice.random() < 0.5
    print(f"    lost: {'nodes to' if inwards else 'to nodes from'} {name}", flush=True)
    with contextlib.ExitStack() as cuts, _stepping_aside(group, name):
        for node in group.node_hosts.values():
            sender, receiver = (node, leader) if inwards else (leader, node)
            sender.mute(receiver)
            cuts.callback(sender.unmute, receiver)
        group.leader(name, deadline_s=COPES_WITH_SILENCE_S)
        eventually(group.nodes_ready, "the nodes being ready at another leader", COPES_S)
        time.sleep(strike.length_s)
        assert group.leader() != name, f"{name} leads again, and reaches no node"


def _terminate(choose: Callable[[Strike], str], strike: Strike) -> None:
    group, name = strike.group, choose(strike)
    time.sleep(1)  # for the load to build up
    try:
        code = group.members[name].stop(PROMISED_S)
        assert code == 0, f"{name} ended with {code}"
        group.leader(name, deadline_s=COPES_S)
        time.sleep(strike.length_s)
    finally:
        group.run(name)


def _hand_over_often(strike: Strike) -> None:
    for _ in range(HANDOVERS + int(strike.length_s)):
        _hand_over(strike.group, strike.follower())
        time.sleep(strike.dice.choice((0, 0.1, 0.5)))


def _outage(outage: outages.Outage, strike: Strike) -> None:
    name = strike.anyone()
    over = outage(strike.group, name)
    try:
        if strike.length_s > 3:
            strike.group.leader(name, deadline_s=COPES_S)
        time.sleep(strike.length_s)
    finally:
        over()


#: Faults after which the coordinator runs on, or is ended politely.
TROUBLES = {
    "disk-leader": Fault(_fill_leader),
    "disk-leader-twice": Fault(_fill_leader_twice),
    "disk-follower": Fault(_fill_follower),
    "sigterm-leader": Fault(partial(_terminate, lambda strike: strike.group.leader()), under_load=True),
    "handovers": Fault(_hand_over_often, under_load=True),
    "nodes-cut-one-way": Fault(_cut_nodes, port_gap_s=COPES_WITH_SILENCE_S + PROMISED_S),
    "start-behind": Fault(partial(_start_with_wrong_clock, -1)),
    "jump-behind": Fault(partial(_jump_leader, -1)),
    "start-ahead": Fault(partial(_start_with_wrong_clock, 1)),
    "jump-ahead": Fault(partial(_jump_leader, 1)),
    "jump-then-handover": Fault(_jump_successor),
}
FAULTS = {
    **TROUBLES,
    "sigterm-follower": Fault(partial(_terminate, Strike.follower), under_load=True),
    **{
        outage.__name__: Fault(partial(_outage, outage), port_gap_s=COPES_WITH_SILENCE_S)
        for outage in (outages.unplug, outages.mute, outages.deafen, outages.stop, outages.kill)
    },
}


def restore_on(group: StormGroup, host: Host) -> None:
    """Restore the cluster on a host, and let the old coordinators come back while the new one is away."""
    restored = group.directory / "restored"
    group.leader()
    copy(group, restored)
    for member in group.members.values():
        member.kill()

    def start() -> None:
        group.cluster_dir, group.port = restored, 7946
        group.start_coordinator(host=host, bind=host.address)
        eventually(group.nodes_ready, "the nodes being ready at the restored coordinator", 120)
        eventually(group.work_runs, "all replicas running there", 60)

    start()
    assert group.coordinator is not None
    group.coordinator.kill()
    for name in group.names:
        group.run(name)
    members = group.members.items()
    eventually(lambda: all(old.process.poll() is not None for _, old in members), "the old ones ending", 120)
    for name, old in members:
        assert old.process.poll() == Exit.REFUSED, f"the old {name} ended with {old.process.poll()}"
        assert "SWL-624" in old.output, f"the old {name} does not say that it was restored elsewhere"
    start()
