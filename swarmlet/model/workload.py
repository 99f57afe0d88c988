"""Workloads and assignments, and the allowed changes of their states.

The coordinator holds desired state, the node observed state. An assignment is one replica of a
workload on one node; its epoch is a fencing token that grows with every new assignment of that replica.
"""

import enum
import re
from collections.abc import Iterable
from typing import Annotated, Any, Final, TypeVar

import msgspec
from msgspec import UNSET, UnsetType

from swarmlet.model.causes import Cause
from swarmlet.model.container_setup import PRE_STOP_S
from swarmlet.model.devices import ASKED
from swarmlet.model.names import LABEL_KEY, to_node_name
from swarmlet.model.network_spec import MOST_DOMAINS, Domain, PodNetwork, Proxy
from swarmlet.model.pulls import PULL, Pulled
from swarmlet.model.runs import Ran
from swarmlet.model.spec import (
    DAY_S,
    MOST_SPREAD_LABELS,
    SECRET_FILE,
    SERVICE_NAME,
    SET_BY_COORDINATOR,
    BackupPolicy,
    Called,
    Condition,
    ContainerOptions,
    File,
    Folder,
    HealthCheck,
    HostAccess,
    Isolation,
    LogsPolicy,
    Mode,
    Network,
    Packages,
    PathFromRoot,
    Port,
    PortNumber,
    Privileges,
    Pushed,
    Schedule,
    Secret,
    StartOrder,
    Step,
    Text,
    Together,
    User,
    Variable,
    Volume,
    limits,
    with_listings,
)
from swarmlet.model.states import TERMINAL, AssignmentState
from swarmlet.model.update_policy import UpdatePolicy

#: Replicas that a workload may have.
MOST_REPLICAS: Final = 10_000
#: Volumes that a workload may have.
MOST_VOLUMES: Final = 32
#: Megabytes below which an engine refuses a container: Docker's least is 6,291,456 bytes.
LEAST_CONTAINER_MB: Final = 7
#: Shared by all workloads without ports of their own.
NO_PORTS: Final[frozenset[int]] = frozenset()
#: The most ports of a workload.
MOST_PORTS: Final = 256
#: The most entries of ``names``.
MOST_NAMES: Final = 64
#: The most characters between two dots of a host name (RFC 1035, 2.3.4).
LONGEST_LABEL: Final = 63


class Kind(enum.StrEnum):
    """The runtime of a workload."""

    PROCESS = "process"
    CONTAINER = "container"
    PYTHON = "python"  # a process of the interpreter that its agent runs on

    @property
    def needs_engine(self) -> bool:
        """Return whether a container engine runs the replicas, with files, users and devices of their own."""
        return self is Kind.CONTAINER

    @property
    def has_own_network(self) -> bool:
        """Return whether each replica may use any port, whatever else listens on its node."""
        return self is Kind.CONTAINER

    @property
    def outlives_agent(self) -> bool:
        """Return whether replicas run on while their node's agent starts anew."""
        return self is Kind.CONTAINER


class Resources(msgspec.Struct, frozen=True, gc=False):
    """The limits of one replica: ``cpu`` in cores and ``memory_mb`` in 10^6 bytes, ``None`` for no limit.

    No other replica uses its ``gpus``.
    """

    cpu: Annotated[
        float | None, limits(gt=0, le=4096, flag="--cpu", takes="more than 0 and up to 4096 cores")
    ] = None
    memory_mb: Annotated[
        int | None,
        limits(ge=1, le=64_000_000, flag="--memory", takes="1 to 64000000 megabytes (1m to 64000g)"),
    ] = None
    gpus: Annotated[int, limits(ge=0, le=64, flag="--gpus")] = 0


class RestartPolicy(enum.StrEnum):
    """When a node starts an ended replica again."""

    NEVER = "never"
    ON_FAILURE = "on-failure"
    ALWAYS = "always"


class OnPartition(enum.StrEnum):
    """The reaction of a node without a lease to a running replica (N5)."""

    KEEP = "keep"
    STOP = "stop"


#: The variable in which the command of a :class:`OneOff` is stored, as JSON: arguments may have passwords.
ONE_OFF_COMMAND: Final = "SWARM_COMMAND"


