"""The progress of one workload of a deployment: its status text, and how it ended. Pure."""

from __future__ import annotations

import enum
from collections.abc import Iterable
from typing import NamedTuple

from msgspec.structs import replace

from swarmlet.client import wait
from swarmlet.client.failing_devices import describe_failing, list_broken_late, list_failing
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.causes import CauseKind, cause_of
from swarmlet.model.deployment_view import KEEPS_VERSION, Change, ChangeView
from swarmlet.model.membership import NodeState, start_or_recover, start_or_remove
from swarmlet.model.names import few
from swarmlet.model.rollout import Obstacle, Phase, Running, UpdateView, describe_running
from swarmlet.model.spec import Condition, Mode
from swarmlet.model.states import TERMINAL, AssignmentState, WorkloadState
from swarmlet.model.views import AssignmentView, WaitsFor, WorkloadView
from swarmlet.model.workload import RestartPolicy, ends_by_itself, keeps_running, served_ports

#: The changes after which all replicas are new.
_NEW = frozenset({Change.CREATE, Change.REPLACE})
#: A replica that restarted so often does not recover by itself.
_MOST_RESTARTS = 3
#: Seconds for which an update has to wait before the command ends: longer where the cluster tries again.
_PATIENCE_S = {Obstacle.NO_FIT: 2.0, Obstacle.AWAY: 5.0, Obstacle.TROUBLE: 20.0}
#: Seconds for which a workload has to wait for one that failed: the deployment may be going back.
_BLOCKED_S = 3.0
#: How many times ``healthy_for`` a new version is watched beyond its update if it has restarted.
_RESTARTED = 6


class End(enum.Enum):
    """The outcome of a workload's change."""

    THROUGH = enum.auto()
    FAILED = enum.auto()
    PAUSED = enum.auto()  # a user paused it; nothing failed
    OVERTAKEN = enum.auto()  # another change replaced this one
    HOMELESS = enum.auto()  # no node accepts it at present
    WAITS = enum.auto()  # the update cannot go on at present, and the earlier version does


class ChangeStatus(NamedTuple):
    """The status of a workload.

    Attributes:
        said: The status text, which is printed whenever it changes.
        end: How the change ended; ``None`` while it goes on.
        well_s: Seconds that ``end`` must last before it counts.
    """

    said: str
    end: End | None = None
    well_s: float = 0.0


class Ended(NamedTuple):
    """The outcome of a change of one workload: ``failure`` says why the change did not succeed.

    ``was_awaited`` says that a line of progress was printed for it.
    """

    told: ChangeView
    item: WorkloadView
    said: str
    failure: SwarmletError | None
    was_awaited: bool


def change_status(expected: ChangeView, item: WorkloadView) -> ChangeStatus:
    """Return the status of a workload.

    Args:
        expected: The change that the deployment made.
        item: The workload as it is now.
    """
    if expected.change is Change.REMOVE:
        over = wait.is_over(item)
        return ChangeStatus("has stopped" if over else "is stopping", End.THROUGH if over else None)
    if item.state in {WorkloadState.STOPPING, WorkloadState.STOPPED}:
        is_taken_back = cause_of(item).kind == CauseKind.ROLLED_BACK
        return ChangeStatus(
            f"was stopped{_because(item.reason) if is_taken_back else ' by a user'}", End.FAILED
        )
    if item.version > expected.version:
        return ChangeStatus(f"is now at version {item.version}", End.OVERTAKEN)
    update_status = None if item.update is None else _update_status(expected, item, item.update)
    if update_status is not None:
        return update_status
    if item.spec.mode is Mode.CRON and item.state in {WorkloadState.SCHEDULED, WorkloadState.RUNNING}:
        return ChangeStatus(f"is {item.state}{_because(item.reason)}", End.THROUGH)
    status = _tasks(item) if ends_by_itself(item.spec) else _down(item)
    return status or _beside_failing_devices(expected, item) or _replicas(expected, item)


