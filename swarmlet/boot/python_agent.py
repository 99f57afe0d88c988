"""Installs and removes the agent that runs on a device's own Python.

``make install`` packs that agent as a shell script with a zip behind it (``wheels/agent/``). On the device
the script unpacks it into a virtual environment for that build, and starts ``swarmlet`` from there.
"""

from __future__ import annotations

import contextlib
import os
import sys
from pathlib import Path

from swarmlet.boot.changes import Changes, remove, remove_if_empty
from swarmlet.boot.service import AGENT
from swarmlet.system.installation import PYTHON_AGENTS


def link_command(commands: Path, changes: Changes) -> None:
    """Make ``swarmlet`` in a folder of commands start this agent.

    Raises:
        SwarmletError: ``SWL-333``.
    """
    changes.link(commands / AGENT, Path(sys.prefix, "bin", AGENT))


def unlink_command(command: Path) -> bool:
    """Remove a command if it starts such an agent, and return whether it did."""
    return PYTHON_AGENTS in command.resolve().parts and remove(command)


def remove_unused(commands: Path) -> list[Path]:
    """Remove the environments beside a folder of commands that no command and no other process uses.

    This process may run from one of them, so nothing can be imported afterwards.
    """
    folder, current = commands.parent / "lib" / PYTHON_AGENTS, (commands / AGENT).resolve()
    unused = [
        environment
        for environment in sorted(folder.glob("*"))
        if not current.is_relative_to(environment.resolve()) and not _has_other_process(environment)
    ]
    removed = [environment for environment in unused if remove(environment)]
    remove_if_empty(folder)
    return removed


def _has_other_process(environment: Path) -> bool:
    start = os.fsencode(f"{environment}/")
    for file in Path("/proc").glob("[0-9]*/cmdline"):
        with contextlib.suppress(OSError):
            if int(file.parent.name) != os.getpid() and file.read_bytes().startswith(start):
                return True
    return False
