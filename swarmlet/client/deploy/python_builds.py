"""Keeps standalone builds of Python on this machine for nodes: downloaded at their first use, or added.

They are the builds of python-build-standalone: a tar archive with ``python/bin/python3``, for glibc.
"""

from __future__ import annotations

import contextlib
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
_RELEASE: Final = "20260814"
_PATCHES: Final = {"3.11": 16, "3.12": 14, "3.13": 15, "3.14": 7}
_TARGETS: Final = {
    "x86_64": "x86_64-unknown-linux-gnu",
    "aarch64": "aarch64-unknown-linux-gnu",
    "armv7l": "armv7-unknown-linux-gnueabihf",
}
#: The SHA-256 of each build of that release, as uv lists them.
DIGESTS: Final = {
    ("3.11", "x86_64"): "3b437f08720d3ddd9c1904532476ec9fb373e800d1598c72c907dd6d5f29b79b",
    ("3.11", "aarch64"): "6a250f5c9326eebaa528d5d132cd66ebd1d7540cf45ac703f19e13f41d1be9b6",
    ("3.11", "armv7l"): "3fbb644c23bc316446782f99c809347e6de349a66683013f1ed604ee8935e6d5",
    ("3.12", "x86_64"): "5acfa3e9ba26b51ae161c83aff278da915b590d22373a424b2ba55b8afe91fcc",
    ("3.12", "aarch64"): "2d8e17dfd732102cfeb18e0e1fa6769b24caa034e159981129590fe409c7157a",
    ("3.12", "armv7l"): "d06354ba044efacf6f0a6de3293ca6e5b0ca00c92526919b1aeb6ad0dbb64c43",
    ("3.13", "x86_64"): "aaca2af2ab4d7b68a712660d1334c0cfd5ec13c0312ccd30c29122d8d0342320",
    ("3.13", "aarch64"): "985efd78c1c6521b379f7c64c2a25e6a1130f07441d1af8be441aa05260886aa",
    ("3.13", "armv7l"): "a7878dae5568744a3834e3aa9b099745811b84d6343a3b5bb79535173dc0a066",
    ("3.14", "x86_64"): "cefba034445d2875408d1fd4d5700ae6731563aeb54dcb39fd8164ab5c457533",
    ("3.14", "aarch64"): "86dfb106b303fa6a1991f7da42ced3e11576f777be299b3162e06617b6d22542",
    ("3.14", "armv7l"): "6c9d2888bbee0f3d32aceb9701acd754425cfb5cececc6032280e4018e433faf",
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
        raise _no_build(file, "it is no .tar.gz archive, or it is cut off") from None
    except OSError as failure:
        detail = f"{failure.filename or file}: {(failure.strerror or str(failure)).lower()}"
        raise usage_error(detail, f"name a file that can be read; its copy goes to {_directory()}") from None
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
                raise _no_build(file, f"it has more than {_MOST_FILES} files or {_MOST_BYTES // 10**9} GB")
            named = _PROGRAM.fullmatch(member.name)
            if named and member.isfile() and (program := archive.extractfile(member)):
                version, head = named[1], program.read(_HEAD_BYTES)
    if not version:
        raise _no_build(file, "it has no program python/bin/python3.N")
    for processor, loader in glibc.LOADERS.items():
        if head.startswith(b"\x7fELF") and loader.encode() in head:
            return version, processor
    raise _no_build(file, f"its program is not for Linux with glibc on {', '.join(glibc.LOADERS)}")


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
        hint = f"fetch {url} in another way, then  stratoswarm python add FILE"
        raise error(Code.NO_PACKAGES, detail=detail, hint=hint) from None


def _copy_checked(source: IO[bytes], target: IO[bytes], expected: str) -> None:
    """Copy a file, or raise ``OSError`` if its SHA-256 is not the expected one."""
    digest = sha256()
    while target.tell() < _MOST_BYTES and (piece := source.read(1024 * 1024)):
        digest.update(piece)
        target.write(piece)
    if digest.hexdigest() != expected:
        raise OSError("what came has another SHA-256")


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
    hint = f"take an archive such as {address('3.13', 'x86_64')}"
    return usage_error(f"{file} is no standalone build of Python: {why}", hint)


def _view(version: str, processor: str) -> BuildView:
    path = _path(version, processor)
    return BuildView(version=version, processor=processor, size=path.stat().st_size, path=str(path))


def _path(version: str, processor: str) -> Path:
    return _directory() / f"cpython-{version}-{processor}.tar.gz"


def _directory() -> Path:
    return Path(portable.data_home(), "stratoswarm", "python")
