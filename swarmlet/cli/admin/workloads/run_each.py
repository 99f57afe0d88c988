"""``stratoswarm run --each``: shows what one task has done on each of many nodes."""

from __future__ import annotations

import argparse
from functools import partial

from swarmlet.cli.admin.workloads.logs import Writer, show_lines
from swarmlet.cli.render import Renderer
from swarmlet.client import each
from swarmlet.client.api import Api
from swarmlet.errors import Exit, SwarmletError
from swarmlet.model.states import FINISHED
from swarmlet.tokens.durations import length_of_time


def report(tasks: each.Tasks, args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Wait for the tasks on all connected nodes, and print their output and the result."""
    if args.detach:
        render.lines("\n".join(one.name for one in tasks.items.values()))
        for node, reason in tasks.refused.items():
            render.warn(f"{node}: {reason}")
        return Exit.FAILED if tasks.refused else Exit.DONE
    each.wait_for(api, tasks, render, None if args.timeout is None else float(length_of_time(args.timeout)))
    width = max(map(len, tasks.items), default=0)
    for node, item in tasks.items.items():
        try:
            if item.state in FINISHED:
                writer = Writer(node, width=width, is_numbered=False)
                show_lines(partial(api.workloads.lines, item.workload_id), {}, writer, render)
        except SwarmletError as failure:
            render.warn(f"the output on {node} cannot be read: {failure.what}")
    render.say(str(tasks))
    if left := [one.name for one in tasks.items.values() if one.state not in FINISHED]:
        render.say(f"later:  stratoswarm logs {left[0]}  shows its output, and  stop  cancels it")
    return Exit.FAILED if tasks.failed else Exit.DONE
