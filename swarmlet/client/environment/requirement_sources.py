"""Decides where the packages of a program come from: an argument, its script, ``uv.lock``, or this Python."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
from collections.abc import Callable, Collection, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from swarmlet.errors import Code, error, usage_error
from swarmlet.manifests.deploy_file.script_metadata import MOST_SCRIPT_BYTES, metadata

#: The client is no package for nodes: where a module imports it, it travels as an own module.
_CLIENT: Final = re.compile(r"swarmlet(?![\w.-])", re.IGNORECASE)
_EXPORT: Final = (
    "export", "--frozen", "--no-dev", "--no-hashes", "--no-header", "--no-emit-workspace", "--prune=swarmlet",
)  # fmt: skip
#: A line of ``uv export`` for a package of an index, without the local part of its version; or for a URL.
_LOCKED: Final = re.compile(r"^(?:([\w.-]+==[\w.!]+)(?:\+[\w.]+)?( ;.*)?|([\w.-]+ @ .+))$", re.MULTILINE)


class Source(NamedTuple):
    """The requirements of a program, and their origin in words."""

    requirements: tuple[str, ...]
    origin: str


def chosen(
    given: Sequence[str] | None, script: Path | None, modules: Collection[str], warn: Callable[[str], None]
) -> Source:
    """Return the first source that names packages, pinned to the installed versions where these fit.

    Args:
        given: The argument ``requirements``.
        script: The file of the program, if it has one.
        modules: The installed top-level modules that the code for the nodes imports.
        warn: Takes a warning.

    Raises:
        SwarmletError: ``SWL-400``: the script's block is faulty. ``SWL-406``: uv cannot read its lock.
    """
    if given is not None:
        return Source(_pinned(given), "requirements")
    if script is not None and (listed := of_script(script)) is not None:
        return Source(_pinned(listed), f"the block of {script.name}")
    if (locked := _of_lock(script.parent if script else Path.cwd(), warn)) is not None:
        return Source(locked, "uv.lock")
    if not modules:
        return Source((), "this environment")
    from swarmlet.client.environment import installed  # noqa: PLC0415 - reading packages takes a while

    return Source(tuple(installed.pinned(installed.providers(modules), with_loaded=True)), "this environment")


def _pinned(requirements: Sequence[str]) -> tuple[str, ...]:
    if not (others := [line for line in requirements if not _CLIENT.match(line)]):
        return ()
    from swarmlet.client.environment import installed  # noqa: PLC0415 - as above

    return tuple(installed.pinned(others))


def of_script(script: Path) -> tuple[str, ...] | None:
    """Return the dependencies in the block of a script, if it has one; raise ``SWL-400`` for its faults."""
    try:
        with script.open("rb") as file:
            block = metadata(file.read(MOST_SCRIPT_BYTES).decode(errors="replace"))
    except OSError:
        return None
    except ValueError as fault:
        raise usage_error(f"{script}: {fault}", "correct the  # /// script  block of that file") from None
    return block and block.dependencies


def _of_lock(folder: Path, warn: Callable[[str], None]) -> tuple[str, ...] | None:
    """Return the packages of the nearest ``uv.lock`` in or above a folder; ``None`` without one.

    Raises:
        SwarmletError: ``SWL-406``: uv cannot read it.
    """
    lock = next(filter(Path.is_file, (place / "uv.lock" for place in (folder, *folder.parents))), None)
    if lock is None:
        return None
    uv = os.environ.get("UV") or shutil.which("uv")
    if uv is None:
        warn(f"{lock} is not used, as uv is not on the PATH")
        return None
    done = subprocess.run(
        [uv, *_EXPORT], cwd=folder, capture_output=True, text=True, errors="replace", check=False
    )
    if done.returncode:
        detail = f"uv cannot read {lock}: {' '.join(done.stderr.split())[:300]}"
        raise error(Code.NO_PACKAGES, detail=detail, hint="run  uv lock,  or name the requirements")
    return tuple("".join(parts) for parts in _LOCKED.findall(done.stdout))
