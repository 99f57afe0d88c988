"""The features of agents beyond ``c0fc4cf``, by the names in ``Hello``. Pure.

The rule: an agent never receives a field or kind that it does not support. Agents ignore unknown fields, so a
newer specification would run there without the features that it needs. A new field or kind of a specification
is therefore a row of :data:`FEATURES`; the filter ``version`` and the dispatcher use this table. A released
name keeps its meaning; agents of ``c0fc4cf`` send none.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable
from functools import cache
from typing import Final, NamedTuple

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.model.engines import EngineReport
from swarmlet.model.spec import SAFE_SYSCTLS, ContainerOptions, Isolation, Mode, Network, is_root
from swarmlet.model.steps import scratch_with_files
from swarmlet.model.workload import Kind, WorkloadSpec, host_access, host_ports, stays_failed


class Feature(NamedTuple):
    """One feature of newer agents.

    Attributes:
        name: The name of the feature in ``Hello``.
        words: The description of the missing feature, as in "its agent has no ...".
        needed_by: Whether a specification uses it.
    """

    name: str
    words: str
    needed_by: Callable[[WorkloadSpec], bool]


def _none(_spec: WorkloadSpec) -> bool:
    return False


def _has_tasks(spec: WorkloadSpec) -> bool:
    return spec.mode is Mode.BATCH or spec.retries > 0 or spec.deadline_s is not None


def _has_container_options(spec: WorkloadSpec) -> bool:
    return bool(spec.user or spec.scratch or spec.stop_signal)


def _needs_isolation(spec: WorkloadSpec) -> bool:
    return spec.isolation is not Isolation.DEFAULT or spec.network is Network.NONE


#: Keeps the received parts of a snapshot when a change arrives between them (``link/messages.py``:
#: ``Desired``).
PARTS: Final = "parts"

#: Counts a process without stated needs as a share of the lent resources (``model/resource_shares.py``).
SHARES: Final = "shares"

#: Lets containers open ports of the device: its owner allows some (SWARM_HOST_PORTS).
OPENS: Final = "host-ports"

#: Connects streams to its replicas (``link/stream_targets.py``).
STREAMS: Final = "streams"

#: Sends output by lines, each with its time and replica (``model/log_lines.py``).
LINES: Final = "lines"
#: Reports the resource usage of its replicas on request.
USAGE: Final = "usage"

#: Reports its own metrics on request.
METRICS: Final = "metrics"

#: Runs commands inside its replicas, where its owner allows that.
COMMANDS: Final = "commands"

#: Accepts ``Welcome`` again during a connection, when the settings in it change.
SETTLES: Final = "settles"

#: Runs the containers of an application in a network of their own.
TOGETHER: Final = "together"

#: Keeps the order of an application at every start and stop (``Assignment.order``).
ORDER: Final = "order"

#: Heeds ``cap_drop``, ``soft_ulimits`` and ``no_entrypoint``, and has services with ``restart: never``.
EXACT_STARTS: Final = "exact-starts"

#: Stores volumes, and reports them.
VOLUMES: Final = "volumes"

#: Keeps single files that containers write to.
FILE_VOLUMES: Final = "file-volumes"

#: Lets volumes follow deployed folders, and mounts files read-only with their owners and modes.
LISTINGS: Final = "listings"

#: Sends and receives volumes, and writes backups.
TRANSFERS: Final = "transfers"

#: Copies holes, extended attributes and fractions of seconds too, and tells what it cannot keep.
EXACT_COPIES: Final = "exact-copies"

#: Lists the backups in a lent folder.
BACKUP_LISTS: Final = "backup-lists"

#: Checks a backup in a lent folder and sends parts of it, and tells how far a copy is.
BACKUP_PARTS: Final = "backup-parts"

#: Sends a backup in a lent folder byte for byte.
BACKUP_FILES: Final = "backup-files"

#: Copies volumes into shared folders.
FOLDER_COPIES: Final = "folder-copies"

#: Fetches an image on request.
FETCHES: Final = "fetches"

#: Starts a run of a schedule on request.
TRIGGERS: Final = "triggers"

#: Passes datagrams to its replicas.
DATAGRAMS: Final = "datagrams"

#: Lets an engine without root open the published ports of its containers at 127.0.0.1.
FORWARDS: Final = "forwards"

#: Votes among the coordinators on request (``link/voting.py``).
VOTES: Final = "votes"

#: Takes another version of itself on request, where ``Hello.updates`` names no obstacle.
UPDATES: Final = "updates"

#: Keeps the outputs of ended tasks, and sends them.
OUTPUTS: Final = "outputs"

#: Lets the tasks of a batch take turns (``Assignment.at_once``).
QUEUES: Final = "queues"

#: Gives workloads the names of others, and opens published ports (``link/network_messages.py``).
NETWORK: Final = "network"

#: Connects the proxy of domains with visitors, workloads and the coordinator.
PROXY: Final = "proxy"

#: Blocks containers from the credentials that clouds give to their machines.
APART: Final = "apart"

#: Heeds ``Assignment.host_paths`` and ``Assignment.file_capabilities``.
START_DETAILS: Final = "start-details"

#: Heeds ``ImageTarget.remove``.
REMOVES_IMAGES: Final = "removes-images"

#: Runs privileged containers. An agent names this only while its owner allows them.
PRIVILEGED: Final = "privileged"


def needs_network_apart(spec: WorkloadSpec) -> bool:
    """Return whether a container needs a network that does not reach the credentials of a cloud."""
    strict = spec.isolation is Isolation.STRICT and spec.network is not Network.NONE
    return strict and spec.kind.needs_engine


def _starts_otherwise(spec: WorkloadSpec) -> bool:
    """Return whether a container needs more than an agent without this feature does.

    Such an agent always adds an init, which few programs mind, its root file systems are read-only, and it
    closes the standard input.
    """
    if spec.container is UNSET:
        return False
    return replace(spec.container, init=None, read_only=False, pids=None, stdin=False) != ContainerOptions()


def _starts_exactly(spec: WorkloadSpec) -> bool:
    options = spec.container or ContainerOptions()
    return bool(options.cap_drop or options.soft_ulimits or options.no_entrypoint) or stays_failed(spec)


def network_rights(spec: WorkloadSpec) -> tuple[str, ...]:
    """Return the capabilities of a node that a workload needs for its network (``tokens/claims.py``)."""
    if host_access(spec):  # it can take them anyway
        return ()
    rights = ("host-network",) if spec.network is Network.HOST else ()
    options = spec.container or ContainerOptions()
    return (*rights, "net-admin") if options.net_admin or options.sysctls.keys() - SAFE_SYSCTLS else rights


def begins_as_root(spec: WorkloadSpec) -> bool:
    """Return whether a workload asks to run as root, whatever its image says."""
    return spec.user is not None and is_root(spec.user)


def needs_root(spec: WorkloadSpec) -> bool:
    """Return whether a workload or one of its steps asks to run as root, and is not privileged anyway."""
    has_root_step = any(step.user and is_root(step.user) for step in spec.before or ())
    return (begins_as_root(spec) or has_root_step) and not host_access(spec)


#: The beginnings of paths of secrets in a process's own directory, or within a container's other secrets.
INNER_PATHS: Final = ("./", "/run/secrets/", "/var/run/secrets/")


def _checks_by_grpc(spec: WorkloadSpec) -> bool:
    return spec.health is not None and (spec.health.grpc, spec.health.service) != (UNSET, UNSET)


def _limits_processes(spec: WorkloadSpec) -> bool:
    return spec.container is not UNSET and spec.container.pids is not None


def _decides_restarts(spec: WorkloadSpec) -> bool:
    return spec.health is not None and spec.health.restart is not UNSET


def _checks_twice(spec: WorkloadSpec) -> bool:
    return spec.health is not None and spec.health.ready is not UNSET


def _numbers_hosts(spec: WorkloadSpec) -> bool:
    return spec.container is not UNSET and spec.container.numbered


def _refuses_root(spec: WorkloadSpec) -> bool:
    return (spec.container or ContainerOptions()).never_root or any(
        step.never_root for step in spec.before or ()
    )


def _keeps_scratch(spec: WorkloadSpec) -> bool:
    options = spec.container or ContainerOptions()
    return bool(options.scratch_on_disk or options.scratch_from or scratch_with_files(spec))


def _names_node(spec: WorkloadSpec) -> bool:
    return spec.container is not UNSET and bool(spec.container.node_name_env)


def _pairs_replicas(spec: WorkloadSpec) -> bool:
    return bool(spec.sidecar_of) or any(volume.per_replica for volume in spec.volumes)


def _has_listings(spec: WorkloadSpec) -> bool:
    return any(volume.listing for volume in spec.volumes) or any(file.access for file in spec.files)


def _chooses_python(spec: WorkloadSpec) -> bool:
    return any(bundle.build or not bundle.files for bundle in spec.packages)


def _needs_mounts(spec: WorkloadSpec) -> bool:
    """Return whether a workload shares volumes, only reads them, or has them begin with a folder.

    Files and volumes inside volumes count too.
    """
    if any(volume.of or volume.read_only or volume.initial for volume in spec.volumes):
        return True
    volumes = [f"/{volume.path.strip('/')}/" for volume in spec.volumes]
    folders = [f"/{file.path.strip('/')}/" for file in spec.files if file.path != "."]
    return any(
        path != volume and (path.startswith(volume) or volume.startswith(path))
        for volume in volumes
        for path in (*volumes, *folders)
    )


#: The options of a container that the rows below cover.
_COVERED_OPTIONS: Final = """
    entrypoint init directory hostname numbered never_root shm_mb hosts read_only net_admin sysctls ulimits
    pids scratch_mb stdin scratch_on_disk scratch_from node_name_env cap_drop soft_ulimits no_entrypoint host
    file_capabilities
