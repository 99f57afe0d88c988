from __future__ import annotations

import asyncio
import contextlib
import io
import json
import os
import re
import socket
import stat
from pathlib import Path

import aiohttp
import msgspec
import pytest

from swarmlet.coordinator.api import server
from swarmlet.coordinator.api.routes import ROUTES, SAFE, Route
from swarmlet.coordinator.content_store import Content
from swarmlet.coordinator.control.access.roles import Role, role_of
from swarmlet.coordinator.control.context import Services
from swarmlet.coordinator.control.workloads import status as workload_status
from swarmlet.coordinator.http import connection_origins
from swarmlet.coordinator.http.call import Nothing
from swarmlet.coordinator.joining.pairing import PairingService
from swarmlet.coordinator.joining.pairings import Pairings
from swarmlet.coordinator.nodes.dispatcher import wanted
from swarmlet.coordinator.nodes.port_connections import PortConnections
from swarmlet.coordinator.nodes.relay import BrokenStreamError, Stream
from swarmlet.coordinator.port_proxy import PortProxy
from swarmlet.coordinator.state.network_state import NetworkState
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.transfers.schedule import Transfers
from swarmlet.coordinator.transfers.steps import Steps
from swarmlet.coordinator.updating.node_updates import NodeUpdates, UpdateParts
from swarmlet.coordinator.updating.own_program import OwnProgram
from swarmlet.errors import StateError, error
from swarmlet.link.messages import MeshMeasured
from swarmlet.model.health import Reading
from swarmlet.model.log_lines import Range
from swarmlet.model.membership import NodeState
from swarmlet.model.mesh import MeshView
from swarmlet.model.responses import API_VERSION
from swarmlet.model.states import AssignmentState
from swarmlet.model.views import ClusterView, MintedView
from swarmlet.system.caller import Caller
from tests.fakes.coordinator import CLUSTER_ID, inside
from tests.fakes.history import twin
from tests.fakes.mesh import QuietMesh
from tests.fakes.records import AGENT, profile

KEY = bytes(range(32))


class Nodes:
    """Connected nodes: they have readings, and output to give."""

    def __init__(self) -> None:
        self.written: list[bytes] = []
        self.follow = False
        self.broken: str | None = None
        self.code = ""
        self.opened = 0
        self.closed = 0

    def resettle(self, node_uid):
        """Accept the request: no node of this class listens."""

    def suspicions(self):
        return {}

    def heartbeats(self, nodes):
        return {node: (1500, Reading(cpu_permille=120, memory_used=3, memory_total=8)) for node in nodes}

    @contextlib.asynccontextmanager
    async def open_stream(self, node_uid, end):
        raise error("SWL-518", node=node_uid, detail=self.broken or "nobody is there")
        yield

    @contextlib.contextmanager
    def output(self, node_uid, name, wanted, *, lines=True):
        if self.broken:
            raise BrokenStreamError(self.broken, self.code)
        self.opened += 1
        self.asked = name, wanted, lines
        stream = Stream(1, lambda _count: True)
        for chunk in self.written:
            stream.feed(chunk)
        if not wanted.follow:
            stream.end(None)
        self.stream = stream
        try:
            yield stream
        finally:
            self.closed += 1


async def mint(wishes, actor, key):
    return MintedView(
        signed=b"s", jti="aa", cluster_id=CLUSTER_ID, cluster_name="test", expires_ms=1, endpoints=("h:1",),
        fingerprint="SHA256:00", max_uses=wishes.max_uses,
    )  # fmt: skip


async def cluster() -> ClusterView:
    return ClusterView(
        cluster_id=CLUSTER_ID, name="test", fingerprint="SHA256:00", endpoints=(), listeners=(), version="0",
        directory="/data", created_ms=0, started_ms=0, now_ms=0, heartbeat_ms=5000, lease_ms=15_000, nodes={},
        workloads={},
    )  # fmt: skip


def services_of(parts, nodes: Nodes, mesh: QuietMesh) -> Services:
    pairing = PairingService(Pairings(CLUSTER_ID, on=True), lambda: KEY, mint, parts.clock, parts.tasks)
    content = Content(parts.directory / "content")
    steps = Steps(
        parts.cluster, nodes, parts.state_writer, parts.store, content, parts.clock, parts.planning.wake
    )
    network = NetworkState(parts.cluster)
    parts.state_writer.on_changed(lambda _command, result: network.follow(result))
    return Services(
        clock=parts.clock,
        store=parts.store,
        cluster=parts.cluster,
        state_writer=parts.state_writer,
        on_changed=parts.state_writer.on_changed,
        until=parts.state_writer.until,
        planning=parts.planning,
        members=nodes,
        mint=mint,
        overview=cluster,
        mesh=mesh,
        pairing=pairing,
        keys=parts.keys,
        keep_keys=lambda _: None,
        publishing=PortProxy(parts.cluster, PortConnections(nodes.open_stream), "127.0.0.1", parts.tasks),
        network=network,
        stopping=asyncio.Event(),
        content=content,
        transfers=Transfers(steps, parts.tasks, parts.directory / "restoring"),
        program=OwnProgram(parts.directory),
        node_updates=NodeUpdates(
            UpdateParts(
                parts.cluster,
                nodes,
                parts.state_writer,
                parts.store,
                content,
                parts.clock,
                parts.tasks,
                lambda *_: None,
            )
        ),
    )


class Client:
    """A client of the socket that sends what it is told and nothing of its own."""

    def __init__(self, session: aiohttp.ClientSession, parts, nodes: Nodes, path) -> None:
        self._session = session
        self.parts = parts
        self.nodes = nodes
        self.path = path
        self.keys = 0

    async def ask(
        self, method: str, path: str, body=None, *, key: str | None = "new", raw: bytes | None = None
    ):
        if key == "new":
            self.keys += 1
            key = f"key-{self.keys}"
        headers = {} if key is None or method == "GET" else {"Idempotency-Key": key}
        data = raw if raw is not None else (None if body is None else json.dumps(body))
        async with self._session.request(method, f"http://x{path}", data=data, headers=headers) as response:
            text = await response.read()
            kind = response.content_type
            return response.status, json.loads(text) if kind == "application/json" else text

    async def error(self, *args, **kwargs) -> tuple[int, str]:
        status, body = await self.ask(*args, **kwargs)
        assert set(body) == {"apiVersion", "error"}
        assert body["error"]["next"]
        return status, body["error"]["code"]


@contextlib.asynccontextmanager
async def api(tmp_path, *, planning: bool = True, mesh: QuietMesh | None = None):
    async with inside(tmp_path, planning=planning) as parts:
        nodes = Nodes()
        services = services_of(parts, nodes, mesh or QuietMesh())
        path = str(tmp_path / "admin.sock")
        async with server.served(services, path):
            connector = aiohttp.UnixConnector(path)
            async with aiohttp.ClientSession(connector=connector) as session:
                client = Client(session, parts, nodes, path)
                client.services = services
                yield client


