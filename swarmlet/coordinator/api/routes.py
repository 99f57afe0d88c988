"""Lists every route of the admin API as data: deny by default (P1). A path without a row does not exist.

A test drives every row with every role and refuses a row without a role. The very same table serves other
machines, where roles come from tokens instead of the kernel.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Any, NamedTuple

from swarmlet.coordinator.api import (
    coordinator_updates,
    coordinators,
    live,
    login,
    namespaces,
    node_metrics,
    prometheus,
)
from swarmlet.coordinator.control import (
    changes,
    contents,
    exec_stream,
    folders,
    interpreters,
    lists,
    node_replacement,
    node_streams,
    node_updates,
    people,
    reads,
    scaling,
    secrets,
    transfers,
    usages,
    volumes,
)
from swarmlet.coordinator.control.access.roles import Role
from swarmlet.coordinator.control.call import Answer, Call, Nothing
from swarmlet.coordinator.control.deployments import deploy
from swarmlet.coordinator.control.images import pushed
from swarmlet.coordinator.control.listing import Listing
from swarmlet.coordinator.control.logs import node_lines, replica_text, workload_lines
from swarmlet.coordinator.control.paging import PAGES, VIEWS
from swarmlet.model import backups, requests
from swarmlet.model import people as accounts
from swarmlet.model.coordinator_updates import ProgramRequest
from swarmlet.model.coordinators import EnterRequest, LeadRequest, VoteRequest
from swarmlet.model.node_updates import NodeUpdateRequest
from swarmlet.model.objects import ObjectsRequest
from swarmlet.model.workload_requests import SubmitRequest

Handler = Callable[[Call], Awaitable[Answer | Listing[Any] | node_streams.Upgrade | live.Live]]

#: Methods that change nothing; every other one needs an Idempotency-Key (P3).
SAFE = frozenset({"GET"})


class Route(NamedTuple):
    """One row of the table.

    ``query`` names the accepted parameters; any other one is refused, as unknown fields are. ``exec`` marks a
    route into replicas, which needs a right of its own. ``part`` marks a route that is also for people who
    may use a part of the cluster: its handler has nothing but that part (``access/scopes.py``).
    """

    method: str
    path: str
    role: Role
    handler: Handler
    body: type[Any] | None = None
    query: frozenset[str] = frozenset()
    exec: bool = False
    part: bool = False


def _read(path: str, handler: Handler, *query: str, part: bool = False) -> Route:
    return Route("GET", path, Role.VIEWER, handler, query=frozenset(query), part=part)


def _enter(method: str, path: str, handler: Handler, body: type[Any] | None = None, *query: str) -> Route:
    return Route(method, path, Role.OPERATOR, handler, body, frozenset(query), exec=True, part=True)


_REMOVAL = frozenset({"block", "leave-volumes"})
_BEGUN = frozenset({"offset", "size"})
_ADMIN, _OPERATOR = Role.ADMIN, Role.OPERATOR

ROUTES: tuple[Route, ...] = (
    _read("/v1/cluster", reads.cluster, part=True),
    Route("GET", "/v1/metrics", Role.SCRAPER, prometheus.metrics),
    Route("GET", "/v1/targets", Role.SCRAPER, prometheus.targets),
    Route("POST", "/v1/cluster/pairing", _ADMIN, changes.set_pairing, requests.PairingRequest),
    Route("POST", "/v1/cluster/key", _ADMIN, secrets.turn_key, Nothing),
    _read("/v1/pairings", lists.pairings, *PAGES),
    Route("POST", "/v1/pairings/{ref}/approve", _ADMIN, changes.approve, requests.ApproveRequest),
    Route("POST", "/v1/pairings/{ref}/deny", _ADMIN, changes.deny, Nothing),
    _read("/v1/tokens", lists.tokens, *VIEWS),
    _read("/v1/tokens/{jti}", reads.token),
    Route("POST", "/v1/tokens", _ADMIN, node_replacement.mint, requests.MintRequest),
    Route("POST", "/v1/tokens/{jti}/revoke", _ADMIN, changes.revoke_token, requests.RevokeRequest),
    _read("/v1/nodes", lists.nodes, *VIEWS, "all", "where", part=True),
    _read("/v1/nodes/{ref}", reads.node, part=True),
    Route("DELETE", "/v1/nodes/{ref}", _ADMIN, changes.remove_node, Nothing, _REMOVAL),
    Route("POST", "/v1/nodes/{ref}/allow", _ADMIN, changes.allow_node, Nothing),
    Route("POST", "/v1/nodes/{ref}/readmit", _ADMIN, changes.readmit_node, requests.ReadmitRequest),
    Route("POST", "/v1/nodes/{ref}/rename", _ADMIN, node_replacement.rename_node, requests.RenameRequest),
    Route("PATCH", "/v1/nodes/{ref}/labels", _OPERATOR, changes.label_node, requests.LabelsRequest),
    Route(
        "POST",
        "/v1/nodes/{ref}/availability",
        _OPERATOR,
        changes.set_availability,
        requests.AvailabilityRequest,
    ),
    _read("/v1/nodes/{ref}/rtt/{other}", reads.round_trip),
    _read("/v1/nodes/{ref}/history", node_metrics.history, "span", part=True),
    _read("/v1/nodes/{ref}/lines", node_lines.lines, "follow", "tail", "since"),
    Route("GET", "/v1/nodes/{ref}/metrics", Role.SCRAPER, node_metrics.metrics),
    _read("/v1/agents/update", node_updates.status),
    Route("POST", "/v1/agents/update", _ADMIN, node_updates.start, NodeUpdateRequest),
    Route("POST", "/v1/agents/update/stop", _ADMIN, node_updates.stop, Nothing),
    Route("POST", "/v1/agents/update/retry", _ADMIN, node_updates.retry, Nothing),
    _read("/v1/coordinators", coordinators.coordinators),
    _read("/v1/coordinators/programs", coordinator_updates.programs),
    Route("POST", "/v1/coordinators/{name}/update", _ADMIN, coordinator_updates.update, ProgramRequest),
    Route("GET", "/v1/coordinators/copy", _ADMIN, coordinators.copy),
    Route("POST", "/v1/coordinators/group", _ADMIN, coordinators.prepare, Nothing),
    Route("POST", "/v1/coordinators/lead", _ADMIN, coordinators.lead, LeadRequest),
    Route("POST", "/v1/coordinators/votes", _ADMIN, coordinators.let_vote, VoteRequest),
    Route("POST", "/v1/coordinators", _ADMIN, coordinators.enter, EnterRequest),
    Route("DELETE", "/v1/coordinators/{name}", _ADMIN, coordinators.remove, Nothing, frozenset({"by"})),
    _read("/v1/events", lists.events, *PAGES),
    Route("POST", "/v1/events", _OPERATOR, changes.post_event, requests.EventRequest),
    _read("/v1/workloads", lists.workloads, *VIEWS, "all", part=True),
    _read("/v1/workloads/{ref}", reads.workload, part=True),
    _read("/v1/workloads/{ref}/logs", replica_text.logs, "follow", "tail", "replica", "previous", part=True),
    _read(
        "/v1/workloads/{ref}/lines",
        workload_lines.lines, "follow", "tail", "replica", "since", "parts", part=True,
    ),
    _enter("GET", "/v1/workloads/{ref}/port", node_streams.port, None, "port", "replica"),
    _read("/v1/stream", live.stream, "watch", part=True),
    _read("/v1/usage", usages.usage, part=True),
    _read("/v1/workloads/{ref}/usage", usages.usage, part=True),
    _enter("POST", "/v1/workloads/{ref}/exec", exec_stream.execute, requests.ExecRequest),
    _enter("POST", "/v1/workloads/{ref}/files", exec_stream.files, requests.FilesRequest),
    Route("POST", "/v1/workloads", _OPERATOR, changes.submit, SubmitRequest, part=True),
    Route("POST", "/v1/workloads/dry-run", _OPERATOR, deploy.try_workload, SubmitRequest, part=True),
    Route("POST", "/v1/deployments", _OPERATOR, deploy.deploy, requests.DeployRequest, part=True),
    Route("POST", "/v1/deployments/images", _OPERATOR, deploy.fetch, requests.DeployRequest, part=True),
    Route("GET", "/v1/namespaces/{name}/objects", _OPERATOR, namespaces.stored, None, frozenset({"prune"})),
    Route("POST", "/v1/namespaces/{name}/objects", _OPERATOR, namespaces.deploy, ObjectsRequest),
    Route("DELETE", "/v1/namespaces/{name}/objects", _OPERATOR, namespaces.prune, Nothing),
    Route("POST", "/v1/workloads/{ref}/scale", _OPERATOR, scaling.scale, requests.ScaleRequest, part=True),
    Route("POST", "/v1/workloads/{ref}/restart", _OPERATOR, scaling.restart, Nothing, part=True),
    Route("POST", "/v1/workloads/{ref}/update", _OPERATOR, scaling.steer, requests.SteerRequest, part=True),
    Route(
        "POST", "/v1/workloads/{ref}/migrate", _OPERATOR, scaling.migrate, requests.MigrateRequest, part=True
    ),
    Route("POST", "/v1/workloads/{ref}/trigger", _OPERATOR, scaling.trigger, Nothing, part=True),
    Route("POST", "/v1/workloads/{ref}/stop", _OPERATOR, changes.stop, Nothing, part=True),
    Route("POST", "/v1/workloads/{ref}/rebalance", _OPERATOR, scaling.rebalance, Nothing),
    Route("POST", "/v1/interpreters", _OPERATOR, interpreters.interpreters, SubmitRequest, part=True),
    _read("/v1/content/{digest}", contents.content, part=True),
    Route("PUT", "/v1/content/{digest}", _OPERATOR, contents.add, bytes, _BEGUN, part=True),
    _read("/v1/images", pushed.images),
    Route("POST", "/v1/images", _OPERATOR, pushed.push, requests.ImageRequest),
    Route("DELETE", "/v1/images/{name}", _OPERATOR, pushed.remove, Nothing),
    _read("/v1/volumes", volumes.volumes),
    _read("/v1/folders", folders.folders, part=True),
    Route(
        "DELETE", "/v1/nodes/{ref}/volumes/{workload}/{replica}/{name}", _OPERATOR, volumes.remove, Nothing
    ),
    _read("/v1/transfers", transfers.transfers),
    Route("POST", "/v1/moves", _OPERATOR, transfers.move, backups.MoveRequest),
    Route("GET", "/v1/backups/{ref}", _ADMIN, transfers.backup_plan),
    Route("POST", "/v1/backups/{ref}", _ADMIN, transfers.back_up, backups.BackupRequest),
    Route("POST", "/v1/backups/{ref}/export", _ADMIN, transfers.export, backups.ExportRequest),
    Route("POST", "/v1/backups/{ref}/done", _ADMIN, transfers.backed_up, backups.BackedUpRequest),
    Route("POST", "/v1/backups/{ref}/fetch", _ADMIN, transfers.fetch, backups.FetchRequest),
    Route("POST", "/v1/restores", _ADMIN, transfers.restore, backups.RestoreRequest),
    Route("POST", "/v1/nodes/{ref}/transfers/{name}", _ADMIN, transfers.receive, Nothing),
    Route("GET", "/v1/secrets", _ADMIN, secrets.secrets),
    Route("PUT", "/v1/secrets/{name}", _ADMIN, secrets.put, requests.SecretRequest),
    Route("DELETE", "/v1/secrets/{name}", _ADMIN, secrets.remove, Nothing),
    Route("GET", "/v1/me", Role.SCRAPER, people.me, part=True),
    Route("GET", "/v1/users", _ADMIN, people.users),
    Route("POST", "/v1/users", _ADMIN, people.add, accounts.UserRequest),
    Route("DELETE", "/v1/users/{name}", _ADMIN, people.remove, Nothing),
    Route("POST", "/v1/users/{name}/grant", _ADMIN, people.grant, accounts.GrantRequest),
    Route("POST", "/v1/users/{name}/credentials", _ADMIN, people.add_credential, accounts.CredentialRequest),
    Route("DELETE", "/v1/credentials/{id}", _ADMIN, people.revoke, Nothing),
    _read("/v1/audit", lists.audit, *PAGES, "before", "all", "verify"),
)  # fmt: skip

#: The certificate that verifies the port for other machines; the admin socket has this route too.
AUTHORITY = Route("GET", "/v1/ca", Role.NONE, login.authority, part=True)
#: Routes at the port for other machines for people who have no token yet.
BEFORE: tuple[Route, ...] = (
    AUTHORITY,
    Route("POST", "/v1/login", Role.NONE, login.login, accounts.LoginRequest, part=True),
)
