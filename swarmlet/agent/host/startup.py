"""First steps of an agent: started as root, it changes the owner of its directory and gives up root (T11).

These steps run before the event loop, any thread and any socket. ``system/privilege.py`` decides which user
to become, ``mounts.py`` whether the directory lasts.
"""

from __future__ import annotations

import logging
import os
from collections.abc import Iterable, Iterator, Sequence

from swarmlet.agent.host.durability import how_fleeting
from swarmlet.agent.host.ownership import own
from swarmlet.config import devices, sharing
from swarmlet.config.drop_privileges import become, engine_socket
from swarmlet.config.folders import find_folder
from swarmlet.config.node_settings import Config
from swarmlet.errors import SwarmletError
from swarmlet.hardware.engine import paths
from swarmlet.identity.store import Vault
from swarmlet.model.devices import Listed, names
from swarmlet.system import capabilities
from swarmlet.system.privilege import Credentials, agent_credentials, user_of

_log = logging.getLogger("swarmlet.agent.startup")


def credentials(config: Config) -> Credentials | None:
    """Return the user that this process must become, or ``None`` when it keeps its user."""
    wanted = user_of(config.run_as)
    if wanted is None or os.geteuid() != 0:
        return None
    return agent_credentials(wanted, engine_socket(paths(config.docker_host)), devices.groups(config.devices))


def needs_token(config: Config, *, reset_identity: bool) -> bool:
    """Return whether this start needs a join token: a member never reads one."""
    try:
        return Vault(config.data_dir).load() is None
    except SwarmletError:
        return reset_identity


def take_ownership(config: Config, wanted: Credentials) -> tuple[str, ...]:
    """Make the user of ``wanted`` the owner of the data directory, and become that user for good.

    Returns:
        Notes for the device's owner.

    Raises:
        SwarmletError: ``SWL-301`` the directory's owner cannot be changed; ``SWL-312`` the user cannot be
            changed. Nothing was started then, and nothing may be started.
    """
    own(config.data_dir, wanted.user)
    privileges = become(wanted, config.data_dir, for_good=True)
    _log.info("switched to another user", extra={"user": str(wanted.user), "groups": list(wanted.groups)})
    if privileges:
        _log.debug("the agent keeps these root capabilities", extra={"kept": privileges})
    return wanted.notes


def shortcomings(config: Config) -> tuple[str, ...]:
    """Return problems of the agent's environment, each with its fix. Blocks."""
    troubles = (
        how_fleeting(config.data_dir),
        capabilities.lack_of(),
        *_not_lent(config.readable_dirs, config.data_dir),
        *_devices(config.devices),
        *_folders(config),
    )
    return tuple(str(trouble) for trouble in troubles if trouble)


def _devices(listed: Sequence[Listed]) -> Iterator[str]:
    """Yield why workloads cannot use a lent device that is plugged in; others may be plugged in later."""
    for name in names(listed):
        device = devices.find_files(listed, name)
        if device.closed:
            yield f"SWARM_DEVICES shares {name}, but {device.trouble}.  fix: {device.fix}"


def _folders(config: Config) -> Iterator[str]:
    """Yield why containers cannot use a lent folder."""
    for folder in sharing.in_effect(config).folders:
        found = find_folder(folder, config.data_dir)
        if found.trouble:
            yield f"the host folder {folder.name} is shared, but {found.trouble}.  fix: {found.fix}"


def _not_lent(places: Iterable[str], data_dir: str) -> Iterator[str]:
    """Yield the problem of each lent directory that workloads cannot read."""
    for place in places:
        if not os.path.exists(place):  # noqa: PTH110 - a path is text all through the settings
            yield (
                f"SWARM_READABLE_DIRS contains {place}, which does not exist;"
                " separate directories with commas"
            )
        elif not os.access(place, os.R_OK):
            yield f"SWARM_READABLE_DIRS contains {place}, which the agent itself cannot read"
        elif f"{data_dir}/".startswith(f"{place}/"):
            yield (
                f"SWARM_READABLE_DIRS contains {place}, which workloads cannot list because the agent's data"
                " is inside it; specify the subdirectories that workloads need instead"
            )
