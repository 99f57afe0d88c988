"""The composition root of the agent, and its entry points: run, status, health.

This module connects the stages, and has no rules. The command line renders progress through
:class:`~swarmlet.join.steps.Steps` and errors through the catalogue.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
import random
import signal
from collections.abc import AsyncIterator, Coroutine
from typing import Any, TypeVar

import msgspec

from swarmlet import _native
from swarmlet.agent import step_texts
from swarmlet.agent.connection.dialer import Dialer, coordinators
from swarmlet.agent.connection.events import Outcome
from swarmlet.agent.connection.member import Member, MemberParts
from swarmlet.agent.connection.node import Node
from swarmlet.agent.connection.status import ConnectionStatus
from swarmlet.agent.connection.updater import Updater, has_updates, trusted_keys
from swarmlet.agent.factories import supervisor
from swarmlet.agent.host import datadir, startup
from swarmlet.agent.host.device import Device, read_device
from swarmlet.agent.lifecycle import Life, LifeParts, Signals
from swarmlet.agent.local import control
from swarmlet.agent.local.api import ViewParts, Views
from swarmlet.agent.local.control import Command, ControlServer
from swarmlet.agent.local.health_loop import HealthLoop, PulseParts
from swarmlet.agent.local.ports import LocalPorts
from swarmlet.agent.options import Options, TokenSource
from swarmlet.agent.threads import detached
from swarmlet.clock import SystemClock, process_began
from swarmlet.config import sharing
from swarmlet.config.node_settings import Config
from swarmlet.config.notify import Notifier
from swarmlet.discovery.direct import Resolver
from swarmlet.errors import Code, Exit, SwarmletError, error
from swarmlet.hardware.readings import Sensors
from swarmlet.identity import store as cr
from swarmlet.identity.store import Credentials, Vault
from swarmlet.join import steps as st
from swarmlet.join.steps import Silent, Steps
from swarmlet.link import events as link_events
from swarmlet.link.engine import Link
from swarmlet.mesh.gossip import Gossiping, MeshIdentity
from swarmlet.mesh.removals import Removals
from swarmlet.model.engines import untested
from swarmlet.report.health import HealthBoard, HealthView
from swarmlet.report.status import StatusView
from swarmlet.updates.parent import RESTART
from swarmlet.workloads.supervisor import Supervisor

T = TypeVar("T")

_log = logging.getLogger(__name__)


async def run_agent(
    config: Config, token: TokenSource, *, steps: Steps | None = None, options: Options | None = None
) -> int:
    """Join the cluster if necessary, then run workloads until asked to end.

    Args:
        config: Checked settings.
        token: Returns the join token, if there is one.
        steps: Receives the progress of the six steps.
        options: How to start.

    Returns:
        0 after SIGTERM, SIGHUP or a leave; 130 after SIGINT, and when asked to end before it had joined;
        ``RESTART`` when a new version is to be tried.

    Raises:
        SwarmletError: The agent cannot run: for example ``SWL-112`` no token, ``SWL-207`` removed,
            ``SWL-304`` port in use, ``SWL-306`` already running.
    """
    unfinished = _native.harden()
    if unfinished:
        _log.debug("failed to harden this process", extra={"missing": unfinished})
    agent = Agent(config, token, steps or Silent(), options or Options())
    try:
        return await agent.run()
    except BaseExceptionGroup as group:
        raise _first(group) from group


async def status(config: Config) -> StatusView:
    """Return the status of this device's agent.

    Raises:
        SwarmletError: ``SWL-307`` this device never joined, ``SWL-308`` no agent runs.
    """
    answer = await _ask(config, Command("status"), 5.0)
    return msgspec.convert(answer, StatusView)


async def health(config: Config) -> HealthView:
    """Return the health of the agent of this device; errors as :func:`status`."""
    answer = await _ask(config, Command("health"), 5.0)
    return msgspec.convert(answer, HealthView)


async def _ask(config: Config, command: Command, timeout_s: float) -> object:
    try:
        return await control.send_command(config.data_dir, command, timeout_s)
    except SwarmletError as failure:
        if failure.code == Code.AGENT_NOT_RUNNING:
            raise cr.absence(config.data_dir) from None
        raise


class Agent:
    """The agent, from the lock of its data directory to its end."""

    def __init__(self, config: Config, token: TokenSource, steps: Steps, options: Options) -> None:
        self._config = config
        self._token = token
        self._steps = steps
        self._options = options
        self._clock = SystemClock()
        self._started = process_began(self._clock)
        self._signals = Signals()
        self._vault = Vault(config.data_dir)
        self._connection_status = ConnectionStatus(self._started)
        self._member: Member | None = None
        self._gossiping: Gossiping | None = None
        self._broken: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._ready = False
        self._joined = False
        self._is_writable = False
        self._notes = list(self._options.notes)

    async def run(self) -> int:
        """Lock the data directory and run until the end; see :func:`run_agent`."""
        claim = datadir.claim(self._config.data_dir)
        try:
            with self._signals.handled():
                self._options.parent.watch(self._signals.stopped.set)
                return await self._locked()
        finally:
            if not self._joined:
                claim.undo()
            os.close(claim.lock)

    async def _locked(self) -> int:
        credentials = await asyncio.to_thread(self._load)
        self._joined = credentials is not None
        token = None
        if credentials is None:
            # A user may type the token on a terminal: signals must work meanwhile.
            token = await self._or_stopped(detached(self._new_token))
            if token is None and (self._options.ask is None or self._signals.stopped.is_set()):
                return self._no_token()
        # The container engine takes longer to answer than all these checks.
        device, (shortcomings, self._is_writable) = await asyncio.gather(
            read_device(self._config, self._clock), asyncio.to_thread(self._check_machine)
        )
        self._steps.step(st.HARDWARE, "hardware", step_texts.hardware(device.profile))
        for note in shortcomings:
            self._note(note)
        if device.engine.warning:
            self._steps.warn(device.engine.warning)
        if newer := untested(device.engine.report.version):
            self._steps.note(newer)
        # Before a token is used: a port that is in use is an error of this device.
        options = self._options
        ports = None if options.once else LocalPorts(self._config, options.chosen, self._steps.warn)
        try:
            async with self._linked() as link:
                dialer = Dialer(self._config, link, Resolver())
                token = (
                    await self._token_for_new_identity(credentials, device, dialer) if credentials else token
                )
                if credentials is None or token is not None:
                    credentials = await self._join(device, dialer, token)
                else:
                    dialer.check(coordinators(self._config, credentials.memory.settings))
                    self._resume(credentials, device)
                    # A restored cluster may accept a removed node again.
                    await asyncio.to_thread(self._vault.note_removal, is_removed=False)
                if credentials is None:
                    return Exit.INTERRUPTED
                if ports is None:
                    self._steps.step(st.READY, "ready", "joined; to run workloads on this node: swarmlet run")
                    return Exit.DONE
                return await self._live(
                    Node(device, dialer, self._vault, credentials, self._connection_status), ports, device
                )
        finally:
            if ports is not None:
                ports.close()

    # ---- before it is a member

    def _load(self) -> Credentials | None:
        try:
            credentials = self._vault.load()
        except SwarmletError as failure:
            if failure.code == Code.IDENTITY_DAMAGED and self._options.reset_identity:
                # The damaged files stay until a join has worked: saving the new identity moves them aside.
                return None
            raise
        if credentials is not None:
            # The key may be left from a join that was interrupted after its identity was saved.
            self._vault.forget_joining()
        return credentials

    def _check_machine(self) -> tuple[tuple[str, ...], bool]:
        """Return the machine's shortcomings, and whether a new device has written to its data directory."""
        shortcomings = startup.shortcomings(self._config)
        if not self._joined:
            with contextlib.suppress(SwarmletError):  # the join checks again, and reports the error
                datadir.check_writable(self._config.data_dir)
                return shortcomings, True
        return shortcomings, False

    def _new_token(self) -> _native.Token | None:
        """Return the token that was given, else that of an ephemeral node whose new join failed before."""
        try:
            return self._token() or self._vault.kept_token()
        except SwarmletError:
            if kept := self._vault.kept_token():
                return kept
            raise

    async def _token_for_new_identity(
        self, credentials: Credentials, device: Device, dialer: Dialer
    ) -> _native.Token | None:
        """Drop the identity and return an ephemeral token, if this machine has to join anew."""
        memory, token = credentials.memory, self._options.offered
        if token is None and memory.is_ephemeral:
            token = await asyncio.to_thread(self._vault.kept_token)
        if token is None or memory.birth is None:
            return None
        from swarmlet.agent import rejoining  # noqa: PLC0415 - only for ephemeral tokens

        why = await asyncio.to_thread(rejoining.why_spent, self._config, memory.birth, token, device)
        if why or (memory.is_ephemeral and self._options.offered):
            await asyncio.to_thread(self._vault.keep_token, token)
        if not why:
            return None
        self._steps.note(f"the identity of {memory.name} {why}; this machine joins as a new node")
        node = Node(device, dialer, self._vault, credentials, self._connection_status)
        await rejoining.shed(self._config, node, device)
        return token

    def _resume(self, credentials: Credentials, device: Device) -> None:
        memory = credentials.memory
        cr.recall_time(memory, device.boot_id, self._clock, device.cluster_time)
        self._steps.note(
            f"this device is already {memory.name} of the cluster {memory.settings.cluster_name};"
            " no token is needed or used; to join another cluster, first run: swarmlet leave"
        )
        # Each restart of a container repeats the option, which must not undo  swarmlet privileged off.
        if self._options.allows_root and not device.engine.report.privileged:
            self._steps.warn(
                "--privileged applies only when a device joins; to allow root access now, run"
                "  swarmlet privileged on"
            )

    async def _join(self, device: Device, dialer: Dialer, token: _native.Token | None) -> Credentials | None:
        # A member never joins again, so most starts save this megabyte.
        from swarmlet.agent.joining import Newcomer, become_member  # noqa: PLC0415

        paired = token is None
        if token is None and self._options.ask is not None:
            from swarmlet.agent.pairing import approved  # noqa: PLC0415 - as above

            token = await self._or_stopped(approved(device, dialer, self._options.ask, self._steps))
        if token is None:
            return None
        is_checked = self._is_writable and not paired  # an approval may take long
        newcomer = Newcomer(device, dialer, self._vault, token, self._options.timeout_s, paired, is_checked)
        credentials = await self._or_stopped(become_member(newcomer, self._steps))
        self._joined = credentials is not None
        if credentials is not None and self._options.allows_root:
            await asyncio.to_thread(self._allow_root, credentials, device)
        return credentials

    def _allow_root(self, credentials: Credentials, device: Device) -> None:
        # A coordinator can make an ephemeral node join anew, which must not undo  swarmlet privileged off.
        if not (credentials.memory.is_ephemeral and sharing.is_stored(self._config.data_dir)):
            sharing.allow_root(self._config.data_dir)
            device.engine.allow(privileged=True)

    def _no_token(self) -> int:
        if self._signals.stopped.is_set():
            return Exit.INTERRUPTED
        raise error(Code.TOKEN_MISSING)

    async def _or_stopped(self, work: Coroutine[Any, Any, T]) -> T | None:
        """Return what ``work`` returns, or ``None`` when a signal came first."""
        task = asyncio.ensure_future(work)
        stop = asyncio.ensure_future(self._signals.stopped.wait())
        try:
            await asyncio.wait({task, stop}, return_when=asyncio.FIRST_COMPLETED)
            return task.result() if task.done() else None
        finally:
            for pending in (task, stop):
                pending.cancel()
            await asyncio.wait({task, stop})

    @contextlib.asynccontextmanager
    async def _linked(self) -> AsyncIterator[Link]:
        link = Link(self._on_link)
        try:
            yield link
        finally:
            await link.stop()

    def _on_link(self, event: link_events.Event) -> None:
        if isinstance(event, link_events.Lease) and self._member is not None:
            if event.state == "unanswered":
                self._member.unanswered()
            else:
                self._member.lease(held=event.state == "held")
        elif isinstance(event, (link_events.Gossip, link_events.GossipBody)):
            if self._gossiping is not None:
                self._gossiping.happened(event)
        elif isinstance(event, link_events.Failed) and not self._broken.done():
            self._broken.set_exception(error(Code.INTERNAL, detail=f"the connection broke: {event.detail}"))
            self._broken.exception()  # a join that this error ends never reads the future

    # ---- as a member

    async def _live(self, node: Node, ports: LocalPorts, device: Device) -> int:
        workloads = supervisor(self._config, node, self._clock, ports.give_up)
        keys = trusted_keys(self._config, node.credentials.memory)
        updater = node.updater = Updater(self._config, keys, workloads.contents, self._options.parent)
        if failed := updater.status().failed:
            self._notes.append(f"the update to version {failed.version} was rolled back: {failed.reason}")
            _log.warning("%s", self._notes[-1])
        await workloads.start()
        try:
            parts = self._parts(node, workloads, ports, updater.restart)
            node.serve(workloads, lambda name: self._on_ready(name, device, parts))
            parts.notifier.ready("local workloads are running; connecting to the cluster")
            if has_updates(self._config.data_dir) or node.credentials.memory.is_ephemeral:
                parts.notifier.restore_watchdog()
            life = Life(parts)
            outcome = await life.run(self._control(life, parts))
        finally:
            await workloads.close()
        if outcome is Outcome.REVOKED:
            await asyncio.to_thread(self._vault.note_removal, is_removed=True)
            if life.joins_anew:
                return Exit.DONE if self._signals.stopped.is_set() else RESTART
            raise error(Code.NODE_REVOKED)
        if outcome is Outcome.DISPLACED:
            raise error(Code.NODE_RESTORED_ELSEWHERE, machine=node.displaced_to, path=self._config.data_dir)
        if outcome is Outcome.STOPPED and not self._signals.stopped.is_set() and updater.restart.is_set():
            return RESTART
        return Exit.INTERRUPTED if self._signals.number == signal.SIGINT else Exit.DONE

    def _parts(
        self, node: Node, workloads: Supervisor, ports: LocalPorts, restart: asyncio.Event
    ) -> LifeParts:
        link, clock, connection_status = node.link, self._clock, self._connection_status
        dice = random.Random()  # noqa: S311 - spreads reconnections
        member = Member(MemberParts(node, workloads, connection_status, clock, dice))
        self._member = member
        node.engine.in_use, node.engine.on_changed = workloads.engine_socket, member.engine_changed
        self._gossiping = node.gossiping = self._mesh(node, member)
        board = HealthBoard()
        notifier = Notifier.of_this_process()
        thermal = node.profile.capabilities.thermal_constraints
        sensors = Sensors(self._config.data_dir, thermal.max_temp_celsius, metered=self._config.is_metered)
        health_loop = HealthLoop(
            PulseParts(node, member, workloads, link, sensors, board, connection_status, notifier, clock)
        )
        views = Views(
            ViewParts(
                self._config,
                node,
                workloads,
                link,
                board,
                connection_status,
                health_loop,
                clock,
                self._started,
                ports,
            )
        )
        views.notes.extend(self._notes)
        node.exposition = views.metrics
        return LifeParts(
            node=node,
            member=member,
            workloads=workloads,
            health_loop=health_loop,
            views=views,
            vault=self._vault,
            connection_status=connection_status,
            notifier=notifier,
            signals=self._signals,
            ports=ports,
            broken=self._broken,
            restart=restart,
        )

    def _mesh(self, node: Node, member: Member) -> Gossiping:
        memory = node.credentials.memory
        insisted = "discovery_port" in self._options.chosen
        port = self._config.discovery_port
        place = MeshIdentity(memory.node_uid, memory.settings.cluster_id, port, insisted)
        return Gossiping(node.link.engine, place, member.mesh_says, Removals(self._config.data_dir))

    def _note(self, text: str) -> None:
        """Show a warning now, and keep it for ``swarmlet status``."""
        self._notes.append(text)
        self._steps.warn(text)

    def _control(self, life: Life, parts: LifeParts) -> ControlServer | None:
        try:
            listener = control.bind(self._config.data_dir)
        except OSError as fault:
            # The disk is full or read-only: workloads matter more than the socket.
            detail = (fault.strerror or str(fault)).lower()
            _log.warning("swarmlet status and leave cannot reach this agent", extra={"detail": detail})
            return None

        async def answer(command: Command) -> object:
            if command.do == "sharing":
                allowed = await asyncio.to_thread(sharing.in_effect, self._config)
                parts.node.engine.allow(privileged=allowed.privileged)
                await parts.health_loop.report_lent()
                return allowed
            return dict(self._options.given) if command.do == "settings" else await life.command(command)

        return ControlServer(listener, answer)

    def _on_ready(self, name: str, device: Device, parts: LifeParts) -> None:
        parts.notifier.status(f"{name} is connected and accepts work")
        self._options.parent.connected()
        if self._ready:
            return
        self._ready = True
        limits = self._config.limits()
        elapsed_s = self._clock.boot() - self._started
        self._steps.step(st.READY, "ready", step_texts.ready(limits), elapsed_s=elapsed_s)
        for warning in step_texts.unenforced(device.profile, limits):
            self._steps.warn(warning)
        if self._config.is_unisolated(device.profile.enforcement):
            self._steps.warn(step_texts.UNISOLATED)
        self._steps.note("next: on the coordinator: stratoswarm nodes ls")
        if self._options.last_line:
            self._steps.note(self._options.last_line)


def _first(group: BaseExceptionGroup[BaseException]) -> BaseException:
    """Return the first error inside nested exception groups."""
    first = group.exceptions[0]
    return _first(first) if isinstance(first, BaseExceptionGroup) else first
