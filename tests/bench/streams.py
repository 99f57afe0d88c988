"""Files to a node and ports of a workload, beside scp and ssh -L on the same machine."""

from __future__ import annotations

import contextlib
import os
import re
import shutil
import socket
import statistics
import subprocess
import threading
import time
import timeit
from collections.abc import Callable, Iterator
from pathlib import Path

from swarmlet.model.digest import sha256
from tests.bench import cluster
from tests.bench.measure import FLOOR, Figure, Plan, spread
from tests.fakes.ends import Pair, pair
from tests.fakes.pki import Authority
from tests.fakes.ports import free_port
from tests.integration.harness import World, eventually

_BYTES = 100_000_000
_FILE_BAR = 1.0
_NO_PEER = "no sshd is installed: apt-get install openssh-server"
#: Answers each connection with as many bytes as it is asked for.
_SOURCE = """
import os, socket, threading
block = bytes(262144)
with socket.create_server(("", int(os.environ["SWARM_PORT"])), backlog=64) as door:
    while True:
        one, _ = door.accept()
        def answer(one=one):
            left = int(one.makefile("rb").readline() or b"0")
            while left > 0:
                part = block[:left]
                one.sendall(part)
                left -= len(part)
            one.close()
        threading.Thread(target=answer, daemon=True).start()
"""


def figures(plan: Plan) -> Iterator[Figure]:
    """Measure both in turn, over loopback."""
    yield _heartbeats(plan)
    rounds, size = plan.pick(5, 2, 1), plan.pick(_BYTES, 10_000_000, 10_000)
    world = plan.world("streams")
    with contextlib.ExitStack() as stack:
        stack.callback(world.end)
        world.start_coordinator()
        world.device("worker", token=cluster.token(world))
        world.wait_state("worker", "ready")
        ssh = stack.enter_context(sshd(plan.directory / "ssh"))
        yield (whole := _file(world, ssh, rounds, size))
        yield _digests(whole, rounds, size)
        yield from _port(world, ssh, rounds, size)


def _heartbeats(plan: Plan) -> Figure:
    """Compare round trips of heartbeats on an idle connection and on one that carries all it can, in turn."""
    idle, busy = list[float](), list[float]()
    seconds = plan.pick(1000, 1000, 100) / 1000
    with pair(Authority()) as both:
        number, theirs, _ = both.member(heartbeat_ms=10, lease_ms=60_000)
        for stream in range(1, plan.pick(9, 3, 1) + 1):
            idle.append(_round_trip(both, seconds))
            with _flood(both, number, theirs, stream):
                busy.append(_round_trip(both, seconds))
    middle, peer = statistics.median(busy), statistics.median(idle)
    return Figure(
        "a heartbeat's round trip while its connection carries all it can",
        middle,
        "us",
        "on an idle connection",
        peer,
        middle / peer,
        bar="2x",
        met=middle <= 2 * peer,
        note=f"medians of the means of a second each; {spread(busy, 'us')}; idle: {spread(idle, 'us')}; from "
        "the sending to the acknowledgement, loopback",
    )


@contextlib.contextmanager
def _flood(both: Pair, number: int, theirs: int, stream: int) -> Iterator[None]:
    """Send as much as a connection takes for the length of a block."""
    near, inner = socket.socketpair()
    far, outer = socket.socketpair()
    with near, inner, far, outer:
        both.client.engine.carry(number, stream, inner.fileno(), None, credit=1 << 18)
        both.server.engine.carry(theirs, stream, None, outer.fileno())
        over = threading.Event()
        flood = [
            threading.Thread(target=_pour, args=(near, over)),
            threading.Thread(target=_drink, args=(far, over)),
        ]
        for one in flood:
            one.start()
        try:
            yield
        finally:
            over.set()
            near.shutdown(socket.SHUT_RDWR)
            far.shutdown(socket.SHUT_RDWR)
            for one in flood:
                one.join()


