"""Parts of a workload, such as its health check and its ports, with their limits. Values only."""

# Annotations stay values here, not texts: programs would compile each text when they first decode a workload.
import enum
import re
from collections.abc import Iterable, Iterator
from typing import Annotated, Final

import msgspec
from msgspec import UNSET, UnsetType

from swarmlet.model.container_setup import Addresses, EngineVolume, Hooks, JoinedNetwork, Words, ZoneFiles
from swarmlet.model.field_limits import PathFromRoot as PathFromRoot  # noqa: PLC0414 - exported
from swarmlet.model.field_limits import Text as Text  # noqa: PLC0414 - exported
from swarmlet.model.field_limits import User as User  # noqa: PLC0414 - exported
from swarmlet.model.field_limits import Variable as Variable  # noqa: PLC0414 - exported
from swarmlet.model.field_limits import limits as limits  # noqa: PLC0414 - exported
from swarmlet.model.interpreter import Made

#: Marks a field that the coordinator sets: a request cannot have it.
SET_BY_COORDINATOR: Final = "set by the coordinator"
#: A name that users give to what belongs to their workloads: a device, a secret, a volume.
CALLED: Final = r"\A[a-z0-9]([a-z0-9._-]{0,61}[a-z0-9])?\Z"
#: A host name (RFC 1123); some programs also use underscores.
HOSTNAME: Final = r"\A[A-Za-z0-9]([A-Za-z0-9_.-]{0,251}[A-Za-z0-9])?\Z"
#: The most names of a workload that runs together with others.
MOST_LOCAL_NAMES: Final = 32
#: A host name within an application, for all of them (``/db``), or for those of a network (``proxy/db``).
SERVICE_NAME: Final = r"\A([A-Za-z0-9_.-]{0,128}/)?" + HOSTNAME.removeprefix(r"\A")
#: Such names as never lead to another workload: ``localhost``, and addresses.
UNREACHABLE_NAME: Final = r"(?i)(.*/)?(localhost|[0-9]+(\.[0-9]+){3})\Z"
DAY_S: Final = 86400

#: The name of a file in the directory of a replica's secrets, or a path: for a container from its root, for a
#: process from ``./``.
SECRET_FILE: Final = r"\A(\.?/([^\0]*/)?)?(?!\.{1,2}\Z)[A-Za-z0-9._-]{1,255}\Z"  # noqa: S105 - a pattern

Called = Annotated[
    str,
    limits(
        pattern=CALLED, takes="a name of lowercase letters, digits and inner . _ -, at most 63 characters"
    ),
]
Client = Annotated[str, limits(max_length=64, takes="an IP address, a network, private or anyone")]
PortNumber = Annotated[int, limits(ge=1, le=65535)]


class Mode(enum.StrEnum):
    """The purpose of a workload; without a mode its restart policy and ``on_partition`` decide."""

    SERVICE = "service"  # a number of replicas, always
    BATCH = "batch"  # a number of tasks, each to its end
    DAEMON = "daemon"  # one replica on every node that fits, new nodes too
    SINGLETON = "singleton"  # one replica, and never two at a time
    CRON = "cron"  # one replica that runs to its end at the times of a schedule


