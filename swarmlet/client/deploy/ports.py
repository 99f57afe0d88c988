"""Says where the ports of a workload can be reached, and warns of those that lead nowhere."""

from __future__ import annotations

import contextlib
import socket
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.client.api import Api
from swarmlet.client.reporter import Reporter
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.address import is_loopback
from swarmlet.model.admission import PRIVATE, Clients, admits_anyone, describe_clients
from swarmlet.model.deployment_view import Change, ChangeView, ExposureKind
from swarmlet.model.names import few
from swarmlet.model.requests import DeployRequest
from swarmlet.model.spec import Port
from swarmlet.model.unserved_ports import closed_ports, on_nodes
from swarmlet.model.views import DomainState, DomainView, WorkloadView
from swarmlet.model.warning_classes import Harmless
from swarmlet.model.workload import ends_by_itself, served_ports

#: Seconds that the programs of a deployment get to listen, and between two tries.
_LISTEN_S = 3.0
_PAUSE_S = 0.25
#: Seconds that a published port gets to open.
_OPEN_S = 2.0
_CERTIFICATE_S = 20.0
#: How nodes say that nothing listens.
_REFUSED = "connection refused"
_TO_OPEN = "to admit anyone, use  x-public: true  (Compose),  from: anyone  (deploy file) or  run --public"


def leads(ports: Iterable[Port], *, is_fleet: bool = False) -> str:
    """Return a text about what leads to the ports of a workload."""
    texts = []
    for port in ports:
        target = "its own port" if port.port is None else f"port {port.port}"
        target += " (UDP)" if port.is_udp else ""
        mdns_name = f" ({port.mdns}.local)" if port.mdns else ""
        machine = "each device" if is_fleet else "the coordinator"
        sources = [f"{port.publish}{mdns_name} of {machine}"] if port.publish else []
        sources += [f"{port.host} of its node"] if port.host else []
        texts.append(f"{' and '.join(sources) or 'nothing'} to {target}")
    return ", ".join(texts)


def not_open(api: Api, item: WorkloadView, reporter: Reporter, *, is_new: bool) -> SwarmletError | None:
    """Return the error for published ports that did not open; say the addresses of a new workload."""
    if is_published := any(port.publish for port in item.spec.ports):
        item = _opened(api, item.workload_id)  # the answer to a request is from before the ports were tried
    if item.spec.domains:
        item = _certified(api, item)
    _report_network(item, reporter)
    if not is_published:
        return None
    if item.agent_moved_to:
        reporter.say(
            f"the agent on the coordinator's machine released its port for {item.name}; the agent's local "
            f"API moved to 127.0.0.1:{item.agent_moved_to}"
        )
    if is_new and item.reached:
        reporter.say(f"{item.name} {about_addresses(item, item.reached)}")
    for sentence in about_clients(item.admits or {}):
        reporter.say(f"{item.name}: {sentence}")
    if is_new and item.network and item.network.node_ports:
        is_open = any(
            port.publish and not port.visitors and not is_loopback(port.address or "")
            for port in item.spec.ports
        )
        clients = ", where anyone who reaches the node can connect" if is_open else ""
        reporter.say(f"{item.name} is also published on its nodes: {on_nodes(item.network)}{clients}")
    if item.unserved:
        return error(Code.PORT_NOT_OPEN, workload=item.name, ports=closed_ports(item.unserved))
    return None


def _report_network(item: WorkloadView, reporter: Reporter) -> None:
    """Report the state of a workload's domains, and the problems with its names."""
    if not item.network:
        return
    for domain in item.network.domains:
        is_well = domain.state is not DomainState.FAILED
        (reporter.say if is_well else reporter.warn)(
            Harmless.STATE.note(f"{item.name}: {about_domain(domain)}")
        )
    has_failed = any(domain.state is DomainState.FAILED for domain in item.network.domains)
    if has_failed and item.listens is False and not item.condition:
        reporter.say(f"{item.name} may still be starting; to check again:  stratoswarm domains")
    for problem in item.network.problems:
        reporter.warn(Harmless.STATE.note(f"{item.name}: {problem}"))


