"""The dashboard at a domain, with Caddy on ``gate`` and Pebble as the authority.

The tests go on with one cluster, in their order. Its API port stays closed until the test of invitations.
"""

from __future__ import annotations

import base64
import contextlib
import json
import os
import shlex
import socket
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import msgspec
import pytest
from playwright.sync_api import sync_playwright

from swarmlet.model.network_spec import Proxy
from swarmlet.model.proxy_workload import proxy_deployment
from swarmlet.tokens.access import digest_of, read_invitation, token_text
from tests.integration import own_engines as own
from tests.integration import steady_chromium
from tests.integration.browser import Site
from tests.integration.harness import eventually
from tests.integration.home import Home, home_in
from tests.integration.internet import Answer, Authority, Visitor, caddy, certificate, names_for
from tests.integration.network.test_domains import server

pytestmark = [pytest.mark.netns, pytest.mark.timeout(300)]

NAME = "dash.example.com"
URL = f"https://{NAME}"
#: A sign-in proxy for the API port, which includes every address of the test.
SIGN_IN_PROXY = {"STRATOSWARM_API_PROXY": "10.77.0.0/16"}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory) -> Iterator[Home]:
    own.lacking("nft", "pebble", "openssl")
    program = caddy()
    with home_in(tmp_path_factory.mktemp("dashboard")) as home:
        gate, outside = home.host("gate"), home.host("outside")
        names = dict.fromkeys((NAME, "shop.example.com", "refused.example.com"), gate.address)
        with names_for([home.desk, gate, outside], names):
            home.start_cluster(**SIGN_IN_PROXY)
            token = home.token("--allow", "ports,exec")
            home.device("gate", token=token, SWARM_READABLE_DIRS=str(Path(program).parent))
            home.wait_state("gate", "ready")
            home.authority = Authority(home, outside)
            home.visitor = Visitor(outside, gate.address, home.authority.root)
            yield home


def refused(home: Home, *words: str) -> str:
    done = home.stratoswarm(*words, timeout_s=150)
    assert done.returncode, done.stdout
    return done.stderr


def app(name: str, domain: object) -> dict[str, Any]:
    return {"app": name, "workloads": {name: server(name, domain, "gate")}}


def bearer(home: Home, name: str, *words: str) -> dict[str, str]:
    return {"Authorization": f"Bearer {home.stratoswarm_ok('users', 'token', name, *words).strip()}"}


def post(visitor: Visitor, path: str, body: object, **headers: str) -> Answer:
    key = os.urandom(8).hex()
    return visitor.ask(URL + path, msgspec.json.encode(body), Idempotency_Key=key, **headers)


def listed(home: Home) -> dict[str, Any]:
    return json.loads(home.stratoswarm_ok("domains", "-o", "json"))["dashboard"]


def until_served(home: Home) -> None:
    eventually(lambda: listed(home)["state"] == "served", "the dashboard being served")


def until_gone(visitor: Visitor, name: str) -> None:
    def is_gone() -> bool:
        with contextlib.suppress(ConnectionError):  # a new configuration closes connections
            return b"no app is served" in visitor.ask(f"http://{name}").body
        return False

    eventually(is_gone, f"the end of {name}")


def websocket(visitor: Visitor, path: str, headers: dict[str, str]) -> socket.socket:
    """Open a WebSocket, and send the token as its first message, as a browser does."""
    connection = visitor.connect(NAME)
    connection.sendall(
        f"GET {path} HTTP/1.1\r\nHost: {NAME}\r\nOrigin: {URL}\r\nConnection: Upgrade\r\n"
        f"Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: {'A' * 22}==\r\n\r\n".encode()
    )
    assert b" 101 " in connection.recv(4096)
    if headers:
        send(connection, json.dumps({"auth": headers["Authorization"].split()[1]}).encode(), is_text=True)
    return connection


def send(connection: socket.socket, data: bytes, *, is_text: bool = False) -> None:
    connection.sendall(bytes([0x81 if is_text else 0x82, 0x80 | len(data), 0, 0, 0, 0]) + data)


