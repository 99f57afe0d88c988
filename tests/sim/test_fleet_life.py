"""A fleet keeps the promises of ``fleet_life/shops.py`` through any sequence of operations and failures.

For more lives: ``make explore TIMES=100 TESTS=FILE``.
"""

from __future__ import annotations

import json
import random
import re
import tarfile

import pytest

from swarmlet.client import NotFoundError, Swarm, WorkError
from swarmlet.coordinator.state.devices import DeviceView
from swarmlet.errors import Exit
from swarmlet.model.requests import OneOffRequest
from tests.manual import text_of
from tests.sim.fleet_life.operator import Operator
from tests.sim.fleet_life.shops import FALLBACK_S, BrokenPromiseError, Promise, open_shops

LIVES, STEPS = 6, 8


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if "number" in metafunc.fixturenames:
        metafunc.parametrize("number", range(LIVES * (metafunc.config.getoption("--explore") or 1)))


def deploy_daemon(shops) -> None:
    db = {"image": "db:0", "volumes": ["data:/data"], "environment": {"SERVICE": "db"}}
    project = {"name": "kiosk", "services": {"db": db | {"deploy": {"mode": "global"}}}}
    (shops.world.folder / "compose.yaml").write_text(json.dumps(project | {"volumes": {"data": {}}}))
    shops.run_well("deploy")


def test_a_random_life_breaks_no_promise(seed, number) -> None:
    dice = random.Random(f"{seed}/{number}")
    with open_shops(dice.randint(2, 4)) as shops:
        shops.web |= dice.choice([{}, {"restart": "always"}])
        Operator(shops, dice).live(STEPS)


def test_the_checks_notice_a_lost_write() -> None:
    with open_shops(2) as shops:
        (shops.list_running("s1")["db"].folders["data"] / "journal").unlink()
        with pytest.raises(BrokenPromiseError) as broken:
            shops.check()
        assert broken.value.promise is Promise.MEMBERS


def test_test_devices_come_first_and_a_pinned_one_stays() -> None:
    with open_shops(4) as shops:
        first = shops.images["web"]
        shops.run_well("nodes", "label", "s3", "ring=test")
        code, output = shops.deploy("", "--canary", "ring==test")
        assert code == 0
        assert "kiosk revision 2 runs on 1 test device\nnext: stratoswarm update resume kiosk" in output
        shops.join("s5")
        shops.check()
        assert shops.list_reached(shops.images["web"]) == {"s3"}
        assert "s2 is pinned to revision 1" in shops.run_well("update", "pin", "kiosk", "--node", "s2")
        shops.pinned.add("s2")
        assert "revision 2 runs on 4 of 5 devices" in shops.run_well("update", "resume", "kiosk")
        shops.check_updated()
        assert shops.find_image("s2") == first
        shops.run_well("rollback", "kiosk", "--node", "s1")
        assert (shops.find_image("s1"), shops.read_status()["devices"]["s1"]["pin"]) == (first, 1)
        assert (
            "kiosk has no revision 9"
            in shops.run("update", "pin", "kiosk", "--node", "s1", "--to", "9").output
        )


def test_a_broken_a_slow_and_an_offline_device_hold_up_no_other() -> None:
    with open_shops(5) as shops:
        first, image = shops.images["web"], shops.prepare()
        shops.world.nodes["s1"].engine.broken.add(image)
        shops.world.nodes["s2"].engine.download_s = 25
        shops.switch_off("s3")
        shops.world.sleep(60)
        code, output = shops.run("deploy")
        shops.revisions[image] = 2
        assert (code, "s1: revision 2 failed: web: exit code 1" in output) == (1, True), output
        assert [shops.find_image(name) for name in ("s1", "s2", "s4", "s5")] == [first, image, image, image]
        assert [one.node for one in shops.programs if one.image == image][1] != "s2"
        assert "kiosk has failed to update on s1" in shops.run("problems").output
        shops.world.nodes["s3"].engine.broken.add(image)
        shops.switch_on("s3")
        shops.check()
        assert [shops.find_image(f"s{number}") for number in range(1, 6)] == [
            first,
            image,
            first,
            image,
            image,
        ]


