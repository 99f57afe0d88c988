"""Lists the parts of the coordinator, and runs them until it is stopped. ``wiring.py`` builds them.

Order of the start: lock, keys, store, refused certificates, expected nodes, ports, admin socket. So no
request is answered before all parts are ready. The stop has the reverse order, and takes a few seconds.
"""

from __future__ import annotations

import asyncio
import contextlib
import enum
import logging
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterable, Iterator
from dataclasses import replace
from functools import partial
from typing import Any, NamedTuple

from swarmlet._native import ServerTls
from swarmlet.coordinator import notification_start, pending_objects, proxy_start
from swarmlet.coordinator.api.https_setup import ApiPort
from swarmlet.coordinator.api.server import served
from swarmlet.coordinator.authority import clock_recovery
from swarmlet.coordinator.authority.ca import Authority
from swarmlet.coordinator.control import app_adoption, operations, problems
from swarmlet.coordinator.control.context import Services
from swarmlet.coordinator.control.domains import domains_of
from swarmlet.coordinator.control.images.pull_loop import PullLoop
from swarmlet.coordinator.control.workloads import leased
from swarmlet.coordinator.host.addresses import reached_at
from swarmlet.coordinator.host.listeners import listen
from swarmlet.coordinator.host.own_address import KnownAddress, OwnAddress
from swarmlet.coordinator.http import sockets
from swarmlet.coordinator.image_supply.layer_checks import LayerChecks
from swarmlet.coordinator.nodes.connections import node_bytes
from swarmlet.coordinator.nodes.expired_certificates import ExpiredCertificates
from swarmlet.coordinator.nodes.heard_nodes import Attendance
from swarmlet.coordinator.nodes.lost_volumes import LostVolumes
from swarmlet.coordinator.nodes.singleton_hold import release_singletons
from swarmlet.coordinator.service_relay import ServiceRelay
from swarmlet.coordinator.store import backup_records, queries
from swarmlet.coordinator.store.command import ACTOR
from swarmlet.coordinator.store.commands import RenewIntermediate
from swarmlet.coordinator.views.ephemeral_notes import ephemeral_notes
from swarmlet.coordinator.views.overview import (
    FixedValues,
    lost_volume_notes,
    overview,
    pin_notes,
    spread_notes,
)
from swarmlet.coordinator.views.problems.after_restore import describe_suspended
from swarmlet.coordinator.views.problems.full_disks import describe_member_disk, describe_own_disk
from swarmlet.coordinator.wiring import Wiring
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.link.local_nodes import is_here
from swarmlet.model.address import Address, parse_address
from swarmlet.model.coordinators import state_of_group
from swarmlet.model.notes import Note
from swarmlet.model.offsite import OFFSITE_APP
from swarmlet.model.views import ClusterView
from swarmlet.system.port_holders import Use, mark

logger = logging.getLogger(__name__)

#: Seconds in which the client reads the answer to the last request.
_ANSWERED_S = 0.2


class Part(NamedTuple):
    """One part of the coordinator.

    Attributes:
        run: Its loop, which starts before the API.
        operate: A loop that calls operations by itself, and starts once those are ready.
        notes: Returns what is wrong with it now.
    """

    run: Callable[[], Coroutine[Any, Any, None]] | None = None
    operate: Callable[[Services], Coroutine[Any, Any, None]] | None = None
    notes: Callable[[], Iterable[Note]] = tuple


async def _copy_offsite(services: Services) -> None:
    """Start off-site copies until cancelled; their code is imported once they are turned on."""
    await services.until(lambda: bool(services.cluster.names.of_app(OFFSITE_APP)))
    from swarmlet.coordinator.control.offsite import loop  # noqa: PLC0415 - see above

    await loop.run(services)


async def _run_fleets(services: Services) -> None:
    """Run the devices of fleets until cancelled; the code is imported with the first fleet."""
    await services.until(lambda: services.cluster.keeps_apps and bool(services.cluster.apps.fleets))
    from swarmlet.coordinator.control.fleets import loop  # noqa: PLC0415 - see above

    await loop.run(services)


