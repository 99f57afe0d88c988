"""Says what a container engine can do, and what it leaves out. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from swarmlet.model.image_stores import is_containerd, list_folders
from swarmlet.model.workload import Resources, WorkloadSpec
from swarmlet.workloads.containers.gpus import Ways, read_ways

#: Names of processors in images, by the output of ``uname -m``.
_PROCESSORS = {
    "x86_64": "amd64", "aarch64": "arm64", "armv7l": "arm", "armv6l": "arm", "i686": "386", "i386": "386",
}  # fmt: skip

#: Refusals because the engine's init (Docker, Podman) or a control group (crun, runc) is missing.
_NO_INIT = re.compile(r"docker-init|container-init|catatonit")

#: Refusals to copy files because a mount lies behind a link (Docker 29.5.1 and 29.7.0, and Debian's builds).
_NO_LINKS = re.compile(r"path escapes from parent|mkdirat \S+: file exists")

_NO_GROUP = re.compile(
    r"controller `(cpu|memory|pids)` is not available|/(cpu|memory|pids)\.max: no such file"
)


#: Memory of a machine for each thread that its kernel allows: threads may take an eighth of it.
_BYTES_A_THREAD = 128 * 1024
#: Numbers that a kernel has for processes and threads, unless its owner raises that.
_MOST_THREADS = 32768


class EngineFeatures(NamedTuple):
    """The capabilities that an engine reports.

    ``processor`` is that of its containers and ``kernel`` the machine's, both named as in images; they differ
    on a 32-bit system with a 64-bit kernel. ``lack`` says why the engine's init is not used.
    ``reached`` says whether this machine reaches the addresses of its containers, ``maps_root`` whether a
    container's root is another user of this machine. ``threads`` is the most that the machine can have; 0 if
    that is unknown.
    """

    cpus: int
    init: bool
    memory: bool
    swap: bool
    cpu: bool
    pids: bool
    bridge: bool
    podman: bool = False
    processor: str = ""
    lack: str = ""
    reached: bool = True
    gpus: Ways = Ways()
    maps_root: bool = False
    threads: int = 0
    #: Whether it has the containerd image store.
    containerd: bool = False
    kernel: str = ""
    #: Whether SELinux confines its containers.
    selinux: bool = False
    #: Whether it is the snap of Docker, under which a container with ``no-new-privileges`` cannot start.
    snap: bool = False
    #: The folders with its images and volumes.
    folders: tuple[str, ...] = ()
    #: Whether it copies the files of a container that has a mount behind a link of its image.
    follows_links: bool = True


def read_facts(
    info: Mapping[str, Any], *, podman: bool = False, arch: str = "", machine: str = ""
) -> EngineFeatures:
    """Return the capabilities of an engine from its ``/info``.

    Docker names the kernel's processor there, and its own in ``arch``, of ``/version``. Podman names its own;
    ``machine`` is ``uname -m``.
    """
    networks = (info.get("Plugins") or {}).get("Network") or ()
    named = str(info.get("Architecture") or "")
    kernel = machine if podman and machine else named
    options = [str(option).partition(",")[0] for option in info.get("SecurityOptions") or ()]
    # Containers of a rootless engine are in a network that this machine cannot reach.
    rootless = bool(info.get("Rootless")) or "name=rootless" in options
    # A rootless Podman accepts limits with cgroups v1 and ignores them.
    bounds = not (podman and info.get("Rootless") and str(info.get("CgroupVersion")) == "1")
    return EngineFeatures(
        cpus=int(info.get("NCPU") or 0),
        # Podman does not say whether its init is installed; without one it refuses the first container.
        init=podman or bool(info.get("InitBinary")),
        memory=bounds and bool(info.get("MemoryLimit")),
        swap=bounds and bool(info.get("SwapLimit")),
        cpu=bounds and bool(info.get("CpuCfsQuota", True)),
        pids=bounds and bool(info.get("PidsLimit")),
        bridge="bridge" in networks,
        podman=podman,
        processor=arch or _PROCESSORS.get(named, named),
        kernel=_PROCESSORS.get(kernel, kernel),
        reached="bridge" in networks and not rootless,
        containerd=is_containerd(info),
        selinux="name=selinux" in options,
        snap=str(info.get("DockerRootDir")).startswith("/var/snap/docker/"),
        folders=list_folders(info),
        gpus=read_ways(info, podman=podman),
        maps_root=rootless or "name=userns" in options,
        threads=min(int(info.get("MemTotal") or 0) // _BYTES_A_THREAD, _MOST_THREADS),
    )


def out_of_reach(spec: WorkloadSpec, facts: EngineFeatures) -> str | None:
    """Return why a container's health can never be checked here, ``None`` when it can."""
    checks = (spec.health, spec.health.readiness) if spec.health else ()
    at_ports = [check for check in checks if not check.command]
    if facts.reached or not at_ports:
        return None
    if facts.bridge and not any(check.tcp for check in at_ports):  # a forwarder accepts any connection
        return None
    return (
        "the health check uses a port, but the agent cannot reach this engine's containers;"
        " use a command as the health check"
    )