class OneOff(msgspec.Struct, frozen=True, gc=False):
    """What a task has of the service like which it runs one command for an attached client.

    Attributes:
        of: The name of the service, whose volumes it has.
        app: The application of the service.
        together: Its place in the network of that application, if that has one.
        terminal: Whether it has a terminal.
        detached: Set if it has no client, and starts as any other task does.
        node_uid: The node whose volumes it has, if the service has its own on each node.
    """

    of: str
    app: str = ""
    together: Together | None = None
    terminal: bool = False
    detached: bool | UnsetType = UNSET
    node_uid: str | UnsetType = UNSET


class WorkloadFields(msgspec.Struct, frozen=True, gc=False, kw_only=True):
    """The fields of a workload, in the order of the stored form. A new one needs a new format.

    A process needs ``command``, a container ``image``; a container may have ``command``, too. For Python,
    ``command`` has the arguments of the interpreter: a script, or ``-m`` and a module. Fields of the type
    ``Any`` get types in :class:`WorkloadSpec` and ``SubmitRequest``: users write them otherwise than the
    cluster stores them.

    The fields from ``mode`` on came with a later release. :func:`for_node` removes those that do not concern
    a node: a node compares the specification with the one that it runs.

    Attributes:
        mode: The purpose of the workload.
        app: The application that the workload was deployed with; empty for a workload of its own.
        priority: Waiting workloads are placed in this order, the highest first.
        parallel: How many tasks of a batch run at a time; by default as many as the nodes have room for.
        retries: How often a node tries a failed task of a batch again.
        deadline_s: Seconds after which a running task counts as failed.
        port: The port of the program. A process without one gets a free port, in ``SWARM_PORT``.
        user: The user of a container, as ``UID`` or ``UID:GID``, by default the user of its image. Nodes
            whose owners allow it accept root.
        scratch: Writable directories of a container, in memory, beside those that its image needs.
        stop_signal: The signal that asks the program to end; by default that of the image, else SIGTERM.
        files: The files in the directories of its replicas.
        health: The check that tells whether a replica is healthy.
        update: How replicas are replaced by those of a new version.
        ports: The ports that others reach.
        pushed: The image of the cluster that ``image`` names, if there is one.
        packages: Python packages beside the standard library, for each interpreter that nodes have.
        logs: Whether the coordinator keeps the output.
        outputs: Files and folders that the node keeps after the end of a task (``model/outputs.py``).
        outputs_keep_s: Seconds for which the node keeps them; at most as long as the cluster knows the task.
        devices: Devices of the node that the workload may use, by their owners' names or by their paths.
        secrets: Secrets that replicas find as files; as stored, all secrets that the workload uses.
        volumes: Directories that outlive the replicas.
        schedule: The times of its runs, for ``cron``.
        isolation: How strictly the sandbox has to be enforced.
        cloud_metadata: Whether it may reach the metadata service of its node's cloud.
        privileges: Those of a container. A request without this field gets the engine's; a specification has
            it only for those, so that what earlier releases stored stays reduced.
        network: The networks that the workload reaches.
        container: How a container starts; without it the image decides, and nothing is sent.
        together: Whether it runs on one node with the rest of its application, in a network of their own.
        service: The name within its application, where another workload of the cluster has that name.
        secret_files: The files of secrets that are not called as their secrets: each file with its secret.
        folders: Folders of the node that a container may use, by the names that owners give them.
        backup: How its volumes are backed up.
        pull: When a deployment asks the registry what the tag of ``image`` means; by default on request.
        pulled: What the registry said, and when the cluster asks again.
        secret_env: Variables with the values of secrets: each variable with its secret.
        before: Steps that run one after the other before each start of a replica.
        one_off: The service like which this task runs.
        names: Host names beside its own, by which others reach it; with an empty list it neither has nor
            finds any.
        pod: The Services of a pod of Kubernetes.
        domains: The names under which the proxy passes requests to it.
        proxy: Whether it is that proxy.
        spread_by: Labels of nodes over whose values its replicas spread; by default the zone.
        guarded: Whether its published ports and domains have the default clients of ``model/admission.py``.
            Those of a workload that was stored without this field admit anyone.
        after: The daemons of its application that each replica waits for on its own node, by their names.
    """

    name: Annotated[str, limits(max_length=63, flag="--name")] = ""
    kind: Kind
    command: Annotated[tuple[Text, ...], limits(max_length=256, flag="after --")] = ()
    image: Annotated[str | None, limits(max_length=512, flag="IMAGE")] = None
    env: Annotated[
        dict[Variable, Text],
        limits(max_length=2000, flag="--env"),
    ] = msgspec.field(default_factory=dict)
    replicas: Annotated[int, limits(ge=1, le=MOST_REPLICAS, flag="--replicas")] = 1
    resources: Resources = Resources()
    restart: Annotated[RestartPolicy | None, limits(flag="--restart")] = None
    on_partition: Annotated[OnPartition | None, limits(flag="--on-partition")] = None
    node_type: Annotated[str | None, limits(max_length=63, flag="--node-type")] = None
    constraints: Annotated[
        tuple[Annotated[str, limits(max_length=320)], ...], limits(max_length=32, flag="--constraint")
    ] = ()
    stop_grace_s: Annotated[
        float, limits(ge=0, le=3600, flag="--stop-grace", takes="0 to 3600 seconds (0s to 1h)")
    ] = 10.0
    mode: Mode | None = None
    app: Annotated[str, SET_BY_COORDINATOR] = ""
    priority: Annotated[int, limits(ge=-100, le=100, flag="--priority")] = 0
    parallel: Annotated[int | None, limits(ge=1, le=10_000, flag="--parallel")] = None
    retries: Annotated[int, limits(ge=0, le=1000, flag="--retries")] = 0
    deadline_s: Annotated[
        float | None,
        limits(ge=1, le=365 * DAY_S, flag="--deadline", takes="1 to 31536000 seconds (1s to 365d)"),
    ] = None
    port: Annotated[PortNumber | None, limits(flag="--port")] = None
    user: Annotated[User, limits(flag="--user")] = None
    scratch: Annotated[
        tuple[Annotated[PathFromRoot, limits(min_length=2)], ...], limits(max_length=32, flag="--tmpfs")
    ] = ()
    stop_signal: Annotated[
        str | None,
        limits(
            max_length=16,
            pattern=r"\A[A-Z0-9+]+\Z",
            flag="--stop-signal",
            takes="a signal such as TERM, INT or QUIT",
        ),
    ] = None
    files: Annotated[tuple[File, ...], limits(max_length=256, flag="--file")] = ()
    health: HealthCheck | None = None
    update: Any = None
    ports: Annotated[tuple[Port, ...], limits(max_length=MOST_PORTS, flag="--publish")] = ()
    pushed: Annotated[Pushed | None, SET_BY_COORDINATOR] = None
    packages: Any = ()
    logs: LogsPolicy | None = None
    devices: Annotated[
        tuple[
            Annotated[
                str,
                limits(
                    max_length=512,
                    pattern=ASKED,
                    takes=(
                        "a device's name or its path under /dev, for a container optionally followed by"
                        " :/dev/PATH"
                    ),
                ),
            ],
            ...,
        ],
        limits(max_length=32, flag="--device"),
    ] = ()
    secrets: Any = ()
    volumes: Annotated[tuple[Volume, ...], limits(max_length=MOST_VOLUMES, flag="--volume")] = ()
    schedule: Any = None
    isolation: Annotated[Isolation, limits(flag="--isolation")] = Isolation.DEFAULT
    network: Annotated[Network, limits(flag="--network")] = Network.DEFAULT
    cloud_metadata: Annotated[bool | UnsetType, limits(flag="--cloud-metadata")] = UNSET
    privileges: Annotated[Privileges | UnsetType, limits(flag="--privileges")] = UNSET
    container: ContainerOptions | UnsetType = UNSET
    together: Together | UnsetType = UNSET
    service: Annotated[str | UnsetType, SET_BY_COORDINATOR] = UNSET
    secret_files: (
        Annotated[
            dict[
                Annotated[
                    str,
                    limits(
                        max_length=1024,
                        pattern=SECRET_FILE,
                        takes="a file name, or a path that begins with / or ./",
                    ),
                ],
                Called,
            ],
            limits(max_length=64),
        ]
        | UnsetType
    ) = UNSET
    folders: Annotated[tuple[Folder, ...], limits(max_length=32, flag="--folder")] | UnsetType = UNSET
    backup: BackupPolicy | UnsetType = UNSET
    pull: (
        Annotated[
            str, limits(pattern=PULL, takes="always, never, daily, weekly, or an interval such as every_12h")
        ]
        | UnsetType
    ) = UNSET
    pulled: Annotated[Pulled | UnsetType, SET_BY_COORDINATOR] = UNSET
    secret_env: Annotated[dict[Variable, Called], limits(max_length=256, flag="--secret-env")] | UnsetType = (
        UNSET
    )
    outputs: (
        Annotated[
            tuple[Annotated[str, limits(min_length=1, max_length=512)], ...],
            limits(max_length=32, flag="--outputs"),
        ]
        | UnsetType
    ) = UNSET
    outputs_keep_s: (
        Annotated[int, limits(ge=1, le=7 * DAY_S, flag="--outputs-keep", takes="1s to 7d")] | UnsetType
    ) = UNSET
    before: Annotated[tuple[Step, ...], limits(max_length=16, flag="--before")] | UnsetType = UNSET
    one_off: Annotated[OneOff | UnsetType, SET_BY_COORDINATOR] = UNSET
    names: (
        Annotated[
            tuple[
                Annotated[str, limits(pattern=SERVICE_NAME, takes="a host name, /NAME or NETWORK/NAME")], ...
            ],
            limits(max_length=MOST_NAMES),
        ]
        | UnsetType
    ) = UNSET
    pod: PodNetwork | UnsetType = UNSET
    domains: Annotated[tuple[Domain, ...], limits(max_length=MOST_DOMAINS, flag="--domain")] | UnsetType = (
        UNSET
    )
    proxy: Proxy | UnsetType = UNSET
    spread_by: (
        Annotated[
            tuple[Annotated[str, limits(pattern=LABEL_KEY, takes="the key of a label, such as rack")], ...],
            limits(max_length=MOST_SPREAD_LABELS, flag="--spread-by"),
        ]
        | UnsetType
    ) = UNSET
    guarded: Annotated[bool | UnsetType, SET_BY_COORDINATOR] = UNSET
    after: Annotated[dict[str, Condition], limits(max_length=64)] | UnsetType = UNSET


