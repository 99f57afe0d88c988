"""Connections between containers by name: on one node beside nginx ``stream``, and between two nodes."""

from __future__ import annotations

import contextlib
import io
import os
import re
import shutil
import statistics
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

import docker

from swarmlet.workloads.containers.identity import LABEL_NODE
from tests.bench import processes
from tests.bench.measure import Figure, Plan, compared, in_turn, spread
from tests.bench.processes import MB
from tests.fakes.images import built_image
from tests.integration.harness import eventually
from tests.integration.home import Home, home_in

_PEER = "nginx stream"
_NO_PEER = "apt-get install nginx-light libnginx-mod-stream"
_STREAM_MODULE = Path("/usr/lib/nginx/modules/ngx_stream_module.so")
_BYTES, _QUESTIONS = 20_000_000, 1000
#: A closed connection keeps its port for a minute; longer rounds would measure the search for a free one.
_CONNECTING_MS = 30
_BETWEEN_BAR_MB, _CONNECTION_BAR_MS, _MEMORY_BAR_MB = 100.0, 0.3, 2.0
#: The node of each workload. ``near`` has a port for other nodes; the workload of ``plain`` has no names.
_PLACES = {
    "caller": "own",
    "proxy": "own",
    "here": "own",
    "relayed": "far",
    "direct": "near",
    "alone": "plain",
}
_NGINX = """
load_module {module}; daemon off; master_process off; pid {directory}/pid; error_log stderr;
events {{ }} stream {{ server {{ listen 7001; proxy_pass {server}:7000; }} }}
"""


class _Scene:
    """A deployed application, whose workload ``caller`` asks the others."""

    def __init__(self, home: Home, engine: docker.APIClient, run_ms: int) -> None:
        self.home, self._engine, self._run_ms = home, engine, run_ms
        self.pids: dict[str, int] = {}

    def container(self, name: str) -> dict:
        label = f"{LABEL_NODE}={self.home.node(_PLACES[name])['node_uid']}"
        (found,) = self._engine.containers(filters={"label": label, "name": f"swarmlet-{name}-"})
        return self._engine.inspect_container(found)

    def own_address(self, name: str) -> str:
        (network,) = self.container(name)["NetworkSettings"]["Networks"].values()
        return network["IPAddress"]

    def service_address(self, name: str) -> str:
        self.home.until_why("caller", f"this workload reaches {name} at")
        hosts = Path(f"/proc/{self.container('caller')['State']['Pid']}/root/etc/hosts")
        return eventually(lambda: re.search(rf"^(\S+)\s+{name}$", hosts.read_text(), re.MULTILINE), name)[1]

    def asker(self, address: str) -> Callable[..., tuple[float, ...]]:
        """Return what asks an address for some time, and returns the connections a second and in all."""
        caller = self.container("caller")["Id"]

        def run(*numbers: int) -> str:
            words = ["/talk", address, *map(str, numbers)]
            return self._engine.exec_start(self._engine.exec_create(caller, words)).decode()

        def ask(size: int, questions: int = 1, run_ms: int = self._run_ms) -> tuple[float, ...]:
            return tuple(map(float, run(size, questions, run_ms).split()))

        eventually(lambda: re.match(r"\d", run(1, 1, 0)), f"an answer of {address}")
        return ask


def figures(plan: Plan) -> Iterator[Figure]:
    """Measure in one cluster, whose nodes have network namespaces of their own and share the engine."""
    if os.geteuid() != 0 or shutil.which("docker") is None:
        yield Figure("by name on one node, throughput", None, "MB/s", note="it needs root and Docker")
        return
    with contextlib.redirect_stdout(io.StringIO()), _deployed(plan) as scene:  # the logs, which tests print
        yield from _on_one_node(plan, scene)
        for name, way in (("relayed", "through the coordinator"), ("direct", "directly")):
            yield from _between_nodes(plan, scene, name, way)
        grown = (processes.resident(scene.pids["far"]) - processes.resident(scene.pids["plain"])) / MB
        note = "an agent whose container has names and was asked, less one whose container has none"
        yield _barred(Figure("memory of an agent for names", grown, "MB RSS", note=note), _MEMORY_BAR_MB)


