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
#: Where pipx installs for all users, and how to call it for that folder. Debian 12's has no ``--global``.
_PIPX_HOME: Final = "/opt/pipx"
PIPX_FOR_ALL: Final = f"sudo env PIPX_HOME={_PIPX_HOME} PIPX_BIN_DIR=/usr/local/bin pipx"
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


def update_command(requirement: str) -> str:
    """Return the command that installs a requirement here, for any shell of this machine."""
    is_roots = sys.prefix != sys.base_prefix and os.stat(sys.prefix).st_uid == 0  # noqa: PTH116
    pip = f"{'sudo ' if is_roots else ''}{shlex.quote(sys.executable)} -m pip"
    return (_find_tool() or _word_pip(pip))[0].format(shlex.quote(requirement))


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
    # Outside an active virtual environment  pip  is the system's, and so it is for sudo.
    pip = f"{shlex.quote(sys.executable)} -m pip"
    if sys.prefix != sys.base_prefix and not os.access(sys.prefix, os.W_OK) and sys.platform != "win32":
        pip = f"sudo {pip}"
    elif sys.prefix in {sys.base_prefix, os.environ.get("VIRTUAL_ENV")}:
        pip = "pip"
    return _find_tool() or _word_pip(pip)


def _find_tool() -> tuple[str, str, str] | None:
    for mark, (install, uninstall, add) in _TOOLS.items():
        if os.path.exists(f"{sys.prefix}/{mark}"):  # noqa: PTH110
            pipx = PIPX_FOR_ALL if sys.prefix.startswith(f"{_PIPX_HOME}/") else "pipx"
            return install.replace("pipx", pipx), uninstall.replace("pipx", pipx), add.replace("pipx", pipx)
    return None


def _word_pip(pip: str) -> tuple[str, str, str]:
    install = pip.replace("{", "{{").replace("}", "}}") + " install {}"
    return install, f"{pip} uninstall swarmlet", install