def test_a_service_that_waits_for_its_restart_is_replaced_without_delay() -> None:
    with open_shops(1) as shops:
        shops.web["restart"] = "always"
        shops.deploy()
        shops.world.nodes["s1"].engine.broken.add(shops.images["web"])
        shops.list_running("s1")["web"].end(1)
        shops.world.sleep(1000)
        began_ms = shops.world.clock.wall_ms()
        assert shops.deploy().code == 0
        assert shops.world.clock.wall_ms() - began_ms < 60_000
        assert not shops.world.compare_records()


def test_a_file_may_allow_failures() -> None:
    with open_shops(3) as shops:
        shops.update["max_failures"] = 1
        shops.world.nodes["s1"].engine.broken.add(shops.prepare())
        assert "s1: revision 2 failed" in shops.run_well("deploy")


@pytest.mark.parametrize("reboots", [0, 1, 2])
def test_a_device_whose_update_cuts_its_line_goes_back_by_itself(reboots) -> None:
    with open_shops(2) as shops:
        first = shops.images["web"]
        shops.deploy("cut", "--detach")
        shops.world.sleep(5)
        shops.world.leader_away_s = 10_000
        shops.world.kill_leader()
        assert shops.find_image("s1").endswith("cut")
        for _ in range(reboots):
            shops.switch_off("s1")
            shops.switch_on("s1")
            shops.world.sleep(5)
        shops.world.sleep(FALLBACK_S if reboots < 2 else 5)
        assert (shops.find_image("s1"), shops.find_image("s1", "db")) == (first, "db:0")
        assert shops.list_running("s1")["web"].secrets


def test_a_device_keeps_the_images_of_two_revisions() -> None:
    with open_shops(1) as shops:
        images = [shops.images["web"]]
        for _ in range(3):
            shops.deploy()
            images.append(shops.images["web"])
        shops.check_updated()
        assert shops.world.nodes["s1"].engine.images == {"db:0", *images[-2:]}


def test_a_device_that_was_away_misses_no_migration() -> None:
    with open_shops(2) as shops:
        shops.switch_off("s2")
        shops.world.sleep(60)
        for job in ("first", "second"):
            shops.images = {"web": "", "db": "db:0", job: f"{job}-job:1"}
            assert shops.deploy().code == 0
        shops.switch_on("s2")
        shops.check_updated()
        for name in ("s1", "s2"):
            assert shops.list_running(name)["db"].read("data", "done") == ("first-job:1", "second-job:1")


def test_a_job_with_another_command_is_another_migration() -> None:
    with open_shops(2) as shops:
        shops.switch_off("s2")
        shops.world.sleep(60)
        for number, command in enumerate(("first", "first", "second", "third")):
            shops.images["migrate"], shops.job["command"] = f"migrate-job:{number}", [command]
            assert shops.deploy().code == 0
        shops.switch_on("s2")
        shops.check_updated()
        assert shops.list_running("s2")["db"].read("data", "done") == tuple(
            f"migrate-job:{n}" for n in (1, 2, 3)
        )


def test_a_power_cut_in_a_job_fails_at_once_and_no_retry_deletes_the_good_backup() -> None:
    with open_shops(1) as shops:
        shops.images["migrate"], before = "migrate-job:1", shops.images["web"]
        shops.deploy("", "--detach")
        while not shops.find_image("s1", "migrate"):
            shops.world.sleep(0.2)
        shops.switch_off("s1")
        shops.switch_on("s1")
        shops.world.sleep(40)
        assert shops.find_image("s1") == before
        (good,) = (shops.world.folder / "s1/agent/before-deploy").glob("*.tar")
        assert shops.deploy().code == 0
        assert good.exists()


