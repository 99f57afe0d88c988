"""What stands between a device and its cluster: a firewall, and a proxy for HTTPS."""

from __future__ import annotations

import json
import subprocess
import sys

import pytest

from tests.fakes import https_proxy
from tests.integration import own_engines as own
from tests.integration.harness import eventually
from tests.integration.home import Home

pytestmark = [pytest.mark.netns, pytest.mark.timeout(180)]


def shell(home: Home, script: str) -> None:
    subprocess.run(home.desk.command(["sh", "-ec", script]), check=True)


def test_a_device_joins_and_works_through_https_proxy_unless_no_proxy_names_the_cluster(home: Home) -> None:
    own.lacking("nft")
    gate, office = home.host("gate"), home.host("office")
    home.start_cluster()
    chain = "nft add table inet f; nft 'add chain inet f in { type filter hook input priority 0; }'"
    shell(home, f"{chain}; nft add rule inet f in ip saddr {office.address} reject")
    proxy = home.start(["/usr/bin/python3", https_proxy.__file__, "0.0.0.0:3128"], "proxy.log", gate)
    eventually(lambda: "listening" in proxy.output, "the proxy")
    url = f"http://ana:p%40ss@{gate.address}:3128"

    exempt = home.device(
        "exempt", token=home.token(), host=office, https_proxy=url, no_proxy="example.org, 10.0.0.0/8"
    )
    assert (exempt.process.wait(60) != 0, "CONNECT" in proxy.output) == (True, False)
    refused = home.device("refused", token=home.token(), host=office, HTTPS_PROXY=url.replace("ana", "bob"))
    assert refused.process.wait(60) != 0
    assert "status 407" in refused.output.rpartition("error")[2]
    assert "p%40ss" not in refused.output

    home.device("office", token=home.token(), https_proxy=url)
    home.wait_state("office", "ready")
    name = home.stratoswarm_ok("run", "--wait", "--", "seq", "50000").strip()
    assert home.stratoswarm_ok("logs", name).split()[-1] == "50000"
    home.coordinator.kill()
    home.start_cluster()
    home.stratoswarm_ok("run", "--wait", "--", "true")


@pytest.mark.parametrize(
    ("closing", "opening"),
    [
        (
            """iptables -N user; iptables -A INPUT -i lo -j ACCEPT; iptables -A INPUT -j user
            iptables -P INPUT DROP; iptables -A user -p tcp -m multiport --dports 22,7946 -j ACCEPT""",
            "iptables -A user -p tcp -m multiport --dports 80,8000:8400 -j ACCEPT",
        ),
        (
            """nft add table inet f; nft 'add chain inet f in { type filter hook input priority 0; }'
            nft 'add set inet f open { type inet_service; elements = { 22, 7946 }; }'
            nft 'add rule inet f in iif lo accept; add rule inet f in tcp dport @open accept'
            nft add rule inet f in reject""",
            "nft 'add element inet f open { 8300 }'",
        ),
        ("iptables -A INPUT -p tcp --dport 8300 -j REJECT", "iptables -F"),
    ],
    ids=["as ufw", "as firewalld", "one port"],
)
def test_the_doctor_says_what_a_visitor_finds_at_a_published_port(
    home: Home, closing: str, opening: str
) -> None:
    own.lacking("nft", "iptables")
    home.up()
    server = {
        "kind": "process",
        "mode": "service",
        "ports": [{"publish": 8300}],
        "update": {"healthy_for": "1s"},
    }
    server["command"] = ["sh", "-c", "exec /usr/bin/python3 -m http.server $SWARM_PORT"]
    home.deploy({"workloads": {"web": server}})

    def found() -> tuple[str, bool]:
        report = json.loads(home.swarmlet("doctor", "-o", "json").stdout)
        (finding,) = (one for one in report["findings"] if one["check"] == "firewall")
        visit = f"import socket; socket.create_connection(('{home.desk.address}', 8300), 1)"
        visited = subprocess.run(home.host("visitor").command(["/usr/bin/python3", "-c", visit]), check=False)
        return finding["state"], visited.returncode == 0

    shell(home, closing)
    assert found() == ("warning", False)
    shell(home, opening)
    assert found() == ("ok", True)


def test_the_doctor_finds_a_blocked_coordinator_without_nft(home: Home) -> None:
    own.lacking("nft", "iptables")
    home.up()
    shell(home, "iptables -A INPUT ! -i lo -p tcp --dport 7946 -j DROP")
    doctor = f'mount --bind /dev/null "$(command -v nft)"; exec {sys.executable} -m swarmlet.cli.node doctor'
    done = subprocess.run(
        home.desk.command(["unshare", "--mount", "sh", "-ec", doctor]),
        capture_output=True,
        text=True,
        check=False,
    )
    assert "no firewall rule allows incoming connections to the TCP ports 7946" in done.stdout, done