def _down(item: WorkloadView) -> ChangeStatus | None:
    """Return the status of a service that the last report of a lost node alone shows as running."""
    if not item.down or item.state is not WorkloadState.RUNNING:
        return None
    return ChangeStatus(f"is down{_because(item.reason)}", End.HOMELESS, _PATIENCE_S[Obstacle.AWAY])


class Neighbours(NamedTuple):
    """The names of a deployment's tasks whose success others wait for, and of its workloads that failed."""

    awaited: set[str]
    failed: set[str]


def awaited_tasks(items: Iterable[WorkloadView]) -> set[str]:
    """Return the names of the tasks whose success some workloads wait for."""
    conditions = (item.spec.together.after for item in items if item.spec.together)
    return {name for after in conditions for name in after if after[name] is Condition.SUCCEEDED}


def in_application(status: ChangeStatus, item: WorkloadView, neighbours: Neighbours) -> ChangeStatus:
    """Return a status by the order of the application: an awaited task counts at its end, for others too."""
    if status.end is None and cause_of(item).other in neighbours.failed:
        return ChangeStatus(item.reason, End.FAILED, _BLOCKED_S)
    is_awaited = item.spec.together and not neighbours.awaited.isdisjoint(item.spec.together.names)
    if not is_awaited or not ends_by_itself(item.spec):
        return status
    return status._replace(end=None) if item.state is WorkloadState.RUNNING and item.wanted else status


def awaits_its_turn(item: WorkloadView) -> bool:
    """Return whether a workload only waits for other parts of its app, as a new run of a migration does."""
    is_held = not item.assignments or cause_of(item).kind == CauseKind.WAITING
    return bool(item.spec.together) and item.state is WorkloadState.STARTING and is_held


def is_first_start(expected: ChangeView, item: WorkloadView) -> bool:
    """Return whether a workload that was deployed earlier starts only now, as after a task that failed."""
    has_run = any(replica.restarts or replica.exit_code is not None for replica in item.assignments)
    goes_on = expected.change in KEEPS_VERSION
    is_starting = item.state is WorkloadState.STARTING and not item.condition
    return goes_on and is_starting and not item.running and not has_run


def with_doubts(status: ChangeStatus, item: WorkloadView) -> ChangeStatus:
    """Return the status of an update that is through, with more time for a version that may soon die."""
    live, steady_s = _live(item), item.spec.update.healthy_for_s
    if item.spec.schedule or not item.update or item.update.phase is not Phase.SETTLED:
        return status
    if item.succeeded and keeps_running(item.spec):
        return status._replace(well_s=_BLOCKED_S)
    if any(replica.restarts for replica in live):
        return status._replace(said=f"{status.said}, after a restart", well_s=_RESTARTED * steady_s)
    return status


def failure(expected: ChangeView, item: WorkloadView, status: ChangeStatus) -> SwarmletError | None:
    """Return the error of a workload that ended as ``status`` says; ``None`` after a success."""
    if status.end is End.THROUGH:
        return None
    if status.end is End.HOMELESS:
        return wait.no_node_fits(replace(item, remedy=_for_down_node(item)) if item.down else item)
    if status.end in {End.PAUSED, End.WAITS}:
        return _standstill(expected, item, status.end)
    if status.end is End.OVERTAKEN:
        return error(
            Code.OVERTAKEN, workload=item.name, version=str(expected.version), theirs=str(item.version)
        )
    unstarted = wait.not_started(item)
    if unstarted is not None and item.version == expected.version:
        return unstarted
    name = item.spec.full_name
    serves = f"{item.running} of {item.wanted} replicas are running"
    look = wait.why_failed(replace(item, name=name))
    if item.version != expected.version:
        serves = describe_running([find_running(item)], name)
        serves += f" (image {item.spec.image})" if item.spec.image else ""
        serves += _not_rolled_back(item, expected.version)
        culprit = item.update and cause_of(item.update).other
        look = f"why {item.spec.app}/{culprit}" if culprit else f"logs --previous {name}"
        look = f"stratoswarm {look}"
    elif item.update is not None and item.update.phase is Phase.PAUSED:
        serves = "the update is paused, and the old replicas keep running"
    elif ends_by_itself(item.spec) and item.state is WorkloadState.FAILED and item.wanted == 1:
        serves = "the task is not retried"
    elif keeps_running(item.spec) and item.spec.restart is RestartPolicy.NEVER and not item.running:
        serves += "; it is not restarted without  restart: on-failure"
    return _make_error(expected, item, status.said, serves, look)


