"""Domains with HTTPS: Caddy as a process on ``gate``, work behind a router, and Pebble as the authority.

The tests go on with one cluster, in their order.
"""

from __future__ import annotations

import contextlib
import json
import os
import signal
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

from tests.integration import own_engines as own
from tests.integration.harness import eventually
from tests.integration.home import Home, home_in
from tests.integration.internet import Authority, Visitor, caddy, certificate, names_for

pytestmark = [pytest.mark.netns, pytest.mark.timeout(300)]

SERVER = (Path(__file__).parents[2] / "fixtures/programs/echo_server.py").read_text()
SHOP = "https://shop.example.com"


def server(name: str, domain: object, node: str = "far", **fields: Any) -> dict[str, Any]:
    usual = {"kind": "process", "mode": "service", "command": ["/usr/bin/python3", "-c", SERVER]}
    placed = {"constraints": [f"name=={node}"], "update": {"healthy_for": "1s"}, "env": {"NAME": name}}
    return usual | placed | {"domain": domain} | fields


def shop(name: str = "web", **fields: Any) -> dict[str, Any]:
    admin = {"name": "shop.example.com", "path": "/admin", "from": ["10.77.0.1"]}
    web = server(name, ["shop.example.com", "shop.local"], health={"http": "/", "every": "1s"}, **fields)
    return {"app": "shop", "workloads": {"web": web, "admin": server("admin", admin, "gate")}}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory) -> Iterator[Home]:
    own.lacking("nft", "pebble", "openssl")
    program = caddy()
    with home_in(tmp_path_factory.mktemp("domains")) as home:
        gate, outside = home.host("gate"), home.host("outside")
        names = dict.fromkeys(("shop.example.com", "refused.example.com", "blog.example.com"), gate.address)
        with names_for([home.desk, gate, outside], names | {"elsewhere.example.com": outside.address}):
            home.start_cluster()
            readable = {"SWARM_READABLE_DIRS": str(Path(program).parent)}
            home.gate = home.device("gate", token=home.token("--allow", "ports"), **readable)
            home.device("far", token=home.token(), host=home.behind_router("far"), **readable)
            for name in ("gate", "far"):
                home.wait_state(name, "ready")
            home.authority = Authority(home, outside)
            home.visitor = Visitor(outside, gate.address, home.authority.root)
            yield home


def domain(home: Home, url: str) -> dict[str, Any]:
    return next(
        one for one in json.loads(home.stratoswarm_ok("domains", "-o", "json"))["items"] if one["url"] == url
    )


def until_served(home: Home, url: str) -> None:
    eventually(lambda: domain(home, url)["state"] == "served", f"{url} being served")


def test_the_first_domain_offers_the_proxy_which_needs_a_node_that_may_open_ports(cluster: Home) -> None:
    assert f"web: {SHOP} would not be served: domains are off;" in cluster.deploy(shop(), "--dry-run")
    assert (
        "domains are off; to start the proxy that serves them, run  stratoswarm domains on"
        in cluster.deploy(shop())
    )
    for words, said in (((), "far, gate"), (("far",), "far --allow ports")):
        done = cluster.stratoswarm("domains", "on", *words)
        assert (done.returncode, said in done.stderr) == (2, True), done.stderr


def test_a_domain_gets_a_certificate_and_leads_to_a_node_behind_a_router(cluster: Home) -> None:
    cluster.stratoswarm_ok("domains", "on", "gate", "--program", caddy(), *cluster.authority.options)
    until_served(cluster, SHOP)
    forged = {"X_Forwarded_For": "192.0.2.1", "X_Real_Ip": "192.0.2.1", "Forwarded": "for=192.0.2.1"}
    seen = cluster.visitor.ask(f"{SHOP}/cart?a=1", **forged).json
    assert (seen["node"], seen["path"], seen["host"]) == ("far", "/cart?a=1", "shop.example.com")
    assert seen["x-forwarded-for"] == seen["x-real-ip"] == cluster.visitor.host.address
    assert (seen["x-forwarded-proto"], "forwarded" in seen) == ("https", False)
    assert cluster.visitor.ask(SHOP, bytes(50_000_000)).json["size"] == 50_000_000
    moved = cluster.visitor.ask("http://shop.example.com/cart?a=1")
    assert (moved.status, moved.headers["Location"]) == (308, f"{SHOP}/cart?a=1")
    assert cluster.visitor.ask("http://other.example.com").status == 404
    assert f"{SHOP} is served\n" in cluster.stratoswarm_ok("why", "web")


