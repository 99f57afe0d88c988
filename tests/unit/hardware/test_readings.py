"""How a device is now: of this machine, and of others by their files."""

from __future__ import annotations

import os

import pytest

from swarmlet.hardware.gather import read_thermal
from swarmlet.hardware.probe import probe
from swarmlet.hardware.reader import Reader
from swarmlet.hardware.readings import Sensors, has_given_up, traffic, written
from swarmlet.model.node_conditions import Ailment
from swarmlet.report.readings import judge
from tests.fixtures import trees


def read(tree: str, root, throttles_at=None):
    """Return a sample of a device of which these are the files."""
    return Sensors(str(root), throttles_at, Reader(trees.parse_tree(tree).plant(root))).read()


def test_this_machine_can_be_read(tmp_path):
    sensors = Sensors(str(tmp_path))
    first, second = sensors.read(), sensors.read()
    assert 0 < first.memory_used < first.memory_total
    assert first.disk_total >= first.disk_free > 0
    assert 0 <= second.cpu_percent <= 100
    assert first.resident > 1_000_000
    assert second.net_rx >= first.net_rx


def test_a_missing_data_directory_is_unknown_not_an_error(tmp_path):
    assert Sensors(str(tmp_path / "gone")).read().disk_free is None


def test_reading_writes_nothing(tmp_path):
    sensors = Sensors(str(tmp_path))
    sensors.read()
    before = written()
    for _ in range(20):
        sensors.read()
    assert written() == before
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize("device", trees.DEVICES)
def test_a_heartbeat_and_the_profile_tell_the_same_facts(device, tmp_path):
    tree = trees.load_tree(device)
    profile = trees.profile_of(tree, tmp_path)
    sample = Sensors(str(tmp_path), None, Reader(str(tmp_path))).read()
    assert sample.temperature_c == profile.capabilities.thermal_constraints.current_temp_celsius
    assert sample.memory_total // 10**7 / 100 == (profile.hardware.memory_gb or 0)


def test_a_machine_whose_only_sensor_is_a_zone_tells_its_temperature_everywhere(tmp_path):
    tree = (
        "/sys/class/thermal/thermal_zone2/type: x86_pkg_temp\n/sys/class/thermal/thermal_zone2/temp: 97000\n"
    )
    assert read(tree, tmp_path).temperature_c == 97.0
    profile = trees.profile_of(trees.parse_tree(tree), tmp_path)
    assert profile.capabilities.thermal_constraints.current_temp_celsius == 97.0


def test_the_warmest_of_several_processors_counts(tmp_path):
    tree = "".join(
        f"/sys/class/hwmon/hwmon{chip}/name: coretemp\n"
        f"/sys/class/hwmon/hwmon{chip}/temp1_label: Package id {chip}\n"
        f"/sys/class/hwmon/hwmon{chip}/temp1_input: {degrees}000\n"
        f"/sys/class/hwmon/hwmon{chip}/temp2_input: 99000\n"
        for chip, degrees in enumerate((51, 63))
    )
    assert read(tree, tmp_path).temperature_c == 63.0


def test_a_sensor_that_has_another_number_is_found_again(tmp_path):
    tree = "/sys/class/hwmon/hwmon{0}/name: coretemp\n/sys/class/hwmon/hwmon{0}/temp1_input: 50000\n"
    sensors = Sensors(str(tmp_path), None, Reader(trees.parse_tree(tree.format(1)).plant(tmp_path)))
    assert sensors.read().temperature_c == 50.0
    (tmp_path / "sys/class/hwmon/hwmon1").rename(tmp_path / "sys/class/hwmon/hwmon7")
    assert [sensors.read().temperature_c, sensors.read().temperature_c] == [None, 50.0]


@pytest.mark.parametrize(("alarm", "low"), [("1", True), ("0", False), (None, None)])
def test_a_raspberry_pi_tells_of_its_voltage_by_its_sensor(alarm, low, tmp_path):
    tree = "/sys/class/hwmon/hwmon0/name: cpu_thermal\n/sys/class/hwmon/hwmon1/name: rpi_volt\n"
    tree += f"/sys/class/hwmon/hwmon1/in0_lcrit_alarm: {alarm}\n" if alarm else ""
    assert read(tree, tmp_path).low_voltage is low


