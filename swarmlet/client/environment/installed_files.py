"""Packs the files of an installed distribution as a wheel, and compares them with a wheel of an index."""

from __future__ import annotations

import base64
import csv
import email
import functools
import os
import re
import zipfile
from collections.abc import Iterable, Iterator, Mapping
from importlib import metadata
from pathlib import Path
from typing import IO, Final, NamedTuple

from swarmlet.client.deploy import wheel_files
from swarmlet.client.environment import plugins
from swarmlet.model.digest import sha256, sha256_of_file

#: What installers add to a description, and what is written anew.
_OF_INSTALLER: Final = frozenset(
    {"INSTALLER", "RECORD", "REQUESTED", "direct_url.json", "uv_build.json", "uv_cache.json"}
)
#: They change packages as they build them, so that only most files are those of the index.
_PACKAGERS: Final = frozenset({"conda", "debian", "rpm", "brew", "nix", "pacman", "spack"})
_COMPILED: Final = re.compile(r"\.(so|pyd|dylib|dll)(\.[\d.]+)?\Z")
#: Modules that builds write, and so differ between two builds of the same source.
_GENERATED: Final = re.compile(r"(\A|/)_*(\w*version\w*|\w*config\w*|distributor_init\w*|build\w*)_*\.py\Z")
#: What the tool that repairs wheels for Windows adds to a module.
_WINDOWS_PATCH: Final = re.compile(
    rb'("""""" *)?# start delvewheel patch.*?# end delvewheel patch', re.DOTALL
)
_IDENTITY: Final = ("Summary", "Author", "Author-email")
_PURE: Final = "py3-none-any"


class Likeness(NamedTuple):
    """How many of a wheel's Python files are installed alike, and the others that no build has written."""

    same: int
    different: tuple[str, ...]


class Files:
    """The files of one installed distribution."""

    def __init__(self, distribution: metadata.Distribution) -> None:
        self._found = distribution
        self._root = str(distribution.locate_file(""))
        self._record = distribution.read_text("RECORD") or ""
        self._wheel = distribution.read_text("WHEEL") or ""
        self.tags = wheel_files.expanded(re.findall(r"^Tag: *(\S+)", self._wheel, re.MULTILINE))
        self.is_editable = plugins.is_editable(distribution)
        #: Whether it was installed from a folder, a repository or a file.
        self.is_direct = distribution.read_text("direct_url.json") is not None
        installer = (distribution.read_text("INSTALLER") or "").strip().lower()
        #: Whether its files are those of a wheel, and not the work of a system's packager.
        self.is_of_wheel = bool(self._record) and installer not in _PACKAGERS and not self._is_of_conda()

    def _is_of_conda(self) -> bool:
        return "/conda/feedstock_root/" in (self._found.read_text("direct_url.json") or "")

    @property
    def is_pure(self) -> bool:
        """Whether it came as a wheel for every platform, or only its description is installed."""
        return self.is_editable or (self.is_of_wheel and any(tag.endswith("-none-any") for tag in self.tags))

    @property
    def version(self) -> str:
        """Its whole version."""
        return self._found.version

    @property
    def is_built_here(self) -> bool:
        """Whether it has the platform of a local build, which PyPI does not accept; piwheels has the rest."""
        return any(tag.endswith(("-linux_x86_64", "-linux_aarch64")) for tag in self.tags)

    def has_description_of(self, wheel: Path) -> bool:
        """Return whether a wheel names the same authors and the same purpose."""
        with zipfile.ZipFile(wheel) as archive:
            names = (one for one in archive.namelist() if re.fullmatch(r"[^/]+\.dist-info/METADATA", one))
            theirs = email.message_from_string(b"".join(map(archive.read, names)).decode(errors="replace"))
        own = self._found.metadata
        return all(_words(own.get_all(key, [])) == _words(theirs.get_all(key, [])) for key in _IDENTITY)

    @functools.cached_property
    def _hashes(self) -> Mapping[str, str]:
        """The recorded hash of each file that belongs into its wheel, by its path."""
        if self._record.strip():
            return _recorded(self._record, is_editable=self.is_editable)
        paths = (file.as_posix() for file in self._found.files or ())
        return {path: "" for path in paths if _belongs(path, is_editable=self.is_editable)}

    def stamp(self) -> str:
        """Return a digest that changes when it is installed anew, or one of its modules is edited."""
        digest = sha256(f"{self._root} {self._found.version} {self._record}".encode(errors="replace"))
        is_pure = self.is_pure
        for path in self._hashes:
            if is_pure or (path.endswith(".py") and "/tests/" not in path):
                try:
                    status = os.stat(f"{self._root}/{path}")  # noqa: PTH116 - thousands of them
                except OSError:
                    continue
                digest.update(b"%d %d," % (status.st_size, status.st_mtime_ns))
        return digest.hexdigest()

    def file_name(self) -> str:
        """Return the name of its wheel; nothing if none can be made."""
        has_modules = any(".dist-info/" not in path for path in self._hashes)
        if self.is_pure or (
            not self.is_of_wheel and has_modules and not any(map(_COMPILED.search, self._hashes))
        ):
            tag = _PURE
        elif self.is_of_wheel and self.tags:
            tag = "-".join(
                ".".join(sorted({*parts}))
                for parts in zip(*(one.split("-") for one in self.tags), strict=True)
            )
        else:
            return ""
        return (
            f"{wheel_files.normal_name(self._found.name).replace('-', '_')}-{self._found.version}-{tag}.whl"
        )

    @property
    def size(self) -> int:
        """The bytes of its files."""
        return sum(file.stat().st_size for file in self._present().values())

    def _present(self) -> dict[str, Path]:
        return {path: file for path in self._hashes if (file := Path(self._root, path)).is_file()}

    def pack(self, wheel: Path) -> None:
        """Write its wheel; the same files always give the same bytes."""
        with zipfile.ZipFile(wheel, "w") as archive:
            for path, data, is_program in self.contents():
                entry = zipfile.ZipInfo(path)
                entry.external_attr = (0o100755 if is_program else 0o100644) << 16
                archive.writestr(entry, data, zipfile.ZIP_DEFLATED)

    def contents(self) -> Iterator[tuple[str, bytes, bool]]:
        """Yield the files of its wheel: the path and the bytes of each, and whether it is a program."""
        own = self._present()
        described = next((path.partition("/")[0] for path in own if ".dist-info/METADATA" in path), "")
        texts = {} if described else plugins.description(self._found)
        folder = described or next(iter(texts)).partition("/")[0]
        tags = "".join(f"Tag: {tag}\n" for tag in sorted(wheel_files.name_of(self.file_name()).tags))
        texts[f"{folder}/WHEEL"] = f"Wheel-Version: 1.0\nRoot-Is-Purelib: true\n{tags}"
        paths = sorted({*own, *texts, f"{folder}/RECORD"})
        texts[f"{folder}/RECORD"] = "".join(f'"{path}",,\n' for path in paths)
        for path in paths:
            is_program = path in own and os.name == "posix" and bool(own[path].stat().st_mode & 0o100)
            yield path, texts[path].encode() if path in texts else own[path].read_bytes(), is_program

    def is_exactly(self, wheel: Path) -> bool:
        """Return whether it was installed from a wheel with these files, and no module was edited since."""
        with zipfile.ZipFile(wheel) as archive:
            entries = dict(_installed_paths(archive))
            if {path for path in self._hashes if path.endswith(".py")} - entries.keys():
                return False
            for path, entry in entries.items():
                file, recorded = Path(self._root, path), self._hashes.get(path)
                if recorded is None:
                    return False
                if file.is_file() and (path.endswith(".py") or not recorded.startswith("sha256=")):
                    recorded = _hash_of(file.open("rb"))
                if recorded.rstrip("=") != _hash_of(archive.open(entry)):
                    return False
        return True

    def likeness(self, wheel: Path) -> Likeness:
        """Compare its Python files with those of a wheel that is another build."""
        same, different = 0, []
        with zipfile.ZipFile(wheel) as archive:
            for path, entry in _installed_paths(archive):
                if not path.endswith(".py") or _GENERATED.search(path) or "/tests/" in path:
                    continue
                file = Path(self._root, path)
                if file.is_file() and _lines(file.read_bytes()) == _lines(archive.read(entry)):
                    same += 1
                else:
                    different.append(path)
        return Likeness(same, tuple(different))


