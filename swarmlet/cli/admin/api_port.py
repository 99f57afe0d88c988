"""``stratoswarm cluster api``: lets other machines use the cluster, or shuts them out."""

from __future__ import annotations

import argparse

from swarmlet.cli.parser import Parser, add_common
from swarmlet.cli.render import Renderer
from swarmlet.client.api import Api
from swarmlet.errors import Exit, usage_error
from swarmlet.model.address import is_loopback, parse_address
from swarmlet.model.people import ApiPortRequest


def add_api(parser: Parser) -> None:
    """Add the options of ``cluster api``."""
    add_common(parser)
    parser.add_argument("state", choices=("on", "off"), help="whether remote users may use the cluster's API")
    parser.add_argument(
        "address", nargs="?", metavar="ADDRESS", help="the address to listen on (default: 0.0.0.0:7947)"
    )
    parser.set_defaults(run=api_port)


def api_port(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Open or close the port at once; the coordinator remembers it."""
    if args.state == "off" and args.address:
        raise usage_error("api off does not accept an address", "stratoswarm cluster api off")
    return switch_api(api, None if args.state == "off" else args.address or "0.0.0.0", render)  # noqa: S104


def switch_api(api: Api, address: str | None, render: Renderer) -> Exit:
    """Open the port at an address, or close it, and say so."""
    port = api.cluster.set_api(
        ApiPortRequest(on=True, address=address) if address else ApiPortRequest(on=False)
    )
    if port.endpoints:
        who = (
            "only programs on the coordinator's machine"
            if is_loopback(parse_address(port.endpoints[0]).host)
            else "other machines"
        )
        render.out(f"{who} can reach the cluster at {', '.join(port.endpoints)}")
        render.say("every remote user needs a token; next: stratoswarm users invite NAME")
    else:
        render.out("the API port is closed: only this machine can manage the cluster; nodes stay connected")
    if port.note:
        render.warn(port.note)
    return Exit.DONE
