"""What a change of one line in a large built image costs the client, against Docker Compose."""

from __future__ import annotations

import contextlib
import itertools
import os
import resource
import shutil
import statistics
import subprocess
import uuid
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from swarmlet.client.docker.builds import find_builder
from tests.bench import cluster
from tests.bench.measure import Figure, Plan, compared, in_turn, spread
from tests.fakes.images import build_program

_BAR_S = 1.0
_NOTE = "processor time of the command and the programs that it starts, without the engine"
_DOCKERFILE = """FROM scratch
COPY probe /probe
COPY large /large
COPY line /line
ENTRYPOINT ["/probe", "sleep", "forever"]
"""
_COMPOSE = "services: {app: {build: .., network_mode: none, stop_grace_period: 0s%s}}\n"
_UPDATE = ", deploy: {update_config: {monitor: 1s}}"


def figures(plan: Plan) -> Iterator[Figure]:
    """Deploy one project again and again, with and without a change; random bytes are most of its image."""
    megabytes, builder = plan.pick(300, 300, 1), find_builder()
    what = f"deploy after a one-line change in an image of {megabytes} MB"
    if builder is None or builder.run("version").returncode:
        yield Figure(what, None, "s", note="not measured: no container engine runs here")
        return
    folder, name = plan.directory / "rebuilds-project", f"bench{uuid.uuid4().hex[:12]}"
    _write_project(folder, name, megabytes)
    world, numbers = plan.world("rebuilds"), itertools.count()

    def change_and_run(words: list[str], place: Path) -> float:
        (folder / "line").write_text(f"{name} {next(numbers)}\n")
        return _count_cpu_s(words, place)

    with contextlib.ExitStack() as stack:
        stack.callback(_remove_images, name)
        stack.callback(world.end)
        world.start_coordinator()
        world.device("worker", token=cluster.token(world, allow=("docker",)))
        world.wait_state("worker", "ready")
        deploy = [*world.of_cluster.stratoswarm, "deploy", "--data-dir", str(world.cluster_dir)]
        stack.callback(world.stratoswarm, "rm", name, "--yes")
        changed = partial(change_and_run, deploy, folder / name)
        changed()
        pairs = in_turn(plan, changed, partial(_count_cpu_s, deploy, folder / name))
        more = [one - other for one, other in pairs]
        yield Figure(
            f"{what}, more than without a change", statistics.median(more), "s",
            bar=f"{_BAR_S:g} s", met=statistics.median(more) <= _BAR_S,
            note=f"{_NOTE}; {spread(more, 's')}; without a change: {spread([one for _, one in pairs], 's')}",
        )  # fmt: skip
        if compose := _find_compose():
            stack.callback(_count_cpu_s, [*compose, "down"], folder / f"{name}peer")
            peer = partial(change_and_run, [*compose, "up", "-d", "--build"], folder / f"{name}peer")
            yield compared(
                what, in_turn(plan, changed, peer), "s", "docker compose up -d --build", note=_NOTE
            )


def _write_project(folder: Path, name: str, megabytes: int) -> None:
    folder.mkdir()
    build_program(folder)
    with (folder / "large").open("wb") as large:
        large.writelines(os.urandom(1_000_000) for _ in range(megabytes))
    (folder / "Dockerfile").write_text(_DOCKERFILE)
    for project, more in ((name, _UPDATE), (f"{name}peer", "")):
        (folder / project).mkdir()
        (folder / project / "compose.yaml").write_text(_COMPOSE % more)


def _find_compose() -> list[str]:
    """Return the command of Docker Compose 2 or later; empty without one."""
    for words in (["docker", "compose"], ["docker-compose"]):
        if shutil.which(words[0]):
            told = subprocess.run([*words, "version", "--short"], capture_output=True, text=True, check=False)
            if not told.returncode and not told.stdout.startswith("1."):
                return words
    return []


def _count_cpu_s(words: list[str], place: Path) -> float:
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    done = subprocess.run(words, cwd=place, capture_output=True, text=True, check=False)
    if done.returncode:
        raise RuntimeError(f"{words} failed: {done.stderr[-600:]}")
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def _remove_images(name: str) -> None:
    """Remove the images that were built for a project, and those that its node received."""
    if builder := find_builder():
        listed = builder.run("image", "ls", "--format", "{{.Repository}}:{{.Tag}}").stdout.split()
        builder.run("image", "rm", *(image for image in listed if name in image))
