"""Finds the addresses at which people open a workload. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from typing import Final

from swarmlet.model.address import Address
from swarmlet.model.brief_views import Link
from swarmlet.model.unserved_ports import host_of, usual_host
from swarmlet.model.workload import WorkloadSpec, main_port

#: The usual ports of programs that speak TLS, and of those that no browser speaks with.
_HTTPS: Final = frozenset({443, 8443, 9443})
_NO_HTTP: Final = frozenset(
    {21, 22, 25, 53, 465, 587, 993, 1433, 1883, 3306, 4222, 5432, 5672, 6379, 8883, 9092, 11211, 25565, 27017}
)


def port_links(spec: WorkloadSpec, unserved: Collection[int], hosts: Sequence[str]) -> Iterator[Link]:
    """Yield the published TCP ports that a coordinator with these ``hosts`` serves."""
    for port in spec.ports:
        if port.publish and port.publish not in unserved and not port.is_udp:
            host, target = host_of(port, hosts), port.port or main_port(spec)
            scheme = "tcp" if target in _NO_HTTP else "https" if target in _HTTPS else "http"
            yield Link(f"{scheme}://{Address(host, port.publish)}", any_host=host == usual_host(hosts))
