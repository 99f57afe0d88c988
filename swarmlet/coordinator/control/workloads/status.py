"""Shows and lists workloads, each with the reason for its state."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Sequence
from typing import TypeVar

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.control import lookup, paging
from swarmlet.coordinator.control.access.roles import Role
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.fleets.places import enter_place
from swarmlet.coordinator.control.images.pushed import with_other_tags
from swarmlet.coordinator.control.listing import Listing
from swarmlet.coordinator.control.paging import RequestedPage
from swarmlet.coordinator.control.workloads.published_ports import (
    links_of,
    status_of,
    with_network,
    with_ports,
)
from swarmlet.coordinator.feasibility.facts import Demand, demand_of
from swarmlet.coordinator.scheduling.pending_reasons import Prospect, prospect_of
from swarmlet.coordinator.scheduling.scheduler_loop import SchedulerLoop
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.names import is_replaced
from swarmlet.coordinator.state.workload_status import state_of
from swarmlet.coordinator.views.workloads import current_status, with_left_out, workload_row, workload_view
from swarmlet.model.brief_views import WorkloadRow
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.rollout import Dropped, Obstacle
from swarmlet.model.spec import Mode
from swarmlet.model.states import FINISHED, WorkloadState
from swarmlet.model.views import Goal, PlacementView, WorkloadList, WorkloadView
from swarmlet.model.workload import stays_failed

_Shown = TypeVar("_Shown", WorkloadRow, WorkloadView)

#: Workloads that are encoded without a pause: one may have a thousand replicas, or its own reason to wait.
_WORKLOADS = 1
#: Most seconds that a request waits for its goal. Clients then see all other changes, and ask again.
HOLD_S = 0.5
_BEGUN = frozenset(WorkloadState) - {WorkloadState.STARTING}


async def get(context: Context, ref: str, goal: Goal | None = None) -> WorkloadView:
    """Return one workload: as soon as it has reached ``goal``, or as it is after :data:`HOLD_S`."""
    if goal is not None:
        services, workload_id = context.services, lookup.workload(context, ref).workload_id
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(HOLD_S):
                await services.until(lambda: _has_reached(services.cluster, workload_id, goal))
    return await with_other_tags(context.reader, show_workload(context, lookup.workload(context, ref)))


def _has_reached(cluster: ClusterState, workload_id: str, goal: Goal) -> bool:
    """Return whether to answer a request that waits for ``goal``; also for a workload that is gone."""
    row = cluster.workloads.get(workload_id)
    if row is None:
        return True
    if row.is_pattern:
        return current_status(cluster, row).state in (FINISHED if goal is Goal.ENDED else _BEGUN)
    replicas = cluster.whole.replicas(workload_id)
    if goal is Goal.ENDED:
        return not replicas.homes and state_of(row, replicas.latest, cluster.nodes) in FINISHED
    return state_of(row, replicas.latest, cluster.nodes) is not WorkloadState.STARTING


def show_workload(context: Context, row: WorkloadRecord) -> WorkloadView:
    """Return a workload's view; only administrators see the values of its environment."""
    services = enter_place(context, row).services
    cluster, row = services.cluster, services.planning.explained(row)
    prospect = prospect_of(cluster, row) if row.workload_id in cluster.waiting else Prospect(None)
    if prospect.waits_for is None and row.rollout.obstacle is Obstacle.NO_FIT:
        prospect = Prospect(None, prospect_of(cluster, row).remedy)
    placement = services.planning.placement(row.workload_id)
    view = workload_view(cluster, row, placement, status_of(services, row), prospect)
    is_held = row.workload_id in cluster.whole.holds
    is_waiting = row.rollout.obstacle is Obstacle.NO_FIT and not context.access.scope
    is_held |= is_waiting and services.transfers.expects_nodes
    view = replace(view, links=links_of(services, row), held=is_held or UNSET)
    if row.spec.mode is Mode.DAEMON and not row.stopping:
        view = with_left_out(view, cluster, row)
    if context.role >= Role.ADMIN:
        view = replace(view, spec=cluster.whole_spec(row.workload_id, view.version))
    if (row.spec.app or row.spec.ports or row.spec.domains) and not (row.stopping or row.is_pattern):
        view = with_network(services, row, view)
    return with_ports(services, row, view) if row.spec.ports and not row.fleet_role else view


