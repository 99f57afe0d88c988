"""Rows of cluster state as the coordinator's parts read them. Only ``coordinator/store`` writes them.

There are very many rows. They hold plain values and cannot be part of a cycle, so ``gc=False`` excludes them
and their values from garbage collection.
"""

from __future__ import annotations

import enum
from collections.abc import Sequence
from typing import Final, NewType

import msgspec
from msgspec import UNSET, UnsetType

from swarmlet.model.causes import Cause
from swarmlet.model.exits import Exits
from swarmlet.model.membership import Availability, NodeState
from swarmlet.model.profile import Profile
from swarmlet.model.rollout import Phase, Rollout, numbers_of
from swarmlet.model.runs import Ran
from swarmlet.model.spec import Mode
from swarmlet.model.states import AssignmentState
from swarmlet.model.workload import ClosedEnv, WorkloadSpec

#: The id of one copy of an app (``coordinator/apps/records.py``).
InstanceId = NewType("InstanceId", str)
NO_INSTANCE: Final = InstanceId("")


class ClusterRecord(msgspec.Struct, frozen=True, gc=False):
    """The cluster itself: public facts only."""

    cluster_id: str
    name: str
    root: bytes
    intermediate: bytes
    token_keys: dict[str, bytes]  # kid (hex) to Ed25519 public key
    created_ms: int
    pairing: bool = False  # devices without a token may ask to be approved
    dashboard: str = ""  # the domain at which the proxy serves the dashboard
    keeps_apps: bool = False  # false in a store from 0.4.0, until its apps are adopted


class TokenRecord(msgspec.Struct, frozen=True, gc=False):
    """One join token: never its seed."""

    jti: str
    claims: bytes
    created_ms: int
    created_by: str
    expires_ms: int
    max_uses: int
    uses: int
    revoked_ms: int | None
    nodes: tuple[str, ...]
    labels: dict[str, str] = msgspec.field(default_factory=dict)  # its nodes get them
    replaces: str | None = None  # uid of the node whose place its one node takes
    #: For an ephemeral token, the seconds of absence after which its nodes are removed; ``uses`` then counts
    #: its members of now. 0 for all other tokens.
    remove_after_s: int = 0


class NodeVariable(msgspec.Struct, frozen=True, gc=False):
    """The sealed value of a node's variable, and the Unix millisecond at which it was set."""

    version: int
    value: bytes


