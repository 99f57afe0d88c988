"""The exception tree, and the catalogue of everything that can be said to a user.

::

    SwarmletError                 base; has a catalogue entry, fields, an exit code
    ├── UsageError                the caller asked for something that cannot be (exit 2)
    │   └── ConfigError           several bad settings at once
    ├── LocalError                this machine is at fault: files, ports, disk
    │   └── StateError            the data directory or what is in it
    ├── PeerError                 the other side is at fault or away
    │   ├── UnreachableError      nothing answered (exit 3)
    │   └── RefusedError          it answered, and said no (exit 4)
    ├── NotFoundError             no such thing (exit 5)
    └── WorkError                 a workload could not do what was asked

An error is raised by name: ``raise error(Code.TOKEN_EXPIRED, ago="2 h", at="2024-08-01 15:30 UTC")``. Its text has four
parts: what failed and why, what stayed unchanged, the next command. Texts are lower case, have no final
period and carry their values in fields. An exception never logs itself. The catalogue is also
``docs/reference/errors.md``; a test fails when an entry has no example.
"""

from __future__ import annotations

import enum
from typing import Final, NamedTuple


class Exit(enum.IntEnum):
    """Exit codes of both programs."""

    DONE = 0
    FAILED = 1
    USAGE = 2
    UNREACHABLE = 3
    REFUSED = 4
    NOT_FOUND = 5
    NO_NODE_FITS = 6
    TIMED_OUT = 7
    DOCTOR = 8
    INTERRUPTED = 130


class SwarmletError(Exception):
    """A failure with a catalogue entry. Use :func:`error` to make one."""

    def __init__(self, code: str, **fields: str) -> None:
        self.code = code
        self.entry = CATALOGUE[code]
        self.fields = fields
        super().__init__(f"{code}: {self.what}")

    def __reduce__(self) -> tuple[object, ...]:
        return _restored, (self.code, self.fields)

    @property
    def __notes__(self) -> list[str]:  # type: ignore[override] # a traceback shows the next step
        return [*self.log_lines, *self.other_failures, f"next: {self.next}"]

    @property
    def log_lines(self) -> list[str]:
        """The end of the logs that explain it (the field ``logs``), as lines of a message."""
        logs, heading = self.fields.get("logs"), f"last log lines of {self.fields.get('logs_of')}:"
        return [heading, *(f"| {line}" for line in str(logs).split("\n"))] if logs else []

    @property
    def other_failures(self) -> list[str]:
        """What else has failed in the same operation (the field ``also``), as lines of a message."""
        return [f"also: {line}" for line in str(self.fields.get("also", "")).splitlines()]

    @property
    def exit_code(self) -> Exit:
        """The process exit code for this failure."""
        return self.entry.exit_code

    @property
    def what(self) -> str:
        """What failed and why."""
        return self.entry.what.format_map(_Fields(self.fields))

    @property
    def unchanged(self) -> str:
        """What stayed as it was; the field ``so_far`` replaces a text that is known not to hold."""
        return self.fields.get("so_far") or self.entry.unchanged.format_map(_Fields(self.fields))

    @property
    def next(self) -> str:
        """The next command or step; the field ``instead`` replaces one that is known not to work."""
        fields = _Fields(self.fields)
        first = self.fields.get("address", "").partition(" ")[0]
        if ":" in first:  # a command takes HOST:PORT, without the words on how it was tried
            fields["address"] = first
        return self.fields.get("instead") or self.entry.next.format_map(fields)

    def as_dict(self) -> dict[str, object]:
        """Return the stable JSON form shared by CLI and API."""
        return {
            "code": self.code,
            "what": self.what,
            "unchanged": self.unchanged,
            "next": self.next,
            "exit_code": int(self.exit_code),
            "fields": self.fields,
        }


class UsageError(SwarmletError):
    """The caller asked for something that cannot be."""


class ConfigError(UsageError):
    """One or more settings are wrong; all of them are named."""


class LocalError(SwarmletError):
    """This machine is at fault."""


class StateError(LocalError):
    """The data directory, or what is in it, cannot be used."""


class PeerError(SwarmletError):
    """The other side is at fault or away."""


class UnreachableError(PeerError):
    """Nothing answered, or what answered does not speak our protocol."""


class RefusedError(PeerError):
    """The other side said no."""


class NotFoundError(SwarmletError):
    """There is no such thing."""


class WorkError(SwarmletError):
    """A workload could not do what was asked."""


class CatalogueEntry(NamedTuple):
    """One line of the catalogue."""

    kind: type[SwarmletError]
    exit_code: Exit
    what: str
    unchanged: str
    next: str


class _Fields(dict[str, str]):
    """Fields for formatting; a missing one shows as ``?`` rather than failing inside a failure.

    ``first`` is a step and ``because`` a reason that is known only at times; a missing one takes no place.
    ``location`` is where a program lies, by default on the ``node``.
    """

    def __missing__(self, key: str) -> str:
        if key == "location":
            return f"on the node {self['node']}"
        return {"first": "", "because": "", "action": "this"}.get(key, "?")


_NOTHING_HERE = "nothing was changed on this device"
#: What is said of most failures to stay as it was.
NOTHING = "nothing was changed"
_ENV_FILE = "(in /etc/swarmlet/swarmlet.env if the agent is a system service)"
_MINT = "on the coordinator run  stratoswarm cluster create-join-token"

#: The entry of each code.
CATALOGUE: dict[str, CatalogueEntry] = {}


def _entry(code: str, kind: type[SwarmletError], exit_code: Exit, *texts: str) -> str:
    """Add an entry to the catalogue, and return its code."""
    CATALOGUE[code] = CatalogueEntry(kind, exit_code, *texts)
    return code


