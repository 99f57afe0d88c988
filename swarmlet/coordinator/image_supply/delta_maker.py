"""Makes the deltas between two versions of an image, and stores them as files for nodes. Blocks.

The layers are unpacked into temporary files, so any size needs about 100 MB of memory beside the file cache.
"""

from __future__ import annotations

import tempfile
import threading
from collections.abc import Iterable, Iterator
from functools import partial
from typing import IO, Final

from swarmlet import _native
from swarmlet.coordinator.content_store import Content
from swarmlet.coordinator.image_supply.delta_rules import Comparison
from swarmlet.coordinator.image_supply.stored_images import StoredLayer, unpack_layer
from swarmlet.link import deltas
from swarmlet.link.stream_messages import Delta, Layer, Offer
from swarmlet.model.digest import sha256, sha256_of_file

#: A layer whose blocks keep more of its bytes than this has too little in common with the old ones.
_MOST_KEPT: Final = 0.9


class DeltaMaker:
    """Works on the files of ``content``, until ``stopping`` is set."""

    def __init__(self, content: Content, stopping: threading.Event) -> None:
        self._content, self._stopping = content, stopping

    def make(self, comparison: Comparison) -> Offer:
        """Return deltas for those new layers that they make smaller, with the old layers that they need.

        Raises:
            OSError: A layer is no longer stored, or the disk is too full.
            ValueError: A layer cannot be unpacked.
        """
        with self._open_draft() as joined:
            old = []
            for layer in comparison.old:
                start = joined.tell()
                self._write(joined, self._unpack(layer))
                old.append(Layer(layer.digest, joined.tell() - start, layer.size))
            encoder = _native.DeltaEncoder(joined.fileno())
        made = tuple(filter(None, (self._make_delta(encoder, layer) for layer in comparison.new)))
        saving = sum(delta.layer.packed - delta.size for delta in made)
        return Offer(old_layers=tuple(old), deltas=made) if saving >= comparison.least_saving else Offer()

    def _make_delta(self, encoder: _native.DeltaEncoder, layer: StoredLayer) -> Delta | None:
        sizes: list[int] = []

        def encode(piece: bytes) -> bytes:
            sizes.append(len(piece))
            return deltas.encode_block(encoder, piece)

        with self._open_draft() as blocks, self._open_draft() as packed:
            self._write(blocks, map(encode, self._unpack(layer)))
            if (kept := blocks.tell()) > _MOST_KEPT * sum(sizes):
                return None
            self._write(packed, deltas.pack(_read_again(blocks), kept))
            if (size := packed.tell()) >= layer.size:
                return None
            packed.seek(0)
            digest = sha256_of_file(packed).hexdigest()
            self._content.add_whole(digest, size, _read_again(packed))
        return Delta(Layer(layer.digest, sum(sizes), layer.size), digest, size)

    def _unpack(self, layer: StoredLayer) -> Iterator[bytes]:
        """Yield the plain archive of a layer in blocks, and check its digest in the end."""
        found = sha256()
        for piece in unpack_layer(self._content, layer.file, _native.DELTA_BLOCK):
            found.update(piece)
            yield piece
        if found.hexdigest() != layer.digest:
            raise ValueError(f"the layer {layer.file[:12]} is not the one that its image names")

    def _open_draft(self) -> IO[bytes]:
        return tempfile.TemporaryFile(dir=self._content.directory)

    def _write(self, file: IO[bytes], pieces: Iterable[bytes]) -> None:
        for piece in pieces:
            if self._stopping.is_set():
                raise InterruptedError("the coordinator stops")
            self._content.check_room(len(piece))
            file.write(piece)
        file.flush()


def _read_again(file: IO[bytes]) -> Iterator[bytes]:
    file.seek(0)
    return iter(partial(file.read, _native.DELTA_BLOCK), b"")
