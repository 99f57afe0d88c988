"""Gives a privileged container its access to the host. Loaded with the first such container."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Callable, Collection
from datetime import datetime
from typing import Any, Final

import msgspec

from swarmlet.config.load import in_container
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.digest import sha256_hex
from swarmlet.model.engines import PODMAN_SOCKET
from swarmlet.model.spec import ENGINE_SOCKET, HostAccess, HostNamespace
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.features import EngineFeatures
from swarmlet.workloads.containers.run import ContainerRun
from swarmlet.workloads.containers.storage.volumes import ask_engine
from swarmlet.workloads.resources.grants import Grant, HostPath

#: Seconds between two checks of the owner's permission, and of the engine's socket.
CHECK_S = 3.0
_MODES: Final = {
    HostNamespace.CGROUP: "CgroupnsMode",
    HostNamespace.IPC: "IpcMode",
    HostNamespace.PID: "PidMode",
    HostNamespace.USER: "UsernsMode",
    HostNamespace.UTS: "UTSMode",
}
#: Docker's clients turn this option into empty lists of hidden paths; its engine does not know it.
_UNMASKED: Final = frozenset({"systempaths=unconfined", "systempaths:unconfined"})


def mounts(host: HostAccess, socket: str, facts: EngineFeatures) -> Grant:
    """Return the paths of the host that a container mounts; this agent reaches its engine at ``socket``."""
    if in_container() and not facts.maps_root:  # the engine does not see the paths of this container
        socket = PODMAN_SOCKET if facts.podman else ENGINE_SOCKET
    places = (
        HostPath(
            socket if mount.source == ENGINE_SOCKET else mount.source,
            mount.path,
            bind=",".join(filter(None, ("ro" if mount.read_only else "rw", mount.propagation))),
        )
        for mount in host.mounts
    )
    return Grant(places=tuple(places))


async def mount_volumes(engine: Engine, host: HostAccess, node: str) -> Grant:
    """Return the network shares and external volumes of a container; the engine mounts them at its start.

    Raises:
        SwarmletError: ``SWL-507``: the engine does not have an external volume.
    """
    places = []
    for volume in host.volumes:
        name = volume.name
        if volume.type:
            options = {"type": volume.type, "device": volume.device} | (
                {"o": volume.options} if volume.options else {}
            )
            name = f"swarmlet-mount-{name}-{sha256_hex(msgspec.json.encode(options))[:12]}"
            if await ask_engine(engine, "GET", f"/volumes/{name}") is None:
                body = {"Name": name, "Driver": "local", "DriverOpts": options}
                await ask_engine(engine, "POST", "/volumes/create", body)
        elif await ask_engine(engine, "GET", f"/volumes/{name}") is None:
            detail = f"{node} has no volume {name}; for an empty one, run  docker volume create {name}  there"
            raise error(Code.ENGINE_REFUSED, detail=detail)
        places.append(HostPath(name, volume.path, bind="ro" if volume.read_only else "rw"))
    return Grant(places=tuple(places))


def with_access(
    body: dict[str, Any], host: HostAccess, facts: EngineFeatures, read_only: Collection[str] = ()
) -> dict[str, Any]:
    """Return a create request with the engine's defaults and ``host`` in place of our own restrictions.

    The container may not write to the entries of ``host.devices`` that are in ``read_only``.
    """
    config = body["HostConfig"]
    options = [option for option in host.security_opt if facts.podman or option not in _UNMASKED]
    devices = (
        {
            "PathOnHost": source,
            "PathInContainer": target or source,
            "CgroupPermissions": "r" if device in read_only else "rwm",
        }
        for device in host.devices
        for source, _, target in [device.partition(":")]
    )
    config = config | {
        "Privileged": host.privileged,
        "CapAdd": list(host.cap_add),
        "CapDrop": list(host.cap_drop),
        "SecurityOpt": options,
        "DeviceCgroupRules": list(host.device_cgroup_rules),
        "Devices": [*config.get("Devices", ()), *devices],
        "GroupAdd": [*config.get("GroupAdd", ()), *host.group_add],
        **{_MODES[namespace]: "host" for namespace in host.namespaces},
    }
    if len(options) < len(host.security_opt):
        config |= {"MaskedPaths": [], "ReadonlyPaths": []}
    if HostNamespace.PID in host.namespaces:  # the host has an init
        config["Init"] = False
    if HostNamespace.UTS in host.namespaces:
        body = {name: value for name, value in body.items() if name not in {"Domainname", "Hostname"}}
    return body | {"HostConfig": config}


async def watch(run: ContainerRun, host: HostAccess, engine: Engine, is_allowed: Callable[[], bool]) -> None:
    """End a container when the owner withdraws the permission, or when its socket of the engine is dead.

    An engine that restarts makes a new socket, and a container that outlives that keeps the old one.
    """
    has_socket = any(mount.source == ENGINE_SOCKET for mount in host.mounts)
    checked: float | None = None
    while not (await asyncio.wait([run.ended], timeout=CHECK_S))[0]:
        is_over = not await asyncio.to_thread(is_allowed)
        if has_socket and run.is_started and (made := _made_at(engine.path)) not in {None, checked}:
            started = await _started_at(run, engine)
            checked = checked if started is None else made
            is_over = is_over or (started is not None and made is not None and started < made)
        if is_over:
            await run.end()
            return


def _made_at(socket: str) -> float | None:
    try:
        return os.stat(socket).st_mtime  # noqa: PTH116 - the path is text
    except OSError:
        return None


async def _started_at(run: ContainerRun, engine: Engine) -> float | None:
    try:
        state = await engine.state(run.container_id) or {}
        return datetime.fromisoformat(state["StartedAt"]).timestamp()
    except (SwarmletError, KeyError, ValueError):
        return None
