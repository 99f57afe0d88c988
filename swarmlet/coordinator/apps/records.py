"""Defines what the cluster stores of an app. Values only."""

from __future__ import annotations

import enum
from typing import NamedTuple

import msgspec

from swarmlet.model.fleets import FleetSettings
from swarmlet.model.records import InstanceId, VersionRecord
from swarmlet.model.requests import AppSource

#: The times at which an app pulls its images, with their time zone.
PullSchedule = tuple[str, str]


class DefinitionKey(NamedTuple):
    """Names a definition: its app, its service, and the revision that brought it."""

    app_id: str
    service: str
    revision: int


class Definition(msgspec.Struct, frozen=True):
    """A service or job as it was deployed. All revisions that leave it unchanged share it.

    Attributes:
        key: Its name.
        record: The version of a workload that ran it. When another definition takes its place, this gets
            what was learnt meanwhile, such as the digest of its image.
        has_succeeded: Whether it has run to a good end. Compose files do not mark all of their jobs.
    """

    key: DefinitionKey
    record: VersionRecord
    has_succeeded: bool = False


class Target(msgspec.Struct, frozen=True):
    """What an instance should run.

    Attributes:
        revision: The revision that it was made from.
        services: For each service and job, the revision that brought its definition. After a partial
            rollback some differ from those of ``revision``.
    """

    revision: int = 0
    services: dict[str, int] = {}


class Revision(msgspec.Struct, frozen=True, omit_defaults=True):
    """All definitions of an app after one deployment, with who made it, and why and when it failed."""

    target: Target
    at_ms: int = 0
    actor: str = ""
    failure: str = ""
    failed_ms: int = 0


class Trial(msgspec.Struct, frozen=True):
    """A deployment that is taken back if a part of it fails.

    Attributes:
        revision: The revision that it brought, or restarted.
        at_ms: When it began.
        workloads: The id of the workload of each service that it changed or pruned.
        good: What worked before it.
        previous: What ``rollback`` returned to before it.
        created: The ids of the workloads that it has created.
        stopped: The services that were stopped when it pruned them.
    """

    revision: int
    at_ms: int
    workloads: dict[str, str]
    good: Target
    previous: Target | None = None
    created: tuple[str, ...] = ()
    stopped: tuple[str, ...] = ()


class Setback(msgspec.Struct, frozen=True):
    """The failure of a workload that a deployment has added, and that was taken away again with it."""

    workload_id: str
    reason: str
    at_ms: int


class FleetRollout(msgspec.Struct, frozen=True, omit_defaults=True):
    """The way of a fleet's last change to its devices.

    Attributes:
        number: Grows with each change. Devices are counted and tried afresh for each number.
        target: What the devices should run, which is the target of the fleet's pattern.
        before: What the fleet goes back to if too many devices fail.
        canary: The conditions for the only devices that may get ``target``.
        is_paused: Whether a user holds it.
        failure: Why no further device is changed.
        ended_ms: When it succeeded. A device that is admitted later reverts no other.
        reverted: The revision that it takes back.
        why_reverted: How that has failed.
    """

    number: int = 0
    target: Target = Target()
    before: Target = Target()
    canary: tuple[str, ...] = ()
    is_paused: bool = False
    failure: str = ""
    ended_ms: int = 0
    reverted: int = 0
    why_reverted: str = ""


class Fleet(msgspec.Struct, frozen=True, omit_defaults=True):
    """What an app records if each matching node runs all of it.

    Attributes:
        settings: What its file says.
        current: The last target whose rollout has succeeded.
        rollout: Its last change.
        restarts: How often each service was restarted on all devices.
        secrets: The version of each secret of the cluster that one of its revisions uses.
        left_jobs: Each job that has left the app or got another command, in the last revision that had it.
        keeps: The services whose new images may have converted their data before a rollout was taken back.
    """

    settings: FleetSettings
    current: Target = Target()
    rollout: FleetRollout = FleetRollout()
    restarts: dict[str, int] = {}
    secrets: dict[str, int] = {}
    left_jobs: dict[str, Target] = {}
    keeps: tuple[str, ...] = ()


class Order(msgspec.Struct, frozen=True, omit_defaults=True):
    """All that decides what a device runs. A device that has got an equal one needs no change.

    Attributes:
        target: Its definitions.
        shared: A digest of the fleet's replicas, secrets and stopped services, as far as they concern it.
        own: A digest of the versions of the device's variables and secrets that it uses.
        restarts: Those of the fleet.
    """

    target: Target = Target()
    shared: str = ""
    own: str = ""
    restarts: dict[str, int] = {}


class Attempt(msgspec.Struct, frozen=True, omit_defaults=True):
    """The last change of a device.

    Attributes:
        at_ms: When it began.
        before: What the device had got until then.
        rollout: The number of the rollout that has admitted it; 0 for a change of this device alone.
        is_open: Whether it has yet to be judged.
        was_failing: Whether the device did not work before it.
    """

    at_ms: int
    before: Order = Order()
    rollout: int = 0
    is_open: bool = True
    was_failing: bool = False


class Failure(msgspec.Struct, frozen=True, omit_defaults=True):
    """An order that has failed on a device, and is not given again before the next rollout.

    Attributes:
        order: That order.
        rollout: The number that the fleet's rollout had.
        at_ms: When the device was given it.
        reason: Why it has failed.
        culprit: The service that did; empty if the device has lost its connection.
        counts: Whether it counts against the rollout.
        may_retry: Whether it is given once more, because only the connection was lost.
    """

    order: Order
    rollout: int
    at_ms: int
    reason: str
    culprit: str = ""
    counts: bool = False
    may_retry: bool = False


