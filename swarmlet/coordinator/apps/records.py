"""Defines what the cluster stores of an app. Values only."""

from __future__ import annotations

import enum
from typing import NamedTuple

import msgspec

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


class App(msgspec.Struct, frozen=True):
    """An app, for as long as it has a workload or data.

    Attributes:
        app_id: Never used again, also if a later app gets the same name.
        name: What users call it.
        names: The name on nodes of each service. Nodes find volumes by it, and it belongs to one app.
        source: The project that it was last deployed from, if the client knew one.
        revisions: Those that are offered, the oldest first.
        previous: What ``rollback`` returns to.
    """

    app_id: str
    name: str
    names: dict[str, str] = {}
    source: AppSource | None = None
    revisions: tuple[Revision, ...] = ()
    previous: Target | None = None


class Instance(msgspec.Struct, frozen=True):
    """One copy of an app, with workloads and data of its own. An ordinary app has one.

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