# fmt: off
class Code:
    """The codes of all errors by their names; plain texts, since an enum would slow every start.

    A kind of native failure has the name of its error, in small letters and with hyphens.
    """

    # ---- 1xx tokens and admission
    JOIN_REFUSED: Final = _entry(
        "SWL-100", RefusedError, Exit.REFUSED,
        "the cluster refused the join: the token was not issued by this cluster, or was altered",
        _NOTHING_HERE, _MINT,
    )
    TOKEN_PREFIX: Final = _entry(
        "SWL-101", RefusedError, Exit.REFUSED,
        "this is not a join token: {detail}",
        _NOTHING_HERE, "paste the whole token, which starts with swarm_join_; or " + _MINT,
    )
    TOKEN_CHECKSUM: Final = _entry(
        "SWL-102", RefusedError, Exit.REFUSED,
        "the join token is damaged, probably by copying: {detail}",
        _NOTHING_HERE, "copy the whole token again, or use --token-file; or " + _MINT,
    )
    TOKEN_VERSION: Final = _entry(
        "SWL-103", RefusedError, Exit.REFUSED,
        "this version does not support the format of the join token: {detail}",
        _NOTHING_HERE, "update swarmlet, or " + _MINT,
    )
    TOKEN_EXPIRED: Final = _entry(
        "SWL-104", RefusedError, Exit.REFUSED,
        "the token expired {ago} ago ({at})",
        _NOTHING_HERE, _MINT + " --expires 1h",
    )
    TOKEN_REVOKED: Final = _entry(
        "SWL-105", RefusedError, Exit.REFUSED,
        "the token {jti} was revoked",
        _NOTHING_HERE, _MINT,
    )
    TOKEN_USED_UP: Final = _entry(
        "SWL-106", RefusedError, Exit.REFUSED,
        "the token {jti} is used up ({uses} of {max_uses} used)",
        _NOTHING_HERE, _MINT,
    )
    TOKEN_NETWORK: Final = _entry(
        "SWL-107", RefusedError, Exit.REFUSED,
        "the token does not allow devices to join from the address {seen}, only from {cidrs}",
        _NOTHING_HERE, _MINT + " --cidr {seen}",
    )
    TOKEN_CLASS: Final = _entry(
        "SWL-108", RefusedError, Exit.REFUSED,
        "the token allows only nodes of the class {allowed}, but this device's class is {found}",
        _NOTHING_HERE, _MINT + " --node-type {found}",
    )
    TOKEN_NAME: Final = _entry(
        "SWL-109", RefusedError, Exit.REFUSED,
        "the token allows only a node named {pattern}, but this device is named {name}",
        _NOTHING_HERE, "set SWARM_NODE_NAME to a matching name, or " + _MINT,
    )
    JOIN_THROTTLED: Final = _entry(
        "SWL-110", RefusedError, Exit.REFUSED,
        "too many joins from {seen} failed, so the cluster blocks joins from that address for {seconds} s",
        _NOTHING_HERE, "wait {seconds} s and join again with a valid token",
    )
    NODE_BLOCKED: Final = _entry(
        "SWL-111", RefusedError, Exit.REFUSED,
        "an administrator removed this device from the cluster and blocked its hardware",
        _NOTHING_HERE,
        "on the coordinator run  stratoswarm nodes allow {name}  and join with a new token;"
        "  stratoswarm nodes inspect {name}  shows when and why it was removed",
    )
    TOKEN_MISSING: Final = _entry(
        "SWL-112", UsageError, Exit.USAGE,
        "this device has not joined a cluster yet, and no join token was given",
        _NOTHING_HERE, "run  swarmlet join --token-file FILE;  to create a token, " + _MINT,
    )
    TOKEN_FILE_PERMISSIONS: Final = _entry(
        "SWL-113", LocalError, Exit.REFUSED,
        "other users can write the token file {path}, so it is not safe to use",
        _NOTHING_HERE, "chmod go-w {path}",
    )
    TOKEN_UNREADABLE: Final = _entry(
        "SWL-114", LocalError, Exit.FAILED,
        "the token file {path} cannot be read: {detail}",
        _NOTHING_HERE, "check the path and its permissions",
    )
    REFUSED_UNKNOWN: Final = _entry(
        "SWL-115", RefusedError, Exit.REFUSED,
        "the cluster refused the join with an error that this version does not recognize ({theirs})",
        _NOTHING_HERE, "update swarmlet; to see the reason, run this on the coordinator:  stratoswarm audit",
    )
    CLUSTER_TROUBLED: Final = _entry(
        "SWL-116", PeerError, Exit.FAILED,
        "the coordinator has an internal problem and cannot accept new devices now ({theirs})",
        _NOTHING_HERE,
        "to see the problem, run  stratoswarm cluster status  on the coordinator; fix the problem, then join again",
    )
    JOIN_NEEDS_TOKEN: Final = _entry(
        "SWL-117", UsageError, Exit.USAGE,
        "{found}; to join a cluster you need a join token from that cluster",
        _NOTHING_HERE,
        _MINT + "  and on this device  swarmlet discover-and-join --token-file FILE",
    )
    TOKEN_EMPTY: Final = _entry(
        "SWL-118", RefusedError, Exit.REFUSED,
        "{source} is empty, but must contain a join token",
        _NOTHING_HERE,
        _MINT + " -q  and use the token that the command prints",
    )
    PAIRING_OFF: Final = _entry(
        "SWL-119", RefusedError, Exit.REFUSED,
        "the cluster {cluster} at {address} does not accept devices without a join token",
        _NOTHING_HERE,
        "on the coordinator run  stratoswarm cluster discovery on,  or create a token:  stratoswarm cluster create-join-token",
    )
    PAIRING_DENIED: Final = _entry(
        "SWL-120", RefusedError, Exit.REFUSED,
        "an administrator of the cluster {cluster} denied this device's request to join (pairing code {shown})",
        _NOTHING_HERE, "ask an administrator of the cluster for a join token; with a token, no pairing code is needed",
    )
    PAIRING_OVER: Final = _entry(
        "SWL-121", RefusedError, Exit.TIMED_OUT,
        "the pairing code {shown} is no longer valid: no administrator approved it in time, or the coordinator restarted",
        _NOTHING_HERE, "run the same command again to get a new code",
    )
    PAIRING_BUSY: Final = _entry(
        "SWL-122", RefusedError, Exit.REFUSED,
        "too many devices are already waiting for approval to join the cluster {cluster}",
        _NOTHING_HERE, "try again in {seconds} s, or use a token: stratoswarm cluster create-join-token",
    )
    PAIRING_CHOICE: Final = _entry(
        "SWL-123", UsageError, Exit.USAGE,
        "{found}; without a join token you must specify which cluster to join",
        _NOTHING_HERE,
        "run  swarmlet discover-and-join --cluster HOST:PORT;  to see a cluster's key, run this on its coordinator:  stratoswarm cluster status",
    )
    PAIRING_FORGED: Final = _entry(
        "SWL-124", RefusedError, Exit.REFUSED,
        "the approval from {address} is not valid for this device: {detail}",
        _NOTHING_HERE, "use a join token: on the coordinator run  stratoswarm cluster create-join-token",
    )
    TOKEN_FILE_PLACE: Final = _entry(
        "SWL-125", LocalError, Exit.REFUSED,
        "other users can write the token file {path}, so it is not safe to use: the file is on {system}, which does not support file permissions",
        _NOTHING_HERE, "copy the file to a local disk, or pass it on standard input:  --token-file - <{path}",
    )
    TOKEN_SEVERAL: Final = _entry(
        "SWL-126", RefusedError, Exit.REFUSED,
        "there is more than one join token: {detail}",
        _NOTHING_HERE, "keep only the token you want to use, or put  #  before the others",
    )
    NOT_REPLACEABLE: Final = _entry(
        "SWL-127", RefusedError, Exit.REFUSED,
        "no device can replace {name}: {detail}",
        NOTHING, "to replace the node that took over from it, run:  stratoswarm cluster create-join-token --replace {name}",
    )
    GROUP_TOKEN_EXPIRED: Final = _entry(
        "SWL-128", RefusedError, Exit.REFUSED,
        "the join token of this machine's autoscaling group expired {ago} ago ({at})",
        "this machine has not joined", "put a new token into the launch template; " + _MINT + " --ephemeral",
    )
    GROUP_FULL: Final = _entry(
        "SWL-129", RefusedError, Exit.FAILED,
        "the token {jti} allows {max_uses} node(s) at a time, and that limit is reached",
        "this machine has not joined yet; the agent retries if it runs as a service",
        _MINT + " --ephemeral --uses N",
    )
    # ---- 2xx network and trust
    UNREACHABLE: Final = _entry(
        "SWL-200", UnreachableError, Exit.UNREACHABLE,
        "{address} cannot be reached: {detail}",
        _NOTHING_HERE, "swarmlet test-connection --cluster {address}",
    )
    NOT_SWARMLET: Final = _entry(
        "SWL-201", UnreachableError, Exit.UNREACHABLE,
        "the server at {address} is not a StratoSwarm coordinator: {detail}",
        _NOTHING_HERE,
        "check the address:  stratoswarm cluster create-join-token  prints it as  Cluster IP",
    )
    PIN_MISMATCH: Final = _entry(
        "SWL-202", RefusedError, Exit.REFUSED,
        "a different cluster is running at {address}: its key is {found} and this device expects {expected}",
        "nothing was sent to that cluster and " + _NOTHING_HERE,
        "check the address; to join that cluster, use one of its tokens; if this node's cluster is lost, restore it:  stratoswarm cluster restore BACKUP",
    )
    CERTIFICATE_REFUSED: Final = _entry(
        "SWL-203", RefusedError, Exit.REFUSED,
        "the cluster refused this node's certificate: {detail}",
        "the node kept its identity", "run  swarmlet identity show  on this node, and compare with  stratoswarm nodes ls  on the coordinator",
    )
    NAME_UNRESOLVED: Final = _entry(
        "SWL-204", UnreachableError, Exit.UNREACHABLE,
        "the host name {host} cannot be resolved: {detail}",
        _NOTHING_HERE, "check the name, or give the address as --cluster IP:PORT",
    )
    TIMED_OUT: Final = _entry(
        "SWL-205", UnreachableError, Exit.TIMED_OUT,
        "{what_waited} took longer than {seconds} s",
        NOTHING, "try again, with a longer --timeout if the command has that option",
    )
    CERTIFICATE_ROLE: Final = _entry(
        "SWL-206", RefusedError, Exit.REFUSED,
        "the server at {address} has the certificate of a node of this cluster, not of its coordinator",
        "nothing was sent to that server and " + _NOTHING_HERE, "check the address",
    )
    NODE_REVOKED: Final = _entry(
        "SWL-207", RefusedError, Exit.REFUSED,
        "an administrator removed this node from the cluster, or let another device replace it",
        "the node stopped its workloads and kept its identity, which the cluster no longer accepts",
        "to join again run  swarmlet leave,  then join with a new token",
    )
    PROTOCOL_VERSION: Final = _entry(
        "SWL-208", PeerError, Exit.FAILED,
        "the coordinator at {address} has version {theirs}, and does not work with this program's version {ours}",
        "nothing was changed, and workloads keep running", "update the older of the two (docs/operate/upgrade.md)",
    )
    LEAVE_UNCONFIRMED: Final = _entry(
        "SWL-209", UnreachableError, Exit.UNREACHABLE,
        "failed to notify the cluster that this node is leaving: {detail}",
        "the node kept its identity and is still a member",
        "try again when the coordinator can be reached; or run  swarmlet leave --force  here and"
        "  stratoswarm nodes rm {name}  on the coordinator",
    )
    SUPERSEDED: Final = _entry(
        "SWL-210", PeerError, Exit.FAILED,
        "another device or process connected to {address} with this node's identity",
        "the workloads on this node keep running", "make sure that no copy of the data directory is in use elsewhere",
    )
    CERTIFICATE_INVALID: Final = _entry(
        "SWL-211", RefusedError, Exit.REFUSED,
        "the certificate of {address} is not valid: {detail}",
        "nothing was sent to that server and " + _NOTHING_HERE,
        "check the clock of the coordinator's machine and restart the coordinator, which renews its certificate",
    )
    CLUSTER_NOT_FOUND: Final = _entry(
        "SWL-212", NotFoundError, Exit.NOT_FOUND,
        "this device did not find the token's cluster within {seconds} s: {detail}",
        "the token did not leave this device and " + NOTHING,
        "to see why each discovery method failed, run  swarmlet discover;  or specify the address:  swarmlet join --cluster HOST:PORT",
    )
    GRACE_OVER: Final = _entry(
        "SWL-213", RefusedError, Exit.REFUSED,
        "this node was offline for too long to reconnect automatically: {detail}",
        "the node kept its identity and keeps retrying",
        "on the coordinator run  stratoswarm nodes readmit {name};  or on this node run  swarmlet leave --force  and join with a new token",
    )
    NODE_UNKNOWN: Final = _entry(
        "SWL-214", RefusedError, Exit.REFUSED,
        "the cluster has no record of this node at the moment: {detail}",
        "the node kept its identity, its workloads keep running, and it retries",
        "to check whether the node is listed, run this on the coordinator:  stratoswarm nodes ls --all",
    )
    COORDINATOR_OUTRANKED: Final = _entry(
        "SWL-215", RefusedError, Exit.REFUSED,
        "the coordinator at {address} has been replaced: the cluster was restored on another machine",
        "the node ignores that coordinator, its workloads keep running, and it looks for the restored cluster",
        "go to the machine with the restored cluster and run  stratoswarm up  there; if that machine is lost permanently, update the old coordinator and run  stratoswarm cluster recover  on its machine",
    )
    NODE_RESTORED_ELSEWHERE: Final = _entry(
        "SWL-216", RefusedError, Exit.REFUSED,
        "the cluster was restored on {machine}, which has taken over this node's identity",
        "this machine stopped its workloads and accepts no new ones; its volumes stay in {path}",
        "to join as a new node run  swarmlet leave --data-dir {path},  then join with a new token and another"
        " name:  swarmlet join --node-name NAME",
    )
    # ---- 3xx identity and local state
    IDENTITY_DAMAGED: Final = _entry(
        "SWL-300", StateError, Exit.FAILED,
        "both copies of this node's identity are damaged: {detail}",
        "the node kept the damaged files", "join again with a new token: swarmlet join --token-file FILE --reset-identity",
    )
    DATA_DIR_UNWRITABLE: Final = _entry(
        "SWL-301", StateError, Exit.FAILED,
        "the data directory {path} cannot be written: {detail}",
        _NOTHING_HERE, "make the directory writable, or choose another one with --data-dir",
    )
    DISK_FULL: Final = _entry(
        "SWL-302", StateError, Exit.FAILED,
        "the disk that holds {path} is full",
        "existing files are not affected", "free some space and run the same command again",
    )
    IDENTITY_PERMISSIONS: Final = _entry(
        "SWL-303", StateError, Exit.FAILED,
        "the identity in {path} belongs to another user or other users can read it",
        "the agent did not use it", "{first}make the identity files in {path} readable only by their owner (chmod 600), or join again with a new token",
    )
    PORT_IN_USE: Final = _entry(
        "SWL-304", LocalError, Exit.FAILED,
        "port {port} is in use{holder}",
        _NOTHING_HERE, "stop the program that uses it, or choose another port with {key}",
    )
    PORT_FORBIDDEN: Final = _entry(
        "SWL-305", LocalError, Exit.FAILED,
        "this user is not allowed to listen on port {port}",
        _NOTHING_HERE, "choose a port above 1023 with {key}, or grant CAP_NET_BIND_SERVICE",
    )
    ALREADY_RUNNING: Final = _entry(
        "SWL-306", LocalError, Exit.FAILED,
        "another {program} already uses {path} (process {pid})",
        NOTHING, "{first}stop that process first, or choose another data directory",
    )
    NOT_JOINED: Final = _entry(
        "SWL-307", StateError, Exit.FAILED,
        "this device has not joined a cluster: there is no identity in {path}",
        _NOTHING_HERE, "{first}swarmlet join --token-file FILE",
    )
    AGENT_NOT_RUNNING: Final = _entry(
        "SWL-308", LocalError, Exit.UNREACHABLE,
        "no swarmlet agent is running with the data directory {path}{because}",
        _NOTHING_HERE, "{first}swarmlet run",
    )
    JOURNAL_DAMAGED: Final = _entry(
        "SWL-309", StateError, Exit.FAILED,
        "both copies of the agent's saved list of workloads (the journal) are damaged: {detail}",
        "containers keep running, processes stopped with the agent, and the agent kept the damaged files beside the new"
        " ones",
        "no action is needed if the node can reach the coordinator, which sends the list again",
    )
    IDENTITY_NOT_REMOVED: Final = _entry(
        "SWL-310", StateError, Exit.FAILED,
        "{told}, but the agent could not remove the identity of this device from {path}: {detail}",
        "the identity is still on disk, and the workloads on this node have stopped",
        "make {path} writable, then run  swarmlet leave  again",
    )
    DATA_DIR_OWNER: Final = _entry(
        "SWL-311", StateError, Exit.FAILED,
        "the data directory {path} belongs to user {owner}, and this program runs as user {uid}, who has no access to it",
        _NOTHING_HERE,
        "as root run  chown -R {uid}:{gid} {path}  (for a container, run this on the host, with the folder that is mounted at that path)",
    )
    USER_UNCHANGEABLE: Final = _entry(
        "SWL-312", LocalError, Exit.FAILED,
        "the agent started as root and failed to switch to the user {user} (SWARM_RUN_AS): {detail}",
        "nothing was started",
        "if that user cannot read a file, make the program readable by all users (chmod -R go+rX); otherwise give the container the capabilities SETUID, SETGID, CHOWN and DAC_OVERRIDE (--cap-add), or start it with  --user {user}; or set SWARM_RUN_AS=none to stay root",
    )
    ADDRESS_NOT_OURS: Final = _entry(
        "SWL-313", LocalError, Exit.FAILED,
        "the coordinator cannot listen on {address}, which is not an address of this machine: {detail}",
        "nothing was started",
        "choose an address that  ip address  shows, or omit --bind to listen on all addresses",
    )
    DISK_SHORT: Final = _entry(
        "SWL-314", LocalError, Exit.FAILED,
        "the disk that holds {path} is full: {detail}",
        "workloads keep running; stopping a workload frees its space",
        "free some space, or stop the workload that fills the disk (stratoswarm stop NAME); --max-storage-gb limits all"
        " workloads together",
    )
    DATA_DIR_UNFIT: Final = _entry(
        "SWL-315", StateError, Exit.FAILED,
        "a private key cannot be stored safely in {path}: the directory is on {system}, where {detail}",
        _NOTHING_HERE,
        "use --data-dir to choose a directory on a local ext4, xfs or btrfs disk (for a container, mount a folder from such a disk)",
    )
    PROGRAM_DAMAGED: Final = _entry(
        "SWL-320", LocalError, Exit.FAILED,
        "{path} failed its signature check: {detail}",
        "the current version keeps running",
        "download the file and its .sig from the release again, or rebuild them:  make programs",
    )
    UPDATE_REFUSED: Final = _entry(
        "SWL-321", RefusedError, Exit.REFUSED,
        "{program} refused version {version}: {detail}",
        "the current version keeps running",
        "{hint}",
    )
    UPDATE_NOT_INSTALLED: Final = _entry(
        "SWL-322", LocalError, Exit.FAILED,
        "version {version} cannot be installed in {path}: {detail}",
        "the current version keeps running, and the files of the new version were removed",
        "fix the problem on the node, then retry the update",
    )
    UPDATE_UNDER_WAY: Final = _entry(
        "SWL-323", LocalError, Exit.FAILED,
        "an update to version {version} is already in progress",
        "that update continues",
        "wait until the update finishes, which takes a few minutes at most",
    )
    NO_SERVICE_MANAGER: Final = _entry(
        "SWL-330", LocalError, Exit.FAILED,
        "cannot set up {program} to start at boot: {detail}",
        _NOTHING_HERE, "{hint}",
    )
    AT_BOOT_IN_CONTAINER: Final = _entry(
        "SWL-331", UsageError, Exit.USAGE,
        "--at-boot does not work in a container; use the container's restart policy instead",
        _NOTHING_HERE, "run the same command without --at-boot, and on the host:  docker update --restart unless-stopped NAME",
    )
    SECOND_BESIDE_IT: Final = _entry(
        "SWL-332", UsageError, Exit.USAGE,
        "this machine already has a {thing} {where}, and --at-boot cannot start a second one",
        _NOTHING_HERE, "{hint}",
    )
    NOT_INSTALLED: Final = _entry(
        "SWL-333", LocalError, Exit.FAILED,
        "{what} cannot be installed: {detail}",
        "the partial installation was removed", "free some disk space or give this user write access to that path, then run the same command again",
    )
    SERVICE_FAILED: Final = _entry(
        "SWL-334", LocalError, Exit.FAILED,
        "the service {program} did not start: {detail}",
        "{state}", "{hint}",
    )
    SERVICE_MANAGER_REFUSED: Final = _entry(
        "SWL-335", LocalError, Exit.FAILED,
        "the command  {command}  failed: {detail}",
        "all data is kept", "fix the cause, then run the same command again",
    )
    SERVICE_OF_ANOTHER: Final = _entry(
        "SWL-336", LocalError, Exit.FAILED,
        "{path} already defines a service with this name, and Swarmlet did not create that file",
        _NOTHING_HERE, "keep using that service, or stop it, remove the file and run the same command again",
    )
    NOT_REMOVED: Final = _entry(
        "SWL-337", LocalError, Exit.FAILED,
        "{path} cannot be removed: {detail}",
        "files that were already removed are not restored", "fix the problem, then run the same command again",
    )
    OUT_OF_FILES: Final = _entry(
        "SWL-338", LocalError, Exit.FAILED,
        "this program has reached its limit of open files",
        "workloads that the cluster has accepted keep running", "close some files, or raise the limit:  ulimit -n 65536",
    )
    CARD_UNUSABLE: Final = _entry(
        "SWL-339", UsageError, Exit.USAGE,
        "cannot prepare the card at {path}: {detail}",
        "the card is unchanged", "{hint}",
    )
    # ---- 4xx usage and configuration
    USAGE: Final = _entry(
        "SWL-400", UsageError, Exit.USAGE,
        "{detail}",
        NOTHING, "{hint}",
    )
    CONFIG: Final = _entry(
        "SWL-401", ConfigError, Exit.USAGE,
        "{count} setting(s) are invalid:{problems}",
        NOTHING, "{look}",
    )
    TLS_REQUIRED: Final = _entry(
        "SWL-402", ConfigError, Exit.USAGE,
        "SWARM_TLS_ENABLED=false works only with a coordinator on this machine, but {address} is another machine",
        NOTHING, "leave SWARM_TLS_ENABLED at its default",
    )
    EXTRA_MISSING: Final = _entry(
        "SWL-403", UsageError, Exit.USAGE,
        "{feature} needs the package {package}, which is not installed",
        NOTHING, "install Swarmlet again with the pip extra {extra}",
    )
    INTERFACE_UNUSABLE: Final = _entry(
        "SWL-404", ConfigError, Exit.USAGE,
        "the network interface {interface} {detail}",
        NOTHING, "choose another interface with SWARM_BIND_INTERFACE, or unset it to let the routing table decide",
    )
    FILE_FAULTS: Final = _entry(
        "SWL-405", UsageError, Exit.USAGE,
        "{file} cannot be deployed; found {count} to fix:{problems}",
        NOTHING, "{hint}",
    )
    NO_PACKAGES: Final = _entry(
        "SWL-406", UsageError, Exit.USAGE,
        "{detail}",
        NOTHING, "{hint}",
    )
    NEEDS_LINUX: Final = _entry(
        "SWL-407", UsageError, Exit.USAGE,
        "{feature} needs Linux: {system} cannot be a node or a coordinator yet",
        NOTHING, "run the command on Linux; on this machine you can manage a remote cluster after you run  stratoswarm login INVITATION",
    )
    # ---- 5xx workloads
    NO_NODE_FITS: Final = _entry(
        "SWL-500", WorkError, Exit.NO_NODE_FITS,
        "no node can run {workload}: {reasons}",
        "the workload stays pending and starts when a suitable node is available", "{first}stratoswarm inspect {workload}",
    )
    COMMAND_NOT_FOUND: Final = _entry(
        "SWL-501", WorkError, Exit.FAILED,
        "the command {command} does not exist {location}",
        "this replica was not started",
        "check the command's path, or use the full path; --source uploads a program from your machine; for a process,  --constraint name==NODE  chooses a node that has the command",
    )
    IMAGE_NOT_FOUND: Final = _entry(
        "SWL-502", WorkError, Exit.FAILED,
        "the image {image} is not on the node and cannot be pulled: {detail}",
        "this replica was not started",
        "check the image's name, or load the image on the node; for a local image run  stratoswarm image push IMAGE,  for a private registry run  stratoswarm secret set registry/HOST",
    )
    ENGINE_MISSING: Final = _entry(
        "SWL-503", WorkError, Exit.FAILED,
        "no container engine is available on this node: {detail}",
        "process workloads still run", "start Docker, and mount /var/run/docker.sock into the agent's container",
    )
    WORKLOAD_NOT_FOUND: Final = _entry(
        "SWL-504", NotFoundError, Exit.NOT_FOUND,
        "there is no workload {name}",
        NOTHING, "stratoswarm ps --all",
    )
    NAME_TAKEN: Final = _entry(
        "SWL-505", UsageError, Exit.USAGE,
        "a workload named {name} already exists",
        NOTHING, "choose another --name, or  stratoswarm stop {name}",
    )
    OVER_LIMIT: Final = _entry(
        "SWL-506", WorkError, Exit.FAILED,
        "{wanted}, and this node allows {limit} ({key})",
        "the node did not start the workload", f"lower the workload's request, or raise {{key}} on the node {_ENV_FILE}",
    )
    ENGINE_REFUSED: Final = _entry(
        "SWL-507", WorkError, Exit.FAILED,
        "the container engine refused the workload: {detail}",
        "this replica was not started", "change the workload option that the engine's error mentions",
    )
    SPAWN_FAILED: Final = _entry(
        "SWL-508", WorkError, Exit.FAILED,
        "the process could not be started on the node {node}: {detail}",
        "this replica was not started", "on the node run  swarmlet profile-hardware",
    )
    OUTPUT_UNREACHABLE: Final = _entry(
        "SWL-509", WorkError, Exit.UNREACHABLE,
        "the logs of {workload} cannot be read from the node {node}: {detail}",
        "the workload itself did not change", "stratoswarm nodes inspect {node}",
    )
    COMMAND_FORBIDDEN: Final = _entry(
        "SWL-510", WorkError, Exit.FAILED,
        "the command cannot be run {location}: {detail}",
        "this replica was not started", "fix the problem {location}, or in the files that you uploaded, or run another command",
    )
    WAIT_OVER: Final = _entry(
        "SWL-511", WorkError, Exit.TIMED_OUT,
        "{workload} is still {state} after {seconds} s",
        "{workload} was not stopped", "stratoswarm inspect {workload}, or  stratoswarm {command} {workload}",
    )
    NOT_STARTED: Final = _entry(
        "SWL-512", WorkError, Exit.FAILED,
        "{workload} failed to start: {reason}",
        "other replicas and workloads may have started", "{hint}; stratoswarm inspect {workload}",
    )
    OUTPUT_INCOMPLETE: Final = _entry(
        "SWL-584", NotFoundError, Exit.NOT_FOUND,
        "some logs of {workload} are gone: {detail}",
        "the workload's exit status is still available",
        "to see the remaining logs, run  stratoswarm logs {workload};  to keep logs longer next time, set for example  logs: {{keep: 1d}}",
    )
    OUTPUT_GONE: Final = _entry(
        "SWL-513", NotFoundError, Exit.NOT_FOUND,
        "the logs of {workload} are gone: the agent on {node} kept them in memory, and has restarted since or needed"
        " the space",
        "the workload's exit status is still available",
        "stratoswarm inspect {workload};  next time save the logs while the workload runs:  stratoswarm logs -f NAME >"
        " FILE",
    )
    OTHER_PROCESSOR: Final = _entry(
        "SWL-514", WorkError, Exit.FAILED,
        "the image {image} is for {made_for} processors and the processor of the node {node} is {processor}",
        "this replica was not started", "build the image for {processor} too, or  --constraint arch=={made_for}",
    )
    VOLUME_MOVED: Final = _entry(
        "SWL-662", WorkError, Exit.FAILED,
        "the new image {image} {change}, and would not find the data that {source} holds at {old}:"
        " mount {source} at {new} to keep that data, or a new volume to start empty",
        "the running version keeps its data", "change the mount in the file, and deploy the new image again",
    )
    ROOT_NOT_ALLOWED: Final = _entry(
        "SWL-670", RefusedError, Exit.REFUSED,
        "the owner of the node {node} has not allowed root access to it",
        NOTHING, "to allow it, the owner runs  sudo swarmlet privileged on  on {node}",
    )
    ROOT_UNAVAILABLE: Final = _entry(
        "SWL-671", WorkError, Exit.FAILED,
        "the node {node} cannot open a root shell or reboot: {detail}",
        NOTHING, "{hint}",
    )
    SHELL_CUT_OFF: Final = _entry(
        "SWL-672", WorkError, Exit.UNREACHABLE,
        "the shell on {node} was interrupted: the connection was lost, or the node's owner has withdrawn root access",
        "changes that were made in the shell are not undone", "stratoswarm nodes inspect {node}",
    )
    REBOOT_FAILED: Final = _entry(
        "SWL-673", WorkError, Exit.FAILED,
        "the node {node} failed to reboot: {detail}",
        "the node keeps running", "to look for the cause:  stratoswarm nodes shell {node}",
    )
    NOT_BACK: Final = _entry(
        "SWL-674", WorkError, Exit.TIMED_OUT,
        "the node {node} is not back {seconds} s after its reboot began: {detail}",
        "the node may still come back", "stratoswarm nodes inspect {node}",
    )
    UPDATE_FAILED: Final = _entry(
        "SWL-515", WorkError, Exit.FAILED,
        "{subject} failed: {reason}",
        "{serves}", "{look};  fix the error and deploy again",
    )
    OVERTAKEN: Final = _entry(
        "SWL-516", WorkError, Exit.FAILED,
        "somebody else changed {workload} after you: their version {theirs} replaces your version {version}",
        "the later change continues", "stratoswarm inspect {workload}",
    )
    UPDATE_PAUSED: Final = _entry(
        "SWL-517", WorkError, Exit.FAILED,
        "the update of {workload} to version {version} is paused",
        "replicas of both versions keep running", "stratoswarm update resume {workload}, or  stratoswarm rollback {workload}",
    )
    NODE_UNREACHABLE: Final = _entry(
        "SWL-518", WorkError, Exit.UNREACHABLE,
        "the node {node} cannot handle this request: {detail}",
        "the workloads on that node were not changed", "stratoswarm nodes inspect {node}",
    )
    PORT_CLOSED: Final = _entry(
        "SWL-519", WorkError, Exit.UNREACHABLE,
        "port {port} of {workload} cannot be reached: {detail}",
        NOTHING, "{first}to check which port the workload listens on, run:  stratoswarm logs {workload}",
    )
    NONE_RUNS: Final = _entry(
        "SWL-520", WorkError, Exit.FAILED,
        "{workload} cannot be reached: {detail}",
        NOTHING, "stratoswarm why {workload}",
    )
    CONTENT_MISSING: Final = _entry(
        "SWL-521", WorkError, Exit.FAILED,
        "failed to download the file {digest} from the coordinator: {detail}",
        "nothing was started", "deploy the workload again to upload its files again",
    )
    CONTENT_DAMAGED: Final = _entry(
        "SWL-522", UsageError, Exit.USAGE,
        "the file {digest} was damaged in transfer: the received data has the checksum {found}",
        "the file was discarded", "check that the file is not being modified, then run the same command again",
    )
    CONTENT_REFUSED: Final = _entry(
        "SWL-523", WorkError, Exit.FAILED,
        "the uploaded files cannot be placed at {path}: {detail}",
        "nothing was started", "correct the uploaded files, and deploy the workload again",
    )
    MOVE_FAILED: Final = _entry(
        "SWL-524", WorkError, Exit.FAILED,
        "{workload} did not move: {reason}",
        "the replica keeps running on its current node", "stratoswarm logs --previous {workload},  or choose another node",
    )
    PORT_PUBLISHED: Final = _entry(
        "SWL-530", UsageError, Exit.USAGE,
        "port {port} of the coordinator is already published for {workload}",
        NOTHING, "publish another port, or  stratoswarm stop {workload}",
    )
    PORT_SHARED: Final = _entry(
        "SWL-533", UsageError, Exit.USAGE,
        "{workload} cannot listen on port {port} of {node}: the cluster itself uses that port to publish the workload",
        NOTHING, "use  -p {port}:OTHER  and let the program listen on port OTHER, or use  -p {port}:  and let it listen on $SWARM_PORT",
    )
    PORT_NOT_OPEN: Final = _entry(
        "SWL-549", WorkError, Exit.FAILED,
        "{workload} cannot be reached on its published ports: {ports}",
        "the workload stays, and the cluster keeps trying to open the port",
        "free the port, or publish another one; to check again:  stratoswarm why {workload}",
    )
    PROXY_NOT_SERVING: Final = _entry(
        "SWL-551", WorkError, Exit.FAILED,
        "the proxy is not serving any domain: {detail}",
        "the proxy keeps trying",
        "fix the problem, and check again:  stratoswarm domains ls;  to see the proxy's logs:  stratoswarm logs domains",
    )
    DASHBOARD_NOT_SERVED: Final = _entry(
        "SWL-557", WorkError, Exit.FAILED,
        "the dashboard is not served at {url}: {detail}",
        "the domain stays reserved for the dashboard, and the proxy keeps trying",
        "fix the problem, and check again:  stratoswarm domains ls;  to get a sign-in link then:  stratoswarm ui --link",
    )
    PORT_ITSELF: Final = _entry(
        "SWL-534", LocalError, Exit.FAILED,
        "port {port} is in use by {workload} itself, which runs on this machine, so you can connect to that port directly",
        NOTHING, "to forward from another local port, run  stratoswarm port-forward {workload} :{port}",
    )
    PORT_NOT_LENT: Final = _entry(
        "SWL-550", WorkError, Exit.FAILED,
        "the owner of the node {node} does not let containers open its port {port}",
        "nothing was started", f"add {{port}} to SWARM_HOST_PORTS on that node {_ENV_FILE}, or use  publish: {{port}}  to open the port on the coordinator",
    )
    PRIVILEGED_NOT_ALLOWED: Final = _entry(
        "SWL-552", WorkError, Exit.FAILED,
        "the owner of the node {node} does not allow privileged containers",
        "nothing was started", "to allow them, run  swarmlet privileged on  on {node}",
    )
    NEW_PRIVILEGES: Final = _entry(
        "SWL-553", RefusedError, Exit.REFUSED,
        "{workload} requests access to its host that has not been granted yet: {privileges}",
        "nothing was changed", "if you trust it with the whole node, run the command again with --privileged",
    )
    PRIVILEGED_APP: Final = _entry(
        "SWL-554", RefusedError, Exit.REFUSED,
        "{name} has privileged access to its host, so only an administrator may deploy, change or exec into it",
        "nothing was changed", "ask an administrator; while it runs, you can restart it, stop it and read its logs",
    )
    GPU_UNAVAILABLE: Final = _entry(
        "SWL-560", WorkError, Exit.FAILED,
        "the node {node} cannot provide the GPUs that the workload requests: {detail}",
        "nothing was started", "fix the problem on {node}; to list the node's GPUs, run  swarmlet profile-hardware  there",
    )
    GPU_TOOLKIT_MISSING: Final = _entry(
        "SWL-561", WorkError, Exit.FAILED,
        "the container engine of the node {node} is not set up for NVIDIA GPUs",
        "nothing was started",
        "install the NVIDIA Container Toolkit on that node; then for Docker run  nvidia-ctk runtime configure  and restart Docker, for Podman run  nvidia-ctk cdi generate --output=/etc/cdi/nvidia.yaml",
    )
    DISK_NOEXEC: Final = _entry(
        "SWL-548", WorkError, Exit.FAILED,
        "the node {node} cannot run uploaded programs: its data directory is mounted noexec",
        "nothing was started",
        "on {node}: mount the data directory without noexec, or set SWARM_DATA_DIR; in a systemd unit, add the directory to ExecPaths=",
    )
    DEVICE_MISSING: Final = _entry(
        "SWL-555", WorkError, Exit.FAILED,
        "{device} of the node {node} cannot be used: {detail}",
        "nothing was started; the node tries again", "on {node}: {hint}",
    )
    PACKAGES_MISSING: Final = _entry(
        "SWL-531", WorkError, Exit.FAILED,
        "the workload was uploaded without Python packages for {interpreter}",
        "nothing was started", "deploy the workload again to upload packages for every Python version that the nodes have now",
    )
    WHEEL_DAMAGED: Final = _entry(
        "SWL-532", WorkError, Exit.FAILED,
        "the Python package {name} cannot be unpacked: {detail}",
        "nothing was started", "deploy the workload again with another version of the package",
    )
    EXEC_NOT_ALLOWED: Final = _entry(
        "SWL-525", WorkError, Exit.FAILED,
        "the owner of the node {node} does not allow commands inside its workloads",
        "{workload} keeps running",
        f"set SWARM_ALLOW_EXEC=true for the agent on {{node}} {_ENV_FILE} and restart the agent",
    )
    EXEC_CUT_OFF: Final = _entry(
        "SWL-526", WorkError, Exit.UNREACHABLE,
        "the command inside {workload} was interrupted: {detail}",
        "changes that the command made are not undone", "stratoswarm inspect {workload}",
    )
    COPY_FAILED: Final = _entry(
        "SWL-527", WorkError, Exit.FAILED,
        "{path} in {workload} cannot be copied: {detail}",
        "files that were already copied are kept",
        "{hint}",
    )
    OUTPUT_NOT_KEPT: Final = _entry(
        "SWL-562", WorkError, Exit.FAILED,
        "{path} is not among the saved outputs of {workload}: {detail}",
        "nothing from that path was copied", "{hint}",
    )
    OUTPUTS_GONE: Final = _entry(
        "SWL-563", NotFoundError, Exit.NOT_FOUND,
        "the outputs of {workload} are gone: {detail}",
        "the task's exit status is still available", "{hint}",
    )
    OUTPUTS_AWAY: Final = _entry(
        "SWL-564", WorkError, Exit.UNREACHABLE,
        "the outputs of {workload} are on the node {node}, which cannot send them now: {detail}",
        "the node keeps the outputs until {until}", "copy the outputs when the node is back online; to check the node:  stratoswarm nodes inspect {node}",
    )
    NO_NODE_FOR_APPLICATION: Final = _entry(
        "SWL-528", WorkError, Exit.NO_NODE_FITS,
        "no node can run all of {app} ({workloads}): {reasons}",
        NOTHING, "{hint}",
    )
    IMAGES_UNUSABLE: Final = _entry(
        "SWL-529", WorkError, Exit.FAILED,
        "{app} cannot be deployed with these images:{problems}",
        NOTHING, "{hint}",
    )
    IMAGES_LATE: Final = _entry(
        "SWL-545", UnreachableError, Exit.TIMED_OUT,
        "the images are still being pulled after {seconds} s",
        NOTHING, "deploy again with a longer --timeout, or without one",
    )
    NO_LOCAL_IMAGE: Final = _entry(
        "SWL-535", NotFoundError, Exit.NOT_FOUND,
        "the container engine at {path} has no image {image}",
        NOTHING, "to list local images, run  docker images;  to build this image, run  docker build -t {image} .  in its folder",
    )
    IMAGE_UNKNOWN: Final = _entry(
        "SWL-536", NotFoundError, Exit.NOT_FOUND,
        "the image {name} has not been pushed",
        NOTHING, "stratoswarm image ls",
    )
    IMAGE_IN_USE: Final = _entry(
        "SWL-537", UsageError, Exit.USAGE,
        "the image {name} is needed by {users}",
        NOTHING, "run  stratoswarm stop {user},  then remove the image",
    )
    EXPORT_FAILED: Final = _entry(
        "SWL-538", WorkError, Exit.FAILED,
        "the image {image} cannot be read from the container engine at {path}: {detail}",
        "previously pushed images are unchanged", "{hint}",
    )
    BUILD_FAILED: Final = _entry(
        "SWL-539", WorkError, Exit.FAILED,
        "the image of {name} cannot be built: {detail}",
        "nothing was deployed", "{hint}",
    )
    SECRET_UNKNOWN: Final = _entry(
        "SWL-540", NotFoundError, Exit.NOT_FOUND,
        "the secret {name} does not exist",
        NOTHING, "stratoswarm secret set {name}",
    )
    SECRET_IN_USE: Final = _entry(
        "SWL-541", UsageError, Exit.USAGE,
        "the secret {name} is needed by {users}",
        NOTHING, "run  stratoswarm stop {user},  then remove the secret",
    )
    OBJECT_CHANGED: Final = _entry(
        "SWL-546", UsageError, Exit.USAGE,
        "{name} was changed by somebody else since it was read",
        NOTHING, "fetch the current version, and make the change again",
    )
    TOO_MANY_OBJECTS: Final = _entry(
        "SWL-547", UsageError, Exit.USAGE,
        "the cluster stores at most {count} Kubernetes objects, with {size} in total",
        NOTHING, "list objects with  kubectl get configmaps --all-namespaces,  then delete the unused ones",
    )
    SECRET_UNGIVEN: Final = _entry(
        "SWL-542", WorkError, Exit.FAILED,
        "the node {node} cannot pass the secret {name} to the workload: {detail}",
        "nothing was started", "{hint}",
    )
    PLACE_UNSEEN: Final = _entry(
        "SWL-543", WorkError, Exit.FAILED,
        "the container engine of the node {node} does not see {place}, where the agent keeps {path} for it",
        "nothing was started", "start the agent's container with  -v {place}:{place}",
    )
    SECRET_UNSENT: Final = _entry(
        "SWL-544", WorkError, Exit.FAILED,
        "the secret {name} is not on the node yet: {detail}",
        "the node requests the secret again", "stratoswarm secret ls",
    )
    TRANSFER_INTERRUPTED: Final = _entry(
        "SWL-570", UnreachableError, Exit.UNREACHABLE,
        "the connection was lost while copying volumes",
        "no data was changed, and the data copied so far is kept", "run the same command again to resume",
    )
    NO_ROOM_FOR_COPY: Final = _entry(
        "SWL-571", LocalError, Exit.FAILED,
        "{path} does not have enough space for the copy: {detail}",
        "no data was changed", "free some space on that disk, or choose another destination",
    )
    COPY_UNDER_WAY: Final = _entry(
        "SWL-572", WorkError, Exit.FAILED,
        "{detail}",
        NOTHING, "try again when that operation has finished",
    )
    VOLUME_BACKUP_DAMAGED: Final = _entry(
        "SWL-573", UsageError, Exit.USAGE,
        "{path} cannot be restored: {detail}",
        NOTHING, "restore another backup file that  stratoswarm volume backup  created",
    )
    VOLUME_BACKUP_TOO_NEW: Final = _entry(
        "SWL-574", UsageError, Exit.USAGE,
        "{path} was created by a newer version, in format {found}; this version reads formats up to {known}",
        NOTHING, "update stratoswarm, then restore the backup",
    )
    BACKUP_COMMAND_FAILED: Final = _entry(
        "SWL-575", WorkError, Exit.FAILED,
        "the pre-backup command {command} {detail}",
        "no backup was written, and earlier backups are kept",
        "correct  x-backup: command  in the Compose file, or  backup: command  in the deploy file, and deploy it again",
    )
    TRANSFER_FAILED: Final = _entry(
        "SWL-576", WorkError, Exit.FAILED,
        "the volumes cannot be copied: {detail}",
        "no data was changed, and no volume is partly written", "fix the problem, and run the same command again",
    )
    RESTORE_OVER_DATA: Final = _entry(
        "SWL-577", UsageError, Exit.USAGE,
        "this would destroy existing data: {volumes}",
        NOTHING, "{hint}",
    )
    DATA_MOVE_FAILED: Final = _entry(
        "SWL-578", WorkError, Exit.FAILED,
        "{name} did not move to {node}: {reason}",
        "{state}", "fix the problem, and run the same command again",
    )
    RESTORE_UNFINISHED: Final = _entry(
        "SWL-581", WorkError, Exit.FAILED,
        "{name} did not finish: {detail}",
        "the app is stopped, because volumes on {nodes} may already be restored",
        "fix the problem, and run the same command again with  --replace",
    )
    TRANSFER_FORGOTTEN: Final = _entry(
        "SWL-582", UnreachableError, Exit.UNREACHABLE,
        "the coordinator has restarted during {name}, and has not gone on with it",
        "the app runs where its newest data is, and no volume is partly written",
        "run the same command again if you still need it",
    )
    TRANSFER_CANCELLED: Final = _entry(
        "SWL-585", WorkError, Exit.FAILED,
        "{name} was cancelled",
        "no volume is partly written", "run the same command again if you need it",
    )
    RECOVERY_INCOMPLETE: Final = _entry(
        "SWL-565", WorkError, Exit.FAILED,
        "{detail}",
        "apps that were not recovered wait for {node}, and never start with empty data", "{hint}",
    )
    COPY_INCOMPLETE: Final = _entry(
        "SWL-567", WorkError, Exit.FAILED,
        "{name} is done, but {detail}",
        "everything else was copied", "check that you can do without it; backup and restore exit with 0 if you add  --partial",
    )
    OFFSITE_FAILED: Final = _entry(
        "SWL-566", WorkError, Exit.FAILED,
        "{detail}",
        "existing off-site copies are not affected", "{hint}",
    )
    UPDATE_WAITS: Final = _entry(
        "SWL-588", WorkError, Exit.NO_NODE_FITS,
        "version {version} of {workload} is waiting: {reason}",
        "{serves}, and the update continues automatically when it can",
        "{first}deploy another version;  or  stratoswarm rollback {workload}  cancels this update",
    )
    VOLUME_LOST: Final = _entry(
        "SWL-589", WorkError, Exit.FAILED,
        "the volume {volume} is not on {node} any more ({last})",
        "the replica waits, so that it does not start without its data",
        "to restore a backup, run  stratoswarm volume restore FILE;  to start with an empty volume, run:  stratoswarm volume rm {volume}",
    )
    TRANSFER_TIMEOUT: Final = _entry(
        "SWL-579", WorkError, Exit.TIMED_OUT,
        "{name} has not finished within {seconds} s: {stage}",
        "the operation continues in the background", "stratoswarm ps",
    )
    COMPOSE_ENGINE_FAILED: Final = _entry(
        "SWL-580", LocalError, Exit.FAILED,
        "the project cannot be adopted from the container engine at {path}: {detail}",
        "its data is unchanged", "run the command as a user with access to Docker; to use another socket, set  DOCKER_HOST=unix://PATH",
    )
    COPY_NOT_EXACT: Final = _entry(
        "SWL-586", WorkError, Exit.FAILED,
        "the target node cannot store an exact copy; the copy would lose {losses}",
        "the original is unchanged",
        "remove those items if you do not need them, or choose another node; to move the data without them, use  stratoswarm volume backup  and then  volume restore --to NODE --replace --partial",
    )
    IMAGE_DIFFERS: Final = _entry(
        "SWL-587", WorkError, Exit.FAILED,
        "{node} cannot get the exact image that {name} is running ({image}): {detail}",
        "the workload keeps running, with its data",
        "on {source}, use  docker tag  to point {image} at the running container's image; then  stratoswarm image push"
        " {image} , deploy again, and move it",
    )
    COMPOSE_IMAGE_MOVED: Final = _entry(
        "SWL-583", LocalError, Exit.FAILED,
        "the service {name} was running an older image than {image} now points to, and the cluster cannot pull that older image",
        "the project and its data are unchanged",
        "run  docker compose up -d  to update the project to the current image; if the project still works, adopt it",
    )
    DASK_NOT_STARTED: Final = _entry(
        "SWL-568", WorkError, Exit.FAILED,
        "cannot start Dask: {detail}",
        "other workloads keep running", "{hint}",
    )
    VOLUME_FULL: Final = _entry(
        "SWL-590", WorkError, Exit.FAILED,
        "the volume {name} is over its size limit: {size} of {limit}",
        "the data stays where it is", "deploy the workload again with a larger  size  for that volume",
    )
    VOLUME_NOT_FOUND: Final = _entry(
        "SWL-591", NotFoundError, Exit.NOT_FOUND,
        "there is no volume {name}",
        NOTHING, "stratoswarm volume ls",
    )
    VOLUME_IN_USE: Final = _entry(
        "SWL-592", UsageError, Exit.USAGE,
        "replica {replica} of {workload} uses the volume {name}",
        NOTHING, "run  stratoswarm stop {workload},  then remove the volume",
    )
    VOLUME_LEFT_BEHIND: Final = _entry(
        "SWL-593", UsageError, Exit.USAGE,
        "this would leave data behind on {node}: {volumes}",
        NOTHING,
        "{hint};  with  --leave-volumes  the workload starts on another node with empty volumes",
    )
    SCRATCH_FULL: Final = _entry(
        "SWL-594", WorkError, Exit.FAILED,
        "the workload's temporary files are over their size limit: {size} of {limit}",
        "its volumes are kept",
        "deploy the workload with a larger size in  container: {{scratch: SIZE}},  or in an emptyDir's sizeLimit",
    )
    FUNCTION_LATE: Final = _entry(
        "SWL-569", WorkError, Exit.TIMED_OUT,
        "{subject} has not returned on {node} within {seconds} s",
        "the call was stopped, and may have done part of its work", "call it with a longer  timeout=",
    )
    NOT_SENT: Final = _entry(
        "SWL-595", UsageError, Exit.USAGE,
        "{subject} cannot be sent to the nodes: {detail}",
        "the function did not run", "{hint}",
    )
    WORKER_LOST: Final = _entry(
        "SWL-596", WorkError, Exit.FAILED,
        "the worker that ran {subject} was lost {times}, most recently on {node}: {detail}",
        "the call is not retried, and may have done part of its work", "{hint}",
    )
    RESULT_NOT_SENT: Final = _entry(
        "SWL-597", WorkError, Exit.FAILED,
        "the result of {subject} cannot be fetched from {node}: {detail}",
        "the function has run", "{hint}",
    )
    FUNCTION_FAILED: Final = _entry(
        "SWL-598", WorkError, Exit.FAILED,
        "{subject} raised {kind} on {node}: {detail}",
        "the call is not retried", "see the traceback above; the original exception cannot be recreated in this program",
    )
    NO_WORKER: Final = _entry(
        "SWL-599", WorkError, Exit.FAILED,
        "no worker is running{where}: {detail}",
        "results that have arrived stay valid", "{hint}",
    )
    # ---- 6xx coordinator and store
    CLUSTER_EXISTS: Final = _entry(
        "SWL-600", UsageError, Exit.USAGE,
        "there is already a cluster in {path}",
        NOTHING, "stratoswarm cluster start",
    )
    CLUSTER_MISSING: Final = _entry(
        "SWL-601", StateError, Exit.FAILED,
        "there is no cluster in {path}",
        NOTHING, "stratoswarm cluster init, or  stratoswarm up",
    )
    STORE_DAMAGED: Final = _entry(
        "SWL-602", StateError, Exit.FAILED,
        "the cluster database {path} is damaged: {detail}",
        "the coordinator did not start and did not change the file",
        "move this directory away and run  stratoswarm cluster restore BACKUP; workloads on the nodes keep running"
        " meanwhile",
    )
    CA_KEY_MISSING: Final = _entry(
        "SWL-603", StateError, Exit.FAILED,
        "the key that decrypts the certificate authority is missing or wrong: {path}",
        "the coordinator did not start and changed nothing",
        "put your copy of the key file back, or restore a backup, which contains all keys:  stratoswarm cluster restore BACKUP",
    )
    TOKEN_NOT_FOUND: Final = _entry(
        "SWL-604", NotFoundError, Exit.NOT_FOUND,
        "there is no token {name}",
        NOTHING, "stratoswarm cluster token ls",
    )
    NODE_NOT_FOUND: Final = _entry(
        "SWL-605", NotFoundError, Exit.NOT_FOUND,
        "there is no node {name}",
        NOTHING, "stratoswarm nodes ls",
    )
    AMBIGUOUS: Final = _entry(
        "SWL-606", UsageError, Exit.USAGE,
        "{name} is ambiguous: it matches {matches}",
        NOTHING, "use more characters of the id, or the full name",
    )
    TOKEN_TOO_LONG_LIVED: Final = _entry(
        "SWL-607", UsageError, Exit.USAGE,
        "a token that is valid for {asked} is a security risk; without --force the limit is 7d",
        NOTHING, "choose a shorter --expires, or add --force",
    )
    REQUEST_REFUSED: Final = _entry(
        "SWL-608", UsageError, Exit.USAGE,
        "the coordinator rejected the request: {detail}",
        NOTHING, "{hint}",
    )
    STORE_NEWER: Final = _entry(
        "SWL-609", StateError, Exit.FAILED,
        "the cluster database {path} was written by a newer version (schema {theirs}; this version supports {ours})",
        "the coordinator did not start and did not change the file", "start the newer version again",
    )
    KEY_PERMISSIONS: Final = _entry(
        "SWL-610", StateError, Exit.FAILED,
        "the key file {path} can be read by others or belongs to another user",
        "the coordinator did not start and changed nothing", "chmod 600 {path}",
    )
    KEY_DAMAGED: Final = _entry(
        "SWL-611", StateError, Exit.FAILED,
        "the key file {path} is damaged: {detail}",
        "the coordinator did not start and changed nothing", "put your copy of the key file back",
    )
    KEY_UNREADABLE: Final = _entry(
        "SWL-612", StateError, Exit.FAILED,
        "the key file {path} cannot be read: {detail}",
        "the coordinator did not start and changed nothing", "check the path and its permissions",
    )
    CA_EXPIRED: Final = _entry(
        "SWL-613", StateError, Exit.FAILED,
        "the certificate authority cannot sign certificates: its intermediate certificate expired on {at}",
        "workloads on the nodes keep running",
        "if this machine's clock is wrong, set it; otherwise put the root key {path} back and restart the coordinator, which then creates a new certificate",
    )
    CLOCK_UNSET: Final = _entry(
        "SWL-614", StateError, Exit.FAILED,
        "this machine's clock is set to {at}; certificates created now would expire as soon as the clock is corrected",
        NOTHING, "set the clock (timedatectl set-ntp true), then run the same command again",
    )
    DATABASE_MISSING: Final = _entry(
        "SWL-615", StateError, Exit.FAILED,
        "the database {path}/{database} is missing, but the cluster's keys still exist",
        "the coordinator did not start a new cluster with those keys",
        "run  mv {path} {path}.old  and  stratoswarm cluster restore BACKUP;  without a backup,  stratoswarm up  starts a new cluster, which every device must join again",
    )
    NODE_UNASKED: Final = _entry(
        "SWL-616", StateError, Exit.UNREACHABLE,
        "the coordinator cannot query the node {node}: {detail}",
        "nothing was changed", "stratoswarm nodes inspect {node}",
    )
    EVENT_UNTOLD: Final = _entry(
        "SWL-617", StateError, Exit.FAILED,
        "the coordinator did not send the event: {detail}",
        "no node received it", "shorten the event, or start the coordinator with  STRATOSWARM_GOSSIP_MS=1000",
    )
    PAIRING_NOT_FOUND: Final = _entry(
        "SWL-618", NotFoundError, Exit.NOT_FOUND,
        "no device with the code or id {name} is waiting for approval",
        NOTHING,
        "check the code that the device shows; to list the waiting devices, run:  stratoswarm nodes pending",
    )
    CLOCK_AHEAD: Final = _entry(
        "SWL-619", StateError, Exit.FAILED,
        "this machine's clock is set to {at}, which is {ahead} later than the cluster's last recorded activity",
        "the coordinator did not sign or delete anything based on that time",
        "set the clock (timedatectl set-ntp true); if the clock is right, run  stratoswarm down  and then start once with  stratoswarm up --accept-clock",
    )
    BACKUP_UNUSABLE: Final = _entry(
        "SWL-620", StateError, Exit.FAILED,
        "{path} cannot be restored: {detail}",
        NOTHING, "{hint}",
    )
    BACKUP_PASSPHRASE: Final = _entry(
        "SWL-621", StateError, Exit.REFUSED,
        "the passphrase does not decrypt the keys in {path}",
        NOTHING, "run the same command with the passphrase that was used to create the backup",
    )
    BACKUP_UNWRITTEN: Final = _entry(
        "SWL-622", StateError, Exit.FAILED,
        "the backup {path} was not written: {detail}",
        "the cluster keeps running, and {kept}", "{hint}",
    )
    RESTORE_OCCUPIED: Final = _entry(
        "SWL-623", StateError, Exit.FAILED,
        "cannot restore the backup into {path}: {detail}",
        NOTHING, "{hint}",
    )
    RESTORED_ELSEWHERE: Final = _entry(
        "SWL-624", RefusedError, Exit.REFUSED,
        "this cluster was restored on {machine} at {at}, and its nodes now use that machine",
        "this coordinator no longer manages the cluster, and {path} still has its data and all keys",
        "use the cluster on {machine}; on this machine run  stratoswarm down  and delete everything in {path} except the directory named node; to use this machine instead, stop the coordinator on {machine} and run  stratoswarm cluster recover",
    )
    RESTORE_BESIDE_LIVING: Final = _entry(
        "SWL-625", RefusedError, Exit.REFUSED,
        "the cluster in this backup is still running at {address}, and a restored copy would shut it down",
        NOTHING,
        "to test the backup, add  --trial; to move the cluster, first run  stratoswarm down  on its coordinators, or add  --force  and stop the old coordinators before you start the restored cluster",
    )
    TRIAL_STAYS_ALONE: Final = _entry(
        "SWL-626", RefusedError, Exit.REFUSED,
        "this is a test restore, which cannot have other coordinators",
        NOTHING, "to use the backup for real, restore it into another directory without  --trial",
    )
    NOT_STARTED_BY_UP: Final = _entry(
        "SWL-627", LocalError, Exit.UNREACHABLE,
        "the coordinator in {path} was started with  cluster start  (process {pid}), and  down  only stops a cluster that was started with  up",
        "the coordinator keeps running", "press Ctrl-C in the coordinator's terminal, or run  kill {pid}",
    )
    NOT_ISOLATED: Final = _entry(
        "SWL-630", WorkError, Exit.FAILED,
        "the node {node} cannot isolate processes, and {detail} (SWARM_ALLOW_UNISOLATED=true on the node accepts that)",
        "nothing was started", "run one of the two on another node, or set that variable on {node} and restart its agent",
    )
    HOOK_FAILED: Final = _entry(
        "SWL-640", WorkError, Exit.FAILED,
        "the {hook} failed: {detail}",
        "the container was stopped", "read the hook's output with  stratoswarm logs {workload}",
    )
    HOST_DATA_UNSHARED: Final = _entry(
        "SWL-641", WorkError, Exit.FAILED,
        "{path} has files on {node}, but is not shared, so {workload} would start with an empty volume. Run  {command}  there and deploy again, or mount a named volume instead",
        "nothing was started", "on {node}: {command}",
    )
    COMPOSE_HAS_DATA: Final = _entry(
        "SWL-660", UsageError, Exit.USAGE,
        "{app} has {data} in Docker Compose on this machine, but this deployment would start {how}",
        NOTHING, "to bring that data into the cluster, {adopt}  or, to start {how}, add  --no-adopt",
    )
    COMPOSE_DATA_UNKNOWN: Final = _entry(
        "SWL-661", LocalError, Exit.FAILED,
        "the container engine at {path} did not tell whether Docker Compose has data of {app}: {detail}",
        NOTHING, "try again when  docker ps  works; or, to leave any such data behind, add  --no-adopt",
    )
    # ---- 7xx admin and local API
    COORDINATOR_NOT_RUNNING: Final = _entry(
        "SWL-700", UnreachableError, Exit.UNREACHABLE,
        "cannot connect to a coordinator at {path}: {detail}",
        NOTHING, "{first}stratoswarm up, or  stratoswarm cluster start",
    )
    FORBIDDEN: Final = _entry(
        "SWL-701", RefusedError, Exit.REFUSED,
        "permission denied: user {user} does not have the role {role}",
        NOTHING, "run the command as the user that runs the coordinator, or as root",
    )
    COORDINATOR_LOST: Final = _entry(
        "SWL-702", UnreachableError, Exit.UNREACHABLE,
        "the coordinator on {path} disconnected before it answered: {detail}",
        "the change may or may not have been made", "when the coordinator is back, check the result before you retry: {look}",
    )
    COORDINATOR_AWAY: Final = _entry(
        "SWL-703", UnreachableError, Exit.UNREACHABLE,
        "the coordinator on {path} disconnected and did not come back in {seconds} s: {detail}",
        "workloads that the coordinator had accepted keep running",
        "on its machine run  stratoswarm up;  check what was already done (stratoswarm ps), then run the same command again to finish",
    )
    NO_SESSION: Final = _entry(
        "SWL-704", RefusedError, Exit.REFUSED,
        "this dashboard session has expired, or its link was already used",
        NOTHING, "press Enter in the terminal where  stratoswarm ui  is running, or run that command again, and open the new link",
    )
    USER_SUSPENDED: Final = _entry(
        "SWL-650", RefusedError, Exit.REFUSED,
        "the user {name} is suspended, because the cluster was restored from a backup",
        NOTHING,
        "an administrator has to run  stratoswarm users resume {name}  (at first, on the coordinator's machine)",
    )
    UNKNOWN_TOKEN: Final = _entry(
        "SWL-705", RefusedError, Exit.REFUSED,
        "authentication failed: the token is missing, expired, revoked, or from another cluster",
        NOTHING,
        "ask an administrator of the cluster for an invitation (stratoswarm users invite NAME), then run  stratoswarm"
        " login INVITATION",
    )
    NOT_GRANTED: Final = _entry(
        "SWL-706", RefusedError, Exit.REFUSED,
        "{user} has the role {role}, but this action requires {needed}",
        NOTHING, "ask an administrator of the cluster to run:  stratoswarm users grant {command}",
    )
    USER_NOT_FOUND: Final = _entry(
        "SWL-707", NotFoundError, Exit.NOT_FOUND,
        "there is no user, robot account or token named {name}",
        NOTHING, "stratoswarm users ls",
    )
    USER_EXISTS: Final = _entry(
        "SWL-708", UsageError, Exit.USAGE,
        "{name} already has the role {role}",
        NOTHING, "to change the role, run:  stratoswarm users grant {name} ROLE",
    )
    API_OFF: Final = _entry(
        "SWL-709", UsageError, Exit.USAGE,
        "remote access to the cluster is turned off",
        NOTHING,
        "run  stratoswarm cluster api on  to open port 7947, then create the invitation again",
    )
    INVITATION_OVER: Final = _entry(
        "SWL-710", RefusedError, Exit.REFUSED,
        "the cluster refused this invitation: it was already used, or it is more than an hour old",
        NOTHING,
        "ask an administrator for a new invitation:  stratoswarm users invite NAME,  for a browser  stratoswarm ui --link,  for a coordinator  stratoswarm cluster members add",
    )
    CONTEXT_UNUSABLE: Final = _entry(
        "SWL-711", LocalError, Exit.FAILED,
        "the context {name} cannot be used: {detail}",
        NOTHING, "{hint}",
    )
    OTHER_AUTHORITY: Final = _entry(
        "SWL-712", RefusedError, Exit.REFUSED,
        "{address} could not be verified as the expected cluster: {detail}",
        "your invitation or token was not sent", "check the address, and ask an administrator for a new invitation",
    )
    TOO_MANY_TOKENS: Final = _entry(
        "SWL-713", RefusedError, Exit.REFUSED,
        "too many requests with invalid tokens came from {seen}",
        NOTHING, "wait {seconds} s, then try again with a valid token",
    )
    SIGNED_IN_UNKNOWN: Final = _entry(
        "SWL-714", RefusedError, Exit.REFUSED,
        "you are signed in as {name}, but the cluster has no user with that name",
        NOTHING, "an administrator of the cluster can let you in:  stratoswarm users invite {name} --role viewer",
    )
    OUTSIDE_THE_SCOPE: Final = _entry(
        "SWL-716", RefusedError, Exit.REFUSED,
        "{user} is restricted to nodes with the label {scope}, and {action} needs access to the whole cluster",
        NOTHING, "ask an administrator of the cluster to run:  stratoswarm users grant {user} ROLE --on all",
    )
    LABEL_OF_A_SCOPE: Final = _entry(
        "SWL-717", RefusedError, Exit.REFUSED,
        "the label {label} controls who may use a node, so only administrators can change it",
        NOTHING, "ask an administrator of the cluster to change the label",
    )
    TOO_MANY_WATCHES: Final = _entry(
        "SWL-718", RefusedError, Exit.REFUSED,
        "{who} {most} live streams (watches) open, which is the limit",
        NOTHING, "stop a program that watches or follows logs, or close a dashboard tab; then try again",
    )
    KEEPS_SEALED_VALUES: Final = _entry(
        "SWL-719", RefusedError, Exit.REFUSED,
        "{name} has encrypted variables, and changing {part} could reveal their values to {user}, who has no exec permission",
        NOTHING,
        "apply or deploy the workload's file with all values, or ask an administrator to run  stratoswarm users grant {user} operator --exec",
    )
    COORDINATOR_NAME_TAKEN: Final = _entry(
        "SWL-720", WorkError, Exit.FAILED,
        "another coordinator of this cluster is called {name}",
        NOTHING, "choose another name with --name, or list the coordinators: stratoswarm cluster members",
    )
    NOT_THE_LEADER: Final = _entry(
        "SWL-721", UnreachableError, Exit.UNREACHABLE,
        "{leader} is the cluster's leader now, not this coordinator",
        NOTHING, "use the leader ({api}), or run the same command again when a leader is elected",
    )
    NO_LEADER: Final = _entry(
        "SWL-722", UnreachableError, Exit.UNREACHABLE,
        "the cluster has no leader at the moment",
        "workloads keep running", "run the same command again in a few seconds; if that does not help, start the"
        " coordinators that are down: stratoswarm cluster members",
    )
    NO_SUCH_COORDINATOR: Final = _entry(
        "SWL-723", NotFoundError, Exit.NOT_FOUND,
        "there is no coordinator {name}",
        NOTHING, "stratoswarm cluster members",
    )
    COORDINATOR_LEADS: Final = _entry(
        "SWL-724", WorkError, Exit.FAILED,
        "cannot remove {name} while it is the cluster's leader",
        NOTHING, "run  stratoswarm cluster members handover  to change the leader, then run the same command again",
    )
    NO_OTHER_COORDINATORS: Final = _entry(
        "SWL-725", WorkError, Exit.FAILED,
        "this cluster has only one coordinator",
        NOTHING, "to add another: stratoswarm cluster members add",
    )
    OTHER_COORDINATOR_AWAY: Final = _entry(
        "SWL-726", UnreachableError, Exit.UNREACHABLE,
        "the coordinator {name} is not responding: {detail}",
        NOTHING, "to see which coordinators are online, run:  stratoswarm cluster members",
    )
    FEW_COORDINATORS: Final = _entry(
        "SWL-727", UnreachableError, Exit.UNREACHABLE,
        "the files for this change did not reach a majority of coordinators: {detail}",
        NOTHING, "check which coordinators are online with  stratoswarm cluster members,  then run the same command again",
    )
    COORDINATOR_REMOVED: Final = _entry(
        "SWL-728", RefusedError, Exit.REFUSED,
        "this coordinator was removed from the cluster",
        "the cluster keeps running without this coordinator, and {path} still has a copy of all data and keys",
        "use another coordinator; on this machine run  stratoswarm down  and delete everything in {path} except the directory named node, so that the machine stays a node; to make it a coordinator again, run  stratoswarm cluster members add  on another coordinator",
    )
    COORDINATOR_BEHIND: Final = _entry(
        "SWL-729", WorkError, Exit.FAILED,
        "{who} is not responding, or has not caught up with the leader",
        NOTHING, "check which coordinator is behind with  stratoswarm cluster members,  then run the same command again",
    )
    LEADER_CHANGED: Final = _entry(
        "SWL-730", UnreachableError, Exit.UNREACHABLE,
        "this coordinator lost its leadership before the other coordinators confirmed the change",
        "the change may or may not have been recorded", "run the same command again, or check first: stratoswarm audit",
    )
    JOIN_OCCUPIED: Final = _entry(
        "SWL-731", UsageError, Exit.USAGE,
        "there is already a cluster in {path}, so this machine cannot become a coordinator of another cluster",
        NOTHING, "choose another  --data-dir,  or move everything in {path} away except the directory named node, and run the same command again",
    )
    LOG_DAMAGED: Final = _entry(
        "SWL-732", StateError, Exit.FAILED,
        "this coordinator's copy of the replicated log in {path} is damaged: {detail}",
        "this coordinator did not start and changed nothing; the other coordinators keep running",
        "move {path} away, then on another coordinator run  stratoswarm cluster members remove NAME  and"
        "  stratoswarm cluster members add",
    )
    NOTHING_LOST: Final = _entry(
        "SWL-733", UsageError, Exit.USAGE,
        "the cluster needs no recovery: {name} is its leader",
        NOTHING, "stratoswarm cluster members",
    )
    FILES_ON_THEIR_WAY: Final = _entry(
        "SWL-734", UnreachableError, Exit.UNREACHABLE,
        "other coordinators are still downloading the files that this change needs",
        NOTHING, "run the same command again; the downloads continue meanwhile",
    )
    NODE_CANNOT_VOTE: Final = _entry(
        "SWL-735", WorkError, Exit.FAILED,
        "{name} cannot vote in the election of the leading coordinator: {detail}",
        NOTHING, "choose another node, or fix the problem and run the same command again; to list nodes: stratoswarm nodes ls",
    )
    COORDINATOR_OLDER: Final = _entry(
        "SWL-736", WorkError, Exit.FAILED,
        "the coordinator {name} has version {theirs}, and this change needs version {ours} on all coordinators",
        NOTHING, "run  stratoswarm cluster update,  then run the same command again",
    )
    NO_LINE: Final = _entry(
        "SWL-737", WorkError, Exit.FAILED,
        "cannot create a join command that installs the agent: this coordinator has no agent binaries",
        "the token that was created for the command was revoked",
        "install the coordinator with  make install,  or put the files swarmlet-PROCESSOR and their .sig (from a release, or from  make programs) into STRATOSWARM_AGENTS_DIR; or, for a device that runs Docker, use  --output docker  without  --card",
    )
    NODE_NAME_TAKEN: Final = _entry(
        "SWL-738", UsageError, Exit.USAGE,
        "another node is called {name}",
        "{old} keeps its name",
        "choose another name, or rename the other node first:  stratoswarm nodes rename {name} OTHER",
    )
    COORDINATOR_UNFIT: Final = _entry(
        "SWL-739", WorkError, Exit.FAILED,
        "the coordinator {name} cannot take over as the leader: {why}",
        "another coordinator is the leader", "fix the problem on {name}, or choose another coordinator: stratoswarm cluster members",
    )
    NODE_UPDATE_UNDER_WAY: Final = _entry(
        "SWL-740", WorkError, Exit.FAILED,
        "an update of nodes to version {version} is in progress",
        "that update continues",
        "to see its progress:  stratoswarm nodes update --status;  to stop it:  stratoswarm nodes update --stop",
    )
    NODE_UPDATE_HALTED: Final = _entry(
        "SWL-741", WorkError, Exit.FAILED,
        "the update of nodes to {version} is halted by {detail}",
        "{updated} node(s) have the new version; no more nodes will be updated",
        "update to a corrected, higher version; to cancel this update:  stratoswarm nodes update --stop;  if the node"
        " itself caused the failure:  stratoswarm nodes update --retry;  to continue without it:  stratoswarm nodes"
        " update --where name!=NODE",
    )
    NO_NODE_UPDATE: Final = _entry(
        "SWL-742", NotFoundError, Exit.NOT_FOUND,
        "no node update has been started yet",
        NOTHING, "to start one:  stratoswarm nodes update",
    )
    NO_AGENTS: Final = _entry(
        "SWL-743", WorkError, Exit.FAILED,
        "the coordinator has no signed agent binaries to send to nodes",
        NOTHING,
        "put swarmlet-PROCESSOR and its .sig from the release archive next to the coordinator's binary, or start the coordinator with STRATOSWARM_AGENTS_DIR",
    )
    NO_NODE_MEANT: Final = _entry(
        "SWL-744", NotFoundError, Exit.NOT_FOUND,
        "no node matches the selection for this update",
        NOTHING, "to list the nodes and their labels:  stratoswarm nodes ls -o wide",
    )
    COORDINATOR_NEEDED: Final = _entry(
        "SWL-745", WorkError, Exit.FAILED,
        "the coordinator {name} cannot restart for the update: {detail}",
        "this coordinator, the remaining coordinators and the nodes keep their current version",
        "check the coordinators:  stratoswarm cluster members;  when all are online, run the same command again",
    )
    COORDINATOR_UPDATE_FAILED: Final = _entry(
        "SWL-746", WorkError, Exit.FAILED,
        "the update of the coordinator {name} to version {version} failed: {detail}",
        "no further coordinator and no node was updated",
        "check that coordinator's log on its machine, and run:  stratoswarm cluster members",
    )
    COORDINATOR_CANNOT_GO_BACK: Final = _entry(
        "SWL-747", WorkError, Exit.FAILED,
        "version {version} failed on the coordinator {name}, and cannot be rolled back automatically: {detail}",
        "the cluster's data is intact, and the upgrade has stopped",
        "check that coordinator's log on its machine; update to a fixed version, or roll back manually (docs/operate/upgrade.md)",
    )
    NO_RELEASE: Final = _entry(
        "SWL-748", UsageError, Exit.USAGE,
        "{path} is not a release: {detail}",
        NOTHING, "specify a release archive (stratoswarm-VERSION-PROCESSOR.tar.gz), or the output folder of  make programs",
    )
    RECEIVER_UNKNOWN: Final = _entry(
        "SWL-749", NotFoundError, Exit.NOT_FOUND,
        "there is no notification receiver named {name}",
        NOTHING, "stratoswarm notify ls",
    )
    TRIAL_NOT_DELIVERED: Final = _entry(
        "SWL-750", WorkError, Exit.FAILED,
        "the test message to {name} could not be delivered: {why}",
        NOTHING, "to change the receiver's URL, run:  stratoswarm notify add {name}",
    )
    NODES_DIFFER: Final = _entry(
        "SWL-751", WorkError, Exit.FAILED,
        "the nodes would give another result than this machine: {detail}",
        "the function may have run, but its results and files are discarded", "{hint}",
    )
    INTERNAL: Final = _entry(
        "SWL-799", SwarmletError, Exit.FAILED,
        "an internal error occurred: {detail}",
        "every change that was confirmed is safe", "run the command again with --debug and report the output",
    )
