"""``swarmlet discover`` and ``swarmlet discover-and-join``: find the cluster on the network.

Both search in the same way; a search finds addresses, and never makes them trusted.
"""

from __future__ import annotations

import argparse
import re
from collections.abc import Sequence
from typing import TYPE_CHECKING

from swarmlet.cli.device.agent import add_joining, be_agent, complete
from swarmlet.cli.device.user_switch import settle
from swarmlet.cli.parser import Parser, add_common, add_output
from swarmlet.cli.render import Renderer
from swarmlet.cli.settings import add_settings, load_node_settings
from swarmlet.config import node_settings
from swarmlet.errors import Exit
from swarmlet.model.text import printable

if TYPE_CHECKING:
    from swarmlet.discovery.report import DiscoveryView, FoundView

_DOMAIN = re.compile(r"(?=.{1,240}\Z)[A-Za-z0-9_-]{1,63}(\.[A-Za-z0-9_-]{1,63})*\.?\Z")
#: Seconds to look: what is on the link answers within one; a cluster may be about to start.
_LOOK_S, _JOIN_S = 3.0, 30.0
_SHOWN_UNREACHED = 8


def add_discover(parser: Parser) -> None:
    """Add the options of ``discover``."""
    add_common(parser)
    _add_looking(parser, _LOOK_S)
    parser.add_argument(
        "--token", metavar="TOKEN", help="a join token, to show which of the clusters found it belongs to"
    )
    parser.add_argument(
        "--token-file", metavar="FILE", help="a file that contains the join token;  -  for standard input"
    )
    add_output(parser, ("table", "json", "yaml", "name"))
    only = frozenset({"cluster", "data_dir", "discovery_port", "bind_interface"})
    add_settings(parser, node_settings.SETTINGS, only)
    parser.set_defaults(run=discover)


def discover(args: argparse.Namespace, render: Renderer) -> Exit:
    """Show which clusters answer here, by which way, and why the other ways are silent; join nothing."""
    from swarmlet.agent.connection import connection_test, search_methods  # noqa: PLC0415 - the agent is loaded by its own commands
    from swarmlet.agent.options import Search  # noqa: PLC0415 - as above
    from swarmlet.cli.device.token_input import take_token  # noqa: PLC0415 - as above

    config = load_node_settings(args).config
    token = take_token(args.token, args.token_file, render)
    settle(config)
    expected = connection_test.cluster_facts(config, token)
    options = Search(args.timeout, _domains(args))
    view = complete(search_methods.search(config, expected, options))
    render.emit(
        view,
        args.output,
        table=lambda _wide: _table(view.found),
        names=lambda: [endpoint.address for endpoint in view.usable],
    )
    _narrate(view, render)
    if view.usable:
        if not expected.pins:
            render.say(
                "to verify the cluster, compare this key with the output of  stratoswarm cluster status"
            )
        return Exit.DONE
    return Exit.NOT_FOUND


def add_discover_and_join(parser: Parser) -> None:
    """Add the options of ``discover-and-join``."""
    add_common(parser)
    _add_looking(parser, _JOIN_S)
    add_joining(parser)
    parser.set_defaults(run=discover_and_join)


def discover_and_join(args: argparse.Namespace, render: Renderer) -> int:
    """Find the token's cluster, join it and run its work; with an identity on disk, connect again.

    Without a token the device asks the one cluster that answers to admit it, shows a code and waits.
    """
    from swarmlet.agent.options import Search  # noqa: PLC0415 - the agent is loaded by its own commands

    return be_agent(args, render, Search(args.timeout, _domains(args)))


# ---- options and words


def _add_looking(parser: Parser, default_s: float) -> None:
    parser.add_argument(
        "--timeout",
        type=_seconds,
        default=default_s,
        metavar="SECONDS",
        help=f"how long to search, from 0.5 to 600 (default: {default_s:g})",
    )
    parser.add_argument(
        "--domain",
        action="append",
        type=_domain,
        metavar="DOMAIN",
        help="search DNS for _stratoswarm.DOMAIN (repeat for more; default: the system's search domains)",
    )


def _seconds(text: str) -> float:
    if not re.match(r"[0-9]{1,3}(\.[0-9]{1,3})?\Z", text) or not 0.5 <= float(text) <= 600:
        raise argparse.ArgumentTypeError(f"{text[:40]!r} is not a number of seconds from 0.5 to 600")
    return float(text)


def _domain(text: str) -> str:
    if not _DOMAIN.match(text):
        raise argparse.ArgumentTypeError(f"{text[:40]!r} is not a domain, such as example.com")
    return text


def _domains(args: argparse.Namespace) -> tuple[str, ...] | None:
    return tuple(args.domain) if args.domain else None


def _table(found: Sequence[FoundView]) -> tuple[tuple[str, ...], list[list[str]]]:
    rows = [
        [
            endpoint.cluster or "-",
            endpoint.address,
            ",".join(endpoint.ways),
            "-" if endpoint.ms is None else f"{endpoint.ms:.0f} ms",
            {True: "yes", False: "NO", None: "unknown"}[endpoint.trusted],
            endpoint.key or "-",
            endpoint.problem or "-",
        ]
        for endpoint in found
    ]
    return ("CLUSTER", "ADDRESS", "FOUND BY", "TIME", "TRUSTED", "KEY", "PROBLEM"), rows


def _narrate(view: DiscoveryView, render: Renderer) -> None:
    for way in view.ways:
        if way.why:
            render.say(f"{way.way}: {way.state}: {_plain(way.why)}")
        for reason, count in way.ignored.items():
            render.say(f"{way.way}: ignored {count}: {reason}")
    for endpoint in view.unreached[:_SHOWN_UNREACHED]:
        render.say(
            f"{endpoint.address} ({','.join(endpoint.ways)}): no cluster found: {_plain(endpoint.problem)}"
        )
    more = len(view.unreached) - _SHOWN_UNREACHED
    if more > 0:
        render.say(f"and {more} more addresses without a cluster; to list them, add -o json")


def _plain(text: str) -> str:
    """Return a stranger's text, shortened and made safe for a terminal."""
    return printable(text[:300])