WORK = {"kind": "process", "name": "work", "command": ["sleep", "1"]}


# ---- who may do what (P1)


def test_every_route_has_a_role() -> None:
    for route in ROUTES:
        assert route.role > Role.NONE, route
        assert (route.method in SAFE) == (route.body is None), route


#: The requirement, written down a second time: which role each route needs. A new route needs a row here.
NEEDED = {
    ("GET", "/v1/cluster"): Role.VIEWER,
    ("GET", "/v1/openapi.json"): Role.VIEWER,
    ("GET", "/v1/metrics"): Role.SCRAPER,
    ("GET", "/v1/targets"): Role.SCRAPER,
    ("GET", "/v1/nodes/{ref}/metrics"): Role.SCRAPER,
    ("POST", "/v1/cluster/pairing"): Role.ADMIN,
    ("POST", "/v1/cluster/key"): Role.ADMIN,
    ("POST", "/v1/domains/proxy"): Role.ADMIN,
    ("POST", "/v1/cluster/api"): Role.ADMIN,
    ("POST", "/v1/cluster/dashboard"): Role.ADMIN,
    ("GET", "/v1/receivers"): Role.ADMIN,
    ("PUT", "/v1/receivers/{name}"): Role.ADMIN,
    ("DELETE", "/v1/receivers/{name}"): Role.ADMIN,
    ("POST", "/v1/receivers/{name}/trial"): Role.ADMIN,
    ("GET", "/v1/workloads/{ref}/versions"): Role.VIEWER,
    ("POST", "/v1/workloads/{ref}/rollback"): Role.OPERATOR,
    ("GET", "/v1/workloads/{ref}/file"): Role.OPERATOR,
    ("PUT", "/v1/workloads/{ref}/file"): Role.OPERATOR,
    ("GET", "/v1/workloads/{ref}/shell"): Role.OPERATOR,
    ("GET", "/v1/pairings"): Role.VIEWER,
    ("POST", "/v1/pairings/{ref}/approve"): Role.ADMIN,
    ("POST", "/v1/pairings/{ref}/deny"): Role.ADMIN,
    ("GET", "/v1/tokens"): Role.VIEWER,
    ("GET", "/v1/tokens/{jti}"): Role.VIEWER,
    ("POST", "/v1/tokens"): Role.ADMIN,
    ("POST", "/v1/tokens/{jti}/revoke"): Role.ADMIN,
    ("GET", "/v1/nodes"): Role.VIEWER,
    ("GET", "/v1/nodes/{ref}"): Role.VIEWER,
    ("GET", "/v1/nodes/{ref}/rtt/{other}"): Role.VIEWER,
    ("GET", "/v1/domains"): Role.VIEWER,
    ("POST", "/v1/deployments/translation"): Role.OPERATOR,
    ("POST", "/v1/deployments/edit"): Role.OPERATOR,
    ("POST", "/v1/deployments/copies"): Role.ADMIN,
    ("POST", "/v1/deployments/domains"): Role.OPERATOR,
    ("POST", "/v1/deployments/schedule"): Role.OPERATOR,
    ("GET", "/v1/problems"): Role.VIEWER,
    ("POST", "/v1/problems/{id}/dismissal"): Role.OPERATOR,
    ("DELETE", "/v1/problems/{id}/dismissal"): Role.OPERATOR,
    ("GET", "/v1/events"): Role.VIEWER,
    ("POST", "/v1/events"): Role.OPERATOR,
    ("DELETE", "/v1/nodes/{ref}"): Role.ADMIN,
    ("POST", "/v1/nodes/{ref}/allow"): Role.ADMIN,
    ("POST", "/v1/nodes/{ref}/readmit"): Role.ADMIN,
    ("POST", "/v1/nodes/{ref}/rename"): Role.ADMIN,
    ("POST", "/v1/nodes/{ref}/shell"): Role.ADMIN,
    ("POST", "/v1/nodes/{ref}/reboot"): Role.ADMIN,
    ("PATCH", "/v1/nodes/{ref}/labels"): Role.OPERATOR,
    ("GET", "/v1/fleets/{name}"): Role.VIEWER,
    ("POST", "/v1/fleets/{name}/pause"): Role.OPERATOR,
    ("POST", "/v1/fleets/{name}/resume"): Role.OPERATOR,
    ("PUT", "/v1/fleets/{name}/pins/{ref}"): Role.OPERATOR,
    ("DELETE", "/v1/fleets/{name}/pins/{ref}"): Role.OPERATOR,
    ("GET", "/v1/nodes/{ref}/values"): Role.VIEWER,
    ("PATCH", "/v1/nodes/{ref}/variables"): Role.OPERATOR,
    ("PUT", "/v1/nodes/{ref}/secrets/{name}"): Role.ADMIN,
    ("DELETE", "/v1/nodes/{ref}/secrets/{name}"): Role.ADMIN,
    ("POST", "/v1/nodes/{ref}/availability"): Role.OPERATOR,
    ("GET", "/v1/workloads"): Role.VIEWER,
    ("GET", "/v1/workloads/{ref}"): Role.VIEWER,
    ("GET", "/v1/workloads/{ref}/logs"): Role.VIEWER,
    ("GET", "/v1/workloads/{ref}/lines"): Role.VIEWER,
    ("GET", "/v1/nodes/{ref}/lines"): Role.VIEWER,
    ("GET", "/v1/workloads/{ref}/port"): Role.OPERATOR,
    ("GET", "/v1/workloads/{ref}/worker"): Role.OPERATOR,
    ("POST", "/v1/workloads/{ref}/renew"): Role.OPERATOR,
    ("POST", "/v1/interpreters"): Role.OPERATOR,
    ("GET", "/v1/coordinators"): Role.VIEWER,
    ("GET", "/v1/agents/update"): Role.VIEWER,
    ("POST", "/v1/agents/update"): Role.ADMIN,
    ("POST", "/v1/agents/update/stop"): Role.ADMIN,
    ("POST", "/v1/agents/update/retry"): Role.ADMIN,
    ("GET", "/v1/coordinators/programs"): Role.VIEWER,
    ("POST", "/v1/coordinators/{name}/update"): Role.ADMIN,
    ("GET", "/v1/coordinators/copy"): Role.ADMIN,
    ("POST", "/v1/coordinators/group"): Role.ADMIN,
    ("POST", "/v1/coordinators/lead"): Role.ADMIN,
    ("POST", "/v1/coordinators/votes"): Role.ADMIN,
    ("POST", "/v1/coordinators"): Role.ADMIN,
    ("DELETE", "/v1/coordinators/{name}"): Role.ADMIN,
    ("GET", "/v1/stream"): Role.VIEWER,
    ("GET", "/v1/nodes/{ref}/history"): Role.VIEWER,
    ("GET", "/v1/workloads/{ref}/history"): Role.VIEWER,
    ("GET", "/v1/usage"): Role.VIEWER,
    ("GET", "/v1/workloads/{ref}/usage"): Role.VIEWER,
    ("POST", "/v1/workloads/{ref}/exec"): Role.OPERATOR,
    ("POST", "/v1/workloads/{ref}/files"): Role.OPERATOR,
    ("POST", "/v1/workloads/{ref}/one-off"): Role.OPERATOR,
    ("POST", "/v1/workloads/{ref}/attach"): Role.OPERATOR,
    ("GET", "/v1/content/{digest}"): Role.VIEWER,
    ("PUT", "/v1/content/{digest}"): Role.OPERATOR,
    ("POST", "/v1/layers"): Role.OPERATOR,
    ("GET", "/v1/images"): Role.VIEWER,
    ("POST", "/v1/images"): Role.OPERATOR,
    ("DELETE", "/v1/images/{name}"): Role.OPERATOR,
    ("GET", "/v1/volumes"): Role.VIEWER,
    ("GET", "/v1/folders"): Role.VIEWER,
    ("GET", "/v1/folders/{ref}/backups"): Role.ADMIN,
    ("GET", "/v1/folders/{ref}/backups/{name}"): Role.ADMIN,
    ("DELETE", "/v1/nodes/{ref}/volumes/{workload}/{replica}/{name}"): Role.OPERATOR,
    ("GET", "/v1/transfers"): Role.VIEWER,
    ("POST", "/v1/moves"): Role.OPERATOR,
    ("GET", "/v1/backups/{ref}"): Role.ADMIN,
    ("POST", "/v1/backups/{ref}"): Role.ADMIN,
    ("POST", "/v1/backups/{ref}/export"): Role.ADMIN,
    ("POST", "/v1/backups/{ref}/done"): Role.ADMIN,
    ("POST", "/v1/backups/{ref}/fetch"): Role.ADMIN,
    ("POST", "/v1/backups/{ref}/restore"): Role.ADMIN,
    ("POST", "/v1/restores"): Role.ADMIN,
    ("PUT", "/v1/restores/uploads/{name}"): Role.ADMIN,
    ("POST", "/v1/restores/uploads/{name}"): Role.ADMIN,
    ("POST", "/v1/nodes/{ref}/recover"): Role.ADMIN,
    ("DELETE", "/v1/transfers/{name}"): Role.ADMIN,
    ("GET", "/v1/offsite"): Role.ADMIN,
    ("POST", "/v1/offsite"): Role.ADMIN,
    ("DELETE", "/v1/offsite"): Role.ADMIN,
    ("POST", "/v1/offsite/repository"): Role.ADMIN,
    ("POST", "/v1/offsite/downloads"): Role.ADMIN,
    ("POST", "/v1/applications/{name}/start"): Role.OPERATOR,
    ("POST", "/v1/applications/{name}/stop"): Role.OPERATOR,
    ("GET", "/v1/applications/{name}/revisions"): Role.VIEWER,
    ("POST", "/v1/applications/{name}/rollback"): Role.OPERATOR,
    ("DELETE", "/v1/applications/{name}"): Role.OPERATOR,
    ("POST", "/v1/applications/{name}/restart"): Role.OPERATOR,
    ("DELETE", "/v1/applications/{name}/volumes"): Role.OPERATOR,
    ("POST", "/v1/nodes/{ref}/transfers/{name}"): Role.ADMIN,
    ("GET", "/v1/secrets"): Role.ADMIN,
    ("PUT", "/v1/secrets/{name}"): Role.ADMIN,
    ("DELETE", "/v1/secrets/{name}"): Role.ADMIN,
    ("POST", "/v1/workloads/{ref}/rebalance"): Role.OPERATOR,
    ("POST", "/v1/workloads"): Role.OPERATOR,
    ("POST", "/v1/workloads/{ref}/stop"): Role.OPERATOR,
    ("POST", "/v1/workloads/dry-run"): Role.OPERATOR,
    ("POST", "/v1/deployments"): Role.OPERATOR,
    ("POST", "/v1/deployments/images"): Role.OPERATOR,
    **{(method, "/v1/namespaces/{name}/objects"): Role.OPERATOR for method in ("GET", "POST", "DELETE")},
    ("POST", "/v1/workloads/{ref}/scale"): Role.OPERATOR,
    ("POST", "/v1/workloads/{ref}/restart"): Role.OPERATOR,
    ("POST", "/v1/workloads/{ref}/update"): Role.OPERATOR,
    ("POST", "/v1/workloads/{ref}/trigger"): Role.OPERATOR,
    ("POST", "/v1/workloads/{ref}/retry"): Role.OPERATOR,
    ("POST", "/v1/workloads/{ref}/outputs"): Role.OPERATOR,
    ("POST", "/v1/workloads/{ref}/migrate"): Role.OPERATOR,
    ("GET", "/v1/audit"): Role.VIEWER,
    ("GET", "/v1/me"): Role.SCRAPER,
    ("GET", "/v1/users"): Role.ADMIN,
    ("POST", "/v1/users"): Role.ADMIN,
    ("DELETE", "/v1/users/{name}"): Role.ADMIN,
    ("POST", "/v1/users/{name}/grant"): Role.ADMIN,
    ("POST", "/v1/users/{name}/resume"): Role.ADMIN,
    ("POST", "/v1/users/{name}/credentials"): Role.ADMIN,
    ("DELETE", "/v1/credentials/{id}"): Role.ADMIN,
}
#: Those that lead inside replicas, which takes a right of its own.
INSIDE = {
    ("POST", "/v1/nodes/{ref}/shell"),
    ("GET", "/v1/workloads/{ref}/shell"),
    ("GET", "/v1/workloads/{ref}/port"),
    ("POST", "/v1/workloads/{ref}/exec"),
    ("POST", "/v1/workloads/{ref}/files"),
    ("POST", "/v1/workloads/{ref}/one-off"),
    ("POST", "/v1/workloads/{ref}/attach"),
}