class WorkloadSpec(WorkloadFields, frozen=True, gc=False, kw_only=True):
    """The specification of a workload, as the cluster stores it and nodes run it.

    Attributes:
        lease_s: The coordinator stops the workload when its creator has not renewed it for so many seconds.
        one_per_core: Whether a node runs at most one replica for each of its cores.
        restricted: Whether it is a process of a restricted user, which only nodes that isolate it may run.
        device_variables: The variables that each device of its fleet fills into ``env``.
    """

    name: str
    kind: Kind
    restart: RestartPolicy = RestartPolicy.NEVER
    on_partition: OnPartition = OnPartition.KEEP
    update: UpdatePolicy = UpdatePolicy()
    packages: tuple[Packages, ...] = ()
    secrets: tuple[Secret, ...] = ()
    schedule: Schedule | None = None
    lease_s: float | UnsetType = UNSET
    one_per_core: bool | UnsetType = UNSET
    restricted: bool | UnsetType = UNSET
    device_variables: tuple[str, ...] | UnsetType = UNSET

    @property
    def own_name(self) -> str:
        """The name within its application; ``name`` differs where an earlier workload has this one."""
        return self.service or self.name

    @property
    def full_name(self) -> str:
        """The name for messages, such as ``blog/db``. Every command takes it, whatever other apps exist."""
        return f"{self.app}/{self.own_name}" if self.app else self.name

    @property
    def keeps_volumes(self) -> bool:
        """Whether nodes may keep volumes for it; a one-off task has those of its service."""
        return bool(self.volumes or self.may_have_unlisted_volumes) and not self.one_off

    @property
    def may_have_unlisted_volumes(self) -> bool:
        """Whether only its node knows all of its volumes: those of its image, and its host folders."""
        return bool(self.together or self.data_folders)

    @property
    def data_folders(self) -> tuple[Folder, ...]:
        """The shared folders in which it keeps data; a task outside an app only leaves its results there."""
        if not self.folders or self.one_off:
            return ()
        # Nodes do not always get the mode.
        if not (
            self.together
            or self.schedule
            or self.mode is Mode.SERVICE
            or self.restart is RestartPolicy.ALWAYS
        ):
            return ()
        return tuple(folder for folder in self.folders if not (folder.read_only or folder.source))

    @property
    def sidecar_of(self) -> str:
        """The own name of its main workload, if it is a sidecar; else empty."""
        return (self.together.sidecar_of or "") if self.together else ""

    def __repr__(self) -> str:
        """Return the name without values of the environment: tracebacks and logs may hold this."""
        return f"WorkloadSpec({self.name!r}, {self.kind.value}, env={list(self.env)})"


