"""Runs a coordinator in a group, in which one coordinator leads at a time."""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Awaitable
from functools import partial
from typing import Final

from swarmlet.clock import Clock
from swarmlet.coordinator.api.https_port import HttpsServer, bind
from swarmlet.coordinator.api.https_setup import ApiWish, authority_of, found_authority, papers_of
from swarmlet.coordinator.authority.api_authority import pem
from swarmlet.coordinator.authority.keys import Keys
from swarmlet.coordinator.group.group_store import found_group, open_group
from swarmlet.coordinator.group.identity import Own, machine_name
from swarmlet.coordinator.group.leadership import Leadership
from swarmlet.coordinator.host.listeners import Flood, cluster_address, whereabouts
from swarmlet.coordinator.host.local_agent import LocalAgent
from swarmlet.coordinator.host.tasks import cancel_all, leaves_of, wait_for_first
from swarmlet.coordinator.http import sockets
from swarmlet.coordinator.http.certificates import PapersForNodes
from swarmlet.coordinator.leader import Means, decide
from swarmlet.coordinator.peers.group import Group
from swarmlet.coordinator.peers.port_relay import Forwarding
from swarmlet.coordinator.peers.standby import standby
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.command import ACTOR
from swarmlet.coordinator.store.commands import DropCoordinator, TakeVote
from swarmlet.coordinator.store.reserve import lacks_room
from swarmlet.coordinator.store.sqlite import Store
from swarmlet.coordinator.store.writer import LOOK_FOR_ROOM_S
from swarmlet.coordinator.wiring import CoordinatorConfig
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model import coordinator_paths
from swarmlet.model.address import Address
from swarmlet.model.coordinators import API_PORT
from swarmlet.updates.parent import Parent

#: The error of a member with a full disk.
_DISK_FULL: Final = Code.DISK_FULL
#: Errors of a leader that come from the others or from a change of the leader; it goes on as a member.
_PASSING: Final = frozenset(
    {
        Code.TIMED_OUT,
        Code.NOT_THE_LEADER,
        Code.NO_LEADER,
        Code.OTHER_COORDINATOR_AWAY,
        Code.FEW_COORDINATORS,
        Code.LEADER_CHANGED,
    }
)
#: Seconds until it tries to decide again, if it still leads.
_PAUSE_S: Final = 0.3

logger = logging.getLogger("swarmlet.coordinator.serving")


async def take_company(config: CoordinatorConfig, clock: Clock) -> None:
    """Convert a single coordinator into the first member of a group."""
    keys = Keys.open(config.directory)
    async with await Store.open(config.directory / coordinator_paths.DATABASE, clock, keys.data) as store:
        await found_authority(store, keys.data, clock)
        for coordinator in await store.read(queries.coordinators):  # left over from before a restore
            await store.apply(DropCoordinator(at_ms=clock.wall_ms(), actor=ACTOR, number=coordinator.number))
        for voter in await store.read(queries.voters):
            await store.apply(TakeVote(at_ms=clock.wall_ms(), actor=ACTOR, number=voter.number))
    await asyncio.to_thread(found_group, config.directory, machine_name())


async def with_room(config: CoordinatorConfig, clock: Clock, stop: asyncio.Event, own: Own) -> None:
    """Run a member of a group; while its disk is full it pauses, which stops no other member."""
    try:
        await _run_member(config, clock, stop, own)
    except SwarmletError as failure:
        if failure.code != _DISK_FULL:
            raise
        logger.error(  # noqa: TRY400
            "this coordinator is inactive until its disk has free space", extra={"why": failure.what}
        )
        while not stop.is_set() and lacks_room(config.directory):
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(LOOK_FOR_ROOM_S):
                    await stop.wait()
        if not stop.is_set():
            logger.warning("the disk has free space again, and this coordinator is active")


