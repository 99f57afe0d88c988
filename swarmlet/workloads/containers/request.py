"""Builds the requests for the engine from a job alone (W1, W4). Pure.

This module sets each field of a create request: no setting of a workload reaches the engine unless a line
here copies it. Only ``host_access.py`` adds privileges, and only for a node whose owner allows them.

Network: a container gets the engine's default bridge, its own network namespace without published ports, when
the engine has that bridge, else none. A workload without any network would be of little use (sensor data must
leave), and the host's network is what isolation is for. The node cannot reach the containers of a rootless
engine, so such an engine forwards free ports of 127.0.0.1 to those ports that the node connects to.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from msgspec.structs import replace

from swarmlet.model.paths import from_root
from swarmlet.model.spec import (
    INDEX,
    NETWORK_CAPABILITIES,
    ROOT_CAPABILITIES,
    TMP_BYTES,
    ContainerOptions,
    Isolation,
    Network,
    Port,
)
from swarmlet.model.workload import Assignment, Resources, WorkloadSpec, image_of
from swarmlet.model.workload_rights import has_root_hook
from swarmlet.workloads.containers.features import EngineFeatures
from swarmlet.workloads.containers.identity import LABEL_LACKS, LABEL_NETWORK_OF, hostname_of, labels
from swarmlet.workloads.containers.images.user_and_paths import Folder, Places
from swarmlet.workloads.driver_protocol import Job, Measure, Node, offered, variables
from swarmlet.workloads.resources.grants import Grant

#: Processes and threads that a container may have unless its workload says a number (W1). Databases and
#: servers in Java need up to a thousand.
PIDS = 4096
STRICT_PIDS = 256
#: Scratch space below ``/run``, in bytes. It counts as the container's memory.
RUN_BYTES = 8 * 1024 * 1024
#: The engine keeps this much of a container's output on disk, for an agent that was away.
LOG_OPTIONS = {"max-size": "1m", "max-file": "2"}
#: Under memory pressure the kernel kills workloads before the agent.
OOM_SCORE = 500
#: The least share of a processor, in 10^-9 cores: kernels refuse less than 1 ms in each 100 ms.
LEAST_CPU = 10_000_000
#: The capability that some programs carry in their file, to listen below port 1024 (caddy, AdGuard Home). The
#: kernel refuses to start such a program without this capability in the bounding set. Only root gets it: no
#: process gains privileges.
_FILE_CAPABILITY = "NET_BIND_SERVICE"
_LOOPBACK = "127.0.0.1"

_NOTHING = Grant()


def is_read_only(spec: WorkloadSpec) -> bool:
    """Return whether a container may write only to its volumes and to directories in memory."""
    return spec.isolation is Isolation.STRICT or (spec.container or ContainerOptions()).read_only


def own_folders(spec: WorkloadSpec, places: Places, grant: Grant) -> tuple[Folder, ...]:
    """Return the directories that a container's user gets on its own disk, without those of the node."""
    if is_read_only(spec):
        return ()
    targets = [f"{from_root(place.target)}/" for place in grant.places]
    # In most images ``/var/run`` is a link to ``/run``, so what is mounted there is also at ``/run``.
    granted = (*targets, *(path.removeprefix("/var") for path in targets if path.startswith("/var/run/")))
    return tuple(folder for folder in places.given if not f"{folder.path}/".startswith(granted))


def create_body(
    job: Job, node: Node, facts: EngineFeatures, places: Places, grant: Grant = _NOTHING
) -> dict[str, Any]:
    """Return the body of the engine's create request for ``job``.

    Args:
        job: The assignment to run, and its limits.
        node: The node that owns the container.
        facts: The engine's capabilities.
        places: The user of the container, and its directories in memory.
        grant: The devices, directories and variables that it gets.
    """
    spec = _expand_index(job.assignment.spec, job.assignment.replica)
    options = spec.container or ContainerOptions()
    env = {**offered(job.assignment, spec.port), **spec.env, **grant.secret_env, **grant.env}
    env |= dict.fromkeys(options.node_name_env, node.name) | variables(job.assignment, node)
    bindings = _bindings(job.assignment, facts)
    return {
        "Image": image_of(spec),
        "Cmd": list(spec.command) or None,
        "Env": [f"{name}={value}" for name, value in env.items()],
        "User": places.user,
        "Labels": {
            **labels(job.assignment, node),
            **grant.labels,
            **({LABEL_LACKS: "root"} if places.wants_root else {}),
        },
        "Tty": False,
        "OpenStdin": options.stdin,
        "AttachStdin": False,
        "AttachStdout": False,
        "AttachStderr": False,
        "HostConfig": _host_config(job, facts, places, grant)
        | _options(options)
        | ({"PortBindings": bindings} if bindings else {})
        | _given(grant, facts, options)
        | ({} if spec.network is Network.DEFAULT else {"NetworkMode": spec.network.value}),
        **_start(options, hostname_of(job.assignment)),
        **({"StopSignal": spec.stop_signal} if spec.stop_signal else {}),
        **({"ExposedPorts": {target: {} for target in bindings}} if bindings else {}),
    }


