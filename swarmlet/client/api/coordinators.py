"""The routes of the coordinators of a cluster."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from swarmlet.client.transport import Routes, part, query_of
from swarmlet.model.coordinator_updates import PreparedView, ProgramList
from swarmlet.model.coordinators import CoordinatorList, EnteredView

if TYPE_CHECKING:
    from swarmlet.model.coordinator_updates import ProgramRequest
    from swarmlet.model.coordinators import EnterRequest, LeadRequest, VoteRequest


class CoordinatorsRoutes(Routes):
    """One method for each route; all raise as :meth:`~swarmlet.client.transport.Transport.change`."""

    def list(self) -> CoordinatorList:
        """Return the coordinators, and the nodes that vote."""
        return self._transport.get(CoordinatorList, "/v1/coordinators")

    def programs(self) -> ProgramList:
        """Return the version of each coordinator."""
        return self._transport.get(ProgramList, "/v1/coordinators/programs")

    def update(self, name: str, request: ProgramRequest) -> PreparedView:
        """Give a coordinator another version."""
        return self._transport.change(PreparedView, "POST", f"/v1/coordinators/{part(name)}/update", request)

    def copy(self) -> Iterator[bytes]:
        """Yield a copy of the database, for a new coordinator."""
        return self._transport.stream("/v1/coordinators/copy")

    def prepare_group(self) -> CoordinatorList:
        """Prepare a single coordinator for others."""
        return self._transport.change(CoordinatorList, "POST", "/v1/coordinators/group")

    def hand_over(self, request: LeadRequest) -> CoordinatorList:
        """Let another coordinator lead."""
        return self._transport.change(CoordinatorList, "POST", "/v1/coordinators/lead", request)

    def add_voter(self, request: VoteRequest) -> CoordinatorList:
        """Let a node vote."""
        return self._transport.change(CoordinatorList, "POST", "/v1/coordinators/votes", request)

    def add(self, request: EnterRequest) -> EnteredView:
        """Add a coordinator."""
        return self._transport.change(EnteredView, "POST", "/v1/coordinators", request)

    def remove(self, name: str, *, by: str | None = None) -> CoordinatorList:
        """Remove a coordinator; the one named in ``by`` gets its vote."""
        return self._transport.change(
            CoordinatorList, "DELETE", f"/v1/coordinators/{part(name)}", **query_of(by=by)
        )