def test_it_is_off_by_default_and_needs_the_proxy_and_a_name_that_is_free(cluster: Home) -> None:
    assert "stratoswarm domains on" in refused(cluster, "ui", "--domain", NAME)
    cluster.stratoswarm_ok("domains", "on", "gate", "--program", caddy(), *cluster.authority.options)
    cluster.deploy(app("shop", "shop.example.com/cart"))
    for name, why in (
        ("Shop.Example.com", "belongs to the app shop"),
        ("*.example.com", "is a wildcard"),
        (f"{URL}/a", "is not a domain"),
    ):
        assert why in refused(cluster, "ui", "--domain", name)
    assert (listed(cluster), cluster.visitor.ask(f"http://{NAME}").status) == (None, 404)
    assert "SWL-709" in refused(cluster, "ui", "--link")


def test_the_command_says_why_a_name_gets_no_certificate(cluster: Home) -> None:
    assert "forbidden by policy" in refused(cluster, "ui", "--domain", "refused.example.com")
    assert "the dashboard is not served at" in cluster.stratoswarm("cluster", "status").stderr
    assert "SWL-557" in refused(cluster, "ui", "--link")


def test_one_command_serves_it_and_prints_a_link_that_works_once(cluster: Home) -> None:
    cluster.deploy(app("old", NAME), "--detach")
    cluster.stratoswarm_ok("stop", "--app", "old")
    link = cluster.stratoswarm_ok("ui", "--domain", NAME.upper(), "--role", "admin", "--quiet").strip()
    place, _, code = link.partition("/#i=")
    assert (place, b"<html" in cluster.visitor.ask(URL).body) == (URL, True)

    def log_in(secret: bytes) -> int:
        body = {"code": base64.urlsafe_b64decode(f"{code}=="), "digest": digest_of(secret)}
        return post(cluster.visitor, "/v1/login", body).status

    secret = os.urandom(32)
    assert log_in(secret) == 200
    assert log_in(os.urandom(32)) != 200
    cluster.admin = {"Authorization": f"Bearer {token_text(secret)}"}
    assert cluster.visitor.ask(f"{URL}/v1/me", **cluster.admin).json["role"] == "admin"
    assert cluster.stratoswarm_ok("domains").splitlines()[1].split()[:3] == [URL, "(dashboard)", "served"]
    assert f"dashboard:  {URL}\n" in cluster.stratoswarm_ok("cluster", "status")


def test_only_a_token_that_the_dashboard_itself_sends_by_https_counts(cluster: Home) -> None:
    ask, me = cluster.visitor.ask, f"{URL}/v1/me"
    ana = {"name": "ana", "kind": "person", "role": "admin"}
    assert post(cluster.visitor, "/v1/users", ana, **cluster.admin).status == 200
    assert [ask(me).status, ask(me, X_Forwarded_User="ana").status] == [401, 401]
    sibling = {"Origin": "https://shop.example.com", "Sec_Fetch_Site": "same-site"}
    assert ask(me, **cluster.admin, **sibling).status == 400
    answer = ask(me, Origin=URL, **cluster.admin)
    assert answer.status == 200
    assert not {"Set-Cookie", "Access-Control-Allow-Origin"} & {*answer.headers}
    plain = ask(f"http://{NAME}/v1/me", X_Forwarded_Proto="https", **cluster.admin)
    assert (plain.status, plain.headers["Location"]) == (308, me)
    assert ask(f"{URL}/k8s/version", **cluster.admin).status == 404


def test_wrong_tokens_count_for_the_real_address_and_lock_nobody_else_out(cluster: Home) -> None:
    def guess(visitor: Visitor, number: int) -> Answer:
        forged = dict.fromkeys(("X_Real_Ip", "X_Forwarded_For"), f"192.0.2.{number}")
        return visitor.ask(f"{URL}/v1/me", Authorization="Bearer wrong", Connection="X-Real-Ip", **forged)

    limited = [one for number in range(20) if (one := guess(cluster.visitor, number)).status == 429]
    assert cluster.visitor.host.address in limited[0].body.decode()
    other = Visitor(cluster.desk, cluster.visitor.address, cluster.authority.root)
    assert guess(other, 1).status == 401
    assert cluster.visitor.ask(f"{URL}/v1/me", **cluster.admin).status == 200
    with contextlib.ExitStack() as stack:
        for _ in range(32):
            stack.enter_context(websocket(cluster.visitor, "/v1/stream", {}))
        assert [one.ask(URL).status for one in (cluster.visitor, other)] == [429, 200]
    eventually(lambda: cluster.visitor.ask(URL).status == 200, "room for the visitor")


