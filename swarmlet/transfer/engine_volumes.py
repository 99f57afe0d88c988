"""Reads and writes volumes of a container engine through the copier, a container that mounts them.

The archives of engines have no extended attributes, holes or fractions of seconds, and Podman's no owners.
The copier has the code that copies every other directory, and sees owners as the application does.
"""

from __future__ import annotations

import contextlib
import select
import socket
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import IO, Any, Final, NamedTuple, TypeVar
from urllib.parse import quote

import msgspec

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.engine_http import UPGRADE, archive_headers
from swarmlet.model.folder_listing import Found, Listed
from swarmlet.system.engine_connection import request
from swarmlet.transfer.copier_image import copier_image
from swarmlet.transfer.copier_main import (
    Changed,
    End,
    Examine,
    Examined,
    Exchange,
    FindChange,
    Merge,
    Merged,
    Overlain,
    Overlay,
    Raised,
    Read,
    Write,
    receive,
    received_items,
    send_items,
)
from swarmlet.transfer.known_files import Known
from swarmlet.transfer.listing_changes import Stale
from swarmlet.transfer.messages import CHUNK, Chunk, packed
from swarmlet.transfer.tree_merge import Overlaid
from swarmlet.transfer.tree_reader import ChangedError, Item

#: Each mount lies below this, by its number.
_MOUNTS: Final = "/swarmlet-volumes"
#: Seconds for one request to the engine, on a slow card.
_CALL_S: Final = 600.0
_TO_READ: Final = ("DAC_OVERRIDE",)
_TO_WRITE: Final = (*_TO_READ, "CHOWN", "FOWNER", "FSETID", "SETFCAP")
_STDERR: Final = 2

_Answer = TypeVar("_Answer")


class Mount(NamedTuple):
    """A ``volume`` of the engine by its name, or a ``bind`` of a path of its machine."""

    type: str
    source: str


def mount_to_read(volume: dict[str, Any], *, podman: bool) -> Mount:
    """Return the mount for the inspection of a volume; Podman would give an empty one a new owner."""
    is_plain = not volume.get("Options") and volume.get("Driver", "local") == "local"
    return Mount("bind", volume["Mountpoint"]) if podman and is_plain else Mount("volume", volume["Name"])


