"""Finds the files of a deployment that lie outside its project: a file of others may name any file here."""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from swarmlet.manifests.compose.build import Build


def outside(project: Path, paths: Iterable[Path]) -> Iterator[str]:
    """Yield a sentence for each path that leads out of a project, also by a link."""
    top = Path(os.path.realpath(project))
    for real in dict.fromkeys(Path(os.path.realpath(path)) for path in paths if os.path.exists(path)):  # noqa: PTH110 - never raises
        if not real.is_relative_to(top):
            yield (
                f"{real}{'/' if real.is_dir() else ''} is outside the project, and is uploaded to the cluster"
            )


def read_by(project: Path, builds: Iterable[Build]) -> Iterator[Path]:
    """Yield the folders and files from which images are built; an address is a path that does not exist."""
    for build in builds:
        context = project / os.path.expanduser(build.context)  # noqa: PTH111 - never raises
        yield from (context, context / (build.dockerfile or "Dockerfile"))
        for option, value in zip(build.options, build.options[1:], strict=False):
            if option == "--build-context":
                yield project / os.path.expanduser(value.partition("=")[2])  # noqa: PTH111 - as above
