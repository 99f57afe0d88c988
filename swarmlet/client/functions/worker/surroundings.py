"""Makes the new process of a session look like the client's program: its script, files and logging."""

from __future__ import annotations

import contextlib
import logging
import os
import sys
from collections.abc import Iterable, Mapping
from importlib.machinery import ModuleSpec
from typing import TypedDict

from . import definitions, project


class Surroundings(TypedDict):
    """What a process takes from the client's program.

    Attributes:
        package: The package of a script that runs by ``python -m``.
        script: The path of the script in the worker's directory, though it is not there.
        links: The further paths of files in that directory, each with the file's own.
        folder: The folder of the client that the directory stands for, if it has any of its files.
        start: The client's current directory below that folder, if the files need the project's layout.
        import_folders: The folders in that layout from which its modules are imported.
        times: The times of modification of those files, in ns; uploads do not keep them.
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
    links: dict[str, str]
    folder: str
    start: str
    import_folders: list[str]
    times: dict[str, int]
    arguments: list[str]
    log_format: str
    log_levels: dict[str, int]
    custom_loggers: list[str]
    time_zone: str
    zone_file: str
    options: dict[str, dict[str, object]]
    own_modules: list[str]


def take(given: Surroundings) -> None:
    """Set this process up."""
    for path, modified in given["times"].items():
        with contextlib.suppress(OSError):  # the upload has left it out
            os.utime(path, ns=(modified, modified))
    if given["start"]:
        project.arrange(given["links"], given["start"], given["import_folders"])
        os.chdir(project.TREE)
    links = {} if given["start"] else given["links"]
    main = vars(sys.modules[definitions.MAIN])
    for name in [name for name in main if not name.startswith("__")]:
        del main[name]
    # multiprocessing does not look for the file of a main module with such a name.
    spec = ModuleSpec(".".join(filter(None, (given["package"], definitions.MAIN))), None)
    main.update(__spec__=spec, __package__=given["package"], __file__=os.path.abspath(given["script"]))  # noqa: PTH100
    definitions.use_main_module()
    sys.argv[:] = given["arguments"]
    _link(links, given["script"])
    if given["folder"]:
        definitions.path_in(given["folder"], "")
        definitions.own_paths.update((own, path) for path, own in links.items())
    os.chdir(given["start"] or ".")
    if given["log_format"]:
        with contextlib.suppress(ValueError):  # a format of another style
            logging.basicConfig(format=given["log_format"])
        logging.basicConfig()
    _set_log_levels(given["log_levels"], given["custom_loggers"])
    own = {one.removesuffix(".py") for one in os.listdir() if _is_module(one)}  # noqa: PTH208 - as below
    for name in own & sys.stdlib_module_names:
        sys.modules.pop(name, None)  # the worker has imported the standard one
    _seed()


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


def _is_module(name: str) -> bool:
    return name.endswith(".py") or os.path.exists(f"{name}/__init__.py")  # noqa: PTH110 - pathlib is slow to import


def _link(links: Mapping[str, str], script: str) -> None:
    for path, own in (*links.items(), (script, "")):
        with contextlib.suppress(OSError):  # an earlier session has made it
            os.makedirs(os.path.dirname(path) or ".", exist_ok=True)  # noqa: PTH103, PTH120 - as above
            if own:
                os.symlink(os.path.abspath(own), path)  # noqa: PTH100, PTH211 - as above


def _seed() -> None:
    """Seed the generators of libraries that were imported before the fork; ``random`` does that itself."""
    if numpy := sys.modules.get("numpy.random"):
        numpy.seed()
    if generator := getattr(sys.modules.get("torch"), "default_generator", None):
        generator.seed()
