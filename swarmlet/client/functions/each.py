"""Calls a function once on every node."""

from __future__ import annotations

import contextlib
import queue
import time
from collections.abc import Callable
from functools import partial
from typing import Any

from swarmlet.client.environment.preparation import environment_of
from swarmlet.client.functions import start_faults
from swarmlet.client.functions.dispatch import Call, Job
from swarmlet.client.functions.options import WorkerOptions
from swarmlet.client.functions.outcomes import Outcome
from swarmlet.client.functions.pickler import Notes
from swarmlet.client.functions.pickling import arguments_of, function_of
from swarmlet.client.functions.pool import Pool
from swarmlet.client.functions.pools import Pools
from swarmlet.client.functions.session import Session
from swarmlet.client.functions.worker_request import worker_request
from swarmlet.errors import Code, error
from swarmlet.model.membership import NodeState
from swarmlet.model.spec import Mode


def each(
    pools: Pools, work: Callable[[], object], options: WorkerOptions, timeout: float | None
) -> dict[str, Any]:
    """Return the result or the exception of each node that fits, by name.

    Raises:
        SwarmletError: The function cannot be sent, or no node fits.
    """
    began, session = time.monotonic(), Session(options, keeps_zone=True)
    function = function_of(work, session.notes)
    environment = environment_of(function.modules, options.requirements, pools.reporter)
    session = session.renew(environment)
    prepared, project = worker_request(pools.api, options, environment, Mode.DAEMON, pools.reporter)
    names = {name for group in prepared.nodes for name in group.nodes}
    states = {node.name: node.state for node in pools.api.nodes.list().items if node.name in names}
    results: dict[str, Any] = {
        name: start_faults.of_absent(name, state)
        for name, state in states.items()
        if state is not NodeState.READY
    }
    arrived, arguments = (
        queue.SimpleQueue[tuple[str, Outcome]](),
        arguments_of(function.name, (), {}, Notes()),
    )
    session.notes.originals.update(function.originals)
    calls = [
        Call(
            Job(function, 0, name, session, folders=session.outputs.list_folders()),
            function.name,
            arguments.pickled(),
            partial(_put, arrived, name),
        )
        for name in states.keys() - results.keys()
    ]
    if calls:
        with contextlib.closing(Pool(pools.api, (prepared, project), options, environment, 1)) as pool:
            pool.on_full = pools.close_idle
            if not pool.add(calls) and pool.failure:
                raise pool.failure
            while len(results) < len(states) and (timeout is None or time.monotonic() - began < timeout):
                with contextlib.suppress(queue.Empty):
                    name, outcome = arrived.get(timeout=0.1)
                    results[name] = outcome.value if outcome.failure is None else outcome.failure
    for name in states.keys() - results.keys():
        results[name] = error(Code.FUNCTION_LATE, subject=function.name, node=name, seconds=f"{timeout:g}")
    return dict(sorted(results.items()))


def _put(arrived: queue.SimpleQueue[tuple[str, Outcome]], node: str, outcome: Outcome) -> None:
    arrived.put((node, outcome))
