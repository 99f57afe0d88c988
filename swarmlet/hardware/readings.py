"""Reads the device's current load, memory, disk and temperature.

The sensors are those of the profile (``thermal.py``), and memory has the same limits. The first reading finds
their files and imports ``psutil``, which counts the rest. This module writes nothing.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple, TypeVar

from swarmlet.hardware import parse_memory, parse_sensors, thermal
from swarmlet.hardware.network import why_metered
from swarmlet.hardware.power import read_supplies
from swarmlet.hardware.reader import Reader
from swarmlet.hardware.system_bus import describe_link, is_metered
from swarmlet.model.health import Sample, Space
from swarmlet.system.directories import count_free_bytes, measure_disks

T = TypeVar("T")

_NET = "/sys/class/net"
#: Readings between two checks whether the connection is metered.
_LOOKS = 10
#: Files of a memory cgroup by version: its limit and its use.
_MEMORY = {1: ("memory.limit_in_bytes", "memory.usage_in_bytes"), 2: ("memory.max", "memory.current")}


class _Files(NamedTuple):
    """The files with this device's readings, which stay the same while it runs."""

    sensors: tuple[thermal.Sensor, ...]
    groups: tuple[str, ...]  # cgroups that may limit memory here, the innermost first
    version: int


class Sensors:
    """Reads the device. Processor use is measured since the previous reading; the first value means little.

    Args:
        data_dir: The directory whose file system is measured.
        throttles_at: The temperature at which the processor throttles, by the profile, in degrees Celsius.
        reader: The files of the device.
        metered: Whether the owner says that the connection is metered; ``None`` to find it out.
    """

    def __init__(
        self,
        data_dir: str,
        throttles_at: float | None = None,
        reader: Reader | None = None,
        *,
        metered: bool | None = False,
    ) -> None:
        self._data_dir = data_dir
        self._throttles_at = throttles_at
        self._reader = reader or Reader()
        self._files: _Files | None = None
        self._metered = metered
        self._metered_looks = 0
        self._why_metered = "SWARM_METERED is set to yes" if metered else ""

    def read(self, engine_folders: Sequence[str] = ()) -> Sample:
        """Return a sample; a sensor that fails gives an unknown value, never an exception."""
        import psutil  # noqa: PLC0415 - the first seconds of a start do not need this megabyte

        reader = self._reader
        places = self._files
        if places is None:
            places = self._files = _find_files(reader)
            sensors = places.sensors
        else:
            sensors = thermal.read(reader, places.sensors)
        memory = read_memory(reader, places.groups, places.version)
        warm = thermal.warmest(sensors)
        if warm is None and places.sensors:
            self._files = None  # a driver was reloaded, and its files have other names now
        counters = _or_none(lambda: psutil.net_io_counters(pernic=True, nowrap=False)) or {}
        received, sent = traffic(
            reader, {name: (counter.bytes_recv, counter.bytes_sent) for name, counter in counters.items()}
        )
        memory_info = _or_none(lambda: psutil.Process().memory_info())
        return self.read_disk()._replace(
            cpu_percent=_or_none(lambda: psutil.cpu_percent(interval=None)) or 0.0,
            memory_used=memory.used or 0,
            memory_total=memory.total or 0,
            net_rx=received,
            net_tx=sent,
            temperature_c=warm,
            throttles_at_c=self._throttles_at,
            low_voltage=thermal.low_voltage(reader),
            battery_left=parse_sensors.battery_left(read_supplies(reader)),
            resident=memory_info.rss if memory_info else 0,
            metered=self.read_metered(),
            engine_disks=self.read_other_disks(engine_folders),
        )

    def read_metered(self) -> str:
        """Return why the connection counts as metered; checked at every tenth reading."""
        if self._metered is None:
            if self._metered_looks % _LOOKS == 0:
                self._why_metered = why_metered(self._reader, is_metered, describe_link)
            self._metered_looks += 1
        return self._why_metered

    def read_disk(self) -> Sample:
        """Return a sample of the disk alone, which is cheap."""
        try:
            status = os.statvfs(self._data_dir)
            device = os.stat(self._data_dir).st_dev  # noqa: PTH116 - pathlib costs milliseconds at every start
        except OSError:
            return Sample()
        is_stopped = has_given_up(self._reader.text("/proc/self/mountinfo") or "", device)
        return Sample(
            disk_free=count_free_bytes(status),
            disk_total=status.f_blocks * status.f_frsize,
            disk_read_only=is_stopped or bool(status.f_flag & os.ST_RDONLY),
            disk_noexec=bool(status.f_flag & os.ST_NOEXEC),
        )

    def read_other_disks(self, folders: Sequence[str]) -> tuple[Space, ...]:
        """Return each disk once that holds one of ``folders``, except that of the data directory."""
        disks = measure_disks((self._data_dir, *folders)) if folders else ()
        return tuple(space for space in disks if space.path != self._data_dir)


