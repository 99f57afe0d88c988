"""Pins requirements to the versions that this program runs with."""

from __future__ import annotations

import functools
import os
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from importlib import metadata
from typing import Any, Final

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
#: The parsed descriptions by their texts.
_descriptions: Final[dict[str, object]] = {}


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


def preferred(requirements: Sequence[str]) -> list[str]:
    """Return the pins of what the satisfied ones among some requirements need, unless these name it."""
    named = {*map(name_of, requirements)}
    closure = pinned([line for line in requirements if satisfying(line)])
    return [line for line in closure if name_of(line) not in named]


def satisfying(line: str) -> metadata.Distribution | None:
    """Return the installed distribution that satisfies a requirement which applies to all nodes."""
    wanted = _parsed(line)
    return _satisfying(wanted) if wanted and not wanted.url and _applies(wanted, "") else None


def needs(line: str) -> set[str]:
    """Return the names of what an installed requirement may need on some node, be it installed or not."""
    wanted, found = _parsed(line), satisfying(line)
    needed = filter(None, map(_parsed, (found.requires or ()) if found else ()))
    extras = ("", *wanted.extras) if wanted else ()
    return {
        canonicalize_name(one.name) for one in needed if any(_applies(one, extra, any) for extra in extras)
    }


def name_of(line: str) -> str:
    """Return the distribution that a requirement names, in its normal form; empty for other lines."""
    wanted = _parsed(line)
    return canonicalize_name(wanted.name) if wanted else ""


@functools.lru_cache(maxsize=8192)
def _parsed(line: str) -> Requirement | None:
    try:
        return Requirement(line)
    except InvalidRequirement:
        return None


def _distribution(name: str) -> metadata.Distribution | None:
    try:
        return _ParsedOnce(name)
    except (metadata.PackageNotFoundError, ValueError):
        return None


class _ParsedOnce(metadata.Distribution):
    """A distribution whose description is parsed only when it changes; that of pandas has 90 kB."""

    def __init__(self, name: str) -> None:
        self._found = metadata.distribution(name)

    def read_text(self, filename: str) -> str | None:
        return self._found.read_text(filename)

    def locate_file(self, path: str | os.PathLike[str]) -> Any:
        return self._found.locate_file(path)

    @property
    def files(self) -> list[metadata.PackagePath] | None:
        return self._found.files

    @functools.cached_property
    def metadata(self) -> Any:
        text = self.read_text("METADATA")
        if text is None:
            return self._found.metadata
        if text not in _descriptions:
            _descriptions[text] = self._found.metadata
        return _descriptions[text]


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
    version = Version(_ParsedOnce(wanted.name).version)
    pin = f"{canonicalize_name(wanted.name)}{extras}=={version.public}"
    return f"{pin} ; {wanted.marker}" if wanted.marker else pin


def _dependencies(wanted: Requirement, loaded: Sequence[str]) -> Iterator[Requirement]:
    """Yield the installed distributions that one needs on every Linux node."""
    if wanted.marker and not _applies(wanted, ""):
        return
    found = _ParsedOnce(wanted.name)
    optional = [
        one for one in found.metadata.get_all("Provides-Extra", []) if not one.startswith(_DEVELOPMENT)
    ]
    for needed in filter(None, map(_parsed, found.requires or ())):
        extras = ("", *wanted.extras, *(optional if canonicalize_name(needed.name) in loaded else ()))
        if any(_applies(needed, extra) for extra in extras) and _satisfying(needed):
            yield Requirement(str(needed).partition(";")[0])


def _applies(wanted: Requirement, extra: str, on: Callable[[Iterable[bool]], bool] = all) -> bool:
    nodes = ({**_LINUX, "platform_machine": name, "extra": extra} for name in ("x86_64", "aarch64"))
    return wanted.marker is None or on(map(wanted.marker.evaluate, nodes))
