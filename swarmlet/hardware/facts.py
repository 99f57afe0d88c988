"""The contents of a device's files. ``gather.py`` reads them, ``assemble.py`` interprets them."""

from __future__ import annotations

from typing import NamedTuple

from swarmlet.hardware.default_name import Marks
from swarmlet.hardware.gpus import Found, Told
from swarmlet.hardware.parse_board import Signs
from swarmlet.hardware.parse_cpu import CpuInfo
from swarmlet.hardware.parse_devices import Interface, PciDevice
from swarmlet.hardware.parse_sensors import Trip
from swarmlet.model.interpreter import Interpreter


class CpuFacts(NamedTuple):
    """Processors and their limits."""

    info: CpuInfo = CpuInfo()
    online: frozenset[int] | None = None
    allowed: frozenset[int] | None = None
    quotas: tuple[float, ...] = ()  # cores, one for each level that has a quota


class MemoryFacts(NamedTuple):
    """Memory and its limits, in bytes. ``controller`` is ``v1``, ``v2``, ``off`` or unknown."""

    total: int | None = None
    limits: tuple[int, ...] = ()
    controller: str | None = None


class ThermalFacts(NamedTuple):
    """The processor's temperature in degrees Celsius, and the trip points of its sensors."""

    degrees: float | None = None
    trips: tuple[Trip, ...] = ()


class DeviceFiles(NamedTuple):
    """The contents of a device's files."""

    cpu: CpuFacts = CpuFacts()
    memory: MemoryFacts = MemoryFacts()
    signs: Signs = Signs()
    thermal: ThermalFacts = ThermalFacts()
    pci: tuple[PciDevice, ...] | None = None  # devices that can compute or show pictures
    nvidia: int = 0
    gpus: tuple[Found, ...] = ()
    route: str | None = None  # the interface of the default route
    interfaces: dict[str, Interface] = {}  # noqa: RUF012 - never changed, like all facts
    marks: Marks = Marks()
    hostname: str | None = None


class Host(NamedTuple):
    """Values of the running system: from system calls, the engine's socket, and NVIDIA's library."""

    machine: str
    pointer_bits: int
    storage_bytes: int | None = None
    gpus: tuple[Told, ...] | None = None  # by NVIDIA's library, when it answered
    engine: str | None = None
    python: Interpreter | None = None  # the interpreter of this program
    python_patch: int = 0  # the third number of its version
    python_closed: str = ""  # the path that keeps workloads from it
    glibc: str = ""  # the machine's, as a platform of wheels
