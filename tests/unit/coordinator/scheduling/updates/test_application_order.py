"""Which jobs run while the old versions still serve."""

from __future__ import annotations

from typing import Any

import pytest

from swarmlet.coordinator.scheduling.updates.application_order import JobOrder, Part, order_job
from swarmlet.model.spec import Condition, Folder, Mode, Together, Volume
from swarmlet.model.update_policy import Order, UpdatePolicy
from swarmlet.model.workload import Kind, Network, Resources, WorkloadSpec

FIRST = UpdatePolicy(order=Order.START_FIRST)


def make_spec(name: str, *, mode: Mode = Mode.SERVICE, waits: str = "", **fields: Any) -> WorkloadSpec:
    after = {one: Condition.SUCCEEDED if one.endswith("job") else Condition.STARTED for one in waits.split()}
    together = Together((name,), after)
    return WorkloadSpec(name=name, kind=Kind.CONTAINER, image=name, mode=mode, together=together, **fields)


def make_service(name: str, *, changes: bool = False, **fields: Any) -> Part:
    spec = make_spec(name, **fields)
    return Part(spec, spec, changes)


def make_job(name: str = "job", **fields: Any) -> Part:
    return Part(make_spec(name, mode=Mode.BATCH, **fields), changes=True)


def decide(*parts: Part) -> JobOrder:
    return order_job(parts[0].spec, parts)


WEB = make_service("web", waits="job", update=FIRST, changes=True)
FILES, READ_FILES = (Volume("files", "/f", of="other", read_only=flag) for flag in (False, True))
MEDIA, FILMS = (Folder(path.rpartition("/")[2], "/m", host_path=path) for path in ("/media", "/media/films"))


def test_only_a_running_service_that_waits_for_a_job_can_ask_for_it() -> None:
    worker = make_service("worker", waits="job", changes=True)
    assert decide(make_job(), WEB, worker).is_early
    assert decide(make_job(), WEB._replace(changes=False), worker).is_early
    assert decide(make_job(), WEB._replace(running=None), worker) == JobOrder()
    assert decide(make_job(), make_service("web", update=FIRST, changes=True), worker) == JobOrder()


def test_a_service_that_cannot_run_twice_still_serves_during_the_job() -> None:
    web = make_service("web", waits="job", update=FIRST, changes=True, folders=(MEDIA,))
    assert decide(make_job(), web).is_early


@pytest.mark.parametrize(
    ("of_job", "of_service", "shared"),
    [
        ({"volumes": (FILES,)}, {"volumes": (READ_FILES,)}, "the writable volume files"),
        ({"volumes": (READ_FILES,)}, {"volumes": (FILES,)}, "the writable volume files"),
        ({"volumes": (READ_FILES,)}, {"volumes": (READ_FILES,)}, ""),
        ({"volumes": (Volume("files", "/f"),)}, {"volumes": (Volume("files", "/f"),)}, ""),
        ({"folders": (FILMS,)}, {"folders": (MEDIA,)}, "the writable host folder /media/films"),
        ({"folders": (FILMS,)}, {"folders": (Folder("music", "/m"),)}, ""),
        ({"network": Network.HOST, "port": 80}, {"network": Network.HOST, "port": 80}, "port 80"),
        ({"port": 80}, {"port": 80}, ""),
        ({"devices": ("zigbee",)}, {"devices": ("zigbee",)}, "the device zigbee"),
        ({"resources": Resources(gpus=1)}, {"resources": Resources(gpus=1)}, "the GPUs"),
    ],
)
def test_a_job_needs_nothing_that_a_running_service_uses(of_job, of_service, shared) -> None:
    job, other = make_job(**of_job), make_service("other", **of_service)
    assert decide(job, WEB, other) == (not shared, shared and f"it shares {shared} with other")
    assert decide(job, WEB, other._replace(running=None)).is_early


def test_no_dependency_of_a_job_changes_however_distant() -> None:
    job, pool, database = make_job(waits="pool"), make_service("pool", waits="db"), make_service("db")
    assert decide(job, WEB, pool, database).is_early
    assert decide(job, WEB, pool, database._replace(changes=True)).obstacle == "its dependency db changes"


def test_a_job_follows_another_one_that_is_early_too() -> None:
    job, other = make_job(waits="first-job"), make_service("other", volumes=(FILES,))
    assert decide(job, WEB, other, make_job("first-job")).is_early
    assert decide(job, WEB, other, make_job("first-job", volumes=(FILES,))).obstacle == (
        "its dependency first-job shares the writable volume files with other"
    )