def has_given_up(mountinfo: str, device: int) -> bool:
    """Return whether a file system refuses writes after an error.

    Since Linux 6.12 ext4 does not report itself as read-only then; later versions list it in the options.
    """
    if "emergency_ro" not in mountinfo and "shutdown" not in mountinfo:
        return False
    number = f"{os.major(device)}:{os.minor(device)}"
    lines = (line.split(" ") for line in mountinfo.splitlines())
    return any(
        {"emergency_ro", "shutdown"} & set(fields[-1].split(","))
        for fields in lines
        if fields[2:3] == [number]
    )


def _find_files(reader: Reader) -> _Files:
    mount = parse_memory.memory_mount(parse_memory.parse_mounts(reader.text("/proc/self/mountinfo")))
    if mount is None:
        return _Files(thermal.find_sensors(reader), (), 2)
    paths = parse_memory.parse_membership(reader.text("/proc/self/cgroup"))
    path = paths.get("memory" if mount.version == 1 else "", "/")
    return _Files(thermal.find_sensors(reader), parse_memory.levels(mount, path), mount.version)


def read_memory(reader: Reader, groups: tuple[str, ...], version: int) -> parse_memory.Use:
    """Return used and total memory of the cgroup with the least limit, else of the machine."""
    machine = parse_memory.parse_meminfo(reader.text("/proc/meminfo"))
    limit_name, use_name = _MEMORY[version]
    limits = ((parse_memory.parse_limit(reader.text(f"{group}/{limit_name}")), group) for group in groups)
    least = min(((limit, group) for limit, group in limits if limit is not None), default=None)
    if least is None or (machine.total is not None and least[0] >= machine.total):
        return machine
    limit, group = least
    used = parse_memory.charged(reader.text(f"{group}/{use_name}"), reader.text(f"{group}/memory.stat"))
    return parse_memory.Use(None if used is None else min(used, limit), limit)


def traffic(reader: Reader, counters: Mapping[str, tuple[int, int]]) -> tuple[int, int]:
    """Return the received and sent bytes of the device, from the counters of its interfaces.

    Only interfaces with a device count, so that a container's traffic counts once; a container has none, and
    there all interfaces but the loopback count.
    """
    physical = {name for name in counters if reader.exists(f"{_NET}/{name}/device")}
    # A port of a built-in switch has a device, too; its bytes are counted at the interface of the processor.
    files = {name: reader.names(f"{_NET}/{name}") or () for name in physical}
    counted = {name for name in physical if not any(f"lower_{lower}" in files[name] for lower in physical)}
    chosen = [counters[name] for name in counted or set(counters) - {"lo"}]
    return sum(received for received, _ in chosen), sum(sent for _, sent in chosen)


def _or_none(read: Callable[[], T]) -> T | None:
    """Return the result of ``read``; ``None`` where /proc or /sys is missing, masked or unusual."""
    import psutil  # noqa: PLC0415 - as above

    try:
        return read()
    except (OSError, ValueError, LookupError, AttributeError, RuntimeError, psutil.Error):
        return None


def written() -> int | None:
    """Return the bytes that this process has written to disk; ``None`` where the kernel does not count."""
    for line in (Reader().text("/proc/self/io") or "").splitlines():
        name, _, value = line.partition(": ")
        if name == "write_bytes":
            return int(value)
    return None
