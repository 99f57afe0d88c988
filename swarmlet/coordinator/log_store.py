"""Stores output for a while, compressed, in ``logs/`` beside the database. Blocks on the disk.

Each workload has a directory with files named by their start time, so that a time is found without reading
earlier files. A file is a sequence of compressed parts of whole lines (RFC 1952, 2.2). It begins with the
state of the lines before it (:class:`~swarmlet.model.log_lines.Seen`). A new process never appends to an old
file, whose last part may be incomplete. On a full disk the output waits, because nothing else depends on it.

An index beside each finished file describes its blocks (``model/log_tail.py``), so that the last lines are
found without reading the others. An index that is missing, or does not fit its file, is made anew.
"""

from __future__ import annotations

import contextlib
import gzip
import io
import math
import os
import time
import zlib
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from swarmlet import decoding
from swarmlet.model import log_tail
from swarmlet.model.log_lines import Line, Reader, Seen, UnreadableError, encode
from swarmlet.model.log_tail import Block, Stored, StoredFile, add_to_blocks, merge_blocks

#: Compressed bytes in one file.
FILE_BYTES: Final = 512 * 1024
#: Bytes that stay free for the database.
_RESERVED_BYTES: Final = 256 * 1024 * 1024
#: The least seconds between two searches for expired files, each of which visits all workloads.
_TIDY_S: Final = 60.0
#: Most tags of a file whose summary stays in memory.
_MOST_CACHED_TAGS: Final = 50
#: Prefix of the ids under which the log lines of agents are kept.
AGENTS: Final = "agent-"
#: The file with the name of the workload.
_NAME: Final = "name"
_INDEX: Final = ".index"
_PIECE: Final = 256 * 1024
#: Compressed bytes that are unpacked at once in search of the end of a part.
_STEP: Final = 4096
_DAMAGE: Final = (EOFError, OSError, zlib.error, UnreadableError)


class Mark(NamedTuple):
    """A place between two parts of the stored output: the start time of a file, and an offset in it."""

    start_ms: int = -1
    offset: int = 0


BEGINNING: Final = Mark()


class _Current(NamedTuple):
    """The file to which the lines of a workload are added, and its blocks so far."""

    file: Path
    blocks: tuple[Block, ...]