def test_a_path_has_its_own_workload_and_lets_in_whom_it_names(cluster: Home) -> None:
    owner = Visitor(cluster.desk, cluster.visitor.address, cluster.authority.root)
    assert [owner.ask(SHOP + path).json["name"] for path in ("/admin", "/admin/a", "/admins")] == [
        "admin",
        "admin",
        "web",
    ]
    for path in ("/admin", "/ADMIN/a", "//admin", "/a/../admin"):
        assert cluster.visitor.ask(SHOP + path, X_Forwarded_For="10.77.0.1").status == 403


def test_the_path_of_a_stopped_workload_is_closed_until_it_runs_again(cluster: Home) -> None:
    owner = Visitor(cluster.desk, cluster.visitor.address, cluster.authority.root)
    cluster.stratoswarm_ok("stop", "admin")
    eventually(lambda: owner.ask(f"{SHOP}/admin/a").status == 503, "the closed path")
    assert (cluster.visitor.ask(f"{SHOP}/admin").status, owner.ask(SHOP).json["name"]) == (403, "web")
    assert f"admin would get {SHOP}/admin\n" in cluster.deploy(shop(), "--dry-run")
    cluster.deploy(shop())
    eventually(lambda: owner.ask(f"{SHOP}/admin").status == 200, "the path again")
    assert owner.ask(f"{SHOP}/admin").json["name"] == "admin"


def test_a_local_name_is_announced_and_served_with_and_without_the_own_authority(cluster: Home) -> None:
    until_served(cluster, "http://shop.local")
    trusting = Visitor(
        cluster.visitor.host, cluster.visitor.address, cluster.stratoswarm_ok("domains", "root")
    )
    assert [trusting.ask(f"{scheme}://shop.local").json["name"] for scheme in ("http", "https")] == [
        "web"
    ] * 2
    script = "import asyncio, swarmlet.discovery.mdns as m; print(asyncio.run(m.look_up('shop.local', 3)))"
    words = cluster.visitor.host.command([sys.executable, "-c", script])
    assert cluster.visitor.address in subprocess.run(words, capture_output=True, text=True, check=True).stdout


def test_a_private_name_and_a_list_of_clients_admit_no_stranger_not_even_through_a_tunnel(
    cluster: Home,
) -> None:
    cluster.host("gate").add_address("93.184.216.34/24")
    cluster.host("stranger").add_address("93.184.216.99/24")
    stranger = Visitor(cluster.host("stranger"), "93.184.216.34", cluster.authority.root)
    assert [stranger.ask(url).status for url in ("http://shop.local", SHOP)] == [403, 200]
    assert domain(cluster, "http://shop.local")["admits"] == ["private"]
    assert "http://shop.local is served to private networks only" in cluster.stratoswarm_ok("why", "web")
    tunnel = Visitor(cluster.desk, cluster.visitor.address, cluster.authority.root)
    for url in ("http://shop.local", f"{SHOP}/admin"):
        assert tunnel.ask(url).status == 200
        for header in ("X_Forwarded_For", "Forwarded", "X_Real_IP", "CF_Connecting_IP"):
            answer = tunnel.ask(url, **{header: "93.184.216.99"})
            assert (answer.status, b"--behind" in answer.body) == (403, True)
    opened = shop()
    opened["workloads"]["web"]["domain"][1] = {"name": "shop.local", "from": "anyone"}
    cluster.deploy(opened)
    assert stranger.ask("http://shop.local").status == 200
    cluster.deploy(shop())


