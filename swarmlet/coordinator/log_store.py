"""Stores output for a while, compressed, in ``logs/`` beside the database. Blocks on the disk.

Each workload has a directory with files named by their start time, so that a time is found without reading
earlier files. A file is a sequence of compressed parts of whole lines (RFC 1952, 2.2). It begins with the
state of the lines before it (:class:`~swarmlet.model.log_lines.Seen`). A new process never appends to an old
file, whose last part may be incomplete. On a full disk the output waits, because nothing else depends on it.
"""

from __future__ import annotations

import contextlib
import gzip
import io
import os
import time
import zlib
from collections.abc import Iterator
from pathlib import Path
from typing import Final, NamedTuple

from swarmlet.model.log_lines import Line, Reader, Seen, UnreadableError, encode

#: Compressed bytes in one file.
FILE_BYTES: Final = 512 * 1024
#: Bytes that stay free for the database.
_RESERVED_BYTES: Final = 256 * 1024 * 1024
#: Prefix of the ids under which the log lines of agents are kept.
AGENTS: Final = "agent-"
#: The file with the name of the workload.
_NAME: Final = "name"
_PIECE: Final = 256 * 1024


class Mark(NamedTuple):
    """A place between two parts of the stored output: the start time of a file, and an offset in it."""

    start_ms: int = -1
    offset: int = 0


BEGINNING: Final = Mark()


class LogStore:
    """The stored output; only one thread at a time may use it for the same workload."""

    def __init__(self, directory: Path, most_bytes: int) -> None:
        """Keep about ``most_bytes`` in ``directory``, which is created on the first use."""
        self._directory = directory
        self._most_bytes = most_bytes
        #: The current file of each workload.
        self._files: dict[str, Path] = {}

    def add(self, workload_id: str, name: str, lines: list[Line], keep_s: int, before: Seen) -> bool:
        """Add the next lines of a workload; return false when the disk has no room.

        Args:
            workload_id: The id of the workload.
            name: The name of the workload, to find its output after the workload was deleted.
            lines: The lines, at least one.
            keep_s: Seconds for which the lines are kept.
            before: The state of the lines before them.

        Raises:
            OSError: The lines cannot be written.
        """
        directory = self._directory / workload_id
        file = self._files.get(workload_id)
        data = gzip.compress(b"".join(map(encode, lines)), 6)
        if file is None or _keep_s(file) != keep_s or not file.exists() or file.stat().st_size >= FILE_BYTES:
            self.tidy()
            directory.mkdir(mode=0o700, parents=True, exist_ok=True)
            (directory / _NAME).write_text(name)
            room = os.statvfs(directory)
            if room.f_bavail * room.f_frsize < _RESERVED_BYTES:
                return False
            file = self._files[workload_id] = (
                directory / f"{_free_start_ms(directory, time.time_ns() // 1_000_000):015}-{keep_s}.gz"
            )
            data = gzip.compress(b"".join(map(encode, before.to_lines()))) + data
        with file.open("ab") as target:
            target.write(data)
        return True

    def end(self, workload_id: str) -> Mark:
        """Return the place behind the stored lines of a workload."""
        for file in self._files_of(self._directory / workload_id)[-1:]:
            with contextlib.suppress(OSError):
                return Mark(_start_ms(file), file.stat().st_size)
        return BEGINNING

    def read(
        self, workload_id: str, since_ms: int = 0, begin: Mark = BEGINNING, end: Mark | None = None
    ) -> Iterator[list[Line]]:
        """Yield a workload's lines between two marks, starting with the file that covers ``since_ms``."""
        files = self._files_of(self._directory / workload_id)
        first = max((index for index, path in enumerate(files) if _start_ms(path) <= since_ms), default=0)
        for file in files[first:]:
            start_ms = _start_ms(file)
            if begin.start_ms <= start_ms and (end is None or start_ms <= end.start_ms):
                low = begin.offset if start_ms == begin.start_ms else 0
                high = end.offset if end is not None and start_ms == end.start_ms else None
                yield from _read_file(file, low, high)

    def stored_state(self, workload_id: str) -> Seen:
        """Return the state of the stored lines of a workload."""
        seen = Seen()
        for file in self._files_of(self._directory / workload_id)[-1:]:
            for lines in _read_file(file):
                for line in lines:
                    seen.add_stored(line)
        return seen

    def find(self, reference: str) -> tuple[str, str] | None:
        """Return id and name of the newest workload with this name or id that has stored output."""
        matches: list[tuple[int, str, str]] = []
        for directory in self._directories():
            with contextlib.suppress(OSError):
                name = (directory / _NAME).read_text()
                is_named = reference == name and not directory.name.startswith(AGENTS)
                if (is_named or reference == directory.name) and (files := self._files_of(directory)):
                    matches.append((_start_ms(files[-1]), directory.name, name))
        return max(matches)[1:] if matches else None

    def tidy(self) -> None:
        """Delete expired files, and then the oldest ones while the total is too large."""
        sizes: dict[Path, int] = {}
        for directory in self._directories():
            for file in self._files_of(directory):
                with contextlib.suppress(FileNotFoundError):
                    status = file.stat()
                    if status.st_mtime + _keep_s(file) < time.time():
                        file.unlink()
                    else:
                        sizes[file] = status.st_size
        total = sum(sizes.values())
        for file in sorted(sizes, key=_start_ms):
            if total <= self._most_bytes - FILE_BYTES:
                break
            file.unlink(missing_ok=True)
            total -= sizes.pop(file)
        for directory in self._directories():
            if not self._files_of(directory) and directory.name not in self._files:
                with contextlib.suppress(OSError):
                    (directory / _NAME).unlink(missing_ok=True)
                    directory.rmdir()

    def _directories(self) -> list[Path]:
        try:
            return [path for path in self._directory.iterdir() if path.is_dir()]
        except OSError:
            return []

    def _files_of(self, directory: Path) -> list[Path]:
        return sorted(directory.glob("*-*.gz"))


def _start_ms(file: Path) -> int:
    return int(file.name.partition("-")[0])


def _keep_s(file: Path) -> int:
    return int(file.stem.partition("-")[2])


def _free_start_ms(directory: Path, at_ms: int) -> int:
    """Return the first start time from ``at_ms`` on that is later than those of all files."""
    last = max((_start_ms(file) for file in directory.glob("*-*.gz")), default=-1)
    return max(at_ms, last + 1)


def _read_file(file: Path, low: int = 0, high: int | None = None) -> Iterator[list[Line]]:
    """Yield the lines between two offsets of a file, up to the first damage."""
    reader = Reader()
    with (
        contextlib.suppress(EOFError, OSError, zlib.error, UnreadableError),
        gzip.open(io.BytesIO(file.read_bytes()[low:high])) as packed,
    ):
        while data := packed.read1(_PIECE):
            yield list(reader.feed(data))
