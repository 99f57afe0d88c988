"""The users of workloads are kept from what clouds tell their machines: a stand-in, in a test network."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.fakes.images import image_tar
from tests.integration import own_engines as own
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
def test_a_strict_container_is_kept_from_it_and_reaches_others(tmp_path: Path) -> None:
    own.lacking("dockerd")
    source, program = tmp_path / "asker.c", tmp_path / "asker"
    source.write_text(ASKER)
    subprocess.run(["cc", "-static", "-o", program, source], check=True, timeout=60)
    with Network() as net, own.cell() as cell:
        cloud = net.host("cloud")
        ip(cloud, "addr", "add", f"{PLACE}/32", "dev", "eth0")
        ip(cloud, "route", "add", "172.16.0.0/12", "via", "10.77.0.99")
        net.plug_in(cell.first, "10.77.0.99")
        inside = ["nsenter", "-t", cell.first, "--pid", "--net", "--mount", "--"]
        subprocess.run([*inside, "ip", "route", "add", "default", "via", cloud.address], check=True)
        engine = own.dockerd(cell, forwards=True)
        client = own.answering(engine, cell.place / "log")
        client.import_image_from_data(
            image_tar(program), repository="asker", changes=['ENTRYPOINT ["/probe"]']
        )
        client.close()
        words = cloud.command([sys.executable, "-c", SERVER.replace(f'"{PLACE}"', '""')])
        with subprocess.Popen(words, stdout=subprocess.PIPE, text=True) as server:
            assert server.stdout is not None
            assert server.stdout.readline() == "ready\n"
            itself = subprocess.run([*inside, program, PLACE], capture_output=True, text=True, check=True)
            asked = subprocess.run(
                [*inside, sys.executable, "-c", STRICT, tmp_path / "data", engine, PLACE, cloud.address],
                capture_output=True,
                text=True,
                timeout=200,
                check=False,
            )
            server.kill()
    assert itself.stdout == f"{PLACE} reached\n"
    said = [f"{PLACE} No route to host", f"{cloud.address} reached"]
    assert asked.stdout.splitlines() == said * 2, asked.stderr
