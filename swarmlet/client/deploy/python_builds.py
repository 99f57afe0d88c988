"""Keeps standalone builds of Python on this machine for nodes: downloaded at their first use, or added.

They are the builds of python-build-standalone: a tar archive with ``python/bin/python3``, for glibc.
"""

from __future__ import annotations

import contextlib
import functools
import itertools
import os
import re
import shutil
import tarfile
import tempfile
import zlib
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import IO, Final

from msgspec.structs import replace

from swarmlet.client.folder_archive import refuse_special
from swarmlet.client.uploads import Local, look
from swarmlet.errors import Code, SwarmletError, error, usage_error
from swarmlet.model.digest import sha256
from swarmlet.model.responses import View
from swarmlet.model.tar_limits import BoundedTar
from swarmlet.system import glibc, portable

RELEASES = "https://github.com/astral-sh/python-build-standalone/releases/download"
_RELEASE: Final = "20261211"
_PATCHES: Final = {"3.11": 18, "3.12": 16, "3.13": 18, "3.14": 11, "3.15": 3}
_TARGETS: Final = {
    "x86_64": "x86_64-unknown-linux-gnu",
    "aarch64": "aarch64-unknown-linux-gnu",
    "armv7l": "armv7-unknown-linux-gnueabihf",
}
#: The SHA-256 of each build of that release, as uv lists them.
DIGESTS: Final = {
    ("3.11", "x86_64"): "b1b490d2bd4345cf064f50dbaca19ada9a98b226beb8f3c2a17d39196c1e080a",
    ("3.11", "aarch64"): "630da9792f196ded530f8a4f97155e703f6eac6f116938e02857eaa90107123e",
    ("3.11", "armv7l"): "1cc793a402d8ed4df2c2949d661a8f9da93c7d489feb08394b3c81d7b9080634",
    ("3.12", "x86_64"): "cd332a11067f6b347839bc5f88a350b0bc00437a1e1db7629d66e03a7d4fba56",
    ("3.12", "aarch64"): "f6ef16a71467610f47734e0621aaf4e7d3ea14e8000ca62999e43a02e25065a0",
    ("3.12", "armv7l"): "d3d26c3689c47ee467ca8f7eb2c77db5f2ac9728f9685705f0a8c40d1dc488d4",
    ("3.13", "x86_64"): "611aa9224aa2888f72cb561e68938a16fd6fdfef92a2bbdaee439adf54b61dca",
    ("3.13", "aarch64"): "6e0b9d535850b27141d953ebeec44a92e6bef5fe4e72987b14527e4942b1e6f9",
    ("3.13", "armv7l"): "80f22d9f5009648189c6d145747976d562fb3e2805878648ae3d85ed517eca77",
    ("3.14", "x86_64"): "aaa35bdf0d0e1319bebdeb87b480c990ad47aecf3d76ac20bcfcb4f482907aaa",
    ("3.14", "aarch64"): "e3f52f9be7062b915c5c45d3d7f91dd757f3e28c9ad4e76d19f8fc75b0c8797e",
    ("3.14", "armv7l"): "5148957f88c509af49852d85174c2378d7c40cfcb7b231fed348ce570a57bafc",
    ("3.15", "x86_64"): "9df18f1211e53504f276e17c4f5a4d833ab1a7d18dc33ca61d26cdfeb8d1ded1",
    ("3.15", "aarch64"): "a2d8699488b6f03face872573a678039f2cf71c87261fe22cbeba82fecf72f27",
    ("3.15", "armv7l"): "ee48ae6e595fa86a12d7d67494fee209002bad47dc0d3c88f19d28e3c69de689",
}
#: What a build may unpack to.
_MOST_BYTES, _MOST_FILES = 2 * 10**9, 100_000
_SILENCE_S: Final = 30.0
_STORED: Final = re.compile(r"cpython-(3\.\d{1,3})-(\w+)\.tar\.gz")
_PROGRAM: Final = re.compile(r"(?:\./)?python/bin/python(3\.\d{1,3})")
#: A program names its loader within these first bytes.
_HEAD_BYTES: Final = 1024 * 1024


class BuildView(View, frozen=True, kw_only=True):
    """A build that this machine has."""

    version: str
    processor: str
    size: int
    path: str


class BuildList(View, frozen=True, kw_only=True):
    """The builds that this machine has."""

    items: tuple[BuildView, ...]


def stored() -> BuildList:
    """Return the builds that were added or downloaded."""
    files = ((_STORED.fullmatch(file.name), file) for file in sorted(_directory().glob("cpython-*")))
    return BuildList(items=tuple(_view(match[1], match[2]) for match, _ in files if match))


def versions(processor: str) -> set[str]:
    """Return the versions that can be had for a processor: those that are here, and the published ones."""
    here = ((build.version, build.processor) for build in stored().items)
    return {version for version, made_for in (*here, *DIGESTS) if made_for == processor}


def patch(version: str, processor: str) -> int:
    """Return the third number of a build's version: that of the one here, else of the published one."""
    path = _path(version, processor)
    found = _patch_in(path, path.stat().st_mtime_ns) if path.is_file() else None
    return _PATCHES.get(version, 0) if found is None else found


