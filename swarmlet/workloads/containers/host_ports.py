"""Names the program that has a port of the device which the engine could not open for a container."""

from __future__ import annotations

import asyncio
import contextlib

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.workload import WorkloadSpec
from swarmlet.system.port_holders import holder_of
from swarmlet.workloads.containers.isolation import listens_here

#: The words of Docker and Podman for a port that is taken.
_TAKEN = ("address already in use", "port is already allocated")


async def with_holder(failure: SwarmletError, spec: WorkloadSpec, engine: str) -> SwarmletError:
    """Add the holders of a container's ports to a refusal of the engine with the socket ``engine``."""
    detail = str(failure.fields.get("detail", ""))
    if failure.code != Code.ENGINE_REFUSED or not any(words in detail.lower() for words in _TAKEN):
        return failure
    taken = await asyncio.to_thread(_taken, spec, engine)
    return error(Code.ENGINE_REFUSED, detail=f"{', '.join(taken)}: {detail}") if taken else failure


def _taken(spec: WorkloadSpec, engine: str) -> list[str]:
    with contextlib.suppress(SwarmletError):
        if listens_here(engine):  # else the agent sees other ports than the device's
            holders = {port.host: holder_of(port.host, udp=port.is_udp) for port in spec.ports if port.host}
            return [f"port {port} is in use{holder}" for port, holder in holders.items() if holder]
    return []
