"""``stratoswarm audit``: shows who changed what, and whether the audit log is intact."""

from __future__ import annotations

import argparse
from typing import Final

import msgspec

from swarmlet.cli.numbers import whole
from swarmlet.cli.output import tables
from swarmlet.cli.output.listing import without_next
from swarmlet.cli.parser import Parser, add_common, add_output
from swarmlet.cli.render import Renderer
from swarmlet.client.api import Api
from swarmlet.errors import Exit
from swarmlet.model.text import plain_json

#: Lines that are shown by default, and lines in a page of an export.
_USUAL: Final = 50
_PAGE: Final = 1000


def add_audit(parser: Parser) -> None:
    """Add the options of ``audit``."""
    add_common(parser)
    parser.add_argument(
        "--limit",
        "-n",
        type=whole,
        metavar="N",
        help=f"show the newest N lines (default: {_USUAL}; jsonl: all)",
    )
    parser.add_argument(
        "--all",
        action="store_true",
        help="also show routine entries: state changes, node reports and reasons for pending workloads",
    )
    add_output(parser, ("table", "json", "yaml", "jsonl"))
    parser.set_defaults(run=audit)


def audit(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Show the newest audit lines and whether the whole chain is as it was written."""
    query = {"all": "true" if args.all else "false"}
    newest = str(_USUAL if args.limit is None else args.limit)
    if args.output in {"table", "jsonl"}:
        # Print the lines first, because the check of a long chain takes seconds.
        if args.output == "jsonl":
            _export(args.limit, api, render, **query)
        else:
            page = api.cluster.audit(verify="false", limit=newest, **query)
            render.table(*tables.audit(page.items))
        log = api.cluster.audit(limit="1")
    else:
        log = api.cluster.audit(limit=newest, **query)
        render.emit(without_next(log), args.output, table=lambda _wide: ([], []), names=list)
    if not log.intact:
        render.warn(f"the audit log was altered or damaged: {log.broken}")
        return Exit.FAILED
    render.say("the audit log is intact")
    return Exit.DONE


def _export(most: int | None, api: Api, render: Renderer, **query: str) -> None:
    """Print each line as JSON, the newest first, page by page: a log may have millions."""
    printed = 0
    while True:
        limit = _PAGE if most is None else min(most - printed, _PAGE)
        page = api.cluster.audit(verify="false", limit=str(limit), **query)
        if page.items:
            render.lines(plain_json("\n".join(msgspec.json.encode(record).decode() for record in page.items)))
        printed += len(page.items)
        if not page.next or printed == most:
            return
        query["after"] = page.next
