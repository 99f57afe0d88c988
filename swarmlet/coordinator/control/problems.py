"""Lists the problems of the cluster, and dismisses them until they happen again."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Mapping
from typing import Final, NamedTuple

from swarmlet.coordinator.control import nodes
from swarmlet.coordinator.control.access.roles import Role
from swarmlet.coordinator.control.context import Context, Services
from swarmlet.coordinator.control.paging import RequestedPage
from swarmlet.coordinator.control.workloads.published_ports import status_of, why_unreachable
from swarmlet.coordinator.control.workloads.status import Reasons
from swarmlet.coordinator.host.own_address import KnownAddress
from swarmlet.coordinator.store import dismissals, version_history
from swarmlet.coordinator.store.command import ACTOR
from swarmlet.coordinator.store.commands import DismissProblem, ExpireDismissals
from swarmlet.coordinator.views.problems import full_disks, of_workloads, symptoms
from swarmlet.coordinator.views.problems.causes import Problem, join_knock_ons, problems
from swarmlet.coordinator.views.problems.of_fleets import of_fleets
from swarmlet.errors import SwarmletError, invalid_request
from swarmlet.model.brief_views import NodeRow
from swarmlet.model.names import few
from swarmlet.model.problems import ProblemKind, ProblemList
from swarmlet.model.records import WorkloadRecord

logger = logging.getLogger(__name__)

#: Seconds between two searches for dismissals whose symptoms are over.
_LOOK_S: Final = 30.0
#: Replicas that are looked at without a pause.
_SLICE: Final = 200

_Found = symptoms.Symptom | symptoms.Stranded


async def listing(context: Context, *, with_dismissed: bool) -> ProblemList:
    """List the problems, the worst first; for a limited person those of her part, and none is dismissed."""
    views = (problem.view for problem in await _current(context))
    return ProblemList(items=tuple(view for view in views if with_dismissed or not view.dismissed_by))


async def dismiss(context: Context, problem_id: str, *, undo: bool) -> ProblemList:
    """Dismiss a problem for all users, or take that back; return all problems.

    Raises:
        SwarmletError: ``SWL-608``: there is no such problem.
    """
    found = next((one for one in await _current(context) if one.view.problem_id == problem_id), None)
    if found is None:
        detail = f"there is no problem with the id {problem_id[:40]!r}; it may already be resolved"
        raise invalid_request(detail, "stratoswarm problems --all")
    await context.writer.apply(
        DismissProblem(
            at_ms=context.now_ms(),
            actor=context.actor,
            key=context.key,
            intent=context.intent(),
            name=found.view.summary,
            symptoms=found.keys,
            undo=undo,
        )
    )
    return await listing(context, with_dismissed=True)


async def run(services: Services) -> None:
    """Forget the dismissals of symptoms that are over, until cancelled."""
    context, absent = Context.of_coordinator(services, Role.OPERATOR), set[str]()
    while True:
        await asyncio.sleep(_LOOK_S)
        try:
            absent = await expire(context, absent)
        except SwarmletError as failure:
            logger.debug("failed to clear the dismissals of resolved problems", extra={"why": failure.what})


async def expire(context: Context, absent_before: set[str]) -> set[str]:
    """Forget the dismissals whose symptoms are absent for the second time; return those for the first.

    A replica that keeps failing runs in between, and nodes report their ailments anew after a restart.
    """
    dismissed = await context.reader.read(dismissals.dismissals)
    if not dismissed:
        return set()
    absent = dismissed.keys() - {key for problem in await _current(context) for key in problem.keys}
    if over := tuple(sorted(absent & absent_before)):
        await context.writer.apply(
            ExpireDismissals(at_ms=context.now_ms(), actor=context.actor, symptoms=over)
        )
    return absent - absent_before


class Survey(NamedTuple):
    """All that is wrong now, with the nodes and the dismissals."""

    found: list[_Found]
    nodes: list[NodeRow]
    dismissed: Mapping[str, dismissals.Dismissal]


async def _current(context: Context) -> list[Problem]:
    return problems(*await survey(context))


async def survey(context: Context) -> Survey:
    """Look at all nodes, notes and workloads."""
    rows: list[NodeRow] = await (await nodes.listing(context, RequestedPage(), brief=True)).views()
    known = context.services.address()
    found: list[_Found] = [
        _with_address(_with_data(context, one), known) for row in rows for one in symptoms.of_node(row)
    ]
    agent_of = context.services.cluster.agent_of
    found += (one for row in rows for one in symptoms.of_agent(row, agent_of(row.node_uid)))
    found = [*full_disks.add_notes(found, await context.services.notes())]
    found += join_knock_ons(context.services.cluster, await _of_workloads(context))
    dismissed = {} if context.access.scope else await context.reader.read(dismissals.dismissals)
    return Survey(found, rows, dismissed)


def _with_data(context: Context, one: symptoms.Symptom) -> symptoms.Symptom:
    """Return the symptom of a node that is down with the applications whose data it has."""
    cluster = context.services.cluster
    node = cluster.nodes.get(one.node.node_uid) if one.node and one.kind is ProblemKind.NODES_DOWN else None
    if node is None or not node.profile.volumes:
        return one
    from swarmlet.coordinator.transfers import node_data  # noqa: PLC0415 - rarely needed

    found = node_data.with_data_on(cluster, node)
    if not (apps := [app for app in found if app.application.name not in node_data.OWN_APPS]):
        return one
    states = [
        f"{app.application.name} ({node_data.backup_state(cluster, node, app, context.now_ms())})"
        for app in apps
    ]
    who = "" if context.role is Role.ADMIN or context.actor == ACTOR else ", ask an administrator to run"
    step = f"{one.next_step}; if {node.name} will not come back{who}:  stratoswarm nodes recover {node.name}"
    return one._replace(
        detail=f"{node.name} has the data of {few(states, 10)}", next_step=step, has_data=True
    )


def _with_address(one: symptoms.Symptom, known: KnownAddress) -> symptoms.Symptom:
    """Return the symptom of a node with the coordinator's new address, if it went down when that changed."""
    if one.kind is not ProblemKind.NODES_DOWN or not known.explains(one.since_ms or 0):
        return one
    return one._replace(
        detail=f"the coordinator's address has changed from {known.previous} to {known.address}",
        next_step=f"on the node, set  SWARM_CLUSTER={known.address}  and restart the agent",
        has_data=False,
    )


