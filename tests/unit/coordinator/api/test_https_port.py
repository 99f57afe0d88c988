"""The port for other machines: real TLS, and the same routes for whoever has a token."""

from __future__ import annotations

import asyncio
import base64
import contextlib
import json
import os
import ssl
import time

import aiohttp
import pytest

from swarmlet.coordinator.api.https_setup import ApiPort, ApiWish
from swarmlet.coordinator.api.routes import BEFORE, ROUTES
from swarmlet.coordinator.control.access.roles import Role
from swarmlet.coordinator.host.listeners import Flood
from swarmlet.coordinator.http.proxies import Proxies
from swarmlet.coordinator.store.commands import (
    AddCredential,
    AddPrincipal,
    Grant,
    LabelNode,
    RemovePrincipal,
    RevokeCredential,
)
from swarmlet.model.address import Address
from swarmlet.model.people import Granted, PrincipalKind, Proof
from swarmlet.tokens.access import digest_of, id_of, token_text
from tests.fakes.coordinator import inside
from tests.fakes.mesh import QuietMesh
from tests.fakes.ports import free_port
from tests.unit.coordinator.api.test_api import INSIDE, NEEDED, WORK, Nodes, named, services_of


class Outside:
    """A client on another machine, and the coordinator's own parts."""

    def __init__(self, parts, nodes, services, session, url) -> None:
        self.parts = parts
        self.nodes = nodes
        self.services = services
        self.session = session
        self.url = url
        self.secrets: dict[str, bytes] = {}

    async def token(self, name: str, role: Granted, *, lasts_ms: int = 60_000, **given) -> str:
        """Let a robot have a role, and return a token for it."""
        await self.parts.apply(AddPrincipal, name=name, kind=PrincipalKind.ROBOT, role=role, **given)
        self.secrets[name] = os.urandom(32)
        digest = digest_of(self.secrets[name])
        until = self.parts.clock.wall_ms() + lasts_ms
        await self.parts.apply(
            AddCredential,
            credential_id=id_of(digest),
            name=name,
            proof=Proof.TOKEN,
            digest=digest,
            expires_ms=until,
        )
        return token_text(self.secrets[name])

    def request(self, method: str, path: str, token: str | None = None, body=None, **headers: str):
        """Begin a request."""
        if token is not None:
            headers["Authorization"] = f"Bearer {token}"
        if method != "GET":
            headers.setdefault("Idempotency-Key", os.urandom(8).hex())
        data = body if body is None or isinstance(body, bytes) else json.dumps(body)
        return self.session.request(method, self.url + path, headers=headers, data=data)

    async def ask(self, *args, **kwargs) -> tuple[int, str]:
        """Return the status and the error's code of an answer."""
        async with self.request(*args, **kwargs) as answer:
            body = await answer.read()
            return answer.status, "" if answer.ok else json.loads(body)["error"]["code"]


NO_PROXIES = Proxies()
HERE = Proxies(("127.0.0.1/32",))


@contextlib.asynccontextmanager
async def outside(
    tmp_path, flood: Flood | None = None, proxies: Proxies = NO_PROXIES, *, planning: bool = False
):
    port = free_port()
    async with inside(tmp_path, planning=planning) as parts:
        nodes = Nodes()
        services = services_of(parts, nodes, QuietMesh())
        options = ApiWish(Address("127.0.0.1", port), proxies=proxies)
        serving = ApiPort(services, tuple, flood=flood or Flood())
        await serving.open(options)
        services = serving.services
        trust = ssl.create_default_context(cadata=services.reach().certificate)
        async with serving, aiohttp.ClientSession(connector=aiohttp.TCPConnector(ssl=trust)) as session:
            yield Outside(parts, nodes, services, session, f"https://127.0.0.1:{port}")


async def test_each_role_gets_its_routes_and_no_other(tmp_path) -> None:
    async with outside(tmp_path) as far:
        for role in Granted:
            for enters in (False, True):
                token = await far.token(f"{role}-{enters}".lower(), role, exec=enters)
                for route in ROUTES:
                    if route.path == "/v1/stream":
                        continue
                    key = (route.method, route.path)
                    may = Role[role.name] >= NEEDED[key] and (enters or key not in INSIDE)
                    status, code = await far.ask(route.method, named(route, "nothing"), token)
                    assert (status == 403) == (code == "SWL-706") == (not may), (
                        role,
                        enters,
                        key,
                        status,
                        code,
                    )


