"""What is broken is a problem until it works again, and ``ps`` and ``problems`` agree on it."""

from __future__ import annotations

import asyncio
import contextlib

import pytest

from swarmlet.clock import SystemClock
from swarmlet.coordinator.nodes.reports import with_restart
from swarmlet.coordinator.port_checks import PortChecks
from swarmlet.coordinator.state.replicas import is_live
from swarmlet.coordinator.store import version_history
from swarmlet.coordinator.store.commands import ReportObserved
from swarmlet.coordinator.views.overview import spread_notes
from swarmlet.coordinator.views.problems.causes import problems
from swarmlet.coordinator.views.problems.symptoms import Symptom
from swarmlet.link.network_messages import Names, NetworkReport
from swarmlet.model.causes import Cause, CauseKind
from swarmlet.model.membership import NodeState
from swarmlet.model.problems import AffectedWorkload, ProblemKind
from swarmlet.model.runs import Ran
from swarmlet.model.states import AssignmentState as State
from swarmlet.model.workload import Observation
from swarmlet.workloads.health.rules import with_output
from tests.fakes.records import AGENT
from tests.unit.coordinator.api.test_api import WORK, Client, api
from tests.unit.coordinator.api.test_problems import SERVICE, listed, replicas, started, summaries, turn

EXITED = {
    "reason": "exit code 1; starts again in 1 s",
    "exit_code": 1,
    "cause": Cause(CauseKind.EXITED, retry_s=1),
}
WEB = {**SERVICE, "name": "web", "ports": [{"publish": 18080}]}


@pytest.fixture
def later(monkeypatch):
    """A function that turns the clock ahead by some seconds."""
    real, ahead = SystemClock.wall_ms, [0]
    monkeypatch.setattr(SystemClock, "wall_ms", lambda self: real(self) + ahead[0] * 1000)
    return lambda seconds: ahead.__setitem__(0, ahead[0] + seconds)


@contextlib.asynccontextmanager
async def cluster(tmp_path, *nodes: str):
    async with api(tmp_path) as client:
        client.uids = [await client.parts.join(name) for name in nodes or ["pi"]]
        for uid in client.uids:
            client.parts.cluster.put_agent(uid, AGENT)
        yield client


async def observe(client: Client, key: str, state: State, **given) -> None:
    parts, record = client.parts, client.parts.cluster.assignments[key]
    now_ms = parts.clock.wall_ms()
    seen = Observation(key, record.epoch, record.sequence + 1, state, now_ms, **given)
    await parts.apply(ReportObserved, at_ms=now_ms, node_uid=record.node_uid, observations=(seen,))


def checks_of(client: Client) -> tuple[PortChecks, asyncio.Task]:
    checks = PortChecks(client.parts.cluster, client.services.network, None, lambda _: False, lambda _: None)
    return checks, asyncio.create_task(checks.run(client.parts.store, client.parts.clock.wall_ms))


async def minutes_so_far(client: Client) -> int | None:
    (problem,) = await listed(client)
    return problem["since_ms"] and (client.parts.clock.wall_ms() - problem["since_ms"]) // 60_000


async def shown(client: Client) -> tuple[list[str], list[str]]:
    rows = (await client.ask("GET", "/v1/workloads?view=brief"))[1]["items"]
    return [row["condition"] or row["state"] for row in rows], await summaries(client)


@pytest.mark.parametrize("period_s", [2, 30, 3600])
async def test_a_crash_loop_is_a_problem_between_its_exits_too(tmp_path, later, period_s) -> None:
    async with cluster(tmp_path) as client:
        (key,) = await started(client, {**SERVICE, "name": "git"})
        for restarts in range(1, 6):
            later(period_s)
            if restarts > 3:
                assert await shown(client) == (["restarting"], ["git keeps restarting"])
            await observe(client, key, State.PREPARING, restarts=restarts, **EXITED)
            await observe(client, key, State.PREPARING, restarts=restarts)
            assert not (await listed(client))[0]["detail"].endswith(": ")
            await observe(client, key, State.RUNNING, restarts=restarts)
        (problem,) = await listed(client)
        assert problem["detail"] == "replica 0 exited 5 times, last 0 s ago: exit code 1"
        assert problem["cause"] == {"kind": "exited"}
        assert await minutes_so_far(client) == 4 * period_s // 60
        later(3 * period_s + 35)
        assert await shown(client) == (["running"], [])


