"""Provides the networks of an application that has several, or one with settings. Loaded with the first."""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Mapping
from ipaddress import IPv4Network
from typing import Any

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.link import interfaces
from swarmlet.model.container_setup import JoinedNetwork
from swarmlet.model.digest import sha256_hex
from swarmlet.model.spec import Together
from swarmlet.model.subnets import is_private_subnet
from swarmlet.model.workload import Assignment
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.engine_errors import GoneError
from swarmlet.workloads.containers.identity import aliases_of
from swarmlet.workloads.containers.networks import ApplicationNetworks, containers_in, read_subnets


def build_settings(network: JoinedNetwork) -> dict[str, Any]:
    """Return the fields of the engine's request for a network that its application has chosen."""
    config = {"Subnet": network.subnet, "Gateway": network.gateway, "IPRange": network.ip_range}
    ipam = {"Driver": "default", "Config": [{name: value for name, value in config.items() if value}]}
    return {"Internal": network.internal, **({"IPAM": ipam} if network.subnet else {})}


def list_names(together: Together, network: JoinedNetwork) -> list[str]:
    """Return the host names that a container has in one of its networks."""
    elsewhere = {alias for other in together.networks for alias in other.aliases} - {*network.aliases}
    return [name for name in together.names if name not in elsewhere]


def find_overlap(subnet: str, others: Iterable[str]) -> str:
    """Return the first of some IPv4 or IPv6 subnets that shares an address with ``subnet``, if one does."""
    own = IPv4Network(subnet)
    return next(
        (one for one in others if ":" not in one and own.overlaps(IPv4Network(one, strict=False))), ""
    )


class SeparateNetworks:
    """The networks with a name of one container. The caller holds the lock of its application."""

    def __init__(self, engine: Engine, networks: ApplicationNetworks, assignment: Assignment) -> None:
        self._engine, self._networks, self._assignment = engine, networks, assignment
        self._app, self._together = assignment.spec.app, assignment.spec.together or Together()

    async def prepare_endpoints(self, shared: Mapping[str, Any]) -> dict[str, Any]:
        """Create the networks, and return the settings of the container in each, by the engine's names.

        Args:
            shared: Its settings in the network that leads to other applications; empty if it is not there.

        Raises:
            SwarmletError: ``SWL-507``: the engine refuses a network, or the node uses its subnet.
        """
        endpoints: dict[str, Any] = {}
        # Those with a subnet come first, so that the engine does not choose it for another.
        for network in sorted(self._together.networks, key=lambda one: not one.subnet):
            aliases = aliases_of(self._assignment, list_names(self._together, network))
            if not network.name:
                endpoints |= {name: {**endpoint, "Aliases": aliases} for name, endpoint in shared.items()}
                continue
            name = await self._create(network)
            address = None if self._assignment.spec.one_off else network.address
            pool, reserved = network.ip_range or network.subnet, (*network.reserved, network.gateway)
            address = address or await self._networks.choose_address(name, self._assignment, pool, reserved)
            endpoints[name] = self._networks.build_endpoint(address, aliases)
        return endpoints

    async def _create(self, network: JoinedNetwork) -> str:
        """Create a network unless it exists; return its name. Other settings make another network."""
        settings = build_settings(network)
        name = f"{self._networks.name_of(self._app)}-{network.name[:40]}"
        name += f"-{sha256_hex(repr((network.name, settings)).encode())[:6]}"
        present = await self._networks.list_separate(self._app)
        if all(other["Name"] != name for other in present):
            if network.subnet:
                await self._free_subnet(network, present)
            await self._networks.create(self._app, name, settings)
        return name

    async def _free_subnet(self, network: JoinedNetwork, present: Iterable[Mapping[str, Any]]) -> None:
        """Remove the application's earlier networks in a subnet; refuse one that would take over a route."""
        if not is_private_subnet(network.subnet):
            raise _refuse_subnet(network, "is not a private range")
        for earlier in present:
            if find_overlap(network.subnet, read_subnets([earlier])):
                await self._remove(earlier["Name"])
        for theirs in await self._engine.ask("/networks"):
            if find_overlap(network.subnet, read_subnets([theirs])):
                name = theirs["Name"]
                # Compose leaves the network of a project that moves here; any other may still be needed.
                is_left = "com.docker.compose.project" in (theirs.get("Labels") or {})
                step = f"docker network rm {name},  or " if is_left else ""
                raise _refuse_subnet(network, f"overlaps the network {name}", step)
        if other := find_overlap(network.subnet, interfaces.routed()):
            raise _refuse_subnet(network, f"overlaps {other}, which this node already uses")

    async def _remove(self, name: str) -> None:
        """Remove a network. Its containers are of the version before, whose update may wait for this one."""
        with contextlib.suppress(GoneError):
            for container in await containers_in(self._engine, name):
                body = {"Container": container["Id"], "Force": True}
                await self._engine.change_network(name, "disconnect", body)
            await self._engine.ask(f"/networks/{name}", "DELETE")


def _refuse_subnet(network: JoinedNetwork, why: str, step: str = "") -> SwarmletError:
    detail = f"the subnet {network.subnet} of the network {network.name} {why}; {step}choose another subnet"
    return error(Code.ENGINE_REFUSED, detail=detail)
