"""``swarmlet leave --uninstall``: removes service, settings, data and program of a device that has left."""

from __future__ import annotations

import os
import shlex
from pathlib import Path

from swarmlet.boot import installed, program, units
from swarmlet.boot.changes import Changes, remove, remove_if_empty
from swarmlet.boot.manager import Manager
from swarmlet.boot.service import AGENT, CLUSTER
from swarmlet.cli.device.root_consent import remove_helper
from swarmlet.cli.render import Renderer
from swarmlet.cli.services import home, sudo
from swarmlet.config import service_settings
from swarmlet.model.names import few
from swarmlet.system import installation
from swarmlet.system.pip_commands import uninstall_command
from swarmlet.workloads.persistence.volume_notes import Notes

#: The names, without endings, that an agent uses in its data directory. People may keep more there.
_OF_AGENT = frozenset(
    {
        "agent",
        "content",
        "fetched-images",
        "folders-known",
        "guard",
        "identity",
        "journal",
        "output",
        "packages",
        "plain-layers",
        "programs",
        "proxy",
        "results",
        "secrets",
        "sharing",
        "sockets",
        "work",
    }
)
_OF_VOLUMES = frozenset({"volumes", "volumes-known"})
_NAMED = 5


def has_left(directory: str, manager: Manager | None) -> bool:
    """Return whether there is no node to leave: none in ``directory``, and none that the user may mean."""
    return not installed.has_data(AGENT, directory) and (manager is not None or not _other_nodes())


def uninstall(directory: str, manager: Manager | None, render: Renderer) -> None:
    """Remove all that ``--at-boot`` and the agent wrote, but for volumes with data.

    Args:
        directory: The data directory of a node that has left.
        manager: Has the node's service, if there is one.
        render: Says what was removed and what is kept.

    Raises:
        SwarmletError: ``SWL-335``, ``SWL-337``.
    """
    removed, clusters = [], [_of_cluster(cluster) for cluster in installed.find(CLUSTER)]
    if manager is not None:
        manager.stop()
        manager.uninstall()
        removed.append(f"the {manager.name} service")
    remove_helper(directory)  # somebody may have deleted the service by hand
    removed += _remove_data(Path(directory), render)
    if all(other.uid != os.geteuid() for other in _other_nodes()):  # no other node needs the rest
        removed += _remove_settings()
        with Changes() as changes:
            removed += map(str, program.uninstall_agent(home(), changes))
        if not installation.can_update_itself():
            render.say(f"the program was installed with pip; to remove it:  {uninstall_command()}")
        removed += map(str, (*program.remove_unpacked(home()), *program.remove_python_agents(home())))
    os.sync()
    if removed or not clusters:
        render.say(f"removed {', '.join(removed)}" if removed else "found no swarmlet installation to remove")
    for line in clusters:
        render.say(line)


def _of_cluster(cluster: installed.Found) -> str:
    """Return the line that says how to uninstall a cluster of this machine."""
    command = f"{sudo(cluster.uid)}stratoswarm down --uninstall --data-dir {shlex.quote(cluster.directory)}"
    owner = "" if cluster.uid in {0, os.geteuid()} else " as its owner"
    return (
        f"the cluster in {cluster.directory} and its local node, which  up  started, are still installed;"
        f" to uninstall both{owner}:  {command}"
    )


def _other_nodes() -> list[installed.Found]:
    """Return the nodes of this machine that ``swarmlet`` runs; ``stratoswarm`` runs that of a cluster."""
    return [node for node in installed.find(AGENT) if not installed.cluster_of(node.directory)]


def _remove_settings() -> list[str]:
    settings = Path(service_settings.path(AGENT, home()))
    files = [settings, *([Path(units.TOKEN_FILE)] if home() is None else [])]
    removed = [str(file) for file in files if remove(file)]
    remove_if_empty(settings.parent)
    return removed


def _remove_data(directory: Path, render: Renderer) -> list[str]:
    """Remove the agent's files, and their directory unless something stays in it."""
    real = directory.resolve()
    is_agents = installed.lock_of(AGENT, str(real)).exists() and not installed.is_cluster(str(real))
    if not is_agents:
        return []
    volumes = _volumes_with_data(real)
    for entry in sorted(real.iterdir(), reverse=True):  # the lock last, by which a second try knows it
        if entry.name.partition(".")[0] in _OF_AGENT or (entry.name in _OF_VOLUMES and not volumes):
            remove(entry)
    if volumes:
        render.say(
            f"kept the volumes that contain data: {few(volumes, _NAMED)};"
            f" process volumes are in {directory}/volumes; to list container volumes:  docker volume ls"
        )
    elif others := sorted(entry.name for entry in real.iterdir()):
        render.say(f"kept {directory}, which contains other files: {few(others, _NAMED)}")
    remove_if_empty(real)
    if real.exists():
        return [f"the agent's files in {directory}"]
    remove(directory)  # the link that systemd made
    return [str(directory)]


def _volumes_with_data(directory: Path) -> list[str]:
    clusters = {path.name for name in _OF_VOLUMES for path in directory.glob(f"{name}/*")}
    notes = (note for cluster in clusters for note in Notes(directory / "volumes" / cluster).read().items())
    # Of a volume without a description nobody knows that it is empty.
    return sorted({f"{name} of {workload}" for (workload, _, name), about in notes if not about.empty})
