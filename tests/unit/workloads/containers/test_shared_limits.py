"""How containers that state no need share what the owner lends."""

from __future__ import annotations

import asyncio

import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet import _native
from swarmlet.errors import SwarmletError, error
from swarmlet.model.workload import Resources
from swarmlet.workloads.containers.request import as_oci
from swarmlet.workloads.containers.shared_limits import Sharing, divide
from swarmlet.workloads.driver_protocol import Job
from swarmlet.workloads.limits import Limits, effective
from tests.unit.workloads.samples import assignment

LENT = Limits(memory_mb=256, cpu_cores=1)


def job(asked: Resources = Resources()) -> Job:  # noqa: B008
    return Job(assignment(image="img", resources=asked), effective(asked, LENT))


class FakeEngine:
    """Bounds and use of memory, by container."""

    def __init__(self) -> None:
        self.bounds: dict[str, Resources] = {}
        self.used: dict[str, float] = {}
        self.fixed = False

    async def memory_used(self, container_id: str) -> float:
        return self.used.get(container_id, 5.0)

    async def bound(self, container_id: str, bounds: Resources) -> None:
        if self.fixed:
            raise error("SWL-507", detail="Not Found")
        self.bounds[container_id] = bounds


async def come(sharing: Sharing, engine: FakeEngine, name: str, asked: Resources = Resources()) -> None:  # noqa: B008
    async with sharing.room(job(asked)) as bounds:
        engine.bounds[name] = bounds
        sharing.add(name, job(asked), bounds)


def test_one_alone_has_all_and_several_share_it_as_they_come_and_go() -> None:
    async def run() -> None:
        engine = FakeEngine()
        sharing = Sharing(engine)
        await come(sharing, engine, "a")
        assert engine.bounds["a"] == Resources(cpu=1, memory_mb=256)
        await come(sharing, engine, "b")
        assert set(engine.bounds.values()) == {Resources(cpu=0.5, memory_mb=128)}
        await come(sharing, engine, "c", Resources(memory_mb=56))
        assert [engine.bounds[name].memory_mb for name in "abc"] == [100, 100, 56]
        assert sharing.leave("b")
        await sharing.spread()
        assert engine.bounds["a"].memory_mb == 200

    asyncio.run(run())


def test_who_uses_much_keeps_it_and_another_waits_when_too_little_is_left() -> None:
    async def run() -> None:
        engine = FakeEngine()
        sharing = Sharing(engine)
        await come(sharing, engine, "a")
        engine.used["a"] = 160
        await come(sharing, engine, "b")
        assert [engine.bounds[name].memory_mb for name in "ab"] == [200, 56]
        engine.used["b"] = 40
        with pytest.raises(SwarmletError, match=r"SWL-506.*256 MB \(SWARM_MAX_MEMORY_MB\)"):
            await come(sharing, engine, "c")
        assert [engine.bounds[name].memory_mb for name in "ab"] == [200, 56]

    asyncio.run(run())


def test_what_an_earlier_agent_started_is_counted_and_left_as_it_is_until_others_need_room() -> None:
    async def run() -> None:
        engine = FakeEngine()
        sharing = Sharing(engine)
        for name in "ab":
            sharing.add(name, job(Resources(cpu=0.1, memory_mb=64)))
        await come(sharing, engine, "c", Resources(cpu=0.1, memory_mb=64))
        assert list(engine.bounds) == ["c"]
        sharing.add("d", job())
        await come(sharing, engine, "e")
        assert [engine.bounds[name].memory_mb for name in "de"] == [32, 32]

    asyncio.run(run())


def test_where_bounds_cannot_be_changed_the_next_one_waits() -> None:
    async def run() -> None:
        engine = FakeEngine()
        sharing = Sharing(engine)
        await come(sharing, engine, "a")
        engine.fixed = True
        with pytest.raises(SwarmletError, match="SWL-506"):
            await come(sharing, engine, "b")
        sharing.leave("a")
        await come(sharing, engine, "b")
        assert engine.bounds["b"].memory_mb == 256

    asyncio.run(run())


@given(st.lists(st.tuples(st.one_of(st.none(), st.integers(1, 300)), st.integers(0, 300)), max_size=9))
def test_the_sum_never_goes_beyond_what_is_lent(containers: list[tuple[int | None, int]]) -> None:
    asked, needs = [one for one, _ in containers], [float(need) for _, need in containers]
    bounds = divide([256.0 if one is None else float(one) for one in asked], asked, needs)
    if bounds is not None and None in asked:
        assert sum(one or 0 for one in bounds) <= 256.001
        assert all(bounds[n] >= needs[n] for n, one in enumerate(asked) if one is None)  # type: ignore[operator]


def test_containers_and_processes_share_the_processors(monkeypatch: pytest.MonkeyPatch) -> None:
    left: list[float | None] = []
    monkeypatch.setattr(_native, "leave_processors", left.append, raising=False)

    async def run() -> None:
        engine, processes = FakeEngine(), [job(), job(), job(Resources(cpu=0.2))]
        sharing = Sharing(engine)
        sharing.processes = lambda: processes
        await come(sharing, engine, "a")
        assert (engine.bounds["a"].cpu, left) == (0.4, [pytest.approx(0.6)])
        del processes[0]
        assert not sharing.is_outdated()
        del processes[0]
        assert sharing.is_outdated()
        await sharing.spread()
        assert (engine.bounds["a"].cpu, left[-1]) == (0.8, None)
        processes.append(job())
        await sharing.spread()
        assert sharing.leave("a")
        await sharing.spread()
        assert left[-2:] == [pytest.approx(0.6), None]

    asyncio.run(run())


def test_podman_gets_new_limits_as_its_runtime_names_them() -> None:
    assert as_oci({"Memory": 5, "MemorySwap": 5, "NanoCpus": 250_000_000}) == {
        "memory": {"limit": 5, "swap": 5},
        "cpu": {"quota": 25_000, "period": 100_000},
    }
