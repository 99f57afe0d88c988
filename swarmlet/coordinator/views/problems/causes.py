"""Groups symptoms into one problem for each cause, and describes it in one sentence. Pure."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from msgspec import UNSET

from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.store.dismissals import Dismissal
from swarmlet.coordinator.views.problems.symptoms import Stranded, Symptom
from swarmlet.model.brief_views import NodeRow
from swarmlet.model.digest import sha256_hex
from swarmlet.model.names import few, to_node_name
from swarmlet.model.problems import AffectedWorkload, ProblemKind, ProblemView
from swarmlet.model.rollout import describe_running
from swarmlet.model.views import NodeName

#: Nodes that go down within so many milliseconds of each other make one outage.
OUTAGE_MS: Final = 300_000
#: Updates of an app that fail within so many milliseconds of each other belong to one deployment.
_TOGETHER_MS: Final = 5_000
#: Most names in a sentence, and most values of a label that describe an outage.
_NAMED: Final = 3
#: Lower for what is worse.
RANKS: Final = {kind: rank for rank, kind in enumerate(ProblemKind)}
#: The sentences for one subject and for several.
_SENTENCES: Final = {
    ProblemKind.WORK_DOWN: ("{} is down", "{} are down"),
    ProblemKind.NODES_DOWN: ("{} is down", "{} are down"),
    ProblemKind.WORK_FAILED: ("{} has failed", "{} have failed"),
    ProblemKind.WORK_UNREACHABLE: ("{} cannot be reached",) * 2,
    ProblemKind.WORK_WAITS: ("{} is waiting", "{} are waiting"),
    ProblemKind.WORK_AILING: ("{} is degraded", "{} are degraded"),
    ProblemKind.NODES_AILING: ("{} needs attention", "{} need attention"),
    ProblemKind.NODES_LATE: ("{} is not responding", "{} are not responding"),
}
#: The problems that a missing part of an application causes in the other parts.
_KNOCK_ON: Final = frozenset({ProblemKind.WORK_DOWN, ProblemKind.WORK_AILING, ProblemKind.WORK_UNREACHABLE})
#: The problems that keep a workload's dependents from starting.
_BLOCKING: Final = frozenset({ProblemKind.WORK_DOWN, ProblemKind.WORK_FAILED})


class Problem(NamedTuple):
    """A problem with its symptoms."""

    view: ProblemView
    symptoms: Sequence[Symptom]

    @property
    def keys(self) -> tuple[str, ...]:
        """The keys of its symptoms."""
        return tuple(one.key for one in self.symptoms)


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


def problems(
    found: Iterable[Symptom | Stranded], nodes: Sequence[NodeRow], dismissed: Mapping[str, Dismissal]
) -> list[Problem]:
    """Return the problems among ``nodes``, the worst first and dismissed ones last.

    A new symptom never joins dismissed ones: it makes a problem of its own.
    """
    symptoms, stranded = list[Symptom](), defaultdict[str, list[AffectedWorkload]](list)
    for one in found:
        if isinstance(one, Symptom):
            symptoms.append(one)
        else:
            for node_uid in one.node_uids:
                stranded[node_uid].append(one.workload)
    groups = defaultdict[tuple[ProblemKind, str, bool], list[Symptom]](list)
    for one in _with_outages(sorted(symptoms, key=lambda one: (one.since_ms or 0, one.key))):
        groups[one.kind, one.group, one.key in dismissed].append(one)
    labels = Counter(pair for node in nodes for pair in node.labels.items())
    made = [
        Problem(_view(group, stranded, labels, dismissed.get(group[0].key)), group)
        for group in groups.values()
    ]
    return sorted(made, key=lambda one: (bool(one.view.dismissed_by), one.view.rank, one.view.summary))


def _with_outages(symptoms: Iterable[Symptom]) -> Iterator[Symptom]:
    """Give nodes that went down together one cause; ``symptoms`` come oldest first."""
    cause, last_ms = "", -OUTAGE_MS - 1
    for one in symptoms:
        if one.kind is not ProblemKind.NODES_DOWN:
            yield one
            continue
        since_ms = one.since_ms or 0
        cause, last_ms = one.key if since_ms - last_ms > OUTAGE_MS else cause, since_ms
        yield one._replace(group=cause)


def _view(
    group: Sequence[Symptom],
    stranded: Mapping[str, Sequence[AffectedWorkload]],
    labels: Counter[tuple[str, str]],
    dismissal: Dismissal | None,
) -> ProblemView:
    kind, nodes = group[0].kind, sorted((one.node for one in group if one.node), key=lambda node: node.name)
    is_away = kind in {ProblemKind.NODES_DOWN, ProblemKind.NODES_LATE}
    of_nodes = (workload for node in nodes if is_away for workload in stranded.get(node.node_uid, ()))
    workloads = _sort_workloads({*of_nodes, *(one.workload for one in group if one.workload)})
    hindered = _sort_workloads({other for one in group for other in one.hindered}.difference(workloads))
    stops_work = kind is ProblemKind.NODES_DOWN and any(not one.running for one in workloads)
    main = _describe_deployment(group) if kind is ProblemKind.UPDATE_FAILED else _choose_main(group)
    if with_data := [one for one in group if one.has_data]:
        more = [f"{len(with_data) - _NAMED} more nodes have data"] * (len(with_data) > _NAMED)
        main = with_data[0]._replace(detail="; ".join((*(one.detail for one in with_data[:_NAMED]), *more)))
    return ProblemView(
        problem_id=sha256_hex(group[0].key.encode())[:8],
        kind=kind,
        rank=RANKS[ProblemKind.WORK_DOWN if stops_work else kind],
        is_critical=RANKS[kind] <= RANKS[ProblemKind.WORK_FAILED],
        summary=_summary(main, nodes, workloads) + (_place(nodes, labels) if is_away else ""),
        detail=main.detail,
        next_step=main.next_step,
        since_ms=group[0].since_ms,
        nodes=tuple(NodeName(node.node_uid, node.name, node.state) for node in nodes),
        workloads=(*workloads, *hindered),
        dismissed_by=dismissal.actor if dismissal else "",
        dismissed_ms=dismissal.at_ms if dismissal else None,
        cause=main.cause,
        recoverable=tuple(one.node.name for one in with_data if one.node),
        note=main.note,
        fleet=main.fleet or UNSET,
    )


def _sort_workloads(workloads: Iterable[AffectedWorkload]) -> list[AffectedWorkload]:
    return sorted(workloads, key=lambda one: (one.running > 0, one.name))


def _choose_main(symptoms: Iterable[Symptom]) -> Symptom:
    """Return the symptom with the cause; parts that wait for it, or went back with it, quote its reason."""
    return min(symptoms, key=lambda one: (bool(one.cause.other), not one.cause.code, len(one.detail)))


def _describe_deployment(group: Sequence[Symptom]) -> Symptom:
    """Return the symptom that explains an app's latest failed update, with what each service runs now."""
    updates = [one for one in group if not one.is_job] or group
    last_ms = max(one.since_ms or 0 for one in updates)
    main = _choose_main(one for one in updates if last_ms - (one.since_ms or 0) <= _TOGETHER_MS)
    # If a job or a new service has failed, all services that went back only quote its reason.
    subject = main.group if main.cause.other else main.subject
    serves = describe_running([one.running for one in group if one.running], subject)
    job = next((one for one in group if one.is_job and one.subject == f"{subject}/{main.cause.other}"), main)
    return main._replace(
        summary=f"The update of {subject} failed",
        detail="; ".join(filter(None, (main.detail, serves))),
        next_step=job.next_step,
    )


def _summary(main: Symptom, nodes: Sequence[NodeRow], workloads: Sequence[AffectedWorkload]) -> str:
    if main.summary and (len(workloads) <= 1 or main.kind is ProblemKind.UPDATE_FAILED):
        return main.summary
    names = [one.name for one in nodes or workloads]
    subject = f"{len(names)} nodes" if len(nodes) > _NAMED else few(names, _NAMED)
    return _SENTENCES[main.kind][len(names) > 1].format(subject)


def _place(nodes: Sequence[NodeRow], labels: Counter[tuple[str, str]]) -> str:
    """Return the label that sets many nodes apart, if one does: nearly all nodes with it are among them."""
    if len(nodes) <= _NAMED:
        return ""
    places = []
    for key in set(nodes[0].labels).intersection(*(node.labels for node in nodes)):
        values = sorted({node.labels[key] for node in nodes})
        alike = sum(labels[key, value] for value in values)
        has_others = any(name == key and value not in values for name, value in labels)
        if len(values) <= _NAMED and has_others and 5 * len(nodes) >= 4 * alike:
            places.append((alike, len(values), f", all with {key} {' or '.join(values)}"))
    return min(places)[2] if places else ""