class Copier:
    """A running copier. One thread uses it; another may :meth:`abort` it.

    Its methods raise what ``tree_reader.py`` and ``tree_writer.py`` raise, and ``SWL-576`` if it ends.
    """

    def __init__(self, connection: socket.socket, output: IO[bytes]) -> None:
        self._connection = connection
        self._output = output
        self._received = bytearray()
        self._last_words = b""
        self._unread: Iterator[Item] = iter(())

    def items(  # noqa: PLR0913 - the options of two readers
        self,
        mount: int,
        *,
        in_use: bool,
        below: str = "",
        covered: Iterable[bytes] = (),
        name: bytes = b"",
        known: Known | None = None,
    ) -> Iterator[Item]:
        """Yield the entries of a mount, or of the path ``below`` it, until the next call.

        With a ``name`` the mount is a single file. The other options are those of ``directory_items``.
        """
        path = f"{_MOUNTS}/{mount}/{below}".rstrip("/")
        with contextlib.suppress(ChangedError, OSError):
            for _ in self._unread:
                pass
        self._send(packed(Read(path, in_use, tuple(covered), name, known.pack() if known else None)))
        self._unread = received_items(self._read, known)
        for item in self._unread:  # noqa: UP028 - that would close it with this iterator
            yield item

    def write(self, mount: int, items: Iterable[Item], stale: Stale | None = None) -> tuple[str, ...]:
        """Write a tree into an empty mount, or with ``stale`` its changes; return what was not kept."""
        self._send_tree(Write(f"{_MOUNTS}/{mount}", stale), items)
        return self.answer()

    def overlay(self, mount: int, items: Iterable[Item], *, replaces: bool, deletes: bool) -> Overlaid:
        """Write a tree over a mount, as ``tree_merge.py`` does."""
        self._send_tree(Overlay(f"{_MOUNTS}/{mount}", replaces, deletes), items)
        return self._expect(Overlain).result

    def _send_tree(self, request: Write | Overlay, items: Iterable[Item]) -> None:
        pending, answers = bytearray(packed(request)), select.poll()
        answers.register(self._connection, select.POLLIN)

        def gather(data: bytes) -> None:
            pending.extend(data)
            if len(pending) >= CHUNK:
                self._send(pending)
                pending.clear()
                if answers.poll(0):  # it answers early only with a failure
                    self.answer()

        send_items(gather, items)
        self._send(pending)

    def find_change_ms(self, mount: int) -> int:
        """Return when anything in a mount changed last, in Unix milliseconds."""
        self._send(packed(FindChange(f"{_MOUNTS}/{mount}")))
        return self._expect(Changed).at_ms

    def examine(self, mount: int, path: bytes) -> Found:
        """Return the entry of a mount at a path."""
        self._send(packed(Examine(f"{_MOUNTS}/{mount}", path)))
        return self._expect(Examined).found

    def exchange(
        self, mount: int, path: bytes, old: Listed | None, new: Listed | None, data: Iterable[bytes]
    ) -> bool:
        """Replace one entry of a mount, as ``tree_editor.py`` does."""
        self._send(packed(Exchange(f"{_MOUNTS}/{mount}", path, old, new)))
        for piece in data:
            self._send(packed(Chunk(piece)))
        self._send(packed(End()))
        return not self.answer()

    def merge(self, pairs: Iterable[tuple[int, int]]) -> Merged:
        """Copy mounts into others, as ``tree_merge.py`` does."""
        self._send(packed(Merge(tuple((f"{_MOUNTS}/{one}", f"{_MOUNTS}/{other}") for one, other in pairs))))
        return self._expect(Merged)

    def _expect(self, kind: type[_Answer]) -> _Answer:
        message = receive(self._read)
        if not isinstance(message, kind):
            raise message.exception() if isinstance(message, Raised) else self._ended()
        return message

    def answer(self) -> tuple[str, ...]:
        """Wait for the copier's answer; return the losses in it."""
        message = receive(self._read)
        if isinstance(message, Raised):
            raise message.exception()
        return message.losses if isinstance(message, End) else ()

    def abort(self) -> None:
        """Let the thread that uses the copier fail at its next step."""
        with contextlib.suppress(OSError):
            self._connection.shutdown(socket.SHUT_RDWR)

    def _send(self, data: bytes | bytearray) -> None:
        try:
            self._connection.sendall(data)
        except OSError:
            raise self._ended() from None

    def _read(self, count: int) -> bytes:
        """Return bytes of the copier's output; the engine sends it in frames, with its errors between."""
        try:
            while len(self._received) < count and len(head := self._output.read(8)) == 8:
                data = self._output.read(int.from_bytes(head[4:], "big"))
                if head[0] == _STDERR:
                    self._last_words = (self._last_words + data)[-1000:]
                else:
                    self._received += data
        except OSError:
            raise self._ended() from None
        if len(self._received) < count:
            raise self._ended()
        data = bytes(self._received[:count])
        del self._received[:count]
        return data

    def _ended(self) -> SwarmletError:
        last = self._last_words.decode(errors="replace").strip().rpartition("\n")[2]
        return error(
            Code.TRANSFER_FAILED,
            detail=f"the helper container for the copy exited{last and ': '}{last[:200]}",
        )