_Fields = TypeVar("_Fields", bound=WorkloadFields)


def for_node(spec: WorkloadSpec) -> WorkloadSpec:
    """Return the part of a specification that a node needs; the dispatcher adds a digest that came later."""
    spec = _without_start_details(_beside_service(spec, spec.one_off) if spec.one_off else spec)
    trimmed = msgspec.structs.replace(
        with_digests(spec, spec.pulled, own=not spec.pulled.since_ms) if spec.pulled else spec,
        pull=UNSET,
        pulled=UNSET,
        mode=spec.mode if _depends_on_mode(spec) else None,
        app="" if spec.together is UNSET else spec.app,
        together=spec.together and spec.together.for_node(),
        priority=0,
        parallel=None,
        update=UpdatePolicy(),
        logs=None,
        ports=tuple(
            Port(port=port.port, host=port.host, protocol=port.protocol) for port in spec.ports if port.host
        ),
        service=UNSET,
        backup=UNSET,
        names=UNSET,
        pod=UNSET,
        domains=UNSET,
        spread_by=UNSET,
        guarded=UNSET,
        after=UNSET,
        privileges=UNSET,
        proxy=spec.proxy and Proxy(authority_root=spec.proxy.authority_root),
        restricted=UNSET,
        lease_s=UNSET,
        one_per_core=UNSET,
    )
    return spec if trimmed == spec else trimmed  # thousands are equal, and share one value


