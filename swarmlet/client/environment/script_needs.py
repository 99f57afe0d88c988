"""Finds what a script of ``run`` needs beside itself: the modules next to it, and packages."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable
from pathlib import Path
from typing import Final, NamedTuple

from swarmlet.client.environment import imports, own_files, requirement_sources
from swarmlet.client.environment.requirement_sources import Source
from swarmlet.client.uploads import Local
from swarmlet.manifests.deploy_file.requirements import MAIN
from swarmlet.model.names import few
from swarmlet.model.spec import File
from swarmlet.model.warning_classes import Harmless, WarningText

_NAMED: Final = 5


class ScriptNeeds(NamedTuple):
    """What a script needs.

    Attributes:
        files: Its own modules.
        packages: Its packages, unless it names them itself or needs none.
        imported: The other top-level modules that it imports in any case.
    """

    files: tuple[Local, ...]
    packages: Source | None
    imported: frozenset[str]


def needs_of(
    script: Path,
    taken: Collection[str],
    warn: Callable[[WarningText], None],
    *,
    has_requirements: bool,
    is_library: bool,
) -> ScriptNeeds:
    """Return what a script imports.

    Args:
        script: A file, or a folder with a ``__main__.py``, which travels whole.
        taken: The paths of the files that the workload has already.
        warn: Takes a warning.
        has_requirements: Whether the user has named the packages.
        is_library: Whether this process is the user's program, whose Python has the user's packages.

    Raises:
        SwarmletError: A module is too large, or ``uv.lock`` cannot be read.
    """
    main = (script / MAIN if script.is_dir() else script).absolute()
    needed, inside = imports.of_script(main, only_beside=not is_library), script.absolute()
    outside = {name: paths for name, paths in needed.own.items() if not paths[0].is_relative_to(inside)}
    own = own_files.packed(
        {name: paths for name, paths in outside.items() if paths[0].name not in taken}, warn
    )
    files = (*own, *own_files.described(needed.descriptions))
    if has_requirements or not (needed.installed or needed.missing) or requirement_sources.has_block(main):
        return ScriptNeeds(files, None, needed.sure)
    source = requirement_sources.without_block(main.parent, needed.installed, warn, needed.missing)
    return ScriptNeeds(files, source if source.requirements else None, needed.sure)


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
