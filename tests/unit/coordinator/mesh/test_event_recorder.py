"""Events outlive the coordinator, and their file can never stop it."""

from __future__ import annotations

import random
from pathlib import Path

from swarmlet.coordinator.mesh.event_recorder import FILE, EventRecording
from swarmlet.coordinator.mesh.node_events import MOST, Happening, Happenings

STOPPED = Happening(0, 1, "work", "stopped", "", "", "id", "web")


async def started(folder: Path, cluster_id: str = "ab") -> tuple[Happenings, EventRecording]:
    events = Happenings(0)
    recording = EventRecording(events, folder, cluster_id)
    await recording.restore()
    return events, recording


def listed(events: Happenings) -> tuple[Happening, ...]:
    return events.after(0, 2 * MOST, with_work=True)


async def test_events_come_back_once_in_a_limited_file_and_their_numbers_go_on(tmp_path: Path) -> None:
    events, recording = await started(tmp_path)
    events.add_of_work("id stopped", STOPPED)
    for number in range(10 * MOST):
        events.add(number, "lease", "ready", "n")
        assert number % 100 < 99 or await recording.save()
    assert (tmp_path / FILE).stat().st_size < 2 * MOST * 50
    again, _ = await started(tmp_path)
    again.add_of_work("id stopped", STOPPED)
    assert listed(again) == listed(events)
    again.add(0, "lease", "down", "n")
    assert listed(again)[-1].sequence == listed(events)[-1].sequence + 1
    assert listed((await started(tmp_path, "another cluster"))[0]) == ()


async def test_a_damaged_file_loses_events_and_invents_none(tmp_path: Path) -> None:
    events, recording = await started(tmp_path)
    for number in range(20):
        events.add(number, "lease", "ready", "n")
    await recording.save()
    whole, chance = (tmp_path / FILE).read_bytes(), random.Random(1)
    for _ in range(100):
        at = chance.randrange(len(whole))
        (tmp_path / FILE).write_bytes(
            whole[:at] + chance.randbytes(3) + whole[at + 3 : chance.randrange(999)]
        )
        assert set(listed((await started(tmp_path))[0])) <= set(listed(events))
    again, recording = await started(tmp_path)
    again.add(0, "lease", "down", "n")
    await recording.save()
    assert listed((await started(tmp_path))[0]) == listed(again)


async def test_events_that_could_not_be_written_are_written_later(tmp_path: Path) -> None:
    events, recording = await started(tmp_path)
    events.add(1, "lease", "ready", "n")
    await recording.save()
    (tmp_path / FILE).unlink()
    (tmp_path / FILE).symlink_to("/dev/full")
    events.add(2, "lease", "down", "n")
    assert [await recording.save(), await recording.save()] == [False, True]
    assert listed((await started(tmp_path))[0]) == listed(events)
