"""Events of a replica, and actions that the supervisor carries out for it.

Pure. ``machine.py`` defines which event may happen in which phase.
"""

from __future__ import annotations

import enum

import msgspec

from swarmlet.model.causes import NO_CAUSE, Cause
from swarmlet.model.spec import Schedule, StartOrder
from swarmlet.model.workload import Observation
from swarmlet.workloads.exit_reasons import Exit
from swarmlet.workloads.lifecycle.replica import Sight


class Timer(enum.StrEnum):
    """The purpose of a replica's timer."""

    GRACE = "grace"
    RESTART = "restart"
    ADOPT = "adopt"
    DEADLINE = "deadline"
    RUN = "run"


# ---- events


class Event(msgspec.Struct, frozen=True):
    """Base of all events of a replica."""


class Hold(Event, frozen=True):
    """The replica cannot begin yet; ``reason`` is a sentence."""

    reason: str
    cause: Cause = NO_CAUSE


class Begin(Event, frozen=True):
    """The replica may begin: there is room, and the node holds the lease where it must."""


class Rest(Event, frozen=True):
    """No run of the replica's schedule is due."""


class Refuse(Event, frozen=True):
    """This node can never run the replica."""

    reason: str
    cause: Cause = NO_CAUSE


class StopAsked(Event, frozen=True):
    """The replica has to end. ``failed`` when the node ends it for a fault, not because the cluster asked."""

    reason: str
    failed: bool = False
    cause: Cause = NO_CAUSE


class Dropped(Event, frozen=True):
    """End and remove the replica. Unless it ``is_awaited``, the cluster no longer lists it."""

    reason: str
    is_awaited: bool = False


class Relisted(Event, frozen=True):
    """The cluster lists the replica again after it was dropped."""


class Claimed(Event, frozen=True):
    """The cluster has taken over a replica that this node had started by itself, and lacks its state."""


class Renewed(Event, frozen=True):
    """The replica's schedule has new clock changes, or a run that was asked for."""

    schedule: Schedule


class Reordered(Event, frozen=True):
    """The coordinator has news about what the replica waits for."""

    order: StartOrder


class HandsOver(Event, frozen=True):
    """Whether the container of the replica stays after its end, for the next assignment."""

    is_wanted: bool


class StopDue(Event, frozen=True):
    """The stopping replicas that depend on this one have ended."""


class LeaseLapsed(Event, frozen=True):
    """This node does not hold its lease."""


class Acknowledged(Event, frozen=True):
    """The coordinator has stored the observations up to ``sequence`` on disk."""

    sequence: int


class Attempted(Event, frozen=True):
    """Base of events that belong to one attempt."""

    attempt: int


class Coming(Attempted, frozen=True):
    """A file that the replica needs is being received; ``reason`` says how much of it is here."""

    reason: str


class Prepared(Attempted, frozen=True):
    """The replica's image or directory is ready."""


class Started(Attempted, frozen=True):
    """The replica runs. ``note`` names a setting that was not applied (a limit without kernel support)."""

    note: str = ""
    cause: Cause = NO_CAUSE


class Failed(Attempted, frozen=True):
    """The replica could not be prepared or started.

    ``passing`` when the same may work later; ``waits`` when only this node or its network is at fault, so
    that the replica is tried again whatever its restart policy.
    """

    reason: str
    passing: bool = False
    waits: bool = False
    cause: Cause = NO_CAUSE


class Exited(Attempted, frozen=True):
    """The replica ended by itself or by a signal."""

    exit: Exit


class Healthy(Attempted, frozen=True):
    """The replica's health check passed for the first time in this run, or since it failed.

    ``note`` is that of :class:`Started`.
    """

    note: str = ""
    cause: Cause = NO_CAUSE


class Unhealthy(Attempted, frozen=True):
    """The replica runs and fails its health check, which only tells: the replica runs on."""

    reason: str
    cause: Cause = NO_CAUSE


class Remarked(Attempted, frozen=True):
    """The replica runs on, as healthy as before, with a fault that its user should know."""

    reason: str


class Sighted(Attempted, frozen=True):
    """The engine of the replica's container is away, or back; ``sight`` is what the node sees now."""

    sight: Sight


class ServersRead(Attempted, frozen=True):
    """These are the DNS servers that the replica would get if it started now."""

    servers: tuple[str, ...]


class GivenUp(Attempted, frozen=True):
    """The replica fails its health check, or has lost something that it needs: this node ends the run."""

    reason: str
    cause: Cause = NO_CAUSE


class Overdue(Attempted, frozen=True):
    """The replica runs for longer than its deadline allows."""


class GraceOver(Attempted, frozen=True):
    """The replica did not end within its grace."""


class RestartDue(Attempted, frozen=True):
    """The pause before the next start is over."""


class RunDue(Attempted, frozen=True):
    """The next run of the replica's schedule may be due."""


class Adopted(Attempted, frozen=True):
    """The replica was found running (or just ended) from before this agent."""

    note: str = ""
    cause: Cause = NO_CAUSE


class NotFound(Attempted, frozen=True):
    """Nothing of the replica runs any more."""


class AdoptFailed(Attempted, frozen=True):
    """The search for a running container of the replica failed."""

    reason: str


class AdoptDue(Attempted, frozen=True):
    """The next search for a running container is due."""


# ---- actions


class Action(msgspec.Struct, frozen=True):
    """Base of all actions that the supervisor carries out."""


class Journal(Action, frozen=True):
    """Write the replica to disk; the actions behind this one in the same list wait for that."""


class Observe(Action, frozen=True):
    """Report an observation to the cluster."""

    observation: Observation


class Prepare(Action, frozen=True):
    """Prepare the replica, then send Prepared or Failed."""

    attempt: int


class Start(Action, frozen=True):
    """Start the replica, then send Started or Failed, then Exited."""

    attempt: int


class Adopt(Action, frozen=True):
    """Look for a running container; then send Adopted (and Exited), NotFound or AdoptFailed."""

    attempt: int


class Cancel(Action, frozen=True):
    """Cancel the preparation."""


class Terminate(Action, frozen=True):
    """Send SIGTERM (or the signal that the image names) to all processes of the replica."""


class Kill(Action, frozen=True):
    """Send SIGKILL to all processes of the replica."""


class SetTimer(Action, frozen=True):
    """Send the timer's event with ``attempt`` after ``delay`` seconds."""

    timer: Timer
    attempt: int
    delay: float


class Clean(Action, frozen=True):
    """Remove the dead container of an ended replica; keep the replica's files and output."""


class Remove(Action, frozen=True):
    """Remove everything of the replica from the node."""


class Forget(Action, frozen=True):
    """Remove the replica from the journal."""
