"""``stratoswarm cluster status`` and ``cluster metrics``."""

from __future__ import annotations

import argparse

from swarmlet.cli.numbers import instant
from swarmlet.cli.parser import Parser, add_common, add_output
from swarmlet.cli.render import Renderer
from swarmlet.client.api import Api
from swarmlet.errors import Exit, SwarmletError


def add_status(parser: Parser) -> None:
    """Add the options of ``cluster status``."""
    add_common(parser)
    add_output(parser, ("table", "json", "yaml"))
    parser.set_defaults(run=status)


def status(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Show the cluster and the coordinator that answers."""
    cluster = api.cluster.get()
    if args.output != "table":
        render.emit(cluster, args.output, table=lambda _wide: ([], []), names=list)
        return Exit.DONE
    counts = {
        "nodes": ", ".join(f"{count} {state}" for state, count in sorted(cluster.nodes.items())) or "none",
        "workloads": ", ".join(f"{count} {state}" for state, count in sorted(cluster.workloads.items()))
        or "none",
    }
    at_dashboard = "in the dashboard, and " if cluster.dashboard else ""
    facts = [
        ("cluster", f"{cluster.name} ({cluster.cluster_id})"),
        ("key", cluster.fingerprint),
        ("reached at", ", ".join(cluster.endpoints)),
        ("listens on", ", ".join(cluster.listeners)),
        ("people", ", ".join(cluster.api) or f"only {at_dashboard}on the coordinator's machine"),
        ("dashboard", cluster.dashboard and f"https://{cluster.dashboard}"),
        *counts.items(),
        ("problems", _problems(api)),
        ("pairing", "on: devices without a token can request to join" if cluster.pairing else "off"),
        ("since", instant(cluster.started_ms)),
        ("directory", cluster.directory),
        ("version", cluster.version),
    ]
    for label, value in facts:
        if value:  # users of a part of the cluster get fewer facts
            render.out(f"{label + ':':<12}{value}")
    for note in (*cluster.notes, *filter(None, [cluster.reassignment_suspended])):
        render.warn(note)
    return Exit.DONE


def _problems(api: Api) -> str:
    """Return the number of problems: a workload that counts as running or starting may be broken."""
    try:
        count = len(api.cluster.problems().items)
    except SwarmletError as failure:
        return f"unknown: {failure.what}"
    return f"{count}; to list them, run  stratoswarm problems" if count else "none"


def add_metrics(parser: Parser) -> None:
    """Add the options of ``cluster metrics``."""
    add_common(parser)
    parser.set_defaults(run=metrics)


def metrics(_args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Print the cluster's metrics in Prometheus' text format, for a file that a collector picks up."""
    for chunk in api.cluster.metrics():
        render.raw(chunk)
    return Exit.DONE
