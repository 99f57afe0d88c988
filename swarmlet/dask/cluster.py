"""A Dask cluster whose scheduler and workers are workloads."""

from __future__ import annotations

import asyncio
import atexit
import contextlib
import functools
import math
import time
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final, Unpack

from dask.utils import parse_bytes
from distributed import Client
from distributed.comm import connect
from distributed.core import Status, rpc
from distributed.deploy import Cluster
from distributed.objects import SchedulerInfo
from msgspec.structs import replace

from swarmlet.client.api import Api
from swarmlet.client.arguments import AnyPath, as_lines, checked
from swarmlet.client.keywords import ProcessFields
from swarmlet.client.log_reporter import LogReporter
from swarmlet.client.swarm import Swarm
from swarmlet.dask import local_files, node_program
from swarmlet.dask.dashboard import Dashboard
from swarmlet.dask.failures import Trouble, firewall_hint, not_started
from swarmlet.dask.project_line import ProjectLine
from swarmlet.dask.request import keep_environment_here, scheduler_node, worker_request
from swarmlet.dask.workloads import DaskWorkload, DaskWorkloads
from swarmlet.errors import Code, error, usage_error
from swarmlet.model.address import parse_address
from swarmlet.model.warning_classes import Harmless

_MEMORY: Final = "1g"
#: Below the ports that Linux gives to outgoing connections and Kubernetes to services.
_PORTS: Final = range(20000, 30000)
_PAUSE_S: Final = 0.05
#: Seconds for one try to connect to the scheduler; the coordinator holds a connection for five.
_CONNECT_S: Final = 8.0