@functools.cache
def _patch_in(file: Path, _changed_ns: int) -> int | None:
    with (
        contextlib.suppress(OSError, tarfile.TarError, EOFError, zlib.error),
        BoundedTar.open(file, "r:gz") as archive,
    ):
        for member in itertools.islice(archive, _MOST_FILES):
            if member.name.endswith("/patchlevel.h") and (header := archive.extractfile(member)):
                found = re.search(rb"PY_MICRO_VERSION\s+(\d{1,3})", header.read(_HEAD_BYTES))
                return found and int(found[1])
    return None


def get(version: str, processor: str, say: Callable[[str], None]) -> Local:
    """Return a build for an upload; download it if it is not here.

    Raises:
        SwarmletError: ``SWL-406`` when it cannot be downloaded.
    """
    path = _path(version, processor)
    if not path.is_file():
        say(f"downloading Python {version} for {processor}")
        _download(version, processor)
    local = look(path, path.name)
    request = replace(
        local.request, executable=False, unpack=True, most_bytes=_MOST_BYTES, most_files=_MOST_FILES
    )
    return local._replace(request=request)


def add(file: Path) -> BuildView:
    """Keep a copy of a build, in place of an earlier one of its version and processor.

    Raises:
        SwarmletError: ``SWL-400`` when the file is no such build, or cannot be copied.
    """
    try:
        refuse_special(file)
        version, processor = _identify(file)
        with file.open("rb") as source, _storing(_path(version, processor)) as target:
            shutil.copyfileobj(source, target)
    except (tarfile.TarError, EOFError, zlib.error):
        raise _no_build(file, "it is not a .tar.gz archive, or it is truncated") from None
    except OSError as failure:
        detail = f"{failure.filename or file}: {(failure.strerror or str(failure)).lower()}"
        raise usage_error(detail, f"specify a readable file; it will be copied to {_directory()}") from None
    return _view(version, processor)


def address(version: str, processor: str) -> str:
    """Return the URL of a published build. Pure."""
    name = f"cpython-{version}.{_PATCHES[version]}%2B{_RELEASE}-{_TARGETS[processor]}"
    return f"{RELEASES}/{_RELEASE}/{name}-install_only_stripped.tar.gz"


def _identify(file: Path) -> tuple[str, str]:
    """Return the version and the processor of a build, by its program; read all, to find damage."""
    version, head, size = "", b"", 0
    with BoundedTar.open(file, "r:gz") as archive:
        for count, member in enumerate(archive, 1):
            size += member.size
            if size > _MOST_BYTES or count > _MOST_FILES:
                raise _no_build(
                    file,
                    f"the archive has more than {_MOST_FILES} files, or is larger than "
                    f"{_MOST_BYTES // 10**9} GB",
                )
            named = _PROGRAM.fullmatch(member.name)
            if named and member.isfile() and (program := archive.extractfile(member)):
                version, head = named[1], program.read(_HEAD_BYTES)
    if not version:
        raise _no_build(file, "the archive does not contain python/bin/python3.N")
    for processor, loader in glibc.LOADERS.items():
        if head.startswith(b"\x7fELF") and loader.encode() in head:
            return version, processor
    raise _no_build(
        file, f"the Python in the archive is not built for Linux with glibc on {', '.join(glibc.LOADERS)}"
    )


def _download(version: str, processor: str) -> None:
    import http.client  # noqa: PLC0415 - once for each build
    import urllib.request  # noqa: PLC0415 - likewise

    url = address(version, processor)
    try:
        with (
            urllib.request.urlopen(url, timeout=_SILENCE_S) as answer,  # noqa: S310 - the address is ours
            _storing(_path(version, processor)) as target,
        ):
            _copy_checked(answer, target, DIGESTS[version, processor])
    except (OSError, http.client.HTTPException) as failure:
        why = getattr(failure, "reason", failure)
        detail = (
            f"Python {version} for {processor} cannot be downloaded ({getattr(why, 'strerror', '') or why})"
        )
        hint = f"download {url} yourself, then run  stratoswarm python add FILE"
        raise error(Code.NO_PACKAGES, detail=detail, hint=hint) from None


def _copy_checked(source: IO[bytes], target: IO[bytes], expected: str) -> None:
    """Copy a file, or raise ``OSError`` if its SHA-256 is not the expected one."""
    digest = sha256()
    while target.tell() < _MOST_BYTES and (piece := source.read(1024 * 1024)):
        digest.update(piece)
        target.write(piece)
    if digest.hexdigest() != expected:
        raise OSError("the download has the wrong SHA-256")


@contextlib.contextmanager
def _storing(path: Path) -> Iterator[IO[bytes]]:
    """Yield a file that takes the place of ``path`` once it is whole."""
    path.parent.mkdir(parents=True, exist_ok=True)
    descriptor, name = tempfile.mkstemp(dir=path.parent)
    try:
        with os.fdopen(descriptor, "wb") as file:
            yield file
            file.flush()
            os.fsync(descriptor)
        Path(name).replace(path)
    finally:
        Path(name).unlink(missing_ok=True)


def _no_build(file: Path, why: str) -> SwarmletError:
    hint = f"use an archive such as {address('3.13', 'x86_64')}"
    return usage_error(f"{file} is not a standalone build of Python: {why}", hint)


def _view(version: str, processor: str) -> BuildView:
    path = _path(version, processor)
    return BuildView(version=version, processor=processor, size=path.stat().st_size, path=str(path))


def _path(version: str, processor: str) -> Path:
    return _directory() / f"cpython-{version}-{processor}.tar.gz"


def _directory() -> Path:
    return Path(portable.data_home(), "stratoswarm", "python")
