"""The routes of domains."""

from __future__ import annotations

from typing import TYPE_CHECKING

from swarmlet.client.transport import Routes
from swarmlet.model.views import DomainList

if TYPE_CHECKING:
    from swarmlet.model.people import DashboardRequest
    from swarmlet.model.requests import ProxyRequest


class DomainsRoutes(Routes):
    """One method for each route; all raise as :meth:`~swarmlet.client.transport.Transport.change`."""

    def list(self) -> DomainList:
        """Return the domains, and their proxy."""
        return self._transport.get(DomainList, "/v1/domains")

    def set_proxy(self, request: ProxyRequest) -> DomainList:
        """Start the proxy or change its options, without waiting until it serves."""
        return self._transport.change(DomainList, "POST", "/v1/domains/proxy", request)

    def set_dashboard(self, request: DashboardRequest) -> DomainList:
        """Give the dashboard a domain, or take it away."""
        return self._transport.change(DomainList, "POST", "/v1/cluster/dashboard", request)
