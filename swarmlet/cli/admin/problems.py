"""``stratoswarm problems``: what is wrong in the cluster, one line for each cause."""

from __future__ import annotations

import argparse

from swarmlet.cli.numbers import age
from swarmlet.cli.parser import Parser, add_common, add_output
from swarmlet.cli.render import Renderer
from swarmlet.client.api import Api
from swarmlet.clock import SystemClock
from swarmlet.errors import Exit
from swarmlet.model.names import few
from swarmlet.model.problems import ProblemKind, ProblemView


def add_ls(parser: Parser) -> None:
    """Add the options of ``problems ls``."""
    add_common(parser)
    parser.add_argument("--all", "-a", action="store_true", help="also show dismissed problems")
    add_output(parser)
    parser.set_defaults(run=ls)


def add_dismiss(parser: Parser) -> None:
    """Add the options of ``problems dismiss``."""
    add_common(parser)
    parser.add_argument("problem", help="the id of the problem")
    parser.add_argument("--undo", action="store_true", help="show a dismissed problem again")
    parser.set_defaults(run=dismiss)


def ls(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """List the problems, the worst first; the wide table has their next steps."""
    listed, now_ms = api.cluster.problems(with_dismissed=args.all), SystemClock().wall_ms()

    def row(problem: ProblemView, *, wide: bool) -> list[str]:
        since = age(now_ms - problem.since_ms) if problem.since_ms else "-"
        is_late = problem.kind == ProblemKind.NODES_LATE  # their replicas still count as running
        counts = ((one.name, f" {one.running}/{one.wanted}") for one in problem.workloads if problem.nodes)
        hit = [name if is_late else name + count for name, count in counts]
        why = problem.detail or (hit and f"it affects {few(hit, 5)}") or "-"
        dismissed = [problem.dismissed_by or "-"] * args.all
        step = [render.placed(problem.next_step) or "-"] if wide else []
        return [problem.problem_id, since, *dismissed, problem.summary, why, *step]

    def table(wide: bool) -> tuple[list[str], list[list[str]]]:
        headers = ["ID", "SINCE", *["DISMISSED BY"] * args.all, "PROBLEM", "WHY", *["NEXT"] * wide]
        return headers, [row(problem, wide=wide) for problem in listed.items]

    render.emit(listed, args.output, table=table, names=lambda: [one.problem_id for one in listed.items])
    if not listed.items and args.output in {"table", "wide"}:
        render.say("no problems found")
    for name in (name for one in listed.items if args.output == "table" for name in one.recoverable[:3]):
        render.say(
            f"next: if {name} will not come back, restore its apps on other nodes:  stratoswarm nodes"
            f" recover {name}"
        )
    if args.output == "table" and any(one.next_step and not one.recoverable for one in listed.items):
        render.say("to see what to do about each problem:  stratoswarm problems -o wide")
    return Exit.DONE


def dismiss(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Dismiss a problem for all users, or take that back."""
    (api.cluster.restore_problem if args.undo else api.cluster.dismiss_problem)(args.problem)
    render.out(f"{args.problem} is " + ("shown again" if args.undo else "dismissed until it happens again"))
    return Exit.DONE
