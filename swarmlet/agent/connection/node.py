"""Provides the identity, the messages and the addresses of this node to its connection. Has no rules.

Only this module replaces the credentials in use; it saves them outside the event loop.
"""

from __future__ import annotations

import asyncio
import logging
import random
import time
import zlib
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager
from typing import NamedTuple

import msgspec

from swarmlet import __version__
from swarmlet._native import ClientTls, KeyPair, has_own_processes
from swarmlet.agent.connection.batches import batches
from swarmlet.agent.connection.dialer import Dialer, coordinators
from swarmlet.agent.connection.reconnect import GREETING_S
from swarmlet.agent.connection.status import ConnectionStatus
from swarmlet.agent.connection.updater import Updater
from swarmlet.agent.host.device import Device
from swarmlet.agent.host.durability import dies_with_container
from swarmlet.clock import name_time_zone
from swarmlet.config import devices, sharing
from swarmlet.config.folders import lent_folders
from swarmlet.config.load import foreign_variable
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.identity import store as cr
from swarmlet.identity.rotation import renewal_is_due
from swarmlet.identity.store import Credentials, Vault
from swarmlet.link.engine import MOST_CONNECTIONS, Connection, Link
from swarmlet.link.messages import (
    Hello,
    MeshAnswer,
    MeshHello,
    Renewed,
    Settings,
)
from swarmlet.link.metadata_block import can_bar
from swarmlet.link.stream_descriptors import StreamDescriptors
from swarmlet.link.stream_targets import RootTarget, UpdateTarget
from swarmlet.mesh.gossip import Gossiping
from swarmlet.model import agent_facts, low_data
from swarmlet.model.cloud import Cloud
from swarmlet.model.compatibility import PROTOCOL
from swarmlet.model.devices import Lent
from swarmlet.model.profile import UNENFORCED, Profile, with_engine
from swarmlet.model.restores import Copied, Restore, copied_by
from swarmlet.model.volumes import latest
from swarmlet.system.open_files import most_connections
from swarmlet.system.restore_copy import note_copy_elsewhere, read_copied
from swarmlet.workloads.supervisor import Supervisor

_log = logging.getLogger("swarmlet.agent.node")


#: Seconds from a certificate that could not be saved to the next request: there is time, half of its
#: validity.
RENEW_AGAIN_S = 60.0


class TlsIdentity(NamedTuple):
    """The certificate for a connection, with its cluster and its end."""

    tls: ClientTls
    cluster_id: str
    not_after_ms: int


