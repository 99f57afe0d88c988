"""The route of domains."""

from __future__ import annotations

from swarmlet.client.transport import Routes
from swarmlet.model.views import DomainList


class DomainsRoutes(Routes):
    """One method for each route; all raise as :meth:`~swarmlet.client.transport.Transport.change`."""

    def list(self) -> DomainList:
        """Return the domains, and their proxy."""
        return self._transport.get(DomainList, "/v1/domains")
