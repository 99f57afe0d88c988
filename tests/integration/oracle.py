"""Compares a container of Docker Compose with one of ours, and finds the differences that nothing tells."""

from __future__ import annotations

import math
import os
import re
import subprocess
from collections.abc import Collection, Iterator, Mapping
from pathlib import Path
from typing import Any

import docker
import pytest

from swarmlet.client.deploy.local_folder import LocalFolder
from swarmlet.manifests.budget import Budget
from swarmlet.manifests.compose.differences import Difference
from swarmlet.manifests.compose.project import Project, read_first
from swarmlet.manifests.compose.to_deploy_file import Converted
from swarmlet.manifests.document import Fault
from swarmlet.manifests.files import Files
from swarmlet.manifests.options import LoadOptions
from swarmlet.model.spec import ENGINE_CAPABILITIES
from tests.unit.manifests.test_loader import EmptyCluster

Traits = dict[str, Any]

#: Fields that each side fills with its own names. Tests look at mounts and names from the inside.
_OWN = ("Image", "Binds", "Mounts", "Volumes", "VolumesFrom", "Links", "ExposedPorts")


#: Traits that may differ in the named services (or in all) without a warning, and the row that says so.
TOLD_BY_MANUAL = {
    "OomScoreAdj": (Difference.MEMORY, ""),
    "MemorySwap": (Difference.MEMORY, ""),
    "MemoryReservation": (Difference.RESERVES, ""),
    "LogConfig": (Difference.OUTPUT, ""),
    "AttachStdin": (Difference.OUTPUT, ""),
    "AttachStdout": (Difference.OUTPUT, ""),
    "AttachStderr": (Difference.OUTPUT, ""),
    "Labels": (Difference.NOTES, "texts lists maps"),
    "Annotations": (Difference.NOTES, "lists"),
    "Env.OF_IMAGE": (Difference.VARIABLES, "unkept"),
    "Env.DOUBLE": (Difference.VARIABLES, "lists"),
}
#: The key whose warning tells that a trait differs, unless both have one name.
KEY_OF = {
    "Capabilities": "cap_add", "CgroupnsMode": "cgroup", "CpusetCpus": "cpuset", "DnsOptions": "dns_opt",
    "IpcMode": "ipc", "MemorySwappiness": "mem_swappiness",
    "MaskedPaths": "privileged", "OpenStdin": "tty", "ReadonlyPaths": "privileged",
    "RestartPolicy": "restart",
}  # fmt: skip


def _traits(container: Mapping[str, Any]) -> Traits:
    """Return all settings of an inspected container, in one spelling and without those that are not set."""
    traits = {**container["Config"], **container["HostConfig"]}
    added, dropped = (
        {name.upper().removeprefix("CAP_") for name in traits.pop(field) or ()}
        for field in ("CapAdd", "CapDrop")
    )
    usual = set() if "ALL" in dropped else {*ENGINE_CAPABILITIES} - dropped
    is_root = traits["User"] in {"", "0", "0:0"}
    network = traits["NetworkMode"].partition(":")[0]
    variables = (entry.split("=", 1) for entry in traits.pop("Env") if "=" in entry)
    in_memory = (mount["Target"] for mount in traits.get("Mounts") or () if mount["Type"] == "tmpfs")
    traits |= {f"Env.{name}": [value] for name, value in variables if not name.startswith("SWARM_")}
    traits |= {
        "Capabilities": usual | added,
        "SecurityOpt": {re.sub(r"[:=]true\Z", "", option) for option in traits["SecurityOpt"] or ()},
        "User": not is_root and traits["User"],
        "Hostname": network != "container" and traits["Hostname"].replace(container["Id"][:12], ""),
        "NetworkMode": network in {"none", "host", "container"} and network,
        "Labels": {name for name in traits["Labels"] if not name.startswith(("com.docker.", "stratoswarm."))},
        "Devices": {  # engines let every container make the file of a device
            (one["PathOnHost"], one["PathInContainer"], one["CgroupPermissions"].replace("m", ""))
            for one in traits["Devices"] or ()
            if not (traits["Privileged"] and one["PathOnHost"] == one["PathInContainer"])  # it has all
        },
        "ExtraHosts": set(traits["ExtraHosts"] or ()),
        "Ulimits": {limit["Name"]: limit for limit in traits["Ulimits"] or ()},
        "Tmpfs": {*(traits.get("Tmpfs") or ()), *in_memory},
        "StopSignal": traits.get("StopSignal", "").removeprefix("SIG"),
        "NanoCpus": round(traits["NanoCpus"] / 1e6),
        **{field: math.ceil(traits[field] / 1e6) for field in ("Memory", "MemorySwap", "ShmSize")},
    }
    return {field: value for field, value in traits.items() if value and field not in _OWN}


