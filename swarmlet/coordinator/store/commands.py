"""Defines all commands: changes of the cluster state, as values with all their inputs.

Times and chosen identifiers are inputs, so that applying a command is deterministic. Secrets in a command are
sealed, since it is written to the audit log. ``at_ms`` is in Unix milliseconds by the coordinator's clock.
``actor`` is the source of the command (``uid:0``, ``node:<uid>``, ``coordinator``). ``key`` is an idempotency
key: a command whose key was applied before returns the first result and changes nothing (P3). Two commands
are the same request if their kind, actor and fields are equal, without times and chosen identifiers. If a
field mixes such identifiers with others, as a token's claims do, ``intent`` (any digest of the request) is
compared instead.
"""

from __future__ import annotations

from typing import Final

import msgspec

from swarmlet.coordinator.apps.operations import OperationKind
from swarmlet.coordinator.store.backup_records import BACKUP
from swarmlet.coordinator.store.command import Command
from swarmlet.coordinator.store.fleet_commands import FleetCommand
from swarmlet.coordinator.store.update_commands import NodeUpdateCommand, StopNodeUpdate, UpdateCoordinator
from swarmlet.coordinator.store.work_commands import (
    AdoptApps,
    ChangeObjects,
    Deploy,
    EnterReplica,
    KeepPastedFile,
    PlanAssignments,
    PushImage,
    PutOperation,
    ReadSecrets,
    RemoveImage,
    RemoveSecret,
    ReportObserved,
    RetryTasks,
    SetSecret,
    SteerWorkload,
    StopWorkload,
    SubmitWorkload,
)
from swarmlet.model.membership import Availability, NodeState
from swarmlet.model.people import Granted, PrincipalKind, Proof
from swarmlet.model.profile import Profile


class InitCluster(Command, frozen=True, kw_only=True, tag="init-cluster"):
    """Found the cluster. ``certificates`` are public: root and intermediate, DER."""

    cluster_id: str
    name: str
    root: bytes
    intermediate: bytes
    token_kid: bytes
    token_key: bytes
    keeps_apps: bool = False


class RenewIntermediate(Command, frozen=True, kw_only=True, tag="renew-intermediate"):
    """Record a new intermediate certificate (DER), which signs every certificate from now on."""

    intermediate: bytes


class SetPairing(Command, frozen=True, kw_only=True, tag="set-pairing"):
    """Turn pairing on or off: whether devices without a token may request an approval."""

    on: bool


class SetApiPort(Command, frozen=True, kw_only=True, tag="set-api-port"):
    """Record that the port for other machines was opened at ``address``, or closed; a file keeps that."""

    address: str = ""


class SetDashboardDomain(Command, frozen=True, kw_only=True, tag="set-dashboard-domain"):
    """Give the dashboard a domain, or with an empty ``name`` take it away."""

    name: str


class RotateDataKey(Command, frozen=True, kw_only=True, tag="turn-key"):
    """Record that secrets and environments are sealed with a new key from now on; it has no key itself."""


class MintToken(Command, frozen=True, kw_only=True, tag="mint-token"):
    """Record a signed token. ``jti`` is hex; ``claims`` are canonical bytes, without signature.

    Its nodes get ``labels``. ``replaces`` is the uid of the node whose place the token's one node takes.
    ``remove_after_s`` makes the token ephemeral (``model/records.py``).
    """

    jti: str
    claims: bytes
    expires_ms: int
    max_uses: int
    labels: dict[str, str] = msgspec.field(default_factory=dict)
    replaces: str | None = None
    remove_after_s: int = 0


class RevokeToken(Command, frozen=True, kw_only=True, tag="revoke-token"):
    """Refuse further uses of a token; with ``cascade`` also revoke every node that joined with it (T9)."""

    jti: str
    cascade: bool = False


class AdmitNode(Command, frozen=True, kw_only=True, tag="admit-node"):
    """Burn one use and admit one node, in one transaction (T5).

    The certificate is signed first and is an input. ``csr_key`` is the hex SHA-256 of the CSR's public key:
    the same (jti, csr_key) within ten minutes returns the first admission. ``replaces`` is the uid of a node
    with the same fingerprint and a lapsed lease, when there is one. If ``must_fit`` is a pattern, a name with
    an appended number that does not match it is refused. Records of earlier versions have no ``must_fit``,
    ``boot_id`` or ``limits``. ``in_place_of`` repeats for readers of the log which node the token replaces.
    """

    jti: str
    csr_key: str
    node_uid: str
    in_place_of: str | None = None
    name: str
    asked_name: str
    chain: tuple[bytes, ...]
    serial: str
    not_after_ms: int
    profile: Profile
    capabilities: tuple[str, ...]
    clamped: tuple[str, ...]
    version: str
    seen: str
    replaces: str | None = None
    must_fit: str = ""
    boot_id: str = ""
    limits: dict[str, float] = msgspec.field(default_factory=dict)


