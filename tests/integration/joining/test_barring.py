"""The users of workloads are kept from what clouds tell their machines: a stand-in, in a test network."""

from __future__ import annotations

import contextlib
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest

from tests.fakes.images import image_tar
from tests.fakes.opening import open_to_all
from tests.integration import own_engines as own
from tests.integration.hostile import as_stranger
from tests.integration.namespaces import Host, Network

pytestmark = pytest.mark.skipif(
    os.geteuid() != 0 or shutil.which("ip") is None, reason="needs root and iproute2 for a test network"
)
#: A stand-in for what answers there in a cloud, on another host of the test's own network.
PLACE = "169.254.169.254"
SERVER = f"""
import socket
with socket.create_server(("{PLACE}", 80)) as door:
    print("ready", flush=True)
    while True:
        door.accept()[0].close()
"""
ASK = f"""
import encodings.idna, os, socket, sys
from swarmlet.link.metadata_block import bar, can_bar
assert can_bar()
for _ in range(2):  # the next agent finds the rules of the one before it
    bar(47_000, 1_000)
for uid in (0, 46_999, 47_000, 47_999, 48_000):
    if os.fork() == 0:
        os.setresuid(uid, uid, uid)
        try:
            socket.create_connection(("{PLACE}", 80), timeout=5).close()
            print(uid, "reached")
        except OSError as refusal:
            print(uid, refusal.strerror)
        sys.stdout.flush()
        os._exit(0)
    os.wait()
"""


def ip(host: Host, *words: str) -> None:
    subprocess.run(["ip", "-n", host.namespace, *words], check=True, timeout=20)


def test_only_the_users_of_workloads_are_kept_from_it() -> None:
    with Network() as net:
        device, cloud = net.host("device"), net.host("cloud")
        ip(cloud, "addr", "add", f"{PLACE}/32", "dev", "eth0")
        ip(device, "route", "add", f"{PLACE}/32", "via", cloud.address)
        words = cloud.command([sys.executable, "-c", SERVER])
        with subprocess.Popen(words, stdout=subprocess.PIPE, text=True) as server:
            assert server.stdout is not None
            assert server.stdout.readline() == "ready\n"
            asked = subprocess.run(
                device.command([sys.executable, "-c", ASK]),
                capture_output=True,
                text=True,
                timeout=60,
                check=False,
            )
            server.kill()
    assert asked.stdout.splitlines() == [
        "0 reached", "46999 reached", "47000 Permission denied", "47999 Permission denied", "48000 reached",
    ], asked.stderr  # fmt: skip


#: An agent that is not root, with the capability that the units give it, and one of its workloads.
AS_ONE_USER = f"""
import asyncio, encodings.idna, socket, subprocess
from swarmlet.hardware.cloud_metadata import MetadataService
from swarmlet.link.metadata_block import block_own_user
block_own_user()
async def ask():
    (await MetadataService("aws", "{PLACE}")._connect())[1].close()
    print("the agent reached", flush=True)
asyncio.run(ask())
subprocess.run(["setpriv", "--ambient-caps=-all", "bash", "-c", "exec 2>&1; : </dev/tcp/{PLACE}/80"])
"""
#: Runs processes or containers on a real node; each reports whether it reached the addresses.
WORKLOADS = """
import asyncio, subprocess, sys
from pathlib import Path
from swarmlet.model.spec import Together
from swarmlet.model.workload import AssignmentState
from tests.integration.workload_node import workload_node
from tests.unit.workloads.samples import assignment

async def run(place, engine, *command):
    containers = [{"image": "asker"}, {"image": "asker", "app": "a", "together": Together()}]
    kinds, asks = [{}] if engine == "off" else containers, ({}, {"cloud_metadata": True}, {})
    async with workload_node(Path(place), engine=engine, blocks_metadata=True) as node:
        for number, more in enumerate(kind | ask for kind in kinds for ask in asks):
            name = f"w{number}.0.1"
            await node.run(assignment(name, workload=f"w{number}", command=command, **more))
            await node.until_state(AssignmentState.SUCCEEDED, name)
            print(await node.output(name), end="")
        await node.run()
        def is_tidy():
            rules = subprocess.run(["ip", "rule"], capture_output=True, text=True).stdout
            return "4699:" not in rules and "4701:" not in rules
        await node.until(is_tidy, "the rules of workloads stay")

asyncio.run(run(*sys.argv[1:]))
"""


