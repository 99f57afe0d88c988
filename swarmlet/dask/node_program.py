"""Runs Dask's scheduler or one worker on a node. The client sends this file, and the package of workers.

The program listens on loopback. Everybody reaches it at a published port of the coordinator, by TLS with the
one key of this Dask cluster. Its only argument is JSON, with the fields of :class:`Settings`.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import pickle
import re
import socket
import sys
import time
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, NamedTuple, NoReturn

import dask
import distributed
import fsspec
from distributed import versions
from distributed.comm import registry, tcp
from distributed.comm.addressing import parse_host_port, unparse_host_port
from distributed.core import Status
from distributed.worker_state_machine import ExecuteFailureEvent, ExecuteSuccessEvent
from fsspec.implementations.local import LocalFileSystem
from tornado.iostream import IOStream

if TYPE_CHECKING or __package__:
    from swarmlet.client.functions.worker import imported, outputs, project, surroundings, watch, wire
else:
    sys.path.append(os.path.abspath("_swarmlet_worker.zip"))  # noqa: PTH100 - text
    from _swarmlet_worker import imported, outputs, project, surroundings, watch, wire

#: The variables with the certificate and its key; the cluster stores variables encrypted.
CERTIFICATE: Final = "TLS_CERTIFICATE_OF_DASK"
KEY: Final = "TLS_KEY_OF_DASK"
#: The operation of the scheduler that turns a connection into one to its dashboard.
DASHBOARD: Final = "swarmlet_dashboard"
#: The operations of the scheduler by which the client changes the project, by which it takes the reports of
#: workers, and by which a worker reports.
UPDATE, REPORTS, _REPORT = "swarmlet_update", "swarmlet_reports", "swarmlet_report"
#: A file with the fields of :class:`Layout`, as JSON.
LAYOUT: Final = "_swarmlet_layout.json"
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
    """

    hosts: Sequence[str]
    scheduler_port: int = 0
    port: int = 0
    name: str = ""
    threads: int = 1
    memory: int = 0
    dashboard: bool = False


class Layout(NamedTuple):
    """What all programs take from the client, as :class:`surroundings.Surroundings` has it for functions.

    Absolute paths below the ``roots`` lead into the project.
    """

    start: str
    targets: Sequence[str]
    roots: Sequence[str]
    import_folders: Sequence[str]
    own_names: Sequence[str]
    own_modules: Sequence[str]
    time_zone: str
    zone_file: str


class Update(distributed.WorkerPlugin):
    """Pickled changes of the project, or the folders of the outputs. Dask gives it to later workers too."""

    def __init__(self, changes: bytes, folders: Sequence[str]) -> None:
        self.changes, self.folders = changes, folders

    def setup(self, worker: Any) -> None:
        """Change the worker's copy."""
        if self.changes:
            worker.tree.apply(pickle.loads(self.changes))  # noqa: S301 - the client sends code anyway
        else:
            worker.outputs.allow(self.folders)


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


def _serve_client(scheduler: Any, tree: project.Tree) -> None:
    """Take the client's changes of the project, and let workers ask the client whether a result counts."""
    lines, turn = asyncio.Queue[Any](), asyncio.Lock()

    async def update(name: str, changes: bytes, folders: Sequence[str]) -> None:
        tree.apply(pickle.loads(changes) if changes else ())  # noqa: S301 - as above
        plugin = pickle.dumps(Update(changes, folders))
        await scheduler.register_worker_plugin(None, plugin, name, idempotent=False)

    async def keep_line(comm: Any) -> Any:
        lines.put_nowait((comm, lost := asyncio.Event()))
        await lost.wait()  # afterwards Dask reads from it again
        return Status.dont_reply

    async def report(**fields: Any) -> Any:
        async with turn:
            while True:
                line, lost = await lines.get()
                with contextlib.suppress(OSError):  # the client opens another one
                    await line.write(fields)
                    verdict = await line.read()
                    lines.put_nowait((line, lost))
                    return verdict
                lost.set()

    scheduler.handlers |= {UPDATE: update, REPORTS: keep_line, _REPORT: report}


def _add_advice() -> None:
    """Add the next step to the errors of tasks that may come of the node's files."""
    describe = distributed.worker.error_message

    def error_message(failure: BaseException, *args: Any, **kwargs: Any) -> Any:
        if advice := watch.advice_for(failure):
            failure.add_note(f"next: {advice}, in a new SwarmCluster")
        return describe(failure, *args, **kwargs)

    distributed.worker.error_message = error_message


async def _run_scheduler(settings: Settings, tree: project.Tree, _layout: Layout, **listening: Any) -> None:
    _compare_only_shared_packages()
    scheduler = distributed.Scheduler(dashboard=settings.dashboard, **listening)
    scheduler.http_server.stop()  # every program of the node could open that port
    _warn_of_missing_modules(scheduler)
    _serve_client(scheduler, tree)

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