def test_the_table_is_what_was_decided() -> None:
    assert {(route.method, route.path): route.role for route in ROUTES} == NEEDED
    assert {(route.method, route.path) for route in ROUTES if route.exec} == INSIDE


def test_the_documentation_shows_the_table() -> None:
    page = (Path(__file__).parents[4] / "docs/reference/api.md").read_text()
    rows = [line for line in page.splitlines() if line.startswith("| ") and "/v1/" in line]
    documented = [[cell.strip() for cell in row.split("|")[1:-1]] for row in rows]
    assert documented == [
        [
            route.method,
            route.path,
            route.role.name.lower() + (", exec" if route.exec else ""),
            ", ".join(sorted(route.query)),
            "" if route.body in (None, Nothing) else route.body.__name__,
        ]
        for route in ROUTES
    ]


async def test_nothing_is_served_that_has_no_row(tmp_path) -> None:
    async with inside(tmp_path, planning=False) as parts:
        services = services_of(parts, Nodes(), QuietMesh())
        app = server.application(services)
        served = {(route.method, route.resource.canonical) for route in app.router.routes()}
        # What lies below /k8s has rows in kube/routes.py.
        assert served == {*NEEDED, ("*", "/k8s/{rest}")}


def test_only_root_and_the_coordinators_user_are_anybody() -> None:
    assert role_of(0, 1000) is Role.ADMIN
    assert role_of(1000, 1000) is Role.ADMIN
    assert role_of(1001, 1000) is Role.NONE