async def test_a_crash_loop_stays_a_problem_when_its_node_fails(tmp_path, later) -> None:
    async with cluster(tmp_path, "pi", "nas") as client:
        state, (key,) = client.parts.cluster, await started(client, {**SERVICE, "name": "git"})
        for restarts in (1, 2, 3):
            later(600)
            await observe(client, key, State.PREPARING, restarts=restarts, **EXITED)
            await observe(client, key, State.RUNNING, restarts=restarts)
        lost = state.assignments[key]
        for node_state in (NodeState.SUSPECT, NodeState.DOWN):
            await turn(client, [lost.node_uid], node_state)
        await client.parts.until(lambda: state.latest(lost.workload_id)[0].epoch > lost.epoch)
        await observe(client, state.latest(lost.workload_id)[0].assignment_id, State.RUNNING)
        assert "git keeps restarting" in await summaries(client)
        later(1900)
        assert "git keeps restarting" not in await summaries(client)


async def test_the_time_until_the_next_start_counts_down(tmp_path, later) -> None:
    exited = {"reason": "exit code 1; starts again in 76 s", "cause": Cause(CauseKind.EXITED, retry_s=76)}
    async with cluster(tmp_path) as client:
        (key,) = await started(client, {**SERVICE, "name": "git"})
        await observe(client, key, State.PREPARING, restarts=1, **exited)
        later(70)
        for text in (
            (await listed(client))[0]["detail"],
            (await client.ask("GET", "/v1/workloads/git"))[1]["reason"],
        ):
            assert int(text.split()[-2]) <= 6


async def test_restarts_that_the_node_caused_are_one_problem_and_no_loop(tmp_path) -> None:
    removed = {"reason": "its container was removed", "cause": Cause(CauseKind.INTERRUPTED, retry_s=1)}
    async with cluster(tmp_path) as client:
        keys = [(await started(client, {**SERVICE, "name": name}))[0] for name in ("db", "web")]
        for restarts in (1, 2, 3):
            for key in keys:
                await observe(client, key, State.PREPARING, restarts=restarts, **removed)
            assert await summaries(client) == ["db, web are down"]
            for key in keys:
                await observe(client, key, State.RUNNING, restarts=restarts)
            assert await shown(client) == (["running"] * 2, [])


async def test_a_replica_that_a_new_agent_finds_again_keeps_its_age(tmp_path, later) -> None:
    async with cluster(tmp_path) as client:
        (key,) = await started(client, WEB)
        since_ms = client.parts.cluster.assignments[key].state_since_ms
        later(300)
        await observe(client, key, State.RUNNING)
        assert (await client.ask("GET", "/v1/workloads/web"))[1]["since_ms"] == since_ms


@pytest.mark.parametrize("later_ms", [1, -1])
@pytest.mark.parametrize("state", [State.ASSIGNED, State.PREPARING])
async def test_a_replica_runs_no_more_if_its_node_begins_it_anew(tmp_path, later_ms, state) -> None:
    async with cluster(tmp_path) as client:
        parts, (key,) = client.parts, await started(client, WEB)
        record = parts.cluster.assignments[key]
        seen = Observation(key, record.epoch, 10**12, state, record.state_since_ms + later_ms)
        await parts.apply(
            ReportObserved, node_uid=record.node_uid, observations=(with_restart(parts.cluster, seen),)
        )
        assert parts.cluster.assignments[key].state is (state if later_ms > 0 else State.RUNNING)


async def test_a_service_that_turns_unhealthy_is_down_at_once(tmp_path, later) -> None:
    reason, cause = with_output("health check failed 3 times: psql ended with exit code 2", "no response")
    async with cluster(tmp_path) as client:
        (key,) = await started(
            client, {**SERVICE, "name": "db", "health": {"command": ["psql"], "restart": False}}
        )
        assert await shown(client) == (["starting"], [])
        later(3600)
        for minutes in (0, 2):
            await observe(client, key, State.RUNNING, reason=reason, cause=cause)
            assert await shown(client) == (["unhealthy"], ["db is unhealthy"])
            assert await minutes_so_far(client) == minutes
            later(120)
        (problem,), (_, workload) = await listed(client), await client.ask("GET", "/v1/workloads/db")
        assert (problem["kind"], problem["since_ms"]) == ("work-down", workload["since_ms"])
        await observe(client, key, State.RUNNING, healthy_ms=1)
        assert await shown(client) == (["running"], [])


