"""With ``start-first`` a migration runs while all old versions serve, and the plan says so.

The command line, the coordinator and the supervisors are the product's own (``app_life/world.py``).
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest

from tests.sim.app_life.engine import Program
from tests.sim.app_life.world import Result, World, open_world

DONE = {"condition": "service_completed_successfully"}
RELEASE = {"migrate": "migrate-job:2", "web": "web:2", "worker": "worker:2", "cache": "cache:2"}


class Shop:
    """An app in which ``web`` starts first. ``worker`` waits for the migration too, unlike ``cache``."""

    def __init__(self) -> None:
        self.world: World
        first = {"update_config": {"order": "start-first"}}
        self.services: dict[str, dict[str, Any]] = {
            "db": {"image": "db:1", "volumes": ["data:/data"]},
            "migrate": {"image": "migrate-job:1", "depends_on": ["db"]},
            "web": {"image": "web:1", "depends_on": {"migrate": DONE}, "deploy": first},
            "worker": {"image": "worker:1", "depends_on": {"migrate": DONE}},
            "cache": {"image": "cache:1"},
        }
        self.programs: list[Program] = []
        #: The services that ran when each job began and when it ended, by the job's image.
        self.beside: dict[str, list[set[str]]] = {}
        #: The images after whose end ``web`` had no replica.
        self.outages: list[str] = []

    def note(self, program: Program) -> None:
        def look(*_ended: object) -> None:
            if program.is_job:
                self.beside.setdefault(program.image, []).append(self.list_serving())
            elif program.service == "web" and not any(one.startswith("web") for one in self.list_serving()):
                self.outages.append(program.image)

        self.programs.append(program)
        program.ended.add_done_callback(look)
        look()

    def list_serving(self) -> set[str]:
        return {one.image for one in self.programs if not one.is_job and not one.ended.done()}

    def deploy(self, *options: str, **images: str) -> Result:
        services = {
            name: fields | {"image": images.get(name, fields["image"]), "environment": {"SERVICE": name}}
            for name, fields in self.services.items()
        }
        file = {"name": "shop", "services": services, "volumes": {"data": {}, "files": {}}}
        (self.world.folder / "compose.yaml").write_text(json.dumps(file))
        return self.world.run("deploy", "--no-adopt", *options)

    def begin(self) -> None:
        """Deploy the first version."""
        first = self.deploy()
        assert first.code == 0, first.output
        assert "runs before" not in first.output
        self.world.sleep(30)

    def plan(self, **images: str) -> dict[str, str]:
        """Return the line of a dry run for each service."""
        code, output = self.deploy("--dry-run", **images)
        assert code == 0, output
        return {line.split()[0]: line for line in output.splitlines() if line.strip()}

    def settle(self) -> None:
        for _ in range(100):
            self.world.sleep(15)
            if not self.world.is_busy:
                break
        assert (self.world.is_busy, self.world.faults.found, self.world.compare_records()) == (False, [], "")


OLD = {"db:1", "web:1", "worker:1", "cache:1"}
NEW = {"db:1", "web:2", "worker:2", "cache:2"}


@contextmanager
def open_shop() -> Iterator[Shop]:
    shop = Shop()
    with open_world(shop.note) as shop.world:
        yield shop


def test_nothing_stops_before_the_migration_has_succeeded() -> None:
    with open_shop() as shop:
        shop.begin()
        plan = shop.plan(**RELEASE)
        assert plan["migrate"].endswith("runs before the old version stops")
        assert plan["web"].endswith("the new replica starts first")
        assert plan["worker"].endswith("the old replica stops first")
        code, output = shop.deploy(**RELEASE)
        assert (code, "runs before the old version stops" in output) == (0, True), output
        shop.settle()
        assert (shop.beside["migrate-job:2"], shop.list_serving(), shop.outages) == ([OLD, OLD], NEW, [])


def test_a_failed_migration_stops_nothing_and_the_app_keeps_its_revision() -> None:
    with open_shop() as shop:
        shop.begin()
        before, (instance,) = len(shop.programs), shop.world.read_store().instances
        code, output = shop.deploy(**RELEASE | {"migrate": "migrate-job:2bad"})
        assert (code, "migrate failed" in output) == (1, True), output
        shop.settle()
        assert ([one.image for one in shop.programs[before:]], shop.list_serving()) == (
            ["migrate-job:2bad"],
            OLD,
        )
        assert [one.target for one in shop.world.read_store().instances] == [instance.target]

        assert "runs" not in shop.plan(web="web:2")["migrate"]
        assert shop.deploy(**RELEASE).code == 0
        assert (shop.beside["migrate-job:2"], shop.list_serving(), shop.outages) == ([OLD, OLD], NEW, [])


@pytest.mark.parametrize("commands", range(1, 8))
@pytest.mark.parametrize("job", ["migrate-job:2", "migrate-job:2bad"])
def test_the_next_leader_keeps_the_order(job: str, commands: int) -> None:
    with open_shop() as shop:
        shop.begin()
        shop.world.commands_left = commands
        shop.deploy(**RELEASE | {"migrate": job})
        shop.settle()
        assert shop.world.commands_left is None
        assert (shop.beside[job], shop.outages) == ([OLD, OLD], [])
        assert shop.list_serving() == (OLD if job.endswith("bad") else NEW)
        assert len(shop.programs) == (6 if job.endswith("bad") else 9)


def test_a_migration_that_never_ends_fails_at_the_deadline() -> None:
    with open_shop() as shop:
        shop.begin()
        assert shop.deploy("--detach", **RELEASE | {"migrate": "hangs:2"}).code == 0
        shop.world.sleep(700)
        status = shop.world.run_well("update", "status", "shop/web")
        assert "migrate did not complete successfully in 600 s" in status
        assert (shop.list_serving(), len(shop.programs)) == (OLD | {"hangs:2"}, 6)


def test_a_service_that_pauses_after_a_failure_keeps_its_old_version_too() -> None:
    with open_shop() as shop:
        shop.services["worker"]["deploy"] = {"update_config": {"failure_action": "pause"}}
        shop.begin()
        assert shop.deploy("--timeout", "1h", **RELEASE | {"migrate": "migrate-job:2bad"}).code == 1
        shop.world.sleep(700)
        assert (shop.list_serving(), len(shop.programs)) == (OLD, 6)
        assert shop.deploy(**RELEASE).code == 0
        assert (shop.beside["migrate-job:2"], shop.list_serving()) == ([OLD, OLD], NEW)


def test_a_migration_without_room_stops_nothing() -> None:
    with open_shop() as shop:
        shop.begin()
        shop.world.run_well("nodes", "cordon", shop.programs[0].node)
        code, output = shop.deploy(**RELEASE)
        assert (code, shop.list_serving(), len(shop.programs)) == (6, OLD, 5), output
        shop.world.run_well("nodes", "uncordon", shop.programs[0].node)
        shop.settle()
        assert (shop.beside["migrate-job:2"], shop.list_serving()) == ([OLD, OLD], NEW)


def test_jobs_that_follow_each_other_all_run_early() -> None:
    with open_shop() as shop:
        shop.services["fill"] = {"image": "fill-job:1", "depends_on": {"migrate": DONE}}
        shop.services["web"]["depends_on"] = {"fill": DONE}
        shop.begin()
        assert shop.deploy(**RELEASE, fill="fill-job:2").code == 0
        assert [shop.beside[f"{name}-job:2"] for name in ("migrate", "fill")] == [[OLD, OLD]] * 2


def test_without_start_first_the_old_version_never_meets_the_new_schema() -> None:
    with open_shop() as shop:
        del shop.services["web"]["deploy"]
        shop.begin()
        assert shop.plan(**RELEASE)["migrate"].endswith("runs after stopping web, worker")
        assert shop.deploy(**RELEASE).code == 0
        assert not any({"web:1", "worker:1"} & serving for serving in shop.beside["migrate-job:2"])


def test_a_migration_waits_for_its_new_database_and_the_plan_says_why() -> None:
    with open_shop() as shop:
        shop.begin()
        assert shop.plan(**RELEASE, db="db:2")["migrate"].endswith(
            "runs after stopping worker; cannot run before the update, because its dependency db changes"
        )
        assert shop.deploy(**RELEASE, db="db:2").code == 0
        assert [serving - {"cache:1", "cache:2"} for serving in shop.beside["migrate-job:2"]] == [
            {"db:2", "web:1"}
        ] * 2


def test_a_migration_waits_for_the_end_of_a_service_that_has_its_volume() -> None:
    with open_shop() as shop:
        shop.services["migrate"]["volumes"] = shop.services["worker"]["volumes"] = ["files:/files"]
        shop.begin()
        assert shop.plan(**RELEASE)["migrate"].endswith("it shares the writable volume files with worker")
        assert shop.deploy(**RELEASE).code == 0
        assert not any("worker:1" in serving for serving in shop.beside["migrate-job:2"])
        assert shop.outages == []


# ---- on several nodes


def pin_apart(shop: Shop) -> None:
    shop.services = {name: shop.services[name] for name in ("migrate", "worker")}
    del shop.services["migrate"]["depends_on"]
    for fields, node in zip(shop.services.values(), "ab", strict=True):
        fields["deploy"] = {"placement": {"constraints": [f"node.hostname=={node}"]}}


@pytest.mark.parametrize("condition", ["completed_successfully", "healthy", "started"])
def test_services_that_wait_for_each_other_are_not_spread_unasked(condition: str) -> None:
    with open_shop() as shop:
        pin_apart(shop)
        shop.services["worker"]["depends_on"] = {"migrate": {"condition": f"service_{condition}"}}
        code, output = shop.deploy()
        assert (code, shop.programs) == (6, []), output
        assert all(words in output for words in ("SWL-528", "worker for migrate", "x-together: false")), (
            output
        )


def test_services_without_an_order_are_spread_with_a_warning() -> None:
    with open_shop() as shop:
        pin_apart(shop)
        del shop.services["worker"]["depends_on"]
        code, output = shop.deploy()
        assert (code, "spread over several nodes" in output) == (0, True), output
        assert {one.node for one in shop.programs} == {"a", "b"}