def named(route: Route, name: str) -> str:
    """Return the path of a route with a name for each of its parts."""
    return re.sub(r"\{\w+\}", name, route.path)


@pytest.mark.parametrize("role", Role)
@pytest.mark.parametrize("route", ROUTES, ids=lambda route: f"{route.method} {route.path}")
@pytest.mark.core
async def test_each_role_gets_its_routes_and_no_other(tmp_path, monkeypatch, route, role) -> None:
    monkeypatch.setattr(connection_origins, "role_of", lambda _uid, _own: role)
    path = named(route, "nothing")
    async with api(tmp_path) as client:
        status, body = await client.ask(route.method, path)
        refused = status == 403
        assert refused == (role < NEEDED[route.method, route.path])
        if refused:
            assert body["error"]["code"] == "SWL-701"


@pytest.mark.skipif(os.geteuid() != 0, reason="becoming another user needs root")
async def test_another_user_is_refused_by_the_kernel_and_by_the_table(tmp_path) -> None:
    async with api(tmp_path) as client:
        assert stat.S_IMODE(Path(client.path).stat().st_mode) == 0o600
        Path(client.path).chmod(0o666)
        tmp_path.chmod(0o755)
        child = await asyncio.to_thread(_ask_as_nobody, client.path)
        assert b"403" in child.splitlines()[0]
        assert b"SWL-701" in child


