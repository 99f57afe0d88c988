"""An app keeps the promises of ``app_life/life.py`` through any sequence of operations and failures.

For more lives: ``make explore TIMES=100 TESTS=FILE``.
"""

from __future__ import annotations

import json
import random

import pytest

from tests.sim.app_life.life import BrokenPromiseError, Life, Mishap, Promise, begin_life
from tests.sim.app_life.user import User

LIVES, STEPS = 8, 10


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if "number" in metafunc.fixturenames:
        metafunc.parametrize("number", range(LIVES * (metafunc.config.getoption("--explore") or 1)))


def test_a_random_life_breaks_no_promise(seed, number) -> None:
    with begin_life() as life:
        User(life, random.Random(f"{seed}/{number}")).live(STEPS)


def test_an_ordinary_life_keeps_every_promise() -> None:
    with begin_life() as life:
        life.deploy()
        life.back_up()
        life.change_image("web")
        life.mishap = Mishap("leader", 2)
        life.deploy()
        life.roll_back()
        life.deploy_bad("web")
        life.move()
        life.stop()
        life.run_stranger("db")
        life.start()
        life.restore_data(life.backups[0])
        life.back_up(to_folder=True)
        life.recover()
        life.let_days_pass()
        life.remove(with_volumes=True)
        life.restore(life.backups[0])
        life.cut_power()


@pytest.mark.parametrize("promise", [Promise.DATA, Promise.SERVICES])
def test_the_model_notices_a_lost_write_and_a_lost_service(promise) -> None:
    with begin_life() as life:
        life.deploy()
        if promise is Promise.DATA:
            (database,) = (one for one in life.world.list_running() if one.folders)
            (database.folders["data"] / "journal").unlink()
        else:
            life.world.run_well("stop", "shop/web")
        with pytest.raises(BrokenPromiseError) as broken:
            life.check()
        assert broken.value.promise is promise


# ---- stories that random lives meet only now and then; each gets an app that has just been deployed

STORIES = []


def story(tell):
    STORIES.append(tell)
    return tell


def add_migration(life: Life) -> None:
    life.change_image("migrate")
    life.deploy()


@story
def deploy_a_stopped_app(life: Life) -> None:
    add_migration(life)
    life.stop()
    life.deploy()


@story
def fail_to_deploy_a_stopped_service(life: Life) -> None:
    add_migration(life)
    life.stop_service("db")
    life.deploy_bad("web")


@story
def start_after_a_migration(life: Life) -> None:
    add_migration(life)
    life.stop()
    life.start()


@story
def move_after_a_migration(life: Life) -> None:
    add_migration(life)
    life.move()


@story
def restore_after_a_migration(life: Life) -> None:
    add_migration(life)
    life.back_up()
    life.restore(life.backups[0])


@story
def restore_a_volume_after_a_migration(life: Life) -> None:
    add_migration(life)
    life.back_up()
    life.restore_data(life.backups[0])


@story
def recover_after_a_migration(life: Life) -> None:
    add_migration(life)
    life.back_up(to_folder=True)
    life.recover()


@story
def roll_back_after_a_restart(life: Life) -> None:
    life.change_image("web")
    life.change_image("db")
    life.deploy()
    life.restart()
    life.roll_back()


@story
def roll_back_a_port(life: Life) -> None:
    life.change_port("web")
    life.deploy()
    life.roll_back()


@story
def lose_the_leader_while_stopping(life: Life) -> None:
    life.mishap, life.world.leader_away_s = Mishap("leader", 1), 300
    life.stop()


@story
def stop_and_start_during_a_bad_update(life: Life) -> None:
    life.mishap = Mishap("overlap", 2)
    life.deploy_bad("web")
    life.stop()
    life.start()


@story
def restore_an_app_that_has_gained_a_service(life: Life) -> None:
    life.back_up()
    life.add_service("cache", "")
    life.deploy()
    life.restore(life.backups[0])


@story
def fail_to_deploy_without_a_service(life: Life) -> None:
    del life.file["db"]
    life.deploy_bad("web", prune=True)