@pytest.mark.parametrize("kind", ["", "bad"])
def test_a_test_group_goes_back_to_the_rollout_that_it_has_overtaken(kind) -> None:
    with open_shops(3) as shops:
        close_window_of(shops, "s2")
        shops.run_well("nodes", "label", "s1", "ring=test")
        shops.deploy()
        image, other = shops.images["web"], shops.list_running("s3")
        shops.deploy(kind, "--canary", "ring==test")
        if not kind:
            shops.run_well("rollback", "kiosk")
        shops.settle()
        assert (shops.find_image("s1"), shops.list_running("s3")) == (image, other)


def test_neither_a_restore_nor_a_wrong_time_zone_opens_a_window() -> None:
    with open_shops(2) as shops:
        first = shops.images["web"]
        shops.run_well("backup", "kiosk", "--folder", "backups")
        close_window_of(shops, "s2")
        shops.run_well("nodes", "label", "s1", "timezone=Europe/Berln")
        assert "s1: blocked: its label timezone is wrong" in shops.deploy().output
        shops.run_well("restore", "kiosk", "--folder", "backups", "--to", "s2", "--replace")
        shops.settle()
        assert [shops.find_image(name) for name in ("s1", "s2")] == [first, first]


def test_a_request_that_cannot_mean_what_it_says_is_refused() -> None:
    with open_shops(2) as shops:
        assert "name only one device" in shops.run("restart", "kiosk/web@s1", "--node", "s2").output
        shops.top["secrets"] = {"key": {"file": "key"}}
        shops.deploy()
        assert (
            "secret set kiosk.key"
            in shops.run("secret", "set", "key", "--node", "s1", "--file", "key").output
        )
        shops.run_well("rm", "kiosk")
        assert shops.run("update", "status", "kiosk").code == Exit.NOT_FOUND


def close_window_of(shops, name: str) -> None:
    """Give the file a window that is open now, and opens on one device within an hour."""
    hour = shops.world.clock.wall_ms() // 3_600_000
    shops.update["window"] = f"{(hour - 1) % 24:02}:00-{(hour + 2) % 24:02}:00"
    shops.run_well("nodes", "label", name, "timezone=Etc/GMT+2")


def test_a_window_is_in_each_devices_own_time_zone() -> None:
    with open_shops(2) as shops:
        close_window_of(shops, "s2")
        code, output = shops.deploy()
        assert (code, shops.list_reached(image := shops.images["web"])) == (0, {"s1"}), output
        assert image in shops.world.nodes["s2"].engine.images
        shops.world.sleep(3600)
        shops.check_updated()


def test_a_device_without_a_value_waits_and_all_others_go_on() -> None:
    with open_shops(2) as shops:
        shops.world.join(["s3"], "--label", "role=shop")
        shops.run_well("nodes", "label", "nas", "role=shop")
        code, output = shops.deploy()
        assert code == 0, output
        assert "s3: blocked: it has no value for the variable STORE" in output
        assert "kiosk cannot be deployed to nas, s3" in shops.run("problems").output
        shops.run_well("nodes", "set", "nas", "STORE=1")
        shops.set_store("s3")
        shops.settle()
        assert shops.find_image("s3") == shops.images["web"]
        assert "did not allow docker" in shops.read_status()["devices"]["nas"]["detail"]


def test_what_would_stop_a_device_is_listed_and_needs_consent() -> None:
    with open_shops(2) as shops:
        for words in (("nodes", "label", "s1", "role=office"), ("nodes", "label", "s1", "role-")):
            code, output = shops.run(*words)
            assert (code, "this would stop kiosk (db, web) on s1" in output) == (2, True), output
        file = shops.world.folder / "compose.yaml"
        file.write_text(file.read_text().replace("role==shop", "name==s2"))
        assert "this would stop kiosk on s1, which no longer matches" in shops.run("deploy").output
        file.write_text(file.read_text().replace("name==s2", "role==none"))
        assert "no node matches role==none" in shops.run("deploy", "--prune").output
        shops.check_updated()


