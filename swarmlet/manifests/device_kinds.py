"""Decides how a Compose file names a device for the cluster: by its kind, or its path on one node. Pure."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable

from msgspec.structs import replace

from swarmlet.model.devices import Lent, find_lent, name_of
from swarmlet.model.requests import DeployRequest
from swarmlet.model.views import NodeView


def with_kinds(request: DeployRequest, nodes: Callable[[], Iterable[NodeView]]) -> DeployRequest:
    """Return a request whose devices have their known names where nodes lend them so."""
    if not any(name_of(device) for workload in request.workloads for device in workload.devices):
        return request
    lent = [device for node in nodes() for device in node.profile.devices]
    workloads = (
        replace(workload, devices=_by_kind(workload.devices, lent)) if workload.devices else workload
        for workload in request.workloads
    )
    return replace(request, workloads=tuple(workloads))


def _by_kind(devices: Iterable[str], lent: Collection[Lent]) -> tuple[str, ...]:
    """Return devices, each by its known name unless its path alone leads to one that a node lends."""
    named = []
    for device in devices:
        kind = name_of(device)
        by_path = find_lent(lent, device) is not None and find_lent(lent, kind or "") is None
        named.append(device if kind is None or by_path else kind)
    return tuple(dict.fromkeys(named))