def of_compose(container: Mapping[str, Any]) -> Traits:
    """Return the traits of a container of Compose, with the engine's defaults."""
    traits = _traits(container)
    check, restart = traits.get("Healthcheck", {}), traits["RestartPolicy"]
    form, *words = check.get("Test", ["NONE"])
    health = (
        ["/bin/sh", "-c", *words] if form == "CMD-SHELL" else words,
        check.get("Interval", 30e9) / 1e9,
        check.get("Timeout", 30e9) / 1e9,
        check.get("Retries", 3),
    )
    policy = {"": "never", "no": "never", "unless-stopped": "always"}.get(restart["Name"], restart["Name"])
    return traits | {
        "Healthcheck": None if form == "NONE" else health,
        "RestartPolicy": (policy, restart["MaximumRetryCount"]),
        "StopTimeout": container["Config"].get("StopTimeout", 10),
        "PortBindings": {
            (binding["HostIp"], _one_of(binding["HostPort"], target), target)
            for target, bindings in traits.get("PortBindings", {}).items()
            for binding in bindings
        },
    }


def _one_of(published: str, target: str) -> int:
    """Return the port that we take where the engine may choose one."""
    return int(published.partition("-")[0] or 0) or int(target.partition("/")[0])


def of_ours(container: Mapping[str, Any], spec: Mapping[str, Any]) -> Traits:
    """Return the traits of a container of ours, with what agent and coordinator do in the engine's place."""
    check = spec["health"]
    return _traits(container) | {
        "Healthcheck": check and (check["command"], check["every_s"], check["timeout_s"], check["retries"]),
        "RestartPolicy": (spec["restart"], spec["retries"]),
        "StopTimeout": spec["stop_grace_s"],
        "PortBindings": {
            (port.get("address", ""), port["publish"], f"{port['port']}/{port.get('protocol', 'tcp')}")
            for port in spec["ports"]
        },
    }


def converted(file: Path) -> Converted:
    """Return what becomes of a file, with a notice for each place."""
    files = Files([str(file)], {str(file): file.read_bytes()}, LocalFolder(str(file.parent)))
    first = read_first(file.read_bytes(), file.name, Budget())
    return Project(files, first, Budget(), {}, EmptyCluster(), LoadOptions()).converted()


def is_row(notice: Fault) -> bool:
    return any(notice.text.startswith(row.text.partition("{}")[0]) for row in Difference)


def key_of(notice: Fault) -> str:
    return notice.path.split(".")[2].partition("[")[0]


def needs_compose() -> None:
    """Skip a test without root or without today's Docker Compose."""
    version = subprocess.run("docker-compose version --short", shell=True, capture_output=True, check=False)  # noqa: S602
    if version.returncode or version.stdout.startswith(b"1.") or os.geteuid():
        pytest.skip("needs root and Docker Compose 2 or newer: use scripts/engines.sh")


def compose(folder: Path, *words: str) -> None:
    done = subprocess.run(["docker-compose", *words], cwd=folder, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr


def containers(engine: docker.APIClient, label: str, name: str, **filters: str) -> dict[str, str]:
    """Return the ids of the containers with a label, by the first word of the label ``name``."""
    listed = engine.containers(all=True, filters={"label": label, **filters})
    return {container["Labels"][name].split()[0]: container["Id"] for container in listed}


def untold(
    service: str, theirs: Traits, ours: Traits, notices: list[Fault], without: Collection[str] | None = None
) -> Iterator[str]:
    """Yield the differences of a service that neither a warning nor the manual tells.

    A published file names the keys that it runs ``without``; every row of the manual holds for it.
    """
    own = (notice for notice in notices if notice.path.startswith(f"services.{service}.") and is_row(notice))
    warned = {key_of(notice).replace("_", "") for notice in own} | {*(without or ())}
    told = {
        trait
        for trait, (_, only) in TOLD_BY_MANUAL.items()
        if without is not None or not only or service in only.split()
    }
    if theirs.get("PidsLimit", 0) <= 0:
        told.add("PidsLimit")  # Difference.PROCESSES
    if theirs.get("ReadonlyRootfs"):
        told.add("Tmpfs")  # Difference.SCRATCH
    if theirs.get("NetworkMode") == "host" and ours["Capabilities"] | {"NET_RAW"} == theirs["Capabilities"]:
        told.add("Capabilities")  # Difference.RAW_SOCKETS
    for trait in sorted((theirs.keys() | ours.keys()) - told):
        key = KEY_OF.get(trait, trait).lower().replace("_", "")
        if theirs.get(trait) != ours.get(trait) and key not in warned:
            yield f"{service} {trait}: {theirs.get(trait)} under Compose, {ours.get(trait)} here"
