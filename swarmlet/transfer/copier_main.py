"""The copier: reads and writes directories inside a container, for the program that started it.

Requests come on its standard input, answers go to its standard output. It ends with its input.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Iterable, Iterator
from itertools import islice
from typing import IO, Final

import msgspec

from swarmlet.model.folder_listing import Found, Listed
from swarmlet.transfer.known_files import Known, PackedKnown, Stamp
from swarmlet.transfer.listing_changes import Stale
from swarmlet.transfer.messages import LENGTH, MOST_BYTES, Chunk, Entry, EntryKind, Message, packed
from swarmlet.transfer.tree_editor import examine, exchange
from swarmlet.transfer.tree_merge import MOST_CONFLICTS, Overlaid, conflicts, merge, overlay
from swarmlet.transfer.tree_reader import ChangedError, Item, directory_items, file_items
from swarmlet.transfer.tree_writer import OwnerError, write_directory


class Read(Message, frozen=True, tag="read"):
    """Asks for the entries of a directory, as ``directory_items``, or of the single file ``name``."""

    path: str
    in_use: bool = False
    covered: tuple[bytes, ...] = ()
    name: bytes = b""
    known: PackedKnown | None = None


class Stamped(Message, frozen=True, tag="stamped"):
    """Follows the entry of a large file that has a stamp."""

    stamp: Stamp


class FindChange(Message, frozen=True, tag="find-change"):
    """Asks when anything in a directory changed last."""

    path: str


class Changed(Message, frozen=True, tag="changed"):
    """Answers :class:`FindChange`, in Unix milliseconds."""

    at_ms: int


class Write(Message, frozen=True, tag="write"):
    """Precedes the entries for an empty directory, or with ``stale`` the changes to one that was written."""

    path: str
    stale: Stale | None = None


class Examine(Message, frozen=True, tag="examine"):
    """Asks for one entry of a directory."""

    root: str
    path: bytes


class Examined(Message, frozen=True, tag="examined"):
    """Answers :class:`Examine`."""

    found: Found


class Exchange(Message, frozen=True, tag="exchange"):
    """Precedes the chunks of an entry that replaces another; the answer has a loss if the other stays."""

    root: str
    path: bytes
    old: Listed | None
    new: Listed | None


class Merge(Message, frozen=True, tag="merge"):
    """Asks to copy the first directory of each pair into the second, unless any of their files differ."""

    pairs: tuple[tuple[str, str], ...]


class Merged(Message, frozen=True, tag="merged"):
    """Answers :class:`Merge`: for each pair its first conflicts, or else what was not kept."""

    conflicts: list[tuple[bytes, ...]]
    losses: list[tuple[str, ...]]


class Overlay(Message, frozen=True, tag="overlay"):
    """Precedes the entries for a directory that may have others, as ``overlay`` writes them."""

    path: str
    replaces: bool
    deletes: bool


class Overlain(Message, frozen=True, tag="overlain"):
    """Answers :class:`Overlay`."""

    result: Overlaid


class End(Message, frozen=True, tag="end"):
    """Follows the last entry, with the small files that are known now; or answers :class:`Write`."""

    losses: tuple[str, ...] = ()
    known: bytes = b""


class Raised(Message, frozen=True, tag="raised"):
    """Answers a request with the exception that ended it."""

    kind: str
    text: bytes
    number: int = 0
    path: bytes = b""

    def exception(self) -> Exception:
        """Return that exception."""
        text = os.fsdecode(self.text)
        if self.kind in _EXCEPTIONS:
            return _EXCEPTIONS[self.kind](text)
        return OSError(self.number, text, os.fsdecode(self.path) or None)


_EXCEPTIONS: Final = {kind.__name__: kind for kind in (ChangedError, OwnerError, RecursionError)}
_Request = Read | FindChange | Write | Examine | Exchange | Merge | Overlay
_Any = _Request | Changed | Examined | Merged | Overlain | Entry | Stamped | Chunk | End | Raised
_DECODER: Final = msgspec.msgpack.Decoder(_Any)


def receive(read: Callable[[int], bytes]) -> _Any:
    """Return the next message of the other side.

    Raises:
        EOFError: It has ended.
    """
    head = read(LENGTH.size)
    length = LENGTH.unpack(head)[0] if len(head) == LENGTH.size else MOST_BYTES + 1
    if length > MOST_BYTES or len(data := read(length)) < length:
        raise EOFError
    message: _Any = _DECODER.decode(data)
    return message


def send_items(write: Callable[[bytes], object], items: Iterable[Item], known: Known | None = None) -> None:
    """Send entries, each before its chunks, and the end."""
    for item in items:
        write(packed(item.entry))
        if item.stamp:
            write(packed(Stamped(item.stamp)))
        for data in item.content() if item.content else ():
            write(packed(Chunk(data)))
    write(packed(End(known=known.small.pack() if known else b"")))


def received_items(read: Callable[[int], bytes], known: Known | None = None) -> Iterator[Item]:
    """Yield what :func:`send_items` sent, and raise what the sender raised."""
    message = receive(read)

    def content() -> Iterator[bytes]:
        nonlocal message
        while isinstance(message, Chunk):
            yield message.data
            message = receive(read)
        if isinstance(message, Raised):
            raise message.exception()

    while isinstance(message, Entry):
        entry, stamp, message = message, None, receive(read)
        if isinstance(message, Stamped):
            stamp, message = message.stamp, receive(read)
        yield Item(entry, content if entry.kind is EntryKind.FILE else None, stamp)
        for _ in content():
            pass
    if isinstance(message, Raised):
        raise message.exception()
    if known and isinstance(message, End):
        known.replace_small(message.known)


def _chunks(read: Callable[[int], bytes]) -> Iterator[bytes]:
    while isinstance(message := receive(read), Chunk):
        yield message.data


def _find_change_ns(root: str) -> int:
    """Return the time of the last change below a directory, which no program can set back."""
    newest = 0
    for _, _, files, folder in os.fwalk(root):
        times = (os.stat(name, dir_fd=folder, follow_symlinks=False).st_ctime_ns for name in files)
        newest = max(newest, os.fstat(folder).st_ctime_ns, *times)
    return newest


def _answer(request: _Any, source: IO[bytes], sink: IO[bytes]) -> None:
    match request:
        case Read(path, in_use, _, name) if name:
            send_items(sink.write, file_items(path, name, in_use=in_use))
        case Read(path, in_use, covered):
            known = Known(request.known) if request.known else None
            send_items(sink.write, directory_items(path, in_use=in_use, covered=covered, known=known), known)
        case FindChange(path):
            sink.write(packed(Changed(_find_change_ns(path) // 1_000_000)))
        case Write(path, stale):
            sink.write(packed(End(write_directory(received_items(source.read), path, stale=stale))))
        case Overlay(path, replaces, deletes):
            result = overlay(received_items(source.read), path, replaces=replaces, deletes=deletes)
            sink.write(packed(Overlain(result)))
        case Examine(root, name):
            sink.write(packed(Examined(examine(root, name))))
        case Exchange(root, name, old, new):
            is_done = exchange(root, name, old, new, _chunks(source.read))
            sink.write(packed(End(() if is_done else ("the entry",))))
        case Merge(pairs):
            found = [tuple(islice(conflicts(*pair), MOST_CONFLICTS)) for pair in pairs]
            sink.write(packed(Merged(found, [] if any(found) else merge(pairs))))


def serve(source: IO[bytes], sink: IO[bytes]) -> None:
    """Answer requests until they end. The rest of a request that failed is passed over."""
    while True:
        sink.flush()
        try:
            _answer(receive(source.read), source, sink)
        except EOFError:
            return
        except OSError as failure:
            text, path_of = os.fsencode(failure.strerror or str(failure)), os.fsencode(failure.filename or "")
            sink.write(packed(Raised("", text, failure.errno or 0, path_of)))
        except (ChangedError, OwnerError, RecursionError) as failure:
            sink.write(packed(Raised(type(failure).__name__, os.fsencode(str(failure)))))


def main() -> None:
    """Say that the copier runs, and serve."""
    with open(1, "wb", 1 << 16) as sink:
        sink.write(packed(End()))
        serve(sys.stdin.buffer, sink)