@contextlib.contextmanager
def serving(cloud: Host) -> Iterator[None]:
    """Let the stand-in answer at all addresses of its host."""
    ip(cloud, "addr", "add", f"{PLACE}/32", "dev", "eth0")
    words = cloud.command([sys.executable, "-c", SERVER.replace(f'"{PLACE}"', '""')])
    with subprocess.Popen(words, stdout=subprocess.PIPE, text=True) as server:
        assert server.stdout is not None
        assert server.stdout.readline() == "ready\n"
        try:
            yield
        finally:
            server.kill()


def lines_of(words: Sequence[str | Path]) -> list[str]:
    done = subprocess.run(words, capture_output=True, text=True, timeout=200, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout.splitlines()


def test_an_agent_that_shares_its_user_with_workloads_reaches_it_and_they_do_not() -> None:
    with Network() as net:
        device, cloud = net.host("device"), net.host("cloud")
        ip(device, "route", "add", f"{PLACE}/32", "via", cloud.address)
        with serving(cloud):
            said = lines_of(
                device.command(as_stranger([sys.executable, "-c", AS_ONE_USER], more=",+net_admin"))
            )
    assert said[:2] == ["the agent reached", "bash: connect: Permission denied"]


def test_a_process_reaches_it_only_if_it_asks(tmp_path: Path) -> None:
    open_to_all(tmp_path)
    ask = f"(: </dev/tcp/{PLACE}/80) 2>/dev/null && echo reached || echo blocked"
    with Network() as net:
        device, cloud = net.host("device"), net.host("cloud")
        ip(device, "route", "add", f"{PLACE}/32", "via", cloud.address)
        with serving(cloud):
            words = [sys.executable, "-c", WORKLOADS, f"{tmp_path}/data", "off", "bash", "-c", ask]
            assert lines_of(device.command(words)) == ["blocked", "reached", "blocked"]


ASKER = r"""
#include <arpa/inet.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
int main(int argc, char **argv) {
    for (int i = 1; i < argc; i++) {
        struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons(80)};
        inet_pton(AF_INET, argv[i], &to.sin_addr);
        int refused = connect(socket(AF_INET, SOCK_STREAM, 0), (void *)&to, sizeof to);
        printf("%s %s\n", argv[i], refused ? strerror(errno) : "reached");
    }
}
"""
STRICT = """
import asyncio, sys
from pathlib import Path
from swarmlet.model.spec import Isolation
from swarmlet.model.workload import AssignmentState
from tests.integration.workload_node import workload_node
from tests.unit.workloads.samples import assignment

async def run(place, engine, *addresses):
    async with workload_node(Path(place), engine=engine) as node:
        for work in "ab":  # the second one finds the network there
            name, strict = f"{work}.0.1", Isolation.STRICT
            asker = assignment(name, workload=work, image="asker", command=addresses, isolation=strict)
            await node.run(asker)
            await node.until_state(AssignmentState.SUCCEEDED, name)
            print(await node.output(name), end="")

asyncio.run(run(*sys.argv[1:]))
"""


@pytest.mark.timeout(300)
@pytest.mark.parametrize("kind", ["dockerd", "podman"])
def test_a_container_reaches_it_only_if_it_asks_and_reaches_others(tmp_path: Path, kind: str) -> None:
    own.lacking(kind, "iptables", *["catatonit"] * (kind == "podman"))
    source, program = tmp_path / "asker.c", tmp_path / "asker"
    source.write_text(ASKER)
    subprocess.run(["cc", "-static", "-o", program, source], check=True, timeout=60)
    with Network() as net, own.cell() as cell:
        cloud = net.host("cloud")
        ip(cloud, "route", "add", "172.16.0.0/12", "via", "10.77.0.99")
        net.plug_in(cell.first, "10.77.0.99")
        inside = ["nsenter", "-t", cell.first, "--pid", "--net", "--mount", "--"]
        subprocess.run([*inside, "ip", "route", "add", "default", "via", cloud.address], check=True)
        engine = own.podman(cell) if kind == "podman" else own.dockerd(cell, bridges=True)
        client = own.answering(engine, cell.place / "log")
        client.import_image_from_data(
            image_tar(program), repository="asker", changes=['ENTRYPOINT ["/probe"]']
        )
        client.close()
        with serving(cloud):
            itself = lines_of([*inside, program, PLACE])
            strict, ordinary = (
                lines_of(
                    [*inside, sys.executable, "-c", script, tmp_path / name, engine, PLACE, cloud.address]
                )
                for name, script in (("strict", STRICT), ("ordinary", WORKLOADS))
            )
    assert itself == [f"{PLACE} reached"]
    blocked = [f"{PLACE} No route to host", f"{cloud.address} reached"]
    assert strict == blocked * 2
    assert ordinary == [*blocked, f"{PLACE} reached", f"{cloud.address} reached", *blocked] * 2