@contextlib.contextmanager
def _deployed(plan: Plan) -> Iterator[_Scene]:
    (directory := plan.directory / "names").mkdir()
    source, program = Path(__file__).with_name("talk.c"), directory / "talk"
    subprocess.run(["cc", "-O2", "-static", "-pthread", "-o", program, source], check=True)
    with (
        built_image(directory, 'ENTRYPOINT ["/talk"]', files={"talk": program.read_bytes()}) as image,
        contextlib.closing(docker.APIClient(version="auto")) as engine,
        home_in(directory) as home,
        contextlib.ExitStack() as stack,
    ):
        home.forks, home.of_cluster, home.of_devices = plan.trial, plan.programs, plan.programs
        scene = _Scene(home, engine, plan.pick(500, 200, 0))
        scene.pids["coordinator"] = home.start_cluster().process.pid
        for node in dict.fromkeys(_PLACES.values()):
            settings = {"SWARM_DIRECT_PORT": "7948"} if node == "near" else {}
            scene.pids[node] = home.device(
                node, token=home.token("--allow", "docker"), **settings
            ).process.pid
            home.wait_state(node, "ready")
            stack.callback(home.swarmlet, "leave", "--force", "--data-dir", str(directory / node))
        fields = {"image": image, "command": ["serve"], "stop_grace": "0s"}
        workloads = {name: {**fields, "constraints": [f"name=={node}"]} for name, node in _PLACES.items()}
        workloads["alone"]["names"] = []
        home.deploy({"app": "bench", "workloads": workloads})
        yield scene


def _on_one_node(plan: Plan, scene: _Scene) -> Iterator[Figure]:
    ours = scene.asker(scene.service_address("here"))
    measures = (
        ("throughput", "MB/s", 0.9, lambda ask: ask(_BYTES)[0] * _BYTES / MB),
        ("new connections", "1/s", 1, lambda ask: ask(1, 1, _CONNECTING_MS)[0]),
        ("round trip", "us", 1.2, lambda ask: 1e6 / _QUESTIONS / ask(1, _QUESTIONS)[0]),
    )
    with _nginx(plan, scene) as peer:
        for name, unit, bar, measure in measures:
            what = f"by name on one node, {name}"
            if peer is None:
                yield Figure(what, measure(ours), unit, note=f"the peer was not measured: {_NO_PEER}")
                continue
            pairs = in_turn(
                plan, lambda measure=measure: measure(ours), lambda measure=measure: measure(peer)
            )
            note = "one connection at a time; the peer is in a third container of the same network"
            figure = compared(what, pairs, unit, _PEER, note=note)
            figure.bar, figure.met = f"{bar:g}x", figure.ratio <= bar if bar > 1 else figure.ratio >= bar
            yield figure


@contextlib.contextmanager
def _nginx(plan: Plan, scene: _Scene) -> Iterator[Callable[..., tuple[float, ...]] | None]:
    """Run nginx in the network of the workload ``proxy``; yield what asks ``here`` through it."""
    if not _STREAM_MODULE.exists():
        yield None
        return
    settings = plan.directory / "nginx.conf"
    server = scene.own_address("here")
    settings.write_text(_NGINX.format(module=_STREAM_MODULE, directory=plan.directory, server=server))
    enter = ["nsenter", "--net", "--target", str(scene.container("proxy")["State"]["Pid"])]
    with subprocess.Popen([*enter, "nginx", "-e", "stderr", "-c", settings]) as nginx:
        try:
            yield scene.asker(f"{scene.own_address('proxy')}:7001")
        finally:
            nginx.terminate()


def _between_nodes(plan: Plan, scene: _Scene, name: str, way: str) -> Iterator[Figure]:
    ask, node = scene.asker(scene.service_address(name)), _PLACES[name]
    if name == "direct":
        log = scene.home.directory / f"{node}.log"
        eventually(lambda: "connected with another node" in log.read_text(), "the direct connection")
    speeds = [ask(_BYTES)[0] * _BYTES / MB for _ in range(plan.pick(9, 3, 1))]
    speed, note = statistics.median(speeds), f"over veth, with TLS; {spread(speeds, 'MB/s')}"
    bar = f"{_BETWEEN_BAR_MB:g} MB/s"
    yield Figure(
        f"by name {way}, throughput", speed, "MB/s", bar=bar, met=speed >= _BETWEEN_BAR_MB, note=note
    )
    meters = {end: processes.Meter(scene.pids[end]) for end in ("own", node, "coordinator")}
    count = sum(ask(1)[1] for _ in range(plan.pick(5, 2, 1)))
    caller, replica, coordinator = (meter.read()[1] / count * 1000 for meter in meters.values())
    note = (
        f"of the busier agent, one connection at a time; the caller's {caller:.2f} ms, the replica's "
        f"{replica:.2f} ms, the coordinator {coordinator:.2f} ms"
    )
    figure = Figure(f"by name {way}, processor time of a connection", max(caller, replica), "ms", note=note)
    yield _barred(figure, _CONNECTION_BAR_MS)


def _barred(figure: Figure, most: float) -> Figure:
    figure.bar, figure.met = f"{most:g} {figure.unit}", figure.value <= most
    return figure
