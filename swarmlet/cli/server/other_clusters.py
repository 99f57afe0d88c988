"""Finds a cluster on this machine that was started with ``sudo``, without it, or as a service."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

from swarmlet.boot import managers
from swarmlet.boot.manager import Manager
from swarmlet.cli.services import directory_of, home, sudo, sudo_user, way_to
from swarmlet.client.admin_socket import socket_of
from swarmlet.config import service_settings
from swarmlet.config.check import Environment, default_data_dir
from swarmlet.errors import SwarmletError, error
from swarmlet.model.coordinator_paths import DATABASE

if TYPE_CHECKING:
    from swarmlet.boot.installed import Found

_PROGRAM = "stratoswarm"
_WITH_SUDO = "run the same command with sudo, because there is a cluster in {}"


def with_others(failure: SwarmletError, *, is_named: bool = False) -> SwarmletError:
    """Return the failure to reach a coordinator, with the advice for its service or for another cluster.

    A user who named the cluster means no other one.
    """
    path = failure.fields["path"]
    first = of_service(path)
    if not first and not is_named:
        first = (of_roots_service() or of_root()) if os.geteuid() else of_caller(sudo_user())
        if not os.path.exists(f"{os.path.dirname(path)}/{DATABASE}"):  # noqa: PTH110, PTH120
            if other := first or of_others():  # up  would make a second cluster
                return error(failure.code, **{**failure.fields, "instead": other})
            first = "to use a cluster on another machine, run  stratoswarm login INVITATION"
    return failure if not first else error(failure.code, **{**failure.fields, "first": f"{first};  or  "})


def with_roots_service(failure: SwarmletError) -> SwarmletError:
    """Return the failure to reach a context on this machine, with the advice for root's service."""
    manager = managers.installed(_PROGRAM, None)
    if manager is None:
        return failure
    advice = (
        "to start the cluster's service and renew your login, run  sudo stratoswarm up --at-boot;"
        f"  to see its logs, run:  sudo {manager.log_command}"
    )
    return error(failure.code, **{**failure.fields, "instead": advice})


def of_service(socket: str) -> str:
    """Return the advice for the cluster with this socket, if a service of this user runs it."""
    manager = managers.installed(_PROGRAM, home())
    if manager is None or socket_of(directory_of(manager)) != socket:
        return ""
    if not manager.is_running():
        start = f"{sudo(os.geteuid())}stratoswarm up"
        return (
            f"to start the stopped service, run  {start};  to see why it stopped, run:  {manager.log_command}"
        )
    return (
        "retry in a moment, because the cluster's service may be restarting; to see its logs:"
        f"  {manager.log_command}"
    )


def of_roots_service() -> str:
    """Return the advice for the cluster of root's service, wherever its directory is."""
    manager = managers.installed(_PROGRAM, None)
    return "" if manager is None else _WITH_SUDO.format(_directory_of_root(manager))


def beside_roots_service() -> str:
    """Return the warning for a user who founds a cluster while root has one as a service; else nothing."""
    manager = managers.installed(_PROGRAM, None) if os.geteuid() else None
    if manager is None:
        return ""
    return (
        f"this machine already has a cluster, which {manager.name}"
        f" runs for root in {_directory_of_root(manager)}; this command creates a second one."
        " To use the existing cluster, run  stratoswarm down,  then run each command with sudo"
    )


def of_others() -> str:
    """Return the advice for a cluster of another user, as far as this one can see it."""
    found = _of_another_user()
    return (
        f"run the same command {way_to(found)}, because there is a cluster in {found.directory}"
        if found
        else ""
    )


def beside_users() -> str:
    """Return the warning for a user who founds a cluster while another one has one; else nothing."""
    found = _of_another_user()
    if found is None:
        return ""
    return (
        f"this machine already has a cluster, in {found.directory}; this command creates a second one."
        f" To use the existing cluster, run  stratoswarm down,  then run each command {way_to(found)}"
    )


def _of_another_user() -> Found | None:
    from swarmlet.boot import installed  # noqa: PLC0415 - only where this user has no cluster

    return next((found for found in installed.find(_PROGRAM) if found.uid != os.geteuid()), None)


def _directory_of_root(manager: Manager) -> str:
    return service_settings.read(_PROGRAM, manager.home).get("STRATOSWARM_DATA_DIR") or f"/var/lib/{_PROGRAM}"


def of_root(directory: str = f"/var/lib/{_PROGRAM}") -> str:
    """Return the advice for a cluster of root, whose directory other users cannot read."""
    # For a user of its own, systemd makes it a link into a closed directory.
    is_closed = os.path.lexists(directory) and not os.access(directory, os.X_OK)
    return _WITH_SUDO.format(directory) if is_closed else ""


def of_caller(user: str | None) -> str:
    """Return the advice for a cluster of the user who called ``sudo``."""
    if not user:
        return ""
    home = os.path.expanduser(f"~{user}")  # noqa: PTH111 - of another user
    place = Environment(has_data=False, in_container=False, is_root=False, home=home, state_home=None)
    directory = default_data_dir(_PROGRAM, place)
    has_cluster = os.path.exists(f"{directory}/{DATABASE}")  # noqa: PTH110
    return (
        f"run the same command without sudo, because there is a cluster in {directory}" if has_cluster else ""
    )
