"""Defines what the cluster stores of an operation that replaces, moves or deletes data. Values only.

An operation is stored with its commit. Until then it has changed nothing, and ends with its coordinator.
From then on it only goes forward, and a new leader goes on with its plan.
"""

from __future__ import annotations

import enum
from typing import TypeAlias

import msgspec

from swarmlet.model.backups import TransferView


class OperationKind(enum.StrEnum):
    """What an operation does, which decides the type of its plan."""

    RESTORE = "restore"
    MOVE = "move"
    REMOVE = "remove"


class Operation(msgspec.Struct, frozen=True, omit_defaults=True):
    """An operation after its commit.

    Attributes:
        kind: What it does.
        actor: Who has begun it.
        shown: Its :attr:`view` as JSON, so that a new field of the API needs no new format of the store.
        holds: The ids of the workloads that nothing may start or change, each with the reason. The command
            that completes the change sets ``None``; the operation then only watches the result.
        plan: All that it has decided, sealed for its id. A later record without one keeps it, until the end.
    """

    kind: OperationKind
    actor: str
    shown: str = ""
    holds: dict[str, str] | None = None
    plan: bytes = b""

    @property
    def view(self) -> TransferView:
        """Its id, the workloads that it keeps other operations from, and at last its result."""
        return msgspec.json.decode(self.shown, type=TransferView)

    def with_view(self, view: TransferView) -> Operation:
        """Return this record with another view."""
        return msgspec.structs.replace(self, shown=msgspec.json.encode(view).decode())

    def release(self, view: TransferView) -> Operation:
        """Return the next record, which holds nothing."""
        return Operation(self.kind, self.actor).with_view(view)


#: The record that a command stores together with its own changes, if it is a step of an operation.
Progress: TypeAlias = Operation | msgspec.UnsetType
