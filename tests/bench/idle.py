"""What a joined agent costs while it has nothing to do: memory, network, disk; and with one container."""

from __future__ import annotations

import contextlib
import os
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import docker.errors

from tests.bench import cluster, processes
from tests.bench.measure import FLOOR, Figure, Plan
from tests.bench.processes import MB
from tests.fakes.images import built_image
from tests.integration.harness import Running, World, eventually
from tests.integration.namespaces import Host, Network

_IDLE_BAR_MB, _CONTAINER_BAR_MB = 22.0, 30.0
_NETWORK_BAR_MB, _GOSSIP_BAR_MB = 5.0, 14.0
_DAY_S = 86_400
_VOLUME_MB = 20
#: Loads the agent's libraries as the agent does, and waits. A one-file program has them in zips.
_LIBRARIES = """
import sys
sys.path += [f"{sys.base_prefix}/lib/swarmlet/{name}.zip" for name in ("app", "packages")]
import swarmlet.cli, swarmlet.agent, swarmlet._native, argparse, ipaddress, pathlib, psutil
print(flush=True)
sys.stdin.read()
"""


class _Use(NamedTuple):
    """What one agent used over a stretch: bytes of its TLS connection, of its packets, written to disk."""

    seconds: float
    link: int
    packets: int | None
    disk: int
    cpu_s: float


def figures(plan: Plan) -> Iterator[Figure]:
    """Measure one real agent: right after it joined, after a while, over a while, with a container."""
    with contextlib.ExitStack() as stack:
        world = plan.world("idle")
        hosts = _hosts(stack)
        stack.callback(world.end)
        here = {"host": hosts[0], "bind": hosts[0].address} if hosts else {}
        world.start_coordinator(**here)  # type: ignore[arg-type]
        token = cluster.token(world, allow=("docker",))
        agent = world.device("idler", token=token, host=hosts[1] if hosts else None, SWARM_ALLOW_EXEC="yes")
        eventually(lambda: "[6/6]" in agent.output, "the agent accepting work")
        fresh = processes.resident(agent.process.pid) / MB
        settle_s = plan.pick(30, 5, 0)
        time.sleep(settle_s)
        note = f"after {settle_s} s; {fresh:.1f} MB when it joined"
        yield _memory("memory of an idle joined agent", agent, _IDLE_BAR_MB, note)
        yield _libraries(agent)
        yield from _used(_use(world, agent, hosts, plan.pick(18, 2, 1)))
        if not plan.quick:
            yield from _container(plan, world, agent)
    yield from _without_gossip(plan)


def _without_gossip(plan: Plan) -> Iterator[Figure]:
    """Measure the packets of the link alone, as the design counts them: gossip is counted beside it."""
    with contextlib.ExitStack() as stack:
        world = plan.world("link")
        hosts = _hosts(stack)
        if not hosts:
            return
        stack.callback(world.end)
        world.start_coordinator("--gossip-ms", "off", host=hosts[0], bind=hosts[0].address)
        agent = world.device("linked", token=cluster.token(world), host=hosts[1])
        eventually(lambda: "[6/6]" in agent.output, "the agent accepting work")
        time.sleep(plan.pick(10, 2, 0))
        use = _use(world, agent, hosts, plan.pick(8, 2, 1))
        if use.packets is not None:
            yield _packets_of("idle network use a day, whole packets", use.packets, use, gossips=False)


def _hosts(stack: contextlib.ExitStack) -> list[Host]:
    """Return two hosts of a network of their own, or none where that needs more rights."""
    if os.geteuid() != 0:
        return []
    net = stack.enter_context(Network())
    return [net.host("c"), net.host("n")]


def _memory(what: str, agent: Running, bar: float, note: str) -> Figure:
    used = processes.resident(agent.process.pid) / MB
    note += f"; {processes.private(agent.process.pid) / MB:.1f} MB are its own, the rest pages of its files"
    return Figure(what, used, "MB RSS", bar=f"{bar:g} MB", met=used <= bar, note=note)


def _libraries(agent: Running) -> Figure:
    """Measure the agent's interpreter with the agent's libraries; their files count as they are in use."""
    python, first, *_ = Path(f"/proc/{agent.process.pid}/cmdline").read_text().split("\0")
    words = [python, *([first] if first.startswith("-I") else []), "-c", _LIBRARIES]
    with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdout.readline()
        own = processes.private(process.pid) / MB
    files = (processes.resident(agent.process.pid) - processes.private(agent.process.pid)) / MB
    note = (
        f"{own:.1f} MB of a Python that has only loaded asyncio, argparse, msgspec, psutil and the native "
        f"extension, and the {files:.1f} MB of their files that the agent has in use"
    )
    return Figure(f"{FLOOR}memory of an agent, its libraries alone", own + files, "MB RSS", note=note)


