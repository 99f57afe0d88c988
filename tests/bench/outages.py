"""What visitors of a domain see when a node, an agent or the coordinator fails, and its requests a second."""

from __future__ import annotations

import contextlib
import http.client
import io
import os
import re
import shutil
import statistics
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from tests.bench.measure import Figure, Plan, compared, in_turn, spread
from tests.fakes.images import built_image
from tests.integration.harness import Running, eventually
from tests.integration.home import Home, home_in
from tests.integration.internet import Visitor

#: Seconds between two requests, and after which an answer counts as an error.
_EVERY_S, _SLOW_S = 0.05, 1.0
_METHOD = "20 requests a second, until the end of the last one that failed or took more than 1 s"
_OWN_PORT, _PUBLISHED, _OF_HAPROXY, _OF_CADDY = 7000, 8000, 8001, 8002
_UNIT = Path(__file__).parents[2] / "deploy/swarmlet.service"
#: The timeouts of Debian's configuration, and default health checks.
_HAPROXY = """\
defaults
  mode http
  timeout connect 5000
  timeout client 50000
  timeout server 50000
listen site
  bind :{port}
  server one {one} check
  server two {two} check
"""


class _Bad(NamedTuple):
    sent: float
    ended: float


class _Scene:
    """The proxy on ``gate``, a process on each of ``one`` and ``two``, and a container on ``one``."""

    def __init__(self, plan: Plan, home: Home) -> None:
        self.plan, self.home, self.outside = plan, home, home.host("outside")
        self.agents: dict[str, Running] = {}
        #: The node that answered the last GET at a domain. The proxy keeps using that connection.
        self.in_use = ""

    def start(self, node: str, token: str | None = None) -> None:
        readable = f"{Path(os.environ['CADDY']).parent}:{self.plan.directory}/pages"
        self.agents[node] = self.home.device(node, token=token, SWARM_READABLE_DIRS=readable)

    def asker(
        self, name: str, port: int = 80, node: str = "gate", body: bytes | None = None
    ) -> Callable[[], bool]:
        visitor = Visitor(self.outside, self.home.host(node).address)

        def ask() -> bool:
            with contextlib.suppress(OSError, http.client.HTTPException):
                answer = visitor.ask(f"http://{name}.local", body, port)
                if (answer.status, port, body) == (200, 80, None):
                    self.in_use = answer.body.decode().strip()
                return answer.status == 200
            return False

        return ask

    def settle(self) -> None:
        """Wait until all replicas answer, and no node is avoided any more for an earlier failure."""
        for node in self.agents:
            self.home.wait_state(node, "ready", 60)
        own = (self.asker("twice", _OWN_PORT, node) for node in ("one", "two"))
        for ask in (self.asker("twice"), self.asker("once"), *own):
            eventually(ask, "an answer", 60)
        time.sleep(self.plan.pick(16, 5, 0))


@contextlib.contextmanager
def _visited(ask: Callable[[], bool]) -> Iterator[list[_Bad]]:
    """Send requests at a fixed rate for the length of a block; yield the bad ones."""
    bad, is_over = list[_Bad](), threading.Event()

    def request() -> None:
        sent = time.monotonic()
        if not ask() or time.monotonic() - sent > _SLOW_S:
            bad.append(_Bad(sent, time.monotonic()))

    def keep_asking() -> None:
        while not is_over.wait(_EVERY_S):
            threads.submit(request)

    with ThreadPoolExecutor(1000) as threads:
        for _ in range(100):  # a page with its pictures: the proxy then has connections to both replicas
            threads.submit(ask)
        asking = threads.submit(keep_asking)
        try:
            yield bad
        finally:
            is_over.set()
            asking.result()


def _outage(bad: list[_Bad], since: float) -> float:
    return max((since, *(one.ended for one in bad))) - since


def figures(plan: Plan) -> Iterator[Figure]:
    """Measure in one cluster, whose machines are network namespaces."""
    if (
        os.geteuid()
        or not os.environ.get("CADDY")
        or not all(map(shutil.which, ("docker", "haproxy", "wrk")))
    ):
        yield Figure(
            "outage after a power cut", None, "s", note="it needs root, Docker, Caddy, HAProxy and wrk"
        )
        return
    with contextlib.redirect_stdout(io.StringIO()), _deployed(plan) as scene:  # the logs, which tests print
        yield _requests(scene)
        yield from _power_cuts(scene)
        rounds = range(plan.pick(3, 1))
        note = f"it was stopped for 10 s; from its first answer on; {_METHOD}"
        yield _timed("outage after the coordinator is back", [_restart(scene) for _ in rounds], 3, note)
        note = f"a service with one container; the agent starts again after the pause of its unit; {_METHOD}"
        yield _timed("outage after an agent is killed", [_kill(scene) for _ in rounds], 2, note)


def _timed(what: str, times: list[float], most_s: float, note: str) -> Figure:
    value, note = statistics.median(times), f"{note}; {spread(times, 's')}"
    return Figure(what, value, "s", bar=f"{most_s:g} s", met=value <= most_s, note=note)


