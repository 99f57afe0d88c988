"""Checks that the workloads of a file can wait for the daemons that their ``after`` names. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from graphlib import CycleError, TopologicalSorter
from typing import NamedTuple

from swarmlet.model.spec import Mode
from swarmlet.model.workload_requests import SubmitRequest


class OrderFault(NamedTuple):
    """An entry of a workload's ``after`` that cannot hold, and why."""

    workload: str
    awaited: str
    detail: str


def find_order_faults(requests: Sequence[SubmitRequest]) -> Iterator[OrderFault]:
    """Yield the entries that name no daemon of the file, and one of those that form a circle."""
    daemons = {request.name for request in requests if request.mode is Mode.DAEMON}
    graph = {request.name: request.after or {} for request in requests}
    for name, after in graph.items():
        for other in sorted(after.keys() - daemons):
            yield OrderFault(name, other, f"this file has no workload {other[:63]} with  mode: daemon")
    try:
        TopologicalSorter(graph).prepare()
    except CycleError as circle:
        other, name = circle.args[1][:2]
        yield OrderFault(name, other, f"{name} and {other} depend on each other, so neither can start")
