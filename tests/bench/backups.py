"""Backups into a folder of another node and restores from it, beside restic and beside tar over ssh."""

from __future__ import annotations

import contextlib
import json
import os
import re
import shutil
import statistics
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from tests.bench import cluster, processes
from tests.bench.measure import Figure, Plan, spread
from tests.bench.streams import beside, sshd
from tests.integration.harness import Running, World, eventually

_MB = 1_000_000
_RESTORE_BAR, _MEMORY_BAR_MB = 0.8, 30


def figures(plan: Plan) -> Iterator[Figure]:
    """Measure with a volume of 4 MB photos and one table, over loopback."""
    size, world = plan.pick(1000, 100, 10) * _MB, plan.world("backups")
    (folder := world.directory / "shelf").mkdir()
    with contextlib.ExitStack() as stack:
        stack.callback(world.end)
        world.start_coordinator()
        agents = [world.device("a", token=cluster.token(world))]
        world.wait_state("a", "ready")
        world.stratoswarm_ok(
            "run", "--name", "db", "--mode", "service", "-v", "data:data", "--", "sleep", "9999"
        )
        (volume,) = eventually(lambda: [*world.directory.glob("a/volumes/*/db.0.data/data")], "the volume")
        token = cluster.token(world, allow=("device",))
        agents.append(world.device("nas", token=token, SWARM_FOLDERS=f"backups={folder}"))
        world.wait_state("nas", "ready")
        idle = [processes.resident(agent.process.pid) for agent in agents]
        _fill(volume, size)
        yield from _increments(world, agents[0], volume, size)
        yield _restore(
            world, stack.enter_context(sshd(world.directory / "ssh")), folder, size, plan.pick(3, 1)
        )
        yield _memory(agents, idle, size)
        if not plan.quick:
            _fill(volume, 10 * size)
            for _ in range(2):
                _back_up(world)
            _timed(lambda: _restore_once(world))
            yield _memory(agents, idle, 10 * size)


def _fill(volume: Path, size: int) -> None:
    (volume / "table").write_bytes(os.urandom(min(size // 5, 200 * _MB)))
    for number in range((size - (volume / "table").stat().st_size) // (4 * _MB)):
        if not (photo := volume / f"photo-{number}").exists():
            photo.write_bytes(os.urandom(4 * _MB))


def _back_up(world: World) -> None:
    time.sleep(1)  # a backup is named after its second
    world.stratoswarm_ok("volume", "backup", "db", "--folder", "backups", "--keep", "1", timeout_s=1800)


def _traffic(world: World, agent: Running) -> int:
    """Return the bytes that an agent's connection to the coordinator has carried, both ways."""
    words = ["ss", "-tinpOH", "dport", "=", f":{world.port}"]
    lines = subprocess.run(words, capture_output=True, text=True, check=True).stdout.splitlines()
    (own,) = (line for line in lines if f"pid={agent.process.pid}," in line)
    return sum(map(int, re.findall(r"bytes_(?:acked|received):(\d+)", own)))


def _increments(world: World, agent: Running, volume: Path, size: int) -> Iterator[Figure]:
    tools = os.environ.get("RESTIC_TOOLS")
    env = {"RESTIC_PASSWORD": "bench", "RESTIC_REPOSITORY": f"{world.directory}/restic"}

    def restic(*words: str) -> str:
        command = [f"{tools}/restic", "--no-cache", "--json", "--quiet", *words]
        return subprocess.run(command, env=env, capture_output=True, text=True, check=True).stdout

    def both() -> tuple[float, float | None, str]:
        before, took = _traffic(world, agent), _timed(lambda: _back_up(world)) - 1
        sent = (_traffic(world, agent) - before) / _MB
        if not tools:
            return sent, None, f"it took {took:.1f} s; restic was not measured: scripts/restic.sh"
        theirs = json.loads(restic("backup", str(volume)))
        their_s = theirs["total_duration"]
        times = f"it took {took:.1f} s, with a whole tar written and verified; restic {their_s:.1f} s"
        return sent, theirs["data_added_packed"] / _MB, times

    if tools:
        restic("init")
    both()
    changed = size // 100
    for what, bar in (("nothing", changed), (f"{changed / _MB:g} MB", 3 * changed)):
        if what != "nothing":
            (volume / "new").write_bytes(os.urandom(changed // 2))
            with (volume / "table").open("r+b") as file:
                for place in range(10):
                    file.seek(place * size // 50 + 8192)
                    file.write(os.urandom(changed // 20))
        sent, theirs, note = both()
        yield Figure(
            f"a backup of {size / _MB:g} MB with {what} changed: bytes on the connection of its node",
            sent, "MB", "restic, bytes stored" if tools else "", theirs, bar=f"{bar / _MB:g} MB",
            met=sent * _MB <= bar, note=f"a change is half a new file, half ten ranges of a table; {note}",
        )  # fmt: skip


def _timed(work: Callable[[], object]) -> float:
    began = time.perf_counter()
    work()
    return time.perf_counter() - began


def _restore_once(world: World) -> None:
    world.stratoswarm_ok(
        "volume", "restore", "db", "--folder", "backups", "--replace", "--detach", timeout_s=1800
    )


def _restore(world: World, ssh: list[str] | None, folder: Path, size: int, rounds: int) -> Figure:
    ours, theirs, target = list[float](), list[float](), world.directory / "unpacked"
    for _ in range(rounds):
        (backup,) = folder.glob("*.tar")
        backup.touch()  # so that its node checks it again
        os.sync()
        ours.append(size / _MB / _timed(lambda: _restore_once(world)))
        if ssh is not None:
            target.mkdir()
            os.sync()
            with backup.open("rb") as file:
                words = [*ssh, f"tar -xpf - -C {target} && sync -f {target}"]
                theirs.append(size / _MB / _timed(lambda: subprocess.run(words, stdin=file, check=True)))  # noqa: B023
            shutil.rmtree(target)
    figure = Figure(
        f"a restore of {size / _MB:g} MB from a folder of another node",
        statistics.median(ours),
        "MB/s",
        bar=f"{_RESTORE_BAR:g}x as fast",
        note=f"{spread(ours, 'MB/s')}; the whole command, with the check of the backup; both until the"
        " data is on the disk",
    )
    return beside(figure, "tar over ssh", theirs, lambda ours, theirs: ours / theirs >= _RESTORE_BAR)


def _memory(agents: list[Running], idle: list[int], size: int) -> Figure:
    grown = [
        (processes.resident_peak(one.process.pid) - before) / _MB
        for one, before in zip(agents, idle, strict=True)
    ]
    return Figure(
        f"growth of an agent's memory through backups and restores of {size / _MB:g} MB",
        max(grown),
        "MB",
        bar=f"{_MEMORY_BAR_MB} MB",
        met=max(grown) <= _MEMORY_BAR_MB,
        note=f"the peak; with the volume {grown[0]:.0f} MB, with the folder {grown[1]:.0f} MB",
    )
