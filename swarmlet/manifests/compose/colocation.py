"""Places the services of a Compose file on one node, where they find and wait for each other. Pure."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping
from typing import Final

from swarmlet.manifests.compose.built_values import build_value
from swarmlet.manifests.compose.differences import Difference
from swarmlet.manifests.compose.global_services import is_global
from swarmlet.manifests.compose.network_plan import (
    drop_aliases,
    find_clashes,
    list_partly_shared,
    plan_networks,
)
from swarmlet.manifests.compose.networks import Joined
from swarmlet.manifests.compose.service import Service
from swarmlet.manifests.document import Fault, Value
from swarmlet.manifests.losses import Loss, classify
from swarmlet.manifests.values import parts_of, text_of, truth_of
from swarmlet.model.names import to_node_name
from swarmlet.model.spec import MOST_LOCAL_NAMES, SERVICE_NAME, UNREACHABLE_NAME
from swarmlet.model.warning_classes import Chosen
from swarmlet.model.workload import MOST_NAMES

_TOO_MANY_NAMES: Final = (
    "the service has {} names, including its  aliases, but the limit is {}: remove some aliases"
)


def is_spread(top: Mapping[str, Value], lost: list[Loss]) -> bool:
    """Return whether the services spread over nodes; ``lost`` gets what that means for their names."""
    choice = top.get("x-together")
    if choice is not None and truth_of(choice) is False:
        text = (
            "is false, so the services are spread over nodes and can reach each other by name only on TCP "
            "ports. Unless nodes connect directly, connections between them need the coordinator"
        )
        lost.append(classify(Chosen.SPREAD, choice.fault(text)))
        return True
    return False


def unordered(services: Mapping[str, Service]) -> Iterator[Loss]:
    """Yield what is lost of the order and the networks of services on several nodes."""
    for service in services.values():
        for place in service.after.values():
            if text_of(place) != "started":
                yield classify(
                    Chosen.SPREAD,
                    place.fault(
                        "is not waited for: the service starts immediately, and restarts until its"
                        " dependencies are reachable"
                    ),
                )
        if service.network_of is not None:
            yield Difference.SPREAD_VPN.at(service.network_of)
    lost = list[Loss]()
    if planned := plan_networks({name: service.joined for name, service in services.items()}, lost):
        yield _lose_networks(planned)
    yield from lost


def _lose_networks(planned: Mapping[str, list[Value]]) -> Loss:
    """Return the notice that the services do not get the networks which were planned for them."""
    places = [place for joined in planned.values() for place in joined]
    place = next((one for one in places if ".networks" in one.path), places[0])
    return Difference.ONE_NETWORK.at(place, key="networks")


def connected(
    workloads: Mapping[str, Value], services: Mapping[str, Service], faults: list[Fault]
) -> dict[str, Value]:
    """Return workloads that run together; one on every node stays as it is.

    Args:
        workloads: The workloads by the names of their services.
        services: The services, with the names that they give each other.
        faults: Gets services that wait for one that is not there, or for themselves.
    """
    for service in services.values():
        for name in service.optional - services.keys():
            del service.after[name]
    names = _further_names(services)
    known = {name: {name, *names[name]} for name in services}
    for name, service in services.items():
        if service.network_of is not None:
            _share_network(name, service, service.network_of, known, faults)
    faults += (
        workloads[name].fault(_TOO_MANY_NAMES.format(len(known[name]), MOST_LOCAL_NAMES))
        for name in workloads
        if len(known[name]) > MOST_LOCAL_NAMES and not is_global(workloads[name])
    )
    faults += _unreachable(services)
    _follow_links(services, workloads)
    members = _list_members(services)
    lost = next((service.lost for service in services.values()), [])
    # A service that reaches no other app stays out of the network to them, where it could forge an address.
    is_apart = bool(list_partly_shared(members)) and not any(map(is_global, workloads.values()))
    planned = plan_networks(members, lost, always=is_apart)
    faults += find_clashes(members, workloads)
    if any(is_global(workloads[name]) for name in planned):
        lost.append(_lose_networks(planned))
        planned = {}
    return {
        name: workload
        if is_global(workload)
        else _placed(workload, (name, *names[name]), services[name], planned.get(name, []))
        for name, workload in workloads.items()
    }


def _list_members(services: Mapping[str, Service]) -> dict[str, dict[str, Joined]]:
    """Return the networks of each service, with only those aliases that it lacks in its other networks."""
    everywhere = {name: {name} for name in services}
    for other, name in (pair for service in services.values() for pair in service.plain_names):
        everywhere.get(other, set()).add(name)
    return {
        name: {key: drop_aliases(network, everywhere[name]) for key, network in service.joined.items()}
        for name, service in services.items()
    }


def _further_names(services: Mapping[str, Service]) -> Mapping[str, Mapping[str, None]]:
    names: defaultdict[str, dict[str, None]] = defaultdict(dict)
    for service in services.values():
        for other, given in service.names.items():
            names[other] |= dict.fromkeys(given)
    return names


def with_names(workloads: Mapping[str, Value], services: Mapping[str, Service], app: str) -> dict[str, Value]:
    """Return workloads with the ``names`` by which other nodes and other applications find them."""
    further = _further_names(services)
    limited = list_partly_shared({name: service.joined for name, service in services.items()})
    named = {name: _keep_in_networks(one) if name in limited else one for name, one in workloads.items()}
    for name, workload in dict(named).items():
        fields = parts_of(workload)
        is_found = "together" not in fields and text_of(fields.get("network")) != "none"
        names = [one for one in (name, *further[name]) if is_found and one != to_node_name(name)]
        for network, aliases in services[name].shared.items():
            names += (f"{network}/{one}" for one in (name, *aliases, f"{app}-{name}-1"))
        usable = (one for one in dict.fromkeys(names) if not re.match(UNREACHABLE_NAME, one))
        valid = [one for one in usable if re.match(SERVICE_NAME, one)][:MOST_NAMES]
        if listed := [workload._replace(content=one, quoted=True) for one in valid]:
            named[name] = workload._replace(content={**fields, "names": workload._replace(content=listed)})
    return named


def _follow_links(services: Mapping[str, Service], workloads: Mapping[str, Value]) -> None:
    """Let services start after those of their ``links``, unless they would wait for ever."""
    for name, service in services.items():
        for other, place in service.links.items():
            is_there = other in workloads and not is_global(workloads[other])
            if is_there and other not in (name, *service.after) and name not in _needed_by(other, services):
                service.after[other] = service.restart_with[other] = place._replace(content="started")


def _share_network(
    name: str, service: Service, place: Value, known: Mapping[str, set[str]], faults: list[Fault]
) -> None:
    """Let a service begin after the one whose network it has; add to ``faults`` when there is none."""
    wanted = text_of(place)
    other = next((candidate for candidate, names in known.items() if wanted in names), name)
    if other == name:
        missing = f"cannot share the network of {wanted[:63]}: this file has no other service with that name"
        # Not at the key itself, which can be left out: a program behind a VPN must not get past it.
        faults.append(Fault(place.line, f"services.{name}", missing))
        return
    service.after.setdefault(other, place._replace(content="started"))


def _keep_in_networks(workload: Value) -> Value:
    """Return a workload that reaches other applications only through its own networks."""
    container = {**parts_of(parts_of(workload).get("container")), "own_networks": True}
    return build_value(workload, {**parts_of(workload), "container": container})


def _placed(workload: Value, names: tuple[str, ...], service: Service, networks: list[Value]) -> Value:
    listed = [workload._replace(content=name, quoted=True) for name in dict.fromkeys(names)][
        :MOST_LOCAL_NAMES
    ]
    together = {"names": workload._replace(content=listed)}
    if networks:
        together["networks"] = workload._replace(content=networks)
    if service.after:
        together["after"] = workload._replace(content=dict(service.after))
    if service.restart_with:
        others = [place._replace(content=name, quoted=True) for name, place in service.restart_with.items()]
        together["restart_with"] = workload._replace(content=others)
    if service.image_health is not None and "health" not in parts_of(workload):
        together["image_health"] = service.image_health
    if service.network_of is not None:
        together["network_of"] = service.network_of
    return workload._replace(content={**parts_of(workload), "together": workload._replace(content=together)})


def _unreachable(services: Mapping[str, Service]) -> Iterator[Fault]:
    """Yield a fault for each service that would wait for ever."""
    needed = {name: _needed_by(name, services) for name in services}
    for name, service in services.items():
        for other, place in service.after.items():
            if other not in services:
                yield place.fault(f"there is no service {other}, or its profile is not active")
            elif name in needed[other]:
                yield place.fault(f"{name} and {other} depend on each other, so neither can start")


def _needed_by(name: str, services: Mapping[str, Service]) -> set[str]:
    """Return the services for which one waits, also by way of others."""
    needed, left = set[str](), [name]
    while left:
        service = services.get(left.pop())
        new = service.after.keys() - needed if service is not None else set()
        needed |= new
        left += new
    return needed
