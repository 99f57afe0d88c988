"""Runs replicas as processes: spawned natively in a sandbox, watched on the event loop, ended as a session.

A process dies with its agent (parent-death signal) and is started again from the journal. It gets none of the
agent's environment variables. Other modules decide what may be spawned, and when.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import threading
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any

from swarmlet import _native
from swarmlet.errors import Code, SwarmletError, error, from_native
from swarmlet.link.metadata_block import can_bar, exempt_user
from swarmlet.model.spec import File, Network
from swarmlet.model.text import program_name
from swarmlet.model.workload import Assignment, OnPartition, Resources
from swarmlet.system.capabilities import lack_of
from swarmlet.workers import Workers
from swarmlet.workloads.driver_protocol import Job, Node, Run, bad_environment, offered, variables
from swarmlet.workloads.guard import Guard, group_of
from swarmlet.workloads.hints import placed, why_closed, why_misread, why_not_started, why_variable_closed
from swarmlet.workloads.limits import Limits, storage_refusal
from swarmlet.workloads.logs.output import LogBuffer
from swarmlet.workloads.persistence.contents import Contents
from swarmlet.workloads.processes.ports import Ports
from swarmlet.workloads.processes.python_packages import Environment, Packages, command_of, variables_of
from swarmlet.workloads.processes.readable_paths import Readable
from swarmlet.workloads.processes.run import MOST_PROCESSES, FindHint, ProcessRun
from swarmlet.workloads.processes.session_sockets import SessionSockets, find_session_sockets
from swarmlet.workloads.processes.user_names import PREFIX, RECORDS, UserNames, account_files, boot, own_name
from swarmlet.workloads.processes.workdirs import TEMPORARY, WorkDirs
from swarmlet.workloads.resources.grants import Grant, ResourceProviders

PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
#: ``TERM`` for a program in a terminal, unless its workload sets it: all of today's terminals support it.
_TERMINAL = "xterm-256color"

#: Most processes that start at the same time; the native part has as many threads for that.
AT_ONCE = 4
#: Directories that are removed at the same time: a directory with very many files must not block the others.
_TIDIERS = 2
#: Seconds after which the user of a process has a name on the whole machine.
NAMED_S = 1.0
_Spawn = Callable[..., _native.Process]


class ProcessDriver:
    """Runs assignments as processes of this machine."""

    def __init__(  # noqa: PLR0913 - one collaborator each
        self,
        work: WorkDirs,
        readable: Readable,
        node: Node,
        limits: Limits,
        contents: Contents,
        *,
        guard: Guard | None = None,
        providers: ResourceProviders | None = None,
        engines: Sequence[str] = (),
    ) -> None:
        """Create private directories in ``work``; elsewhere workloads may read only what is ``readable``.

        ``contents`` has the files that the cluster sends; ``providers`` grant all other resources. Processes
        must not reach the sockets in ``engines``.
        """
        self._providers = providers or ResourceProviders()
        self._engines = engines
        self._work = work
        self._readable = readable
        self._cgroup = group_of(node)
        self._guard = guard
        # Separate threads: the start of a process whose file system hangs takes ten seconds.
        self._starters = Workers(AT_ONCE, "start")
        self._tidiers = Workers(_TIDIERS, "tidy")
        self._readable_lock = threading.Lock()
        self._node = node
        self._limits = limits
        self._contents = contents
        self._packages = Packages(work.path_of("packages"), contents)
        self._environments: dict[str, Environment] = {}
        self._full: str | None = None
        #: The user id of each assignment whose directory was created.
        self.uids: dict[str, int | None] = {}
        #: The id of the control group of each assignment's last run, where it had one.
        self.cgroups: dict[str, int | None] = {}
        self._lack = lack_of()
        self._ports = Ports()
        self._user_names = UserNames()
        #: Whether the last process got mounts of its own, and with them its copies of the files of accounts.
        self._has_mounts = False
        #: Assignments that were cleaned after their end, and whether all of their files are gone.
        self._cleaned: dict[str, bool] = {}
        #: The users that may reach the cloud's metadata service, by their assignments.
        self._exempt: dict[str, int] = {}
        #: The job of each running replica, by its first process.
        self.running: dict[int, Job] = {}
        #: Called after a replica started or ended.
        self.changed: Callable[[], object] = lambda: None

    async def prepare(self, job: Job) -> None:
        """Check for free space, and create the private directory if it needs content before the start."""
        assignment = job.assignment
        if self._lack is not None:
            raise error(Code.SPAWN_FAILED, node=self._node.name, detail=str(self._lack))
        problem = bad_environment(assignment.spec.env) or _bad_command(assignment.spec.command)
        if problem is not None:
            raise error(Code.COMMAND_FORBIDDEN, node=self._node.name, detail=problem)
        try:
            if self._limits.storage_gb is not None:
                usage = await asyncio.to_thread(self._work.usage)
                used = await self._contents.fit(int(self._limits.storage_gb * 1e9), usage)
                full = storage_refusal(used, self._limits)
                self._full = None if full is None else str(full)
                if full is not None:
                    raise full
            name, files = assignment.assignment_id, assignment.spec.files
            if files and self._work.path(name).exists():  # the files are there since its first run
                files = ()
            contents = {file: await self._contents.get(file.digest, file.size) for file in files}
            self.uids.pop(name, None)
            self._cleaned.pop(name, None)
            if contents or assignment.spec.secrets or assignment.spec.volumes or assignment.spec.packages:
                await self._starters.do(self._make, name, contents)
            if assignment.spec.cloud_metadata and can_bar():
                await self._starters.do(self._open_metadata, name)
            # Other replicas share what is compiled: the limits of this one do not apply.
            bounds = self._bounds(job) | {"memory_bytes": None, "cpu_cores": None, "leased": False}
            self._environments[name] = await self._packages.get(
                assignment, partial(self._compile, name, bounds)
            )
        except OSError as failure:
            raise self._unwritable(assignment.assignment_id, failure) from failure

    def _compile(
        self, name: str, bounds: Mapping[str, Any], command: list[str], paths: Sequence[str]
    ) -> _native.Process:
        """Start the compiler of packages in the directory of a replica, and as its user."""
        readable = (*self._may_read(command, ""), *paths)
        options = {**bounds, **self._find_private(command, "", bounds["uid"])}
        return _native.spawn(command, {}, str(self._work.path(name)), readable=readable, **options)

    def _open_metadata(self, name: str) -> None:
        """Let the user of a replica reach the cloud's metadata service. Blocks on the disk."""
        if (uid := self.uids.get(name) or self._make(name)) is not None:
            self._exempt[name] = uid
            with contextlib.suppress(OSError):  # a kernel without such rules blocks nothing
                exempt_user(uid, is_exempt=True)

    def _find_private(self, command: Sequence[str], path: str, uid: int | None) -> dict[str, Any]:
        """Return the options that keep a process of the agent's own user from its files and session."""
        if uid is not None:
            return {}
        return {
            "hidden": self._readable.private,
            "names": self._readable.list_names(command, path),
            "session_sockets": find_session_sockets(int(boot())),
        }

    def _make(self, name: str, files: Mapping[File, Path] | None = None) -> int | None:
        """Create a private directory; return the user id of its workload. Blocks on the disk."""
        try:
            uid = self.uids[name] = self._work.make(name, files)
        except OSError as failure:
            raise self._unwritable(name, failure) from failure
        return uid

    def _unwritable(self, name: str, failure: OSError) -> SwarmletError:
        path = str(self._work.path(name))
        return error(Code.DATA_DIR_UNWRITABLE, path=path, detail=failure.strerror or str(failure))

    async def start(self, job: Job, buffer: LogBuffer) -> Run:
        """Spawn the command in its private directory."""
        assignment, name = job.assignment, job.assignment.assignment_id
        directory = self._work.text_of(name)
        port = self._ports.reserve(name, assignment.spec.port)
        env = self._environment(assignment, directory, port)
        python = self._environments.get(name, Environment())
        env |= variables_of(assignment.spec, python, env["PATH"])
        command = command_of(assignment.spec, python)
        try:
            grant = await self._providers.grant(job._replace(uid=self.uids.get(name)))
            await self._furnish(name, directory, grant)
            env = {**env, **grant.secret_env, **grant.env, **variables(assignment, self._node)}
            extra_paths = [place.source for place in grant.places if not place.writable]
            extra_paths += python.paths
            bounds = {**self._bounds(job), **_device_bounds(grant), "hidden": {*grant.secret_env, *grant.env}}
            if assignment.spec.proxy:  # it reaches its services through unix sockets
                bounds["session_sockets"] = SessionSockets()
            begin = partial(self._begin, name, command, env, directory, extra_paths, **bounds)
            if assignment.spec.on_partition is OnPartition.STOP and self._guard is not None:
                self._guard.cover()
            process, hint, spawn_beside = await self._starters.do(begin)
        except BaseException:
            self._ports.leave(name)
            raise
        note = unenforced(assignment.spec.resources, process.applied, of_devices=bool(grant.devices))
        limited = job.bounds.memory_mb is not None
        beside = partial(self._beside, spawn_beside)
        run = ProcessRun(process, buffer, note, limited=limited, hint=hint, port=port, beside=beside)
        self.running[process.pid] = job
        self.changed()
        run.ended.add_done_callback(lambda _: self._ended(name, process.pid))
        if not run.ended.done() and (uid := self.uids.get(name)) is not None:
            naming = asyncio.get_running_loop().call_later(NAMED_S, self._user_names.add, uid, directory)
            run.ended.add_done_callback(lambda _: naming.cancel())
        return run

    def _ended(self, name: str, pid: int) -> None:
        self._ports.leave(name)
        self.running.pop(pid, None)
        self.changed()

    async def _furnish(self, name: str, directory: str, grant: Grant) -> None:
        """Link the granted places into the directory of a replica."""
        if not grant.places:
            return
        from swarmlet.workloads.processes import granted_links  # noqa: PLC0415 - few replicas have any

        try:
            await self._starters.do(granted_links.furnish, directory, grant.places, self.uids.get(name))
        except granted_links.OccupiedError as occupied:
            why = (
                f"cannot mount a volume at {occupied}:"
                " the workload's directory already has something else at that path"
            )
            raise error(Code.COMMAND_FORBIDDEN, node=self._node.name, detail=why) from None
        except OSError as failure:
            raise error(
                Code.DATA_DIR_UNWRITABLE, path=directory, detail=failure.strerror or str(failure)
            ) from failure

    def _bounds(self, job: Job) -> dict[str, Any]:
        name, disk_gb = job.assignment.assignment_id, self._limits.storage_gb
        uid = self.uids.get(name)
        return {
            "memory_bytes": _megabytes(job.bounds.memory_mb),
            "cpu_cores": job.bounds.cpu,
            "lent": (_megabytes(self._limits.memory_mb), self._limits.cpu_cores),
            "max_processes": MOST_PROCESSES,
            "max_file_bytes": None if disk_gb is None else int(disk_gb * 1e9),
            "temporary": f"{self._work.text_of(name)}/{TEMPORARY}",
            "engines": self._engines,
            "uid": uid,
            "gid": uid,
            "cgroup": f"{self._cgroup}/{name}",
            "offline": job.assignment.spec.network is Network.NONE,
            "leased": job.assignment.spec.on_partition is OnPartition.STOP,
        }

    def _begin(
        self, name: str, command: list[str], env: dict[str, str], directory: str, *more: Any, **bounds: Any
    ) -> tuple[_native.Process, FindHint | None, _Spawn]:
        """Start a command as :meth:`_spawn`, in its directory, which is created if it is missing."""
        if name not in self.uids:
            bounds["uid"] = bounds["gid"] = self._make(name)
        started = self._spawn(command, env, directory, *more, **bounds)
        self.cgroups[name] = started[0].cgroup_id
        return started

    def _spawn(
        self,
        command: list[str],
        env: dict[str, str],
        directory: str,
        extra_paths: Sequence[str],
        hidden: Collection[str],
        **bounds: Any,
    ) -> tuple[_native.Process, FindHint | None, _Spawn]:
        """Start a command that may read its usual files and those in ``extra_paths``.

        No explanation is about the variables in ``hidden``: secrets, and paths that the agent has opened.

        Returns:
            The process, a function that explains its failure, and one that starts another command beside it.
        """
        own_user = bounds["uid"] is not None
        user = f"{PREFIX}{bounds['uid']}" if own_user else own_name()
        if own_user and self._user_names.prepare():
            extra_paths = (*extra_paths, str(RECORDS))
        env = {"USER": user, "LOGNAME": user, **env}
        readable = (*self._may_read(command, env["PATH"]), *extra_paths)
        bounds = self._find_private(command, env["PATH"], bounds["uid"]) | bounds

        def start(words: list[str], *, by_itself: bool = False, **options: Any) -> _native.Process:
            program_env, may_read = env, readable
            if by_itself:  # a program with its own readable files
                program_env = {"TERM": _TERMINAL, **env}
                may_read = (*self._may_read(words, env["PATH"]), *extra_paths)
            return _native.spawn(words, program_env, directory, readable=may_read, **bounds, **options)

        try:
            with account_files(bounds["uid"], directory) as covers:
                if own_user and not (self._has_mounts and covers[1:] and "/etc" in readable):
                    self._user_names.add(bounds["uid"], directory)
                process = start(command, covers=covers)
        except _native.NativeError as failure:
            missing = failure.args[0] == "command-not-found"
            words = placed(command, directory)
            if words[0] != command[0] and os.statvfs(directory).f_flag & os.ST_NOEXEC:
                raise error(Code.DISK_NOEXEC, node=self._node.name) from failure
            if why := why_not_started(
                words, env["PATH"], own_user=own_user, missing=missing, directory=directory
            ):
                why = why.replace(f"{directory}/", "./")
                raise error(Code.COMMAND_FORBIDDEN, node=self._node.name, detail=why) from failure
            raise self._explained(failure, command) from failure
        self._has_mounts = bool(process.places)
        spawn_beside = partial(start, beside=process)
        if process.applied["files"] in {"unenforced", "own user"}:
            return process, None, spawn_beside

        def explain() -> str:
            other_env = {name: value for name, value in env.items() if name != "PATH" and name not in hidden}
            places = process.places
            return (
                why_misread(placed(command, directory), env["PATH"]).replace(f"{directory}/", "./")
                or why_closed(command, readable, directory, own_user=own_user, places=places)
                or why_variable_closed(other_env, readable, directory, own_user=own_user, places=places)
            )

        return process, explain, spawn_beside

    def _may_read(self, command: Sequence[str], path: str) -> tuple[str, ...]:
        with self._readable_lock:
            return self._readable.paths_for(command, path)

    async def _beside(self, start: _Spawn, command: list[str], **more: Any) -> _native.Process:
        try:
            return await self._starters.do(partial(start, command, **more))
        except _native.NativeError as failure:
            raise self._explained(failure, command) from failure

    def _explained(self, failure: _native.NativeError, command: list[str]) -> SwarmletError:
        kind, detail = failure.args
        return from_native(kind, detail, command=program_name(command[0]), node=self._node.name)

    async def adopt(self, job: Job, buffer: LogBuffer) -> Run | None:  # noqa: ARG002 - the protocol's parameters
        """Return ``None``: no process outlives its agent."""
        return None

    async def clean(self, assignment: Assignment) -> None:
        """Remove the files of an ended assignment: nobody can read them any more, and they take space."""
        name = assignment.assignment_id
        self._cleaned[name] = False
        if await self._remove(name) and name in self._cleaned:
            self._cleaned[name] = True

    async def remove(self, assignment: Assignment) -> None:
        """Remove the private directory."""
        if not self._cleaned.pop(assignment.assignment_id, False):
            await self._remove(assignment.assignment_id)

    async def _remove(self, name: str) -> bool:
        """Free all that an assignment had; return whether its files are gone."""
        self.uids.pop(name, None)
        self.cgroups.pop(name, None)
        self._close_metadata(name)
        self._user_names.remove(self._work.text_of(name))
        self._environments.pop(name, None)
        self._packages.leave(name)
        await self._providers.take_back(name)
        self._full = None  # there may be space now: the next start checks it
        with contextlib.suppress(OSError):
            return await self._tidiers.do(self._work.remove, name)
        return False

    def _close_metadata(self, name: str) -> None:
        if (uid := self._exempt.pop(name, None)) is not None:
            with contextlib.suppress(OSError):
                exempt_user(uid, is_exempt=False)

    async def sweep(self, keep: Callable[[], Collection[Assignment]]) -> None:
        """Remove private directories and packages of all assignments not in ``keep()``."""
        present = await asyncio.to_thread(self._work.assignments)
        assignments = keep()
        await self._packages.sweep(assignments)
        ids = {assignment.assignment_id for assignment in assignments}
        for name in present:
            if name not in ids:
                with contextlib.suppress(OSError):
                    await asyncio.to_thread(self._work.remove, name)

    def trouble(self) -> str | None:
        """Return the error of a full disk, when it keeps workloads from starting."""
        return self._full

    async def close(self) -> None:
        """Stop the threads; no process can start after that."""
        self._starters.close()
        self._tidiers.close()
        for name in list(self._exempt):
            self._close_metadata(name)
        self._user_names.sweep(self._work.path(""))

    def _environment(self, assignment: Assignment, directory: str, port: int) -> dict[str, str]:
        env = {"PATH": PATH, "HOME": directory, "TMPDIR": f"{directory}/{TEMPORARY}"}
        env |= offered(assignment, port)
        return env | assignment.spec.env