@contextlib.contextmanager
def _deployed(plan: Plan) -> Iterator[_Scene]:
    directory, program = plan.directory / "outages", plan.directory / "pages/pages"
    for folder in (plan.directory, directory, program.parent):
        folder.mkdir(exist_ok=True)
        folder.chmod(0o755)
    source = Path(__file__).with_name("pages.c")
    subprocess.run(["cc", "-O2", "-static", "-pthread", "-o", program, source], check=True)
    with (
        built_image(directory, 'ENTRYPOINT ["/pages"]', files={"pages": program.read_bytes()}) as image,
        home_in(directory) as home,
        contextlib.ExitStack() as stack,
    ):
        home.forks, home.of_cluster, home.of_devices = plan.trial, plan.programs, plan.programs
        home.start_cluster()
        scene = _Scene(plan, home)
        for node, allowed in {"gate": "ports", "one": "docker", "two": "docker"}.items():
            scene.start(node, home.token("--allow", allowed))
            home.wait_state(node, "ready")
        stack.callback(home.swarmlet, "leave", "--force", "--data-dir", str(directory / "one"))
        home.stratoswarm_ok("domains", "on", "gate", "--program", os.environ["CADDY"])
        twice = {"command": [str(program), str(_OWN_PORT)], "replicas": 2, "constraints": ["name!=gate"]}
        twice["ports"] = [{"port": _OWN_PORT, "publish": _PUBLISHED}]
        once = {"image": image, "command": [str(_OWN_PORT)], "constraints": ["name==one"]}
        for name, fields in {"twice": twice, "once": once}.items():
            usual = {"port": _OWN_PORT, "domain": f"{name}.local", "stop_grace": "0s"}
            home.deploy({"app": name, "workloads": {name: usual | fields}})
        yield scene


def _power_cuts(scene: _Scene) -> Iterator[Figure]:
    home, settings = scene.home, scene.plan.directory / "haproxy.cfg"
    replicas = {node: f"{home.host(node).address}:{_OWN_PORT}" for node in ("one", "two")}
    settings.write_text(_HAPROXY.format(port=_OF_HAPROXY, **replicas))
    haproxy = home.start(
        [shutil.which("haproxy"), "-db", "-f", str(settings)], "haproxy.log", home.host("gate")
    )
    ways = {
        "a domain": scene.asker("twice"),
        "a domain, POST requests": scene.asker("twice", body=b""),
        "a published port": scene.asker("twice", _PUBLISHED, "desk"),
    }
    askers = *ways.values(), scene.asker("twice", _OF_HAPROXY)
    times, peer_sent = [], []
    for _ in range(scene.plan.pick(3, 1)):
        scene.settle()
        with contextlib.ExitStack() as stack:
            seen = [stack.enter_context(_visited(ask)) for ask in askers]
            time.sleep(2)
            (victim := home.host(scene.in_use)).unplug()
            cut = time.monotonic()
            time.sleep(scene.plan.pick(25, 25, 3))
            victim.plug()
        times.append([_outage(bad, cut) for bad in seen])
        peer_sent.append(max((cut, *(one.sent for one in seen[-1]))) - cut)
    haproxy.stop()
    note = (
        f"of two replicas, the one that the proxy used last is cut off for 25 s; {_METHOD}; the peer has"
        f" default health checks, and stopped choosing it after {statistics.median(peer_sent):.1f} s"
    )
    for index, way in enumerate(ways):
        pairs = [(one[index], one[-1]) for one in times]
        figure = compared(f"outage after a power cut, at {way}", pairs, "s", "HAProxy", note=note)
        figure.bar, figure.met = "3 s", figure.value <= 3 and figure.ratio < 1
        yield figure


def _restart(scene: _Scene) -> float:
    scene.settle()
    with _visited(ask := scene.asker("once")) as bad:
        scene.home.coordinator.stop()
        time.sleep(scene.plan.pick(10, 10, 0))
        scene.home.start_cluster()
        back = time.monotonic()
        eventually(ask, "an answer", 60)
        time.sleep(scene.plan.pick(8, 8, 0))
    return _outage(bad, back)


def _kill(scene: _Scene) -> float:
    scene.settle()
    with _visited(ask := scene.asker("once")) as bad:
        time.sleep(1)
        killed = time.monotonic()
        scene.agents["one"].kill()
        time.sleep(float(re.search(r"^RestartSec=(.+)", _UNIT.read_text(), re.MULTILINE)[1]))
        scene.start("one")
        eventually(ask, "an answer", 60)
        time.sleep(scene.plan.pick(8, 8, 0))
    return _outage(bad, killed)


def _requests(scene: _Scene) -> Figure:
    home, gate = scene.home, scene.home.host("gate")
    replicas = (f"--to={home.host(node).address}:{_OWN_PORT}" for node in ("one", "two"))
    words = [os.environ["CADDY"], "reverse-proxy", f"--from=http://twice.local:{_OF_CADDY}", *replicas]
    caddy = home.start(words, "caddy.log", gate, HOME=str(home.directory))
    scene.settle()
    eventually(scene.asker("twice", _OF_CADDY), "an answer of Caddy")

    def rate(port: int) -> float:
        words = ["wrk", "-t1", "-c16", "-d1s", "-H", "Host: twice.local", f"http://{gate.address}:{port}"]
        said = subprocess.run(scene.outside.command(words), capture_output=True, text=True, check=True).stdout
        assert "Non-2xx" not in said, said
        return float(re.search(r"Requests/sec:\s*(\S+)", said)[1])

    pairs = in_turn(scene.plan, lambda: rate(80), lambda: rate(_OF_CADDY))
    caddy.stop()
    note = "16 connections, pages of 1 kB, relayed by the coordinator; all machines share this one's cores"
    figure = compared("HTTP requests through a domain to other nodes", pairs, "1/s", "Caddy alone", note=note)
    figure.bar, figure.met = "0.7x", figure.ratio >= 0.7
    return figure
