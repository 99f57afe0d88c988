"""Lists every route of the admin API as data: deny by default (P1). A path without a row does not exist.

A test drives every row with every role and refuses a row without a role. The very same table serves other
machines, where roles come from tokens instead of the kernel. ``openapi.py`` describes the table.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, Awaitable, Callable
from typing import Any, NamedTuple

import msgspec

from swarmlet.coordinator.api import handlers, live, prometheus
from swarmlet.coordinator.api.handlers import Operation
from swarmlet.coordinator.control import (
    cluster,
    contents,
    coordinator_updates,
    coordinators,
    domains,
    events,
    folders,
    node_metrics,
    node_updates,
    nodes,
    pairings,
    people,
    secrets,
    tokens,
    transfers,
)
from swarmlet.coordinator.control.access.roles import Role
from swarmlet.coordinator.control.contents import Download
from swarmlet.coordinator.control.deployments import deploy
from swarmlet.coordinator.control.fleets.places import Devices
from swarmlet.coordinator.control.images import pushed
from swarmlet.coordinator.control.listing import Listing
from swarmlet.coordinator.control.workloads import (
    interpreters,
    leased,
    on_node,
    one_offs,
    outputs,
    scaling,
    streams,
    submissions,
    usages,
    versions,
)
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
from swarmlet.model.fleets import FleetView, NodeValuesView, PinRequest, VariablesRequest
from swarmlet.model.folder_list import FolderList
from swarmlet.model.node_updates import NodeUpdateRequest, NodeUpdateView
from swarmlet.model.notifications import ReceiverList, ReceiverRequest, ReceiverView
from swarmlet.model.objects import ObjectList, ObjectsRequest
from swarmlet.model.offsite import DownloadRequest, OffsiteRequest, OffsiteView
from swarmlet.model.pasted_file import (
    EditedView,
    EditRequest,
    FileView,
    KeptFile,
    PastedFile,
    TranslationView,
)
from swarmlet.model.people import (
    ApiPortRequest,
    ApiPortView,
    CredentialRequest,
    CredentialView,
    DashboardRequest,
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
    LayersRequest,
    MigrateRequest,
    MintRequest,
    OneOffRequest,
    OutputsRequest,
    PairingRequest,
    ProxyRequest,
    ReadmitRequest,
    RebootRequest,
    RenameRequest,
    RevokeRequest,
    ScaleRequest,
    SecretRequest,
    ShellRequest,
    SteerRequest,
)
from swarmlet.model.responses import View
from swarmlet.model.uploads import (
    ContentView,
    ImageList,
    ImageView,
    InterpreterList,
    KeyView,
    LayerList,
    SecretList,
    SecretView,
)
from swarmlet.model.usage import HistoryView, UsageList, WorkloadHistoryView
from swarmlet.model.versions import AppRollbackRequest, RevisionList, RollbackRequest, VersionList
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
        View
        | msgspec.Raw
        | AsyncGenerator[bytes, None]
        | Listing[Any]
        | Download
        | Upgrade
        | live.Live
        | live.Shell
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
        handler: Its ``Operation``, or a function that reads the request and calls one.
        summary: What the route does; the packed programs have no docstrings to take it from.
        response: The type of the answer in JSON; ``bytes`` for text, or ``Download``, ``Upgrade``, ``Live``,
            ``Shell``.
        body: The type of the request in JSON; ``bytes`` for an upload.
        query: The accepted parameters; any other one is refused, as unknown fields are.
        exec: Whether the route leads into replicas, which needs a right of its own.
        part: Whether the route is also for people who may use a part of the cluster: its operation has
            nothing but that part (``access/scopes.py``).
        devices: Whether the name in its path may mean one device of a fleet, as ``kiosk@shop1`` does.
        tag: Its group in OpenAPI.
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
    devices: Devices = Devices.ALL
    tag: str = ""


_ADMIN, _OPERATOR, _VIEWER, _SCRAPER = Role.ADMIN, Role.OPERATOR, Role.VIEWER, Role.SCRAPER
_ONE, _EITHER = Devices.ONE, Devices.EITHER

#: The routes by their tags in OpenAPI.
_BY_TAG: dict[str, tuple[Route, ...]] = {
  "cluster": (
    Route("GET", "/v1/cluster", _VIEWER, Operation(cluster.status),
          "Show the cluster", ClusterView, part=True),
    Route("GET", "/v1/problems", _VIEWER, handlers.list_problems,
          "List current problems, grouped by cause", ProblemList, query=("all",), part=True),
    Route("POST", "/v1/problems/{id}/dismissal", _OPERATOR, handlers.dismiss_problem,
          "Dismiss a problem until it happens again", ProblemList, Nothing),
    Route("DELETE", "/v1/problems/{id}/dismissal", _OPERATOR, handlers.restore_problem,
          "Show a dismissed problem again", ProblemList, Nothing),
    Route("GET", "/v1/openapi.json", _VIEWER, handlers.description,
          "Describe this API", dict[str, Any], part=True),
    Route("POST", "/v1/cluster/pairing", _ADMIN, handlers.set_pairing,
          "Allow or forbid join requests from devices without a token", ClusterView, PairingRequest),
    Route("POST", "/v1/cluster/api", _ADMIN, Operation(cluster.set_api),
          "Open or close the API port for other machines", ApiPortView, ApiPortRequest),
    Route("POST", "/v1/cluster/dashboard", _ADMIN, Operation(domains.set_dashboard),
          "Serve the dashboard at a domain, or stop that", DomainList, DashboardRequest),
    Route("POST", "/v1/cluster/key", _ADMIN, Operation(cluster.rotate_key),
          "Rotate the encryption key", KeyView, Nothing),
    Route("GET", "/v1/events", _VIEWER, handlers.list_events,
          "List node events, and with `work` also workload events", EventList,
          query=("after", "limit", "work")),
    Route("POST", "/v1/events", _OPERATOR, Operation(events.broadcast, "text"),
          "Broadcast a message to every node", EventList, EventRequest),
    Route("GET", "/v1/domains", _VIEWER, Operation(domains.listing),
          "List the domains, with their certificates and their proxy", DomainList),
    Route("POST", "/v1/domains/proxy", _ADMIN, Operation("domain_proxy.turn_on"),
          "Turn on domains, or change the options of their proxy", DomainList, ProxyRequest),
    Route("GET", "/v1/audit", _VIEWER, handlers.audit,
          "List the audit log", AuditList,
          query=("after", "limit", "before", "all", "verify", "people", "about")),
  ),
  "receivers": (
    Route("GET", "/v1/receivers", _ADMIN, Operation("notifications.listing"),
          "List the receivers of notifications", ReceiverList),
    Route("PUT", "/v1/receivers/{name}", _ADMIN, Operation("notifications.put"),
          "Add or replace a receiver of notifications", ReceiverView, ReceiverRequest),
    Route("DELETE", "/v1/receivers/{name}", _ADMIN, Operation("notifications.remove"),
          "Remove a receiver of notifications", ReceiverList, Nothing),
    Route("POST", "/v1/receivers/{name}/trial", _ADMIN, Operation("notifications.send_trial"),
          "Send a test message to a receiver", ReceiverView, Nothing),
  ),
  "prometheus": (
    Route("GET", "/v1/metrics", _SCRAPER, prometheus.metrics,
          "Read the cluster's metrics for Prometheus", bytes),
    Route("GET", "/v1/targets", _SCRAPER, prometheus.targets,
          "List the nodes as targets for Prometheus", list[prometheus.Target]),
  ),
  "tokens": (
    Route("GET", "/v1/pairings", _VIEWER, handlers.list_pairings,
          "List the devices that are waiting for approval", PairingList, query=("after", "limit")),
    Route("POST", "/v1/pairings/{ref}/approve", _ADMIN, Operation(pairings.approve, "allow"),
          "Approve a device's request to join", PairingView, ApproveRequest),
    Route("POST", "/v1/pairings/{ref}/deny", _ADMIN, Operation(pairings.deny),
          "Deny a device's request to join", PairingView, Nothing),
    Route("GET", "/v1/tokens", _VIEWER, handlers.list_tokens,
          "List the join tokens", TokenList | Page[TokenRow], query=("after", "limit", "view")),
    Route("GET", "/v1/tokens/{jti}", _VIEWER, Operation(tokens.get),
          "Show a join token", TokenView),
    Route("POST", "/v1/tokens", _ADMIN, Operation(tokens.mint),
          "Create a join token", MintedView, MintRequest),
    Route("POST", "/v1/tokens/{jti}/revoke", _ADMIN, handlers.revoke_token,
          "Revoke a join token", TokenView, RevokeRequest),
  ),
  "nodes": (
    Route("GET", "/v1/nodes", _VIEWER, handlers.list_nodes,
          "List the nodes", NodeList | Page[NodeRow],
          query=("after", "limit", "view", "all", "where"), part=True),
    Route("GET", "/v1/nodes/{ref}", _VIEWER, Operation(nodes.get),
          "Show a node", NodeView, part=True),
    Route("DELETE", "/v1/nodes/{ref}", _ADMIN, handlers.remove_node,
          "Remove a node", NodeView, Nothing, query=("block", "leave-volumes")),
    Route("POST", "/v1/nodes/{ref}/allow", _ADMIN, Operation(nodes.allow_hardware),
          "Let the hardware of a removed node join again", NodeView, Nothing),
    Route("POST", "/v1/nodes/{ref}/readmit", _ADMIN, Operation(nodes.readmit, "allow"),
          "Let a node renew its expired certificate", NodeView, ReadmitRequest),
    Route("POST", "/v1/nodes/{ref}/rename", _ADMIN, Operation(nodes.rename),
          "Rename a node", RenamedView, RenameRequest),
    Route("PATCH", "/v1/nodes/{ref}/labels", _OPERATOR, Operation(nodes.label),
          "Set and remove labels of a node", NodeView, LabelsRequest),
    Route("POST", "/v1/nodes/{ref}/availability", _OPERATOR, handlers.set_availability,
          "Cordon, drain or activate a node", NodeView, AvailabilityRequest),
    Route("POST", "/v1/nodes/{ref}/shell", _ADMIN, Operation("node_root.open_shell"),
          "Run a shell or a command as root on a node's host", Upgrade, ShellRequest, exec=True),
    Route("POST", "/v1/nodes/{ref}/reboot", _ADMIN, Operation("node_root.reboot"),
          "Reboot a node's host", NodeView, RebootRequest),
    Route("GET", "/v1/nodes/{ref}/rtt/{other}", _VIEWER, Operation(nodes.round_trip),
          "Measure the round-trip time between two nodes", RoundTripView),
    Route("GET", "/v1/nodes/{ref}/history", _VIEWER, handlers.node_history,
          "Read a node's past measurements", HistoryView, query=("span",), part=True),
    Route("GET", "/v1/nodes/{ref}/lines", _VIEWER, handlers.agent_lines,
          "Read the log of a node's agent", bytes, query=("follow", "tail", "since")),
    Route("GET", "/v1/nodes/{ref}/metrics", _SCRAPER, Operation(node_metrics.metrics),
          "Read a node's metrics for Prometheus", bytes),
    Route("GET", "/v1/agents/update", _VIEWER, Operation(node_updates.status),
          "Show the status of the agent update", NodeUpdateView),
    Route("POST", "/v1/agents/update", _ADMIN, Operation(node_updates.start),
          "Start an update of agents", NodeUpdateView, NodeUpdateRequest),
    Route("POST", "/v1/agents/update/stop", _ADMIN, Operation(node_updates.stop),
          "Stop the update of agents", NodeUpdateView, Nothing),
    Route("POST", "/v1/agents/update/retry", _ADMIN, Operation(node_updates.retry),
          "Retry the update of agents", NodeUpdateView, Nothing),
  ),
  "coordinators": (
    Route("GET", "/v1/coordinators", _VIEWER, Operation(coordinators.listing),
          "List the coordinators", CoordinatorList),
    Route("GET", "/v1/coordinators/programs", _VIEWER, Operation(coordinator_updates.programs),
          "List the versions of the coordinators", ProgramList),
    Route("POST", "/v1/coordinators/{name}/update", _ADMIN, Operation(coordinator_updates.update),
          "Update a coordinator to another version", PreparedView, ProgramRequest),
    Route("GET", "/v1/coordinators/copy", _ADMIN, Operation(coordinators.copy),
          "Fetch a backup for a new coordinator", bytes),
    Route("POST", "/v1/coordinators/group", _ADMIN, Operation(coordinators.prepare),
          "Prepare this coordinator for adding more coordinators", CoordinatorList, Nothing),
    Route("POST", "/v1/coordinators/lead", _ADMIN, Operation(coordinators.lead, "name"),
          "Make another coordinator the leader", CoordinatorList, LeadRequest),
    Route("POST", "/v1/coordinators/votes", _ADMIN, Operation(coordinators.let_vote, "node"),
          "Let a node vote in leader elections", CoordinatorList, VoteRequest),
    Route("POST", "/v1/coordinators", _ADMIN, Operation(coordinators.enter),
          "Add a coordinator", EnteredView, EnterRequest),
    Route("DELETE", "/v1/coordinators/{name}", _ADMIN, handlers.remove_coordinator,
          "Remove a coordinator, or a node's vote", CoordinatorList, Nothing, query=("by",)),
  ),
  "workloads": (
    Route("GET", "/v1/workloads", _VIEWER, handlers.list_workloads,
          "List the workloads", WorkloadList | Page[WorkloadRow],
          query=("after", "limit", "view", "all", "node", "app"), part=True),
    Route("GET", "/v1/workloads/{ref}", _VIEWER, handlers.get_workload,
          "Show a workload", WorkloadView, query=("wait",), part=True, devices=_EITHER),
    Route("GET", "/v1/workloads/{ref}/logs", _VIEWER, handlers.logs,
          "Read the logs of one replica", bytes,
          query=("follow", "tail", "replica", "previous"), part=True, devices=_ONE),
    Route("GET", "/v1/workloads/{ref}/lines", _VIEWER, handlers.lines,
          "Read the logs of all replicas, with timestamps", bytes,
          query=("follow", "tail", "replica", "since", "parts"), part=True, devices=_ONE),
    Route("GET", "/v1/workloads/{ref}/port", _OPERATOR, handlers.port,
          "Connect to a port of a replica", Upgrade, query=("port", "replica"), exec=True, part=True,
          devices=_ONE),
    Route("GET", "/v1/workloads/{ref}/worker", _OPERATOR, handlers.worker,
          "Connect to a replica of a workload that you started with `lease_s`", Upgrade,
          query=("replica",), part=True),
    Route("POST", "/v1/workloads/{ref}/renew", _OPERATOR, Operation(leased.renew),
          "Keep alive a workload that you started with `lease_s`", WorkloadView, Nothing, part=True),
    Route("GET", "/v1/usage", _VIEWER, Operation(usages.usage),
          "Measure the resource usage of all replicas", UsageList, part=True),
    Route("GET", "/v1/workloads/{ref}/usage", _VIEWER, Operation(usages.usage),
          "Measure the resource usage of a workload's replicas", UsageList, part=True, devices=_EITHER),
    Route("GET", "/v1/workloads/{ref}/history", _VIEWER, handlers.workload_history,
          "Read a service's past CPU and memory usage", WorkloadHistoryView, query=("span",), part=True,
          devices=_EITHER),
    Route("POST", "/v1/workloads/{ref}/exec", _OPERATOR, Operation(streams.execute),
          "Run a command in a replica", Upgrade, ExecRequest, exec=True, part=True, devices=_ONE),
    Route("POST", "/v1/workloads/{ref}/one-off", _OPERATOR, Operation(one_offs.submit),
          "Create a one-off task that runs a command with a service's settings", WorkloadView, OneOffRequest,
          exec=True, part=True, devices=_ONE),
    Route("POST", "/v1/workloads/{ref}/attach", _OPERATOR, Operation(streams.attach),
          "Start a one-off task and attach to it", Upgrade, AttachRequest, exec=True, part=True),
    Route("POST", "/v1/workloads/{ref}/files", _OPERATOR, Operation(streams.files),
          "Copy files into a replica or out of it", Upgrade, FilesRequest, exec=True, part=True,
          devices=_ONE),
    Route("POST", "/v1/workloads/{ref}/outputs", _OPERATOR, Operation(outputs.download),
          "Download the outputs of a finished task", Upgrade, OutputsRequest, part=True, devices=_ONE),
    Route("POST", "/v1/workloads", _OPERATOR, Operation(submissions.submit),
          "Create a workload", WorkloadView, SubmitRequest, part=True),
    Route("POST", "/v1/workloads/{ref}/scale", _OPERATOR, Operation(scaling.scale, "replicas"),
          "Set the number of replicas", WorkloadView, ScaleRequest, part=True),
    Route("POST", "/v1/workloads/{ref}/restart", _OPERATOR, Operation(on_node.restart_workload),
          "Replace every replica with a new one", WorkloadView, Nothing, part=True, devices=_EITHER),
    Route("POST", "/v1/workloads/{ref}/update", _OPERATOR, Operation(versions.steer, "action"),
          "Pause, resume or roll back an update", WorkloadView, SteerRequest, part=True),
    Route("GET", "/v1/workloads/{ref}/versions", _VIEWER, Operation(versions.listing),
          "List the recent versions of a workload", VersionList, part=True),
    Route("POST", "/v1/workloads/{ref}/rollback", _OPERATOR, Operation(versions.roll_back),
          "Roll back to an earlier version", WorkloadView, RollbackRequest, part=True),
    Route("POST", "/v1/workloads/{ref}/migrate", _OPERATOR, Operation(scaling.migrate),
          "Move a replica to another node", WorkloadView, MigrateRequest, part=True),
    Route("POST", "/v1/workloads/{ref}/trigger", _OPERATOR, Operation(scaling.trigger),
          "Run a scheduled or finished workload now", WorkloadView, Nothing, part=True, devices=_ONE),
    Route("POST", "/v1/workloads/{ref}/retry", _OPERATOR, Operation(submissions.retry),
          "Run the failed tasks of a batch again", WorkloadView, Nothing, part=True, devices=_ONE),
    Route("POST", "/v1/workloads/{ref}/stop", _OPERATOR, Operation(on_node.stop_workload),
          "Stop a workload", WorkloadView, Nothing, part=True, devices=_EITHER),
    Route("POST", "/v1/workloads/{ref}/rebalance", _OPERATOR, Operation(scaling.rebalance),
          "Move one replica if another node suits it better", WorkloadView, Nothing),
    Route("POST", "/v1/interpreters", _OPERATOR, Operation(interpreters.listing),
          "List the Python interpreters available to a workload", InterpreterList, SubmitRequest, part=True),
  ),
  "live": (
    Route("GET", "/v1/stream", _VIEWER, live.stream,
          "Watch lists and logs for changes", live.Live, query=("watch",), part=True),
    Route("GET", "/v1/workloads/{ref}/shell", _OPERATOR, live.shell,
          "Open a shell in a replica, for a browser", live.Shell, query=("replica",), exec=True, part=True,
          devices=_ONE),
  ),
  "deployments": (
    Route("POST", "/v1/workloads/dry-run", _OPERATOR, Operation(deploy.try_workload),
          "Show where a workload would run", DeploymentView, SubmitRequest, part=True),
    Route("POST", "/v1/deployments", _OPERATOR, handlers.apply_deployment,
          "Deploy the workloads of an app", DeploymentView, DeployRequest, part=True),
    Route("POST", "/v1/deployments/copies", _ADMIN, Operation("deployments.folder_switch.begin"),
          "Copy volumes into host folders, and then deploy", TransferList, DeployRequest),
    Route("POST", "/v1/deployments/domains", _OPERATOR, Operation("deployments.settings.domains"),
          "Deploy only the domains of an app", DeploymentView, DeployRequest),
    Route("POST", "/v1/deployments/schedule", _OPERATOR, Operation("deployments.settings.schedule"),
          "Deploy only the backup schedule of an app", DeploymentView, DeployRequest),
    Route("POST", "/v1/applications/{name}/start", _OPERATOR, handlers.start_app,
          "Start a stopped app", DeploymentView, Nothing, part=True, devices=_EITHER),
    Route("POST", "/v1/applications/{name}/stop", _OPERATOR, Operation("deployments.app_lifecycle.stop"),
          "Stop all workloads of an app", DeploymentView, Nothing, part=True, devices=_EITHER),
    Route("POST", "/v1/applications/{name}/restart", _OPERATOR,
          Operation("deployments.app_lifecycle.restart"),
          "Restart all services of an app", DeploymentView, Nothing, part=True, devices=_EITHER),
    Route("GET", "/v1/applications/{name}/revisions", _VIEWER,
          Operation("deployments.revision_lists.listing"),
          "List the last revisions of an app", RevisionList, part=True),
    Route("POST", "/v1/applications/{name}/rollback", _OPERATOR,
          Operation("deployments.rollbacks.roll_back_app"),
          "Undo the last deployment of an app", DeploymentView, AppRollbackRequest, part=True),
    Route("DELETE", "/v1/applications/{name}", _OPERATOR, handlers.remove_app,
          "Remove an app, but keep its volumes", DeploymentView, Nothing, part=True),
    Route("DELETE", "/v1/applications/{name}/volumes", _OPERATOR,
          Operation("deployments.volume_removal.begin"),
          "Remove an app, and delete its volumes", TransferList, Nothing),
    Route("POST", "/v1/deployments/translation", _OPERATOR, handlers.translate,
          "Convert a pasted file or docker run command into a deployment request", TranslationView,
          PastedFile, part=True),
    Route("POST", "/v1/deployments/edit", _OPERATOR, Operation("deployments.translation.edit"),
          "Change a domain or the backup schedule in the text of a file", EditedView, EditRequest, part=True),
    Route("POST", "/v1/deployments/images", _OPERATOR, handlers.fetch_images,
          "Pull the images of a deployment on its nodes", bytes, DeployRequest, part=True),
    Route("GET", "/v1/workloads/{ref}/file", _OPERATOR, Operation("deployments.editing.file_of"),
          "Get an editable file that describes a workload", FileView, part=True),
    Route("PUT", "/v1/workloads/{ref}/file", _OPERATOR, Operation("deployments.editing.keep"),
          "Save the file that a workload was deployed from", View, KeptFile),
  ),
  "fleets": (
    Route("GET", "/v1/fleets/{name}", _VIEWER, handlers.get_fleet,
          "Show the rollout and the devices of a fleet", FleetView, query=("state", "limit", "where"),
          part=True),
    Route("POST", "/v1/fleets/{name}/pause", _OPERATOR, Operation("fleets.steering.pause"),
          "Pause the rollout of a fleet", FleetView, Nothing),
    Route("POST", "/v1/fleets/{name}/resume", _OPERATOR, Operation("fleets.steering.resume"),
          "Let the rollout of a fleet reach all devices", FleetView, Nothing),
    Route("PUT", "/v1/fleets/{name}/pins/{ref}", _OPERATOR, Operation("fleets.steering.pin"),
          "Keep one device of a fleet at a revision", FleetView, PinRequest),
    Route("DELETE", "/v1/fleets/{name}/pins/{ref}", _OPERATOR, Operation("fleets.steering.unpin"),
          "Let a pinned device follow its fleet again", FleetView, Nothing),
    Route("GET", "/v1/nodes/{ref}/values", _VIEWER, Operation("fleets.values.get"),
          "Show the variables and the fleets of a node", NodeValuesView, part=True),
    Route("PATCH", "/v1/nodes/{ref}/variables", _OPERATOR, Operation("fleets.values.put"),
          "Set and remove variables of a node", NodeValuesView, VariablesRequest, part=True),
    Route("PUT", "/v1/nodes/{ref}/secrets/{name}", _ADMIN, Operation("fleets.values.put_secret"),
          "Give a node its own value of a secret", NodeValuesView, SecretRequest),
    Route("DELETE", "/v1/nodes/{ref}/secrets/{name}", _ADMIN, Operation("fleets.values.remove_secret"),
          "Remove a node's own value of a secret", NodeValuesView, Nothing),
  ),
  "namespaces": (
    Route("GET", "/v1/namespaces/{name}/objects", _OPERATOR, handlers.list_objects,
          "List the Kubernetes objects that pods can use", ObjectList, query=("prune",)),
    Route("POST", "/v1/namespaces/{name}/objects", _OPERATOR, handlers.deploy_objects,
          "Store Kubernetes objects, and deploy their workloads", DeploymentView, ObjectsRequest),
    Route("DELETE", "/v1/namespaces/{name}/objects", _OPERATOR, handlers.prune_objects,
          "Remove the Kubernetes objects of an app", ObjectList, Nothing),
  ),
  "uploads": (
    Route("GET", "/v1/content/{digest}", _VIEWER, Operation(contents.progress),
          "Show how much of a file is uploaded", ContentView, part=True),
    Route("PUT", "/v1/content/{digest}", _OPERATOR, handlers.add_content,
          "Upload a chunk of a file", ContentView, bytes, query=("offset", "size"), part=True),
    Route("POST", "/v1/layers", _OPERATOR, Operation("images.known_layers.find_layers"),
          "Find the layers of an image that pushed images have", LayerList, LayersRequest),
    Route("GET", "/v1/images", _VIEWER, Operation(pushed.listing),
          "List the pushed images", ImageList),
    Route("POST", "/v1/images", _OPERATOR, Operation(pushed.push),
          "Register an uploaded image under a name", ImageView, ImageRequest),
    Route("DELETE", "/v1/images/{name}", _OPERATOR, Operation(pushed.remove),
          "Remove a pushed image", ImageView, Nothing),
  ),
  "volumes": (
    Route("GET", "/v1/volumes", _VIEWER, handlers.list_volumes,
          "List the volumes", VolumeList, query=("node", "fleets")),
    Route("GET", "/v1/folders", _VIEWER, Operation(folders.listing),
          "List the host folders that nodes share", FolderList, part=True),
    Route("GET", "/v1/folders/{ref}/backups", _ADMIN, handlers.list_backups,
          "List the backups in a host folder", BackupList, query=("node",)),
    Route("GET", "/v1/folders/{ref}/backups/{name}", _ADMIN, handlers.download_backup,
          "Download a backup from a host folder as a tar file", Download, query=("node",)),
    Route("DELETE", "/v1/nodes/{ref}/volumes/{workload}/{replica}/{name}", _OPERATOR, handlers.remove_volume,
          "Remove a volume", VolumeList, Nothing),
    Route("GET", "/v1/transfers", _VIEWER, Operation(transfers.listing),
          "List backups, restores and moves", TransferList),
    Route("DELETE", "/v1/transfers/{name}", _ADMIN, Operation(transfers.cancel),
          "Cancel a backup, a restore or a recovery", TransferList, Nothing),
    Route("POST", "/v1/moves", _OPERATOR, Operation("moves.move"),
          "Move workloads with their volumes", TransferList, MoveRequest),
    Route("GET", "/v1/backups/{ref}", _ADMIN, Operation(transfers.backup_plan),
          "Show which nodes hold the data for a backup", BackupPlan),
    Route("POST", "/v1/backups/{ref}", _ADMIN, Operation(transfers.back_up),
          "Back up an app to a host folder", TransferList, BackupRequest),
    Route("POST", "/v1/backups/{ref}/export", _ADMIN, Operation(transfers.export, "source"),
          "Download one part of a backup", Upgrade, ExportRequest),
    Route("POST", "/v1/backups/{ref}/done", _ADMIN, Operation(transfers.backed_up),
          "Record that a backup is complete", TransferList, BackedUpRequest),
    Route("POST", "/v1/backups/{ref}/fetch", _ADMIN, Operation(transfers.fetch),
          "Download a backup from a host folder", Upgrade, FetchRequest),
    Route("POST", "/v1/backups/{ref}/restore", _ADMIN, Operation("restores.from_backups.from_folder"),
          "Restore a backup from a host folder", TransferList, FolderRestoreRequest),
    Route("POST", "/v1/restores", _ADMIN, Operation("restores.exchange.restore"),
          "Plan or start a restore", RestorePlan | TransferList, RestoreRequest),
    Route("PUT", "/v1/restores/uploads/{name}", _ADMIN, handlers.upload_backup,
          "Upload a chunk of a backup", UploadView, bytes, query=("offset", "size")),
    Route("POST", "/v1/restores/uploads/{name}", _ADMIN, handlers.restore_upload,
          "Restore the uploaded backup", TransferList, RestoreOptions),
    Route("POST", "/v1/nodes/{ref}/recover", _ADMIN, Operation("restores.recovery.recover"),
          "Restore the apps of a lost node", TransferList, RecoverRequest),
    Route("POST", "/v1/nodes/{ref}/transfers/{name}", _ADMIN, Operation(transfers.receive),
          "Send the volumes of a restore to a node", Upgrade, Nothing),
  ),
  "offsite": (
    Route("GET", "/v1/offsite", _ADMIN, Operation("offsite.settings.status"),
          "Show where backups are copied off site", OffsiteView),
    Route("POST", "/v1/offsite", _ADMIN, Operation("offsite.settings.turn_on"),
          "Turn on off-site copies of backups", OffsiteView, OffsiteRequest),
    Route("DELETE", "/v1/offsite", _ADMIN, Operation("offsite.settings.turn_off"),
          "Stop copying backups off site", OffsiteView, Nothing),
    Route("POST", "/v1/offsite/repository", _ADMIN, Operation("offsite.settings.prepare"),
          "Create the task that opens or creates the repository", WorkloadView, OffsiteRequest),
    Route("POST", "/v1/offsite/downloads", _ADMIN, Operation("offsite.settings.download"),
          "Create the task that downloads a backup from off-site storage", WorkloadView, DownloadRequest),
  ),
  "secrets": (
    Route("GET", "/v1/secrets", _ADMIN, Operation(secrets.listing),
          "List the names of secrets", SecretList),
    Route("PUT", "/v1/secrets/{name}", _ADMIN, Operation(secrets.put),
          "Set a secret", SecretView, SecretRequest),
    Route("DELETE", "/v1/secrets/{name}", _ADMIN, Operation(secrets.remove),
          "Remove a secret", SecretView, Nothing),
  ),
  "users": (
    Route("GET", "/v1/me", _SCRAPER, Operation(people.me),
          "Show the caller's permissions", MeView, part=True),
    Route("GET", "/v1/users", _ADMIN, Operation(people.users),
          "List users and robot accounts", UserList),
    Route("POST", "/v1/users", _ADMIN, Operation(people.add),
          "Add a user or a robot account", UserView, UserRequest),
    Route("DELETE", "/v1/users/{name}", _ADMIN, Operation(people.remove),
          "Remove a user", UserList, Nothing),
    Route("POST", "/v1/users/{name}/grant", _ADMIN, Operation(people.grant),
          "Set the permissions of a user", UserView, GrantRequest),
    Route("POST", "/v1/users/{name}/resume", _ADMIN, Operation(people.resume),
          "Resume a user who was suspended by a cluster restore", UserView, Nothing),
    Route("POST", "/v1/users/{name}/credentials", _ADMIN, Operation(people.add_credential),
          "Add an access token or an invitation", CredentialView, CredentialRequest),
    Route("DELETE", "/v1/credentials/{id}", _ADMIN, Operation(people.revoke),
          "Revoke an access token", UserList, Nothing),
  ),
}  # fmt: skip
ROUTES = tuple(route._replace(tag=tag) for tag, routes in _BY_TAG.items() for route in routes)

#: The certificate that verifies the port for other machines; the admin socket has this route too.
AUTHORITY = Route(
    "GET",
    "/v1/ca",
    Role.NONE,
    handlers.authority,
    "Fetch the CA certificate that verifies the API port",
    bytes,
    part=True,
    tag="users",
)
#: Routes at the port for other machines for people who have no token yet.
BEFORE: tuple[Route, ...] = (
    AUTHORITY,
    Route("POST", "/v1/login", Role.NONE, Operation(people.login),
          "Exchange an invitation for an access token", LoginView, LoginRequest, part=True, tag="users"),
)  # fmt: skip