def test_a_front_proxy_is_trusted_only_where_it_is_named_and_a_routers_name_can_be_private(
    cluster: Home,
) -> None:
    front, plain = Visitor(cluster.desk, cluster.visitor.address), "http://shop.example.com"
    passed = {
        "X_Forwarded_Proto": "https",
        "X_Forwarded_For": "10.77.0.1, 203.0.113.9",
        "X_Forwarded_Host": "evil",
    }

    def redirects() -> bool:
        with contextlib.suppress(ConnectionError):  # a new configuration closes idle connections
            return front.ask(plain, **passed).status == 308
        return False

    assert redirects()
    for wrong in (("--behind", "0.0.0.0/0"), ("--behind", "tunnel"), ("--private", "a b_c")):
        assert cluster.stratoswarm("domains", "on", *wrong).returncode == 2
    cluster.deploy(
        {
            "app": "box",
            "workloads": {"box": server("box", "wiki.fritz.box")},
        },
        "--detach",
    )
    eventually(
        lambda: "--private wiki.fritz.box" in domain(cluster, "https://wiki.fritz.box")["why"], "advice"
    )

    cluster.stratoswarm_ok("domains", "on", "--behind", "10.77.0.1", "--private", "Fritz.Box")
    until_served(cluster, "http://wiki.fritz.box")
    assert cluster.visitor.ask("http://wiki.fritz.box").json["name"] == "box"
    assert [front.ask(f"http://{name}", **passed).status for name in ("wiki.fritz.box", "shop.local")] == [
        200,
        403,
    ]
    assert front.ask("http://shop.local", X_Forwarded_For="192.168.1.9").status == 200
    seen = front.ask(plain, **passed).json
    assert seen["x-forwarded-for"] == seen["x-real-ip"] == "203.0.113.9"
    assert (seen["x-forwarded-proto"], seen["x-forwarded-host"]) == ("https", "shop.example.com")
    assert front.ask(f"{plain}/admin", **passed).status == 403
    assert [front.ask(plain).status, cluster.visitor.ask(plain, **passed).status] == [308, 308]
    assert cluster.visitor.ask(SHOP, **passed).json["x-forwarded-for"] == cluster.visitor.host.address

    cluster.stratoswarm_ok("stop", "--app", "box")
    cluster.stratoswarm_ok("domains", "on", "--behind", "none", "--private", "none")
    eventually(redirects, "the redirect")


def test_streams_outlive_the_deployment_of_another_application_whose_faults_are_explained(
    cluster: Home,
) -> None:
    upgrade = b"Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Key: a\r\n"
    with (
        cluster.visitor.connect("shop.example.com") as web,
        cluster.visitor.connect("shop.example.com") as events,
    ):
        web.sendall(b"GET / HTTP/1.1\r\nHost: shop.example.com\r\n" + upgrade + b"\r\n")
        events.sendall(b"GET /events HTTP/1.1\r\nHost: shop.example.com\r\n\r\n")
        assert b" 101 " in web.recv(4096)
        eventually(lambda: b"first" in events.recv(4096), "the first event")
        names = [f"{name}.example.com" for name in ("blog", "refused", "elsewhere", "nowhere")]
        said = cluster.deploy({"app": "blog", "workloads": {"blog": server("blog", names)}})
        time.sleep(6)  # the grace of the earlier configuration
        web.sendall(b"still there")
        assert web.recv(4096) == b"still there"
    assert "https://blog.example.com is served" in said
    why = cluster.until_why(
        "blog",
        "nowhere.example.com is not served: the domain has no certificate: the domain does not resolve",
    )
    assert "forbidden by policy" in why
    assert (
        f"resolves to {cluster.visitor.host.address}, where ports 80 and 443 must be forwarded to gate" in why
    )
    taken = cluster.deploy({"app": "copy", "workloads": {"web": server("x", "shop.example.com/x")}}, code=2)
    assert "the domain shop.example.com belongs to the app shop" in taken
    cluster.stratoswarm_ok("stop", "--app", "blog")


def test_the_visitors_of_a_stopped_app_are_told_that_it_does_not_run(cluster: Home) -> None:
    def answers(status: int) -> bool:
        with contextlib.suppress(ConnectionError):  # a new configuration closes connections
            return cluster.visitor.ask(SHOP).status == status
        return False

    cluster.stratoswarm_ok("stop", "--app", "shop")
    eventually(lambda: answers(503), "the closed domain")
    cluster.stratoswarm_ok("start", "shop")
    eventually(lambda: answers(200), "the app again")