def _make_error(
    expected: ChangeView, item: WorkloadView, reason: str, serves: str, look: str
) -> SwarmletError:
    """Return the error of a version that failed; each run of a task is a first version."""
    name, version = item.spec.full_name, str(expected.version)
    subject = name if ends_by_itself(item.spec) else f"version {version} of {name}"
    fields = {"workload": item.name, "version": version, "subject": subject}
    if cause_of(item).kind == CauseKind.INTERRUPTED:
        fields["instead"] = f"{look};  if the logs show no error, deploy again"
    return error(Code.UPDATE_FAILED, **fields, reason=reason, serves=serves, look=look)


def find_running(item: WorkloadView) -> Running:
    """Return what a workload that goes back to an earlier version runs on the nodes that are up."""
    online = (one.version for one in _healthy(item) if one.node_state is not NodeState.DOWN)
    return Running(item.spec.full_name, tuple(online), item.version, item.wanted)


def _not_rolled_back(item: WorkloadView, version: int) -> str:
    """Return a remark on the offline nodes that may still run a failed version."""
    stale = (one for one in item.assignments if one.version == version and one.state not in TERMINAL)
    nodes = sorted({one.node for one in stale if one.node_state is NodeState.DOWN})
    return f"; offline nodes keep version {version} until they are back: {few(nodes, 3)}" if nodes else ""


def _blocker(item: WorkloadView, others: Iterable[WorkloadView]) -> WorkloadView | None:
    """Return the part of an app that has no node, if ``item`` only waits for other parts of that app."""
    parts = (one for one in others if one.spec.together and one.spec.app == item.spec.app)
    unplaced = (one for one in parts if one.state is WorkloadState.PENDING and one.reason)
    return next(unplaced, None) if awaits_its_turn(item) else None


def timed_out(
    expected: ChangeView, item: WorkloadView, seconds: float, others: Iterable[WorkloadView] = ()
) -> SwarmletError:
    """Return the error after a time limit; an update that is being rolled back has failed already."""
    if item.update is None or item.update.failed != expected.version or item.version == expected.version:
        return wait.late(seconds, _blocker(item, others) or item)
    look = f"stratoswarm logs --previous {item.spec.full_name}"
    return _make_error(expected, item, item.update.reason, f"rolling back to version {item.version}", look)


def _standstill(expected: ChangeView, item: WorkloadView, end: End) -> SwarmletError:
    """Return the error of an update that is paused, or waits."""
    fields = {"workload": item.name, "version": str(expected.version)}
    if end is End.PAUSED or item.update is None:
        return error(Code.UPDATE_PAUSED, **fields)
    serves = f"{item.running} of {item.wanted} replicas are running"
    remedy = (_for_down_node(item) if item.update.obstacle is Obstacle.AWAY else "") or item.remedy
    first = f"{remedy};  or  " if remedy else ""
    return error(Code.UPDATE_WAITS, **fields, reason=item.update.why, serves=serves, first=first)


def _for_down_node(item: WorkloadView) -> str:
    """Return the advice for the first node with a replica that is down, if there is one."""
    nodes = (one.node for one in item.assignments if one.node_state is NodeState.DOWN)
    return next(map(start_or_recover if item.spec.volumes else start_or_remove, nodes), "")


def why_waiting(update: UpdateView) -> str:
    """Return what an update waits for."""
    return f"version {update.version} is waiting: {update.why}"


def why_taken_back(name: str, update: UpdateView) -> str:
    """Return why a version failed, and the command that shows its output if the fault was its own."""
    why = f"version {update.failed} failed: {update.reason}"
    if cause_of(update).other:
        return why
    return f"{why}; see its logs: stratoswarm logs --previous {name}"


