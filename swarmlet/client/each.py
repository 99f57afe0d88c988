"""Runs one task on each device of a fleet, or on each node that meets some conditions."""

from __future__ import annotations

import math
import secrets
import time
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Final, NamedTuple

from msgspec.structs import replace

from swarmlet.client import fleets
from swarmlet.client.api import Api
from swarmlet.client.polling import wait_until
from swarmlet.client.reporter import Reporter
from swarmlet.errors import SwarmletError, unfinished, usage_error
from swarmlet.model.fleets import KEPT_OF_EACH, at_node
from swarmlet.model.membership import NodeState
from swarmlet.model.names import few
from swarmlet.model.requests import OneOffRequest
from swarmlet.model.spec import Mode
from swarmlet.model.states import FINISHED, WorkloadState
from swarmlet.model.views import NodeList, WorkloadView
from swarmlet.model.workload_requests import SubmitRequest

_NAMED: Final = 5
#: Seconds for which the list of connected nodes is used again: while waiting, and before a task is stopped.
_NODES_S: Final = 5.0
_FRESH_S: Final = 0.5


class Tasks(NamedTuple):
    """The task of each node by the node's name, and why others have got none."""

    items: dict[str, WorkloadView]
    refused: dict[str, str]

    @property
    def failed(self) -> dict[str, str]:
        """Why the task has failed on each node on which it has, or cannot run."""
        ended = {name: one for name, one in self.items.items() if one.state in FINISHED}
        reasons = {
            name: one.reason or one.state
            for name, one in ended.items()
            if one.state is not WorkloadState.SUCCEEDED
        }
        return self.refused | reasons

    def __str__(self) -> str:
        """Return the result in one sentence."""
        parts, failed = (
            [f"{sum(one.state is WorkloadState.SUCCEEDED for one in self.items.values())} succeeded"],
            self.failed,
        )
        for reason in [*dict.fromkeys(failed.values())][:_NAMED]:
            names = [name for name, why in failed.items() if why == reason]
            parts.append(f"failed on {few(names, _NAMED)}: {reason}")
        if left := [name for name, one in self.items.items() if one.state not in FINISHED]:
            parts.append(
                f"{few(left, _NAMED)} {'run it when they return' if left[1:] else 'runs it when it returns'}"
            )
        return "; ".join(parts)


def begin_like(api: Api, service: str, request: OneOffRequest, where: Sequence[str] = ()) -> Tasks:
    """Run a command as a service of a fleet would, on all its devices or those that meet some conditions."""
    item = api.workloads.get(service)
    if not item.is_fleet:
        raise usage_error(f"{item.name} is no service of a fleet, so it has no devices", "leave  --each  out")
    nodes = sorted(row.node for row in fleets.fetch_all(api, item.spec.app, where).devices)
    detached = replace(request, detach=True, terminal=False)
    return _begin(
        {node: partial(api.workloads.one_off, at_node(item.workload_id, node), detached) for node in nodes}
    )


def begin_on_nodes(api: Api, request: SubmitRequest) -> Tasks:
    """Run a workload once on each node that meets its constraints."""
    nodes = api.nodes.page(
        NodeList, **({"where": ",".join(request.constraints)} if request.constraints else {})
    ).items
    if not nodes:
        raise usage_error(f"no node matches {', '.join(request.constraints)}", "stratoswarm nodes ls -o wide")
    prefix = (request.name or f"each-{secrets.token_hex(3)}")[:30]
    task = replace(request, mode=Mode.BATCH, replicas=1, logs=request.logs or KEPT_OF_EACH)

    def submit(name: str, node_uid: str) -> WorkloadView:
        own = name if len(name) <= 32 else node_uid[:8]  # a name has at most 63 characters
        return api.workloads.submit(replace(task, name=f"{prefix}-{own}", constraints=(f"id=={node_uid}",)))

    return _begin({one.name: partial(submit, one.name, one.node_uid) for one in nodes})


def _begin(submits: Mapping[str, Callable[[], WorkloadView]]) -> Tasks:
    """Create the tasks; raise the first refusal if there is nothing but refusals."""
    tasks, first = Tasks({}, {}), list[SwarmletError]()
    for node, submit in submits.items():
        try:
            tasks.items[node] = submit()
        except SwarmletError as refusal:
            first.append(refusal)
            tasks.refused[node] = str(refusal.fields.get("detail") or refusal.what)
    if first and not tasks.items:
        raise first[0]
    return tasks


def wait_for(api: Api, tasks: Tasks, reporter: Reporter, limit_s: float | None = None) -> Tasks:
    """Return some tasks once each has ended, or waits for a node that is offline.

    One that a connected node cannot run is stopped, and counts as failed.

    Raises:
        SwarmletError: ``SWL-205`` after ``limit_s``.
    """
    watch = _Watch(api, tasks)

    def make_error(_running: int) -> SwarmletError:
        return unfinished(
            f"the task on {watch.count_running(len(tasks.items))} nodes", limit_s or 0, "stratoswarm ps"
        )

    wait_until(
        partial(watch.count_running, 1),
        lambda running: not running,
        timeout_s=limit_s,
        late=make_error,
        say=reporter.say,
    )
    return tasks


class _Watch:
    """Fetches tasks in turn. One that still runs is reason enough to wait, so a poll ends at that one."""

    def __init__(self, api: Api, tasks: Tasks) -> None:
        self._api, self._tasks = api, tasks
        self._turns = deque(node for node, one in tasks.items.items() if one.state not in FINISHED)
        self._online: set[str] = set()
        self._listed_s = -math.inf

    def count_running(self, most: int) -> int:
        """Return how many tasks still run on connected nodes, but count no further than ``most``."""
        running = 0
        for _ in range(len(self._turns)):
            node = self._turns[0]
            is_online = self._is_online(node, _NODES_S)
            if is_online and self._has_ended(node):
                self._turns.popleft()
                continue
            self._turns.rotate(-1)
            running += is_online
            if running == most:
                break
        return running

    def _is_online(self, node: str, within_s: float) -> bool:
        if time.monotonic() - self._listed_s >= within_s:
            self._online = {one.name for one in self._api.nodes.list().items if one.state is NodeState.READY}
            self._listed_s = time.monotonic()
        return node in self._online

    def _has_ended(self, node: str) -> bool:
        """Fetch the task of a node, and stop it if the node cannot run it."""
        item = self._tasks.items[node] = self._api.workloads.get(self._tasks.items[node].workload_id)
        if item.state is WorkloadState.PENDING and item.reason and not item.waits_for:
            if not self._is_online(node, _FRESH_S):
                return False
            self._api.workloads.stop(item.workload_id)
            self._tasks.refused[node] = self._tasks.items.pop(node).reason
            return True
        return item.state in FINISHED
