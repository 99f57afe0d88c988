"""Records, requests and views of the coordinators of a cluster. Pure values."""

from __future__ import annotations

import enum
from typing import Annotated

import msgspec
from msgspec import Meta

from swarmlet.model.responses import View

#: The default port for other machines.
API_PORT = 7947
#: The trouble of a coordinator with a full disk, as it reports it, and the consequence for a leader.
DISK_FULL = "its disk is full"
NO_ROOM = "nothing new starts until disk space is freed"
_NAME = {"takes": "a name of lowercase letters, digits and inner hyphens, at most 63 characters"}
_ADDRESS = {"takes": "HOST:PORT, at most 261 characters"}
Address = Annotated[str, Meta(min_length=3, max_length=261, extra=_ADDRESS)]


class CoordinatorRecord(msgspec.Struct, frozen=True):
    """One coordinator.

    Attributes:
        number: The id of the coordinator among the others; it is never used again.
        name: The name for people: that of its machine.
        api: The address for the other coordinators, ``HOST:PORT``.
        endpoints: The addresses for nodes while the coordinator leads.
        added_ms: The time at which the coordinator was added, as Unix milliseconds.
    """

    number: int
    name: str
    api: str
    endpoints: tuple[str, ...]
    added_ms: int


class VoterRecord(msgspec.Struct, frozen=True):
    """A node that stores the coordinators' log without reading it, and votes where a vote is missing.

    Attributes:
        number: The id of the node among the coordinators; no other member ever gets it.
        node_uid: The id of the node.
        asked: Whether a user chose the node; otherwise the cluster did, and releases it when it is not
            needed.
        added_ms: The time at which the node was added, as Unix milliseconds.
    """

    number: int
    node_uid: str
    asked: bool
    added_ms: int


class Part(enum.StrEnum):
    """The role of a coordinator."""

    LEADS = "leads"
    VOTES = "votes"  # stores everything, and votes on the leader
    FOLLOWS = "follows"  # stores everything, and votes once there is a second coordinator without a vote
    ONLY_VOTES = "only-votes"  # a node that votes on the leader, and can read nothing
    WAITS = "waits"  # a node that votes once a vote is missing


#: The roles of nodes.
OF_NODES = frozenset({Part.ONLY_VOTES, Part.WAITS})


class CoordinatorView(View, frozen=True, kw_only=True):
    """One coordinator in the view of the leader.

    ``behind`` counts the changes that the coordinator has not received; ``None`` while it does not answer.
    ``trouble`` says why it leads only if no other one can, such as a full disk or a wrong clock.
    ``new_api`` is the address of the answering coordinator while the others know it at ``api``.
    """

    name: str
    part: Part
    answers: bool
    behind: int | None
    api: str
    endpoints: tuple[str, ...]
    added_ms: int
    version: str = ""
    trouble: str = ""
    new_api: str | msgspec.UnsetType = msgspec.UNSET


class CoordinatorList(View, frozen=True, kw_only=True):
    """All coordinators; the cluster keeps deciding while at most ``bears`` of them fail together."""

    items: tuple[CoordinatorView, ...]
    bears: int
    #: Whether the coordinators share a log; a coordinator that never had others has no log.
    together: bool = True
    #: Whether one of them leads and answers users and nodes.
    decides: bool = True


def is_odd(group: CoordinatorList) -> bool:
    """Return whether the coordinators need no node to vote with them."""
    return sum(member.part not in OF_NODES for member in group.items) % 2 == 1


def state_of_group(group: CoordinatorList) -> str:
    """Return a sentence about the coordinators' troubles, and the failures that they can survive."""
    troubles = (
        f"{member.name} is the leader only {'because' if member.part is Part.LEADS else 'if'} no other"
        f" coordinator can be: {member.trouble}; "
        for member in group.items
        if member.trouble
    )
    return "".join(troubles) + _survival(group)


def _survival(group: CoordinatorList) -> str:
    coordinators = [member for member in group.items if member.part not in OF_NODES]
    away = [
        f"{'the node ' if member.part in OF_NODES else ''}{member.name}"
        for member in group.items
        if not member.answers
    ]
    down = f"{', '.join(away)} {'does' if len(away) == 1 else 'do'} not respond; " if away else ""
    votes = [member.answers for member in group.items if member.part not in {Part.FOLLOWS, Part.WAITS}]
    if not any(member.part is Part.LEADS and member.answers for member in coordinators):
        if 2 * sum(votes) > len(votes):
            choice = (
                "the remaining coordinators elect a leader if they can reach each other; check again in a"
                " few seconds"
            )
            return f"the cluster has no leader: {down}{choice}"
        if moved := next((member for member in coordinators if member.new_api), None):
            return (
                f"the cluster has no leader: {down}{moved.name} now has the address {moved.new_api}, but the"
                f" other coordinators expect it at {moved.api}; workloads keep running. Coordinators on the"
                " same network find each other by broadcast within seconds; otherwise restore their old"
                " addresses, or continue with only this coordinator:  stratoswarm cluster recover"
            )
        return (
            f"the cluster has no leader: {down}no changes are possible until more than half of the voting"
            " members respond, and workloads keep running; start the missing members, or if they are lost"
            " permanently:  stratoswarm cluster recover"
        )
    if any(member.part is Part.LEADS and member.trouble == DISK_FULL for member in coordinators):
        return f"{down}{NO_ROOM}, and workloads keep running; free some space"
    return _bearable(group, down, len(coordinators))


def _bearable(group: CoordinatorList, down: str, coordinators: int) -> str:
    """Return the failures that a group with a leader survives; ``down`` names the members that are away."""
    if group.bears:
        which = "another" if down else "any"
        failures = f"{which} one fails" if group.bears == 1 else f"{which} {group.bears} fail together"
        return f"{down}the cluster stays available when {failures}"
    if coordinators == 1:
        return (
            "if this coordinator fails, workloads keep running and no changes are possible; next:"
            " stratoswarm cluster members add"
        )
    if len(group.items) == 2:
        return (
            f"{down}the cluster needs a third voting member to stay available when one fails; a node can be"
            " that member: stratoswarm cluster members add NODE --votes-only"
        )
    names = ", ".join(member.name for member in group.items if member.part in {Part.FOLLOWS, Part.WAITS})
    if names and not down and not any(member.trouble for member in group.items):
        return (
            "the cluster survives one failure as soon as three members vote, usually within seconds; not"
            f" voting yet: {names}"
        )
    return (
        f"{down}if another member fails, workloads keep running and no changes are possible until it is back"
    )


class EnterRequest(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """``POST /v1/coordinators``: add a machine as a coordinator; fields as in :class:`CoordinatorRecord`."""

    name: Annotated[str, Meta(pattern=r"\A[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?\Z", extra=_NAME)]
    api: Address
    endpoints: Annotated[tuple[Address, ...], Meta(min_length=1, max_length=4)]


class LeadRequest(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """``POST /v1/coordinators/lead``: the next leader; by default the coordinator with the newest log."""

    name: str | None = None


class VoteRequest(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """``POST /v1/coordinators/votes``: the node that should vote."""

    node: Annotated[str, Meta(min_length=1, max_length=63, extra={"takes": "the name of a node"})]


class EnteredView(View, frozen=True, kw_only=True):
    """The response to a new coordinator: its number, and the passphrase of the copy that it requests."""

    number: int
    name: str
    cluster: str
    passphrase: str
