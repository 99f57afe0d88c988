"""The status of a daemon or a schedule is true while nodes join, fill up, lose data and go offline."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from swarmlet.cli.output import tables
from swarmlet.client.progress import End, change_status, failure
from swarmlet.coordinator.control import volumes
from swarmlet.coordinator.control.logs.replica_text import earlier_one
from swarmlet.coordinator.kube.owners import grouped
from swarmlet.coordinator.kube.views.controllers import controller_view
from swarmlet.coordinator.state.scoped_state import Section
from swarmlet.coordinator.views.overview import pin_notes
from swarmlet.coordinator.views.problems.of_workloads import of_unplaced, of_workload
from swarmlet.coordinator.views.problems.symptoms import Symptom
from swarmlet.coordinator.views.schedules import last_failure
from swarmlet.coordinator.views.workloads import current_status, workload_row, workload_view
from swarmlet.model.deployment_view import Change, ChangeView
from swarmlet.model.membership import Availability
from swarmlet.model.runs import MOST_RUNS, Ran, last_runs
from swarmlet.model.spec import Mode
from swarmlet.model.states import AssignmentState as State
from swarmlet.model.workload import Resources
from tests.fakes.fleet import CRASHES, Fleet, trouble
from tests.fakes.records import assignment
from tests.unit.coordinator.scheduling.test_lost_volumes import DATA, KEPT, keep, set_up_anew, with_data


def daemon(names="abc", **given) -> Fleet:
    fleet = Fleet(names)
    fleet.start(mode=Mode.DAEMON, **given)
    fleet.run(15)
    return fleet


def ps(cluster) -> dict[str, str]:
    row = cluster.workloads["w"]
    heads, (cells,) = tables.workloads(
        [workload_row(cluster, row, current_status(cluster, row))], 0, wide=False
    )
    return dict(zip(heads, cells, strict=True))


def desired_in_kubectl(cluster) -> int:
    row = cluster.workloads["w"]
    (owner,) = (one for one in grouped(cluster, {}).by_key.values() if row in one.rows)
    return controller_view(owner, [current_status(cluster, row)], "")["status"]["desiredNumberScheduled"]


def symptoms(fleet: Fleet) -> list[Symptom]:
    facts = fleet.cluster, fleet["w"], current_status(fleet.cluster, fleet["w"])
    own = [*of_workload(*facts, fleet.now_ms)]
    return [one for one in (*own, *of_unplaced(*facts, own)) if isinstance(one, Symptom)]


def progress(fleet: Fleet):
    told = ChangeView(name="w", change=Change.UPDATE, workload_id="w", version=fleet["w"].version)
    return change_status(told, workload_view(fleet.cluster, fleet["w"], ()))


def test_a_wiped_node_counts_and_the_hints_name_it() -> None:
    fleet = with_data(**DATA, mode=Mode.DAEMON)
    set_up_anew(fleet)
    (symptom,) = symptoms(fleet)
    listed = volumes._view(fleet.cluster, fleet.cluster.nodes["uid-a"], replace(KEPT, lost=True))
    assert (ps(fleet.cluster)["REPLICAS"], symptom.workload.wanted) == ("1/2", 2)
    for text in (ps(fleet.cluster)["WHY"], symptom.detail, listed.next_step):
        assert text.count("restore FILE --only w/data --to a;") == text.count("rm w/data --node a") == 1
    assert progress(fleet).end is End.THROUGH, "deploy does not wait for that node"
    keep(fleet, "a")
    fleet.run(5)
    assert (ps(fleet.cluster)["REPLICAS"], symptoms(fleet)) == ("2/2", [])


def test_a_full_node_that_becomes_eligible_counts_until_it_is_cordoned() -> None:
    fleet = Fleet("ab")
    fleet.change("a", labels={"site": "x"})
    fleet.start("hog", resources=Resources(cpu=3), constraints=("name==b",))
    fleet.start(mode=Mode.DAEMON, resources=Resources(cpu=2), constraints=("label.site==x",))
    fleet.run(15)
    fleet.change("b", labels={"site": "x"})
    fleet.run(5)
    for shown in (ps(fleet.cluster), ps(Section(fleet.cluster, "site=x"))):
        assert shown["REPLICAS"] == "1/2"
        assert [shown["WHY"]] == [one.detail for one in symptoms(fleet)]
        assert "no replica yet: b: " in shown["WHY"]
    assert desired_in_kubectl(fleet.cluster) == 2
    fleet.change("b", availability=Availability.CORDONED)
    fleet.run(5)
    assert (ps(fleet.cluster)["REPLICAS"], fleet["w"].pending_reason, symptoms(fleet)) == ("1/1", "", [])


def test_a_node_that_was_down_at_the_deployment_counts_and_is_no_second_problem() -> None:
    fleet = Fleet()
    fleet.power("c", on=False)
    fleet.start(mode=Mode.DAEMON)
    fleet.run(5)
    assert (ps(fleet.cluster)["REPLICAS"], symptoms(fleet)) == ("2/3", [])
    assert desired_in_kubectl(fleet.cluster) == 2, "rollout status does not wait for an offline node"


def test_an_updated_replica_still_counts_when_its_node_goes_offline() -> None:
    fleet = daemon()
    fleet.power("c", on=False)
    fleet.update(command=("serve", "2"))
    fleet.run(60)
    for count, (name, end) in enumerate([("a", End.THROUGH), ("b", End.WAITS)], 1):
        fleet.power(name, on=False)
        fleet.run(5)
        assert f"runs on 2 of 3 replicas ({count} of them offline)" in progress(fleet).said
        assert progress(fleet).end is end


def test_an_offline_node_does_not_hide_why_a_replica_on_another_node_is_not_running() -> None:
    fleet = daemon()
    fleet.power("c", on=False)
    fleet.trouble["b"] = trouble("SWL-508: the process could not be started")
    fleet.update(command=("serve", "2"))
    fleet.run(30)
    for said in (progress(fleet).said, ps(fleet.cluster)["WHY"]):
        assert (
            "replica 1: SWL-508: the process could not be started; replica 2 is on c, which is down" in said
        )
    assert current_status(fleet.cluster, fleet["w"]).cause.code == "SWL-508"


@pytest.mark.parametrize(
    ("names", "why"),
    [
        ("a", "3 replicas are on a, which is down"),
        ("ab", "2 replicas are on a, which is down; and 1 more offline node"),
        ("abc", "replica 0 is on a, which is down; and 2 more offline nodes"),
    ],
)
def test_a_waiting_update_counts_each_offline_node_once(names, why) -> None:
    fleet = Fleet(names)
    fleet.start(replicas=3, **DATA)
    fleet.run(15)
    for name in names:
        fleet.power(name, on=False)
    fleet.update(command=("serve", "2"))
    fleet.run(5)
    assert fleet["w"].rollout.why == why


@pytest.mark.parametrize(
    ("offline", "remark", "rest"),
    [
        ("a", "; offline nodes keep version 2 until they are back: a", "the others follow"),
        ("c", "", "the rollback finishes"),
    ],
)
def test_a_failed_update_names_the_offline_nodes_that_still_have_it(offline, remark, rest) -> None:
    fleet = daemon()
    fleet.update(command=CRASHES)
    fleet.run(4)
    fleet.power(offline, on=False)
    fleet.run(60)
    told = ChangeView(name="w", change=Change.UPDATE, workload_id="w", version=2)
    item = workload_view(fleet.cluster, fleet["w"], ())
    serves = failure(told, item, change_status(told, item)).fields["serves"]
    assert serves == f"version 1 is still running{remark}"
    assert f"{rest} when their nodes are back" in progress(fleet).said


def test_a_flapping_node_neither_hides_a_stuck_replica_nor_resets_its_time() -> None:
    fleet = Fleet()
    fleet.trouble["a"] = trouble("fetching files")
    fleet.start(mode=Mode.DAEMON)
    fleet.run(5)
    fleet.wait(600)
    (first,) = symptoms(fleet)
    assert first.since_ms
    for is_on in (False, True):
        fleet.power("c", on=is_on)
        fleet.run(5)
        assert [(one.key, one.since_ms) for one in symptoms(fleet)] == [(first.key, first.since_ms)]


@pytest.mark.parametrize("mode", [Mode.DAEMON, Mode.SERVICE])
def test_a_replica_whose_start_keeps_failing_is_a_problem_within_a_minute(mode) -> None:
    fleet = Fleet("a")
    fleet.trouble["a"] = trouble("SWL-508: the process could not be started", 16)
    fleet.start(mode=mode)
    fleet.run(5)
    assert symptoms(fleet) == []
    fleet.wait(40)
    assert [one.cause.code for one in symptoms(fleet)] == ["SWL-508"]


def test_a_node_that_is_down_does_not_hide_a_blocked_update() -> None:
    fleet = daemon()
    fleet.power("c", on=False)
    fleet.update(resources=Resources(cpu=64))
    fleet.run(15)
    assert [one.summary for one in symptoms(fleet)] == ["The update of w is blocked"]


@pytest.mark.parametrize("replica", [0, 1])
def test_the_volume_of_a_daemon_was_last_used_when_its_replica_exited(replica) -> None:
    cluster = daemon(**DATA).cluster
    record = cluster.latest("w")[replica]
    cluster.put_assignment(replace(record, state=State.STOPPED, exit_code=143, state_since_ms=10**7))
    assert volumes._view(cluster, cluster.nodes[record.node_uid], KEPT).used_ms == 10**7


def test_nodes_are_listed_in_the_order_of_their_numbers() -> None:
    fleet = daemon([f"s{number}" for number in range(30, 0, -1)])
    assert ps(fleet.cluster)["NODES"] == "s1,s2,s3,s4,s5,s6,s7,s8,+22"


def test_an_idle_schedule_is_not_preparing_and_its_runs_are_no_restarts() -> None:
    fleet = Fleet("n")
    fleet.start(mode=Mode.CRON)
    fleet.cluster.put_assignment(assignment("w", state=State.PREPARING, restarts=7))
    heads, (cells,) = tables.assignments(workload_view(fleet.cluster, fleet["w"], ()), 0)
    assert (cells[heads.index("STATE")], cells[heads.index("RESTARTS")]) == ("scheduled", "0")


def test_a_schedule_that_failed_more_often_than_is_kept_claims_no_beginning() -> None:
    fleet = Fleet("n")
    fleet.start(mode=Mode.CRON)
    runs = last_runs(Ran(due, due * 1000, exit_code=1, failed=True) for due in range(2 * MOST_RUNS))
    fleet.cluster.put_assignment(assignment("w", state=State.PREPARING, runs=runs))
    reason, since_ms = last_failure(fleet.cluster, fleet["w"])
    assert (f"at least {MOST_RUNS} runs" in reason, since_ms) == (True, None)


def test_a_service_that_is_pinned_to_the_old_name_of_its_node_is_a_problem() -> None:
    fleet = Fleet("ab")
    fleet.start(constraints=("name==a",))
    fleet.run(15)
    assert [*pin_notes(fleet.cluster)] == []
    fleet.cluster.put_node(replace(fleet.cluster.nodes["uid-a"], name="attic"))
    assert [note.summary for note in pin_notes(fleet.cluster)] == ["w may not start again"]


def test_the_logs_of_a_failed_version_come_from_a_node_that_is_online() -> None:
    fleet = daemon()
    row, latest = fleet["w"], fleet.cluster.latest("w")
    row = replace(row, rollout=replace(row.rollout, failed=1))
    for uid in fleet.cluster.nodes:
        assert earlier_one(row, latest.values(), latest, None, {uid}).node_uid == uid


def test_the_problem_of_a_daemon_names_the_nodes_where_it_fails() -> None:
    fleet = daemon()
    for record in [*fleet.cluster.latest("w").values()][1:]:
        fleet.cluster.put_assignment(replace(record, state=State.FAILED, exit_code=1, reason="exit code 1"))
    assert [one.detail for one in symptoms(fleet)] == ["replica 1: exit code 1; failing on b, c"]