def _lines(module: bytes) -> list[bytes]:
    return [*filter(None, _WINDOWS_PATCH.sub(b"", module).splitlines())]


def _words(values: Iterable[str]) -> list[str]:
    return " ".join(values).split()


@functools.lru_cache(maxsize=512)
def _recorded(record: str, *, is_editable: bool) -> Mapping[str, str]:
    rows = (row for row in csv.reader(record.splitlines()) if row)
    return {row[0]: "".join(row[1:2]) for row in rows if _belongs(row[0], is_editable=is_editable)}


def _belongs(path: str, *, is_editable: bool) -> bool:
    first, _, rest = path.partition("/")
    if first.endswith(".dist-info"):
        return rest not in _OF_INSTALLER
    is_outside = first in {"", ".."} or first.endswith((":", ".egg-info"))
    is_link = first.endswith(".pth") or first.startswith(("__editable__", "_editable"))
    return not (is_outside or "__pycache__/" in path or (is_editable and is_link))


def _installed_paths(archive: zipfile.ZipFile) -> Iterator[tuple[str, zipfile.ZipInfo]]:
    """Yield the files of a wheel that are installed beside modules, each with its path there."""
    for entry in archive.infolist():
        first, *rest = entry.filename.split("/")
        if entry.is_dir() or first.endswith(".dist-info") or "__pycache__" in rest:
            continue
        if not first.endswith(".data"):
            yield entry.filename, entry
        elif rest[1:] and rest[0] in {"purelib", "platlib"}:
            yield "/".join(rest[1:]), entry


def _hash_of(file: IO[bytes]) -> str:
    """Read and close a file, and return its hash as ``RECORD`` has it."""
    with file:
        return "sha256=" + base64.urlsafe_b64encode(sha256_of_file(file).digest()).decode().rstrip("=")
