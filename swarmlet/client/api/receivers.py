"""The routes of the receivers of notifications; no answer has a URL."""

from __future__ import annotations

from swarmlet.client.transport import Routes, part
from swarmlet.model.notifications import ReceiverList, ReceiverRequest, ReceiverView


class ReceiversRoutes(Routes):
    """One method for each route; all raise as :meth:`~swarmlet.client.transport.Transport.change`."""

    def list(self) -> ReceiverList:
        """Return the receivers."""
        return self._transport.get(ReceiverList, "/v1/receivers")

    def put(self, name: str, request: ReceiverRequest) -> ReceiverView:
        """Add or replace a receiver."""
        return self._transport.change(ReceiverView, "PUT", f"/v1/receivers/{part(name)}", request)

    def remove(self, name: str) -> ReceiverList:
        """Remove a receiver; return the others."""
        return self._transport.change(ReceiverList, "DELETE", f"/v1/receivers/{part(name)}")

    def send_trial(self, name: str) -> ReceiverView:
        """Send a receiver a trial; the answer has its ``failure``."""
        return self._transport.change(ReceiverView, "POST", f"/v1/receivers/{part(name)}/trial")
