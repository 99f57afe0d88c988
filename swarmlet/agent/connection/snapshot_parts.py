"""Joins the parts of a snapshot, and skips assignments that this agent cannot read. Pure."""

from __future__ import annotations

import msgspec

from swarmlet.link.messages import MOST_ASSIGNMENTS, Desired, Switch
from swarmlet.model.states import AssignmentState
from swarmlet.model.workload import Assignment, Observation


class Pieces:
    """Puts the parts of a snapshot together."""

    def __init__(self) -> None:
        self._held: list[Desired] = []

    def add(self, part: Desired) -> Desired | None:
        """Return the complete snapshot once its last part was received.

        Raises:
            ValueError: A part is missing, or there are too many assignments.
        """
        if part.part == 1 or (self._held and self._held[0].generation != part.generation):
            self._held.clear()
        self._held.append(part)
        if part.part != len(self._held):
            raise ValueError("a part of the coordinator's list of workloads is missing")
        if sum(len(piece.assignments) for piece in self._held) > MOST_ASSIGNMENTS:
            raise ValueError(f"the coordinator sent more than {MOST_ASSIGNMENTS} replicas for this node")
        if part.more:
            return None
        assignments = tuple(assignment for piece in self._held for assignment in piece.assignments)
        self._held.clear()
        return msgspec.structs.replace(part, assignments=assignments)


class _RawDesired(msgspec.Struct, frozen=True, tag_field="t", tag="desired"):
    """A ``Desired`` whose assignments are not decoded."""

    generation: int
    base: int
    full: bool
    assignments: tuple[msgspec.Raw, ...]
    removed: tuple[str, ...] = ()
    more: bool = False
    part: int = 0
    switches: tuple[Switch, ...] | msgspec.UnsetType = msgspec.UNSET


class _AssignmentHead(msgspec.Struct, frozen=True):
    """The fields that every assignment has."""

    assignment_id: str
    epoch: int
    stop: bool = False


def salvage(payload: bytes, now_ms: int) -> tuple[Desired, tuple[Observation, ...]]:
    """Decode a desired state without the assignments that this agent cannot read.

    Args:
        payload: A control message that could not be decoded.
        now_ms: Cluster time in Unix milliseconds.

    Returns:
        The other assignments, and an observation for each unreadable one.

    Raises:
        msgspec.MsgspecError: The message is no desired state, or other parts of it cannot be read.
    """
    sealed = msgspec.msgpack.decode(payload, type=_RawDesired)
    readable: list[Assignment] = []
    unread: list[Observation] = []
    for raw in sealed.assignments:
        try:
            readable.append(msgspec.msgpack.decode(raw, type=Assignment))
        except msgspec.ValidationError as fault:
            label = msgspec.msgpack.decode(raw, type=_AssignmentHead)
            state = AssignmentState.STOPPED if label.stop else AssignmentState.FAILED
            reason = f"this node's agent is too old for this workload ({str(fault)[:200]}): update the agent"
            # The journal has no number for this assignment, so time is used: later observations have a higher
            # number.
            unread.append(Observation(label.assignment_id, label.epoch, now_ms, state, now_ms, reason))
    return Desired(**msgspec.structs.asdict(sealed) | {"assignments": tuple(readable)}), tuple(unread)
