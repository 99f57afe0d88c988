"""Provides a network for each application, in which its containers find each other by name.

The engine answers the names itself, also while the node is cut off. Docker gives each network 65,536
addresses of ranges that are used up after about 30 networks, so these networks share such a range.
"""

from __future__ import annotations

import asyncio
import contextlib
import re
from collections import defaultdict, deque
from collections.abc import AsyncIterator, Callable, Collection, Iterable, Mapping, Sequence
from functools import lru_cache
from typing import Any, Final, NamedTuple
from urllib.parse import quote

import msgspec

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.link import interfaces
from swarmlet.model.digest import sha256, sha256_hex
from swarmlet.model.names import to_node_name
from swarmlet.model.spec import Together
from swarmlet.model.workload import Assignment
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.engine_errors import GoneError
from swarmlet.workloads.containers.identity import (
    LABEL_APP,
    LABEL_ASSIGNMENT,
    LABEL_CLUSTER,
    LABEL_HELPER,
    LABEL_NAMES,
    LABEL_NODE,
    aliases_of,
)
from swarmlet.workloads.driver_protocol import Node

#: The label of a network with the range that it has a part of.
LABEL_RANGE: Final = "stratoswarm.range"
#: The length of a network's prefix: 510 addresses, more than a node has replicas.
PREFIX: Final = 23
#: More containers than start at the same time.
_RECENT: Final = 48
#: Tries to get a part of a range, which another agent of the engine may take first.
_TRIES: Final = 8
_NO_RANGE: Final = re.compile("address pool|free subnet")
_NO_RANGE_LEFT: Final = (
    "the engine's other networks use up its address pools; on the node, run  docker network prune,  or add"
    " default-address-pools to /etc/docker/daemon.json; then restart the workload"
)
_MTU: Final = "com.docker.network.driver.mtu"


