"""Records what nodes report, one command at a time for each node.

A busy node reports each step of each replica at once, without waiting for answers. While the disk is slow,
these reports are merged: otherwise they would fill the inbox, or each cost a commit.
"""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from swarmlet.coordinator.nodes.connections import Peer
from swarmlet.coordinator.sealing.copied_values import without_copies
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.errors import SwarmletError
from swarmlet.link.messages import Observed, ObservedAck, Problem
from swarmlet.model.causes import cause_of, is_unseen
from swarmlet.model.states import AssignmentState
from swarmlet.model.workload import Observation

logger = logging.getLogger("swarmlet.coordinator.reports")

#: Rough limit on the waiting reports of one node, in bytes: far more than its replicas can cause.
MOST_WAITING: Final = 16 * 1024 * 1024
#: Size of an observation without its reason, in bytes.
_BASE_COST: Final = 400

Taken = tuple[tuple[str, int, int], ...]


class _Pending:
    """The last observation of each replica of one node."""

    def __init__(self) -> None:
        self.last: dict[tuple[str, int], Observation] = {}
        self.size = 0

    def add(self, observation: Observation) -> None:
        key = (observation.assignment_id, observation.epoch)
        before = self.last.get(key)
        if before is None or before.sequence < observation.sequence:
            self.last[key] = observation
            self.size += _cost(observation) - _cost(before)


def _cost(observation: Observation | None) -> int:
    if observation is None:
        return 0
    of_cause = len(msgspec.msgpack.encode(observation.cause)) if observation.cause else 0
    return _BASE_COST * (1 + len(observation.runs)) + len(observation.reason) + of_cause


def with_restart(cluster: ClusterState, observation: Observation) -> Observation:
    """Count a restart for a running replica that its node begins anew, as it does without its journal.

    The store takes an earlier state only with a restart, and would go on saying that the replica runs.
    """
    record = cluster.assignments.get(observation.assignment_id)
    if record and record.state is AssignmentState.RUNNING and is_unseen(observation):
        # A new agent without its engine knows only its journal, which may be older than the last report.
        is_older = observation.state is AssignmentState.PREPARING and observation.restarts == record.restarts
        return replace(observation, state=record.state) if is_older else observation
    if record is None or record.restarts or observation.restarts:
        return observation
    is_waiting = observation.state in {AssignmentState.ASSIGNED, AssignmentState.PREPARING}
    is_anew = is_waiting and record.state is AssignmentState.RUNNING
    # An agent that has restarted may first repeat an older state from its journal.
    is_later = observation.since_ms > record.state_since_ms
    return replace(observation, restarts=1) if is_anew and is_later else observation


def without_sealed(cluster: ClusterState, observation: Observation) -> Observation:
    """Return an observation without the sealed values that it may quote from commands or from programs."""
    record = cluster.assignments.get(observation.assignment_id)
    if record is None or not (observation.reason or observation.runs):
        return observation
    spec, cause, reason = (
        cluster.whole_spec(record.workload_id, record.version),
        cause_of(observation),
        observation.reason,
    )
    if cause.fields or cause.output:
        fields = {name: without_copies(value, spec) for name, value in cause.fields.items()}
        cause = replace(cause, fields=fields, output=without_copies(cause.output, spec))
    runs = tuple(replace(run, reason=without_copies(run.reason, spec)) for run in observation.runs)
    return replace(observation, reason=without_copies(reason, spec), runs=runs, cause=cause)


class Reports:
    """Collects the observations of nodes until they are on disk.

    Args:
        record: Puts observations on disk; returns the acknowledged ones.
        spawn: Starts a task that outlives its caller.
    """

    def __init__(
        self,
        record: Callable[[Peer, tuple[Observation, ...]], Awaitable[Taken]],
        spawn: Callable[[Coroutine[Any, Any, None]], object],
    ) -> None:
        self._record = record
        self._spawn = spawn
        self._waiting: dict[Peer, _Pending] = {}

    def add(self, peer: Peer, message: Observed) -> None:
        """Add a node's observations; they are acknowledged once they are on disk."""
        is_idle = peer not in self._waiting
        waiting = self._waiting.setdefault(peer, _Pending())
        for observation in message.observations:
            waiting.add(observation)
        if waiting.size > MOST_WAITING:
            logger.warning(
                "a node sent more status reports than its replicas can produce", extra={"node": peer.node_uid}
            )
            peer.hang_up("protocol")
        if is_idle:
            self._spawn(self._record_pending(peer))

    async def _record_pending(self, peer: Peer) -> None:
        """Record the waiting observations until none is left."""
        try:
            while True:
                news, self._waiting[peer] = self._waiting[peer], _Pending()
                await self._record_once(peer, tuple(news.last.values()))
                if not self._waiting[peer].last:
                    return
        except Exception:
            # A bug here must not end the connections of all other nodes.
            logger.exception("reports could not be recorded", extra={"node": peer.node_uid})
            peer.hang_up("protocol")
        finally:
            del self._waiting[peer]

    async def _record_once(self, peer: Peer, news: tuple[Observation, ...]) -> None:
        try:
            peer.send(ObservedAck(await self._record(peer, news)))
        except SwarmletError as failure:
            extra = {"node": peer.node_uid, "why": failure.what}
            logger.warning("reports could not be recorded", extra=extra)
            peer.send(Problem(failure.code, Observed.__name__))
