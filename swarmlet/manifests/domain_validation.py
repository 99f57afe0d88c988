"""Finds domains of a request that contradict each other or its other fields. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from swarmlet.manifests.contradictions import FieldFault
from swarmlet.manifests.domains import port_choices
from swarmlet.model.admission import find_wrong_client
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
            detail = f"domains lists {domain.name}{domain.path.rstrip('/')[:80]} twice: list it only once"
            yield FieldFault(field, detail, "remove one of them")
        seen.add((domain.name, domain.path, domain.exact))


def several_ports(name: str, ports: Sequence[int]) -> str:
    """Return the fault of a domain without a port whose container has several."""
    listed = few([*map(str, ports)], 5)
    return (
        f"the domain {name} needs  port,  because the container has several ports ({listed}); for example "
        f"{name}:{ports[0]}"
    )


def needs_certificate(name: str) -> bool:
    """Return whether a name is a wildcard for which the proxy can get no certificate by itself."""
    return name.startswith("*.") and not is_private(name)


def _unreachable(request: SubmitRequest) -> Iterator[FieldFault]:
    ends = request.mode is None and request.restart is not RestartPolicy.ALWAYS
    if ends or request.mode in {Mode.BATCH, Mode.CRON}:
        detail = (
            "only a service can have a domain, but this workload is a task that exits: run it as a service"
        )
        yield FieldFault("domains", detail, "--mode service")
    if request.network is Network.NONE:
        detail = (
            "a domain cannot be combined with network: none, because visitors could not reach the workload: "
            "remove one of them"
        )
        yield FieldFault("domains", detail, "remove network")
    if request.isolation is Isolation.STRICT:
        detail = (
            "a domain cannot be combined with isolation: strict, because the proxy could not reach the "
            "workload: remove one of them"
        )
        yield FieldFault("domains", detail, "remove isolation")
    if request.together and (owner := request.together.sidecar_of or request.together.network_of):
        detail = (
            f"this workload uses the network of {owner}: put the domain on {owner}, with this workload's port"
        )
        yield FieldFault("domains", detail, f"move the domain to {owner}")


def _of_domain(domain: Domain, field: str) -> Iterator[FieldFault]:
    if (wrong := find_wrong_client(domain.visitors)) is not None:
        detail = (
            f"the from list of {domain.name} has {wrong[:45]!r}, which is not an IP address or a network "
            "such as 192.168.0.0/16, nor  private  or  anyone"
        )
        yield FieldFault(f"{field}.from", detail, "from: [192.168.0.0/16]")
    if domain.key and not domain.certificate:
        detail = f"the domain {domain.name} has a key without a certificate: specify both secrets"
        yield FieldFault(f"{field}.key", detail, "certificate: SECRET")
    if needs_certificate(domain.name) and not domain.certificate:
        detail = (
            f"{domain.name} needs  certificate,  because wildcard certificates cannot be requested "
            "automatically: specify a secret that holds one, or list each domain name"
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
            f"the domain {domain.name} uses port {domain.port}, but the process listens on "
            f"{own or 'any free port'}: remove the domain's port, or set it as the workload's  port"
        )
        yield FieldFault(f"{field}.port", detail, f"--port {domain.port}")