def test_a_whole_fleet_restarts_stops_starts_and_is_removed() -> None:
    with open_shops(2) as shops:
        before = shops.list_running("s2")
        shops.run_well("restart", "kiosk/web")
        assert [shops.list_running("s2")[name] is before[name] for name in ("web", "db")] == [False, True]
        shops.run_well("stop", "--app", "kiosk")
        assert not shops.world.list_running()
        shops.run_well("start", "kiosk")
        shops.check_updated()
        assert "the data is kept" in shops.run_well("rm", "kiosk")
        assert not shops.world.list_running()
        shops.deploy()
        shops.check_updated()
        shops.run_well("rm", "kiosk", "--volumes", "--yes")
        assert "kiosk" not in shops.run_well("volume", "ls")


def test_a_new_secret_of_the_cluster_reaches_the_devices_without_their_own() -> None:
    with open_shops(2) as shops:
        shops.set_key("s1")
        shops.check()
        before = shops.list_running("s1")
        (shops.world.folder / "key").write_text("newer")
        shops.run_well("secret", "set", "key", "--file", "key")
        shops.settle()
        assert (shops.list_running("s1"), shops.list_running("s2")["web"].secrets) == (
            before,
            {"key": "newer"},
        )
        shops.run_well("secret", "rm", "key", "--node", "s1")
        shops.settle()
        assert shops.list_running("s1")["web"].secrets == {"key": "newer"}


def test_a_daemon_restarts_stops_and_starts_on_one_node() -> None:
    with open_shops(2, is_deployed=False) as shops:
        shops.run_well("run", "--global", "--name", "exporter", "--env", "SERVICE=exporter", "exporter:1")
        other, own = shops.list_running("s2"), shops.list_running("s1")
        shops.run_well("restart", "exporter", "--node", "s1")
        assert shops.list_running("s1").keys() == own.keys()
        assert shops.list_running("s1") != own
        shops.run_well("stop", "exporter", "--node", "s1")
        shops.world.sleep(60)
        assert not shops.list_running("s1")
        assert "s1: it was stopped there" in shops.run_well("why", "exporter")
        assert "exporter has no replica on nas" in shops.run("logs", "exporter", "--node", "nas").output
        shops.run_well("start", "exporter", "--node", "s1")
        assert (shops.list_running("s1").keys(), shops.list_running("s2")) == (own.keys(), other)


def test_the_event_of_a_device_touches_as_many_records_among_many_as_among_few(monkeypatch) -> None:
    def count_touched(devices: int) -> tuple[int, int]:
        looks, commands, make_view = [], [], DeviceView.__init__
        with open_shops(devices) as shops, monkeypatch.context() as patch:
            shops.world.sleep(1000)
            patch.setattr(DeviceView, "__init__", lambda *args: (looks.append(args[2]), make_view(*args))[1])
            shops.world.on_command = commands.append
            shops.list_running("s1")["web"].end(1)
            shops.world.sleep(30)
            assert len({*looks}) == 1
            return len(looks), len(commands)

    assert count_touched(2) == count_touched(12)


def test_commands_about_a_whole_fleet_tell_of_its_devices() -> None:
    with open_shops(2) as shops:
        assert "revision 1 runs on 2 of 2 devices" in shops.run_well("why", "kiosk")
        assert "kiosk/web@s2 is running" in shops.run_well("why", "kiosk", "--node", "s2")
        assert "each device" in shops.run_well("ps")
        assert all(name in shops.run_well("top", "kiosk/web") for name in ("s1", "s2"))


# ---- the library


def test_the_program_of_the_manual_steers_a_fleet() -> None:
    (program,) = (
        one for one in re.findall(r"(?s)```python\n(.*?)```", text_of("guides/library")) if "fleet" in one
    )
    program = program.replace('deploy("kiosk"', 'deploy("."').replace("shop", "s").replace("screen", "web")
    with open_shops(2) as shops:
        shops.run_well("nodes", "label", "s1", "ring=test")
        image, printed = shops.prepare(), []
        names = {"print": lambda *values: printed.append(values)}
        shops.world.call(lambda: exec(program, names | {"swarm": Swarm()}))  # noqa: S102 - the manual's text
        assert printed[0] == ([("s2", 1, "pinned"), ("s1", 2, "running")],)
        assert (shops.find_image("s1"), shops.list_running("s1")["web"].env["STORE_ID"]) == (image, "114")