@contextlib.contextmanager
def copier(engine: str, name: str, mounts: Sequence[Mount], *, writes: bool) -> Iterator[Copier]:
    """Run a copier during a block, and remove it with its image afterwards.

    Args:
        engine: The socket of the engine.
        name: The name of its container; an earlier one of this name is removed.
        mounts: What it reads or writes.
        writes: Whether it writes.

    Raises:
        SwarmletError: ``SWL-576``: it cannot start.
    """
    container = f"/containers/{quote(name)}"
    with contextlib.ExitStack() as undo:
        try:
            remove_copier(engine, name)
            image = _import_image(engine, name)
            undo.callback(_discard, engine, f"/images/{image}?force=true")
            closed_after_removal = undo.enter_context(contextlib.ExitStack())
            undo.callback(remove_copier, engine, name)
            settings = msgspec.json.encode(_settings(image, mounts, writes=writes))
            _ask(engine, "POST", f"/containers/create?name={quote(name)}", settings)
            target = f"{container}/attach?stream=1&stdin=1&stdout=1&stderr=1"
            attached = request(engine, "POST", target, silence_s=_CALL_S, headers=UPGRADE)
            _, output, connection = closed_after_removal.enter_context(attached)
            _ask(engine, "POST", f"{container}/start")
        except OSError as failure:
            why = failure.strerror or str(failure)
            raise error(
                Code.TRANSFER_FAILED, detail=f"the helper container for the copy failed to start: {why}"
            ) from failure
        running = Copier(connection, output)
        running.answer()
        connection.settimeout(None)
        yield running


def remove_copier(engine: str, name: str) -> None:
    """Remove the container of a copier, if it is there; that of a program that was killed may be."""
    _discard(engine, f"/containers/{quote(name)}?force=true")


def _settings(image: str, mounts: Sequence[Mount], *, writes: bool) -> dict[str, Any]:
    host = {
        "Mounts": [
            {
                "Type": mount.type,
                "Source": mount.source,
                "Target": f"{_MOUNTS}/{number}",
                "ReadOnly": not writes,
            }
            for number, mount in enumerate(mounts)
        ],
        "NetworkMode": "none",
        "CapDrop": ["ALL"],
        "CapAdd": _TO_WRITE if writes else _TO_READ,
        # SELinux gives the folder of another container to that one alone.
        "SecurityOpt": [] if writes else ["label=disable"],
        "LogConfig": {"Type": "none"},
        "AutoRemove": True,
    }
    program = copier_image()
    streams = dict.fromkeys(("OpenStdin", "StdinOnce", "AttachStdin", "AttachStdout", "AttachStderr"), True)
    return streams | {
        "Image": image,
        "Entrypoint": program.command,
        "Env": program.env,
        "User": "0:0",
        "StopSignal": "SIGKILL",
        "HostConfig": host,
    }


def _import_image(engine: str, name: str) -> str:
    """Return the id of a new image of the copier; ``name`` makes it another than that of other copiers."""
    # By Docker's route, Podman would leave each archive in /var/tmp.
    route = "/v4.0.0/libpod/images/import?" if _is_podman(engine) else "/images/create?fromSrc=-&"
    headers = archive_headers(sum(map(len, copier_image().archive())))
    answer = _ask(engine, "POST", f"{route}message={quote(name)}", copier_image().archive(), headers)
    lines = answer.strip().splitlines()
    try:
        last = msgspec.json.decode(lines[-1], type=dict[str, Any])
    except (IndexError, msgspec.MsgspecError, UnicodeDecodeError):
        last = {}
    image = last.get("status") or last.get("Id")
    if last.get("error") or not image:
        raise OSError(0, str(last.get("error") or "the container engine rejected the helper image"))
    return str(image)


def _is_podman(engine: str) -> bool:
    with request(engine, "GET", "/_ping", silence_s=_CALL_S) as answer:
        return b"libpod-api-version" in answer.headers


def _ask(
    engine: str,
    method: str,
    target: str,
    body: bytes | Iterable[bytes] = b"",
    headers: Mapping[str, str] | None = None,
) -> bytes:
    with request(engine, method, target, body, silence_s=_CALL_S, headers=headers) as answer:
        return answer.body.read()


def _discard(engine: str, target: str) -> None:
    with contextlib.suppress(OSError):
        _ask(engine, "DELETE", target)
