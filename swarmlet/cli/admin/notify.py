"""``stratoswarm notify``: the receivers that are told of problems, by mail, ntfy, chats and the like."""

from __future__ import annotations

import argparse
import sys

from swarmlet.cli.numbers import age
from swarmlet.cli.output.for_each import with_each
from swarmlet.cli.parser import Parser, add_common, add_output
from swarmlet.cli.render import Renderer
from swarmlet.client.api import Api
from swarmlet.clock import SystemClock
from swarmlet.errors import Code, Exit, error, usage_error
from swarmlet.model.notifications import LONGEST_URL, ReceiverRequest, ReceiverView

_ADD = "stratoswarm notify add NAME  prompts for the receiver's URL, such as ntfys://ntfy.sh/TOPIC"


def add_add(parser: Parser) -> None:
    """Add the options of ``notify add``."""
    add_common(parser)
    parser.add_argument(
        "name", metavar="NAME", help="a name for the receiver; enter its URL at the prompt, or pipe it in"
    )
    parser.add_argument("argument", nargs="*", help=argparse.SUPPRESS)
    parser.set_defaults(run=add)


def add_ls(parser: Parser) -> None:
    """Add the options of ``notify ls``."""
    add_common(parser)
    add_output(parser)
    parser.set_defaults(run=ls)


def add_test(parser: Parser) -> None:
    """Add the options of ``notify test``."""
    add_common(parser)
    parser.add_argument(
        "name", nargs="*", metavar="NAME", help="the name of a notification receiver (default: all)"
    )
    parser.set_defaults(run=send_trials)


def add_rm(parser: Parser) -> None:
    """Add the options of ``notify rm``."""
    add_common(parser)
    parser.add_argument("name", nargs="+", metavar="NAME", help="the name of a notification receiver")
    parser.set_defaults(run=remove)


def add(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Add a receiver, or give it another URL."""
    if args.argument not in ([], ["-"]) or "://" in args.name:  # not repeated: a terminal may be recorded
        raise usage_error(
            "do not pass the URL as an argument: it is a secret, and your shell history would keep it", _ADD
        )
    receiver = api.receivers.put(args.name, ReceiverRequest(url=_url(args.name)))
    render.out(f"{receiver.name} ({receiver.service}) will be notified of problems")
    render.say(f"next: stratoswarm notify test {receiver.name}")
    return Exit.DONE


def _url(name: str) -> str:
    """Return the URL on standard input; on a terminal ask for it."""
    try:
        if sys.stdin is not None and sys.stdin.isatty():
            import getpass  # noqa: PLC0415 - only where a person is

            url = getpass.getpass(f"URL of {name}, such as ntfys://ntfy.sh/TOPIC (not shown): ")
        else:
            url = sys.stdin.read(2 * LONGEST_URL) if sys.stdin else ""
    except (EOFError, OSError, UnicodeError):
        url = ""
    if len(url.strip().splitlines()) != 1:
        raise usage_error("a receiver needs exactly one URL, on a single line", _ADD)
    return url.strip()


def ls(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """List the receivers without their URLs."""
    listed, now_ms = api.receivers.list(), SystemClock().wall_ms()

    def row(one: ReceiverView) -> list[str]:
        last = f"{age(now_ms - one.sent_ms)} ago" if one.sent_ms else "-"
        return [one.name, one.service, last, str(one.waiting), one.failure or "-"]

    def table(_wide: bool) -> tuple[list[str], list[list[str]]]:
        return ["RECEIVER", "SERVICE", "LAST MESSAGE", "WAITING", "FAILURE"], [*map(row, listed.items)]

    render.emit(listed, args.output, table=table, names=lambda: [one.name for one in listed.items])
    if not listed.items and args.output in {"table", "wide"}:
        render.say(f"there are no notification receivers; next: {_ADD}")
    return Exit.DONE


def send_trials(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Send a trial to some receivers or to all; fail if one does not take it."""
    names = args.name or [one.name for one in api.receivers.list().items]
    if not names:
        raise usage_error("the cluster has no notification receivers", _ADD)

    def send(name: str) -> None:
        if why := api.receivers.send_trial(name).failure:
            raise error(Code.TRIAL_NOT_DELIVERED, name=name, why=why)
        render.out(f"sent a test message to {name}")

    return with_each(names, send, render)


def remove(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Remove receivers."""

    def remove_one(name: str) -> None:
        api.receivers.remove(name)
        render.out(f"{name} removed")

    return with_each(args.name, remove_one, render)
