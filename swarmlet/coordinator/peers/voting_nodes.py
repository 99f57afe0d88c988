"""Manages the nodes that vote without being coordinators: who they are, and who gets or loses a vote."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Collection, Iterable, Mapping
from typing import Final, NamedTuple

from swarmlet._native import Quorum
from swarmlet.clock import Clock
from swarmlet.coordinator.group.identity import new_number
from swarmlet.coordinator.group.leadership import Leadership
from swarmlet.coordinator.group.voter_choice import steadiest
from swarmlet.coordinator.group.votes import Device, voters, without
from swarmlet.coordinator.peers.voter_connections import Ballots
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.applied_entry import last_applied
from swarmlet.coordinator.store.command import ACTOR
from swarmlet.coordinator.store.commands import GiveVote, TakeVote
from swarmlet.coordinator.store.sqlite import Store
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.link.messages import Vote
from swarmlet.link.voting import Begin, Forget
from swarmlet.model.address import is_loopback, parse_address
from swarmlet.model.coordinators import CoordinatorRecord, CoordinatorView, Part, VoterRecord
from swarmlet.model.digest import sha256
from swarmlet.model.low_data import LONG_LEASE
from swarmlet.model.membership import PAST, NodeState

#: Seconds for which a silent node keeps its vote while another one could have it.
_PATIENCE_S: Final = 600.0
#: Seconds between two messages about the entries of every coordinator, and of waiting until all have them.
_FORGET_S: Final = 60.0
_CAUGHT_UP_S: Final = 30.0
#: Seconds of waiting for a chosen node to connect to a new leader; a client waits 30 s for its answer.
_RETURN_S: Final = 20.0
#: Entries that a node may lack and still get a vote: the node learns of new ones once a minute.
_NEAR: Final = 10_000

logger = logging.getLogger("swarmlet.coordinator.api.group.voting_nodes")


class Shared(NamedTuple):
    """The parts of the group that voting nodes need."""

    store: Store
    quorum: Quorum
    leadership: Leadership
    clock: Clock
    #: Returns the other coordinators, and all coordinators.
    others: Callable[[], tuple[CoordinatorRecord, ...]]
    coordinators: Callable[[], Collection[CoordinatorRecord]]


class VotingNodes:
    """The nodes that vote or will vote."""

    def __init__(self, shared: Shared, ballots: Ballots, authority: bytes) -> None:
        self._store, self._quorum, self._leadership, self._clock = shared[:4]
        self._others, self._coordinators = shared[4:]
        self._ballots = ballots
        #: Encrypts the log on nodes; only coordinators have the key that it is derived from.
        self._secret = sha256(b"swarmlet/votes/v1\0" + authority).digest()
        self.records: Mapping[int, VoterRecord] = {}
        #: The state of the cluster while this coordinator leads.
        self.cluster: ClusterState | None = None
        self._last_seen_s: dict[int, float] = {}
        self._reported_s = 0.0
        self._tasks: set[asyncio.Task[bool]] = set()

    # ---- on every coordinator

    async def reload(self) -> bool:
        """Read the voting nodes from the database; return whether they changed."""
        records = {voter.number: voter for voter in await self._store.read(queries.voters)}
        if records == self.records:
            return False
        self.records = records
        self._quorum.spare(self._secret, sorted(records))
        self._ballots.known = {number: voter.node_uid for number, voter in records.items()}
        return True

    def vote_of(self, node_uid: str, coordinators: Iterable[CoordinatorRecord]) -> Vote | None:
        """Return the vote of a node, if it has one."""
        number = next((voter.number for voter in self.records.values() if voter.node_uid == node_uid), None)
        if number is None:
            return None
        return Vote(
            number, tuple(sorted((coordinator.number, coordinator.api) for coordinator in coordinators))
        )

    def listed(self, called: Callable[[str], str]) -> tuple[CoordinatorView, ...]:
        """Return the voting nodes for people; ``called`` returns the name of a node."""
        answering = self._ballots.answering()
        return tuple(
            CoordinatorView(
                name=called(voter.node_uid),
                part=Part.ONLY_VOTES if number in self._leadership.voters else Part.WAITS,
                answers=number in answering,
                behind=None,
                api="",
                endpoints=(),
                added_ms=voter.added_ms,
            )
            for number, voter in self.records.items()
        )

    def close(self) -> None:
        """Cancel the tasks under way."""
        for task in self._tasks:
            task.cancel()

    # ---- on the leader

    def voters(self, current: Collection[int], coordinators: Collection[int]) -> frozenset[int]:
        """Return the coordinators and the nodes that should vote."""
        status, answering, now_s = self._quorum.status(), self._ballots.answering(), self._clock.boot()
        self._last_seen_s.update(dict.fromkeys(answering, now_s))
        devices = []
        for number, voter in self.records.items():
            matched = status.get(f"matched:{number}", 0)
            is_near = matched > 0 and status["last"] - matched <= _NEAR
            is_patient = now_s - self._last_seen_s.setdefault(number, now_s) < _PATIENCE_S
            is_fit = (number in answering and is_near) or (number in current and is_patient)
            devices.append(Device(number, is_fit, voter.asked))
        return voters(current, coordinators, devices)

    async def tend(self, coordinators: int) -> None:
        """Let a node vote while a vote is missing, and remove one that is gone or not needed.

        Raises:
            SwarmletError: It could not be recorded.
        """
        cluster = self.cluster
        if cluster is None:
            return
        self._report_common_entries()
        votes = self._leadership.voters
        needed = coordinators > 1 and coordinators % 2 == 0
        is_one_chosen = any(voter.asked for number, voter in self.records.items() if number in votes)
        for number, voter in self.records.items():
            node = cluster.nodes.get(voter.node_uid)
            is_gone = node is None or node.state in PAST
            if is_gone and voter.asked and await self._pass_on(voter):
                return
            is_gone |= not voter.asked and node is not None and LONG_LEASE in node.labels
            is_spare = not voter.asked and number not in votes and (is_one_chosen or not needed)
            if is_gone or is_spare:
                await self.take_vote(number)
                return
        if needed and not self.records:
            hosts = {host for coordinator in self._coordinators() for host in hosts_of(coordinator)}
            node_uid = steadiest(cluster.nodes.values(), cluster.agents, cluster.ailments, hosts)
            if node_uid is not None:
                await self.give_vote(node_uid, asked=False)
                logger.info("a node now votes in leader elections", extra={"node": cluster.called(node_uid)})

    async def _pass_on(self, voter: VoterRecord) -> bool:
        """Give the vote of a removed node to the device that replaced it; return whether one can have it."""
        node = await self._store.read(queries.node, voter.node_uid)
        heir_uid = None if node is None else node.replaced_by
        if heir_uid is None or any(other.node_uid == heir_uid for other in self.records.values()):
            return False
        try:
            self._refuse_neighbour(heir_uid)
        except SwarmletError as failure:
            logger.warning("failed to transfer a node's vote", extra={"why": failure.what})
            return False
        await self.give_vote(heir_uid, asked=True, instead_of=voter.number)
        return True

    async def give_vote(self, node_uid: str, *, asked: bool, instead_of: int | None = None) -> None:
        """Let a node keep the log, and vote once it has the log.

        Raises:
            SwarmletError: It could not be recorded.
        """
        number, leadership = new_number(), self._leadership
        command = self._give_command(number, node_uid, asked=asked, instead_of=instead_of)
        votes, standbys = (
            self._members_without(instead_of) if instead_of else (leadership.voters, leadership.standbys)
        )
        await self._store.regroup(sorted(votes), sorted(standbys | {number}), command)

    async def request_vote(self, node_uid: str) -> None:
        """Let a node vote that an administrator chose.

        Raises:
            SwarmletError: As :meth:`give_vote`; ``SWL-735``: the node is on the machine of a coordinator.
        """
        self._refuse_neighbour(node_uid)
        recorded = next((voter for voter in self.records.values() if voter.node_uid == node_uid), None)
        if recorded is None:
            await self.give_vote(node_uid, asked=True)
        elif not recorded.asked:
            await self._store.apply(self._give_command(recorded.number, node_uid, asked=True))

    def _refuse_neighbour(self, node_uid: str) -> None:
        """Refuse a node on a coordinator's machine: a failure of the machine would take two votes."""
        node = None if self.cluster is None else self.cluster.nodes.get(node_uid)
        if node is None or not node.seen or is_loopback(node.seen):  # several on one machine are a trial
            return
        neighbour = next(
            (coordinator.name for coordinator in self._coordinators() if node.seen in hosts_of(coordinator)),
            None,
        )
        if neighbour is not None:
            detail = (
                f"the node is on the same machine as the coordinator {neighbour}, so that machine would have"
                " two votes"
            )
            raise error(Code.NODE_CANNOT_VOTE, name=node.name, detail=detail)

    def _give_command(self, number: int, uid: str, *, asked: bool, instead_of: int | None = None) -> GiveVote:
        now_ms = self._clock.wall_ms()
        return GiveVote(
            at_ms=now_ms, actor=ACTOR, number=number, node_uid=uid, asked=asked, instead_of=instead_of
        )

    async def take_vote(self, number: int) -> None:
        """Take the vote from a node; raises as :meth:`give_vote`."""
        command = TakeVote(at_ms=self._clock.wall_ms(), actor=ACTOR, number=number)
        votes, standbys = self._members_without(number)
        await self._store.regroup(sorted(votes), sorted(standbys), command)

    def _members_without(self, number: int) -> tuple[frozenset[int], frozenset[int]]:
        """Return the voters and the standbys without one node."""
        leadership = self._leadership
        votes = without(leadership.voters, number, (), leadership.role.leader)
        return votes, (leadership.voters | leadership.standbys) - votes - {number}

    def find(self, name: str, cluster: ClusterState) -> int | None:
        """Return the number of a node that votes, unless a coordinator has that name."""
        if any(coordinator.name == name for coordinator in self._others()):
            return None
        matching = (
            voter
            for voter in self.records.values()
            if name in {voter.node_uid, cluster.called(voter.node_uid)}
        )
        return next((voter.number for voter in matching), None)

    def entered(self, number: int) -> None:
        """Start to send the log to a node that connected without it."""
        if self._leadership.role.serves and number in self.records:
            task = asyncio.create_task(self._start_log(number))
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)

    async def _start_log(self, number: int) -> bool:
        voter = self.records[number]
        try:
            if number not in self._leadership.voters:
                return await self.begin(number)
            # The node voted, and may have forgotten for whom: only a new member can begin without the log.
            logger.warning("a voting node lost its copy of the replicated log, and is added as a new voter")
            await self.give_vote(voter.node_uid, asked=voter.asked, instead_of=number)
        except SwarmletError as failure:
            logger.warning("a node cannot vote in leader elections yet", extra={"why": failure.what})
        return False

    async def begin(self, number: int) -> bool:
        """Send a node the entry from which it keeps the log; return false if the node cannot be reached."""
        applied = await self._store.read(last_applied)
        if applied is None or number not in {*applied.voters, *applied.standbys}:
            return False
        end_s = self._clock.boot() + _CAUGHT_UP_S
        while self._common_entry() < applied.log_index and self._clock.boot() < end_s:  # noqa: ASYNC110 - nobody tells
            await asyncio.sleep(0.2)
        begin = Begin(applied.log_index, applied.term, tuple(applied.voters), tuple(applied.standbys))
        return self._ballots.send_to(number, begin)

    def _common_entry(self) -> int:
        """Return the last entry that every other coordinator has."""
        status = self._quorum.status()
        matched = (status.get(f"matched:{coordinator.number}", 0) for coordinator in self._others())
        return min(matched, default=status["last"])

    def _report_common_entries(self) -> None:
        if self._clock.boot() - self._reported_s >= _FORGET_S:
            self._reported_s = self._clock.boot()
            for number in self._ballots.answering():
                self._ballots.send_to(number, Forget(self._common_entry()))


