"""Decides whether a container gets the engine's default privileges, and gives them (ADR 31). Pure."""

from __future__ import annotations

import enum
from typing import Any, Final

from swarmlet.model.spec import NETWORK_CAPABILITIES, ContainerOptions, Network
from swarmlet.model.workload import Assignment, WorkloadSpec, host_access

#: What Docker grants by default and Podman may not. Only root gets them there, since Podman would hand added
#: capabilities to any user.
_OF_DOCKER: Final = ("AUDIT_WRITE", "MKNOD", "NET_RAW", "SYS_CHROOT")


class Level(enum.Enum):
    """The privileges of a container, each with what to tell about a program that was denied something."""

    REDUCED = "this container has fewer privileges than under Docker (docs/reference/operations.md)"
    WITHOUT_RAW = "this container cannot open raw sockets; if it needs them, add  cap_add: [NET_ADMIN]"
    ENGINE = "the container was denied access"


def choose_level(assignment: Assignment, *, allows_root: bool, guards_cloud: bool) -> Level:
    """Return the privileges of a container.

    Args:
        assignment: What it runs.
        allows_root: Whether its node lets containers run as root, which a setuid program would.
        guards_cloud: Whether its node is in a cloud, and blocks containers from the metadata service.
    """
    spec = assignment.spec
    options, host = spec.container or ContainerOptions(), host_access(spec)
    if host and not host.confined:
        return Level.ENGINE
    if options.never_root or not (assignment.engine_privileges and allows_root):
        return Level.REDUCED
    is_withheld = not options.net_admin and _could_pose(spec, options, guards_cloud=guards_cloud)
    return Level.WITHOUT_RAW if is_withheld else Level.ENGINE


def _could_pose(spec: WorkloadSpec, options: ContainerOptions, *, guards_cloud: bool) -> bool:
    """Return whether a container could pass a check of addresses by forging another one."""
    if spec.network is not Network.DEFAULT:
        return spec.network is Network.HOST
    networks = spec.together.networks if spec.together else ()
    if options.own_networks and not (networks and all(network.name for network in networks)):
        return True  # others that call by name from its network may reach more
    # The engine's default network has the owner's containers too, so it is not blocked as a whole.
    return guards_cloud and not (spec.together or spec.cloud_metadata)


def build_settings(level: Level, options: ContainerOptions, *, is_root_of_podman: bool) -> dict[str, Any]:
    """Return the fields of ``HostConfig`` for a container whose privileges are not reduced."""
    dropped = {*options.cap_drop, *(("NET_RAW",) if level is Level.WITHOUT_RAW else ())}
    added = {*(_OF_DOCKER if is_root_of_podman else ()), *(NETWORK_CAPABILITIES if options.net_admin else ())}
    return {
        "CapAdd": [] if "ALL" in dropped else sorted(added - dropped),
        "CapDrop": sorted(dropped),
        "SecurityOpt": ["no-new-privileges:true"] if options.no_new_privileges else [],
    }