def stayed(item: WorkloadView) -> str:
    """Return why a replica did not move."""
    return f"a replica could not be moved: {item.stuck}"


def in_window(update: UpdateView) -> str:
    """Return which version waits for its window, and until when."""
    return f"version {update.version} {update.reason}"


def _waits_for_window(expected: ChangeView, item: WorkloadView, update: UpdateView) -> ChangeStatus:
    """Return the status of the previous version, which goes on; nobody has to wait for the new one."""
    status = _replicas(expected, item)
    if item.leaving:
        return ChangeStatus(f"{len(item.leaving)} replicas still have to move")
    if status.end is not End.THROUGH:
        return status
    return ChangeStatus(f"{in_window(update)}; version {update.good} keeps running", End.THROUGH)


def _update_status(expected: ChangeView, item: WorkloadView, update: UpdateView) -> ChangeStatus | None:
    """Return the status of an update that goes on or waits; ``None`` once it is through."""
    is_current = expected.change is Change.UPDATE and item.version == expected.version
    if is_current and (broken := list_broken_late(item)):
        return ChangeStatus(f"{describe_failing(broken)}; the other nodes keep this version", End.FAILED)
    waits = bool(update.opens_ms)
    return (
        _waits_for_window(expected, item, update)
        if waits
        else _rollout_status(expected.version, item, update)
    )


def _rollout_status(version: int, item: WorkloadView, update: UpdateView) -> ChangeStatus | None:
    """Return the status of an update, or of the version that came back; ``None`` once it is through."""
    failed = update.failed == version
    if item.version < version:
        return _revert_status(version, item, update)
    if update.phase is Phase.SETTLED:
        return None
    if update.phase is Phase.PAUSED:
        return ChangeStatus(update.reason, End.FAILED) if failed else ChangeStatus("is paused", End.PAUSED)
    return _exchange_status(item, update)


def _revert_status(version: int, item: WorkloadView, update: UpdateView) -> ChangeStatus:
    """Return the status of a version that was taken back."""
    failed = update.failed == version
    why = f"version {version} failed: {update.reason}" if failed else f"version {version} was rolled back"
    if update.phase is not Phase.SETTLED:
        earlier = tuple(replica for replica in item.assignments if replica.version != version)
        if crashing := _crashing(replace(item, assignments=earlier), told_new=False):
            said = f"{update.reason if failed else why}; version {update.version} exits too: {crashing}"
            return ChangeStatus(said, End.FAILED)
        if update.obstacle not in _PATIENCE_S:
            return ChangeStatus(f"{why}; rolling back to version {update.version}")
        if update.obstacle is not Obstacle.AWAY:
            said = f"{update.reason if failed else why}; {why_waiting(update)}"
            return ChangeStatus(said, End.FAILED, _PATIENCE_S[update.obstacle])
    return ChangeStatus(update.reason, End.FAILED if failed else End.OVERTAKEN)


