"""Describes what a restore of the cluster has left for an administrator to decide. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from swarmlet.coordinator.views.problems.symptoms import Symptom
from swarmlet.model.causes import CauseKind, cause_of
from swarmlet.model.names import few
from swarmlet.model.notes import Note
from swarmlet.model.people import PrincipalRecord
from swarmlet.model.problems import AffectedWorkload, ProblemKind
from swarmlet.model.records import AssignmentRecord
from swarmlet.model.states import TERMINAL


def describe_suspended(people: Iterable[PrincipalRecord]) -> Iterator[Note]:
    """Yield a note if users are suspended. It names none: only administrators may list users."""
    if count := sum(person.suspended for person in people):
        yield Note(
            "suspended-users",
            f"{count} {'user is' if count == 1 else 'users are'} suspended since the cluster was restored",
            "the backup does not have later removals, role changes or revoked tokens",
            "check them with  stratoswarm users ls,  then run  stratoswarm users resume NAME  or "
            " stratoswarm users rm NAME",
        )


def find_barred_version(
    workload: AffectedWorkload, app: str, replicas: Iterable[tuple[AssignmentRecord, str]]
) -> Symptom | None:
    """Return the symptom of a workload whose nodes have run a newer version than the backup has.

    ``replicas`` are its current assignments, each with the name of its node.
    """
    barred = [
        (record, node)
        for record, node in replicas
        if record.state not in TERMINAL and cause_of(record).kind == CauseKind.NEWER_ON_NODE
    ]
    if not barred:
        return None
    key, nodes = f"newer:{workload.workload_id}", few(sorted({node for _, node in barred}), 5)
    stopped = f"--app {app}" if app else workload.name
    restart = f"stratoswarm stop {stopped} && stratoswarm start {app or workload.name}"
    return Symptom(
        key,
        ProblemKind.WORK_WAITS,
        f"newer:{app}" if app else key,
        f"a version that was deployed after the cluster's backup has run on {nodes}, so the backup's version"
        " is not started there; replicas of the newer version were left running",
        f"deploy the newer version again; to run the backup's version on the newer data:  {restart}",
        min(record.state_since_ms for record, _ in barred),
        workload=workload,
        summary=f"{workload.name} was updated after the cluster's backup",
        cause=cause_of(barred[0][0]),
    )
