"""Forty nodes that fetch one image from the coordinator, beside forty pulls from Debian's docker-registry."""

from __future__ import annotations

import contextlib
import hashlib
import io
import os
import shutil
import statistics
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

from swarmlet import _native
from swarmlet.client.admin_socket import socket_of
from swarmlet.client.api import Api
from swarmlet.client.uploads import bring_open
from swarmlet.link import messages as m
from swarmlet.link.engine import WINDOW
from swarmlet.link.stream_messages import ContentNone, ContentWant, StreamClose, StreamOpen, StreamOpened
from swarmlet.model.compatibility import PROTOCOL
from tests.bench import cluster
from tests.bench.crowd import Crowd, Device
from tests.bench.measure import Figure, Plan, spread
from tests.fakes.ports import free_port
from tests.integration.harness import World, eventually

_NODES = 40
_LAYERS = 3
_DEADLINE_S = 300.0
_NO_PEER = "no docker-registry is installed: apt-get install docker-registry curl openssl"


class _Fetching(Crowd):
    """Nodes that ask for files one after the other, as agents do, and drop what comes."""

    def fetch(self, digests: list[str]) -> float:
        """Return the seconds until every node has had all files."""
        self._left = {device: list(digests) for device in self.devices}
        self._sizes = dict.fromkeys(self.devices, 0)
        began = time.perf_counter()
        for device in self.devices:
            self._next(device)
        if not self.until(lambda: not self._left, _DEADLINE_S):
            raise RuntimeError(f"{len(self._left)} nodes did not get their files")
        return time.perf_counter() - began

    def received(self) -> set[int]:
        """Return how many bytes came, of each node."""
        return set(self._sizes.values())

    def _next(self, device: Device) -> None:
        if self._left[device]:
            self._send(device, ContentWant(self._left[device].pop(0), 0))
        else:
            del self._left[device]

    def _received(self, device: Device, message: m.AnyMessage) -> None:
        if isinstance(message, StreamOpen):
            with open(os.devnull, "wb") as nowhere:  # noqa: PTH123 - a device
                self.engine.carry(
                    device.conn, message.stream, None, nowhere.fileno(), window=WINDOW, told=True
                )
            self._send(device, StreamOpened(message.stream, WINDOW))
        elif isinstance(message, ContentNone):
            raise RuntimeError(message.why)  # noqa: TRY004 - it is of the right type
        else:
            super()._received(device, message)

    def _on(self, event: _native.EventTuple) -> None:
        if event[0] != _native.EVENT_CARRIED:
            return super()._on(event)
        device, stream = self._by_conn[event[1]], int(event[2])  # type: ignore[call-overload]
        self._sizes[device] += int(event[4])  # type: ignore[call-overload]
        self._send(device, StreamClose(stream))
        self._next(device)
        return None

    @staticmethod
    def _hello(device: Device) -> m.Hello:
        return m.Hello(PROTOCOL, "bench", "bench", device.name, device.profile, 0)