def test_the_library_does_what_the_commands_do() -> None:
    def program() -> None:
        fleet = Swarm().fleet("kiosk")
        assert fleet.pause().state == "paused"
        assert fleet.resume().updated == 2
        assert fleet.pin("s1", previous=True).revision == 1
        assert fleet.unpin("s1").revision == 2
        assert [one.revision for one in fleet.roll_back(revision=1).devices] == [1, 1]
        fleet.stop(node="s1")
        assert [one.state for one in fleet.status(where=["name==s1"]).devices] == ["stopped"]
        fleet.start(node="s1")
        fleet.restart(node="s2")
        fleet.run_each("web", ["./vacuum"], env={"SERVICE": ""})
        fleet.back_up(folder="backups")
        with pytest.raises(NotFoundError):
            fleet.pin("nowhere")
        shops.prepare("bad")
        with pytest.raises(WorkError, match="exit code 1"):
            Swarm().deploy(".")

    with open_shops(2) as shops:
        shops.deploy()
        shops.world.call(program)
        shops.check()
        assert sorted(one.node for one in shops.programs if not one.service) == ["s1", "s2"]
        assert len([*(shops.world.folder / "nas/backups").glob("*.tar")]) == 2


# ---- backups


def test_devices_are_backed_up_apart_and_one_is_restored() -> None:
    with open_shops(3) as shops:
        shops.switch_off("s3")
        shops.world.sleep(60)
        code, output = shops.run("backup", "kiosk", "--folder", "backups")
        assert (code, "2 of 3 devices are backed up; s3 is offline" in output) == (1, True), output
        sales = shops.list_running("s1")["db"].read("data", "sale")
        shops.images["migrate"] = "migrate-job:1"
        shops.deploy()
        shops.check_updated()
        assert (
            "each device of kiosk has its own data"
            in shops.run("restore", "kiosk", "--folder", "backups").output
        )
        words = "restore", "kiosk", "--folder", "backups", "--to", "s1"
        assert "--replace" in shops.run(*words).output
        with shops.alone("s1"):
            assert "kiosk@s1 is restored" in shops.run_well(*words, "--replace")
        database = shops.list_running("s1")["db"]
        assert (database.read("data", "sale"), database.read("data", "done")) == (sales, ("migrate-job:1",))
        assert shops.find_image("s1") == shops.images["web"]


def test_a_daemon_is_backed_up_without_its_offline_node_and_no_whole_backup_is_lost() -> None:
    with open_shops(2, is_deployed=False) as shops:
        deploy_daemon(shops)
        words = "backup", "kiosk", "--folder", "backups", "--keep", "1"
        shops.run_well(*words)
        shops.switch_off("s2")
        shops.world.sleep(60)
        for place in (words, ("backup", "kiosk", "own.tar")):
            code, output = shops.run(*place)
            assert (code, "it lacks the volumes on s2, which is offline" in output) == (1, True), output
        shops.world.sleep(5)
        shops.run_well(*words, "--partial")
        assert len([*(shops.world.folder / "nas/backups").glob("*.tar")]) == 3
        with tarfile.open(shops.world.folder / "own.tar") as archive:
            assert [any(f"{node}/data" in name for name in archive.getnames()) for node in ("s1", "s2")] == [
                True,
                False,
            ]


def test_a_job_runs_once_on_each_device() -> None:
    with open_shops(2, is_deployed=False) as shops:
        project = {"name": "chores", "x-fleet": {}, "services": {"clean": {"image": "clean-job:1"}}}
        (shops.world.folder / "compose.yaml").write_text(json.dumps(project))
        shops.run_well("deploy")
        shops.world.sleep(600)
        assert sorted(one.node for one in shops.programs) == ["s1", "s2"]


