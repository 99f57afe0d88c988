"""What a Python program requires, by its workload's fields and its script's own block. Pure.

``run --python`` uses this too, so it must not load the readers of deploy files.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final, NamedTuple

from swarmlet.manifests.deploy_file.script_metadata import MOST_SCRIPT_BYTES, allows, metadata

#: The program in a folder.
MAIN: Final = "__main__.py"


class Requirements(NamedTuple):
    """What a Python program needs.

    Attributes:
        packages: Requirements such as ``smbus2==0.5.0``, and names of requirements files.
        python_version: The one minor version that may run it, such as ``3.12``; empty for any.
        requires_python: The range of versions that its script allows; empty for any.
        of_block: The fields of the script's block that count, for messages.
    """

    packages: tuple[str, ...] = ()
    python_version: str = ""
    requires_python: str = ""
    of_block: str = ""


def requirements_of(packages: Sequence[str] | None, python_version: str, script: bytes) -> Requirements:
    """Return the requirements of a script: its own block names the packages unless ``packages`` does.

    Raises:
        ValueError: The block is faulty, or does not allow ``python_version``.
    """
    block = metadata(script[:MOST_SCRIPT_BYTES].decode(errors="replace"))
    if block is None:
        return Requirements(tuple(packages or ()), python_version)
    if python_version and not allows(block.requires_python, python_version):
        raise ValueError(f"it requires Python {block.requires_python}, not {python_version}")
    chosen = block.dependencies if packages is None else tuple(packages)
    fields = {"requires-python": block.requires_python, "dependencies": packages is None and chosen}
    return Requirements(
        chosen, python_version, block.requires_python, " and ".join(filter(fields.get, fields))
    )


def version_fault(python_version: object) -> str:
    """Return why a value is no ``python_version``; empty if it is one."""
    is_version = isinstance(python_version, str) and re.fullmatch(r"3\.[1-9][0-9]?", python_version)
    return "" if is_version else "it has to be a minor version such as 3.12"
