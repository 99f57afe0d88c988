"""Carries out the actions of the state machine, and sends it their results as events.

Every task belongs to the supervisor's task group. This module has no rules: it turns actions into events.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import socket
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterable, Iterator, Sequence
from contextlib import AbstractAsyncContextManager
from functools import partial
from typing import Any

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.link.stream_descriptors import StreamDescriptors
from swarmlet.link.stream_targets import (
    DatagramsTarget,
    ImageTarget,
    NodeTarget,
    OutputsTarget,
    PortTarget,
    ReplicaTarget,
    TransferTarget,
    VolumesTarget,
)
from swarmlet.model.causes import NO_CAUSE, Cause, CauseKind, of_error
from swarmlet.model.cron import run_name
from swarmlet.model.log_lines import beginning_of
from swarmlet.model.spec import File, HealthCheck, Network
from swarmlet.model.steps import all_env, spec_of_step, steps_of
from swarmlet.model.text import HIDDEN
from swarmlet.model.workload import Assignment, RestartPolicy, WorkloadSpec, ends_by_itself, stays_failed
from swarmlet.workloads.driver_protocol import PASSING, WAITING, Job, NotYetError, Run, Settings
from swarmlet.workloads.drivers import Drivers
from swarmlet.workloads.exit_reasons import Exit, Hint, describe
from swarmlet.workloads.lifecycle import events as ev
from swarmlet.workloads.lifecycle.replica import Key, Replica, Sight
from swarmlet.workloads.lifecycle.restarts import restarts_after, starts_with_node
from swarmlet.workloads.lifecycle.transitions import INTERRUPTED
from swarmlet.workloads.limits import effective
from swarmlet.workloads.replica_logs import ReplicaLogs
from swarmlet.workloads.resources.secrets import LOST
from swarmlet.workloads.streams.open_connections import OpenConnections

logger = logging.getLogger(__name__)

#: This failure is no fault of the workload either: the workload begins once there is room.
_DISK_FULL = Code.DISK_FULL

_WITHOUT_ENGINE = Exit(
    detail="the node's container engine is not responding, and the container has exited",
    unseen=True,
    cause=Cause(CauseKind.INTERRUPTED, Code.ENGINE_MISSING),
)

#: Seconds between two reports about a file that is being received.
COMING_S = 3.0

#: Most outputs of one run that its log names as missing.
_MOST_REMARKS = 5

_TIMER_EVENTS: dict[ev.Timer, type[ev.Attempted]] = {
    ev.Timer.GRACE: ev.GraceOver,
    ev.Timer.RESTART: ev.RestartDue,
    ev.Timer.ADOPT: ev.AdoptDue,
    ev.Timer.DEADLINE: ev.Overdue,
    ev.Timer.RUN: ev.RunDue,
}

Feed = Callable[[Key, ev.Event], None]
Spawn = Callable[[Coroutine[Any, Any, None]], asyncio.Task[None]]


class _Activity:
    """The tasks, timers and current run of one replica."""

    __slots__ = (
        "assignment",
        "check",
        "connections",
        "is_ending",
        "kind",
        "last",
        "out_of_memory",
        "remark",
        "run",
        "spec",
        "task",
        "timers",
    )

    def __init__(self, assignment: Assignment) -> None:
        self.assignment = assignment
        self.kind = assignment.spec.kind
        self.spec = assignment.spec
        self.check: asyncio.Task[None] | None = None
        self.connections = OpenConnections()
        #: How the last run ended.
        self.last: Exit | None = None
        self.task: asyncio.Task[None] | None = None
        self.run: Run | None = None
        self.is_ending = False
        #: Why the agent killed the run for its memory; empty when it did not.
        self.out_of_memory = ""
        #: What is wrong with the run though it goes on.
        self.remark = ""
        self.timers: dict[ev.Timer, asyncio.TimerHandle] = {}


class Runner:
    """Carries out the supervisor's actions."""

    def __init__(  # noqa: PLR0913 - its tools, and the functions that it calls
        self,
        drivers: Drivers,
        settings: Settings,
        logs: ReplicaLogs,
        *,
        feed: Feed,
        spawn: Spawn,
        removed: Callable[[], None],
    ) -> None:
        """Run with ``drivers``; events go to ``feed``, and ``removed`` is called after a removal."""
        self._drivers = drivers
        self._limits = settings.limits
        self._node = settings.node
        self._allow_exec = settings.allow_exec
        self._feed = feed
        self._spawn = spawn
        self._removed = removed
        self._activities: dict[Key, _Activity] = {}
        self._logs = logs
        self._closing = False
        self._memory_watch: asyncio.Task[None] | None = None
        #: Describes how much of a specification's files is here while one is being received.
        self.coming: Callable[[Iterable[File]], str] = lambda _: ""
        #: Connects to a replica from within its network, or returns ``None``.
        self.dial: (
            Callable[[Assignment, Run, PortTarget | DatagramsTarget], Awaitable[socket.socket | None]] | None
        ) = None
        #: Waits at most some seconds for the connections to a run that this runner does not count.
        self.drain: Callable[[str, Run, float], Awaitable[None]] | None = None
        #: Ended replicas whose files or containers are still being removed.
        self.removing: set[Key] = set()

    def act(self, replica: Replica, action: ev.Action) -> None:
        """Carry out one action on ``replica``, as it stands after the event that caused it."""
        key, assignment = replica.key, replica.assignment
        activity = self._activities.setdefault(key, _Activity(assignment))
        match action:
            case ev.Prepare(attempt=attempt):
                activity.task = self._spawn(self._prepare(key, assignment, attempt))
            case ev.Start(attempt=attempt):
                activity.task = self._spawn(self._start(key, activity, replica, attempt))
            case ev.Adopt(attempt=attempt):
                activity.task = self._spawn(self._adopt(key, activity, replica, attempt))
            case ev.Cancel():
                self._cancel(activity)
            case ev.Terminate() | ev.Kill():
                _stop_health_check(activity)
                activity.is_ending = True
                activity.connections.permits.revoke()
                if activity.run is not None:
                    gentle = isinstance(action, ev.Terminate)
                    self._spawn(self._terminate(activity, activity.run) if gentle else activity.run.kill())
            case ev.SetTimer(timer=timer, attempt=attempt, delay=delay):
                self._set_timer(key, activity, timer, attempt, delay)
            case ev.Clean():
                self._finish(key, assignment)
                self.removing.add(key)
                self._spawn(self._remove(replica, self._drivers[assignment.spec.kind].clean(assignment)))
            case ev.Remove():
                self._finish(key, assignment)
                self.removing.add(key)
                self._spawn(self._remove(replica, self._drivers[assignment.spec.kind].remove(assignment)))

    async def end_processes(self, grace: float) -> None:
        """End every process within ``grace`` seconds, by force after it; containers run on."""
        self._closing = True
        activities = [activity for activity in self._activities.values() if not activity.kind.outlives_agent]
        runs = [activity.run for activity in activities if activity.run is not None]
        if not runs:
            return
        ends = [asyncio.ensure_future(run.wait()) for run in runs]
        for run in runs:
            await run.terminate()
        _, left = await asyncio.wait(ends, timeout=grace)
        if left:
            for run in runs:
                await run.kill()
            await asyncio.wait(left, timeout=2.0)
        for end in ends:
            end.cancel()

    def end_pause(self, replica: Replica, timer: ev.Timer) -> None:
        """Let a timer of a replica run out now, unless it has done so."""
        activity = self._activities.get(replica.key)
        if activity is not None and timer in activity.timers:
            self._set_timer(replica.key, activity, timer, replica.attempt, 0.0)

    def stop_timers(self) -> None:
        """Cancel all timers."""
        for activity in self._activities.values():
            for timer in activity.timers.values():
                timer.cancel()
            activity.timers.clear()

    @contextlib.asynccontextmanager
    async def open_target(
        self,
        target: ReplicaTarget | NodeTarget,
    ) -> AsyncIterator[StreamDescriptors]:
        """Open a target in a replica, or one of the whole node, for the length of a block.

        Raises:
            SwarmletError: ``SWL-504`` its assignment is not here, or does not run; ``SWL-525`` the owner does
                not allow it; another code when it cannot be opened.
        """
        if isinstance(target, NodeTarget):
            async with self._node_target(target) as descriptors:
                yield descriptors
            return
        candidates = (
            activity
            for key, activity in self._activities.items()
            if key.assignment_id == target.assignment_id
        )
        activity = next((candidate for candidate in candidates if candidate.run is not None), None)
        is_port = isinstance(target, PortTarget)
        # The coordinator takes a connection that an ending replica refuses to the next one.
        if activity is None or activity.run is None or (is_port and activity.is_ending):
            raise error(Code.WORKLOAD_NOT_FOUND, name=target.assignment_id, workload=target.assignment_id)
        if not isinstance(target, PortTarget | DatagramsTarget) and not self._allow_exec:
            raise error(Code.EXEC_NOT_ALLOWED, node=self._node.name, workload=activity.spec.name)
        from swarmlet.workloads.streams import stream_router  # noqa: PLC0415 - most agents are never asked

        dial = self.dial and partial(self.dial, activity.assignment)
        if isinstance(target, DatagramsTarget):
            inside = dial and await dial(activity.run, target)
            with inside or await stream_router.open_datagrams(
                activity.run, target.port, activity.spec
            ) as made:
                yield StreamDescriptors(made.fileno(), made.fileno(), stream_router.hung_up)
            return
        if isinstance(target, PortTarget):
            permit = activity.connections.permits.issue() if target.reusable else None
            with (
                activity.connections.counted(),
                await stream_router.connection_to(activity.run, target, activity.spec, dial) as made,
            ):
                yield StreamDescriptors(
                    made.fileno(), made.fileno(), stream_router.hung_up, copied=made.close, reuse=permit
                )
            return
        async with stream_router.joined(
            activity.run, target, activity.spec, lambda: activity.is_ending
        ) as descriptors:
            yield descriptors

    def revoke_permits(self) -> None:
        """Make the next connection to each replica go through the checks again."""
        for activity in self._activities.values():
            activity.connections.permits.revoke()

    async def _terminate(self, activity: _Activity, run: Run) -> None:
        """Tell a run to end, after recent connections have had a small part of its grace."""
        most_s = activity.spec.stop_grace_s / 4
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(most_s):  # for all these waits together
                if self.drain is not None:
                    await self.drain(activity.assignment.assignment_id, run, most_s)
                await activity.connections.drain(most_s)
        if activity.run is run:
            await run.terminate()

    def _node_target(self, target: NodeTarget) -> AbstractAsyncContextManager[StreamDescriptors]:
        if isinstance(target, ImageTarget):
            return self._drivers.fetcher().serve(target)
        if isinstance(target, TransferTarget):
            return self._drivers.transfers(self).serve(target)
        if isinstance(target, OutputsTarget):
            from swarmlet.workloads.results import sender  # noqa: PLC0415 - most agents are never asked

            return sender.serve(self._drivers.results(), target)
        from swarmlet.workloads.usage import measurement  # noqa: PLC0415 - an idle agent is never asked

        if isinstance(target, VolumesTarget):
            return measurement.volumes(self._drivers.volumes, target)
        return measurement.send_usage(self.runs())

    def runs(self) -> dict[str, Run]:
        """Return the running replicas by their assignments' ids."""
        activities = self._activities.items()
        return {key.assignment_id: activity.run for key, activity in activities if activity.run is not None}

    def find_run(self, key: Key) -> Run | None:
        """Return the run of a replica, if it runs."""
        activity = self._activities.get(key)
        return activity.run if activity else None

    async def without_secrets(self, assignment_id: str, printed: str, command: Sequence[str]) -> str:
        """Return what a command has printed in a replica, without the secrets of either."""
        for key, activity in self._activities.items():
            if key.assignment_id == assignment_id:
                return await self._redacted(activity, printed, command)
        return HIDDEN

    def job(self, assignment: Assignment, step: int = 0) -> Job:
        """Return an assignment, or one of its steps, with its limits on this node."""
        if step:
            assignment = replace(assignment, spec=spec_of_step(assignment.spec, step), published=UNSET)
        return Job(assignment, effective(assignment.spec.resources, self._limits), step=step)

    # ---- tasks

    async def _prepare(self, key: Key, assignment: Assignment, attempt: int) -> None:
        progress = self._spawn(self._tell(key, assignment, attempt)) if assignment.spec.files else None
        try:
            for step in range(len(steps_of(assignment.spec)) + 1):
                await self._drivers[assignment.spec.kind].prepare(self.job(assignment, step))
        except Exception as failure:  # noqa: BLE001 - the replica must not hang after any failure
            self._failed(key, attempt, failure)
        else:
            self._feed(key, ev.Prepared(attempt))
        finally:
            if progress is not None:
                progress.cancel()

    async def _tell(self, key: Key, assignment: Assignment, attempt: int) -> None:
        """Report how much of a replica's files is here, until cancelled."""
        while True:
            await asyncio.sleep(COMING_S)
            if coming := self.coming(assignment.spec.files):
                self._feed(key, ev.Coming(attempt, coming))

    async def _start(self, key: Key, activity: _Activity, replica: Replica, attempt: int) -> None:
        if self._closing:
            return
        assignment = replica.assignment
        buffer = self._logs.open(
            assignment.assignment_id,
            dies_with_agent=not assignment.spec.kind.outlives_agent,
            kept=bool(assignment.kept),
        )
        job = self.job(assignment, replica.step)
        for remark in _remarks(replica, activity.last):
            buffer.note(remark)
        try:
            run = await self._drivers[assignment.spec.kind].start(job, buffer)
        except Exception as failure:  # noqa: BLE001 - as above
            self._failed(key, attempt, failure)
            return
        activity.run, activity.is_ending = run, False
        self._feed(key, ev.Started(attempt, *_note_of(run, is_checked=False)))
        self._ask(key, activity, job.assignment.spec.health, attempt)
        await self._until_exit(replica, activity, run, attempt)

    async def _adopt(self, key: Key, activity: _Activity, replica: Replica, attempt: int) -> None:
        assignment, job = replica.assignment, self.job(replica.assignment, replica.step)
        buffer = self._logs.open(assignment.assignment_id, kept=bool(assignment.kept))
        try:
            run = await self._drivers[assignment.spec.kind].adopt(job, buffer)
        except Exception as failure:  # noqa: BLE001 - as above
            known = _known(failure)
            if known.code == Code.ENGINE_MISSING:
                self._feed(key, ev.Sighted(attempt, Sight.UNKNOWN))
            self._feed(key, ev.AdoptFailed(attempt, str(known)))
            return
        if run is None:
            self._feed(key, ev.NotFound(attempt))
            return
        if assignment.spec.keeps_volumes:
            await run.resume()  # the earlier agent may have ended during a backup
        activity.run = run
        if run.ended.done():  # after a boot: others must not see it run, not even for a moment
            outcome = await self._outcome(activity, run)
            outcome = await self._keep_outputs(replica, activity, run, outcome)
            self._feed(key, ev.Adopted(attempt, run.note))
            self._exited(key, activity, outcome, attempt)
            return
        self._feed(key, ev.Adopted(attempt, *_note_of(run, is_checked=bool(replica.healthy_ms))))
        self._ask(key, activity, job.assignment.spec.health, attempt, well=replica.healthy_ms is not None)
        await self._until_exit(replica, activity, run, attempt)

    async def _until_exit(self, replica: Replica, activity: _Activity, run: Run, attempt: int) -> None:
        self._watch_memory(activity)
        run.on_sight = partial(self._sighted, replica.key, activity, run, attempt)
        watches = (
            [self._spawn(self._watch_devices(replica, activity, attempt))] if activity.spec.devices else []
        )
        if activity.spec.secrets:
            watches.append(self._spawn(self._watch_secrets(replica, attempt)))
        if not replica.step and _has_dns_of_node(activity.spec):
            seen = partial(self._servers_read, replica.key, attempt)
            watches.append(self._spawn(run.watch_dns(seen)))
        try:
            outcome = await self._outcome(activity, run)
        finally:
            for watch in watches:
                watch.cancel()
        outcome = await self._keep_outputs(replica, activity, run, outcome)
        self._exited(replica.key, activity, outcome, attempt)

    def _servers_read(self, key: Key, attempt: int, servers: tuple[str, ...]) -> None:
        self._feed(key, ev.ServersRead(attempt, servers))

    def _sighted(self, key: Key, activity: _Activity, run: Run, attempt: int) -> None:
        """Pass on what the node sees of a run; one whose exit code matters ends only by its engine's word."""
        self._feed(key, ev.Sighted(attempt, run.sight))
        if run.sight is Sight.GONE and (activity.is_ending or starts_with_node(activity.spec)):
            run.ended.set_result(_WITHOUT_ENGINE)

    async def _outcome(self, activity: _Activity, run: Run) -> Exit:
        """Return how a run ended, without the secrets that its program may have printed."""
        outcome = await run.wait()
        activity.connections.permits.revoke()  # another program may get its address
        text, quoted = outcome.hint
        if not quoted:
            return outcome
        return outcome._replace(hint=Hint(text.replace(quoted, await self._redacted(activity, quoted))))

    async def _redacted(self, activity: _Activity, printed: str, command: Sequence[str] = ()) -> str:
        """Return what a replica or a command in it has printed, without secrets and values of variables."""
        from swarmlet.workloads.redaction import passwords_in_command, redacted  # noqa: PLC0415 - rare

        provider = self._drivers.secrets if activity.spec.secrets else None
        try:
            secrets = await provider.values(self.job(activity.assignment)) if provider else []
        except (SwarmletError, NotYetError, OSError):
            return HIDDEN
        passwords = passwords_in_command((*activity.spec.command, *command))
        values = [*all_env(activity.spec).values(), *passwords]
        return await asyncio.to_thread(redacted, printed, secrets, values)

    async def _keep_outputs(self, replica: Replica, activity: _Activity, run: Run, outcome: Exit) -> Exit:
        """Keep the outputs of an ended program, and return its end: a failure if an output is missing."""
        if not activity.spec.outputs or replica.step or self._closing:
            return outcome
        from swarmlet.model.outputs import missing_remark  # noqa: PLC0415 - few tasks have outputs
        from swarmlet.workloads.results.ending import require_outputs  # noqa: PLC0415 - few tasks have outputs

        _stop_health_check(activity)
        if deadline := activity.timers.pop(ev.Timer.DEADLINE, None):
            deadline.cancel()  # the time of the copy is not the task's
        try:
            faults = await self._drivers.results().keep(replica.assignment, run)
        except Exception as failure:  # noqa: BLE001 - the replica must not hang after any failure
            faults = {"/": str(_known(failure))}
        for place, why in list(faults.items())[:_MOST_REMARKS]:
            self._logs.open(replica.key.assignment_id).note(missing_remark(place, why))
        return await require_outputs(self._drivers.results(), replica.assignment, run, outcome, faults)

    def _exited(self, key: Key, activity: _Activity, outcome: Exit, attempt: int) -> None:
        if (reason := activity.out_of_memory) and not outcome.success:
            outcome = outcome._replace(out_of_memory=True, detail=f"killed: out of memory: {reason}")
        activity.out_of_memory = activity.remark = ""
        _stop_health_check(activity)
        activity.run, activity.last = None, outcome
        self._feed(key, ev.Exited(attempt, outcome))

    async def _watch_devices(self, replica: Replica, activity: _Activity, attempt: int) -> None:
        """End a run that cannot reach its device any more; one that no other run follows gets a remark."""
        spec, devices = replica.assignment.spec, self._drivers.devices
        if devices is None:
            return
        why = await devices.until_replaced(replica.key.assignment_id, spec)
        if restarts_after(spec, success=False, failed=replica.failed):
            self._feed(replica.key, ev.GivenUp(attempt, why, INTERRUPTED))
            return
        activity.remark = (
            f"{why}, but the running workload still has the old device file; {_way_to_device(spec)}"
        )
        self._feed(replica.key, ev.Remarked(attempt, activity.remark))

    async def _watch_secrets(self, replica: Replica, attempt: int) -> None:
        """Start a replica again when it has lost its secrets; one that never restarts only gets a remark."""
        key = replica.key
        if self._drivers.secrets is None or not await self._drivers.secrets.until_lost(key.assignment_id):
            return
        if replica.assignment.spec.restart is RestartPolicy.NEVER and not stays_failed(
            replica.assignment.spec
        ):
            self._logs.open(key.assignment_id).note(LOST)
        else:
            self._feed(key, ev.GivenUp(attempt, LOST, INTERRUPTED))

    def _watch_memory(self, started: _Activity) -> None:
        """Watch the memory of all replicas if the one that started has a limit."""
        is_watched = self._memory_watch is not None and not self._memory_watch.done()
        if is_watched or effective(started.spec.resources, self._limits).memory_mb is None:
            return
        from swarmlet.workloads.usage.memory_watch import Running, watch  # noqa: PLC0415 - only with a limit

        def running() -> Running:
            return {
                key.assignment_id: (activity.run, activity.spec.resources.memory_mb)
                for key, activity in self._activities.items()
                if activity.run is not None
            }

        def kill(run: Run, reason: str) -> None:
            for activity in self._activities.values():
                if activity.run is run:
                    activity.out_of_memory = reason
                    self._spawn(run.kill())

        self._memory_watch = self._spawn(watch(running, self._limits, kill))

    def _ask(
        self, key: Key, activity: _Activity, check: HealthCheck | None, attempt: int, *, well: bool = False
    ) -> None:
        """Run the health check of a replica until the replica ends or is asked to end."""
        if activity.run is None or (check := check or activity.run.image_check) is None:
            return
        from swarmlet.workloads.health import checker, rules  # noqa: PLC0415 - only with a health check

        note, cause = _note_of(activity.run, is_checked=True)

        async def fails(event: type[ev.Unhealthy | ev.GivenUp], reason: str, output: str) -> None:
            output = output and await self._redacted(activity, output, check.command)
            self._feed(key, event(attempt, *rules.with_output(reason, output)))

        activity.check = self._spawn(
            checker.watch(
                activity.run,
                check,
                well=well,
                is_well=lambda: self._feed(key, ev.Healthy(attempt, activity.remark or note, cause)),
                unwell=partial(fails, ev.Unhealthy),
                given_up=partial(fails, ev.GivenUp),
            )
        )

    async def _remove(self, replica: Replica, removal: Coroutine[Any, Any, None]) -> None:
        try:
            await removal
            if replica.assignment.spec.outputs:
                await self._drivers.results().release(replica.key.assignment_id)
        finally:
            self.removing.discard(replica.key)
            self._removed()

    def _failed(self, key: Key, attempt: int, failure: Exception) -> None:
        is_not_yet = isinstance(failure, NotYetError)
        failure = failure.why if isinstance(failure, NotYetError) else failure
        if isinstance(failure, OSError):  # the system refused something, which another node's may not
            failure = error(Code.SPAWN_FAILED, node=self._node.name, detail=str(failure))
        known = _known(failure)
        waits = is_not_yet or known.code in WAITING or known.code == _DISK_FULL
        self._feed(key, ev.Failed(attempt, str(known), known.code in PASSING, waits, of_error(known)))

    # ---- helpers

    def _cancel(self, activity: _Activity) -> None:
        if activity.task is not None and activity.run is None and activity.task is not asyncio.current_task():
            activity.task.cancel()
        for timer in activity.timers.values():
            timer.cancel()
        activity.timers.clear()

    def _set_timer(self, key: Key, activity: _Activity, timer: ev.Timer, attempt: int, delay: float) -> None:
        earlier = activity.timers.pop(timer, None)
        if earlier is not None:
            earlier.cancel()

        def run_out() -> None:
            del activity.timers[timer]
            self._feed(key, _TIMER_EVENTS[timer](attempt))

        activity.timers[timer] = asyncio.get_running_loop().call_later(delay, run_out)

    def _finish(self, key: Key, assignment: Assignment) -> None:
        activity = self._activities.pop(key, None)
        if activity is not None:
            self._cancel(activity)
        self._logs.end(assignment.assignment_id)