def test_a_device_is_backed_up_into_a_file_and_restored_from_it() -> None:
    with open_shops(2) as shops:
        sales = shops.list_running("s2")["db"].read("data", "sale")
        assert "1 of 1 device is backed up" in shops.run_well("backup", "kiosk", "--where", "name==s2")
        shops.check()
        (file,) = shops.world.folder.glob("kiosk-s2-*.tar")
        assert "only the data of the device s2" in shops.run("restore", file.name, "--as", "copy").output
        with shops.alone("s2"):
            shops.run_well("restore", file.name, "--replace")
        assert shops.list_running("s2")["db"].read("data", "sale") == sales


def test_a_device_that_returns_makes_up_its_scheduled_backup() -> None:
    with open_shops(2) as shops:
        shops.top["x-backup"] = {"folder": "backups", "schedule": "*/10 * * * *", "keep": 1}
        shops.switch_off("s2")
        shops.world.sleep(60)
        shops.deploy()
        shops.world.sleep(700)
        folder = shops.world.folder / "nas/backups"
        assert [one.name[:8] for one in folder.glob("*.tar")] == ["kiosk-s1"]
        assert "backup" not in shops.run("problems").output
        shops.switch_on("s2")
        shops.world.sleep(120)
        assert sorted(one.name[:8] for one in folder.glob("*.tar")) == ["kiosk-s1", "kiosk-s2"]


def test_a_device_backs_itself_up_before_a_job_touches_its_data() -> None:
    with open_shops(1) as shops:
        folder = shops.world.folder / "s1/agent/before-deploy"
        shops.deploy()
        assert not [*folder.glob("*.tar")]
        for number in (1, 2):
            shops.check()
            sales = shops.list_running("s1")["db"].read("data", "sale")
            shops.images["migrate"] = f"migrate-job:{number}"
            assert shops.deploy().code == 0
        assert len([*folder.glob("*.tar")]) == 1
        shops.check()
        shops.run_well("restore", "kiosk", "--folder", "before-deploy", "--to", "s1", "--replace")
        assert shops.list_running("s1")["db"].read("data", "sale") == sales
        shops.run_well("rm", "kiosk", "--volumes", "--yes")
        assert not [*folder.glob("*.tar")]


def test_a_replacement_inherits_values_pin_and_data() -> None:
    with open_shops(2) as shops:
        first, sales = shops.images["web"], shops.list_running("s2")["db"].read("data", "sale")
        shops.set_key("s2")
        shops.run_well("update", "pin", "kiosk", "--node", "s2")
        shops.run_well("backup", "kiosk", "--folder", "backups")
        shops.deploy()
        shops.replace("s2")
        shops.settle()
        assert not shops.list_running("s2")
        assert (
            "the volume kiosk/db/data is not on s2"
            in shops.run("run", "--each", "--like", "kiosk/db", "-e", "SERVICE=", "--", "ls").output
        )
        assert "kiosk/db/data is lost" in shops.read_status()["devices"]["s2"]["detail"]
        with shops.alone("s2"):
            shops.run_well("nodes", "recover", "s2", "--yes")
        running = shops.list_running("s2")
        assert (running["web"].image, running["db"].read("data", "sale")) == (first, sales)
        assert (running["web"].env["STORE_ID"], running["web"].secrets["key"]) == (
            shops.stores["s2"],
            shops.keys["s2"],
        )


def test_a_replacement_can_begin_without_the_data() -> None:
    with open_shops(2) as shops:
        shops.replace("s2")
        shops.settle()
        shops.run_well("volume", "rm", "kiosk/db/data", "--node", "s2", "--yes")
        shops.check_updated()


def test_the_removal_of_a_device_lists_the_shared_secrets_that_it_had() -> None:
    with open_shops(2) as shops:
        assert "s1 has had these secrets of the cluster: key" in shops.run_well("nodes", "rm", "s1")
        shops.members.remove("s1")
        shops.switch_off("s1")
        shops.check_updated()


