"""Domains on the one machine of ``stratoswarm up``, with the mistakes of a first try."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.integration.harness import eventually
from tests.integration.home import home_in
from tests.integration.internet import Visitor, caddy, certificate
from tests.integration.network.test_domains import server

pytestmark = [pytest.mark.netns, pytest.mark.timeout(200)]


def test_the_node_of_up_serves_domains_after_failed_starts_and_other_options(tmp_path: Path) -> None:
    program = caddy()
    with home_in(tmp_path) as home:
        home.up(SWARM_READABLE_DIRS=str(Path(program).parent))
        outside = home.host("outside")
        for wrong in ("/no/caddy", "/nor/here"):
            assert home.stratoswarm("domains", "on", "--program", wrong).returncode
        root, _ = certificate(tmp_path, "DNS:authority.example")
        authority = "--authority", "https://127.0.0.1:14000/dir", "--authority-root", str(root)
        assert home.stratoswarm_ok("domains", "on", "--program", program, *authority) == "domains are on\n"
        home.deploy({"app": "shop", "workloads": {"web": server("web", "shop.internal", home.own_node)}})
        visitor = Visitor(outside, home.desk.address, home.stratoswarm_ok("domains", "root"))
        eventually(lambda: visitor.ask("http://shop.internal").status == 200, "the domain")

        for port in ("80", "443"):
            taken = home.stratoswarm("run", "--publish", port, "--", "sleep", "99")
            assert "serves the cluster's domains" in taken.stderr
        home.deploy(
            {"app": "bank", "workloads": {"bank": server("bank", "bank.internal/app", home.own_node)}}
        )
        home.deploy({"app": "other", "workloads": {"other": server("other", "*.internal", home.own_node)}})
        eventually(lambda: visitor.ask("http://any.internal").status == 200, "the wildcard")
        assert [visitor.ask(f"http://bank.internal/{path}").status for path in ("app", "login")] == [200, 404]

        home.stratoswarm_ok("domains", "off")
        assert home.view("domains")["proxy"] is None
        eventually(lambda: not home.get(outside, visitor.address, 80), "closed ports")

        home.stratoswarm_ok("domains", "on", "--program", program)
        eventually(lambda: visitor.ask("http://shop.internal").status == 200, "the domain again")
        assert visitor.ask("https://shop.internal").json["name"] == "web"


def test_a_user_who_is_logged_in_gets_the_node_of_up_too(tmp_path: Path) -> None:
    program = caddy()
    with home_in(tmp_path) as home:
        home.up(
            STRATOSWARM_API="127.0.0.1", SWARM_READABLE_DIRS=str(Path(program).parent), SWARM_NODE_NAME="vps"
        )
        home.device("attic", token=home.token("--allow", "ports"))
        home.wait_state("attic", "ready")
        invitation = home.stratoswarm_ok("users", "invite", "ana", "--role", "admin", "-q").split()[-1]
        for words in (("login", invitation), ("domains", "on", "--program", program)):
            command = [*home.of_cluster.stratoswarm, *words]
            typed = home.start(command, "ana.log", home.desk, XDG_CONFIG_HOME=str(tmp_path / "ana"))
            assert typed.process.wait(120) == 0, typed.output
        assert home.view("domains")["proxy"]["node"] == "vps"
