"""``swarmlet status`` and ``swarmlet health``, which ask a running agent.

Container engines run the second each minute, so this loads neither the agent nor an event loop.
"""

from __future__ import annotations

import argparse

import msgspec

from swarmlet.cli.device.health import TIMEOUT_S, examine
from swarmlet.cli.device.user_switch import settle
from swarmlet.cli.numbers import age, instant
from swarmlet.cli.parser import Parser, add_common, add_output
from swarmlet.cli.render import Renderer
from swarmlet.cli.settings import add_settings, node_to_show
from swarmlet.config import node_settings
from swarmlet.errors import Code, Exit, SwarmletError
from swarmlet.report.local import Command, send_command
from swarmlet.report.status import GossipView, StatusView

_WHERE = frozenset({"data_dir"})


def add_status(parser: Parser) -> None:
    """Add the options of ``status``."""
    add_common(parser)
    add_output(parser, ("table", "json", "yaml"))
    add_settings(parser, node_settings.SETTINGS, _WHERE)
    parser.set_defaults(run=status)


def status(args: argparse.Namespace, render: Renderer) -> Exit:
    """Show this device's connection to its cluster: its state, since when and why, and what to do."""
    config = node_to_show(args)
    settle(config)
    agent = _ask(config.data_dir)
    link = agent.connection
    facts = [
        ("node", agent.node or "-"),
        ("cluster", f"{agent.cluster or '-'} ({agent.cluster_id or '-'})"),
        (
            "connection",
            f"{link.state} for {age(int(link.since_seconds * 1000))}" + (f": {link.why}" if link.why else ""),
        ),
        ("coordinator", link.coordinator or "-"),
        ("lease", agent.lease),
        ("gossip", _gossip(agent.gossip)),
        ("class", agent.node_class or "-"),
        ("workloads", str(agent.workloads_active)),
        ("certificate", f"until {instant(agent.certificate_not_after_ms)}"),
        ("health", agent.health),
        ("local API", f"127.0.0.1:{agent.api_port}" if agent.api_port else "-"),
        ("process", f"{agent.pid}, up {age(int(agent.uptime_seconds * 1000))}, version {agent.version}"),
    ]
    render.emit(
        agent,
        args.output,
        table=lambda _wide: (("WHAT", "VALUE"), [list(fact) for fact in facts]),
        names=list,
    )
    for note in (*agent.notes, *filter(None, [link.next])):
        render.say(note)
    return Exit.DONE


def _ask(data_dir: str) -> StatusView:
    """Return the status of the agent of ``data_dir``.

    Raises:
        SwarmletError: ``SWL-307`` this device never joined, ``SWL-308`` no agent runs.
    """
    try:
        return msgspec.convert(send_command(data_dir, Command("status"), TIMEOUT_S), StatusView)
    except SwarmletError as failure:
        if failure.code == Code.AGENT_NOT_RUNNING:
            from swarmlet.identity.store import absence  # noqa: PLC0415 - only when no agent answers

            raise absence(data_dir) from None
        raise


def _gossip(gossip: GossipView | None) -> str:
    if gossip is None:
        return "-"
    return gossip.trouble or f"{gossip.address}, {gossip.alive} of {gossip.members} members alive"


def add_health(parser: Parser) -> None:
    """Add the options of ``health``."""
    add_common(parser)
    add_output(parser, ("table", "json", "yaml"))
    add_settings(parser, node_settings.SETTINGS, _WHERE)
    parser.set_defaults(run=health)


def health(args: argparse.Namespace, render: Renderer) -> Exit:
    """Show the health of this device's agent; exit 1 when it is failing or there is none."""
    config = node_to_show(args)
    settle(config)
    try:
        report = examine(config.data_dir)
    except SwarmletError as failure:
        render.fail(failure)
        return Exit.FAILED  # a container engine knows 0 and 1
    rows = [
        [check.name, check.status, age(int(check.since_seconds * 1000)), check.why or "-", check.next or "-"]
        for check in report.checks
    ]
    table = (("CHECK", "STATUS", "SINCE", "WHY", "NEXT"), rows)
    render.emit(report, args.output, table=lambda _wide: table, names=list)
    return Exit.FAILED if report.status == "failing" else Exit.DONE