def _exchange_status(item: WorkloadView, update: UpdateView) -> ChangeStatus:
    """Return the status of an update that goes on; nobody has to wait for nodes that are off."""
    runs = f"version {update.version} runs on {update.updated} of {update.wanted} replicas"
    runs += _offline(one for one in _healthy(item) if one.version == update.version)
    if update.obstacle is not None and (failing := list_failing(item)):
        runs += f" ({describe_failing(failing)})"
    if item.held:
        return ChangeStatus(f"{runs} and is waiting{_because(update.why or item.reason)}")
    if update.obstacle is None:
        watched = (
            " and is being tested there before the other replicas are updated"
            if update.phase is Phase.CANARY
            else ""
        )
        kind = cause_of(item).kind
        is_silent = kind == CauseKind.NOT_LISTENING
        waits = _because(item.reason) if is_silent or item.state is not WorkloadState.RUNNING else ""
        only_tells = item.spec.health and item.spec.health.readiness.only_tells
        is_slow = (is_silent and item.condition) or (waits and only_tells and kind == CauseKind.CHECK_FAILED)
        if is_slow and item.spec.mode is not Mode.DAEMON:  # its reason may be that of another device
            revert = f"stratoswarm rollback {item.name}  rolls it back now"
            has_data = item.spec.volumes or (item.spec.together and item.spec.together.after)
            slow = "migrating data" if has_data else "starting slowly"
            waits += f"; the service may be {slow}, and has until the update deadline;  {revert}"
        return ChangeStatus(f"{runs}{watched}{waits or _describe_step(item, update)}")
    if update.obstacle is Obstacle.IMAGE:
        return ChangeStatus(f"{runs}: {update.why}")
    patience_s = _PATIENCE_S[update.obstacle]
    if update.obstacle is Obstacle.AWAY and (
        (update.updated and not item.down) or (update.phase is Phase.REVERTING and item.running)
    ):
        change = "rollback" if update.phase is Phase.REVERTING else "update"
        rest = "the others follow" if update.updated < update.wanted else f"the {change} finishes"
        said = f"{runs}, and {rest} when their nodes are back: {update.why}"
        return ChangeStatus(said, End.THROUGH, patience_s)
    return ChangeStatus(f"{runs} and is waiting: {update.why}", End.WAITS, patience_s)


def _describe_step(item: WorkloadView, update: UpdateView) -> str:
    """Return what an update that nothing hinders waits for, as the end of a sentence."""
    online = [one for one in item.assignments if one.node_state is not NodeState.DOWN]
    new = [one for one in online if one.version == update.version and not (one.stop or one.state in TERMINAL)]
    if any(one.stop and one.state not in TERMINAL and one.version != update.version for one in online):
        return "; waiting for the previous version to stop"
    if any(one.state is not AssignmentState.RUNNING for one in new):
        return "; waiting for it to start"
    if any(one.healthy is False for one in new):
        return "; waiting for it to become healthy"
    steady_s = item.spec.update.healthy_for_s
    return f"; checking that it stays up for {steady_s:g} s" if new and steady_s else ""


def _tasks(item: WorkloadView) -> ChangeStatus:
    """Return the status of tasks; once they began, nobody has to wait for their end."""
    if item.state is WorkloadState.FAILED:
        reason = item.assignments[0].reason if item.wanted == 1 and item.assignments else ""
        return ChangeStatus(reason or item.reason or "the task failed", End.FAILED)
    if item.state is WorkloadState.SUCCEEDED:
        return ChangeStatus("is done", End.THROUGH)
    if item.state is WorkloadState.RUNNING:
        return ChangeStatus(f"is starting, {item.running} of {item.wanted} running", End.THROUGH)
    return _waits(item) or ChangeStatus(f"is starting{_because(item.reason)}")


def _replicas(expected: ChangeView, item: WorkloadView) -> ChangeStatus:
    """Return the status of replicas, which is through when all run and are healthy."""
    if item.state is WorkloadState.FAILED:
        return ChangeStatus(item.reason or "the workload failed", End.FAILED)
    if item.state is WorkloadState.SUCCEEDED:
        is_server = item.wanted and keeps_running(item.spec) and served_ports(item.spec)
        said = (
            "has exited with code 0, so nothing is listening on its ports"
            if is_server
            else "has completed successfully"
        )
        return ChangeStatus(said, End.THROUGH)
    if item.spec.mode is Mode.DAEMON and not item.wanted:  # the scheduler has not counted its nodes yet
        return _waits(item) or ChangeStatus("is starting")
    crashing = _crashing(item, told_new=expected.change in _NEW)
    fails_check = cause_of(item).kind == CauseKind.CHECK_FAILED or item.condition == "unhealthy"
    is_sick = expected.change is Change.UNCHANGED and fails_check
    if crashing or (is_sick and not item.running):
        return ChangeStatus(crashing or item.reason, End.FAILED)
    live, healthy = _live(item), _healthy(item)
    if len(healthy) + item.succeeded >= item.wanted and item.state is not WorkloadState.PENDING:
        # The cluster has watched these changes for that time already.
        settled = expected.change in {Change.UPDATE, Change.UNCHANGED, Change.ADJUST} or not item.wanted
        return ChangeStatus(
            _where(item, healthy), End.THROUGH, 0 if settled else item.spec.update.healthy_for_s
        )
    unhealthy = [replica for replica in live if replica.healthy is False]
    answer = f", {len(unhealthy)} not healthy yet" if unhealthy else ""
    return _waits(item) or ChangeStatus(
        f"{len(healthy)} of {item.wanted} running{answer}{_because(item.reason)}"
    )


