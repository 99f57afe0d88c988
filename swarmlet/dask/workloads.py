"""Starts and stops the workloads of one Dask cluster, each with a lease and a published port."""

from __future__ import annotations

import itertools
import json
import random
import secrets
import threading
from collections.abc import Callable
from typing import Final

from msgspec.structs import replace

from swarmlet.client.api import Api
from swarmlet.client.functions.lease import LeasedWorkload
from swarmlet.dask.failures import Trouble, not_started, trouble_of
from swarmlet.dask.node_program import Settings
from swarmlet.errors import Code, SwarmletError
from swarmlet.model.admission import ANYONE
from swarmlet.model.spec import Port
from swarmlet.model.workload import Resources
from swarmlet.model.workload_requests import SubmitRequest

#: The most ports that are tried for one workload.
_TRIES: Final = 100
#: Seconds for a stopped scheduler to give up its name and port.
_REPLACING_S: Final = 30


class DaskWorkload:
    """The scheduler or one worker.

    Attributes:
        port: Its published port.
        trouble: The last reason why it did not run. A restart does not clear it.
        on_trouble: Called by the lease's thread with each new reason.
    """

    def __init__(self, api: Api, request: SubmitRequest, port: int, ports: range, node: str) -> None:
        """Submit it. If a ``node`` is given, it stays there for as long as that node can run it."""
        request = replace(request, ports=(Port(publish=port, visitors=ANYONE),))  # TLS admits only its peers
        self._api = api
        self._stopped = threading.Event()
        self._unpinned = request if node else None
        self._ports = ports
        self._current: Trouble | None = None
        self.name = request.name
        self.port = port
        self.trouble: Trouble | None = None
        self.on_trouble: Callable[[Trouble], None] = lambda _trouble: None
        pinned = replace(request, constraints=(*request.constraints, f"name=={node}")) if node else request
        self.lease = LeasedWorkload(api, pinned, self._renewed)

    @property
    def is_waiting(self) -> bool:
        """Whether it waits for a node now."""
        return self._current is not None and self._current.is_waiting

    def stop(self) -> None:
        """Stop it, and report nothing more."""
        self.on_trouble = lambda _trouble: None
        self._stopped.set()
        self.lease.stop()

    def _replace_with(self, request: SubmitRequest) -> Trouble | None:
        """Stop the workload, and submit another one as soon as its name and port are free."""
        self.lease.stop()
        for _ in range(_REPLACING_S):
            try:
                self.lease = LeasedWorkload(self._api, request, self._renewed)
            except SwarmletError:
                if self._stopped.wait(1):
                    break
            else:
                (self.lease.stop if self._stopped.is_set() else self.lease.start)()
                return None
        return Trouble(f"{self.name} cannot move to another node", "start a new SwarmCluster")

    def _renewed(self) -> None:
        lease, before = self.lease, self._current
        if lease.failure is not None:
            self._current = Trouble(f"{self.name} is lost: {lease.failure.what}", lease.failure.next)
        elif lease.has_lapsed and lease.is_over:
            detail = f"the cluster stopped {self.name} while this program was suspended or disconnected"
            self._current = Trouble(detail, "start a new SwarmCluster")
        else:
            self._current = trouble_of(lease.view, self._ports)
        if self._unpinned is not None and not lease.is_over and (self.is_waiting or lease.view.down):
            request, self._unpinned = self._unpinned, None
            self._current = self._replace_with(request)
        if self._current is not None and self._current != before:
            self.trouble = self._current
            self.on_trouble(self._current)


class DaskWorkloads:
    """The workloads of one Dask cluster. Its methods block, and threads may share it.

    Args:
        api: The cluster.
        request: The request for a worker.
        settings: The settings that all share.
        ports: The ports of the coordinator to choose from.
    """

    def __init__(self, api: Api, request: SubmitRequest, settings: Settings, ports: range) -> None:
        self._api = api
        self._request = request
        self._settings = settings
        self._ports = ports
        self._numbers = {"scheduler": itertools.count(), "worker": itertools.count()}
        self._running: set[DaskWorkload] = set()
        self._lock = threading.Lock()
        self._is_closed = False
        self.name = f"dask-{secrets.token_hex(3)}"

    def start_scheduler(self, node: str) -> DaskWorkload:
        """Submit the scheduler, preferably to ``node``. It gets none of the workers' resources."""
        request = replace(self._request, resources=Resources(), volumes=(), devices=())
        scheduler = self._start("scheduler", request, node)
        self._settings = self._settings._replace(scheduler_port=scheduler.port)
        return scheduler

    def start_worker(self) -> DaskWorkload:
        """Submit a worker."""
        return self._start("worker", self._request)

    def stop(self, workload: DaskWorkload) -> None:
        """Stop one workload."""
        workload.stop()
        self._running.discard(workload)

    def close(self) -> None:
        """Stop all workloads, and start none from now on."""
        with self._lock:
            self._is_closed = True
        for workload in tuple(self._running):
            self.stop(workload)

    def _start(self, role: str, request: SubmitRequest, node: str = "") -> DaskWorkload:
        """Submit a workload at a random free port.

        Raises:
            SwarmletError: ``SWL-568``: all ports are taken; the coordinator's refusal.
        """
        with self._lock:
            if self._is_closed:
                raise not_started("this SwarmCluster is closed", "create a new SwarmCluster")
            for port in random.sample(self._ports, min(len(self._ports), _TRIES)):
                if workload := self._submit(role, request, port, node):
                    self._running.add(workload)
                    workload.lease.start()
                    return workload
        detail = (
            f"the coordinator has no free port from {min(self._ports)} to {max(self._ports)} for a {role}"
        )
        raise not_started(
            detail,
            "specify a larger range with ports=range(FIRST, END): one port for each worker, and one for the "
            "scheduler",
        )

    def _submit(self, role: str, request: SubmitRequest, port: int, node: str) -> DaskWorkload | None:
        """Submit a workload; return ``None`` if another workload or program has the port."""
        name = f"{self.name}-{role}-{next(self._numbers[role])}"
        own = {"scheduler_port": port} if role == "scheduler" else {"name": name}
        settings = self._settings._asdict() | own | {"port": port}
        request = replace(request, name=name, command=(*request.command, json.dumps(settings)))
        try:
            workload = DaskWorkload(self._api, request, port, self._ports, node)
        except SwarmletError as refusal:
            if refusal.code != Code.PORT_PUBLISHED:
                raise
            return None
        is_served = False
        try:  # the answer to the submission is from before the port was opened
            is_served = not self._api.workloads.get(workload.lease.view.workload_id).unserved
        finally:
            if not is_served:
                workload.lease.stop()
        return workload if is_served else None
