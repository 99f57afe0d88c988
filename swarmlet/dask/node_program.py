"""Runs Dask's scheduler or one worker on a node. The client sends this file, so it imports no Swarmlet.

The program listens on loopback. Everybody reaches it at a published port of the coordinator, by TLS with the
one key of this Dask cluster. Its only argument is JSON, with the fields of :class:`Settings`.
"""

from __future__ import annotations

import asyncio
import contextlib
import importlib
import json
import os
import socket
import sys
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Final, NamedTuple, NoReturn

import dask
import distributed
from distributed import versions
from distributed.comm import registry, tcp
from distributed.comm.addressing import parse_host_port, unparse_host_port
from distributed.core import Status
from tornado.iostream import IOStream

#: The variables with the certificate and its key; the cluster stores variables encrypted.
CERTIFICATE: Final = "TLS_CERTIFICATE_OF_DASK"
KEY: Final = "TLS_KEY_OF_DASK"
#: The operation of the scheduler that turns a connection into one to its dashboard.
DASHBOARD: Final = "swarmlet_dashboard"
#: The name on nodes of ``client/functions/worker/project.py``, and the arguments of its ``arrange``.
PROJECT: Final = "_swarmlet_project"
Layout = tuple[dict[str, str], str, list[str]]
#: The name on nodes of ``client/functions/worker/watch.py``, and the operation that passes its findings on.
WATCH: Final = "_swarmlet_watch"
FINDINGS: Final = "swarmlet_findings"
#: A file with the client's time zone: its name on the first line, and then its data.
ZONE: Final = "_swarmlet_zone"
#: Exit codes, which the client explains.
UNREACHABLE: Final = 68
OUT_OF_MEMORY: Final = 71

_CONNECT_S: Final = 3.0
_ROUNDS: Final = 3
#: Seconds for which a worker may pause for lack of memory while it runs no task.
_PAUSED_S: Final = 30
#: The share of its memory above which Dask spills all data; a worker that begins there cannot work.
_SPILL_SHARE: Final = 0.7


class Settings(NamedTuple):
    """The settings of one program.

    Attributes:
        hosts: The coordinator's addresses. Dask's addresses name the first one, whichever a node uses.
        scheduler_port: The published port of the scheduler.
        port: The published port of this program.
        name: The name of the worker.
        threads: The threads of the worker.
        memory: The memory limit of the worker, in bytes.
        dashboard: Whether the scheduler serves the dashboard.
        layout: Where the sent files are in the client's project.
    """

    hosts: Sequence[str]
    scheduler_port: int = 0
    port: int = 0
    name: str = ""
    threads: int = 1
    memory: int = 0
    dashboard: bool = False
    layout: Layout | None = None


def address_of(host: str, port: int) -> str:
    """Return Dask's address of a published port."""
    return f"tls://{unparse_host_port(host, port)}"


def security_of(certificate: str, key: str) -> distributed.Security:
    """Return TLS settings by which both sides of every connection have to show this key."""
    roles = ("client", "scheduler", "worker")
    return distributed.Security(
        require_encryption=True,
        tls_ca_file=certificate,
        **{f"tls_{role}_cert": certificate for role in roles},
        **{f"tls_{role}_key": key for role in roles},
    )


def reachable_host(hosts: Sequence[str], port: int) -> str | None:
    """Return the first host that accepts connections at a port; try each a few times."""
    for attempt in range(_ROUNDS):
        time.sleep(attempt)
        for host in hosts:
            with contextlib.suppress(OSError), socket.create_connection((host, port), _CONNECT_S):
                return host
    return None