@story
def recover_an_app_that_has_gained_a_service(life: Life) -> None:
    life.back_up(to_folder=True)
    life.add_service("cache", "")
    life.deploy()
    life.recover()


@story
def fail_to_deploy_another_port(life: Life) -> None:
    life.change_port("web")
    life.deploy_bad("db")


@story
def turn_on_pulls_without_a_service(life: Life) -> None:
    del life.file["db"]
    life.deploy(pulls=True)


@story
def roll_back_a_port_after_another_update(life: Life) -> None:
    life.world.run_well("restart", "shop/db")
    life.change_port("web")
    life.deploy()
    life.roll_back()


@story
def restore_after_turning_off_pulls(life: Life) -> None:
    life.deploy(pulls=True)
    life.back_up()
    life.deploy(pulls=False)
    life.restore(life.backups[0])


@story
def rename_the_owner_of_a_jobs_volume(life: Life) -> None:
    life.change_image("seed")
    life.deploy()
    life.stop()
    life.rename("db", "store")
    life.deploy()


@story
def fail_to_rename_a_stopped_service(life: Life) -> None:
    life.stop_service("db")
    life.rename("db", "store")
    life.deploy_bad("store")
    life.start()


@story
def fail_to_migrate_a_stopped_app(life: Life) -> None:
    add_migration(life)
    life.stop()
    life.deploy_bad("migrate")


@story
def restore_an_app_elsewhere_that_has_other_services_now(life: Life) -> None:
    life.change_image("seed")
    life.deploy()
    life.back_up()
    del life.file["seed"]
    life.rename("web", "store")
    life.add_service("cache", "files")
    life.deploy(prune=True)
    life.restore(life.backups[0], elsewhere=True)


@story
def restore_a_volume_that_has_another_owner_now(life: Life) -> None:
    life.change_image("seed")
    life.deploy()
    life.back_up()
    life.stop_service("db")
    life.rename("db", "store")
    life.deploy()
    life.remove(with_volumes=True)
    life.restore(life.backups[0])


@story
def rename_a_service_with_a_shared_volume(life: Life) -> None:
    add_migration(life)
    life.rename("db", "store")
    life.deploy(prune=True)


@story
def move_after_a_recovery(life: Life) -> None:
    add_migration(life)
    life.back_up(to_folder=True)
    life.move()
    life.recover()
    life.move()


@story
def recover_an_app_that_has_gained_a_volume(life: Life) -> None:
    life.back_up(to_folder=True)
    life.add_service("cache", "files")
    life.deploy()
    life.recover()


@story
def rename_a_service_back(life: Life) -> None:
    add_migration(life)
    life.stop_service("db")
    life.rename("db", "store")
    life.deploy()
    life.rename("store", "db")
    life.deploy()


@story
def leave_out_the_stopped_owner_of_a_shared_volume(life: Life) -> None:
    add_migration(life)
    life.stop()
    del life.file["db"]
    life.deploy()
    life.start()


@story
def restore_one_volume_of_a_renamed_service(life: Life) -> None:
    life.back_up()
    life.stop_service("db")
    life.rename("db", "store")
    life.deploy()
    life.restore_data(life.backups[0])


@story
def fail_twice_without_a_service(life: Life) -> None:
    del life.file["db"]
    life.mishap = Mishap("overlap", 3)
    life.deploy_bad("web", prune=True)
    life.deploy_bad("web", prune=True)


@story
def stop_and_start_while_a_bad_update_prunes_a_job(life: Life) -> None:
    add_migration(life)
    del life.file["migrate"]
    life.deploy()
    life.mishap = Mishap("overlap", 1)
    life.deploy_bad("web", prune=True)
    life.stop()
    life.start()


@story
def move_back_the_volume_of_a_job_after_a_recovery(life: Life) -> None:
    del life.file["db"]
    life.change_image("migrate")
    life.deploy(prune=True)
    life.back_up(to_folder=True)
    life.recover()
    life.move()


