"""Texts of the agent for its own steps, 1 and 6, and for warnings. Pure."""

from __future__ import annotations

from collections.abc import Mapping

from swarmlet.model.profile import Profile

#: The warning of an agent that cannot keep processes from its own files.
UNISOLATED = (
    "this node cannot isolate process workloads: the kernel has no Landlock, and the agent has neither root"
    " nor user namespaces. It runs no process of a restricted user, and none beside another app's secrets or"
    " volumes.  To accept the risk, set SWARM_ALLOW_UNISOLATED=true"
)


def hardware(profile: Profile) -> str:
    """Return step 1: ``Raspberry Pi 4 (arm64, 4 cores, 8.0 GB, 45 C)``, without unknown values."""
    details = profile.hardware
    facts = [details.architecture]
    if details.cpu_cores is not None:
        facts.append(f"{details.cpu_cores:g} core{'' if details.cpu_cores == 1 else 's'}")
    if details.memory_gb is not None:
        facts.append(f"{details.memory_gb:.1f} GB")
    temperature = profile.capabilities.thermal_constraints.current_temp_celsius
    if temperature is not None:
        facts.append(f"{temperature:.0f} C")
    shown = ", ".join(fact for fact in facts if fact)
    return f"{_device(profile)} ({shown})" if shown else _device(profile)


def _device(profile: Profile) -> str:
    kind = profile.hardware.device_type or ""
    if kind.startswith(("raspberry", "jetson")):
        return kind.replace("_", " ").title()
    return profile.hardware.cpu_model or kind.replace("_", " ") or "this device"


def ready(limits: Mapping[str, float]) -> str:
    """Return step 6: ``accepting work (limits 2 cores, 512 MB)``."""
    shown = []
    if "cpu_cores" in limits:
        shown.append(f"{limits['cpu_cores']:g} core{'' if limits['cpu_cores'] == 1 else 's'}")
    if "memory_mb" in limits:
        shown.append(f"{limits['memory_mb']:g} MB")
    if "storage_gb" in limits:
        shown.append(f"{limits['storage_gb']:g} GB of disk")
    return f"accepting work (limits {', '.join(shown)})" if shown else "accepting work (no limits set)"


def unenforced(profile: Profile, limits: Mapping[str, float]) -> list[str]:
    """Return a warning for each limit this kernel cannot enforce (W3)."""
    kinds = []
    if "memory_mb" in limits and profile.enforcement.memory == "unenforced":
        kinds.append("memory")
    if "cpu_cores" in limits and profile.enforcement.cpu == "unenforced":
        kinds.append("CPU")
    return [
        f"this device cannot enforce {kind} limits on processes;"
        " the cluster only uses the limits to place workloads.  see: swarmlet profile-hardware"
        for kind in kinds
    ]


def containers_not_allowed(name: str) -> str:
    """Return the warning for a new node that has a container engine, and a token without ``docker``."""
    from swarmlet.model.engine_access import GRANT  # noqa: PLC0415 - only at a join

    return (
        "this node will not run containers, because its token does not allow docker."
        f"  To allow them, run this on the coordinator:  {GRANT.format(name=name)}"
    )


def rejoin_after_loss(name: str) -> str:
    """Return the step for a device that may have used its token, and has lost its identity since."""
    return (
        f"on the coordinator:  stratoswarm cluster create-join-token --replace {name}  if this device has"
        " joined before, or else the same without  --replace;  to keep its identity from now on, add  -v"
        " swarmlet:/data  to  docker run"
    )


def capabilities(profile: Profile) -> tuple[str, ...]:
    """Return the capabilities of this device beyond running processes; the token may grant fewer (T8)."""
    offers = []
    if profile.container_engine is not None:
        offers.append("docker")
    if profile.capabilities.gpu_count or profile.gpus:  # a driver may come later
        offers.append("gpu")
    return tuple(offers)
