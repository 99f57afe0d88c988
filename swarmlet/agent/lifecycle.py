"""Runs an agent that is a member: starts its tasks, and ends them in order.

Workloads start before any network and end last: no workload waits for the cluster here.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
import signal
from typing import Any, NamedTuple

from swarmlet import _native, signals
from swarmlet.agent.connection.events import Outcome
from swarmlet.agent.connection.member import Member
from swarmlet.agent.connection.node import Node
from swarmlet.agent.connection.status import ConnectionStatus
from swarmlet.agent.local.api import Views
from swarmlet.agent.local.control import Command, ControlServer
from swarmlet.agent.local.health_loop import HealthLoop
from swarmlet.agent.local.ports import LocalPorts
from swarmlet.agent.voting.voter import keep_seat
from swarmlet.config.notify import Notifier, Watchdog
from swarmlet.errors import Code, SwarmletError, error, usage_error
from swarmlet.identity.store import Vault
from swarmlet.workloads.supervisor import Supervisor

_log = logging.getLogger(__name__)

#: Seconds to wait for the coordinator's answer to a leave.
LEAVE_S = 20.0
#: The same at a shutdown, which must leave time for the workloads to end.
SHUTDOWN_S = 5.0
#: Seconds to wait for the end of the session once the workloads have ended.
PART_S = 1.0
#: Seconds to wait for workloads that were killed because the agent itself must end.
HURRY_S = 10.0
#: Seconds to wait for callers that still read an answer at the end.
SETTLE_S = 1.0


class Signals:
    """Signals to this process. ``stopped`` is set by the first request to end."""

    def __init__(self) -> None:
        self.stopped = asyncio.Event()
        self.number = 0

    def handled(self) -> contextlib.AbstractContextManager[None]:
        """Handle signals to end, and as PID 1 the ends of orphans, for the length of a block."""
        reactions = signals.reactions(self._stop)
        if os.getpid() == 1:
            reactions[signal.SIGCHLD] = lambda _number: _native.reap_orphans()
        return signals.handled(asyncio.get_running_loop(), reactions)

    def _stop(self, number: int) -> None:
        if not self.number:
            _log.info("received a signal to stop", extra={"signal": signal.Signals(number).name})
        self.number = self.number or number
        self.stopped.set()


class LifeParts(NamedTuple):
    """The objects that an agent uses while it is a member."""

    node: Node
    member: Member
    workloads: Supervisor
    health_loop: HealthLoop
    views: Views
    vault: Vault
    connection_status: ConnectionStatus
    notifier: Notifier
    signals: Signals
    ports: LocalPorts
    broken: asyncio.Future[None]
    #: Set when the agent has to end for an update.
    restart: asyncio.Event


class Life:
    """Runs the agent as a member, from local reconciling to the end of the session."""

    def __init__(self, parts: LifeParts) -> None:
        self._parts = parts
        self._member_task: asyncio.Task[Outcome] | None = None
        self._left: asyncio.Future[bool] = asyncio.get_running_loop().create_future()
        self._control: ControlServer | None = None
        self._leaving = False
        #: Whether the node is gone from the cluster, and the next start joins with the token that it kept.
        self.joins_anew = False

    async def run(self, control: ControlServer | None) -> Outcome:
        """Run until the agent is stopped, or the node was removed or has left.

        Args:
            control: The control socket's server, whose handler is :meth:`command`; ``None`` when the disk
                refuses it.

        Raises:
            SwarmletError: ``SWL-799``; the link failed because of an internal fault.
        """
        parts = self._parts
        self._control = control
        async with asyncio.TaskGroup() as group:
            background = [
                group.create_task(parts.ports.serve(parts.views.routes(), parts.views.metrics_routes()))
            ]
            background.append(group.create_task(parts.health_loop.run()))
            background.append(group.create_task(parts.node.engine.run()))
            background.append(group.create_task(parts.node.follow_cloud(parts.member.remind)))
            background.append(group.create_task(keep_seat(parts.node)))
            watchdog = Watchdog(parts.notifier, parts.node.link.engine.rounds)
            background.append(group.create_task(watchdog.run()))
            if control is not None:
                background.append(group.create_task(control.serve()))
            self._member_task = group.create_task(parts.member.run())
            try:
                return await self._until_end()
            finally:
                await self._settle()
                for task in background:
                    task.cancel()

    async def _until_end(self) -> Outcome:
        parts = self._parts
        assert self._member_task is not None  # noqa: S101 - set by run, the only caller
        requests = [asyncio.ensure_future(event.wait()) for event in (parts.signals.stopped, parts.restart)]
        try:
            ends: set[asyncio.Future[Any]] = {self._member_task, *requests, parts.broken}
            await asyncio.wait(ends, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for request in requests:
                request.cancel()
        if self._member_task.done():
            # Workloads may take a grace of minutes to end: so the service manager is notified only after
            # that.
            outcome = await self._ended(self._member_task.result())
            if outcome is Outcome.REVOKED and parts.node.credentials.memory.is_ephemeral:
                self.joins_anew = await asyncio.to_thread(parts.vault.kept_token) is not None
            if self.joins_anew:  # the service goes on
                parts.notifier.relax_watchdog()
            else:
                parts.notifier.stopping()
            return outcome
        if parts.restart.is_set():  # for an update the service goes on
            parts.notifier.relax_watchdog()
        else:
            parts.notifier.stopping()
        parts.member.take_no_work()
        if parts.signals.stopped.is_set() and parts.node.credentials.memory.is_ephemeral:
            await self._leave_at_shutdown(self._member_task)
        await parts.workloads.close()
        await self._part()
        if parts.broken.done():
            parts.broken.result()
        return Outcome.STOPPED

    async def _leave_at_shutdown(self, session: asyncio.Task[Outcome]) -> None:
        """Leave if the machine shuts down and has no volumes; work starts elsewhere while it ends here."""
        from swarmlet.agent.rejoining import has_volumes  # noqa: PLC0415 - only for ephemeral nodes
        from swarmlet.boot.shutdown import is_shutting_down  # noqa: PLC0415 - as above

        parts = self._parts
        if await asyncio.to_thread(lambda: has_volumes(parts.node.data_dir) or not is_shutting_down()):
            return
        _log.info("the machine is shutting down, so this ephemeral node is leaving the cluster")
        parts.member.leave()
        await asyncio.wait({session}, timeout=SHUTDOWN_S)
        if session.done():
            await asyncio.to_thread(parts.vault.note_removal, is_removed=True)

    async def _part(self) -> None:
        """End the session, over which the ends of the workloads were reported."""
        task = self._member_task
        if task is None or task.done():
            return
        if self._parts.node.gossiping is not None:
            self._parts.node.gossiping.leave()
        self._parts.member.stop()
        await asyncio.wait({task}, timeout=PART_S)
        task.cancel()

    async def _ended(self, outcome: Outcome) -> Outcome:
        parts = self._parts
        if outcome in {Outcome.REVOKED, Outcome.DISPLACED} and self._leaving:
            outcome = Outcome.LEFT  # this machine was no member any more before it could leave
        if outcome is Outcome.REVOKED:
            _log.warning("this node was removed from the cluster; its workloads are stopped")
            await self._end_all("the node was removed from the cluster")
        elif outcome is Outcome.DISPLACED:
            _log.warning(
                "after a cluster restore, another machine has taken over this node's identity;"
                " stopping all workloads"
            )
            await self._end_all("another machine took over this node's identity after a restore")
        elif outcome is Outcome.LEFT:
            try:
                await self._forget("the node left the cluster", told=True)
            except SwarmletError as failure:
                self._left.set_exception(failure)
                self._left.exception()  # there may be no caller that waits for it
                raise
        await parts.workloads.close()
        if not self._left.done():
            self._left.set_result(True)
        return outcome

    async def _forget(self, reason: str, *, told: bool) -> None:
        """End all workloads and remove the identity of this device."""
        await self._end_all(reason)
        await forget(self._parts.vault, told=told)

    async def _end_all(self, reason: str) -> None:
        """End all workloads within their grace of minutes; a request to end this agent shortens that."""
        parts = self._parts
        ending = asyncio.ensure_future(parts.workloads.stop_all(reason))
        stopped = asyncio.ensure_future(parts.signals.stopped.wait())
        try:
            await asyncio.wait({ending, stopped}, return_when=asyncio.FIRST_COMPLETED)
            if not ending.done():
                parts.notifier.stopping()
                parts.workloads.hurry()
                await asyncio.wait({ending}, timeout=HURRY_S)
            if ending.done():
                ending.result()
        finally:
            stopped.cancel()
            ending.cancel()

    async def _settle(self) -> None:
        if self._control is not None:
            await self._control.settle(SETTLE_S)

    # ---- local control

    async def command(self, command: Command) -> object:
        """Carry out a command from the control socket.

        Raises:
            SwarmletError: The command failed; nothing was changed.
        """
        if command.do == "status":
            return self._parts.views.status()
        if command.do == "health":
            return self._parts.views.health()
        if command.do == "leave":
            return await self._leave(force=command.force)
        ports = self._parts.ports
        if command.do == "yielding-port":
            return ports.yielding
        if command.do == "give-up-port":
            return ports.give_up({ports.yielding})
        raise usage_error(f"there is no command {command.do[:40]!r}", "swarmlet --help")

    async def _has_left(self) -> bool:
        """Wait for the coordinator's answer to a leave, then for the end of all workloads."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(LEAVE_S):
                return await asyncio.shield(self._left)
        if self._member_task is None or not self._member_task.done():
            return False
        return await asyncio.shield(self._left)

    async def _leave(self, *, force: bool) -> dict[str, object]:
        parts = self._parts
        name = parts.node.credentials.memory.name
        self._leaving = True
        parts.member.leave()
        if await self._has_left():
            return {"left": True, "node": name, "told": True}
        self._leaving = False
        parts.member.stay()
        trouble = parts.connection_status.trouble
        detail = trouble.what if trouble is not None else "the coordinator did not confirm in time"
        if not force:
            raise error(Code.LEAVE_UNCONFIRMED, detail=detail, name=name)
        await self._forget("the node left without a response from the cluster", told=False)
        parts.signals.stopped.set()
        return {"left": True, "node": name, "told": False, "detail": detail}


async def forget(vault: Vault, *, told: bool) -> None:
    """Remove the identity, the last step of a leave.

    Raises:
        SwarmletError: ``SWL-310``; the identity cannot be removed from the disk. Earlier steps are not
            undone.
    """
    try:
        await asyncio.to_thread(vault.wipe)
    except SwarmletError as failure:
        result = (
            "the cluster was notified that this node is leaving" if told else "the cluster was not notified"
        )
        path, detail = failure.fields.get("path", "?"), failure.fields.get("detail", failure.what)
        raise error(Code.IDENTITY_NOT_REMOVED, told=result, path=path, detail=detail) from failure