async def _run_member(config: CoordinatorConfig, clock: Clock, stop: asyncio.Event, own: Own) -> None:
    keys = Keys.open(config.directory)
    leadership = Leadership()
    store, quorum, applied = await open_group(config.directory, clock, keys.data, leadership.listener())
    leadership.begin(applied.voters, applied.standbys)
    async with store:
        stored = (await store.read(queries.snapshot)).api_authority
        if stored is None:
            raise error(
                Code.STORE_DAMAGED,
                path=str(config.directory),
                detail="the database has no certificate authority for the API port",
            )
        options = (
            config.api
            or (config.api_switch and config.api_switch.remembered())
            or ApiWish(Address(config.options.bind, API_PORT))
        )
        authority = authority_of(stored, keys.data)
        credentials = (pem(authority.certificate), authority.key)
        to_nodes = PapersForNodes(config.directory, clock)
        group = Group(
            config.directory,
            own,
            store,
            quorum,
            leadership,
            credentials,
            to_nodes.context,
            clock,
            await store.read(queries.recorded_ms),
            config.program,
        )
        await group.reload()
        hosts = whereabouts(config.options, clock)
        outside = HttpsServer(papers_of(options, options.own or authority, hosts, clock), Flood())
        outside.known_by = papers_of(options, authority, hosts, clock)
        group.places.bound = options.address
        group.places.reached = lambda: outside.known_by.reach.endpoints
        outside.on_node, outside.group = group.ballots.accept, group
        group.outranking.share(config.rank)
        means = Means(
            config._replace(api=options._replace(outside=outside)), group.watchdog.clock, keys, store, group
        )
        # Always accept messages of the others, because their votes decide whether this coordinator leads.
        async with (
            outside.listening(bind(options.address)),
            outside.answering(standby(group.add, group.leader, group.relay_kubectl)),
        ):
            await _lead_or_follow(means, group, stop)


async def _lead_or_follow(means: Means, group: Group, stop: asyncio.Event) -> None:
    """Lead or follow, until the coordinator stops or must restart from a received copy."""
    following = asyncio.create_task(_tell_when_following(group, means.config.program.parent))
    left = asyncio.Event()
    leaving = asyncio.create_task(_leave(means.store, group, stop, left))
    try:
        await wait_for_first(group.run(searches=means.config.announce), _take_turns(means, group, stop, left))
    finally:
        await cancel_all((following, leaving))
        await group.close()


async def _take_turns(means: Means, group: Group, stop: asyncio.Event, left: asyncio.Event) -> None:
    config, copy_received = means.config, group.copies.came
    while not (stop.is_set() or copy_received.is_set()):
        # While another coordinator leads, this socket relays requests to the leader.
        async with group.relaying().serving(sockets.prepare(config.directory)[0]):
            ports = Forwarding(means.store, group, config.options.bind, LocalAgent(config.directory)).run()
            address, watchdog = cluster_address(config.options, config.directory), group.watchdog
            callers = watchdog.callers.run(address, watchdog.leader_misses_nodes)
            following = group.follow(wants_lead=means.config.accept_clock)
            await wait_for_first(left.wait(), copy_received.wait(), group.ready(), following, ports, callers)
            if not (stop.is_set() or copy_received.is_set()) and await _lead(means, group, left):
                means = means._replace(config=config._replace(accept_clock=False))
    if stop.is_set():
        await left.wait()


async def _lead(means: Means, group: Group, left: asyncio.Event) -> bool:
    """Decide for one term, or until this coordinator has left the group; return whether it got ready."""
    term, is_ready = group.leadership.role.term, False
    keys = Keys.open(means.config.directory)
    keys.files.commit = partial(group.keys.commit, term)

    async def over() -> None:
        # Also end after losing and regaining the lead: memory lacks the other leader's changes.
        lost_lead = group.leadership.until(lambda role: not role.serves or role.term != term)
        await wait_for_first(left.wait(), lost_lead)

    def ready() -> Awaitable[None]:
        nonlocal is_ready
        is_ready = True
        return over()

    async def over_before_ready() -> None:
        await over()
        if is_ready:
            await asyncio.Event().wait()  # a running coordinator ends in order

    try:
        with means.store.only_in(term):
            await wait_for_first(decide(means._replace(keys=keys), ready), over_before_ready())
    except* SwarmletError as failures:
        catalogued = [failure for failure in leaves_of(failures) if isinstance(failure, SwarmletError)]
        lasting = [failure for failure in catalogued if failure.code not in _PASSING]
        if lasting:
            raise lasting[0] from None
        logger.warning("this coordinator is no longer the leader", extra={"why": catalogued[0].what})
        await asyncio.sleep(_PAUSE_S)
    return is_ready


async def _tell_when_following(group: Group, parent: Parent) -> None:
    """Tell the process that tries this version once another coordinator leads this one."""
    with contextlib.suppress(SwarmletError):  # it ends this coordinator
        await group.leadership.until(lambda role: role.leader not in {0, group.own.number})
        parent.connected()


async def _leave(store: Store, group: Group, stop: asyncio.Event, left: asyncio.Event) -> None:
    """Once told to stop, hand the lead over and end this coordinator's vote, before all else."""
    await stop.wait()
    try:
        await group.watchdog.leave()
        if group.leadership.voters != {group.own.number}:  # the only voter can still record its stop
            await store.leave_group()
    finally:
        left.set()
