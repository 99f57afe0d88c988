"""Lists the domains of the cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING

from swarmlet.coordinator.control.context import Context, Services
from swarmlet.model.views import DomainList

if TYPE_CHECKING:
    from swarmlet.coordinator.views.domains import Domains


def domains_of(services: Services) -> Domains:
    """Return the domains of the whole cluster, as they are now."""
    from swarmlet.coordinator.views.domains import Domains  # noqa: PLC0415 - most clusters have none

    return Domains(services.cluster, services.network, services.clock.wall_ms(), services.hosts())


async def listing(context: Context) -> DomainList:
    """List the domains, and show their proxy."""
    return domains_of(context.services).listing()
