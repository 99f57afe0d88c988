"""Unpacks the packages of Python workloads, and the standalone interpreters that some bring.

Replicas share what is unpacked, and can only read it. One waits only for what it needs itself.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
import os
import sys
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from msgspec.structs import replace

from swarmlet.errors import Code, error
from swarmlet.model.digest import sha256_hex
from swarmlet.model.interpreter import choose, choose_build, version, words
from swarmlet.model.spec import File
from swarmlet.model.spec import Packages as PackagesOf
from swarmlet.model.workload import Assignment, Kind, WorkloadSpec
from swarmlet.system import glibc, interpreter
from swarmlet.system.authorities import system_bundle
from swarmlet.workloads.persistence.contents import Contents
from swarmlet.workloads.processes.package_store import BUILD, START, WHEEL, Store

if TYPE_CHECKING:
    from swarmlet.workloads.processes.bytecode import Spawn


class Environment(NamedTuple):
    """The directories of a workload's packages and of its standalone build; each is empty if it has none."""

    packages: str = ""
    build: str = ""
    version: str = ""

    @property
    def python(self) -> str:
        """The interpreter."""
        return f"{self.build}/python/bin/python{self.version}" if self.build else sys.executable

    @property
    def paths(self) -> tuple[str, ...]:
        """The directories that the workload has to read."""
        return tuple(filter(None, (self.packages, self.build)))


def command_of(spec: WorkloadSpec, environment: Environment) -> list[str]:
    """Return the program of a workload and its arguments."""
    return [environment.python, *spec.command] if spec.kind is Kind.PYTHON else list(spec.command)


def variables_of(spec: WorkloadSpec, environment: Environment, path: str) -> dict[str, str]:
    """Return the variables that Python needs in an environment; ``path`` is the value of ``PATH`` so far."""
    if spec.kind is not Kind.PYTHON:
        return {}
    env = {"PYTHONUNBUFFERED": "1"}
    if environment.build:
        trusted = system_bundle()
        env |= {"SSL_CERT_FILE": trusted} if trusted else {}
        env |= {"OMP_NUM_THREADS": str(math.ceil(spec.resources.cpu))} if spec.resources.cpu else {}
    env = {name: spec.env.get(name, value) for name, value in env.items()}
    if environment.build:
        env["PATH"] = f"{environment.build}/python/bin:{path}"
    if environment.packages:
        places = (f"{environment.packages}/{START}", spec.env.get("PYTHONPATH"))
        env["PYTHONPATH"] = ":".join(filter(None, places))
    return env


