"""``stratoswarm nodes shell`` and ``nodes reboot``: root access to a device whose owner allows it."""

from __future__ import annotations

import argparse
import sys
import time
from functools import partial
from typing import Final

from swarmlet.cli.admin.workloads.exec_command import exchange_streams, terminal_size
from swarmlet.cli.output.confirm import agree
from swarmlet.cli.parser import Parser, add_common
from swarmlet.cli.render import Renderer
from swarmlet.client.api import Api
from swarmlet.errors import Code, Exit, UnreachableError, error, usage_error
from swarmlet.model.ephemeral import is_ephemeral_uid
from swarmlet.model.membership import NodeState
from swarmlet.model.requests import RebootRequest, ShellRequest
from swarmlet.model.views import NodeView
from swarmlet.tokens.durations import length_of_time

_NODE: Final = "the node's name or ID (a unique prefix is enough)"
_POLL_S: Final = 1.0


def add_shell(parser: Parser) -> None:
    """Add the arguments of ``nodes shell``."""
    add_common(parser)
    parser.takes_command = True
    parser.add_argument("host", metavar="node", help=_NODE)
    parser.add_argument(
        "words",
        nargs="*",
        metavar="COMMAND",
        help="a command to run instead of root's login shell; put it after  --",
    )
    parser.set_defaults(run=open_shell)


def open_shell(args: argparse.Namespace, api: Api, render: Renderer) -> int:
    """Run a shell or a command as root on a node's host, and return its exit code."""
    has_terminal = sys.stdin.isatty() and sys.stdout.isatty()
    request = ShellRequest(
        command=(*args.words, *args.rest), terminal=terminal_size() if has_terminal else None
    )
    joined = api.nodes.shell(args.host, request)
    explain = partial(error, Code.SHELL_CUT_OFF, node=args.host)
    return exchange_streams(joined, explain, render, tty=has_terminal, interactive=True)


def add_reboot(parser: Parser) -> None:
    """Add the arguments of ``nodes reboot``."""
    add_common(parser)
    parser.add_argument("node", help=_NODE)
    parser.add_argument("--yes", "-y", action="store_true", help="do not ask for confirmation")
    parser.add_argument("--detach", "-d", action="store_true", help="do not wait until the node is back")
    parser.add_argument(
        "--timeout", default="10m", metavar="TIME", help="how long to wait for the node (default: 10m)"
    )
    parser.set_defaults(run=reboot)


def reboot(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Reboot a node's host, and wait until the node is back."""
    timeout_s = length_of_time(args.timeout)
    if not timeout_s:
        raise usage_error("--timeout must be greater than 0", "to return at once, use  --detach")
    node = api.nodes.get(args.node)
    if not args.yes:
        consequence = f"a reboot interrupts all workloads on {node.name}"
        otherwise = f"to move its workloads away first:  stratoswarm nodes drain {node.name}"
        agree(consequence, f"{consequence}; reboot it", otherwise, api, render)
    api.nodes.reboot(node.node_uid, RebootRequest(boot_id=node.boot_id))
    if args.detach:
        render.say(f"{node.name} is rebooting; to see when it is back: stratoswarm nodes ls --watch")
    elif is_ephemeral_uid(node.node_uid):
        render.say(f"{node.name} is rebooting; it is ephemeral, so its machine joins again as a new node")
    else:
        render.say(f"{node.name} is rebooting; waiting until it is back")
        render.say(f"{node.name} is back after {_await_boot(node, timeout_s, api):.0f} s")
    return Exit.DONE


def _await_boot(before: NodeView, timeout_s: float, api: Api) -> float:
    """Wait until a node is ready with another boot ID, and return the seconds that this took.

    Raises:
        SwarmletError: ``SWL-674`` the time is over.
    """
    began = time.monotonic()
    while True:
        try:
            node = api.nodes.get(before.node_uid)
        except UnreachableError as failure:  # the coordinator may run on that machine
            detail = failure.what
        else:
            if node.boot_id != before.boot_id and node.state is NodeState.READY:
                return time.monotonic() - began
            is_up = node.state is NodeState.READY
            detail = "it has not shut down yet" if is_up else f"it is {node.state.in_words}"
        if time.monotonic() - began >= timeout_s:
            raise error(Code.NOT_BACK, node=before.name, seconds=f"{timeout_s:g}", detail=detail)
        time.sleep(_POLL_S)