def _without_start_details(spec: WorkloadSpec) -> WorkloadSpec:
    """Return a workload without the fields that nodes get in an assignment."""
    replace = msgspec.structs.replace
    if spec.container and spec.container.file_capabilities:
        spec = replace(spec, container=replace(spec.container, file_capabilities=False))
    if host_paths(spec):
        spec = replace(spec, folders=tuple(replace(one, host_path=UNSET) for one in spec.folders or ()))
    return spec


def set_guard(workload: _Fields, *, is_guarded: bool = True) -> _Fields:
    """Return a workload with ``guarded``, which only one with a published port or a domain has."""
    is_open = workload.domains or any(port.publish for port in workload.ports)
    return msgspec.structs.replace(workload, guarded=True if is_guarded and is_open else UNSET)


def may_choose_privileges(workload: WorkloadFields) -> bool:
    """Return whether a workload can have the engine's privileges: a container that is not strict."""
    return workload.kind.needs_engine and workload.isolation is not Isolation.STRICT


def name_privileges(spec: WorkloadFields) -> Privileges | UnsetType:
    """Return the ``privileges`` with which a request gets the ones that a stored workload has."""
    return spec.privileges or (Privileges.REDUCED if may_choose_privileges(spec) else UNSET)


def with_domains_of(workload: _Fields, other: WorkloadFields) -> _Fields:
    """Return a workload with the domains of another, and guarded if one of the two is."""
    merged = msgspec.structs.replace(workload, domains=other.domains)
    return set_guard(merged, is_guarded=bool(workload.guarded or other.guarded))


def with_current_domains(earlier: _Fields, current: WorkloadFields) -> _Fields:
    """Return an earlier version with today's domains, which lead to the ports that they had in it."""
    replace, domains = msgspec.structs.replace, current.domains
    ports = {(one.name, one.path): one.port for one in earlier.domains or ()}
    kept = domains and tuple(replace(one, port=ports.get((one.name, one.path), one.port)) for one in domains)
    return with_domains_of(earlier, replace(current, domains=kept))


def with_schedule_of(workload: _Fields, other: WorkloadFields) -> _Fields:
    """Return a workload with the backup schedule of another; what is backed up belongs to its version."""
    own = workload.backup or BackupPolicy()
    policy = msgspec.structs.replace(
        other.backup or BackupPolicy(), command=own.command, include=own.include, exclude=own.exclude
    )
    if policy == own:
        return workload
    return msgspec.structs.replace(workload, backup=UNSET if policy == BackupPolicy() else policy)


def with_settings_change(workload: _Fields, before: WorkloadFields, after: WorkloadFields) -> _Fields:
    """Return a workload with the domains and the schedule that changed from ``before`` to ``after``."""
    for merge in (with_domains_of, with_schedule_of):
        if merge(before, after) != before:
            workload = merge(workload, after)
    return workload