class SwarmCluster(Cluster):
    """Dask on the nodes of a cluster, with this program's Python, packages and project.

    The constructor returns when the workers have connected, except those that wait for room on a node. All
    ends with :meth:`close`, or with this program.

    Args:
        n_workers: The number of workers, each a process.
        threads: The threads of each worker.
        memory: The memory limit of each worker, such as ``"2g"``; by default 1 GB.
        requirements: The program's packages; by default those that it imports. Dask is always added.
        dashboard: Whether to serve the dashboard, on loopback of this machine.
        ports: The coordinator's ports to choose from; the scheduler and each worker need one.
        timeout: Seconds to wait for the scheduler and the workers, after the upload.
        swarm: The cluster; by default ``Swarm()``.
        fields: Fields of a deploy file for each worker, such as ``constraints`` or ``resources``; and
            ``files`` and ``outputs``, as for ``Swarm.map``.

    Raises:
        SwarmletError: ``SWL-568``: Dask cannot start. ``SWL-406``: some nodes cannot get this Python or a
            package. ``SWL-400``: an argument is wrong.
    """

    _watch_worker_status_task: asyncio.Task[None] | None

    @checked
    def __init__(  # noqa: PLR0913 - options by keyword
        self,
        n_workers: int = 0,
        *,
        threads: int = 1,
        memory: str | None = None,
        requirements: Sequence[AnyPath] | AnyPath | None = None,
        dashboard: bool = True,
        ports: range = _PORTS,
        timeout: float = 600,
        swarm: Swarm | None = None,
        **fields: Unpack[ProcessFields],
    ) -> None:
        if fields.get("outputs") and threads > 1:
            raise usage_error(
                "outputs needs workers with one thread, since their files are taken after each task",
                "use more workers instead of  threads=",
            )
        self._reporter, self._api = LogReporter(), (swarm or Swarm()).api
        self._owns_api = swarm is None
        keep_environment_here()
        _send_changes_before_tasks()
        certificate, key = _new_certificate()
        (request, nodes, _), project, differences = worker_request(
            self._api, _with_memory(fields, memory), as_lines(requirements), self._reporter, bokeh=dashboard
        )
        request = replace(
            request, env={**request.env, node_program.CERTIFICATE: certificate, node_program.KEY: key}
        )
        view, self._places = self._api.cluster.get(), project.places
        hosts = [*dict.fromkeys(parse_address(text).host for text in view.endpoints)]
        self._local_nodes = {name for group in nodes for name in group.nodes if name in view.local_nodes}
        self._project = ProjectLine(project, differences)
        self._answering: asyncio.Task[None] | None = None
        limit = (request.resources.memory_mb or 0) * 10**6
        self._settings = node_program.Settings(hosts, threads=threads, memory=limit, dashboard=dashboard)
        self._workloads = DaskWorkloads(self._api, request, self._settings, ports)
        self._ports = ports
        self._room = max(1, sum(group.room for group in nodes) // threads)
        self._dashboard: Dashboard | None = None
        self._scaling = asyncio.Lock()
        self._starting: asyncio.Task[Any] | None = None
        self._is_ready = False
        self.security = node_program.security_of(certificate, key)
        self.workers: dict[str, DaskWorkload] = {}
        super().__init__(name=self._workloads.name)
        self._loop_runner.start()
        try:
            self.sync(self._begin, n_workers, timeout)
        except BaseException:
            self.close()
            raise
        atexit.register(self.close)

    @property
    def dashboard_link(self) -> str:
        """The URL of the dashboard on this machine; empty without one."""
        return self._dashboard.link if self._dashboard else ""

    def scale(self, n: int = 0, memory: str | None = None, cores: int | None = None) -> Any:
        """Run ``n`` workers, or enough for so much ``memory`` and so many ``cores`` in all.

        It returns before new workers have connected. Workers that go hand their data to the others.
        """
        if isinstance(n, bool) or not isinstance(n, int) or n < 0:
            raise usage_error(f"SwarmCluster cannot have {n!r} workers", "pass a whole number, 0 or more")
        if self.status != Status.running:
            raise not_started("this SwarmCluster is closed", "create a new SwarmCluster")
        try:
            for_memory = math.ceil(parse_bytes(memory or 0) / self._settings.memory)
        except (ValueError, AttributeError):
            raise usage_error(f"memory={memory!r} is not a size", 'write it as memory="8g"') from None
        return self.sync(self._scale, max(n, for_memory, math.ceil((cores or 0) / self._settings.threads)))

    def adapt(self, *args: Any, minimum: int = 0, maximum: float | None = None, **options: Any) -> Any:
        """Scale with the load; by default up to the number of workers that the nodes have room for."""
        most = max(minimum, self._room) if maximum is None else maximum
        if not 0 <= minimum <= most:
            detail = f"SwarmCluster cannot adapt between {minimum} and {most} workers"
            raise usage_error(
                detail, "pass a minimum of 0 or more, and a maximum that is at least the minimum"
            )
        return super().adapt(*args, minimum=minimum, maximum=most, **options)

    async def scale_down(self, workers: Iterable[str]) -> None:
        """Stop workers by name, which the scheduler has retired."""
        for workload in [self.workers.pop(name) for name in workers if name in self.workers]:
            await asyncio.to_thread(self._workloads.stop, workload)

    def close(self, timeout: float | None = None) -> Any:
        """Stop the scheduler and all workers; their data is lost."""
        if self.asynchronous:
            return super().close(timeout)
        atexit.unregister(self.close)
        try:
            return super().close(timeout)
        finally:
            self._workloads.close()
            self._loop_runner.stop()

    # ---- start and end

    async def _begin(self, n_workers: int, timeout_s: float) -> None:
        """Submit the scheduler and the workers, which start side by side; wait for them."""
        self._starting, self.status = asyncio.current_task(), Status.starting
        until = time.monotonic() + timeout_s
        # All connections pass the coordinator's machine anyway, so a scheduler there adds no way to fail.
        node = await asyncio.to_thread(scheduler_node, self._api, self._local_nodes)
        scheduler = await asyncio.to_thread(self._workloads.start_scheduler, node)
        self._scheduler = scheduler
        self._watch(scheduler)
        address = await asyncio.to_thread(self._address_of, scheduler.port)
        await self._scale(n_workers)
        arguments = self.security.get_connection_args("client")
        while not await _answers(address, arguments, scheduler):
            self._raise_failure(until, timeout_s, [scheduler])
        self.scheduler_comm = rpc(address, connection_args=arguments)
        self._answering = asyncio.create_task(self._project.answer_reports(self.scheduler_comm))
        local_files.add_cluster(self._places)
        await self._project.send(self.scheduler_comm)
        await self._start()
        if self._settings.dashboard:
            self._dashboard = Dashboard(address, arguments)
            await self._dashboard.open()
        await self._wait_for_first_workers(until, timeout_s)
        self._starting, self._is_ready = None, True

    def _address_of(self, port: int) -> str:
        """Return the address at which this machine reaches a published port."""
        hosts = [*dict.fromkeys((*_api_host(self._api), *self._settings.hosts))]
        if host := node_program.reachable_host(hosts, port):
            return node_program.address_of(host, port)
        detail = f"this machine cannot reach port {port} of {', '.join(hosts)}"
        raise not_started(detail, firewall_hint(self._ports))

    async def _wait_for_first_workers(self, until: float, timeout_s: float) -> None:
        while missing := [workload for name, workload in self.workers.items() if name not in self.observed]:
            if self.observed and all(workload.is_waiting for workload in missing):
                return
            if self.observed and time.monotonic() > until:
                self._reporter.warn(
                    Harmless.STATE.note(f"{len(missing)} workers of {self.name} have not connected yet")
                )
                return
            self._raise_failure(until, timeout_s, missing)
            await asyncio.sleep(_PAUSE_S)

    def _raise_failure(self, until: float, timeout_s: float, awaited: Sequence[DaskWorkload]) -> None:
        """Raise if a workload has failed since its submission, or the time for ``awaited`` is over."""
        for workload in (self._scheduler, *self.workers.values()):
            if workload.trouble and not workload.trouble.is_waiting:
                raise not_started(workload.trouble.detail, workload.trouble.hint)
        if time.monotonic() > until:
            view = awaited[0].lease.view
            state = f"{view.state} ({view.reason})" if view.reason else view.state
            hint = view.remedy or "use a longer timeout="
            raise not_started(f"{view.name} has not connected after {timeout_s:g} s: it is {state}", hint)

    async def _close(self) -> None:
        if self.status in {Status.closing, Status.closed}:
            return
        self.status = Status.closing
        for task in filter(None, (self._starting, self._watch_worker_status_task, self._answering)):
            task.cancel()
            await asyncio.wait([task])
        self._watch_worker_status_task = None
        if self._answering:
            local_files.remove_cluster(self._places)
        if self._dashboard:
            await self._dashboard.close()
        await super()._close()
        self.workers.clear()
        self._workloads.close()  # blocks: a program that exits can start no thread
        if self._owns_api:
            self._api.close()

    def _send_changes(self, client: Any) -> None:
        """Bring the workers' project up to date; inside Dask's event loop that cannot be waited for."""
        self._project.begin_round(client.futures)
        if self.status == Status.running and not self.asynchronous and self._project.look():
            self.sync(self._project.send, self.scheduler_comm)

    # ---- workers

    async def _scale(self, count: int) -> None:
        async with self._scaling:
            while len(self.workers) < count:
                workload = await asyncio.to_thread(self._workloads.start_worker)
                self.workers[workload.name] = workload
                self._watch(workload)
            connected = self.observed
            surplus = sorted(self.workers, key=lambda name: name not in connected)[count:]
            if retiring := [name for name in surplus if name in connected]:
                with contextlib.suppress(OSError):
                    await self.scheduler_comm.retire_workers(names=retiring, close_workers=True)
            await self.scale_down(surplus)

    def _watch(self, workload: DaskWorkload) -> None:
        workload.on_trouble = lambda trouble: self.loop.add_callback(self._report, workload, trouble)
        if workload.trouble:
            workload.on_trouble(workload.trouble)

    async def _report(self, workload: DaskWorkload, trouble: Trouble) -> None:
        """Warn of a workload that does not run, unless the constructor raises that; forget an ended one."""
        if self.status in {Status.closing, Status.closed} or not (self._is_ready or trouble.is_waiting):
            return
        self._reporter.warn(Harmless.STATE.note(str(trouble)))
        if workload.lease.is_over:
            await (self._close() if workload is self._scheduler else self.scale_down([workload.name]))

    def _update_worker_status(self, op: str, msg: Any) -> None:
        if op == "remove":
            # A worker that left before the subscription is unknown.
            name = self.scheduler_info["workers"].pop(msg, {}).get("name")
            if name in self.workers:
                self.workers[name].lease.look_soon()
        else:
            super()._update_worker_status(op, msg)

    async def _watch_worker_status(self, comm: Any) -> None:
        """Follow the scheduler's workers, also after a restart of the scheduler or the coordinator."""
        try:
            while True:
                await super()._watch_worker_status(comm)
                self.scheduler_info["workers"].clear()
                self._scheduler.lease.look_soon()
                self._reporter.warn(
                    Harmless.STATE.note(
                        f"{self.name} lost its scheduler and all futures; next: submit them again"
                    )
                )
                comm = await self._subscribe_again()
        finally:
            comm.abort()

    async def _subscribe_again(self) -> Any:
        while True:
            with contextlib.suppress(OSError):
                self._project.forget_scheduler()
                await self._project.send(self.scheduler_comm)
                comm = await self.scheduler_comm.live_comm()
                await comm.write({"op": "subscribe_worker_status"})
                self.scheduler_info = SchedulerInfo(await comm.read())
                return comm
            await asyncio.sleep(1)


@functools.cache
def _send_changes_before_tasks() -> None:
    """Make every client of a ``SwarmCluster`` do that; Dask has no hook for it."""
    submit = Client._graph_to_futures  # noqa: SLF001 - all tasks pass it

    @functools.wraps(submit)
    def submit_later(client: Any, *arguments: Any, **options: Any) -> Any:
        if isinstance(client.cluster, SwarmCluster):
            client.cluster._send_changes(client)  # noqa: SLF001 - of this module
        return submit(client, *arguments, **options)

    Client._graph_to_futures = submit_later  # noqa: SLF001


async def _answers(address: str, arguments: Mapping[str, Any], scheduler: DaskWorkload) -> bool:
    """Return whether the scheduler accepts a connection now."""
    if scheduler.lease.view.running:
        with contextlib.suppress(OSError):
            await (await connect(address, _CONNECT_S, **arguments)).close()
            return True
    await asyncio.sleep(_PAUSE_S)
    return False


def _api_host(api: Api) -> list[str]:
    """Return the host by which this program reaches the coordinator; none for a local socket."""
    return [parse_address(api.way.shown).host] if api.way.context else []


def _with_memory(fields: Mapping[str, Any], memory: str | None) -> Mapping[str, Any]:
    """Return fields with a memory limit: without one, each worker would count on the whole node."""
    resources = fields.get("resources", {})
    if not isinstance(resources, Mapping):
        return fields  # the reader of fields refuses it
    return {**fields, "resources": {**resources, "memory": memory or resources.get("memory") or _MEMORY}}


def _new_certificate() -> tuple[str, str]:
    try:
        from swarmlet.dask import keys  # noqa: PLC0415 - nodes that import this package have no cryptography
    except ImportError:
        raise error(
            Code.EXTRA_MISSING, feature="SwarmCluster", package="cryptography", extra="dask"
        ) from None
    return keys.new_certificate()