class ApplicationNetworks:
    """The networks of the applications on one node."""

    def __init__(self, engine: Engine, node: Node) -> None:
        """Create networks in ``engine`` for ``node``."""
        self._engine = engine
        self._node = node
        #: A network is not removed while a container is created in it.
        self._locks: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        #: Networks that are created together would choose the same part of a range.
        self._making = asyncio.Lock()
        #: The last addresses that were given, each with its replica: Podman lists none before a start.
        self._recent: defaultdict[str, deque[tuple[str, str]]] = defaultdict(lambda: deque(maxlen=_RECENT))
        #: Returns the service addresses in the network of an application.
        self.reserved: Callable[[str], Collection[str]] = lambda _app: ()

    def name_of(self, app: str) -> str:
        """Return the name of an application's network, which no other agent of this engine uses."""
        return _network_name(self._node.node_uid, app)

    def lock_of(self, app: str) -> asyncio.Lock:
        """Return the lock under which nobody else adds to the networks of an application, or removes them."""
        return self._locks[app]

    async def create(self, app: str, name: str, settings: Mapping[str, Any]) -> None:
        """Create a network of an application unless it exists, with further fields of the engine's request.

        Raises:
            SwarmletError: ``SWL-503``, or ``SWL-507`` when the engine cannot create the network.
        """
        labels = {LABEL_CLUSTER: self._node.cluster_id, LABEL_NODE: self._node.node_uid, LABEL_APP: app}
        if not (await self._engine.connect()).bridge:
            raise error(
                Code.ENGINE_REFUSED,
                detail=f"the app {app} needs a network, but this engine has no bridge networking",
            )
        try:
            async with self._making:
                await self._make(name, labels, settings)
        except (SwarmletError, GoneError) as refusal:  # Docker 20.10 answers "not found"
            if not _NO_RANGE.search(str(refusal)):
                raise
            raise error(Code.ENGINE_REFUSED, detail=_NO_RANGE_LEFT) from refusal

    @contextlib.asynccontextmanager
    async def joined(self, assignment: Assignment, together: Together) -> AsyncIterator[dict[str, Any]]:
        """Yield the fields that put a container into its application's network, while it is created.

        Raises:
            SwarmletError: As :meth:`held`.
        """
        app = assignment.spec.app
        async with self.held(app):
            address = await self.address(app, assignment)
            yield self.endpoint(app, address, aliases_of(assignment, together.names))

    @contextlib.asynccontextmanager
    async def held(self, app: str) -> AsyncIterator[None]:
        """Have the network of an application during a block, in which nobody else adds to it or removes it.

        Raises:
            SwarmletError: ``SWL-503``, or ``SWL-507`` when the engine cannot create the network.
        """
        async with self._locks[app]:
            await self.create(app, self.name_of(app), {})
            yield

    def endpoint(self, app: str, address: str | None, aliases: Sequence[str] = ()) -> dict[str, Any]:
        """Return the ``NetworkingConfig`` of a container in the network of an application."""
        return {"EndpointsConfig": {self.name_of(app): self.build_endpoint(address, aliases)}}

    def build_endpoint(self, address: str | None, aliases: Sequence[str]) -> dict[str, Any]:
        """Return the settings of a container in one network; without ``address`` the engine chooses it."""
        fixed: dict[str, Any] = {"IPAMConfig": {"IPv4Address": address}} if address else {}
        if address and self._engine.podman:  # it announces no new MAC, and neighbours keep the old for 30 s
            fixed["MacAddress"] = "02:42:" + bytes(map(int, address.split("."))).hex(":")
        return {"Aliases": list(aliases), **fixed}

    async def container_of(self, app: str, name: str, replica: int | None = None) -> str | None:
        """Return the id of a running container that has a name in an application; by default any replica."""
        labels = [f"{LABEL_NODE}={self._node.node_uid}", f"{LABEL_APP}={app}"]
        filters = _filters(label=labels, status=["running"])
        found = await self._engine.ask(f"/containers/json?filters={filters}")
        named = (one for one in found if name in one["Labels"][LABEL_NAMES].split())
        return next((str(one["Id"]) for one in named if replica in {None, _replica_of(one["Labels"])}), None)

    async def tidy(self, apps: Iterable[str]) -> None:
        """Remove the networks of these applications, where no container but a socket helper is in them."""
        for app in apps:
            async with self._locks[app]:
                with contextlib.suppress(SwarmletError, GoneError):  # a container uses it, or it is gone
                    name = self.name_of(app)
                    present = await containers_in(self._engine, name)
                    if all(LABEL_HELPER in (container["Labels"] or {}) for container in present):
                        for helper in present:
                            await self._engine.remove(helper["Id"])
                        self._recent.pop(name, None)
                        await self._engine.ask(f"/networks/{name}", "DELETE")
                with contextlib.suppress(SwarmletError, GoneError):
                    for network in await self.list_separate(app):
                        if not await containers_in(self._engine, network["Name"]):
                            self._recent.pop(network["Name"], None)
                            await self._engine.ask(f"/networks/{network['Name']}", "DELETE")

    async def list_separate(self, app: str) -> list[Any]:
        """Return the networks that an application has beside the one with its name."""
        filters = _filters(label=[f"{LABEL_NODE}={self._node.node_uid}", f"{LABEL_APP}={app}"])
        networks = await self._engine.ask(f"/networks?filters={filters}")
        return [network for network in networks if network["Name"] != self.name_of(app)]

    async def choose_address(
        self, name: str, assignment: Assignment, pool: str, reserved: Collection[str]
    ) -> str | None:
        """Return the address of a replica in a network, from ``pool`` or else the whole subnet.

        It is the same at each start, unless another container has it; ``None`` if the engine has to choose.
        """
        network = await self._engine.ask(f"/networks/{name}")
        if not pool and LABEL_RANGE not in (network["Labels"] or {}):
            return None
        return await self._take_address(name, assignment, pool or read_subnets([network])[0], reserved)

    async def _take_address(
        self, name: str, assignment: Assignment | None, pool: str, reserved: Collection[str]
    ) -> str | None:
        """Return a free address of ``pool`` for a replica, or without one for the socket helper."""
        replica = "" if assignment is None else f"{assignment.spec.name}/{assignment.replica}"
        taken = await self._list_taken(name, assignment, replica)
        address = address_of(replica, pool, {*taken, *reserved})
        if address and self._engine.podman:
            self._recent[name].append((address, replica))
        return address

    async def known(self) -> frozenset[str]:
        """Return the applications that have a network on this node."""
        filters = _filters(label=[f"{LABEL_NODE}={self._node.node_uid}"])
        networks = await self._engine.ask(f"/networks?filters={filters}")
        return frozenset(
            network["Labels"][LABEL_APP] for network in networks if LABEL_APP in network["Labels"]
        )

    async def address(self, app: str, assignment: Assignment | None) -> str | None:
        """Return the address of a replica, or of the socket helper; ``None`` where the engine chooses it.

        The containers of a replica get the same address one after the other: programs such as nginx look up
        the names of others only once.
        """
        network, reserved = await self._engine.ask(f"/networks/{self.name_of(app)}"), self.reserved(app)
        # Docker fixes no addresses where it chose the subnet, and takes the lowest. Podman goes round.
        if LABEL_RANGE not in (network["Labels"] or {}) and not (self._engine.podman and reserved):
            return None
        return await self._take_address(self.name_of(app), assignment, read_subnets([network])[0], reserved)

    async def subnet(self, app: str) -> str:
        """Return the IPv4 subnet of an application's network."""
        subnets = read_subnets([await self._engine.ask(f"/networks/{self.name_of(app)}")])
        return next(subnet for subnet in subnets if ":" not in subnet)

    async def taken(self, app: str) -> set[str | None]:
        """Return the addresses of the containers in an application's network."""
        return await self._list_taken(self.name_of(app), None, "")

    async def _list_taken(self, name: str, own: Assignment | None, replica: str) -> set[str | None]:
        """Return the addresses of the containers in a network, except those of one replica.

        An ended container keeps its address: it may be about to start again.
        """
        endpoints = [
            container["NetworkSettings"]["Networks"].get(name) or {}
            for container in await containers_in(self._engine, name)
            if not (own and _is_of(container["Labels"] or {}, own))
        ]
        return {
            *(endpoint.get("IPAddress") for endpoint in endpoints),
            *((endpoint.get("IPAMConfig") or {}).get("IPv4Address") for endpoint in endpoints),
            *(address for address, holder in self._recent.get(name, ()) if holder != replica),
        }

    async def _make(self, name: str, labels: Mapping[str, str], settings: Mapping[str, Any]) -> None:
        """Create a network unless it exists."""
        networks = await self._engine.ask("/networks")
        if any(network["Name"] == name for network in networks):
            return
        body = {"Name": name, "Driver": "bridge", "Labels": dict(labels), "CheckDuplicate": True, **settings}
        # Docker's setting  mtu  holds for its default bridge alone.
        usual = next((network["Options"] or {} for network in networks if network["Name"] == "bridge"), {})
        if not self._engine.podman and usual.get(_MTU, "1500") != "1500":
            body["Options"] = {_MTU: usual[_MTU]}
        refused: list[str] = []  # the engine does not list a network that it is still creating
        for _ in range(0 if self._engine.podman or "IPAM" in settings else _TRIES):
            ranges = {(network["Labels"] or {}).get(LABEL_RANGE, "") for network in networks} - {""}
            if not ranges:  # the engine chooses a range that this machine does not use
                await self._engine.ask("/networks/create", "POST", body)
                ranges = {*read_subnets([await self._engine.ask(f"/networks/{name}")])}
                if free_subnet(ranges, ()) is None:
                    return
                await self._engine.ask(f"/networks/{name}", "DELETE")
            if (
                part := free_subnet(ranges, [*read_subnets(networks), *refused, *interfaces.routed()])
            ) is None:
                break
            if await self._make_part(body, part):
                return
            refused.append(part.subnet)
            networks = await self._engine.ask("/networks")
        await self._engine.ask("/networks/create", "POST", body)

    async def _make_part(self, body: Mapping[str, Any], part: Part) -> bool:
        """Create a network in a part of a range; return whether the engine did."""
        labels = {**body["Labels"], LABEL_RANGE: part.whole}
        ipam = {"Driver": "default", "Config": [{"Subnet": part.subnet}]}
        try:
            await self._engine.ask("/networks/create", "POST", {**body, "Labels": labels, "IPAM": ipam})
        except SwarmletError as refusal:
            if refusal.code == Code.ENGINE_MISSING:
                raise
            return False
        return True


