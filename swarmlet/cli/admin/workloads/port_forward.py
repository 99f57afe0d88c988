"""``stratoswarm port-forward``: forwards a port of this machine to a port of a replica on any node."""

from __future__ import annotations

import argparse
import errno
import os
import re
import socket
from functools import partial

from swarmlet.cli.numbers import whole
from swarmlet.cli.output import replicas
from swarmlet.cli.parser import Parser, add_common, add_node
from swarmlet.cli.render import Renderer
from swarmlet.client.api import Api
from swarmlet.client.streams.forwarding import forward_all
from swarmlet.errors import Code, Exit, SwarmletError, error, usage_error
from swarmlet.model.address import Address
from swarmlet.model.states import AssignmentState
from swarmlet.model.views import WorkloadView
from swarmlet.system import portable
from swarmlet.system.port_holders import holder_of

_PORTS = re.compile(r"(?:([0-9]{0,5}):)?([0-9]{1,5})\Z")
#: Nodes to check for the workload that has a port of this machine.
_MOST_NODES = 20


def add_port_forward(parser: Parser) -> None:
    """Add the arguments of ``port-forward``."""
    add_common(parser)
    parser.add_argument("workload", help="name or id of the workload")
    parser.add_argument(
        "ports",
        nargs="?",
        metavar="[LOCAL:]PORT",
        help="the workload's port, with an optional local port (default: the workload's own port for both)",
    )
    parser.add_argument(
        "--replica", type=whole, metavar="N", help="the replica to use (default: the first healthy one)"
    )
    parser.add_argument(
        "--address", default="127.0.0.1", help="the local address to listen on (default: 127.0.0.1)"
    )
    add_node(parser)
    parser.set_defaults(run=port_forward)


def port_forward(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Forward connections until interrupted."""
    local, port = _ports(args.ports)
    args.workload, args.replica = replicas.meant(api, args.workload, args.replica, args.node)
    item = api.workloads.get(args.workload)
    port = port or _own_port(item)
    query = {} if port is None else {"port": str(port)}
    if args.replica is not None:
        query["replica"] = str(args.replica)
    connect = partial(api.workloads.port, args.workload if args.node else item.workload_id, **query)
    try:
        connect()[0].close()  # an unreachable port fails before anybody connects
    except SwarmletError as failure:
        raise _with_own(failure, item.name, port if local is None else local) from None
    with _listener_for(args, local, port, item, api, render) as listener:
        address = Address(*listener.getsockname()[:2])
        target = f"port {port}" if port else "the port"
        render.say(f"forwarding {address} to {target} of {item.name}; press Ctrl+C to stop")
        forward_all(listener, connect, render.say)


def _ports(text: str | None) -> tuple[int | None, int | None]:
    """Return the local port, 0 for a free one, and the workload's port."""
    if text is None:
        return None, None
    parsed = _PORTS.match(text)
    numbers = [] if parsed is None else [int(number) for number in parsed.groups() if number]
    if parsed is None or any(number > 65535 for number in numbers) or numbers[-1:] == [0]:
        raise usage_error(f"{text[:40]!r} is not a port", "write 8000, or 9000:8000")
    return (None if parsed[1] is None else int(parsed[1] or 0)), int(parsed[2])


def _own_port(item: WorkloadView) -> int | None:
    """Return the port of a workload, if it names one; a process without a port gets one from its node.

    Raises:
        SwarmletError: ``SWL-400``: a container has none, or several.
    """
    if item.spec.port is not None or not item.spec.kind.has_own_network:
        return item.spec.port
    named = sorted({mapping.port for mapping in item.spec.ports if mapping.port})
    if len(named) == 1:
        return named[0]
    problem = f"has the ports {', '.join(map(str, named))}" if named else "does not declare a port"
    hint = f"stratoswarm port-forward {item.name} {named[0] if named else 'PORT'}"
    raise usage_error(f"{item.name} {problem}: specify the port to forward", hint)


def _with_own(failure: SwarmletError, name: str, local: int | None) -> SwarmletError:
    """Return a refusal with the command for the port that the process has instead."""
    own = failure.fields.get("own")
    if failure.code != Code.PORT_CLOSED or not own:
        return failure
    command = f"stratoswarm port-forward {name} {local or ''}:{own}"
    return error(failure.code, **{**failure.fields, "first": f"{command};  or  "})


def _listener_for(  # noqa: PLR0913, PLR0917 - what was asked, and whom to ask
    args: argparse.Namespace,
    local: int | None,
    port: int | None,
    item: WorkloadView,
    api: Api,
    render: Renderer,
) -> socket.socket:
    """Listen on the typed port, or on the workload's; if nobody typed that one, any free port may do."""
    wanted = port if local is None else local
    try:
        return _listener(args.address, wanted)
    except SwarmletError as failure:
        if failure.code != Code.PORT_IN_USE or wanted is None:
            raise
        itself = wanted == port and _runs_here(item, api)
        holder = f" by {item.name} itself" if itself else holder_of(wanted, args.address)
        if args.ports is None:
            render.say(
                f"port {wanted} of this machine is in use{holder}, so another local port is used instead"
            )
            return _listener(args.address, 0)
        if itself:
            raise error(Code.PORT_ITSELF, port=str(wanted), workload=item.name) from None
        key = f" stratoswarm port-forward {item.name} :{port or ''}"
        raise error(Code.PORT_IN_USE, port=str(wanted), holder=holder, key=key) from None


def _runs_here(item: WorkloadView, api: Api) -> bool:
    """Return whether a process of a workload listens on its port of this very machine."""
    if item.spec.kind.has_own_network or not portable.IS_LINUX:
        return False
    from swarmlet.link.local_nodes import is_here  # noqa: PLC0415 - asks Linux for its interfaces

    node_ids = {replica.node_uid for replica in item.assignments if replica.state is AssignmentState.RUNNING}
    nodes = (api.nodes.get(uid) for uid in sorted(node_ids)[:_MOST_NODES])
    return any(is_here(node.boot_id, node.seen) for node in nodes)


def _listener(address: str, port: int | None) -> socket.socket:
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    listener = portable.interruptible(portable.server_socket(family))
    try:
        listener.bind((address, port or 0))
        listener.listen(128)
    except OSError as failure:
        listener.close()
        if failure.errno == errno.EADDRINUSE:
            raise error(Code.PORT_IN_USE, port=str(port), holder="", key="LOCAL:PORT") from None
        detail = f"{address}:{port}: {os.strerror(failure.errno or 0).lower()}"
        raise usage_error(detail, "--address 127.0.0.1, and a port above 1023") from None
    return listener