class RefuseJoin(Command, frozen=True, kw_only=True, tag="refuse-join"):
    """Record the refusal of a device that proved possession of a token, with the catalogue's code.

    Refusals before that proof are never written, and repeated ones are only counted, so that unknown devices
    cannot fill the disk (D4).
    """

    jti: str
    code: str
    name: str
    seen: str


class RepeatCount(msgspec.Struct, frozen=True):
    """The count of an event that record ``seq`` has, with the time and address of its last repeat."""

    who: str
    what: str
    last_ms: int
    seen: str = ""
    times: int = 1
    seq: int = 0


class CountTries(Command, frozen=True, kw_only=True, tag="count-tries"):
    """Record the counts of repeated events (``coordinator/state/repeat_counter.py``)."""

    tries: tuple[RepeatCount, ...]


class RenewCertificate(Command, frozen=True, kw_only=True, tag="renew-certificate"):
    """Record a node's next certificate; the current one stays valid until the next one is first used (C4).

    For ``csr_key`` see :class:`AdmitNode`: a request with the pending key gets the pending certificate.
    """

    node_uid: str
    serial: str
    not_after_ms: int
    chain: tuple[bytes, ...]
    csr_key: str = ""


class ConfirmCertificate(Command, frozen=True, kw_only=True, tag="confirm-certificate"):
    """Make a node's next certificate the current one after its first use, and refuse the old one."""

    node_uid: str
    serial: str


class RecoverNode(Command, frozen=True, kw_only=True, tag="recover-node"):
    """Record a node's certificate that is newer than the database, which was restored from a backup.

    It becomes the next certificate of a known node; an unknown node is added with ``node_uid``.
    """

    node_uid: str
    serial: str
    not_after_ms: int
    name: str
    seen: str


class ReadmitNode(Command, frozen=True, kw_only=True, tag="readmit-node"):
    """Let a node renew its certificate after an absence longer than the grace period.

    ``allow`` has capabilities for a node whose token is missing after a restore.
    """

    node_uid: str
    allow: tuple[str, ...] = ()


class RecallRemovals(Command, frozen=True, kw_only=True, tag="recall-removals"):
    """Repeat removals that members remember, because they may be missing in a restored database."""

    gone: tuple[str, ...]


class MarkRestored(Command, frozen=True, kw_only=True, tag="mark-restored"):
    """Record that this database was restored from a backup by the restore with this ``number``.

    The backup lacks later revocations. So unless ``keep_access``, this revokes all join tokens and
    invitations, and suspends all users.
    """

    number: int
    keep_access: bool = False


class RemoveNode(Command, frozen=True, kw_only=True, tag="remove-node"):
    """Revoke a node's certificates and end its assignments; ``left`` if the node requested it.

    With ``block`` joins with its hardware fingerprint are refused until :class:`AllowHardware`.
    """

    node_uid: str
    left: bool = False
    block: bool = False


class ExpireNodes(Command, frozen=True, kw_only=True, tag="expire-nodes"):
    """Remove ephemeral nodes that stayed away, unless they are back or have volumes."""

    nodes: tuple[str, ...]


class ForgetNodes(Command, frozen=True, kw_only=True, tag="forget-nodes"):
    """Delete some hundred ephemeral nodes that were removed before ``before_ms``, unless they are needed."""

    before_ms: int


class AllowHardware(Command, frozen=True, kw_only=True, tag="allow-hardware"):
    """Let the hardware of a removed node join again."""

    node_uid: str


class LabelNode(Command, frozen=True, kw_only=True, tag="label-node"):
    """Set labels, or remove those with the value ``None``."""

    node_uid: str
    labels: dict[str, str | None]


class RenameNode(Command, frozen=True, kw_only=True, tag="rename-node"):
    """Give a member another name; ``was`` is for readers of the log."""

    node_uid: str
    was: str
    to: str


class SetAvailability(Command, frozen=True, kw_only=True, tag="set-availability"):
    """Cordon, drain or reactivate a node."""

    node_uid: str
    availability: Availability


