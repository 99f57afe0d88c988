"""The off-site copies say which data they lack."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from swarmlet.coordinator.transfers.destinations import (
    offsite_warnings,
    refuse_missed_schedules,
    refuse_uncopied_schedules,
)
from swarmlet.errors import SwarmletError
from swarmlet.model.devices import Lent
from swarmlet.model.offsite import OFFSITE_APP, OffsiteRequest
from swarmlet.model.offsite_workload import LOCAL_ONLY
from swarmlet.model.spec import BackupPolicy, Folder, Mode, Schedule, Volume
from swarmlet.model.volumes import Kept
from tests.fakes.records import assignment, node, profile, workload
from tests.unit.coordinator.state.test_retention import cluster


def nightly(folder: str, name: str) -> BackupPolicy:
    return BackupPolicy(schedule="0 4 * * *", folder=folder, node=name)


def cluster_with(fields, local_only: str = ""):
    """Return a cluster whose node n copies backups and photos off site, and runs db with these fields."""
    copier = workload(
        "offsite",
        app=OFFSITE_APP,
        env={LOCAL_ONLY: local_only},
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
    return found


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
    found = cluster_with(fields)
    assert [expected in warning for warning in offsite_warnings(found)] == [True] * bool(expected)


@pytest.mark.parametrize(
    ("policy", "step"), [(nightly("backups", "pi"), "--local-only db"), (nightly("usb", "n"), "--also usb")]
)
def test_a_schedule_that_would_miss_the_copies_is_refused_unless_its_app_is_named(policy, step) -> None:
    spec = workload("db", backup=policy).spec
    with pytest.raises(SwarmletError, match="would not be copied off site"):
        refuse_uncopied_schedules(cluster_with({}), [spec])
    refuse_uncopied_schedules(cluster_with({}), [workload("db", backup=nightly("photos", "n")).spec])
    refuse_uncopied_schedules(cluster_with({}, "db"), [spec])
    assert offsite_warnings(cluster_with({"backup": policy}, "db")) == ()

    scheduled = cluster_with({"backup": policy})
    refuse_uncopied_schedules(scheduled, [spec])  # as in a restore
    request = OffsiteRequest(folder="backups", variables={}, passphrase="")
    with pytest.raises(SwarmletError) as refusal:
        refuse_missed_schedules(scheduled, request, scheduled.nodes["uid-n"])
    assert refusal.value.next.endswith(step)
    option, name = step.split()
    allowed = replace(request, **{option[2:].replace("-", "_"): (name,)})
    refuse_missed_schedules(scheduled, allowed, scheduled.nodes["uid-n"])
