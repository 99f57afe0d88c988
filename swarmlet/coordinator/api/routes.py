"""Lists every route of the admin API as data: deny by default (P1). A path without a row does not exist.

A test drives every row with every role and refuses a row without a role. The very same table serves other
machines, where roles come from tokens instead of the kernel. ``openapi.py`` describes the table.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, Awaitable, Callable
from typing import Any, NamedTuple

import msgspec

from swarmlet.coordinator.api import live
from swarmlet.coordinator.api.handlers import (
    cluster,
    coordinators,
    deployments,
    namespaces,
    nodes,
    offsite,
    prometheus,
    receivers,
    secrets,
    tokens,
    uploads,
    users,
    volumes,
    workloads,
)
from swarmlet.coordinator.control.access.roles import Role
from swarmlet.coordinator.control.listing import Listing
from swarmlet.coordinator.control.workloads.streams import Upgrade
from swarmlet.coordinator.http.call import Call, Nothing
from swarmlet.model.backups import (
    BackedUpRequest,
    BackupList,
    BackupPlan,
    BackupRequest,
    ExportRequest,
    FetchRequest,
    FolderRestoreRequest,
    MoveRequest,
    RecoverRequest,
    RestoreOptions,
    RestorePlan,
    RestoreRequest,
    TransferList,
    UploadView,
)
from swarmlet.model.brief_views import NodeRow, Page, TokenRow, WorkloadRow
from swarmlet.model.coordinator_updates import PreparedView, ProgramList, ProgramRequest
from swarmlet.model.coordinators import CoordinatorList, EnteredView, EnterRequest, LeadRequest, VoteRequest
from swarmlet.model.deployment_view import DeploymentView
from swarmlet.model.folder_list import FolderList
from swarmlet.model.node_updates import NodeUpdateRequest, NodeUpdateView
from swarmlet.model.notifications import ReceiverList, ReceiverRequest, ReceiverView
from swarmlet.model.objects import ObjectList, ObjectsRequest
from swarmlet.model.offsite import DownloadRequest, OffsiteRequest, OffsiteView
from swarmlet.model.pasted_file import FileView, PastedFile, TranslationView
from swarmlet.model.people import (
    ApiPortRequest,
    ApiPortView,
    CredentialRequest,
    CredentialView,
    GrantRequest,
    LoginRequest,
    LoginView,
    MeView,
    UserList,
    UserRequest,
    UserView,
)
from swarmlet.model.problems import ProblemList
from swarmlet.model.requests import (
    ApproveRequest,
    AttachRequest,
    AvailabilityRequest,
    DeployRequest,
    EventRequest,
    ExecRequest,
    FilesRequest,
    ImageRequest,
    LabelsRequest,
    MigrateRequest,
    MintRequest,
    OneOffRequest,
    OutputsRequest,
    PairingRequest,
    ReadmitRequest,
    RenameRequest,
    RevokeRequest,
    ScaleRequest,
    SecretRequest,
    SteerRequest,
)
from swarmlet.model.responses import View
from swarmlet.model.uploads import (
    ContentView,
    ImageList,
    ImageView,
    InterpreterList,
    KeyView,
    SecretList,
    SecretView,
)
from swarmlet.model.usage import HistoryView, UsageList
from swarmlet.model.versions import RollbackRequest, VersionList
from swarmlet.model.views import (
    AuditList,
    ClusterView,
    DomainList,
    EventList,
    MintedView,
    NodeList,
    NodeView,
    PairingList,
    PairingView,
    RenamedView,
    RoundTripView,
    TokenList,
    TokenView,
    WorkloadList,
    WorkloadView,
)
from swarmlet.model.volume_list import VolumeList
from swarmlet.model.workload_requests import SubmitRequest

Handler = Callable[
    [Call[Any]],
    Awaitable[
        View | msgspec.Raw | AsyncGenerator[bytes, None] | Listing[Any] | Upgrade | live.Live | live.Shell
    ],
]

#: Methods that change nothing; every other one needs an Idempotency-Key (P3).
SAFE = frozenset({"GET"})
#: The longest idempotency key, in characters.
MAX_KEY = 128


class Route(NamedTuple):
    """One row of the table.

    Attributes:
        method: The method of HTTP.
        path: The path, with its parameters in braces.
        role: The least role of a sender.
        handler: Reads the request, and calls an operation.
        summary: What the route does; the packed programs have no docstrings to take it from.
        response: The type of the answer in JSON; ``bytes`` for text, or ``Upgrade``, ``Live``, ``Shell``.
        body: The type of the request in JSON; ``bytes`` for an upload.
        query: The accepted parameters; any other one is refused, as unknown fields are.
        exec: Whether the route leads into replicas, which needs a right of its own.
        part: Whether the route is also for people who may use a part of the cluster: its operation has
            nothing but that part (``access/scopes.py``).
    """

    method: str
    path: str
    role: Role
    handler: Handler
    summary: str
    response: Any
    body: type[Any] | None = None
    query: tuple[str, ...] = ()
    exec: bool = False
    part: bool = False


_ADMIN, _OPERATOR, _VIEWER, _SCRAPER = Role.ADMIN, Role.OPERATOR, Role.VIEWER, Role.SCRAPER

ROUTES: tuple[Route, ...] = (
    Route("GET", "/v1/cluster", _VIEWER, cluster.status,
          "Show the cluster", ClusterView, part=True),
    Route("GET", "/v1/problems", _VIEWER, cluster.list_problems,
          "List what is wrong, by cause", ProblemList, query=("all",), part=True),
    Route("POST", "/v1/problems/{id}/dismissal", _OPERATOR, cluster.dismiss_problem,
          "Dismiss a problem until it happens again", ProblemList, Nothing),
    Route("DELETE", "/v1/problems/{id}/dismissal", _OPERATOR, cluster.restore_problem,
          "Show a dismissed problem again", ProblemList, Nothing),
    Route("GET", "/v1/receivers", _ADMIN, receivers.listing,
          "List the receivers of notifications", ReceiverList),
    Route("PUT", "/v1/receivers/{name}", _ADMIN, receivers.put,
          "Add or replace a receiver of notifications", ReceiverView, ReceiverRequest),
    Route("DELETE", "/v1/receivers/{name}", _ADMIN, receivers.remove,
          "Remove a receiver of notifications", ReceiverList, Nothing),
    Route("POST", "/v1/receivers/{name}/trial", _ADMIN, receivers.send_trial,
          "Send a receiver a trial", ReceiverView, Nothing),
    Route("GET", "/v1/openapi.json", _VIEWER, cluster.description,
          "Describe this API", dict[str, Any], part=True),
    Route("GET", "/v1/metrics", _SCRAPER, prometheus.metrics,
          "Read the cluster's metrics for Prometheus", bytes),
    Route("GET", "/v1/targets", _SCRAPER, prometheus.targets,
          "List the nodes as targets for Prometheus", list[prometheus.Target]),
    Route("POST", "/v1/cluster/pairing", _ADMIN, cluster.set_pairing,
          "Let devices without a token ask to join, or not", ClusterView, PairingRequest),
    Route("POST", "/v1/cluster/api", _ADMIN, cluster.set_api,
          "Open or close the port for other machines", ApiPortView, ApiPortRequest),
    Route("POST", "/v1/cluster/key", _ADMIN, cluster.rotate_key,
          "Seal with a new key from now on", KeyView, Nothing),
    Route("GET", "/v1/pairings", _VIEWER, tokens.waiting,
          "List the devices that wait for approval", PairingList, query=("after", "limit")),
    Route("POST", "/v1/pairings/{ref}/approve", _ADMIN, tokens.approve,
          "Let a device join that waits", PairingView, ApproveRequest),
    Route("POST", "/v1/pairings/{ref}/deny", _ADMIN, tokens.deny,
          "Refuse a device that waits", PairingView, Nothing),
    Route("GET", "/v1/tokens", _VIEWER, tokens.listing,
          "List the join tokens", TokenList | Page[TokenRow], query=("after", "limit", "view")),
    Route("GET", "/v1/tokens/{jti}", _VIEWER, tokens.get,
          "Show a join token", TokenView),
    Route("POST", "/v1/tokens", _ADMIN, tokens.mint,
          "Sign a join token", MintedView, MintRequest),
    Route("POST", "/v1/tokens/{jti}/revoke", _ADMIN, tokens.revoke,
          "Revoke a join token", TokenView, RevokeRequest),
    Route("GET", "/v1/nodes", _VIEWER, nodes.listing,
          "List the nodes", NodeList | Page[NodeRow],
          query=("after", "limit", "view", "all", "where"), part=True),
    Route("GET", "/v1/nodes/{ref}", _VIEWER, nodes.get,
          "Show a node", NodeView, part=True),
    Route("DELETE", "/v1/nodes/{ref}", _ADMIN, nodes.remove,
          "Remove a node", NodeView, Nothing, query=("block", "leave-volumes")),
    Route("POST", "/v1/nodes/{ref}/allow", _ADMIN, nodes.allow,
          "Let the hardware of a removed node join again", NodeView, Nothing),
    Route("POST", "/v1/nodes/{ref}/readmit", _ADMIN, nodes.readmit,
          "Let a node renew its expired certificate", NodeView, ReadmitRequest),
    Route("POST", "/v1/nodes/{ref}/rename", _ADMIN, nodes.rename,
          "Rename a node", RenamedView, RenameRequest),
    Route("PATCH", "/v1/nodes/{ref}/labels", _OPERATOR, nodes.label,
          "Set and remove labels of a node", NodeView, LabelsRequest),
    Route("POST", "/v1/nodes/{ref}/availability", _OPERATOR, nodes.set_availability,
          "Cordon, drain or activate a node", NodeView, AvailabilityRequest),
    Route("GET", "/v1/nodes/{ref}/rtt/{other}", _VIEWER, nodes.round_trip,
          "Measure the round-trip time between two nodes", RoundTripView),
    Route("GET", "/v1/nodes/{ref}/history", _VIEWER, nodes.history,
          "Read a node's past measurements", HistoryView, query=("span",), part=True),
    Route("GET", "/v1/nodes/{ref}/lines", _VIEWER, nodes.lines,
          "Read the log of a node's agent", bytes, query=("follow", "tail", "since")),
    Route("GET", "/v1/nodes/{ref}/metrics", _SCRAPER, nodes.metrics,
          "Read a node's metrics for Prometheus", bytes),
    Route("GET", "/v1/agents/update", _VIEWER, nodes.update_status,
          "Show the update of agents", NodeUpdateView),
    Route("POST", "/v1/agents/update", _ADMIN, nodes.start_update,
          "Begin an update of agents", NodeUpdateView, NodeUpdateRequest),
    Route("POST", "/v1/agents/update/stop", _ADMIN, nodes.stop_update,
          "Stop the update of agents", NodeUpdateView, Nothing),
    Route("POST", "/v1/agents/update/retry", _ADMIN, nodes.retry_update,
          "Retry the update of agents", NodeUpdateView, Nothing),
    Route("GET", "/v1/coordinators", _VIEWER, coordinators.listing,
          "List the coordinators", CoordinatorList),
    Route("GET", "/v1/coordinators/programs", _VIEWER, coordinators.programs,
          "List the versions of the coordinators", ProgramList),
    Route("POST", "/v1/coordinators/{name}/update", _ADMIN, coordinators.update,
          "Give a coordinator another version", PreparedView, ProgramRequest),
    Route("GET", "/v1/coordinators/copy", _ADMIN, coordinators.copy,
          "Fetch a backup for a new coordinator", bytes),
    Route("POST", "/v1/coordinators/group", _ADMIN, coordinators.prepare,
          "Prepare this coordinator for others", CoordinatorList, Nothing),
    Route("POST", "/v1/coordinators/lead", _ADMIN, coordinators.lead,
          "Let another coordinator lead", CoordinatorList, LeadRequest),
    Route("POST", "/v1/coordinators/votes", _ADMIN, coordinators.let_vote,
          "Let a node vote", CoordinatorList, VoteRequest),
    Route("POST", "/v1/coordinators", _ADMIN, coordinators.enter,
          "Add a coordinator", EnteredView, EnterRequest),
    Route("DELETE", "/v1/coordinators/{name}", _ADMIN, coordinators.remove,
          "Remove a coordinator, or a node's vote", CoordinatorList, Nothing, query=("by",)),
    Route("GET", "/v1/events", _VIEWER, cluster.list_events,
          "List the events of nodes, and with `work` those of workloads", EventList,
          query=("after", "limit", "work")),
    Route("POST", "/v1/events", _OPERATOR, cluster.broadcast,
          "Send a text to every node", EventList, EventRequest),
    Route("GET", "/v1/workloads", _VIEWER, workloads.listing,
          "List the workloads", WorkloadList | Page[WorkloadRow],
          query=("after", "limit", "view", "all"), part=True),
    Route("GET", "/v1/workloads/{ref}", _VIEWER, workloads.get,
          "Show a workload", WorkloadView, query=("wait",), part=True),
    Route("GET", "/v1/workloads/{ref}/logs", _VIEWER, workloads.logs,
          "Read the output of one replica", bytes,
          query=("follow", "tail", "replica", "previous"), part=True),
    Route("GET", "/v1/workloads/{ref}/lines", _VIEWER, workloads.lines,
          "Read the output of all replicas, with times", bytes,
          query=("follow", "tail", "replica", "since", "parts"), part=True),
    Route("GET", "/v1/workloads/{ref}/port", _OPERATOR, workloads.port,
          "Connect to a port of a replica", Upgrade, query=("port", "replica"), exec=True, part=True),
    Route("GET", "/v1/workloads/{ref}/worker", _OPERATOR, workloads.worker,
          "Connect to a replica of your own workload with a lease", Upgrade, query=("replica",), part=True),
    Route("POST", "/v1/workloads/{ref}/renew", _OPERATOR, workloads.renew,
          "Renew the lease of your own workload", WorkloadView, Nothing, part=True),
    Route("GET", "/v1/stream", _VIEWER, live.stream,
          "Watch lists and output for changes", live.Live, query=("watch",), part=True),
    Route("GET", "/v1/usage", _VIEWER, workloads.all_usage,
          "Measure the usage of all replicas", UsageList, part=True),
    Route("GET", "/v1/workloads/{ref}/usage", _VIEWER, workloads.usage,
          "Measure the usage of a workload's replicas", UsageList, part=True),
    Route("POST", "/v1/workloads/{ref}/exec", _OPERATOR, workloads.execute,
          "Run a command in a replica", Upgrade, ExecRequest, exec=True, part=True),
    Route("GET", "/v1/workloads/{ref}/shell", _OPERATOR, live.shell,
          "Open a shell in a replica, for a browser", live.Shell, query=("replica",), exec=True, part=True),
    Route("POST", "/v1/workloads/{ref}/one-off", _OPERATOR, workloads.one_off,
          "Create a task that runs one command like a service", WorkloadView, OneOffRequest,
          exec=True, part=True),
    Route("POST", "/v1/workloads/{ref}/attach", _OPERATOR, workloads.attach,
          "Start such a task, and connect to it", Upgrade, AttachRequest, exec=True, part=True),
    Route("POST", "/v1/workloads/{ref}/files", _OPERATOR, workloads.files,
          "Copy files into a replica or out of it", Upgrade, FilesRequest, exec=True, part=True),
    Route("POST", "/v1/workloads/{ref}/outputs", _OPERATOR, workloads.download,
          "Copy outputs of an ended task", Upgrade, OutputsRequest, part=True),
    Route("POST", "/v1/workloads", _OPERATOR, workloads.submit,
          "Create a workload", WorkloadView, SubmitRequest, part=True),
    Route("POST", "/v1/workloads/dry-run", _OPERATOR, deployments.try_workload,
          "Show where a workload would run", DeploymentView, SubmitRequest, part=True),
    Route("POST", "/v1/deployments", _OPERATOR, deployments.apply,
          "Deploy the workloads of an application", DeploymentView, DeployRequest, part=True),
    Route("POST", "/v1/deployments/copies", _ADMIN, deployments.apply_with_copies,
          "Copy volumes into shared folders, and then deploy", TransferList, DeployRequest),
    Route("POST", "/v1/applications/{name}/start", _OPERATOR, deployments.start,
          "Start a stopped application again", DeploymentView, Nothing, part=True),
    Route("DELETE", "/v1/applications/{name}", _OPERATOR, deployments.remove,
          "Remove an application; its volumes stay", DeploymentView, Nothing, part=True),
    Route("POST", "/v1/deployments/translation", _OPERATOR, deployments.translate,
          "Turn a pasted file or docker run into a request", TranslationView, PastedFile,
          part=True),
    Route("POST", "/v1/deployments/images", _OPERATOR, deployments.fetch_images,
          "Let nodes fetch the images of a deployment", bytes, DeployRequest, part=True),
    Route("GET", "/v1/namespaces/{name}/objects", _OPERATOR, namespaces.stored,
          "List the Kubernetes objects that pods can use", ObjectList, query=("prune",)),
    Route("POST", "/v1/namespaces/{name}/objects", _OPERATOR, namespaces.deploy,
          "Store Kubernetes objects, and deploy their workloads", DeploymentView, ObjectsRequest),
    Route("DELETE", "/v1/namespaces/{name}/objects", _OPERATOR, namespaces.prune,
          "Remove the Kubernetes objects of an application", ObjectList, Nothing),
    Route("POST", "/v1/workloads/{ref}/scale", _OPERATOR, workloads.scale,
          "Set the number of replicas", WorkloadView, ScaleRequest, part=True),
    Route("POST", "/v1/workloads/{ref}/restart", _OPERATOR, workloads.restart,
          "Exchange every replica for a new one", WorkloadView, Nothing, part=True),
    Route("POST", "/v1/workloads/{ref}/update", _OPERATOR, workloads.steer,
          "Pause, resume or revert an update", WorkloadView, SteerRequest, part=True),
    Route("GET", "/v1/workloads/{ref}/versions", _VIEWER, workloads.list_versions,
          "List the last versions of a workload", VersionList, part=True),
    Route("POST", "/v1/workloads/{ref}/rollback", _OPERATOR, workloads.roll_back,
          "Deploy an earlier version again", WorkloadView, RollbackRequest, part=True),
    Route("GET", "/v1/workloads/{ref}/file", _OPERATOR, deployments.file_of,
          "Show a file in which a workload can be changed", FileView, part=True),
    Route("PUT", "/v1/workloads/{ref}/file", _OPERATOR, deployments.keep_file,
          "Keep the text that a workload was deployed from", View, PastedFile),
    Route("POST", "/v1/workloads/{ref}/migrate", _OPERATOR, workloads.migrate,
          "Move a replica to another node", WorkloadView, MigrateRequest, part=True),
    Route("POST", "/v1/workloads/{ref}/trigger", _OPERATOR, workloads.trigger,
          "Run a scheduled or ended workload now", WorkloadView, Nothing, part=True),
    Route("POST", "/v1/workloads/{ref}/retry", _OPERATOR, workloads.retry,
          "Run the failed tasks of a batch again", WorkloadView, Nothing, part=True),
    Route("POST", "/v1/workloads/{ref}/stop", _OPERATOR, workloads.stop,
          "Stop a workload", WorkloadView, Nothing, part=True),
    Route("POST", "/v1/workloads/{ref}/rebalance", _OPERATOR, workloads.rebalance,
          "Move one replica if another node suits it better", WorkloadView, Nothing),
    Route("POST", "/v1/interpreters", _OPERATOR, workloads.list_interpreters,
          "List the Pythons that a workload may get", InterpreterList, SubmitRequest, part=True),
    Route("GET", "/v1/content/{digest}", _VIEWER, uploads.progress,
          "Show how much of a file is uploaded", ContentView, part=True),
    Route("PUT", "/v1/content/{digest}", _OPERATOR, uploads.add,
          "Upload a part of a file", ContentView, bytes, query=("offset", "size"), part=True),
    Route("GET", "/v1/domains", _VIEWER, cluster.list_domains,
          "List the domains, with their certificates and their proxy", DomainList),
    Route("GET", "/v1/images", _VIEWER, uploads.list_images,
          "List the pushed images", ImageList),
    Route("POST", "/v1/images", _OPERATOR, uploads.push_image,
          "Name an uploaded image", ImageView, ImageRequest),
    Route("DELETE", "/v1/images/{name}", _OPERATOR, uploads.remove_image,
          "Remove a pushed image", ImageView, Nothing),
    Route("GET", "/v1/volumes", _VIEWER, volumes.listing,
          "List the volumes", VolumeList),
    Route("GET", "/v1/folders", _VIEWER, volumes.list_folders,
          "List the folders that nodes lend", FolderList, part=True),
    Route("GET", "/v1/folders/{ref}/backups", _ADMIN, volumes.list_backups,
          "List the backups in a lent folder", BackupList, query=("node",)),
    Route("DELETE", "/v1/nodes/{ref}/volumes/{workload}/{replica}/{name}", _OPERATOR, volumes.remove,
          "Remove a volume", VolumeList, Nothing),
    Route("GET", "/v1/transfers", _VIEWER, volumes.list_transfers,
          "List backups, restores and moves", TransferList),
    Route("DELETE", "/v1/transfers/{name}", _ADMIN, volumes.cancel,
          "Cancel a backup, a restore or a recovery", TransferList, Nothing),
    Route("POST", "/v1/moves", _OPERATOR, volumes.move,
          "Move work with its volumes", TransferList, MoveRequest),
    Route("GET", "/v1/backups/{ref}", _ADMIN, volumes.backup_plan,
          "Show who sends the parts of a backup", BackupPlan),
    Route("POST", "/v1/backups/{ref}", _ADMIN, volumes.back_up,
          "Back an application up into a lent folder", TransferList, BackupRequest),
    Route("POST", "/v1/backups/{ref}/export", _ADMIN, volumes.export,
          "Receive one part of a backup", Upgrade, ExportRequest),
    Route("POST", "/v1/backups/{ref}/done", _ADMIN, volumes.backed_up,
          "Record that a backup is whole", TransferList, BackedUpRequest),
    Route("POST", "/v1/backups/{ref}/fetch", _ADMIN, volumes.fetch,
          "Receive a backup from a lent folder", Upgrade, FetchRequest),
    Route("POST", "/v1/backups/{ref}/restore", _ADMIN, volumes.restore_from_folder,
          "Restore a backup of a lent folder", TransferList, FolderRestoreRequest),
    Route("POST", "/v1/restores", _ADMIN, volumes.restore,
          "Plan or begin a restore", RestorePlan | TransferList, RestoreRequest),
    Route("PUT", "/v1/restores/uploads/{name}", _ADMIN, volumes.upload,
          "Upload a part of a backup", UploadView, bytes, query=("offset", "size")),
    Route("POST", "/v1/restores/uploads/{name}", _ADMIN, volumes.restore_upload,
          "Restore the uploaded backup", TransferList, RestoreOptions),
    Route("POST", "/v1/nodes/{ref}/recover", _ADMIN, volumes.recover,
          "Restore the applications of a lost node", TransferList, RecoverRequest),
    Route("GET", "/v1/offsite", _ADMIN, offsite.status,
          "Show where backups are copied off site", OffsiteView),
    Route("POST", "/v1/offsite", _ADMIN, offsite.turn_on,
          "Copy backups off site from now on", OffsiteView, OffsiteRequest),
    Route("DELETE", "/v1/offsite", _ADMIN, offsite.turn_off,
          "Stop copying backups off site", OffsiteView, Nothing),
    Route("POST", "/v1/offsite/repository", _ADMIN, offsite.prepare,
          "Create the task that opens or creates the repository", WorkloadView, OffsiteRequest),
    Route("POST", "/v1/offsite/downloads", _ADMIN, offsite.download,
          "Create the task that brings a backup back from off site", WorkloadView, DownloadRequest),
    Route("POST", "/v1/nodes/{ref}/transfers/{name}", _ADMIN, volumes.receive,
          "Send the volumes of a restore to a node", Upgrade, Nothing),
    Route("GET", "/v1/secrets", _ADMIN, secrets.listing,
          "List the names of secrets", SecretList),
    Route("PUT", "/v1/secrets/{name}", _ADMIN, secrets.put,
          "Set a secret", SecretView, SecretRequest),
    Route("DELETE", "/v1/secrets/{name}", _ADMIN, secrets.remove,
          "Remove a secret", SecretView, Nothing),
    Route("GET", "/v1/me", _SCRAPER, users.me,
          "Show the sender's rights", MeView, part=True),
    Route("GET", "/v1/users", _ADMIN, users.listing,
          "List people and robots", UserList),
    Route("POST", "/v1/users", _ADMIN, users.add,
          "Add a person or a robot", UserView, UserRequest),
    Route("DELETE", "/v1/users/{name}", _ADMIN, users.remove,
          "Remove a user", UserList, Nothing),
    Route("POST", "/v1/users/{name}/grant", _ADMIN, users.grant,
          "Set the rights of a user", UserView, GrantRequest),
    Route("POST", "/v1/users/{name}/credentials", _ADMIN, users.add_credential,
          "Add an access token or an invitation", CredentialView, CredentialRequest),
    Route("DELETE", "/v1/credentials/{id}", _ADMIN, users.revoke,
          "Revoke an access token", UserList, Nothing),
    Route("GET", "/v1/audit", _VIEWER, cluster.audit,
          "List the audit log", AuditList,
          query=("after", "limit", "before", "all", "verify", "people", "about")),
)  # fmt: skip

#: The certificate that verifies the port for other machines; the admin socket has this route too.
AUTHORITY = Route(
    "GET",
    "/v1/ca",
    Role.NONE,
    users.authority,
    "Fetch the certificate that verifies this port",
    bytes,
    part=True,
)
#: Routes at the port for other machines for people who have no token yet.
BEFORE: tuple[Route, ...] = (
    AUTHORITY,
    Route("POST", "/v1/login", Role.NONE, users.login,
          "Exchange an invitation for an access token", LoginView, LoginRequest, part=True),
)  # fmt: skip