CONTAINER = """
/proc/meminfo:
|MemTotal: 8000000 kB
|MemAvailable: 7000000 kB
/proc/self/cgroup: 0::/inner
/proc/self/mountinfo: 1 2 0:3 / /sys/fs/cgroup ro - cgroup2 cgroup rw
/sys/fs/cgroup/memory.max: 100000000
/sys/fs/cgroup/memory.current: 75900000
/sys/fs/cgroup/memory.stat:
|anon 60000
|inactive_file 70000000
|active_file 5100000
/sys/fs/cgroup/inner/memory.max: max
/sys/fs/cgroup/inner/memory.current: 1
"""


def test_the_page_cache_of_a_container_is_no_memory_in_use_whatever_level_limits_it(tmp_path):
    sample = read(CONTAINER, tmp_path)
    assert (sample.memory_used, sample.memory_total) == (800_000, 100_000_000)


COUNTERS = {
    "lo": (9000, 9000), "eth0": (100, 200), "lan1": (90, 190), "wlan0": (10, 20), "docker0": (5000, 5000),
    "vethab12": (5000, 5000),
}  # fmt: skip


def test_only_what_passes_a_device_is_traffic(tmp_path):
    tree = "".join(f"/sys/class/net/{name}/device -> ../x\n" for name in ("eth0", "lan1", "wlan0"))
    tree += "/sys/class/net/lan1/lower_eth0 -> ../eth0\n"  # a port of a switch behind eth0
    assert traffic(Reader(trees.parse_tree(tree).plant(tmp_path)), COUNTERS) == (110, 220)


def test_in_a_container_which_has_no_device_all_but_the_loopback_counts(tmp_path):
    assert traffic(Reader(str(tmp_path)), {"lo": (9000, 9000), "eth0": (100, 200)}) == (100, 200)


def test_a_file_system_that_gave_up_after_an_error_is_read_only():
    mounts = "29 1 8:2 / / rw shared:1 - ext4 /dev/sda2 rw,{}\n30 29 8:3 / /data rw - ext4 /dev/sda3 rw\n"
    assert has_given_up(mounts.format("emergency_ro,errors=remount-ro"), os.makedev(8, 2))
    assert not has_given_up(mounts.format("emergency_ro,errors=remount-ro"), os.makedev(8, 3))
    assert not has_given_up(mounts.format("errors=remount-ro"), os.makedev(8, 2))


def test_a_raspberry_pi_with_a_weak_supply_in_the_sun_says_both(tmp_path):
    root = trees.load_tree("raspberry_pi_5_weak_supply").plant(tmp_path)
    most = probe(root).capabilities.thermal_constraints.max_temp_celsius
    sample = Sensors(root, most, Reader(root)).read()
    assert judge(sample._replace(disk_free=None)).ailments == (Ailment.VOLTAGE, Ailment.HOT)


def test_each_temperature_is_read_once_at_the_start_and_once_each_time(tmp_path):
    hwmon, zone = "/sys/class/hwmon/hwmon0", "/sys/class/thermal/thermal_zone0"
    chip = f"{hwmon}/name: coretemp\n{hwmon}/temp1_input: 45000\n{hwmon}/temp1_label: Package id 0\n"
    root = trees.parse_tree(f"{chip}{zone}/type: x86_pkg_temp\n{zone}/temp: 45000\n").plant(tmp_path)
    asked = []

    class Counting(Reader):
        def text(self, path):
            asked.append(path)
            return super().text(path)

    reader = Counting(str(root))
    assert read_thermal(reader).degrees == 45.0
    assert (asked.count(f"{hwmon}/temp1_input"), asked.count(f"{zone}/temp")) == (1, 0)
    sensors = Sensors(str(tmp_path), reader=reader)
    for times in (2, 3):
        assert sensors.read().temperature_c == 45.0
        assert asked.count(f"{hwmon}/temp1_input") == times


@pytest.mark.parametrize(("inodes", "free"), [(9, 0), (0, 5 * 4096)])
def test_a_disk_without_a_free_inode_is_full_unless_it_counts_none(tmp_path, monkeypatch, inodes, free):
    status = os.statvfs_result((4096, 4096, 9, 5, 5, inodes, 0, 0, 0, 255))
    monkeypatch.setattr(os, "statvfs", lambda _path: status)
    assert Sensors(str(tmp_path)).read().disk_free == free
