"""``stratoswarm cluster discovery``, ``stratoswarm nodes pending|approve|deny``: devices without a token."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Sequence

from swarmlet.cli.numbers import age
from swarmlet.cli.parser import CommaList, Parser, add_common, add_output
from swarmlet.cli.render import Renderer
from swarmlet.client.api import Api
from swarmlet.client.transport import part
from swarmlet.errors import Code, Exit, error, usage_error
from swarmlet.model.pairing import read_code
from swarmlet.model.refs import Named, matches, resolve
from swarmlet.model.requests import ApproveRequest, PairingRequest
from swarmlet.model.text import printable
from swarmlet.model.views import PairingView

#: A device asks every two seconds; a longer silence than this is no slow line any more.
_SILENT_MS = 15_000


def add_discovery(parser: Parser) -> None:
    """Add the options of ``cluster discovery``."""
    add_common(parser)
    parser.add_argument(
        "state", choices=("on", "off"), help="whether devices without a token can request to join"
    )
    parser.set_defaults(run=discovery)


def discovery(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Allow or refuse requests of devices without a join token; tokens work either way."""
    request = PairingRequest(on=args.state == "on")
    cluster = api.cluster.set_pairing(request)
    render.out("on" if cluster.pairing else "off")
    if cluster.pairing:
        render.say(
            "devices without a token can now request to join; on the device, run  swarmlet discover-and-join"
        )
        render.say(
            "the device shows a code and waits for your approval: stratoswarm nodes pending, stratoswarm"
            " nodes approve CODE"
        )
    else:
        render.say("devices now need a join token; pending join requests were denied")
    return Exit.DONE


def add_pending(parser: Parser) -> None:
    """Add the options of ``nodes pending``."""
    add_common(parser)
    add_output(parser)
    parser.set_defaults(run=pending)


def pending(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """List the devices that wait to be approved, with the code that each of them shows."""
    pairings = api.tokens.pairings()
    render.emit(
        pairings,
        args.output,
        table=lambda _wide: _table(pairings.items),
        names=lambda: (pairing.code for pairing in pairings.items),
    )
    if args.output in {"table", "wide"}:
        if pairings.items:
            render.say(
                "a device can claim any name and hardware: approve only a code that you read on the device"
            )
        elif pairings.on:
            render.say(
                "no device is waiting for approval; to request to join, run this on the device:  swarmlet "
                "discover-and-join"
            )
        else:
            render.say(
                "devices without a token cannot request to join; to allow that: stratoswarm cluster "
                "discovery on"
            )
    return Exit.DONE


def _table(items: Sequence[PairingView]) -> tuple[tuple[str, ...], list[list[str]]]:
    rows = [
        [
            pairing.code,
            pairing.name,
            pairing.node_class,
            pairing.hardware,
            pairing.seen,
            age(pairing.silent_ms),
            age(pairing.left_ms),
            pairing.pairing_id[:8],
        ]
        for pairing in items
    ]
    return ("CODE", "NAME", "CLASS", "HARDWARE", "ADDRESS", "ASKED", "LEFT", "ID"), rows


def add_approve(parser: Parser) -> None:
    """Add the options of ``nodes approve``."""
    add_common(parser)
    parser.add_argument(
        "which",
        metavar="CODE|ID",
        help="the code that the device shows, or its id; with an id the command asks you to confirm the code",
    )
    parser.add_argument(
        "--allow",
        action=CommaList,
        default="",
        metavar="LIST",
        help="what the cluster may use on this node, comma separated: gpu, docker, device, exec, ports,"
        " host-network, net-admin; with docker, images may start as root, unless you add no-root",
    )
    parser.add_argument(
        "--yes", "-y", action="store_true", help="with an ID: confirm that you have compared the codes"
    )
    parser.set_defaults(run=approve)


def approve(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Approve the device that shows this code: the cluster sends it a token of its own, for one use."""
    which = args.which
    waiting = _named_by_id(api, which)
    if waiting is not None:
        which = waiting.pairing_id
        if not args.yes:
            _compare(waiting, render)
    elif read_code(which) is None:
        raise error(Code.PAIRING_NOT_FOUND, name=printable(which, 40))
    allow = tuple(word.strip() for word in args.allow.split(",") if word.strip())
    device = api.tokens.approve(which, ApproveRequest(allow=allow))
    name = device.name
    render.out(name)
    if device.silent_ms > _SILENT_MS:
        render.warn(
            f"{name} has not been heard from for {age(device.silent_ms)}: the device may be offline, or may "
            "show a different code by now"
        )
    render.say(
        f"approved {name} at {device.seen}; the device joins within seconds. To check: stratoswarm nodes ls"
    )
    render.say(f"to undo that: stratoswarm cluster token revoke {device.token[:12]} --cascade")
    return Exit.DONE


def _named_by_id(api: Api, reference: str) -> PairingView | None:
    """Return the waiting device with this id, or whose id begins so, if there is one.

    Six hexadecimal digits may also be a code. Where no device shows that code and an id begins so, the digits
    do not count as a code that somebody compared.

    Raises:
        SwarmletError: ``SWL-400`` when it is empty, ``SWL-606`` when several ids fit.
    """
    part(reference)
    waiting = {pairing.pairing_id: pairing for pairing in api.tokens.pairings().items}
    code, ids = read_code(reference), [Named(pairing_id, pairing_id) for pairing_id in waiting]
    if code is not None and any(pairing.code == code for pairing in waiting.values()):
        return None
    return waiting[resolve(reference, ids, Code.PAIRING_NOT_FOUND)] if matches(reference, ids) else None


def _compare(pairing: PairingView, render: Renderer) -> None:
    """Ask whether the device shows the code of this request; an id alone proves nothing.

    Raises:
        SwarmletError: ``SWL-400``: there is no terminal, or the answer is no.
    """
    hint = "stratoswarm nodes approve CODE  with the code that the device shows"
    if not sys.stdin.isatty():
        raise usage_error(
            "to approve a device by its ID, you must confirm that the device shows the same code; use a "
            "terminal, or add --yes",
            hint,
        )
    answer = render.ask(f"does {pairing.name} at {pairing.seen} show the code {pairing.code} ? [y/N] ")
    if answer.strip().lower() not in {"y", "yes"}:
        raise usage_error("you did not confirm the code", f"{hint},  or  stratoswarm nodes deny")


def add_deny(parser: Parser) -> None:
    """Add the options of ``nodes deny``."""
    add_common(parser)
    parser.add_argument("which", metavar="CODE|ID", help="the code of the device, or its id")
    parser.set_defaults(run=deny)


def deny(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Refuse a waiting device; the device gets the refusal, and may ask again with another code."""
    waiting = _named_by_id(api, args.which)
    which = part(waiting.pairing_id if waiting is not None else args.which)
    device = api.tokens.deny(which)
    render.out(device.name)
    render.say(f"refused {device.name} at {device.seen}")
    return Exit.DONE
