"""Defines commands about workloads, and about the images and secrets that they use."""

from __future__ import annotations

import msgspec
from msgspec.structs import replace

from swarmlet.coordinator.apps.operations import Operation, Progress
from swarmlet.coordinator.apps.records import Aim, Device, Fleet
from swarmlet.coordinator.store.command import Command
from swarmlet.model.fleets import FleetSettings
from swarmlet.model.pulls import Pulled
from swarmlet.model.records import InstanceId, VersionRecord, WorkloadRecord
from swarmlet.model.requests import AppSource
from swarmlet.model.rollout import Dropped, Rollout
from swarmlet.model.spec import Secret
from swarmlet.model.workload import ClosedEnv, Observation, WorkloadSpec


class SubmitWorkload(Command, frozen=True, kw_only=True, tag="submit-workload"):
    """Start a workload. ``env`` is its sealed environment; ``spec`` has none.

    Records of earlier versions with a plain environment were sealed later (``encryption_migration.py``).
    """

    workload_id: str
    spec: WorkloadSpec
    env: ClosedEnv | None = None


class StopWorkload(Command, frozen=True, kw_only=True, tag="stop-workload"):
    """Stop a workload."""

    workload_id: str


class RetryTasks(Command, frozen=True, kw_only=True, tag="retry-tasks"):
    """Run the failed tasks of a workload again, with these versions of its secrets."""

    workload_id: str
    secrets: tuple[Secret, ...] = ()


class History(msgspec.Struct, frozen=True):
    """The versions that a workload takes over from the stopped one that it starts again.

    Attributes:
        workload_id: The stopped workload.
        envs: The environment of each version, sealed for the new workload.
        previous: The version that a rollback returns to, with today's secrets.
        version: The version that it starts with, if the stopped one had not finished its update.
    """

    workload_id: str
    envs: tuple[tuple[int, ClosedEnv | None], ...]
    previous: VersionRecord | None = None
    version: int | msgspec.UnsetType = msgspec.UNSET


class Asked(msgspec.Struct, frozen=True, omit_defaults=True):
    """One workload of a deployment: a new one, or the next version of an existing one.

    A version with ``opens_ms`` waits until then for the ``reason``. A version with ``at_once`` ignores its
    window; at a restart another version goes on waiting. A ``joint`` version goes back with the rest of its
    deployment; ``image_check``, ``port_check`` and ``inherited`` are those of ``Rollout``. A ``final``
    version never goes back by itself. One that ``returns`` was stored before: it gets the present value of a
    secret whose own is gone, and is not refused for what else it lacks. A ``stopped`` one waits for a start.
    The replicas of a new one begin on the node with the ``node_uid``, if it has one.
    """

    workload_id: str
    spec: WorkloadSpec
    env: ClosedEnv | None = None
    opens_ms: int = 0
    reason: str = ""
    at_once: bool = False
    joint: bool = False
    image_check: bool = False
    port_check: bool = False
    history: History | None = None
    inherited: bool = False
    final: bool = False
    returns: bool = False
    stopped: bool = False
    node_uid: str = ""


class Steer(msgspec.Struct, frozen=True):
    """The new rollout state of a workload, and the version of its replicas."""

    workload_id: str
    version: int
    rollout: Rollout


class Adjust(msgspec.Struct, frozen=True):
    """A changed specification of a version, in parts that its nodes do not get.

    With ``lasting`` the other versions get its new domains and schedules, so a rollback keeps them.
    """

    workload_id: str
    version: int
    spec: WorkloadSpec
    lasting: bool | msgspec.UnsetType = msgspec.UNSET

    @classmethod
    def of_pulled(cls, row: WorkloadRecord, pulled: Pulled | msgspec.UnsetType) -> Adjust:
        """Return the change that only stores what is known about the tags of a workload's images."""
        return cls(row.workload_id, row.version, replace(row.spec, pulled=pulled, replicas=row.wanted))


class FleetDeployment(msgspec.Struct, frozen=True, omit_defaults=True):
    """What a user says of a fleet when deploying it: its settings, and the conditions for test devices."""

    settings: FleetSettings
    canary: tuple[str, ...] = ()


class Deploy(Command, frozen=True, kw_only=True, tag="deploy"):
    """Change the workloads of an application as requested, all of them or none.

    ``steer`` changes the number of replicas, ``adjust`` parts that nodes do not get. Neither needs a new
    version. With ``dropped`` the stopped workloads leave the application. ``source`` is the project that
    the application comes from now. Without an ``aim`` its services keep their definitions, as at a restart.

    In a fleet it changes the pattern, unless it names the ``instance`` of a device. ``device`` is then the
    new record of that, and ``reverted`` is the fleet's record after a rollout that has failed.
    """

    app: str
    submit: tuple[Asked, ...] = ()
    update: tuple[Asked, ...] = ()
    stop: tuple[str, ...] = ()
    steer: tuple[Steer, ...] = ()
    adjust: tuple[Adjust, ...] = ()
    dropped: Dropped | msgspec.UnsetType = msgspec.UNSET
    source: AppSource | msgspec.UnsetType = msgspec.UNSET
    aim: Aim | msgspec.UnsetType = msgspec.UNSET
    operation: Progress = msgspec.UNSET
    fleet: FleetDeployment | msgspec.UnsetType = msgspec.UNSET
    reverted: Fleet | msgspec.UnsetType = msgspec.UNSET
    instance: InstanceId | msgspec.UnsetType = msgspec.UNSET
    device: Device | msgspec.UnsetType = msgspec.UNSET


