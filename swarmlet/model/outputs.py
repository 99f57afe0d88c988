"""The outputs of a task: files that its node keeps after its end. Pure."""

from __future__ import annotations

import posixpath
from typing import Final

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.causes import Cause
from swarmlet.model.paths import from_root, is_in
from swarmlet.model.spec import DAY_S
from swarmlet.model.workload import WorkloadFields

#: Seconds for which a node keeps outputs unless their workload sets another time.
KEEP_S: Final = DAY_S
_NOT_KEPT: Final = " is not kept: "


def keep_s(spec: WorkloadFields) -> int:
    """Return the seconds for which nodes keep the outputs of a workload."""
    return spec.outputs_keep_s or KEEP_S


def place_of(path: str) -> str:
    """Return the place of a path among the kept outputs: ``out/a`` and ``/out/a`` both have ``/out/a``."""
    return posixpath.normpath(from_root(path))


def overlap(first: str, second: str) -> bool:
    """Return whether two places are the same, or one lies in the other."""
    return is_in(first, second) or is_in(second, first)


def is_output(spec: WorkloadFields, path: str) -> bool:
    """Return whether a path is an output of a workload, lies in one, or is a folder that has some."""
    leaves = posixpath.normpath(path).split("/")[0] == ".."
    return not leaves and any(overlap(place_of(path), place_of(output)) for output in spec.outputs or ())


def undeclared(workload: str, spec: WorkloadFields, path: str) -> SwarmletError:
    """Return the error for a path of an ended task that is none of its outputs."""
    import difflib  # noqa: PLC0415 - only a mistake needs it

    outputs = ", ".join(spec.outputs or ())
    detail = f"the task has ended, and only its outputs are kept: {outputs or 'it names none'}"
    hint = "add the path to  outputs  (--outputs PATH), and run the task again"
    if outputs and {*path} & {*"*?"}:
        hint = "wildcards are not expanded: specify each path, or  .  for all outputs"
    elif near := difflib.get_close_matches(path[:200], spec.outputs or (), n=1, cutoff=0.75):
        hint = f"did you mean {near[0]}?"
    return error(Code.OUTPUT_NOT_KEPT, workload=workload, path=path, detail=detail, hint=hint)


def lacks_output(cause: Cause) -> bool:
    """Return whether a task failed for a missing output, so that its node keeps its other files."""
    return cause.code == Code.OUTPUT_NOT_KEPT


def name_leftovers(assignment_id: str) -> str:
    """Return the name under which a node keeps the other files of a task that lacks an output."""
    return f"{assignment_id}.left"


def place_leftover(path: str) -> str:
    """Return the place among those files of an absolute path, or of one in the task's directory."""
    return ("/root" if path.startswith("/") else "/directory") + place_of(path).rstrip("/")


def missing_remark(place: str, why: str) -> str:
    """Return the line of a task's log for an output that was not kept."""
    return f"the output {place[1:]}{_NOT_KEPT}{why}"


def is_missing_remark(text: str) -> bool:
    """Return whether a remark in a log is one of :func:`missing_remark`."""
    return text.startswith("the output ") and _NOT_KEPT in text
