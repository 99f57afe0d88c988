"""Compiles the modules of a directory once: programs that import them cannot store bytecode there. Blocks.

The interpreter may be one that a user brought. So it runs in a workload's sandbox, only reads the directory,
and prints the bytecode, which the agent stores.
"""

from __future__ import annotations

import contextlib
import errno
import os
import select
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final

from swarmlet import _native

#: Starts a command in a sandbox, where it may also read the given paths.
Spawn = Callable[[list[str], Sequence[str]], _native.Process]

#: Seconds that a compilation may take; the rest is compiled at each start.
_MOST_S: Final = 600.0
#: Bytecode may have this many times the size of its source, and always this many bytes.
_MOST_GROWTH, _ALWAYS_BYTES = 20, 64 * 1024
_LIST: Final = ".modules"
#: Prints a length and a ``.pyc`` file for each listed module, without a check of its source (PEP 552).
_COMPILER: Final = """
import importlib.util, marshal, os, sys
for path in open(sys.argv[1], "rb").read().split(b"\\0"):
    try:
        with open(path, "rb") as file:
            source = file.read()
        code = marshal.dumps(compile(source, os.fsdecode(path), "exec", dont_inherit=True))
        data = importlib.util.MAGIC_NUMBER + b"\\1\\0\\0\\0" + importlib.util.source_hash(source) + code
    except Exception:
        data = b""
    sys.stdout.buffer.write(len(data).to_bytes(4, "big") + data)
"""


def compile_modules(
    directory: Path, python: str, version: str, spawn: Spawn, readable: Sequence[str]
) -> None:
    """Store the bytecode of the modules below ``directory``, as far as the interpreter delivers it.

    Args:
        directory: A directory that only the agent may change.
        python: The interpreter that will import the modules.
        version: Its version, such as ``3.12``.
        spawn: Starts the interpreter.
        readable: The paths that it needs beside ``directory``.

    Raises:
        OSError: The disk cannot be written, or the directory of the sandbox is gone.
    """
    files = (Path(folder, name) for folder, _, names in os.walk(directory) for name in names)
    modules = [file for file in files if file.suffix == ".py" and not file.is_symlink()]
    listing = directory / _LIST
    _write(listing, b"\0".join(map(os.fsencode, modules)))
    try:
        process = spawn(
            [python, "-I", "-B", "-Wignore", "-c", _COMPILER, str(listing)], (str(directory), *readable)
        )
    except _native.NativeError as failure:  # the start of the workload will say why
        if failure.args[0] == "directory-missing":  # its replica is gone; the next one begins anew
            raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT)) from failure
    else:
        try:
            _store(modules, f"cpython-{version.replace('.', '')}", process.stdout_fd)
        finally:
            _end(process)
    listing.unlink()


def _store(modules: Sequence[Path], tag: str, output: int) -> None:
    deadline = time.monotonic() + _MOST_S
    for module in modules:
        head = _read(output, 4, deadline)
        size = int.from_bytes(head or b"")
        if head is None or size > max(_ALWAYS_BYTES, _MOST_GROWTH * module.stat().st_size):
            return
        if code := _read(output, size, deadline):
            cache = module.parent / "__pycache__"
            with contextlib.suppress(FileExistsError, IsADirectoryError):  # the archive has that name
                cache.mkdir(exist_ok=True)
                cache.chmod(0o755)
                _write(cache / f"{module.stem}.{tag}.pyc", code)


def _read(output: int, size: int, deadline: float) -> bytes | None:
    """Return ``size`` bytes; ``None`` if the output ends or is late."""
    data, readable = bytearray(), select.poll()
    readable.register(output, select.POLLIN)
    while len(data) < size:
        left_s = deadline - time.monotonic()
        if (
            left_s <= 0
            or not readable.poll(left_s * 1000)
            or not (piece := os.read(output, size - len(data)))
        ):
            return None
        data += piece
    return bytes(data)


def _write(path: Path, data: bytes) -> None:
    path.unlink(missing_ok=True)
    path.write_bytes(data)
    path.chmod(0o644)  # whatever the umask says: workloads have users of their own


def _end(process: _native.Process) -> None:
    process.signal(9)
    ended = select.poll()
    ended.register(process.exit_fd, select.POLLIN)
    ended.poll()
    process.poll()
    os.close(process.stdout_fd)
    os.close(process.stderr_fd)