@story
def keep_the_pull_schedule_while_all_services_change(life: Life) -> None:
    life.deploy(pulls=True)
    life.stop_service("db")
    del life.file["db"]
    life.deploy(pulls=False)
    life.stop()
    life.start()


@story
def return_to_a_restored_migration_after_a_bad_one(life: Life) -> None:
    add_migration(life)
    life.back_up()
    life.restore(life.backups[0])
    life.deploy_bad("migrate")
    life.deploy()


@story
def restart_during_a_bad_update_that_prunes(life: Life) -> None:
    del life.file["db"]
    life.mishap = Mishap("overlap", 3)
    life.deploy_bad("web", prune=True)
    life.restart()


@story
def fail_to_deploy_after_a_name_has_gone_to_another_workload(life: Life) -> None:
    life.stop()
    life.run_stranger("web")
    life.deploy_bad("db")


@story
def roll_back_to_a_service_whose_name_has_gone_to_another_workload(life: Life) -> None:
    del life.file["web"]
    life.deploy(prune=True)
    life.run_stranger("web")
    life.roll_back()


@story
def add_a_volume_again_after_its_unused_name_has_gone_to_another_workload(life: Life) -> None:
    life.change_image("migrate")
    life.add_service("cache", "files")
    life.deploy_bad("migrate")
    life.move()
    life.run_stranger("cache")
    life.deploy()
    life.remove_stranger()


@story
def fail_to_deploy_before_a_restore_is_through(life: Life) -> None:
    life.back_up()
    life.mishap = Mishap("overlap", 2)
    life.restore(life.backups[0])
    life.deploy_bad("web")


@story
def fail_to_migrate_before_a_bad_new_service_has_failed(life: Life) -> None:
    add_migration(life)
    life.add_service("cache", "")
    life.mishap = Mishap("overlap", 1)
    life.deploy_bad("cache")
    life.deploy_bad("migrate")


@story
def fail_to_deploy_a_stopped_app_while_turning_on_pulls(life: Life) -> None:
    life.stop()
    life.deploy_bad("web", pulls=True)


@story
def fail_to_deploy_another_port_while_digests_become_known(life: Life) -> None:
    life.restart()
    life.change_port("db")
    life.deploy_bad("web", pulls=True)


@story
def roll_back_a_stopped_app_that_has_turned_off_pulls(life: Life) -> None:
    life.deploy(pulls=True)
    life.stop()
    life.change_image("web")
    life.deploy(pulls=False)
    life.roll_back()


@story
def fail_again_with_a_service_that_was_stopped_during_a_bad_update(life: Life) -> None:
    life.mishap = Mishap("overlap", 2)
    life.deploy_bad("web")
    life.stop_service("web")
    life.deploy_bad("web")


@story
def add_a_service_again_whose_volume_stayed_on_a_lost_node(life: Life) -> None:
    life.back_up(to_folder=True)
    life.add_service("cache", "files")
    life.deploy()
    life.recover()
    life.deploy()


@story
def restore_a_removed_app_with_a_job_from_the_time_of_pulls(life: Life) -> None:
    life.change_image("migrate")
    life.deploy(pulls=True)
    del life.file["migrate"]
    life.deploy(pulls=False)
    life.back_up()
    life.remove(with_volumes=True)
    life.restore(life.backups[0])


@story
def back_up_while_a_bad_update_prunes_a_job(life: Life) -> None:
    life.change_image("seed")
    life.deploy()
    del life.file["seed"]
    life.mishap = Mishap("overlap", 4)
    life.deploy_bad("web", prune=True)
    life.back_up()
    life.restore(life.backups[0])


@story
def restore_a_volume_that_was_stored_under_a_service_without_it(life: Life) -> None:
    life.add_service("db", "")
    life.add_service("store", "data")
    life.deploy()
    life.back_up()
    life.remove(with_volumes=True)
    life.deploy()
    life.restore(life.backups[0])


@story
def deploy_one_service_of_a_stopped_app_whose_data_has_moved(life: Life) -> None:
    life.move()
    life.stop()
    del life.file["db"]
    life.deploy()
    life.start()


