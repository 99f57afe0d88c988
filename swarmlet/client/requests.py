"""The public names of the requests that the methods of ``Swarm.api`` take, and of their parts."""

from __future__ import annotations

from swarmlet.model.backups import (
    BackedUpRequest,
    BackupRequest,
    ExportRequest,
    FetchRequest,
    MoveRequest,
    RestoreRequest,
)
from swarmlet.model.coordinator_updates import ProgramRequest
from swarmlet.model.coordinators import EnterRequest, LeadRequest, VoteRequest
from swarmlet.model.membership import Availability
from swarmlet.model.node_updates import NodeUpdateRequest
from swarmlet.model.objects import ObjectsRequest
from swarmlet.model.people import (
    CredentialRequest,
    Granted,
    GrantRequest,
    LoginRequest,
    PrincipalKind,
    Proof,
    UserRequest,
)
from swarmlet.model.pulls import Finding, Pulled
from swarmlet.model.releases import Release
from swarmlet.model.requests import (
    ApproveRequest,
    AvailabilityRequest,
    DeployRequest,
    EventRequest,
    ExecRequest,
    FilesRequest,
    ImageRequest,
    LabelsRequest,
    MigrateRequest,
    MintRequest,
    PairingRequest,
    Placing,
    ReadmitRequest,
    RenameRequest,
    RevokeRequest,
    ScaleRequest,
    SecretRequest,
    SteerRequest,
    UpdateAction,
)
from swarmlet.model.spec import (
    Access,
    BackupPolicy,
    Condition,
    ContainerOptions,
    File,
    Folder,
    HealthCheck,
    Isolation,
    LogsPolicy,
    Mode,
    Network,
    Overlap,
    Port,
    PortProtocol,
    Pushed,
    ReadyCheck,
    Step,
    Together,
    Ulimit,
    Volume,
)
from swarmlet.model.update_policy import OnFailure, Order
from swarmlet.model.workload import Kind, OnPartition, Resources, RestartPolicy
from swarmlet.model.workload_requests import PackagesRequest, SubmitRequest, UpdateRequest

__all__ = [
    "Access", "ApproveRequest", "Availability", "AvailabilityRequest", "BackedUpRequest", "BackupPolicy",
    "BackupRequest", "Condition", "ContainerOptions", "CredentialRequest", "DeployRequest", "EnterRequest",
    "EventRequest", "ExecRequest", "ExportRequest", "FetchRequest", "File", "FilesRequest", "Finding",
    "Folder", "GrantRequest", "Granted", "HealthCheck", "ImageRequest", "Isolation", "Kind",
    "LabelsRequest", "LeadRequest", "LoginRequest", "LogsPolicy", "MigrateRequest", "MintRequest", "Mode",
    "MoveRequest", "Network", "NodeUpdateRequest", "ObjectsRequest", "OnFailure", "OnPartition", "Order",
    "Overlap", "PackagesRequest", "PairingRequest", "Placing", "Port", "PortProtocol", "PrincipalKind",
    "ProgramRequest", "Proof", "Pulled", "Pushed", "ReadmitRequest", "ReadyCheck", "Release",
    "RenameRequest", "Resources", "RestartPolicy", "RestoreRequest", "RevokeRequest", "ScaleRequest",
    "SecretRequest", "SteerRequest", "Step", "SubmitRequest", "Together", "Ulimit", "UpdateAction",
    "UpdateRequest", "UserRequest", "Volume", "VoteRequest",
]  # fmt: skip
