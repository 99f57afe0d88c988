"""Finds the manager that has a program's service, and chooses one for a new service."""

from __future__ import annotations

import os

from swarmlet.boot import openrc_cron, systemd
from swarmlet.boot.changes import Changes
from swarmlet.boot.manager import Manager
from swarmlet.config.load import in_container
from swarmlet.errors import Code, SwarmletError, error


def installed(program: str, home: str | None) -> Manager | None:
    """Return the manager that has a service of ``program`` for the user with this home, or for root."""
    return next((manager for manager in _managers(program, home) if manager.is_known), None)


def chosen(program: str, home: str | None, changes: Changes) -> Manager:
    """Return the manager that has the service, or else the best one that will start it, prepared.

    Raises:
        SwarmletError: ``SWL-330`` there is none, ``SWL-331`` in a container, ``SWL-333`` its files cannot be
            written, ``SWL-336`` somebody else wrote a service of this name.
    """
    present = installed(program, home)
    candidates = [present] if present else _managers(program, home)
    if isinstance(candidates[0], openrc_cron.Cron) and in_container():
        raise error(Code.AT_BOOT_IN_CONTAINER)
    refusals: list[SwarmletError] = []
    for manager in candidates:
        if present is None and os.path.lexists(manager.file):
            raise error(Code.SERVICE_OF_ANOTHER, path=str(manager.file))
        before = changes.count
        try:
            manager.prepare(changes)
        except SwarmletError as failure:
            changes.undo(before)
            refusals.append(failure)
        else:
            return manager
    raise refusals[0]


def _managers(program: str, home: str | None) -> list[Manager]:
    """Return the managers of this machine, best first."""
    kinds: list[type[Manager]] = []
    if systemd.is_running():
        kinds.append(systemd.Systemd if home is None else systemd.UserSystemd)
    elif home is None and openrc_cron.has_openrc():
        kinds.append(openrc_cron.OpenRc)
    kinds.append(openrc_cron.Cron)
    return [kind(program, home) for kind in kinds]