class PutOperation(Command, frozen=True, kw_only=True, tag="put-operation"):
    """Store the beginning, the commit, a step or the result of an operation."""

    operation: Operation


class AdoptApps(Command, frozen=True, kw_only=True, tag="adopt-apps"):
    """Make the records of all apps from their workloads, and keep such records from now on."""


class SteerWorkload(Command, frozen=True, kw_only=True, tag="steer-workload"):
    """Change a workload's number of replicas, the course of its update, or the node of a replica."""

    steer: Steer


class PushImage(Command, frozen=True, kw_only=True, tag="push-image"):
    """Give a name to an uploaded image; for the fields see ``model/records.py: ImageRecord``."""

    name: str
    digest: str
    size: int
    platforms: tuple[str, ...]
    content: dict[str, int]


class RemoveImage(Command, frozen=True, kw_only=True, tag="remove-image"):
    """Delete an image, unless a workload needs it."""

    name: str


class SetSecret(Command, frozen=True, kw_only=True, tag="set-secret"):
    """Store a sealed value under a name; ``update`` updates the workloads that use the name.

    ``version`` is that of the newest value if the value is the same, else the Unix millisecond of the change.
    So no two values share a version, not even after a removal or a restore.

    With ``node_uid`` the value is that node's own, and fleets use it there in place of the cluster's.
    """

    name: str
    version: int
    value: bytes
    update: bool = True
    node_uid: str | msgspec.UnsetType = msgspec.UNSET


class RemoveSecret(Command, frozen=True, kw_only=True, tag="remove-secret"):
    """Delete a secret, unless a workload needs it; with ``node_uid`` only that node's own value."""

    name: str
    node_uid: str | msgspec.UnsetType = msgspec.UNSET


class ReadSecrets(Command, frozen=True, kw_only=True, tag="read-secrets"):
    """Record that an administrator gets the values of Secrets of Kubernetes; ``name`` lists these."""

    name: str


class KeepPastedFile(Command, frozen=True, kw_only=True, tag="keep-pasted-file"):
    """Store the sealed text that an application was deployed from, so that it can be edited."""

    name: str
    value: bytes


class Place(msgspec.Struct, frozen=True, omit_defaults=True):
    """The placement of one replica on one node; without ``version`` it has that of its workload."""

    assignment_id: str
    workload_id: str
    replica: int
    epoch: int
    node_uid: str
    version: int | None = None


class PlanAssignments(Command, frozen=True, kw_only=True, tag="plan-assignments"):
    """The scheduler's decisions, applied together: placements, stops, losses, and reasons for waiting.

    ``steer`` is applied first, because the placed replicas get its version.
    """

    place: tuple[Place, ...] = ()
    stop: tuple[str, ...] = ()
    lose: tuple[str, ...] = ()
    pending: dict[str, str] = msgspec.field(default_factory=dict)
    steer: tuple[Steer, ...] = ()
    operation: Progress = msgspec.UNSET


class EnterReplica(Command, frozen=True, kw_only=True, tag="enter-replica"):
    """Record that a user is about to run a command in a replica, copy files, or remove its volume.

    A command is recorded only as its program and the number of its words, as arguments may have secrets.
    ``forget`` has the uids of nodes whose records lose the replica's volume with the name ``volume``.
    """

    workload_id: str
    name: str
    replica: int
    node: str
    program: str
    words: int = 0
    volume: str = ""
    forget: tuple[str, ...] = ()


class ReportObserved(Command, frozen=True, kw_only=True, tag="report-observed"):
    """A node's report about its assignments; an older report changes nothing (N2)."""

    node_uid: str
    observations: tuple[Observation, ...]


ObjectStep = SetSecret | Deploy | SteerWorkload | StopWorkload | RemoveSecret


class StoredObject(msgspec.Struct, frozen=True):
    """An object; ``revision`` is the number of the log's record that changed it last.

    In a command ``revision`` is the one that is replaced, 0 for a new object, and no ``value`` deletes it.
    """

    kind: str
    namespace: str
    name: str
    revision: int
    value: bytes | None


class ChangeObjects(Command, frozen=True, kw_only=True, tag="change-objects"):
    """Store and delete objects and apply ``steps``, all or none; ``name`` says what the user changed."""

    name: str
    objects: tuple[StoredObject, ...] = ()
    steps: tuple[ObjectStep, ...] = ()