def test_no_app_gets_the_name_by_a_path_a_start_a_wildcard_or_a_certificate(cluster: Home) -> None:
    for domain in (NAME, f"{NAME.upper()}/v1/login"):
        assert f"{NAME} belongs to the dashboard" in cluster.deploy(app("thief", domain), code=2)
    assert "belongs to the dashboard" in refused(cluster, "start", "old")
    for secret, names in (("wild", ["*.example.com"]), ("both", ["both.example.org", NAME])):
        files = certificate(cluster.directory, *(f"DNS:{name}" for name in names))
        (file := cluster.directory / "pair.pem").write_text("".join(one.read_text() for one in files))
        cluster.stratoswarm_ok("secret", "set", secret, "--file", str(file))
        said = cluster.deploy(app(secret, {"name": names[0], "certificate": secret}))
    assert "the domain of the dashboard" in said
    for host in (NAME, NAME.upper(), f"{NAME}:443"):  # the visitor trusts only Pebble
        assert cluster.visitor.ask(f"{URL}/v1/me", Host=host, **cluster.admin).json["role"] == "admin"
    for name in ("wild", "both"):
        cluster.stratoswarm_ok("stop", "--app", name)
    until_gone(cluster.visitor, "both.example.org")


def test_an_operator_can_neither_set_the_name_nor_touch_the_proxy(cluster: Home) -> None:
    operator = bearer(cluster, "robot", "--role", "operator", "--exec")
    assert post(cluster.visitor, "/v1/cluster/dashboard", {"domain": ""}, **operator).status == 403
    proxy = msgspec.to_builtins(proxy_deployment(Proxy(), "gate", program="/bin/false"))
    beside = {"name": "beside", "kind": "process", "command": ["/bin/false"]}
    for path, body in (
        ("/v1/deployments", proxy),
        ("/v1/deployments", proxy | {"app": "other"}),
        ("/v1/deployments", proxy | {"workloads": [beside]}),
        ("/v1/workloads/domains/exec", {"command": ["true"]}),
        ("/v1/workloads/domains/scale", {"replicas": 0}),
        ("/v1/workloads/domains/stop", {}),
    ):
        assert b"only an administrator" in post(cluster.visitor, path, body, **operator).body, path


def test_an_open_shell_ends_with_the_right_to_it(cluster: Home) -> None:
    for words in (("grant", "robot", "operator"), ("rm", "robot")):
        cluster.stratoswarm_ok("users", "grant", "robot", "operator", "--exec")
        with websocket(cluster.visitor, "/v1/workloads/shop/shell", bearer(cluster, "robot")) as shell:
            send(shell, b"echo $((6 * 7))x\n")
            eventually(lambda: b"42x" in shell.recv(4096), "the output of the shell")
            cluster.stratoswarm_ok("users", *words)
            with contextlib.suppress(ConnectionError):
                while shell.recv(4096):  # until its end; a timeout fails the test
                    pass


@pytest.mark.skipif(not steady_chromium.CHROMIUM, reason="Chromium is not installed")
def test_a_browser_signs_in_and_makes_a_link_for_another_one(cluster: Home) -> None:
    command = shlex.join(cluster.visitor.host.command([steady_chromium.__file__]))
    (program := cluster.directory / "chromium").write_text(f'#!/bin/sh\nexec {command} "$@"\n')
    program.chmod(0o755)
    link = cluster.stratoswarm_ok("ui", "--link", "--role", "admin", "--quiet").strip()
    with (
        sync_playwright() as playwright,
        playwright.chromium.launch(executable_path=program, args=["--no-sandbox"]) as browser,
    ):
        with Site(browser, link).tab() as tab:
            page = tab.open("people")
            page.get_by_label("Name", exact=True).fill("ben")
            page.get_by_role("button", name="Invite", exact=True).click()
            made = page.get_by_text(f"{URL}/#i=").inner_text()
        with Site(browser, made).tab() as tab:
            tab.page.get_by_text("shop", exact=True).first.wait_for()