async def _run_worker(settings: Settings, tree: project.Tree, layout: Layout, **listening: Any) -> None:
    published = address_of(settings.hosts[0], settings.port)
    _add_advice()
    written, values = outputs.Outputs(tree), imported.Imported({}, layout.own_modules)
    misses, open_file = watch.Watch(tree, written), fsspec.core.OpenFile.__enter__

    def open_and_mark(file: Any) -> Any:
        """Let Dask's writers append: they have decided on the client what comes first, such as a header."""
        if "a" in file.mode and isinstance(file.fs, LocalFileSystem):
            written.mark_appending(file.fs._strip_protocol(file.path), wire.ADDED)  # noqa: SLF001 - documented
        return open_file(file)

    fsspec.core.OpenFile.__enter__ = open_and_mark

    class Worker(distributed.Worker):
        address = published  # shuffles and actors give this to others, whatever ``contact_address`` is
        #: Why no result counts any more: what the code has missed may live on in this process.
        difference = ""
        reporting = asyncio.Lock()

        async def execute(self, *args: Any, **kwargs: Any) -> Any:
            outcome = await super().execute(*args, **kwargs)
            if isinstance(outcome, ExecuteFailureEvent):
                misses.excuse(outcome.exception.data)
            if (fault := await self.report(outcome.key)) and isinstance(outcome, ExecuteSuccessEvent):
                names = {"key": outcome.key, "run_id": outcome.run_id, "stimulus_id": outcome.stimulus_id}
                return ExecuteFailureEvent.from_exception(RuntimeError(fault), **names)
            return outcome

        async def report(self, key: object) -> str:
            """Send the client the findings and the files of a task; return why its result does not count."""
            async with self.reporting:
                try:
                    files = self.outputs.take()
                except outputs.UnsentError as fault:
                    return f"the outputs of the task cannot be sent: {fault}"
                findings, why = misses.findings() + values.findings(), ""
                if (files or findings) and not self.difference:
                    fields = {"findings": json.dumps(findings).encode(), "files": files, "task": str(key)}
                    self.difference, why = await getattr(self.scheduler, _REPORT)(**fields)
                return self.difference or why

    Worker.tree, Worker.outputs = tree, written
    worker = Worker(
        address_of(settings.hosts[0], settings.scheduler_port),
        name=settings.name,
        nthreads=settings.threads,
        memory_limit=settings.memory,
        contact_address=published,
        local_directory=os.path.dirname(tree.top),  # noqa: PTH120 - text
        dashboard=False,
        **listening,
    )
    _measure_as_the_limit_does(worker.monitor)
    if worker.monitor.get_process_memory() > _SPILL_SHARE * settings.memory:
        _exit(OUT_OF_MEMORY, "Dask itself needs most of this worker's memory")
    await worker
    worker.http_server.stop()
    watching = asyncio.create_task(_exit_when_stuck(worker))
    await worker.finished()
    watching.cancel()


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


def _look_like_the_client(layout: Layout) -> project.Tree:
    """Take the client's time zone and working folder, and let its absolute paths lead into the project."""
    surroundings.use_zone(layout.time_zone, bytes.fromhex(layout.zone_file))
    (tree := project.Tree(layout.start, layout.targets)).lock_targets()
    surroundings.use_folders(tree, layout.import_folders, layout.own_names)

    class NodeFileSystem(LocalFileSystem):
        """Dask's readers and writers make each path absolute on the client."""

        @classmethod
        def _strip_protocol(cls, path: Any) -> str:
            whole: str = super()._strip_protocol(path)
            if tree.is_of_windows and (on_drive := re.search(r"/[A-Za-z]:/.*", whole)):
                whole = on_drive[0]
            is_of_project = any(f"{whole}/".startswith(f"{root}/") for root in layout.roots)
            return tree.top + whole if is_of_project and not whole.startswith(tree.top) else whole

        def __reduce__(self) -> tuple[Any, ...]:
            return partial(fsspec.filesystem, "file", **self.storage_options), ()

    fsspec.register_implementation("file", NodeFileSystem, clobber=True)
    return tree


async def _main(settings: Settings) -> None:
    security = security_of(os.environ.pop(CERTIFICATE), os.environ.pop(KEY))
    dask.config.update_defaults({"distributed": {"scheduler": {"no-workers-timeout": "10 minutes"}}})
    layout = Layout(*json.loads(Path(LAYOUT).read_bytes()))  # noqa: ASYNC240 - nothing else runs yet
    tree = _look_like_the_client(layout)
    _use_reachable_host(settings)
    await (_run_worker if settings.name else _run_scheduler)(
        settings,
        tree,
        layout,
        protocol="tls",
        host="127.0.0.1",
        port=int(os.environ["SWARM_PORT"]),
        dashboard_address="127.0.0.1:0",
        security=security,
    )
    _exit(0, "Dask has closed")


if __name__ == "__main__":
    asyncio.run(_main(Settings(**json.loads(sys.argv[1]))))
