"""States of tokens, workloads and assignments; ``membership.py`` has those of nodes."""

from __future__ import annotations

import enum


class TokenState(enum.StrEnum):
    """Whether a token can be used, and why not."""

    USABLE = "usable"
    USED_UP = "used-up"
    EXPIRED = "expired"
    REVOKED = "revoked"


class WorkloadState(enum.StrEnum):
    """The state of a workload, derived from its replicas."""

    PENDING = "pending"  # at least one replica has no node, and the reason says why
    STARTING = "starting"  # some replicas are being placed or prepared
    SCHEDULED = "scheduled"  # it is assigned to its node, and the reason says when it runs next
    RUNNING = "running"  # every replica runs, or succeeded while others still run
    STOPPING = "stopping"  # it was asked to stop, and not all replicas are known to have ended
    SUCCEEDED = "succeeded"  # every replica ended with exit code 0
    FAILED = "failed"  # every replica ended, at least one of them with a failure
    STOPPED = "stopped"  # it ended because somebody stopped it


#: Final states of a workload.
FINISHED: frozenset[WorkloadState] = frozenset(
    {WorkloadState.SUCCEEDED, WorkloadState.FAILED, WorkloadState.STOPPED}
)


class AssignmentState(enum.StrEnum):
    """Observed state of one assignment, in the order of its changes."""

    ASSIGNED = "assigned"  # chosen by the scheduler, not yet accepted by the node
    PREPARING = "preparing"  # the node pulls the image or prepares the directory
    RUNNING = "running"
    STOPPING = "stopping"
    SUCCEEDED = "succeeded"
    FAILED = "failed"
    STOPPED = "stopped"  # ended because the cluster stopped it
    LOST = "lost"  # the node's lease lapsed while it was not known to have ended


TERMINAL: frozenset[AssignmentState] = frozenset(
    {AssignmentState.SUCCEEDED, AssignmentState.FAILED, AssignmentState.STOPPED, AssignmentState.LOST}
)