def _note_of(run: Run, *, is_checked: bool) -> tuple[str, Cause]:
    """Return the reason and the cause of a run; by them others learn that its image has a check to pass."""
    cause = Cause(is_warning=True) if run.is_warning else NO_CAUSE
    if is_checked or not run.image_check:
        return run.note, cause
    reason = "; ".join(filter(None, ("health check of its image has not passed yet", run.note)))
    return reason, replace(cause, kind=CauseKind.CHECK_PENDING)


def _has_dns_of_node(spec: WorkloadSpec) -> bool:
    """Return whether a workload is a lasting container that gets its DNS servers from its node."""
    has_own = spec.network is Network.NONE or (spec.container and spec.container.dns)
    return spec.kind.needs_engine and not (has_own or ends_by_itself(spec))


def _way_to_device(spec: WorkloadSpec) -> str:
    """Return how a workload that does not restart by itself gets the new file of a device."""
    if spec.schedule is not None:
        return "the next run gets the new device file"
    if ends_by_itself(spec):
        return f"next: stratoswarm stop {spec.name}  and run it again, preferably with  --restart on-failure"
    return f"next: stratoswarm restart {spec.name}"


def _remarks(replica: Replica, last: Exit | None) -> Iterator[str]:
    """Yield the lines that announce a start in the output; ``last`` is the end of what ran before."""
    steps, due = steps_of(replica.assignment.spec), replica.rota.due
    if replica.step == 1 or not steps:
        remark = f"starting the run scheduled for {run_name(due)}" if due else "restarted"
        if last is not None:
            yield f"{describe(last)}; {remark}"
        elif due:
            yield remark
    if steps:
        yield beginning_of(steps[replica.step - 1].name if replica.step else "")


def _stop_health_check(activity: _Activity) -> None:
    if activity.check is not None and activity.check is not asyncio.current_task():
        activity.check.cancel()
    activity.check = None


def _known(failure: Exception) -> SwarmletError:
    if isinstance(failure, SwarmletError):
        return failure
    logger.error("unexpected error while managing a workload", exc_info=failure)
    return error(Code.INTERNAL, detail=f"{type(failure).__name__}: {failure}")
