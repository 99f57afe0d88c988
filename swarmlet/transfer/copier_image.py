"""Makes the image of the copier from the interpreter that runs this program, and the files that it loads.

So every node has that image, for its own processor and without a registry. Files keep their paths in it.
"""

from __future__ import annotations

import functools
import os
import struct
import subprocess
import sys
import tarfile
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from swarmlet.transfer import copier_main
from swarmlet.transfer.messages import CHUNK
from swarmlet.transfer.tar import BLOCK, END

#: Prints the files of all modules and libraries that the copier loads, also of those that it loads late: it
#: reads by the extension and on a thread, and needs ctypes to flush one disk.
_LIST_FILES: Final = (
    "import concurrent.futures.thread, swarmlet._native\ntry: import ctypes\nexcept ImportError: pass\n"
    "files = [getattr(module, '__file__', None) or '' for module in list(sys.modules.values())];"
    "files += [row.split(None, 5)[-1].strip() for row in open('/proc/self/maps') if 'x' in row.split()[1]];"
    "sys.stdout.buffer.write(m.os.fsencode('\\n'.join(files)))"
)
_LIST_S: Final = 120
_PT_INTERP: Final = 3


class CopierImage(NamedTuple):
    """The command and variables of the copier, and the file of this machine for each path of its image."""

    command: tuple[str, ...]
    env: tuple[str, ...]
    files: dict[str, Path]

    def archive(self) -> Iterator[bytes]:
        """Yield the image as a tar archive."""
        for path, source in self.files.items():
            with source.open("rb") as file:
                member = tarfile.TarInfo(path.lstrip("/"))
                member.mode, member.size = 0o755, os.fstat(file.fileno()).st_size
                yield member.tobuf(tarfile.GNU_FORMAT)
                yield from iter(functools.partial(file.read, CHUNK), b"")
                yield bytes(-member.size % BLOCK)
        yield END


@functools.cache
def copier_image() -> CopierImage:
    """Return the image, by asking an interpreter what it loads for the copier.

    Raises:
        OSError: That interpreter cannot run.
    """
    python = os.path.realpath(sys.executable)
    roots = (Path(module.__file__ or "").parents[up] for module, up in ((copier_main, 2), (msgspec, 1)))
    search = dict.fromkeys((*filter(os.path.isabs, sys.path), *map(str, roots)))
    start = f"import sys; sys.path[:] = {list(search)!a}; import {copier_main.__name__} as m;"
    command, home = (python, "-BSs", "-Xutf8", "-c"), f"{sys.base_prefix}:{sys.base_exec_prefix}"
    env = {"PYTHONHOME": home, "LD_LIBRARY_PATH": _folders_of(_own_libraries())}
    try:
        listed = subprocess.run(
            (*command, start + _LIST_FILES),
            env=env,
            cwd="/",
            capture_output=True,
            timeout=_LIST_S,
            check=True,
        )
    except subprocess.SubprocessError as failure:
        raise OSError(0, "failed to start the Python interpreter for the copy", python) from failure
    paths = {python, *filter(os.path.isabs, os.fsdecode(listed.stdout).split("\n")), *_loader_of(python)}
    files = {os.path.normpath(file): file for file in map(_file_with, sorted(paths)) if file is not None}
    libraries = {path: file for path, file in files.items() if ".so" in file.name}
    env["LD_LIBRARY_PATH"] = _folders_of(libraries.values())
    variables = tuple(f"{name}={value}" for name, value in env.items())
    return CopierImage((*command, f"{start}m.main()"), variables, files | dict(_other_names(libraries)))


def _own_libraries() -> list[Path]:
    """Return the shared libraries that this process has loaded, by whatever setting it found them."""
    rows = os.fsdecode(Path("/proc/self/maps").read_bytes()).splitlines()
    return [path for row in rows if (path := Path(row.split(None, 5)[-1])).match("lib*.so*")]


def _folders_of(libraries: Iterable[Path]) -> str:
    return ":".join(dict.fromkeys(str(library.parent) for library in libraries))


def _file_with(path: str) -> Path | None:
    """Return the file at a path, or the zip file that holds it."""
    return next((file for file in (Path(path), *Path(path).parents) if file.is_file()), None)


def _other_names(libraries: dict[str, Path]) -> Iterator[tuple[str, Path]]:
    """Yield the links by which a loader finds libraries, such as ``libz.so.1`` for ``libz.so.1.3``."""
    for file in libraries.values():
        stem = file.name.partition(".so")[0].partition("-")[0]
        for link in file.parent.glob(f"{stem}*.so.*"):
            if link.is_symlink() and link.resolve() == file:
                yield str(link), file


def _loader_of(program: str) -> Iterator[str]:
    """Yield the path of the loader that an ELF program names, unless it is static."""
    with Path(program).open("rb") as file:
        head = file.read(64)
        is_wide = head[4] == 2
        (table,) = struct.unpack_from("=Q" if is_wide else "=I", head, 32 if is_wide else 28)
        size, count = struct.unpack_from("=HH", head, 54 if is_wide else 42)
        for offset in range(table, table + size * count, size):
            kind, start, length = struct.unpack_from(
                "=I4xQ16xQ" if is_wide else "=II8xI", os.pread(file.fileno(), size, offset)
            )
            if kind == _PT_INTERP:
                yield os.fsdecode(os.pread(file.fileno(), length, start).partition(b"\0")[0])
