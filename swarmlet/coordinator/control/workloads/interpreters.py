"""Lists the Python interpreters of the nodes that a workload may go to: its packages must fit them."""

from __future__ import annotations

from collections import defaultdict
from typing import Final

from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.feasibility.facts import Capacity, demand_of
from swarmlet.coordinator.feasibility.filters import excluded
from swarmlet.manifests.validation import workload_spec
from swarmlet.model.interpreter import Interpreter, is_known
from swarmlet.model.uploads import InterpreterList, InterpreterView
from swarmlet.model.workload import Resources
from swarmlet.model.workload_requests import SubmitRequest

_MOST_PATCH: Final = 999


async def listing(context: Context, request: SubmitRequest) -> InterpreterList:
    """List the interpreters for which a workload needs its packages.

    Nodes that are too small for it are left out, unless all are: a Raspberry Pi needs no packages for CUDA.
    """
    demand, cluster = demand_of(workload_spec(request, "0" * 16)), context.services.cluster
    rooms: defaultdict[tuple[str, str, str], dict[str, int]] = defaultdict(dict)
    patches: dict[str, int] = {}
    for uid, node in cluster.nodes.items():
        place, python = cluster.groups.find(uid), node.profile.python
        # A removed node has no place any more.
        if place is None or python is None or not is_known(python):
            continue
        if excluded(demand, node, facts := place[1].facts) is None:
            glibc = node.profile.glibc or ""
            known = glibc if is_known(Interpreter(python.abi, glibc)) else ""
            rooms[python.abi, python.platform, known][node.name] = room_on(facts.capacity, demand.resources)
            patches[node.name] = min(max(0, node.profile.python_patch or 0), _MOST_PATCH)
    least = int(any(room for group in rooms.values() for room in group.values()))
    items = (
        InterpreterView(
            abi=abi,
            platform=platform,
            nodes=nodes,
            glibc=glibc,
            room=sum(group.values()),
            patch=min(map(patches.__getitem__, nodes)),
        )
        for (abi, platform, glibc), group in sorted(rooms.items())
        if (nodes := tuple(sorted(name for name, room in group.items() if room >= least)))
    )
    return InterpreterList(items=tuple(items))


def room_on(capacity: Capacity, asked: Resources) -> int:
    """Return how many replicas an idle node could run, at most one for each core. Pure."""
    pairs = ((capacity.cpu, asked.cpu), (capacity.memory_mb, asked.memory_mb), (capacity.gpus, asked.gpus))
    counts = (int((lent or 0) / amount + 1e-6) for lent, amount in pairs if amount)
    return min(max(1, int(capacity.cpu or 1)), *counts, 1 << 16)
