"""Lists the Python interpreters of the nodes that a workload may go to: its packages must fit them."""

from __future__ import annotations

from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.feasibility.facts import demand_of
from swarmlet.coordinator.feasibility.filters import excluded
from swarmlet.manifests.validation import workload_spec
from swarmlet.model.interpreter import Interpreter, is_known
from swarmlet.model.uploads import InterpreterList, InterpreterView
from swarmlet.model.workload_requests import SubmitRequest


async def listing(context: Context, request: SubmitRequest) -> InterpreterList:
    """List the interpreters for which a workload needs its packages."""
    demand, cluster = demand_of(workload_spec(request, "0" * 16)), context.services.cluster
    names_by_python: dict[tuple[str, str, str], list[str]] = {}
    for uid, node in cluster.nodes.items():
        place, python = cluster.groups.find(uid), node.profile.python
        # A removed node has no place any more.
        if place is None or python is None or not is_known(python):
            continue
        if excluded(demand, node, place[1].facts) is None:
            glibc = node.profile.glibc or ""
            known = glibc if is_known(Interpreter(python.abi, glibc)) else ""
            names_by_python.setdefault((python.abi, python.platform, known), []).append(node.name)
    items = (
        InterpreterView(abi=abi, platform=platform, nodes=tuple(sorted(names)), glibc=glibc)
        for (abi, platform, glibc), names in sorted(names_by_python.items())
    )
    return InterpreterList(items=tuple(items))
