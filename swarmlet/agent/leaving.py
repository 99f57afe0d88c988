"""Leaves the cluster: through the running agent, or directly when no agent runs.

If the cluster confirms, everything that made this device a member is removed. If the cluster cannot be
reached, nothing is removed unless the leave is forced.
"""

from __future__ import annotations

import asyncio
import os
import random

import msgspec

from swarmlet.agent.connection.dialer import Dialer
from swarmlet.agent.connection.events import Outcome
from swarmlet.agent.connection.member import Member, MemberParts
from swarmlet.agent.connection.node import Node
from swarmlet.agent.connection.status import ConnectionStatus
from swarmlet.agent.factories import supervisor
from swarmlet.agent.host import datadir
from swarmlet.agent.host.device import read_device
from swarmlet.agent.lifecycle import LEAVE_S, forget
from swarmlet.agent.local import control
from swarmlet.agent.local.control import Command
from swarmlet.clock import SystemClock
from swarmlet.config.node_settings import Config
from swarmlet.discovery.direct import Resolver
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.identity.store import Credentials, Vault, recall_time
from swarmlet.link.engine import Link
from swarmlet.model.responses import View
from swarmlet.workloads.supervisor import Supervisor

#: Seconds to wait for a running agent, which first ends its workloads within their grace.
AGENT_S = 90.0


_DAMAGED = (
    "the identity was damaged, so the cluster could not be notified; to remove the node from the cluster:"
    "  stratoswarm nodes rm NAME"
)


class LeaveView(View, frozen=True, kw_only=True):
    """The result of a leave. ``told`` is false when it was forced and the cluster still lists the node."""

    left: bool
    node: str | None
    told: bool
    detail: str = ""


async def leave(config: Config, *, force: bool = False) -> LeaveView:
    """Leave the cluster and remove identity, journal and workloads from this device.

    Args:
        config: Checked settings.
        force: Remove them even when the cluster cannot be reached, or the identity is damaged.

    Raises:
        SwarmletError: ``SWL-209`` the cluster could not be reached and nothing was removed; ``SWL-307`` this
            device is no member; ``SWL-300`` the identity is damaged; ``SWL-310`` the identity cannot be
            removed from the disk.
    """
    try:
        result = await control.send_command(
            config.data_dir, Command("leave", force=force), AGENT_S, stay=True
        )
    except SwarmletError as failure:
        if failure.code != Code.AGENT_NOT_RUNNING:
            raise
        return await _leave_alone(config, force=force)
    return msgspec.convert(result, LeaveView)


async def _leave_alone(config: Config, *, force: bool) -> LeaveView:
    vault = Vault(config.data_dir)
    if await asyncio.to_thread(_has_no_identity, vault):
        # A join without an answer may have left its key, which is useless after a leave.
        await asyncio.to_thread(vault.forget_joining)
        raise error(Code.NOT_JOINED, path=config.data_dir)
    lock = datadir.lock(config.data_dir)
    try:
        credentials = await asyncio.to_thread(_load, vault, force=force)
        if credentials is None:
            await asyncio.to_thread(vault.wipe)
            return LeaveView(left=True, node=None, told=False, detail=_DAMAGED)
        return await _Leaving(config, vault, credentials).run(force=force)
    finally:
        os.close(lock)


def _has_no_identity(vault: Vault) -> bool:
    """Return whether there is no identity at all, not even a damaged one."""
    try:
        return vault.load() is None
    except SwarmletError:
        return False


def _load(vault: Vault, *, force: bool) -> Credentials | None:
    """Return the credentials; ``None`` for a damaged identity that is removed by force."""
    try:
        return vault.load()
    except SwarmletError as failure:
        if force and failure.code == Code.IDENTITY_DAMAGED:
            return None
        raise


class _Leaving:
    def __init__(self, config: Config, vault: Vault, credentials: Credentials) -> None:
        self._config = config
        self._vault = vault
        self._credentials = credentials
        self._clock = SystemClock()
        self._connection_status = ConnectionStatus(self._clock.boot())
        self._workloads: Supervisor | None = None

    async def run(self, *, force: bool) -> LeaveView:
        name = self._credentials.memory.name
        confirmed = await self._notify_cluster()
        trouble = self._connection_status.trouble
        detail = trouble.what if trouble is not None else "the coordinator did not confirm in time"
        if not confirmed and not force:
            raise error(Code.LEAVE_UNCONFIRMED, detail=detail, name=name)
        await self._remove(told=confirmed)
        return LeaveView(left=True, node=name, told=confirmed, detail="" if confirmed else detail)

    async def _notify_cluster(self) -> bool:
        """Tell the cluster about the leave; return whether that worked."""
        clock = self._clock
        device = await read_device(self._config, clock)
        recall_time(self._credentials.memory, device.boot_id, clock, device.cluster_time)
        link = Link(lambda _event: None)
        try:
            dialer = Dialer(self._config, link, Resolver())
            node = Node(device, dialer, self._vault, self._credentials, self._connection_status)
            self._workloads = supervisor(self._config, node, clock)
            dice = random.Random()  # noqa: S311 - spreads reconnections
            member = Member(MemberParts(node, self._workloads, self._connection_status, clock, dice))
            member.leave()
            async with asyncio.timeout(LEAVE_S):
                # A node that was removed or displaced already need not tell the cluster.
                return await member.run() in {Outcome.LEFT, Outcome.REVOKED, Outcome.DISPLACED}
        except TimeoutError:
            return False
        finally:
            await link.stop()

    async def _remove(self, *, told: bool) -> None:
        """End workloads that outlived the last agent, such as containers, then remove the identity."""
        if self._workloads is not None:
            await self._workloads.start()
            try:
                await self._workloads.stop_all("the node left the cluster")
            finally:
                await self._workloads.close()
        await forget(self._vault, told=told)