def test_it_outlives_other_options_a_restart_and_a_proxy_that_was_off(cluster: Home) -> None:
    cluster.stratoswarm_ok("domains", "on", "--behind", cluster.visitor.host.address)
    cluster.coordinator.kill()
    cluster.start_cluster(**SIGN_IN_PROXY)
    until_served(cluster)
    passed = {"X_Forwarded_For": "203.0.113.9", "X_Forwarded_Proto": "https"}
    assert cluster.visitor.ask(f"http://{NAME}/v1/me", **passed, **cluster.admin).status == 308
    answers = [cluster.visitor.ask(f"{URL}/v1/me", Authorization="Bearer x", **passed) for _ in range(20)]
    assert any(b"203.0.113.9" in answer.body for answer in answers)

    assert f"not served at {URL}" in cluster.stratoswarm("domains", "off").stderr
    assert "belongs to the dashboard" in cluster.deploy(app("thief", NAME), code=2)
    cluster.stratoswarm_ok("domains", "on", "gate", "--program", caddy(), *cluster.authority.options)
    until_served(cluster)


def test_invitations_for_the_command_line_still_lead_to_the_api_port(cluster: Home) -> None:
    cluster.stratoswarm_ok("cluster", "api", "on")
    invitation = read_invitation(cluster.stratoswarm_ok("users", "invite", "ana", "--quiet").strip())
    assert (invitation.endpoints[0], len(invitation.pin)) == (f"{cluster.desk.address}:7947", 32)
    assert cluster.stratoswarm_ok("ui", "--link", "--quiet").startswith(f"{URL}/#i=")
    assert cluster.visitor.ask(f"{URL}/v1/me", X_Forwarded_User="ana").status == 401


def test_an_operators_shell_in_the_proxy_ends_when_the_dashboard_gets_a_domain(cluster: Home) -> None:
    cluster.stratoswarm_ok("ui", "--domain", "off")
    access = cluster.stratoswarm_ok(
        "users", "token", "ci", "--role", "operator", "--exec", "--access"
    ).strip()
    words = [*cluster.of_cluster.stratoswarm, "exec", "domains", "--", "sh", "-c", "echo inside; sleep 200"]
    shell = cluster.start(words, "shell.log", cluster.desk, STRATOSWARM_ACCESS=access)
    eventually(lambda: "inside" in shell.output, "the shell")
    cluster.stratoswarm_ok("ui", "--domain", NAME)
    assert shell.process.wait(30)


def test_an_agent_behind_a_router_serves_a_private_name_until_that_is_off(cluster: Home) -> None:
    far, token = cluster.behind_router("far"), cluster.token("--allow", "ports")
    cluster.device("far", token=token, host=far, SWARM_READABLE_DIRS=str(Path(caddy()).parent))
    cluster.wait_state("far", "ready")
    cluster.stratoswarm_ok("domains", "on", "far")
    until_served(cluster)
    beside = Visitor(cluster.host("rfar"), far.address, cluster.authority.root)
    with websocket(beside, "/v1/stream", cluster.admin) as stream:
        said = cluster.stratoswarm("ui", "--domain", "dash.lan").stderr
        assert f"signed in at {NAME} keep their tokens" in said
        assert "stratoswarm domains root" in said
        with contextlib.suppress(ConnectionError):
            while stream.recv(4096):
                pass
    beside = Visitor(beside.host, far.address, cluster.stratoswarm_ok("domains", "root"))
    assert beside.ask("https://dash.lan/v1/me", **cluster.admin).json["role"] == "admin"
    assert beside.ask("http://dash.lan/v1/me", **cluster.admin).status == 308
    cluster.stratoswarm_ok("ui", "--domain", "off")
    until_gone(beside, "dash.lan")
    cluster.deploy(app("heir", "dash.lan"))
