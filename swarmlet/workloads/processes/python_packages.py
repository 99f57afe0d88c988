"""Runs Python workloads: processes of the agent's own interpreter, with packages of their own.

Packages are unpacked once and shared by all replicas that use the same packages. Replicas can read packages,
but not change them.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import select
import sys
import threading
from collections.abc import Callable, Collection, Mapping, Sequence
from pathlib import Path

from swarmlet import _native
from swarmlet.errors import Code, error
from swarmlet.model.interpreter import choose, words
from swarmlet.model.spec import File
from swarmlet.model.spec import Packages as PackagesOf
from swarmlet.model.workload import Assignment, Kind, WorkloadSpec
from swarmlet.system import interpreter
from swarmlet.system.private_files import sync_tree
from swarmlet.workloads.persistence.contents import Contents

#: Suffix of a directory whose packages are incomplete.
_UNFINISHED = ".new"
#: Seconds that the compilation of packages may take; the rest is compiled at each start.
_COMPILING_S = 600.0
_COMPILE = """
import os, py_compile
for folder, _, names in os.walk("."):
    for name in names:
        if name.endswith(".py"):
            py_compile.compile(os.path.join(folder, name), quiet=2)
"""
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


def command_of(spec: WorkloadSpec) -> list[str]:
    """Return the program of a workload and its arguments."""
    return [sys.executable, *spec.command] if spec.kind is Kind.PYTHON else list(spec.command)


def variables_of(spec: WorkloadSpec, packages: str | None) -> dict[str, str]:
    """Return variables that add ``packages`` to an interpreter's path, behind its library."""
    if spec.kind is not Kind.PYTHON:
        return {}
    env = {"PYTHONUNBUFFERED": spec.env.get("PYTHONUNBUFFERED", "1")}
    places = filter(None, (f"{packages}/{_START}", spec.env.get("PYTHONPATH")))
    return env | ({"PYTHONPATH": ":".join(places)} if packages else {})


class Packages:
    """``packages/<name>`` under the data directory. For one event loop; threads use the disk."""

    def __init__(
        self, root: Path, contents: Contents, readable: Callable[[Sequence[str], str], Sequence[str]]
    ) -> None:
        """Use ``root``, created on first use, and the files that ``contents`` has from the cluster.

        ``readable`` returns the paths that a command may read.
        """
        self._root = root
        self._readable = readable
        self._contents = contents
        self._in_use: dict[str, str] = {}
        self._directory_lock = threading.Lock()

    async def get(self, assignment: Assignment) -> str | None:
        """Return the path of an assignment's packages once they are unpacked; may be cancelled.

        Raises:
            SwarmletError: There are no packages for this interpreter, or they cannot be fetched or unpacked.
        """
        if not assignment.spec.packages:
            return None
        chosen = _chosen(assignment)
        if chosen is None:
            raise error(Code.PACKAGES_MISSING, interpreter=words(interpreter.own()))
        name = _name(chosen.files)
        self._in_use[assignment.assignment_id] = name
        files: dict[File, Path] = {}
        while not await asyncio.to_thread(self._fill, name, files):
            files = {file: await self._contents.get(file.digest, file.size) for file in chosen.files}
        return str(self._root / name)

    def leave(self, assignment_id: str) -> None:
        """Release the packages of an assignment; they stay until other packages are unpacked."""
        self._in_use.pop(assignment_id, None)

    async def sweep(self, keep: Collection[Assignment]) -> None:
        """Remove packages that no assignment in ``keep`` needs."""
        needed = {
            _name(packages.files) for assignment in keep if (packages := _chosen(assignment)) is not None
        }
        await asyncio.to_thread(self._drop, needed)

    def _drop(self, needed: Collection[str] = ()) -> None:
        with self._directory_lock:
            self._drop_others(needed)

    def _drop_others(self, needed: Collection[str] = ()) -> None:
        used = {*needed, *self._in_use.values()}
        with contextlib.suppress(FileNotFoundError):
            for entry in os.listdir(self._root):  # noqa: PTH208 - names
                if entry not in used:
                    _native.remove_tree(str(self._root / entry))

    def _fill(self, name: str, files: Mapping[File, Path]) -> bool:
        """Unpack ``files`` unless the packages are there; return whether they are."""
        with self._directory_lock:
            final = self._root / name
            if _is_cut(final):
                _native.remove_tree(str(final))
            if final.is_dir():
                _write_start(final)  # missing where 83b5fb21 unpacked them
                return True
            if not files:
                return False
            from swarmlet.workloads.processes import wheels  # noqa: PLC0415 - it loads modules for archives

            self._root.mkdir(mode=0o755, parents=True, exist_ok=True)
            self._root.chmod(0o755)  # whatever the umask says: workloads have users of their own
            self._drop_others()
            new = self._root / f"{name}{_UNFINISHED}"
            new.mkdir(mode=0o755)
            new.chmod(0o755)
            for file, content in files.items():
                wheels.unpack(content, file.path, new)
            _write_start(new)
            self._compile(new)
            sync_tree(new)
            new.rename(final)
            return True

    def _compile(self, directory: Path) -> None:
        """Compile packages once: programs that import them cannot store compiled files there.

        The compiler runs in a sandbox that can write only there, and as its own process, to save the agent's
        memory.
        """
        command = [sys.executable, "-P", "-c", _COMPILE]
        with contextlib.suppress(_native.NativeError):
            process = _native.spawn(command, {}, str(directory), readable=self._readable(command, ""))
            exit_poll = select.poll()
            exit_poll.register(process.exit_fd, select.POLLIN)
            if not exit_poll.poll(_COMPILING_S * 1000):
                process.signal(9)
            process.poll()
            os.close(process.stdout_fd)
            os.close(process.stderr_fd)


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
    """Return the packages of an assignment for this interpreter."""
    packages = assignment.spec.packages
    return choose(packages, interpreter.own()) if packages else None


def _name(files: Sequence[File]) -> str:
    """Return the directory name for packages made of ``files``."""
    import hashlib  # noqa: PLC0415 - only workloads with packages need it

    return hashlib.sha256("".join(sorted(file.digest for file in files)).encode()).hexdigest()[:32]
