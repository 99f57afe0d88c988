"""Which versions a node refuses to start after a restore of its cluster, and which replicas stay."""

from __future__ import annotations

from pathlib import Path

import pytest

from swarmlet.link.messages import Desired
from swarmlet.model.workload import Assignment, Lineage
from swarmlet.workloads.lifecycle import events as ev
from swarmlet.workloads.lifecycle import reconcile as rc
from swarmlet.workloads.lifecycle.machine import new_replica
from swarmlet.workloads.lifecycle.replica import Now
from swarmlet.workloads.newer_versions import NewerVersions
from tests.fakes.records import workload

RELEASED = Path(__file__).parents[2] / "released"
RESTORE = 77


def assign(content: str, version: int, *, in_backup: int = 0, created_ms: int = 5, stop: bool = False):
    """Return an assignment of db; with ``in_backup`` from a cluster that was restored with that version."""
    lineage = Lineage(created_ms, version, RESTORE * bool(in_backup), in_backup)
    spec, epoch = workload("db", command=(content,)).spec, version + 100 * in_backup
    return Assignment(f"w{created_ms}.0.{epoch}", f"w{created_ms}", 0, epoch, spec, stop, lineage=lineage)


def snapshot(*assignments: Assignment) -> Desired:
    return Desired(1, 0, full=True, assignments=assignments)


def after(*assignments: Assignment) -> NewerVersions:
    """Return what an agent knows that has restarted after each of these assignments."""
    versions = NewerVersions(b"")
    for one in assignments:
        versions.follow(snapshot(one))
        versions = NewerVersions(versions.stored)
    return versions


OLD, NEW = assign("one", 1, in_backup=1), assign("two", 2)


@pytest.mark.parametrize(
    ("history", "is_barred"),
    [
        ([NEW, OLD], True),
        ([assign("two", 1, created_ms=9), OLD], True),  # removed and deployed anew after the backup
        ([NEW, OLD, assign("one", 2, in_backup=1)], True),  # a restart
        ([NEW, OLD, assign("three", 2, in_backup=1), OLD], True),  # a failed update rolls back
        ([NEW, OLD, assign("three", 2, in_backup=1)], False),
        ([NEW, OLD, assign("two", 2, in_backup=1), assign("one", 3, in_backup=1)], False),
        ([NEW, OLD, assign("one", 1, created_ms=9)], False),  # stopped and started
        ([assign("one", 2), OLD], False),  # only restarted after the backup
        ([NEW, assign("one", 1), OLD], False),  # rolled back after the backup
        ([assign("zero", 7, created_ms=1), OLD], False),
        ([assign("one", 1), OLD, assign("two", 2, in_backup=1), OLD], False),
        ([NEW, assign("one", 1)], False),  # no restore
    ],
)
def test_only_a_version_from_before_a_forgotten_one_is_barred(history, is_barred) -> None:
    assert after(*history).is_barred(history[-1]) is is_barred


def test_the_versions_in_a_stored_journal_still_bar_the_old_one() -> None:
    versions = NewerVersions((RELEASED / "versions-1.bin").read_bytes())
    assert (versions.is_barred(OLD), versions.is_barred(assign("two", 1, in_backup=1))) == (True, False)


@pytest.mark.parametrize(
    ("change", "is_dropped"),
    [
        (Desired(2, 1, full=False, assignments=(assign("one", 1, in_backup=1, stop=True),)), False),
        (Desired(2, 1, full=False, assignments=(assign("two", 2, in_backup=1),)), True),
        (Desired(2, 1, full=False, assignments=(assign("one", 1, stop=True),)), True),
        (Desired(2, 1, full=False, assignments=(), removed=(OLD.assignment_id,)), True),
        (snapshot(OLD), False),
        (snapshot(), True),
    ],
)
def test_a_newer_replica_stays_until_its_workload_is_deployed_stopped_or_gone(change, is_dropped) -> None:
    newer, old = (new_replica(one, Now(0, 0, 0)) for one in (NEW, OLD))
    replicas, versions = {one.key: one for one in (newer, old)}, after(NEW, OLD)
    versions.follow(change)
    orders = versions.amend(rc.reconcile(replicas, change, {}), replicas, change)
    ends = [one.key for one in orders if isinstance(one, rc.Send) and isinstance(one.event, ev.Dropped)]
    assert ends.count(newer.key) == is_dropped
