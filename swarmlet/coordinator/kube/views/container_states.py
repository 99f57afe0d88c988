"""Shows the state of an assignment as those of its container and its init containers. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from swarmlet.coordinator.kube.protocol.status import Object
from swarmlet.coordinator.kube.views.pod_problems import NO_IMAGE
from swarmlet.coordinator.kube.views.values import stamp, uid_of
from swarmlet.errors import Code
from swarmlet.model.causes import CauseKind, cause_of
from swarmlet.model.records import AssignmentRecord
from swarmlet.model.spec import Mode
from swarmlet.model.states import AssignmentState
from swarmlet.model.steps import steps_of
from swarmlet.model.workload import WorkloadSpec

RUNNING: Final = frozenset({AssignmentState.RUNNING, AssignmentState.STOPPING})
ENDED: Final = {AssignmentState.SUCCEEDED: "Succeeded", AssignmentState.FAILED: "Failed"}
INITIALIZING: Final = "PodInitializing"
OUT_OF_MEMORY: Final = "OOMKilled"


def current_step(record: AssignmentRecord) -> int:
    """Return the number of the step that runs or has failed; 0 if there is none."""
    return cause_of(record).step


def _lacks_image(record: AssignmentRecord) -> bool:
    return cause_of(record).code == Code.IMAGE_NOT_FOUND


def is_initialized(record: AssignmentRecord, spec: WorkloadSpec) -> bool:
    """Return whether the steps before the program's last start have succeeded; they run before each start."""
    has_run = record.exit_code is not None or (spec.mode is Mode.CRON and record.restarts > 0)
    return not steps_of(spec) or ((record.state in RUNNING or has_run) and not current_step(record))


def program_status(container: Object, record: AssignmentRecord, spec: WorkloadSpec, *, ready: bool) -> Object:
    """Return the status of the container that runs the program of an assignment."""
    is_hindered = _lacks_image(record) or record.state in ENDED
    if current_step(record) or not (is_initialized(record, spec) or is_hindered or spec.schedule):
        return waiting_status(container, INITIALIZING)
    return _status(container, _state(record, spec), record, spec, ready=ready)


def step_statuses(steps: Sequence[Object], record: AssignmentRecord, spec: WorkloadSpec) -> list[Object]:
    """Return the statuses of the init containers that are the steps of an assignment."""
    current = len(steps) + 1 if is_initialized(record, spec) else current_step(record)
    statuses = []
    for number, step in enumerate(steps, 1):
        if number < current:
            done = {"terminated": {"exitCode": 0, "reason": "Completed", **_times(record)}}
            run = _run_id(step, record, record.restarts)
            statuses.append(
                waiting_status(step, "") | {"containerID": run, "ready": True, "state": _with_id(done, run)}
            )
        elif number > current:
            statuses.append(waiting_status(step, INITIALIZING))
        else:
            runs = cause_of(record).kind == CauseKind.STEP_RUNS
            statuses.append(_status(step, _running(record) if runs else _state(record, spec), record, spec))
    return statuses


def waiting_status(container: Object, reason: str, message: str = "") -> Object:
    """Return the status of a container that has not begun."""
    return {
        "name": container.get("name"),
        "image": container.get("image") or "",
        "imageID": "",
        "ready": False,
        "started": False,
        "restartCount": 0,
        "state": {"waiting": {"reason": reason, **({"message": message} if message else {})}},
    }


def _status(
    container: Object, state: Object, record: AssignmentRecord, spec: WorkloadSpec, *, ready: bool = False
) -> Object:
    has_ended_before = "waiting" in state and record.exit_code is not None
    has_run = has_ended_before or "waiting" not in state
    run = _run_id(container, record, record.restarts - has_ended_before)
    return waiting_status(container, "") | {
        **({"containerID": run} if has_run else {}),
        "ready": ready,
        "started": "running" in state,
        "restartCount": 0 if spec.mode is Mode.CRON else record.restarts,  # its node counts each run
        "state": _with_id(state, run),
        "lastState": _with_id(_terminated(record), run) if has_ended_before else {},
    }


def _run_id(container: Object, record: AssignmentRecord, restarts: int) -> str:
    """Return an id that differs for each run of a container; nodes do not report that of their engine."""
    return f"swarmlet://{uid_of(record.assignment_id, record.epoch, container.get('name'), restarts)}"


def _with_id(state: Object, run: str) -> Object:
    return {"terminated": state["terminated"] | {"containerID": run}} if "terminated" in state else state


def _state(record: AssignmentRecord, spec: WorkloadSpec) -> Object:
    if record.state in RUNNING:
        return _running(record)
    if record.state in ENDED:
        return _terminated(record)
    if _lacks_image(record):
        reason = NO_IMAGE
    elif spec.mode is Mode.CRON:
        reason = "Scheduled"
    else:
        reason = "CrashLoopBackOff" if record.restarts else "ContainerCreating"
    return {"waiting": {"reason": reason, "message": record.reason}}


def _running(record: AssignmentRecord) -> Object:
    return {"running": {"startedAt": stamp(record.state_since_ms)}}


def _terminated(record: AssignmentRecord) -> Object:
    code = record.exit_code or int(record.state is AssignmentState.FAILED)
    if code and _lacks_image(record):
        reason = NO_IMAGE
    elif code:
        reason = OUT_OF_MEMORY if cause_of(record).kind == CauseKind.OUT_OF_MEMORY else "Error"
    else:
        reason = "Completed"
    return {"terminated": {"exitCode": code, "reason": reason, "message": record.reason, **_times(record)}}


def _times(record: AssignmentRecord) -> Object:
    """Return the times between which all earlier runs and steps lie; nodes report no closer ones."""
    return {"startedAt": stamp(record.created_ms), "finishedAt": stamp(record.state_since_ms)}
