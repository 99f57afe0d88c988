"""What commands cost in a cluster with many apps and a large fleet: for one app, and for every device."""

from __future__ import annotations

import contextlib
import os
import subprocess
import tempfile
from collections.abc import Iterator

from msgspec.structs import replace

from swarmlet.model.deployment_view import DeploymentView
from swarmlet.model.requests import DeployRequest
from swarmlet.model.spec import Mode
from swarmlet.model.workload import Kind
from swarmlet.model.workload_requests import SubmitRequest
from tests.bench import cluster, fleets, processes
from tests.bench.measure import Figure, Plan
from tests.bench.scale import Bench
from tests.bench.working_crowd import WorkingCrowd
from tests.integration.harness import World

_HEARTBEAT_MS, _LEASE_MS = 2_000, 600_000
_DEADLINE_S = 400.0
_NOTE = "processor time of the command and of the coordinator without its native thread; simulated devices"


def figures(plan: Plan) -> Iterator[Figure]:
    """Type each command once."""
    count, apps = processes.most_connections(plan.pick(1000, 200, 3)), plan.pick(300, 100, 2)
    with cluster.gathered(plan, "crowded", heartbeat_ms=_HEARTBEAT_MS, lease_ms=_LEASE_MS) as (world, _):
        token, profile = cluster.token(world, uses=count, allow=("docker",)), cluster.profile()
        devices = WorkingCrowd(f"127.0.0.1:{world.port}", token, replace(profile, container_engine="docker"))
        with contextlib.closing(devices) as crowd:
            crowd.task_s = plan.pick(5, 5, 0)
            crowd.join(crowd.make(count), at_once=500, deadline_s=_DEADLINE_S)
            bench = Bench(world, crowd, 1)
            fleets.roll_out(bench, "1", 0)
            _deploy_apps(bench, apps)
            for what, words in (
                (f"logs --app of one among {apps} apps", "logs --app app0"),
                (f"run --each of 5 s on {count:,} devices", "run --each --like kiosk/queue -- true"),
                (f"rm of a fleet of {count:,} devices", "rm kiosk --yes"),
            ):
                client_s, coordinator_s = _measure(world, bench, words.split())
                yield Figure(
                    what, client_s + coordinator_s, "s", note=f"{_NOTE}; the command: {client_s:.2f} s"
                )


def _deploy_apps(bench: Bench, count: int) -> None:
    workloads = tuple(
        SubmitRequest(name=name, kind=Kind.CONTAINER, image=f"{name}:1", mode=Mode.SERVICE)
        for name in ("web", "db", "cache")
    )
    for number in range(count):
        request = DeployRequest(app=f"app{number}", workloads=workloads)
        bench.admin.change(DeploymentView, "POST", "/v1/deployments", request)
        bench.crowd.hold(0.001)
    bench.settle()


def _measure(world: World, bench: Bench, words: list[str]) -> tuple[float, float]:
    """Return the processor seconds of a command, and those of the coordinator until it is idle again."""
    command = [*world.of_cluster.stratoswarm, words[0], "--data-dir", str(world.cluster_dir), *words[1:]]
    before, own_before = bench.used(), _count_children_s()
    with (
        tempfile.TemporaryFile() as output,
        subprocess.Popen(command, stdout=output, stderr=output) as process,
    ):
        if not bench.crowd.until(lambda: process.poll() is not None, _DEADLINE_S):
            process.kill()
        if process.wait():
            output.seek(0)
            raise RuntimeError(f"{words} failed: {output.read()[-600:]!r}")
    bench.settle()
    return _count_children_s() - own_before, bench.used() - before


def _count_children_s() -> float:
    times = os.times()
    return times.children_user + times.children_system
