"""The routes of fleets, and of the values that they fill in on each node."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from swarmlet.client.transport import Routes, part, query_of
from swarmlet.model.fleets import FleetView, NodeValuesView, PinRequest, VariablesRequest

if TYPE_CHECKING:
    from swarmlet.model.requests import SecretRequest


class FleetsRoutes(Routes):
    """One method for each route; all raise as :meth:`~swarmlet.client.transport.Transport.change`."""

    def get(
        self, app: str, *, state: str | None = None, limit: int | None = None, where: Sequence[str] = ()
    ) -> FleetView:
        """Return a fleet with its devices in some states, or in ``all``; by default those that do not run.

        With conditions such as ``ring==test`` it has only the devices that meet them.
        """
        query = query_of(state=state, limit=limit, where=",".join(where) or None)
        return self._transport.get(FleetView, f"/v1/fleets/{part(app)}", **query)

    def pause(self, app: str) -> FleetView:
        """Admit no further device to the rollout of a fleet."""
        return self._transport.change(FleetView, "POST", f"/v1/fleets/{part(app)}/pause")

    def resume(self, app: str) -> FleetView:
        """Let the rollout of a fleet reach all devices."""
        return self._transport.change(FleetView, "POST", f"/v1/fleets/{part(app)}/resume")

    def pin(self, app: str, node: str, request: PinRequest) -> FleetView:
        """Keep one device at a revision."""
        return self._transport.change(FleetView, "PUT", f"/v1/fleets/{part(app)}/pins/{part(node)}", request)

    def unpin(self, app: str, node: str) -> FleetView:
        """Let a pinned device follow its fleet again."""
        return self._transport.change(FleetView, "DELETE", f"/v1/fleets/{part(app)}/pins/{part(node)}")

    def values(self, node: str) -> NodeValuesView:
        """Return the variables of a node, the names of its own secrets, and its fleets."""
        return self._transport.get(NodeValuesView, f"/v1/nodes/{part(node)}/values")

    def set_variables(self, node: str, request: VariablesRequest) -> NodeValuesView:
        """Set and remove variables of a node."""
        return self._transport.change(NodeValuesView, "PATCH", f"/v1/nodes/{part(node)}/variables", request)

    def set_secret(self, node: str, name: str, request: SecretRequest) -> NodeValuesView:
        """Give a node its own value of a secret."""
        return self._transport.change(
            NodeValuesView, "PUT", f"/v1/nodes/{part(node)}/secrets/{part(name)}", request
        )

    def remove_secret(self, node: str, name: str) -> NodeValuesView:
        """Remove a node's own value of a secret."""
        return self._transport.change(
            NodeValuesView, "DELETE", f"/v1/nodes/{part(node)}/secrets/{part(name)}"
        )
