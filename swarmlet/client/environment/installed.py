"""Pins requirements to the versions that this program runs with, and packs those that no index has."""

from __future__ import annotations

import functools
import sys
import zipfile
from collections.abc import Iterable, Iterator, Mapping, Sequence
from importlib import metadata
from pathlib import Path
from typing import Final

from swarmlet.system.pip_commands import missing_extra

try:
    from packaging.requirements import InvalidRequirement, Requirement
    from packaging.utils import canonicalize_name
    from packaging.version import InvalidVersion, Version
except ImportError:
    raise missing_extra("sending installed packages", "packaging", "client") from None

_LINUX: Final = {"os_name": "posix", "platform_system": "Linux", "sys_platform": "linux"}
#: Extras for a package's own developers; what they name is no optional part of it.
_DEVELOPMENT: Final = (
    "all",
    "bench",
    "build",
    "check",
    "complete",
    "dev",
    "doc",
    "example",
    "lint",
    "test",
    "typ",
)
_PURE_WHEEL: Final = "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n"


def providers(modules: Iterable[str]) -> list[str]:
    """Return the names of the installed distributions that have these top-level modules."""
    if any(module not in _by_module() for module in modules):
        _by_module.cache_clear()  # a notebook may have installed it meanwhile
    return sorted({canonicalize_name(name) for module in modules for name in _by_module().get(module, ())})


@functools.cache
def _by_module() -> Mapping[str, list[str]]:
    return metadata.packages_distributions()


def pinned(requirements: Sequence[str], *, with_loaded: bool = False) -> list[str]:
    """Return requirements with the installed versions, where these satisfy them.

    If all are satisfied, what they need on Linux is pinned too; else pip has to be free to choose it.

    Args:
        requirements: Lines of a requirements file.
        with_loaded: Whether optional dependencies count that are imported, as pandas imports pyarrow.
    """
    parsed = {line: _parsed(line) for line in requirements}
    satisfied = {
        line: wanted for line, wanted in parsed.items() if wanted and not wanted.url and _satisfying(wanted)
    }
    lines = [_pin(satisfied[line]) if line in satisfied else line for line in parsed]
    if len(satisfied) < len(parsed):
        return lines
    loaded = providers(sys.modules.keys() & _by_module().keys()) if with_loaded else []
    pins, pending = {name_of(line): line for line in lines}, [*satisfied.values()]
    seen = {*map(_pin, pending)}
    while pending:
        for needed in _dependencies(pending.pop(), loaded):
            if (pin := _pin(needed)) not in seen:
                seen.add(pin)
                pins.setdefault(name_of(pin), pin)
                pending.append(needed)
    return sorted(pins.values())


def satisfies(line: str) -> bool:
    """Return whether a requirement applies to nodes, and an installed distribution satisfies it."""
    wanted = _parsed(line)
    return wanted is not None and _applies(wanted, "") and _satisfying(wanted) is not None


def name_of(line: str) -> str:
    """Return the distribution that a requirement names, in its normal form; empty for other lines."""
    wanted = _parsed(line)
    return canonicalize_name(wanted.name) if wanted else ""


def _parsed(line: str) -> Requirement | None:
    try:
        return Requirement(line)
    except InvalidRequirement:
        return None


def _distribution(name: str) -> metadata.Distribution | None:
    try:
        return metadata.distribution(name)
    except (metadata.PackageNotFoundError, ValueError):
        return None


def _satisfying(wanted: Requirement) -> metadata.Distribution | None:
    found = _distribution(wanted.name)
    try:
        return (
            found if found and wanted.specifier.contains(Version(found.version), prereleases=True) else None
        )
    except (InvalidVersion, TypeError):
        return None


def _pin(wanted: Requirement) -> str:
    """Return a requirement at its installed version, without a local part such as ``+cu121``."""
    extras = f"[{','.join(sorted(wanted.extras))}]" if wanted.extras else ""
    pin = f"{canonicalize_name(wanted.name)}{extras}=={Version(metadata.version(wanted.name)).public}"
    return f"{pin} ; {wanted.marker}" if wanted.marker else pin


def _dependencies(wanted: Requirement, loaded: Sequence[str]) -> Iterator[Requirement]:
    """Yield the installed distributions that one needs on every Linux node."""
    if wanted.marker and not _applies(wanted, ""):
        return
    found = metadata.distribution(wanted.name)
    optional = [
        one for one in found.metadata.get_all("Provides-Extra", []) if not one.startswith(_DEVELOPMENT)
    ]
    for needed in filter(None, map(_parsed, found.requires or ())):
        extras = ("", *wanted.extras, *(optional if canonicalize_name(needed.name) in loaded else ()))
        if any(_applies(needed, extra) for extra in extras) and _satisfying(needed):
            needed.marker = None
            yield needed


def _applies(wanted: Requirement, extra: str) -> bool:
    nodes = ({**_LINUX, "platform_machine": name, "extra": extra} for name in ("x86_64", "aarch64"))
    return wanted.marker is None or all(map(wanted.marker.evaluate, nodes))


def is_from_elsewhere(name: str) -> bool:
    """Return whether a distribution was installed from a folder, a repository or a file."""
    found = _distribution(name) if name else None
    return found is not None and found.read_text("direct_url.json") is not None


def as_wheel(name: str, folder: Path) -> Path | None:
    """Pack an installed distribution into ``folder``; ``None`` if it is missing or not pure Python.

    The same files always make the same wheel. Of an editable one only the description is packed.
    """
    found = _distribution(name)
    files = found and found.files
    if found is None or not files or any(file.suffix in {".so", ".pyd", ".dylib"} for file in files):
        return None
    stem = f"{canonicalize_name(name).replace('-', '_')}-{Version(found.version).public}"
    descriptions = {
        "METADATA": (found.read_text("METADATA") or found.read_text("PKG-INFO") or "").replace(
            f"Version: {found.version}\n", f"Version: {Version(found.version).public}\n", 1
        ),
        "entry_points.txt": found.read_text("entry_points.txt") or "",
        "WHEEL": _PURE_WHEEL,
        "RECORD": "",
    }
    with zipfile.ZipFile(wheel := folder / f"{stem}-py3-none-any.whl", "w") as archive:
        for file in sorted(filter(_is_content, files)):
            archive.writestr(zipfile.ZipInfo(file.as_posix()), file.read_binary(), zipfile.ZIP_DEFLATED)
        for file_name, text in descriptions.items():
            archive.writestr(zipfile.ZipInfo(f"{stem}.dist-info/{file_name}"), text)
    return wheel


def _is_content(file: metadata.PackagePath) -> bool:
    first = file.parts[0]
    is_other = (
        first == ".." or first.startswith("__editable__") or first.endswith((".dist-info", ".egg-info"))
    )
    return not is_other and file.suffix not in {".pyc", ".pth"} and Path(str(file.locate())).is_file()
