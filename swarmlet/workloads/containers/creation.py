"""Gets the container for one start from its create request: a new one, or the ended one of its replica."""

from __future__ import annotations

from typing import Any, NamedTuple

from swarmlet.errors import Code, error
from swarmlet.workloads.containers import identity, kept
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.engine_errors import GoneError
from swarmlet.workloads.containers.networks import ApplicationNetworks
from swarmlet.workloads.driver_protocol import Job, Node, NotYetError


class Creation(NamedTuple):
    """One start of a job from the image with the id ``image_id``; ``resting`` is its ended container."""

    engine: Engine
    networks: ApplicationNetworks
    node: Node
    job: Job
    image_id: str
    resting: identity.Found | None

    async def create(self, body: dict[str, Any]) -> tuple[str, tuple[str, ...]]:
        """Return the id of a container that is ready to start in all its networks, and the engine's warnings.

        Raises:
            ChangedError: The ended container is not what the request asks for.
            SwarmletError: ``SWL-507``: the engine refuses the container or one of its networks.
            NotYetError: Somebody removed its image, a network or the container meanwhile.
        """
        assignment, warnings = self.job.assignment, tuple[str, ...]()
        endpoints = await self._prepare_endpoints(body)
        if endpoints:  # before Docker 25, a request can name only one network
            first = next(iter(endpoints))
            body["HostConfig"]["NetworkMode"] = first
            body["NetworkingConfig"] = {"EndpointsConfig": {first: endpoints[first]}}
        if assignment.keeps_container and not self.job.step:
            body["Labels"][identity.LABEL_SETUP] = kept.hash_setup(self.job, self.image_id, body)
        try:
            if self.resting is None:
                name = identity.name_of(assignment, self.node) + ("-step" if self.job.step else "")
                container_id, warnings = await self.engine.create(body, name)
                unjoined = list(endpoints)[1:]
            elif self.resting.labels[identity.LABEL_SETUP] != body["Labels"][identity.LABEL_SETUP]:
                raise kept.ChangedError
            else:
                container_id, unjoined = self.resting.container_id, list(endpoints)
                await kept.take_over(self.engine, self.resting, assignment, self.node)
                await kept.leave_networks(self.engine, container_id, endpoints)
            for network in unjoined:
                joining = {"Container": container_id, "EndpointConfig": endpoints[network]}
                await self.engine.change_network(network, "connect", joining)
        except GoneError as missing:
            raise NotYetError(error(Code.ENGINE_REFUSED, detail=str(missing))) from missing
        return container_id, warnings

    async def _prepare_endpoints(self, body: dict[str, Any]) -> dict[str, Any]:
        """Return the settings of the container in each network of its application, by the engine's names."""
        endpoints: dict[str, Any] = body.get("NetworkingConfig", {}).get("EndpointsConfig", {})
        together, mode = self.job.assignment.spec.together, body["HostConfig"]["NetworkMode"]
        if not (together and any(one.name for one in together.networks)) or mode.startswith(
            ("container:", "host", "none")
        ):
            return endpoints
        from swarmlet.workloads.containers.separate_networks import SeparateNetworks  # noqa: PLC0415 - rare

        return await SeparateNetworks(self.engine, self.networks, self.job.assignment).prepare_endpoints(
            endpoints
        )
