"""Blocks containers from the cloud's metadata service, unless their workloads ask for it.

Each container gets a routing rule for its own address, because the owner's other containers in the same
network may need the service. The engine chooses that address at the start, so during a start the rule covers
the container's whole subnet.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections import Counter
from collections.abc import AsyncIterator, Iterable, Mapping
from typing import Any, Final
from urllib.parse import quote

from swarmlet.errors import SwarmletError
from swarmlet.link.metadata_block import block_sources
from swarmlet.model.spec import Network
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.engine_errors import GoneError
from swarmlet.workloads.containers.networks import read_subnets
from swarmlet.workloads.driver_protocol import Job
from swarmlet.workloads.resources.grants import Grant

logger = logging.getLogger(__name__)

#: Marks the containers that are blocked, for all agents of an engine. Those of earlier releases lack it.
LABEL: Final = "stratoswarm.blocks-metadata"
_BLOCKED: Final = "/containers/json?filters=" + quote(f'{{"label":["{LABEL}"]}}')


def list_addresses(containers: Iterable[Mapping[str, Any]]) -> set[str]:
    """Return the addresses of containers as an engine lists them. Pure."""
    endpoints = (endpoint for container in containers for endpoint in _networks_of(container).values())
    found = (endpoint.get(key) for endpoint in endpoints for key in ("IPAddress", "GlobalIPv6Address"))
    return {address for address in found if address}


def _networks_of(container: Mapping[str, Any]) -> Mapping[str, Mapping[str, Any]]:
    return (container.get("NetworkSettings") or {}).get("Networks") or {}


class MetadataGuard:
    """Keeps those rules (:class:`~swarmlet.workloads.resources.grants.ResourceProvider`)."""

    def __init__(self, engine: Engine) -> None:
        """Guard the containers of ``engine``."""
        self._engine = engine
        self._blocked: set[str] = set()
        #: The subnets in which containers are starting.
        self._starting = Counter[str]()
        self._turn = asyncio.Lock()

    async def grant(self, job: Job) -> Grant:
        """Return the label for a container that must be blocked."""
        spec = job.assignment.spec
        if not spec.kind.needs_engine or spec.cloud_metadata or spec.network is not Network.DEFAULT:
            return Grant()
        self._blocked.add(job.assignment.assignment_id)
        return Grant(labels={LABEL: "true"})

    async def recall(self, job: Job, labels: Mapping[str, str]) -> None:
        """Record a blocked container that runs on from an earlier agent."""
        if LABEL in labels:
            self._blocked.add(job.assignment.assignment_id)
            await self._follow_engine()

    async def take_back(self, assignment_id: str) -> None:
        """Remove the rules of containers that have stopped."""
        if assignment_id in self._blocked:
            self._blocked.remove(assignment_id)
            await self._follow_engine()

    @contextlib.asynccontextmanager
    async def cover_start(self, container_id: str) -> AsyncIterator[None]:
        """Block a created container from its first packet on, while the caller starts it.

        Raises:
            SwarmletError: The engine does not tell the container's networks.
        """
        subnets = await self._find_subnets(container_id)
        self._starting.update(subnets)
        try:
            if subnets:
                async with self._turn:
                    _set_rules(subnets, keeps_others=True)
            yield
        finally:
            await self._follow_engine(started_in=subnets)

    async def _find_subnets(self, container_id: str) -> list[str]:
        """Return the subnets of a container that must be blocked; none for another container."""
        engine = self._engine
        with contextlib.suppress(GoneError):  # its start reports that
            container = await engine.ask(f"/containers/{container_id}/json")
            if LABEL in (container["Config"]["Labels"] or {}):
                names = {container["HostConfig"]["NetworkMode"], *_networks_of(container)}
                if not names.isdisjoint({"default", "bridge"}):
                    names |= {"bridge", "podman"}  # the names of the default network
                return read_subnets([one for one in await engine.ask("/networks") if one["Name"] in names])
        return []

    async def _follow_engine(self, started_in: Iterable[str] = ()) -> None:
        """Leave exactly the rules of running containers; all rules stay if the engine does not answer."""
        async with self._turn:
            # Only now: the list of an earlier turn may lack the container that has just started.
            self._starting -= Counter(started_in)
            with contextlib.suppress(SwarmletError, GoneError):
                addresses = list_addresses(await self._engine.ask(_BLOCKED))
                _set_rules({*addresses, *self._starting}, keeps_others=False)


def _set_rules(sources: Iterable[str], *, keeps_others: bool) -> None:
    try:
        block_sources(sources, keeps_others=keeps_others)
    except OSError as failure:
        logger.warning("failed to block containers from the cloud metadata service: %s", failure.strerror)