def host_paths(spec: WorkloadFields) -> dict[str, str]:
    """Return the paths that the folders of a workload must have on its node, by their names."""
    return {folder.name: folder.host_path for folder in spec.folders or () if folder.host_path}


def host_access(spec: WorkloadFields) -> HostAccess | None:
    """Return the access of a privileged workload to its host; ``None`` for any other workload."""
    return spec.container.host if spec.container else None


def privileges_of(spec: WorkloadFields) -> tuple[str, ...]:
    """Return each privilege of a workload in the words of Compose; all of them need a permission."""
    host = host_access(spec)
    if host is None:
        return ()
    lists = ("cap_add", "security_opt", "device_cgroup_rules", "devices", "group_add")
    return (
        *(["privileged"] if host.privileged else []),
        *(f"{key}: {value}" for key in lists for value in getattr(host, key)),
        *(f"{namespace}: host" for namespace in host.namespaces),
        *(["network_mode: host"] if spec.network is Network.HOST else []),
        *dict.fromkeys(mount.source + (":ro" if mount.read_only else "") for mount in host.mounts),
        *dict.fromkeys(volume.title + (":ro" if volume.read_only else "") for volume in host.volumes),
        *(["privileged hooks"] if host.hooks else []),
    ) or ("the engine's default capabilities",)


def awaits_client(spec: WorkloadSpec) -> bool:
    """Return whether a workload is a one-off task whose container starts when its client attaches."""
    return bool(spec.one_off and not spec.one_off.detached)


def _beside_service(spec: WorkloadSpec, one_off: OneOff) -> WorkloadSpec:
    """Return a one-off task with its whole command, as a member of the application of its service."""
    env = dict(spec.env)
    command = tuple(msgspec.json.decode(env.pop(ONE_OFF_COMMAND, "[]")))
    together = one_off.together or UNSET
    return msgspec.structs.replace(spec, command=command, env=env, app=one_off.app, together=together)


def with_digests(spec: WorkloadSpec, pulled: Pulled, *, own: bool) -> WorkloadSpec:
    """Return a specification that names its steps' pulled images by digest; with ``own`` its own too."""
    digests = pulled.steps | ({spec.image: pulled.digest} if own and spec.image and pulled.digest else {})
    names: dict[str | None, str] = {name: Pulled(digest).name_for(name) for name, digest in digests.items()}
    replace = msgspec.structs.replace
    steps = tuple(replace(step, image=names.get(step.image, step.image)) for step in spec.before or ())
    return replace(spec, image=names.get(spec.image, spec.image), before=steps or spec.before)


def pinned_image(spec: WorkloadSpec) -> str | None:
    """Return the name of a workload's image: by its digest if it was pulled, which every agent can run."""
    return spec.pulled.name_for(spec.image or "") if spec.pulled and spec.pulled.digest else spec.image


#: The start of the names that pushed and built images have in an engine.
PUSHED_REPOSITORY: Final = "localhost/swarmlet/"


def image_of(spec: WorkloadSpec) -> str:
    """Return the engine's name for the image of a specification; an image of the cluster has our own name.

    That name belongs to no registry, so that no engine ever looks for it elsewhere.
    """
    image = spec.image or ""
    if spec.pushed is None:
        return image
    readable = to_node_name(image.rpartition("/")[2].partition(":")[0]) or "image"
    return f"{PUSHED_REPOSITORY}{readable}:{spec.pushed.digest}"


def _depends_on_mode(spec: WorkloadSpec) -> bool:
    """Return whether a node treats replicas by the mode of their workload."""
    if spec.mode is Mode.DAEMON:  # has one replica on a node, whose number its volumes do not depend on
        return bool(spec.volumes or spec.together) and not spec.one_off
    return spec.mode is Mode.SERVICE and spec.restart is not RestartPolicy.ALWAYS


def host_ports(spec: WorkloadSpec) -> tuple[int, ...]:
    """Return the ports of the node that a container engine opens for one replica alone."""
    return tuple(port.host for port in spec.ports if port.host)


def own_ports(spec: WorkloadSpec) -> frozenset[int]:
    """Return the ports of its node that a replica uses exclusively."""
    if spec.port is not None and (not spec.kind.has_own_network or spec.network is Network.HOST):
        return frozenset({spec.port})
    return frozenset(host_ports(spec)) if spec.ports else NO_PORTS


