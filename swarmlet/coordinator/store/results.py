"""Defines the results of commands, and the values that several queries return together."""

from __future__ import annotations

from collections.abc import Awaitable, Callable

import msgspec

from swarmlet.coordinator.apps.operations import Operation
from swarmlet.coordinator.apps.records import App, Definition, DefinitionKey, Instance
from swarmlet.coordinator.store.audit import Head
from swarmlet.coordinator.store.commands import AnyCommand, RepeatCount
from swarmlet.errors import Code, UsageError
from swarmlet.model.people import PrincipalRecord
from swarmlet.model.records import (
    AssignmentRecord,
    ClusterRecord,
    InstanceId,
    NodeRecord,
    TokenRecord,
    VersionRecord,
    WorkloadRecord,
)


class Admission(msgspec.Struct, frozen=True):
    """The result of ``AdmitNode``; ``chain`` is from the *first* admission when a lost reply is repeated."""

    node_uid: str
    name: str
    chain: tuple[bytes, ...]
    replaced: str | None  # uid of the node that this one replaced
    at_ms: int  # the time when the use was burnt


class Result(msgspec.Struct, frozen=True, omit_defaults=True):
    """The changes of a command, with which the cluster state in memory is updated.

    Attributes:
        seq: The command's number in the log; 0 when it changed nothing and was not logged.
        repeated: Whether this is the result of an earlier command (same idempotency key, or the same device
            with the same token); nothing was changed now.
        tokens: Ids of changed tokens.
        nodes: Uids of changed nodes.
        workloads: Ids of changed workloads.
        assignments: Ids of changed assignments.
        generations: New generation of each node whose desired assignments changed; send these to the nodes.
        denied: Serials (hex) that are refused from now on; pass them to the engine at once (C7).
        forgiven: Serials (hex) that are no longer listed as refused: their certificates expired long ago.
        gone_workloads: Ids of deleted workloads.
        gone_assignments: Ids of deleted assignments.
        gone_nodes: Uids of deleted nodes.
        taken: For ``ReportObserved``: ``(assignment_id, epoch, sequence)`` of every acknowledged observation:
            recorded now or before, or obsolete.
        admission: For ``AdmitNode``: the admission.
        chain: For ``RenewCertificate``: the chain for the answer, the first one when a request is repeated.
        people: Whether the rights or credentials of people and robots changed.
        apps: Ids of changed apps.
        instances: Ids of changed and deleted instances; an app is deleted with its last one.
        definitions: Keys of changed and deleted definitions.
    """

    seq: int = 0
    repeated: bool = False
    tokens: tuple[str, ...] = ()
    nodes: tuple[str, ...] = ()
    workloads: tuple[str, ...] = ()
    assignments: tuple[str, ...] = ()
    generations: dict[str, int] = msgspec.field(default_factory=dict)
    denied: tuple[str, ...] = ()
    forgiven: tuple[str, ...] = ()
    gone_workloads: tuple[str, ...] = ()
    gone_assignments: tuple[str, ...] = ()
    taken: tuple[tuple[str, int, int], ...] = ()
    admission: Admission | None = None
    chain: tuple[bytes, ...] = ()
    people: bool = False
    gone_nodes: tuple[str, ...] = ()
    apps: tuple[str, ...] = ()
    instances: tuple[InstanceId, ...] = ()
    definitions: tuple[DefinitionKey, ...] = ()

    @property
    def changed(self) -> bool:
        """Return whether this command changed anything now."""
        return self.seq > 0 and not self.repeated


class Snapshot(msgspec.Struct, frozen=True):
    """The whole state at one time, for a starting coordinator.

    ``generations`` is by node uid. ``recorded_ms`` is the time of the newest command, 0 before the first.
    ``tried`` has the counts of repeated events. ``versions`` are those other than each workload's current
    one. ``api_authority`` has the certificate and the sealed key of the authority for the API port.
    """

    cluster: ClusterRecord | None
    nodes: tuple[NodeRecord, ...]
    generations: dict[str, int]
    workloads: tuple[WorkloadRecord, ...]
    assignments: tuple[AssignmentRecord, ...]
    denied: tuple[str, ...]
    head: Head
    recorded_ms: int = 0
    tried: tuple[RepeatCount, ...] = ()
    versions: tuple[VersionRecord, ...] = ()
    people: tuple[PrincipalRecord, ...] = ()
    api_authority: tuple[bytes, bytes] | None = None
    past_keepers: tuple[NodeRecord, ...] = ()  # removed nodes whose records have volumes, or a long lease
    apps: tuple[App, ...] = ()
    instances: tuple[Instance, ...] = ()
    definitions: tuple[Definition, ...] = ()
    operations: tuple[Operation, ...] = ()


class ChangedRecords(msgspec.Struct, frozen=True):
    """The new records that a result lists; all people and robots if one changed.

    ``versions`` are the next versions of these workloads, which wait for their windows.
    """

    nodes: tuple[NodeRecord, ...] = ()
    workloads: tuple[WorkloadRecord, ...] = ()
    assignments: tuple[AssignmentRecord, ...] = ()
    people: tuple[PrincipalRecord, ...] | None = None
    versions: tuple[VersionRecord, ...] = ()
    apps: tuple[App, ...] = ()
    instances: tuple[Instance, ...] = ()
    definitions: tuple[Definition, ...] = ()


class Change(msgspec.Struct, frozen=True):
    """A command that changed something and is on disk, with the new records."""

    command: AnyCommand
    result: Result
    records: ChangedRecords


class AdmissionFacts(msgspec.Struct, frozen=True):
    """All records that a join depends on, read in one transaction.

    Attributes:
        token: The token's record without ``nodes``, or ``None`` when this cluster never recorded it.
        first: The stored admission of the same (jti, CSR key), when there is one.
        twins: Nodes with the same hardware fingerprint that were neither removed nor replaced, newest first.
        blocked: Removed nodes with that fingerprint whose hardware an administrator blocked.
        spare: For an ephemeral token that is full, the uid of the node that makes way, if one may.
    """

    token: TokenRecord | None
    first: Admission | None
    twins: tuple[NodeRecord, ...]
    blocked: tuple[NodeRecord, ...]
    spare: str | None = None


#: Applies a command; see :meth:`~.sqlite.Store.apply`.
Apply = Callable[[AnyCommand], Awaitable[Result]]


class LostRaceError(UsageError):
    """Another command has changed what this one was decided on; the same request may be decided again."""


def lost_race(detail: str) -> LostRaceError:
    """Return the refusal of a command that lost a race; clients get it as ``SWL-608``."""
    return LostRaceError(Code.REQUEST_REFUSED, detail=detail, hint="try again")