"""


def later_options(kind: type[ContainerOptions] = ContainerOptions) -> list[str]:
    """Return the other options of a container. Each is a feature, so that no older agent ignores it."""
    covered = _COVERED_OPTIONS.split()
    return [name for name in kind.__struct_fields__ if name not in covered]


def option_feature(name: str) -> Feature:
    """Return the feature for one of :func:`later_options`."""

    def is_set(spec: WorkloadSpec) -> bool:
        options = spec.container
        return options is not UNSET and getattr(options, name) != getattr(type(options)(), name)

    return Feature(f"container.{name}", f"the container option {name}", is_set)


#: Every feature of the current agent.
FEATURES: tuple[Feature, ...] = (
    *map(option_feature, later_options()),
    Feature(PARTS, "state snapshots sent in parts", _none),
    Feature(SHARES, "default resource shares", _none),
    Feature(STREAMS, "streaming connections to workloads", _none),
    Feature(LINES, "log timestamps", lambda spec: spec.logs is not None),
    Feature(USAGE, "resource usage reports", _none),
    Feature(METRICS, "metrics collection", _none),
    Feature(COMMANDS, "running commands inside workloads", _none),
    Feature("one-offs", "one-off commands", lambda spec: bool(spec.one_off)),
    Feature("health", "health checks", lambda spec: spec.health is not None),
    Feature("health-restart", "health checks that only report and never restart", _decides_restarts),
    Feature("health-grpc", "gRPC health checks", _checks_by_grpc),
    Feature("health-ready", "separate readiness checks", _checks_twice),
    Feature("steps", "steps that run before a start", lambda spec: bool(spec.before)),
    Feature("tasks", "retries, deadlines and indexes for tasks", _has_tasks),
    Feature(QUEUES, "task queues", _none),
    Feature(OUTPUTS, "keeping the outputs of tasks", lambda spec: bool(spec.outputs)),
    Feature(
        "containers", "setting a container's user, working directory or stop signal", _has_container_options
    ),
    Feature("starts", "overriding how an image starts its container", _starts_otherwise),
    Feature(
        "pids",
        "process limits for containers",
        _limits_processes,
    ),
    Feature(
        EXACT_STARTS, "cap_drop, soft_ulimits, no_entrypoint or services that stay failed", _starts_exactly
    ),
    Feature("numbered", "host names that include the replica number", _numbers_hosts),
    Feature("disk-scratch", "scratch directories that persist or start with files", _keeps_scratch),
    Feature("node-name-env", "custom variables for the node's name", _names_node),
    Feature("never-root", "preventing a container from starting as root", _refuses_root),
    Feature(TOGETHER, "networks for apps", lambda spec: spec.together is not UNSET),
    Feature(ORDER, "start and stop order after the first start", _none),
    Feature("sidecars", "sidecars, or shared volumes for each replica", _pairs_replicas),
    Feature(
        "network-rights",
        "extra network permissions for containers",
        lambda spec: bool(network_rights(spec)),
    ),
    Feature("root", "starting containers as root", needs_root),
    Feature("files", "files from the cluster", lambda spec: bool(spec.files)),
    Feature(
        OPENS, "opening host ports for containers (SWARM_HOST_PORTS)", lambda spec: bool(host_ports(spec))
    ),
    Feature(DATAGRAMS, "UDP ports", lambda spec: any(port.is_udp for port in spec.ports)),
    Feature(FORWARDS, "reaching the containers of a rootless engine", _none),
    Feature(NETWORK, "service names across nodes", _none),
    Feature(PROXY, "serving domains", lambda spec: bool(spec.proxy)),
    Feature("ports", "ports for workloads", lambda spec: spec.port is not None),
    Feature("secrets", "cluster secrets", lambda spec: bool(spec.secrets)),
    Feature("secret-files", "custom file names for secrets", lambda spec: bool(spec.secret_files)),
    Feature(
        "secret-paths",
        "secrets at any path",
        lambda spec: any(file.startswith(INNER_PATHS) for file in spec.secret_files or ()),
    ),
    Feature("secret-env", "secrets as environment variables", lambda spec: bool(spec.secret_env)),
    Feature("images", "images from the cluster", lambda spec: spec.pushed is not None),
    Feature(FETCHES, "pulling images in advance", _none),
    Feature("gpus", "GPUs for workloads", lambda spec: spec.resources.gpus > 0),
    Feature("isolation", "network isolation or strict isolation", _needs_isolation),
    Feature(
        APART,
        "blocking containers from cloud credentials: the agent needs root and CAP_NET_ADMIN, or the workload"
        " needs  network: none",
        needs_network_apart,
    ),
    Feature("devices", "devices for workloads (SWARM_DEVICES)", lambda spec: bool(spec.devices)),
    Feature(
        "device-paths",
        "selecting devices by path",
        lambda spec: any("/" in device for device in spec.devices),
    ),
    Feature("folders", "host folders", lambda spec: bool(spec.folders)),
    Feature(START_DETAILS, "checking the paths of host folders", _none),
    Feature(REMOVES_IMAGES, "removing images", _none),
    Feature(PRIVILEGED, "privileged containers", lambda spec: bool(host_access(spec))),
    Feature("schedules", "schedules", lambda spec: spec.schedule is not None),
    Feature(TRIGGERS, "running scheduled workloads on demand", _none),
    Feature("python", "Python workloads", lambda spec: spec.kind is Kind.PYTHON),
    Feature("python-builds", "choosing the Python version", _chooses_python),
    Feature(VOLUMES, "volumes", lambda spec: bool(spec.volumes)),
    Feature(TRANSFERS, "copying volumes", _none),
    Feature(EXACT_COPIES, "copying sparse files and extended attributes", _none),
    Feature(BACKUP_LISTS, "listing backups", _none),
    Feature(BACKUP_PARTS, "verifying backups", _none),
    Feature(BACKUP_FILES, "downloading backups", _none),
    Feature(FOLDER_COPIES, "copying volumes into host folders", _none),
    Feature("mounts", "volumes that several workloads share, or that start with files", _needs_mounts),
    Feature(
        FILE_VOLUMES, "persistent single-file mounts", lambda spec: any(one.file for one in spec.volumes)
    ),
    Feature(LISTINGS, "keeping the owners and permissions of deployed files", _has_listings),
    Feature(
        "in-place",
        "mounting a project's folders in place",
        lambda spec: any(one.source for one in spec.folders or ()),
    ),
    Feature(VOTES, "voting in leader elections", _none),
    Feature(UPDATES, "updating itself", _none),
    Feature(SETTLES, "learning about new coordinators while connected", _none),
)

#: Sent by an agent whose guard dies with it, as process 1 of a container: nothing then ends the workloads
#: that it started elsewhere. Agents of ``c0fc4cf`` have no guard and do not send this; they get such
#: workloads as before.
UNGUARDED: Final = "unguarded"

#: Sent by an agent whose container engine gives containers another root than the machine's: they may begin
#: as root without a permission.
MAPS_ROOT: Final = "maps-root"

#: Sent by an agent that has a container engine and may not use it: as ``swarmlet.service``, or otherwise.
CLOSED_TO_SERVICE: Final = "engine-closed-to-service"
CLOSED_TO_USER: Final = "engine-closed-to-user"
CLOSED_ENGINES: Final = (CLOSED_TO_SERVICE, CLOSED_TO_USER)

#: Sent by an agent whose log lines the coordinator should keep (``SWARM_LOG_EXPORT``).
EXPORTS: Final = "exports-logs"

#: The kinds and fields of a specification that ``c0fc4cf`` supports.
_FIRST_KINDS: Final = frozenset({Kind.PROCESS, Kind.CONTAINER})
_FIRST_FIELDS: Final = (
    "name", "kind", "command", "image", "env", "replicas", "resources", "restart", "on_partition",
    "node_type", "constraints", "stop_grace_s",
)  # fmt: skip


def names(
    *, guarded: bool = True, opens: bool = True, exports: bool = False, apart: bool = True
) -> tuple[str, ...]:
    """Return the features that the current agent sends in ``Hello``, except those of its engine.

    Args:
        guarded: Whether a guard outlives the agent.
        opens: Whether its owner lets containers open ports of the device.
        exports: Whether the coordinator should keep the agent's log lines.
        apart: Whether the agent may change the routing of its machine.
    """
    disabled = {*(() if opens else (OPENS,)), *(() if apart else (APART,))}
    enabled = (feature.name for feature in FEATURES if feature.name not in disabled)
    flags = {UNGUARDED: not guarded, EXPORTS: exports}
    return (*enabled, *(name for name, is_set in flags.items() if is_set))


def supported(features: Collection[str]) -> tuple[str, ...]:
    """Return the features of an agent's ``Hello`` that this version supports."""
    return tuple(filter(frozenset(features).__contains__, _all_names()))