def _round_trip(both: Pair, seconds: float) -> float:
    """Return the mean of so many seconds, in microseconds."""

    def counted() -> tuple[int, int]:
        both.client.poll()
        both.server.poll()
        stats = both.client.engine.stats()
        return stats["heartbeats_acked"], stats["heartbeats_acked_us"]

    before = counted()
    time.sleep(seconds)
    after = eventually(lambda: (now := counted())[0] > before[0] and now, "an acknowledged heartbeat")
    return (after[1] - before[1]) / (after[0] - before[0])


def _pour(into: socket.socket, over: threading.Event) -> None:
    block = bytes(1 << 18)
    with contextlib.suppress(OSError):
        while not over.is_set():
            into.sendall(block)


def _drink(out: socket.socket, over: threading.Event) -> None:
    buffer = bytearray(1 << 18)
    with contextlib.suppress(OSError):
        while not over.is_set():
            out.recv_into(buffer)


def _file(world: World, ssh: list[str] | None, rounds: int, size: int) -> Figure:
    ours, theirs, source = list[float](), list[float](), world.directory / "big"
    for turn in range(rounds):
        source.write_bytes(os.urandom(size))
        name = f"take-{turn}"
        began = time.perf_counter()
        world.stratoswarm_ok("run", "--name", name, "--wait", "--file", str(source), "--", "true")
        ours.append(time.perf_counter() - began)
        if ssh is not None:
            began = time.perf_counter()
            copy = ["scp", "-q", *ssh[1:-1], str(source), f"{ssh[-1]}:{world.directory / 'copy'}"]
            subprocess.run([word.replace("-p", "-P") if word == "-p" else word for word in copy], check=True)
            theirs.append(time.perf_counter() - began)
    figure = Figure(
        f"a file of {size / 1e6:g} MB to a node, until a workload with it has run",
        statistics.median(ours),
        "s",
        bar=f"{_FILE_BAR:g}x as fast",
        note=f"medians; {spread(ours, 's')}; by way of the coordinator, its digest checked there and on the "
        "node; the peer: scp with its default cipher to the same disk",
    )
    return beside(figure, "scp", theirs, lambda ours, theirs: theirs / ours >= _FILE_BAR)


def _digests(whole: Figure, rounds: int, size: int) -> Figure:
    data = bytes(size)
    seconds = statistics.median(timeit.repeat(lambda: sha256(data), number=3, repeat=rounds))
    note = "SHA-256 by the command, then by the coordinator, then by the node: no copy, TLS or disk"
    what, peer = f"{FLOOR}a file of {size / 1e6:g} MB to a node, its checksums alone", whole.peer_value
    return Figure(what, seconds, "s", whole.peer, peer, peer and seconds / peer, note=note)


def _port(world: World, ssh: list[str] | None, rounds: int, size: int) -> Iterator[Figure]:
    world.stratoswarm_ok("run", "--name", "source", "--", "/usr/bin/python3", "-c", _SOURCE)
    eventually(lambda: world.workload("source").get("running"), "the source running")
    with contextlib.ExitStack() as stack:
        place = ["--data-dir", str(world.cluster_dir)]
        forward = world.start(
            [*world.of_cluster.stratoswarm, "port-forward", "source", *place], "forward.log"
        )
        found = eventually(lambda: re.search(r"1:(\d+) to", forward.output), "the port")
        mine, peers = int(found[1]), None
        eventually(lambda: _answers(mine), "the source listening")
        if ssh is not None:
            target = _own_port(world)
            peers = free_port()
            tunnel = subprocess.Popen([*ssh[:-1], "-N", "-L", f"{peers}:127.0.0.1:{target}", ssh[-1]])
            stack.callback(tunnel.wait)
            stack.callback(tunnel.terminate)
            eventually(lambda: _answers(peers), "the tunnel")
        whole, first = (
            [_fetch(mine, size) for _ in range(rounds)],
            [_fetch(mine, 1) for _ in range(4 * rounds)],
        )
        theirs = [[_fetch(peers, many) for _ in range(times)] if peers else []
                  for many, times in ((size, rounds), (1, 4 * rounds))]  # fmt: skip
    speeds = [size / one / 1e6 for one in whole]
    figure = Figure(
        "port-forward, throughput", statistics.median(speeds), "MB/s", note=spread(speeds, "MB/s")
    )
    yield beside(figure, "ssh -L", [size / one / 1e6 for one in theirs[0]], None)
    figure = Figure("port-forward, until the first byte", statistics.median(first) * 1000, "ms",
                    note=f"a new connection each; {spread(first, 'ms', 1000)}")  # fmt: skip
    yield beside(figure, "ssh -L", [one * 1000 for one in theirs[1]], None)