def _beside_failing_devices(expected: ChangeView, item: WorkloadView) -> ChangeStatus | None:
    """Return the status of a daemon that works on some nodes, and whose change is not at fault on others."""
    if item.spec.mode is not Mode.DAEMON or item.state is WorkloadState.PENDING or expected.change in _NEW:
        return None
    failing = list_failing(item)
    known = {one.assignment_id for one in failing}
    healthy = [one for one in _healthy(item) if one.assignment_id not in known]
    if expected.change is Change.UPDATE:  # the cluster has judged every replica
        known |= {one.assignment_id for one in healthy}
        failing += (one for one in _live(item) if one.assignment_id not in known)
    if not healthy or not failing or len(healthy) + len(failing) + item.succeeded < item.wanted:
        return None
    return ChangeStatus(f"{_where(item, healthy)}; {describe_failing(failing)}", End.THROUGH)


def _live(item: WorkloadView) -> list[AssignmentView]:
    return [replica for replica in item.assignments if replica.state not in TERMINAL and not replica.stop]


def _healthy(item: WorkloadView) -> list[AssignmentView]:
    return [one for one in _live(item) if one.state is AssignmentState.RUNNING and one.healthy is not False]


def _offline(replicas: Iterable[AssignmentView]) -> str:
    """Return a remark on the replicas that count only by the last report of a node that is down."""
    count = sum(replica.node_state is NodeState.DOWN for replica in replicas)
    return f" ({count} of them offline)" if count else ""


def _crashing(item: WorkloadView, *, told_new: bool) -> str:
    """Return which replica restarts again and again, and why; empty when none does.

    A running replica may have restarted long ago, so it counts only when all are new.
    """
    suspects = (
        replica for replica in _live(item) if told_new or replica.state is not AssignmentState.RUNNING
    )
    crashing = next((replica for replica in suspects if replica.restarts >= _MOST_RESTARTS), None)
    if crashing is None:
        return ""
    return f"replica {crashing.replica} on {crashing.node}: {crashing.reason or 'the replica keeps exiting'}"


def _where(item: WorkloadView, healthy: list[AssignmentView]) -> str:
    version = f"version {item.version} " if item.version > 1 else ""
    return f"{version}runs: {wait.places(healthy)}{_offline(healthy)}"


def _waits(item: WorkloadView) -> ChangeStatus | None:
    """Return the status of a workload that waits for a node; ``None`` when it does not wait."""
    if item.state is not WorkloadState.PENDING or not item.reason:
        return None
    if item.held:
        return ChangeStatus(f"is waiting while {item.reason}")
    if item.waits_for is WaitsFor.ROOM:
        then = f"{item.reason}{wait.remedy_of(item)}"
        return ChangeStatus(
            f"is waiting for free resources, and will then start automatically: {then}", End.THROUGH
        )
    if item.waits_for is WaitsFor.NODE:
        said = f"is waiting for a node that is not ready: {item.reason}"
        is_lost = any(one.node_state is NodeState.DOWN for one in item.assignments)
        return ChangeStatus(said, End.HOMELESS, _PATIENCE_S[Obstacle.AWAY]) if is_lost else ChangeStatus(said)
    return ChangeStatus(f"cannot be placed on any node: {item.reason}", End.HOMELESS)


def _because(reason: str) -> str:
    return f": {reason}" if reason else ""
