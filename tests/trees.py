"""Random directory trees with all that a file can have, and a description by which two are compared."""

# ruff: noqa: PTH101, PTH102, PTH115, PTH123, PTH211 - names are bytes
from __future__ import annotations

import contextlib
import errno
import hashlib
import os
import random
import stat
import struct
import tarfile
from pathlib import Path
from typing import NamedTuple

from hypothesis import strategies as st

#: What  setcap cap_net_raw=ep  writes.
CAPABILITY = struct.pack("<5I", 0x02000001, 1 << 13, 0, 0, 0)
_PAGE = 4096


class Node(NamedTuple):
    """A file; ``among`` chooses its directory, and the file of a hard link. ``pages`` have data or zeros."""

    kind: str
    name: bytes
    among: int
    mode: int
    owner: tuple[int, int]
    mtime_ns: int
    attributes: dict[bytes, bytes]
    reader: int | None
    pages: dict[int, bool]
    tail: int


def access_list(uid: int) -> bytes:
    """Return what  setfacl -m u:UID:r  writes."""
    entries = ((1, 7, -1), (2, 4, uid), (4, 5, -1), (16, 5, -1), (32, 0, -1))
    return struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)


def trees(*, least: int = 0, most: int = 12) -> st.SearchStrategy[list[Node]]:
    """Return the strategy for the files of a tree; the first one describes its top."""
    names = st.binary(min_size=1, max_size=8) | st.sampled_from([b"n" * 200, "größe\n-".encode()])
    ids = st.sampled_from([0, 70, 1000, 65534])
    node = st.builds(
        Node,
        st.sampled_from(["file", "file", "file", "folder", "symlink", "hard link", "pipe", "socket"]),
        names.map(lambda name: name.replace(b"/", b"_").replace(b"\0", b"_")),
        st.integers(0, 99),
        st.integers(0, 0o7777),
        st.tuples(ids, ids),
        st.integers(-(10**18), 2 * 10**18),
        st.dictionaries(st.sampled_from([b"user.a", b"user.b=%3D", b"user.\xff"]), st.binary(max_size=300)),
        st.none() | ids,
        st.dictionaries(st.integers(0, 200), st.booleans(), max_size=6),
        st.sampled_from([0, 1, 5000, 900_000]),
    )
    return st.lists(node, min_size=1 + least, max_size=1 + most)


def create_tree(
    nodes: list[Node], top: Path, *, owner: tuple[int, int] | None = None, first_id: int = 0
) -> None:
    """Create a tree; all gets one ``owner`` if there is one, else ids are counted from ``first_id``."""
    top.mkdir(exist_ok=True)
    made = {os.fsencode(top): nodes[0]._replace(kind="folder", mode=nodes[0].mode | 0o777)}
    for number, node in enumerate(nodes[1:]):
        folders = [path for path, other in made.items() if other.kind == "folder" and len(path) < 2000]
        files = [path for path, other in made.items() if other.kind != "folder"]
        path = b"%s/%d%s" % (folders[node.among % len(folders)], number, node.name)
        if node.kind == "hard link":
            if files:
                os.link(files[node.among % len(files)], path, follow_symlinks=False)
            continue
        _create(node, path)
        made[path] = node
    for path, node in reversed(made.items()):
        _describe(node, path, owner, first_id)


def _create(node: Node, path: bytes) -> None:
    if node.kind == "folder":
        os.mkdir(path)
    elif node.kind == "symlink":
        os.symlink(b"../" + node.name, path)
    elif node.kind != "file":
        os.mknod(path, stat.S_IFIFO if node.kind == "pipe" else stat.S_IFSOCK)
    else:
        with open(path, "xb") as file:
            for page, has_data in sorted(node.pages.items()):
                file.seek(page * _PAGE)
                file.write(random.Random(page).randbytes(_PAGE) if has_data else bytes(_PAGE))
            file.truncate(file.tell() + node.tail)


def _describe(node: Node, path: bytes, owner: tuple[int, int] | None, first_id: int) -> None:
    is_root = os.geteuid() == 0
    if is_root:
        os.chown(
            path,
            *owner or (first_id + 1 + one if first_id else one for one in node.owner),
            follow_symlinks=False,
        )
    if node.kind in {"file", "folder"}:
        for name, value in node.attributes.items():
            os.setxattr(path, name, value)
    if node.kind != "symlink":
        if node.reader is not None:
            listed = access_list(first_id + 1 + node.reader % 2000)
            for name in ("access", "default") if node.kind == "folder" else ("access",):
                os.setxattr(path, f"system.posix_acl_{name}", listed)
        os.chmod(path, node.mode if is_root else node.mode | 0o700)
    if node.kind == "file" and node.tail == 1 and is_root and owner is None and not first_id:
        os.setxattr(path, "security.capability", CAPABILITY)
    os.utime(path, ns=(0, node.mtime_ns), follow_symlinks=False)


def described(top: Path, *, owners: bool = True) -> dict[bytes, dict[str, object]]:
    """Return all that a copy must keep of each file of a tree, by its path."""
    root, found, names = os.fsencode(top), {}, {}
    paths = [root, *(folder + b"/" + name for folder, some, more in os.walk(root) for name in (*some, *more))]
    for path in sorted(paths):
        status, own = os.lstat(path), path[len(root) :]
        found[own] = {
            "mode": oct(status.st_mode),
            "owner": (status.st_uid, status.st_gid) if owners else None,
            "time": status.st_mtime_ns,
            "first name": names.setdefault(status.st_ino, own),
            "link": os.readlink(path) if stat.S_ISLNK(status.st_mode) else None,
            "content": (status.st_size, _data_of(path)) if stat.S_ISREG(status.st_mode) else None,
            "attributes": {
                name: os.getxattr(path, name, follow_symlinks=False)
                for name in os.listxattr(path, follow_symlinks=False)
                if name != "user.swarmlet.volume"
            },
        }
    return found


def _data_of(path: bytes) -> list[tuple[int, int, str]]:
    """Return start, end and digest of each range between the holes of a file."""
    ranges, end = [], 0
    with contextlib.closing(open(path, "rb", buffering=0)) as file:
        while True:
            try:
                start = file.seek(end, os.SEEK_DATA)
            except OSError as failure:
                assert failure.errno == errno.ENXIO  # noqa: PT017 - the end of its data
                return ranges
            end = file.seek(start, os.SEEK_HOLE)
            ranges.append(
                (start, end, hashlib.sha256(os.pread(file.fileno(), end - start, start)).hexdigest())
            )


def unpack(archive: tarfile.TarFile, place: Path, *names: str) -> None:
    """Unpack an archive of the tests, or some files of it. Debian 12's Python has no filters for that."""
    archive.extraction_filter = getattr(tarfile, "data_filter", None)
    archive.extractall(place, [*map(archive.getmember, names)] or None)  # noqa: S202
