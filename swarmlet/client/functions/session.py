"""What the calls of one ``map`` or executor share. They have a process of their own on each worker."""

from __future__ import annotations

import itertools
import logging
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path

from swarmlet.client.environment.preparation import main_file
from swarmlet.client.functions.options import WorkerOptions
from swarmlet.client.functions.pickler import Notes
from swarmlet.client.functions.worker.surroundings import Surroundings

_NUMBERS = itertools.count()


class Session:
    """One ``map`` or executor.

    Attributes:
        number: Its name for workers.
        notes: For pickling its functions and arguments.
        surroundings: What its processes take from this program.
        is_open: Whether more calls may come.
    """

    def __init__(self, options: WorkerOptions) -> None:
        self.number = next(_NUMBERS)
        self.notes = Notes(options.is_executor, options.assigned)
        self.notes.originals.update(options.initializer.originals if options.initializer else {})
        self.surroundings = _surroundings(options.fields.get("files"))
        self.is_open = True


def _surroundings(files: object) -> Surroundings:
    script, here = main_file(), Path.cwd()
    folders = [here] if script is None or script.is_relative_to(here) else [here, script.parent]
    handlers, known = logging.root.handlers, [*logging.root.manager.loggerDict.items()]
    levels = {name: one.level for name, one in known if isinstance(one, logging.Logger) and one.level}
    return Surroundings(
        package=getattr(sys.modules.get("__main__"), "__package__", None) or "",
        script=script.relative_to(folders[-1]).as_posix() if script else "main.py",
        links=dict(_links(files, folders)),
        log_format=getattr(handlers[0].formatter, "_fmt", None) or "%(message)s" if handlers else "",
        log_levels={"": logging.root.level, **levels},
    )


def _links(files: object, folders: list[Path]) -> Iterator[tuple[str, str]]:
    """Yield the paths that listed files have here, each with the name that it gets on the nodes."""
    listed = (
        files if isinstance(files, list | tuple) else () if isinstance(files, Mapping | None) else [files]
    )
    for path in (Path(str(one)).expanduser().absolute() for one in listed):
        for folder in folders:
            if (
                path.is_relative_to(folder)
                and path.parent != folder
                and ".." not in path.parts
                and path.exists()
            ):
                yield path.relative_to(folder).as_posix(), path.name
