"""Converts readings of the device into its health and its heartbeats. Pure."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import NamedTuple

from swarmlet.model.health import DISK_FULL_BYTES, Health, Reading, Sample, Space, is_hot
from swarmlet.model.node_conditions import MEANINGS, Ailment

#: The disk counts as nearly full below this share of the file system, or below this many bytes.
DISK_SHARE = 0.05
DISK_BYTES = 200_000_000
#: Percent of a battery below which a device on battery gets no new workloads, and above which it gets them
#: again.
BATTERY_LOW, BATTERY_WELL = 15.0, 25.0
#: The disk is full below this share, or below ``DISK_FULL_BYTES``; it has space again at twice that.
FULL_SHARE = 0.01
_UNKNOWN_TEMPERATURE = -32768


class Verdict(NamedTuple):
    """The judgement of a sample. ``has_room`` is false when new workloads have no disk space.

    A full disk is no failing health: some environments then restart the agent, which would only end
    workloads.
    """

    health: Health = Health.OK
    why: str = ""
    next: str = ""
    ailments: tuple[Ailment, ...] = ()

    @property
    def has_room(self) -> bool:
        """Whether new workloads can begin here."""
        return not any(MEANINGS[ailment].idle for ailment in self.ailments)


class _Finding(NamedTuple):
    """One problem of the device, in plain words."""

    ailment: Ailment
    why: str
    next: str


def judge(sample: Sample, before: Collection[Ailment] = ()) -> Verdict:
    """Return the health of the device, with the reasons: the worst first.

    Args:
        sample: The current readings of the device.
        before: The ailments of the previous sample: each ends only at a better value than it begins with.
    """
    findings = [
        finding
        for finding in (
            _disk(sample, before),
            _engine_disks(sample.engine_disks, before),
            _noexec(sample),
            _battery(sample, before),
            _voltage(sample),
            _heat(sample, before),
        )
        if finding
    ]
    metered = (Ailment.METERED,) if sample.metered else ()
    if not findings:
        return Verdict(ailments=metered)
    return Verdict(
        Health.DEGRADED,
        "; ".join(finding.why for finding in findings),
        "; ".join(finding.next for finding in findings),
        (*(finding.ailment for finding in findings), *metered),
    )


def _disk(sample: Sample, before: Collection[Ailment]) -> _Finding | None:
    if sample.disk_read_only:
        why = "the disk is read-only: running workloads keep running, but the node gets no new workloads"
        return _Finding(Ailment.READ_ONLY, why, "check the system log, and remount the disk read-write")
    if sample.disk_free is None or not sample.disk_total:
        return None
    free_mb = sample.disk_free // 1_000_000
    if _is_full(sample.disk_free, sample.disk_total, was_full=Ailment.FULL in before):
        why = f"the disk is full: {free_mb} MB are free, so the node gets no new workloads"
        return _Finding(Ailment.FULL, why, "stop the workload that fills the disk, or free some space")
    if _is_nearly_full(sample.disk_free, sample.disk_total):
        return _Finding(
            Ailment.NEARLY_FULL, f"the disk is nearly full: {free_mb} MB are free", "free some space"
        )
    return None


def _engine_disks(disks: Sequence[Space], before: Collection[Ailment]) -> _Finding | None:
    was_full = Ailment.ENGINE_FULL in before
    full = [disk for disk in disks if _is_full(disk.free, disk.total, was_full=was_full)]
    short = full or [disk for disk in disks if _is_nearly_full(disk.free, disk.total)]
    if not short:
        return None
    ailment, state = (Ailment.ENGINE_FULL, "full") if full else (Ailment.ENGINE_NEARLY_FULL, "nearly full")
    why = f"the disk of {short[0].path} is {state}: {short[0].free // 1_000_000} MB are free"
    return _Finding(ailment, why, "free some space:  docker system df  shows what fills it")


def _is_full(free: int, total: int, *, was_full: bool) -> bool:
    return free < min(DISK_FULL_BYTES, int(total * FULL_SHARE)) * (2 if was_full else 1)


def _is_nearly_full(free: int, total: int) -> bool:
    return free < min(DISK_BYTES, int(total * DISK_SHARE))


def _noexec(sample: Sample) -> _Finding | None:
    if not sample.disk_noexec:
        return None
    why = "the data directory is mounted noexec: uploaded programs cannot run"
    return _Finding(Ailment.NOEXEC, why, MEANINGS[Ailment.NOEXEC].help)


def _battery(sample: Sample, before: Collection[Ailment]) -> _Finding | None:
    least = BATTERY_WELL if Ailment.BATTERY in before else BATTERY_LOW
    if sample.battery_left is None or sample.battery_left >= least:
        return None
    why = (
        f"the battery is nearly empty ({sample.battery_left:.0f} %):"
        " running workloads keep running, but the node gets no new workloads"
    )
    return _Finding(Ailment.BATTERY, why, "plug the device in")


def _voltage(sample: Sample) -> _Finding | None:
    if not sample.low_voltage:
        return None
    return _Finding(
        Ailment.VOLTAGE, "the supply voltage is too low", "use a stronger power supply and a short cable"
    )


def _heat(sample: Sample, before: Collection[Ailment]) -> _Finding | None:
    degrees, throttles_at = sample.temperature_c, sample.throttles_at_c
    if not is_hot(degrees, throttles_at, was_hot=Ailment.HOT in before):
        return None
    why = f"the CPU is hot: {degrees:.0f} C, and it throttles at {throttles_at:.0f} C"
    return _Finding(Ailment.HOT, why, "cool the device, or run fewer workloads on it")


def to_reading(sample: Sample, *, health: Health, workloads: int) -> Reading:
    """Return ``sample`` in the form of a heartbeat; values beyond the range of a field become its limit."""
    degrees = sample.temperature_c
    return Reading(
        health=int(health),
        workloads=min(max(workloads, 0), 0xFFFF),
        cpu_permille=min(max(round(sample.cpu_percent * 10), 0), 1000),
        temperature_centi=_UNKNOWN_TEMPERATURE
        if degrees is None
        else min(max(round(degrees * 100), -32767), 32767),
        memory_used=max(sample.memory_used, 0),
        memory_total=max(sample.memory_total, 0),
        disk_free=max(sample.disk_free or 0, 0),
        net_rx=max(sample.net_rx, 0),
        net_tx=max(sample.net_tx, 0),
    )