def _ask_as_nobody(path: str) -> bytes:
    ours, theirs = socket.socketpair()
    connection = socket.socket(socket.AF_UNIX)
    pid = os.fork()
    if pid == 0:
        try:
            os.chdir(
                Path(path).parent
            )  # walk in as root, connect as nobody: the folders above may be closed to them
            os.setresgid(65534, 65534, 65534)
            os.setresuid(65534, 65534, 65534)
            connection.connect(Path(path).name)
            connection.sendall(b"GET /v1/cluster HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
            while data := connection.recv(65536):
                theirs.sendall(data)
        finally:
            os._exit(0)
    theirs.close()
    connection.close()
    os.waitpid(pid, 0)
    with ours:
        ours.setblocking(False)  # noqa: FBT003 - the parameter has no name
        return ours.recv(1 << 20)


# ---- the shape of requests (P3)


MUTATIONS = [route for route in ROUTES if route.method not in SAFE]


@pytest.mark.parametrize("route", MUTATIONS, ids=lambda route: f"{route.method} {route.path}")
async def test_a_change_needs_an_idempotency_key(tmp_path, route) -> None:
    path = named(route, "x")
    async with api(tmp_path) as client:
        for key in (None, "k" * 129, "\t"):
            assert await client.error(route.method, path, {}, key=key) == (400, "SWL-608")


@pytest.mark.parametrize("route", MUTATIONS, ids=lambda route: f"{route.method} {route.path}")
async def test_a_body_that_is_not_as_expected_is_refused(tmp_path, route) -> None:
    path = named(route, "x")
    bad = [b"{", b"[]", b"null", b'{"unknown": 1}', b"\xff", b"[" * 100_000]
    async with api(tmp_path) as client:
        for raw in bad:
            assert await client.error(route.method, path, raw=raw) == (400, "SWL-608")


async def test_a_body_over_a_mebibyte_is_refused(tmp_path) -> None:
    async with api(tmp_path) as client:
        status, code = await client.error(
            "POST", "/v1/workloads", raw=io.BytesIO(b" " * (server.MAX_BODY + 1))
        )
        assert (status, code) == (413, "SWL-608")


@pytest.mark.parametrize(
    "path", ["/", "/v1", "/v1/nope", "/v1/nodes/a/b/c", "/v1/../etc", "/v2/cluster", "/v1/cluster/"]
)
async def test_a_path_without_a_row_is_an_error_of_the_catalogue(tmp_path, path) -> None:
    async with api(tmp_path) as client:
        assert await client.error("GET", path) == (404, "SWL-608")


@pytest.mark.parametrize("method", ["PUT", "DELETE", "OPTIONS", "HEAD", "PATCH"])
async def test_a_method_without_a_row_is_refused(tmp_path, method) -> None:
    async with api(tmp_path) as client, client._session.request(method, "http://x/v1/cluster") as response:
        assert response.status == 405


@pytest.mark.parametrize(
    "path",
    [
        "/v1/cluster?x=1",
        "/v1/nodes?all=perhaps",
        "/v1/audit?limit=0",
        "/v1/audit?limit=x",
        "/v1/audit?about=web&verify=null",
        "/v1/audit?people=true&all=perhaps",
        "/v1/audit?limit=%F0%9F%98%80",
        "/v1/audit?before=99999999999999999999",
    ],
)
async def test_parameters_are_known_and_in_bounds_or_refused(tmp_path, path) -> None:
    async with api(tmp_path) as client:
        assert await client.error("GET", path) == (400, "SWL-608")


async def test_a_bug_is_shown_without_a_traceback(tmp_path, monkeypatch, caplog) -> None:
    async with api(tmp_path) as client:
        monkeypatch.setattr(client.parts.store, "read", lambda *_asked, **_options: 1 / 0)
        status, body = await client.ask("GET", "/v1/tokens")
        assert (status, body["error"]["code"]) == (500, "SWL-799")
        assert "Traceback" not in json.dumps(body)
    assert "ZeroDivisionError" in caplog.text


async def test_garbage_on_the_socket_ends_only_its_own_connection(tmp_path) -> None:
    async with api(tmp_path) as client:
        for junk in (b"\x00" * 100, b"GET / HTTP/9\r\n\r\n", b"\x16\x03\x01" + bytes(200)):
            reader, writer = await asyncio.open_unix_connection(client.path)
            writer.write(junk)
            writer.write_eof()
            await reader.read()
            writer.close()
        assert (await client.ask("GET", "/v1/cluster"))[0] == 200


# ---- what the routes do


async def test_every_body_carries_the_version(tmp_path) -> None:
    async with api(tmp_path) as client:
        for path in ("/v1/cluster", "/v1/tokens", "/v1/nodes", "/v1/workloads", "/v1/audit"):
            status, body = await client.ask("GET", path)
            assert (status, body["apiVersion"]) == (200, API_VERSION)


async def test_a_repeated_change_has_one_effect(tmp_path) -> None:
    async with api(tmp_path) as client:
        first = await client.ask("POST", "/v1/workloads", {**WORK, "name": ""}, key="once")
        again = await client.ask("POST", "/v1/workloads", {**WORK, "name": ""}, key="once")
        assert first[0] == again[0] == 200
        assert first[1]["workload_id"] == again[1]["workload_id"]
        assert len(client.parts.cluster.workloads) == 1
        other = {**WORK, "name": "", "command": ["other"]}
        assert await client.error("POST", "/v1/workloads", other, key="once") == (400, "SWL-608")


async def test_the_values_of_an_environment_are_for_the_nodes_and_for_an_administrator_who_asks(
    tmp_path, monkeypatch
) -> None:
    env = {"KEY": "-----BEGIN PRIVATE KEY-----", "LEVEL": "info"}
    names = dict.fromkeys(env, "(sealed)")
    async with api(tmp_path) as client:
        uid = await client.parts.join("n")
        status, made = await client.ask("POST", "/v1/workloads", {**WORK, "env": env}, key="once")
        assert (status, made["spec"]["env"]) == (200, env)
        _, again = await client.ask("POST", "/v1/workloads", {**WORK, "env": env}, key="once")
        assert again["workload_id"] == made["workload_id"]
        other = {**WORK, "env": {**env, "LEVEL": "debug"}}
        assert await client.error("POST", "/v1/workloads", other, key="once") == (400, "SWL-608")
        await client.parts.until(lambda: wanted(client.parts.cluster, uid, 0).assignments)
        (told,) = wanted(client.parts.cluster, uid, 0).assignments.values()
        assert told.spec.env == env
        _, one = await client.ask("GET", "/v1/workloads/work")
        assert one["spec"]["env"] == env
        _, listed = await client.ask("GET", "/v1/workloads")
        assert listed["items"][0]["spec"]["env"] == names
        monkeypatch.setattr(connection_origins, "role_of", lambda _uid, _own: Role.OPERATOR)
        _, one = await client.ask("GET", "/v1/workloads/work")
        assert one["spec"]["env"] == names
        _, stopped = await client.ask("POST", "/v1/workloads/work/stop")
        assert stopped["spec"]["env"] == names
        _, shown = await client.ask("GET", "/v1/audit?all=true")
        assert "PRIVATE KEY" not in json.dumps(shown)
        stored = b"".join(file.read_bytes() for file in tmp_path.glob("cluster.db*"))
        assert b"submit-workload" in stored
        assert b"PRIVATE KEY" not in stored


async def test_each_change_can_be_repeated(tmp_path) -> None:
    async with api(tmp_path, planning=False) as client:
        await client.parts.join("pi", profile=twin("f1"))
        await client.ask("POST", "/v1/workloads", WORK)
        changes = [
            ("PATCH", "/v1/nodes/pi/labels", {"labels": {"zone": "garden"}}),
            ("POST", "/v1/nodes/pi/availability", {"availability": "cordoned"}),
            ("POST", "/v1/nodes/pi/readmit", {}),
            ("POST", "/v1/workloads/work/stop", {}),
            ("POST", f"/v1/tokens/{'aa' * 16}/revoke", {"cascade": False}),
            ("DELETE", "/v1/nodes/pi?block=true", None),
            ("POST", "/v1/nodes/pi/allow", {}),
            ("POST", "/v1/cluster/pairing", {"on": True}),
        ]
        for method, path, body in changes:
            first = await client.ask(method, path, body, key=f"{method}{path}")
            head = (await client.parts.store.read(queries.head)).seq
            again = await client.ask(method, path, body, key=f"{method}{path}")
            assert first[0] == again[0] == 200, first
            assert (await client.parts.store.read(queries.head)).seq == head


async def test_hardware_that_is_not_blocked_cannot_be_allowed(tmp_path) -> None:
    async with api(tmp_path, planning=False) as client:
        await client.parts.join("pi", profile=twin("f1"))
        await client.ask("DELETE", "/v1/nodes/pi")
        assert await client.error("POST", "/v1/nodes/pi/allow", {}) == (400, "SWL-608")


async def test_work_is_placed_shown_and_stopped(tmp_path) -> None:
    async with api(tmp_path) as client:
        await client.parts.join("pi")
        status, made = await client.ask("POST", "/v1/workloads", WORK)
        assert status == 200
        name = f"{made['workload_id']}.0.1"
        await client.parts.until(lambda: name in client.parts.cluster.assignments)
        await client.parts.observe(name, AssignmentState.RUNNING)
        _, shown = await client.ask("GET", "/v1/workloads/work")
        assert (shown["state"], shown["running"], shown["assignments"][0]["node"]) == ("running", 1, "pi")
        assert shown["placement"][0]["scores"][0]["node"] == "pi"
        await client.ask("POST", "/v1/workloads/work/stop", {})
        await client.parts.observe(name, AssignmentState.STOPPED)
        _, shown = await client.ask("GET", f"/v1/workloads/{made['workload_id'][:6]}")
        assert shown["state"] == "stopped"
        assert (await client.ask("GET", "/v1/workloads"))[1]["items"] == []
        assert len((await client.ask("GET", "/v1/workloads?all=true"))[1]["items"]) == 1


async def test_what_waits_says_why(tmp_path) -> None:
    async with api(tmp_path) as client:
        await client.parts.join("pi")
        asked = {**WORK, "resources": {"cpu": 64}}
        await client.ask("POST", "/v1/workloads", asked)
        await client.parts.until(
            lambda: any(one.pending_reason for one in client.parts.cluster.workloads.values())
        )
        _, shown = await client.ask("GET", "/v1/workloads/work")
        assert shown["state"] == "pending"
        assert "pi: 64 cores requested, 4 of 4 free" in shown["reason"]
        assert shown["placement"][0]["refused"] == [
            {"node": "pi", "filter": "cpu", "reason": "64 cores requested, 4 of 4 free"}
        ]
        assert await client.error("GET", "/v1/workloads/work/logs") == (409, "SWL-500")


async def test_work_that_was_stopped_before_it_had_a_node_wrote_nothing(tmp_path) -> None:
    async with api(tmp_path) as client:
        await client.ask("POST", "/v1/workloads", WORK)
        await client.ask("POST", "/v1/workloads/work/stop", {})
        assert await client.ask("GET", "/v1/workloads/work/logs") == (200, b"")


async def test_a_number_that_cannot_be_is_answered_with_what_can_be_typed(tmp_path) -> None:
    async with api(tmp_path) as client:
        await client.ask("POST", "/v1/workloads", WORK)
        _, refused = await client.ask("GET", "/v1/workloads/work/logs?replica=3")
        assert "--replica 0" in refused["error"]["next"]


async def test_a_name_in_use_is_refused_and_free_again_once_it_ended(tmp_path) -> None:
    async with api(tmp_path) as client:
        await client.parts.join("pi")
        _, made = await client.ask("POST", "/v1/workloads", WORK)
        assert await client.error("POST", "/v1/workloads", WORK) == (400, "SWL-505")
        name = f"{made['workload_id']}.0.1"
        await client.parts.until(lambda: name in client.parts.cluster.assignments)
        await client.parts.observe(name, AssignmentState.SUCCEEDED, exit_code=0)
        status, second = await client.ask("POST", "/v1/workloads", WORK)
        assert status == 200
        _, shown = await client.ask("GET", "/v1/workloads/work")
        assert shown["workload_id"] == second["workload_id"]


@pytest.mark.parametrize(
    ("change", "word"),
    [
        ({"name": "Not A Name"}, "--name not-a-name"),
        ({"command": []}, "needs a command"),
        ({"kind": "container"}, "needs an image"),
        ({"kind": "process", "image": "x"}, "cannot have an image"),
        ({"env": {"A=B": "x"}}, "environment variable"),
        ({"env": {"A": "x\0"}}, "null byte"),
        ({"constraints": ["zone=garden"]}, "KEY==VALUE"),
        ({"node_type": "banana"}, "datacenter, workstation, laptop, edge, iot"),
        ({"command": [""]}, "the first word of the command"),
        ({"replicas": 0}, "from 1 to 10000"),
        ({"replicas": 100_000}, "from 1 to 10000"),
        ({"resources": {"cpu": -1}}, "more than 0 and up to 4096"),
        ({"resources": {"gpu": 1}}, "no field"),
        ({"env": {f"K{number}": "v" * 4000 for number in range(20)}}, "larger than 58 KiB"),
        ({"command": ["x" * 60_000]}, "at most 57344 characters"),
        (
            {"kind": "container", "image": "a", "command": [], "user": "root", "isolation": "strict"},
            "but isolation: strict does not allow containers to start as root",
        ),
        (
            {"kind": "container", "image": "a", "command": [], "resources": {"memory_mb": 6}},
            "a container needs at least 7 megabytes",
        ),
    ],
)
async def test_work_that_cannot_be_is_refused_with_what_would_be(tmp_path, change, word) -> None:
    async with api(tmp_path) as client:
        status, body = await client.ask("POST", "/v1/workloads", {**WORK, **change})
        assert (status, body["error"]["code"]) == (400, "SWL-608")
        assert word in body["error"]["what"] + body["error"]["next"]


async def test_nodes_are_found_by_name_id_and_prefix(tmp_path) -> None:
    async with api(tmp_path) as client:
        uid = await client.parts.join("pi")
        await client.parts.join("pine")
        for reference in ("pi", uid, "pin"):
            assert (await client.ask("GET", f"/v1/nodes/{reference}"))[0] == 200
        assert await client.error("GET", "/v1/nodes/p") == (400, "SWL-606")
        assert await client.error("GET", "/v1/nodes/nobody") == (404, "SWL-605")
        assert await client.error("GET", "/v1/nodes/%00%2F..") == (404, "SWL-605")


async def test_a_removed_node_is_gone_from_the_list_and_still_known(tmp_path) -> None:
    async with api(tmp_path) as client:
        await client.parts.join("pi")
        _, removed = await client.ask("DELETE", "/v1/nodes/pi")
        assert removed["state"] == "revoked"
        assert (await client.ask("GET", "/v1/nodes"))[1]["items"] == []
        _, every = await client.ask("GET", "/v1/nodes?all=true")
        assert [one["state"] for one in every["items"]] == ["revoked"]
        assert await client.error("PATCH", "/v1/nodes/pi/labels", {"labels": {"a": "b"}}) == (404, "SWL-605")


async def test_a_name_means_the_member_else_the_newest_that_had_it(tmp_path) -> None:
    async with api(tmp_path) as client:
        removed = []
        for _ in range(3):
            removed.append(await client.parts.join("pi"))
            assert (await client.ask("GET", "/v1/nodes/pi"))[1]["node_uid"] == removed[-1]
            assert (await client.ask("DELETE", "/v1/nodes/pi"))[0] == 200
        assert (await client.ask("GET", "/v1/nodes/pi"))[1]["node_uid"] == removed[-1]
        assert (await client.ask("GET", f"/v1/nodes/{removed[0]}"))[1]["node_uid"] == removed[0]


async def test_hardware_is_allowed_by_the_name_it_was_removed_with(tmp_path) -> None:
    async with api(tmp_path) as client:
        known = msgspec.structs.replace(profile("pi"), fingerprint="ff" * 32)
        uid = await client.parts.join("pi", profile=known)
        assert (await client.ask("DELETE", "/v1/nodes/pi?block=true"))[0] == 200
        await client.parts.join("pi")  # another device, with the name that was free again
        status, allowed = await client.ask("POST", "/v1/nodes/pi/allow")
        assert (status, allowed["node_uid"]) == (200, uid)
        assert await client.error("POST", "/v1/nodes/nobody/allow") == (404, "SWL-605")


async def test_a_node_is_removed_by_its_whole_name_or_its_id(tmp_path) -> None:
    async with api(tmp_path) as client:
        uid = await client.parts.join("pi10")
        assert await client.error("DELETE", "/v1/nodes/pi1") == (400, "SWL-606")
        assert (await client.ask("GET", "/v1/nodes/pi1"))[1]["state"] != "revoked"
        status, removed = await client.ask("DELETE", f"/v1/nodes/{uid[:8]}")
        assert (status, removed["name"]) == (200, "pi10")


async def test_a_device_that_was_away_for_too_long_is_told_of_and_let_back(tmp_path, monkeypatch) -> None:
    async with api(tmp_path, planning=False) as client:
        await client.parts.join("pi", state=NodeState.DOWN)
        now_ms = client.parts.clock.wall_ms() + 92 * 86_400_000
        monkeypatch.setattr(client.parts.clock, "wall_ms", lambda: now_ms)
        shown = (await client.ask("GET", "/v1/nodes/pi"))[1]
        assert "stratoswarm nodes readmit pi" in shown["next_step"]
        status, shown = await client.ask("POST", "/v1/nodes/pi/readmit", {"allow": ["docker"]})
        assert (status, shown["capabilities"]) == (200, ["docker"])
        assert await client.error("POST", "/v1/nodes/pi/readmit", {"allow": ["no-root"]}) == (400, "SWL-608")
        status, shown = await client.ask("POST", "/v1/nodes/pi/readmit", {})
        assert (status, "readmit" in shown["next_step"]) == (200, False)


async def test_a_token_is_shown_with_its_limits_and_revoked_with_its_nodes(tmp_path) -> None:
    async with api(tmp_path) as client:
        await client.parts.join("pi")
        _, shown = await client.ask("GET", "/v1/tokens/aa")
        assert (shown["state"], shown["uses"], shown["allow"]) == ("usable", 1, ["docker"])
        assert [one["name"] for one in shown["nodes"]] == ["pi"]
        _, shown = await client.ask("POST", "/v1/tokens/aa/revoke", {"cascade": True})
        assert shown["state"] == "revoked"
        assert [one["state"] for one in shown["nodes"]] == ["revoked"]
        assert await client.error("GET", "/v1/tokens/bb") == (404, "SWL-604")


async def test_labels_are_set_and_removed(tmp_path) -> None:
    async with api(tmp_path) as client:
        await client.parts.join("pi")
        _, shown = await client.ask("PATCH", "/v1/nodes/pi/labels", {"labels": {"a": "1", "b": "2"}})
        assert shown["labels"] == {"a": "1", "b": "2"}
        _, shown = await client.ask("PATCH", "/v1/nodes/pi/labels", {"labels": {"a": None}})
        assert shown["labels"] == {"b": "2"}


async def test_the_audit_log_is_shown_and_verified(tmp_path) -> None:
    async with api(tmp_path) as client:
        await client.parts.join("pi", state=NodeState.READY)
        secret = {**WORK, "env": {"PASSWORD": "canary"}}
        await client.ask("POST", "/v1/workloads", secret)
        _, shown = await client.ask("GET", "/v1/audit?all=true")
        assert shown["intact"] is True
        assert "canary" not in json.dumps(shown)
        (submitted,) = [one for one in shown["items"] if one["action"] == "submit-workload"]
        assert (submitted["subject"], submitted["actor"]) == ("work", f"uid:{os.geteuid()}")
        assert "sleep 1" in submitted["detail"]
        _, page = await client.ask("GET", f"/v1/audit?limit=1&before={submitted['sequence']}&verify=false")
        assert len(page["items"]) == 1
        assert page["intact"] is None


# ---- output


@contextlib.asynccontextmanager
async def running(tmp_path):
    async with api(tmp_path) as client:
        await client.parts.join("pi")
        _, made = await client.ask("POST", "/v1/workloads", WORK)
        name = f"{made['workload_id']}.0.1"
        await client.parts.until(lambda: name in client.parts.cluster.assignments)
        client.name = name
        yield client


async def test_output_comes_as_text(tmp_path) -> None:
    async with running(tmp_path) as client:
        client.nodes.written = [b"one\n", b"\xff\x00two\n"]
        status, text = await client.ask("GET", "/v1/workloads/work/logs?tail=7")
        assert (status, text) == (200, b"one\n\xff\x00two\n")
        assert client.nodes.asked == (client.name, Range(tail=7), False)
        assert client.nodes.closed == 1


async def test_no_output_is_an_empty_text(tmp_path) -> None:
    async with running(tmp_path) as client:
        assert await client.ask("GET", "/v1/workloads/work/logs") == (200, b"")


async def test_a_node_that_is_away_is_an_error_with_its_name(tmp_path) -> None:
    async with running(tmp_path) as client:
        client.nodes.broken = "the node is not connected"
        status, body = await client.ask("GET", "/v1/workloads/work/logs")
        assert (status, body["error"]["code"]) == (409, "SWL-509")
        assert "from the node pi: the node is not connected" in body["error"]["what"]


@pytest.mark.parametrize("code", ["SWL-513", "SWL-504"])
async def test_output_that_is_gone_is_an_error_and_no_empty_text(tmp_path, code) -> None:
    async with running(tmp_path) as client:
        client.nodes.broken, client.nodes.code = "it is not here", code
        assert await client.error("GET", "/v1/workloads/work/logs") == (409, "SWL-509")
        await client.parts.observe(client.name, AssignmentState.SUCCEEDED)
        status, body = await client.ask("GET", "/v1/workloads/work/logs")
        assert (status, body["error"]["code"]) == (404, "SWL-513")
        assert "the logs of work are gone: the agent on pi kept them in memory" in body["error"]["what"]


async def test_what_could_not_be_started_has_an_empty_output(tmp_path) -> None:
    async with running(tmp_path) as client:
        client.nodes.broken, client.nodes.code = "it is not here", "SWL-513"
        await client.parts.observe(client.name, AssignmentState.FAILED, reason="SWL-502: no such image")
        assert await client.ask("GET", "/v1/workloads/work/logs") == (200, b"")


async def test_all_replicas_are_told_by_lines_and_only_those_of_the_workload(tmp_path) -> None:
    async with running(tmp_path) as client:
        client.parts.cluster.put_agent(client.parts.cluster.assignments[client.name].node_uid, AGENT)
        client.nodes.written = [b"0.1 5 o one\n7.1 6 o not its own\n0.1 0 s \n- 0 s \n"]
        status, text = await client.ask("GET", "/v1/workloads/work/lines?tail=7&since=3")
        assert (status, text) == (200, b"0.1 5 o one\n")
        assert client.nodes.asked == (client.name.removesuffix(".0.1"), Range(tail=7, since_ms=3), True)


async def test_lines_say_which_output_is_gone(tmp_path) -> None:
    async with running(tmp_path) as client:
        client.nodes.broken, client.nodes.code = "it is not here", "SWL-513"
        await client.parts.observe(client.name, AssignmentState.SUCCEEDED)
        assert await client.error("GET", "/v1/workloads/work/lines") == (404, "SWL-513")
        client.nodes.code = ""
        assert await client.error("GET", "/v1/workloads/work/lines") == (409, "SWL-509")


async def test_a_replica_that_does_not_exist_is_refused(tmp_path) -> None:
    async with running(tmp_path) as client:
        assert await client.error("GET", "/v1/workloads/work/logs?replica=1") == (400, "SWL-608")


async def test_a_reader_that_hangs_up_frees_its_stream(tmp_path) -> None:
    async with running(tmp_path) as client:
        client.nodes.written = [b"one\n"]
        reader, writer = await asyncio.open_unix_connection(client.path)
        writer.write(b"GET /v1/workloads/work/logs?follow=true HTTP/1.1\r\nHost: x\r\n\r\n")
        await reader.readuntil(b"one\n")
        assert (client.nodes.opened, client.nodes.closed) == (1, 0)
        writer.close()
        await client.parts.until(lambda: client.nodes.closed == 1)


async def test_a_stream_that_breaks_says_so_behind_a_mark(tmp_path) -> None:
    async with running(tmp_path) as client:
        client.nodes.written = [b"one\n"]
        url = "http://x/v1/workloads/work/logs?follow=true"
        async with client._session.get(url) as response:
            assert await response.content.readany() == b"one\n"
            client.nodes.stream.end(BrokenStreamError("the connection to it ended"))
            before, mark, failure = (await response.content.read()).partition(
                response.headers["Failure-Mark"].encode()
            )
            assert (before, len(mark)) == (b"", 32)
            assert json.loads(failure)["error"]["code"] == "SWL-509"


async def test_stopping_leaves_followers_at_once_and_lets_them_know_that_it_was_not_the_end(tmp_path) -> None:
    async with inside(tmp_path) as parts:
        nodes = Nodes()
        nodes.written = [b"one\n"]
        services = services_of(parts, nodes, QuietMesh())
        path = str(tmp_path / "admin.sock")
        async with (
            server.served(services, path),
            aiohttp.ClientSession(connector=aiohttp.UnixConnector(path)) as session,
        ):
            client = Client(session, parts, nodes, path)
            await parts.join("pi")
            await client.ask("POST", "/v1/workloads", WORK)
            await parts.until(lambda: bool(parts.cluster.assignments))
            async with session.get("http://x/v1/workloads/work/logs?follow=true") as response:
                assert await response.content.readany() == b"one\n"
                services.stopping.set()
                with pytest.raises(aiohttp.ClientPayloadError):
                    await response.content.read()
        assert not Path(path).exists()


async def test_a_socket_left_by_a_killed_coordinator_is_replaced_and_a_file_is_not(tmp_path) -> None:
    path = tmp_path / "admin.sock"
    with socket.socket(socket.AF_UNIX) as dead:
        dead.bind(str(path))
    async with api(tmp_path) as client:
        assert (await client.ask("GET", "/v1/cluster"))[0] == 200
    path.write_text("precious")
    with pytest.raises(BaseExceptionGroup) as caught:
        async with api(tmp_path):
            pass
    assert caught.group_contains(StateError, match="SWL-301")
    assert path.read_text() == "precious"


async def test_a_workload_of_the_coordinators_own_user_may_do_nothing(tmp_path, monkeypatch) -> None:
    """An agent that is not root runs workloads as its own user, who may run the coordinator too."""
    workload = Caller(4242, os.geteuid(), confined=True)
    monkeypatch.setattr(connection_origins, "judge", lambda _connection: workload)
    async with api(tmp_path) as client:
        for route in ROUTES:
            path = named(route, "x")
            assert (await client.ask(route.method, path))[0] == 403, path


def test_nothing_takes_an_empty_body_only() -> None:
    assert msgspec.json.decode(b"{}", type=Nothing) == Nothing()


# ---- the mesh


def seen(node_uid: str, state: str, *, udp: bool = True) -> MeshView:
    return MeshView(node_uid, state, "members", 1500, "10.0.0.7:7946", udp, 2500)  # type: ignore[arg-type]


async def test_a_node_shows_what_its_peers_say_beside_its_lease(tmp_path) -> None:
    mesh = QuietMesh()
    async with api(tmp_path, mesh=mesh) as client:
        node = await client.parts.join("pi")
        _, before = await client.ask("GET", "/v1/nodes/pi")
        assert before["mesh"] is None
        mesh.known = {node: seen(node, "alive")}
        _, after = await client.ask("GET", "/v1/nodes/pi")
        assert after["mesh"]["rtt_ms"] == 2.5
        assert after["state"] == before["state"], "gossip is advice (G5)"


async def test_events_are_shown_after_a_number_and_told_once(tmp_path) -> None:
    mesh = QuietMesh()
    async with api(tmp_path, mesh=mesh) as client:
        node = await client.parts.join("pi")
        for number in range(5):
            mesh.happenings.add(1000 + number, "gossip", "suspect", node, "members do not reach it")
        _, page = await client.ask("GET", "/v1/events?limit=2")
        assert [one["sequence"] for one in page["items"]] == [4, 5]
        assert {one["node"] for one in page["items"]} == {"pi"}
        _, rest = await client.ask("GET", "/v1/events?after=3")
        assert [one["sequence"] for one in rest["items"]] == [4, 5]
        assert (await client.ask("POST", "/v1/events", {"text": "hello"}, key="k1"))[0] == 200
        assert mesh.told == ["hello"]
        assert (await client.error("POST", "/v1/events", {"text": "\N{SNOWMAN}" * 300}, key="k2"))[
            1
        ] == "SWL-617"
        assert (await client.error("POST", "/v1/events", {"text": ""}, key="k3"))[1] == "SWL-608"


async def test_a_round_trip_is_asked_of_the_node(tmp_path) -> None:
    mesh = QuietMesh()
    async with api(tmp_path, mesh=mesh) as client:
        await client.parts.join("pi")
        await client.parts.join("nas")
        assert await client.error("GET", "/v1/nodes/pi/rtt/nas") == (503, "SWL-616")
        mesh.answer = MeshMeasured(1, "alive", 1250)
        _, found = await client.ask("GET", "/v1/nodes/pi/rtt/nas")
        assert (found["node"], found["to"], found["state"], found["rtt_ms"]) == ("pi", "nas", "alive", 1.25)
        mesh.answer = MeshMeasured(1, "", 0)
        _, unknown = await client.ask("GET", "/v1/nodes/pi/rtt/nas")
        assert (unknown["state"], unknown["rtt_ms"]) == (None, None)
        assert (await client.error("GET", "/v1/nodes/pi/rtt/nobody"))[1] == "SWL-605"


async def test_a_replica_on_a_crowded_node_is_moved_when_it_is_asked_for(tmp_path) -> None:
    async with api(tmp_path) as client:
        await client.parts.join("one")
        cluster = client.parts.cluster
        for name in ("a", "b"):
            await client.ask("POST", "/v1/workloads", {**WORK, "name": name})
        await client.parts.until(lambda: len(cluster.assignments) == 2)
        for name in list(cluster.assignments):
            await client.parts.observe(name, AssignmentState.RUNNING)
        _, alone = await client.ask("POST", "/v1/workloads/a/rebalance")
        assert not alone["assignments"][0]["stop"]
        await client.parts.join("two")
        _, moved = await client.ask("POST", "/v1/workloads/a/rebalance")
        assert moved["assignments"][0]["stop"]
        await client.parts.observe(moved["assignments"][0]["assignment_id"], AssignmentState.STOPPED)
        await client.parts.until(lambda: len(cluster.assignments) == 3)
        _, now = await client.ask("GET", "/v1/workloads/a")
        assert now["assignments"][0]["node"] == "two"


async def test_a_request_that_waits_is_answered_with_the_change(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(workload_status, "HOLD_S", 3600)
    async with api(tmp_path, planning=False) as client:
        _, made = await client.ask("POST", "/v1/workloads", WORK)
        path = f"/v1/workloads/{made['workload_id']}"
        await client.parts.join("pi")
        waiting = asyncio.gather(*(client.ask("GET", f"{path}?wait={goal}") for goal in ("started", "ended")))
        assert (await client.ask("GET", path))[1]["state"] == "starting"
        await client.ask("POST", f"{path}/stop")
        assert [view["state"] for _, view in await waiting] == ["stopped", "stopped"]


async def test_a_request_waits_only_for_a_while_and_for_a_known_goal(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(workload_status, "HOLD_S", 0.01)
    async with api(tmp_path, planning=False) as client:
        _, made = await client.ask("POST", "/v1/workloads", WORK)
        path = f"/v1/workloads/{made['workload_id']}"
        assert (await client.ask("GET", f"{path}?wait=ended"))[1]["state"] == "starting"
        assert await client.error("GET", f"{path}?wait=ever") == (400, "SWL-608")
        assert (await client.ask("GET", "/v1/workloads/nothing?wait=ended"))[0] == 404
