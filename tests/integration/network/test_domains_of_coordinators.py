"""Domains in a cluster of three coordinators."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from swarmlet.coordinator.peers.messages import AS
from tests.integration.harness import eventually
from tests.integration.internet import Visitor, caddy
from tests.integration.namespaces import Network
from tests.integration.network.test_domains import server
from tests.integration.three import NAMES, three

pytestmark = [pytest.mark.netns, pytest.mark.timeout(200)]


def test_domains_are_served_and_changed_after_the_leader_was_killed(tmp_path: Path) -> None:
    def deploy(**domains: str) -> None:
        workloads = {
            name: server(name, domains[name], "far" if name == "blog" else "gate") for name in domains
        }
        (file := tmp_path / "shop.yaml").write_text(json.dumps({"app": "shop", "workloads": workloads}))
        group.stratoswarm_ok("deploy", str(file), "--detach")

    def answers(*addresses: str) -> list[object]:
        asked = (visitor.ask(f"http://{address}") for address in addresses)
        return [answer.json["name"] if answer.status == 200 else answer.status for answer in asked]

    program = caddy()
    with Network() as net, three(tmp_path, [net.host(name) for name in NAMES]) as group:
        gate, token = net.host("gate"), group.token("--allow", "ports")
        group.device("gate", token=token, host=gate, SWARM_READABLE_DIRS=str(Path(program).parent))
        group.device("far", token=group.token(), host=net.host("far"))
        group.wait_state("gate", "ready")
        visitor = Visitor(net.host("outside"), gate.address)
        group.stratoswarm_ok("domains", "on", "gate", "--program", program)
        deploy(web="shop.lan", admin="shop.lan/admin")
        group.stratoswarm_ok("stop", "admin")
        group.stratoswarm_ok("ui", "--domain", "dash.lan")
        browser = Visitor(visitor.host, gate.address, group.stratoswarm_ok("domains", "root"))
        token = group.stratoswarm_ok("users", "token", "screen-viewer").strip()
        eventually(lambda: answers("shop.lan", "shop.lan/admin") == ["web", 503], "the closed path")

        group.members[leader := group.leader()].kill()
        assert answers("shop.lan", "shop.lan/admin") == ["web", 503]
        group.leader(leader)
        deploy(web="shop.lan", blog="blog.lan")
        eventually(lambda: answers("blog.lan") == ["blog"], "the new domain, by way of the new leader")
        assert browser.ask("https://dash.lan/v1/me", Authorization=f"Bearer {token}").json["role"] == "viewer"
        peer = browser.ask(f"https://dash.lan{AS}", Authorization=f"Bearer {token}")
        assert peer.status == 404  # the routes for other coordinators are not served there
        assert answers("shop.lan", "shop.lan/admin") == ["web", 503]