async def listing(  # noqa: PLR0913 - the parameters of the route
    context: Context,
    page: RequestedPage,
    *,
    brief: bool,
    hidden: frozenset[WorkloadState],
    node: str = "",
    app: str = "",
) -> Listing[WorkloadRecord]:
    """List the workloads in no ``hidden`` state, newest first; a service that stays failed is never hidden.

    Environments are listed without values: people copy listings, and request values one by one.
    With a ``node`` the list has those with a replica there, and that node's own workloads of fleets.
    With an ``app`` it has only the workloads of that app.
    """
    cluster = context.services.cluster
    rows = (
        _list_on_node(cluster, lookup.member_named(context, node).node_uid)
        if node
        else cluster.listed.values()
    )
    return Listing(
        paging.WORKLOADS.rest([row for row in rows if row.spec.app == app] if app else rows, page.after),
        shown_workloads(context, brief=brief, hidden=hidden),
        lambda next_page: WorkloadList(items=(), next=next_page),
        paging.WORKLOADS.cursor,
        page.limit,
        _WORKLOADS,
    )


def _list_on_node(cluster: ClusterState, node_uid: str) -> list[WorkloadRecord]:
    records = (*cluster.live_on(node_uid), *cluster.ended_on(node_uid))
    ids = {one.workload_id for one in records if cluster.latest(one.workload_id).get(one.replica) is one}
    ids.update(*map(cluster.names.of_instance, cluster.apps.list_on_node(node_uid).values()))
    return [*filter(None, map(cluster.workloads.get, ids))]


def shown_workloads(
    context: Context, *, brief: bool, hidden: frozenset[WorkloadState]
) -> Callable[[Sequence[WorkloadRecord]], list[WorkloadRow] | list[WorkloadView]]:
    """Return a function that shows workloads as a list has them."""
    cluster = context.services.cluster
    reasons, is_admin = Reasons(cluster, context.services.planning), context.role >= Role.ADMIN

    def linked(row: WorkloadRecord, view: _Shown) -> _Shown:
        return replace(view, links=links) if (links := links_of(context.services, row)) else view

    def show(part: Sequence[WorkloadRecord]) -> list[WorkloadRow] | list[WorkloadView]:
        # Current records; a workload that was dropped since the listing began ended long ago.
        current = (cluster.workloads.get(record.workload_id) for record in part)
        rows = [reasons.explained(row) for row in current if row is not None]
        statuses = [(row, status_of(context.services, row)) for row in rows]
        listed = [(row, status) for row, status in statuses if _is_listed(cluster, row, status.state, hidden)]
        if brief:
            return [
                linked(row, workload_row(cluster, row, status, is_admin=is_admin)) for row, status in listed
            ]
        return [
            linked(row, workload_view(cluster, row, reasons.placement(row), status, is_admin=is_admin))
            for row, status in listed
        ]

    return show


def _is_listed(
    cluster: ClusterState, row: WorkloadRecord, state: WorkloadState, hidden: frozenset[WorkloadState]
) -> bool:
    """Return whether a list without the ``hidden`` states has a workload.

    What has failed counts as finished once somebody has stopped or replaced it. A service never does before.
    """
    if row.rollout.dropped is Dropped.REMOVED and state in FINISHED:
        return False
    if state is not WorkloadState.FAILED or not hidden:
        return state not in hidden
    return (
        (state not in hidden or stays_failed(row.spec)) and not row.stopping and not is_replaced(cluster, row)
    )


class Reasons:
    """The explanations of one listing so far. Each explanation checks every kind of node in the cluster."""

    def __init__(self, cluster: ClusterState, planning: SchedulerLoop) -> None:
        self._cluster = cluster
        self._planning = planning
        self._explained: dict[tuple[Demand, int], WorkloadRecord] = {}
        self._placements: dict[str, tuple[PlacementView, ...]] = {}

    def explained(self, row: WorkloadRecord) -> WorkloadRecord:
        """Return a workload's row with the reason why it waits now, if it waits."""
        if not self._is_shared(row):
            return self._planning.explained(row)
        demand = demand_of(row.spec), row.spec.replicas
        if demand not in self._explained:
            self._explained[demand] = self._planning.explained(row)
        return replace(row, pending_reason=self._explained[demand].pending_reason)

    def placement(self, row: WorkloadRecord) -> tuple[PlacementView, ...]:
        """Return why each replica of an explained workload is on its node, or why the replica waits."""
        if not self._is_shared(row):
            return self._planning.placement(row.workload_id)
        first = self._explained[demand_of(row.spec), row.spec.replicas].workload_id
        if first not in self._placements:
            self._placements[first] = self._planning.placement(first)
        return self._placements[first]

    def _is_shared(self, row: WorkloadRecord) -> bool:
        return row.workload_id in self._cluster.waiting and not self._cluster.latest(row.workload_id)