@cache
def _all_names() -> tuple[str, ...]:
    return (*names(guarded=False, exports=True), MAPS_ROOT, *CLOSED_ENGINES)


def with_engine_flags(features: Collection[str], engine: EngineReport) -> tuple[str, ...]:
    """Return an agent's features with those that describe its current container engine."""
    flags = {MAPS_ROOT: engine.maps_root, PRIVILEGED: engine.privileged}
    flags |= {name: name == engine.closed for name in CLOSED_ENGINES}
    return supported({*features} - flags.keys() | {name for name, is_set in flags.items() if is_set})


def needs(spec: WorkloadSpec) -> tuple[Feature, ...]:
    """Return the features that a specification uses."""
    return tuple(feature for feature in FEATURES if feature.needed_by(spec))


def lacking(needed: Iterable[Feature], features: Collection[str]) -> str | None:
    """Return the descriptions of the first needed features that are not in ``features``, or ``None``."""
    missing = dict.fromkeys(feature.words for feature in needed if feature.name not in features)
    return ", or ".join([*missing][:3]) or None


def in_first_words(spec: WorkloadSpec) -> WorkloadSpec:
    """Return a specification in the fields of ``c0fc4cf``: such an agent can end it, not run it."""
    fields = {name: getattr(spec, name) for name in _FIRST_FIELDS}
    if spec.kind not in _FIRST_KINDS:
        fields["kind"] = Kind.PROCESS
    return WorkloadSpec(**fields)
