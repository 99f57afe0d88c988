"""Copies the output of running replicas to shared memory, which survives when the agent is killed.

Files of ``/dev/shm``, or of a unit's runtime directory, outlive the process that wrote them, and wear out no
card. Each replica has two files that take turns: when one is full, the other is overwritten, so the newest
output is always there. Without such memory, or without space in it, no output survives.
"""

from __future__ import annotations

import contextlib
import os
import struct
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from swarmlet.model.digest import sha256_hex
from swarmlet.model.mounts import IN_MEMORY, mount_of, parse_mounts
from swarmlet.system.runtime_directory import runtime_directory
from swarmlet.workloads.logs.output import REMARK, OutputPart

#: Bytes of each of the two files.
_HALF: Final = 64 * 1024
#: The header of a file: the offset of its first byte in the replica's output.
_BEGIN: Final = struct.Struct(">Q")
#: The header of each part: its stream, its time in milliseconds, its length.
_HEAD: Final = struct.Struct(">BQI")


class Copy:
    """The copy of one replica's output; its methods never raise errors of the system."""

    def __init__(self, path: Path) -> None:
        """Write to ``path.0`` and ``path.1``, which the first output creates."""
        self._path = path
        self._file: int | None = None
        self._turn = 0
        self._size = 0
        self._is_there = False
        self._is_refused = False

    def add(self, offset: int, stream: int, at_ms: int, data: bytes | memoryview) -> None:
        """Copy output or a remark that begins at ``offset``."""
        if self._is_refused:
            return
        try:
            while data:
                if self._file is None or self._size >= _HALF:
                    self._begin(offset)
                part = data[:_HALF]
                self._write(_HEAD.pack(stream, at_ms, len(part)) + part)
                offset, data = offset + len(part), data[_HALF:]
        except OSError:
            self.drop()
            self._is_refused = True  # an incomplete copy would look complete

    def drop(self) -> None:
        """Remove the copy; later output starts a new copy."""
        self.close()
        if self._is_there:
            _remove(self._path)
            self._is_there = False

    def close(self) -> None:
        """Close the file, and keep the copy."""
        if self._file is not None:
            os.close(self._file)
            self._file = None

    def _begin(self, offset: int) -> None:
        self.close()
        self._path.parent.mkdir(mode=0o700, exist_ok=True)
        self._turn, self._size, self._is_there = 1 - self._turn, 0, True
        flags = os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_APPEND | os.O_CLOEXEC | os.O_NOFOLLOW
        self._file = os.open(_file(self._path, self._turn), flags, 0o600)
        self._write(_BEGIN.pack(offset))

    def _write(self, data: bytes) -> None:
        if self._file is not None and os.write(self._file, data) != len(data):
            raise OSError
        self._size += len(data)


class Surviving:
    """The copies of one node's replicas, in a directory that belongs to the agent's user alone."""

    def __init__(self, data_dir: Path, shared: Path | None = None) -> None:
        """Keep the copies in ``shared``, under a name that follows from the agent's data directory."""
        self._shared = shared = shared or Path(runtime_directory() or "/dev/shm")  # noqa: S108 - our own in it
        self._home = (
            shared / f"swarmlet-output-{os.geteuid()}-{sha256_hex(os.fsencode(data_dir.absolute()))[:12]}"
        )
        self._is_there: bool | None = None

    def copy(self, assignment_id: str) -> Copy | None:
        """Return a copy for the output of a replica; ``None`` without shared memory."""
        if self._is_there is None:
            self._is_there = self._look()
        return Copy(self._home / assignment_id) if self._is_there else None

    def names(self) -> set[str]:
        """Return the assignments that have a copy."""
        if not self._is_ours():
            return set()
        return {path.name.rpartition(".")[0] for path in self._home.iterdir()}

    def take(self) -> dict[str, list[OutputPart]]:
        """Return the parts of all copies, the oldest first, and remove the copies."""
        parts = {name: self._read(name) for name in self.names()}
        self.clear()
        return parts

    def drop(self, assignment_id: str) -> None:
        """Remove the copy of a replica."""
        _remove(self._home / assignment_id)

    def clear(self) -> None:
        """Remove all copies."""
        for name in self.names():
            self.drop(name)
        with contextlib.suppress(OSError):
            self._home.rmdir()

    def _read(self, assignment_id: str) -> list[OutputPart]:
        halves = [list(_parts(_file(self._home / assignment_id, turn))) for turn in (0, 1)]
        return [part for half in sorted(halves) for part in half]

    def _look(self) -> bool:
        with contextlib.suppress(OSError):
            mounts = parse_mounts(Path("/proc/self/mountinfo").read_text(errors="replace"))
            mount = mount_of(mounts, os.path.realpath(self._shared))
            if mount is None or mount.kind not in IN_MEMORY or not os.access(self._shared, os.W_OK | os.X_OK):
                return False
            return self._is_ours() or not os.path.lexists(self._home)
        return False

    def _is_ours(self) -> bool:
        """Return whether the directory is there and this user's: others may create names in shared memory."""
        try:
            status = self._home.lstat()
        except OSError:
            return False
        return self._home.is_dir() and not self._home.is_symlink() and status.st_uid == os.geteuid()


def _file(path: Path, turn: int) -> Path:
    return path.with_name(f"{path.name}.{turn}")


def _remove(path: Path) -> None:
    for turn in (0, 1):
        with contextlib.suppress(OSError):
            _file(path, turn).unlink()


def _parts(path: Path) -> Iterator[OutputPart]:
    """Yield the complete parts of a file."""
    try:
        data = path.read_bytes()
    except OSError:
        return
    if len(data) < _BEGIN.size:
        return
    (offset,), position = _BEGIN.unpack_from(data), _BEGIN.size
    while position + _HEAD.size <= len(data):
        stream, at_ms, size = _HEAD.unpack_from(data, position)
        position += _HEAD.size
        if position + size > len(data):
            return
        yield OutputPart(offset, stream, at_ms, data[position : position + size])
        position += size
        offset += size if stream != REMARK else 0
