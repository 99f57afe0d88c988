"""Tells from a workload's view why its workers do not run, and whether waiting can help. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from swarmlet.client import wait
from swarmlet.client.python_wording import in_python
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.membership import ONLINE, NodeState
from swarmlet.model.states import TERMINAL, AssignmentState, WorkloadState
from swarmlet.model.views import AssignmentView, WaitsFor, WorkloadView

#: A replica that has started this often without a connection in between is broken.
_STARTS: Final = 3
#: Seconds that a node which is ready may be without its replica of ``each``.
_ROOM_S: Final = 10.0


def reachable(view: WorkloadView) -> list[AssignmentView]:
    """Return the replicas that run on connected nodes."""
    running = (one for one in view.assignments if one.state is AssignmentState.RUNNING and not one.stop)
    return [replica for replica in running if replica.node_state is NodeState.READY]


def of_workload(view: WorkloadView, restarts: Mapping[str, int]) -> SwarmletError | None:
    """Return why no worker will ever run; ``restarts`` has each replica's count at its last connection."""
    if wait.is_hopeless(view):
        hint = (
            in_python(view.remedy or "")
            or "change the constraints or resources;  stratoswarm nodes ls -o wide  shows the nodes"
        )
        return no_worker(f"no suitable node: {view.reason}", hint)
    live = [replica for replica in view.assignments if replica.state not in TERMINAL]
    if live and all(_is_broken(replica, restarts) for replica in live):
        return no_worker(
            f"the workers exit as soon as they start; on {live[0].node}: {live[0].reason}", _logs(view)
        )
    return None


def of_node(view: WorkloadView, node: str, waited_s: float) -> SwarmletError | None:
    """Return why a node gets no worker of a workload that is meant for every node."""
    replica = next((one for one in view.assignments if one.node == node), None)
    if replica is None:
        return (
            no_worker(view.reason, f"stratoswarm nodes inspect {node}", node) if waited_s > _ROOM_S else None
        )
    if replica.node_state not in ONLINE:
        return of_absent(node, replica.node_state or NodeState.DOWN)
    if replica.state is AssignmentState.FAILED or _is_broken(replica, {}):
        return no_worker(replica.reason, _logs(view), node)
    return None


def of_absent(node: str, state: NodeState) -> SwarmletError:
    """Return the error for a node that is not connected."""
    return no_worker(f"the node is {state.in_words}", f"stratoswarm nodes inspect {node}", node)


def of_ended(view: WorkloadView) -> SwarmletError:
    """Return the error for workers that have failed, or that somebody has stopped."""
    if view.state is WorkloadState.FAILED:
        return no_worker(view.reason, f"stratoswarm inspect {view.name}")
    return no_worker(
        f"{view.name} was stopped", "repeat the call;  stratoswarm audit  shows who stopped the workers"
    )


def no_worker(detail: str, hint: str, node: str = "") -> SwarmletError:
    """Return the error for calls that get no worker."""
    return error(Code.NO_WORKER, where=node and f" on {node}", detail=detail, hint=hint)


def status(view: WorkloadView) -> str:
    """Return what workers wait for while none is connected."""
    if view.waits_for in {WaitsFor.ROOM, WaitsFor.NODE}:
        return (
            f"waiting for {'free resources' if view.waits_for is WaitsFor.ROOM else 'a node'}: {view.reason}"
        )
    return f"starting workers: {view.reason}" if view.reason else "starting workers"


def _is_broken(replica: AssignmentView, restarts: Mapping[str, int]) -> bool:
    return replica.restarts - restarts.get(replica.assignment_id, 0) >= _STARTS


def _logs(view: WorkloadView) -> str:
    return f"stratoswarm logs {view.name}"