async def test_without_a_token_there_is_the_page_and_what_a_login_needs(tmp_path) -> None:
    async with outside(tmp_path) as far:
        for route in ROUTES:
            if route.path != "/v1/stream":
                assert await far.ask(route.method, named(route, "nothing")) == (401, "SWL-705"), route
        assert {(route.method, route.path) for route in BEFORE} == {("GET", "/v1/ca"), ("POST", "/v1/login")}
        assert await far.ask("GET", "/v1/ca") == (200, "")
        assert await far.ask("GET", "/") == (200, "")


@pytest.mark.parametrize(
    "wrong", ["", "x", "swarm_api_", token_text(bytes(32)), token_text(bytes(32))[:-1], "é"]
)
async def test_a_wrong_token_is_refused_and_the_right_one_never_waits(tmp_path, wrong) -> None:
    async with outside(tmp_path) as far:
        token = await far.token("ci", Granted.VIEWER)
        answers = [await far.ask("GET", "/v1/nodes", wrong) for _ in range(12)]
        assert answers[0] == (401, "SWL-705")
        assert wrong == "" or answers[-1] == (429, "SWL-713")
        assert await far.ask("GET", "/v1/nodes", token) == (200, "")


async def ends(far: Outside, token: str, end) -> float:
    """Follow the output of a workload, and return how long after ``end`` that is over."""
    await far.parts.join("pi")
    async with far.request("POST", "/v1/workloads", token, WORK) as made:
        assert made.status == 200, await made.text()
    far.nodes.follow = True
    far.nodes.written = [b"a line\n"]
    async with far.request("GET", "/v1/events?limit=1", token) as still:
        assert still.status == 200
    async with far.session.ws_connect(
        f"{far.url}/v1/stream", headers={"Authorization": f"Bearer {token}"}
    ) as page:
        await page.send_str('{"id": 1, "topic": "nodes"}')
        await page.receive_str(timeout=10)
        began = time.monotonic()
        await end()
        while (await page.receive(timeout=10)).type not in {
            aiohttp.WSMsgType.CLOSED,
            aiohttp.WSMsgType.CLOSE,
        }:
            pass
        return time.monotonic() - began


@pytest.mark.parametrize("how", ["revoked", "removed", "lowered"])
async def test_what_somebody_has_open_ends_with_the_right_to_it(tmp_path, how) -> None:
    async with outside(tmp_path) as far:
        token = await far.token("ci", Granted.OPERATOR)

        async def end() -> None:
            if how == "revoked":
                ident = id_of(digest_of(far.secrets["ci"]))
                await far.parts.apply(RevokeCredential, credential_id=ident, name="ci")
            elif how == "removed":
                await far.parts.apply(RemovePrincipal, name="ci")
            else:
                await far.parts.apply(Grant, name="ci", role=Granted.VIEWER)

        await ends(far, token, end)
        assert await far.ask("POST", "/v1/workloads", token, WORK) == (
            (403, "SWL-706") if how == "lowered" else (401, "SWL-705")
        )


async def test_what_a_restricted_user_has_open_ends_when_a_node_loses_their_label(tmp_path) -> None:
    async with outside(tmp_path) as far:
        token, uid = await far.token("ana", Granted.OPERATOR), await far.parts.join("pi")
        await far.parts.apply(Grant, name="ana", role=Granted.OPERATOR, scope="room=lab")
        async with far.session.ws_connect(
            f"{far.url}/v1/stream", headers={"Authorization": f"Bearer {token}"}
        ) as page:
            for labels in ({"room": "lab"}, {"floor": "2"}):
                await far.parts.apply(LabelNode, node_uid=uid, labels=labels)
            await page.send_str('{"id": 1, "topic": "nodes"}')
            assert "pi" in await page.receive_str(timeout=10)
            await far.parts.apply(LabelNode, node_uid=uid, labels={"room": "attic"})
            while not page.closed:
                await page.receive(timeout=10)


async def test_an_open_stream_ends_when_its_token_expires(tmp_path) -> None:
    async with outside(tmp_path) as far:
        token = await far.token("ci", Granted.OPERATOR, lasts_ms=2500)

        async def nothing() -> None:
            pass

        await ends(far, token, nothing)
        assert await far.ask("GET", "/v1/nodes", token) == (401, "SWL-705")


async def test_a_page_proves_itself_with_its_first_message(tmp_path) -> None:
    async with outside(tmp_path) as far:
        token = await far.token("wall", Granted.VIEWER)
        scraper = await far.token("metrics", Granted.SCRAPER)
        for first, code in (({"auth": scraper}, 4403), ({"auth": "x"}, 4401), ({"id": 1}, 4401)):
            async with far.session.ws_connect(f"{far.url}/v1/stream", origin=far.url) as page:
                await page.send_str(json.dumps(first))
                await page.receive(timeout=10)
                assert page.close_code == code
        async with far.session.ws_connect(f"{far.url}/v1/stream", origin=far.url) as page:
            await page.send_str(json.dumps({"auth": token}))
            await page.send_str('{"id": 1, "topic": "nodes"}')
            assert "snapshot" in await page.receive_str(timeout=10)


