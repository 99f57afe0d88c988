"""Makes a one-file program from an image: its launcher, and behind that an archive of what it starts.

Usage: program.py IMAGE VERSION OUT, where ``docker save`` wrote IMAGE. ``launcher/archive.c`` reads the
archive. The shell and the authorities of the image stay out, since a device has its own.
"""

from __future__ import annotations

import copy
import hashlib
import io
import struct
import sys
import tarfile
import zipfile
import zlib
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import NamedTuple

from layers import layers

#: The most bytes of each program.
BUDGETS = {"swarmlet": 11_500_000, "stratoswarm": 25_000_000}
MARK = b"swarmlet-payload:"
#: As in ``launcher/``: the bytes of the mark with its text, of an entry's head, and of the loader's path.
DESCRIPTION_BYTES, HEAD_BYTES, LOADER_BYTES = 192, 256, 1024
PYTHON = "bin/python3"
_LOADED_AT_START = {"lib/python313.zip", "lib/swarmlet/app.zip", "lib/swarmlet/packages.zip"}
_PT_INTERP = 3


class Entry(NamedTuple):
    """A file, a link (``content`` is its target) or a directory, by its kind in the archive."""

    kind: str
    content: bytes = b""


def entries_of(tars: Iterable[bytes]) -> dict[str, Entry]:
    """Return everything in the layers of an image, by its path."""
    entries = {}
    for tar in tars:
        with tarfile.open(fileobj=io.BytesIO(tar)) as archive:
            for member in archive:
                path = member.name.removeprefix("./")
                if member.issym():
                    entries[path] = Entry("l", member.linkname.encode())
                elif member.isdir():
                    entries[path] = Entry("d")
                elif file := archive.extractfile(member):
                    entries[path] = Entry("x" if member.mode & 0o100 else "f", file.read())
    return entries


def payload_of(image: Mapping[str, Entry]) -> dict[str, Entry]:
    """Return what a program unpacks: the interpreter, its C library and the libraries of ``usr/``."""
    payload = {
        path.removeprefix("usr/"): entry
        for path, entry in image.items()
        if path.startswith(("usr/lib", "usr/share"))
    }
    payload["lib/libc.so"] = next(entry for path, entry in image.items() if path.startswith("lib/ld-musl-"))
    payload["bin"] = Entry("d")
    payload[PYTHON] = Entry("i", with_loader_behind(image[f"usr/{PYTHON}"].content))
    for path in payload.keys() & _LOADED_AT_START:
        payload[path] = Entry("f", stored(payload[path].content))
    return payload


def stored(archive: bytes) -> bytes:
    """Return a zip without its compression, which costs a tenth of each start; the payload has its own."""
    plain = io.BytesIO()
    with zipfile.ZipFile(io.BytesIO(archive)) as source, zipfile.ZipFile(plain, "w") as target:
        for entry in source.infolist():
            target.writestr(copy.copy(entry), source.read(entry), zipfile.ZIP_STORED)
    return plain.getvalue()


def with_loader_behind(elf: bytes) -> bytes:
    """Return a program whose loader the kernel finds by a path that is still to be appended to the file."""
    is_wide = elf[4] == 2
    word = "<Q" if is_wide else "<I"
    (table,) = struct.unpack_from(word, elf, 32 if is_wide else 28)
    size, count = struct.unpack_from("<HH", elf, 54 if is_wide else 42)
    headers = range(table, table + size * count, size)
    header = next(at for at in headers if struct.unpack_from("<I", elf, at)[0] == _PT_INTERP)
    changed = bytearray(elf)
    struct.pack_into(word, changed, header + (8 if is_wide else 4), len(elf))  # p_offset
    struct.pack_into(word, changed, header + (32 if is_wide else 16), LOADER_BYTES)  # p_filesz
    return bytes(changed)


def _pieces(payload: Mapping[str, Entry]) -> Iterator[bytes]:
    ordered = sorted(payload.items())
    again = [(path, entry) for path, entry in reversed(ordered) if entry.kind == "d"]
    for path, (kind, content) in (*ordered, *again, (".", Entry("."))):
        head = f"{kind} {len(content)} {path}".encode("ascii")
        if len(head) >= HEAD_BYTES or " " in path:
            raise ValueError(f"the launcher cannot read the path {path}")
        yield head.ljust(HEAD_BYTES, b"\0") + content


def program(launcher: bytes, payload: Mapping[str, Entry], name: str, level: int = 9) -> bytes:
    """Return a one-file program; ``name`` is program and version, as ``swarmlet-0.2.0``."""
    plain = b"".join(_pieces(payload))
    archive = zlib.compress(plain, level)
    directory = f"{name}-{hashlib.sha256(archive).hexdigest()[:12]}"
    text = MARK + f"{directory} {len(launcher)} {len(archive)} {len(plain)} {zlib.crc32(archive)}".encode()
    empty = MARK.ljust(DESCRIPTION_BYTES, b"\0")
    if launcher.count(empty) != 1:
        raise ValueError("the launcher has no place for the description of its archive")
    return launcher.replace(empty, text.ljust(DESCRIPTION_BYTES, b"\0")) + archive


def main(image_file: Path, version: str, out: Path) -> None:
    """Write the program of an image, unless it is over its budget."""
    image = entries_of(layers(image_file))
    name = next(name for name in BUDGETS if name in image)
    content = program(image[name].content, payload_of(image), f"{name}-{version}")
    size = f"{out.name}: {len(content) / 1e6:.2f} MB of at most {BUDGETS[name] / 1e6:g}"
    if len(content) > BUDGETS[name]:
        sys.exit(f"programs: {size}")
    out.write_bytes(content)
    out.chmod(0o755)
    print(f"programs: {size}")


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2], Path(sys.argv[3]))
