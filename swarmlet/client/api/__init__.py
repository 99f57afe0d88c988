"""A typed method for each route of the admin API, in groups that are imported with their first use."""
# ruff: noqa: PLC0415 - a command loads only the views that it needs

from __future__ import annotations

from functools import cached_property
from typing import TYPE_CHECKING

from swarmlet.client.transport import Transport

if TYPE_CHECKING:
    from swarmlet.client.api.agents import AgentsRoutes
    from swarmlet.client.api.cluster import ClusterRoutes
    from swarmlet.client.api.coordinators import CoordinatorsRoutes
    from swarmlet.client.api.deployments import DeploymentsRoutes
    from swarmlet.client.api.domains import DomainsRoutes
    from swarmlet.client.api.fleets import FleetsRoutes
    from swarmlet.client.api.images import ImagesRoutes
    from swarmlet.client.api.nodes import NodesRoutes
    from swarmlet.client.api.objects import ObjectsRoutes
    from swarmlet.client.api.offsite import OffsiteRoutes
    from swarmlet.client.api.receivers import ReceiversRoutes
    from swarmlet.client.api.secrets import SecretsRoutes
    from swarmlet.client.api.tokens import TokensRoutes
    from swarmlet.client.api.usage import UsageRoutes
    from swarmlet.client.api.users import UsersRoutes
    from swarmlet.client.api.volumes import VolumesRoutes
    from swarmlet.client.api.workloads import WorkloadsRoutes


class Api(Transport):
    """A client of the admin API, such as ``api.workloads.get("web")``; threads may share it."""

    @cached_property
    def cluster(self) -> ClusterRoutes:
        """The routes of the cluster as a whole."""
        from swarmlet.client.api.cluster import ClusterRoutes

        return ClusterRoutes(self)

    @cached_property
    def tokens(self) -> TokensRoutes:
        """The routes of join tokens, and devices that ask to join without one."""
        from swarmlet.client.api.tokens import TokensRoutes

        return TokensRoutes(self)

    @cached_property
    def nodes(self) -> NodesRoutes:
        """The routes of nodes."""
        from swarmlet.client.api.nodes import NodesRoutes

        return NodesRoutes(self)

    @cached_property
    def agents(self) -> AgentsRoutes:
        """The routes of the update that gives nodes the cluster's agent."""
        from swarmlet.client.api.agents import AgentsRoutes

        return AgentsRoutes(self)

    @cached_property
    def coordinators(self) -> CoordinatorsRoutes:
        """The routes of the coordinators of a cluster."""
        from swarmlet.client.api.coordinators import CoordinatorsRoutes

        return CoordinatorsRoutes(self)

    @cached_property
    def workloads(self) -> WorkloadsRoutes:
        """The routes of workloads."""
        from swarmlet.client.api.workloads import WorkloadsRoutes

        return WorkloadsRoutes(self)

    @cached_property
    def usage(self) -> UsageRoutes:
        """The routes of the processor and memory that replicas use now."""
        from swarmlet.client.api.usage import UsageRoutes

        return UsageRoutes(self)

    @cached_property
    def deployments(self) -> DeploymentsRoutes:
        """The routes of deployments, and what a client asks and uploads before one."""
        from swarmlet.client.api.deployments import DeploymentsRoutes

        return DeploymentsRoutes(self)

    @cached_property
    def fleets(self) -> FleetsRoutes:
        """The routes of fleets, and of the values that they fill in on each node."""
        from swarmlet.client.api.fleets import FleetsRoutes

        return FleetsRoutes(self)

    @cached_property
    def objects(self) -> ObjectsRoutes:
        """The routes of the objects of Kubernetes that a deployment stores."""
        from swarmlet.client.api.objects import ObjectsRoutes

        return ObjectsRoutes(self)

    @cached_property
    def domains(self) -> DomainsRoutes:
        """The route of domains."""
        from swarmlet.client.api.domains import DomainsRoutes

        return DomainsRoutes(self)

    @cached_property
    def images(self) -> ImagesRoutes:
        """The routes of images that nodes get from the cluster."""
        from swarmlet.client.api.images import ImagesRoutes

        return ImagesRoutes(self)

    @cached_property
    def receivers(self) -> ReceiversRoutes:
        """The routes of the receivers of notifications."""
        from swarmlet.client.api.receivers import ReceiversRoutes

        return ReceiversRoutes(self)

    @cached_property
    def secrets(self) -> SecretsRoutes:
        """The routes of secrets."""
        from swarmlet.client.api.secrets import SecretsRoutes

        return SecretsRoutes(self)

    @cached_property
    def volumes(self) -> VolumesRoutes:
        """The routes of volumes, with their backups, restores and moves."""
        from swarmlet.client.api.volumes import VolumesRoutes

        return VolumesRoutes(self)

    @cached_property
    def users(self) -> UsersRoutes:
        """The routes of people and robots, and their tokens."""
        from swarmlet.client.api.users import UsersRoutes

        return UsersRoutes(self)

    @cached_property
    def offsite(self) -> OffsiteRoutes:
        """The routes of the off-site copies of backups."""
        from swarmlet.client.api.offsite import OffsiteRoutes

        return OffsiteRoutes(self)
