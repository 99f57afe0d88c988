"""Health of a node, and the reading in every heartbeat."""

from __future__ import annotations

import enum
from typing import NamedTuple


class Health(enum.IntEnum):
    """The node's own judgement of its health. The value is the byte on the wire."""

    OK = 0
    DEGRADED = 1  # works, but a user should look at it (disk nearly full, too little voltage, heat)
    FAILING = 2  # should not get workloads


#: A disk with fewer free bytes is full: a new workload would soon fail. Smaller disks count by their size.
DISK_FULL_BYTES = 16_000_000


#: Degrees below the throttling point at which a processor counts as hot, and as cooled again.
NEARLY_C, COOLED_C = 5.0, 10.0


class Reading(NamedTuple):
    """The fixed fields of a heartbeat, in wire order (``docs/develop/protocol.md``).

    The class is a named tuple because readings cross the native boundary thousands of times a second as plain
    tuples.
    """

    health: int = 0
    workloads: int = 0
    cpu_permille: int = 0  # of all cores together, 0 to 1000
    temperature_centi: int = -32768  # hundredths of a degree Celsius; -32768 is "unknown"
    memory_used: int = 0  # bytes
    memory_total: int = 0  # bytes
    disk_free: int = 0  # bytes in the data directory's file system
    net_rx: int = 0  # bytes since boot
    net_tx: int = 0  # bytes since boot


class Space(NamedTuple):
    """The bytes of the file system that holds a folder."""

    path: str
    free: int
    total: int


class Sample(NamedTuple):
    """One measurement of a device. Sizes in bytes, temperatures in degrees Celsius; ``None`` is unknown."""

    cpu_percent: float = 0.0
    memory_used: int = 0
    memory_total: int = 0
    net_rx: int = 0
    net_tx: int = 0
    temperature_c: float | None = None
    disk_free: int | None = None
    disk_total: int | None = None
    disk_read_only: bool = False
    disk_noexec: bool = False
    engine_disks: tuple[Space, ...] = ()  # those with images or volumes, except that of the data directory
    throttles_at_c: float | None = None
    low_voltage: bool | None = None
    battery_left: float | None = None  # percent, while the device lives on its battery
    resident: int = 0
    metered: str = ""  # the reason why the connection counts as metered, if it does


def is_hot(degrees: float | None, most: float | None, *, was_hot: bool = False) -> bool:
    """Return whether a processor is near or above the temperature at which it slows down.

    Args:
        degrees: The temperature of the processor, in degrees Celsius.
        most: The temperature at which it slows down.
        was_hot: The previous answer: it stays until the processor cooled.
    """
    if degrees is None or most is None:
        return False
    return degrees >= most - (COOLED_C if was_hot else NEARLY_C)