def test_a_certificate_comes_from_a_secret_and_a_bad_one_harms_no_other_domain(cluster: Home) -> None:
    files, url = certificate(cluster.directory, "DNS:*.own.example"), "https://*.own.example"
    wiki = {
        "app": "wiki",
        "workloads": {"wiki": server("wiki", {"name": "*.own.example", "certificate": "tls"})},
    }
    assert "SWL-540" in cluster.deploy(wiki, code=5)
    cluster.stratoswarm_ok("secret", "set", "tls", "--file", str(files[0]))
    assert "the secret tls contains no unencrypted private key" in cluster.deploy(wiki)
    assert cluster.visitor.ask(SHOP).status == 200
    (both := cluster.directory / "both.pem").write_text("".join(file.read_text() for file in files))
    cluster.stratoswarm_ok("secret", "set", "tls", "--file", str(both))
    until_served(cluster, url)
    trusting = Visitor(cluster.visitor.host, cluster.visitor.address, files[0].read_text())
    assert trusting.ask("https://a.own.example").json["name"] == "wiki"
    assert "certificate of *.own.example" in cluster.stratoswarm("secret", "rm", "tls").stderr
    cluster.stratoswarm_ok("stop", "--app", "wiki")


def test_no_request_fails_through_updates_of_both_orders_and_a_move(cluster: Home) -> None:
    def ask(body: bytes | None) -> Counter[object]:
        answers = Counter[object]()
        while not is_over:
            answer = cluster.visitor.ask(SHOP, body)
            answers[answer.json["name"] if answer.status == 200 else answer.status] += 1
            time.sleep(0.02)
        return answers

    is_over = False
    with ThreadPoolExecutor() as threads:
        askers = [threads.submit(ask, body) for body in (None, b"order")]
        try:
            cluster.deploy(shop("second"))
            cluster.deploy(shop("third", update={"order": "stop-first", "healthy_for": "1s"}))
            cluster.deploy(shop("moved", node="gate"))
        finally:
            is_over = True
    assert [set(asker.result()) for asker in askers] == [{"web", "second", "third", "moved"}] * 2


def test_the_proxy_serves_without_the_coordinator_also_after_it_was_killed_with_its_agent(
    cluster: Home,
) -> None:
    def answers() -> bool:
        try:
            return cluster.visitor.ask(SHOP).status == 200
        except OSError:
            return False

    cluster.coordinator.kill()
    assert answers()
    listed = subprocess.run(
        ["ip", "netns", "pids", cluster.host("gate").namespace], capture_output=True, check=True
    )
    (pid,) = (
        int(pid) for pid in listed.stdout.split() if Path(f"/proc/{int(pid)}/comm").read_text() == "caddy\n"
    )
    os.kill(pid, signal.SIGKILL)
    eventually(answers, "the next run of Caddy")
    cluster.gate.kill()
    cluster.gate = cluster.device("gate", SWARM_READABLE_DIRS=str(Path(caddy()).parent))
    eventually(answers, "the domain")
    cluster.start_cluster()
    until_served(cluster, SHOP)


def test_the_proxy_moves_with_its_certificates_and_keeps_them_while_it_is_off(cluster: Home) -> None:
    issued, router = cluster.authority.issued, cluster.host("rfar")
    cluster.stratoswarm_ok("nodes", "grant", "far", "--allow", "ports")
    cluster.stratoswarm_ok("domains", "on", "far")
    beside = Visitor(router, cluster.host("far").address, cluster.authority.root)
    assert beside.ask(SHOP).json["x-forwarded-for"] == "192.168.7.1"
    cluster.stratoswarm_ok("domains", "off")
    eventually(lambda: not cluster.get(router, beside.address, 80), "closed ports")
    cluster.stratoswarm_ok("domains", "on", "far", "--program", caddy(), *cluster.authority.options)
    until_served(cluster, SHOP)
    assert cluster.authority.issued == issued


def test_a_proxy_that_is_off_takes_its_certificates_to_another_node(cluster: Home) -> None:
    issued = cluster.authority.issued
    cluster.stratoswarm_ok("domains", "off")
    cluster.stratoswarm_ok("domains", "on", "gate", "--program", caddy(), *cluster.authority.options)
    until_served(cluster, SHOP)
    assert (cluster.visitor.ask(SHOP).status, cluster.authority.issued) == (200, issued)


def test_the_proxy_leaves_a_node_that_is_gone_only_without_its_certificates(cluster: Home) -> None:
    root = cluster.stratoswarm_ok("domains", "root")
    cluster.gate.kill()
    cluster.wait_state("gate", "down")
    assert "far --leave-volumes" in cluster.stratoswarm("domains", "on", "far").stderr
    assert "far serves the domains" in cluster.stratoswarm("domains", "on", "far", "--leave-volumes").stderr
    assert cluster.stratoswarm_ok("domains", "root") != root