async def test_who_missed_the_answer_to_a_login_asks_again_and_nobody_else_can(tmp_path) -> None:
    async with outside(tmp_path) as far:
        code, secret = os.urandom(16), os.urandom(32)
        who = {"name": "ana"}
        await far.parts.apply(AddPrincipal, **who, kind=PrincipalKind.PERSON, role=Granted.VIEWER)
        until = far.parts.clock.wall_ms() + 60_000
        digest = digest_of(code)
        invited = {
            "credential_id": id_of(digest),
            "proof": Proof.INVITATION,
            "digest": digest,
            "lasts_s": 600,
        }
        await far.parts.apply(AddCredential, **who, **invited, expires_ms=until)
        body = {
            name: base64.b64encode(data).decode()
            for name, data in (("code", code), ("digest", digest_of(secret)))
        }
        again = {"Idempotency-Key": "mine"}
        assert await far.ask("POST", "/v1/login", None, body, **again) == (200, "")
        assert await far.ask("POST", "/v1/login", None, body, **again) == (200, "")
        assert await far.ask("POST", "/v1/login", None, body) == (403, "SWL-710")
        assert await far.ask("GET", "/v1/nodes", token_text(secret)) == (200, "")
        (only,) = far.parts.cluster.people.everybody()[0].credentials
        assert (only.proof, only.expires_ms - only.created_ms) == (Proof.TOKEN, 600_000)


async def test_the_page_begins_with_the_token_in_its_address(tmp_path) -> None:
    async with outside(tmp_path) as far:
        token = await far.token("wall", Granted.VIEWER)
        async with far.session.post(f"{far.url}/session", data=token) as begun:
            assert await begun.json() == {"session": token}
        async with far.session.post(f"{far.url}/session", data="x") as refused:
            assert refused.status == 401


def as_user(*names: str) -> list[tuple[str, str]]:
    """Return the header of a proxy, once for each name."""
    return [("X-Forwarded-User", name) for name in names]


async def test_a_request_is_of_whom_a_proxy_has_signed_in(tmp_path, caplog) -> None:
    async with outside(tmp_path, proxies=HERE) as far:
        assert "any program on this machine can impersonate any user" in caplog.text
        token = await far.token("ci", Granted.ADMIN)
        await far.parts.apply(AddPrincipal, name="ana", kind=PrincipalKind.PERSON, role=Granted.VIEWER)

        async def asked(*names: str, **more: str) -> tuple[int, str]:
            headers = as_user(*names) + list(more.items())
            async with far.session.get(f"{far.url}/v1/secrets", headers=headers) as answer:
                return answer.status, "" if answer.ok else (await answer.json())["error"]["code"]

        assert await asked("ana") == await asked(" Ana") == (403, "SWL-706")
        assert await asked("ana", Authorization="Basic YW5hOng=") == (403, "SWL-706")
        assert await asked("dora") == (403, "SWL-714")
        assert await asked("dora", Authorization="Basic ZG9yYTp4") == (403, "SWL-714")
        assert await asked("ci") == (403, "SWL-714")  # a robot signs in nowhere
        assert await asked("ana", "ci") == await asked("") == await asked() == (401, "SWL-705")
        assert await asked(Authorization=f"Bearer {token}") == (200, "")


@pytest.mark.parametrize(
    "proxies", [NO_PROXIES, Proxies(("127.0.0.2/32",)), Proxies(HERE.networks, "X-Other")]
)
async def test_from_elsewhere_the_header_of_a_proxy_counts_nothing(tmp_path, proxies) -> None:
    async with outside(tmp_path, proxies=proxies) as far:
        await far.parts.apply(AddPrincipal, name="ana", kind=PrincipalKind.PERSON, role=Granted.ADMIN)
        async with far.session.get(f"{far.url}/v1/nodes", headers=as_user("ana")) as answer:
            assert answer.status == 401


async def test_a_page_behind_a_proxy_has_no_token_and_ends_with_the_role(tmp_path) -> None:
    async with outside(tmp_path, proxies=HERE) as far:
        await far.parts.apply(AddPrincipal, name="ana", kind=PrincipalKind.PERSON, role=Granted.VIEWER)
        for name, code in (("ana", None), ("dora", 4401)):
            async with far.session.ws_connect(f"{far.url}/v1/stream", headers=as_user(name)) as page:
                await page.send_str('{"auth": ""}')
                await page.send_str('{"id": 1, "topic": "nodes"}')
                told = await page.receive(timeout=10)
                if code is None:
                    assert "snapshot" in told.data
                    await far.parts.apply(RemovePrincipal, name="ana")
                    await page.receive(timeout=10)
                assert page.closed
                assert code in {None, page.close_code}


