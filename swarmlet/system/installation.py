"""Finds out how this program was installed: with a launcher, as a Python agent, or by pip.

One-file programs and images have a launcher. ``make install`` packs the Python agent (``wheels/agent/``).
An update runs from the data directory (``swarmlet/updates``); variables link it to the installed file.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Sequence
from typing import NoReturn

#: Makes ``stratoswarm`` with a launcher act as ``swarmlet``, when it is the first argument.
AS_SWARMLET = "--as-swarmlet"
#: Makes ``stratoswarm`` the process that sends notifications, when it is the only argument.
AS_SENDER = "--as-sender"
#: The folder that has a virtual environment for each build of the Python agent.
PYTHON_AGENTS = "swarmlet-python"
#: For an update: the installed program's command, one word a line; the descriptor of its line to a parent.
_INSTALLED, _LINE = "SWARMLET_INSTALLED", "SWARMLET_PARENT_FD"
#: For the launcher: a child to wait for, and the descriptor of the line to it.
_WAIT_FOR = "SWARMLET_WAIT_FOR"


def launcher() -> str | None:
    """Return the file that started this program, without links; ``None`` when it has no launcher."""
    path = sys._xoptions.get("program")  # noqa: SLF001 - the documented place of -X
    return path if isinstance(path, str) else None


def is_one_file() -> bool:
    """Return whether :func:`launcher` holds the whole program, so that a copy of it runs elsewhere."""
    return "one-file" in sys._xoptions  # noqa: SLF001 - as above


def is_python_agent() -> bool:
    """Return whether this program is the agent that ``make install`` packs for a device's own Python."""
    return os.path.basename(os.path.dirname(sys.prefix)) == PYTHON_AGENTS  # noqa: PTH119, PTH120


def can_update_itself() -> bool:
    """Return whether this program came as a signed file or image, and so can try and run a newer one."""
    return launcher() is not None or is_python_agent()


def command(program: str) -> tuple[str, ...]:
    """Return the words that start ``program``, ``swarmlet`` or ``stratoswarm``, of this installation."""
    path = launcher()
    if path is None:
        module = "node" if program == "swarmlet" else "cluster"
        # Without -P, which -I includes, a folder swarmlet/ in the working directory would be run.
        return (sys.executable, "-I" if is_python_agent() else "-P", "-m", f"swarmlet.cli.{module}")
    return (path,) if sys._xoptions.get("name") == program else (path, AS_SWARMLET)  # noqa: SLF001 - as above


def release_keys() -> tuple[str, ...]:
    """Return the public key with which the builder of this program signs, hex; none after pip."""
    if not can_update_itself():
        return ()
    try:
        with open(f"{sys.prefix}/lib/swarmlet/release.pub", encoding="ascii") as file:  # noqa: PTH123
            return tuple(file.read().split())
    except OSError:
        return ()


def processor() -> str:
    """Return the processor of this program as ``model/releases.py`` names it; empty for another one."""
    from swarmlet.model.releases import processor_of  # noqa: PLC0415 - most commands do not ask

    return processor_of(os.uname().machine, 64 if sys.maxsize > 2**32 else 32)


def is_update() -> bool:
    """Return whether this program came as an update, and the installed one has started it."""
    return _INSTALLED in os.environ


def installed_command(program: str) -> tuple[str, ...]:
    """Return the words that start ``program`` as it was installed, whichever version runs now."""
    return tuple(os.environ[_INSTALLED].split("\n")) if is_update() else command(program)


def environment_of_update(program: str, line: int | None = None) -> dict[str, str]:
    """Return the variables for an update of ``program``; with a ``line`` it is a child of this process."""
    variables = {**os.environ, _INSTALLED: "\n".join(installed_command(program))}
    if line is not None:
        variables[_LINE] = str(line)
        variables.pop("WATCHDOG_PID", None)  # it may become the main process of the service
    return variables


def take_line_to_parent() -> int | None:
    """Return the descriptor of the line to the process that tries this version, once; no child gets it."""
    text = os.environ.pop(_LINE, "")
    if not (is_update() and text.isdecimal()):
        return None
    os.set_inheritable(int(text), False)  # noqa: FBT003 - the parameter has no name
    return int(text)


def start_installed(
    program: str, arguments: Sequence[str], wait_for: tuple[int, int] | None = None
) -> NoReturn:
    """Become the installed ``program``, which first waits for a child if its id and its line are given."""
    words = (*installed_command(program), *arguments)
    variables = {name: value for name, value in os.environ.items() if name != _INSTALLED}
    if wait_for is not None and launcher() is None:
        words = (sys.executable, "-I", "-m", "swarmlet.system.waiter", *map(str, wait_for), *words)
    elif wait_for is not None:
        variables[_WAIT_FOR] = "{} {}".format(*wait_for)
    os.execve(words[0], words, variables)  # noqa: S606 - no shell
