"""``stratoswarm up --join``: makes this machine a coordinator of a cluster that exists."""

from __future__ import annotations

import os
import socket
from pathlib import Path
from typing import Final

from swarmlet.cli.admin.login import admitted
from swarmlet.cli.render import Renderer
from swarmlet.client.api import Api
from swarmlet.config.cluster_settings import ClusterConfig
from swarmlet.errors import Code, error
from swarmlet.model import coordinator_paths
from swarmlet.model.address import Address, parse_address
from swarmlet.model.coordinators import API_PORT, EnterRequest
from swarmlet.system import directories

#: The cluster's data while they are fetched.
_COPY: Final = "join.part"


def enter(text: str, config: ClusterConfig, render: Renderer) -> None:
    """Fetch all data of the cluster, and become one of its coordinators.

    After an interruption the same invitation is good for another try.

    Raises:
        SwarmletError: The invitation is not good, the directory has a cluster or cannot keep its keys, or
            the connection fails.
    """
    from swarmlet.coordinator.backups.restore import is_taken, restore_backup  # noqa: PLC0415 - for this alone
    from swarmlet.coordinator.group.group_store import take_place  # noqa: PLC0415
    from swarmlet.coordinator.group.identity import Own, machine_name, read_own  # noqa: PLC0415

    directory = Path(config.data_dir).resolve()
    if (directory / coordinator_paths.DATABASE).exists():
        existing = read_own(directory)
        if existing is None:
            raise error(Code.JOIN_OCCUPIED, path=str(directory))
        render.say(f"this machine is already the coordinator {existing.name}; the invitation was not used")
        return
    if is_taken(directory):
        raise error(Code.JOIN_OCCUPIED, path=str(directory))
    directories.make(str(directory))
    directories.check_writable(str(directory))  # before the invitation is used up
    token_file, copy = directory / coordinator_paths.JOIN_TOKEN, directory / _COPY
    api, endpoint = admitted(text, render.say, token_file)
    request = _request(config, _own_host(endpoint), machine_name())
    entered = api.coordinators.add(request)
    render.say(
        f"adding this machine to {entered.cluster} as the coordinator {entered.name};"
        " downloading the cluster's data ..."
    )
    own = Own(entered.number, entered.name)
    try:
        _fetch(api, copy)
        restore_backup(
            str(copy),
            directory,
            entered.passphrase.encode,
            lambda database: take_place(directory, database, own),
        )
    except OSError as fault:
        if fault.errno not in directories.FULL:
            raise
        raise directories.failure(str(directory), fault) from None
    finally:
        copy.unlink(missing_ok=True)
    token_file.unlink()
    render.out(f"{entered.name} is a coordinator of {entered.cluster}")


def _own_host(endpoint: str) -> str:
    """Return the address from which this machine reaches another one, without sending anything."""
    address = parse_address(endpoint)
    family = socket.AF_INET6 if ":" in address.host else socket.AF_INET
    with socket.socket(family, socket.SOCK_DGRAM) as probe:
        probe.connect(tuple(address))
        return str(probe.getsockname()[0])


def _request(config: ClusterConfig, host: str, name: str) -> EnterRequest:
    """Return the request with this machine's addresses for the other coordinators and for nodes."""
    api = parse_address(config.api) if config.api else Address(host, API_PORT)
    endpoints = config.advertise or (str(Address(host, config.port)),)
    api_address = str(Address(host, api.port)) if api.host in {"0.0.0.0", "::"} else str(api)  # noqa: S104
    return EnterRequest(name=name, api=api_address, endpoints=endpoints)


def _fetch(api: Api, path: Path) -> None:
    handle = os.open(path, os.O_CREAT | os.O_TRUNC | os.O_WRONLY | os.O_CLOEXEC, 0o600)
    with open(handle, "wb") as file:  # noqa: PTH123 - a descriptor
        file.writelines(api.coordinators.copy())