async def _serve_dashboard(relay: ServiceRelay, services: Services) -> None:
    """Serve the dashboard at its domain until cancelled; the code is imported once it has one."""
    await services.until(lambda: bool(services.cluster.dashboard))
    from swarmlet.coordinator.api.dashboard_domain import DashboardServer  # noqa: PLC0415 - see above

    async with DashboardServer(services).serving() as take:
        relay.on_dashboard = take
        try:
            await services.stopping.wait()
        finally:
            relay.on_dashboard = None


class Ending(enum.Enum):
    """The reason why a coordinator ends."""

    TOLD = enum.auto()
    #: The coordinator restarts as a member of a group.
    RESTART_IN_GROUP = enum.auto()


class Coordinator:
    """Starts and stops the parts, and collects what they report."""

    def __init__(self, wiring: Wiring) -> None:
        self._wiring = wiring
        self._ending = Ending.TOLD
        self._own_address = OwnAddress(wiring.config.directory)
        self._marks = contextlib.ExitStack()
        self._layer_checks = LayerChecks()
        self._notes = list(wiring.config.notes)
        self._api_notes: list[Note] = []
        self._parts = self._list_parts()

    def _list_parts(self) -> list[Part]:
        """Return the parts, in the order of their start."""
        wiring = self._wiring
        cluster, members, clock = wiring.cluster, wiring.members, wiring.clock
        lost_volumes = LostVolumes(cluster, members, wiring.hub.volume_event)
        wiring.state_writer.on_changed(lost_volumes.changed)
        announcing, is_real = wiring.announcing, not wiring.is_trial
        return [
            Part(partial(release_singletons, wiring.hold, cluster, members, clock)),
            Part(wiring.planning.run),
            Part(wiring.planning.send_back),
            Part(partial(wiring.leaf.keep, self._use_tls, self._use_authority), notes=wiring.leaf.notes),
            Part(wiring.housekeeping.run),
            Part(wiring.offers.run),
            Part(wiring.hub.run, notes=wiring.hub.notes),
            Part(wiring.sweep.run),
            Part(wiring.collecting.run),
            Part(wiring.recording.run),
            Part(wiring.usage_recording.run),
            Part(wiring.event_recording.run),
            Part(partial(wiring.port_checks.run, wiring.store, clock.wall_ms)),
            Part(lost_volumes.run),
            Part(ExpiredCertificates(members.connections_by_node, cluster, clock).run),
            Part(partial(clock.watch, self._on_jump)),
            Part(announcing.run if wiring.config.announce else None, notes=announcing.notes),
            Part(operate=lambda services: PullLoop(services).run()),
            Part(operate=lambda _: wiring.transfers.run(), notes=wiring.transfers.notes),
            Part(operate=lambda _: wiring.node_updates.run(), notes=wiring.node_updates.notes),
            Part(operate=app_adoption.run),
            Part(operate=operations.resume_all),
            Part(operate=_run_fleets),
            Part(operate=leased.run),
            Part(operate=proxy_start.run),
            Part(operate=partial(_serve_dashboard, wiring.relay)),
            Part(operate=problems.run),
            Part(operate=pending_objects.run),
            Part(notes=wiring.publishing.notes),
            Part(notes=self._disk_notes),
            Part(notes=lambda: describe_suspended(cluster.people.everybody())),
            Part(notes=tuple if wiring.group is None else wiring.group.notes),
            # In a test restore the real cluster's nodes are not down, and its repository must not be pruned.
            Part(operate=notification_start.run if is_real else None, notes=wiring.outbox.notes),
            Part(operate=_copy_offsite if is_real else None),
        ]

    # ---- start and stop

    @contextlib.asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        """Run the coordinator for the length of an ``async with`` block."""
        wiring = self._wiring
        loops: list[asyncio.Task[None]] = []
        cleanup = contextlib.AsyncExitStack()
        try:
            self._listen(await self._prepare())
            path, notes = sockets.prepare(wiring.config.directory)
            self._notes += [*wiring.listening.start_notes, *notes]
            start = wiring.tasks.create_task
            loops += (start(part.run()) for part in self._parts if part.run)
            wiring.members.on_lent = wiring.planning.wake
            wiring.planning.wake()
            wiring.publishing.begin()
            port = await cleanup.enter_async_context(self._api_port())
            services = port.services
            loops += (start(part.operate(services)) for part in self._parts if part.operate)
            if wiring.group is not None:
                wiring.group.on_changed = wiring.members.resettle
                loops.append(start(wiring.group.lead(wiring.listening.endpoints, wiring.cluster)))
            async with served(services, path), cleanup, self._deciding():
                self._log_ready()
                wiring.config.program.parent.connected()
                yield
                logger.info("the coordinator is stopping")
                wiring.leases.stop()
                wiring.members.say_goodbye()
                with contextlib.suppress(SwarmletError):  # a full disk must not prevent the stop
                    await wiring.housekeeping.count()
        finally:
            wiring.stopping = True
            await cleanup.aclose()
            wiring.leases.stop()
            wiring.members.grants.stop()
            wiring.publishing.stop()
            for loop in loops:
                loop.cancel()
            self._marks.close()
            self._layer_checks.close()
            await wiring.link.stop()
            await wiring.downloads.stop()
            wiring.enrollment.close()

    @contextlib.asynccontextmanager
    async def _api_port(self) -> AsyncIterator[ApiPort]:
        """Keep the port for other machines open or closed, as its switch says, during a block."""
        config, switch = self._wiring.config, self._wiring.config.api_switch

        async def turn(address: Address | None) -> str:
            note = await switch.turn(port, config.api, address) if switch else ""
            self._api_notes = []
            return note

        services = replace(self._services(), switch_api=switch and turn)
        async with ApiPort(services, self._api_hosts, has_local_logins=config.local_logins) as port:
            if switch is None:
                await port.open(config.api)
            else:
                self._api_notes = await switch.begin(port, config.api)
            yield port

    @contextlib.asynccontextmanager
    async def _deciding(self) -> AsyncIterator[None]:
        """Let the watchdog of a group count this coordinator as deciding, during a block."""
        wiring = self._wiring
        interval_s = wiring.config.terms.heartbeat_ms / 1000
        attendance = Attendance(wiring.cluster, wiring.registry, wiring.members, interval_s, wiring.clock)
        with contextlib.nullcontext() if wiring.group is None else wiring.group.watchdog.deciding(attendance):
            yield

    async def until(self, over: Awaitable[object]) -> Ending:
        """Wait until the coordinator ends; return the reason.

        Raises:
            SwarmletError: ``SWL-799`` when the engine failed.
        """
        wiring = self._wiring
        ending = asyncio.ensure_future(over)
        ending.add_done_callback(lambda _: wiring.ended.set())
        try:
            await wiring.ended.wait()
        finally:
            ending.cancel()
        if wiring.failure is not None:
            raise error(Code.INTERNAL, detail=f"the network engine stopped: {wiring.failure}")
        return self._ending

    def _restart_in_group(self) -> None:
        """Restart as a member of a group, once the request for it was answered.

        Raises:
            SwarmletError: ``SWL-626`` for a trial.
        """
        if self._wiring.is_trial:
            raise error(Code.TRIAL_STAYS_ALONE)
        self._ending = Ending.RESTART_IN_GROUP
        asyncio.get_running_loop().call_later(_ANSWERED_S, self._wiring.ended.set)

    async def _prepare(self) -> ServerTls:
        """Restore the state in memory: events, refused certificates, expected nodes, ceilings of tokens.

        Returns:
            The TLS configuration. It is signed before any record is written: a record must not fix a cluster
            time at which no certificate can be signed.
        """
        wiring = self._wiring
        await wiring.event_recording.restore()
        wiring.cluster.damaged_backups.update(await wiring.store.read(backup_records.damaged))
        renewed = await wiring.leaf.renew_intermediate()
        tls = wiring.leaf.fresh()
        if renewed:
            await self._use_authority(wiring.leaf.authority)
        now_ms, tokens = wiring.clock.wall_ms(), await wiring.store.read(queries.tokens)
        if wiring.config.accept_clock:
            await clock_recovery.accept(wiring.state_writer.apply, wiring.leaf.authority.intermediate, now_ms)
        clock_recovery.keep_leap(wiring.config.directory, wiring.clock.leap)
        await clock_recovery.revoke_unborn(wiring.state_writer.apply, tokens, now_ms)
        engine = wiring.link.engine
        engine.deny([bytes.fromhex(serial) for serial in wiring.denied])
        wiring.enrollment.remember(tokens)
        for node_uid in await wiring.leases.restart():
            lease_ms = wiring.config.terms.longest_ms(wiring.cluster.nodes[node_uid])
            engine.expect(node_bytes(node_uid), lease_ms + wiring.return_ms)
        return tls

    def _listen(self, tls: ServerTls) -> None:
        wiring = self._wiring
        config = wiring.config
        wiring.listening = listen(wiring.link.engine, tls, config.options, config.flood, config.directory)
        for bound, use in zip(wiring.listening.bound, (Use.CLUSTER, Use.SECOND), strict=False):
            self._marks.enter_context(mark(*parse_address(bound), use))
        self._address()
        wiring.hub.begin(wiring.listening.endpoints[0], reached_at(config.options.bind)[0])

    def _log_ready(self) -> None:
        listening = self._wiring.listening
        addresses = {"endpoints": ", ".join(listening.endpoints), "listeners": ", ".join(listening.bound)}
        logger.info("the coordinator is ready", extra=addresses)
        for note in (*self._notes, *self._notes_of_parts()):
            logger.warning("%s", note)

    # ---- values for the operations

    def _services(self) -> Services:
        wiring = self._wiring
        return Services(
            clock=wiring.clock,
            store=wiring.store,
            cluster=wiring.cluster,
            state_writer=wiring.state_writer,
            on_changed=wiring.state_writer.on_changed,
            until=wiring.state_writer.until,
            planning=wiring.planning,
            members=wiring.members,
            mint=wiring.mint,
            overview=self._overview,
            stopping=asyncio.Event(),
            notes=self._all_notes,
            remove_objects=pending_objects.remove_of_app,
            check_ports=wiring.port_checks.before_update,
            outbox=wiring.outbox,
            troubles=self._troubles,
            mesh=wiring.hub,
            pairing=wiring.pairing,
            keys=wiring.data_keys,
            keep_keys=wiring.keep_keys,
            content=wiring.content,
            offers=wiring.offers,
            layer_checks=self._layer_checks,
            publishing=wiring.publishing,
            network=wiring.members.network.state,
            transfers=wiring.transfers,
            node_updates=wiring.node_updates,
            program=wiring.config.program,
            collecting=wiring.collecting,
            history=wiring.recording.history,
            service_history=wiring.usage_recording.history,
            group=wiring.group,
            hosts=self._api_hosts,
            address=self._address,
            take_company=self._restart_in_group,
        )

    def _address(self) -> KnownAddress:
        return self._own_address.follow(self._wiring.listening.endpoints, self._wiring.clock.wall_ms())

    def _api_hosts(self) -> tuple[str, ...]:
        """Return this machine's hosts for API clients, used unless the API port is bound to one address."""
        return tuple(parse_address(endpoint).host for endpoint in self._wiring.listening.endpoints)

    async def _overview(self) -> ClusterView:
        wiring = self._wiring
        facts = FixedValues(
            directory=str(wiring.config.directory),
            fingerprint=f"SHA256:{wiring.leaf.authority.pin.hex()}",
            endpoints=wiring.listening.endpoints,
            listeners=wiring.listening.bound,
            notes=tuple(map(str, await self._own_notes())),
            started_ms=wiring.started_ms,
            heartbeat_ms=wiring.config.terms.heartbeat_ms,
            lease_ms=wiring.config.terms.lease_ms,
            pairing=wiring.pairing.on,
            downloads=await wiring.downloads.processors(),
        )
        return await overview(facts, wiring.cluster, wiring.planning, wiring.clock, self._stats)

    async def _all_notes(self) -> list[Note]:
        cluster = self._wiring.cluster
        notes = [
            *await self._own_notes(),
            *lost_volume_notes(cluster),
            *spread_notes(cluster),
            *pin_notes(cluster),
        ]
        if any(row.spec.pod and not row.stopping for row in cluster.listed.values()):
            from swarmlet.coordinator.kube import empty_services, open_ingresses  # noqa: PLC0415 - only for pods

            notes += await empty_services.notes(self._services())
            notes += await open_ingresses.find_notes(self._services())
        return notes

    async def _own_notes(self) -> list[Note]:
        """Return the notes of the start, of the parts, and of ephemeral nodes."""
        wiring = self._wiring
        tokens = await wiring.store.read(queries.ephemeral_tokens)
        down = await wiring.store.read(queries.down_ephemeral_nodes)
        of_groups = ephemeral_notes(tokens, down, wiring.clock.wall_ms())
        return [*self._notes, *self._notes_of_parts(), *of_groups]

    def _troubles(self) -> tuple[str, ...]:
        return tuple(map(str, self._notes_of_parts()))

    def _notes_of_parts(self) -> list[Note]:
        """Return the current problems that can be solved while this coordinator runs."""
        wiring = self._wiring
        group = wiring.group
        machine = "" if group is None else f"the coordinator {group.own_name()}: "
        notes = [] if (clock := wiring.clock.note) is None else [Note("clock", machine + clock)]
        notes += () if wiring.is_trial else (*wiring.listening.notes(), *self._api_notes)
        notes += (note for part in self._parts for note in part.notes())
        if wiring.members.network.state.directory.proxies or wiring.cluster.dashboard:
            notes += domains_of(self._services()).warnings()
        return notes

    def _disk_notes(self) -> list[Note]:
        """Return a note for each coordinator whose disk is full."""
        cluster, group = self._wiring.cluster, self._wiring.group

        def find_nodes(host: str | None) -> Iterator[str]:
            """Yield the nodes on the machine with an address, or on this one."""
            for uid, node in cluster.nodes.items():
                if is_here(node.boot_id, node.seen) if host is None else node.seen == host:
                    yield uid

        if group is None:
            directory = str(self._wiring.config.directory)
            return [describe_own_disk(directory, find_nodes(None))] if cluster.is_disk_full() else []
        listed, own = group.listed(), group.own_name()
        return [
            describe_member_disk(
                member.name,
                state_of_group(listed),
                find_nodes(None if member.name == own else parse_address(member.api).host),
            )
            for member in group.find_full_disks(listed)
        ]

    def _stats(self) -> dict[str, int]:
        wiring = self._wiring
        stored = {f"store_{name}": value for name, value in wiring.store.stats().items()}
        discovery = {f"discovery_{name}": count for name, count in wiring.announcing.counts().items()}
        joins = {f"door_{name}": count for name, count in wiring.enrollment.counts.items()}
        downloads = {f"downloads_{name}": count for name, count in wiring.downloads.counts.items()}
        return {**wiring.link.engine.stats(), **stored, **discovery, **joins, **downloads}

    def _use_tls(self, tls: ServerTls) -> None:
        for listener in self._wiring.listening.listeners:
            self._wiring.link.engine.set_tls(listener, tls)

    async def _use_authority(self, authority: Authority) -> None:
        wiring = self._wiring
        # Use the authority first, so that a full disk, which refuses the record, does not delay its use.
        wiring.enrollment.use(authority)
        await wiring.state_writer.apply(
            RenewIntermediate(at_ms=wiring.clock.wall_ms(), actor=ACTOR, intermediate=authority.intermediate)
        )

    def _on_jump(self) -> None:
        wiring = self._wiring
        clock_recovery.keep_leap(wiring.config.directory, wiring.clock.leap)
        wiring.hub.turn()  # a new epoch sends members the new time for gossip
