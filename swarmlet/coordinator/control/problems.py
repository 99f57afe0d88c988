"""Lists the problems of the cluster, and dismisses them until they happen again."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from swarmlet.coordinator.control import nodes
from swarmlet.coordinator.control.access.roles import Role
from swarmlet.coordinator.control.context import Context, Services
from swarmlet.coordinator.control.paging import RequestedPage
from swarmlet.coordinator.control.workloads.published_ports import status_of, why_unreachable
from swarmlet.coordinator.control.workloads.status import Reasons
from swarmlet.coordinator.store import dismissals
from swarmlet.coordinator.store.commands import DismissProblem, ExpireDismissals
from swarmlet.coordinator.views.problems import symptoms
from swarmlet.coordinator.views.problems.causes import Problem, problems
from swarmlet.errors import SwarmletError, invalid_request
from swarmlet.model.brief_views import NodeRow
from swarmlet.model.problems import ProblemList

logger = logging.getLogger(__name__)

#: Seconds between two searches for dismissals whose symptoms are over.
_LOOK_S: Final = 30.0
#: Replicas that are looked at without a pause.
_SLICE: Final = 200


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
        detail = f"there is no problem {problem_id[:40]!r}; it may be over"
        raise invalid_request(detail, "stratoswarm problems --all")
    if context.services.group is not None:
        await context.services.group.prepare(dismissals.FORM, ())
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
            logger.debug("dismissals of problems that are over stay for now", extra={"why": failure.what})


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

    found: list[symptoms.Symptom | symptoms.Stranded]
    nodes: list[NodeRow]
    dismissed: Mapping[str, dismissals.Dismissal]


async def _current(context: Context) -> list[Problem]:
    return problems(*await survey(context))


async def survey(context: Context) -> Survey:
    """Look at all nodes, notes and workloads."""
    rows: list[NodeRow] = await (await nodes.listing(context, RequestedPage(), brief=True)).views()
    found: list[symptoms.Symptom | symptoms.Stranded] = [one for row in rows for one in symptoms.of_node(row)]
    notes = await context.services.notes()
    found += map(symptoms.of_note, notes)
    found += await _of_workloads(context, [str(note) for note in notes])
    dismissed = {} if context.access.scope else await context.reader.read(dismissals.dismissals)
    return Survey(found, rows, dismissed)


async def _of_workloads(context: Context, notes: Sequence[str]) -> list[symptoms.Symptom | symptoms.Stranded]:
    services, cluster = context.services, context.services.cluster
    reasons, counted = Reasons(cluster, services.planning), 0
    found: list[symptoms.Symptom | symptoms.Stranded] = []
    for workload_id in list(cluster.workloads):
        if (row := cluster.workloads.get(workload_id)) is None or row.stopping:
            continue
        row = reasons.explained(row)
        status, now_ms = status_of(services, row), context.now_ms()
        unsaid = (why for why in why_unreachable(services, row) if not any(why in note for note in notes))
        own = [*symptoms.of_workload(cluster, row, status, now_ms)]
        found += own or symptoms.of_addresses(cluster, row, status, unsaid, now_ms)
        if (counted := counted + 1 + len(row.numbers)) >= _SLICE:
            counted = 0
            await asyncio.sleep(0)
    return found