def _use(world: World, agent: Running, hosts: list[Host], heartbeats: int) -> _Use:
    """Count from just after a heartbeat to just after another one: no part of one counts as a whole."""
    pid = agent.process.pid
    _pass(world, 1)
    before, meter = _counters(world, pid, hosts), processes.Meter(pid)
    _pass(world, heartbeats)
    after, (passed, cpu) = _counters(world, pid, hosts), meter.read()
    link, packets, disk = (late - early for late, early in zip(after, before, strict=True))
    return _Use(passed, link, packets if hosts else None, disk, cpu)


def _pass(world: World, heartbeats: int) -> None:
    """Wait until so many heartbeats more were exchanged, and acknowledged by TCP too."""
    wanted = cluster.view(world).stats["heartbeats_in"] + heartbeats
    eventually(lambda: cluster.view(world).stats["heartbeats_in"] >= wanted, "heartbeats", 10.0 * heartbeats)
    time.sleep(0.3)


def _counters(world: World, pid: int, hosts: list[Host]) -> tuple[int, int, int]:
    stats = cluster.view(world).stats
    return stats["bytes_in"] + stats["bytes_out"], _packets(pid) if hosts else 0, processes.written(pid)


def _packets(pid: int) -> int:
    """Return the bytes of all IP packets that a process' network namespace received and sent so far."""
    lines = Path(f"/proc/{pid}/net/netstat").read_text().splitlines()
    names, values = (line.split() for line in lines if line.startswith("IpExt:"))
    counters = dict(zip(names, values, strict=True))
    return int(counters["InOctets"]) + int(counters["OutOctets"])


def _used(use: _Use) -> Iterator[Figure]:
    how = f"counted over {use.seconds:.0f} s and extrapolated to a day"
    link = use.link / use.seconds * _DAY_S / MB
    yield Figure(
        "idle network use a day, the link",
        link,
        "MB",
        bar=f"{_NETWORK_BAR_MB:g} MB",
        met=link <= _NETWORK_BAR_MB,
        note=f"bytes of the TLS connection, both ways; {how}",
    )
    if use.packets is not None:
        yield _packets_of("idle network use a day, with gossip", use.packets, use, gossips=True)
    yield Figure(
        "idle disk writes of the agent",
        float(use.disk),
        "bytes",
        bar="0 bytes",
        met=use.disk == 0,
        note=f"over {use.seconds:.0f} s; {use.cpu_s / use.seconds:.2%} of a core meanwhile",
    )


def _packets_of(what: str, packets: int, use: _Use, *, gossips: bool) -> Figure:
    day = packets / use.seconds * _DAY_S / MB
    beside = (
        "the link and gossip, both ways; the coordinator is the only peer" if gossips else "without gossip"
    )
    note = (
        f"{beside}; with IP headers and TCP's bare acknowledgements, as a data plan counts them: every packet"
        f" of a network of the agent's own; counted over {use.seconds:.0f} s and extrapolated to a day"
    )
    bar = _GOSSIP_BAR_MB if gossips else _NETWORK_BAR_MB
    return Figure(what, day, "MB", bar=f"{bar:g} MB", met=day <= bar, note=note)


def _container(plan: Plan, world: World, agent: Running) -> Iterator[Figure]:
    unmeasured = [
        "memory of the agent with one container workload",
        "memory of the agent with a container, after an exec and a backup",
    ]
    try:
        with built_image(plan.directory, 'CMD ["sleep", "600"]') as image:
            world.stratoswarm_ok("run", "--name", "container", "--mode", "service", "-v", "data:/data", image)
            eventually(lambda: world.view("inspect", "container")["running"] == 1, "the container running")
            time.sleep(5)
            yield _memory(unmeasured.pop(0), agent, _CONTAINER_BAR_MB, "5 s after the container ran")
            backup = world.directory / "backup.tar"
            world.stratoswarm_ok("exec", "container", "--", "/probe", "fill", "/data/file", str(_VOLUME_MB))
            world.stratoswarm_ok("volume", "backup", "container", str(backup))
            time.sleep(5)
            note = f"5 s after a backup of {backup.stat().st_size / MB:.0f} MB"
            yield _memory(unmeasured.pop(0), agent, _CONTAINER_BAR_MB, note)
            world.stratoswarm_ok("stop", "container")
    except (docker.errors.DockerException, AssertionError) as why:
        note = f"not measured: the container, its exec or its backup failed here ({str(why)[:200]})"
        for what in unmeasured:
            yield Figure(what, None, "MB RSS", bar=f"{_CONTAINER_BAR_MB:g} MB", note=note)
