"""Lets applications with files that they write to run on agents which cannot keep such files. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from functools import cache

from swarmlet.coordinator.control.deployments.compose_releases import for_first_agents
from swarmlet.coordinator.control.deployments.differences import Difference
from swarmlet.coordinator.feasibility.absent_agents import with_features
from swarmlet.coordinator.feasibility.filters import excluded
from swarmlet.coordinator.scheduling.colocation import current_seat, members_of, total_of
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.names import is_over
from swarmlet.errors import usage_error
from swarmlet.model.deployment_view import KEEPS_VERSION, Change
from swarmlet.model.features import FILE_VOLUMES, LISTINGS
from swarmlet.model.file_volumes import (
    listed_paths,
    why_not_kept,
    why_unlisted,
    with_plain_files,
    without_listings,
    written_files,
)
from swarmlet.model.names import few
from swarmlet.model.paths import from_root
from swarmlet.model.volumes import key_of
from swarmlet.model.workload import WorkloadSpec
from swarmlet.model.workload_requests import SubmitRequest


def for_agents(cluster: ClusterState, app: str, specs: Sequence[WorkloadSpec]) -> list[WorkloadSpec]:
    """Return workloads without the single files and the listings that their nodes do not know."""
    together = [spec for spec in specs if spec.together]
    of_together = cache(lambda: _features(cluster, app, together))

    def fitted(spec: WorkloadSpec) -> WorkloadSpec:
        if not (listed_paths(spec) or any(volume.file for volume in spec.volumes)):
            return spec
        nodes = of_together() if spec.together else _features(cluster, app, [spec])
        if nodes and not any(FILE_VOLUMES in features for features in nodes):
            spec = with_plain_files(spec)
        # No data depends on listings, so they keep a workload from no node.
        return spec if all(LISTINGS in features for features in nodes) else without_listings(spec)

    return [*map(fitted, specs)]


def nodes_have(cluster: ClusterState, app: str, specs: Sequence[WorkloadSpec], feature: str) -> list[bool]:
    """Return for each node that workloads can run on whether its agent has a feature."""
    return [feature in features for features in _features(cluster, app, specs)]


def _features(cluster: ClusterState, app: str, specs: Sequence[WorkloadSpec]) -> list[Collection[str]]:
    """Return the features of each node that workloads can run on."""
    demand = total_of((for_first_agents(with_plain_files(without_listings(spec))), 1) for spec in specs)
    seat = current_seat(cluster, app, list(members_of(cluster, app))) if specs[0].together else None
    nodes = cluster.nodes.values() if seat is None or seat.node is None else [seat.node]
    members = ((node, cluster.groups.find(node.node_uid)) for node in nodes)
    known = ((node, with_features(member[1].facts)) for node, member in members if member is not None)
    return [facts.features for node, facts in known if excluded(demand, node, facts) is None]


def warnings(
    cluster: ClusterState, requests: Sequence[SubmitRequest], diffs: Sequence[Difference]
) -> Iterator[str]:
    """Yield a warning for each workload that loses what it writes to files, or has written so far."""
    for request, diff in zip(requests, diffs, strict=False):
        yield from _listing_warnings(cluster, request, diff)
        asked = written_files(request)
        lost = asked & _plain_paths(diff.spec)
        if lost and diff.change is Change.UNCHANGED and diff.row and is_over(cluster, diff.row):
            yield (
                f"files that {request.name} writes to {few(sorted(lost), 3)} are lost at its next start,"
                " because it completed under an earlier release and is not rerun. To rerun it and keep those"
                f" files, run  stratoswarm stop {diff.row.spec.app}/{diff.row.spec.own_name}  and deploy"
                " again"
            )
        elif lost:
            yield why_not_kept(request.name or "", lost)
        elif diff.row and diff.change is not Change.CREATE and (new := asked & _plain_paths(diff.row.spec)):
            volumes = (one for one in diff.spec.volumes if cluster.homes.copies(key_of(diff.spec, 0, one)))
            if earlier := new & {from_root(volume.path) for volume in volumes}:
                yield (
                    f"{request.name} gets back the data that it wrote to {few(sorted(earlier), 3)} when that"
                    " mount was last writable"
                )
            if new := new - earlier:
                yield (
                    f"from this version on, files that {request.name} writes to {few(sorted(new), 3)} are"
                    " persistent. The service starts with the deployed content, and files that it has"
                    " written so far are not kept"
                )


def _listing_warnings(cluster: ClusterState, request: SubmitRequest, diff: Difference) -> Iterator[str]:
    """Yield what a workload does without for lack of listings, or what changes with its first ones."""
    spec = diff.spec
    empty = {from_root(one.path) for one in request.volumes if one.initial and not one.initial.most_files}
    lost = listed_paths(request) - listed_paths(spec) - (empty if diff.change in KEEPS_VERSION else set())
    asked = {volume.name: volume.listing for volume in request.volumes if volume.listing}
    lost.update(
        one.path for one in spec.volumes if one.listing and asked.get(one.name, one.listing) != one.listing
    )
    copied = {file.path for file in diff.row.spec.files if not file.access} if diff.row else set()
    if lost and diff.change in KEEPS_VERSION and all(nodes_have(cluster, spec.app, [spec], LISTINGS)):
        yield (
            f"{request.name} keeps {few(sorted(lost), 3)} as deployed by an earlier release. After the"
            " service's next change, :ro is enforced and new files keep their owners and permissions"
        )
    elif lost:
        yield why_unlisted(request.name or "", lost)
    elif mounted := [from_root(file.path) for file in spec.files if file.access and file.path in copied]:
        yield (
            f"{request.name} now mounts {few(mounted, 3)} as Docker Compose does: with the original owners"
            " and permissions, read-only even for root, and hiding the image's files at that path"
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
                f"{request.name} would not get its data in {few(sorted(lost), 3)}: the agent on its node is"
                " too old to persist single-file mounts",
                "stratoswarm nodes update  and try again",
            )


def _plain_paths(spec: WorkloadSpec) -> set[str]:
    return {from_root(file.path) for file in spec.files}