class NodeTransition(Command, frozen=True, kw_only=True, tag="node-transition"):
    """Change the state of a node after a change of its lease; ``reason`` is for users."""

    node_uid: str
    state: NodeState
    reason: str


class SuspectNodes(Command, frozen=True, kw_only=True, tag="suspect-nodes"):
    """Change all ready ones of these nodes to suspect, for one common reason."""

    nodes: tuple[str, ...]
    reason: str


#: The fields of a profile that a command without a key leaves out of its comparison.
NEWER_FIELDS: Final = ("container_architecture", "old_engine", "glibc", "cloud")


class UpdateNode(Command, frozen=True, kw_only=True, tag="update-node"):
    """Record a member's hello, reduced to its token's ceiling (T8); ``clamped`` lists the reductions.

    A change of :data:`NEWER_FIELDS` alone needs a ``key``, as in stored logs and on coordinators of
    0.4.0. All must number their records alike, because the revisions of objects are those numbers.
    """

    node_uid: str
    boot_id: str
    version: str
    profile: Profile
    limits: dict[str, float]
    seen: str
    clamped: tuple[str, ...] = ()


class EnterNode(Command, frozen=True, kw_only=True, tag="enter-node"):
    """Record that a user is about to run a command or a shell as root on the node ``name``, or to reboot it.

    A command is recorded only as its program and the number of its words, as arguments may have secrets.
    """

    node_uid: str
    name: str
    program: str = ""
    words: int = 0
    reboot: bool = False


class SuspectClone(Command, frozen=True, kw_only=True, tag="suspect-clone"):
    """Record that two devices seem to use one node's identity, with the evidence (C5)."""

    node_uid: str
    why: str


class Prune(Command, frozen=True, kw_only=True, tag="prune"):
    """Delete finished workloads with all their assignments, and ended assignments except the newest.

    This also deletes refusals and stored results that expired before ``at_ms``, and earlier versions of
    images and secrets that no workload needs. Data of active workloads stays.
    """

    workloads: tuple[str, ...] = ()
    assignments: tuple[str, ...] = ()


# ---- people and coordinators


class FoundApiAuthority(Command, frozen=True, kw_only=True, tag="found-api-authority"):
    """Store the authority of the API port: its certificate (DER), and its sealed key."""

    certificate: bytes
    value: bytes


class AddPrincipal(Command, frozen=True, kw_only=True, tag="add-principal"):
    """Add a person or a robot; for the fields see ``model/people.py: PrincipalRecord``."""

    name: str
    kind: PrincipalKind
    role: Granted
    exec: bool = False
    scope: str = ""


class RemovePrincipal(Command, frozen=True, kw_only=True, tag="remove-principal"):
    """Delete a person or a robot with all credentials."""

    name: str


class Grant(Command, frozen=True, kw_only=True, tag="grant"):
    """Change the role and the scope of a person or a robot."""

    name: str
    role: Granted
    exec: bool = False
    scope: str = ""


class ResumePrincipal(Command, frozen=True, kw_only=True, tag="resume-principal"):
    """Let a person or a robot that a restore has suspended use the cluster again."""

    name: str


class AddCredential(Command, frozen=True, kw_only=True, tag="add-credential"):
    """Add a token or an invitation; for the fields see ``model/people.py: CredentialRecord``.

    ``instead_of`` is the invitation that the token replaces; it is deleted.
    """

    credential_id: str
    name: str
    proof: Proof
    digest: bytes
    expires_ms: int
    lasts_s: int = 0
    instead_of: str = ""


class RevokeCredential(Command, frozen=True, kw_only=True, tag="revoke-credential"):
    """Refuse a token or an invitation from now on."""

    credential_id: str
    name: str


class PutCoordinator(Command, frozen=True, kw_only=True, tag="put-coordinator"):
    """Add a coordinator, or change its addresses; for the fields see ``model/coordinators.py``."""

    number: int
    name: str
    api: str
    endpoints: tuple[str, ...]


class DropCoordinator(Command, frozen=True, kw_only=True, tag="drop-coordinator"):
    """Delete a coordinator."""

    number: int


class GiveVote(Command, frozen=True, kw_only=True, tag="give-vote"):
    """Let a node store the coordinators' log and vote; for the fields see ``model/coordinators.py``.

    ``instead_of`` is the number that this one replaces: a device that lost its log joins as a new member.
    """

    number: int
    node_uid: str
    asked: bool
    instead_of: int | None = None