class Node:
    """The identity, the messages and the addresses of a member."""

    def __init__(
        self,
        device: Device,
        dialer: Dialer,
        vault: Vault,
        credentials: Credentials,
        connection_status: ConnectionStatus,
    ) -> None:
        self.credentials = credentials
        self.engine = device.engine
        self._device = device
        self._dialer = dialer
        self._vault = vault
        self._connection_status = connection_status
        self._workloads: Supervisor | None = None
        self._ready: Callable[[str], None] | None = None
        #: The node's mesh, once it has one.
        self.gossiping: Gossiping | None = None
        #: Takes the cluster's updates, unless the node only leaves.
        self.updater: Updater | None = None
        #: Returns the text of the node's metrics, once there are any.
        self.exposition: Callable[[], bytes] = bytes
        #: Gets the node's name when the cluster has changed it.
        self.on_named: Callable[[str], None] = lambda _name: None
        #: The machine that has this node's identity since a restore, once that is known.
        self.displaced_to = ""
        #: Whether the connection is metered; until the first measurement as it was before.
        self.is_metered = credentials.memory.settings.low_data == low_data.METERED
        self._jitter = random.random()  # noqa: S311 - spreads renewals
        self._next_key: KeyPair | None = None
        self._unsaved = False
        self._saving = asyncio.Lock()
        self._renew_after = 0.0
        self._found: str | None = None
        #: Set whenever the cluster sends new settings.
        self.news = asyncio.Event()
        #: Set by the first welcome.
        self.was_welcomed = asyncio.Event()

    def serve(self, workloads: Supervisor, ready: Callable[[str], None]) -> None:
        """Report ``workloads`` from now on; call ``ready`` with this node's name at every welcome."""
        self._workloads = workloads
        self._ready = ready

    @property
    def link(self) -> Link:
        """The link that carries the node's connections."""
        return self._dialer.link

    @property
    def data_dir(self) -> str:
        """The data directory of this node."""
        return self._dialer.config.data_dir

    @property
    def profile(self) -> Profile:
        """The hardware profile of this device."""
        return self._device.profile

    @property
    def restore(self) -> Restore | None:
        """The latest restore of the cluster that this node knows."""
        return self.credentials.memory.settings.restore or None

    @property
    def is_low_data(self) -> bool:
        """Whether the cluster has put this node in low-data mode."""
        return bool(self.credentials.memory.settings.low_data)

    @property
    def low_data_wish(self) -> str:
        """This node's wish for low-data mode. One that joined before 0.3.0 does not enter it by itself."""
        config, memory = self._dialer.config, self.credentials.memory
        is_automatic = memory.birth is not None or memory.settings.low_data == low_data.METERED
        is_metered = self.is_metered or bool(config.is_metered)
        return low_data.wish_of(config.low_data, is_metered=is_metered and is_automatic)

    async def copied(self) -> Copied | None:
        """Return this node's note of a restore; the coordinator of this machine may write it at any time."""
        return await asyncio.to_thread(read_copied, self.data_dir)

    async def displace(self, restore: Restore) -> None:
        """Note that a restore gave this node's identity to another machine."""
        self.displaced_to = restore.machine
        await asyncio.to_thread(note_copy_elsewhere, self.data_dir, copied_by(restore, is_here=False))

    async def follow_cloud(self, on_changed: Callable[[], None]) -> None:
        """Keep the facts of this machine's cloud in the profile, if it is in one."""
        if not self.profile.cloud:
            return
        from swarmlet.hardware.cloud_metadata import MetadataService  # noqa: PLC0415 - only in clouds

        def take(cloud: Cloud) -> None:
            self._device = self._device._replace(profile=msgspec.structs.replace(self.profile, cloud=cloud))
            on_changed()

        await MetadataService(self.profile.cloud.provider, self._dialer.config.cloud_metadata).follow(take)

    def lent(self) -> tuple[Lent, ...]:
        """Return the current state of what the owner lends: users may unplug devices and disks."""
        config = self._dialer.config
        folders = sharing.in_effect(config).folders
        return (*devices.lent(config.devices), *lent_folders(folders, config.data_dir, remember=True))

    @property
    def renewal_is_due(self) -> bool:
        """Whether to request the next certificate; after a failed save only after a pause."""
        if self._device.clock.boot() < self._renew_after:
            return False
        identity = self.credentials.identity
        now_ms = self._device.cluster_time.now_ms()
        return renewal_is_due(now_ms, identity.not_before_ms, identity.not_after_ms, self._jitter)

    def now_ms(self) -> int:
        """Return cluster time, or this machine's time while cluster time is unknown."""
        cluster_ms = self._device.cluster_time.now_ms()
        return self._device.clock.wall_ms() if cluster_ms is None else cluster_ms

    # ---- the way to the cluster

    def tls_identity(self) -> TlsIdentity:
        """Return the newest certificate with its pins."""
        identity, settings = self.credentials.identity, self.credentials.memory.settings
        tls = ClientTls(settings.ca_pins, identity, settings.cluster_id, self._device.cluster_time.now_ms())
        return TlsIdentity(tls, settings.cluster_id, identity.not_after_ms)

    def names(self) -> tuple[str, ...]:
        """Return the coordinators to try: the configured one, those of the cluster, one that was found."""
        found = () if self._found is None else (self._found,)
        return coordinators(self._dialer.config, self.credentials.memory.settings, found)

    async def resolve(self, name: str) -> tuple[str, ...]:
        """Return the addresses of a name."""
        return await self._dialer.resolve(name)

    def dial(
        self, address: str, tls: ClientTls, timeout_s: float, unheard_s: float | None = None
    ) -> Connection:
        """Start a connection."""
        return self._dialer.dial(address, tls, timeout_s, GREETING_S, unheard_s)

    async def search(self) -> str | None:
        """Search for the cluster at its earlier addresses, and on the networks of this device."""
        from swarmlet.agent.connection.search_methods import find  # noqa: PLC0415 - few agents ever need it

        self._found = await find(self._dialer.config, self.credentials.memory)
        return self._found

    # ---- the messages of a session

    def learn(self, time_ms: int) -> None:
        """Store the coordinator's time as cluster time."""
        self._device.cluster_time.learn(time_ms)
        self._connection_status.skew_s = (self._device.clock.wall_ms() - time_ms) / 1000

    def hello(self) -> Hello:
        """Return the first message of this node; observations that do not fit follow after the welcome."""
        if self._workloads is None:  # the node only leaves
            raise RuntimeError("the node has no workloads to speak for")
        groups, updater = batches(self._workloads.observations()), self.updater
        return Hello(
            protocol=PROTOCOL,
            version=__version__,
            boot_id=self._device.boot_id,
            name=self._device.profile.node_id,
            profile=with_engine(
                msgspec.structs.replace(self.profile, devices=self.lent()), self.engine.report
            ),
            generation=self._workloads.generation,
            limits=self._dialer.config.limits(),
            observed=groups[0] if groups else (),
            facts=tuple(sorted(self._find_facts())),
            volumes=latest(self._workloads.kept_volumes()),
            updates=None if updater is None else updater.status(),
            connections=min(MOST_CONNECTIONS, most_connections(self.profile.hardware.memory_gb)),
            low_data=self.low_data_wish,
            fallbacks=self._workloads.fallbacks or msgspec.UNSET,
            zone=name_time_zone(foreign_variable("TZ")) or msgspec.UNSET,
            offset_s=time.localtime().tm_gmtoff,
        )

    def _find_facts(self) -> frozenset[str]:
        """Return the facts about this node that the coordinator needs to place workloads."""
        config, has_waiter = self._dialer.config, self.updater is not None and self.updater.parent.waits
        enforced = self.profile.enforcement
        holds = {
            agent_facts.UNISOLATED: config.is_unisolated(enforced),
            agent_facts.SHARES_PROC: not config.allow_unisolated and not has_own_processes(),
            agent_facts.METADATA_CLOSED: enforced.network != UNENFORCED and not can_bar(),
            agent_facts.UNGUARDED: dies_with_container(has_waiter=has_waiter),
            agent_facts.HOST_PORTS: bool(config.host_ports),
            agent_facts.APART: can_bar(),
            agent_facts.EXPORTS_LOGS: config.log_export == "cluster",
        }
        return agent_facts.apply_engine_facts([fact for fact in holds if holds[fact]], self.engine.report)

    def welcomed(self, name: str, settings: Settings) -> None:
        """Record the welcome and its settings; new settings are saved soon."""
        self._connection_status.welcomed(self._device.clock.boot())
        self.was_welcomed.set()
        self.settled(name, settings)
        if self._ready is not None:
            self._ready(name)
        _log.info("connected", extra={"node": name, "coordinator": self._connection_status.coordinator})

    def settled(self, name: str, settings: Settings) -> None:
        """Store settings of the cluster; new settings are saved soon."""
        if name != self.credentials.memory.name:
            _log.info("renamed", extra={"node": name, "was": self.credentials.memory.name})
            self.on_named(name)
        updated = cr.updated(self.credentials, name, settings, self._connection_status.coordinator or "")
        self._unsaved |= updated is not self.credentials or not self._vault.is_twice_on_disk
        if updated is not self.credentials:
            self.credentials = updated
            self.news.set()
        if self.gossiping is not None:
            self.gossiping.follow(is_low_data=self.is_low_data)

    def mesh_hello(self) -> MeshHello | None:
        """Return the request to join the mesh."""
        return None if self.gossiping is None else self.gossiping.hello()

    def handle_mesh_message(self, message: MeshAnswer) -> None:
        """Pass a message of the coordinator to the mesh."""
        if self.gossiping is not None:
            self.gossiping.handle(message)

    def metrics(self) -> bytes:
        """Return the node's metrics, compressed for slow connections."""
        return zlib.compress(self.exposition())

    def serve_update(self, target: UpdateTarget) -> AbstractAsyncContextManager[StreamDescriptors]:
        """Get another version of this agent ready; see :meth:`Updater.serve`."""
        if self.updater is None:
            raise error(
                Code.NODE_UNREACHABLE,
                node=self.credentials.memory.name,
                detail="the node is leaving the cluster",
            )
        return self.updater.serve(target)

    def serve_root(self, target: RootTarget) -> AbstractAsyncContextManager[StreamDescriptors]:
        """Open a root shell on the host or reboot it, if its owner allows that."""
        from swarmlet.agent.root.access import open_root  # noqa: PLC0415 - most agents never need it

        return open_root(self._dialer.config, self.credentials.memory.name, target)

    async def request_renewal(self) -> bytes:
        """Create a new key (C4) and return its request."""
        self._next_key = await asyncio.to_thread(KeyPair.generate)
        return self._next_key.csr(self.credentials.memory.name)

    async def store(self, renewed: Renewed) -> bool:
        """Save the identity of the new key, then use it; return whether that worked."""
        if self._next_key is None:
            return False
        try:
            renewal = cr.renewal(
                self.credentials, self._next_key, renewed, self._device.clock, self._device.boot_id
            )
            async with self._saving:
                await asyncio.to_thread(self._vault.save, renewal)
        except SwarmletError as failure:
            extra = {"code": failure.code, "next": failure.next}
            _log.error("failed to install the renewed certificate: %s", failure.what, extra=extra)
            self._renew_after = self._device.clock.boot() + RENEW_AGAIN_S
            return False
        self.credentials, self._next_key = renewal, None
        self._unsaved = False
        self._jitter = random.random()  # noqa: S311 - as above
        _log.info("certificate renewed", extra={"not_after_ms": renewal.identity.not_after_ms})
        return True

    async def save_settings(self) -> None:
        """Save new settings of the cluster that are not on disk yet; a failure is tried again later."""
        if self.gossiping is not None and self.gossiping.removals.unsaved:
            await asyncio.to_thread(self.gossiping.removals.save)
        if not self._unsaved:
            return
        async with self._saving:
            credentials = self.credentials
            try:
                await asyncio.to_thread(self._vault.save, credentials)
            except SwarmletError as failure:
                _log.debug("the cluster's settings were not saved yet", extra={"code": failure.code})
                return
            self._unsaved = credentials is not self.credentials