def figures(plan: Plan) -> Iterator[Figure]:
    """Fetch and pull in turn, over TLS on loopback."""
    nodes, size, rounds = (
        plan.pick(_NODES, 10, 2),
        plan.pick(10_000_000, 1_000_000, 10_000),
        plan.pick(5, 2, 1),
    )
    layers = [os.urandom(size) for _ in range(_LAYERS)]
    ours, theirs = list[float](), list[float]()
    with contextlib.ExitStack() as stack:
        world = plan.world("pulls")
        stack.callback(world.end)
        world.start_coordinator()
        api = Api(socket_of(str(world.cluster_dir.resolve())))
        digests = [bring_open(api, io.BytesIO(layer), "layer").digest for layer in layers]
        crowd = _Fetching(f"127.0.0.1:{world.port}", cluster.token(world, uses=nodes), cluster.profile())
        stack.callback(crowd.close)
        crowd.join(crowd.make(nodes), at_once=nodes, deadline_s=60)
        registry = _registry(world, layers) if _is_here() else None
        for _ in range(rounds):
            ours.append(crowd.fetch(digests))
            if crowd.received() != {size * _LAYERS}:
                raise RuntimeError(f"not everything came: {crowd.received()}")
            if registry is not None:
                theirs.append(_pull(registry, digests, nodes))
    figure = Figure(
        f"{nodes} nodes fetching an image of {size * _LAYERS / 1e6:g} MB",
        statistics.median(ours),
        "s",
        bar="1x",
        note=f"medians; {spread(ours, 's')}; until the last byte is there, which is dropped",
    )
    if theirs:
        figure.peer, figure.peer_value = f"{nodes} pulls from docker-registry", statistics.median(theirs)
        figure.ratio = statistics.median(one / other for one, other in zip(ours, theirs, strict=True))
        figure.met = figure.ratio <= 1
        figure.note += "; the peer: its layers by HTTPS, each pull a connection of its own, by curl"
    else:
        figure.note += f"; the peer was not measured: {_NO_PEER}"
    yield figure


# ---- the peer


def _is_here() -> bool:
    return all(shutil.which(one) for one in ("docker-registry", "curl", "openssl"))


def _registry(world: World, layers: list[bytes]) -> str:
    """Run a registry of our own that has the layers; return where."""
    place, port = world.directory / "registry", free_port()
    place.mkdir()
    subject = ["-subj", "/CN=127.0.0.1", "-days", "2", "-nodes", "-newkey", "ec", "-pkeyopt"]
    made = ["openssl", "req", "-x509", *subject, "ec_paramgen_curve:prime256v1"]
    subprocess.run(
        [*made, "-keyout", str(place / "key"), "-out", str(place / "cert")], check=True, capture_output=True
    )
    (place / "config.yml").write_text(
        f"version: 0.1\nlog: {{level: error, accesslog: {{disabled: true}}}}\n"
        f"storage: {{filesystem: {{rootdirectory: {place}/data}}, cache: {{blobdescriptor: inmemory}}}}\n"
        f"http: {{addr: '127.0.0.1:{port}', tls: {{certificate: {place}/cert, key: {place}/key}}}}\n"
    )
    world.start(["docker-registry", "serve", str(place / "config.yml")], "registry.log")
    base = f"https://127.0.0.1:{port}/v2/bench/blobs"
    eventually(lambda: _curl(f"https://127.0.0.1:{port}/v2/").returncode == 0, "the registry")
    for layer in layers:
        _push(base, layer, place / "layer")
    return base


def _push(base: str, layer: bytes, file: Path) -> None:
    file.write_bytes(layer)
    begun = _curl("-X", "POST", "-D", "-", "-o", os.devnull, f"{base}/uploads/").stdout
    where = next(
        line.partition(": ")[2] for line in begun.splitlines() if line.lower().startswith("location: ")
    )
    digest = hashlib.sha256(layer).hexdigest()
    kind = "Content-Type: application/octet-stream"
    done = _curl("-X", "PUT", "-H", kind, "--data-binary", f"@{file}", f"{where}&digest=sha256:{digest}")
    if done.returncode != 0:
        raise RuntimeError(f"the registry did not take a layer: {done.stderr}")


def _pull(base: str, digests: list[str], many: int) -> float:
    """Return the seconds until so many clients have had all layers, each over a connection of its own."""
    one = [word for digest in digests for word in ("-o", os.devnull, f"{base}/sha256:{digest}")]
    began = time.perf_counter()
    with contextlib.ExitStack() as stack:
        running = [
            stack.enter_context(subprocess.Popen(["curl", "-ksSf", "--http1.1", *one])) for _ in range(many)
        ]
        if any(pull.wait(_DEADLINE_S) for pull in running):
            raise RuntimeError("a pull failed")
    return time.perf_counter() - began


def _curl(*words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(["curl", "-ksSf", *words], capture_output=True, text=True, check=False)
