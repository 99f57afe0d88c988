"""Publishes the ports of a Compose file for which it names no port of the coordinator. Pure."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable, Mapping

from msgspec.structs import asdict, replace

from swarmlet.manifests.document import Fault, Value
from swarmlet.manifests.losses import Loss, classify
from swarmlet.manifests.short_forms import published
from swarmlet.manifests.values import items_of, parts_of, text_of, truth_of
from swarmlet.model.address import ANY_IPV4
from swarmlet.model.admission import ANYONE
from swarmlet.model.spec import Port
from swarmlet.model.warning_classes import Harmless

#: The holders of published ports, by number and by whether they are for UDP.
Taken = Mapping[tuple[int, bool], str]


def with_free_ports(
    workloads: Mapping[str, Value],
    wanted: Mapping[str, list[Value]],
    taken: Callable[[], Taken],
    lost: list[Loss],
) -> dict[str, Value]:
    """Return workloads that publish each wanted port under its own number, unless somebody has that.

    Compose takes any port that is free, so that such a file is never refused.

    Args:
        workloads: The fields of each workload, with the ports that the file names in ``ports``.
        wanted: The further ports of each workload, as ``80:80/tcp``.
        taken: Returns the ports that other applications have.
        lost: Gets the ports that are not published.
    """
    if not any(wanted.values()):
        return dict(workloads)
    holders: dict[tuple[int, bool] | None, str] = dict(taken().items())
    for name, fields in workloads.items():
        holders |= {_place(entry): name for entry in items_of(parts_of(fields).get("ports"))}
    holders.pop(None, None)
    settled = dict(workloads)
    refused: list[tuple[Value, int, str]] = []
    for name, entries in wanted.items():
        free = []
        for entry in entries:
            place = _place(entry)
            if place not in holders:
                holders[place] = name
                free.append(entry)
            elif place is not None and holders[place] != name:
                refused.append((entry, place[0], holders[place]))
        if free:
            parts = parts_of(settled[name])
            ports = parts.get("ports", free[0])
            every = ports._replace(content=[*items_of(parts.get("ports")), *free])
            settled[name] = settled[name]._replace(content={**parts, "ports": every})
    if refused:
        entry, port, holder = refused[0]
        verb = f"and {len(refused) - 1} more are" if refused[1:] else "is"
        why = f"{holder} already uses port {port}. To publish on another port, write  PORT:{port}"
        lost.append(classify(Harmless.FAILS_OPENLY, entry.fault(f"{verb} not published: {why}")))
    return settled


def in_short(entry: Value) -> Value:
    """Return an entry of ``ports`` as ``[ADDRESS:][PUBLISHED:]TARGET``, without empty parts or a port 0."""
    text = text_of(entry)
    if parts := parts_of(entry):
        address, port, target, kind = (
            text_of(parts.get(key)) for key in ("host_ip", "published", "target", "protocol")
        )
        text = f"{address and f'[{address}]'}:{port}:{target}/{kind or 'tcp'}"
    text = re.sub(r"(\A|:)0(?=:[^:]*\Z)", r"\1", text)
    return entry._replace(content=text.removeprefix(":") if text.count(":") == 2 else text) if text else entry


def distinct(entries: Iterable[Value]) -> list[Value]:
    """Return the entries of ``ports`` without those that mean the same as an earlier one.

    Files name a port once for IPv4 and once for IPv6, and the coordinator opens both for the second.
    """
    ports: dict[object, Value] = {}
    for entry in entries:
        try:
            ports.setdefault(published(str(entry.content)), entry)
        except ValueError:  # is told later
            ports[entry.path] = entry
    for port in [port for port in ports if isinstance(port, Port) and not port.address]:
        ports.pop(replace(port, address=ANY_IPV4), None)
    return list(ports.values())


def at_address(entries: Iterable[Value], address: str) -> list[Value]:
    """Return entries of ``ports`` with an address before each ``8080:80``, which names none."""
    return [
        entry._replace(content=f"{address}:{entry.content}") if str(entry.content).count(":") == 1 else entry
        for entry in entries
    ]


def apply_port_options(
    workload: Value, proxied: Collection[Value], public: Value | None, faults: list[Fault]
) -> Value:
    """Return a workload whose published ports have the options that its service asks for.

    Args:
        workload: The workload, with its ports in the short form.
        proxied: The TCP ports of the container that get a header of the PROXY protocol.
        public: The value of ``x-public``: true, or the ports of the container that admit anyone.
        faults: Gets the values that name no port of the service.
    """
    fields = parts_of(workload)
    entries = dict(enumerate(items_of(fields.get("ports"))))
    ports = {
        at: published(text_of(entry))
        for at, entry in entries.items()
        if (proxied or public) and _place(entry)
    }
    options: dict[int, dict[str, Value]] = {}

    def add_option(target: Value, name: str, text: str, among: Mapping[int, Port], kind: str) -> None:
        found = [at for at, port in among.items() if str(port.port) == text_of(target)]
        if not found:
            faults.append(
                target.fault(
                    f"the value must be {kind} of the container that is listed in  ports,  such as 80"
                )
            )
        for at in found:
            options.setdefault(at, {})[name] = target._replace(content=text)

    for target in proxied:
        add_option(
            target,
            "proxy_protocol",
            "true",
            {at: one for at, one in ports.items() if not one.is_udp},
            "a TCP port",
        )
    for_all = truth_of(public)
    for target in items_of(public) if for_all is None else ():
        add_option(target, "from", ANYONE[0], ports, "true, or a port")
    for at in ports if public and for_all else ():
        options.setdefault(at, {})["from"] = entries[at]._replace(content=ANYONE[0])
    for at, added in options.items():
        given = {
            name: entries[at]._replace(content=str(value))
            for name, value in asdict(ports[at]).items()
            if value
        }
        entries[at] = entries[at]._replace(content=given | added)
    if not options:
        return workload
    return workload._replace(
        content={**fields, "ports": fields["ports"]._replace(content=[*entries.values()])}
    )


def _place(entry: Value) -> tuple[int, bool] | None:
    """Return the number and protocol under which an entry is published; ``None`` when it is faulty."""
    try:
        port = published(str(entry.content))
    except ValueError:
        return None
    return port.publish or 0, port.is_udp
