"""A crowd whose devices say that they run all that they are given, have every image and write logs."""

from __future__ import annotations

import itertools
import os
import time
from collections import defaultdict, deque

import msgspec

from swarmlet import _native
from swarmlet.link import messages as m
from swarmlet.link.engine import WINDOW
from swarmlet.link.stream_messages import LogsOpen, StreamClose, StreamOpen, StreamOpened
from swarmlet.link.stream_targets import ImageTarget
from swarmlet.model.log_lines import NOBODY, Line, LineKind, encode
from swarmlet.model.profile import Profile
from swarmlet.model.pull_progress import Fetched
from swarmlet.model.states import AssignmentState
from swarmlet.model.workload import Assignment, Observation
from tests.bench.crowd import Crowd, Device

_FETCHED = msgspec.json.encode(Fetched("0" * 64, (), "linux/arm64")) + b"\n"


class WorkingCrowd(Crowd):
    """Devices with an engine that starts and stops containers at once."""

    def __init__(self, address: str, token: str, profile: Profile) -> None:
        super().__init__(address, token, profile)
        #: The assignments that each device runs, by id.
        self.running = defaultdict[Device, dict[str, Assignment]](dict)
        #: When each switch came, and when it was confirmed.
        self.switched: list[tuple[float, float]] = []
        #: The seconds that a task takes. A task is a replica whose output the coordinator keeps.
        self.task_s = 0.0
        self._tasks = deque[tuple[float, Device, Assignment]]()
        #: The streams on which the coordinator follows each running task, by the id of its workload.
        self._followers: dict[str, list[int]] = {}
        self._switching: dict[Device, float] = {}
        self._sequences = itertools.count(1)

    def report(self, device: Device, state: AssignmentState, *assignments: Assignment) -> None:
        """Tell the coordinator the state of some replicas."""
        now_ms = int(time.time() * 1000)
        seen = (
            Observation(one.assignment_id, one.epoch, next(self._sequences), state, now_ms)
            for one in assignments
        )
        if assignments:
            self._send(device, m.Observed(tuple(seen)))

    def _received(self, device: Device, message: m.AnyMessage) -> None:
        super()._received(device, message)
        if isinstance(message, m.Desired):
            if message.switches:
                self._switching.setdefault(device, time.perf_counter())
            elif began := self._switching.pop(device, None):
                self.switched.append((began, time.perf_counter()))
            running = self.running[device]
            new = [one for one in message.assignments if not (one.stop or one.assignment_id in running)]
            ended = [one for one in message.assignments if one.stop and running.pop(one.assignment_id, None)]
            running.update((one.assignment_id, one) for one in new)
            self.report(device, AssignmentState.STOPPED, *ended)
            self.report(device, AssignmentState.RUNNING, *new)
            for task in (one for one in new if one.kept):
                self._tasks.append((time.perf_counter() + self.task_s, device, task))
                self._followers[task.workload_id] = []
        elif isinstance(message, StreamOpen):
            self._answer(device, message)
        elif isinstance(message, LogsOpen):
            self._send_logs(device, message)

    def _send_logs(self, device: Device, request: LogsOpen) -> None:
        """Answer with one line for each replica that is asked for."""
        replicas = (
            one for name, one in self.running[device].items() if name.startswith(request.assignment_id)
        )
        lines = [Line(f"{one.replica}.{one.epoch}", 1, LineKind.OUT, b"ready") for one in replicas]
        text = b"".join(map(encode, [*lines, Line(NOBODY, 0, LineKind.SO_FAR, b"")]))
        self.engine.send(
            device.conn, _native.KIND_DATA, request.stream, text if request.lines else b"ready\n"
        )
        if request.follow and (workload_id := request.assignment_id.partition(".")[0]) in self._followers:
            self._followers[workload_id].append(request.stream)
        else:
            self._send(device, StreamClose(request.stream))

    def _pump(self, seconds: float) -> None:
        super()._pump(seconds)
        while self._tasks and self._tasks[0][0] <= time.perf_counter():
            _, device, task = self._tasks.popleft()
            self.report(device, AssignmentState.SUCCEEDED, task)
            for stream in self._followers.pop(task.workload_id):
                self._send(device, StreamClose(stream))

    def _answer(self, device: Device, request: StreamOpen) -> None:
        if not isinstance(request.end, ImageTarget):
            self._send(device, StreamClose(request.stream))
            return
        with os.fdopen(os.memfd_create("fetched"), "w+b", buffering=0) as text:
            text.write(_FETCHED)
            text.seek(0)
            self.engine.carry(
                device.conn, request.stream, text.fileno(), None, told=True, ends_with_source=True
            )
        self._send(device, StreamOpened(request.stream, WINDOW))
