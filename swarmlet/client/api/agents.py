"""The routes of the update that gives nodes the cluster's agent."""

from __future__ import annotations

from typing import TYPE_CHECKING

from swarmlet.client.transport import Routes
from swarmlet.model.node_updates import NodeUpdateView

if TYPE_CHECKING:
    from swarmlet.model.node_updates import NodeUpdateRequest


class AgentsRoutes(Routes):
    """One method for each route; all raise as :meth:`~swarmlet.client.transport.Transport.change`."""

    def status(self) -> NodeUpdateView:
        """Return the progress of the last update."""
        return self._transport.get(NodeUpdateView, "/v1/agents/update")

    def update(self, request: NodeUpdateRequest) -> NodeUpdateView:
        """Begin an update, or show what it would do."""
        return self._transport.change(NodeUpdateView, "POST", "/v1/agents/update", request)

    def stop(self) -> NodeUpdateView:
        """Stop the update."""
        return self._transport.change(NodeUpdateView, "POST", "/v1/agents/update/stop")

    def retry(self) -> NodeUpdateView:
        """Go on with an update that has halted."""
        return self._transport.change(NodeUpdateView, "POST", "/v1/agents/update/retry")
