"""A device joins and gets its files over a line that drops large packets without telling the sender."""

import random
import subprocess

import pytest

from tests.integration.harness import World, eventually
from tests.integration.hostile import seen_off
from tests.integration.namespaces import Network

pytestmark = [pytest.mark.netns, pytest.mark.timeout(180)]

DROP = (
    "add table ip narrow; add chain ip narrow forward {{ type filter hook forward priority 0; }};"
    " add rule ip narrow forward ip length > {} drop"
)


@pytest.mark.parametrize(("packet_bytes", "stalls"), [(1280, False), (900, True)])
def test_a_device_joins_and_gets_a_file(tmp_path, packet_bytes, stalls):
    with Network() as net, seen_off(World(tmp_path)) as world:
        server, router = net.host("server"), net.host("router")
        device = net.behind_nat(router, "pi")
        subprocess.run(router.command(["nft", DROP.format(packet_bytes)]), check=True)
        for host in (server, device):  # otherwise the router sees many segments as one packet
            subprocess.run(host.command(["ip", "link", "set", "eth0", "gso_max_segs", "1"]), check=True)
        world.start_coordinator(host=server, bind=server.address)
        agent = world.device("pi", token=world.token(), host=device)
        world.wait_state("pi", "ready", 90)
        assert ("drops large packets" in agent.output) == stalls

        (tmp_path / "sent").write_bytes(random.Random(1).randbytes(300_000))
        world.stratoswarm_ok(
            "run", "--name", "count", "--file", str(tmp_path / "sent"), "--", "wc", "-c", "sent"
        )
        eventually(lambda: "300000" in world.stratoswarm("logs", "count").stdout, "the whole file", 90)
