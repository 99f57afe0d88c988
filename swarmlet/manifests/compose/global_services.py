"""Relates the services with ``mode: global`` to the other services of their file. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping

from swarmlet.manifests.compose.differences import AS_FLEET, Difference
from swarmlet.manifests.compose.service import Service
from swarmlet.manifests.document import Fault, Value
from swarmlet.manifests.losses import Loss
from swarmlet.manifests.values import parts_of, text_of, truth_of
from swarmlet.model.names import few, to_node_name


def is_global(workload: Value) -> bool:
    """Return whether a workload runs on every node."""
    return text_of(parts_of(workload).get("mode")) == "daemon"


def order_after_daemons(
    workloads: Mapping[str, Value], services: Mapping[str, Service], lost: list[Loss]
) -> dict[str, Value]:
    """Return workloads that wait for the global services of their node; ``services`` keep the other waits."""
    daemons, ordered = {name for name, workload in workloads.items() if is_global(workload)}, dict(workloads)
    for name, service in services.items():
        awaited = [other for other in service.after if other in daemons]
        restarts = filter(None, (service.restart_with.pop(other, None) for other in awaited))
        lost += map(Difference.GLOBAL_RESTART.at, restarts)
        if after := {to_node_name(other) or other: service.after.pop(other) for other in awaited}:
            workload = workloads[name]
            fields = {**parts_of(workload), "after": workload._replace(content=after)}
            ordered[name] = workload._replace(content=fields)
    return ordered


def detach_daemons(workloads: Mapping[str, Value], services: Mapping[str, Service]) -> list[Loss]:
    """Return what global services cannot share with an app on one node; drop the networks that they share."""
    daemons, lost = {name for name, workload in workloads.items() if is_global(workload)}, list[Loss]()
    names = daemons.union(*(one.names.get(name, ()) for one in services.values() for name in daemons))
    for name, service in services.items():
        if service.network_of is not None and (name in daemons or text_of(service.network_of) in names):
            lost.append(Difference.GLOBAL_VPN.at(service.network_of))
            service.network_of = None
        if name in daemons:
            lost += _list_lost_waits(service, workloads.keys())
    return lost


def _list_lost_waits(daemon: Service, present: Collection[str]) -> Iterator[Loss]:
    """Yield the conditions for which a global service would have to wait on other nodes."""
    rows = {"healthy": Difference.GLOBAL_WAIT, "succeeded": Difference.GLOBAL_JOB}
    for name, place in daemon.after.items():
        if name in present and (row := rows.get(text_of(place))):
            yield row.at(place)


def refuse_one_node(top: Mapping[str, Value], workloads: Mapping[str, Value]) -> Iterator[Fault]:
    """Yield a fault if a file asks for one node, and for every node too."""
    choice = top.get("x-together")
    daemons = [name for name, workload in workloads.items() if is_global(workload)]
    if daemons and choice is not None and truth_of(choice):
        yield choice.fault(
            f"this runs all services on one node, but  mode: global  runs {few(daemons, 3)} on every node:"
            f" remove one of the two settings; or, {AS_FLEET}"
        )
