"""The part of ``swarmlet privileged`` and ``join --privileged`` that concerns the root helper.

Only those two commands install it. The stored consent is no reason to: the agent can write that file.
"""

from __future__ import annotations

import os
from pathlib import Path

import swarmlet
from swarmlet.boot import root_helper, systemd, units
from swarmlet.boot.changes import Changes
from swarmlet.boot.optional_files import text_of
from swarmlet.boot.service import AGENT
from swarmlet.cli.render import Renderer
from swarmlet.cli.services import service_of
from swarmlet.config.node_settings import Config
from swarmlet.system import installation


def _has_system_unit(data_dir: str) -> bool:
    """Return whether this is root, and ``swarmlet.service`` of the system runs the node in a directory."""
    manager = service_of(AGENT, data_dir)
    return isinstance(manager, systemd.Systemd) and manager.home is None


def install_helper(config: Config, render: Renderer) -> bool:
    """Install the root helper if the node's service needs one; warn instead where that would be unsafe.

    Returns:
        Whether the helper is installed now.

    Raises:
        SwarmletError: ``SWL-333`` a unit cannot be written, ``SWL-335`` systemd refuses it.
    """
    if not _has_system_unit(config.data_dir):
        return False
    unit = text_of(Path(units.UNIT_FILE))
    start = root_helper.find_start(unit)
    if danger := _find_danger(config, unit, start):
        root_helper.uninstall()
        render.warn(f"nodes shell  and  nodes reboot  will not work on this node, because {danger}")
        return False
    with Changes() as changes:
        root_helper.install(start, changes)
    return True


def update_helper(config: Config, render: Renderer) -> None:
    """Make an installed root helper follow a changed service, or remove it if it has become unsafe.

    Raises:
        SwarmletError: ``SWL-333`` a unit cannot be written, ``SWL-335`` systemd refuses it.
    """
    if root_helper.is_installed():
        install_helper(config, render)


def _find_danger(config: Config, unit: str, start: str) -> str:
    """Return how a helper could give root to others than the cluster's administrators; empty if it cannot."""
    if not start:
        return f"{units.UNIT_FILE} does not start swarmlet in a known way"
    code = () if installation.is_one_file() else (swarmlet.__file__,)
    if path := root_helper.find_changeable([*root_helper.list_programs(start), *code]):
        return f"the program would run as root, but other users can change {path}; install it as root"
    if config.allow_unisolated and not units.runs_as_root(unit + text_of(Path(units.DROP_IN_FILE))):
        return "SWARM_ALLOW_UNISOLATED may let workloads change the agent's files; unset it first"
    return ""


def remove_helper(data_dir: str) -> bool:
    """Remove the root helper, unless it belongs to another node of this machine; return whether it did.

    Raises:
        SwarmletError: ``SWL-335`` systemd refuses, ``SWL-337`` a unit cannot be removed.
    """
    is_orphan = os.geteuid() == 0 and not Path(units.UNIT_FILE).exists()
    is_ours = root_helper.is_installed() and (is_orphan or _has_system_unit(data_dir))
    if is_ours:
        root_helper.uninstall()
    return is_ours
