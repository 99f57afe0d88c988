"""Lists the domains of the cluster, and sets that of the dashboard."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from swarmlet.coordinator.control.context import Context, Services
from swarmlet.coordinator.control.deployments.domain_claims import holder_of
from swarmlet.coordinator.store.commands import SetDashboardDomain
from swarmlet.errors import invalid_request
from swarmlet.manifests.domains import normal_name
from swarmlet.model.people import DashboardRequest
from swarmlet.model.views import DomainList

if TYPE_CHECKING:
    from swarmlet.coordinator.views.domains import Domains

_EXAMPLE: Final = "stratoswarm ui --domain dashboard.example.com"


def domains_of(services: Services) -> Domains:
    """Return the domains of the whole cluster, as they are now."""
    from swarmlet.coordinator.views.domains import Domains  # noqa: PLC0415 - most clusters have none

    return Domains(services.cluster, services.network, services.clock.wall_ms(), services.hosts())


async def listing(context: Context) -> DomainList:
    """List the domains, and show their proxy."""
    return domains_of(context.services).listing()


async def set_dashboard(context: Context, request: DashboardRequest) -> DomainList:
    """Give the dashboard a domain, or take it away; return the domains before the proxy has followed.

    Raises:
        SwarmletError: ``SWL-608``: the name is invalid or taken, or domains are off. ``SWL-736``.
    """
    services = context.services
    name = request.domain and _free_name(services, request.domain)
    await context.writer.apply(
        SetDashboardDomain(at_ms=context.now_ms(), actor=context.actor, key=context.key, name=name)
    )
    return await listing(context)


def _free_name(services: Services, text: str) -> str:
    """Return a name as DNS has it, if the dashboard can get it."""
    try:
        name = normal_name(text)
    except ValueError as fault:
        raise invalid_request(str(fault), _EXAMPLE) from None
    if name.startswith("*"):
        raise invalid_request(f"the dashboard needs a single domain, and {name} is a wildcard", _EXAMPLE)
    if not services.network.directory.proxies:
        detail = "the dashboard cannot get a domain, because domains are off"
        raise invalid_request(detail, "first run  stratoswarm domains on")
    if name == services.cluster.dashboard:
        return name
    has_ingress = any(domain.name == name for domain in services.network.proxy.claimed)
    if holder := holder_of(services.cluster, name) or "an Ingress" * has_ingress:
        hint = f"choose another domain, or first remove this one from {holder}"
        raise invalid_request(f"the domain {name} belongs to {holder}", hint)
    return name
