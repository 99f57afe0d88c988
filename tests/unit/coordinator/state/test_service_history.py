"""The usage of services: what is summed, what stays unknown, and who sees it."""

from __future__ import annotations

from msgspec.structs import replace

from swarmlet.coordinator.state.scoped_state import Section
from swarmlet.coordinator.state.service_history import (
    Measured,
    Meter,
    ServiceHistory,
    Usage,
    key_of,
    running_services,
)
from swarmlet.model.rollout import Dropped
from swarmlet.model.states import AssignmentState
from swarmlet.model.usage import NodeUsage, Used
from tests.unit.coordinator.api.test_api import api
from tests.unit.coordinator.api.test_problems import SERVICE

NOW_S = 1_800_000_000


async def test_replicas_are_summed_and_a_part_of_them_never_passes_for_all(tmp_path) -> None:
    async with api(tmp_path) as client:
        parts = client.parts
        uid = await parts.join("pi")
        await client.ask("POST", "/v1/workloads", {**SERVICE, "name": "web", "replicas": 2})
        await parts.until(lambda: len(parts.cluster.assignments) == 2)
        ids = [*parts.cluster.assignments]
        for item in ids:
            await parts.observe(item, AssignmentState.RUNNING)
        services, meter = running_services(parts.cluster, [uid]), Meter()
        assert running_services(parts.cluster, []) == []

        def measure(at_s: int, *cpu_s: float) -> list[Usage]:
            used = tuple(Used(item, seconds, 2, 1) for item, seconds in zip(ids, cpu_s, strict=False))
            measured = meter.measure(1000 * (2 * NOW_S + at_s), services, {uid: NodeUsage(at_s, used)})
            return [usage for _, _, usage in measured.services]

        assert measure(0, 500, 700) == [(None, 4e6)]
        assert measure(30, 530, 715) == [(1500, 4e6)]
        assert measure(60, 560) == measure(90, 560, float("nan")) == []


async def test_a_history_belongs_to_a_name_until_its_removal_and_stays_within_a_scope(tmp_path) -> None:
    async with api(tmp_path) as client:
        cluster, history = client.parts.cluster, ServiceHistory()
        await client.ask("POST", "/v1/workloads", {**SERVICE, "name": "web"})
        await client.ask("POST", "/v1/workloads/web/stop", {})
        in_lab = {**SERVICE, "name": "web", "constraints": ["label.room==lab"]}
        await client.ask("POST", "/v1/workloads", in_lab)
        first, second = cluster.workloads.values()
        cluster.put_workload(first := replace(first, created_ms=1000 * (NOW_S - 10)))
        cluster.put_workload(second := replace(second, created_ms=1000 * (NOW_S + 40)))
        for at_s, row, cpu in (NOW_S, first, 100), (NOW_S + 60, second, 300):
            history.add(Measured(at_s, ((key_of(row), row.created_ms, Usage(cpu, 1)),)))

        def seen(state=cluster, *, week: bool = False) -> list[float | None]:
            return [one.cpu_permille for one in history.of(state, second, NOW_S + 60, week=week)[2][-3:]]

        assert (seen(), seen(week=True)) == ([100, None, 300], [None, None, 200])
        assert seen(Section(cluster, "room=lab")) == [None, None, 300]
        history.scale = 5
        assert seen() == [None, None, 200]
        cluster.put_workload(replace(first, rollout=replace(first.rollout, dropped=Dropped.REMOVED)))
        assert (seen(), history.prune(cluster, []), history.saved()) == ([None] * 3, True, [])
