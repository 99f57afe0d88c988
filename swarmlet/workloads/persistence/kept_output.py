"""Stores the last output of ended replicas on disk, so that users can read it after a restart of the agent.

The output is stored with its times, streams and remarks, once, when a replica ends, and never while it runs:
cards wear out. One file lists the replicas that wrote nothing, like most short tasks. Output that a power cut
damaged counts as gone. On a full disk all output is removed: the node needs the space for its journal.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import logging
import os
import threading
from collections import OrderedDict
from collections.abc import Callable, Collection, Coroutine, Mapping
from pathlib import Path
from typing import Any, Final

import msgspec

from swarmlet.workloads.logs.output import REMARK, LogBuffer, OutputPart

logger = logging.getLogger("swarmlet.workloads.kept_output")

#: Bytes kept of each replica.
KEPT_BYTES: Final = 64 * 1024
#: Bytes kept of all replicas together; the oldest output is removed first.
MOST_BYTES: Final = 2 * 1024 * 1024
#: Bytes that each replica counts besides its output, so that their number is limited too.
_COST: Final = 4096
#: Suffix of a file's name behind the assignment's id.
_ENDING: Final = ".lines"
#: Bytes that a part of the output takes beside its data.
_PART_COST: Final = 16
#: The file with the names of replicas that wrote nothing, one in a line, and its largest size in bytes.
_SILENT: Final = ".silent"
_SILENT_BYTES: Final = 64 * 1024
#: Digits before the text, which give its length.
_HEAD: Final = 8


class _Packed(msgspec.Struct, frozen=True, array_like=True):
    """The start offset, the parts by stream and time, and the remarks by offset and time."""

    start: int
    parts: tuple[tuple[int, int, bytes], ...]
    notes: tuple[tuple[int, int, str], ...] = ()


_decoder = msgspec.msgpack.Decoder(_Packed)
#: The packed output of a replica that wrote nothing.
_NOTHING: Final = msgspec.msgpack.encode(_Packed(0, ()))


class KeptOutput:
    """``output/<assignment id>.lines`` under the data directory. For one event loop; threads use the disk."""

    def __init__(
        self,
        directory: Path,
        spawn: Callable[[Coroutine[Any, Any, None]], object],
        on_written: Callable[[str], None] = lambda _assignment_id: None,
    ) -> None:
        """Use ``directory``, created on first use.

        ``spawn`` starts a task that outlives its caller. ``on_written`` is called with each assignment whose
        output is on disk, or that the disk has no room for.
        """
        self._directory = directory
        self._on_written = on_written
        self._spawn = spawn
        self._waiting: dict[str, bytes] = {}
        self._is_writing = False
        self._written = asyncio.Event()
        #: The bytes that each file counts, the oldest first; read from the disk once.
        self._costs: OrderedDict[str, int] | None = None
        #: Replicas that wrote nothing, the oldest first; read from the disk once.
        self._silent: dict[str, None] | None = None
        #: Held while the names change or are read: reading and writing have separate threads.
        self._names_lock = threading.Lock()

    def put(self, assignment_id: str, buffer: LogBuffer) -> None:
        """Store the end of the output of an ended replica; return before it is on disk."""
        self._waiting[assignment_id + _ENDING] = _pack(buffer, KEPT_BYTES)
        if not self._is_writing:
            self._is_writing = True
            self._written.clear()
            self._spawn(self._write_waiting())

    async def read(self, assignment_id: str) -> list[OutputPart] | None:
        """Return the stored output of a replica, ``None`` when there is none."""
        name = assignment_id + _ENDING
        text = self._waiting.get(name) or await asyncio.to_thread(self._read, name)
        return None if text is None else _unpack(text)

    async def take(self, assignment_id: str) -> list[OutputPart] | None:
        """Return the stored output of a replica, and remove it."""
        kept = await self.read(assignment_id)
        if kept is not None:
            await asyncio.to_thread(self._drop, assignment_id + _ENDING)
        return kept

    async def settled(self) -> None:
        """Return once all output is written."""
        while self._waiting:
            await self._written.wait()

    async def assignments(self) -> set[str]:
        """Return the assignments that may have stored output."""
        names = (*self._waiting, *await asyncio.to_thread(self._names))
        return {name.removesuffix(_ENDING) for name in names}

    def clear(self) -> None:
        """Remove all output; blocks on the disk."""
        self._waiting.clear()
        self._remove()

    async def _write_waiting(self) -> None:
        try:
            while self._waiting:
                batch = dict(self._waiting)
                await asyncio.to_thread(self._write, batch)
                for name, text in batch.items():
                    if self._waiting.get(name) is text:
                        del self._waiting[name]
                        self._on_written(name.removesuffix(_ENDING))
        finally:
            self._is_writing = False
            self._written.set()

    # ---- on the disk

    def _names(self) -> list[str]:
        try:
            with self._names_lock:
                silent = list(self._silent_names())
            return [*silent, *(path.name for path in self._directory.iterdir() if path.name != _SILENT)]
        except OSError:
            return []

    def _silent_names(self) -> dict[str, None]:
        if self._silent is None:
            try:
                text = (self._directory / _SILENT).read_text(errors="replace")
            except OSError:
                text = ""
            self._silent = dict.fromkeys(text.split("\n")[:-1])  # the last line may be cut short
        return self._silent

    def _drop(self, name: str) -> None:
        (self._directory / name).unlink(missing_ok=True)
        with self._names_lock:
            if name in self._silent_names():
                del self._silent_names()[name]
                self._write_silent(())

    def _write_silent(self, names: Collection[str]) -> None:
        """Add names of replicas that wrote nothing; without ``names``, write the whole file again."""
        silent = self._silent_names()
        silent.update(dict.fromkeys(names))
        added = "".join(f"{name}\n" for name in names)
        path = self._directory / _SILENT
        if added and (not path.exists() or path.stat().st_size + len(added) <= _SILENT_BYTES):
            with path.open("a") as file:
                file.write(added)
            return
        for name in list(silent)[: len(silent) // 2 if added else 0]:
            del silent[name]
        path.write_text("".join(f"{name}\n" for name in silent))

    def _read(self, name: str) -> bytes | None:
        try:
            content = (self._directory / name).read_bytes()
        except OSError:
            return _NOTHING if name in self._silent_names() else None
        size, text = content[:_HEAD], content[_HEAD:]
        return text if size == _size(text) else None

    def _write(self, batch: Mapping[str, bytes]) -> None:
        try:
            self._directory.mkdir(mode=0o700, exist_ok=True)
            costs = self._costs = self._find() if self._costs is None else self._costs
            if silent := [name for name, text in batch.items() if text == _NOTHING]:
                with self._names_lock:
                    self._write_silent(silent)
            for name, text in batch.items():
                if text == _NOTHING:
                    continue
                self._write_one(self._directory / name, text)
                costs.pop(name, None)
                costs[name] = len(text) + _COST
            total = sum(costs.values())
            while total > MOST_BYTES:
                name, cost = costs.popitem(last=False)
                (self._directory / name).unlink(missing_ok=True)
                total -= cost
        except OSError as failure:
            logger.debug("failed to save the logs of finished workloads", extra={"why": failure.strerror})
            if failure.errno == errno.ENOSPC:
                self._remove()

    @staticmethod
    def _write_one(path: Path, text: bytes) -> None:
        try:
            with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "wb") as file:  # noqa: PTH123
                file.write(_size(text) + text)
        except OSError:
            with contextlib.suppress(OSError):
                path.unlink(missing_ok=True)  # an incomplete file is useless, and takes space
            raise

    def _remove(self) -> None:
        self._costs = self._silent = None
        import shutil  # noqa: PLC0415 - an idle agent does without

        shutil.rmtree(self._directory, ignore_errors=True)

    def _find(self) -> OrderedDict[str, int]:
        with os.scandir(self._directory) as entries:
            files = (entry for entry in entries if entry.name != _SILENT)
            by_age = sorted((entry.stat().st_mtime_ns, entry.name, entry.stat().st_size) for entry in files)
        return OrderedDict((name, size + _COST) for _, name, size in by_age)


def _size(text: bytes) -> bytes:
    return b"%*d" % (_HEAD, len(text))


def _pack(buffer: LogBuffer, limit: int) -> bytes:
    """Return the end of a buffer in about ``limit`` bytes."""
    parts: list[OutputPart] = []
    left = limit
    for part in reversed(buffer.parts(max(buffer.start, buffer.end - limit), limit * 1000)):
        left -= _PART_COST
        if left <= 0:
            break
        cut = max(0, len(part.data) - left)
        parts.append(part._replace(offset=part.offset + cut, data=part.data[cut:]))
        left -= len(part.data)
    parts.reverse()
    start = parts[0].offset if parts else buffer.end
    notes = tuple(
        (note.offset, note.at_ms, note.data.decode()) for _, note in buffer.notes() if note.offset >= start
    )
    packed = _Packed(start, tuple((part.stream, part.at_ms, part.data) for part in parts), notes)
    return msgspec.msgpack.encode(packed)


def _unpack(data: bytes) -> list[OutputPart] | None:
    """Return the output and remarks in the result of :func:`_pack`; ``None`` for data in another format."""
    try:
        packed = _decoder.decode(data)
    except (msgspec.MsgspecError, UnicodeDecodeError):
        return None
    parts = [OutputPart(offset, REMARK, at_ms, text.encode()) for offset, at_ms, text in packed.notes]
    offset = packed.start
    for stream, at_ms, text in packed.parts:
        parts.append(OutputPart(offset, stream, at_ms, text))
        offset += len(text)
    return sorted(
        parts, key=lambda part: (part.offset, part.stream)
    )  # a remark stands before the output there
