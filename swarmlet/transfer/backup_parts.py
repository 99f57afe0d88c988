"""Sends the parts of a backup that a restore asks for: its summary, an upload, or some volumes."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import partial
from typing import Final

import msgspec

from swarmlet.errors import Code, error
from swarmlet.link.stream_targets import BackupPart, SummaryPart, UploadPart
from swarmlet.model.backup_layout import APPLICATION, CONTENT, DEPLOYMENT, DONE, IDENTITIES, IMAGES
from swarmlet.model.names import is_digest
from swarmlet.transfer.archive import Archive, Manifest
from swarmlet.transfer.channel import Channel
from swarmlet.transfer.messages import CHUNK, Chunk, Done, Stored, Tree, packed
from swarmlet.transfer.restore_sender import Source, send_sources
from swarmlet.transfer.tree_reader import Item

#: The most bytes of a text in a summary; no request is so large.
MOST_TEXT: Final = 16 * 1024 * 1024


class Summary(msgspec.Struct, frozen=True):
    """All of a backup except its volumes and uploads.

    Attributes:
        file: The name of the backup for users.
        manifest: Its manifest.
        texts: The files that say how its application is deployed, by their names.
        uploads: The bytes of each file or part of a pushed image, by its digest.
    """

    file: str
    manifest: Manifest
    texts: dict[str, bytes]
    uploads: dict[str, int]


def summary_of(backup: Archive, path: str) -> Summary:
    """Return the summary of the backup named ``path``.

    Raises:
        SwarmletError: ``SWL-573``: a text is too large.
    """
    texts, uploads = {}, {}
    for item in _application_items(backup):
        entry, content = item.entry, item.content
        name = entry.path.decode(errors="replace")
        folder, _, digest = name.partition("/")
        if content and folder == CONTENT and is_digest(digest):
            uploads[digest] = entry.size
        elif content and name in {DEPLOYMENT, IMAGES, IDENTITIES, DONE}:
            if entry.size > MOST_TEXT:
                raise error(
                    Code.VOLUME_BACKUP_DAMAGED, path=path, detail=f"{name} in the backup is too large"
                )
            texts[name] = b"".join(content())
    return Summary(path, backup.manifest, texts, uploads)


def upload_of(backup: Archive, digest: str, offset: int = 0) -> Iterator[bytes]:
    """Yield the bytes of an upload from an offset on."""
    path = f"{CONTENT}/{digest}".encode()
    content = next((item.content for item in _application_items(backup) if item.entry.path == path), None)
    for piece in content() if content else ():
        if offset < len(piece):
            yield piece[max(0, offset) :]
        offset -= len(piece)


def sources_of(backup: Archive, names: Mapping[str, str]) -> list[Source]:
    """Return some volumes of a backup, each as the tree that ``names`` has for it."""
    origin = f"{backup.manifest.name} {backup.manifest.made_ms}"
    return [
        Source(
            Tree(names[tree.name], tree.in_engine, tree.held),
            tree.size,
            partial(backup.items, tree.name),
            f"{origin} {tree.name}",
        )
        for tree in backup.manifest.trees
        if tree.name in names
    ]


def _application_items(backup: Archive) -> Iterable[Item]:
    return backup.items(APPLICATION) if APPLICATION in backup.offsets else ()


def send_part(backup: Archive, path: str, part: BackupPart, channel: Channel) -> None:
    """Send a part of the backup named ``path``; :func:`receive_bytes` takes those that are no volumes."""
    if isinstance(part, SummaryPart):
        data = msgspec.msgpack.encode(summary_of(backup, path))
        _send_bytes(channel, (data[start : start + CHUNK] for start in range(0, len(data), CHUNK)))
    elif isinstance(part, UploadPart):
        _send_bytes(channel, upload_of(backup, part.digest, part.offset))
    else:
        send_sources(sources_of(backup, part.names), lambda _read, _size: None, channel)


def _send_bytes(channel: Channel, pieces: Iterable[bytes]) -> None:
    for piece in pieces:
        channel.check()
        channel.send(packed(Chunk(piece)))
    channel.send(packed(Done(whole=True)))
    channel.expect(Stored)


def receive_bytes(take: Callable[[Iterator[bytes]], None], channel: Channel) -> None:
    """Pass the pieces of a summary or an upload to ``take``, which reads them all."""

    def pieces() -> Iterator[bytes]:
        while isinstance(message := channel.receive(), Chunk):
            yield message.data

    take(pieces())
    channel.send(packed(Stored()))