def _device_bounds(grant: Grant) -> dict[str, Any]:
    """Return the granted paths that a replica may write, and the groups that it needs for them."""
    writable = [place.source for place in grant.places if place.writable]
    groups = {device.gid for device in grant.devices if device.gid is not None}
    return {"writable": [*writable, *(device.path for device in grant.devices)], "groups": sorted(groups)}


def _megabytes(count: float | None) -> int | None:
    return None if count is None else int(count * 1_000_000)


def unenforced(requested: Resources, applied: dict[str, str], *, of_devices: bool = False) -> str:
    """Return what is not enforced here (W3): requested limits, and rules that protect others."""
    missing = []
    if requested.memory_mb is not None and applied.get("memory", "unenforced") == "unenforced":
        missing.append("memory")
    if requested.cpu is not None and applied.get("cpu", "unenforced") == "unenforced":
        missing.append("CPU")
    notes = [f"the {' and '.join(missing)} limit is not enforced by this kernel"] if missing else []
    if applied.get("engine") == "unenforced":
        notes.append(
            "the workload is not isolated from this machine's container engine, which the agent has access to"
        )
    if of_devices and not applied.get("files", "landlock").startswith("landlock"):
        notes.append(
            "the workload can also access other devices of the same groups,"
            " because this kernel has no Landlock"
        )
    return "; ".join(notes)


def _bad_command(command: tuple[str, ...]) -> str | None:
    if not command or not command[0]:
        return "there is no command to run"
    if any("\0" in word for word in command):
        return "the command contains a NUL character"
    return None