class LogStore:
    """The stored output; only one thread at a time may use it for the same workload."""

    def __init__(self, directory: Path, most_bytes: int) -> None:
        """Keep about ``most_bytes`` in ``directory``, which is created on the first use."""
        self._directory = directory
        self._most_bytes = most_bytes
        #: The current file of each workload.
        self._files: dict[str, _Current] = {}
        #: All blocks of each finished file as one, as far as they were read since the last :meth:`tidy`.
        self._summaries: dict[Path, Block] = {}
        #: The bytes of all files, and when they were last counted, in monotonic seconds.
        self._total = 0
        self._tidied_s = -math.inf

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
        file, blocks = self._files.get(workload_id, (None, ()))
        parts = list(_split_into_parts(lines))
        if file is None or _keep_s(file) != keep_s or not _takes_more(file, blocks):
            if self._total > self._most_bytes - FILE_BYTES or time.monotonic() - self._tidied_s > _TIDY_S:
                self.tidy()
            directory.mkdir(mode=0o700, parents=True, exist_ok=True)
            (directory / _NAME).write_text(name)
            room = os.statvfs(directory)
            if room.f_bavail * room.f_frsize < _RESERVED_BYTES:
                return False
            if file is not None and file.exists():
                _write_index(file, blocks)
            file = directory / f"{_free_start_ms(directory, time.time_ns() // 1_000_000):015}-{keep_s}.gz"
            blocks, parts = (), [before.to_lines(), *parts]
        data, offset = bytearray(), blocks[-1].end if blocks else 0
        for part in parts:
            data += gzip.compress(b"".join(map(encode, part)), 6)
            blocks = add_to_blocks(blocks, offset + len(data), part)
        _append(file, offset, data)
        self._total += len(data)
        self._files[workload_id] = _Current(file, blocks)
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
        for file in self._files_since(workload_id, since_ms):
            start_ms = _start_ms(file)
            if begin.start_ms <= start_ms and (end is None or start_ms <= end.start_ms):
                low = begin.offset if start_ms == begin.start_ms else 0
                high = end.offset if end is not None and start_ms == end.start_ms else None
                yield from _read_file(file, low, high)

    def describe_files(self, workload_id: str, since_ms: int, end: Mark) -> list[StoredFile]:
        """Return a workload's files up to a mark, starting with the one that covers ``since_ms``."""
        described = []
        for file in self._files_since(workload_id, since_ms):
            start_ms = _start_ms(file)
            if start_ms > end.start_ms:
                break
            current, blocks = self._files.get(workload_id, (None, ()))
            high = end.offset if start_ms == end.start_ms else None
            if file == current:
                described.append(StoredFile(merge_blocks(blocks), partial(_list_stored, file, high, blocks)))
            else:
                described.append(StoredFile(self._summarize(file), partial(_list_stored, file, high)))
        return described

    def _summarize(self, file: Path) -> Block:
        whole = self._summaries.get(file) or _read_summary(file) or merge_blocks(_load_index(file))
        if 0 < len(whole.tags) <= _MOST_CACHED_TAGS:
            self._summaries[file] = whole
        return whole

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
        self._summaries = {}
        for directory in self._directories():
            for file in self._files_of(directory):
                with contextlib.suppress(FileNotFoundError):
                    status = file.stat()
                    if status.st_mtime + _keep_s(file) < time.time():
                        _remove(file)
                    else:
                        sizes[file] = status.st_size
        total = sum(sizes.values())
        for file in sorted(sizes, key=_start_ms):
            if total <= self._most_bytes - FILE_BYTES:
                break
            _remove(file)
            total -= sizes.pop(file)
        self._total, self._tidied_s = total, time.monotonic()
        for directory in self._directories():
            if not self._files_of(directory) and directory.name not in self._files:
                with contextlib.suppress(OSError):
                    for file in (directory / _NAME, *directory.glob(f"*{_INDEX}")):
                        file.unlink(missing_ok=True)
                    directory.rmdir()

    def _directories(self) -> list[Path]:
        try:
            return [path for path in self._directory.iterdir() if path.is_dir()]
        except OSError:
            return []

    def _files_of(self, directory: Path) -> list[Path]:
        try:
            names = sorted(os.listdir(directory))  # noqa: PTH208 - a path for each index would double the time
        except OSError:
            return []
        return [directory / name for name in names if name.endswith(".gz") and "-" in name]

    def _files_since(self, workload_id: str, since_ms: int) -> list[Path]:
        files = self._files_of(self._directory / workload_id)
        first = max((index for index, path in enumerate(files) if _start_ms(path) <= since_ms), default=0)
        return files[first:]


def _start_ms(file: Path) -> int:
    return int(file.name.partition("-")[0])


def _keep_s(file: Path) -> int:
    return int(file.stem.partition("-")[2])


def _free_start_ms(directory: Path, at_ms: int) -> int:
    """Return the first start time from ``at_ms`` on that is later than those of all files."""
    last = max((_start_ms(file) for file in directory.glob("*-*.gz")), default=-1)
    return max(at_ms, last + 1)


def _takes_more(file: Path, blocks: tuple[Block, ...]) -> bool:
    """Return whether a file has room, and ends where its blocks do."""
    try:
        return file.stat().st_size == blocks[-1].end < FILE_BYTES
    except FileNotFoundError:
        return False


def _split_into_parts(lines: list[Line]) -> Iterator[list[Line]]:
    """Yield lines in lists of about the size of a block, which are compressed separately."""
    begin = size = 0
    for end, line in enumerate(lines, 1):
        size += len(line.text)
        if size >= log_tail.BLOCK_BYTES or end == len(lines):
            yield lines[begin:end]
            begin, size = end, 0


