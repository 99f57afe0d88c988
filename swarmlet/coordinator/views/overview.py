"""The overview of the cluster for ``GET /v1/cluster``."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import NamedTuple, TypeVar

from swarmlet import __version__
from swarmlet.clock import Clock
from swarmlet.coordinator.scheduling.scheduler_loop import SchedulerLoop
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.lost_volumes import error_of, is_replaced, losses
from swarmlet.coordinator.state.replicas import is_live
from swarmlet.coordinator.state.workload_status import has_failed_update, state_of
from swarmlet.coordinator.views.workloads import explain_failed_update
from swarmlet.model.membership import PAST
from swarmlet.model.notes import Note
from swarmlet.model.offsite import OFFSITE_APP
from swarmlet.model.pins import is_pinned_to, pin_of
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.views import ClusterView
from swarmlet.model.workload import keeps_running

_Row = TypeVar("_Row")

#: Rows that are counted without a pause: a few milliseconds on a small device.
_SLICE = 200
#: Most notes of one kind.
_MOST_NOTES = 5


class FixedValues(NamedTuple):
    """Values that do not change while this coordinator runs."""

    directory: str
    fingerprint: str
    endpoints: tuple[str, ...]
    listeners: tuple[str, ...]
    notes: tuple[str, ...]
    started_ms: int
    heartbeat_ms: int
    lease_ms: int
    pairing: bool = False
    downloads: tuple[str, ...] = ()


async def overview(
    facts: FixedValues,
    cluster: ClusterState,
    planning: SchedulerLoop,
    clock: Clock,
    stats: Callable[[], dict[str, int]],
) -> ClusterView:
    """Return the current overview; other requests are served while thousands of rows are counted."""
    nodes, workloads = await counts(cluster)
    return ClusterView(
        cluster_id=cluster.cluster.cluster_id,
        name=cluster.cluster.name,
        fingerprint=facts.fingerprint,
        endpoints=facts.endpoints,
        listeners=facts.listeners,
        version=__version__,
        directory=facts.directory,
        created_ms=cluster.cluster.created_ms,
        started_ms=facts.started_ms,
        now_ms=clock.wall_ms(),
        heartbeat_ms=facts.heartbeat_ms,
        lease_ms=facts.lease_ms,
        pairing=facts.pairing,
        dashboard=cluster.dashboard,
        downloads=facts.downloads,
        local_nodes=_local_nodes(cluster),
        nodes=nodes,
        workloads=workloads,
        notes=(*facts.notes, *_first(map(str, lost_volume_notes(cluster))), *_first(_failed_pulls(cluster))),
        reassignment_suspended=planning.suspended,
        stats=stats(),
    )


def _local_nodes(cluster: ClusterState) -> tuple[str, ...]:
    groups = (group for facts, kind in cluster.groups.kinds() if facts.here for group in kind)
    return tuple(sorted(node.name for group in groups for node in group.node_refs))


def _first(notes: Iterable[str]) -> list[str]:
    """Return the first notes of a kind, and the number of the others."""
    every = list(notes)
    more = len(every) - _MOST_NOTES
    return every if more <= 0 else [*every[:_MOST_NOTES], f"and {more} more of that kind"]


def lost_volume_notes(cluster: ClusterState) -> Iterator[Note]:
    """Yield a note for each lost volume, except replaced copies and the cache of the off-site copies."""
    caches = {cluster.workloads[key].spec.name for key in cluster.names.of_app(OFFSITE_APP)}
    for loss in losses(cluster):
        if loss.volume.workload in caches or is_replaced(cluster, loss):
            continue
        volume, failure = loss.volume, error_of(cluster, loss)
        key = f"volume:{loss.node_uid}:{volume.workload}:{volume.replica}:{volume.name}"
        yield Note(key, str(failure), step=f" {failure.next}")


def spread_notes(cluster: ClusterState) -> Iterator[Note]:
    """Yield a note for each service that should spread by a label that no node has, as after a typo."""
    for row in cluster.listed.values():
        spec = row.spec
        # Helm charts name such labels by default.
        if not spec.spread_by or spec.pod or row.stopping or row.wanted < 2 or not keeps_running(spec):
            continue
        domains = cluster.conditions.topology(spec.spread_by).domains
        for label, *values in zip(spec.spread_by, *domains, strict=True):
            if values and not any(values):
                yield Note(
                    f"spread:{row.workload_id}:{label}",
                    f"{spec.full_name} cannot be spread by {label}",
                    "no node has that label",
                    f"check the spelling, or label your nodes:  stratoswarm nodes label NODE {label}=VALUE",
                )


def pin_notes(cluster: ClusterState) -> Iterator[Note]:
    """Yield a note for each service that is still pinned to the old name of its renamed node."""
    for row in cluster.listed.values():
        if row.stopping or row.rollout.active or not keeps_running(row.spec) or not pin_of(row.spec):
            continue
        records = filter(is_live, cluster.latest(row.workload_id).values())
        nodes = (cluster.nodes.get(one.node_uid) for one in records if one.version == row.version)
        if node := next((one for one in nodes if one and not is_pinned_to(row.spec, one)), None):
            yield Note(
                f"pin:{row.workload_id}",
                f"{row.spec.full_name} may not start again",
                f"it runs on {node.name}, but its constraints name another node",
                f"name {node.name} in its constraints, and deploy it again",
            )


def _failed_pulls(cluster: ClusterState) -> Iterator[str]:
    """Yield a note for each workload that pulls at set times and whose last update failed."""
    for row in cluster.listed.values():
        pulled = row.spec.pulled
        if pulled and pulled.every and has_failed_update(row):
            name = row.spec.full_name
            yield (
                f"the last update of {name} failed: {explain_failed_update(cluster, row)}; for details, run "
                f" stratoswarm update status {name}"
            )


async def counts(cluster: ClusterState) -> tuple[dict[str, int], dict[str, int]]:
    """Return the number of members and of workloads in each state."""

    def state(workload: WorkloadRecord) -> str:
        records = cluster.of_workload(workload.workload_id) if workload.stopping else ()
        return state_of(workload, cluster.latest(workload.workload_id), cluster.nodes, records).value

    members = [node for node in cluster.nodes.values() if node.state not in PAST]
    nodes = await _counted(members, lambda node: node.state.value)
    return nodes, await _counted(list(cluster.listed.values()), state)


async def _counted(rows: Sequence[_Row], name: Callable[[_Row], str]) -> dict[str, int]:
    """Count rows by name, a slice at a time."""
    counts: Counter[str] = Counter()
    for begin in range(0, len(rows), _SLICE):
        if begin:
            await asyncio.sleep(0)
        counts.update(map(name, rows[begin : begin + _SLICE]))
    return dict(counts)