def _expand_index(spec: WorkloadSpec, number: int) -> WorkloadSpec:
    """Return a specification with the number of a replica in its variables and command, if it asks for it."""
    if not (spec.container and spec.container.expand_index):
        return spec

    def expand(texts: Iterable[str]) -> tuple[str, ...]:
        return tuple(text.replace(INDEX, str(number)) for text in texts)

    return replace(
        spec,
        command=expand(spec.command),
        env=dict(zip(spec.env, expand(spec.env.values()), strict=True)),
        container=replace(spec.container, entrypoint=expand(spec.container.entrypoint)),
    )


def in_network_of(body: dict[str, Any], container_id: str) -> dict[str, Any]:
    """Return a create request for the network of another container, which decides about names and ports."""
    closed = {"Dns", "DnsOptions", "DnsSearch", "ExtraHosts", "PortBindings", "Sysctls"}
    host = {name: value for name, value in body["HostConfig"].items() if name not in closed}
    own = {
        name: value for name, value in body.items() if name not in {"Domainname", "ExposedPorts", "Hostname"}
    }
    body["Labels"][LABEL_NETWORK_OF] = container_id
    return own | {"HostConfig": host | {"NetworkMode": f"container:{container_id}"}}


def _start(options: ContainerOptions, hostname: str | None) -> dict[str, Any]:
    """Return what starts in a container, and where, if the image does not decide."""
    start = {
        "Entrypoint": list(options.entrypoint),
        "WorkingDir": options.directory,
        "Hostname": hostname,
        "Domainname": options.domain,
    }
    cleared: dict[str, Any] = {"Entrypoint": []} if options.no_entrypoint else {}
    return cleared | {name: value for name, value in start.items() if value}


def _options(options: ContainerOptions) -> dict[str, Any]:
    """Return the shared memory, the resolver and the further host names of a container."""
    resolver = {"Dns": options.dns, "DnsSearch": options.dns_search, "DnsOptions": options.dns_opt}
    config: dict[str, Any] = {name: list(values) for name, values in resolver.items() if values}
    if options.shm_mb is not None:
        config["ShmSize"] = options.shm_mb * 1_000_000
    if options.hosts:
        config["ExtraHosts"] = [f"{name}:{address}" for name, address in options.hosts.items()]
    return config


def _bindings(assignment: Assignment, facts: EngineFeatures) -> dict[str, list[dict[str, str]]]:
    """Return the ports that the engine has to open on the device; it chooses those without a number."""
    spec = assignment.spec
    opened: dict[str, list[dict[str, str]]] = {}
    for port in spec.ports:
        opened.setdefault(_target(port), []).append({"HostPort": str(port.host)})
    if facts.bridge and not facts.reached and spec.network is Network.DEFAULT:
        checked = (spec.health.port, spec.health.readiness.port) if spec.health else ()
        own = (Port(number) for number in (spec.port, *checked) if number)
        for port in (*(assignment.published or ()), *own):
            opened.setdefault(_target(port), [{"HostIp": _LOOPBACK, "HostPort": ""}])
    return opened


def _target(port: Port) -> str:
    return f"{port.port}/{'udp' if port.is_udp else 'tcp'}"


