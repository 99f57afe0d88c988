"""``stratoswarm cluster recover``: goes on with one coordinator when most of them are lost for good."""

from __future__ import annotations

import argparse
import sys
from pathlib import Path

from swarmlet.cli.numbers import instant
from swarmlet.cli.parser import Parser, add_common
from swarmlet.cli.render import Renderer
from swarmlet.cli.server.backup import describe_withdrawn
from swarmlet.cli.server.reexec import become_newest
from swarmlet.cli.server.up_record import Record
from swarmlet.cli.settings import load_cluster_settings
from swarmlet.client.admin_socket import socket_of
from swarmlet.client.api import Api
from swarmlet.clock import SystemClock
from swarmlet.errors import Code, Exit, SwarmletError, error, usage_error
from swarmlet.model import coordinator_paths
from swarmlet.model.coordinators import Part


def add_recover(parser: Parser) -> None:
    """Add the arguments of ``cluster recover``."""
    add_common(parser)
    parser.add_argument(
        "--confirm",
        metavar="CLUSTER",
        help="confirm with the cluster's name, instead of typing it at the prompt",
    )
    parser.add_argument(
        "--keep-access",
        action="store_true",
        help="keep join tokens and users valid; use this only if this coordinator has every revocation",
    )
    parser.set_defaults(run=recover)


def recover(args: argparse.Namespace, render: Renderer) -> Exit:
    """Make the coordinator of this machine go on alone."""
    from swarmlet.coordinator.group.recovery import go_on_alone, summary_of  # noqa: PLC0415 - loads cryptography
    from swarmlet.identity.store import copied_uid  # noqa: PLC0415 - for this alone

    config = load_cluster_settings(args).config
    become_newest(config)
    directory = config.data_dir
    state = summary_of(Path(directory))
    _refuse_needless(directory)
    render.say(
        f"this machine has the data of the cluster {state.cluster} as of {instant(state.recorded_ms)},"
        f" with {state.record} records"
    )
    if state.outranked_by is not None:
        later = state.outranked_by
        render.say(
            f"- the cluster was restored on {later.machine} at {instant(later.at_ms)}:"
            " stop the coordinator on that machine first; all changes made since that restore will be lost"
        )
    if state.others:
        names = ", ".join(state.others)
        render.say(
            f"- if any of the coordinators {names} still exist, run this command on them too,"
            " and continue on the machine with the most records"
        )
        render.say(
            f"- never start {names} again: nodes will refuse them from now on; delete their cluster data"
        )
    _confirm(args.confirm, state.cluster, render)
    try:
        copied = copied_uid(f"{directory}/{coordinator_paths.NODE}")
        withdrawn = go_on_alone(Path(directory), SystemClock(), copied, keep_access=args.keep_access)
    except SwarmletError as failure:
        if failure.code != Code.ALREADY_RUNNING:
            raise
        detail = "the coordinator on this machine is still running"
        hint = "stratoswarm down,  or  systemctl stop stratoswarm,  then run the same command again"
        raise usage_error(detail, hint) from None
    render.out(f"this machine is now the only coordinator of {state.cluster}")
    for line in describe_withdrawn(withdrawn, instant(state.recorded_ms)):
        render.say(line)
    first = "stratoswarm down, " if Record(directory).keeper() else ""  # up  may still run the node
    render.say(
        f"next: {first}stratoswarm up,  then add other coordinators with  stratoswarm cluster members add"
    )
    return Exit.DONE


def _refuse_needless(directory: str) -> None:
    """Refuse while the cluster has a leader: nothing is lost then.

    Raises:
        SwarmletError: ``SWL-733``.
    """
    try:
        coordinators = Api(socket_of(directory)).coordinators.list().items
    except SwarmletError:
        return
    for member in coordinators:
        if member.part is Part.LEADS:
            raise error(Code.NOTHING_LOST, name=member.name)


def _confirm(typed: str | None, cluster: str, render: Renderer) -> None:
    """Ask for the cluster's name as a confirmation.

    Raises:
        SwarmletError: ``SWL-400``: the answer is another name, or there is no terminal.
    """
    if typed is None:
        if not sys.stdin.isatty():
            raise usage_error(
                "the recovery needs your confirmation, but there is no terminal to prompt in",
                f"--confirm {cluster}",
            )
        typed = render.ask(
            f"to make this machine the only coordinator, type the cluster's name ({cluster}): "
        ).strip()
    if typed != cluster:
        raise usage_error(f"the cluster is called {cluster}", "type its name to continue")
