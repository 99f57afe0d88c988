"""A workload that runs only while this program does."""

from __future__ import annotations

import atexit
import contextlib
import os
import threading
import time
from collections.abc import Callable
from typing import Final

from msgspec.structs import replace

from swarmlet.client.api import Api
from swarmlet.client.transport import AWAY
from swarmlet.errors import Code, SwarmletError
from swarmlet.model.states import FINISHED, WorkloadState
from swarmlet.model.views import WorkloadView
from swarmlet.model.workload_requests import SubmitRequest

#: Seconds after which the coordinator stops the workload of a client that is gone.
LEASE_S: Final = 30.0
#: Seconds without the coordinator after which a program gives up.
PATIENCE_S: Final = 15 * 60.0
#: Seconds between renewals: while all replicas run, at most while some do not, and at first.
_STEADY_S, _WAITING_S, _FIRST_S = 3.0, 0.5, 0.01
#: The part of the time since a change after which the next look follows.
_LOOK_SHARE: Final = 0.1


class LeasedWorkload:
    """Submits a workload, and renews its lease from a thread until :meth:`stop` or the end of the program.

    Args:
        api: The cluster.
        request: The workload.
        on_renewal: Called by that thread after each try, when the attributes may have changed.

    Attributes:
        view: The workload at the last renewal.
        failure: Why renewals have ended: a refusal, or a coordinator that stays away.
        is_cut_off: Whether the last try has not reached the coordinator.
        has_lapsed: Whether the cluster stopped the workload because this program was asleep or cut off.
    """

    def __init__(
        self, api: Api, request: SubmitRequest, on_renewal: Callable[[], None] = lambda: None
    ) -> None:
        self._api = api
        self._on_renewal = on_renewal
        self._wake = threading.Event()
        self._is_stopped, self._stopping = False, threading.RLock()
        self._process = os.getpid()
        self.failure: SwarmletError | None = None
        self.is_cut_off = self.has_lapsed = False
        self.view = api.workloads.submit(replace(request, lease_s=LEASE_S))
        atexit.register(self.stop)

    def start(self) -> None:
        """Begin the renewals."""
        threading.Thread(target=self._renew, name=f"lease of {self.view.name}", daemon=True).start()

    @property
    def is_over(self) -> bool:
        """Whether the workload has ended or is about to, or the cluster cannot be asked any more."""
        return (
            self._is_stopped
            or self.failure is not None
            or self.view.state in {*FINISHED, WorkloadState.STOPPING}
        )

    @property
    def is_own(self) -> bool:
        """Whether this process has submitted it; a forked child leaves it to its parent."""
        return os.getpid() == self._process

    def look_soon(self) -> None:
        """Renew now and then often, as a change is expected."""
        self._wake.set()

    def stop(self) -> None:
        """Stop the workload; if the cluster cannot be told, the lease ends it."""
        if not self.is_own:
            return
        with self._stopping:  # the exit of the program waits for a thread that is telling the cluster
            if not self._is_stopped:
                self._is_stopped = True
                self._wake.set()
                with contextlib.suppress(SwarmletError, OSError):
                    self._api.workloads.stop(self.view.workload_id)
        atexit.unregister(self.stop)

    def _renew(self) -> None:
        # The wall clock goes on while a laptop sleeps.
        renewed, changed, failing = time.time(), time.monotonic(), None
        while not self.is_over:
            began = time.time()
            try:
                view = self._api.workloads.renew(self.view.workload_id)
            except SwarmletError as failure:
                failing = failing or time.monotonic()
                is_passing = failure.code in {*AWAY, Code.COORDINATOR_LOST}
                self.failure = None if is_passing and time.monotonic() - failing < PATIENCE_S else failure
            else:
                self.has_lapsed = time.time() - renewed > LEASE_S and view.state is not WorkloadState.RUNNING
                self.view, renewed, failing = view, began, None
            self.is_cut_off = failing is not None
            self._on_renewal()
            if self._wake.wait(_pause(self.view, time.monotonic() - changed)):
                self._wake.clear()
                changed = time.monotonic()


def _pause(view: WorkloadView, unchanged_s: float) -> float:
    longest = _STEADY_S if view.running and view.state is not WorkloadState.STARTING else _WAITING_S
    return min(longest, max(_FIRST_S, unchanged_s * _LOOK_SHARE))