async def relay(comm: Any, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Pass bytes between a connection of Dask and a plain one until either ends; then close both."""

    async def send() -> None:
        with contextlib.suppress(OSError):
            while data := await reader.read(1 << 16):
                await comm.write(data)

    async def receive() -> None:
        with contextlib.suppress(OSError):
            while True:
                writer.write(await comm.read())
                await writer.drain()

    tasks = [asyncio.create_task(send()), asyncio.create_task(receive())]
    try:
        await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for task in tasks:
            task.cancel()
        writer.close()
        await comm.close()


def _use_reachable_host(settings: Settings) -> None:
    """Send Dask's connections to the address of the coordinator that this node reaches."""
    hosts, probed_port = settings.hosts, settings.scheduler_port
    chosen = reachable_host(hosts, probed_port)
    if chosen is None:
        _exit(UNREACHABLE, f"port {probed_port} of {', '.join(hosts)} cannot be reached")

    class Connector(tcp.TLSConnector):
        async def connect(self, address: str, *args: Any, **kwargs: Any) -> Any:
            nonlocal chosen
            host, port = parse_host_port(address)
            target = unparse_host_port(chosen if host == hosts[0] else host, port)
            try:
                return await super().connect(target, *args, **kwargs)
            except OSError:
                if len(hosts) > 1:  # another coordinator may have taken over
                    chosen = await asyncio.to_thread(reachable_host, hosts, probed_port) or chosen
                raise

    class Backend(tcp.TLSBackend):
        _connector_class = Connector

    registry.backends["tls"] = Backend()


def _compare_only_shared_packages() -> None:
    """Keep Dask from warning of another patch release of Python, and of packages that were not brought."""
    compare = versions.error_message

    def error_message(scheduler: Any, workers: Any, source: Any, *args: Any, **kwargs: Any) -> Any:
        names = [name for name, version in scheduler["packages"].items() if version and name != "python"]

        def shared(side: Any) -> Any:
            return side and {"packages": {name: side["packages"].get(name) for name in names}}

        workers = {address: shared(worker) for address, worker in workers.items()}
        return compare(shared(scheduler), workers, shared(source), *args, **kwargs)

    versions.error_message = error_message


def _warn_of_missing_modules(scheduler: Any) -> None:
    """Warn clients of tasks that need a module which nodes lack. joblib would wait for them in silence."""
    report = scheduler.report

    def report_and_warn(message: dict[str, Any], *args: Any, **kwargs: Any) -> None:
        cause = message.get("op") == "task-erred" and getattr(sys.exception(), "__cause__", None)
        if isinstance(cause, ModuleNotFoundError):
            scheduler.log_event(
                "warn",
                f"tasks cannot run, because the nodes do not have the module {cause.name};"
                " import it or add it to requirements, and create a new SwarmCluster",
            )
        report(message, *args, **kwargs)

    scheduler.report = report_and_warn


def _pass_findings_on(scheduler: Any) -> None:
    """Send the findings of workers to the ``SwarmCluster``, which follows the workers' status."""

    def pass_on(body: str, **_sender: Any) -> None:
        with contextlib.suppress(KeyError, OSError):  # it is not connected
            scheduler.plugins["worker-status"].bcomm.send([FINDINGS, body])

    scheduler.stream_handlers[FINDINGS] = pass_on


def _watch_tasks(settings: Settings) -> Any:
    """Add the next step to the errors of tasks that miss a file, and return a ``Watch`` for this worker."""
    watch, describe = importlib.import_module(WATCH), distributed.worker.error_message

    def error_message(failure: BaseException, *args: Any, **kwargs: Any) -> Any:
        if advice := watch.advice_for(failure):
            failure.add_note(f"next: {advice}")
        return describe(failure, *args, **kwargs)

    distributed.worker.error_message = error_message
    home = Path(str(watch.__file__)).resolve().parent
    top = home / importlib.import_module(PROJECT).TREE if settings.layout else home
    return watch.Watch(str(home), str(top), distributed.warn)


async def _run_scheduler(settings: Settings, **listening: Any) -> None:
    _compare_only_shared_packages()
    scheduler = distributed.Scheduler(dashboard=settings.dashboard, **listening)
    scheduler.http_server.stop()  # every program of the node could open that port
    _warn_of_missing_modules(scheduler)
    _pass_findings_on(scheduler)

    async def serve_dashboard(comm: Any) -> Any:
        near, far = socket.socketpair()
        scheduler.http_server.handle_stream(IOStream(far), ("127.0.0.1", 0))
        await relay(comm, *await asyncio.open_connection(sock=near))
        return Status.dont_reply

    async def register_worker(comm: Any, *, address: str, **fields: Any) -> Any:
        """Drop an earlier worker with this address: its node is lost, which its connection does not show."""
        if (earlier := scheduler.stream_comms.get(address)) is not None and earlier.comm is not None:
            earlier.comm.abort()
            while scheduler.stream_comms.get(address) is earlier:  # noqa: ASYNC110 - Dask has no event for it
                await asyncio.sleep(0.05)
        return await scheduler.add_worker(comm, address=address, **fields)

    scheduler.handlers |= {DASHBOARD: serve_dashboard, "register-worker": register_worker}
    await scheduler
    await scheduler.finished()


async def _run_worker(settings: Settings, **listening: Any) -> None:
    published = address_of(settings.hosts[0], settings.port)
    tasks = _watch_tasks(settings)

    class Worker(distributed.Worker):
        address = published  # shuffles and actors give this to others, whatever ``contact_address`` is

        async def execute(self, *args: Any, **kwargs: Any) -> Any:
            outcome = await super().execute(*args, **kwargs)
            if tasks.is_due() and (findings := await asyncio.to_thread(tasks.findings)):
                self.batched_send({"op": FINDINGS, "body": json.dumps(findings)})
            return outcome

    worker = Worker(
        address_of(settings.hosts[0], settings.scheduler_port),
        name=settings.name,
        nthreads=settings.threads,
        memory_limit=settings.memory,
        contact_address=published,
        local_directory=os.environ["HOME"],
        dashboard=False,
        **listening,
    )
    _measure_as_the_limit_does(worker.monitor)
    if worker.monitor.get_process_memory() > _SPILL_SHARE * settings.memory:
        _exit(OUT_OF_MEMORY, "Dask itself needs most of this worker's memory")
    await worker
    worker.http_server.stop()
    watch = asyncio.create_task(_exit_when_stuck(worker))
    await worker.finished()
    watch.cancel()


def _measure_as_the_limit_does(monitor: Any) -> None:
    """Make Dask spill in time on a node without control groups, whose limit counts untouched memory too."""
    import resource  # noqa: PLC0415 - a client on Windows imports this file

    def used() -> int:
        memory = monitor.proc.memory_info()
        return int(max(memory.rss, memory.data))

    if resource.getrlimit(resource.RLIMIT_DATA)[0] != resource.RLIM_INFINITY:
        monitor.get_process_memory = used


async def _exit_when_stuck(worker: Any) -> None:
    """End a worker whose memory stays full although it runs nothing: Dask would pause it for ever."""
    seconds = 0
    while seconds < _PAUSED_S:
        await asyncio.sleep(1)
        seconds = seconds + 1 if worker.status == Status.paused and not worker.state.executing else 0
    _exit(OUT_OF_MEMORY, "this worker's memory is full of data that Dask cannot write to disk")


def _exit(code: int, message: str) -> NoReturn:
    """End at once; the thread of a task may never return."""
    sys.stdout.flush()
    sys.stderr.write(f"{message}\n")
    sys.stderr.flush()
    os._exit(code)


def _look_like_the_client(layout: Layout | None) -> None:
    """Take the client's time zone, and the layout of its project."""
    project = importlib.import_module(PROJECT)
    zone, _, zone_file = Path(ZONE).read_bytes().partition(b"\n")
    project.use_zone(zone.decode(), zone_file)
    if layout:
        project.arrange(*layout)
        os.chdir(f"{project.TREE}/{layout[1]}")


async def _main(settings: Settings) -> None:
    security = security_of(os.environ.pop(CERTIFICATE), os.environ.pop(KEY))
    dask.config.update_defaults({"distributed": {"scheduler": {"no-workers-timeout": "10 minutes"}}})
    _look_like_the_client(settings.layout)
    _use_reachable_host(settings)
    await (_run_worker if settings.name else _run_scheduler)(
        settings,
        protocol="tls",
        host="127.0.0.1",
        port=int(os.environ["SWARM_PORT"]),
        dashboard_address="127.0.0.1:0",
        security=security,
    )
    _exit(0, "Dask has closed")


if __name__ == "__main__":
    asyncio.run(_main(Settings(**json.loads(sys.argv[1]))))