@story
def pull_the_migration_that_is_done_while_another_one_waits(life: Life) -> None:
    add_migration(life)
    life.change_image("db")
    life.mishap = Mishap("overlap", 1)
    life.deploy_bad("migrate")
    life.deploy(pulls=True)


@story
def roll_back_to_a_volume_after_the_app_has_left_its_node(life: Life) -> None:
    del life.file["db"]
    life.deploy(prune=True)
    life.cut_power()
    life.roll_back()


@story
def restore_one_volume_whose_service_has_another_job_now(life: Life) -> None:
    life.back_up()
    life.remove(with_volumes=True)
    life.rename("db", "store")
    life.rename("web", "db")
    life.deploy()
    life.restore_data(life.backups[0])


@story
def lose_power_three_times_soon_after_a_deployment(life: Life) -> None:
    life.change_image("db")
    life.add_service("cache", "")
    life.deploy()
    for _ in range(3):
        life.cut_power()


@pytest.mark.parametrize("tell", STORIES, ids=lambda tell: tell.__name__)
def test_a_story_keeps_every_promise(tell) -> None:
    with begin_life() as life:
        life.deploy()
        tell(life)


@pytest.mark.parametrize("is_stopped", [False, True])
def test_an_app_leaves_alone_the_data_that_another_workload_has_under_its_old_name(is_stopped) -> None:
    with begin_life() as life:
        life.deploy()
        life.stop()
        life.run_stranger("web")
        if is_stopped:
            life.world.run_well("stop", "web")
        life.start()
        assert "scratch" not in life.world.run_well("backup", "shop", "shop.tar")
        life.move()
        volumes = json.loads(life.world.run_well("volume", "ls", "-q", "-o", "json"))["items"]
        found = {one["name"]: (one["node"], bool(one["backed_up_ms"])) for one in volumes}
        assert found == {"data": ("b", True), "scratch": ("a", False)}


def test_a_move_leaves_the_volume_of_a_workload_that_has_the_name_of_a_pruned_service() -> None:
    with begin_life() as life:
        life.deploy()
        del life.file["web"]
        life.deploy(prune=True)
        on_a = ("--volume", "scratch:/scratch", "--constraint", "name==a")
        life.world.run_well("run", "--name", "web", "--restart", "always", *on_a, "stranger:0")
        life.move()
        volumes = json.loads(life.world.run_well("volume", "ls", "-q", "-o", "json"))["items"]
        assert sorted((one["name"], one["node"]) for one in volumes) == [("data", "b"), ("scratch", "a")]


def test_a_new_backup_schedule_stays_if_the_deployment_of_a_stopped_app_fails() -> None:
    with begin_life() as life:
        life.deploy()
        life.stop()
        life.backup_folder = "backups"
        life.deploy_bad("db")
        spec = json.loads(life.world.run_well("inspect", "shop/db", "-q", "-o", "json"))["spec"]
        assert (spec["image"], spec["backup"]["schedule"]) == ("db:0", "0 4 1 7 *")


def test_an_app_without_data_is_not_split_by_a_service_that_returns_to_its_volume() -> None:
    with begin_life() as life:
        life.deploy()
        life.move()
        life.remove(with_volumes=False)
        del life.file["db"]
        life.deploy()
        assert life.find_node() == "a"
        life.add_service("db", "data")
        life.write_file(life.file)
        assert "db would not run with the rest of shop on a" in life.world.run("deploy").output
        life.world.run_well("migrate", "shop", "--to", "b")
        life.deploy()


def test_a_removed_app_is_not_split_between_the_nodes_of_its_old_volumes() -> None:
    with begin_life() as life:
        life.deploy()
        life.back_up()
        life.add_service("cache", "files")
        life.deploy()
        life.restore(life.backups[0], elsewhere=True)
        life.remove(with_volumes=False)
        assert "cache would not run with the rest of shop on b" in life.world.run("deploy").output
        assert life.world.list_running() == []
