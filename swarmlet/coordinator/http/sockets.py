"""Opens the admin socket of a coordinator as a file, and serves the connections of a port."""

from __future__ import annotations

import asyncio
import contextlib
import os
import socket
import stat
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator
from pathlib import Path
from typing import NamedTuple

from swarmlet.coordinator.host.tasks import cancel_all
from swarmlet.coordinator.store.connection import far_away
from swarmlet.errors import Code, error
from swarmlet.model import coordinator_paths
from swarmlet.model.notes import Note


class Connection(NamedTuple):
    """Both directions of a connection."""

    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter

    async def send(self, data: bytes) -> None:
        """Send data, unless the peer is gone."""
        if data and not self.writer.is_closing():
            with contextlib.suppress(ConnectionError):
                self.writer.write(data)
                await self.writer.drain()


def prepare(directory: Path) -> tuple[str, list[Note]]:
    """Create the directory of the admin socket; return the socket's path, and warnings.

    It is the coordinator's directory, or a short one if that path is too long for a socket. Only the owner
    may enter it, because the socket accepts every user that can reach it.

    Raises:
        SwarmletError: ``SWL-301`` when the short directory belongs to another user.
    """
    notes = [*_restrict_access(directory), *far_away(directory / coordinator_paths.DATABASE)]
    path = coordinator_paths.admin_socket(str(directory), directory.stat().st_uid)
    parent = Path(path).parent
    if parent == directory:
        return path, notes
    try:
        parent.mkdir(mode=0o700, exist_ok=True)
        status = parent.lstat()
    except OSError as failure:
        raise error(Code.DATA_DIR_UNWRITABLE, path=str(parent), detail=failure.strerror or "?") from None
    is_private = stat.S_ISDIR(status.st_mode) and not status.st_mode & 0o077
    if not is_private or status.st_uid != os.geteuid():
        raise error(
            Code.DATA_DIR_UNWRITABLE,
            path=str(parent),
            detail="the directory belongs to another user, or other users can access it",
        )
    key = f"start:the path of the directory is too long for a socket; the admin socket is {path}"
    summary = f"the data directory's path is too long for a Unix socket; the admin socket is {path}"
    return path, [*notes, Note(key, summary)]


def _restrict_access(directory: Path) -> list[Note]:
    """Keep other users out of the coordinator's directory; return warnings."""
    mode = stat.S_IMODE(directory.stat().st_mode)
    # Workloads of a node that `stratoswarm up` runs here need to pass through, without listing or writing.
    forbidden = 0o066 if (directory / "node").is_dir() else 0o077
    if not mode & forbidden:
        return []
    try:
        directory.chmod(mode & ~forbidden)
    except OSError as failure:
        summary = f"other users can access {directory}, which holds the cluster's keys; {failure.strerror}"
        key = f"start:other users may enter {directory}, which holds the cluster's keys; {failure.strerror}"
        return [Note(key, summary, f"chmod 700 {directory}")]
    summary = f"other users could access {directory} (mode {mode:04o}); now only its owner can"
    return [Note("start:directory-closed", summary)]


@contextlib.contextmanager
def listening(path: str, *, instead: bool = False) -> Iterator[socket.socket]:
    """Listen on the unix socket ``path`` for the length of a ``with`` block.

    With ``instead``, another listener of this process has the path before and after the block, without a gap.
    """
    place, aside = Path(path), Path(f"{path}.before")
    _remove(aside)
    if instead:
        place.rename(aside)
    try:
        listener = _bind(path)
        try:
            yield listener
        finally:
            listener.close()
            if not instead:
                _remove(place)
    finally:
        if instead:
            aside.replace(place)


@contextlib.asynccontextmanager
async def attended(
    serve: Callable[[asyncio.StreamReader, asyncio.StreamWriter], Coroutine[None, None, None]],
) -> AsyncIterator[Callable[[asyncio.StreamReader, asyncio.StreamWriter], None]]:
    """Yield a function that starts ``serve`` for a connection; the end of the block ends all of them."""
    tasks: set[asyncio.Task[None]] = set()

    def take(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.create_task(serve(reader, writer))
        tasks.add(task)
        task.add_done_callback(tasks.discard)

    try:
        yield take
    finally:
        await cancel_all(tasks)


def _remove(socket_file: Path) -> None:
    """Remove the socket that an earlier coordinator left, and no other file."""
    with contextlib.suppress(OSError):
        if stat.S_ISSOCK(socket_file.lstat().st_mode):
            socket_file.unlink()


def _bind(path: str) -> socket.socket:
    """Bind the socket, only for its owner from the first moment. The coordinator's lock is held already."""
    place = Path(path)
    _remove(place)
    listener = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    previous = os.umask(0o177)
    try:
        listener.bind(path)
    except OSError as failure:
        listener.close()
        raise error(
            Code.DATA_DIR_UNWRITABLE, path=str(place.parent), detail=f"{failure.strerror}: {place.name}"
        ) from None
    finally:
        os.umask(previous)
    listener.setblocking(False)  # noqa: FBT003 - the parameter has no name
    return listener