@lru_cache(maxsize=256)  # each connection asks
def _network_name(node_uid: str, app: str) -> str:
    return f"swarmlet-{to_node_name(app) or 'app'}-{sha256_hex(f'{node_uid}/{app}'.encode())[:8]}"


async def containers_in(engine: Engine, network: str) -> Any:
    """Return the containers of a network, also those that do not run."""
    return await engine.ask(f"/containers/json?all=1&filters={_filters(network=[network])}")


class Part(NamedTuple):
    """A subnet, and the range that it is a part of."""

    subnet: str
    whole: str


def free_subnet(ranges: Iterable[str], taken: Iterable[str]) -> Part | None:
    """Return a part of one of these ranges that overlaps none of the subnets in ``taken``."""
    import ipaddress  # noqa: PLC0415 - few agents run applications

    subnets = [ipaddress.IPv4Network(text) for text in taken if ":" not in text]
    for whole in sorted({text for text in ranges if ":" not in text}):
        network = ipaddress.IPv4Network(whole)
        for part in network.subnets(new_prefix=PREFIX) if network.prefixlen < PREFIX else ():
            if not any(part.overlaps(other) for other in subnets):
                return Part(str(part), whole)
    return None


def _replica_of(labels: Mapping[str, str]) -> int | None:
    """Return the number of a container's replica: the id of its assignment is ``WORKLOAD.REPLICA.EPOCH``."""
    number = labels.get(LABEL_ASSIGNMENT, "").rpartition(".")[0].rpartition(".")[2]
    return int(number) if number.isdecimal() else None


def _is_of(labels: Mapping[str, str], assignment: Assignment) -> bool:
    """Return whether a container belongs to the same replica, of any version."""
    replica = f"{assignment.workload_id}.{assignment.replica}."
    return labels.get(LABEL_ASSIGNMENT, "").startswith(replica)


def address_of(replica: str, subnet: str, taken: Collection[str | None]) -> str | None:
    """Return the address of a replica in a subnet: always the same one, unless another container has it."""
    import ipaddress  # noqa: PLC0415 - few agents run applications

    network = ipaddress.IPv4Network(subnet)
    count = network.num_addresses - 3  # without the network's own, the engine's, and that for all
    first = int.from_bytes(sha256(replica.encode()).digest()[:8]) % count
    addresses = (str(network[2 + (first + step) % count]) for step in range(count))
    return next((address for address in addresses if address not in taken), None)


def read_subnets(networks: Iterable[Mapping[str, Any]]) -> list[str]:
    """Return the subnets of networks as the engine lists them."""
    configs = (config for network in networks for config in (network.get("IPAM") or {}).get("Config") or ())
    return [str(config["Subnet"]) for config in configs if config.get("Subnet")]


def _filters(**filters: list[str]) -> str:
    return quote(msgspec.json.encode(filters))
