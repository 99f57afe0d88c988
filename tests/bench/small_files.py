"""A backup, a restore and a move of a volume with many small files, beside restic, tar and rsync."""

from __future__ import annotations

import contextlib
import os
import resource
import select
import statistics
import subprocess
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from tests.bench import cluster, processes
from tests.bench.measure import Figure, Plan, spread
from tests.integration.harness import World, eventually

_BYTES, _IN_A_FOLDER = 1000, 100
_BARS = {"restic": 0.5, "tar": 5.0, "rsync": 2.0}
_LIMIT_S = 600
#: The app. No other process has these words.
_APP = ("sleep", str(10**7 + os.getpid()))

_Samples = defaultdict[str, list[float]]


def figures(plan: Plan) -> Iterator[Figure]:
    """Measure with files of 1 kB that were just written, over loopback; each round has all the peers."""
    count, world = plan.pick(100_000, 100_000, 200), plan.world("small-files")
    samples: _Samples = defaultdict(list)
    with contextlib.ExitStack() as stack:
        stack.callback(world.end)
        world.start_coordinator()
        daemons = [world.coordinator, *(world.device(n, token=cluster.token(world)) for n in "ab")]
        for node in "ab":
            world.wait_state(node, "ready")
        world.stratoswarm_ok("run", "--name", "db", "--mode", "service", "-v", "data:data", "--", *_APP)
        eventually(_find_app, "the app")
        _fill(_find_volume(world), count)
        count_cpu = partial(_count_cpu, [daemon.process.pid for daemon in daemons])
        for number in range(plan.pick(3, 1)):
            (folder := world.directory / f"round-{number}").mkdir()
            _measure_copies(world, folder, count_cpu, samples)
            _measure_move(world, folder, samples)
    files = f"{count:,} files of 1 kB"
    for work, note in (
        ("backup", "to a new file, read back and verified"),
        ("restore", "until the app runs"),
    ):
        for peer in ("restic", "tar"):
            what = f"a {work} of {files}: CPU time of client, coordinator and agents, beside {peer}"
            yield _compare(what, samples[work], peer, samples[f"{peer} {work}"], note)
    own_s = statistics.median(samples["restart"])
    yield _compare(
        f"a move of {files}, none changed: the app's stop beyond that of a restart",
        [stop - own_s for stop in samples["move"]],
        "rsync",
        samples["rsync"],
        f"a restart stops it for {own_s:.2f} s; the peer is  rsync -a --delete  between equal folders",
    )


def _compare(what: str, ours: list[float], peer: str, theirs: list[float], note: str) -> Figure:
    value = statistics.median(ours)
    figure = Figure(what, value, "s", bar=f"{_BARS[peer]:g}x", note=f"{spread(ours, 's')}; {note}")
    if theirs:
        figure.peer, figure.peer_value = peer, statistics.median(theirs)
        figure.ratio = value / figure.peer_value
        figure.met = figure.ratio <= _BARS[peer]
    else:
        figure.note += (
            f"; {peer} was not measured: {'scripts/restic.sh' if peer == 'restic' else 'install it'}"
        )
    return figure


def _find_volume(world: World) -> Path:
    (volume,) = world.directory.glob("[ab]/volumes/*/db.0.data/data")
    return volume


def _fill(volume: Path, count: int) -> None:
    owner = volume.stat()
    for number in range(count):
        file = volume / str(number // _IN_A_FOLDER) / str(number)
        if number % _IN_A_FOLDER == 0:
            file.parent.mkdir()
            os.chown(file.parent, owner.st_uid, owner.st_gid)
        file.write_bytes(os.urandom(_BYTES))
        os.chown(file, owner.st_uid, owner.st_gid)


def _count_cpu(daemons: Sequence[int], work: Callable[[], object]) -> float:
    """Return the CPU time of the commands that ``work`` runs, and that of the daemons meanwhile."""

    def read() -> float:
        commands = resource.getrusage(resource.RUSAGE_CHILDREN)
        return commands.ru_utime + commands.ru_stime + sum(map(processes.cpu_seconds, daemons))

    os.sync()
    before = read()
    work()
    return read() - before


def _run(*words: object, env: dict[str, str] | None = None) -> None:
    subprocess.run([*map(str, words)], env=env, stdout=subprocess.DEVNULL, check=True)


def _measure_copies(
    world: World, folder: Path, count_cpu: Callable[[Callable[[], object]], float], samples: _Samples
) -> None:
    """Back the volume up and restore it where nothing is, and let the peers do the same in ``folder``."""
    volume, command = _find_volume(world), partial(world.stratoswarm_ok, timeout_s=_LIMIT_S)
    (folder / "tar").mkdir()
    works = {
        "backup": partial(command, "backup", "db", str(folder / "db.tar")),
        "tar backup": partial(_run, "tar", "-C", volume, "-cf", folder / "peer.tar", "."),
        "tar restore": partial(_run, "tar", "-C", folder / "tar", "-xf", folder / "peer.tar"),
    }
    if tools := os.environ.get("RESTIC_TOOLS"):
        env = {"RESTIC_PASSWORD": "bench", "RESTIC_REPOSITORY": f"{folder}/repository"}
        restic = partial(_run, f"{tools}/restic", "--no-cache", "--quiet", env=env)
        restic("init")
        works["restic backup"] = partial(restic, "backup", volume)
        works["restic restore"] = partial(restic, "restore", "latest", "--target", folder / "restic")
    for name, work in works.items():
        samples[name].append(_count_cpu((), work) if " " in name else count_cpu(work))
    command("rm", "db", "--volumes", "--yes")
    samples["restore"].append(count_cpu(partial(command, "restore", str(folder / "db.tar"), "--to", "a")))


def _measure_move(world: World, folder: Path, samples: _Samples) -> None:
    command = partial(world.stratoswarm_ok, timeout_s=_LIMIT_S)
    samples["restart"].append(_time_stop(partial(command, "restart", "db")))
    samples["move"].append(_time_stop(partial(command, "migrate", "db", "--to", "b")))
    with contextlib.suppress(FileNotFoundError):
        rsync = partial(_run, "rsync", "-a", "--delete", f"{_find_volume(world)}/", folder / "tar")
        rsync()  # the owners differ
        os.sync()
        began = time.perf_counter()
        rsync()
        samples["rsync"].append(time.perf_counter() - began)


def _find_app() -> int | None:
    words = "\0".join((*_APP, "")).encode()
    for line in Path("/proc").glob("[0-9]*/cmdline"):
        with contextlib.suppress(OSError):
            if line.read_bytes().endswith(words):
                return int(line.parent.name)
    return None


def _time_stop(work: Callable[[], object]) -> float:
    """Return the seconds from the end of the app's process during ``work`` to the start of the next one."""
    os.sync()
    with contextlib.ExitStack() as stack:
        stack.callback(os.close, process := os.pidfd_open(eventually(_find_app, "the app")))
        working = stack.enter_context(ThreadPoolExecutor(1)).submit(work)
        while not select.select([process], [], [], 1)[0]:
            if working.done():
                working.result()
        ended = time.clock_gettime(time.CLOCK_BOOTTIME)
        working.result()
    fields = Path(f"/proc/{eventually(_find_app, 'the app')}/stat").read_text().rpartition(")")[2].split()
    return int(fields[19]) / os.sysconf("SC_CLK_TCK") - ended  # starttime of proc(5)
