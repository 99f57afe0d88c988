"""Finds out what the stored layers of images unpack to, one layer at a time on a thread of its own."""

from __future__ import annotations

from collections.abc import Container
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Final, NamedTuple

from swarmlet.coordinator.content_store import Content
from swarmlet.coordinator.image_supply.stored_images import unpack_layer
from swarmlet.model.digest import sha256

_PIECE: Final = 1024 * 1024


class Unpacked(NamedTuple):
    """The SHA-256 in hex, and the bytes, of a layer without its compression."""

    digest: str
    size: int


class LayerChecks:
    """Remembers the results while the coordinator runs: a digest always stands for the same bytes."""

    def __init__(self) -> None:
        self._checks: dict[str, Future[Unpacked | None]] = {}
        self._thread = ThreadPoolExecutor(1, thread_name_prefix="layers")
        self._is_closed = False

    def check(self, content: Content, digest: str) -> Future[Unpacked | None]:
        """Begin to unpack a stored layer, unless that was done; the result is ``None`` if it is no gzip."""
        if digest not in self._checks:
            self._checks[digest] = self._thread.submit(self._unpack, content, digest)
        return self._checks[digest]

    def keep_only(self, digests: Container[str]) -> None:
        """Forget the results of all other layers."""
        self._checks = {digest: check for digest, check in self._checks.items() if digest in digests}

    def close(self) -> None:
        """Give up all checks, so that the process can end at once."""
        self._is_closed = True
        self._thread.shutdown(wait=False, cancel_futures=True)

    def _unpack(self, content: Content, digest: str) -> Unpacked | None:
        plain, size = sha256(), 0
        try:
            for piece in unpack_layer(content, digest, _PIECE):
                if self._is_closed:
                    return None
                plain.update(piece)
                size += len(piece)
        except (OSError, ValueError):
            return None
        return None if plain.hexdigest() == digest else Unpacked(plain.hexdigest(), size)