# fmt: on


#: Native kinds that share an entry with another kind.
_ALIASES: dict[str, str] = {
    "token-length": "token-checksum",
    "token-encoding": "token-checksum",
    "token-claims": "token-checksum",
    "token-seed": "token-checksum",
    "token-escaped": "token-checksum",
    "token-slanted": "token-checksum",
    "read-only": "data-dir-unwritable",
    "identity-unwritable": "data-dir-unwritable",
    "slots-unwritable": "data-dir-unwritable",
    "slots-unreadable": "data-dir-unwritable",
    "slots-damaged": "journal-damaged",
    "identity-unreadable": "data-dir-unwritable",
    "log-unreadable": "data-dir-unwritable",
    "log-unwritable": "data-dir-unwritable",
    "log-stopped": "internal",
    "address-unavailable": "unreachable",
    "directory-missing": "spawn-failed",
}


def error(code: str, **fields: str) -> SwarmletError:
    """Return the exception for a catalogue ``code``, ready to raise.

    Args:
        code: One of :class:`Code`.
        fields: The values its texts name.
    """
    return CATALOGUE[code].kind(code, **fields)


def _restored(code: str, fields: dict[str, str]) -> SwarmletError:
    return error(code, **fields)


def usage_error(detail: str, hint: str) -> SwarmletError:
    """Return the error of a command line that cannot be carried out as it is (``SWL-400``)."""
    return error(Code.USAGE, detail=detail, hint=hint)


