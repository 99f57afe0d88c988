"""Blocks containers from the cloud's metadata service, unless their workloads ask for it.

A network in which all containers are blocked gets one routing rule, which no forged address escapes. In any
other, each has a rule for its own address; so too in the engine's default network, where the owner may start
containers at any time. The engine chooses that address at the start, so a start blocks the whole subnet.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections import Counter
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from ipaddress import ip_interface
from typing import Any, Final

from swarmlet.errors import SwarmletError
from swarmlet.link.metadata_block import block_sources
from swarmlet.model.spec import Network
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.engine_errors import GoneError
from swarmlet.workloads.containers.identity import ENDED, LABEL_HELPER
from swarmlet.workloads.containers.networks import read_subnets
from swarmlet.workloads.driver_protocol import Job
from swarmlet.workloads.resources.grants import Grant

logger = logging.getLogger(__name__)

#: Marks the containers that are blocked, for all agents of an engine. Those of earlier releases lack it.
LABEL: Final = "stratoswarm.blocks-metadata"
_DEFAULT_NETWORKS: Final = frozenset({"bridge", "podman"})


def list_sources(containers: Sequence[Mapping[str, Any]]) -> set[str]:
    """Return the addresses and subnets to block, from the engine's list of all containers. Pure."""
    others = (one for one in containers if {LABEL, LABEL_HELPER}.isdisjoint(one["Labels"] or ()))
    mixed = _DEFAULT_NETWORKS.union(*map(_networks_of, others))
    blocked = (one for one in containers if LABEL in (one["Labels"] or ()) and one["State"] not in ENDED)
    return {
        address if name in mixed else str(ip_interface(f"{address}/{endpoint[length]}").network)
        for container in blocked
        for name, endpoint in _networks_of(container).items()
        for key, length in (("IPAddress", "IPPrefixLen"), ("GlobalIPv6Address", "GlobalIPv6PrefixLen"))
        if (address := endpoint.get(key))
    }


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
            elif self._blocked:  # its network may be blocked as a whole
                await self._follow_engine()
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
                    names |= _DEFAULT_NETWORKS
                return read_subnets([one for one in await engine.ask("/networks") if one["Name"] in names])
        return []

    async def _follow_engine(self, started_in: Iterable[str] = ()) -> None:
        """Leave exactly the rules of running containers; all rules stay if the engine does not answer."""
        async with self._turn:
            # Only now: the list of an earlier turn may lack the container that has just started.
            self._starting -= Counter(started_in)
            with contextlib.suppress(SwarmletError, GoneError):
                sources = list_sources(await self._engine.ask("/containers/json?all=1"))
                _set_rules({*sources, *self._starting}, keeps_others=False)


def _set_rules(sources: Iterable[str], *, keeps_others: bool) -> None:
    try:
        block_sources(sources, keeps_others=keeps_others)
    except OSError as failure:
        logger.warning("failed to block containers from the cloud metadata service: %s", failure.strerror)
