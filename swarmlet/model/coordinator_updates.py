"""Requests and views of the update of coordinators, and which of them may restart for it. Pure."""

from __future__ import annotations

from typing import Annotated

import msgspec
from msgspec import Meta

from swarmlet.model.coordinators import OF_NODES, CoordinatorList, Part
from swarmlet.model.releases import Release, is_higher
from swarmlet.model.responses import View
from swarmlet.model.updates import SETTLE_S, TRIAL_S, UpdateStatus

PROGRAM = "stratoswarm"


class ProgramRequest(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """``POST /v1/coordinators/{name}/update``: another version for one coordinator.

    Attributes:
        releases: The files of one version, which are uploaded as content: coordinators and agents.
        attempt: With an id the coordinator starts that version, and names the id if it has gone back.
            Without one it only gets the version ready.
        trial_s: Seconds in which the new version has to serve, or to find the other coordinators.
    """

    releases: Annotated[
        tuple[Release, ...], Meta(min_length=1, max_length=8, extra={"takes": "1 to 8 files"})
    ]
    attempt: Annotated[str, Meta(max_length=64, extra={"takes": "a string of at most 64 characters"})] = ""
    trial_s: Annotated[int, Meta(ge=2 * SETTLE_S, le=3600)] = TRIAL_S


class PreparedView(View, frozen=True, kw_only=True):
    """Whether a coordinator has done what a request asks; until then the client repeats the request."""

    done: bool


class ProgramStatus(msgspec.Struct, frozen=True):
    """The version of one coordinator, whether it takes updates, and the keys that may sign them."""

    version: str
    updates: UpdateStatus
    keys: tuple[str, ...] = ()


class ProgramList(View, frozen=True, kw_only=True):
    """The coordinators, and by name the status of each that answers."""

    group: CoordinatorList
    programs: dict[str, ProgramStatus]


def lacking(programs: ProgramList, version: str) -> list[str]:
    """Return the coordinators that are not known to have a version, in the order of their update."""
    members = sorted(
        (member for member in programs.group.items if member.part not in OF_NODES),
        key=lambda member: (member.part is Part.LEADS, member.part is Part.VOTES, member.name),
    )
    known = programs.programs
    return [
        member.name
        for member in members
        if member.name not in known or is_higher(version, known[member.name].version)
    ]


def obstacle(programs: ProgramList, name: str) -> str:
    """Return why a coordinator must not restart now; an empty text when it may."""
    group, known = programs.group, programs.programs
    parts = {member.name: member.part for member in group.items if member.part not in OF_NODES}
    if tried := [other for other, status in known.items() if status.updates.on_trial and other != name]:
        return f"{tried[0]} is still testing a new version"
    if len(parts) == 1 or parts[name] is Part.FOLLOWS:
        return ""
    votes = [member for member in group.items if member.part not in {Part.FOLLOWS, Part.WAITS}]
    away = [
        member.name
        for member in votes
        if not member.answers or (member.part not in OF_NODES and member.name not in known)
    ]
    if parts[name] is Part.LEADS:
        return "it is the leader, and another coordinator must take over first"
    left = len(votes) - len({*away, name})
    if 2 * left > len(votes):
        return ""
    silent = f" ({', '.join(away)} did not respond)" if away else ""
    return f"only {left} of the {len(votes)} voting members would be left{silent}"
