"""Reads tar archives of others with bounded memory: ``tarfile`` alone believes every length in a header."""

from __future__ import annotations

import tarfile
from collections.abc import Iterator
from typing import Any, Final

#: Most bytes of the headers of one entry: its long names, extended attributes and list of holes.
MOST_HEADER_BYTES: Final = 1024 * 1024
#: Most settings that hold for all entries of an archive.
_MOST_SETTINGS: Final = 100
_TOO_LONG: Final = f"the headers of an entry have more than {MOST_HEADER_BYTES >> 20} MiB"


class _Headers:
    """Reads the headers of one entry from a file, and refuses too many bytes before it reads them."""

    def __init__(self, file: Any) -> None:
        self._file, self._left = file, MOST_HEADER_BYTES
        self.seek, self.tell = file.seek, file.tell

    def read(self, size: int) -> bytes:
        if not 0 <= size <= self._left:
            raise tarfile.ReadError(_TOO_LONG)
        self._left -= size
        data: bytes = self._file.read(size)
        return data


class BoundedTar(tarfile.TarFile):
    """An archive that is read once from its beginning, and keeps no entry but the last one.

    Open it as ``BoundedTar.open(fileobj=file, mode="r|")``; not with ``r|*``, which unpacks without a bound.
    """

    members: list[tarfile.TarInfo]

    def next(self) -> tarfile.TarInfo | None:
        """Return the next entry; ``None`` at the end.

        Raises:
            tarfile.ReadError: Its headers are damaged or too long.
        """
        file: Any = self.fileobj
        self.fileobj = _Headers(file)  # type: ignore[assignment]
        try:
            member = super().next()
        except RecursionError:
            raise tarfile.ReadError("an entry has too many headers") from None
        except (ValueError, OverflowError, IndexError):
            raise tarfile.ReadError("a header is damaged") from None
        finally:
            self.fileobj = file
        self.members.clear()
        settings = self.pax_headers
        if (
            len(settings) > _MOST_SETTINGS
            or sum(map(len, (*settings, *settings.values()))) > MOST_HEADER_BYTES
        ):
            raise tarfile.ReadError(_TOO_LONG)
        if member is not None and member.size < 0:
            raise tarfile.ReadError("a header is damaged")
        return member

    def __iter__(self) -> Iterator[tarfile.TarInfo]:
        """Yield the entries that are left."""
        return iter(self.next, None)
