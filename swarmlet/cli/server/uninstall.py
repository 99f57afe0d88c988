"""``stratoswarm down --uninstall``: removes service, settings and programs of a cluster; its data stay."""

from __future__ import annotations

import os
import pwd
from pathlib import Path

from swarmlet.boot import installed, managers, program
from swarmlet.boot.changes import remove, remove_if_empty
from swarmlet.boot.installed import Found
from swarmlet.boot.manager import Manager
from swarmlet.boot.service import AGENT, CLUSTER
from swarmlet.cli.at_boot import deletion
from swarmlet.cli.render import Renderer
from swarmlet.cli.server.at_boot import log_out
from swarmlet.cli.services import home, sudo
from swarmlet.config import service_settings
from swarmlet.errors import usage_error
from swarmlet.system import installation
from swarmlet.system.pip_commands import uninstall_command


def uninstall(directory: str, manager: Manager | None, render: Renderer) -> None:
    """Remove what ``up --at-boot`` wrote for a stopped cluster, but for programs that others need.

    Raises:
        SwarmletError: ``SWL-400`` its coordinator still runs, ``SWL-335``, ``SWL-337``.
    """
    if pid := installed.holder(CLUSTER, directory):
        detail = f"the coordinator of {directory} is running (process {pid}), and was not started with  up"
        raise usage_error(detail, "stop that process, then run the same command again")
    removed = []
    if manager is not None:
        manager.uninstall()
        installed.take_back(directory)
        log_out(render)
        removed.append(f"the {manager.name} service")
    others = [
        one for one in installed.find(CLUSTER) if not _is_same(one.directory, directory) and _is_used(one)
    ]
    users = [one.directory for one in (*others, *_nodes(directory)) if os.geteuid() in {0, one.uid}]
    if managers.installed(CLUSTER, home()) is None:
        settings = Path(service_settings.path(CLUSTER, home()))
        removed += [str(settings)] if remove(settings) else []
        remove_if_empty(settings.parent)
        if not users:
            removed += map(str, program.uninstall_cluster(home()))
            removed += map(str, program.remove_unpacked(home(), CLUSTER))
    os.sync()
    render.say(f"removed {', '.join(removed)}" if removed else "nothing was removed")
    if users:
        render.say(
            f"kept the program, which is still used by the node or cluster in {' and in '.join(users)}"
        )
    elif installation.launcher() is None:
        render.say(f"the program was installed with pip; to remove it:  {uninstall_command()}")
    if os.geteuid() and managers.installed(CLUSTER, None) is not None:
        render.say(
            "root also has a cluster installed as a service;"
            " to uninstall that cluster, run the same command with sudo"
        )
    if installed.has_data(CLUSTER, directory):
        command = sudo(os.geteuid()) + deletion(directory)
        render.say(
            f"the cluster's keys and data are kept in {directory}; to delete them permanently:  {command}"
        )


def _is_same(one: str, other: str) -> bool:
    return os.path.realpath(one) == os.path.realpath(other)


def _is_used(cluster: Found) -> bool:
    """Return whether a cluster runs, or its owner has a service."""
    owners = pwd.getpwuid(cluster.uid).pw_dir if cluster.uid else None
    return bool(installed.holder(CLUSTER, cluster.directory) or managers.installed(CLUSTER, owners))


def _nodes(directory: str) -> list[Found]:
    """Return the nodes without a cluster here whose ``swarmlet`` may be this program."""
    nodes = [] if program.has_agent(home()) else installed.find(AGENT)
    return [
        node
        for node in nodes
        if not installed.cluster_of(node.directory) and not _is_same(node.directory, f"{directory}/node")
    ]
