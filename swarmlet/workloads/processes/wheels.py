"""Unpacks Python packages into an unused directory. Blocks on the disk.

No file of a wheel is written outside the directory, and none is larger than the wheel announces.
"""

from __future__ import annotations

import posixpath
import shutil
import zipfile
import zlib
from pathlib import Path
from typing import Final

from swarmlet.errors import Code, error

#: Parts of a wheel that belong beside its packages; other parts are commands and headers, which are not used.
_BESIDE: Final = frozenset({"purelib", "platlib", "data"})
#: A wheel may grow to this many times its size when it is unpacked, and always to this many bytes.
MOST_GROWTH: Final = 100
ALWAYS_BYTES: Final = 64 * 1024 * 1024


def unpack(wheel: Path, name: str, directory: Path) -> None:
    """Unpack the packages of a wheel into ``directory``, which may have other packages.

    Args:
        wheel: The path of the wheel.
        name: The name of the wheel, for errors.
        directory: The directory for ``import``.

    Raises:
        SwarmletError: ``SWL-532`` it is no wheel.
        OSError: The disk cannot be read or written.
    """
    try:
        with zipfile.ZipFile(wheel) as archive:
            _check_size(archive.infolist(), wheel.stat().st_size)
            for entry in archive.infolist():
                place = place_of(entry.filename)
                if place is not None:
                    _write(archive, entry, directory / place)
    except (zipfile.BadZipFile, zlib.error, EOFError, ValueError, NotImplementedError, RuntimeError) as fault:
        raise error(Code.WHEEL_DAMAGED, name=name, detail=str(fault) or "the wheel is damaged") from None


def _check_size(entries: list[zipfile.ZipInfo], packed: int) -> None:
    """Raise ``ValueError`` for a wheel that would fill the disk; no entry is read beyond its stated size."""
    unpacked = sum(entry.file_size for entry in entries)
    if unpacked > max(ALWAYS_BYTES, MOST_GROWTH * packed):
        raise ValueError(
            f"the wheel would unpack to {unpacked} bytes, more than {MOST_GROWTH} times its size"
        )


def place_of(name: str) -> str | None:
    """Return the path for a file of a wheel; ``None`` for a folder, and for files that are not imported.

    Raises:
        ValueError: The file would lie outside the directory.
    """
    parts = name.split("/")
    if parts[-1] == "":
        return None
    if {"", ".", ".."} & {*parts} or "\0" in name:
        raise ValueError(f"{name[:80]} would be extracted outside the directory")
    if parts[0].endswith(".data"):
        return posixpath.join(*parts[2:]) if len(parts) > 2 and parts[1] in _BESIDE else None
    return name


def _write(archive: zipfile.ZipFile, entry: zipfile.ZipInfo, target: Path) -> None:
    _make(target.parent)
    with archive.open(entry) as content, target.open("wb") as file:
        shutil.copyfileobj(content, file, 64 * 1024)
    target.chmod(0o755 if (entry.external_attr >> 16) & 0o111 else 0o644)


def _make(folder: Path) -> None:
    if not folder.is_dir():
        _make(folder.parent)
        folder.mkdir()
        folder.chmod(0o755)  # whatever the umask says: workloads have users of their own
