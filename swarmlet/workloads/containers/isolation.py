"""Provides separate networks for containers with strict isolation.

In the engine's default network a container reaches the addresses at which clouds give credentials to their
machines. The owner's other containers there may need these addresses, so that network stays as it is. In
these networks, a routing rule blocks those addresses, as it does for processes.

Strict containers cannot reach each other. Docker keeps them apart within one network. Podman cannot, so there
each container has a network to itself, which the next container uses after it. Routing rules keep these
apart, also from other containers, whatever firewall Podman uses.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import socket
from collections.abc import AsyncIterator, Iterable, Mapping
from pathlib import Path
from typing import Any, Final

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.link.metadata_block import bar_bridge, bar_subnet, can_bar
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.networks import containers_in
from swarmlet.workloads.driver_protocol import Node

#: Docker's name of the network, and the kernel's name of its bridge.
NETWORK: Final = "swarmlet-strict"
BRIDGE: Final = "swarmlet0"
_OPTIONS: Final = {
    "com.docker.network.bridge.name": BRIDGE,
    "com.docker.network.bridge.enable_icc": "false",
}
_ELSEWHERE: Final = "the agent is not in the container engine's network namespace"
#: The flags of a listening socket in /proc/net/unix.
_LISTENS: Final = "00010000"


class StrictNetworks:
    """The networks of one node's containers with strict isolation."""

    def __init__(self, engine: Engine, node: Node) -> None:
        """Create networks in ``engine`` for ``node``."""
        self._engine = engine
        self._node = node
        self._turn = asyncio.Lock()

    @contextlib.asynccontextmanager
    async def joined(self) -> AsyncIterator[str]:
        """Yield the network for a container, while the container is created.

        Raises:
            SwarmletError: ``SWL-507``: this agent cannot block those addresses, or the engine refuses.
        """
        if not can_bar():
            raise _refused(
                "the agent cannot block access to cloud metadata services (that needs root and CAP_NET_ADMIN)"
            )
        async with self._turn:
            yield await (self._of_podman() if self._engine.podman else self._of_docker())

    async def _of_docker(self) -> str:
        body = {"Name": NETWORK, "Driver": "bridge", "Options": _OPTIONS, "CheckDuplicate": True}
        await self._make(NETWORK, "/networks/create", body)
        if BRIDGE not in (name for _, name in socket.if_nameindex()):
            raise _refused(_ELSEWHERE)
        _bar(BRIDGE)
        return NETWORK

    async def _of_podman(self) -> str:
        """Return a network without a container. Its rules apply once Podman has made its bridge."""
        if not (await self._engine.connect()).reached:
            raise _refused("a rootless engine runs containers in a separate network namespace")
        if not await asyncio.to_thread(listens_here, self._engine.place("")[0]):
            raise _refused(_ELSEWHERE)
        for number in itertools.count():
            own = f"{self._node.node_uid[:6]}-{number}"
            name, bridge = f"{NETWORK}-{own}", f"swl{own}"
            await self._make(name, "/libpod/networks/create", {"name": name, "network_interface": bridge})
            if not await containers_in(self._engine, name):
                break
        _bar(bridge, closed_ways(await self._engine.ask("/libpod/networks/json")))
        return name

    async def _make(self, name: str, target: str, body: Mapping[str, Any]) -> None:
        """Create a network unless it exists; another agent of this engine may do so at the same moment."""
        if await self._exists(name):
            return
        try:
            await self._engine.ask(target, "POST", body)
        except SwarmletError as refusal:
            if refusal.code != Code.ENGINE_REFUSED:
                raise
            if not await self._exists(name):
                raise _refused(
                    f"the engine failed to create the isolated network ({refusal.fields['detail']})"
                ) from refusal

    async def _exists(self, name: str) -> bool:
        return any(network["Name"] == name for network in await self._engine.ask("/networks"))


def closed_ways(networks: Iterable[Mapping[str, Any]]) -> list[tuple[str, str]]:
    """Return each strict bridge of Podman with each subnet of other containers.

    That closes both ways: answers do not pass. A bridge that the owner named may be a real network.
    """
    subnets = [
        (network.get("network_interface", ""), subnet["subnet"], network["name"].startswith(f"{NETWORK}-"))
        for network in networks
        for subnet in network.get("subnets") or ()
    ]
    return [
        (source, subnet)
        for (source, _, is_strict), (target, subnet, _) in itertools.permutations(subnets, 2)
        if is_strict and source != target and target.startswith(("swl", "podman", "cni-podman"))
    ]


def _bar(bridge: str, ways: Iterable[tuple[str, str]] = ()) -> None:
    """Block the clouds' addresses for a bridge, and ``ways`` from a bridge to a subnet."""
    try:
        bar_bridge(bridge)
        for source, subnet in ways:
            bar_subnet(source, subnet)
    except OSError as refusal:
        raise _refused(f"the kernel refused the required routing rule ({refusal.strerror})") from refusal


def listens_here(path: str) -> bool:
    """Return whether the socket at ``path`` was made in this network namespace, which lists only its own."""
    try:
        with socket.socket(socket.AF_UNIX) as connection:
            connection.settimeout(5.0)
            connection.connect(path)
            bound = connection.getpeername()  # the engine's path, also where the agent has another one
        lines = Path("/proc/thread-self/net/unix").read_text(errors="replace").splitlines()
    except OSError as failure:
        raise error(Code.ENGINE_MISSING, detail=failure.strerror or str(failure)) from failure
    return any(line.split()[3:4] == [_LISTENS] and line.endswith(f" {bound}") for line in lines)


def _refused(lacks: str) -> SwarmletError:
    return error(
        Code.ENGINE_REFUSED,
        detail=f"isolation is strict, but {lacks}; with  network: none  the workload can run on this node",
    )