async def _of_workloads(context: Context) -> list[_Found]:
    services, cluster = context.services, context.services.cluster
    reasons, counted = Reasons(cluster, services.planning), 0
    found: list[_Found] = [*of_workloads.of_setbacks(cluster), *of_fleets(cluster)]
    for workload_id in list(cluster.listed):
        if (row := cluster.workloads.get(workload_id)) is None or row.stopping or row.is_pattern:
            continue
        row = reasons.explained(row)
        status, now_ms = status_of(services, row), context.now_ms()
        own = [*of_workloads.of_workload(cluster, row, status, now_ms)]
        # A failed update, or one lost replica, does not explain a broken address.
        if not any(
            isinstance(one, symptoms.Symptom) and one.kind is not ProblemKind.UPDATE_FAILED for one in own
        ):
            broken = why_unreachable(services, row) if status.running else ()
            found += of_workloads.of_addresses(row, status, broken, now_ms)
        found += of_workloads.of_unplaced(cluster, row, status, own)
        found += [await _dated(context, row, one) for one in own]
        if (counted := counted + 1 + len(row.numbers)) >= _SLICE:
            counted = 0
            await asyncio.sleep(0)
    return found


async def _dated(context: Context, row: WorkloadRecord, one: _Found) -> _Found:
    """Return a failed update with the time of its failure; the rollout has only that of its last step."""
    if not isinstance(one, symptoms.Symptom) or one.kind is not ProblemKind.UPDATE_FAILED:
        return one
    failed_ms = await context.reader.read(version_history.failed_ms, row.workload_id, row.rollout.newest)
    return one._replace(since_ms=failed_ms or one.since_ms)