class TakeVote(Command, frozen=True, kw_only=True, tag="take-vote"):
    """Remove the vote of a node."""

    number: int


class DismissProblem(Command, frozen=True, kw_only=True, tag="dismiss-problem"):
    """Dismiss the symptoms of a problem, or take that back; ``name`` is its summary, for the audit log."""

    name: str
    symptoms: tuple[str, ...]
    undo: bool = False


class ExpireDismissals(Command, frozen=True, kw_only=True, tag="expire-dismissals"):
    """Forget the dismissals of symptoms that are over."""

    symptoms: tuple[str, ...]


class SetReceiver(Command, frozen=True, kw_only=True, tag="set-receiver"):
    """Store a receiver of notifications; ``value`` is its sealed URL, ``service`` its kind for people."""

    name: str
    service: str
    value: bytes


class RemoveReceiver(Command, frozen=True, kw_only=True, tag="remove-receiver"):
    """Delete a receiver of notifications; the notices go with the last one."""

    name: str


class Notice(msgspec.Struct, frozen=True):
    """A problem that receivers were told of; ``symptoms`` has the subject and the kind of each key.

    One that keeps coming back is over only after ``calm_ms`` without a symptom.
    """

    notice_id: str
    summary: str
    since_ms: int
    symptoms: dict[str, tuple[str, str]]
    calm_ms: int = 0


class RecordNotices(Command, frozen=True, kw_only=True, tag="record-notices"):
    """Store new and changed notices, and delete those that are over."""

    notices: tuple[Notice, ...] = ()
    over: tuple[str, ...] = ()


AnyCommand = (
    InitCluster
    | RenewIntermediate
    | SetPairing
    | SetApiPort
    | SetDashboardDomain
    | RotateDataKey
    | MintToken
    | RevokeToken
    | AdmitNode
    | RefuseJoin
    | CountTries
    | RenewCertificate
    | ConfirmCertificate
    | RecoverNode
    | ReadmitNode
    | RecallRemovals
    | MarkRestored
    | RemoveNode
    | ExpireNodes
    | ForgetNodes
    | AllowHardware
    | LabelNode
    | RenameNode
    | SetAvailability
    | NodeTransition
    | SuspectNodes
    | UpdateNode
    | SuspectClone
    | EnterNode
    | SubmitWorkload
    | StopWorkload
    | RetryTasks
    | Deploy
    | SteerWorkload
    | PushImage
    | RemoveImage
    | SetSecret
    | RemoveSecret
    | ReadSecrets
    | ChangeObjects
    | PlanAssignments
    | EnterReplica
    | ReportObserved
    | Prune
    | FoundApiAuthority
    | AddPrincipal
    | RemovePrincipal
    | Grant
    | ResumePrincipal
    | AddCredential
    | RevokeCredential
    | PutCoordinator
    | DropCoordinator
    | GiveVote
    | TakeVote
    | NodeUpdateCommand
    | UpdateCoordinator
    | DismissProblem
    | ExpireDismissals
    | SetReceiver
    | RemoveReceiver
    | RecordNotices
    | KeepPastedFile
    | AdoptApps
    | PutOperation
    | FleetCommand
)

#: Commands that are recorded even on a full disk, from the reserve (N9): refusals, states of nodes and their
#: certificates, commands that free space, and what receivers were told. Each is small.
URGENT = (
    RevokeToken,
    RemoveNode,
    ExpireNodes,
    RecoverNode,
    RecallRemovals,
    NodeTransition,
    SuspectNodes,
    RenewCertificate,
    ConfirmCertificate,
    RenewIntermediate,
    SetPairing,
    SetApiPort,
    SetDashboardDomain,
    SetAvailability,
    EnterNode,
    StopWorkload,
    StopNodeUpdate,
    RemovePrincipal,
    Grant,
    RevokeCredential,
    RecordNotices,
)


def is_urgent(command: AnyCommand) -> bool:
    """Return whether a command is recorded on a full disk; the record that a backup needs is, too."""
    if isinstance(command, EnterReplica):
        return not command.workload_id and command.program.startswith(BACKUP)
    if isinstance(command, PutOperation):  # its end releases an app
        return not command.operation.plan or command.operation.kind is OperationKind.BACK_UP
    if isinstance(command, Deploy):  # one that only stops an app
        return not any((command.submit, command.update, command.steer, command.adjust, command.aim))
    return isinstance(command, URGENT)