def _given(grant: Grant, facts: EngineFeatures, asked: ContainerOptions) -> dict[str, Any]:
    """Return the options for the resources that the node grants a container."""
    mounts = [
        {
            # A source that is no path is a volume of the engine.
            "Type": "bind" if place.source.startswith("/") else "volume",
            "Source": place.source,
            "Target": place.target,
            "ReadOnly": not place.writable,
            **({"VolumeOptions": {"NoCopy": True}} if place.is_scratch else {}),
        }
        for place in grant.places
        if not place.bind
    ]
    # Only ``Binds`` can ask for a label, which then holds for all mounts of those files. They cannot replace
    # the mounts: Docker creates a source that it does not see, and the container would start without it.
    labelled = [place.source for place in grant.places if place.relabel and facts.selinux]
    devices = [
        {
            "PathOnHost": device.path,
            "PathInContainer": device.target or device.path,
            "CgroupPermissions": "r" if device.read_only else "rw",
        }
        for device in grant.devices
    ]
    granted = (*(device.gid for device in grant.devices), *(place.group for place in grant.places))
    groups = {str(gid) for gid in granted if gid is not None} | {*asked.group_add}
    options = {
        "Mounts": mounts,
        "Binds": [
            *(f"{source}:/dev/.swarmlet-{number}:ro,z" for number, source in enumerate(labelled)),
            *(f"{place.source}:{place.target}:{place.bind}" for place in grant.places if place.bind),
        ],
        "Devices": devices,
        "GroupAdd": sorted(groups),
        "DeviceRequests": list(grant.requests),
    }
    return {name: value for name, value in options.items() if value}


def _scratch(path: str, user: str, facts: EngineFeatures, spec: WorkloadSpec) -> str:
    """Return the mount options of scratch space that ``user`` can write to.

    A runtime may give the mount the mode of the image's directory, whatever mode is asked for. So the user
    also becomes its owner: by number, or by Podman's ``U``, which accepts no numbers here but works with any
    user. Images with s6-overlay run their programs from ``/run``, which engines forbid unless told otherwise;
    a shell could run scripts from there anyway.
    """
    size = RUN_BYTES if f"{path}/".startswith("/run/") else TMP_BYTES
    if spec.container and path in map(from_root, spec.scratch):
        size = max(size, (spec.container.scratch_mb or 0) * 1_000_000)
    strict = spec.isolation is Isolation.STRICT
    uid, _, gid = user.partition(":")
    owner = (f",uid={uid}" if uid.isdecimal() else "") + (f",gid={gid}" if gid.isdecimal() else "")
    return f"rw,{'noexec' if strict else 'exec'},nosuid,nodev,mode=1777,size={size}" + (
        ",U" if facts.podman else owner
    )


def _added(spec: WorkloadSpec, places: Places) -> list[str]:
    """Return the capabilities that a container has beside none."""
    options = spec.container or ContainerOptions()
    added = ROOT_CAPABILITIES if places.is_root or has_root_hook(spec) else (_FILE_CAPABILITY,)
    granted = (*added, *(NETWORK_CAPABILITIES if options.net_admin else ()))
    return [name for name in granted if {name, "ALL"}.isdisjoint(options.cap_drop)]


def _ulimits(options: ContainerOptions) -> list[dict[str, Any]]:
    """Return the limits of a container's processes; no soft limit is above its hard one."""
    pairs = ((name, options.soft_ulimits.get(name, hard), hard) for name, hard in options.ulimits.items())
    return [
        {"Name": name, "Soft": soft if hard < 0 or 0 <= soft <= hard else hard, "Hard": hard}
        for name, soft, hard in pairs
    ]


def _host_config(job: Job, facts: EngineFeatures, places: Places, grant: Grant) -> dict[str, Any]:
    spec = job.assignment.spec
    strict, read_only = spec.isolation is Isolation.STRICT, is_read_only(spec)
    memory = ("/tmp", "/run", *places.memory) if read_only else places.run  # noqa: S108 - inside the container
    # Granted places must not be hidden by scratch space.
    granted = tuple(from_root(place.target) for place in grant.places)
    config: dict[str, Any] = {
        "Privileged": False,
        "CapDrop": ["ALL"],
        "SecurityOpt": ["no-new-privileges:true"],
        **({} if strict else {"CapAdd": _added(spec, places)}),
        "ReadonlyRootfs": read_only,
        "Tmpfs": {
            path: _scratch(path, places.owner, facts, spec)
            for path in (*memory, *map(from_root, spec.scratch))
            if not any(f"{path}/".startswith(f"{target}/") for target in granted)
        },
        "IpcMode": "private",
        "NetworkMode": "bridge" if facts.bridge else "none",
        "PublishAllPorts": False,
        "Init": facts.init,
        "OomScoreAdj": OOM_SCORE,
        "LogConfig": {"Type": "json-file", "Config": dict(LOG_OPTIONS)},
        "RestartPolicy": {"Name": "no"},
        "AutoRemove": False,
    }
    if spec.proxy and facts.selinux:  # no confined container may connect to the sockets of the agent
        config["SecurityOpt"].append("label=disable")
    # Servers may listen on port 80 in a network of their own. Docker allows that by default.
    sysctls = {"net.ipv4.ip_unprivileged_port_start": "0"} if facts.podman else {}
    if facts.podman and not facts.maps_root:  # as under Docker, every user may open ping sockets
        sysctls["net.ipv4.ping_group_range"] = "0 65535"
    sysctls |= (spec.container or ContainerOptions()).sysctls
    if sysctls and spec.network is not Network.HOST:
        config["Sysctls"] = sysctls
    ulimits = _ulimits(spec.container or ContainerOptions())
    if ulimits and not facts.maps_root:
        # An engine without root can raise no limit, and refuses containers that ask for it.
        config["Ulimits"] = ulimits
    if facts.pids:
        config["PidsLimit"] = _pids(spec, facts)
    return config | limits(job.bounds, facts)


