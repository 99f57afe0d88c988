"""What ordinary commands know of services: whether one runs a directory, and what to advise then."""

from __future__ import annotations

import argparse
import contextlib
import os
import shlex
import sys
from typing import TYPE_CHECKING, Any, Final

from swarmlet.boot.service import AGENT, CLUSTER, KEPT, at_boot
from swarmlet.cli.advice import place_of
from swarmlet.cli.settings import node_to_show
from swarmlet.config import service_settings
from swarmlet.config.check import default_data_dir
from swarmlet.config.load import Program, find_place, foreign_variable, in_container
from swarmlet.config.show import taken_flags
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.system import installation

if TYPE_CHECKING:
    from swarmlet.boot.installed import Found
    from swarmlet.boot.manager import Manager

# ruff: noqa: PLC0415 - only a command that has to do with a service loads the managers

#: Variables that a service manager gives its programs: ours, systemd's, OpenRC's, supervisord's.
_OF_MANAGERS: Final = (KEPT, "NOTIFY_SOCKET", "RC_SVCNAME", "SUPERVISOR_ENABLED")
#: Failures of ``swarmlet`` whose advice changes with a service.
_ADVISED: Final = frozenset(
    {Code.IDENTITY_PERMISSIONS, Code.ALREADY_RUNNING, Code.NOT_JOINED, Code.AGENT_NOT_RUNNING}
)


def home() -> str | None:
    """Return the home of this user; ``None`` for root, whose services are the system's."""
    place = find_place(os.environ)
    return None if place.is_root else place.home or "/"


def sudo(uid: int = 0) -> str:
    """Return the word, with its blank, that the person at this shell types before a command for ``uid``."""
    if uid:
        return ""
    if os.geteuid() or foreign_variable("SUDO_USER"):
        return "sudo "
    return "doas " if foreign_variable("DOAS_USER") else ""


def sudo_user() -> str | None:
    """Return the name of the user who became root for this command, by ``sudo`` or ``doas``."""
    return None if os.geteuid() else foreign_variable("SUDO_USER") or foreign_variable("DOAS_USER")


def directory_of(manager: Manager) -> str:
    """Return the data directory of a service."""
    stored = service_settings.read(manager.program, manager.home)
    name = "SWARM_DATA_DIR" if manager.program == AGENT else "STRATOSWARM_DATA_DIR"
    return stored.get(name) or default_data_dir(manager.program, find_place({}))


def service_of(program: str, directory: str) -> Manager | None:
    """Return the manager of this user's service for a data directory, if there is such a service."""
    from swarmlet.boot import managers

    manager = managers.installed(program, home())
    is_same = manager is not None and os.path.realpath(directory_of(manager)) == os.path.realpath(directory)
    return manager if is_same else None


def is_kept() -> bool:
    """Return whether a service manager, ``stratoswarm up`` or a container's engine runs this process."""
    if any(name in os.environ for name in _OF_MANAGERS):
        return True
    # Terminals of a desktop inherit this variable, so it counts only where it names our own output.
    output = os.fstat(2)
    return os.environ.get("JOURNAL_STREAM") == f"{output.st_dev}:{output.st_ino}" or (
        in_container() and not os.path.isdir("/run/systemd/system")  # noqa: PTH112
    )


def last_line(program: Program[Any], args: argparse.Namespace, *options: str) -> str:
    """Return the line that says when a program ends and how to keep it; nothing when something keeps it."""
    if is_kept():
        return ""
    typed = taken_flags(args, program.keys)
    settings = [
        word
        for key in program.keys
        if key.flag and key.field not in {"data_dir", "auth_token_file"} and (text := typed[key.field])
        for word in (key.flag, text)
    ]
    command = f"{at_boot(program.name)} {shlex.join([*options, *settings])}".rstrip()
    if installation.is_one_file() and not _is_on_path(program.name):
        words = command.removeprefix(program.name).replace(" --at-boot", f"{place_of(args)} --at-boot", 1)
        command = shlex.join(installation.installed_command(program.name)) + words
    thing = "agent" if program.name == AGENT else "cluster"
    return (
        f"this {thing} stops when the machine shuts down or you log out; to start it at every boot:"
        f"  {command}"
    )


