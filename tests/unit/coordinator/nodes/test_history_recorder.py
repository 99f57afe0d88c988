"""The graphs of nodes outlive the coordinator."""

from __future__ import annotations

from swarmlet.clock import SystemClock
from swarmlet.coordinator.nodes.history_recorder import HistoryFiles, Recording
from swarmlet.model.health import Reading
from tests.fakes.coordinator import inside

DAY_S = 86_400


class Turned(SystemClock):
    now_s = 1_800_000_000

    def wall_ms(self) -> int:
        return 1000 * self.now_s


async def test_the_week_comes_back_after_a_restart_also_from_a_cut_file(tmp_path) -> None:
    async with inside(tmp_path, planning=False) as parts:
        uid, clock, folder = await parts.join("pi"), Turned(), tmp_path / "history"

        async def run(cpu: int, minutes: int) -> list:
            recording = Recording(
                parts.cluster, lambda _: {uid: (0, Reading(cpu_permille=cpu))}, clock, folder
            )
            await recording.restore()
            for _ in range(minutes + 1):
                await recording.record()
                clock.now_s += 60
            week = recording.history.of(uid, clock.now_s, week=True)[2]
            return [values.cpu_permille for values in week[-9:]]

        assert await run(100, 15) == [*[None] * 6, 100, 100, 100]
        (file,) = folder.glob("*.1")
        file.write_bytes(file.read_bytes()[:-3])
        clock.now_s += 9 * 60
        assert await run(200, 10) == [None, None, 100, 100, None, None, None, 200, 200]
        assert await run(300, 0) == [None, None, 100, 100, None, None, None, 200, 200]


async def test_the_hour_comes_back_after_a_restart_with_a_gap_for_the_outage(tmp_path) -> None:
    async with inside(tmp_path, planning=False) as parts:
        uid, clock, folder = await parts.join("pi"), Turned(), tmp_path / "history"

        async def run(cpu: int, steps: int) -> list:
            recording = Recording(
                parts.cluster, lambda _: {uid: (0, Reading(cpu_permille=cpu))}, clock, folder
            )
            await recording.restore()
            for _ in range(steps):
                clock.now_s += 10
                await recording.record()
            return [values.cpu_permille for values in recording.history.of(uid, clock.now_s)[2]]

        await run(100, 600)
        clock.now_s += 40
        assert await run(200, 3) == [*[100] * 353, *[None] * 4, 200, 200, 200]
        assert len([*(folder / "hour").iterdir()]) <= 6


def test_files_of_more_than_a_week_ago_are_deleted(tmp_path) -> None:
    files = HistoryFiles(tmp_path)
    for day in range(20_000, 20_020):
        files.append(day * DAY_S, {})
    assert [int(path.stem) // DAY_S for path in files.paths()] == [*range(20_012, 20_020)]
