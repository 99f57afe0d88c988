"""Finds out whether replicas listen on the ports to which published ports, domains and names lead.

Each port of a replica is tried until it accepts a connection, and then left alone: programs log or count
connections that send nothing. It is tried once more at the start and the end of an update, and after it has
refused a visitor; if it has really closed, it is watched for a while once it is open again. Many files
publish ports that nothing uses, so one closed port among open ones counts only if it has refused a visitor,
or if the version before an update had it open. Results are not stored.
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Final

from swarmlet.coordinator.nodes.port_connections import OpenStream
from swarmlet.coordinator.state.cluster_state import ClosedPorts, ClusterState
from swarmlet.coordinator.state.network_state import NetworkState
from swarmlet.coordinator.state.replicas import is_live, is_well
from swarmlet.coordinator.store import dismissals, receivers
from swarmlet.coordinator.store.commands import AnyCommand
from swarmlet.coordinator.store.results import Result
from swarmlet.coordinator.store.sqlite import Store
from swarmlet.errors import Code, SwarmletError
from swarmlet.link.node_stream import NodeStream
from swarmlet.link.stream_targets import PortTarget
from swarmlet.model.agent_facts import MAPS_ROOT
from swarmlet.model.records import AssignmentRecord
from swarmlet.model.states import AssignmentState
from swarmlet.model.workload import WorkloadSpec, keeps_running, served_ports

#: The pause between two tries is a tenth of the time so far, within these seconds.
_SHORTEST_S, _LONGEST_S, _LONGEST_METERED_S = 0.2, 10.0, 600.0
#: Seconds in which an engine's own proxy closes a connection that the container has refused.
_CLOSES_S: Final = 0.25
#: The most tries at a time, and the most ports of one replica.
_AT_ONCE, _MOST_PORTS = 32, 8
#: Seconds for which a closed port that nobody misses is tried.
_UNUSED_S: Final = 120.0
#: Seconds for which a port is watched after it opens, if its workload has closed one before.
_WATCHED_S: Final = 300.0
#: The part of ``healthy_for`` after which the open ports of a new version are tried again.
_AGAIN_AT: Final = 0.75
#: Seconds for which a deployment waits to learn the open ports of the old versions.
_BEFORE_UPDATE_S: Final = 3.0


@dataclass
class _Ports:
    """What is known of the ports of one replica; ``None`` is the only port of a process."""

    wanted: tuple[int | None, ...] = ()
    open: set[int | None] = field(default_factory=set)
    visited: set[int | None] = field(default_factory=set)


class PortChecks:
    """Keeps ``listening``, ``closed_ports`` and ``closed_ms`` of the cluster state up to date.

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
        self._ports: dict[str, _Ports] = {}
        #: The ports that each workload with several had open before its last update.
        self._before: dict[str, set[int | None]] = {}
        #: The workloads with a replica that stopped listening while it ran.
        self._unsteady: set[str] = set()
        self._turns = asyncio.Semaphore(_AT_ONCE)
        self._follow(cluster.assignments)
        cluster.closed_ms = dict.fromkeys(self._ports, 0)

    async def run(self, store: Store, now_ms: Callable[[], int]) -> None:
        """Try the replicas that are due, until cancelled."""
        # A port that was reported before this start stays a problem without another visitor.
        told = (await store.read(receivers.notices)).values()
        keys = {*await store.read(dismissals.dismissals), *(key for one in told for key in one.symptoms)}
        for key, known in self._ports.items():
            if ClosedPorts.key_of((record := self._cluster.assignments[key]).workload_id) in keys:
                known.visited.update(served_ports(self._spec_of(record)))
        async with asyncio.TaskGroup() as tasks:
            while True:
                tasks.create_task(self._until_listening(await self._due.get(), now_ms))

    def changed(self, _command: AnyCommand, result: Result) -> None:
        """Follow the replicas that a command has changed, or whose workloads it has."""
        self._follow(result.assignments)
        for workload_id in result.workloads:
            if (row := self._cluster.workloads.get(workload_id)) and _has_port(row.spec):
                self._follow(one.assignment_id for one in self._cluster.latest(workload_id).values())
            if row is None or row.stopping:
                self._before.pop(workload_id, None)
                self._unsteady.discard(workload_id)

    def refused(self, assignment_id: str, port: int | None) -> None:
        """Try a port of a replica again that has refused a visitor."""
        if known := self._ports.get(assignment_id):
            known.open -= {port, None}
            known.visited.add(port)
            self._make_due(assignment_id)

    async def before_update(self, workload_ids: Iterable[str]) -> set[str]:
        """Find the open ports of workloads, which their next versions then have to open too.

        Earlier results do not serve: a program may have closed the port of its setup page since.

        Returns:
            The ids of those that were found to listen. One with a single public port is not tried again.
        """
        found: set[str] = set()
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_BEFORE_UPDATE_S):
                await asyncio.gather(*(self._look_at(workload_id, found) for workload_id in workload_ids))
        return found

    async def _look_at(self, workload_id: str, found: set[str]) -> None:
        row = self._cluster.workloads.get(workload_id)
        if row is None or row.rollout.active:  # the version before a bad one counts
            return
        self._before.pop(workload_id, None)
        if not _has_port(row.spec) or not keeps_running(row.spec) or len(served_ports(row.spec)) == 1:
            return
        records = self._cluster.latest(workload_id).values()
        if record := next((one for one in records if one.state is AssignmentState.RUNNING), None):
            await self._closed(record, known := _Ports())
            self._before[workload_id] = known.open
            found.update([workload_id] if known.open else [])

    def _make_due(self, key: str) -> None:
        if key not in self._followed:
            self._followed.add(key)
            self._due.put_nowait(key)

    def _follow(self, assignment_ids: Iterable[str]) -> None:
        cluster = self._cluster
        for key in assignment_ids:
            record = cluster.assignments.get(key)
            if record is None or record.state is not AssignmentState.RUNNING:
                if key in self._ports and not (record and is_live(record)):
                    del self._ports[key]
                    cluster.listening.pop(key, None)
                    cluster.closed_ports.pop(key, None)
                    cluster.closed_ms.pop(key, None)
            elif self._is_server(record):
                wanted, known = _tried_ports(self._spec_of(record)), self._ports.get(key)
                if known is None or known.wanted != wanted:  # ports change without a restart
                    self._ports[key] = _Ports(wanted)
                    cluster.listening.setdefault(key, None)
                    self._make_due(key)

    def _is_server(self, record: AssignmentRecord) -> bool:
        """Return whether a replica should listen for as long as it runs. A task may take one connection."""
        spec = self._spec_of(record)
        if not _has_port(spec) or spec.proxy or not keeps_running(spec):
            return False
        if spec.domains or served_ports(spec):
            return True
        # In Compose and Kubernetes files ``port`` may be one of UDP, or one that nothing uses.
        is_promised = not (spec.together or spec.pod)
        return bool(spec.port) and (
            is_promised or self._cluster.workloads[record.workload_id].rollout.port_check
        )

    def _spec_of(self, record: AssignmentRecord) -> WorkloadSpec:
        return self._cluster.version(record.workload_id, record.version).spec

    async def _until_listening(self, key: str, now_ms: Callable[[], int]) -> None:
        cluster, clock = self._cluster, asyncio.get_running_loop().time
        began, is_confirmed = clock(), False
        closed_at = began
        while (record := cluster.assignments.get(key)) and is_live(record) and not record.stop:
            if (known := self._ports.get(key)) is None:
                break
            closed = await self._closed(record, known)
            if closed is not None and self._ports.get(key) is known:
                self._note(record, known, closed, now_ms())
            is_settled = closed is not None and cluster.listening.get(key) and not self._lacks(key)
            if is_settled and not is_confirmed and self._is_judged(record):
                await asyncio.sleep(_AGAIN_AT * self._spec_of(record).update.healthy_for_s)
                known.open.clear()
                is_confirmed = True
            elif is_settled and record.workload_id in self._unsteady:
                await asyncio.sleep(_LONGEST_S)
                known.open.clear()
                if clock() - closed_at > _WATCHED_S:
                    self._unsteady.discard(record.workload_id)
            elif is_settled and (not closed or clock() - began > _UNUSED_S):
                open_before = len(known.open)
                await asyncio.sleep(_LONGEST_S)  # visitors of a port that comes and goes cause no flood
                if len(known.open) == open_before and self._ports.get(key) is known:
                    break
            else:
                closed_at = clock()
                await asyncio.sleep(_pause_s(clock() - began, is_metered=self._is_metered(record.node_uid)))
        self._followed.discard(key)

    def _is_judged(self, record: AssignmentRecord) -> bool:
        row = self._cluster.workloads.get(record.workload_id)
        return bool(
            row and row.rollout.port_check and row.rollout.active and record.version == row.rollout.newest
        )

    def _lacks(self, key: str) -> bool:
        return key in self._cluster.closed_ports and bool(self._cluster.closed_ports[key].missed)

    def _note(self, record: AssignmentRecord, known: _Ports, closed: set[int | None], now_ms: int) -> None:
        """Publish the result of a try."""
        cluster, key = self._cluster, record.assignment_id
        needed = self._before.get(record.workload_id, set()) if self._is_judged(record) else set()
        listens = not closed or (bool(known.open) and closed.isdisjoint(needed))
        if known.open and (numbers := {port for port in closed if port}):
            missed = numbers & (needed | known.visited)
            cluster.closed_ports[key] = ClosedPorts(tuple(sorted(numbers)), tuple(sorted(missed)))
        else:
            cluster.closed_ports.pop(key, None)
        if listens and not self._lacks(key):
            cluster.closed_ms.pop(key, None)
        else:
            cluster.closed_ms.setdefault(key, now_ms)
        has_begun = listens and not cluster.listening.get(key)
        if cluster.listening.get(key) and not listens:
            self._unsteady.add(record.workload_id)
        cluster.listening[key] = listens
        if has_begun:
            self._on_listening(record.workload_id)

    async def _closed(self, record: AssignmentRecord, known: _Ports) -> set[int | None] | None:
        """Try the ports that are not known to be open; return the closed ones, or ``None`` if it cannot."""
        spec, agent = self._spec_of(record), self._cluster.agents.get(record.node_uid)
        if agent is None or not is_well(record, spec, self._cluster.nodes.get(record.node_uid)):
            return None
        ports = _tried_ports(spec)
        if not ports:
            listens = self._is_reported(record)
            return None if listens is None else set() if listens else {None}
        # Without the proxy of a rootless engine, the program itself has accepted.
        is_proxied = spec.kind.needs_engine and MAPS_ROOT in agent.facts
        for port in [port for port in ports[:_MOST_PORTS] if port not in known.open]:
            try:
                async with (
                    self._turns,
                    self._open_stream(record.node_uid, PortTarget(record.assignment_id, port)) as stream,
                ):
                    if await _is_accepted(stream, is_proxied=is_proxied):
                        known.open.add(port)
            except (SwarmletError, OSError) as failure:
                if not isinstance(failure, SwarmletError) or failure.code != Code.PORT_CLOSED:
                    return None
        is_unknown = len(ports) > _MOST_PORTS and not known.open  # one of the others may be open
        return set() if is_unknown else {*ports[:_MOST_PORTS]} - known.open

    def _is_reported(self, record: AssignmentRecord) -> bool | None:
        """Return whether a replica has its own port, or any if it names none, where its node looks."""
        if record.workload_id not in self._network.directory.callers:
            return True
        ports, spec = self._network.ports_of(record), self._spec_of(record)
        if ports is None:
            return None
        return spec.port in ports if spec.port and spec.kind.has_own_network else bool(ports)


