"""A replica: one assignment on this node and its progress. Values only; ``machine.py`` has the rules."""

from __future__ import annotations

import enum
from typing import NamedTuple

import msgspec
from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from swarmlet.errors import Code
from swarmlet.model.causes import NO_CAUSE, Cause, CauseKind, cause_of
from swarmlet.model.runs import Ran
from swarmlet.model.states import AssignmentState
from swarmlet.model.workload import Assignment, Observation

#: Observation numbers reserved by one journal write. A crash skips at most this many.
RESERVE = 64


class Phase(enum.StrEnum):
    """The phase of a replica, in more detail than the cluster receives."""

    ADOPTING = "adopting"  # may still run from before this agent, which looks for it
    WAITING = "waiting"  # accepted; waits for room, for the lease or for its predecessor's end
    PREPARING = "preparing"  # its image or directory is being prepared
    STARTING = "starting"
    RUNNING = "running"
    BACKING_OFF = "backing-off"  # ended; starts again when its pause is over
    RESTING = "resting"  # between two runs of its schedule
    STOPPING = "stopping"  # SIGTERM was sent, the grace runs
    KILLING = "killing"  # SIGKILL was sent
    ENDED = "ended"


#: Phases in which nothing of a run can have begun.
IDLE: frozenset[Phase] = frozenset({Phase.WAITING, Phase.PREPARING, Phase.BACKING_OFF, Phase.RESTING})
#: Phases in which a replica uses part of what the node lends.
OCCUPYING: frozenset[Phase] = frozenset(Phase) - {Phase.WAITING, Phase.RESTING, Phase.ENDED}


class Sight(enum.StrEnum):
    """How much a node sees of a run."""

    WATCHED = ""  # it will learn of the end at once
    ALIVE = "alive"  # it sees the container's processes
    GONE = "gone"  # it sees that they have ended
    UNKNOWN = "unknown"


_SEEN = {
    Sight.ALIVE: "the container is still running",
    Sight.GONE: "the container has exited",
    Sight.UNKNOWN: "the container's state is unknown",
}


class Now(NamedTuple):
    """The moment of an event.

    ``boot`` is seconds on the boot clock, ``ms`` cluster time in Unix milliseconds, ``jitter`` a number from
    0 to 1 drawn for this event.
    """

    boot: float
    ms: int
    jitter: float = 0.5


class Key(NamedTuple):
    """One epoch of one assignment."""

    assignment_id: str
    epoch: int


class Ending(msgspec.Struct, frozen=True, omit_defaults=True):
    """The final state and reason to report for a replica that is being stopped."""

    state: AssignmentState
    reason: str
    cause: Cause = NO_CAUSE


class Rota(msgspec.Struct, frozen=True, omit_defaults=True):
    """The progress of a replica in its schedule; each run is named by its time in Unix seconds.

    Attributes:
        seen: The last run that began or was left out.
        due: The run that is about to begin, or runs now; 0 between two runs.
        last: The result of the previous run.
        runs: Runs that the cluster has not confirmed.
    """

    seen: int = 0
    due: int = 0
    last: str = ""
    runs: tuple[Ran, ...] = ()


class Replica(msgspec.Struct, frozen=True, omit_defaults=True):
    """One assignment and its progress, as the journal stores it.

    Attributes:
        attempt: Number of the attempt; events of earlier attempts are ignored.
        sequence: Number of the last observation.
        reserved: The highest number that may have been used; it is on disk before any of them is used.
        failures: Number of quick ends in a row; it sets the pause before the next restart.
        started: Boot clock of the last start, in seconds; 0 when nothing was started, or when it is unknown.
        ending: Set once the replica is asked to end.
        suspended: The replica ends, and starts again once this node holds its lease.
        leaving: The cluster no longer wants the replica here; it is removed after its end.
        recovered: The replica was read from the journal, so it waits until failures that may pass are over.
        acknowledged: The newest observation that the coordinator has on disk.
        obstacle: Why the last attempt to start failed; reported until the replica runs.
        failed: Number of failed runs.
        failing: Why this node ends the current run as failed.
        healthy_ms: The cluster time since when its health check passes.
        rota: The replica's progress in its schedule, if it has one.
        step: The number of the step that starts or runs in place of the program, from 1; else 0.
        outlasts: The replica is stopping, and gets its signal after those that depend on it have ended.
        cause: The cause of ``reason``; ``obstacle_cause`` and ``failing_cause`` are those of the other two.
        sight: What the node sees of the run; without the engine, the cluster gets that as the reason.
        servers: The DNS servers of the node at the start of the run, once they are read.
        old_dns: A sentence while the node uses none of them; the cluster gets it as a reason.
    """

    assignment: Assignment
    phase: Phase = Phase.WAITING
    attempt: int = 0
    sequence: int = 0
    reserved: int = RESERVE
    state: AssignmentState = AssignmentState.ASSIGNED
    since_ms: int = 0
    reason: str = ""
    exit_code: int | None = None
    restarts: int = 0
    failures: int = 0
    started: float = 0.0
    ending: Ending | None = None
    suspended: bool = False
    leaving: bool = False
    recovered: bool = False
    acknowledged: int = 0
    obstacle: str = ""
    failed: int = 0
    failing: str = ""
    healthy_ms: int | None = None
    rota: Rota = Rota()
    step: int = 0
    outlasts: bool = False
    cause: Cause | UnsetType = UNSET
    obstacle_cause: Cause = NO_CAUSE
    failing_cause: Cause = NO_CAUSE
    sight: Sight = Sight.WATCHED
    servers: tuple[str, ...] | None = None
    old_dns: str = ""

    @property
    def key(self) -> Key:
        """Return the assignment's id and epoch."""
        return Key(self.assignment.assignment_id, self.assignment.epoch)

    @property
    def ended(self) -> bool:
        """Return whether the replica has ended for good."""
        return self.phase is Phase.ENDED

    def observation(self) -> Observation:
        """Return the observation of the replica for the cluster."""
        reason, cause = self.reason, self.cause
        is_running = self.state is AssignmentState.RUNNING
        if self.sight:
            reason = f"the node's container engine is not responding, and {_SEEN[self.sight]}"
            known = cause_of(self) if is_running and self.sight is Sight.ALIVE else Cause(CauseKind.UNSEEN)
            cause = replace(known, code=Code.ENGINE_MISSING)
        elif self.old_dns and is_running and not cause_of(self).kind:
            reason = "; ".join(filter(None, (self.old_dns, reason)))
            cause = replace(cause_of(self), kind=CauseKind.OLD_DNS)
        return Observation(
            assignment_id=self.assignment.assignment_id,
            epoch=self.assignment.epoch,
            sequence=self.sequence,
            state=self.state,
            since_ms=self.since_ms,
            reason=reason,
            exit_code=self.exit_code,
            restarts=self.restarts,
            healthy_ms=self.healthy_ms,
            runs=self.rota.runs,
            cause=cause,
        )
