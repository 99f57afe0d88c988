"""Words why Dask's scheduler or a worker does not run, with the next step."""

from __future__ import annotations

from typing import Final, NamedTuple

from swarmlet.dask.node_program import OUT_OF_MEMORY, UNREACHABLE
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.causes import CauseKind, cause_of
from swarmlet.model.states import FINISHED, WorkloadState
from swarmlet.model.views import WorkloadView
from swarmlet.model.workload import Resources

_MORE_MEMORY: Final = 'give the workers more memory, as in memory="{megabytes}m", or use smaller chunks'


class Trouble(NamedTuple):
    """Why a workload does not run, and the next step; ``is_waiting`` if it only waits for a node."""

    detail: str
    hint: str
    is_waiting: bool = False

    def __str__(self) -> str:
        return f"{self.detail}; next: {self.hint}"


def not_started(detail: str, hint: str) -> SwarmletError:
    """Return the error of a Dask cluster that does not start."""
    return error(Code.DASK_NOT_STARTED, detail=detail, hint=hint)


def no_room(asked: Resources) -> SwarmletError:
    """Return the error for workers that are larger than every node."""
    amounts = ((asked.memory_mb, "MB of memory"), (asked.cpu, "cores"), (asked.gpus, "GPUs"))
    words = " and ".join(f"{amount:.10g} {unit}" for amount, unit in amounts if amount)
    hint = 'request fewer resources, as in memory="500m";  stratoswarm nodes ls -o wide  shows the nodes'
    return not_started(f"no node can run a worker with {words}", hint)


def firewall_hint(ports: range) -> str:
    """Return the next step for published ports that a machine cannot reach."""
    return (
        f"open TCP ports {min(ports)} to {max(ports)} in the coordinator's firewall, or specify open ports "
        "with ports=range(FIRST, END)"
    )


def trouble_of(view: WorkloadView, ports: range) -> Trouble | None:
    """Return why a workload does not run; ``None`` while it runs or starts."""
    if view.state is WorkloadState.PENDING and view.reason:
        hint = view.remedy or f"stratoswarm why {view.name}"
        return Trouble(f"{view.name} is waiting for a node: {view.reason}", hint, is_waiting=True)
    replica = view.assignments[0] if view.assignments else None
    if replica is None or not replica.exit_code or view.running:
        is_over = view.state in {*FINISHED, WorkloadState.STOPPING}
        detail = f"{view.name} is {view.state}" + (f": {view.reason}" if view.reason else "")
        return Trouble(detail, f"stratoswarm inspect {view.name}") if is_over else None
    subject, limit = f"{view.name} on {replica.node}", view.spec.resources.memory_mb
    if replica.exit_code == UNREACHABLE:
        return Trouble(f"{subject} cannot reach the coordinator's published ports", firewall_hint(ports))
    if limit and (replica.exit_code == OUT_OF_MEMORY or cause_of(replica).kind == CauseKind.OUT_OF_MEMORY):
        hint = _MORE_MEMORY.format(megabytes=max(2 * limit, 500))
        return Trouble(f"{subject} ran out of memory at its limit of {limit} MB", hint)
    return Trouble(f"{subject} has exited: {replica.reason}", f"stratoswarm logs {view.name}")