def _tried_ports(spec: WorkloadSpec) -> tuple[int | None, ...]:
    """Return the ports to connect to; nodes report none of containers that find each other on one engine."""
    is_inside = spec.together and spec.port and spec.kind.has_own_network
    return served_ports(spec) or ((spec.port,) if is_inside else ())


def _has_port(spec: WorkloadSpec) -> bool:
    return bool(spec.ports or spec.domains or spec.port)


def _pause_s(tried_s: float, *, is_metered: bool) -> float:
    """Return the seconds until the next try of a port that has been closed for ``tried_s``."""
    return min(max(tried_s / 10, _SHORTEST_S), _LONGEST_METERED_S if is_metered else _LONGEST_S)


async def _is_accepted(stream: NodeStream, *, is_proxied: bool) -> bool:
    """Return whether a connection reaches a program, and close it cleanly: programs log a reset as an error.

    The proxy of a rootless engine accepts every connection, and closes it at once when nothing listens.
    """
    here, there = socket.socketpair()
    with here, there:
        here.setblocking(False)  # noqa: FBT003 - the parameter has no name
        carrying = asyncio.ensure_future(stream.take_over(there))
        try:
            if is_proxied and await _is_closed(here):
                return False
            with contextlib.suppress(OSError):
                here.shutdown(socket.SHUT_WR)
            await asyncio.wait([carrying], timeout=_CLOSES_S)
            return True
        finally:
            carrying.cancel()
            await asyncio.gather(carrying, return_exceptions=True)


async def _is_closed(connection: socket.socket) -> bool:
    """Return whether a connection ends at once, before any byte."""
    try:
        async with asyncio.timeout(_CLOSES_S):
            return not await asyncio.get_running_loop().sock_recv(connection, 1)
    except OSError as failure:
        return not isinstance(failure, TimeoutError)