def about_addresses(item: WorkloadView, addresses: str) -> str:
    """Return where a workload is published; it "can be reached" only if the coordinator has reached it."""
    if item.listens:
        return f"can be reached at {addresses}"
    if item.listens is None:
        return f"is published at {addresses}{'' if item.running else ' once it runs'}"
    return f"is published at {addresses}, but is not listening yet"


def about_clients(admits: Mapping[str, Clients], verb: str = "") -> Iterator[str]:
    """Yield who can reach published ports, with one sentence for all ports that admit the same clients."""
    for clients in dict.fromkeys(admits.values()):
        numbers = [number for number in admits if admits[number] == clients]
        subject = f"port{'s' * (len(numbers) > 1)} {few(numbers, 8)}"
        state = verb or ("are" if numbers[1:] else "is")
        way = f"; {_TO_OPEN}" if clients == PRIVATE else ""
        yield f"{subject} {state} open to {describe_clients(clients)}{way}"


def about_domain(domain: DomainView) -> str:
    """Return a sentence about a domain of a workload."""
    verbs = {DomainState.SERVED: "is served", DomainState.WAITING: "is not served yet"}
    is_limited = domain.state is DomainState.SERVED and domain.admits and not admits_anyone(domain.admits)
    state = verbs.get(domain.state, "is not served") + (
        f" to {describe_clients(domain.admits)}" if is_limited else ""
    )
    return f"{domain.url} {state}{': ' * bool(domain.why)}{domain.why}"


def _certified(api: Api, item: WorkloadView) -> WorkloadView:
    """Return a workload that runs once its domains are served, or after the usual time for a certificate."""
    began = time.monotonic()
    while True:
        item = api.workloads.get(item.workload_id)
        states = {domain.state for domain in item.network.domains} if item.network else set()
        # A program that has just begun may not listen yet.
        most_s = _CERTIFICATE_S if DomainState.WAITING in states else _LISTEN_S
        if not item.running or states <= {DomainState.SERVED} or time.monotonic() - began >= most_s:
            return item
        time.sleep(_PAUSE_S)


def _opened(api: Api, workload_id: str) -> WorkloadView:
    """Return a workload once its published ports are open and were tried, or after a moment."""
    until = time.monotonic() + _OPEN_S
    while True:
        item = api.workloads.get(workload_id)
        is_tried = (
            item.listens or not item.running or ends_by_itself(item.spec) or not served_ports(item.spec)
        )
        if (is_tried and not item.unserved) or time.monotonic() >= until:
            return item
        time.sleep(_PAUSE_S)


# ---- before a deployment


def warn_taken(changes: Iterable[ChangeView], reporter: Reporter) -> None:
    """Warn of the published ports that a dry run could not open."""
    for change in changes:
        if change.unserved:
            reasons = closed_ports(change.unserved)
            reporter.warn(
                Harmless.STATE.note(
                    f"{change.name} will not be reachable: {reasons}; free the port, or publish another"
                )
            )


def tell_domains(changes: Iterable[ChangeView], reporter: Reporter) -> None:
    """Name the domains of a dry run, and warn of those that the proxy would not serve."""
    for change in changes:
        for url, why in change.domains.items():
            if why:
                reporter.warn(Harmless.STATE.note(f"{change.name}: {url} would not be served: {why}"))
            else:
                reporter.say(f"{change.name} would get {url}")


