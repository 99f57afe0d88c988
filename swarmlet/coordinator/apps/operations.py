"""Defines what the cluster stores of an operation on the data of an app. Values only.

An operation is stored when it begins, and again with its commit. Until then it has changed nothing, and a new
leader begins it again. From then on it only goes forward.
"""

from __future__ import annotations

import enum
from collections.abc import Iterable
from typing import Final, NamedTuple, TypeAlias

import msgspec

from swarmlet.coordinator.apps.registry import Registry
from swarmlet.model.backups import TransferView
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.workload import WorkloadSpec

#: The most operations that are kept after their end.
MOST_ENDED: Final = 100


class OperationKind(enum.StrEnum):
    """What an operation does, which decides the types in its plan."""

    BACK_UP = "back-up"
    DEPLOY = "deploy"  # after a backup
    USE_SHARED = "use-shared"
    RESTORE = "restore"  # of volumes that a client has sent
    RESTORE_BACKUP = "restore-backup"
    RECOVER = "recover"
    MOVE = "move"
    REMOVE = "remove"


class Plan(msgspec.Struct, frozen=True):
    """All that a leader needs to carry an operation out.

    Attributes:
        key: The idempotency key of its request.
        role: The role of its sender.
        task: What was asked for, as MessagePack.
        change: All that its commit has decided, likewise; empty before that.
        at_ms: When a leader last worked on it.
    """

    key: str
    role: int
    task: bytes
    change: bytes = b""
    at_ms: int = 0


class Deployed(msgspec.Struct, frozen=True):
    """The change of an operation whose commit is its deployment: nothing is left to do."""


class Operation(msgspec.Struct, frozen=True, omit_defaults=True):
    """The record of an operation.

    Attributes:
        kind: What it does.
        actor: Who has begun it.
        shown: Its view as JSON, so that a new field of the API needs no new format of the store.
        holds: The ids of the workloads that nothing may start or change, each with the reason. The command
            that completes the change sets ``None``; the operation then only watches the result.
        plan: Its ``Plan``, sealed for its id. A later record without one keeps it, until the end.
        locks: Those of its ``Claim``.
    """

    kind: OperationKind
    actor: str
    shown: str = ""
    holds: dict[str, str] | None = None
    plan: bytes = b""
    locks: tuple[str, ...] = ()

    def read_view(self) -> TransferView:
        """Return its id and its stage, and at last its result."""
        return msgspec.json.decode(self.shown, type=TransferView)


#: The record that a command stores together with its own changes, if it is a step of an operation.
Progress: TypeAlias = Operation | msgspec.UnsetType


class Claim(NamedTuple):
    """What an operation keeps other operations from.

    Attributes:
        locks: The ids of instances. A name stands for an app that does not exist yet, and for a workload
            without an app.
        workloads: The names on nodes of its workloads, which users see.
    """

    locks: frozenset[str] = frozenset()
    workloads: frozenset[str] = frozenset()

    @classmethod
    def of_rows(cls, rows: Iterable[WorkloadRecord]) -> Claim:
        """Return the claim on the instances of some workloads."""
        pairs = [(row.instance or _name_lock(row.spec.name), row.spec.name) for row in rows]
        return cls(frozenset(lock for lock, _ in pairs), frozenset(name for _, name in pairs))

    @classmethod
    def of_specs(cls, apps: Registry, specs: Iterable[WorkloadSpec]) -> Claim:
        """Return the claim on the instances that some workloads would join."""
        pairs = [(find_lock(apps, spec.app) or _name_lock(spec.name), spec.name) for spec in specs]
        return cls(frozenset(lock for lock, _ in pairs), frozenset(name for _, name in pairs))

    def union(self, other: Claim) -> Claim:
        """Return the claim on all that one of two claims has."""
        return Claim(self.locks | other.locks, self.workloads | other.workloads)


def find_lock(apps: Registry, app: str) -> str:
    """Return the lock of the ordinary app with a name, also if it does not exist; none without a name."""
    return app and (apps.find_instance(app) or _name_lock(app))


def _name_lock(name: str) -> str:
    return f"name:{name}"
