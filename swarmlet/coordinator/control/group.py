"""What operations need of the other coordinators; ``peers/group.py`` provides it."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Protocol

from swarmlet.clock import Clock
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.model.coordinator_updates import ProgramRequest, ProgramStatus
from swarmlet.model.coordinators import CoordinatorList, CoordinatorRecord


class Files(Protocol):
    """The uploaded files on all coordinators."""

    def offer(self, digest: str) -> None:
        """Let the others fetch a new file early."""

    async def spread(self, digests: Iterable[str]) -> None:
        """Return once enough coordinators have these files to decide."""

    async def fetch(self, digests: Collection[str], sources: Collection[CoordinatorRecord]) -> None:
        """Fetch the missing ones of these files, as far as a source has them."""


class Membership(Protocol):
    """Who is a coordinator, and who leads."""

    async def enter(self, name: str, api: str, endpoints: tuple[str, ...]) -> CoordinatorRecord:
        """Add another machine as a coordinator without a vote."""

    async def hand_over(self, name: str | None) -> None:
        """Let another coordinator lead."""


class Programs(Protocol):
    """The versions of the other coordinators."""

    async def statuses(self) -> dict[str, ProgramStatus]:
        """Return the status of each one that answers, by name."""

    async def give(self, name: str, request: ProgramRequest) -> bool:
        """Pass a request for another version on."""


class Group(Protocol):
    """The coordinators of a cluster that has several, as their leader sees them."""

    #: Encrypts the keys in copies for new coordinators.
    passphrase: str

    @property
    def files(self) -> Files:
        """Their files."""

    @property
    def membership(self) -> Membership:
        """Their list."""

    @property
    def programs(self) -> Programs:
        """Their versions."""

    def own_name(self) -> str:
        """Return the name of this coordinator."""

    def others(self) -> tuple[CoordinatorRecord, ...]:
        """Return the other coordinators."""

    def listed(self) -> CoordinatorList:
        """Return all members."""

    async def let_vote(self, name: str, cluster: ClusterState, clock: Clock) -> None:
        """Let a node vote without being a coordinator."""

    async def remove(self, name: str, cluster: ClusterState, by: str | None) -> None:
        """Remove a coordinator, whose vote goes to ``by``, or take the vote from a node."""
