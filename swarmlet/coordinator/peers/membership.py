"""Changes the group of coordinators as its leader: additions, removals, votes and handovers."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import logging
from collections.abc import Awaitable, Callable, Collection, Iterator
from typing import Final, NamedTuple

from swarmlet._native import Quorum
from swarmlet.coordinator.group.identity import Own, new_number
from swarmlet.coordinator.group.leadership import Leadership
from swarmlet.coordinator.group.votes import up_to_date, without
from swarmlet.coordinator.peers.addresses import CoordinatorAddresses
from swarmlet.coordinator.peers.connections import Peers
from swarmlet.coordinator.peers.keys import Keyrings
from swarmlet.coordinator.peers.peer_client import OtherCoordinators
from swarmlet.coordinator.peers.snapshots import Copies
from swarmlet.coordinator.peers.voting_nodes import VotingNodes
from swarmlet.coordinator.peers.watchdog import Watchdog
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.store.command import ACTOR
from swarmlet.coordinator.store.commands import AnyCommand, DropCoordinator, PutCoordinator
from swarmlet.coordinator.store.sqlite import Store
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.coordinators import (
    CoordinatorRecord,
)
from swarmlet.model.names import with_number

#: Seconds between two checks of which members have caught up.
_LOOK_S: Final = 1.0
#: Seconds for a handover of leadership.
_SETTLING_S: Final = 5.0

logger = logging.getLogger("swarmlet.coordinator.api.group.group")


class MembershipParts(NamedTuple):
    """The parts of a group that its leader uses; ``reload`` reads the members from the database."""

    own: Own
    store: Store
    quorum: Quorum
    leadership: Leadership
    others: OtherCoordinators
    peers: Peers
    voting_nodes: VotingNodes
    copies: Copies
    keys: Keyrings
    watchdog: Watchdog
    reload: Callable[[], Awaitable[None]]


class Membership:
    """The changes that only the leader makes."""

    def __init__(self, parts: MembershipParts) -> None:
        self._own, self._store, self._quorum = parts.own, parts.store, parts.quorum
        self._leadership, self._others, self._peers = parts.leadership, parts.others, parts.peers
        self._voting_nodes, self._copies, self._keys = parts.voting_nodes, parts.copies, parts.keys
        self._watchdog, self._clock, self._reload = parts.watchdog, parts.watchdog.clock, parts.reload
        #: Boot time until which votes stay as they are after a handover.
        self._votes_fixed_until_s = 0.0

    async def lead(self, api: str, endpoints: tuple[str, ...], cluster: ClusterState) -> None:
        """Record this coordinator's addresses, then give votes to members that caught up, until stopped."""
        self._voting_nodes.cluster = cluster
        recorded, place = (
            self._others.records.get(self._own.number),
            CoordinatorAddresses(api, endpoints),
        )
        if recorded is None or (recorded.api, recorded.endpoints) != (place.api, place.endpoints):
            await self.record_place(self._own.number, place)
        while True:
            try:
                await self._reload()
                if self._clock.boot() >= self._votes_fixed_until_s:
                    await self._give_votes()
                    voting = self._leadership.voters - self._voting_nodes.records.keys()
                    await self._voting_nodes.tend(len(self._up_to_date() | voting))
            except SwarmletError as failure:
                logger.warning("the list of coordinators could not be read", extra={"why": failure.what})
            await asyncio.sleep(_LOOK_S)

    async def _give_votes(self) -> None:
        voters, own = self._leadership.voters, self._own.number
        new_voters = self._voting_nodes.voters(voters, self._up_to_date())
        if new_voters != voters:
            new_voters = self._voting_nodes.voters(voters, await self._electable())
        if len(new_voters) % 2 == 0:  # after the coordinator with the only vote handed over
            new_voters = without(new_voters | {0}, 0, (), own)
        if new_voters != voters:
            await self._vote(new_voters)
            logger.info("added voting members for leader elections", extra={"voters": len(new_voters)})
            await self._keys.share(self._leadership.role.term)

    async def _vote(
        self, voters: frozenset[int], gone: Collection[int] = (), command: AnyCommand | None = None
    ) -> None:
        """Make ``voters`` the voters, and the other members without ``gone`` standbys."""
        standbys = (self._leadership.voters | self._leadership.standbys) - voters - set(gone)
        await self._store.regroup(sorted(voters), sorted(standbys), command)

    async def _electable(self) -> frozenset[int]:
        """Return the members that may vote: they answer and have everything, files too."""
        near, votes = self._up_to_date(), self._leadership.voters
        return frozenset({number for number in near if number in votes or await self._has_all_files(number)})

    async def _has_all_files(self, number: int) -> bool:
        record = self._others.records.get(number)
        with contextlib.suppress(SwarmletError):
            return record is not None and (await self._copies.status_of(record)).whole
        return False

    def _up_to_date(self) -> frozenset[int]:
        return up_to_date(self._quorum.status(), self._peers.answering()) | {self._own.number}

    async def enter(self, name: str, api: str, endpoints: tuple[str, ...]) -> CoordinatorRecord:
        """Add another machine as a coordinator, which copies everything and has no vote yet.

        Its name gets a number if another coordinator has the same name.

        Raises:
            SwarmletError: As the store raises it.
        """
        for other in self._others.all():
            if other.api == api and other.number not in self._peers.answering():
                await self.remove(other.name)  # the same machine, without its old directory
        names = {record.name for record in self._others.records.values()}
        name = next(candidate for candidate in _numbered(name) if candidate not in names)
        number = new_number()
        command = PutCoordinator(
            at_ms=self._clock.wall_ms(), actor=ACTOR, number=number, name=name, api=api, endpoints=endpoints
        )
        standbys = self._leadership.standbys | {number}
        await self._store.regroup(sorted(self._leadership.voters), sorted(standbys), command)
        await self._reload()
        return self._others.records[number]

    async def remove(self, name: str, by: str | None = None) -> None:
        """Remove a coordinator, and give its vote to another one, which ``by`` may name.

        Raises:
            SwarmletError: ``SWL-723`` there is none of that name, ``SWL-724`` it leads, ``SWL-725`` it is the
                only one, ``SWL-729`` the other one has not everything yet.
        """
        record, able = self._find(name), await self._electable()
        if not self._others.all():
            raise error(Code.NO_OTHER_COORDINATORS)
        if record.number == self._own.number:
            raise error(Code.COORDINATOR_LEADS, name=name)
        if by is not None:
            able = frozenset([self._find(by).number]) & able
            if not able or record.name == by:
                raise error(Code.COORDINATOR_BEHIND, who=by)
        command = DropCoordinator(at_ms=self._clock.wall_ms(), actor=ACTOR, number=record.number)
        voters = without(self._leadership.voters, record.number, able | {self._own.number}, self._own.number)
        await self._vote(voters, [record.number], command)
        await self._reload()

    async def hand_over(self, name: str | None) -> None:
        """Let another coordinator lead, and give it a vote if it has none.

        Raises:
            SwarmletError: ``SWL-723`` no such name, ``SWL-725`` no other one, ``SWL-729`` it lacks something,
                ``SWL-739`` it would give the lead away again.
        """
        if not self._others.all():
            raise error(Code.NO_OTHER_COORDINATORS)
        deadline = self._clock.boot() + _SETTLING_S
        while not (candidates := await self._heirs(name)):
            if self._clock.boot() > deadline:
                raise error(Code.COORDINATOR_BEHIND, who=name or "every other coordinator")
            await asyncio.sleep(_LOOK_S)  # it may have reconnected just now
        reports, voters = self._peers.reports(), self._leadership.voters
        troubles = {number: reports[number].trouble if number in reports else "" for number in candidates}
        heir = min(candidates, key=lambda number: (bool(troubles[number]), number not in voters, number))
        if troubles[heir] and not self._watchdog.trouble():
            raise error(Code.COORDINATOR_UNFIT, name=self._others.records[heir].name, why=troubles[heir])
        self._votes_fixed_until_s = self._clock.boot() + _SETTLING_S
        if heir not in self._leadership.voters:
            await self._vote(self._leadership.voters | {heir})
        self._quorum.hand_over(heir)

    async def _heirs(self, name: str | None) -> frozenset[int]:
        """Return the coordinators that could lead: the named one, or all others."""
        candidates = await self._electable() - {self._own.number}
        return candidates if name is None else candidates & {self._find(name).number}

    def _find(self, name: str) -> CoordinatorRecord:
        for record in self._others.records.values():
            if record.name == name:
                return record
        raise error(Code.NO_SUCH_COORDINATOR, name=name)

    async def record_place(self, number: int, place: CoordinatorAddresses) -> None:
        """Record the addresses of a coordinator."""
        record = self._others.records.get(number)
        await self._store.apply(
            PutCoordinator(
                at_ms=self._clock.wall_ms(),
                actor=ACTOR,
                number=number,
                name=self._own.name if record is None else record.name,
                api=place.api,
                endpoints=place.endpoints,
            )
        )


def _numbered(name: str) -> Iterator[str]:
    yield name
    yield from (with_number(name, number) for number in itertools.count(2))
