"""What a Python program requires, by its workload's fields and its script's own block. Pure.

``run --python`` uses this too, so it must not load the readers of deploy files.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final, NamedTuple

from swarmlet.manifests.deploy_file.script_metadata import MOST_SCRIPT_BYTES, allows, metadata, oversight

#: The program in a folder.
MAIN: Final = "__main__.py"


class Locked(NamedTuple):
    """A package of a lock.

    Attributes:
        name: Its name in normal form.
        version: Its version; empty for a folder.
        marker: Where it is needed; empty for everywhere.
        wheels: The URL of each wheel, with its hash as the fragment if the lock has one.
        source: What pip can build it from, if it has no wheels.
        is_public: Whether it is from PyPI, so that other indexes may have wheels of the same package.
    """

    name: str
    version: str
    marker: str = ""
    wheels: tuple[str, ...] = ()
    source: str = ""
    is_public: bool = False

    @property
    def line(self) -> str:
        """Its requirement."""
        return f"{self.name}{self.version and '=='}{self.version}{self.marker and ' ; '}{self.marker}"


class Script(NamedTuple):
    """A script whose block names its packages: its path, if it has one, and the keys of ``tool.uv``."""

    path: str
    for_uv: tuple[str, ...]


class Requirements(NamedTuple):
    """What a Python program needs.

    Attributes:
        packages: Requirements such as ``smbus2==0.5.0``, and names of requirements files.
        python_version: The one minor version that may run it, such as ``3.12``; empty for any.
        requires_python: The range of versions that its script allows; empty for any.
        of_block: The fields of the script's block that count, for messages.
        script: The script, if ``packages`` are those of its block.
        locked: Those of ``packages`` that a lock names. With any, ``packages`` has all that they need.
        warning: What of the script's block is ignored.
    """

    packages: tuple[str, ...] = ()
    python_version: str = ""
    requires_python: str = ""
    of_block: str = ""
    script: Script | None = None
    locked: tuple[Locked, ...] = ()
    warning: str = ""


def requirements_of(
    packages: Sequence[str] | None, python_version: str, script: bytes, path: str = ""
) -> Requirements:
    """Return the requirements of the script at ``path``: its block names them unless ``packages`` does.

    Raises:
        ValueError: The block is faulty, or does not allow ``python_version``.
    """
    text = script[:MOST_SCRIPT_BYTES].decode(errors="replace")
    block, ignored = metadata(text), oversight(text)
    warning = ignored and f"{path or 'the script'}, {ignored}"
    if block is None:
        return Requirements(tuple(packages or ()), python_version, warning=warning)
    if python_version and not allows(block.requires_python, python_version):
        raise ValueError(f"the script requires Python {block.requires_python}, not {python_version}")
    chosen = block.dependencies if packages is None else tuple(packages)
    fields = {"requires-python": block.requires_python, "dependencies": packages is None and chosen}
    of_block = " and ".join(filter(fields.get, fields))
    own = Script(path, block.for_uv) if packages is None and chosen else None
    return Requirements(chosen, python_version, block.requires_python, of_block, own, warning=warning)


def version_fault(python_version: object) -> str:
    """Return why a value is no ``python_version``; empty if it is one."""
    is_version = isinstance(python_version, str) and re.fullmatch(r"3\.[1-9][0-9]?", python_version)
    return "" if is_version else "the value must be a minor version such as 3.12"
