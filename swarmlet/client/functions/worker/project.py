"""Lays out the sent files as they are in the client's project, and warns when code looks for other ones.

Dask's workers get this file too, so it imports nothing of Swarmlet.
"""

# ruff: noqa: PTH100, PTH103, PTH109, PTH110, PTH118, PTH208, PTH211 - pathlib is slow to import

from __future__ import annotations

import contextlib
import os
import sys
from collections.abc import Callable, Iterable, Mapping
from itertools import takewhile
from typing import Any, Final

#: The folder in a worker's directory that stands for the top of the project.
TREE: Final = ".project"
#: The audit events of searches that find nothing, and raise nothing, in a folder that does not exist.
_SEARCHES: Final = frozenset({"glob.glob/2", "os.walk", "pathlib.Path.glob", "pathlib.Path.rglob"})
#: Code looks here to find out what a node has.
_OF_THE_NODE: Final = ("/dev/", "/proc/", "/sys/")
_MOST_WARNINGS: Final = 3


def arrange(places: Mapping[str, str], start: str, import_folders: Iterable[str]) -> None:
    """Move files from the current directory into :data:`TREE`, unless an earlier process has.

    Args:
        places: The path of each file or folder in the project, with the name under which it was sent.
        start: The client's current directory in the project. It gets a link to each file by that name.
        import_folders: The folders of the project that modules are imported from.
    """
    tree = os.path.abspath(TREE)
    for path, name in sorted(places.items()):
        if os.path.exists(name) and not os.path.exists(place := f"{tree}/{path}"):
            os.renames(name, place)
            os.symlink(place, name)
    os.makedirs(f"{tree}/{start}", exist_ok=True)
    for name in set(os.listdir()) - {TREE}:
        with contextlib.suppress(FileExistsError):
            os.symlink(os.path.abspath(name), f"{tree}/{start}/{name}")
    sys.path[:0] = (os.path.normpath(f"{tree}/{folder}") for folder in import_folders)


def watch_searches(warn: Callable[[str], object]) -> None:
    """Warn when the user's code searches a folder that is not here. Call it in the worker's directory."""
    home, warned = os.getcwd(), set[str]()

    def hook(event: str, arguments: tuple[Any, ...]) -> None:
        if event not in _SEARCHES or len(warned) >= _MOST_WARNINGS:
            return
        with contextlib.suppress(Exception):  # it would end the search
            folder = _searched_folder(event, arguments)
            is_missing = not (folder.startswith(_OF_THE_NODE) or os.path.exists(folder or "."))
            if is_missing and folder not in warned and _is_users_call(home):
                warned.add(folder)
                warn(
                    f"a search found nothing, because {folder} does not exist on the node: send the folder"
                    " with  files=[...],  and use a relative path"
                )

    sys.addaudithook(hook)


def _searched_folder(event: str, arguments: tuple[Any, ...]) -> str:
    """Return the part of a search's path before the first wildcard."""
    if event == "glob.glob/2":
        pattern, _, folder, _ = arguments
    else:
        folder, pattern = arguments[0], arguments[1] if event == "pathlib.Path.glob" else ""
    fixed = takewhile(frozenset("*?[").isdisjoint, os.fsdecode(pattern).split("/")[:-1])
    return os.path.join(os.fsdecode(folder or ""), "/".join(fixed)).rstrip("/")


def _is_users_call(home: str) -> bool:
    """Return whether the script or one of its modules searches; libraries try many folders on purpose."""
    frame = sys._getframe(2)  # noqa: SLF001 - documented, and ``inspect`` is slow to import
    while frame.f_back and frame.f_globals["__name__"].partition(".")[0] in sys.stdlib_module_names:
        frame = frame.f_back
    file = frame.f_code.co_filename
    is_own = file.startswith(f"{home}/") and not file.startswith(f"{home}/.packages/")
    return is_own or frame.f_globals["__name__"] == "__main__"