def beside(
    figure: Figure, peer: str, theirs: list[float], meets: Callable[[float, float], bool] | None
) -> Figure:
    if not theirs:
        figure.note += f"; the peer was not measured: {_NO_PEER}"
        return figure
    figure.peer, figure.peer_value = peer, statistics.median(theirs)
    figure.ratio = (figure.value or 0) / figure.peer_value
    if meets is not None:
        figure.met = meets(figure.value or 0, figure.peer_value)
    return figure


def _own_port(world: World) -> int:
    """Return where the workload listens: as its environment has it."""
    for process in Path("/proc").glob("[0-9]*/environ"):
        with contextlib.suppress(OSError):
            found = re.search(rb"SWARM_PORT=(\d+)\0", process.read_bytes())
            if found and str(world.directory).encode() in process.read_bytes():
                return int(found[1])
    raise RuntimeError("the workload has no port")


def _fetch(port: int, count: int) -> float:
    """Return the seconds until so many bytes came over a new connection."""
    began = time.perf_counter()
    with socket.create_connection(("127.0.0.1", port), timeout=60) as one:
        one.sendall(b"%d\n" % count)
        left, buffer = count, bytearray(1 << 18)
        while left > 0:
            got = one.recv_into(buffer)
            if not got:
                raise RuntimeError("it ended early")
            left -= got
    return time.perf_counter() - began


def _answers(port: int) -> bool:
    with contextlib.suppress(OSError, RuntimeError):
        return _fetch(port, 1) > 0
    return False


@contextlib.contextmanager
def sshd(directory: Path) -> Iterator[list[str] | None]:
    """Run an sshd of our own on loopback; yield what begins an ``ssh`` to it."""
    program = os.environ.get("SSHD") or shutil.which("sshd", path="/usr/sbin:/usr/bin")
    if program is None:
        yield None
        return
    directory.mkdir(parents=True)
    directory.chmod(0o700)
    for name in ("host", "user"):
        key = ["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", str(directory / name)]
        subprocess.run(key, check=True)
    port = free_port()
    (directory / "config").write_text(
        f"Port {port}\nListenAddress 127.0.0.1\nHostKey {directory}/host\nPidFile none\nUsePAM no\n"
        f"AuthorizedKeysFile {directory}/user.pub\nStrictModes no\nPermitRootLogin yes\n"
        "Subsystem sftp internal-sftp\n"
    )
    if os.geteuid() == 0:
        Path("/run/sshd").mkdir(mode=0o755, exist_ok=True)  # its service makes that otherwise
    with subprocess.Popen(
        [program, "-D", "-f", str(directory / "config")], stderr=subprocess.DEVNULL
    ) as server:
        options = ("StrictHostKeyChecking=no", "UserKnownHostsFile=/dev/null", "LogLevel=ERROR")
        words = [
            "ssh",
            "-p",
            str(port),
            "-i",
            str(directory / "user"),
            *(f"-o{one}" for one in options),
            "127.0.0.1",
        ]
        try:
            eventually(lambda: subprocess.run([*words, "true"], check=False).returncode == 0, "sshd", 10)
            yield words
        finally:
            server.terminate()
