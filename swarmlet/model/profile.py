"""The hardware profile of a device, in the field names of the published JSON.

Unknown values are ``None``, never guessed. ``hardware/`` fills it, ``model/classification.py`` judges it.
"""

import functools

import msgspec

from swarmlet.model.cloud import Cloud
from swarmlet.model.devices import Lent
from swarmlet.model.engines import EngineReport
from swarmlet.model.gpus import Gpu
from swarmlet.model.interpreter import Interpreter
from swarmlet.model.volumes import Kept


class Hardware(msgspec.Struct, frozen=True, gc=False):
    """Processor, memory and storage that the workloads of this device can see.

    Sizes are decimal gigabytes of the device or of its cgroup limit, whichever is smaller.
    """

    cpu_model: str | None = None
    cpu_cores: float | None = None
    memory_gb: float | None = None
    storage_gb: float | None = None
    architecture: str | None = None
    device_type: str | None = None
    device_type_reason: str | None = None  # the evidence for the type, where the model does not name it


class Thermal(msgspec.Struct, frozen=True, gc=False):
    """The temperature at which the device throttles and its current one, in degrees Celsius."""

    max_temp_celsius: float | None = None
    current_temp_celsius: float | None = None


class Capabilities(msgspec.Struct, frozen=True, gc=False):
    """Features of the device beside computing."""

    gpu_count: int | None = None
    network_bandwidth_mbps: float | None = None
    battery_powered: bool | None = None
    thermal_constraints: Thermal = Thermal()


class Classification(msgspec.Struct, frozen=True, gc=False):
    """The class of a node, its suitable work, and the reason for people."""

    node_class: str
    suitability: tuple[str, ...]
    reason: str


#: The value for a limit that nothing enforces.
UNENFORCED = "unenforced"


class Enforcement(msgspec.Struct, frozen=True, gc=False):
    """The mechanisms by which this kernel enforces a workload's limits (W3), or ``unenforced``."""

    memory: str = "unenforced"
    cpu: str = "unenforced"
    pids: str = "unenforced"
    files: str = "unenforced"
    syscalls: str = "unenforced"
    engine: str = "unenforced"  # the mechanism that blocks processes from the machine's container engine
    network: str = "unenforced"  # likewise, from the credentials that clouds give to their machines

    @property
    def separates_files(self) -> bool:
        """Whether a process cannot read the files of other workloads."""
        return self.files != UNENFORCED


@functools.lru_cache(maxsize=256)
def gaps(enforcement: Enforcement) -> tuple[str, ...]:
    """Return the parts of a sandbox that a kernel does not fully enforce: ``isolation: strict`` needs all."""
    in_groups = {name: getattr(enforcement, name).startswith("cgroup") for name in ("memory", "cpu", "pids")}
    is_enforced = {
        **in_groups,
        "files": enforcement.files == "landlock",
        "syscalls": enforcement.syscalls != UNENFORCED,
        "engine": enforcement.engine != UNENFORCED,
        "network": enforcement.network != UNENFORCED,
    }
    return tuple(name for name, enforced in is_enforced.items() if not enforced)


class Profile(msgspec.Struct, frozen=True, gc=False):
    """All values that ``swarmlet profile-hardware`` prints.

    ``node_id`` is the node's *name* (the published field name); ``fingerprint`` is a hex SHA-256 over board
    serial, MAC addresses and machine id. A fingerprint can be forged, so it never grants anything. ``marks``
    distinguish devices with the same fingerprint (``model/device_marks.py``); a device may have none.
    ``python`` runs workloads that are Python, ``devices`` are lent to workloads; earlier agents send neither.
    ``python_closed`` is the path that keeps workloads from the node's Python, if there is one. ``gpus`` are
    its graphics processors and other accelerators, also those that its token does not allow. ``volumes`` are
    the volumes of a member: the coordinator adds them, and no device prints them.
    ``container_architecture`` is that of the container engine, where it is not the agent's. ``glibc`` is the
    machine's, as a platform such as ``manylinux_2_36_x86_64``, if it has one.
    """

    node_id: str
    hardware: Hardware
    capabilities: Capabilities
    classification: Classification
    fingerprint: str | None = None
    container_engine: str | None = None
    enforcement: Enforcement = Enforcement()
    marks: tuple[str, ...] | msgspec.UnsetType = msgspec.UNSET
    python: Interpreter | None = None
    python_closed: str | msgspec.UnsetType = msgspec.UNSET
    #: The third number of the version of ``python``.
    python_patch: int | msgspec.UnsetType = msgspec.UNSET
    gpus: tuple[Gpu, ...] | msgspec.UnsetType = msgspec.UNSET
    devices: tuple[Lent, ...] = ()
    volumes: tuple[Kept, ...] | msgspec.UnsetType = msgspec.UNSET
    container_architecture: str | msgspec.UnsetType = msgspec.UNSET
    #: Set for a member whose container engine is too old to be used.
    old_engine: bool | msgspec.UnsetType = msgspec.UNSET
    glibc: str | msgspec.UnsetType = msgspec.UNSET
    #: Set for a machine in a cloud.
    cloud: Cloud | msgspec.UnsetType = msgspec.UNSET


def with_engine(profile: Profile, engine: EngineReport) -> Profile:
    """Return a profile with the container engine that answers now; an unknown architecture stays."""
    own = engine.architecture or container_architecture(profile)
    other = own if own and own != profile.hardware.architecture else msgspec.UNSET
    return msgspec.structs.replace(
        profile,
        container_engine=engine.version,
        container_architecture=other,
        old_engine=engine.is_old or msgspec.UNSET,
    )


def container_architecture(profile: Profile) -> str | None:
    """Return the architecture for which a node runs containers."""
    return profile.container_architecture or profile.hardware.architecture
