"""``stratoswarm ps``: the command that is typed most, so it loads nothing that only others need."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Sequence

from swarmlet.cli.output import listing, tables
from swarmlet.cli.parser import Parser, add_app, add_common, add_node, add_output
from swarmlet.cli.render import Renderer
from swarmlet.client.api import Api
from swarmlet.clock import SystemClock
from swarmlet.errors import Exit
from swarmlet.model.brief_views import Page, WorkloadRow
from swarmlet.model.names import to_node_name

_WORKLOADS = listing.ItemKind(
    lambda api: api.workloads.page,
    "WorkloadList",
    Page[WorkloadRow],
    lambda items, wide: tables.workloads(
        items, SystemClock().wall_ms(), wide=wide, all_nodes=not sys.stdout.isatty()
    ),
    lambda item: item.name,
)


def add_ps(parser: Parser) -> None:
    """Add the options of ``ps``."""
    add_common(parser)
    parser.add_argument("--all", "-a", action="store_true", help="also show finished workloads")
    parser.add_argument(
        "--watch",
        "-w",
        action="store_true",
        help="keep refreshing the list as it changes",
    )
    add_app(parser, "show only the workloads of")
    add_node(parser, "show only what runs on this node, with its own services of each fleet")
    add_output(parser)
    parser.set_defaults(run=ps)


def ps(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """List workloads."""
    query = {"all": "true"} if args.all else {}
    query |= {"node": args.node} if args.node else {}
    if args.app and args.app == [to_node_name(args.app[0])]:
        query["app"] = args.app[0]

    def of_apps(items: Sequence[WorkloadRow]) -> tuple[WorkloadRow, ...]:
        from swarmlet.client import applications  # noqa: PLC0415 - for this option alone

        ids = {item.workload_id for item in applications.members(args.app, api, ended=True, node=args.node)}
        return tuple(item for item in items if item.workload_id in ids)

    kind = _WORKLOADS._replace(narrow=of_apps) if args.app else _WORKLOADS
    has_workloads = listing.show(kind, args, api, render, **query)
    if not has_workloads and not args.all and args.output in ("table", "wide"):
        render.say("no workload is running; to see finished ones: stratoswarm ps --all")
    return Exit.DONE
