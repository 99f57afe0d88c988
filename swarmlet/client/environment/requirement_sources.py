"""Decides where the packages of a program come from: an argument, its script, ``uv.lock``, or this Python."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from swarmlet.client.deploy import uv_locks
from swarmlet.client.deploy.wheel_files import normal_name
from swarmlet.errors import Code, error, usage_error
from swarmlet.manifests.deploy_file.requirements import Locked, Requirements, requirements_of
from swarmlet.manifests.deploy_file.script_metadata import MOST_SCRIPT_BYTES, metadata
from swarmlet.model.warning_classes import Harmless, WarningText

#: The client is no package for nodes: where a module imports it, it travels as an own module.
_CLIENT: Final = re.compile(r"swarmlet(?![\w.-])", re.IGNORECASE)


class Source(NamedTuple):
    """The requirements of a program, their origin in words, and those that a lock or the user names."""

    requirements: tuple[str, ...]
    origin: str
    locked: tuple[Locked, ...] = ()
    named: frozenset[str] = frozenset()


def chosen(
    given: Sequence[str] | None,
    script: Path | None,
    modules: Collection[str],
    warn: Callable[[WarningText], None],
    missing: Collection[str] = (),
) -> Source:
    """Return the first source that names packages, pinned to the installed versions where these fit.

    Args:
        given: The argument ``requirements``.
        script: The file of the program, if it has one.
        modules: The installed top-level modules that the code for the nodes imports.
        warn: Takes a warning.
        missing: The top-level modules that it imports, and that this Python does not have.

    Raises:
        SwarmletError: ``SWL-400``: the script's block is faulty. ``SWL-406``: uv cannot read a lock,
            or this program runs with another version than the lock names.
    """
    if given is not None:
        return Source(_pinned(given), "requirements", named=frozenset(map(normal_name, given)))
    asked = None if script is None else _of_block(script, warn)
    if script is not None and asked is not None:
        locked = asked.script and uv_locks.of_script(asked.script, Path())
        origin = f"the script block of {script.name}"
        return (
            Source(_pinned(asked.packages), origin, named=frozenset(map(normal_name, asked.packages)))
            if locked is None
            else _with_imported(locked, origin, modules)
        )
    return without_block(script.parent if script else Path.cwd(), modules, missing)


def without_block(folder: Path, modules: Collection[str], missing: Collection[str]) -> Source:
    """Return the packages of a program in ``folder`` that names none itself; else as :func:`chosen`."""
    locked = uv_locks.of_project(folder, missing)
    return _with_imported(locked or (), "this environment" if locked is None else "uv.lock", modules)


def has_block(script: Path) -> bool:
    """Return whether a script has a block, also a faulty one."""
    try:
        return metadata(_beginning(script).decode(errors="replace")) is not None
    except ValueError:
        return True


def _with_imported(locked: tuple[Locked, ...], origin: str, modules: Collection[str]) -> Source:
    """Return the packages of a lock, and the installed ones that the code imports and the lock lacks."""
    lines = tuple(one.line for one in locked)
    if not modules:
        return Source(lines, origin, locked)
    from swarmlet.client.environment import installed, undeclared  # noqa: PLC0415 - reading packages is slow

    imported = installed.providers({*modules, *undeclared.imported_by(modules)})
    named = {one.name for one in locked}
    for name in named.intersection(imported):
        own = [one for one in locked if one.name == name]
        if not any(installed.satisfying(one._replace(marker="").line) for one in own):
            raise error(
                Code.NO_PACKAGES,
                detail=f"{origin} has {name} {own[0].version}, but this program runs with another version",
                hint="run the program with  uv run,  or specify the requirements explicitly",
            )
    further = installed.pinned([name for name in imported if name not in named], with_loaded=True)
    return Source((*lines, *(line for line in further if normal_name(line) not in named)), origin, locked)


def _pinned(requirements: Sequence[str]) -> tuple[str, ...]:
    if not (others := [line for line in requirements if not _CLIENT.match(line)]):
        return ()
    from swarmlet.client.environment import installed  # noqa: PLC0415 - as above

    return tuple(installed.pinned(others))


def _of_block(script: Path, warn: Callable[[WarningText], None]) -> Requirements | None:
    """Return what the block of a script asks for, if it has one; raise ``SWL-400`` for its faults."""
    try:
        asked = requirements_of(None, "", _beginning(script), str(script))
    except ValueError as fault:
        raise usage_error(f"{script}: {fault}", "correct the  # /// script  block of that file") from None
    if asked.warning:
        warn(Harmless.ADVICE.note(asked.warning))
    return asked if has_block(script) else None


def _beginning(script: Path) -> bytes:
    try:
        with script.open("rb") as file:
            return file.read(MOST_SCRIPT_BYTES)
    except OSError:
        return b""
