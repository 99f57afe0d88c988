"""Finds the rights that a workload needs on its node. Pure."""

from __future__ import annotations

from swarmlet.model.container_setup import Hook
from swarmlet.model.spec import SAFE_SYSCTLS, ContainerOptions, Isolation, Network, is_root
from swarmlet.model.workload import WorkloadFields, WorkloadSpec, host_access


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
    return (begins_as_root(spec) or has_root_step or has_root_hook(spec)) and not host_access(spec)


def list_hooks(spec: WorkloadFields) -> tuple[Hook, ...]:
    """Return the ``post_start`` and ``pre_stop`` hooks of a workload."""
    return (*spec.container.post_start, *spec.container.pre_stop) if spec.container else ()


def has_root_hook(spec: WorkloadFields) -> bool:
    """Return whether a hook may run as root: in an image, any name can stand for root."""
    users = (hook.user.partition(":")[0] for hook in list_hooks(spec) if hook.user)
    return any(is_root(user) or not user.isdecimal() for user in users)
