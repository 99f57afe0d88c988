"""Keeps what an earlier release made of a Compose file, while the file asks for nothing else. Pure.

Each release makes more of the same file. That is no change of the file: a job that succeeded stays done,
and a service goes on. ``83b5fb21`` is known by its workloads, none of which has ``container``.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from msgspec import UNSET
from msgspec.structs import asdict, replace

from swarmlet.coordinator.control.deployments.differences import differences
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.names import is_over, oldest_first
from swarmlet.model import exact_starts
from swarmlet.model.deployment_view import KEEPS_VERSION
from swarmlet.model.features import later_options
from swarmlet.model.file_volumes import with_plain_files
from swarmlet.model.spec import ContainerOptions, Network
from swarmlet.model.workload import RestartPolicy, WorkloadSpec, ends_by_itself

#: The options of a container that ``83b5fb21`` left out, each with its key in a Compose file.
_LEFT_OUT: Final = {
    "directory": "working_dir",
    "hostname": "hostname",
    "hosts": "extra_hosts",
    "pids": "pids_limit",
    "scratch_mb": "the size of tmpfs",
    "shm_mb": "shm_size",
    "stdin": "stdin_open",
    "sysctls": "sysctls",
    "ulimits": "ulimits",
    **exact_starts.KEYS,
}
_PLAIN: Final = asdict(ContainerOptions())


def for_first_agents(spec: WorkloadSpec) -> WorkloadSpec:
    """Return a workload without what agents of ``83b5fb21`` do not know, and their release left out."""
    container = spec.container and replace(spec.container, **{name: _PLAIN[name] for name in _LEFT_OUT})
    volumes = tuple(volume if volume.of else replace(volume, read_only=UNSET) for volume in spec.volumes)
    health = spec.health and replace(spec.health, restart=UNSET)
    return replace(
        exact_starts.with_restarts(spec), together=UNSET, container=container, volumes=volumes, health=health
    )


def keys_left_out(spec: WorkloadSpec, kept: WorkloadSpec) -> Iterator[str]:
    """Yield the keys of a Compose file that ``spec`` has, and that have no effect in ``kept``."""
    wanted, there = (asdict(one.container or ContainerOptions()) for one in (spec, kept))
    yield from (key for name, key in _LEFT_OUT.items() if wanted[name] != there[name])
    if sum(bool(one.read_only) for one in spec.volumes) > sum(bool(one.read_only) for one in kept.volumes):
        yield ":ro of volumes"
    if spec.network is not kept.network:
        yield "network_mode"


class Kept(NamedTuple):
    """A workload as the cluster has it, and whether it has ended."""

    spec: WorkloadSpec
    is_done: bool


def kept_workloads(cluster: ClusterState, app: str, specs: Sequence[WorkloadSpec]) -> dict[str, Kept]:
    """Return, by name, the workloads that would start anew though their file asks for the same."""
    earlier: list[Kept] = []
    rows = oldest_first(cluster, app)
    newest = {row.spec.name: row for row in rows if not row.stopping}
    for spec, diff in zip(specs, differences(cluster, app, specs, prune=False), strict=False):
        if diff.change not in KEEPS_VERSION and (row := newest.get(spec.name)):
            is_done = ends_by_itself(row.spec) and is_over(cluster, row)
            earlier.append(Kept(_as_made(spec, row.spec, is_done=is_done), is_done))
    changes = differences(cluster, app, [kept.spec for kept in earlier], prune=False)
    return {
        kept.spec.name: kept
        for kept, diff in zip(earlier, changes, strict=False)
        if diff.change in KEEPS_VERSION
    }


def _as_made(spec: WorkloadSpec, before: WorkloadSpec, *, is_done: bool) -> WorkloadSpec:
    """Return a workload as the release that made ``before`` would have made it."""
    if is_done and not (spec.together and spec.together.network_of):
        spec = replace(spec, together=before.together)
    if is_done and not any(volume.file for volume in before.volumes):
        spec = with_plain_files(spec, before.files)
    if is_done and spec.container and before.container:
        newer = (*exact_starts.KEYS, "sysctls", *later_options())
        unread = (name for name in newer if not getattr(before.container, name))
        spec = replace(spec, container=replace(spec.container, **{name: _PLAIN[name] for name in unread}))
    options = spec.container
    if before.container is not UNSET or not options or options.entrypoint or options.net_admin:
        return spec
    return replace(
        for_first_agents(spec),
        container=UNSET,
        restart=spec.restart if ends_by_itself(spec) else RestartPolicy.ALWAYS,
        network=before.network if is_done and spec.network is Network.NONE else spec.network,
    )
