"""Words the commands that change an installation by pip, for the tool and the environment that it is in."""

from __future__ import annotations

import os
import shlex
import sys
from typing import Final

from swarmlet import published
from swarmlet.errors import Code, SwarmletError, error

#: The files by which tools mark their environments, and their commands to add an extra, to uninstall, and
#: to add a package.
_TOOLS: Final = {
    "pipx_metadata.json": ("pipx install --force {}", "pipx uninstall swarmlet", "pipx inject swarmlet {}"),
    "uv-receipt.toml": (
        "uv tool install --force {}",
        "uv tool uninstall swarmlet",
        "uv tool install --force {own} --with {}",
    ),
}
#: The packages of the extra ``coordinator`` without which commands fail, by their modules.
PACKAGES: Final = {"cryptography": "cryptography", "aiohttp": "aiohttp", "yaml": "pyyaml", "segno": "segno"}


def missing_package(feature: str, module: str) -> SwarmletError:
    """Return the error for a module of :data:`PACKAGES` that is not installed (``SWL-403``)."""
    command = extra_command("coordinator")
    if sys.platform != "linux":  # where the extra has nothing of a coordinator
        template = _commands()[2]
        command = template.format(PACKAGES[module], own=published.requirement())
        command = _in_source(command) if "{own}" in template else command
    return error(
        Code.EXTRA_MISSING, feature=feature, package=PACKAGES[module], extra="coordinator", instead=command
    )


def missing_extra(feature: str, package: str, extra: str) -> SwarmletError:
    """Return the error for a package of an extra that is not installed (``SWL-403``)."""
    command = extra_command(extra)
    return error(Code.EXTRA_MISSING, feature=feature, package=package, extra=extra, instead=command)


def extra_command(extra: str) -> str:
    """Return the command that adds an extra to this installation."""
    return _in_source(_commands()[0].format(f"'{published.requirement(extra)}'"))


def _in_source(command: str) -> str:
    return command if published.is_published() else f"in Swarmlet's source folder:  {command}"


def uninstall_command() -> str:
    """Return the command that removes this installation."""
    if os.path.isdir(f"{sys.prefix}/share/swarmlet/agents"):  # noqa: PTH112 - of  make install
        commands = os.path.normpath(f"{sys.prefix}/../../bin")
        words = shlex.join(["rm", "-r", sys.prefix, f"{commands}/stratoswarm", f"{commands}/swarmlet"])
        return words if os.stat(sys.prefix).st_uid else f"sudo {words}"  # noqa: PTH116
    return _commands()[1]


def _commands() -> tuple[str, str, str]:
    for mark, commands in _TOOLS.items():
        if os.path.exists(f"{sys.prefix}/{mark}"):  # noqa: PTH110
            return commands
    # Outside an active virtual environment  pip  is the system's.
    is_usual = sys.prefix in {sys.base_prefix, os.environ.get("VIRTUAL_ENV")}
    pip = "pip" if is_usual else f"{shlex.quote(sys.executable)} -m pip"
    install = pip.replace("{", "{{").replace("}", "}}") + " install {}"
    return install, f"{pip} uninstall swarmlet", install
