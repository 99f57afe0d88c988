"""Lets applications with files that they write to run on agents which cannot keep such files. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from swarmlet.coordinator.control.deployments.absent_agents import with_features
from swarmlet.coordinator.control.deployments.compose_releases import for_first_agents
from swarmlet.coordinator.control.deployments.differences import Difference
from swarmlet.coordinator.feasibility.filters import excluded
from swarmlet.coordinator.scheduling.colocation import current_seat, members_of, total_of
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.names import is_over
from swarmlet.errors import usage_error
from swarmlet.model.deployment_view import Change
from swarmlet.model.features import FILE_VOLUMES
from swarmlet.model.file_volumes import why_not_kept, with_plain_files, written_files
from swarmlet.model.names import few
from swarmlet.model.paths import from_root
from swarmlet.model.volumes import key_of
from swarmlet.model.workload import WorkloadSpec
from swarmlet.model.workload_requests import SubmitRequest


def for_agents(cluster: ClusterState, app: str, specs: Sequence[WorkloadSpec]) -> list[WorkloadSpec]:
    """Return workloads with plain files in place of their files' volumes, if their nodes know only those."""
    if not any(volume.file for spec in specs for volume in spec.volumes):
        return [*specs]
    together = [spec for spec in specs if spec.together]
    is_plain = bool(together) and _is_too_old(cluster, app, together)
    return [
        with_plain_files(spec) if (is_plain if spec.together else _is_too_old(cluster, app, [spec])) else spec
        for spec in specs
    ]


def _is_too_old(cluster: ClusterState, app: str, specs: Sequence[WorkloadSpec]) -> bool:
    """Return whether no node that workloads can run on keeps single files."""
    able = nodes_have(cluster, app, specs, FILE_VOLUMES)
    return bool(able) and not any(able)


def nodes_have(cluster: ClusterState, app: str, specs: Sequence[WorkloadSpec], feature: str) -> list[bool]:
    """Return for each node that workloads can run on whether its agent has a feature."""
    demand = total_of((for_first_agents(with_plain_files(spec)), 1) for spec in specs)
    seat = current_seat(cluster, app, list(members_of(cluster, app))) if specs[0].together else None
    nodes = cluster.nodes.values() if seat is None or seat.node is None else [seat.node]
    members = ((node, cluster.groups.find(node.node_uid)) for node in nodes)
    known = ((node, with_features(member[1].facts)) for node, member in members if member is not None)
    return [feature in facts.features for node, facts in known if excluded(demand, node, facts) is None]


def warnings(
    cluster: ClusterState, requests: Sequence[SubmitRequest], diffs: Sequence[Difference]
) -> Iterator[str]:
    """Yield a warning for each workload that loses what it writes to files, or has written so far."""
    for request, diff in zip(requests, diffs, strict=False):
        asked = written_files(request)
        lost = asked & _plain_paths(diff.spec)
        if lost and diff.change is Change.UNCHANGED and diff.row and is_over(cluster, diff.row):
            yield (
                f"what {request.name} writes to {few(sorted(lost), 3)} is gone at its next start: it has"
                " ended as an earlier release made it, and stays done. To run it anew and keep that:"
                f"  stratoswarm stop {diff.row.spec.app}/{diff.row.spec.own_name}  and deploy again"
            )
        elif lost:
            yield why_not_kept(request.name or "", lost)
        elif diff.row and diff.change is not Change.CREATE and (new := asked & _plain_paths(diff.row.spec)):
            volumes = (one for one in diff.spec.volumes if cluster.homes.copies(key_of(diff.spec, 0, one)))
            if earlier := new & {from_root(volume.path) for volume in volumes}:
                yield f"{request.name} finds in {few(sorted(earlier), 3)} what it wrote when it last could"
            if new := new - earlier:
                yield (
                    f"what {request.name} writes to {few(sorted(new), 3)} stays from this version on, which"
                    " begins with the deployed content: what it has written there so far is not kept"
                )


def refuse_plain(
    requests: Sequence[SubmitRequest], specs: Sequence[WorkloadSpec], trees: Iterable[str]
) -> None:
    """Refuse a restore or an adoption that brings the data of a file which would be a plain one."""
    brought = {tree.rpartition("/")[2] for tree in trees}
    for request, spec in zip(requests, specs, strict=True):
        files = {from_root(one.path) for one in request.volumes if one.file and one.name in brought}
        if lost := files & _plain_paths(spec):
            raise usage_error(
                f"{request.name} would not get its data in {few(sorted(lost), 3)}: the agent of its node is"
                " too old to keep single files",
                "stratoswarm nodes update  and try again",
            )


def _plain_paths(spec: WorkloadSpec) -> set[str]:
    return {from_root(file.path) for file in spec.files}
