"""What a replica is given that asks for devices."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from swarmlet.config.devices import files_at, find_files, lent
from swarmlet.errors import SwarmletError
from swarmlet.model.devices import File, Found, Listed
from swarmlet.model.workload import Resources
from swarmlet.workloads.driver_protocol import PASSING, Job, Node
from swarmlet.workloads.resources import devices
from swarmlet.workloads.resources.devices import DeviceProvider
from swarmlet.workloads.resources.grants import Device, Grant
from tests.unit.workloads.samples import assignment

LISTED = (Listed("i2c"), Listed("wind-speed", "/dev/ttyUSB0"))
THERE = {
    "i2c": Found((File("/dev/i2c-0", 0o660, 998, ours=True), File("/dev/i2c-1", 0o666, 0, ours=True))),
    "wind-speed": Found((), "there is no /dev/ttyUSB0", "plug it in"),
}


@pytest.fixture(autouse=True)
def _machine(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(devices, "find_files", lambda _listed, name, **_how: THERE[name])


def given(*names: str) -> Grant:
    job = Job(assignment(devices=names), Resources())
    return asyncio.run(DeviceProvider(LISTED, Node("c", "n", "pi")).grant(job))


def test_a_replica_finds_its_devices_by_variables_and_is_given_their_groups() -> None:
    found = given("i2c", "i2c")
    assert found.env == {"SWARM_DEVICE_I2C": "/dev/i2c-0 /dev/i2c-1"}
    assert found.devices == (Device("/dev/i2c-0", 998), Device("/dev/i2c-1"))
    assert given() == Grant()


@pytest.mark.parametrize(
    ("name", "why"),
    [("wind-speed", "there is no /dev/ttyUSB0"), ("gpio", "the node's owner does not share this device")],
)
def test_a_start_without_its_device_fails_by_name_and_is_tried_again(name: str, why: str) -> None:
    with pytest.raises(SwarmletError, match=f"{name} of the node pi cannot be used: {why}") as refused:
        given("i2c", name)
    assert refused.value.code in PASSING


def test_a_container_finds_a_device_at_the_path_that_it_asked_for(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(devices, "find_files", find_files)
    listed = (Listed("stick", "/dev/zero"), Listed("odds", "/dev/full"))

    def granted(*names: str, **fields: str) -> Grant:
        job = Job(assignment(devices=names, **fields), Resources())
        return asyncio.run(DeviceProvider(listed, Node("c", "n", "pi")).grant(job))._replace(labels={})

    zero = Device("/dev/zero", None, "/dev/ttyACM0")
    assert granted("/dev/zero:/dev/ttyACM0", image="radio") == Grant(
        {"SWARM_DEVICE_STICK": "/dev/ttyACM0"}, devices=(zero,)
    )
    assert granted("stick:/dev/ttyACM0", image="radio").devices == (zero,)
    assert granted("/dev/zero", image="radio").devices == (Device("/dev/zero"),)
    assert granted("/dev/full").env == {"SWARM_DEVICE_ODDS": "/dev/full"}
    with pytest.raises(SwarmletError, match="the node's owner does not share this device"):
        granted("/dev/null", image="radio")


def test_every_path_to_a_device_is_reported(tmp_path: Path) -> None:
    link = tmp_path / "usb-Stick"
    link.symlink_to("/dev/zero")
    listed = (Listed("stick", str(link)), Listed("gone", "/dev/none"))
    stick, gone = lent(listed)
    assert (stick.trouble, stick.paths) == ("", (str(link), "/dev/zero"))
    assert (gone.trouble, gone.paths) == ("there is no /dev/none", ("/dev/none",))
    assert list(files_at(str(link), find_files(listed, "stick"))) == [""]
    assert files_at("/dev/null", find_files(listed, "stick")) == {}


def test_a_container_starts_again_whose_device_changed_while_no_agent_ran(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(devices, "find_files", find_files)
    monkeypatch.setattr(devices, "LOOK_S", 0)
    job, node = Job(assignment(devices=("stick",), image="img"), Resources()), Node("c", "n", "pi")

    async def run() -> str:
        grant = await DeviceProvider((Listed("stick", "/dev/zero"),), node).grant(job)
        later = DeviceProvider((Listed("stick", "/dev/full"),), node)
        await later.recall(job, grant.labels)
        return await later.until_replaced(job.assignment.assignment_id, job.assignment.spec)

    assert asyncio.run(run()) == "the device stick was plugged in again, as /dev/full"