def test_a_drained_device_stops_and_keeps_its_data() -> None:
    with open_shops(2) as shops:
        assert "fleet" in shops.run("migrate", "kiosk", "--to", "s2").output
        with shops.alone("s1"):
            shops.run_well("nodes", "drain", "s1")
        assert not shops.list_running("s1")
        shops.run_well("nodes", "uncordon", "s1")
        shops.check_updated()


# ---- one command on many devices, and technicians


def test_a_command_runs_on_each_device_and_later_on_one_that_is_away() -> None:
    with open_shops(3) as shops:
        shops.switch_off("s3")
        shops.world.sleep(60)
        output = shops.run_well("run", "--each", "--like", "kiosk/web", "--env", "SERVICE=", "--", "./vacuum")
        assert "2 succeeded; s3 runs it when it returns" in output
        shops.switch_on("s3")
        shops.world.sleep(30)
        tasks = [one for one in shops.programs if not one.service]
        assert [(one.node, one.env["STORE_ID"]) for one in tasks[-1:]] == [("s3", shops.stores["s3"])]
        code, output = shops.run("run", "--each", "--constraint", "role==shop", "check-job:bad")
        assert (code, "0 succeeded; failed on s1, s2, s3" in output) == (1, True), output


@pytest.mark.parametrize("is_fleet", [True, False])
def test_a_command_like_a_service_has_the_volume_of_the_node_that_it_names(is_fleet) -> None:
    with open_shops(2, is_deployed=is_fleet) as shops:
        if not is_fleet:
            deploy_daemon(shops)

        def program() -> None:
            request = OneOffRequest(command=("./vacuum",), env={"SERVICE": ""}, detach=True)
            for name in ("s1", "s2"):
                Swarm().api.workloads.one_off(f"kiosk/db@{name}", request)

        shops.world.call(program)
        shops.world.sleep(30)
        tasks = {one.node: one.folders for one in shops.programs if not one.service}
        assert tasks == {name: shops.list_running(name)["db"].folders for name in ("s1", "s2")}


def test_a_technician_sees_and_restarts_only_the_devices_of_their_shop(monkeypatch) -> None:
    with open_shops(2) as shops:
        for name in ("s1", "s2"):
            shops.run_well("nodes", "label", name, f"shop={name}")
        shops.world.open_api()
        words = "users", "token", "tech1", "--role", "operator", "--on", "shop=s1", "--access", "--quiet"
        assert "the secrets key" in shops.run(*words, "--exec").output
        access, other = shops.run_well(*words).strip(), shops.list_running("s2")
        with monkeypatch.context() as patch:
            patch.setenv("STRATOSWARM_ACCESS", access)
            told = [
                shops.run_well(*words.split())
                for words in ("apps", "ps", "update status kiosk --all", "problems")
            ]
            assert ("1 device" in told[0], "s1" in told[2], "s2" in "".join(told)) == (True, True, False), (
                told
            )
            before = shops.list_running("s1")
            for words in ("restart kiosk/web", "stop --app kiosk", "start kiosk"):
                shops.run_well(*words.split(), "--node", "s1")
                assert shops.run(*words.split(), "--node", "s2").code == Exit.NOT_FOUND
            assert shops.list_running("s1").keys() == before.keys()
            assert shops.list_running("s1")["web"] is not before["web"]
            assert "add  --node NODE" in shops.run("restart", "kiosk/web").output
            shops.set_store("s1")
            refused = (
                "restart kiosk/web", "restart --app kiosk", "stop --app kiosk", "stop kiosk/web", "rm kiosk",
                "deploy", "scale kiosk/web=2", "update pause kiosk", "update pin kiosk --node s1",
                "nodes set s2 STORE=1", "rollback kiosk", "exec kiosk/web --node s1 -- true",
                "secret set key --node s1 --file key",
            )  # fmt: skip
            for words in refused:
                code, output = shops.run(*words.split())
                assert (bool(code), "SWL-799" in output) == (True, False), (words, output)
        shops.check_updated()
        assert shops.list_running("s2") == other
