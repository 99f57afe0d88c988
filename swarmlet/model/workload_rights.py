"""Finds the rights that a workload needs on its node. Pure."""

from __future__ import annotations

from swarmlet.model.spec import SAFE_SYSCTLS, ContainerOptions, Isolation, Network, is_root
from swarmlet.model.workload import WorkloadSpec, host_access


def needs_network_apart(spec: WorkloadSpec) -> bool:
    """Return whether a container needs a network that does not reach the credentials of a cloud."""
    strict = spec.isolation is Isolation.STRICT and spec.network is not Network.NONE
    return strict and spec.kind.needs_engine


def network_rights(spec: WorkloadSpec) -> tuple[str, ...]:
    """Return the capabilities of a node that a workload needs for its network (``tokens/claims.py``)."""
    if host_access(spec):  # it can take them anyway
        return ()
    rights = ("host-network",) if spec.network is Network.HOST else ()
    options = spec.container or ContainerOptions()
    return (*rights, "net-admin") if options.net_admin or options.sysctls.keys() - SAFE_SYSCTLS else rights


def begins_as_root(spec: WorkloadSpec) -> bool:
    """Return whether a workload asks to run as root, whatever its image says."""
    return spec.user is not None and is_root(spec.user)


def needs_root(spec: WorkloadSpec) -> bool:
    """Return whether a workload or one of its steps asks to run as root, and is not privileged anyway."""
    has_root_step = any(step.user and is_root(step.user) for step in spec.before or ())
    return (begins_as_root(spec) or has_root_step) and not host_access(spec)
