"""Finds what a script of ``run`` needs beside itself: the modules next to it, and packages."""

from __future__ import annotations

from collections.abc import Callable, Collection
from pathlib import Path
from typing import NamedTuple

from swarmlet.client.environment import imports, own_files, requirement_sources
from swarmlet.client.environment.requirement_sources import Source
from swarmlet.client.uploads import Local
from swarmlet.manifests.deploy_file.requirements import MAIN


class ScriptNeeds(NamedTuple):
    """The own modules of a script, and its packages unless it names them itself or needs none."""

    files: tuple[Local, ...]
    packages: Source | None


def needs_of(
    script: Path,
    taken: Collection[str],
    warn: Callable[[str], None],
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
    needed = imports.resolve(imports.in_source(main), main.parent, only_beside=not is_library)
    outside = (path for path in needed.own if not path.is_relative_to(script.absolute()))
    files = tuple(own_files.packed((path for path in outside if path.name not in taken), warn))
    if (
        has_requirements
        or not (needed.installed or needed.missing)
        or requirement_sources.of_script(main) is not None
    ):
        return ScriptNeeds(files, None)
    source = requirement_sources.chosen(None, main, needed.installed, warn)
    return ScriptNeeds(files, source if source.requirements else None)
