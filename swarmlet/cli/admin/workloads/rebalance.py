"""``stratoswarm rebalance``."""

from __future__ import annotations

import argparse
from functools import partial

from swarmlet.cli.parser import Parser, add_common
from swarmlet.cli.render import Renderer
from swarmlet.client import wait
from swarmlet.client.api import Api
from swarmlet.client.polling import wait_until
from swarmlet.errors import Code, Exit, error
from swarmlet.model.states import TERMINAL, AssignmentState
from swarmlet.model.views import AssignmentView, WorkloadView
from swarmlet.model.workload import keeps_running


def add_rebalance(parser: Parser) -> None:
    """Add the options of ``rebalance``."""
    add_common(parser)
    parser.add_argument(
        "workload",
        nargs="*",
        help="the workloads to move, by name, ID or a unique prefix (default: all services)",
    )
    parser.set_defaults(run=rebalance)


def rebalance(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Move work from crowded nodes to idle ones, one replica after the other; each begins anew there.

    Where a new copy may run beside the old one, that goes on until the new one is well.
    """
    names = args.workload or _services(api, render)
    moved = sum(_spread(api, name, render) for name in names)
    if not moved:
        render.say(
            "nothing to move: no other node is better, or the workloads have volumes, must run with their"
            " app, or are not fully running"
        )
    return Exit.DONE


def _services(api: Api, render: Renderer) -> list[str]:
    """Return the workloads that can move without harm; print how many cannot."""
    workloads = api.workloads.list().items
    services = [workload.workload_id for workload in workloads if keeps_running(workload.spec)]
    others = len(workloads) - len(services)
    if others:
        render.say(
            f"{others} workload(s) that run only once were not moved; to move one, which restarts it from "
            "the beginning: stratoswarm rebalance NAME"
        )
    return services


def _spread(api: Api, name: str, render: Renderer) -> int:
    """Move replicas of one workload until none has a better node; return how many moved."""
    moved = 0
    while True:
        item = api.workloads.rebalance(name)
        moving = next((replica for replica in item.assignments if _is_moving(replica, item)), None)
        if moving is None or moved >= item.wanted:
            return moved
        previous = frozenset(replica.assignment_id for replica in item.assignments)
        policy = item.spec.update
        limit_s = item.spec.stop_grace_s + policy.deadline_s + policy.healthy_for_s + wait.PLACE_S
        item = wait_until(
            partial(api.workloads.get, item.workload_id),
            partial(_is_over, moving, previous),
            timeout_s=limit_s,
            late=partial(wait.late, limit_s),
            say=render.say,
        )
        if item.stuck:
            raise error(Code.MOVE_FAILED, workload=item.name, reason=item.stuck)
        moved += 1
        successor = next(replica for replica in item.assignments if replica.assignment_id not in previous)
        render.out(f"{item.name} replica {moving.replica}: {moving.node} to {successor.node}")


def _is_moving(replica: AssignmentView, item: WorkloadView) -> bool:
    """Return whether a replica ends now, or once its new copy is healthy."""
    return replica.state not in TERMINAL and (replica.stop or replica.replica in item.leaving)


def _is_over(moving: AssignmentView, previous: frozenset[str], item: WorkloadView) -> bool:
    """Return whether a replica has moved, or will not."""
    return bool(item.stuck) or _has_moved(moving, previous, item)


def _has_moved(moving: AssignmentView, previous: frozenset[str], item: WorkloadView) -> bool:
    """Return whether a replica has ended, and its new copy has begun."""
    ended = all(
        replica.state in TERMINAL
        for replica in item.assignments
        if replica.assignment_id == moving.assignment_id
    )
    new = (replica for replica in item.assignments if replica.assignment_id not in previous)
    return ended and any(
        replica.state in TERMINAL or replica.state is AssignmentState.RUNNING for replica in new
    )
