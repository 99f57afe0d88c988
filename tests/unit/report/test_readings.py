"""What a look at the device means."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.model.health import Health, Sample, Space
from swarmlet.model.node_conditions import Ailment
from swarmlet.report.readings import judge, to_reading


@pytest.mark.parametrize(
    ("sample", "health", "why"),
    [
        (Sample(disk_free=10**11, disk_total=10**12), Health.OK, ""),
        (
            Sample(disk_free=10**8, disk_total=10**12),
            Health.DEGRADED,
            "the disk is nearly full: 100 MB are free",
        ),
        (Sample(disk_free=10**8, disk_total=10**9), Health.OK, ""),
        (Sample(low_voltage=True), Health.DEGRADED, "the supply voltage is too low"),
        (Sample(low_voltage=False), Health.OK, ""),
        (
            Sample(temperature_c=83.2, throttles_at_c=85.0),
            Health.DEGRADED,
            "the CPU is hot: 83 C, and it throttles at 85 C",
        ),
        (Sample(temperature_c=79.0, throttles_at_c=85.0), Health.OK, ""),
        (Sample(temperature_c=99.0), Health.OK, ""),
        (Sample(), Health.OK, ""),
    ],
)
def test_a_sample_is_judged(sample, health, why):
    verdict = judge(sample)
    assert (verdict.health, verdict.why) == (health, why)
    assert bool(verdict.next) == (health is not Health.OK)


def test_a_full_disk_takes_no_new_work_until_there_is_twice_the_room():
    seen = []
    before = ()
    for free_mb in (40, 15, 17, 31, 33, 17, 15):
        verdict = judge(Sample(disk_free=free_mb * 10**6, disk_total=10**12), before)
        before = verdict.ailments
        seen.append(verdict.has_room)
        assert verdict.health is Health.DEGRADED
    assert seen == [True, False, False, False, True, True, False]
    assert judge(Sample(disk_free=10**6, disk_total=2 * 10**7)).has_room, "a small disk counts by its size"


def test_a_read_only_disk_takes_no_new_work():
    verdict = judge(Sample(disk_free=10**11, disk_total=10**12, disk_read_only=True))
    assert not verdict.has_room
    assert "read-only" in verdict.why


def test_a_hot_processor_stays_so_until_it_cooled():
    seen = []
    before = ()
    for degrees in (79.0, 80.0, 76.0, 74.0, 79.0):
        before = judge(Sample(temperature_c=degrees, throttles_at_c=85.0), before).ailments
        seen.append(bool(before))
    assert seen == [False, True, True, False, False]


def test_all_that_is_wrong_is_told_the_worst_first():
    verdict = judge(
        Sample(0.0, disk_read_only=True, low_voltage=True, temperature_c=90.0, throttles_at_c=85.0)
    )
    assert verdict.ailments == (Ailment.READ_ONLY, Ailment.VOLTAGE, Ailment.HOT)
    assert [part in verdict.why for part in ("read-only", "voltage", "hot")] == [True] * 3


FLOATS = st.floats(-1e6, 1e6)
SIZES = st.integers(-1, 2**50)


@given(FLOATS, st.none() | FLOATS, SIZES, st.none() | SIZES, st.integers(-5, 10**6))
def test_every_reading_fits_its_wire_fields(cpu, warm, size, free, workloads):
    sample = Sample(cpu, size, size, size, size, warm, free)
    reading = to_reading(sample, health=Health.OK, workloads=workloads)
    assert 0 <= reading.cpu_permille <= 1000
    assert -32768 <= reading.temperature_centi <= 32767
    assert 0 <= reading.workloads <= 0xFFFF
    assert all(value >= 0 for value in reading[4:])
    assert (reading.temperature_centi == -32768) == (warm is None)


def test_a_device_on_its_last_charge_takes_no_new_work_until_it_has_some_again() -> None:
    low = judge(Sample(battery_left=14.0))
    assert (low.ailments, low.has_room) == ((Ailment.BATTERY,), False)
    assert "14 %" in low.why
    assert judge(Sample(battery_left=24.0), low.ailments).ailments == (Ailment.BATTERY,)
    assert judge(Sample(battery_left=25.0), low.ailments).has_room
    assert judge(Sample(battery_left=None), low.ailments).has_room  # plugged in


@pytest.mark.parametrize(
    ("free_mb", "ailments"),
    [(5000, ()), (150, (Ailment.ENGINE_NEARLY_FULL,)), (9, (Ailment.ENGINE_FULL,))],
)
def test_the_fullest_disk_of_the_engine_is_named(free_mb, ailments):
    disks = Space("/var/lib/containerd", 5 * 10**9, 10**12), Space("/ssd", free_mb * 10**6, 10**12)
    verdict = judge(Sample(engine_disks=disks))
    assert verdict.ailments == ailments
    assert ("/ssd" in verdict.why) == bool(ailments)
    assert verdict.has_room == (Ailment.ENGINE_FULL not in ailments)
