"""Unpacks the packages of Python workloads, and the standalone interpreters that some bring.

Each is unpacked once and shared by all replicas that use the same. Replicas can read it, but not change it.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
import os
import sys
import threading
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from msgspec.structs import replace

from swarmlet import _native
from swarmlet.errors import Code, error
from swarmlet.model.digest import sha256_hex
from swarmlet.model.interpreter import choose, choose_build, version, words
from swarmlet.model.spec import File
from swarmlet.model.spec import Packages as PackagesOf
from swarmlet.model.workload import Assignment, Kind, WorkloadSpec
from swarmlet.system import glibc, interpreter
from swarmlet.system.authorities import system_bundle
from swarmlet.system.private_files import sync_tree
from swarmlet.workloads.persistence.contents import Contents

if TYPE_CHECKING:
    from swarmlet.workloads.processes.bytecode import Spawn

#: Suffix of a directory whose packages are incomplete.
_UNFINISHED = ".new"
#: The directory among packages with their ``sitecustomize``; no import can have its name.
_START = ".start"
#: Puts packages where pip would: behind the standard library, before those of the interpreter, and with their
#: ``.pth`` files. ``PYTHONPATH`` alone would let an old ``asyncio`` from PyPI hide the library's.
_SITECUSTOMIZE = """
import os, site, sys
here = os.path.dirname(__file__)
sys.path.remove(here)
sites = [*site.getsitepackages(), site.getusersitepackages()]
at = next((at for at, path in enumerate(sys.path) if path in sites), len(sys.path))
behind = sys.path[at:]
del sys.path[at:]
site.addsitedir(os.path.dirname(here))
sys.path += behind
this = sys.modules.pop(__name__)
try:
    import sitecustomize
except ModuleNotFoundError:
    pass
finally:
    sys.modules.setdefault(__name__, this)
"""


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
        places = (f"{environment.packages}/{_START}", spec.env.get("PYTHONPATH"))
        env["PYTHONPATH"] = ":".join(filter(None, places))
    return env


class Packages:
    """``packages/<name>`` under the data directory. For one event loop; threads use the disk."""

    def __init__(self, root: Path, contents: Contents) -> None:
        """Use ``root``, created on first use, and the files that ``contents`` has from the cluster."""
        self._root = root
        self._contents = contents
        self._in_use: dict[str, tuple[str, ...]] = {}
        self._directory_lock = threading.Lock()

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
        packages, build = self._in_use[assignment.assignment_id] = _names(chosen)
        environment = Environment(
            packages and str(self._root / packages),
            build and str(self._root / build),
            version(chosen.interpreter),
        )
        if chosen.build:
            await self._provide(build, (chosen.build,), partial(_unpack_build, environment, spawn))
        if packages:
            wheels = [file for file in chosen.files if not file.unpack]
            await self._provide(packages, wheels, partial(_unpack_wheels, environment, spawn))
            await asyncio.to_thread(self._add_start, packages)
        return environment

    def leave(self, assignment_id: str) -> None:
        """Release the packages of an assignment; they stay until other packages are unpacked."""
        self._in_use.pop(assignment_id, None)

    async def sweep(self, keep: Collection[Assignment]) -> None:
        """Remove packages that no assignment in ``keep`` needs."""
        needed = {name for chosen in filter(None, map(_chosen, keep)) for name in _names(chosen)}
        await asyncio.to_thread(self._drop, needed)

    def _drop(self, needed: Collection[str] = ()) -> None:
        with self._directory_lock:
            self._drop_others(needed)

    def _drop_others(self, needed: Collection[str] = ()) -> None:
        used = {*needed}.union(*self._in_use.values())
        with contextlib.suppress(FileNotFoundError):
            for entry in os.listdir(self._root):  # noqa: PTH208 - names
                if entry not in used:
                    _native.remove_tree(str(self._root / entry))

    def _add_start(self, name: str) -> None:
        with self._directory_lock:
            _write_start(self._root / name)  # missing where 83b5fb21 unpacked them

    async def _provide(self, name: str, files: Sequence[File], unpack: _Unpack) -> None:
        """Fetch and unpack ``files`` unless their directory is there."""
        fetched: dict[File, Path] = {}
        while not await asyncio.to_thread(self._fill, name, fetched, unpack):
            fetched = {file: await self._contents.get(file.digest, file.size) for file in files}

    def _fill(self, name: str, files: Mapping[File, Path], unpack: _Unpack) -> bool:
        """Unpack ``files`` unless their directory is there; return whether it is."""
        with self._directory_lock:
            final = self._root / name
            if _is_cut(final):
                _native.remove_tree(str(final))
            if final.is_dir():
                return True
            if not files:
                return False
            self._root.mkdir(mode=0o755, parents=True, exist_ok=True)
            self._root.chmod(0o755)  # whatever the umask says: workloads have users of their own
            self._drop_others()
            new = self._root / f"{name}{_UNFINISHED}"
            new.mkdir(mode=0o755)
            new.chmod(0o755)
            unpack(files, new)
            sync_tree(new)
            new.rename(final)
            return True


_Unpack = Callable[[Mapping[File, Path], Path], None]


def _unpack_build(environment: Environment, spawn: Spawn, files: Mapping[File, Path], new: Path) -> None:
    from swarmlet.workloads.processes import bytecode, initial_files  # noqa: PLC0415 - loads tarfile

    initial_files.place({replace(file, path="."): path for file, path in files.items()}, new, None)
    python = environment._replace(build=str(new)).python
    bytecode.compile_modules(new, python, environment.version, spawn, ())


def _unpack_wheels(environment: Environment, spawn: Spawn, files: Mapping[File, Path], new: Path) -> None:
    from swarmlet.workloads.processes import bytecode, wheels  # noqa: PLC0415 - loads zipfile

    for file, content in files.items():
        wheels.unpack(content, file.path, new)
    _write_start(new)
    build = environment._replace(packages="").paths
    bytecode.compile_modules(new, environment.python, environment.version, spawn, build)


def _is_cut(packages: Path) -> bool:
    """Return whether a power cut emptied packages that a version before 0.3.0 had not flushed."""
    start = packages / _START / "sitecustomize.py"
    return start.is_file() and start.stat().st_size == 0


def _write_start(packages: Path) -> None:
    """Write the module that adds packages to an interpreter's path, unless it is there."""
    folder = packages / _START
    if folder.is_dir():
        return
    new = packages / f"{_START}{_UNFINISHED}"
    new.mkdir(exist_ok=True)
    (new / "sitecustomize.py").write_text(_SITECUSTOMIZE)
    (new / "sitecustomize.py").chmod(0o644)
    new.chmod(0o755)
    new.rename(folder)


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
    build = f"python-{_name([chosen.build])}" if chosen.build else ""
    return packages, build


def _name(files: Sequence[File]) -> str:
    """Return the directory name for packages made of ``files``."""
    return sha256_hex("".join(sorted(file.digest for file in files)).encode())[:32]
