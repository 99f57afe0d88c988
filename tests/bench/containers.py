"""Forty container replicas from being asked for to running, against Docker Swarm on the same engine."""

from __future__ import annotations

import statistics
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import docker
from docker.types import ServiceMode

from swarmlet.client.transport import Transport, part
from swarmlet.model.views import WorkloadView
from swarmlet.model.workload import Kind
from swarmlet.model.workload_requests import SubmitRequest
from tests.bench import cluster
from tests.bench.docker_swarm import UnavailableError, manager
from tests.bench.measure import FLOOR, Figure, Plan, spread
from tests.fakes.images import build_program, image_tar

_MANY = 40
_BAR = 0.8
_PEER = "docker service create"
_IMAGE = "probe:1"
_WORDS = ("sleep", "forever")
_DEADLINE_S = 120.0
_PAUSE_S = 0.02


def figures(plan: Plan) -> Iterator[Figure]:
    """Measure both in turn on one private engine, with the network that engines usually give."""
    many = plan.pick(_MANY, _MANY, 2)
    figure = Figure(
        f"{many} container replicas to running", None, "s", _PEER, bar=f"{_BAR:g}x",
        note="medians; each asked for once, and seen as running in the system's own words",
    )  # fmt: skip
    place = plan.directory / "containers"
    place.mkdir()
    try:
        with manager(place) as (engine, socket):
            data = image_tar(build_program(place))
            repository, _, tag = _IMAGE.partition(":")
            engine.api.import_image_from_data(
                data, repository=repository, tag=tag, changes=['ENTRYPOINT ["/probe"]']
            )
            ours, theirs, bare = _measure(plan, engine, socket, many)
    except UnavailableError as why:
        figure.note += f"; not measured: {why}"
        yield figure
        return
    figure.value, figure.peer_value = statistics.median(ours), statistics.median(theirs)
    figure.ratio = figure.value / figure.peer_value
    figure.met = figure.ratio <= _BAR
    figure.note += f"; ours: {spread(ours, 's')}; the peer: {spread(theirs, 's')}"
    yield figure
    floor, peer = statistics.median(bare), figure.peer_value
    note = f"a create and a start for each, all at once, without Swarmlet; {spread(bare, 's')}"
    yield Figure(
        f"{FLOOR}{many} containers, the engine alone", floor, "s", _PEER, peer, floor / peer, note=note
    )


def _measure(plan: Plan, engine: docker.DockerClient, socket: Path, many: int) -> list[list[float]]:
    """Return the seconds of ours, the peer and the engine alone; the first round only warms up."""
    world = plan.world("containers-world")
    try:
        world.start_coordinator()
        token = cluster.token(world, allow=("docker",))
        world.device("worker", token=token, SWARM_DOCKER_HOST=str(socket))
        world.wait_state("worker", "ready")
        admin = cluster.admin(world)
        times = [
            (
                _ours(admin, engine, f"ours-{at}", many),
                _theirs(engine, f"peer-{at}", many),
                _bare(engine, many),
            )
            for at in range(1 + plan.pick(4, 2, 1))
        ]
    finally:
        world.end()
    return [[*column] for column in zip(*times[1:], strict=True)]


def _ours(admin: Transport, engine: docker.DockerClient, name: str, many: int) -> float:
    wishes = SubmitRequest(
        kind=Kind.CONTAINER, name=name, image=_IMAGE, command=_WORDS, replicas=many, stop_grace_s=0
    )
    began = time.perf_counter()
    seen = admin.change(WorkloadView, "POST", "/v1/workloads", wishes)
    while seen.running < many:
        if time.perf_counter() - began > _DEADLINE_S:
            raise RuntimeError(f"{seen.running} of {many} run: {seen.state} {seen.reason}")
        time.sleep(_PAUSE_S)
        seen = admin.get(WorkloadView, f"/v1/workloads/{part(seen.workload_id)}")
    took = time.perf_counter() - began
    admin.change(WorkloadView, "POST", f"/v1/workloads/{part(seen.workload_id)}/stop")
    _emptied(engine)
    return took


def _theirs(engine: docker.DockerClient, name: str, many: int) -> float:
    began = time.perf_counter()
    service = engine.services.create(
        _IMAGE, args=list(_WORDS), name=name, mode=ServiceMode("replicated", many), stop_grace_period=0
    )
    while (running := sum(one["Status"]["State"] == "running" for one in service.tasks())) < many:
        if time.perf_counter() - began > _DEADLINE_S:
            raise RuntimeError(f"{running} of {many} of the peer run")
        time.sleep(_PAUSE_S)
    took = time.perf_counter() - began
    service.remove()
    _emptied(engine)
    return took


def _bare(engine: docker.DockerClient, many: int) -> float:
    def start(_number: int) -> dict:
        engine.api.start(container := engine.api.create_container(_IMAGE, list(_WORDS)))
        return container

    with ThreadPoolExecutor(many) as threads:
        began = time.perf_counter()
        started = list(threads.map(start, range(many)))
        took = time.perf_counter() - began
        list(threads.map(lambda one: engine.api.remove_container(one, force=True), started))
    return took


def _emptied(engine: docker.DockerClient) -> None:
    """Wait until nothing of a round is left."""
    until = time.perf_counter() + _DEADLINE_S
    while engine.api.containers(all=True):
        if time.perf_counter() > until:
            raise RuntimeError("containers of an earlier round are still there")
        time.sleep(0.1)
