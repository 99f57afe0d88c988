"""Finds out whether replicas listen on the ports to which published ports, domains and names lead.

A replica of a service is tried until it accepts one connection, and then left alone: programs log or count
connections that send nothing. It is tried again only after it has refused a visitor. Nothing is stored.
"""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable, Iterable
from typing import Final

from swarmlet.coordinator.nodes.port_connections import OpenStream
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.network_state import NetworkState
from swarmlet.coordinator.state.replicas import is_live, is_well
from swarmlet.coordinator.store.commands import AnyCommand
from swarmlet.coordinator.store.results import Result
from swarmlet.errors import Code, SwarmletError
from swarmlet.link.node_stream import NodeStream
from swarmlet.link.stream_targets import PortTarget
from swarmlet.model.features import MAPS_ROOT, NETWORK, STREAMS
from swarmlet.model.records import AssignmentRecord
from swarmlet.model.spec import Mode
from swarmlet.model.states import AssignmentState
from swarmlet.model.workload import WorkloadSpec, ends_by_itself, served_ports

#: The pause between two tries is a tenth of the time so far, within these seconds.
_SHORTEST_S, _LONGEST_S, _LONGEST_METERED_S = 0.2, 10.0, 600.0
#: Seconds in which an engine's own proxy closes a connection that the container has refused.
_CLOSES_S: Final = 0.25
#: The most tries at a time, and the most ports of one replica.
_AT_ONCE, _MOST_PORTS = 32, 8


class PortChecks:
    """Keeps ``cluster.listening`` up to date.

    Args:
        cluster: The cluster state.
        network: Has the ports that nodes report.
        open_stream: Opens a stream to a target on a node.
        is_metered: Returns whether a node is in low-data mode.
        on_listening: Called with the id of a workload when one of its replicas turns out to listen.
    """

    def __init__(
        self,
        cluster: ClusterState,
        network: NetworkState,
        open_stream: OpenStream,
        is_metered: Callable[[str], bool],
        on_listening: Callable[[str], None],
    ) -> None:
        self._cluster, self._network = cluster, network
        self._open_stream, self._is_metered, self._on_listening = open_stream, is_metered, on_listening
        self._due = asyncio.Queue[str]()
        self._followed: set[str] = set()
        self._turns = asyncio.Semaphore(_AT_ONCE)
        self._follow(cluster.assignments)

    async def run(self) -> None:
        """Try the replicas that are due, until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            while True:
                tasks.create_task(self._until_listening(await self._due.get()))

    def changed(self, _command: AnyCommand, result: Result) -> None:
        """Follow the replicas that a command has changed, or whose workloads it has."""
        self._follow(result.assignments)
        for workload_id in result.workloads:
            if (row := self._cluster.workloads.get(workload_id)) and _has_port(row.spec):
                self._follow(one.assignment_id for one in self._cluster.latest(workload_id).values())

    def refused(self, assignment_id: str) -> None:
        """Try a replica again that has refused a visitor."""
        if assignment_id not in self._followed:
            self._followed.add(assignment_id)
            self._due.put_nowait(assignment_id)

    def _follow(self, assignment_ids: Iterable[str]) -> None:
        cluster = self._cluster
        for key in assignment_ids:
            record = cluster.assignments.get(key)
            if record is None or record.state is not AssignmentState.RUNNING:
                if key in cluster.listening and not (record and is_live(record)):
                    del cluster.listening[key]
            elif key not in cluster.listening and self._is_server(record):
                cluster.listening[key] = None
                self.refused(key)

    def _is_server(self, record: AssignmentRecord) -> bool:
        """Return whether a replica should listen for as long as it runs. A task may take one connection."""
        spec = self._spec_of(record)
        if not _has_port(spec) or spec.proxy or spec.mode is Mode.CRON or ends_by_itself(spec):
            return False
        if spec.domains or served_ports(spec):
            return True
        # Many files name a port that nothing uses, so it counts only if an earlier version listened.
        return bool(spec.port) and self._cluster.workloads[record.workload_id].rollout.port_check

    def _spec_of(self, record: AssignmentRecord) -> WorkloadSpec:
        return self._cluster.version(record.workload_id, record.version).spec

    async def _until_listening(self, key: str) -> None:
        cluster, clock = self._cluster, asyncio.get_running_loop().time
        began = clock()
        while (record := cluster.assignments.get(key)) and is_live(record) and not record.stop:
            listens = await self._listens(record)
            if listens is not None and (now := cluster.assignments.get(key)) and is_live(now):
                cluster.listening[key] = listens
            if listens:
                self._on_listening(record.workload_id)
                await asyncio.sleep(_LONGEST_S)  # visitors of a second, closed port cause no flood
                break
            longest_s = _LONGEST_METERED_S if self._is_metered(record.node_uid) else _LONGEST_S
            await asyncio.sleep(min(max((clock() - began) / 10, _SHORTEST_S), longest_s))
        self._followed.discard(key)

    async def _listens(self, record: AssignmentRecord) -> bool | None:
        """Return whether a replica listens on any of its ports; ``None`` if that cannot be tried now."""
        spec, features = self._spec_of(record), self._cluster.features.get(record.node_uid)
        if features is None or not is_well(record, spec, self._cluster.nodes.get(record.node_uid)):
            return None
        ports = served_ports(spec)
        if not ports or STREAMS not in features:
            return self._is_reported(record) if NETWORK in features else True
        is_proxied = spec.kind.needs_engine and MAPS_ROOT in features  # else the program itself has accepted
        for port in ports[:_MOST_PORTS]:
            try:
                async with (
                    self._turns,
                    self._open_stream(record.node_uid, PortTarget(record.assignment_id, port)) as stream,
                ):
                    if not (is_proxied and await _closes_at_once(stream)):
                        return True
            except (SwarmletError, OSError) as failure:
                if not isinstance(failure, SwarmletError) or failure.code != Code.PORT_CLOSED:
                    return None
        return len(ports) > _MOST_PORTS

    def _is_reported(self, record: AssignmentRecord) -> bool | None:
        """Return whether a replica has any port, for a name or a domain without one, where its node looks."""
        if record.workload_id not in self._network.directory.callers:
            return True
        ports = self._network.ports_of(record)
        return None if ports is None else bool(ports)


def _has_port(spec: WorkloadSpec) -> bool:
    return bool(spec.ports or spec.domains or spec.port)


async def _closes_at_once(stream: NodeStream) -> bool:
    """Return whether a connection ends before any byte, as with a rootless engine when nothing listens."""
    here, there = socket.socketpair()
    with here, there:
        here.setblocking(False)  # noqa: FBT003 - the parameter has no name
        carrying = asyncio.ensure_future(stream.take_over(there))
        try:
            async with asyncio.timeout(_CLOSES_S):
                return not await asyncio.get_running_loop().sock_recv(here, 1)
        except OSError as failure:
            return not isinstance(failure, TimeoutError)
        finally:
            carrying.cancel()
            await asyncio.gather(carrying, return_exceptions=True)