def logout_warning() -> str:
    """Return a warning if this process ends with its user's last logout, as below a desktop's terminal."""
    from pathlib import Path

    from swarmlet.boot import systemd
    from swarmlet.boot.optional_files import text_of

    user = systemd.manager_of(text_of(Path("/proc/self/cgroup")))
    if user is None or is_kept() or systemd.lingers(user):
        return ""
    return (
        f"systemd stops this program and its workloads a few seconds after {user} logs out; to prevent that:"
        f"  loginctl enable-linger {user}"
    )


def path_advice(name: str) -> str:
    """Return how a shell comes to find a command of a virtual environment; nothing if it does already."""
    directory, file = os.path.split(os.path.abspath(sys.argv[0]))  # noqa: PTH100
    if file != name or installation.launcher() or is_kept() or _is_on_path(name):
        return ""
    return to_path(name, directory)


def to_path(name: str, directory: str) -> str:
    """Return the advice that makes a shell find the command in a directory."""
    return f'to use the command {name} in this shell, run:  export PATH="{directory}:$PATH"'


def _is_on_path(name: str) -> bool:
    return any(os.access(f"{directory}/{name}", os.X_OK) for directory in os.get_exec_path())


def with_service(failure: SwarmletError) -> SwarmletError:
    """Return a failure of ``swarmlet`` with the advice for a service, or for another user's node."""
    if failure.code not in _ADVISED or "because" in failure.fields:  # no service starts a removed node
        return failure
    directory = failure.fields.get("path", "").removesuffix("/identity")
    manager = None if failure.code == Code.NOT_JOINED else service_of_node(directory)
    first = ""
    if manager is not None and failure.code == Code.ALREADY_RUNNING:
        first = (
            f"nothing to do, because {manager.name} keeps it running; to change its settings, add --at-boot"
        )
    elif manager is not None:
        word = sudo(os.geteuid())
        start = f"to start the service, run  {word}{at_boot(manager.program)}"
        first = f"{start};  to see why it stopped, run  {word}{manager.log_command}"
    elif failure.code == Code.NOT_JOINED:
        first = other_node(directory)
    return error(failure.code, **{**failure.fields, "first": f"{first};  or  "}) if first else failure


def service_of_node(directory: str) -> Manager | None:
    """Return the manager of this user's service that runs a node: its own, or that of its cluster."""
    from swarmlet.boot import installed

    cluster = installed.cluster_of(directory)
    return service_of(AGENT, directory) if cluster is None else service_of(CLUSTER, cluster)


def settings_of_agent(args: argparse.Namespace) -> tuple[Manager | None, dict[str, str]]:
    """Return the service of the node that a command is about, and the variables that its agent has."""
    manager = None
    with contextlib.suppress(SwarmletError):  # the command itself reports wrong settings
        manager = service_of_node(node_to_show(args).data_dir)
    return manager, with_settings_of(manager)


def other_node(directory: str) -> str:
    """Return how a command reaches this machine's node if ``directory`` has none; else an empty text."""
    from swarmlet.boot import installed

    if installed.has_data(AGENT, directory):
        return ""
    others = installed.find(AGENT) or [
        installed.Found(f"{cluster.directory}/node", cluster.uid)
        for cluster in installed.find(CLUSTER)
        if not os.access(cluster.directory, os.X_OK) or installed.has_data(AGENT, f"{cluster.directory}/node")
    ]
    return (
        f"run the same command {way_to(others[0])}, to use the node in {others[0].directory}"
        if others
        else ""
    )


def way_to(found: Found) -> str:
    """Return how to type a command so that it is about a node or a cluster of this machine."""
    import pwd

    if found.uid == os.geteuid():
        return f"with --data-dir {found.directory}"
    if found.uid == 0:
        return "with sudo"
    name = pwd.getpwuid(found.uid).pw_name
    return "without sudo" if name == sudo_user() else f"as {name}"


def with_settings_of(manager: Manager | None) -> dict[str, str]:
    """Return this process's environment, with the variables of a service where it has none."""
    stored = {} if manager is None else service_settings.read(manager.program, manager.home)
    return {**stored, **os.environ}
