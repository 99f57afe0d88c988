"""What the last ten lines of a long kept log cost, against those of a short one and against Docker's."""

from __future__ import annotations

import contextlib
import shutil
import subprocess
import time
import uuid
from collections.abc import Iterator
from functools import partial

import docker
import docker.errors

from tests.bench import cluster, processes
from tests.bench.measure import Figure, Plan, compared, in_turn
from tests.fakes.images import shell_tar
from tests.integration.harness import World, eventually

#: Lines of 100 bytes in a megabyte.
_LINES_PER_MB = 10_000
_PROGRAM = (
    'BEGIN { for (n = 0; n < lines; n++) printf "%08d GET /shop/item/%09d 200 %05d Mozilla/5.0 (X11; Linux'
    ' x86_64) Gecko/20100101 Firefox/128.0\\n", n, rand() * 1e9, rand() * 1e5; print "END" }'
)
_BAR = 1.5
_DEADLINE_S = 400.0


def figures(plan: Plan) -> Iterator[Figure]:
    """Let two workloads write, and ask for their last lines in turn."""
    megabytes, world = plan.pick(100, 100, 1), plan.world("logs")
    try:
        world.start_coordinator()
        world.device("writer", token=cluster.token(world))
        world.wait_state("writer", "ready")
        for name, size in (("short", 1), ("long", megabytes)):
            _write_log(world, name, size)
        what, times = f"logs --tail 10 of {megabytes} MB", plan.pick(20, 20, 1)
        pairs = in_turn(plan, *(partial(_count_cpu_ms, world, name, times) for name in ("long", "short")))
        note = "processor time of the coordinator, for the request that all clients make"
        yield compared(
            f"{what}, in the coordinator", pairs, "ms", "the same of 1 MB", at_most=_BAR, note=note
        )
        yield _compare_with_docker(plan, world, f"{what}, the whole command", megabytes)
    finally:
        world.end()


def _list_words(megabytes: int) -> list[str]:
    return ["awk", "-v", f"lines={megabytes * _LINES_PER_MB}", _PROGRAM]


def _write_log(world: World, name: str, megabytes: int) -> None:
    script = ("sh", "-c", '"$@"; exec sleep 3600', "sh", *_list_words(megabytes))
    world.stratoswarm_ok("run", "--detach", "--name", name, "--logs-keep", "1h", "--", *script)

    def has_ended() -> bool:
        time.sleep(1)
        since = str(int(time.time() - 30) * 1000)
        return b" END\n" in b"".join(cluster.admin(world).stream(_path(name), tail="1", since=since))

    eventually(lambda: world.workload(name).get("running"), f"{name} running")
    eventually(has_ended, f"the end of the log of {name}", _DEADLINE_S)


def _path(name: str) -> str:
    return f"/v1/workloads/{name}/lines"


def _count_cpu_ms(world: World, name: str, times: int) -> float:
    admin, meter = cluster.admin(world), processes.Meter(cluster.pid(world))
    for _ in range(times):
        if (count := b"".join(admin.stream(_path(name), tail="10")).count(b"\n")) != 10:
            raise RuntimeError(f"{name} gave {count} lines")
    return meter.read()[1] * 1000 / times


def _compare_with_docker(plan: Plan, world: World, what: str, megabytes: int) -> Figure:
    ours = [*world.of_cluster.stratoswarm, "logs", "long", "--data-dir", str(world.cluster_dir)]
    if not (shutil.which("docker") and shutil.which("busybox")):
        return Figure(what, None, "s", note="not measured: it needs docker and busybox")
    try:
        with _written_container(megabytes) as container:
            commands = (ours, ["docker", "logs", container])
            pairs = in_turn(plan, *(partial(_time, [*words, "--tail", "10"]) for words in commands))
    except docker.errors.DockerException as failure:
        return Figure(what, None, "s", note=f"not measured: {failure}")
    return compared(
        what, pairs, "s", "docker logs --tail 10", note="from the start of the process to its end"
    )


@contextlib.contextmanager
def _written_container(megabytes: int) -> Iterator[str]:
    name = f"swarmlet-bench-{uuid.uuid4().hex[:12]}"
    with (
        contextlib.closing(docker.from_env(timeout=int(_DEADLINE_S))) as engine,
        contextlib.ExitStack() as stack,
    ):
        engine.api.import_image_from_data(shell_tar(), repository=name)
        stack.callback(engine.api.remove_image, name)
        container = engine.containers.create(name, _list_words(megabytes), network_mode="none")
        stack.callback(container.remove, force=True)
        container.start()
        container.wait()
        yield container.id


def _time(words: list[str]) -> float:
    began = time.perf_counter()
    done = subprocess.run(words, check=True, capture_output=True)
    if not done.stdout.endswith(b"END\n"):
        raise RuntimeError(f"{words} gave {done.stdout[-200:]!r}")
    return time.perf_counter() - began
