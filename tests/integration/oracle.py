"""Describes a container of Docker Compose and one of ours in the same terms, so that they can be compared."""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Any

from swarmlet.model.spec import ROOT_CAPABILITIES

Traits = dict[str, Any]

#: Fields that each side fills with its own names. Tests look at mounts and names from the inside.
_OWN = ("Image", "Binds", "Mounts", "Volumes", "Links", "ExposedPorts")


def _traits(container: Mapping[str, Any]) -> Traits:
    """Return all settings of an inspected container, in one spelling and without those that are not set."""
    traits = {**container["Config"], **container["HostConfig"]}
    added, dropped = (
        {name.upper().removeprefix("CAP_") for name in traits.pop(field) or ()}
        for field in ("CapAdd", "CapDrop")
    )
    usual = set() if "ALL" in dropped else {*ROOT_CAPABILITIES} - dropped
    is_root = traits["User"] in {"", "0", "0:0"}
    network = traits["NetworkMode"].partition(":")[0]
    variables = (entry.split("=", 1) for entry in traits.pop("Env") if "=" in entry)
    traits |= {f"Env.{name}": [value] for name, value in variables if not name.startswith("SWARM_")}
    traits |= {
        "Capabilities": is_root and usual | added,
        "User": not is_root and traits["User"],
        "Hostname": network != "container" and traits["Hostname"].replace(container["Id"][:12], ""),
        "NetworkMode": network in {"none", "host", "container"} and network,
        "Labels": {name for name in traits["Labels"] if not name.startswith(("com.docker.", "stratoswarm."))},
        "ExtraHosts": set(traits["ExtraHosts"] or ()),
        "Ulimits": {limit["Name"]: limit for limit in traits["Ulimits"] or ()},
        "Tmpfs": {path for path in traits.get("Tmpfs") or () if not path.startswith("/mnt/")},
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
