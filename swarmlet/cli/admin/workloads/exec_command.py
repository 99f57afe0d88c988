"""``stratoswarm exec``: runs a command inside a replica on any node, as if it ran here."""

from __future__ import annotations

import argparse
import contextlib
import os
import socket
import sys
import threading
from collections.abc import Callable, Iterable
from functools import partial

from swarmlet.cli import foreign_commands
from swarmlet.cli.numbers import whole
from swarmlet.cli.output import replicas
from swarmlet.cli.parser import Parser, add_common, add_node
from swarmlet.cli.render import Renderer
from swarmlet.client.api import Api
from swarmlet.client.inputs import has_waiting_data
from swarmlet.client.streams.exec_stream import PIECE, PartSender, explain_cut, read_parts, received
from swarmlet.errors import SwarmletError, usage_error
from swarmlet.model import exec_frames
from swarmlet.model.exec_frames import Part, Size
from swarmlet.model.requests import ExecRequest
from swarmlet.system import portable


def add_exec(parser: Parser) -> None:
    """Add the arguments of ``exec``."""
    add_common(parser)
    parser.takes_command = True
    parser.equivalents = foreign_commands.EXEC
    parser.add_argument("workload", help="name or id of the workload")
    parser.add_argument("words", nargs="*", metavar="COMMAND", help="the command to run; put it after  --")
    parser.add_argument("--interactive", "-i", action="store_true", help="pass standard input to the command")
    parser.add_argument(
        "--tty", "-t", action="store_true", help="allocate a terminal, for example for a shell"
    )
    parser.add_argument(
        "--replica", type=whole, metavar="N", help="the replica to use (default: the first running one)"
    )
    add_node(parser)
    parser.set_defaults(run=execute)


def execute(args: argparse.Namespace, api: Api, render: Renderer) -> int:
    """Run a command and return its exit code."""
    command = (*args.words, *args.rest)
    if not command:
        hint = f"stratoswarm exec -it {args.workload} -- sh"
        raise usage_error("stratoswarm exec needs a command", hint)
    if args.tty and not (sys.stdin.isatty() and sys.stdout.isatty()):
        hint = "remove -t when the input or output is a file or a pipe"
        raise usage_error("-t requires a terminal", hint)
    if not args.interactive and has_waiting_data():
        render.warn("standard input is not passed to the command; to pass it, add  -i")
    args.workload, args.replica = replicas.meant(api, args.workload, args.replica, args.node)
    request = ExecRequest(
        command=command, terminal=terminal_size() if args.tty else None, replica=args.replica
    )
    joined = api.workloads.exec(args.workload, request)
    return converse(joined, args.workload, api, render, tty=args.tty, interactive=args.interactive)


def converse(  # noqa: PLR0913 - a connection, and what passes over it
    joined: tuple[socket.socket, bytes],
    workload: str,
    api: Api,
    render: Renderer,
    *,
    tty: bool,
    interactive: bool,
) -> int:
    """Connect this program's input, output and terminal to a command in a replica; return its exit code."""
    explain = partial(explain_cut, workload, api)
    return exchange_streams(joined, explain, render, tty=tty, interactive=interactive)


def exchange_streams(
    joined: tuple[socket.socket, bytes],
    explain: Callable[[], SwarmletError],
    render: Renderer,
    *,
    tty: bool,
    interactive: bool,
) -> int:
    """Connect this program's input, output and terminal to a command, and return its exit code.

    Raises:
        SwarmletError: The command's failure, or the result of ``explain`` if the connection ended early.
    """
    connection, buffered = joined
    with connection, contextlib.ExitStack() as stack:
        read = stack.enter_context(portable.raw_terminal()) if tty and interactive else _read_input
        line = PartSender(connection)
        if tty:
            portable.on_resize(lambda: line.send(exec_frames.packed_size(terminal_size())))
        if interactive:
            threading.Thread(target=_send_input, args=(read, line), daemon=True).start()
        else:
            line.send(exec_frames.packed(Part.INPUT))
        return _print_parts(read_parts(connection, buffered, explain), render)


def watch(connection: socket.socket, buffered: bytes, workload: str, api: Api, render: Renderer) -> int:
    """Print the output of a command and return its exit code; raises as :func:`received`."""
    return _print_parts(received(connection, buffered, workload, api), render)


def _print_parts(parts: Iterable[tuple[Part, bytes]], render: Renderer) -> int:
    code = 0
    for kind, data in parts:
        if kind is Part.OUTPUT:
            render.raw(data)
        elif kind is Part.ERRORS:
            render.raw_aside(data)
        elif kind is Part.EXIT:
            code = exec_frames.read_exit(data)
    return code


def _read_input(most: int) -> bytes:
    return os.read(sys.stdin.fileno(), most)


def _send_input(read: Callable[[int], bytes], line: PartSender) -> None:
    """Send standard input to the command, up to its end."""
    with contextlib.suppress(OSError):
        while data := read(PIECE):
            line.pass_on(data)
    line.pass_on(b"")


def terminal_size() -> Size:
    """Return the size of the terminal here."""
    size = os.get_terminal_size(sys.stdout.fileno())
    return Size(size.lines, size.columns)