class ReadyCheck(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A second check, which restarts nothing; its fields mean the same as in :class:`HealthCheck`."""

    http: PathFromRoot | None = None
    tcp: bool = False
    grpc: bool = False
    service: Annotated[str, limits(max_length=255)] = ""
    command: Annotated[tuple[Text, ...], limits(max_length=256)] = ()
    port: PortNumber | None = None
    every_s: Annotated[float, limits(ge=1, le=DAY_S, takes="1 to 86400 seconds (1s to 1d)")] = 10.0
    timeout_s: Annotated[float, limits(gt=0, le=3600, takes="more than 0 and up to 3600 seconds (1h)")] = 3.0
    retries: Annotated[int, limits(ge=1, le=1000)] = 3


class HealthCheck(msgspec.Struct, frozen=True, gc=False):
    """The check that tells whether a replica works; its node runs the check, also while disconnected.

    Attributes:
        http: A path that answers with a status of 200 to 399.
        tcp: Whether a connection is enough.
        command: A program that ends with 0, run inside the replica's own sandbox.
        port: The port for ``http``, ``tcp`` and ``grpc``; by default the replica's own port.
        every_s: Seconds between two checks.
        timeout_s: Seconds that a check may take.
        retries: The number of failed checks in a row after which the replica is restarted.
        start_s: Seconds that the first success may take; failures do not count before.
        restart: Whether the node restarts a replica that fails the check, which is the default; else the
            check only tells whether the replica is healthy.
        grpc: Whether ``grpc.health.v1.Health/Check`` has to answer ``SERVING``.
        service: The service that ``grpc`` asks about; by default the server as a whole.
        ready: The check that says whether the replica is healthy; this one then only decides about restarts.
    """

    http: PathFromRoot | None = None
    tcp: bool = False
    command: Annotated[tuple[Text, ...], limits(max_length=256, flag="--health-cmd")] = ()
    port: PortNumber | None = None
    every_s: Annotated[
        float, limits(ge=1, le=DAY_S, flag="--health-interval", takes="1 to 86400 seconds (1s to 1d)")
    ] = 10.0
    timeout_s: Annotated[
        float, limits(gt=0, le=3600, flag="--health-timeout", takes="more than 0 and up to 3600 seconds (1h)")
    ] = 3.0
    retries: Annotated[int, limits(ge=1, le=1000, flag="--health-retries")] = 3
    start_s: Annotated[
        float, limits(ge=0, le=DAY_S, flag="--health-start-period", takes="0 to 86400 seconds (0s to 1d)")
    ] = 30.0
    restart: bool | UnsetType = UNSET
    grpc: bool | UnsetType = UNSET
    service: Annotated[str, limits(max_length=255, flag="--health-service")] | UnsetType = UNSET
    ready: ReadyCheck | UnsetType = UNSET

    @property
    def readiness(self) -> "HealthCheck":
        """The check that says whether a replica is healthy: ``ready``, else this one."""
        if self.ready is UNSET:
            return self
        return HealthCheck(**msgspec.structs.asdict(self.ready), start_s=self.start_s, restart=False)

    @property
    def only_tells(self) -> bool:
        """Whether a replica that fails the check runs on."""
        return self.restart is False


class Access(msgspec.Struct, frozen=True, gc=False):
    """The permission bits, the owner and the group of a file."""

    mode: Annotated[int, limits(ge=0, le=0o777)] = 0o644
    uid: Annotated[int, limits(ge=0, le=2**32 - 2)] = 0
    gid: Annotated[int, limits(ge=0, le=2**32 - 2)] = 0


MOST_LISTING_BYTES: Final = 16_000_000
Digest = Annotated[str, limits(pattern=r"\A[0-9a-f]{64}\Z", takes="a SHA-256 in hex")]


class Listing(msgspec.Struct, frozen=True, gc=False):
    """The uploaded list of a folder's entries, with their digests, owners and modes."""

    digest: Digest
    size: Annotated[int, limits(ge=0, le=MOST_LISTING_BYTES)]


class File(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A file that the cluster sends to the node, or a folder as an archive.

    The content comes to the coordinator before the request that names it (``PUT /v1/content/{digest}``).

    Attributes:
        path: The path of the file, from the replica's own directory; for a container from its root.
        digest: SHA-256 of its content, hex.
        size: Bytes.
        executable: Whether it can be run.
        unpack: Whether the file is a tar archive, plain or by gzip, that is unpacked at ``path``.
        most_bytes: The most bytes that an archive may unpack to.
        most_files: The most files, folders and links in an archive.
        access: Its owner and mode, if a container has it as a read-only mount.
        listing: The entries of a folder that is mounted so.
    """

    path: Annotated[str, limits(min_length=1, max_length=1024, flag="--file")]
    digest: Digest
    size: Annotated[int, limits(ge=0, le=1 << 40)]
    executable: bool = False
    unpack: bool = False
    # From a factory, defaults are not left out: all stored files have these two.
    most_bytes: Annotated[int, limits(ge=0, le=1 << 40)] = msgspec.field(default_factory=lambda: 1 << 30)
    most_files: Annotated[int, limits(ge=0, le=1_000_000)] = msgspec.field(default_factory=lambda: 10_000)
    access: Access | UnsetType = UNSET
    listing: Listing | UnsetType = UNSET


def with_listings(files: Iterable[File]) -> Iterator[File]:
    """Yield files, and their listings as further ones."""
    for file in files:
        yield file
        if file.listing:
            yield File(file.path, file.listing.digest, file.listing.size)


def size_of(files: Iterable[File]) -> int:
    """Return the total bytes of files, each distinct content counted once."""
    return sum({file.digest: file.size for file in files}.values())


class PortProtocol(enum.StrEnum):
    """The protocol of a port."""

    TCP = "tcp"
    UDP = "udp"


class Port(msgspec.Struct, frozen=True, gc=False):
    """A port of a workload that others reach.

    Attributes:
        port: The port of the program; a process has one port, which is the default.
        publish: The port of the coordinator that leads to the program.
        host: The port of the device itself that leads to the program, for a container.
        address: The only IP address of the coordinator at which the port is published.
        mdns: The name, before ``.local``, that announces the published port in the coordinator's network.
        protocol: Its protocol; TCP by default, and then it is not sent.
        proxy_protocol: Whether each connection to the published port begins with a header of PROXY version 2.
        visitors: The clients that the published port admits; ``model/admission.py`` has the default.
    """

    port: PortNumber | None = None
    publish: PortNumber | None = None
    mdns: Annotated[str, limits(max_length=63, takes="a name for NAME.local")] = ""
    host: PortNumber | None = None
    address: Annotated[str, limits(max_length=45, takes="an IP address")] | UnsetType = UNSET
    protocol: PortProtocol | UnsetType = UNSET
    proxy_protocol: bool | UnsetType = UNSET
    visitors: Annotated[tuple[Client, ...], limits(min_length=1, max_length=64)] | UnsetType = msgspec.field(
        default=UNSET, name="from"
    )

    @property
    def is_udp(self) -> bool:
        """Whether datagrams are passed on, not connections."""
        return self.protocol is PortProtocol.UDP

    def format_number(self, number: int) -> str:
        """Return one of its numbers with its protocol, as ``8080`` or ``53/udp``."""
        return f"{number}/udp" if self.is_udp else str(number)


class Pushed(msgspec.Struct, frozen=True, gc=False):
    """The image that a name stood for when a workload was submitted; the cluster stores it.

    Attributes:
        digest: SHA-256 of its manifest, hex.
        size: Bytes of the manifest.
        platforms: The platforms of the image, as ``linux/arm64``.
    """

    digest: str
    size: int
    platforms: tuple[str, ...] = ()


class Packages(Made, frozen=True, gc=False):
    """Python packages for the nodes with one interpreter, or a compatible one.

    ``files`` are wheels, and at most one archive to unpack: a standalone build of that interpreter. Without
    any files, the value only says that the agent's own interpreter may run the workload.
    """

    files: tuple[File, ...]

    @property
    def build(self) -> File | None:
        """The standalone build, if the workload does not run on the agent's own interpreter."""
        return next((file for file in self.files if file.unpack), None)


#: The prefix of the names of secrets for registries; the host of the registry follows.
REGISTRY = "registry/"


class Secret(msgspec.Struct, frozen=True, gc=False):
    """A secret of the cluster that replicas get; each change of it has another ``version``.

    A secret without a version is for a registry (:data:`REGISTRY`): each pull fetches the newest.
    """

    name: str
    version: int = 0

    def about(self, node_uid: str) -> bytes:
        """Return the context that the sealed value is bound to: it opens for this node and secret only."""
        return b"swarmlet/secret/v1\0" + msgspec.msgpack.encode((node_uid, self.name, self.version))


class Volume(msgspec.Struct, frozen=True, gc=False):
    """A directory that outlives its replica and stays on its node.

    Attributes:
        name: The name of the volume on its node, for all workloads that use it.
        path: The path of the volume for replicas; a process below its own directory, a container from its
            root.
        size_mb: The most megabytes of the volume; without it the volume has no limit of its own.
        of: The workload that the volume belongs to, if that is another one.
        read_only: Whether the workload may only read.
        initial: The folder whose content the volume begins with when it is new.
        per_replica: Whether each replica uses the volume of the owner's replica with its number, and not that
            of the first.
        file: The owner and the mode of the one file that the volume holds; the container has that file at
            ``path``, and ``initial`` is its deployed content.
        listing: The entries of ``initial``, if the volume follows each deployment of that folder.
        earlier: The folder that the volume began with before it had a listing.
        overwrite: A word that is new whenever the folder shall replace the files that are in conflict.
        host_path: The folder of the node that it stands for, which nobody shares. It is not created on a node
            that has files there.
    """

    name: Called
    path: Annotated[str, limits(min_length=1, max_length=1024)]
    size_mb: Annotated[int | None, limits(ge=1, le=64_000_000)] = None
    of: Annotated[str, limits(min_length=1, max_length=63, takes="the name of a workload")] | UnsetType = (
        UNSET
    )
    read_only: bool | UnsetType = UNSET
    initial: File | UnsetType = UNSET
    per_replica: bool | UnsetType = UNSET
    file: Access | UnsetType = UNSET
    listing: Listing | UnsetType = UNSET
    earlier: File | UnsetType = UNSET
    overwrite: Called | UnsetType = UNSET
    host_path: PathFromRoot | UnsetType = UNSET


class Folder(msgspec.Struct, frozen=True, gc=False):
    """A folder of the node that its owner lends, for a container.

    Attributes:
        name: The name that owners give the folder.
        path: The path of the folder from the container's root.
        read_only: Whether the container may only read.
        source: The path on the node of a folder or file that is mounted in place, which nobody lends.
        host_path: The path that the folder must have on the node, because a Compose file names that path.
    """

    name: Called
    path: PathFromRoot
    read_only: bool = False
    source: PathFromRoot | UnsetType = UNSET
    host_path: PathFromRoot | UnsetType = UNSET


class Overlap(enum.StrEnum):
    """The handling of a run whose time comes while the previous run continues."""

    SKIP = "skip"
    WAIT = "wait"  # the run begins when the previous one ends


class Schedule(msgspec.Struct, frozen=True, gc=False):
    """The times of a workload's runs.

    Attributes:
        at: Minute, hour, day of the month, month and day of the week, as cron has them.
        timezone: The time zone of these times, as ``Europe/Berlin``.
        overlap: The handling of a run whose time comes too early.
        shifts: The clock's distance to UTC in seconds, each with the Unix second from which it holds: nodes
            have no list of time zones.
        since: The node handles the replica's runs after this Unix second; an earlier assignment had
            those before.
        asked: The Unix second of a run that a user requested, beside the planned ones.
    """

    at: str
    timezone: str = "UTC"
    overlap: Overlap = Overlap.SKIP
    shifts: tuple[tuple[int, int], ...] = ()
    since: int = 0
    asked: int = 0


class Isolation(enum.StrEnum):
    """How strictly a sandbox has to be enforced."""

    DEFAULT = "default"  # the node reports what its kernel cannot enforce
    STRICT = "strict"  # only nodes whose kernels enforce everything


class Privileges(enum.StrEnum):
    """What the programs in a container may do."""

    ENGINE = "engine"  # as by the defaults of Docker, on a node that allows root
    REDUCED = "reduced"  # root has only ``ROOT_CAPABILITIES``, and no program gains any


class Network(enum.StrEnum):
    """The networks that a replica reaches."""

    DEFAULT = "default"
    NONE = "none"
    HOST = "host"  # a container sees the device's own network, if the owner allows it


#: What a container gets with ``net_admin``, for its own network.
NETWORK_CAPABILITIES: Final = ("NET_ADMIN", "NET_RAW")
#: The capabilities of root with reduced privileges: start scripts give files to a user and rights to
#: programs, then become that user. Servers for SSH shut themselves into an empty directory.
ROOT_CAPABILITIES: Final = (
    "CHOWN", "DAC_OVERRIDE", "FOWNER", "SETUID", "SETGID", "KILL", "NET_BIND_SERVICE", "SYS_CHROOT",
    "SETFCAP",
)  # fmt: skip
#: The capabilities that Docker grants by default.
ENGINE_CAPABILITIES: Final = (*ROOT_CAPABILITIES, "AUDIT_WRITE", "FSETID", "MKNOD", "SETPCAP", "NET_RAW")
#: Settings of a container's own network that concern nobody else, and so need no permission.
SAFE_SYSCTLS: Final = frozenset({
    "net.core.somaxconn", "net.ipv4.ip_local_port_range", "net.ipv4.ip_unprivileged_port_start",
    "net.ipv4.ping_group_range", "net.ipv4.tcp_fin_timeout", "net.ipv4.tcp_keepalive_intvl",
    "net.ipv4.tcp_keepalive_probes", "net.ipv4.tcp_keepalive_time", "net.ipv4.tcp_syncookies",
})  # fmt: skip
_DROPPABLE: Final = ("ALL", *ENGINE_CAPABILITIES, "NET_ADMIN")


def capability_name(written: str) -> str:
    """Return ``CHOWN`` for ``cap_chown``."""
    return written.upper().removeprefix("CAP_")


def dropped_capabilities(drop: Iterable[str], add: Iterable[str]) -> tuple[str, ...]:
    """Return the ``cap_drop`` for the two lists of Compose or Kubernetes: what is added stays."""
    dropped, added = set(map(capability_name, drop)), set(map(capability_name, add))
    granted = ENGINE_CAPABILITIES + (() if added.isdisjoint(NETWORK_CAPABILITIES) else ("NET_ADMIN",))
    return tuple(name for name in granted if dropped & {name, "ALL"} and name not in added)


#: The most processes and threads that Linux can have.
MOST_PIDS: Final = 1 << 22
#: The most labels over which one workload spreads.
MOST_SPREAD_LABELS: Final = 4


def is_root(user: str) -> bool:
    """Return whether the user of a container, or of its image, is root; without a name it is."""
    name = user.partition(":")[0].strip()
    return name == "root" or not name.lstrip("+-").strip("0")


class Ulimit(enum.StrEnum):
    """A limit of a process that concerns no other container."""

    CORE = "core"
    FSIZE = "fsize"
    MEMLOCK = "memlock"
    NOFILE = "nofile"
    NPROC = "nproc"
    STACK = "stack"


Ulimits = Annotated[
    dict[Ulimit, Annotated[int, limits(ge=-1, le=2**53, takes="a whole number, or -1 for no limit")]],
    limits(max_length=len(Ulimit)),
]

#: The bytes of a scratch directory in memory.
TMP_BYTES: Final = 64 * 1024 * 1024
#: The default of ``ContainerOptions.scratch_mb``.
SCRATCH_MB: Final = 1000


class HostNamespace(enum.StrEnum):
    """A namespace that a container can share with its host, by the key of Compose."""

    CGROUP = "cgroup"
    IPC = "ipc"
    PID = "pid"
    USER = "userns_mode"
    UTS = "uts"


class HostMount(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A path of the host system in a container; ``/var/run/docker.sock`` means the node's engine."""

    source: Annotated[str, limits(max_length=1024, pattern=r"\A/[^:]*\Z", takes="a path that begins with /")]
    path: Annotated[str, limits(max_length=1024, pattern=r"\A/[^:]+\Z", takes="a path that begins with /")]
    read_only: bool = False
    propagation: Annotated[
        str, limits(pattern=r"\A(r?(shared|slave|private))?\Z", takes="a propagation such as rslave")
    ] = ""


_Capabilities = Annotated[
    tuple[Annotated[str, limits(pattern=r"\A[A-Z_]{1,32}\Z", takes="a capability such as SYS_ADMIN")], ...],
    limits(max_length=64),
]
_Options = Annotated[tuple[Annotated[str, limits(min_length=1, max_length=512)], ...], limits(max_length=32)]


class HostAccess(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """The access of a privileged container to its host. Such a container starts with the engine's defaults.

    Attributes:
        privileged: Whether it gets all capabilities and devices, as with ``docker run --privileged``.
        cap_add: Capabilities beside the engine's defaults.
        cap_drop: Those of the defaults that it does not get.
        security_opt: Options such as ``seccomp:unconfined``.
        device_cgroup_rules: Rules for devices, such as ``c 189:* rmw``.
        devices: Devices that have another path in the container, as ``SOURCE:TARGET``.
        group_add: Further groups of its user.
        namespaces: The namespaces that it shares with the host.
        mounts: The paths of the host system that it mounts.
        volumes: The network shares, and the volumes of the engine that no app created, which it mounts.
        hooks: Whether its hooks may be privileged.
        confined: Whether it stays in the usual sandbox, and gets nothing but ``volumes`` and ``hooks``.
    """

    privileged: bool = False
    cap_add: _Capabilities = ()
    cap_drop: _Capabilities = ()
    security_opt: _Options = ()
    device_cgroup_rules: _Options = ()
    devices: _Options = ()
    group_add: _Options = ()
    namespaces: Annotated[tuple[HostNamespace, ...], limits(max_length=len(HostNamespace))] = ()
    mounts: Annotated[tuple[HostMount, ...], limits(max_length=32)] = ()
    volumes: Annotated[tuple[EngineVolume, ...], limits(max_length=32)] = ()
    hooks: bool = False
    confined: bool = False


#: The source of a :class:`HostMount` that means the socket of the node's engine, whichever that is.
ENGINE_SOCKET: Final = "/var/run/docker.sock"
#: Stands for the number of a replica, with ``ContainerOptions.expand_index``.
INDEX: Final = "$(SWARM_INDEX)"


class ContainerOptions(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """How a container starts where that is not left to its image.

    Attributes:
        entrypoint: The program in place of the image's own, and of the command that the image has for that.
        init: Whether a small init runs as process 1 and starts the program. By default it does, unless the
            image begins with an init of its own.
        directory: The working directory.
        hostname: The name that the container has for itself.
        numbered: Whether each replica adds its number to that name, or to the workload's: ``db-0``. In its
            application it is then also found as ``db-0.NAME``, for each name of the workload.
        never_root: Whether it begins as another user also where the image and the node would have root.
        shm_mb: Megabytes of shared memory, which count as memory of the container.
        hosts: Further host names, each with its address.
        read_only: Whether the root file system is read-only, as it is with strict isolation.
        net_admin: Whether it may change the settings of its own network, if the owner allows it.
        sysctls: Settings of the kernel for its own network, which need the same permission.
        ulimits: Limits of each process, such as that of open files; -1 stands for none.
        pids: The most processes and threads, if a fixed number does not suit it.
        scratch_mb: The most megabytes in each scratch directory in memory; in all of those on disk.
        scratch_on_disk: The scratch directories that lie on disk, and outlast a restart of a service.
        scratch_from: For scratch directories, the folder in another one whose content they get after steps.
        node_name_env: Further variables that have the name of the node.
        stdin: Whether its standard input stays open, so that a shell or a console waits instead of ending.
        cap_drop: Capabilities that it does without, also as root; ``ALL`` leaves it none.
        soft_ulimits: Lower values of ``ulimits`` with which processes begin.
        no_entrypoint: Whether its command runs without the image's entrypoint.
        host: Its access to the host, which the node's owner and an administrator both have to allow.
        file_capabilities: Whether programs get the capabilities in their files with reduced privileges. It
            needs ``net_admin`` and a node that allows root, since setuid programs work then too.
        dns: The DNS servers that it asks for names outside its application.
        dns_search: The domains in which it looks for short names.
        dns_opt: Options of its resolver, such as ``ndots:2``.
        domain: The domain that follows its host name.
        group_add: Further groups of its user.
        read_only_devices: The entries of the workload's ``devices`` to which it may not write.
        zone_files: The files with the node's time zone that it reads, by their paths in the container.
        post_start: Commands that run in it after each start.
        pre_stop: Commands that run in it before it gets its stop signal.
        own_networks: Whether it reaches other applications only through the networks in its own ``names``.
        expand_index: Whether the number of its replica replaces :data:`INDEX` in its variables and command.
        no_new_privileges: Whether setuid programs and the capabilities in files have no effect.
    """

    entrypoint: Annotated[tuple[Text, ...], limits(max_length=256)] = ()
    init: bool | None = None
    directory: PathFromRoot | None = None
    hostname: Annotated[
        str | None, limits(pattern=HOSTNAME, takes="a host name of letters, digits, hyphens and dots")
    ] = None
    numbered: bool = False
    never_root: bool = False
    shm_mb: Annotated[
        int | None, limits(ge=1, le=64_000_000, takes="1 to 64000000 megabytes (1m to 64000g)")
    ] = None
    hosts: Annotated[
        dict[
            Annotated[str, limits(pattern=HOSTNAME, takes="a host name")],
            Annotated[str, limits(max_length=64, takes="an IP address, or host-gateway")],
        ],
        limits(max_length=64),
    ] = msgspec.field(default_factory=dict)
    read_only: bool = False
    net_admin: bool = False
    sysctls: Annotated[
        dict[
            Annotated[
                str, limits(max_length=128, pattern=r"\Anet\.", takes="a setting such as net.core.somaxconn")
            ],
            Annotated[str, limits(max_length=256)],
        ],
        limits(max_length=32),
    ] = msgspec.field(default_factory=dict)
    ulimits: Ulimits = msgspec.field(default_factory=dict)
    pids: Annotated[int | None, limits(ge=1, le=MOST_PIDS)] = None
    scratch_mb: Annotated[
        int | None, limits(ge=1, le=64_000_000, takes="1 to 64000000 megabytes (1m to 64000g)")
    ] = None
    stdin: bool = False
    scratch_on_disk: Annotated[tuple[PathFromRoot, ...], limits(max_length=32)] = ()
    scratch_from: Annotated[dict[PathFromRoot, PathFromRoot], limits(max_length=32)] = msgspec.field(
        default_factory=dict
    )
    node_name_env: Annotated[tuple[Variable, ...], limits(max_length=32)] = ()
    cap_drop: Annotated[
        tuple[
            Annotated[
                str, limits(pattern=rf"\A({'|'.join(_DROPPABLE)})\Z", takes=f"one of {', '.join(_DROPPABLE)}")
            ],
            ...,
        ],
        limits(max_length=len(_DROPPABLE)),
    ] = ()
    soft_ulimits: Ulimits = msgspec.field(default_factory=dict)
    no_entrypoint: bool = False
    host: HostAccess | None = None
    file_capabilities: bool = False
    dns: Addresses = ()
    dns_search: Words = ()
    dns_opt: Words = ()
    domain: Annotated[str | None, limits(pattern=HOSTNAME, takes="a domain such as example.com")] = None
    group_add: Words = ()
    read_only_devices: _Options = ()
    zone_files: ZoneFiles = msgspec.field(default_factory=dict)
    post_start: Hooks = ()
    pre_stop: Hooks = ()
    own_networks: bool = False
    expand_index: bool = False
    no_new_privileges: bool = False


def as_hashed(packed: bytes) -> bytes:
    """Return MessagePack with each ``container`` in the bytes of ``32b09f17``, on which hashes depend.

    msgspec gives a structure of more than 15 fields a longer header, also when it leaves them out.
    """
    short = re.sub(rb"(\xa9container)\xde\0([\0-\x0f])", lambda at: at[1] + bytes([0x80 | at[2][0]]), packed)
    try:
        is_same = short == packed or msgspec.msgpack.decode(short) == msgspec.msgpack.decode(packed)
    except msgspec.DecodeError:  # the bytes were part of a binary value
        is_same = False
    return short if is_same else packed


class Step(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A program that runs to its end before each start of a replica, with its files, volumes and limits.

    Attributes:
        name: The name in reasons and in the output; by default the number of the step.
        command: Its command; in a Python workload the program ``python`` is the workload's interpreter.
        env: Variables beside those of the workload, which they replace.
        secret_env: The same for variables with the values of secrets.
        image: Its image; by default that of the workload, with the workload's user and working directory.
        entrypoint: The program in place of the image's own.
        user: The user of its container.
        never_root: As that of a workload's ``container``, which counts for steps of the same image too.
        directory: The working directory of its container.
        mounts: The paths at which its container has volumes, folders and scratch directories, each with its
            path in the workload; by default it has all of them, at the same paths.
        pushed: The image of the cluster that ``image`` names, if there is one.
        read_only: Whether the root file system of its container is read-only; by default as the workload's.
    """

    name: Called = ""
    command: Annotated[tuple[Text, ...], limits(max_length=256)] = ()
    env: Annotated[dict[Variable, Text], limits(max_length=256)] = msgspec.field(default_factory=dict)
    secret_env: Annotated[dict[Variable, Called], limits(max_length=256)] = msgspec.field(
        default_factory=dict
    )
    image: Annotated[str | None, limits(min_length=1, max_length=512)] = None
    entrypoint: Annotated[tuple[Text, ...], limits(max_length=256)] = ()
    user: User = None
    never_root: bool = False
    directory: PathFromRoot | None = None
    mounts: Annotated[dict[PathFromRoot, PathFromRoot], limits(max_length=32)] | UnsetType = UNSET
    pushed: Annotated[Pushed | None, SET_BY_COORDINATOR] = None
    read_only: bool | None = None


class Condition(enum.StrEnum):
    """What another workload of the application has to have reached before this one begins."""

    STARTED = "started"
    HEALTHY = "healthy"  # its health check succeeds; without a check it has started
    SUCCEEDED = "succeeded"


class ImageHealth(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """The times of an image's own health check, as in :class:`HealthCheck`; 0 leaves one to the image."""

    every_s: Annotated[float, limits(ge=0, le=DAY_S)] = 0.0
    timeout_s: Annotated[float, limits(ge=0, le=DAY_S)] = 0.0
    retries: Annotated[int, limits(ge=0, le=1_000_000)] = 0
    start_s: Annotated[float, limits(ge=0, le=DAY_S)] = 0.0


class Together(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """The place of a container in its application, whose containers run on one node in one network.

    Attributes:
        names: The host names under which the other containers of the application find it.
        after: What it waits for before it starts, by the names of the others.
        network_of: The name of the container whose network it has, instead of an address of its own.
        sidecar_of: The workload beside each of whose replicas it has one, in the network of that replica.
        restart_with: The names of others whose updates and restarts restart it too.
        image_health: Whether the health check of its image counts, if it has no ``health``.
        networks: The networks that it joins; by default the one of its whole application.
    """

    names: Annotated[
        tuple[Annotated[str, limits(pattern=HOSTNAME, takes="a host name")], ...],
        limits(max_length=MOST_LOCAL_NAMES),
    ] = ()
    after: Annotated[dict[str, Condition], limits(max_length=64)] = msgspec.field(default_factory=dict)
    network_of: Annotated[str | None, limits(pattern=HOSTNAME, takes="the name of another workload")] = None
    sidecar_of: Annotated[str | None, limits(pattern=HOSTNAME, takes="the name of another workload")] = None
    restart_with: Annotated[tuple[Annotated[str, limits(max_length=253)], ...], limits(max_length=64)] = ()
    image_health: ImageHealth | None = None
    networks: Annotated[tuple[JoinedNetwork, ...], limits(max_length=16)] = ()

    def for_node(self) -> "Together":
        """Return it without the fields that nodes get in an assignment, and not in its specification."""
        return msgspec.structs.replace(self, restart_with=(), image_health=None)


class AwaitedDaemon(msgspec.Struct, frozen=True, gc=False):
    """The name that a daemon has in the cluster, and what a replica on the same node waits for."""

    name: str
    condition: Condition


class StartOrder(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """What the coordinator adds to the start order of one assignment; it may change while that runs.

    Attributes:
        met: The names in ``after`` for which it need not wait.
        inherited: The services that its tasks wait for: a node forgets a task after its end.
        image_health: As in :class:`Together`.
        daemons: The daemons of its node that it waits for, by their names in its application.
    """

    met: tuple[str, ...] = ()
    inherited: dict[str, Condition] = {}
    image_health: ImageHealth | None = None
    daemons: dict[str, AwaitedDaemon] = {}


class LogsPolicy(msgspec.Struct, frozen=True, gc=False):
    """The handling of a workload's output.

    Attributes:
        keep_s: Seconds for which the coordinator keeps the output.
    """

    keep_s: Annotated[int, limits(ge=60, le=365 * DAY_S, flag="--logs-keep", takes="1m to 365d")]


class BackupPolicy(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """How the volumes of a workload are backed up; its application has one schedule and one folder.

    Attributes:
        command: Runs inside each running replica before its volumes are read.
        schedule: The times of backups, as cron has them.
        timezone: The time zone of these times.
        folder: The folder for the archives, by the name under which a node lends it.
        node: The name of that node, where several lend the folder.
        keep: How many archives stay.
        before_deploy: Whether a backup is made before a job or a new image touches the data.
        include: Host folders that the backups have, whatever their size and their other users.
        exclude: Host folders and external volumes that they leave out.
    """

    command: Annotated[tuple[Text, ...], limits(max_length=256)] = ()
    schedule: Annotated[str, limits(max_length=256)] = ""
    timezone: Annotated[str, limits(min_length=1, max_length=64)] = "UTC"
    folder: Called = ""
    node: Annotated[str, limits(max_length=63)] = ""
    keep: Annotated[int, limits(ge=1, le=1000)] = 7
    before_deploy: bool = True
    include: Annotated[tuple[Annotated[str, limits(max_length=1024)], ...], limits(max_length=64)] = ()
    exclude: Annotated[tuple[Annotated[str, limits(max_length=1024)], ...], limits(max_length=64)] = ()