def lacks_init(refusal: str) -> bool:
    """Return whether an engine refuses a container because its own init is not installed."""
    return _NO_INIT.search(refusal) is not None


def without(facts: EngineFeatures, refusal: str) -> EngineFeatures | None:
    """Return ``facts`` without the capability that an engine lacks, by the message of its refusal.

    An init may not be installed, and rootless engines have only some control groups. The start reports what
    is missing (:func:`note`). Return ``None`` when the refusal has another reason.
    """
    if facts.init and lacks_init(refusal):
        return facts._replace(init=False, lack=refusal)
    if facts.follows_links and _NO_LINKS.search(refusal):
        return facts._replace(follows_links=False)
    missing = _NO_GROUP.search(refusal)
    match missing and (missing[1] or missing[2]):
        case "cpu" if facts.cpu:
            return facts._replace(cpu=False)
        case "memory" if facts.memory:
            return facts._replace(memory=False, swap=False)
        case "pids" if facts.pids:
            return facts._replace(pids=False)
    return None


def note(requested: Resources, facts: EngineFeatures, warnings: Sequence[str] = ()) -> str:
    """Return a text about settings that were not applied (W3), by ``facts`` and the engine's ``warnings``."""
    missing = []
    if requested.memory_mb is not None and not facts.memory:
        missing.append("memory")
    if requested.cpu is not None and not facts.cpu:
        missing.append("CPU")
    limits = f"the {' and '.join(missing)} limit is not enforced by this engine" if missing else ""
    init = (
        f"the container runs without an init process and may ignore stop signals: {facts.lack}"
        if facts.lack
        else ""
    )
    texts = (" ".join(warning.split()).rstrip(".") for warning in warnings)
    return "; ".join(filter(None, (limits, init, *texts)))


def missed_volumes(declared: Sequence[str], own: Sequence[str], mounted: Sequence[str]) -> str:
    """Return a warning if a workload's volume is not where its image keeps data; else an empty text.

    Args:
        declared: The paths of the volumes that the image declares.
        own: The paths of the workload's volumes.
        mounted: The paths of all volumes and folders that the container gets.
    """

    def is_at(path: str, place: str) -> bool:
        return f"/{path.strip('/')}/".startswith(f"/{place.strip('/')}/")

    # A volume above a declared one does not help: the engine puts a new, empty one over it.
    unkept = [place for place in declared if not any(is_at(path, place) for path in mounted)]
    stray = [path for path in own if not any(is_at(path, place) for place in declared)]
    if not unkept or not stray:
        return ""
    places = ", ".join(unkept)
    return (
        f"its image keeps data in {places}, and that data is lost when the replica is removed,"
        f" because the volume is mounted at {stray[0]} instead"
    )


def loose(facts: EngineFeatures) -> str:
    """Return which limits of ``isolation: strict`` an engine does not support; empty when it supports all."""
    limits = {"memory": facts.memory, "CPU": facts.cpu, "processes": facts.pids}
    return ", ".join(name for name, is_limited in limits.items() if not is_limited)
