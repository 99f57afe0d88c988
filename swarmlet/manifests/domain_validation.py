"""Finds domains of a request that contradict each other or its other fields. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from swarmlet.manifests.contradictions import FieldFault
from swarmlet.manifests.domains import is_network, port_choices
from swarmlet.model.names import few
from swarmlet.model.network_spec import Domain, is_private
from swarmlet.model.spec import Isolation, Mode, Network
from swarmlet.model.workload import Kind, RestartPolicy
from swarmlet.model.workload_requests import SubmitRequest


def domain_faults(request: SubmitRequest) -> Iterator[FieldFault]:
    """Yield a refusal for each contradiction; its detail has the advice, since files show no hint."""
    if not request.domains:
        return
    yield from _unreachable(request)
    seen: set[tuple[str, str, bool]] = set()
    for position, domain in enumerate(request.domains):
        field = f"domains.{position}"
        yield from _of_domain(domain, field)
        yield from _port(request, domain, field)
        if (domain.name, domain.path, domain.exact) in seen:
            detail = f"domains has {domain.name}{domain.path.rstrip('/')[:80]} twice: name it once"
            yield FieldFault(field, detail, "leave one of them out")
        seen.add((domain.name, domain.path, domain.exact))


def several_ports(name: str, ports: Sequence[int]) -> str:
    """Return the fault of a domain without a port whose container has several."""
    listed = few([*map(str, ports)], 5)
    return f"the domain {name} needs  port,  since the container has several ({listed}): {name}:{ports[0]}"


def needs_certificate(name: str) -> bool:
    """Return whether a name is a wildcard for which the proxy can get no certificate by itself."""
    return name.startswith("*.") and not is_private(name)


def _unreachable(request: SubmitRequest) -> Iterator[FieldFault]:
    ends = request.mode is None and request.restart is not RestartPolicy.ALWAYS
    if ends or request.mode in {Mode.BATCH, Mode.CRON}:
        detail = "a domain is for a service, and this workload is a task that exits: let it run all the time"
        yield FieldFault("domains", detail, "--mode service")
    if request.network is Network.NONE:
        detail = "network is none, and no visitor of a domain can reach it: leave one of them out"
        yield FieldFault("domains", detail, "leave network out")
    if request.isolation is Isolation.STRICT:
        detail = "isolation is strict, and the proxy of domains may not reach it: leave one of them out"
        yield FieldFault("domains", detail, "leave isolation out")
    if request.together and (owner := request.together.sidecar_of or request.together.network_of):
        detail = f"it has the network of {owner}: put the domain on {owner}, with this program's port"
        yield FieldFault("domains", detail, f"move the domain to {owner}")


def _of_domain(domain: Domain, field: str) -> Iterator[FieldFault]:
    if (wrong := next((text for text in domain.visitors if not is_network(text)), None)) is not None:
        detail = f"from of {domain.name} has {wrong[:45]!r}: it may be an IP address, or 192.168.0.0/16"
        yield FieldFault(f"{field}.from", detail, "from: [192.168.0.0/16]")
    if domain.key and not domain.certificate:
        detail = f"the domain {domain.name} has a key without a certificate: name both secrets"
        yield FieldFault(f"{field}.key", detail, "certificate: SECRET")
    if needs_certificate(domain.name) and not domain.certificate:
        detail = (
            f"{domain.name} needs  certificate,  since authorities issue wildcards only by DNS: name a secret"
            " that has one, or list each name"
        )
        yield FieldFault(f"{field}.name", detail, "certificate: SECRET")


def _port(request: SubmitRequest, domain: Domain, field: str) -> Iterator[FieldFault]:
    if request.kind is Kind.CONTAINER:
        if domain.port is None and len(ports := port_choices(request)) > 1:
            yield FieldFault(field, several_ports(domain.name, ports), f"--domain {domain.name}:{ports[0]}")
        return
    own = request.port or next((entry.port for entry in request.ports if entry.port), None)
    if domain.port not in {None, own}:
        detail = (
            f"the domain {domain.name} names port {domain.port}, and the process has {own or 'any free one'}:"
            " leave the domain's port out, or make it the  port  of the workload"
        )
        yield FieldFault(f"{field}.port", detail, f"--port {domain.port}")
