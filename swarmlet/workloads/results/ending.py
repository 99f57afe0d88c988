"""Fails a task that exits with 0 although one of its outputs is missing."""

from __future__ import annotations

from collections.abc import Mapping

from swarmlet.errors import Code
from swarmlet.model.causes import Cause, CauseKind
from swarmlet.model.outputs import missing_remark, place_of
from swarmlet.model.workload import Assignment
from swarmlet.workloads.driver_protocol import Run
from swarmlet.workloads.exit_reasons import Exit
from swarmlet.workloads.results.store import Results


async def require_outputs(
    results: Results, assignment: Assignment, run: Run, outcome: Exit, faults: Mapping[str, str]
) -> Exit:
    """Return how a run has ended, given the reasons for all that was not kept, by place.

    A success without one of its outputs becomes a failure. The node then keeps the task's other files,
    because the result may be among them.
    """
    outputs = assignment.spec.outputs or ()
    missing = [one for one in outputs if place_of(one) in faults or "/" in faults]
    if not (outcome.success and missing):
        return outcome
    why = missing_remark(place_of(missing[0]), faults.get(place_of(missing[0])) or faults["/"])
    if await results.keep_leftovers(assignment, run, missing):
        why += "; its other files are kept for  stratoswarm cp"
    cause = Cause(CauseKind.EXITED, Code.OUTPUT_NOT_KEPT)
    return outcome._replace(code=1, detail=f"the task exited with code 0, but {why}", cause=cause)