def _append(file: Path, size: int, data: bytearray) -> None:
    """Add to a file of ``size`` bytes; after a failure it has none of the data, which is written again."""
    try:
        with file.open("ab") as target:
            target.write(data)
    except OSError:
        with contextlib.suppress(OSError):
            os.truncate(file, size) if size else file.unlink()
        raise


def _remove(file: Path) -> None:
    file.with_suffix(_INDEX).unlink(missing_ok=True)
    file.unlink(missing_ok=True)


def _read_file(file: Path, low: int = 0, high: int | None = None) -> Iterator[list[Line]]:
    """Yield the lines between two offsets of a file, up to the first damage."""
    reader = Reader()
    with contextlib.suppress(*_DAMAGE), _unpack(file, low, high) as packed:
        while data := packed.read1(_PIECE):
            yield list(reader.feed(data))


def _read_block(file: Path, low: int, high: int) -> list[bytes]:
    """Return the encoded lines between two offsets of a file, up to the first damage."""
    try:
        with _unpack(file, low, high) as packed:
            return packed.read().split(b"\n")[:-1]
    except _DAMAGE:  # no checksum vouches for these bytes, so each line is checked
        return [encode(line)[:-1] for lines in _read_file(file, low, high) for line in lines]


def _unpack(file: Path, low: int, high: int | None) -> gzip.GzipFile:
    with file.open("rb") as packed:
        packed.seek(low)
        return gzip.GzipFile(fileobj=io.BytesIO(packed.read(-1 if high is None else high - low)))


def _list_stored(file: Path, high: int | None, blocks: tuple[Block, ...] = ()) -> list[Stored]:
    """Return the blocks of a file before an offset; those of its index unless they are given."""
    stored, low = [], 0
    for block in blocks or _load_index(file):
        if high is None or low < high:
            stored.append(Stored(block, partial(_read_block, file, low, min(block.end, high or block.end))))
        low = block.end
    return stored


# ---- the index of a file: a line of JSON with all blocks as one, and a line with each of them


def _read_summary(file: Path) -> Block | None:
    """Return all blocks of a finished file as one, if it has an index that fits."""
    with (
        contextlib.suppress(OSError, ValueError, msgspec.DecodeError),
        file.with_suffix(_INDEX).open("rb") as index,
    ):
        whole = decoding.from_json(index.readline(), Block)
        return whole if whole.end == file.stat().st_size else None
    return None


def _load_index(file: Path) -> tuple[Block, ...]:
    """Return the blocks of a finished file; make its index if it has none that fits."""
    with contextlib.suppress(OSError, ValueError, msgspec.DecodeError):
        _, line = file.with_suffix(_INDEX).read_bytes().splitlines()
        blocks = decoding.from_json(line, tuple[Block, ...])
        if blocks and blocks[-1].end == file.stat().st_size:
            return blocks
    blocks, low = (), 0
    with contextlib.suppress(OSError):
        for high in _find_ends_of_parts(file.read_bytes()):
            lines = (line for lines in _read_file(file, low, high) for line in lines)
            blocks, low = add_to_blocks(blocks, high, lines), high
        _write_index(file, blocks)
    return blocks


def _write_index(file: Path, blocks: tuple[Block, ...]) -> None:
    with contextlib.suppress(OSError):  # a reader makes it again
        file.with_suffix(_INDEX).write_bytes(
            b"\n".join(map(msgspec.json.encode, (merge_blocks(blocks), blocks)))
        )


def _find_ends_of_parts(data: bytes) -> Iterator[int]:
    """Yield the offset behind each compressed part of a file; a damaged part reaches to the file's end."""
    offset = 0
    with contextlib.suppress(zlib.error):
        while offset < len(data):
            part = zlib.decompressobj(wbits=31)
            while not part.eof and (step := data[offset : offset + _STEP]):
                part.decompress(step)
                offset += len(step) - len(part.unused_data)
            yield offset
        return
    yield len(data)