class Exchange(msgspec.Struct, frozen=True, omit_defaults=True):
    """Assignments that a device exchanges in one step, until they are judged.

    Attributes:
        at_ms: When they were sent; the node knows the exchange by it.
        starts: The ids of the new ones.
        ends: The ids of those that they replace.
        keeps: Those of ``starts`` whose new images may convert data, and which a fallback leaves running.
        patience_s: Seconds after which a device without a connection falls back; 0 if it never does.
    """

    at_ms: int
    starts: tuple[str, ...] = ()
    ends: tuple[str, ...] = ()
    keeps: tuple[str, ...] = ()
    patience_s: float = 0


class Device(msgspec.Struct, frozen=True, omit_defaults=True):
    """What an instance records if it belongs to one node of a fleet.

    Attributes:
        node_uid: That node; a replacement takes its place.
        serial: Grows with each change, so that a decision about an earlier state is refused.
        pin: What it runs, whatever the rest of the fleet does.
        given: What its workloads were made from.
        idle: The services that its fleet has stopped on it. Any other stopped one was stopped by a user.
        attempt: Its last change.
        exchange: The assignments that it is exchanging.
        failures: The last two orders that have failed.
    """

    node_uid: str
    serial: int = 0
    pin: Target | None = None
    given: Order = Order()
    idle: tuple[str, ...] = ()
    attempt: Attempt | None = None
    exchange: Exchange | None = None
    failures: tuple[Failure, ...] = ()


class App(msgspec.Struct, frozen=True):
    """An app, for as long as it has a workload or data.

    Attributes:
        app_id: Never used again, also if a later app gets the same name.
        name: What users call it.
        names: The name on nodes of each service. Nodes find volumes by it, and it belongs to one app.
        source: The project that it was last deployed from, if the client knew one.
        revisions: Those that are offered, the oldest first.
        previous: What ``rollback`` returns to.
        fleet: Set if each matching node runs all of it.
    """

    app_id: str
    name: str
    names: dict[str, str] = {}
    source: AppSource | None = None
    revisions: tuple[Revision, ...] = ()
    previous: Target | None = None
    fleet: Fleet | None = None


class Instance(msgspec.Struct, frozen=True):
    """One copy of an app, with workloads and data of its own. An ordinary app has one.

    A fleet has one for each device, and a *pattern*. That one is deployed, rolled back and stopped as an
    ordinary app is, but runs nowhere: the devices follow it.

    Attributes:
        instance_id: The first instance of an app has the app's id.
        app_id: Its app.
        workloads: The id of the latest workload of each service, whether that runs, has ended or was dropped.
        target: What it should run, also while it is stopped; no service once it is removed.
        trials: Its last deployments, the oldest first.
        versions: For each service, the definition of each version that its workload has or can go back to.
        done: The id of the run of each job that last succeeded on its data.
        abandoned: The jobs whose latest run belongs to a deployment that was taken back.
        volumes: For each volume of the whole app, the name on nodes under which it is stored. It stays when
            the service that had this name is renamed or removed.
        keeps_schedule: Whether its backup schedule was set by itself, so that a file without one leaves it.
        pulls: When it pulls its images; ``None`` until a deployment says so, and its workloads then tell.
        setback: Why its last deployment failed, if none of its present workloads can tell.
        device: Set if it belongs to one node of a fleet.
    """

    instance_id: InstanceId
    app_id: str
    workloads: dict[str, str] = {}
    target: Target = Target()
    trials: tuple[Trial, ...] = ()
    versions: dict[str, dict[int, int]] = {}
    done: dict[str, str] = {}
    abandoned: tuple[str, ...] = ()
    volumes: dict[str, str] = {}
    keeps_schedule: bool = False
    pulls: PullSchedule | None = None
    setback: Setback | None = None
    device: Device | None = None


class Purpose(enum.StrEnum):
    """Why the workloads of an instance change."""

    DEPLOY = "deploy"
    RESTORE = "restore"  # the data is that of a backup, so nothing goes back by itself
    ROLL_BACK = "roll-back"
    GIVE_UP = "give-up"  # a deployment has failed


class Aim(msgspec.Struct, frozen=True, omit_defaults=True):
    """What a change of workloads means for the records of their app.

    Attributes:
        purpose: Why they change.
        defines: The services whose workloads have a new definition; these make a revision.
        unproven: For each service of an unfinished deployment, the definition that worked; 0 if it had none.
        undone: The jobs whose results are no longer in the data.
        target: The stored definitions to go back to; with the revision 0 they make a new one.
        base: The target from which it goes back. The change is refused if the instance has another one.
        trial: The deployment that has failed.
        failure: Why it has.
        volumes: The volumes of the whole app that are new, as the instance records them.
        keeps_schedule: The new value of that field of the instance.
        pulls: Likewise.
        setback: Likewise; any other change ends it.
    """

    purpose: Purpose = Purpose.DEPLOY
    defines: tuple[str, ...] = ()
    unproven: dict[str, int] = {}
    undone: tuple[str, ...] = ()
    target: Target | None = None
    base: Target | None = None
    trial: Trial | None = None
    failure: str = ""
    volumes: dict[str, str] = {}
    keeps_schedule: bool | None = None
    pulls: PullSchedule | None = None
    setback: Setback | None = None
