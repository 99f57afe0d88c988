"""Connects the parts that make this coordinator a member of its group, and follows the list of members."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import logging
import secrets
from collections.abc import Callable, Collection, Iterable, Sequence
from pathlib import Path
from typing import Final

from aiohttp import web

from swarmlet import __version__
from swarmlet._native import Quorum
from swarmlet.clock import Clock
from swarmlet.coordinator.group.identity import Own
from swarmlet.coordinator.group.leadership import Leadership
from swarmlet.coordinator.host.tasks import wait_for_first
from swarmlet.coordinator.peers.addresses import AddressExchange
from swarmlet.coordinator.peers.connections import Peers
from swarmlet.coordinator.peers.files import Files
from swarmlet.coordinator.peers.keys import Keyrings
from swarmlet.coordinator.peers.leader_tunnel import LeaderTunnel
from swarmlet.coordinator.peers.members_view import Listing, notes_of, select_full_disks
from swarmlet.coordinator.peers.membership import Membership, MembershipParts
from swarmlet.coordinator.peers.messages import HEADER, MEMBER, VERSION, PeerServer, group_key
from swarmlet.coordinator.peers.peer_client import OtherCoordinators
from swarmlet.coordinator.peers.programs import Programs
from swarmlet.coordinator.peers.restore_notice import Outranking
from swarmlet.coordinator.peers.search import AddressSearch
from swarmlet.coordinator.peers.snapshots import Copies
from swarmlet.coordinator.peers.socket_relay import Relaying
from swarmlet.coordinator.peers.voter_connections import Ballots
from swarmlet.coordinator.peers.voting_nodes import Shared, VotingNodes, chosen
from swarmlet.coordinator.peers.watchdog import Watchdog, Watched
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.sqlite import Store
from swarmlet.coordinator.updating.own_program import OwnProgram
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.link.messages import Vote
from swarmlet.link.tls import Context, coordinator_context
from swarmlet.model.coordinators import (
    CoordinatorList,
    CoordinatorRecord,
    CoordinatorView,
)
from swarmlet.model.notes import Note
from swarmlet.model.releases import is_higher
from swarmlet.system import installation

#: Seconds between two checks of the members.
_LOOK_S: Final = 1.0
#: Checks between two comparisons of this coordinator's keys and files with the leader's.
_LOOK_AGAIN_S: Final = 30
#: Checks without a leader, or without a record of this coordinator, before it asks whether it was removed.
_ALONE: Final = 3
_LEAD_PATH: Final = "/group/lead"
#: Refusals of the lead that pass: no leader serves yet, or this coordinator still catches up.
_NOT_YET: Final = frozenset(
    {Code.NOT_THE_LEADER, Code.NO_LEADER, Code.COORDINATOR_BEHIND, Code.LEADER_CHANGED}
)

logger = logging.getLogger("swarmlet.coordinator.api.group.group")


class Group:
    """This coordinator as a member of the group.

    Args:
        directory: The data directory.
        own: The number and the name of this coordinator.
        store: The database.
        quorum: This coordinator's part of the replicated log.
        leadership: The current leader and votes.
        authority: Certificate (PEM) and key (DER) of the port for other machines, the same for all of them.
        to_nodes: Returns the TLS context for connections to nodes.
        machine: This machine's clock.
        recorded_ms: The time of the newest record, in Unix milliseconds.
        program: The program of this coordinator.
    """

    def __init__(  # noqa: PLR0913, PLR0917 - one collaborator each
        self,
        directory: Path,
        own: Own,
        store: Store,
        quorum: Quorum,
        leadership: Leadership,
        authority: tuple[str, bytes],
        to_nodes: Callable[[], Context],
        machine: Clock,
        recorded_ms: int,
        program: OwnProgram,
    ) -> None:
        self.own = own
        self._directory = directory
        self.leadership = leadership
        self._store = store
        self._quorum = quorum
        self._key = key = group_key(authority[1])
        self._trust = coordinator_context(authority[0])
        proof = {HEADER: key, MEMBER: str(own.number), VERSION: __version__}
        self._peers = Peers(own.number, self._trust, proof, quorum.receive, machine)
        leadership.on_send = self._send
        leadership.on_lacking = self._bring_up_to_date
        self._others = OtherCoordinators(own.number, self._trust, key)
        watched = Watched(
            own.number, directory, store, quorum, leadership, self._others, self._peers, machine
        )
        self.watchdog = Watchdog(watched, recorded_ms)
        leadership.on_full = self.watchdog.give_away
        clock = self.watchdog.clock
        self.ear = PeerServer(key, quorum.receive, self.watchdog.report)
        self.files = Files(directory, self._others, store, leadership)
        self.copies = Copies(directory, self._others, quorum, leadership, self.files)
        self.programs = Programs(program, self._others, self.files, self.ear)
        self.outranking = Outranking(self._others)
        self.keys = Keyrings(directory, self._others, leadership, store)
        loop = asyncio.get_running_loop()
        self.ballots = Ballots(
            self._peers.loop,
            to_nodes,
            quorum.receive,
            lambda number: loop.call_soon_threadsafe(self.devices.entered, number),
        )
        others = self._others
        shared = Shared(store, quorum, leadership, clock, others.all, others.everybody)
        self.devices = VotingNodes(shared, self.ballots, authority[1])
        self.membership = Membership(
            MembershipParts(
                own, store, quorum, leadership, others, self._peers, self.devices, self.copies, self.keys,
                self.watchdog, self.reload,
            )
        )  # fmt: skip
        self.places = AddressExchange(own.number, others, leadership, self.membership.record_place)
        self._search = AddressSearch(own.number, key, others, self.places)
        self._full_disks = set[str]()
        self._listing = Listing(
            own.number, quorum, leadership, others, self._peers, self.ballots, self.devices, self.watchdog,
            self.ear.versions, self.places,
        )  # fmt: skip
        #: Called when the coordinators or the nodes that vote change.
        self.on_changed: Callable[[], None] = lambda: None
        self._has_asked_for_lead = False
        #: Encrypts the keys in copies for new coordinators.
        self.passphrase = secrets.token_urlsafe(32)

    def add(self, app: web.Application) -> None:
        """Add the routes for other coordinators to an application."""
        self.ear.add(app)
        self.copies.add(app, self.ear)
        self.files.add(app, self.ear)
        self.outranking.add(app, self.ear)
        self.keys.add(app, self.ear)
        self.places.add(app, self.ear)
        self._search.add(app, self.ear)
        self.programs.add(app)
        app.router.add_post(_LEAD_PATH, self.ear.answering(self._give_lead))

    async def run(self, *, searches: bool) -> None:
        """Watch this coordinator, and copy the others' keys and files, until stopped.

        With ``searches`` the coordinators find each other's new addresses by broadcast.
        """
        watching = asyncio.wrap_future(self._peers.run(self.watchdog.run()))
        searching = [self._search.run(self._misses_one, self.reload)] if searches else []
        await wait_for_first(watching, self._keep_in_sync(), *searching)

    def _misses_one(self) -> bool:
        """Return whether a coordinator may be elsewhere; after a swap the wrong one answers at an address."""
        others = {other.number for other in self._others.all()}
        return not self.leadership.role.leader or not others <= self._peers.heard() & self.ear.connected()

    async def ready(self) -> None:
        """Wait until this coordinator serves as the leader and has the newest keys.

        Raises:
            SwarmletError: This coordinator cannot continue.
        """
        while True:
            self.watchdog.step = "could not apply the replicated log"
            await self.leadership.until(lambda role: role.serves)
            await self.watchdog.pass_on_if_unfit(self.ear.connected)
            self.watchdog.step = "received no keys from the other coordinators"
            if await self.keys.catch_up():
                self.watchdog.step = "did not become ready"
                self.watchdog.clock.settle()
                return

    async def _keep_in_sync(self) -> None:
        leader: tuple[int, CoordinatorRecord | None] = 0, None
        for second in itertools.count():
            # The record changes too when the leader is found at another address.
            previous, leader = leader, (self.leadership.role.leader, self.leader())
            if leader != previous or second % _LOOK_AGAIN_S == 0:
                try:
                    if (record := self.leader()) is not None:
                        await self.keys.follow(record)
                        await self.places.send_own(record)
                    await self.files.fill()
                except (SwarmletError, OSError) as failure:
                    why = failure.what if isinstance(failure, SwarmletError) else str(failure)
                    logger.warning(
                        "this coordinator failed to sync with the other coordinators", extra={"why": why}
                    )
            await asyncio.sleep(_LOOK_S)

    def _send(self, messages: Sequence[tuple[int, bytes]]) -> None:
        """Answer the leader on the leader's own connection, which no busy event loop there holds up."""
        for number, message in messages:
            if self.ear.refuses(number):
                continue
            if number in self.devices.records:
                self.ballots.send(number, message)
            elif self._reaches(number) or not self.ear.send(number, message):
                self._peers.send(number, message)

    def _reaches(self, number: int) -> bool:
        """Return whether this coordinator leads, and has its own connection to another one."""
        return self.leadership.role.leader == self.own.number and number in self._peers.answering()

    # ---- members

    async def reload(self) -> None:
        """Read the coordinators and the nodes that vote from the database, and connect to them."""
        previous = self._others.records
        self._others.put(self._search.corrected(await self._store.read(queries.coordinators)))
        self._peers.put(self._others.records.values())
        if await self.devices.reload() or self._others.records != previous:
            self.on_changed()

    async def follow(self, *, wants_lead: bool = False) -> None:
        """Refresh the list of coordinators until stopped: one may be added or have a new address at any time.

        Args:
            wants_lead: Whether to ask for the lead once, as only a leader can accept its clock.

        Raises:
            SwarmletError: ``SWL-728``: this coordinator was removed.
        """
        missed_checks = 0
        while True:
            await asyncio.sleep(_LOOK_S)
            await self.reload()
            belongs = self.leadership.role.leader and self.own.number in self._others.records
            missed_checks = 0 if belongs else missed_checks + 1
            if missed_checks >= _ALONE and await self._is_removed():
                raise error(Code.COORDINATOR_REMOVED, path=str(self._directory))
            leader = None if self._has_asked_for_lead else self.leader()
            if leader is not None and (wants_lead or self._should_replace(leader)):
                self._has_asked_for_lead = await self._ask_for_lead(leader)

    def _should_replace(self, leader: CoordinatorRecord) -> bool:
        """Return whether this coordinator was upgraded by hand, and the leader was not.

        The agent of this machine was upgraded with it, and would not connect to that leader. An upgrade by
        ``cluster update`` leaves the agent as it is, and hands the lead over by itself.
        """
        theirs = self.ear.versions.get(leader.number, __version__)
        return is_higher(__version__, theirs) and not installation.is_update()

    async def _ask_for_lead(self, leader: CoordinatorRecord) -> bool:
        """Ask the leader for a handover; return false if another try may succeed."""
        try:
            await self._others.repeat_until_done(leader, _LEAD_PATH)
        except SwarmletError as failure:
            if failure.code in _NOT_YET:
                return False
            step = f"stratoswarm cluster members handover {self.own_name()}"
            extra = {"why": failure.what, "next": step}
            logger.warning(
                "this coordinator needs the lead for --accept-clock, or after an upgrade by hand", extra=extra
            )
        return True

    async def _give_lead(self, request: web.Request) -> web.Response:
        """Hand the lead to the coordinator that asks for it."""
        heir = self._others.records.get(int(request.headers[MEMBER]))
        if heir is None or not self.watchdog.decides:
            raise error(Code.NO_LEADER)
        await self.membership.hand_over(heir.name)
        return web.Response()

    async def _is_removed(self) -> bool:
        """Ask the leader, or a coordinator with a longer log, whether this one was removed."""
        committed = self._quorum.status()["committed"]
        for other in self._others.all():
            with contextlib.suppress(SwarmletError):
                standing = await self.copies.status_of(other)
                if standing.leads or standing.entry > committed:
                    return self.own.number not in standing.members
        return False

    def is_mixed(self) -> bool:
        """Return whether another coordinator has another version than this one, or has not connected yet."""
        return bool(self._list_different())

    def _list_different(self) -> list[CoordinatorRecord]:
        return [other for other in self._others.all() if self.ear.versions.get(other.number) != __version__]

    async def require_format(self, needed: int) -> None:
        """Return if every coordinator reads the commands of a database format.

        Raises:
            SwarmletError: ``SWL-736``: one does not; ``SWL-726``: one is away, and may not.
        """
        for other in self._list_different():
            if (await self.copies.status_of(other)).form < needed:
                theirs = self.ear.versions.get(other.number, "")
                raise error(Code.COORDINATOR_OLDER, name=other.name, theirs=theirs, ours=__version__)

    async def spread_files(self, digests: Iterable[str]) -> None:
        """Return once enough coordinators have these files; raises as :meth:`Files.spread`."""
        await self.files.spread(digests)

    async def let_vote(self, name: str, cluster: ClusterState, clock: Clock) -> None:
        """Let the node vote that an administrator chose; raises as :meth:`VotingNodes.request_vote`."""
        await self.devices.request_vote(await chosen(cluster, name, clock))
        await self.reload()

    async def remove(self, name: str, cluster: ClusterState, by: str | None) -> None:
        """Remove a coordinator, whose vote goes to ``by``, or take the vote from a node."""
        if (number := self.devices.find(name, cluster)) is None:
            await self.membership.remove(name, by)
        else:
            await self.devices.take_vote(number)
            await self.reload()

    def node_votes(self) -> tuple[Collection[str], int]:
        """Return the nodes that vote, and how many voters may fail together now."""
        records = self.devices.records
        return {
            records[number].node_uid for number in self.leadership.voters & records.keys()
        }, self.listed().bears

    def _bring_up_to_date(self, numbers: Sequence[int]) -> None:
        """Bring members up to date whose missing entries are gone from the log."""
        for number in numbers:
            if number in self.devices.records:
                self.devices.entered(number)
                self._quorum.shipped(number, is_there=True)
            else:
                self.copies.bring_up_to_date(number)

    def leader(self) -> CoordinatorRecord | None:
        """Return the coordinator that leads, unless it is this one or unknown."""
        leads = self.leadership.role.leader
        return None if leads == self.own.number else self._others.records.get(leads)

    def own_name(self) -> str:
        """Return the name of this coordinator in the cluster, which may have added a number."""
        record = self._others.records.get(self.own.number)
        return self.own.name if record is None else record.name

    def addresses(self) -> tuple[str, ...]:
        """Return the API addresses of all coordinators, this one's first."""
        records = sorted(self._others.everybody(), key=lambda record: record.number != self.own.number)
        return tuple(record.api for record in records)

    def others(self) -> tuple[CoordinatorRecord, ...]:
        """Return the other coordinators."""
        return self._others.all()

    def relaying(self) -> Relaying:
        """Return the relay from this machine's administrators to the leader."""
        return Relaying(self._tunnel(), self._listed_without_leader, self._key)

    async def relay_kubectl(self, request: web.Request) -> web.StreamResponse:
        """Let the leader answer a request of kubectl."""
        from swarmlet.coordinator.peers.kube_relay import KubeRelay  # noqa: PLC0415 - only for kubectl

        relay = KubeRelay(self._tunnel(), lambda: self._store.read(queries.people))
        return await relay.answer(request)

    def _tunnel(self) -> LeaderTunnel:
        return LeaderTunnel(self.leader, self._deposed, self._trust)

    async def _deposed(self, number: int) -> None:
        await self.leadership.until(lambda role: role.leader != number)

    def listed(self) -> CoordinatorList:
        """Return all members as the leader sees them."""
        return self._listing.members(str if self.devices.cluster is None else self.devices.cluster.called)

    async def _listed_without_leader(self) -> CoordinatorList:
        """Return all members as this coordinator sees them while no leader answers."""
        names = {node.node_uid: node.name for node in await self._store.read(queries.nodes)}
        return self._listing.members(lambda uid: names.get(uid, uid))

    def vote_of(self, node_uid: str) -> Vote | None:
        """Return the vote of a node, if it has one."""
        return self.devices.vote_of(node_uid, self._others.records.values())

    def notes(self) -> list[Note]:
        """Return a warning for people when something is wrong with the coordinators."""
        listed = self.listed()
        return [Note("coordinators", text) for text in notes_of(listed, self.find_full_disks(listed))]

    def find_full_disks(self, listed: CoordinatorList) -> list[CoordinatorView]:
        """Return the members whose disk is full, or was when they last answered."""
        full = select_full_disks(listed, self._full_disks)
        self._full_disks = {member.name for member in full}
        return full

    async def lead(self, endpoints: tuple[str, ...], cluster: ClusterState) -> None:
        """Do the leader's work for the group, until stopped."""
        await self.membership.lead(self.places.api(), endpoints, cluster)

    async def close(self) -> None:
        """Close the connections to the other coordinators."""
        self.copies.close()
        self.files.close()
        self.devices.close()
        await asyncio.to_thread(self._peers.close)