class Packages:
    """Provides the environments of assignments. For one event loop; threads use the disk."""

    def __init__(self, root: Path, contents: Contents) -> None:
        """Use ``root``, created on first use, and the files that ``contents`` has from the cluster."""
        self._store = Store(root, self._needed)
        self._contents = contents
        self._in_use: dict[str, tuple[str, ...]] = {}
        #: The work on each directory that is being made.
        self._making: dict[str, asyncio.Future[None]] = {}
        self._made = 0
        self._evicting: asyncio.Future[None] | None = None

    async def get(self, assignment: Assignment, spawn: Spawn) -> Environment:
        """Return the environment of an assignment once it is unpacked; may be cancelled.

        ``spawn`` starts the interpreter that compiles what is new.

        Raises:
            SwarmletError: There are no packages for this interpreter, or they cannot be fetched or unpacked.
        """
        if not assignment.spec.packages:
            return Environment()
        chosen = _chosen(assignment)
        if chosen is None:
            raise error(Code.PACKAGES_MISSING, interpreter=words(interpreter.own()))
        (packages, build), root, made = _names(chosen), self._store.root, self._made
        environment = Environment(
            packages and str(root / packages), build and str(root / build), version(chosen.interpreter)
        )
        wheels = {
            WHEEL + sha256_hex(f"{file.digest} {environment.version} {build}".encode())[:32]: file
            for file in chosen.files
            if not file.unpack
        }
        self._in_use[assignment.assignment_id] = (packages, build, *wheels)
        if chosen.build:
            await self._unpack({build: chosen.build}, partial(_unpack_build, environment, spawn))
        if packages and await self._missing([packages]):
            await self._unpack(wheels, partial(_unpack_wheels, environment, spawn))
            while await self._missing([packages]):
                await self._make([packages], partial(self._store.link, packages, [*wheels]))
        if made != self._made and (self._evicting is None or self._evicting.done()):
            self._evicting = asyncio.ensure_future(asyncio.to_thread(self._evict))
        return environment

    def leave(self, assignment_id: str) -> None:
        """Release the packages of an assignment; they stay for a while, for the next one."""
        self._in_use.pop(assignment_id, None)

    async def sweep(self, keep: Collection[Assignment]) -> None:
        """Remove old packages that no assignment in ``keep`` needs."""
        await asyncio.to_thread(
            self._evict, [name for one in filter(None, map(_chosen, keep)) for name in _names(one)]
        )

    def _needed(self) -> set[str]:
        return {*self._making.copy()}.union(*self._in_use.copy().values())

    def _evict(self, also_needed: Collection[str] = ()) -> None:
        with contextlib.suppress(OSError):  # the next time tries again
            self._store.evict(also_needed)

    async def _unpack(self, files: Mapping[str, File], unpack: _Unpack) -> None:
        """Fetch and unpack the files whose directories are missing."""
        fetched: dict[str, tuple[File, Path]] = {}
        while names := await self._missing([*files]):
            if lacking := [name for name in names if name not in fetched]:
                for name in lacking:
                    fetched[name] = (
                        files[name],
                        await self._contents.get(files[name].digest, files[name].size),
                    )
            else:
                fill = partial(unpack, {name: fetched[name] for name in names})
                await self._make(names, partial(self._store.make, names, fill))

    async def _missing(self, names: Sequence[str]) -> list[str]:
        """Return the directories that are missing, once nobody else is making one of them."""
        while True:
            made = self._made
            missing = await asyncio.to_thread(self._store.missing, names)
            if busy := {self._making[name] for name in missing if name in self._making}:
                await asyncio.wait(busy)
            elif not missing or made == self._made:
                return missing

    async def _make(self, names: Sequence[str], work: Callable[[], None]) -> None:
        """Make directories in a thread, which goes on if the caller is cancelled."""

        def end(done: asyncio.Future[None]) -> None:
            self._made += 1
            for name in names:
                del self._making[name]
            if not done.cancelled():
                done.exception()  # others who wait try it themselves

        making = asyncio.ensure_future(asyncio.to_thread(work))
        making.add_done_callback(end)
        self._making |= dict.fromkeys(names, making)
        await asyncio.shield(making)


#: Fills the directories with some names, which lie in a given one, each from a file.
_Unpack = Callable[[Mapping[str, tuple[File, Path]], Path], None]


def _unpack_build(
    environment: Environment, spawn: Spawn, files: Mapping[str, tuple[File, Path]], new: Path
) -> None:
    from swarmlet.workloads.processes import bytecode, initial_files  # noqa: PLC0415 - loads tarfile

    for name, (file, content) in files.items():
        initial_files.place({replace(file, path="."): content}, new / name, None)
        python = environment._replace(build=str(new / name)).python
        bytecode.compile_modules(new / name, python, environment.version, spawn, ())


def _unpack_wheels(
    environment: Environment, spawn: Spawn, files: Mapping[str, tuple[File, Path]], new: Path
) -> None:
    from swarmlet.workloads.processes import bytecode, wheels  # noqa: PLC0415 - loads zipfile

    for name, (file, content) in files.items():
        wheels.unpack(content, file.path, new / name)
    build = environment._replace(packages="").paths
    bytecode.compile_modules(new, environment.python, environment.version, spawn, build)


def _chosen(assignment: Assignment) -> PackagesOf | None:
    """Return an assignment's packages for the agent's interpreter, else those with a build that runs here."""
    bundles = assignment.spec.packages
    if not bundles:
        return None
    own = choose((bundle for bundle in bundles if not bundle.build), interpreter.own())
    builds = (bundle for bundle in bundles if bundle.build)
    return own or choose_build(builds, glibc.platform(os.uname().machine))


def _names(chosen: PackagesOf) -> tuple[str, str]:
    """Return the directory names of a bundle's wheels and of its build; each is empty if it has none.

    The build is part of the first name: the bytecode there is its work.
    """
    has_wheels = any(not file.unpack for file in chosen.files)
    packages = _name(chosen.files) if has_wheels else ""
    build = BUILD + _name([chosen.build]) if chosen.build else ""
    return packages, build


def _name(files: Sequence[File]) -> str:
    """Return the directory name for packages made of ``files``."""
    return sha256_hex("".join(sorted(file.digest for file in files)).encode())[:32]