async def test_without_a_websocket_the_stream_comes_as_events_and_ends_with_the_right_to_it(tmp_path) -> None:
    async with outside(tmp_path) as far:
        token, path = await far.token("wall", Granted.VIEWER), '/v1/stream?watch=[{"id":7,"topic":"nodes"}]'
        assert await far.ask("GET", path) == (401, "SWL-705")
        assert await far.ask("GET", "/v1/stream?watch=nodes", token) == (400, "SWL-608")
        async with far.request("GET", path, token) as events, asyncio.timeout(10):
            assert events.content_type == "text/event-stream"
            await events.content.readuntil(b"data: ")
            assert json.loads(await events.content.readline()).keys() == {"id", "at", "snapshot"}
            await far.parts.join("pi")
            await events.content.readuntil(b'"name":"pi"')
            await far.parts.apply(RemovePrincipal, name="wall")
            with pytest.raises(aiohttp.ClientError):
                await events.content.read()


@pytest.mark.parametrize(
    ("origin", "site", "status"),
    [
        ("https://home", "same-origin", 200),
        ("https://home", "same-site", 400),
        ("http://home", "same-origin", 400),
    ],
)
async def test_behind_a_proxy_that_changes_the_host_the_browser_says_whose_page_asks(
    tmp_path, origin, site, status
) -> None:
    async with outside(tmp_path) as far:
        token = await far.token("ana", Granted.VIEWER)
        assert (await far.ask("GET", "/v1/nodes", token, Origin=origin, **{"Sec-Fetch-Site": site}))[
            0
        ] == status


async def test_the_page_of_somebody_else_is_refused(tmp_path) -> None:
    async with outside(tmp_path) as far:
        token = await far.token("ana", Granted.VIEWER)
        assert await far.ask("GET", "/v1/nodes", token, Origin="https://evil.example") == (400, "SWL-608")
        assert await far.ask("GET", "/v1/nodes", token, Origin=far.url) == (200, "")


async def test_strangers_get_so_many_connections_and_a_token_is_no_stranger(tmp_path) -> None:
    async with outside(tmp_path, Flood(max_per_address=3, handshake_ms=500)) as far:
        port = int(far.url.rpartition(":")[2])
        silent = [await asyncio.open_connection("127.0.0.1", port) for _ in range(4)]
        assert await silent[-1][0].read() == b""  # at once, and the others after the time for a handshake
        assert await asyncio.gather(*(one.read() for one, _ in silent)) == [b""] * 4
        for _, writer in silent:
            writer.close()
        assert await far.ask("GET", "/v1/ca") == (200, "")
        token = await far.token("ci", Granted.VIEWER)
        async with contextlib.AsyncExitStack() as pages:
            for _ in range(6):
                page = await pages.enter_async_context(far.session.ws_connect(f"{far.url}/v1/stream"))
                await page.send_str(json.dumps({"auth": token}))
                await page.send_str('{"id": 1, "topic": "nodes"}')
                assert "snapshot" in await page.receive_str(timeout=10)


async def test_what_is_no_request_is_refused_and_fills_no_log(tmp_path, caplog) -> None:
    async with outside(tmp_path) as far:
        trust = ssl.create_default_context(cadata=far.services.reach().certificate)
        port = int(far.url.rpartition(":")[2])
        for said in (
            bytes(100),
            b"GET /" + b"a" * 20_000 + b" HTTP/1.1\r\n\r\n",
            b"GET / HTTP/1.1\r\na b\r\n\r\n",
        ):
            reader, writer = await asyncio.open_connection("127.0.0.1", port, ssl=trust)
            writer.write(said)
            assert b"400 Bad Request" in await reader.readline()
            writer.close()
        assert caplog.text == ""


async def test_the_log_and_the_database_have_no_secret(tmp_path, caplog) -> None:
    async with outside(tmp_path) as far:
        token = await far.token("ci", Granted.ADMIN)
        answers = []
        for path in ("/v1/users", "/v1/audit?all=true", "/v1/cluster", "/v1/nothing"):
            async with far.request("GET", path, token) as answer:
                answers.append(await answer.read())
        stored = b"".join(file.read_bytes() for file in tmp_path.glob("cluster.db*"))
        secret = far.secrets["ci"]
        for needle in (secret, secret.hex().encode(), token.encode(), token[-43:].encode()):
            assert not any(needle in one for one in (*answers, stored, caplog.text.encode()))
        assert b"BEGIN" not in stored
        assert b"found-api-authority" in stored