def main_port(spec: WorkloadSpec) -> int:
    """Return the port of a workload's name that counts first; 0 for a container that names none."""
    return spec.port or (0 if spec.kind.needs_engine else 80)


def replica_hostname(spec: WorkloadSpec, number: int) -> str | None:
    """Return the name that a container has for itself; ``None`` if the engine chooses it."""
    options = spec.container
    if not options or not options.numbered:
        return options.hostname if options else None
    name = options.hostname or re.sub(r"[^a-zA-Z0-9_.-]+", "-", spec.own_name)
    return f"{name[: LONGEST_LABEL - len(str(number)) - 1]}-{number}"


def published_targets(spec: WorkloadSpec) -> tuple[Port, ...]:
    """Return the ports of a container to which published ports lead, each once."""
    ports = spec.ports if spec.kind.has_own_network else ()
    targets = (Port(port.port, protocol=port.protocol) for port in ports if port.publish and port.port)
    return tuple(dict.fromkeys(targets))


def served_ports(spec: WorkloadSpec) -> tuple[int | None, ...]:
    """Return the TCP ports to which published ports and domains lead; ``None`` is that of a process."""
    ports = [port.port for port in spec.ports if (port.publish or port.host) and not port.is_udp]
    ports += (domain.port or spec.port for domain in spec.domains or ())
    return tuple(dict.fromkeys(filter(None, ports))) if spec.kind.has_own_network else (None,) * bool(ports)


def content_of(spec: WorkloadSpec) -> frozenset[str]:
    """Return the digests of all files that the cluster sends to the nodes of a workload."""
    packages = (file.digest for bundle in spec.packages for file in bundle.files)
    pushed = (image.digest for image in pushed_images(spec).values())
    return frozenset((*(file.digest for file in files_of(spec)), *packages, *pushed))


def pushed_images(spec: WorkloadSpec) -> dict[str, Pushed]:
    """Return the images of the cluster that a workload and its steps run, by name."""
    users: tuple[WorkloadSpec | Step, ...] = (spec, *(spec.before or ()))
    return {user.image or "": user.pushed for user in users if user.pushed is not None}


def secrets_in_variables(spec: WorkloadFields) -> tuple[str, ...]:
    """Return the names of the secrets that variables of a workload or of its steps have."""
    variables = (spec.secret_env or {}, *(step.secret_env for step in spec.before or ()))
    return tuple(dict.fromkeys(name for secret_env in variables for name in secret_env.values()))


def secret_files_of(spec: WorkloadSpec) -> dict[str, str]:
    """Return each file of a replica's secrets with its secret; a variable's secret has none by default."""
    files = spec.secret_files or {}
    placed = {*files.values(), *secrets_in_variables(spec)}
    others = (secret.name for secret in spec.secrets if secret.version and secret.name not in placed)
    return {name: name for name in others} | files


def files_of(spec: WorkloadSpec) -> tuple[File, ...]:
    """Return the files of a workload, and the folders with which its volumes begin."""
    folders = (
        msgspec.structs.replace(one.initial, listing=one.listing) for one in spec.volumes if one.initial
    )
    return tuple(
        with_listings((*spec.files, *folders, *(one.earlier for one in spec.volumes if one.earlier)))
    )


def is_service(spec: WorkloadSpec) -> bool:
    """Return whether a workload should run for ever, in as many copies as possible."""
    if spec.mode is None:
        return spec.restart is RestartPolicy.ALWAYS and spec.on_partition is not OnPartition.STOP
    return spec.mode is Mode.SERVICE


def stays_failed(spec: WorkloadFields) -> bool:
    """Return whether a workload is a service that starts again after an interruption, but not a failure."""
    return spec.mode is Mode.SERVICE and spec.restart is RestartPolicy.NEVER


def ends_by_itself(spec: WorkloadFields) -> bool:
    """Return whether a workload runs to its end: a new version does not replace its running replicas."""
    return spec.mode is Mode.BATCH or (spec.mode is None and spec.restart is not RestartPolicy.ALWAYS)


def keeps_running(spec: WorkloadSpec) -> bool:
    """Return whether a workload is neither a task nor scheduled: a service or a daemon."""
    return spec.mode is not Mode.CRON and not ends_by_itself(spec)


