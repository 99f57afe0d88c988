"""Finds what a script of ``run`` needs beside itself: its own modules, and packages."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from pathlib import Path
from typing import Final, NamedTuple

from swarmlet.client.environment import imports, requirement_sources
from swarmlet.client.environment.requirement_sources import Source
from swarmlet.client.uploads import Local, from_bytes
from swarmlet.manifests.deploy_file.requirements import MAIN
from swarmlet.model.names import few
from swarmlet.model.spec import File
from swarmlet.model.warning_classes import Harmless, WarningText

_NAMED: Final = 5


class ScriptNeeds(NamedTuple):
    """What a script needs.

    Attributes:
        own: The paths of its own top-level modules.
        files: The descriptions of its own packages.
        packages: Its packages, unless it names them itself or needs none.
        imported: The other top-level modules that it imports in any case.
    """

    own: Mapping[str, tuple[Path, ...]]
    files: tuple[Local, ...]
    packages: Source | None
    imported: frozenset[str]


def needs_of(script: Path, *, has_requirements: bool, is_library: bool) -> ScriptNeeds:
    """Return what a script imports.

    Args:
        script: A file, or a folder with a ``__main__.py``.
        has_requirements: Whether the user has named the packages.
        is_library: Whether this process is the user's program, whose Python has the user's packages.

    Raises:
        SwarmletError: ``uv.lock`` cannot be read.
    """
    main = (script / MAIN if script.is_dir() else script).absolute()
    needed = imports.of_script(main, only_beside=not is_library)
    of_project = _find_in_project(main, needed.missing)
    own, files, imported = (
        {**needed.own, **of_project},
        describe_packages(needed),
        needed.sure - of_project.keys(),
    )
    if has_requirements or not (needed.installed or needed.missing) or requirement_sources.has_block(main):
        return ScriptNeeds(own, files, None, imported)
    source = requirement_sources.without_block(main.parent, needed.installed, needed.missing)
    return ScriptNeeds(own, files, source if source.requirements else None, imported)


def _find_in_project(script: Path, names: Collection[str]) -> dict[str, tuple[Path, ...]]:
    """Return those of some top-level packages that the nearest ``pyproject.toml`` would install."""
    tops = [folder for folder in script.parents if (folder / "pyproject.toml").is_file()][:1]
    places = ((name, home / name) for top in tops for home in (top, top / "src") for name in sorted(names))
    return {name: (path,) for name, path in places if (path / "__init__.py").is_file()}


def describe_packages(needed: imports.Imports) -> tuple[Local, ...]:
    """Return the files that ``importlib.metadata`` reads of the program's own distributions."""
    return tuple(from_bytes(text.encode(), path) for path, text in sorted(needed.descriptions.items()))


def warn_of_lacking(
    imported: Collection[str],
    provided: Collection[str],
    files: Iterable[File],
    warn: Callable[[WarningText], None],
) -> None:
    """Warn of top-level modules that neither the packages nor the files of a workload have."""
    in_files = {file.path.partition("/")[0].partition(".")[0] for file in files}
    if lacking := sorted({*imported} - {*provided, *in_files}):
        names = few(lacking, _NAMED)
        warn(
            Harmless.FAILS_OPENLY.note(
                f"the nodes will not have {names}: the code imports it, but none of the requirements provides"
                " it"
            )
        )
