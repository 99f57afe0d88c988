"""The choice of a command's cluster, and ``stratoswarm context``."""

from __future__ import annotations

import argparse
import contextlib
import os
from collections.abc import Callable
from typing import Any

from swarmlet.cli.numbers import age
from swarmlet.cli.parser import Parser, add_common, add_output
from swarmlet.cli.render import Renderer
from swarmlet.cli.settings import load_cluster_settings
from swarmlet.client import context_files
from swarmlet.client.admin_socket import socket_of
from swarmlet.client.api import Api
from swarmlet.client.connection import CONTEXT, connect, default_context
from swarmlet.client.context_files import LOCAL
from swarmlet.clock import SystemClock
from swarmlet.errors import Code, Exit, SwarmletError, error
from swarmlet.model import coordinator_paths
from swarmlet.system import portable


def add_choice(parser: argparse.ArgumentParser) -> None:
    """Add ``--context`` to a command that asks a coordinator."""
    parser.add_argument(
        "--context",
        metavar="NAME",
        help=f"the cluster to use, as listed by  stratoswarm context ls  (or set {CONTEXT})",
    )


def meant(args: argparse.Namespace) -> str:
    """Return the context that a command is for.

    An option overrides variables, and variables override the stored choice. A command that names a directory
    is for the cluster in it.
    """
    if getattr(args, "context", None):
        return str(args.context)
    if getattr(args, "data_dir", None) or getattr(args, "config_file", None):
        return LOCAL
    return default_context()


def api_of(args: argparse.Namespace, say: Callable[[str], None]) -> Api:
    """Return a client for the cluster that a command is for; raises as :func:`connect`."""
    name = meant(args)
    is_here = name == LOCAL and portable.IS_LINUX
    return connect(name, say, load_cluster_settings(args).config.data_dir if is_here else None)


def with_end(failure: SwarmletError, args: argparse.Namespace) -> SwarmletError | None:
    """Return the failure to reach this machine's coordinator with the reason, if that one ended for good."""
    with contextlib.suppress(SwarmletError):
        directory, socket = load_cluster_settings(args).config.data_dir, failure.fields["path"]
        if socket_of(directory) == socket and os.path.exists(f"{directory}/{coordinator_paths.ENDED}"):  # noqa: PTH110 - raises nothing
            from pathlib import Path  # noqa: PLC0415 - rarely needed

            from swarmlet.coordinator.host.exit_reason import read_end  # noqa: PLC0415 - rarely needed

            if end := read_end(Path(directory)):
                detail = f"the coordinator exited because {end.what} ({end.code})"
                return error(Code.COORDINATOR_NOT_RUNNING, path=socket, detail=detail, instead=end.next)
    return None


def add_ls(parser: Parser) -> None:
    """Add the options of ``context ls``."""
    add_common(parser)
    add_output(parser)
    parser.set_defaults(run=ls)


def add_use(parser: Parser) -> None:
    """Add the options of ``context use``."""
    add_common(parser)
    parser.add_argument("name", metavar="NAME", help=f"a context, or {LOCAL} for the cluster of this machine")
    parser.set_defaults(run=use)


def add_rm(parser: Parser) -> None:
    """Add the options of ``context rm``."""
    add_common(parser)
    parser.add_argument("name", metavar="NAME", help="the name of a context")
    parser.set_defaults(run=remove)


def ls(args: argparse.Namespace, render: Renderer) -> Exit:
    """List the clusters that this user can use from here."""
    chosen, now_ms = meant(args), SystemClock().wall_ms()
    items = [_item(name, chosen) for name in context_files.usable()]

    def row(item: dict[str, Any]) -> list[str]:
        until = item.get("expires_ms")
        good_for = "-" if not until else age(until - now_ms) if until > now_ms else "expired"
        cells = [str(item.get(name, "-")) for name in ("cluster", "user", "endpoint")]
        return ["*" if item["chosen"] else "", item["name"], *cells, item.get("trouble", good_for)]

    headers = ["", "NAME", "CLUSTER", "USER", "ADDRESS", "GOOD FOR"]
    render.emit(
        {"items": items},
        args.output,
        table=lambda _wide: (headers, [row(item) for item in items]),
        names=lambda: [item["name"] for item in items],
    )
    return Exit.DONE


def _item(name: str, chosen: str) -> dict[str, Any]:
    """Return the facts of a context for the list."""
    item: dict[str, Any] = {"name": name, "chosen": name == chosen}
    if name == LOCAL:
        return {**item, "cluster": "the cluster on this machine"}
    try:
        facts = context_files.read(name).facts
    except SwarmletError as failure:
        return {**item, "trouble": failure.what}
    return {
        **item,
        "cluster": facts.cluster,
        "user": facts.user,
        "endpoint": facts.endpoints[0],
        "expires_ms": facts.expires_ms,
    }


def use(args: argparse.Namespace, render: Renderer) -> Exit:
    """Store another cluster as the one that commands use from now on."""
    if args.name != LOCAL:
        context_files.read(args.name)
    context_files.choose(args.name)
    render.out(f"commands now use the context {args.name}")
    return Exit.DONE


def remove(args: argparse.Namespace, render: Renderer) -> Exit:
    """Forget a cluster; its administrator can revoke the token, too."""
    context_files.forget(args.name)
    if context_files.chosen() == args.name:
        context_files.choose(LOCAL)
        if portable.IS_LINUX:
            render.say(f"commands use the context {LOCAL} again")
    render.out(f"{args.name} removed")
    return Exit.DONE