def tell_public(changes: Iterable[ChangeView], reporter: Reporter) -> None:
    """Say who could reach the ports of a dry run; warn of those that are open on the internet."""
    for change in changes:
        others: dict[str, dict[str, Clients]] = {}
        for one in (one for one in change.exposes or () if one.kind is ExposureKind.PORT):
            if one.public and admits_anyone(one.admits):
                where = f"on {one.machine} at the public address {one.address}"
                note = f" ({one.note})" if one.note else ""
                port = "any port" if one.what == "any" else f"port {one.what}"
                if one.is_new:
                    reporter.warn(
                        Harmless.AS_WRITTEN.note(f"{change.name}: {port} would be open {where}{note}")
                    )
                else:
                    reporter.say(f"{change.name}: {port} would stay open {where}{note}")
            elif one.what != "any" and not is_loopback(one.address):
                others.setdefault(one.machine, {})[one.what] = one.admits
        for machine, admits in others.items():
            for sentence in about_clients(admits, "would be"):
                reporter.say(f"{change.name}: {machine and f'on {machine}, '}{sentence}")


def check_free(api: Api, request: DeployRequest, reporter: Reporter) -> None:
    """Warn of the published ports of a request that will not open; leave refusals to the deployment."""
    if not request.fleet and any(port.publish for workload in request.workloads for port in workload.ports):
        trial = replace(request, dry_run=True, pull=UNSET)
        with contextlib.suppress(SwarmletError):
            changes = api.deployments.apply(trial).items
            warn_taken((change for change in changes if change.change is not Change.UNCHANGED), reporter)


# ---- after a deployment


class _Target(NamedTuple):
    """A port of a workload that a published one leads to; ``None`` for the only port of a process."""

    workload_id: str
    name: str
    port: int | None


def _targets(items: Iterable[WorkloadView]) -> list[_Target]:
    targets = (
        _Target(item.workload_id, item.name, port.port if item.spec.kind.has_own_network else None)
        for item in items
        for port in item.spec.ports
        if item.running and port.publish and not port.is_udp
    )
    return list(dict.fromkeys(targets))


def check_listening(api: Api, items: Iterable[WorkloadView], reporter: Reporter) -> None:
    """Warn of published TCP ports behind which nothing accepts connections within a few seconds."""
    until = time.monotonic() + _LISTEN_S
    closed = _closed(api, _targets(items))
    while closed and time.monotonic() < until:
        time.sleep(_PAUSE_S)
        closed = _closed(api, list(closed))
    grouped: dict[tuple[str, str], list[str]] = {}
    for target, why in closed.items():
        grouped.setdefault((target.name, why), []).append(str(target.port or ""))
    for (name, why), numbers in grouped.items():
        ports = f"port{'s' * (len(numbers) > 1)} {', '.join(numbers)}" if any(numbers) else "the port"
        if why == _REFUSED:
            reporter.warn(
                Harmless.STATE.note(
                    f"nothing listens on {ports} of {name} yet; see its logs:  stratoswarm logs {name}"
                )
            )
        else:
            reporter.warn(Harmless.STATE.note(f"{ports} of {name} cannot be reached: {why}"))


def _closed(api: Api, targets: Sequence[_Target]) -> dict[_Target, str]:
    """Return the ports that accept no connection, with the reasons; none where the user may not try."""
    closed: dict[_Target, str] = {}
    with contextlib.ExitStack() as stack:
        silent: dict[socket.socket, _Target] = {}
        for target in targets:
            query = {} if target.port is None else {"port": str(target.port)}
            try:
                connection, greeting = api.workloads.port(target.workload_id, **query)
            except SwarmletError as failure:
                if failure.code == Code.PORT_CLOSED:
                    closed[target] = str(failure.fields.get("detail", _REFUSED))
                continue
            stack.enter_context(connection)
            if not greeting:
                silent[connection] = target
        if silent:
            # A rootless engine accepts every connection, and closes it when nothing listens.
            time.sleep(_PAUSE_S)
            closed |= {silent[connection]: _REFUSED for connection in silent if _has_ended(connection)}
    return closed


def _has_ended(connection: socket.socket) -> bool:
    """Return whether the other side has closed a connection without sending anything."""
    connection.setblocking(False)  # noqa: FBT003 - the parameter has no name
    try:
        return not connection.recv(1)
    except OSError as failure:
        return isinstance(failure, ConnectionError)
