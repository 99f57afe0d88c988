"""Finds the machines on which the workloads of a dry run would open ports, or get host access."""

from __future__ import annotations

from collections.abc import Iterable
from functools import cached_property

from swarmlet.coordinator.control.context import Services
from swarmlet.coordinator.control.deployments.differences import Difference
from swarmlet.coordinator.feasibility.facts import demand_of
from swarmlet.coordinator.group.identity import machine_name
from swarmlet.coordinator.state.domains import proxy_node
from swarmlet.coordinator.state.network_state import opens_ports
from swarmlet.coordinator.views.exposures import Entrances, Machine, exposures
from swarmlet.link.interfaces import own_addresses
from swarmlet.model.address import is_loopback, parse_address
from swarmlet.model.deployment_view import Exposure
from swarmlet.model.network_spec import Proxy
from swarmlet.model.records import NodeRecord
from swarmlet.tokens.check import portless

_COORDINATOR = "this machine is the coordinator"


class Survey:
    """The machines of a cluster, as far as the sender may see them."""

    def __init__(self, services: Services) -> None:
        self._services, self._cluster = services, services.cluster
        self._is_limited = services.cluster is not services.cluster.whole
        self._by_name = {node.name: node for node in self._cluster.nodes.values()}

    def of(self, diff: Difference, planned: Iterable[str]) -> tuple[Exposure, ...]:
        """Return what a workload would have, on its present nodes and on those ``planned`` for it."""
        cluster, row = self._cluster, diff.row
        homes = cluster.replicas(row.workload_id).homes if row else ()
        present = [cluster.nodes[uid] for uid in homes if uid in cluster.nodes]
        before = exposures(row.spec, self._machines(present), self._entrances) if row else ()
        leaving = cluster.conditions.unmet(demand_of(diff.spec).constraints) if present else ()
        nodes = [node for node in present if node.node_uid not in leaving]
        nodes += (self._by_name[name] for name in planned if name in self._by_name)
        return exposures(diff.spec, self._machines(nodes), self._entrances, before)

    def _machines(self, nodes: Iterable[NodeRecord]) -> list[Machine]:
        return [self._machine(node) for _, node in sorted({node.name: node for node in nodes}.items())]

    def _machine(self, node: NodeRecord) -> Machine:
        uid, seen = node.node_uid, portless(node.seen)
        if self._is_here(node) and not self._is_limited:
            return self._here._replace(name=node.name)
        return Machine(
            node.name,
            outer=(seen,) if seen and not is_loopback(seen) else (),
            opens_ports=opens_ports(self._cluster, uid) and not self._is_here(node),
            is_leader=self._is_here(node),
        )

    def _is_here(self, node: NodeRecord) -> bool:
        member = self._cluster.groups.find(node.node_uid)
        return member is not None and member[1].facts.here

    @cached_property
    def _here(self) -> Machine:
        """The coordinator's machine."""
        own = tuple(
            one.address for one in sorted(own_addresses(), key=lambda one: (one.inner, not one.lasts))
        )
        return Machine(
            own=own or ("127.0.0.1",), outer=self._services.hosts(), note=_COORDINATOR, is_leader=True
        )

    @cached_property
    def _entrances(self) -> Entrances:
        services, group = self._services, self._services.group
        proxies = services.network.directory.proxies
        options = (proxies and proxies[0].spec.proxy) or Proxy()
        if self._is_limited:
            return Entrances(
                Machine(note="on the coordinator"), (), Machine(note="on the cluster's proxy"), options
            )
        local = sorted(name for name, node in self._by_name.items() if self._is_here(node))
        name = local[0] if local else group.own_name() if group else machine_name()
        followers = [
            Machine(
                other.name,
                outer=tuple(parse_address(endpoint).host for endpoint in other.endpoints),
                note="this machine is one of the coordinators",
            )
            for other in (group.others() if group else ())
        ]
        node = proxy_node(self._cluster, proxies)
        missing = Machine(note="the proxy has no node yet" if proxies else "domains are off")
        leader = self._here._replace(name=name, bind=services.publishing.bind)
        return Entrances(leader, followers, self._machine(node) if node else missing, options)
