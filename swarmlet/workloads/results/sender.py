"""Sends kept outputs over a stream, with the bytes of a copy out of a running replica (``file_copy.py``)."""

from __future__ import annotations

import asyncio
import contextlib
import os
import socket
import stat
import tarfile
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from typing import Final

from swarmlet.errors import Code, error
from swarmlet.link.events import Carried
from swarmlet.link.stream_descriptors import StreamDescriptors
from swarmlet.link.stream_targets import OutputsTarget
from swarmlet.model import exec_frames
from swarmlet.model.exec_frames import Part
from swarmlet.model.outputs import place_of
from swarmlet.model.paths import is_in
from swarmlet.workloads.file_copy import as_bytes
from swarmlet.workloads.results.store import Results, printable
from swarmlet.workloads.results.tree import NEVER_WRITTEN, reason_of

#: Bytes that one turn of a thread reads.
_BATCH: Final = 512 * 1024


@contextlib.asynccontextmanager
async def serve(results: Results, target: OutputsTarget) -> AsyncIterator[StreamDescriptors]:
    """Send a file or a folder of a task's outputs during a block.

    Raises:
        SwarmletError: ``SWL-562`` the path was not kept, ``SWL-563`` the outputs are gone.
    """
    parts = await asyncio.to_thread(_open, results, target)
    near, far = socket.socketpair()
    near.setblocking(False)  # noqa: FBT003 - the parameter has no name
    with near, far:
        sending = asyncio.ensure_future(_send(near, parts))
        try:
            yield StreamDescriptors(far.fileno(), far.fileno(), _ended, ends_with_source=True)
        finally:
            sending.cancel()
            await asyncio.wait([sending])


async def _ended(_: Carried) -> None:
    """Do nothing: the last part has told the client how the copy ended."""


async def _send(near: socket.socket, parts: Iterator[bytes]) -> None:
    with contextlib.suppress(OSError):  # the client is gone
        try:
            while batch := await asyncio.to_thread(_batch, parts):
                await asyncio.get_running_loop().sock_sendall(near, batch)
        finally:
            near.shutdown(socket.SHUT_WR)


def _batch(parts: Iterator[bytes]) -> bytearray:
    batch = bytearray()
    while len(batch) < _BATCH and (part := next(parts, b"")):
        batch += part
    return batch


def _open(results: Results, target: OutputsTarget) -> Iterator[bytes]:
    """Return the parts of the stream for a target, if its path was kept."""
    root, about = results.find(target.assignment_id, target.workload)
    root, place = Path(os.path.realpath(root)), place_of(os.fsdecode(as_bytes(target.path)))
    path = Path(os.path.realpath(root / place.lstrip("/")))
    shown = printable(place)
    if path.is_relative_to(root) and os.path.exists(path):  # noqa: PTH110 - false for every failure
        faults = [f"{other[1:]}: {why}" for other, why in about.faults.items() if is_in(other, shown)]
        return _parts(path, faults)
    reasons = (why for other, why in about.faults.items() if is_in(shown, other) or is_in(other, shown))
    detail = next(
        reasons, NEVER_WRITTEN if path.is_relative_to(root) else "a link points outside the outputs"
    )
    hint = f"stratoswarm logs {target.workload}"
    raise error(Code.OUTPUT_NOT_KEPT, workload=target.workload, path=target.path, detail=detail, hint=hint)


def _parts(path: Path, faults: list[str]) -> Iterator[bytes]:
    """Yield the kind of a path, its archive, a line for each fault, and the exit code."""
    yield exec_frames.packed(Part.OUTPUT, b"folder\n" if path.is_dir() else b"name\n")
    try:
        for piece in _archive(path, path.name):
            yield exec_frames.packed(Part.OUTPUT, piece)
        path.lstat()  # a folder that was evicted meanwhile may have seemed empty
        yield exec_frames.packed(Part.OUTPUT, bytes(2 * tarfile.BLOCKSIZE))
    except FileNotFoundError:
        faults = ["the node removed the outputs during the copy"]
    except OSError as failure:
        faults = [f"the node cannot read the outputs: {reason_of(failure)}"]
    for fault in faults:
        yield exec_frames.packed(Part.ERRORS, fault.replace("\n", "?").encode() + b"\n")
    yield exec_frames.packed_exit(int(bool(faults)))


def _archive(path: Path, name: str) -> Iterator[bytes]:
    """Yield the pieces of a tar archive for a path and all below it; no link is followed."""
    status, member = path.lstat(), tarfile.TarInfo(name)
    member.mode, member.mtime = stat.S_IMODE(status.st_mode), max(int(status.st_mtime), 0)
    if stat.S_ISDIR(status.st_mode):
        member.type = tarfile.DIRTYPE
    elif stat.S_ISLNK(status.st_mode):
        member.type, member.linkname = tarfile.SYMTYPE, os.readlink(path)  # noqa: PTH115 - the text as it is
    else:
        member.size = status.st_size
    yield member.tobuf(tarfile.GNU_FORMAT, "utf-8", "surrogateescape")
    if member.isdir():
        for inner in sorted(path.iterdir()):
            yield from _archive(inner, f"{name}/{inner.name}")
    elif left := member.size:
        with path.open("rb", buffering=0) as file:
            while left:
                if not (piece := file.read(min(left, exec_frames.MOST))):
                    raise OSError("a file became shorter during the copy")
                left -= len(piece)
                yield piece
        yield bytes(-member.size % tarfile.BLOCKSIZE)
