"""Makes the new process of a session look like the client's program: its script, files and logging."""

from __future__ import annotations

import contextlib
import logging
import os
import sys
import time
from collections.abc import Collection, Iterable, Mapping
from importlib.machinery import ModuleSpec
from typing import Final, TypedDict

from . import definitions, project

#: Whether the user has chosen a time zone for the workers, with ``env``.
_HAS_ZONE: Final = "TZ" in os.environ


class Surroundings(TypedDict):
    """What a process takes from the client's program.

    Attributes:
        package: The package of a script that runs by ``python -m``.
        script: The path of the script in the tree, which may lack it.
        import_folders: The folders in the tree from which its own modules are imported.
        own_names: The top-level names of these modules.
        arguments: Its ``sys.argv``.
        log_format: The format of the root logger; empty if logging is not set up.
        log_levels: The levels that loggers were given.
        custom_loggers: Those of these loggers that have a class of their own, as Astropy's has.
        time_zone: Its value for ``TZ``; empty to keep the time zone of the node.
        zone_file: The file of that zone in hex, if it has one; a node may have no such files.
        options: The options that it has set in libraries.
        own_modules: Its own modules, whose values it compares with those on the worker.
    """

    package: str
    script: str
    import_folders: list[str]
    own_names: list[str]
    arguments: list[str]
    log_format: str
    log_levels: dict[str, int]
    custom_loggers: list[str]
    time_zone: str
    zone_file: str
    options: dict[str, dict[str, object]]
    own_modules: list[str]


def take(given: Surroundings, tree: project.Tree) -> None:
    """Set this process up."""
    use_folders(tree, given["import_folders"], given["own_names"])
    main = vars(sys.modules[definitions.MAIN])
    for name in [name for name in main if not name.startswith("__")]:
        del main[name]
    # multiprocessing does not look for the file of a main module with such a name.
    spec = ModuleSpec(".".join(filter(None, (given["package"], definitions.MAIN))), None)
    main.update(__spec__=spec, __package__=given["package"], __file__=tree.top + given["script"])
    definitions.use_main_module()
    sys.argv[:] = given["arguments"]
    if given["log_format"]:
        with contextlib.suppress(ValueError):  # a format of another style
            logging.basicConfig(format=given["log_format"])
        logging.basicConfig()
    _set_log_levels(given["log_levels"], given["custom_loggers"])
    for name in sys.stdlib_module_names.intersection(given["own_names"]):
        sys.modules.pop(name, None)  # the worker has imported the standard one
    _seed()


def use_folders(tree: project.Tree, import_folders: Iterable[str], own_names: Collection[str]) -> None:
    """Enter the working folder, and import own modules as the client does; their bytecode can be kept."""
    os.chdir(tree.start)
    sys.path[:0] = folders = [tree.top + folder for folder in import_folders]
    for folder in folders:  # libraries search these, and would miss one without an imported module
        project.add_missing(folder)
    for place in (f"{folder}/{name}" for folder in folders for name in own_names):
        inside = (one for one, _, files in os.walk(place) if any(name.endswith(".py") for name in files))
        for folder in [place.rpartition("/")[0]] if os.path.isfile(f"{place}.py") else [*inside]:
            project.add_folder(f"{folder}/__pycache__")


def use_zone(name: str, file: bytes) -> None:
    """Use the client's time zone: by its name if the node knows that, else from a copy of its file."""
    if not name or _HAS_ZONE:
        return
    if file and not os.path.isfile(f"/usr/share/zoneinfo/{name}"):
        name = os.path.abspath(f".zone-{hash(file):x}")
        with contextlib.suppress(FileExistsError), open(name, "xb") as copy:
            copy.write(file)
    os.environ["TZ"] = name
    time.tzset()


def _set_log_levels(levels: Mapping[str, int], custom: Iterable[str]) -> None:
    """Set the levels of loggers. That of a ``custom`` one waits until its library has created it."""
    manager = logging.root.manager
    waiting = {name for name in custom if not isinstance(manager.loggerDict.get(name), logging.Logger)}
    for name in levels.keys() - waiting:
        logging.getLogger(name).setLevel(levels[name])
    get_logger = manager.getLogger

    def with_level(name: str) -> logging.Logger:
        logger = get_logger(name)
        if name in waiting:
            waiting.discard(name)
            logger.setLevel(levels[name])
        return logger

    if waiting:
        vars(manager)["getLogger"] = with_level


def _seed() -> None:
    """Seed the generators of libraries that were imported before the fork; ``random`` does that itself."""
    if numpy := sys.modules.get("numpy.random"):
        numpy.seed()
    if generator := getattr(sys.modules.get("torch"), "default_generator", None):
        generator.seed()
