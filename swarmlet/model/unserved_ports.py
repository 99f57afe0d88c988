"""Describes where published ports lead to their workload, and which do not."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence

from swarmlet.model.address import ANY_IPV4, Address, is_loopback
from swarmlet.model.names import few
from swarmlet.model.spec import Port
from swarmlet.model.views import NetworkView


def unserved_ports(unserved: dict[int, str]) -> str:
    """Return a sentence about the published ports that do not lead to a workload, with the reasons."""
    return (
        f"{closed_ports(unserved)}, so connections to that port do not reach the workload; the cluster keeps"
        " retrying"
    )


def closed_ports(unserved: dict[int, str]) -> str:
    """Return the reason for each published port that is not open."""
    return ", ".join(f"port {port} of the coordinator is {why}" for port, why in sorted(unserved.items()))


def usual_host(hosts: Sequence[str]) -> str:
    """Return the first of a coordinator's hosts that other machines reach, or else any."""
    return next((host for host in hosts if not is_loopback(host)), hosts[0] if hosts else "127.0.0.1")


def host_of(port: Port, hosts: Sequence[str]) -> str:
    """Return the host of a port that a coordinator with these ``hosts`` publishes."""
    return port.address if port.address and port.address != ANY_IPV4 else usual_host(hosts)


def reached_at(
    ports: Iterable[Port],
    unserved: Collection[int],
    hosts: Sequence[str],
    remark: Callable[[Port], str] = lambda _port: "",
) -> str:
    """Return the addresses of the published ports that are served by a coordinator with these ``hosts``."""
    texts = []
    for port in ports:
        if port.publish and port.publish not in unserved:
            remarks = ", ".join(filter(None, ("UDP" if port.is_udp else "", remark(port))))
            texts.append(f"{Address(host_of(port, hosts), port.publish)}{remarks and f' ({remarks})'}")
    return ", ".join(texts)


def on_nodes(network: NetworkView) -> str:
    """Return the published ports that are open on nodes, as ``pi:8080``."""
    return few([f"{node}:{port}" for node, ports in network.node_ports.items() for port in ports], 8)
