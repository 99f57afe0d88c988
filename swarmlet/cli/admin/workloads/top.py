"""``stratoswarm top``: which replicas use how much processor and memory now."""

from __future__ import annotations

import argparse
import sys
import time
from functools import partial

from swarmlet.cli.output import legends
from swarmlet.cli.output.listing import show_updates
from swarmlet.cli.parser import Parser, add_common, add_output
from swarmlet.cli.render import Renderer
from swarmlet.client.api import Api
from swarmlet.errors import Exit
from swarmlet.model.usage import ReplicaUsage, UsageList

#: Seconds between the two measurements that a share of the processor needs.
_BETWEEN_S = 1.0
#: The most measurements until each replica was measured twice.
_LOOKS = 3


def add_top(parser: Parser) -> None:
    """Add the arguments of ``top``."""
    add_common(parser)
    add_output(parser)
    parser.add_argument("workload", nargs="?", help="name or id of the workload (default: all of them)")
    parser.set_defaults(run=top)


def top(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Show the usage of replicas: repeatedly on a terminal, else once."""
    fetch = partial(api.usage.of, args.workload) if args.workload else api.usage.list
    previous: dict[str, ReplicaUsage] = {}

    def measure() -> tuple[UsageList, dict[str, ReplicaUsage]]:
        nonlocal previous
        for remaining in reversed(range(_LOOKS)):
            current, earlier = fetch(), previous
            previous = _by_id(current)
            if previous.keys() <= earlier.keys() or not remaining:
                break
            time.sleep(_BETWEEN_S)
        return current, earlier

    def show(measurements: tuple[UsageList, dict[str, ReplicaUsage]]) -> None:
        current, earlier = measurements
        items = sorted(current.items, key=lambda replica: -(_share(replica, earlier) or 0))
        render.emit(
            current,
            args.output,
            table=lambda _: (
                ("REPLICA", "NODE", "CPU", "MEMORY", "LIMIT", "PROCESSES"),
                [_row(replica, _share(replica, earlier)) for replica in items],
            ),
            names=lambda: (f"{replica.workload}.{replica.replica}" for replica in items),
        )
        if items and args.output in {"table", "wide"}:
            legends.explain(render, ["LIMIT"])
        for node, why in current.silent.items():
            render.warn(f"no usage data from {node}: {why}")

    show_updates(measure, show, again=args.output == "table" and sys.stdout.isatty(), render=render)
    return Exit.DONE


def _by_id(usage: UsageList) -> dict[str, ReplicaUsage]:
    return {replica.assignment_id: replica for replica in usage.items}


def _share(current: ReplicaUsage, previous: dict[str, ReplicaUsage]) -> float | None:
    """Return a replica's use of processors, in percent of one; ``None`` after a single measurement."""
    earlier = previous.get(current.assignment_id)
    if earlier is None or current.at_s <= earlier.at_s:
        return None
    return max(0.0, (current.cpu_s - earlier.cpu_s) / (current.at_s - earlier.at_s) * 100)


def _row(replica: ReplicaUsage, share: float | None) -> list[str]:
    limit = "-" if replica.memory_limit_mb is None else f"{replica.memory_limit_mb:g} MB"
    cpu = "-" if share is None else f"{share:.1f}%"
    return [
        f"{replica.workload}.{replica.replica}",
        replica.node,
        cpu,
        f"{replica.memory_mb:.1f} MB",
        limit,
        str(replica.processes),
    ]