def hosts_of(coordinator: CoordinatorRecord) -> frozenset[str]:
    """Return the addresses of a coordinator's machine."""
    return frozenset(parse_address(at).host for at in (coordinator.api, *coordinator.endpoints))


async def chosen(cluster: ClusterState, name: str, clock: Clock) -> str:
    """Return the node that an administrator chose to vote; wait some seconds if it is expected to connect.

    Raises:
        SwarmletError: ``SWL-605``: there is none of that name; ``SWL-735``: it has not connected.
    """
    end_s = clock.boot() + _RETURN_S
    while _is_expected(cluster, uid := _uid_of(cluster, name)) and clock.boot() < end_s:  # noqa: ASYNC110 - nobody tells
        await asyncio.sleep(0.05)
    if not cluster.has_said_hello(uid):
        absence = "the node has not connected since this coordinator became the leader"
        raise error(Code.NODE_CANNOT_VOTE, name=name, detail=absence)
    return uid


def _is_expected(cluster: ClusterState, uid: str) -> bool:
    """Return whether a node that is not down has yet to connect to this leader."""
    return not cluster.has_said_hello(uid) and cluster.nodes[uid].state is not NodeState.DOWN


def _uid_of(cluster: ClusterState, name: str) -> str:
    matching = (
        uid for uid, node in cluster.nodes.items() if name in {node.name, uid} and node.state not in PAST
    )
    uid = next(matching, None)
    if uid is None:
        raise error(Code.NODE_NOT_FOUND, name=name)
    return uid