def longest_stop_s(specs: Iterable[WorkloadSpec]) -> float:
    """Return the most seconds that workloads take to stop: those that depend on others go first."""
    unique = {spec.name: spec for spec in specs}.values()
    in_turn = sum(spec.stop_grace_s for spec in unique if spec.together and spec.together.after)
    in_hooks = sum(PRE_STOP_S for spec in unique if spec.container and spec.container.pre_stop)
    return in_turn + in_hooks + max((spec.stop_grace_s for spec in unique), default=0.0)


class ClosedEnv(msgspec.Struct, frozen=True, gc=False):
    """The environment as a coordinator stores it: the names, and the ``values`` in the same order, sealed."""

    names: tuple[str, ...]
    values: bytes


class Lineage(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """The place of an assignment's version in the history of its workload's name.

    Attributes:
        created_ms: The creation of the workload, in Unix milliseconds; it orders the workloads of one name.
        version: The number of the version.
        restore: The number of the last restore of the cluster that brought the workload back; else 0.
        restored_version: The newest version of the workload in the backup of that restore.
    """

    created_ms: int
    version: int
    restore: int = 0
    restored_version: int = 0


class Assignment(msgspec.Struct, frozen=True, gc=False):
    """One replica on one node, as desired. ``epoch`` fences every older assignment of the same replica.

    ``published`` has the ports of a container that the coordinator leads to. They are no part of ``spec``, as
    their change restarts nothing. Nor are ``order``, and ``kept``, which says that the coordinator reads all
    of its output. The node runs at most ``at_once`` tasks of the workload at a time; the others wait there.
    ``host_paths`` has the paths that its folders must have on the node, by their names, and
    ``file_capabilities`` and ``engine_privileges`` are those of its container: they all count from the next
    start. With ``keeps_container`` a container that has ended starts again with its files. ``hands_over``
    comes with a ``stop`` after which the next assignment of the replica starts the same container. By
    ``lineage`` a node notices a version that is older than one that it has run.
    """

    assignment_id: str
    workload_id: str
    replica: int
    epoch: int
    spec: WorkloadSpec
    stop: bool = False
    published: tuple[Port, ...] | UnsetType = UNSET
    kept: bool | UnsetType = UNSET
    order: StartOrder | UnsetType = UNSET
    at_once: int | UnsetType = UNSET
    #: The names of its app's workloads, for a node that cannot isolate processes from other apps.
    siblings: tuple[str, ...] | UnsetType = UNSET
    host_paths: dict[str, str] | UnsetType = UNSET
    file_capabilities: bool | UnsetType = UNSET
    engine_privileges: bool | UnsetType = UNSET
    keeps_container: bool | UnsetType = UNSET
    hands_over: bool | UnsetType = UNSET
    lineage: Lineage | UnsetType = UNSET


class Observation(msgspec.Struct, frozen=True, gc=False):
    """The state of one assignment as its node observed it.

    ``sequence`` grows with each observation of the (assignment_id, epoch), so that duplicates and reordered
    reports change nothing (N2). ``since_ms`` is cluster time in Unix milliseconds. ``healthy_ms`` is the time
    since which the health check succeeds; ``None`` while it fails, and without a check. ``runs`` are the runs
    of its schedule that the cluster may not have received. ``cause`` is that of ``reason``.
    """

    assignment_id: str
    epoch: int
    sequence: int
    state: AssignmentState
    since_ms: int
    reason: str = ""
    exit_code: int | None = None
    restarts: int = 0
    healthy_ms: int | None = None
    runs: tuple[Ran, ...] = ()
    cause: Cause | UnsetType = UNSET


#: Order of the states that an assignment moves through; every terminal state is last.
_RANK: dict[AssignmentState, int] = {
    AssignmentState.ASSIGNED: 0,
    AssignmentState.PREPARING: 1,
    AssignmentState.RUNNING: 2,
    AssignmentState.STOPPING: 3,
    AssignmentState.SUCCEEDED: 4,
    AssignmentState.FAILED: 4,
    AssignmentState.STOPPED: 4,
    AssignmentState.LOST: 4,
}


def may_advance(before: AssignmentState, after: AssignmentState, *, restarted: bool = False) -> bool:
    """Return whether an assignment observed in ``before`` may next be observed in ``after``.

    States never go backwards and a terminal state is final. Only a restart on the same node (``restarted``:
    the restart count changed) begins again at an earlier state. Staying in a state is allowed.
    """
    if before in TERMINAL:
        return False
    return restarted or _RANK[after] >= _RANK[before]
