"""The off-site copies say which data they lack."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from swarmlet.coordinator.transfers.destinations import offsite_warnings
from swarmlet.model.devices import Lent
from swarmlet.model.offsite import OFFSITE_APP
from swarmlet.model.spec import BackupPolicy, Folder, Mode, Schedule, Volume
from swarmlet.model.volumes import Kept
from tests.fakes.records import assignment, node, profile, workload
from tests.unit.coordinator.state.test_retention import cluster


def nightly(folder: str, name: str) -> BackupPolicy:
    return BackupPolicy(schedule="0 4 * * *", folder=folder, node=name)


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({"backup": nightly("backups", "n")}, ""),
        ({"backup": nightly("photos", "n")}, ""),
        ({"backup": nightly("backups", "pi")}, "backups on pi; set  folder: backups, node: n "),
        ({"backup": nightly("usb", "n")}, "not copied off site: they go to the host folder usb on n"),
        ({}, "no backups are scheduled for db"),
        ({"backup": nightly("backups", "n"), "folders": (Folder("photos", "/p", read_only=False),)}, ""),
        ({"backup": nightly("backups", "n"), "folders": (Folder("usb", "/u", read_only=True),)}, ""),
        ({"backup": nightly("backups", "n"), "folders": (Folder("usb", "/u", read_only=False),)}, "usb on n"),
    ],
)
def test_data_that_does_not_reach_the_copied_folders_gets_a_warning(fields, expected) -> None:
    copier = workload(
        "offsite",
        app=OFFSITE_APP,
        mode=Mode.CRON,
        schedule=Schedule("0 6 * * *"),
        constraints=("id==uid-n",),
        folders=(Folder("backups", "/data/backups"), Folder("photos", "/data/photos")),
    )
    db = workload("db", volumes=(Volume("data", "/data"),), **fields)
    found = cluster(workloads=[copier, db], assignments=[assignment("db")])
    found.put_node(node(profile=replace(profile("n"), volumes=(Kept("db", 0, "data", 1),))))
    found.put_node(node("pi"))
    for uid in found.nodes:
        found.put_devices(uid, tuple(Lent(name, path=f"/{name}") for name in ("backups", "photos", "usb")))
    assert [expected in warning for warning in offsite_warnings(found)] == [True] * bool(expected)
