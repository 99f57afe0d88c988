"""``stratoswarm events``: shows events of nodes, and sends a message to nodes."""

from __future__ import annotations

import argparse
import time
from collections.abc import Sequence

import msgspec

from swarmlet.cli.numbers import whole
from swarmlet.cli.output import legends, tables
from swarmlet.cli.output.listing import without_next
from swarmlet.cli.parser import Parser, add_common, add_output
from swarmlet.cli.render import Renderer, to_yaml
from swarmlet.client.api import Api
from swarmlet.client.transport import riding
from swarmlet.errors import Exit
from swarmlet.model.requests import EventRequest
from swarmlet.model.text import plain_json
from swarmlet.model.views import EventList, EventView

_LOOK_AGAIN_S = 0.5
#: The most events that one answer has.
_MOST = 1000


def add_events(parser: Parser) -> None:
    """Add the options of ``events``."""
    add_common(parser)
    parser.add_argument(
        "--limit", "-n", type=whole, default=50, metavar="N", help="show the newest N events (default: 50)"
    )
    parser.add_argument(
        "--follow",
        "-f",
        action="store_true",
        help="keep showing new events (JSON output has one object per line)",
    )
    parser.add_argument(
        "--send", metavar="TEXT", help="send this text to every node, which logs it (at most 512 bytes)"
    )
    add_output(parser, ("table", "json", "yaml"))
    parser.set_defaults(run=events)


def events(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Show what has happened to nodes recently, by lease and by gossip; oldest first."""
    if args.send is not None:
        api.cluster.send_event(EventRequest(text=args.send))
        render.say(
            "the event was sent; nodes forward it to each other, which can take a few seconds behind NAT"
        )
        return Exit.DONE
    page = without_next(api.cluster.events(limit=args.limit))
    if args.follow and args.output != "table":
        _print_each(page.items, args.output, render)
    else:
        render.emit(page, args.output, table=lambda _wide: tables.events(page.items), names=list)
    if args.output == "table":
        words = tables.words_in(*(f"{event.what} {event.detail}" for event in page.items))
        legends.explain(render, [*words, "FROM"] if page.items else [])
    while args.follow:
        last = page.items[-1].sequence if page.items else 0
        page = _after(api, args.output, render, last) or page
        time.sleep(_LOOK_AGAIN_S)
    return Exit.DONE


def _after(api: Api, output: str, render: Renderer, last: int) -> EventList | None:
    """Print the events after number ``last``, and return them if there are any."""
    # With a limit the answer has the first events after ``last``; further ones come with the next answer.
    page = riding(lambda: api.cluster.events(after=last, limit=_MOST), render.say)()
    if not page.items:
        return None
    if output != "table":
        _print_each(page.items, output, render)
        return page
    for line in tables.events(page.items)[1]:
        render.out("  ".join(line))
    return page


def _print_each(items: Sequence[EventView], output: str, render: Renderer) -> None:
    """Print events that more may follow: one JSON object a line, or further items of one YAML list."""
    for event in items:
        if output == "json":
            render.out(plain_json(msgspec.json.encode(event).decode()))
        else:
            render.lines(to_yaml([event]).rstrip())