async def test_a_schedule_is_a_problem_from_a_failed_or_missed_run_until_one_succeeds(
    tmp_path, later
) -> None:
    async with cluster(tmp_path) as client:
        _, made = await client.ask(
            "POST", "/v1/workloads", {**WORK, "name": "dump", "mode": "cron", "schedule": "* * * * *"}
        )
        (key,) = await replicas(client, made["workload_id"])

        async def ran(code: int | None) -> None:
            later(60)
            now_ms = client.parts.clock.wall_ms()
            run = Ran(now_ms // 1000, now_ms, f"exit code {code}", code, failed=bool(code))
            await observe(client, key, State.PREPARING, runs=(run,))

        for code in (0, 1, 1, None):  # the last one was skipped
            await ran(code)
        assert await shown(client) == (["failing"], ["The last run of dump failed"])
        assert (await listed(client))[0]["detail"].endswith("exit code 1 (2 runs in a row have failed)")
        await ran(0)
        assert await shown(client) == (["scheduled"], [])
        await observe(client, key, State.RUNNING)
        later(700)
        assert await shown(client) == (["failing"], ["dump has missed a scheduled run"])
        await turn(client, client.uids, NodeState.DOWN)
        assert await summaries(client) == ["pi is down"]


async def test_a_service_that_does_not_listen_is_unreachable_after_its_time_to_start(tmp_path, later) -> None:
    async with cluster(tmp_path) as client:
        (key,) = await started(client, WEB)
        client.parts.cluster.listening[key] = False
        later(10)
        assert await shown(client) == (["running"], [])
        later(15)
        assert await shown(client) == (["unreachable"], ["web cannot be reached"])
        client.parts.cluster.listening[key] = True
        assert await shown(client) == (["running"], [])


async def deploy(client: Client, *workloads: dict, app: str = "shop") -> list[str]:
    status, made = await client.ask("POST", "/v1/deployments", {"app": app, "workloads": workloads})
    assert status < 300, made
    return [item["workload_id"] for item in made["items"]]


async def test_a_node_that_is_down_does_not_hide_names_that_fail_on_another(tmp_path) -> None:
    async with cluster(tmp_path, "pi", "nas") as client:
        (workload_id,) = await deploy(client, {**SERVICE, "name": "web", "mode": "daemon"})
        for key in await replicas(client, workload_id, 2):
            await observe(client, key, State.RUNNING)
        await turn(client, client.uids[1:], NodeState.DOWN)
        client.services.network.put_report(client.uids[0], NetworkReport(workload_id, names=Names.FAILED))
        assert await summaries(client) == ["nas is down", "shop/web cannot reach other services"]


async def test_a_failed_update_keeps_its_time_while_it_is_rolled_back(tmp_path, later) -> None:
    web = {**SERVICE, "name": "web", "mode": "daemon", "update": {"healthy_for_s": 0}}
    async with cluster(tmp_path) as client:
        state, (workload_id,) = client.parts.cluster, await deploy(client, web)
        await observe(client, old := (await replicas(client, workload_id))[0], State.RUNNING)
        await deploy(client, {**web, "command": ["other"]})
        await client.parts.until(lambda: state.assignments[old].stop)
        await observe(client, old, State.STOPPED)
        await observe(client, (await replicas(client, workload_id, version=2))[0], State.FAILED, exit_code=1)
        (again,) = await replicas(client, workload_id)
        later(600)
        await observe(client, again, State.RUNNING)
        await client.parts.until(lambda: not state.workloads[workload_id].rollout.active)
        assert await minutes_so_far(client) == 10


async def test_names_that_do_not_work_on_a_node_are_a_problem_until_they_do(tmp_path) -> None:
    async with cluster(tmp_path) as client:
        (workload_id,) = await deploy(client, {**SERVICE, "name": "web"})
        await observe(client, (await replicas(client, workload_id))[0], State.RUNNING)
        for names_cause, said in (
            (Names.FAILED, ["shop/web cannot reach other services"]),
            (Names.EARLY, []),
        ):
            client.services.network.put_report(client.uids[0], NetworkReport(workload_id, names=names_cause))
            assert await summaries(client) == said


async def test_advice_for_work_that_fits_nowhere_names_what_stands_in_its_way(tmp_path) -> None:
    async with cluster(tmp_path, "nas", "pi") as client:
        pinned = {**SERVICE, "name": "db", "constraints": ["name==nas"]}
        await replicas(client, (await deploy(client, pinned))[0])
        _, refusal = await client.ask("POST", "/v1/workloads/db/migrate", {"node": "pi"})
        assert refusal["error"]["next"].startswith("remove that constraint")
        nowhere = {"app": "blog", "dry_run": True, "workloads": [{**pinned, "constraints": ["name==gone"]}]}
        (item,) = (await client.ask("POST", "/v1/deployments", nowhere))[1]["items"]
        assert item["remedy"] == "change the constraints, which no node meets: name==gone"


async def test_what_fails_for_want_of_a_node_is_part_of_the_problem_of_that_node(tmp_path) -> None:
    async with cluster(tmp_path, "nas", "pi") as client:
        pinned = (
            {**SERVICE, "name": name, "constraints": [f"name=={node}"]}
            for name, node in (("db", "nas"), ("web", "pi"))
        )
        db, web = [(await replicas(client, one))[0] for one in await deploy(client, *pinned)]
        await observe(client, db, State.RUNNING)
        await turn(client, client.uids[:1], NodeState.DOWN)
        await observe(client, web, State.PREPARING, restarts=1, **EXITED)
        (problem,) = await listed(client)
        assert (problem["summary"], [one["name"] for one in problem["workloads"]]) == (
            "nas is down",
            ["shop/db", "shop/web"],
        )


async def updated(client: Client, *, listened: bool = True, app: str = "shop", **update) -> tuple[str, str]:
    """Deploy two versions of a service; return the ids of the workload and of the new replica."""
    web = {**WEB, "update": {"healthy_for_s": 0, "order": "start-first", **update}}
    (workload_id,) = await deploy(client, web, app=app)
    (old,) = await replicas(client, workload_id)
    client.parts.cluster.listening[old] = listened
    await observe(client, old, State.RUNNING)
    await deploy(client, {**web, "command": ["other"]}, app=app)
    return workload_id, (await replicas(client, workload_id, version=2))[0]


async def test_a_version_that_never_listens_is_rolled_back_at_its_deadline(tmp_path) -> None:
    async with cluster(tmp_path) as client:
        state = client.parts.cluster
        workload_id, new = await updated(client, deadline_s=1)
        state.listening[new] = False
        await observe(client, new, State.RUNNING)
        await client.parts.until(lambda: state.workloads[workload_id].version == 1)
        (problem,) = await listed(client)
        assert "not listening on its ports; version 1 is still running" in problem["detail"]
        assert problem["cause"] == {"kind": "not-listening"}


async def test_the_ports_decide_nothing_if_the_old_version_did_not_listen_either(tmp_path) -> None:
    async with cluster(tmp_path) as client:
        state = client.parts.cluster
        workload_id, new = await updated(client, listened=False)
        state.listening[new] = False
        await observe(client, new, State.RUNNING)
        await client.parts.until(lambda: not state.workloads[workload_id].changing)
        assert state.workloads[workload_id].version == 2


@pytest.mark.parametrize("app", ["shop", ""])
async def test_a_service_that_runs_apart_is_rolled_back_when_it_keeps_exiting_after_its_update(
    tmp_path, app
) -> None:
    async with cluster(tmp_path) as client:
        state = client.parts.cluster
        workload_id, new = await updated(client, app=app)
        await observe(client, new, State.RUNNING)
        await client.parts.until(lambda: not state.workloads[workload_id].changing)
        for restarts in (1, 2, 3):
            assert state.workloads[workload_id].version == 2
            await observe(client, new, State.RUNNING, restarts=restarts - 1)
            await observe(client, new, State.PREPARING, restarts=restarts, **EXITED)
        await client.parts.until(lambda: state.workloads[workload_id].version == 1)
        assert (
            state.workloads[workload_id].rollout.reason
            == "soon after its update, replica 1 on pi: exit code 1"
        )


@pytest.mark.parametrize("app", ["shop", ""])
@pytest.mark.parametrize("bad_updates", [1, 2])
async def test_a_version_that_came_back_is_still_rolled_back_when_it_keeps_exiting(
    tmp_path, app, bad_updates
) -> None:
    async with cluster(tmp_path) as client:
        state = client.parts.cluster
        workload_id, second = await updated(client, app=app)
        await observe(client, second, State.RUNNING)
        await client.parts.until(lambda: not state.workloads[workload_id].changing)
        for version in range(3, 3 + bad_updates):
            update = {"healthy_for_s": 0, "order": "start-first"}
            await deploy(client, {**WEB, "update": update, "command": [f"bad-{version}"]}, app=app)
            (bad,) = await replicas(client, workload_id, version=version)
            await observe(client, bad, State.FAILED, exit_code=1)
            await client.parts.until(lambda: not state.workloads[workload_id].changing)
        for restarts in (1, 2, 3):
            assert state.workloads[workload_id].version == 2
            await observe(client, second, State.RUNNING, restarts=restarts - 1)
            await observe(client, second, State.PREPARING, restarts=restarts, **EXITED)
        await client.parts.until(lambda: state.workloads[workload_id].version == 1)
        problem, *_ = (one for one in await listed(client) if one["kind"] == "update-failed")
        assert "version 2 also failed after the rollback: soon after its update" in problem["detail"]
        history = await client.parts.store.read(version_history.of_workload, workload_id)
        assert [bool(one.failure) for one in history] == [False, *[True] * (1 + bad_updates)]


async def test_a_rollback_after_the_first_update_has_failed_points_to_the_history(tmp_path) -> None:
    async with cluster(tmp_path) as client:
        workload_id, second = await updated(client, app="shop")
        await observe(client, second, State.FAILED, exit_code=1)
        rows = client.parts.cluster.workloads
        await client.parts.until(lambda: rows[workload_id].version == 1 and not rows[workload_id].changing)
        _, answer = await client.ask("POST", f"/v1/workloads/{workload_id}/update", {"action": "revert"})
        assert answer["error"]["next"] == "to choose one from  stratoswarm update history web,  pass  --to N"


@pytest.mark.parametrize(("before_s", "ran_s", "version"), [(400, 1, 1), (400, 500, 2), (30, 1, 2)])
async def test_a_service_that_exits_with_0_is_rolled_back_if_the_version_before_ran_longer(
    tmp_path, later, before_s, ran_s, version
) -> None:
    update = {"healthy_for_s": 0, "order": "start-first"}
    worker = {**SERVICE, "name": "worker", "restart": "on-failure", "update": update}
    async with cluster(tmp_path) as client:
        state = client.parts.cluster
        (workload_id,) = await deploy(client, worker)
        await observe(client, (await replicas(client, workload_id))[0], State.RUNNING)
        later(before_s)
        await deploy(client, {**worker, "command": ["other"]})
        (new,) = await replicas(client, workload_id, version=2)
        await observe(client, new, State.RUNNING)
        await client.parts.until(lambda: not state.workloads[workload_id].changing)
        later(ran_s)
        await observe(client, new, State.SUCCEEDED, exit_code=0)
        await deploy(client, {**SERVICE, "name": "other"}, app="other")
        await client.parts.until(lambda: state.workloads[workload_id].version == version)
        if version == 1:  # the problem outlasts a run of the version that came back
            while (await client.ask("GET", "/v1/workloads/worker"))[1]["state"] != "succeeded":
                for record in filter(is_live, [*state.latest(workload_id).values()]):
                    end = State.STOPPED if record.stop else State.SUCCEEDED
                    await observe(client, record.assignment_id, end, exit_code=0)
        assert await summaries(client) == ["The update of shop/worker failed"] * (version == 1)


async def test_a_label_to_spread_by_that_no_node_has_is_noted(tmp_path) -> None:
    async with cluster(tmp_path) as client:
        await deploy(client, {**SERVICE, "name": "web", "replicas": 2, "spread_by": ["name", "rakc"]})
        (note,) = spread_notes(client.parts.cluster)
        assert (note.summary, note.detail) == ("shop/web cannot be spread by rakc", "no node has that label")


def test_a_failed_update_names_the_service_that_caused_it() -> None:
    causes = {"api": Cause(CauseKind.BLOCKED, fields={"name": "db"}), "db": Cause(CauseKind.EXITED)}
    symptoms = [
        Symptom(name, ProblemKind.UPDATE_FAILED, "shop", "", "", workload=AffectedWorkload(name, name, 1, 1))
        for name in causes
    ]
    (problem,) = problems([one._replace(cause=causes[one.key]) for one in symptoms], [], {})
    assert (problem.view.summary, len(problem.view.workloads)) == ("The update of db failed", 2)


async def test_a_schedule_whose_node_went_down_in_a_run_can_be_triggered(tmp_path) -> None:
    async with cluster(tmp_path) as client:
        await started(client, {**WORK, "name": "dump", "mode": "cron", "schedule": "* * * * *"})
        _, refusal = await client.ask("POST", "/v1/workloads/dump/trigger", {})
        assert "is running now" in refusal["error"]["what"]
        await turn(client, client.uids, NodeState.DOWN)
        assert (await client.ask("POST", "/v1/workloads/dump/trigger", {}))[0] == 200


async def test_a_name_is_a_problem_if_the_port_in_its_deploy_file_is_closed(tmp_path, later) -> None:
    async with cluster(tmp_path) as client:
        state, network = client.parts.cluster, client.services.network
        db, web = await deploy(client, {**SERVICE, "name": "db", "port": 5432}, {**SERVICE, "name": "web"})
        for workload_id in (web, db):
            await observe(client, key := (await replicas(client, workload_id))[0], State.RUNNING)
        network.put_report(client.uids[0], NetworkReport(db))
        _, checks = checks_of(client)
        await client.parts.until(lambda: state.listening.get(key) is False)
        later(25)
        assert await summaries(client) == ["shop/db cannot be reached"]
        assert await minutes_so_far(client) is None  # it was running before the checks began
        network.put_report(client.uids[0], NetworkReport(db, ready={key: (5432,)}))
        await client.parts.until(lambda: state.listening[key])
        assert await summaries(client) == []
        checks.cancel()


async def test_a_port_that_has_closed_once_is_watched_without_visitors(tmp_path, monkeypatch, later) -> None:
    monkeypatch.setattr("swarmlet.coordinator.port_checks._LONGEST_S", 0.01)
    async with cluster(tmp_path) as client:
        state, network = client.parts.cluster, client.services.network
        db, web = await deploy(client, {**SERVICE, "name": "db", "port": 5432}, {**SERVICE, "name": "web"})
        for workload_id in (web, db):
            await observe(client, key := (await replicas(client, workload_id))[0], State.RUNNING)
        checks, running = checks_of(client)
        for turn_number, is_open in enumerate((True, False, True, False)):
            network.put_report(client.uids[0], NetworkReport(db, ready={key: (5432,)} if is_open else {}))
            if turn_number == 1:
                await asyncio.sleep(0.05)
                checks.refused(key, 5432)
            await client.parts.until(lambda is_open=is_open: state.listening.get(key) is is_open)
            later(600)
        assert await minutes_so_far(client) == 10
        running.cancel()


async def test_a_service_that_exits_with_0_is_a_problem_if_a_port_leads_to_it(tmp_path) -> None:
    async with cluster(tmp_path) as client:
        for service in (WEB, {**SERVICE, "name": "job"}):
            (key,) = await started(client, {**service, "restart": "never"})
            await observe(client, key, State.SUCCEEDED, exit_code=0)
        assert await summaries(client) == ["web is down"]
        await client.ask("POST", "/v1/workloads/web/stop", {})
        assert await summaries(client) == []


async def test_advice_for_a_file_has_no_options_of_run(tmp_path) -> None:
    async with cluster(tmp_path) as client:
        large = {**SERVICE, "name": "db", "resources": {"memory_mb": 900_000}}
        tried = {"app": "shop", "dry_run": True, "workloads": [large]}
        (item,) = (await client.ask("POST", "/v1/deployments", tried))[1]["items"]
        assert item["remedy"].startswith("in the file, request at most  memory: ")


async def test_a_version_that_keeps_exiting_is_reported_and_rolled_back_while_a_node_is_down(
    tmp_path,
) -> None:
    async with cluster(tmp_path, "nas", "pi") as client:
        state = client.parts.cluster
        web = {**SERVICE, "name": "web", "replicas": 2, "port": 8000, "update": {"healthy_for_s": 0}}
        (workload_id,) = await deploy(client, web)
        await client.parts.until(lambda: len(state.latest(workload_id)) == 2)
        for record in list(state.latest(workload_id).values()):
            await observe(client, record.assignment_id, State.RUNNING)
        await turn(client, client.uids[:1], NodeState.DOWN)
        await deploy(client, {**web, "command": ["other"]})
        (old,) = (key for key, one in state.assignments.items() if one.node_uid == client.uids[1])
        await client.parts.until(lambda: state.assignments[old].stop)
        await observe(client, old, State.STOPPED)
        new = (await replicas(client, workload_id, version=2))[0]
        await observe(client, new, State.RUNNING)
        await client.parts.until(lambda: state.workloads[workload_id].rollout.through)
        for restarts in (1, 2):
            await observe(client, new, State.PREPARING, restarts=restarts, **EXITED)
            assert len(await summaries(client)) == 2
            await observe(client, new, State.RUNNING, restarts=restarts)
        await observe(client, new, State.PREPARING, restarts=3, **EXITED)
        await client.parts.until(lambda: state.workloads[workload_id].version == 1)