def invalid_request(detail: str, hint: str) -> SwarmletError:
    """Return the error of a request that the coordinator refuses as it is (``SWL-608``)."""
    return error(Code.REQUEST_REFUSED, detail=detail, hint=hint)


def unfinished(
    what: str, seconds: float, hint: str = "wait, then run the same command again"
) -> SwarmletError:
    """Return the timeout of a change that has begun and was not undone (``SWL-205``)."""
    so_far = "it has begun and may still finish"
    return error(Code.TIMED_OUT, what_waited=what, seconds=f"{seconds:g}", so_far=so_far, instead=hint)


def from_native(kind: str, detail: str, **fields: str) -> SwarmletError:
    """Return the exception for a native failure.

    Args:
        kind: The slug in ``NativeError.args[0]``.
        detail: The sentence in ``NativeError.args[1]``.
        fields: Further values the entry's texts name.
    """
    code = getattr(Code, _ALIASES.get(kind, kind).upper().replace("-", "_"), "")
    if code not in CATALOGUE:
        return error(Code.INTERNAL, detail=f"{kind}: {detail}", **fields)
    return error(code, **{"detail": detail, **fields})


def retold(code: str, fields: dict[str, str]) -> SwarmletError:
    """Return the error that a node told; of a newer version its code alone may be known."""
    if code in CATALOGUE:
        try:
            return error(code, **fields)
        except KeyError:
            pass
    return error(Code.INTERNAL, detail=f"the node returned the error {code}")
