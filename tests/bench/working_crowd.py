"""A crowd whose devices say that they run all that they are given, and have every image."""

from __future__ import annotations

import itertools
import os
import time
from collections import defaultdict

import msgspec

from swarmlet.link import messages as m
from swarmlet.link.engine import WINDOW
from swarmlet.link.stream_messages import StreamClose, StreamOpen, StreamOpened
from swarmlet.link.stream_targets import ImageTarget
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
        elif isinstance(message, StreamOpen):
            self._answer(device, message)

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
