"""What the calls of one ``map`` or executor share. They have a process of their own on each worker."""

from __future__ import annotations

import copy
import itertools
import logging
import os
import sys
from pathlib import Path

from swarmlet.client.environment.places import Places, ProjectPaths
from swarmlet.client.environment.preparation import Environment
from swarmlet.client.functions.differences import Differences
from swarmlet.client.functions.options import WorkerOptions
from swarmlet.client.functions.outputs import Outputs
from swarmlet.client.functions.pickler import Notes
from swarmlet.client.functions.worker import library_options
from swarmlet.client.functions.worker.project import to_tree
from swarmlet.client.functions.worker.surroundings import Surroundings

_NUMBERS = itertools.count()
_MOST_ZONE_BYTES = 100_000


class Session:
    """One ``map`` or executor.

    Attributes:
        number: Its name for workers.
        notes: For pickling its functions and arguments.
        surroundings: What its processes take from this program.
        differences: Decides whether its calls have found something different on the nodes.
        outputs: Takes the files that its calls write.
        submitted_s: The monotonic time of its latest call.
        is_open: Whether more calls may come.
    """

    def __init__(self, options: WorkerOptions, *, keeps_zone: bool = False) -> None:
        """With ``keeps_zone`` its calls have the time zones of their nodes."""
        self.number = next(_NUMBERS)
        self.notes = Notes(ProjectPaths(options.places), options.assigned)
        if options.initializer:
            self.notes.originals.update(options.initializer.originals)
            self.notes.of_initializer = options.initializer.objects
        zone = ("", b"") if keeps_zone else time_zone()
        self.surroundings = _surroundings(options.places, *zone)
        self.differences = Differences(self.notes.paths, ())
        self.outputs = Outputs(options.places.outputs)
        self.submitted_s = 0.0
        self.is_open = True

    def renew(self, environment: Environment) -> Session:
        """Return a session that goes on in new processes, which import the own modules of an environment."""
        new, self.is_open = copy.copy(self), False
        new.number, new.differences = next(_NUMBERS), Differences(self.notes.paths, environment.own)
        new.surroundings = self.surroundings | {
            "import_folders": [*map(to_tree, environment.list_import_folders())],
            "own_names": [*environment.own],
            "own_modules": [*new.differences.modules],
        }
        return new


def _surroundings(places: Places, zone: str, zone_file: bytes) -> Surroundings:
    handlers, known = logging.root.handlers, [*logging.root.manager.loggerDict.items()]
    levels = {name: one.level for name, one in known if isinstance(one, logging.Logger) and one.level}
    return Surroundings(
        package=getattr(sys.modules.get("__main__"), "__package__", None) or "",
        script=to_tree(places.script or str(Path(places.start, "main.py"))),
        import_folders=[],
        own_names=[],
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
