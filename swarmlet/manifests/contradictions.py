"""Finds fields of a request that contradict each other: modes, health checks, updates. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import NamedTuple

from swarmlet.model import window
from swarmlet.model.address import is_ip
from swarmlet.model.admission import find_wrong_client
from swarmlet.model.cron import read
from swarmlet.model.names import is_node_name
from swarmlet.model.paths import from_root, is_in
from swarmlet.model.spec import (
    UNREACHABLE_NAME,
    BackupPolicy,
    HealthCheck,
    Isolation,
    Mode,
    Network,
    Overlap,
    Privileges,
    Together,
    Volume,
    is_root,
)
from swarmlet.model.steps import disk_scratch
from swarmlet.model.update_policy import Order
from swarmlet.model.workload import Kind, RestartPolicy
from swarmlet.model.workload_requests import SubmitRequest
from swarmlet.model.workload_rights import has_root_hook


class FieldFault(NamedTuple):
    """A field of a request that cannot be as it is.

    Attributes:
        field: Its path, such as ``update.window``; empty for the request as a whole.
        detail: The fault, in words.
        hint: A value that would be accepted.
    """

    field: str
    detail: str
    hint: str


_TASKS = frozenset({None, Mode.BATCH, Mode.CRON})


def contradictions(request: SubmitRequest) -> Iterator[FieldFault]:
    """Yield a refusal for each contradiction."""
    yield from _mode(request)
    yield from _health(request)
    yield from _containers_only(request)
    yield from _files(request)
    yield from _devices(request)
    yield from _secret_files(request)
    yield from _volumes(request)
    yield from _ports(request)
    yield from _update(request)
    yield from _window(request)
    yield from _network(request)
    yield from _host_network(request)
    yield from _cloud_metadata(request)
    yield from _host_access(request)
    yield from _schedule(request)
    yield from _together(request)
    yield from _names(request)
    yield from _proxy_protocol(request)
    yield from _backup(request)


def _host_access(request: SubmitRequest) -> Iterator[FieldFault]:
    options, hint = request.container, "remove one of them"
    if options and options.host and request.isolation is Isolation.STRICT:
        yield FieldFault("container.host", "host access cannot be combined with isolation: strict", hint)
    if (
        options
        and options.file_capabilities
        and (not (options.net_admin or has_root_hook(request)) or options.never_root)
    ):
        detail = "container.file_capabilities needs net_admin or a root hook, and excludes never_root"
        yield FieldFault("container.file_capabilities", detail, "remove it")
    if request.privileges is Privileges.ENGINE and request.isolation is Isolation.STRICT:
        yield FieldFault("privileges", "isolation: strict always has reduced privileges", "remove privileges")
    if options and options.file_capabilities and request.isolation is Isolation.STRICT:
        yield FieldFault(
            "container.file_capabilities",
            "file capabilities grant privileges, so they cannot be combined with isolation: strict",
            hint,
        )


def _backup(request: SubmitRequest) -> Iterator[FieldFault]:
    policy, example = request.backup, 'backup: {schedule: "0 3 * * *", folder: backups}'
    if not policy:
        return
    if policy.command and not policy.command[0].strip():
        yield FieldFault(
            "backup.command",
            "backup.command begins with an empty word",
            "start the command with a program name",
        )
    if not policy.schedule:
        for name in ("folder", "node", "timezone", "keep"):
            if getattr(policy, name) != getattr(BackupPolicy(), name):
                detail = f"backup.{name} applies only to scheduled backups, but backup.schedule is missing"
                yield FieldFault(f"backup.{name}", detail, example)
                break
        return
    if not policy.folder:
        detail = (
            "backup.schedule requires backup.folder, a host folder that a node shares with  swarmlet share"
        )
        yield FieldFault("backup.schedule", detail, example)
    try:
        read(policy.schedule)
    except ValueError as fault:
        yield FieldFault("backup.schedule", f"backup.schedule {fault}", example)


def _together(request: SubmitRequest) -> Iterator[FieldFault]:
    if not request.together:
        return
    if request.mode is Mode.DAEMON:
        yield FieldFault(
            "mode",
            "mode: daemon runs a replica on every node, so it cannot be combined with together, which uses "
            "one node",
            "mode: service",
        )
    if request.isolation is Isolation.STRICT:
        detail = (
            "isolation: strict cannot be combined with together, because the app's other workloads could "
            "not reach this one"
        )
        yield FieldFault("isolation", detail, "remove isolation or together")
    if request.together.sidecar_of:
        yield from _sidecar(request, request.together)


def _names(request: SubmitRequest) -> Iterator[FieldFault]:
    for name in request.names or ():
        if re.match(UNREACHABLE_NAME, name):
            yield FieldFault(
                "names", f"the name {name} cannot resolve to this workload", "choose another name"
            )
    if request.names and request.isolation is Isolation.STRICT:
        yield FieldFault(
            "names",
            "names cannot be combined with isolation: strict, which blocks connections from other workloads",
            "remove names",
        )
    if request.names and request.network is Network.NONE:
        yield FieldFault(
            "names",
            "names cannot be combined with network: none, because other workloads cannot reach this one",
            "remove names",
        )


def _proxy_protocol(request: SubmitRequest) -> Iterator[FieldFault]:
    if any(port.proxy_protocol and (port.is_udp or not port.publish) for port in request.ports):
        detail = "ports.proxy_protocol applies only to published TCP ports"
        yield FieldFault("ports", detail, "{port: 80, publish: 8080, proxy_protocol: true}")


def _sidecar(request: SubmitRequest, together: Together) -> Iterator[FieldFault]:
    if together.sidecar_of == request.name:
        yield FieldFault(
            "together", "a workload cannot be its own sidecar", "set sidecar_of to another workload"
        )
    if together.network_of:
        detail = (
            f"a sidecar always uses the network of {together.sidecar_of}, so it cannot also set network_of"
        )
        yield FieldFault("together", detail, "remove network_of")
    if request.mode not in {None, Mode.SERVICE}:
        detail = (
            f"a sidecar cannot have mode: {request.mode}, because it runs as long as {together.sidecar_of} "
            "does"
        )
        yield FieldFault("mode", detail, "mode: service")


def _devices(request: SubmitRequest) -> Iterator[FieldFault]:
    for device in request.devices if request.kind is not Kind.CONTAINER else ():
        if ":/" in device:
            detail = (
                f"devices (--device) has {device[:80]!r}, but only a container can map a device to another "
                "path"
            )
            yield FieldFault("devices", detail, "remove the colon and the path after it")


def _secret_files(request: SubmitRequest) -> Iterator[FieldFault]:
    for file in request.secret_files or ():
        if "/" in file and (problem := _wrong_secret_path(file, request)):
            hint = "/etc/app/key" if request.kind is Kind.CONTAINER else "./etc/key"
            yield FieldFault("secret_files", f"secret_files has the path {file[:80]!r}, {problem}", hint)


def _wrong_secret_path(file: str, request: SubmitRequest) -> str:
    """Return why a secret cannot be at a path; empty when it can."""
    is_container, place = request.kind is Kind.CONTAINER, file.removeprefix(".")
    if file.startswith("/") and not is_container:
        return (
            "but a process can get secrets only in $SWARM_SECRETS, or at a path in its directory that "
            "starts with ./"
        )
    if file.startswith(".") and is_container:
        return "but a path in a container must begin with /"
    if {"", ".", ".."} & {*place.split("/")[1:]}:
        return "which contains an empty component, . or .."
    others = [other.removeprefix(".") for other in request.secret_files or () if other != file]
    others += (from_root(volume.path) for volume in request.volumes)
    if taken := next((other for other in others if is_in(other, place)), None):
        return f"but {taken[:80]!r} requires that path to be a directory"
    closed = [volume.path for volume in request.volumes if volume.read_only or not is_container]
    closed += (folder.path for folder in request.folders or ())
    if outer := next((path for path in closed if is_in(place, from_root(path))), None):
        return f"but files cannot be added to {outer[:80]!r}"
    return ""


def _network(request: SubmitRequest) -> Iterator[FieldFault]:
    offline, check = request.network is Network.NONE, request.health
    if offline and (request.ports or (check is not None and not (check.command and check.readiness.command))):
        field = "ports" if request.ports else "health"
        yield FieldFault(
            "network",
            f"{field} cannot be combined with network: none, because nothing can connect to the workload",
            "health: {command: [...]}, and no ports",
        )


def _cloud_metadata(request: SubmitRequest) -> Iterator[FieldFault]:
    if request.cloud_metadata and (request.isolation is Isolation.STRICT or request.network is Network.NONE):
        other = "network: none" if request.network is Network.NONE else "isolation: strict"
        yield FieldFault("cloud_metadata", f"cannot be combined with {other}", "remove one of them")


def _host_network(request: SubmitRequest) -> Iterator[FieldFault]:
    if request.network is not Network.HOST:
        return
    if request.kind is not Kind.CONTAINER:
        detail = f"network: host applies only to containers; a {request.kind} always uses its node's network"
        yield FieldFault("network", detail, "remove network")
    elif request.isolation is Isolation.STRICT:
        yield FieldFault(
            "network", "network: host cannot be combined with isolation: strict", "remove one of them"
        )
    elif any(port.host for port in request.ports):
        yield FieldFault(
            "ports",
            "ports.host cannot be combined with network: host, where the program listens on the node's "
            "ports directly",
            "remove ports.host",
        )
    if request.container and request.container.sysctls:
        detail = (
            "sysctls cannot be combined with network: host, because they need a container with its own "
            "network"
        )
        yield FieldFault("container.sysctls", detail, "remove sysctls")


def _schedule(request: SubmitRequest) -> Iterator[FieldFault]:
    example = "--schedule '30 4 * * *'"
    if request.schedule is None:
        if request.mode is Mode.CRON:
            yield FieldFault("mode", "mode: cron requires a schedule", example)
        elif request.overlap is not Overlap.SKIP:
            yield FieldFault("overlap", "overlap (--overlap) requires a schedule", example)
        elif request.timezone != "UTC" and not request.update.window:
            yield FieldFault("timezone", "timezone (--timezone) requires a schedule", example)
        return
    if request.mode is not Mode.CRON:
        mode = "has no mode" if request.mode is None else f"is a {request.mode}"
        yield FieldFault(
            "schedule", f"schedule (--schedule) requires mode: cron, but this workload {mode}", "mode: cron"
        )
    try:
        read(request.schedule)
    except ValueError as fault:
        yield FieldFault("schedule", f"schedule (--schedule) {fault}", example)


def _files(request: SubmitRequest) -> Iterator[FieldFault]:
    paths: set[str] = set()
    for file in request.files:
        if file.path.startswith("/") and request.kind is not Kind.CONTAINER:
            detail = (
                f"files for a process must be inside its working directory, but {file.path[:80]!r} is an "
                "absolute path"
            )
            yield FieldFault(
                "files", detail, f"remove the leading slash:  {file.path[:80].lstrip('/') or 'app.conf'}"
            )
            continue
        parts = file.path.split("/")
        of_all = file.unpack and file.path == "."
        if (not of_all and {"", ".", ".."} & {*parts}) or any(ord(letter) < 32 for letter in file.path):
            yield FieldFault(
                "files",
                f"files has the invalid path {file.path[:80]!r}: it must be a file path without empty "
                "components, . or ..",
                "etc/app.conf",
            )
        hidden = [folder for folder in ("/tmp", "/run", *request.scratch) if is_in(f"/{file.path}", folder)]  # noqa: S108 - inside the container
        is_on_disk = bool(hidden) and max(hidden, key=len) in disk_scratch(request)
        if hidden and not is_on_disk and request.kind is Kind.CONTAINER:
            yield FieldFault(
                "files",
                f"files has the path {file.path[:80]!r}, but {hidden[0]} is an empty in-memory folder in a "
                "container",
                "/etc/app.conf",
            )
        is_mountable = request.kind is Kind.CONTAINER and not of_all and bool(file.listing) == file.unpack
        if (file.access or file.listing) and not (file.access and is_mountable):
            detail = (
                f"files mounts {file.path[:80]!r}, which requires a container and the field access, and for "
                "a folder also listing"
            )
            yield FieldFault("files", detail, "remove access and listing")
        if file.path in paths:
            yield FieldFault(
                "files", f"files has the path {file.path[:80]!r} twice", "list each path only once"
            )
        if request.kind.needs_engine or not file.unpack:  # a process unpacks one archive after the other
            paths.add(file.path)


def _scratch(request: SubmitRequest) -> Iterator[FieldFault]:
    if not request.container:
        return
    for path in sorted({*request.container.scratch_on_disk} - {*request.scratch}):
        detail = f"scratch_on_disk has {path[:80]!r}, which is not listed in scratch"
        yield FieldFault("container.scratch_on_disk", detail, f"scratch: [{path[:80]}]")
    for target, source in request.container.scratch_from.items():
        others = (from_root(path) for path in request.scratch if path != target)
        is_inside = ".." not in source.split("/") and any(is_in(source, path) for path in others)
        if not (request.before and target in request.scratch and is_inside):
            detail = (
                f"scratch_from of {target[:80]!r} requires steps in before, and its source and target must "
                "both be scratch directories"
            )
            yield FieldFault("container.scratch_from", detail, "add them to  before  and  scratch")


def _volumes(request: SubmitRequest) -> Iterator[FieldFault]:
    yield from _scratch(request)
    if request.volumes and not request.name:
        yield FieldFault(
            "volumes",
            "a workload with volumes needs a name, so that later versions can find the volumes",
            "--name db",
        )
    # In an app that runs together, it still lets a migration run before the old replica stops.
    if request.volumes and request.update.order is Order.START_FIRST and not request.together:
        yield FieldFault(
            "update.order",
            "update.order: start-first cannot be combined with volumes, because two replicas cannot use a "
            "volume at the same time",
            "remove update.order",
        )
    # Containers can have a volume at several places.
    names = [volume.name for volume in request.volumes if request.kind is not Kind.CONTAINER]
    for name in sorted({entry for entry in names if names.count(entry) > 1}):
        yield FieldFault("volumes", f"volumes has {name} twice", "list each volume only once")
    places = {
        from_root(file.path): f"files has {file.path[:80]!r}" for file in request.files if file.path != "."
    }
    places |= {from_root(folder): f"scratch has {folder[:80]!r}" for folder in request.scratch}
    for folder in request.folders or ():
        place = from_root(folder.path)
        if place == "/" or {".", ".."} & {*place.split("/")} or place in places:
            detail = (
                f"the host folder {folder.name} has the path {folder.path[:80]!r}, which is invalid or "
                "already in use"
            )
            yield FieldFault("folders", detail, f"/{folder.name}")
        places[place] = f"the host folder {folder.name} is mounted at the same path"
    for volume in request.volumes:
        place = from_root(volume.path)
        if detail := _wrong_place(place, volume, request.kind):
            yield FieldFault("volumes", detail, "/data")
            continue
        for path, use in places.items():
            if _collide(place, path, request, volume):
                yield FieldFault(
                    "volumes",
                    f"the volume {volume.name} is mounted at {volume.path[:80]!r}, but {use}",
                    "use different paths",
                )
        places[place] = f"the volume {volume.name} is mounted at the same path"


def _wrong_place(place: str, volume: Volume, kind: Kind) -> str:
    """Return why a volume cannot be at its path, or cannot be as it is in a workload of this kind."""
    if place == "/" or {".", ".."} & {*place.split("/")} or any(ord(letter) < 32 for letter in place):
        return (
            f"the volume {volume.name} has the invalid path {volume.path[:80]!r}: it must be a folder other "
            "than /, without . or .."
        )
    is_folder = volume.listing and volume.initial and volume.initial.unpack
    if (volume.listing or volume.earlier or volume.overwrite) and not is_folder:
        return (
            f"the volume {volume.name} is kept in sync with a folder, which requires both initial and listing"
        )
    if kind is Kind.CONTAINER:
        is_whole = not volume.file or (volume.initial and not volume.initial.unpack)
        return (
            ""
            if is_whole
            else f"the volume {volume.name} holds a single file, but initial does not specify a file"
        )
    if place == "/tmp":  # noqa: S108 - in its own directory
        return f"the volume {volume.name} cannot be mounted at tmp, which a process uses for temporary files"
    for name in ("of", "read_only", "initial", "per_replica", "file"):
        if getattr(volume, name):
            return (
                f"{name} of the volume {volume.name} applies only to containers, but this workload is a "
                f"{kind}"
            )
    return ""


def _collide(place: str, path: str, request: SubmitRequest, volume: Volume) -> bool:
    """Return whether a volume at ``place`` and something else at ``path`` hide each other."""
    in_memory = {*request.scratch} - {*disk_scratch(request)}
    if place == path or request.kind is not Kind.CONTAINER or path in map(from_root, in_memory):
        return is_in(path, place) or is_in(place, path)
    # Containers have what lies deeper over what lies above it, if it can be put there.
    return bool(volume.read_only) and is_in(path, place)


def _ports(request: SubmitRequest) -> Iterator[FieldFault]:
    published: set[tuple[int, bool]] = set()
    ports = {port for port in (request.port, *(entry.port for entry in request.ports)) if port}
    if request.kind is not Kind.CONTAINER and len(ports) > 1:
        yield FieldFault(
            "ports",
            f"ports has {len(ports)} entries, but a process can have only one port",
            "split the workload into several, or use a container",
        )
    for entry in request.ports:
        if entry.port is None and request.kind is Kind.CONTAINER:
            yield FieldFault(
                "ports",
                "each entry in ports needs port, because a container is not assigned a port automatically",
                "{port: 80, publish: 8080}",
            )
        if entry.mdns and (entry.publish is None or not is_node_name(entry.mdns)):
            fault = "set without publish" if entry.publish is None else f"the name {entry.mdns[:40]!r}"
            yield FieldFault(
                "ports",
                f"ports.mdns is {fault}: it requires a published port, and a name of letters, digits and "
                "hyphens",
                "mdns: shop",
            )
        if entry.host and request.kind is not Kind.CONTAINER:
            yield FieldFault(
                "ports",
                "ports.host applies only to containers; a process always listens on its node directly",
                "port: 8000",
            )
        if entry.address and (entry.publish is None or not is_ip(entry.address)):
            fault = "set without publish" if entry.publish is None else repr(entry.address[:45])
            yield FieldFault(
                "ports",
                f"ports.address is {fault}: it must be an IP address, and requires a published port",
                "address: 127.0.0.1",
            )
        if entry.visitors and ((wrong := find_wrong_client(entry.visitors)) is not None or not entry.publish):
            fault = "is set without publish" if wrong is None else f"has {wrong[:45]!r}"
            yield FieldFault(
                "ports",
                f"ports.from {fault}: it requires a published port, and lists IP addresses, networks such as "
                "192.168.0.0/16,  private  or  anyone",
                "from: anyone",
            )
        if (entry.publish, entry.is_udp) in published:
            yield FieldFault("ports", f"ports publishes {entry.publish} twice", "publish each port only once")
        published |= {(entry.publish, entry.is_udp)} if entry.publish else set()


def _update(request: SubmitRequest) -> Iterator[FieldFault]:
    policy, alone = request.update, request.mode in {Mode.SINGLETON, Mode.DAEMON, Mode.CRON}
    if alone and policy.order is Order.START_FIRST:
        yield FieldFault(
            "update.order",
            f"update.order: start-first is not possible, because a {request.mode} never runs two copies at "
            "the same time",
            "remove update.order",
        )
    if policy.max_unavailable == 0 and (alone or policy.order is Order.STOP_FIRST):
        yield FieldFault(
            "update.max_unavailable",
            "update.max_unavailable is 0, but the old replica must stop before the new one starts, so no "
            "update could ever proceed",
            "set max_unavailable to at least 1, or start the new replica first",
        )
    if policy.canary >= max(request.replicas, 1) and policy.canary and request.mode is not Mode.DAEMON:
        yield FieldFault(
            "update.canary",
            f"update.canary is {policy.canary}, but it must be less than the number of replicas "
            f"({request.replicas})",
            "lower update.canary",
        )


def _window(request: SubmitRequest) -> Iterator[FieldFault]:
    hours, example = request.update.window, f"--update-window '{window.EXAMPLE}'"
    if not hours:
        if request.update.zone:
            yield FieldFault("update.zone", "update.zone requires update.window", f"window: {window.EXAMPLE}")
        return
    try:
        window.read(hours)
    except ValueError as fault:
        yield FieldFault("update.window", f"update.window (--update-window) {fault}", example)
    tasks = request.mode is Mode.BATCH or (
        request.mode is None and request.restart is not RestartPolicy.ALWAYS
    )
    if tasks:
        yield FieldFault(
            "update.window",
            "update.window (--update-window) applies only to long-running workloads, but this workload is a "
            "task",
            "--mode service",
        )


def _mode(request: SubmitRequest) -> Iterator[FieldFault]:
    mode = request.mode
    if mode in {Mode.DAEMON, Mode.SINGLETON, Mode.CRON} and request.replicas != 1:
        replicas = "one replica on every matching node" if mode is Mode.DAEMON else "one replica"
        name = "schedule" if mode is Mode.CRON else str(mode)
        yield FieldFault(
            "replicas",
            f"replicas is {request.replicas}, but a {name} always has {replicas}",
            "remove replicas",
        )
    for name in ("parallel", "retries", "deadline_s"):
        if getattr(request, name) and mode not in _TASKS:
            yield FieldFault(
                name,
                f"{name} applies only to tasks, but a {mode} keeps running",
                f"remove {name}, or set mode: batch",
            )
    if mode not in {*_TASKS, Mode.SERVICE} and request.restart not in {None, RestartPolicy.ALWAYS}:
        yield FieldFault(
            "restart",
            f"restart is {request.restart}, but a {mode} is always restarted",
            "remove restart",
        )
    if mode in {Mode.BATCH, Mode.CRON} and request.restart is RestartPolicy.ALWAYS:
        runs = "tasks of a batch" if mode is Mode.BATCH else "runs of a schedule"
        yield FieldFault(
            "restart",
            f"restart: always is not possible, because the {runs} are meant to exit",
            "to retry after a failure, set retries: 3",
        )
    if mode is Mode.CRON and request.parallel:
        yield FieldFault(
            "parallel", "parallel applies only to a batch; a schedule starts one run at a time", "remove it"
        )


def _health(request: SubmitRequest) -> Iterator[FieldFault]:
    check = request.health
    if check is None:
        return
    yield from _check(request, check, "health")
    if check.ready:
        yield from _check(request, check.readiness, "health.ready")
        if check.only_tells:
            detail = "health.ready cannot be combined with a health check that has restart: false"
            yield FieldFault("health.ready", detail, "remove one of them")


def _check(request: SubmitRequest, check: HealthCheck, field: str) -> Iterator[FieldFault]:
    ways = [name for name in ("http", "tcp", "grpc", "command") if getattr(check, name)]
    key = field.rpartition(".")[2]
    if len(ways) != 1:
        kinds = " and ".join(ways) or "nothing"
        yield FieldFault(
            field,
            f"{field} must use exactly one of http, tcp, grpc and command, but uses {kinds}",
            f"{key}: {{http: /healthz}}",
        )
    if check.service and not check.grpc:
        detail = (
            f"{field}.service{' (--health-service)' * (field == key)} applies only to a grpc health check"
        )
        yield FieldFault(f"{field}.service", detail, f"{key}: {{grpc: true, service: shop.Cart}}")
    asks = check.http is not None or check.tcp or check.grpc
    if asks and request.kind is Kind.CONTAINER and check.port is None and request.port is None:
        yield FieldFault(
            field,
            f"{field} needs a port, because a container is not assigned a port automatically",
            f"{key}: {{http: /, port: 8080}}",
        )


def _containers_only(request: SubmitRequest) -> Iterator[FieldFault]:
    if request.kind is Kind.CONTAINER:
        if request.user is not None and is_root(request.user) and request.isolation is Isolation.STRICT:
            yield FieldFault(
                "user",
                "user is root, but isolation: strict does not allow containers to start as root",
                "user: 1000",
            )
        if request.user and is_root(request.user) and request.container and request.container.never_root:
            yield FieldFault("user", "user is root, but container.never_root forbids that", "user: 1000")
        return
    for name in ("user", "scratch", "stop_signal", "privileges", "container", "together", "folders", "pull"):
        if getattr(request, name):
            yield FieldFault(
                name,
                f"{name} applies only to containers, but this workload is a {request.kind}",
                f"remove {name}",
            )
