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
        return [f"next: {self.next}"]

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
        """What stayed as it was."""
        return self.entry.unchanged.format_map(_Fields(self.fields))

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
        "the cluster refused the join: it did not make this token, or somebody altered the token",
        _NOTHING_HERE, _MINT,
    )
    TOKEN_PREFIX: Final = _entry(
        "SWL-101", RefusedError, Exit.REFUSED,
        "this is not a join token: {detail}",
        _NOTHING_HERE, "paste the whole token, it begins with swarm_join_; or " + _MINT,
    )
    TOKEN_CHECKSUM: Final = _entry(
        "SWL-102", RefusedError, Exit.REFUSED,
        "the join token is damaged, probably by copying: {detail}",
        _NOTHING_HERE, "copy the whole token again, or use --token-file; or " + _MINT,
    )
    TOKEN_VERSION: Final = _entry(
        "SWL-103", RefusedError, Exit.REFUSED,
        "the join token has a format this version does not know: {detail}",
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
        "the token does not admit devices from the address {seen}, only from {cidrs}",
        _NOTHING_HERE, _MINT + " --cidr {seen}",
    )
    TOKEN_CLASS: Final = _entry(
        "SWL-108", RefusedError, Exit.REFUSED,
        "the token admits {allowed} nodes and this device is {found}",
        _NOTHING_HERE, _MINT + " --node-type {found}",
    )
    TOKEN_NAME: Final = _entry(
        "SWL-109", RefusedError, Exit.REFUSED,
        "the token admits only a node named {pattern} and this one is named {name}",
        _NOTHING_HERE, "set SWARM_NODE_NAME to a name that fits, or " + _MINT,
    )
    JOIN_THROTTLED: Final = _entry(
        "SWL-110", RefusedError, Exit.REFUSED,
        "too many joins from {seen} failed, so the cluster refuses joins from there for {seconds} s",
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
        "no join token was given and this device has no identity yet",
        _NOTHING_HERE, "swarmlet join --token-file FILE; to make one, " + _MINT,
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
        "the cluster refused the join for a reason this version does not know ({theirs})",
        _NOTHING_HERE, "update swarmlet; on the coordinator  stratoswarm audit  shows the reason",
    )
    CLUSTER_TROUBLED: Final = _entry(
        "SWL-116", PeerError, Exit.FAILED,
        "the coordinator has a problem of its own and cannot admit devices now ({theirs})",
        _NOTHING_HERE,
        "on the coordinator  stratoswarm cluster status  shows the problem; solve it, then join again",
    )
    JOIN_NEEDS_TOKEN: Final = _entry(
        "SWL-117", UsageError, Exit.USAGE,
        "{found}; to join a cluster you need a token from it",
        _NOTHING_HERE,
        _MINT + "  and on this device  swarmlet discover-and-join --token-file FILE",
    )
    TOKEN_EMPTY: Final = _entry(
        "SWL-118", RefusedError, Exit.REFUSED,
        "{source} is empty and should hold a join token",
        _NOTHING_HERE,
        _MINT + " -q  and put the line that it prints there",
    )
    PAIRING_OFF: Final = _entry(
        "SWL-119", RefusedError, Exit.REFUSED,
        "the cluster {cluster} at {address} admits no device without a join token",
        _NOTHING_HERE,
        "on the coordinator run  stratoswarm cluster discovery on,  or make a token:"
        "  stratoswarm cluster create-join-token",
    )
    PAIRING_DENIED: Final = _entry(
        "SWL-120", RefusedError, Exit.REFUSED,
        "an administrator of the cluster {cluster} denied this device, which showed the code {shown}",
        _NOTHING_HERE, "ask an administrator of the cluster for a join token; a device that has one needs no code",
    )
    PAIRING_OVER: Final = _entry(
        "SWL-121", RefusedError, Exit.TIMED_OUT,
        "the code {shown} is no longer valid: no administrator approved it in time, or the coordinator restarted",
        _NOTHING_HERE, "run the same command again to get a new code",
    )
    PAIRING_BUSY: Final = _entry(
        "SWL-122", RefusedError, Exit.REFUSED,
        "too many devices already wait for approval by the cluster {cluster}",
        _NOTHING_HERE, "try again in {seconds} s, or use a token: stratoswarm cluster create-join-token",
    )
    PAIRING_CHOICE: Final = _entry(
        "SWL-123", UsageError, Exit.USAGE,
        "{found}; without a join token you have to name the one that this device should ask",
        _NOTHING_HERE,
        "swarmlet discover-and-join --cluster HOST:PORT;  on a coordinator  stratoswarm cluster status  shows the key"
        " of its cluster",
    )
    PAIRING_FORGED: Final = _entry(
        "SWL-124", RefusedError, Exit.REFUSED,
        "the answer of {address} does not approve this device: {detail}",
        _NOTHING_HERE, "use a join token: on the coordinator run  stratoswarm cluster create-join-token",
    )
    TOKEN_FILE_PLACE: Final = _entry(
        "SWL-125", LocalError, Exit.REFUSED,
        "other users can write the token file {path}, so it is not safe to use: it is on {system}, which stores no"
        " permissions",
        _NOTHING_HERE, "copy it to a disk of this machine, or give it as  --token-file - <{path}",
    )
    TOKEN_SEVERAL: Final = _entry(
        "SWL-126", RefusedError, Exit.REFUSED,
        "there is more than one join token: {detail}",
        _NOTHING_HERE, "keep only the token you want to use, or put  #  before the others",
    )
    NOT_REPLACEABLE: Final = _entry(
        "SWL-127", RefusedError, Exit.REFUSED,
        "no device can replace {name}: {detail}",
        NOTHING, "to replace the node that has its place now:  stratoswarm cluster create-join-token --replace {name}",
    )
    GROUP_TOKEN_EXPIRED: Final = _entry(
        "SWL-128", RefusedError, Exit.REFUSED,
        "the join token of this machine's autoscaling group expired {ago} ago ({at})",
        "this machine has not joined", "put a new token into the launch template; " + _MINT + " --ephemeral",
    )
    GROUP_FULL: Final = _entry(
        "SWL-129", RefusedError, Exit.FAILED,
        "the token {jti} admits {max_uses} node(s) at a time, and that limit is reached",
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
        "the program that answers at {address} is not a StratoSwarm coordinator: {detail}",
        _NOTHING_HERE,
        "check the address:  stratoswarm cluster create-join-token  prints it as  Cluster IP",
    )
    PIN_MISMATCH: Final = _entry(
        "SWL-202", RefusedError, Exit.REFUSED,
        "another cluster answers at {address}: its key is {found} and this device expects {expected}",
        "nothing was sent to it and " + _NOTHING_HERE,
        "check the address; to join that cluster, use a token from it; if the cluster of this node is lost, restore it:"
        "  stratoswarm cluster restore BACKUP",
    )
    CERTIFICATE_REFUSED: Final = _entry(
        "SWL-203", RefusedError, Exit.REFUSED,
        "the cluster refused this node's certificate: {detail}",
        "the node kept its identity", "swarmlet identity show; on the coordinator  stratoswarm nodes ls",
    )
    NAME_UNRESOLVED: Final = _entry(
        "SWL-204", UnreachableError, Exit.UNREACHABLE,
        "the host name {host} cannot be resolved: {detail}",
        _NOTHING_HERE, "check the name, or give the address as --cluster IP:PORT",
    )
    TIMED_OUT: Final = _entry(
        "SWL-205", UnreachableError, Exit.TIMED_OUT,
        "{what_waited} took longer than {seconds} s",
        NOTHING, "try again, with a longer --timeout where there is one",
    )
    CERTIFICATE_ROLE: Final = _entry(
        "SWL-206", RefusedError, Exit.REFUSED,
        "{address} showed the certificate of a node of this cluster, not of its coordinator",
        "nothing was sent to it and " + _NOTHING_HERE, "check the address",
    )
    NODE_REVOKED: Final = _entry(
        "SWL-207", RefusedError, Exit.REFUSED,
        "an administrator removed this node from the cluster, or let another device replace it",
        "the node stopped its workloads and kept its identity, which the cluster no longer accepts",
        "to join again run  swarmlet leave,  then join with a new token",
    )
    PROTOCOL_VERSION: Final = _entry(
        "SWL-208", PeerError, Exit.FAILED,
        "the coordinator at {address} speaks protocol version {theirs}, this swarmlet speaks {ours}",
        _NOTHING_HERE, "update the older of the two",
    )
    LEAVE_UNCONFIRMED: Final = _entry(
        "SWL-209", UnreachableError, Exit.UNREACHABLE,
        "this node could not tell the cluster that it leaves: {detail}",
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
        "nothing was sent to it and " + _NOTHING_HERE,
        "check the clock of the coordinator's machine and restart the coordinator, which renews its certificate",
    )
    CLUSTER_NOT_FOUND: Final = _entry(
        "SWL-212", NotFoundError, Exit.NOT_FOUND,
        "this device did not find the cluster of the token in {seconds} s: {detail}",
        "the token did not leave this device and " + NOTHING,
        "swarmlet discover  shows each way to find clusters and what went wrong with it; or name the address:"
        "  swarmlet join --cluster HOST:PORT",
    )
    GRACE_OVER: Final = _entry(
        "SWL-213", RefusedError, Exit.REFUSED,
        "this node was offline for too long to reconnect automatically: {detail}",
        "the node kept its identity and keeps retrying",
        "on the coordinator run  stratoswarm nodes readmit {name}; or here  swarmlet leave --force  and join with a new"
        " token",
    )
    NODE_UNKNOWN: Final = _entry(
        "SWL-214", RefusedError, Exit.REFUSED,
        "the cluster does not know this node at the moment: {detail}",
        "the node kept its identity, its workloads keep running, and it retries",
        "on the coordinator  stratoswarm nodes ls --all",
    )
    COORDINATOR_OUTRANKED: Final = _entry(
        "SWL-215", RefusedError, Exit.REFUSED,
        "the coordinator at {address} has been replaced: the cluster was restored elsewhere since",
        "the node ignores that coordinator, its workloads keep running, and it looks for the restored cluster",
        "start the restored coordinator: stratoswarm up  there; if that one is lost permanently, update the former one"
        " and run  stratoswarm cluster recover  on its machine",
    )
    NODE_RESTORED_ELSEWHERE: Final = _entry(
        "SWL-216", RefusedError, Exit.REFUSED,
        "the cluster was restored on {machine}, which has taken over this node's identity",
        "this machine stopped its workloads and takes no more; its volumes stay in {path}",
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
        _NOTHING_HERE, "make it writable or choose another with --data-dir",
    )
    DISK_FULL: Final = _entry(
        "SWL-302", StateError, Exit.FAILED,
        "the disk that holds {path} is full",
        "the files that were on it are unharmed", "free some space and run the same command again",
    )
    IDENTITY_PERMISSIONS: Final = _entry(
        "SWL-303", StateError, Exit.FAILED,
        "the identity in {path} belongs to another user or other users can read it",
        "the agent did not use it", "{first}let only its owner read it (chmod 600), or join again with a new token",
    )
    PORT_IN_USE: Final = _entry(
        "SWL-304", LocalError, Exit.FAILED,
        "port {port} is taken{holder}",
        _NOTHING_HERE, "stop the program that uses it, or choose another port with {key}",
    )
    PORT_FORBIDDEN: Final = _entry(
        "SWL-305", LocalError, Exit.FAILED,
        "this user may not listen on port {port}",
        _NOTHING_HERE, "choose a port above 1023 with {key}, or grant CAP_NET_BIND_SERVICE",
    )
    ALREADY_RUNNING: Final = _entry(
        "SWL-306", LocalError, Exit.FAILED,
        "another {program} already uses {path} (process {pid})",
        NOTHING, "{first}stop it first, or choose another data directory",
    )
    NOT_JOINED: Final = _entry(
        "SWL-307", StateError, Exit.FAILED,
        "this device has no identity in {path}",
        _NOTHING_HERE, "{first}swarmlet join --token-file FILE",
    )
    AGENT_NOT_RUNNING: Final = _entry(
        "SWL-308", LocalError, Exit.UNREACHABLE,
        "no swarmlet agent is running with the data directory {path}{because}",
        _NOTHING_HERE, "{first}swarmlet run",
    )
    JOURNAL_DAMAGED: Final = _entry(
        "SWL-309", StateError, Exit.FAILED,
        "both copies of the assignment journal are damaged: {detail}",
        "containers keep running, processes stopped with the agent, and the agent kept the damaged files beside the new"
        " ones",
        "do nothing if the node reaches the coordinator, which sends the assignments again",
    )
    IDENTITY_NOT_REMOVED: Final = _entry(
        "SWL-310", StateError, Exit.FAILED,
        "{told}, but the agent could not remove the identity of this device from {path}: {detail}",
        "the identity is still there, and the workloads on this node have stopped",
        "make {path} writable, then run  swarmlet leave  again",
    )
    DATA_DIR_OWNER: Final = _entry(
        "SWL-311", StateError, Exit.FAILED,
        "the data directory {path} belongs to user {owner}; this program runs as user {uid}, who may not use it",
        _NOTHING_HERE,
        "as root run  chown -R {uid}:{gid} {path}  (for a container: on the host, with the folder that is mounted there)",
    )
    USER_UNCHANGEABLE: Final = _entry(
        "SWL-312", LocalError, Exit.FAILED,
        "the agent started as root and could not change to the user {user} of SWARM_RUN_AS: {detail}",
        "nothing was started",
        "if that user may not read a file, let all users read the program (chmod -R go+rX); else give the container the"
        " capabilities SETUID, SETGID, CHOWN and DAC_OVERRIDE (--cap-add), or start it with  --user {user}; or set"
        " SWARM_RUN_AS=none to stay root",
    )
    ADDRESS_NOT_OURS: Final = _entry(
        "SWL-313", LocalError, Exit.FAILED,
        "the coordinator cannot listen on {address}, which is not an address of this machine: {detail}",
        "nothing was started",
        "choose an address that  ip address  shows, or leave out --bind to listen on all addresses",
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
        "{path} is on {system}, where {detail}: a key is not safe there",
        _NOTHING_HERE,
        "choose a directory on a disk of this machine with ext4, xfs or btrfs (--data-dir; for a container mount a"
        " folder from there)",
    )
    PROGRAM_DAMAGED: Final = _entry(
        "SWL-320", LocalError, Exit.FAILED,
        "{path} is not the program that was signed: {detail}",
        "the current version keeps running",
        "take the file and its .sig from the release again, or build them again:  make programs",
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
        "the current version keeps running, and nothing is left of the new one",
        "fix that on the node, then retry the update",
    )
    UPDATE_UNDER_WAY: Final = _entry(
        "SWL-323", LocalError, Exit.FAILED,
        "an update to version {version} is already in progress",
        "that update continues",
        "wait until the update finishes, which takes a few minutes at most",
    )
    NO_SERVICE_MANAGER: Final = _entry(
        "SWL-330", LocalError, Exit.FAILED,
        "nothing here can start {program} at boot: {detail}",
        _NOTHING_HERE, "{hint}",
    )
    AT_BOOT_IN_CONTAINER: Final = _entry(
        "SWL-331", UsageError, Exit.USAGE,
        "--at-boot does not work in a container: the restart policy of its engine starts it at boot",
        _NOTHING_HERE, "run the same command without --at-boot, and on the host:  docker update --restart unless-stopped NAME",
    )
    SECOND_BESIDE_IT: Final = _entry(
        "SWL-332", UsageError, Exit.USAGE,
        "this machine has a {thing} already, {where}, and --at-boot cannot start a second one",
        _NOTHING_HERE, "{hint}",
    )
    NOT_INSTALLED: Final = _entry(
        "SWL-333", LocalError, Exit.FAILED,
        "{what} cannot be installed: {detail}",
        "the partial installation was removed", "free some space there or let this user write there, then run the same command again",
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
        "{path} starts a service of this name, and Swarmlet did not write it",
        _NOTHING_HERE, "keep using that service, or stop it, remove the file and run the same command again",
    )
    NOT_REMOVED: Final = _entry(
        "SWL-337", LocalError, Exit.FAILED,
        "{path} cannot be removed: {detail}",
        "what was removed before stays removed", "fix that, then run the same command again",
    )
    OUT_OF_FILES: Final = _entry(
        "SWL-338", LocalError, Exit.FAILED,
        "this program has reached its limit of open files",
        "workloads that the cluster has accepted keep running", "close some files, or raise the limit:  ulimit -n 65536",
    )
    # ---- 4xx usage and configuration
    USAGE: Final = _entry(
        "SWL-400", UsageError, Exit.USAGE,
        "{detail}",
        NOTHING, "{hint}",
    )
    CONFIG: Final = _entry(
        "SWL-401", ConfigError, Exit.USAGE,
        "{count} setting(s) are wrong:{problems}",
        NOTHING, "{look}",
    )
    TLS_REQUIRED: Final = _entry(
        "SWL-402", ConfigError, Exit.USAGE,
        "SWARM_TLS_ENABLED=false works only with a coordinator on this machine and {address} is not on it",
        NOTHING, "leave SWARM_TLS_ENABLED at its default",
    )
    EXTRA_MISSING: Final = _entry(
        "SWL-403", UsageError, Exit.USAGE,
        "{feature} needs the package {package}, which is not installed",
        NOTHING, "install Swarmlet again with its extra {extra}",
    )
    INTERFACE_UNUSABLE: Final = _entry(
        "SWL-404", ConfigError, Exit.USAGE,
        "the network interface {interface} {detail}",
        NOTHING, "choose another with SWARM_BIND_INTERFACE, or unset it to let the routing table decide",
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
        NOTHING, "run it on Linux; here stratoswarm works with a cluster on another machine, after  stratoswarm login INVITATION",
    )
    # ---- 5xx workloads
    NO_NODE_FITS: Final = _entry(
        "SWL-500", WorkError, Exit.NO_NODE_FITS,
        "no node fits {workload}: {reasons}",
        "the workload stays pending and starts when a node fits", "{first}stratoswarm inspect {workload}",
    )
    COMMAND_NOT_FOUND: Final = _entry(
        "SWL-501", WorkError, Exit.FAILED,
        "the command {command} does not exist {location}",
        "nothing else was started",
        "check the path of the command, or give the full one; --source uploads a program from your machine; for a"
        " process,  --constraint name==NODE  chooses a node that has it",
    )
    IMAGE_NOT_FOUND: Final = _entry(
        "SWL-502", WorkError, Exit.FAILED,
        "the image {image} is not on the node and cannot be pulled: {detail}",
        "nothing else was started",
        "check the image's name, or load it on the node; an image of your machine needs  stratoswarm image push IMAGE,"
        "  a private registry needs  stratoswarm secret set registry/HOST",
    )
    ENGINE_MISSING: Final = _entry(
        "SWL-503", WorkError, Exit.FAILED,
        "no container engine answers on this node: {detail}",
        "process workloads still run", "start Docker, and mount /var/run/docker.sock into the agent's container",
    )
    WORKLOAD_NOT_FOUND: Final = _entry(
        "SWL-504", NotFoundError, Exit.NOT_FOUND,
        "there is no workload {name}",
        NOTHING, "stratoswarm ps --all",
    )
    NAME_TAKEN: Final = _entry(
        "SWL-505", UsageError, Exit.USAGE,
        "a workload named {name} exists already",
        NOTHING, "choose another --name, or  stratoswarm stop {name}",
    )
    OVER_LIMIT: Final = _entry(
        "SWL-506", WorkError, Exit.FAILED,
        "{wanted}, and this node allows {limit} ({key})",
        "the node did not start the workload", "ask for less, or raise {key} on the node",
    )
    ENGINE_REFUSED: Final = _entry(
        "SWL-507", WorkError, Exit.FAILED,
        "the container engine refused the workload: {detail}",
        "nothing else was started", "change the option of the workload that the engine names",
    )
    SPAWN_FAILED: Final = _entry(
        "SWL-508", WorkError, Exit.FAILED,
        "the process could not be started on the node {node}: {detail}",
        "nothing else was started", "on the node run  swarmlet profile-hardware",
    )
    OUTPUT_UNREACHABLE: Final = _entry(
        "SWL-509", WorkError, Exit.UNREACHABLE,
        "the logs of {workload} cannot be read from the node {node}: {detail}",
        "the workload itself did not change", "stratoswarm nodes inspect {node}",
    )
    COMMAND_FORBIDDEN: Final = _entry(
        "SWL-510", WorkError, Exit.FAILED,
        "the command cannot be run {location}: {detail}",
        "nothing else was started", "correct that {location}, or in the files that you uploaded, or run another command",
    )
    WAIT_OVER: Final = _entry(
        "SWL-511", WorkError, Exit.TIMED_OUT,
        "{workload} is still {state} after {seconds} s",
        "{workload} was not stopped", "stratoswarm inspect {workload}, or  stratoswarm {command} {workload}",
    )
    NOT_STARTED: Final = _entry(
        "SWL-512", WorkError, Exit.FAILED,
        "{workload} failed to start: {reason}",
        "nothing else was started", "{hint}; stratoswarm inspect {workload}",
    )
    OUTPUT_INCOMPLETE: Final = _entry(
        "SWL-584", NotFoundError, Exit.NOT_FOUND,
        "some logs of {workload} are gone: {detail}",
        "the cluster still knows how the workload ended",
        "stratoswarm logs {workload}  shows the rest; next time let the cluster keep logs longer, for example with"
        "  logs: {{keep: 1d}}",
    )
    OUTPUT_GONE: Final = _entry(
        "SWL-513", NotFoundError, Exit.NOT_FOUND,
        "the logs of {workload} are gone: the agent on {node} kept them in memory, and has restarted since or needed"
        " the space",
        "the cluster still knows how the workload ended",
        "stratoswarm inspect {workload};  next time save the logs while the workload runs:  stratoswarm logs -f NAME >"
        " FILE",
    )
    OTHER_PROCESSOR: Final = _entry(
        "SWL-514", WorkError, Exit.FAILED,
        "the image {image} is for {made_for} processors and the processor of the node {node} is {processor}",
        "nothing else was started", "build the image for {processor} too, or  --constraint arch=={made_for}",
    )
    UPDATE_FAILED: Final = _entry(
        "SWL-515", WorkError, Exit.FAILED,
        "version {version} of {workload} failed: {reason}",
        "{serves}", "{look};  correct the version and deploy it again",
    )
    OVERTAKEN: Final = _entry(
        "SWL-516", WorkError, Exit.FAILED,
        "somebody else changed {workload} after you: it becomes version {theirs}, yours was {version}",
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
        NOTHING, "{first}stratoswarm logs {workload}, to see whether it listens there",
    )
    NONE_RUNS: Final = _entry(
        "SWL-520", WorkError, Exit.FAILED,
        "{workload} cannot be reached: {detail}",
        NOTHING, "stratoswarm why {workload}",
    )
    CONTENT_MISSING: Final = _entry(
        "SWL-521", WorkError, Exit.FAILED,
        "the file {digest} cannot be had from the coordinator: {detail}",
        "nothing was started", "deploy the workload again: that uploads its files",
    )
    CONTENT_DAMAGED: Final = _entry(
        "SWL-522", UsageError, Exit.USAGE,
        "the file {digest} came damaged: it is {found}",
        "the file was discarded", "run the same command again; did the file change meanwhile?",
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
        NOTHING, "-p {port}:OTHER  with the program on port OTHER, or  -p {port}:  with it on $SWARM_PORT",
    )
    PORT_NOT_OPEN: Final = _entry(
        "SWL-549", WorkError, Exit.FAILED,
        "{workload} cannot be reached on its published ports: {ports}",
        "the workload stays, and the cluster keeps trying to open the port",
        "free the port, or publish another one; to check again:  stratoswarm why {workload}",
    )
    PROXY_NOT_SERVING: Final = _entry(
        "SWL-551", WorkError, Exit.FAILED,
        "the proxy serves no domain: {detail}",
        "the proxy keeps trying",
        "fix that, and check again:  stratoswarm domains ls;  see its logs:  stratoswarm logs domains",
    )
    PORT_ITSELF: Final = _entry(
        "SWL-534", LocalError, Exit.FAILED,
        "port {port} is in use by {workload} itself, which runs on this machine and can be reached there",
        NOTHING, "for another port  stratoswarm port-forward {workload} :{port}",
    )
    PORT_NOT_LENT: Final = _entry(
        "SWL-550", WorkError, Exit.FAILED,
        "the owner of the node {node} does not let containers open its port {port}",
        "nothing was started", "add {port} to SWARM_HOST_PORTS there, or  publish: {port}  at the coordinator",
    )
    PRIVILEGED_NOT_ALLOWED: Final = _entry(
        "SWL-552", WorkError, Exit.FAILED,
        "the owner of the node {node} does not allow privileged containers",
        "nothing was started", "to allow them, run  swarmlet privileged on  on {node}",
    )
    NEW_PRIVILEGES: Final = _entry(
        "SWL-553", RefusedError, Exit.REFUSED,
        "{workload} asks for access to its host that it has not been granted yet: {privileges}",
        "nothing was changed", "if you trust it with the whole node, deploy it again with --privileged",
    )
    PRIVILEGED_APP: Final = _entry(
        "SWL-554", RefusedError, Exit.REFUSED,
        "{name} has privileged access to its host, so only an administrator may deploy, change or exec into it",
        "nothing was changed", "ask an administrator; while it runs, you can restart it, stop it and read its logs",
    )
    GPU_UNAVAILABLE: Final = _entry(
        "SWL-560", WorkError, Exit.FAILED,
        "the node {node} cannot give the workload the GPUs that it asks for: {detail}",
        "nothing was started", "fix that on {node};  swarmlet profile-hardware  there shows its GPUs",
    )
    GPU_TOOLKIT_MISSING: Final = _entry(
        "SWL-561", WorkError, Exit.FAILED,
        "the container engine of the node {node} lacks what NVIDIA's GPUs need",
        "nothing was started",
        "install NVIDIA's container toolkit there; then for Docker  nvidia-ctk runtime configure  and restart it, "
        "for Podman  nvidia-ctk cdi generate --output=/etc/cdi/nvidia.yaml",
    )
    DISK_NOEXEC: Final = _entry(
        "SWL-548", WorkError, Exit.FAILED,
        "the node {node} cannot run programs that work brings: its data directory is mounted noexec",
        "nothing was started",
        "on {node}: mount it without noexec, or set SWARM_DATA_DIR; in a systemd unit name it in ExecPaths=",
    )
    DEVICE_MISSING: Final = _entry(
        "SWL-555", WorkError, Exit.FAILED,
        "{device} of the node {node} cannot be used: {detail}",
        "nothing was started; the node tries again", "on {node}: {hint}",
    )
    PACKAGES_MISSING: Final = _entry(
        "SWL-531", WorkError, Exit.FAILED,
        "the workload was uploaded without Python packages for {interpreter}",
        "nothing was started", "deploy the workload again: that uploads packages for every interpreter that nodes have now",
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
        "set SWARM_ALLOW_EXEC=true for the agent on {node} and restart the agent",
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
        "{path} is not among the kept outputs of {workload}: {detail}",
        "none of it was copied", "{hint}",
    )
    OUTPUTS_GONE: Final = _entry(
        "SWL-563", NotFoundError, Exit.NOT_FOUND,
        "the outputs of {workload} are gone: {detail}",
        "the cluster still knows how the task ended", "{hint}",
    )
    OUTPUTS_AWAY: Final = _entry(
        "SWL-564", WorkError, Exit.UNREACHABLE,
        "the outputs of {workload} are on the node {node}, which cannot send them now: {detail}",
        "the node keeps them until {until}", "stratoswarm nodes inspect {node};  copy them when it is back",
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
        "the images are still being fetched after {seconds} s",
        NOTHING, "deploy again with a longer --timeout, or without one",
    )
    NO_LOCAL_IMAGE: Final = _entry(
        "SWL-535", NotFoundError, Exit.NOT_FOUND,
        "the container engine at {path} has no image {image}",
        NOTHING, "docker images  lists those that it has;  docker build -t {image} .  makes one",
    )
    IMAGE_UNKNOWN: Final = _entry(
        "SWL-536", NotFoundError, Exit.NOT_FOUND,
        "the image {name} has not been pushed",
        NOTHING, "stratoswarm image ls",
    )
    IMAGE_IN_USE: Final = _entry(
        "SWL-537", UsageError, Exit.USAGE,
        "the image {name} is needed by {users}",
        NOTHING, "stratoswarm stop {user},  then remove it",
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
        NOTHING, "stratoswarm stop {user},  then remove it",
    )
    OBJECT_CHANGED: Final = _entry(
        "SWL-546", UsageError, Exit.USAGE,
        "{name} was changed by somebody else since it was read",
        NOTHING, "read it again, and make the change once more",
    )
    TOO_MANY_OBJECTS: Final = _entry(
        "SWL-547", UsageError, Exit.USAGE,
        "the cluster stores at most {count} Kubernetes objects, with {size} in total",
        NOTHING, "kubectl get configmaps --all-namespaces,  then delete those that nothing needs",
    )
    SECRET_UNGIVEN: Final = _entry(
        "SWL-542", WorkError, Exit.FAILED,
        "the node {node} cannot give the workload the secret {name}: {detail}",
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
        "the node requests it again", "stratoswarm secret ls",
    )
    TRANSFER_INTERRUPTED: Final = _entry(
        "SWL-570", UnreachableError, Exit.UNREACHABLE,
        "the connection was lost while copying volumes",
        "no data was changed, and what has arrived is kept", "run the same command again to resume",
    )
    NO_ROOM_FOR_COPY: Final = _entry(
        "SWL-571", LocalError, Exit.FAILED,
        "{path} does not have enough space for the copy: {detail}",
        "no data was changed", "free some space there, or choose another place",
    )
    COPY_UNDER_WAY: Final = _entry(
        "SWL-572", WorkError, Exit.FAILED,
        "{detail}",
        NOTHING, "try again when that has finished",
    )
    VOLUME_BACKUP_DAMAGED: Final = _entry(
        "SWL-573", UsageError, Exit.USAGE,
        "{path} cannot be restored: {detail}",
        NOTHING, "restore another file that  stratoswarm volume backup  wrote",
    )
    VOLUME_BACKUP_TOO_NEW: Final = _entry(
        "SWL-574", UsageError, Exit.USAGE,
        "a newer version wrote {path}, in format {found}; this one reads formats up to {known}",
        NOTHING, "update stratoswarm, then restore it",
    )
    BACKUP_COMMAND_FAILED: Final = _entry(
        "SWL-575", WorkError, Exit.FAILED,
        "{command}, which runs before the backup, {detail}",
        "no backup was written, and earlier ones stay",
        "correct  x-backup: command  in the Compose file, or  backup: command  in the deploy file, and deploy it again",
    )
    TRANSFER_FAILED: Final = _entry(
        "SWL-576", WorkError, Exit.FAILED,
        "the volumes cannot be copied: {detail}",
        "no data was changed, and no volume is partly written", "fix that, and run the same command again",
    )
    RESTORE_OVER_DATA: Final = _entry(
        "SWL-577", UsageError, Exit.USAGE,
        "this would destroy existing data: {volumes}",
        NOTHING, "{hint}",
    )
    DATA_MOVE_FAILED: Final = _entry(
        "SWL-578", WorkError, Exit.FAILED,
        "{name} did not move to {node}: {reason}",
        "{state}", "fix that, and run the same command again",
    )
    RESTORE_UNFINISHED: Final = _entry(
        "SWL-581", WorkError, Exit.FAILED,
        "{name} is not finished: {detail}",
        "the volumes on {nodes} are restored, and what was deployed before runs with them",
        "fix that, and run the same command again with  --replace",
    )
    RESTORE_UNCERTAIN: Final = _entry(
        "SWL-556", UnreachableError, Exit.UNREACHABLE,
        "{node} went offline during the last step of {name}",
        "no volume is damaged, but some may not have been replaced yet",
        "when {node} is back, run the same command again with  --replace",
    )
    TRANSFER_FORGOTTEN: Final = _entry(
        "SWL-582", UnreachableError, Exit.UNREACHABLE,
        "the coordinator has restarted during {name}, which may or may not be complete",
        "the app runs where its newest data is, and no volume is partly written",
        "stratoswarm ps  and  stratoswarm volume ls  show the current state; run the same command again to finish",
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
    OFFSITE_FAILED: Final = _entry(
        "SWL-566", WorkError, Exit.FAILED,
        "{detail}",
        "the copies that are off site are unharmed", "{hint}",
    )
    UPDATE_WAITS: Final = _entry(
        "SWL-588", WorkError, Exit.NO_NODE_FITS,
        "version {version} of {workload} waits: {reason}",
        "{serves}, and the update continues automatically when it can",
        "{first}deploy another version;  or  stratoswarm rollback {workload}  cancels this update",
    )
    VOLUME_LOST: Final = _entry(
        "SWL-589", WorkError, Exit.FAILED,
        "the volume {volume} is not on {node} any more ({last})",
        "the replica waits, so that it does not start without its data",
        "stratoswarm volume restore FILE  restores a backup;  stratoswarm volume rm {volume}  lets it start empty",
    )
    TRANSFER_TIMEOUT: Final = _entry(
        "SWL-579", WorkError, Exit.TIMED_OUT,
        "{name} has not finished within {seconds} s: {stage}",
        "the operation continues in the background", "stratoswarm ps",
    )
    COMPOSE_ENGINE_FAILED: Final = _entry(
        "SWL-580", LocalError, Exit.FAILED,
        "the project cannot be adopted from the container engine at {path}: {detail}",
        "its data is unchanged", "run this as a user who may use Docker;  DOCKER_HOST=unix://PATH  names another socket",
    )
    COPY_NOT_EXACT: Final = _entry(
        "SWL-586", WorkError, Exit.FAILED,
        "the target node cannot store everything, so the copy would lack {losses}",
        "the original is unchanged",
        "remove those items if you do not need them, or choose another node; to move the data without them, use  stratoswarm volume backup  and then  volume restore --to NODE --replace",
    )
    IMAGE_DIFFERS: Final = _entry(
        "SWL-587", WorkError, Exit.FAILED,
        "{node} cannot get the image that {name} runs as {image}: {detail}",
        "the workload keeps running, with its data",
        "on {source}, use  docker tag  to point {image} at the running container's image; then  stratoswarm image push"
        " {image} , deploy again, and move it",
    )
    COMPOSE_IMAGE_MOVED: Final = _entry(
        "SWL-583", LocalError, Exit.FAILED,
        "the service {name} ran with a different image than {image} now points to, and the cluster cannot pull the"
        " earlier one",
        "the project and its data are unchanged",
        "docker compose up -d  updates the project to the current image; adopt the project when that works",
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
        NOTHING, "stratoswarm stop {workload},  then remove it",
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
        "the call was stopped, and may have done a part of its work", "give it a longer  timeout=",
    )
    NOT_SENT: Final = _entry(
        "SWL-595", UsageError, Exit.USAGE,
        "{subject} cannot be sent to the nodes: {detail}",
        "the function did not run", "{hint}",
    )
    WORKER_LOST: Final = _entry(
        "SWL-596", WorkError, Exit.FAILED,
        "{subject} lost its worker {times}, last on {node}: {detail}",
        "the call is not tried again, and may have done a part of its work", "{hint}",
    )
    RESULT_NOT_SENT: Final = _entry(
        "SWL-597", WorkError, Exit.FAILED,
        "the result of {subject} cannot be fetched from {node}: {detail}",
        "the function has run", "{hint}",
    )
    FUNCTION_FAILED: Final = _entry(
        "SWL-598", WorkError, Exit.FAILED,
        "{subject} raised {kind} on {node}: {detail}",
        "the call is not tried again", "read the traceback above; that exception cannot be rebuilt in this program",
    )
    NO_WORKER: Final = _entry(
        "SWL-599", WorkError, Exit.FAILED,
        "no worker runs{where}: {detail}",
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
        "the key that opens the certificate authority is missing or wrong: {path}",
        "the coordinator did not start and changed nothing",
        "copy the key file back from where you keep it, or restore a backup, which has all keys:"
        "  stratoswarm cluster restore BACKUP",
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
        "{name} could be any of {matches}",
        NOTHING, "give more of the id, or the full name",
    )
    TOKEN_TOO_LONG_LIVED: Final = _entry(
        "SWL-607", UsageError, Exit.USAGE,
        "a token that is valid for {asked} is a risk; without --force the limit is 7d",
        NOTHING, "choose a shorter --expires, or add --force",
    )
    REQUEST_REFUSED: Final = _entry(
        "SWL-608", UsageError, Exit.USAGE,
        "the coordinator cannot take this request: {detail}",
        NOTHING, "{hint}",
    )
    STORE_NEWER: Final = _entry(
        "SWL-609", StateError, Exit.FAILED,
        "the cluster database {path} was written by a newer version (schema {theirs}, this one knows {ours})",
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
        "the coordinator did not start and changed nothing", "copy the file back from where you keep it",
    )
    KEY_UNREADABLE: Final = _entry(
        "SWL-612", StateError, Exit.FAILED,
        "the key file {path} cannot be read: {detail}",
        "the coordinator did not start and changed nothing", "check the path and its permissions",
    )
    CA_EXPIRED: Final = _entry(
        "SWL-613", StateError, Exit.FAILED,
        "the certificate authority cannot sign: its intermediate certificate expired on {at}",
        "workloads on the nodes keep running",
        "set this machine's clock if it is wrong; else copy the root key {path} back and restart the coordinator, which"
        " makes a new certificate with it",
    )
    CLOCK_UNSET: Final = _entry(
        "SWL-614", StateError, Exit.FAILED,
        "this machine's clock says {at}; certificates that a cluster gets now would expire as soon as the clock is right",
        NOTHING, "set the clock (timedatectl set-ntp true), then run the same command again",
    )
    DATABASE_MISSING: Final = _entry(
        "SWL-615", StateError, Exit.FAILED,
        "the database {path}/{database} is missing, but the keys of its cluster are there",
        "the coordinator did not start a new cluster with them",
        "mv {path} {path}.old  and  stratoswarm cluster restore BACKUP; without a backup  stratoswarm up  starts a new"
        " cluster, which every device has to join again",
    )
    NODE_UNASKED: Final = _entry(
        "SWL-616", StateError, Exit.UNREACHABLE,
        "the coordinator cannot ask the node {node}: {detail}",
        "nothing was changed", "stratoswarm nodes inspect {node}",
    )
    EVENT_UNTOLD: Final = _entry(
        "SWL-617", StateError, Exit.FAILED,
        "the coordinator did not send the event: {detail}",
        "no node received it", "shorten it, or start the coordinator with  STRATOSWARM_GOSSIP_MS=1000",
    )
    PAIRING_NOT_FOUND: Final = _entry(
        "SWL-618", NotFoundError, Exit.NOT_FOUND,
        "no device with the code or id {name} waits for approval",
        NOTHING,
        "compare it with the code that the device shows;  stratoswarm nodes pending  lists the devices that wait",
    )
    CLOCK_AHEAD: Final = _entry(
        "SWL-619", StateError, Exit.FAILED,
        "this machine's clock says {at}, {ahead} later than the last record of this cluster",
        "the coordinator signed and deleted nothing by that clock",
        "set the clock (timedatectl set-ntp true); if it is right, run  stratoswarm down  and then, one time,  stratoswarm up --accept-clock",
    )
    BACKUP_UNUSABLE: Final = _entry(
        "SWL-620", StateError, Exit.FAILED,
        "{path} cannot be restored: {detail}",
        NOTHING, "{hint}",
    )
    BACKUP_PASSPHRASE: Final = _entry(
        "SWL-621", StateError, Exit.REFUSED,
        "the passphrase does not decrypt the keys in {path}",
        NOTHING, "run the same command with the passphrase that you gave when you made the backup",
    )
    BACKUP_UNWRITTEN: Final = _entry(
        "SWL-622", StateError, Exit.FAILED,
        "the backup {path} was not written: {detail}",
        "the cluster continues, and {kept}", "{hint}",
    )
    RESTORE_OCCUPIED: Final = _entry(
        "SWL-623", StateError, Exit.FAILED,
        "the backup is not restored into {path}: {detail}",
        NOTHING, "{hint}",
    )
    RESTORED_ELSEWHERE: Final = _entry(
        "SWL-624", RefusedError, Exit.REFUSED,
        "this cluster was restored elsewhere, on {machine} at {at}, and its nodes have moved there",
        "this coordinator no longer manages the cluster, and {path} still has its data and all keys",
        "use the cluster on {machine}; here run  stratoswarm down  and delete what is in {path}, except the directory"
        " named node; to continue here instead, stop the coordinator on {machine} and run  stratoswarm cluster recover",
    )
    RESTORE_BESIDE_LIVING: Final = _entry(
        "SWL-625", RefusedError, Exit.REFUSED,
        "the cluster of this backup still runs at {address}, and a restored copy would shut it down",
        NOTHING,
        "to test the backup, add  --trial; to move the cluster, run  stratoswarm down  on its coordinators first, or"
        " add  --force  and stop them before you start this one",
    )
    TRIAL_STAYS_ALONE: Final = _entry(
        "SWL-626", RefusedError, Exit.REFUSED,
        "this is a test restore, which cannot have other coordinators",
        NOTHING, "to use the backup for real, restore it into another directory without  --trial",
    )
    NOT_STARTED_BY_UP: Final = _entry(
        "SWL-627", LocalError, Exit.UNREACHABLE,
        "the coordinator in {path} was started with  cluster start  (process {pid}), and  down  stops only what  up"
        "  started",
        "the coordinator keeps running", "press Ctrl-C where it runs, or  kill {pid}",
    )
    # ---- 7xx admin and local API
    COORDINATOR_NOT_RUNNING: Final = _entry(
        "SWL-700", UnreachableError, Exit.UNREACHABLE,
        "no coordinator answers on {path}: {detail}",
        NOTHING, "{first}stratoswarm up, or  stratoswarm cluster start",
    )
    FORBIDDEN: Final = _entry(
        "SWL-701", RefusedError, Exit.REFUSED,
        "user {user} may not do this; the role {role} is needed",
        NOTHING, "run it as the user that runs the coordinator, or as root",
    )
    COORDINATOR_LOST: Final = _entry(
        "SWL-702", UnreachableError, Exit.UNREACHABLE,
        "the coordinator on {path} disconnected before it answered: {detail}",
        "the change may or may not have been made", "when it answers again, check the result first: {look}",
    )
    COORDINATOR_AWAY: Final = _entry(
        "SWL-703", UnreachableError, Exit.UNREACHABLE,
        "the coordinator on {path} disconnected and did not come back in {seconds} s: {detail}",
        "workloads that it had accepted keep running",
        "on its machine run  stratoswarm up;  check what is done already (stratoswarm ps), then run the same command"
        " for the rest",
    )
    NO_SESSION: Final = _entry(
        "SWL-704", RefusedError, Exit.REFUSED,
        "this dashboard session has expired, or its link was already used",
        NOTHING, "press Enter where  stratoswarm ui  runs, or run it again, and open the new address",
    )
    UNKNOWN_TOKEN: Final = _entry(
        "SWL-705", RefusedError, Exit.REFUSED,
        "authentication failed: the token is missing, expired, revoked, or another cluster's",
        NOTHING,
        "ask an administrator of the cluster for an invitation (stratoswarm users invite NAME), then run  stratoswarm"
        " login INVITATION",
    )
    NOT_GRANTED: Final = _entry(
        "SWL-706", RefusedError, Exit.REFUSED,
        "{user} has the role {role}, and this needs {needed}",
        NOTHING, "an administrator of the cluster can change that:  stratoswarm users grant {command}",
    )
    USER_NOT_FOUND: Final = _entry(
        "SWL-707", NotFoundError, Exit.NOT_FOUND,
        "no user, robot or token is called {name}",
        NOTHING, "stratoswarm users ls",
    )
    USER_EXISTS: Final = _entry(
        "SWL-708", UsageError, Exit.USAGE,
        "{name} has the role {role} already",
        NOTHING, "stratoswarm users grant {name} ROLE  changes it",
    )
    API_OFF: Final = _entry(
        "SWL-709", UsageError, Exit.USAGE,
        "remote access to the cluster is turned off",
        NOTHING,
        "stratoswarm cluster api on  opens port 7947; then invite again",
    )
    INVITATION_OVER: Final = _entry(
        "SWL-710", RefusedError, Exit.REFUSED,
        "the cluster refused this invitation: it was already used, or it is more than an hour old",
        NOTHING,
        "ask for another one:  stratoswarm users invite NAME,  for a browser  stratoswarm ui --link,  for a coordinator"
        "  stratoswarm cluster members add",
    )
    CONTEXT_UNUSABLE: Final = _entry(
        "SWL-711", LocalError, Exit.FAILED,
        "the context {name} cannot be used: {detail}",
        NOTHING, "{hint}",
    )
    OTHER_AUTHORITY: Final = _entry(
        "SWL-712", RefusedError, Exit.REFUSED,
        "{address} could not be verified as the expected cluster: {detail}",
        "no code and no token was sent", "check the address, and ask an administrator for a new invitation",
    )
    TOO_MANY_TOKENS: Final = _entry(
        "SWL-713", RefusedError, Exit.REFUSED,
        "too many wrong tokens came from {seen}",
        NOTHING, "wait {seconds} s, then try again with a valid token",
    )
    SIGNED_IN_UNKNOWN: Final = _entry(
        "SWL-714", RefusedError, Exit.REFUSED,
        "you have signed in as {name}, and the cluster knows no user with that name",
        NOTHING, "an administrator of the cluster can let you in:  stratoswarm users invite {name} --role viewer",
    )
    OUTSIDE_THE_SCOPE: Final = _entry(
        "SWL-716", RefusedError, Exit.REFUSED,
        "{user} is restricted to nodes with the label {scope}, and {action} needs access to the whole cluster",
        NOTHING, "an administrator of the cluster can change that:  stratoswarm users grant {user} ROLE --on all",
    )
    LABEL_OF_A_SCOPE: Final = _entry(
        "SWL-717", RefusedError, Exit.REFUSED,
        "the label {label} says who may use a node, so only administrators change it",
        NOTHING, "ask an administrator of the cluster to do it",
    )
    TOO_MANY_WATCHES: Final = _entry(
        "SWL-718", RefusedError, Exit.REFUSED,
        "{who} {most} watches open, which is the limit",
        NOTHING, "stop a program that watches or follows logs, or close a dashboard tab; then try again",
    )
    KEEPS_SEALED_VALUES: Final = _entry(
        "SWL-719", RefusedError, Exit.REFUSED,
        "{name} has encrypted variables, and a change of {part} could show their values to {user}, who may not exec",
        NOTHING,
        "apply or deploy its file with all values, or ask an administrator for  stratoswarm users grant {user} operator --exec",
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
        "{name} is the cluster's leader now, and cannot be removed meanwhile",
        NOTHING, "stratoswarm cluster members handover  changes the leader; then run the same command again",
    )
    NO_OTHER_COORDINATORS: Final = _entry(
        "SWL-725", WorkError, Exit.FAILED,
        "this cluster has one coordinator",
        NOTHING, "to add another: stratoswarm cluster members add",
    )
    OTHER_COORDINATOR_AWAY: Final = _entry(
        "SWL-726", UnreachableError, Exit.UNREACHABLE,
        "the coordinator {name} does not answer: {detail}",
        NOTHING, "stratoswarm cluster members  shows which coordinators answer",
    )
    FEW_COORDINATORS: Final = _entry(
        "SWL-727", UnreachableError, Exit.UNREACHABLE,
        "the files for this change did not reach a majority of coordinators: {detail}",
        NOTHING, "stratoswarm cluster members  shows which coordinators answer; then run the same command again",
    )
    COORDINATOR_REMOVED: Final = _entry(
        "SWL-728", RefusedError, Exit.REFUSED,
        "this coordinator was removed from the cluster",
        "the cluster continues without it, and {path} still has a copy of everything and all keys",
        "use the cluster on another coordinator; here run  stratoswarm down  and delete what is in {path}, except the"
        " directory named node: with that this machine stays a node; to make it a coordinator again: stratoswarm"
        " cluster members add  on another one",
    )
    COORDINATOR_BEHIND: Final = _entry(
        "SWL-729", WorkError, Exit.FAILED,
        "{who} does not answer, or has not caught up with the leader",
        NOTHING, "stratoswarm cluster members  shows which coordinator is behind; then run the same command again",
    )
    LEADER_CHANGED: Final = _entry(
        "SWL-730", UnreachableError, Exit.UNREACHABLE,
        "this coordinator lost its leadership before the others had confirmed the change",
        "the change may or may not have been recorded", "run the same command again, or check first: stratoswarm audit",
    )
    JOIN_OCCUPIED: Final = _entry(
        "SWL-731", UsageError, Exit.USAGE,
        "there is a cluster in {path}, so this machine cannot be a coordinator of another one",
        NOTHING, "choose another  --data-dir,  or move away what is in {path}, except the directory named node, and run the same"
        " command again",
    )
    LOG_DAMAGED: Final = _entry(
        "SWL-732", StateError, Exit.FAILED,
        "this coordinator's copy of the replicated log in {path} is damaged: {detail}",
        "it did not start and changed nothing; the other coordinators continue",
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
        "other coordinators are still fetching the files that this change needs",
        NOTHING, "run the same command again; the downloads continue meanwhile",
    )
    NODE_CANNOT_VOTE: Final = _entry(
        "SWL-735", WorkError, Exit.FAILED,
        "{name} cannot vote: {detail}",
        NOTHING, "choose another node, or run the same command again when that has changed: stratoswarm nodes ls",
    )
    COORDINATOR_OLDER: Final = _entry(
        "SWL-736", WorkError, Exit.FAILED,
        "the coordinator {name} runs an older version, which does not support this",
        NOTHING, "update it first, then run the same command again",
    )
    NO_LINE: Final = _entry(
        "SWL-737", WorkError, Exit.FAILED,
        "the install command needs agent programs, and this coordinator has none",
        "the token that was made for the command is revoked",
        "install the coordinator with  make install,  or put the files swarmlet-PROCESSOR and their .sig (of a"
        " release, or of  make programs) into STRATOSWARM_AGENTS_DIR; or use  --output docker",
    )
    NODE_NAME_TAKEN: Final = _entry(
        "SWL-738", UsageError, Exit.USAGE,
        "another node is called {name}",
        "{old} keeps its name",
        "choose another name, or free this one first:  stratoswarm nodes rename {name} OTHER",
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
        " itself caused the failure:  stratoswarm nodes update --retry",
    )
    NO_NODE_UPDATE: Final = _entry(
        "SWL-742", NotFoundError, Exit.NOT_FOUND,
        "no node update has been started yet",
        NOTHING, "to start one:  stratoswarm nodes update",
    )
    NO_AGENTS: Final = _entry(
        "SWL-743", WorkError, Exit.FAILED,
        "the coordinator has no signed agents to give to nodes",
        NOTHING,
        "put swarmlet-PROCESSOR and its .sig from the release's archive beside the coordinator's program, or start it with"
        " STRATOSWARM_AGENTS_DIR",
    )
    NO_NODE_MEANT: Final = _entry(
        "SWL-744", NotFoundError, Exit.NOT_FOUND,
        "the cluster has no such node to update",
        NOTHING, "see the nodes and their labels:  stratoswarm nodes ls -o wide",
    )
    COORDINATOR_NEEDED: Final = _entry(
        "SWL-745", WorkError, Exit.FAILED,
        "the coordinator {name} cannot restart for the update: {detail}",
        "it keeps its version, and so do the coordinators after it and the nodes",
        "check the coordinators:  stratoswarm cluster members;  when all are online, run the same command again",
    )
    COORDINATOR_UPDATE_FAILED: Final = _entry(
        "SWL-746", WorkError, Exit.FAILED,
        "the coordinator {name} did not keep version {version}: {detail}",
        "no further coordinator and no node was updated",
        "see its log on its machine, and:  stratoswarm cluster members",
    )
    COORDINATOR_CANNOT_GO_BACK: Final = _entry(
        "SWL-747", WorkError, Exit.FAILED,
        "version {version} failed on the coordinator {name}, and cannot be rolled back automatically: {detail}",
        "the cluster's data is intact, and the upgrade has stopped",
        "see its log on its machine; update to a corrected version, or roll back by hand (docs/operate/upgrade.md)",
    )
    NO_RELEASE: Final = _entry(
        "SWL-748", UsageError, Exit.USAGE,
        "{path} is not a release: {detail}",
        NOTHING, "name a release's stratoswarm-VERSION-PROCESSOR.tar.gz, or the folder that  make programs  fills",
    )
    RECEIVER_UNKNOWN: Final = _entry(
        "SWL-749", NotFoundError, Exit.NOT_FOUND,
        "there is no receiver of notifications called {name}",
        NOTHING, "stratoswarm notify ls",
    )
    TRIAL_NOT_DELIVERED: Final = _entry(
        "SWL-750", WorkError, Exit.FAILED,
        "the test message to {name} could not be delivered: {why}",
        NOTHING, "stratoswarm notify add {name}  gives it another URL",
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
    return error(Code.INTERNAL, detail=f"the node answers {code}")
