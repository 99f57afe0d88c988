"""Joins the troubles that one failure causes in the other parts of an app to that failure. Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.views.problems.symptoms import Stranded, Symptom
from swarmlet.model.names import to_node_name
from swarmlet.model.problems import AffectedWorkload, ProblemKind

#: The problems that a missing part of an application causes in the other parts.
_KNOCK_ON: Final = frozenset({ProblemKind.WORK_DOWN, ProblemKind.WORK_AILING, ProblemKind.WORK_UNREACHABLE})
#: The problems that keep a workload's dependents from starting.
_BLOCKING: Final = frozenset({ProblemKind.WORK_DOWN, ProblemKind.WORK_FAILED})


def join_knock_ons(cluster: ClusterState, found: Sequence[Symptom | Stranded]) -> list[Symptom | Stranded]:
    """Return the symptoms of workloads so that each failure makes one problem."""
    blamed = [*_blame_outages(cluster, found)]
    symptoms = _join_waiting([one for one in blamed if isinstance(one, Symptom)])
    return [*(one for one in blamed if isinstance(one, Stranded)), *_join_jobs(cluster, symptoms)]


def _blame_outages(
    cluster: ClusterState, found: Sequence[Symptom | Stranded]
) -> Iterator[Symptom | Stranded]:
    """Blame a node that is away for the troubles of an application that has lost a whole service with it."""

    def app_of(workload: AffectedWorkload | None) -> str:
        row = cluster.workloads.get(workload.workload_id) if workload else None
        return row.spec.app if row else ""

    lost = defaultdict[str, list[Stranded]](list)
    for one in found:
        if isinstance(one, Stranded) and not one.workload.running and (app := app_of(one.workload)):
            lost[app].append(one)
    for one in found:
        others = (
            lost.get(app_of(one.workload), ()) if isinstance(one, Symptom) and one.kind in _KNOCK_ON else ()
        )
        uids = frozenset(uid for other in others if other.workload != one.workload for uid in other.node_uids)
        yield Stranded(one.workload, uids) if uids and one.workload else one


def _name_other(one: Symptom) -> str:
    """Return the full name of the workload that a symptom blames; an empty text if it blames none."""
    app, slash, _ = one.subject.rpartition("/")
    return one.cause.other and f"{app}{slash}{to_node_name(one.cause.other) or one.cause.other}"


def _join_waiting(symptoms: Sequence[Symptom]) -> list[Symptom]:
    """Replace the symptoms of workloads that wait for a failed one by a mention in its symptom."""
    awaited = {one.subject: _name_other(one) for one in symptoms if one.kind is ProblemKind.WORK_WAITS}
    failed = {one.subject for one in symptoms if one.kind in _BLOCKING}
    hindered, rest = defaultdict[str, list[AffectedWorkload]](list), []
    for one in symptoms:
        is_waiting = one.kind is ProblemKind.WORK_WAITS and one.cause.other
        if is_waiting and one.workload and (root := _follow_waits(one.subject, awaited)) in failed:
            hindered[root].append(one.workload)
        else:
            rest.append(one)
    return [
        one._replace(hindered=tuple(hindered[one.subject]))
        if one.kind in _BLOCKING and one.subject in hindered
        else one
        for one in rest
    ]


def _follow_waits(name: str, awaited: Mapping[str, str]) -> str:
    """Return the workload at the end of a chain of workloads that wait for each other."""
    seen = set[str]()
    while awaited.get(name) and name not in seen:
        seen.add(name)
        name = awaited[name]
    return name


def _join_jobs(cluster: ClusterState, symptoms: Sequence[Symptom]) -> Iterator[Symptom]:
    """Make a failed job a part of the update that failed with it; a later run has a problem of its own."""
    updates = sorted(
        (one for one in symptoms if one.kind is ProblemKind.UPDATE_FAILED), key=lambda one: one.since_ms or 0
    )
    blaming = {_name_other(one): one for one in updates}
    for one in symptoms:
        update = blaming.get(one.subject) if one.kind is ProblemKind.WORK_FAILED else None
        job = cluster.workloads.get(one.workload.workload_id) if update and one.workload else None
        if update and job and job.created_ms <= (update.since_ms or 0):
            yield one._replace(kind=update.kind, group=update.group, is_job=True)
        else:
            yield one
