"""Describes the coordinators of a group for people, as this one sees them."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from typing import Final, NamedTuple

from msgspec import UNSET

from swarmlet import __version__
from swarmlet._native import Quorum
from swarmlet.coordinator.group.leader_health import DISK_FULL, ENDING, Report
from swarmlet.coordinator.group.leadership import Leadership
from swarmlet.coordinator.group.votes import bears
from swarmlet.coordinator.peers.addresses import AddressExchange
from swarmlet.coordinator.peers.connections import Peers
from swarmlet.coordinator.peers.peer_client import OtherCoordinators
from swarmlet.coordinator.peers.voter_connections import Ballots
from swarmlet.coordinator.peers.voting_nodes import VotingNodes
from swarmlet.coordinator.peers.watchdog import Watchdog
from swarmlet.model.coordinators import CoordinatorList, CoordinatorView, Part, state_of_group

#: Coordinators that a group needs to survive the failure of one.
_SAFE: Final = 3


class Listing(NamedTuple):
    """The sources of the list; ``versions`` has the version of each coordinator that has connected."""

    own: int
    quorum: Quorum
    leadership: Leadership
    others: OtherCoordinators
    peers: Peers
    ballots: Ballots
    voting_nodes: VotingNodes
    watchdog: Watchdog
    versions: Mapping[int, str]
    places: AddressExchange

    def members(self, called: Callable[[str], str]) -> CoordinatorList:
        """Return all members; ``called`` returns the name of a node."""
        answering = self.peers.heard() | self.ballots.answering() | {self.own}
        reports = {**self.peers.reports(), self.own: self.watchdog.report()}
        status = self.quorum.status()
        matched = {number: status.get(f"matched:{number}") for number in answering}
        matched[self.own] = status["last"] if self.watchdog.decides else None
        items = [
            CoordinatorView(
                name=record.name,
                part=self._part(number, reports.get(number), answers=number in answering),
                answers=number in answering,
                behind=None if (entry := matched.get(number)) is None else status["last"] - entry,
                api=record.api,
                endpoints=record.endpoints,
                added_ms=record.added_ms,
                version=__version__ if number == self.own else self.versions.get(number, ""),
                trouble=reports[number].trouble if number in reports else "",
                new_api=(number == self.own and self.places.unrecorded()) or UNSET,
            )
            for number, record in self.others.records.items()
        ]
        votes = self.leadership.voters
        full = {number for number, report in reports.items() if report.trouble == DISK_FULL}
        return CoordinatorList(
            items=(*items, *self.voting_nodes.listed(called)),
            bears=bears(len(votes), len(votes & answering - full)),
            decides=any(member.part is Part.LEADS and member.answers for member in items),
        )

    def _part(self, number: int, report: Report | None, *, answers: bool) -> Part:
        """Return the role of a coordinator; an elected one that is known not to decide does not lead."""
        may_decide = not answers or (report is not None and report.decides)
        if number == self.leadership.role.leader and may_decide:
            return Part.LEADS
        return Part.VOTES if number in self.leadership.voters else Part.FOLLOWS


def select_full_disks(group: CoordinatorList, before: Collection[str]) -> list[CoordinatorView]:
    """Return the members with a full disk; ``before`` names those that had one at the last look.

    A coordinator stops answering once its reserve is used up, and then cannot say why.
    """
    return [
        member
        for member in group.items
        if member.trouble == DISK_FULL
        or (member.name in before and (not member.answers or member.trouble == ENDING))
    ]


def notes_of(group: CoordinatorList, full: Collection[CoordinatorView]) -> tuple[str, ...]:
    """Return a warning when something is wrong with the coordinators, other than the ``full`` disks."""
    are_well = all(member in full or (member.answers and not member.trouble) for member in group.items)
    is_safe = group.bears or full or len(group.items) < _SAFE
    return () if are_well and is_safe else (f"coordinators: {state_of_group(group)}",)
