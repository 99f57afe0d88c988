"""Restarts, stops and starts apps and workloads on one node: a device of a fleet, or the daemons there."""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial
from typing import Literal

from swarmlet.client import fleets, rollout, wait
from swarmlet.client.api import Api
from swarmlet.client.polling import wait_until
from swarmlet.client.reporter import Reporter
from swarmlet.errors import Code, error
from swarmlet.model.deployment_view import Change, ChangeView
from swarmlet.model.fleets import AT_NODE, at_node
from swarmlet.model.membership import NodeState
from swarmlet.model.states import TERMINAL, AssignmentState
from swarmlet.model.views import WorkloadView

Action = Literal["restart", "stop", "start"]


def change(api: Api, action: Action, name: str, node: str, *, is_app: bool) -> tuple[ChangeView, ...]:
    """Ask for a change of an app or a workload on one node, and return its parts."""
    if action == "start":  # a device starts all that was stopped on it
        fleet = fleets.find(api, name)
        return api.deployments.start(at_node(fleet.app if fleet else name, node)).items
    if is_app:
        return (api.deployments.stop if action == "stop" else api.deployments.restart)(
            at_node(name, node)
        ).items
    item = (api.workloads.stop if action == "stop" else api.workloads.restart)(at_node(name, node))
    kind = Change.REMOVE if action == "stop" else Change.UPDATE
    return (ChangeView(name=item.name, change=kind, workload_id=item.workload_id, version=item.version),)


def follow(
    api: Api, changes: Iterable[ChangeView], node: str, reporter: Reporter, limit_s: float | None = None
) -> None:
    """Wait until a node has made some changes; one that is offline makes them when it returns.

    Raises:
        SwarmletError: A workload fails there, or is late.
    """
    view = api.nodes.get(node)
    if view.state is not NodeState.READY:
        reporter.say(f"{view.name} is {view.state}, and gets the change when it returns")
        return
    for one in changes:
        if AT_NODE in one.name and one.change is not Change.REMOVE:
            for result in rollout.follow(api, [one], reporter, limit_s, is_deployed=False):
                if result.failure is not None:
                    raise result.failure
            continue
        fetch = partial(api.workloads.get, one.workload_id)
        spec = fetch().spec
        most_s = limit_s or wait.PLACE_S + spec.stop_grace_s + spec.update.deadline_s
        is_done = partial(_is_done, view.node_uid, runs=one.change is not Change.REMOVE)
        wait_until(fetch, is_done, timeout_s=most_s, late=partial(wait.late, most_s), say=reporter.say)


def _is_done(node_uid: str, item: WorkloadView, *, runs: bool) -> bool:
    """Return whether a workload runs on a node, or has ended there; raise if it fails to start."""
    here = [one for one in item.assignments if one.node_uid == node_uid and one.state not in TERMINAL]
    if not runs:
        return all(one.node_state is not NodeState.READY for one in here)
    if failing := next((one for one in here if one.restarts and not one.stop), None):
        raise error(Code.NONE_RUNS, workload=item.name, detail=f"on {failing.node}: {failing.reason}")
    return any(one.state is AssignmentState.RUNNING and not one.stop for one in here)
