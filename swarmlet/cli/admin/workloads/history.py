"""``stratoswarm update history``: the last versions of a workload."""

from __future__ import annotations

import argparse

from swarmlet.cli.admin.fleets import show_revisions
from swarmlet.cli.numbers import age
from swarmlet.cli.parser import Parser, add_common, add_output
from swarmlet.cli.render import Renderer
from swarmlet.client import fleets
from swarmlet.client.api import Api
from swarmlet.clock import SystemClock
from swarmlet.errors import Exit
from swarmlet.model.versions import VersionView


def add_history(parser: Parser) -> None:
    """Add the options of ``update history``."""
    add_common(parser)
    parser.add_argument("workload", help="name or id of the workload")
    add_output(parser, ("table", "json", "yaml"))
    parser.set_defaults(run=history)


def history(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """List the versions, the newest first: who made each, what it changed, and how it went."""
    if "/" not in args.workload and (fleet := fleets.find(api, args.workload)):
        return show_revisions(fleet, args.output, api, render)
    listed, now_ms = api.workloads.versions(args.workload), SystemClock().wall_ms()

    def row(one: VersionView) -> list[str]:
        when = f"{age(now_ms - one.at_ms)} ago" if one.at_ms else "-"
        changes = (one.image or "-") if one.changes is None else ", ".join(one.changes) or "a restart"
        result = ", ".join(
            filter(None, ("current" * one.is_current, one.failure and f"failed: {one.failure}"))
        )
        return [str(one.version), when, one.by or "-", changes, result or "-"]

    def table(_wide: bool) -> tuple[list[str], list[list[str]]]:
        return ["VERSION", "DEPLOYED", "BY", "CHANGES", "RESULT"], [*map(row, listed.items)]

    render.emit(listed, args.output, table=table, names=list)
    if len(listed.items) > 1 and args.output == "table":
        render.say(f"to roll back: stratoswarm rollback {args.workload} --to VERSION")
    return Exit.DONE
