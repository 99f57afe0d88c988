"""Loads the service addresses and ports of this node (``network/``) when it first needs them."""

from __future__ import annotations

import socket
from collections.abc import Callable
from typing import TYPE_CHECKING

from swarmlet.link.stream_targets import DatagramsTarget, PortTarget

if TYPE_CHECKING:
    from swarmlet.model.workload import Assignment
    from swarmlet.workloads.driver_protocol import Run, Settings
    from swarmlet.workloads.drivers import Drivers, Spawn
    from swarmlet.workloads.lifecycle.replica_index import Held
    from swarmlet.workloads.network.node_network import NodeNetwork
    from swarmlet.workloads.network.remote import Direct, Send
    from swarmlet.workloads.runner import Runner

    Parts = tuple[Settings, Held, Runner, Drivers, Spawn]


class LazyNetwork:
    """Stands in for the network of a node; ``parts`` loads what it uses, ``save`` has the journal written."""

    def __init__(self, parts: Callable[[], Parts], save: Callable[[], None]) -> None:
        self._parts = parts
        self._save = save
        self._send: Send | None = None
        self._loaded: NodeNetwork | None = None
        #: The table in the form of the journal.
        self.stored = b""
        #: Makes the connections to other nodes.
        self.direct: Callable[[], Direct] | None = None

    def get(self) -> NodeNetwork:
        """Return the network."""
        if self._loaded is None:
            from swarmlet.workloads.network.node_network import NodeNetwork, NodeParts  # noqa: PLC0415 - its job

            self._loaded = NodeNetwork(NodeParts(*self._parts(), self._store, self.direct), self.stored)
            self._loaded.connected(self._send)
        return self._loaded

    def connected(self, send: Send | None) -> None:
        """Use a new connection to the coordinator, or none."""
        self._send = send
        if self._loaded is not None:
            self._loaded.connected(send)

    def changed(self, workload_id: str) -> None:
        """Look at the replicas of a workload soon."""
        if self._loaded is not None:
            self._loaded.changed(workload_id)

    def clear(self) -> None:
        """End all names, ports and direct connections."""
        if self._loaded is not None:
            self._loaded.clear()

    async def dial(
        self, assignment: Assignment, run: Run, target: PortTarget | DatagramsTarget
    ) -> socket.socket | None:
        """Return a connection to a replica from within its network, if the target asks for that."""
        if isinstance(target, DatagramsTarget):
            is_inside = target.has_outsiders and assignment.spec.kind.has_own_network
        else:
            is_inside = bool(target.visitor or target.by_name or assignment.spec.proxy)
        return await self.get().dial(assignment, run, target) if is_inside else None

    def _store(self, stored: bytes) -> None:
        if stored != self.stored:
            self.stored = stored
            self._save()