class NodeValues(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """What fleets fill in on one node: its variables, and the version of each secret that is its own."""

    variables: dict[str, NodeVariable] = {}
    secrets: dict[str, int] = {}


NO_VALUES: Final = NodeValues()


class NodeRecord(msgspec.Struct, frozen=True, gc=False):
    """One node: identity, state with time and reason, and hardware profile."""

    node_uid: str
    name: str
    state: NodeState
    state_since_ms: int
    state_reason: str
    availability: Availability
    profile: Profile
    capabilities: tuple[str, ...]  # after the limits of its token
    labels: dict[str, str]
    limits: dict[str, float]
    version: str
    boot_id: str
    seen: str
    joined_ms: int
    jti: str
    serial: str  # current certificate, hex
    next_serial: str | None
    not_after_ms: int
    replaced_by: str | None = None
    readmitted_ms: int | None = None  # when an administrator allowed a renewal after the grace period
    remove_after_s: int = 0  # that of its token
    values: NodeValues = NO_VALUES

    @property
    def ephemeral(self) -> bool:
        """Whether the node joined with an ephemeral token, and so is removed when it stays away."""
        return self.remove_after_s > 0

    @property
    def notice(self) -> str:
        """The announcement of the node's provider that it takes the machine away; empty without one."""
        return self.profile.cloud.notice if self.profile.cloud else ""

    @property
    def is_draining(self) -> bool:
        """Whether the node gives up its work, for an administrator or for a notice of interruption."""
        return self.availability is Availability.DRAINING or bool(self.notice)


class FleetRole(enum.StrEnum):
    """The part that a workload has in a fleet."""

    NONE = ""
    PATTERN = "pattern"  # says what the devices should run, and gets no replica itself
    DEVICE = "device"  # runs on one device, under the same name as on all others


class WorkloadRecord(msgspec.Struct, frozen=True, gc=False):
    """One workload as requested, and the reason for a wait.

    ``spec`` has no environment, since ``env`` has it sealed. Only rows of an earlier version have it in
    ``spec``, until they are sealed. ``version`` is the version of ``spec`` and ``env``.
    """

    workload_id: str
    spec: WorkloadSpec
    created_ms: int
    created_by: str
    stopping: bool
    pending_reason: str
    env: ClosedEnv | None = None
    version: int = 1
    rollout: Rollout = Rollout()
    instance_id: InstanceId = NO_INSTANCE  # read it with ``instance``
    fleet_role: FleetRole = FleetRole.NONE

    @property
    def is_pattern(self) -> bool:
        """Whether it stands for one service on all devices of a fleet."""
        return self.fleet_role is FleetRole.PATTERN

    @property
    def is_on_device(self) -> bool:
        """Whether it belongs to one device of a fleet."""
        return self.fleet_role is FleetRole.DEVICE

    @property
    def instance(self) -> InstanceId:
        """The instance that it belongs to; that of an app from 0.4.0 is named after the app."""
        return self.instance_id or InstanceId(self.spec.app and f"adopted/{self.spec.app}")

    @property
    def numbers(self) -> Sequence[int]:
        """The numbers of the wanted replicas."""
        return numbers_of(self.rollout, self.spec.replicas)

    @property
    def wanted(self) -> int:
        """How many replicas are wanted; during an update there may be more."""
        if self.spec.mode is Mode.DAEMON:
            return len(self.numbers)
        return self.spec.replicas if self.rollout.count is None else self.rollout.count

    @property
    def is_scaled_to_zero(self) -> bool:
        """Whether it should have no replicas; a daemon without any only lacks a node."""
        return not self.wanted and self.spec.mode is not Mode.DAEMON

    @property
    def changing(self) -> bool:
        """Whether replicas are being replaced or moved."""
        return self.rollout.active or len(self.numbers) > self.wanted

    @property
    def is_unproven(self) -> bool:
        """Whether it has a version of a deployment whose update is not through yet."""
        is_deployed = bool(self.rollout.deployed_ms) and self.version == self.rollout.newest
        return is_deployed and self.rollout.phase is not Phase.SETTLED

    @property
    def may_be_rolled_back(self) -> bool:
        """Whether a failure of this workload may roll back a deployment."""
        return bool(self.spec.together or self.rollout.deployed_ms or self.rollout.probation)


class VersionRecord(msgspec.Struct, frozen=True, gc=False):
    """An earlier version of a workload, for as long as a replica has it or a revert may need it."""

    workload_id: str
    version: int
    spec: WorkloadSpec
    env: ClosedEnv | None


class ImageRecord(msgspec.Struct, frozen=True, gc=False):
    """An image that somebody pushed.

    Attributes:
        name: The name that it was pushed under.
        digest: SHA-256 of its manifest, hex.
        size: Bytes of the manifest.
        platforms: The platforms of the image.
        content: All parts of the image, also the manifest: digests, and the bytes of each.
        pushed_ms: The time of the push, in Unix milliseconds.
        pushed_by: The user who pushed it.
        current: Whether the name stands for this image; an earlier image is kept while a workload needs it.
        used_by: The workloads that need it.
    """

    name: str
    digest: str
    size: int
    platforms: tuple[str, ...]
    content: dict[str, int]
    pushed_ms: int
    pushed_by: str
    current: bool
    used_by: tuple[str, ...] = ()


class SecretRecord(msgspec.Struct, frozen=True, gc=False):
    """One version of a secret: ``value`` is sealed, ``used_by`` are the workloads that need this version."""

    name: str
    version: int
    value: bytes
    set_by: str
    used_by: tuple[str, ...] = ()


class AssignmentRecord(msgspec.Struct, frozen=True, gc=False):
    """One replica on one node: desired (``stop``) and observed (``state``)."""

    assignment_id: str
    workload_id: str
    replica: int
    epoch: int
    node_uid: str
    stop: bool
    state: AssignmentState
    sequence: int
    state_since_ms: int
    reason: str
    exit_code: int | None
    restarts: int
    created_ms: int
    version: int = 1
    healthy_ms: int | None = None
    runs: tuple[Ran, ...] = ()  # the last runs of its schedule
    cause: Cause | UnsetType = UNSET  # read it with ``cause_of``
    exits: Exits | None = None