def _pids(spec: WorkloadSpec, facts: EngineFeatures) -> int:
    """Return the most processes and threads of a container.

    It never gets more than a quarter of the machine's, which also take about a quarter of the memory.
    """
    by_default = STRICT_PIDS if spec.isolation is Isolation.STRICT else PIDS
    asked = (spec.container or ContainerOptions()).pids or by_default
    return min(asked, facts.threads // 4) if facts.threads else asked


def limits(bounds: Resources, facts: EngineFeatures) -> dict[str, int]:
    """Return the limits of a container in the engine's format, for its creation and for updates."""
    config = {}
    if bounds.memory_mb is not None and facts.memory:
        config["Memory"] = bounds.memory_mb * 1_000_000
        if facts.swap:
            config["MemorySwap"] = config["Memory"]
    if bounds.cpu is not None and facts.cpu:
        # An engine refuses more processors than the machine has; such a bound is no limit.
        cores = min(bounds.cpu, float(facts.cpus)) if facts.cpus else bounds.cpu
        config["NanoCpus"] = max(int(cores * 1_000_000_000), LEAST_CPU)
    return config


def as_oci(config: Mapping[str, int]) -> dict[str, dict[str, int]]:
    """Return the result of :func:`limits` as the resources of the OCI runtime specification."""
    resources = {}
    if "Memory" in config:
        swap = {"swap": config["MemorySwap"]} if "MemorySwap" in config else {}
        resources["memory"] = {"limit": config["Memory"], **swap}
    if "NanoCpus" in config:
        resources["cpu"] = {"quota": config["NanoCpus"] // 10_000, "period": 100_000}  # in microseconds
    return resources


def memory_used(stats: Mapping[str, Any]) -> float:
    """Return the megabytes that a container uses, without cached files that the kernel may drop."""
    memory = stats.get("memory_stats") or {}
    more = memory.get("stats") or {}
    cached = more.get("total_inactive_file", more.get("inactive_file", 0))
    return float(max(0, (memory.get("usage") or 0) - cached) / 1_000_000)


def read_measure(stats: Mapping[str, Any]) -> Measure | None:
    """Return the usage of a container, ``None`` when it is gone."""
    processor = (stats.get("cpu_stats") or {}).get("cpu_usage") or {}
    if "total_usage" not in processor:
        return None
    processes = (stats.get("pids_stats") or {}).get("current") or 0
    return Measure(int(processor["total_usage"]) / 1e9, memory_used(stats), int(processes))


def read_forwarded(inspected: Mapping[str, Any], port: int, *, udp: bool) -> tuple[str, int] | None:
    """Return the address of the device that the engine forwards to a container's port, if there is one."""
    ports = (inspected.get("NetworkSettings") or {}).get("Ports") or {}
    bindings = ports.get(f"{port}/{'udp' if udp else 'tcp'}") or ()
    numbers = (str(binding.get("HostPort")) for binding in bindings)
    return next(((_LOOPBACK, int(number)) for number in numbers if number.isdecimal()), None)


def has_network_of_device(inspected: Mapping[str, Any]) -> bool:
    """Return whether a container uses the device's own network, by its inspection."""
    return (inspected.get("HostConfig") or {}).get("NetworkMode") == "host"


def read_address(inspected: Mapping[str, Any]) -> str | None:
    """Return the address of a container, from its inspection; ``None`` when it has no network."""
    if has_network_of_device(inspected):
        return _LOOPBACK
    settings = inspected.get("NetworkSettings") or {}
    networks = (settings.get("Networks") or {}).values()
    addresses = (network.get("IPAddress") for network in (settings, *networks) if network)
    return next((str(address) for address in addresses if address), None)
