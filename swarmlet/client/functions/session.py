"""What the calls of one ``map`` or executor share. They have a process of their own on each worker."""

from __future__ import annotations

import itertools
import logging
import os
import sys
from pathlib import Path

from swarmlet.client.environment.preparation import Environment, main_file
from swarmlet.client.functions.differences import Differences
from swarmlet.client.functions.options import WorkerOptions
from swarmlet.client.functions.pickler import Notes
from swarmlet.client.functions.places import Places
from swarmlet.client.functions.terminal import TERMINAL
from swarmlet.client.functions.worker import library_options
from swarmlet.client.functions.worker.surroundings import Surroundings

_NUMBERS = itertools.count()
_MOST_ZONE_BYTES = 100_000


class Session:
    """One ``map`` or executor.

    Attributes:
        number: Its name for workers.
        notes: For pickling its functions and arguments.
        surroundings: What its processes take from this program.
        differences: Warns of what its calls find different on the nodes.
        is_open: Whether more calls may come.
    """

    def __init__(self, options: WorkerOptions, *, keeps_zone: bool = False) -> None:
        """With ``keeps_zone`` its calls have the time zones of their nodes."""
        self.number = next(_NUMBERS)
        self.notes = Notes(options.is_executor, options.assigned, options.places)
        if options.initializer:
            self.notes.originals.update(options.initializer.originals)
            self.notes.of_initializer = options.initializer.objects
        self.notes.originals.update((str(folder), folder) for folder in options.places.folders)
        zone = ("", b"") if keeps_zone else time_zone()
        self.surroundings = _surroundings(options.places, *zone)
        self.differences = Differences(options.places, TERMINAL.warn)
        self.is_open = True

    def note_modules(self, environment: Environment) -> None:
        """Note the values in the program's own modules, to compare them with those on the workers."""
        packages = {file.request.path.partition("/")[0].removesuffix(".py") for file in environment.files}
        self.surroundings["own_modules"] = self.differences.note_modules(packages - {"swarmlet"})


def _surroundings(places: Places, zone: str, zone_file: bytes) -> Surroundings:
    script = main_file()
    handlers, known = logging.root.handlers, [*logging.root.manager.loggerDict.items()]
    levels = {name: one.level for name, one in known if isinstance(one, logging.Logger) and one.level}
    return Surroundings(
        package=getattr(sys.modules.get("__main__"), "__package__", None) or "",
        script=script.relative_to(places.folders[-1]).as_posix() if script else "main.py",
        links=dict(places.links()),
        folder=str(places.folders[-1]) if places.listed else "",
        start=places.start,
        import_folders=places.import_folders(),
        times=dict(places.times()),
        arguments=[*map(str, sys.argv)],
        log_format=getattr(handlers[0].formatter, "_fmt", None) or "%(message)s" if handlers else "",
        log_levels={"": logging.root.level, **levels},
        custom_loggers=[name for name, one in known if name in levels and type(one) is not logging.Logger],
        time_zone=zone,
        zone_file=zone_file.hex(),
        options=library_options.read(),
        own_modules=[],
    )


def time_zone() -> tuple[str, bytes]:
    """Return the value of ``TZ`` for this program's time zone, and its file. Windows has neither."""
    given = os.environ.get("TZ", "").removeprefix(":")
    path = Path("/usr/share/zoneinfo", given or "/etc/localtime")
    try:
        with path.open("rb") as file:
            return os.path.realpath(path).rpartition("/zoneinfo/")[2], file.read(_MOST_ZONE_BYTES)
    except OSError:
        return given, b""  # a rule such as EST5EDT
