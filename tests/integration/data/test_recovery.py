"""A node is lost, and one command brings its applications back."""

from __future__ import annotations

import json
import os
import shutil
import signal
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from swarmlet.client import Swarm
from swarmlet.errors import Code, SwarmletError, retold
from swarmlet.model.backups import BackupRequest, FolderRestoreRequest, RestoreOptions
from tests.integration.data.test_backups import says
from tests.integration.harness import Running, World, eventually
from tests.integration.three import three

pytestmark = pytest.mark.timeout(300)

#: Adds its node to a file at each start, and says what that has.
KEEPER = "echo $SWARM_NODE_NAME >>data/starts; echo starts: $(cat data/starts).; exec sleep 600"


def service(node: str, *, data: bool = True) -> dict:
    own = (
        {"volumes": ["data:data"], "command": ["sh", "-c", KEEPER]} if data else {"command": ["sleep", "600"]}
    )
    return {
        "mode": "service",
        "constraints": [f"name=={node}"],
        "stop_grace": "1s",
        "update": {"healthy_for": "0s"},
        **own,
    }


def deploy(world: World, app: str, **workloads: dict) -> Path:
    file = world.directory / f"{app}.yaml"
    file.write_text(json.dumps({"app": app, "workloads": workloads}))
    world.stratoswarm_ok("deploy", str(file))
    return file


def back_up(world: World, app: str, *more: str) -> Path:
    time.sleep(1)  # a backup is named after its second
    return Path(world.stratoswarm_ok("volume", "backup", app, "--folder", "backups", *more).split()[1])


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    (made := tmp_path / "shelf").mkdir()
    return made


@pytest.fixture
def nas(world: World, folder: Path) -> Running:
    """The node that gets lost, beside ``mini``, which has the folder for backups."""
    world.start_coordinator()
    agent = world.device("nas", token=world.token())
    world.device("mini", token=world.token("--allow", "device"), SWARM_FOLDERS=f"backups={folder}")
    for name in ("nas", "mini"):
        world.wait_state(name, "ready")
    return agent


@pytest.fixture
def swarm(world: World, nas: Running, monkeypatch: pytest.MonkeyPatch) -> Iterator[Swarm]:
    monkeypatch.setenv("STRATOSWARM_DATA_DIR", str(world.cluster_dir))
    with Swarm() as made:
        yield made


def lose(world: World, nas: Running) -> None:
    nas.kill()
    world.wait_state("nas", "down")


def node_of(world: World, name: str) -> list[str]:
    return [
        one["node"]
        for one in world.workload(name)["assignments"]
        if one["state"] == "running" and world.node(one["node"])["state"] == "ready"
    ]


@pytest.mark.core
def test_apps_come_back_from_their_last_good_backups_and_stay_there_when_the_node_returns(
    world: World, nas: Running
) -> None:
    file = deploy(world, "git", db=service("nas"), web=service("nas", data=False))
    deploy(world, "notes", pad=service("nas"))
    deploy(world, "clock", tick=service("nas", data=False))
    good = back_up(world, "git")
    world.stratoswarm_ok("restart", "db")
    says(world, "db", "starts: nas nas.")
    os.truncate(damaged := back_up(world, "git"), damaged.stat().st_size - 3000)
    assert "only a node that is down" in world.stratoswarm("nodes", "recover", "nas").stderr
    lose(world, nas)

    (problem,) = world.ask("/v1/problems")["items"]
    assert "git (backup" in problem["detail"]
    assert "verified) and notes (no backup)" in problem["detail"].replace("), ", ") and ")
    assert "stratoswarm nodes recover nas" in problem["next_step"]
    assert "if nas will not come back" in world.stratoswarm("problems").stderr
    unasked = world.stratoswarm("nodes", "recover", "nas")
    assert (unasked.returncode, "lose the changes since" in unasked.stderr) == (2, True)
    for text in (
        f"{damaged.name} cannot be restored",
        "db is pinned to nas; it will be pinned to mini",
        "no backup",
    ):
        assert text in unasked.stdout
    assert "choose one of" in world.stratoswarm("nodes", "recover", "nas", "--app", "gti").stderr
    assert not [*(world.directory / "mini").glob("volumes/*/db.0.data")]

    assert "nas is down" in world.stratoswarm("nodes", "recover", "nas", "--to", "nas").stderr
    partly = world.stratoswarm("nodes", "recover", "nas", "--yes")
    assert "git is restored on mini" in partly.stdout
    assert (partly.returncode, "not recovered: notes" in partly.stderr) == (1, True)
    says(world, "db", "starts: nas mini.")
    assert [node_of(world, name) for name in ("db", "web", "tick", "pad")] == [["mini"]] * 3 + [[]]
    assert good.exists()
    saved = world.ask("/v1/workloads/db/file")
    assert (saved["text"], saved["read_only"], bool(saved["note"])) == (file.read_text(), "", True)
    assert "git" not in world.ask("/v1/problems")["items"][0]["detail"]
    assert "nothing was removed" in world.stratoswarm("rm", "git", "--volumes", "--yes").stderr
    assert node_of(world, "db") == ["mini"]
    assert "SWL-565" in world.stratoswarm("nodes", "recover", "nas", "--yes").stderr
    old_file = world.stratoswarm("deploy", str(file))
    assert (old_file.returncode, "the data is on mini now" in old_file.stderr) == (2, True)

    # The old copy must not count as the newest, even if its node has started it last.
    file.write_text(file.read_text().replace('"name==nas"', ""))
    world.stratoswarm_ok("deploy", str(file))
    world.stratoswarm_ok("stop", "--app", "git")
    (about,) = (world.directory / "nas").glob("volumes/*/db.0.data/about")
    about.write_text(json.dumps(json.loads(about.read_text()) | {"used_ms": int(time.time() * 1000)}))
    world.device("nas")
    eventually(lambda: node_of(world, "pad") == ["nas"], "notes running again")
    world.stratoswarm_ok("start", "git")
    assert node_of(world, "db") == ["mini"]
    assert [
        (one["workload"], one["node"]) for one in world.ask("/v1/volumes")["items"] if one["leftover"]
    ] == [("db", "nas")]


@pytest.mark.parametrize("how", ["replaced", "emptied"])
def test_a_node_that_is_back_without_its_data_is_recovered_in_place(world: World, nas: Running, how) -> None:
    deploy(world, "git", db=service("nas"))
    deploy(world, "clock", tick=service("nas", data=False))
    back_up(world, "git")
    nas.stop()
    if how == "replaced":
        shutil.rmtree(world.directory / "nas")
        world.device("nas", token=world.token("--replace", "nas"))
    else:
        shutil.rmtree(*(world.directory / "nas").glob("volumes/*/db.0.data"))
        world.device("nas")
    eventually(lambda: "SWL-589" in world.workload("db")["reason"], "the loss being noticed")
    eventually(lambda: world.ask("/v1/nodes/nas")["state"] == "ready", "nas being back")
    done = world.stratoswarm("nodes", "recover", "nas", "--yes")
    assert (done.returncode, "git is restored on nas" in done.stdout) == (0, True), done.stderr
    assert ("clock" in done.stdout, "nodes rm" in done.stderr) == (False, False)
    says(world, "db", "starts: nas nas.")
    assert "only a node that is down" in world.stratoswarm("nodes", "recover", "nas", "--yes").stderr


def test_the_advice_for_deleting_an_app_on_a_lost_node_works(world: World, nas: Running) -> None:
    deploy(world, "git", db=service("nas"))
    lose(world, nas)
    refused = world.stratoswarm("rm", "git", "--volumes", "--yes")
    for part in refused.stderr.split("  stratoswarm ")[1:]:
        world.stratoswarm_ok(*part.partition("  ")[0].split())
    world.stratoswarm_ok("rm", "git", "--volumes", "--yes")
    assert world.ask("/v1/volumes")["items"] == []


def test_only_the_lost_part_of_a_spread_app_is_restored(world: World, nas: Running, swarm: Swarm) -> None:
    deploy(world, "git", db=service("nas"), web=service("mini"))
    back_up(world, "git")
    deploy(world, "git", db=service("nas"), web=service("mini") | {"env": {"VERSION": "2"}})
    says(world, "web", "starts: mini mini.")
    lose(world, nas)
    (planned,) = swarm.recover("nas", dry_run=True)
    assert (planned.state, planned.to) == ("planned", "mini")
    assert "web/data is newer than the restored data" in planned.notes[-1]
    (done,) = swarm.recover("nas")
    assert done.state == "recovered"
    says(world, "db", "starts: nas mini.")
    says(world, "web", "starts: mini mini mini.")
    assert "VERSION" in world.workload("web")["spec"]["env"]

    # The offer to restore all works, although the backup still has the old pin.
    world.stratoswarm_ok(*planned.notes[-1].rpartition("stratoswarm ")[2].split())
    assert "VERSION" not in world.workload("web")["spec"]["env"]
    assert node_of(world, "db") == ["mini"]
    assert swarm.recover("nas") == ()

    world.stratoswarm_ok("rollback", "git/db", "--to", "1")
    assert world.workload("db")["spec"]["constraints"] == ["name==mini"]
    world.stratoswarm_ok("volume", "restore", "git", "--folder", "backups", "--as", "copy")
    assert node_of(world, "copy%2Fdb") == ["mini"]
    (file := world.directory / "copy.json").write_text(
        json.dumps({"app": "copy", "workloads": {"db": service("nas")}})
    )
    assert "the data is on mini now" in world.stratoswarm("deploy", str(file), "--dry-run").stderr


def test_an_app_keeps_its_domains_and_schedule_through_restores_and_a_recovery(
    world: World, nas: Running
) -> None:
    def change(**settings: object) -> None:
        document = {"app": "git", "workloads": {"db": service("nas") | settings}}
        (file := world.directory / "newer.json").write_text(json.dumps(document))
        world.stratoswarm_ok("deploy", str(file))

    def settings() -> tuple[list[str], int | None]:
        spec = world.workload("db")["spec"]
        return [one["name"] for one in spec.get("domains", ())], spec.get("backup", {}).get("keep")

    yearly, restore = (
        {"schedule": "0 4 29 2 *", "folder": "backups"},
        "restore git --folder backups --replace",
    )
    deploy(world, "git", db=service("nas"))
    back_up(world, "git")
    change(domain="old.local", backup=yearly | {"keep": 2})
    world.stratoswarm_ok(*restore.split())
    assert settings() == (["old.local"], 2)
    back_up(world, "git")
    change()
    world.stratoswarm_ok("stop", "--app", "git")
    world.stratoswarm_ok(*restore.split())
    assert settings() == ([], None)
    change(domain="new.local", backup=yearly | {"keep": 10})
    lose(world, nas)
    world.stratoswarm_ok("nodes", "recover", "nas", "--yes")
    assert settings() == (["new.local"], 10)


def test_a_backup_that_waits_for_the_lost_node_gives_way_to_the_recovery(
    world: World, nas: Running, swarm: Swarm
) -> None:
    deploy(world, "git", db=service("nas"))
    back_up(world, "git")
    nas.process.send_signal(signal.SIGSTOP)
    (begun,) = swarm.api.volumes.back_up("git", BackupRequest(folder="backups")).items
    assert begun.workloads == ("db",)
    world.wait_state("nas", "down")
    (done,) = swarm.recover("nas")
    nas.kill()
    assert done.state == "recovered"
    says(world, "db", "starts: nas mini.")
    (backup,) = (one for one in swarm.api.volumes.transfers().items if one.id == begun.id)
    assert backup.code == Code.TRANSFER_CANCELLED


def test_an_app_that_fits_no_other_node_is_named_by_the_recovery_and_by_why(
    world: World, nas: Running
) -> None:
    world.stratoswarm_ok("nodes", "label", "nas", "tuner=yes")
    bound = service("nas", data=False) | {"constraints": ["label.tuner==yes"]}
    deploy(world, "cinema", player=bound, guide=bound)
    deploy(world, "clock", tick=service("nas", data=False))
    lose(world, nas)
    done = world.stratoswarm("nodes", "recover", "nas", "--yes")
    assert ("not recovered: cinema" in done.stderr, "tuner" in done.stdout) == (True, True), done
    assert node_of(world, "tick") == ["mini"]
    said = world.stratoswarm_ok("why", "cinema")
    assert ("player is " in said, "guide is " in said) == (True, True)


def test_a_recovered_app_that_crashes_is_not_rolled_back_to_its_lost_node(world: World, nas: Running) -> None:
    script = "[ $SWARM_NODE_NAME = nas ] && exec sleep 600; sleep 1; exit 1"
    web = service("nas", data=False) | {"command": ["sh", "-c", script]}
    deploy(world, "git", db=service("nas"), web=web)
    back_up(world, "git")
    lose(world, nas)
    world.stratoswarm_ok("nodes", "recover", "nas", "--yes", "--detach")
    says(world, "db", "starts: nas mini.")
    eventually(lambda: "web keeps restarting" in world.stratoswarm("problems").stdout, "its problem", 90)
    assert "no earlier version" in world.stratoswarm("update", "revert", "db").stderr
    world.stratoswarm_ok("update", "revert", "db", "--to", "1")
    for name in ("db", "web"):
        assert world.workload(name)["spec"]["constraints"] == ["name==mini"]
    assert node_of(world, "db") == ["mini"]


def test_apps_and_their_schedules_come_back_when_most_nodes_are_lost_at_once(
    world: World, nas: Running
) -> None:
    other = world.device("pi", token=world.token())
    world.wait_state("pi", "ready")
    nightly = {"mode": "cron", "schedule": "0 4 * * *", "command": ["true"], "constraints": ["name==nas"]}
    deploy(world, "git", db=service("nas"), nightly=nightly)
    deploy(world, "notes", pad=service("nas") | {"constraints": ["name!=pi"]})
    if node_of(world, "pad") != ["nas"]:
        world.stratoswarm_ok("migrate", "pad", "--to", "nas")
    for app in ("git", "notes"):
        back_up(world, app)
    other.kill()
    lose(world, nas)
    world.wait_state("pi", "down")
    world.stratoswarm_ok("nodes", "recover", "nas", "--yes")
    assert [node_of(world, name) for name in ("db", "pad")] == [["mini"]] * 2
    assert max(world.workload("nightly")["assignments"], key=lambda one: one["epoch"])["node"] == "mini"


def test_a_backup_on_a_node_that_is_gone_does_not_count_as_verified(world: World) -> None:
    world.start_coordinator()
    (folder := world.directory / "shelf").mkdir()
    agents = [world.device("nas", token=world.token())]
    agents.append(
        world.device("mini", token=world.token("--allow", "device"), SWARM_FOLDERS=f"backups={folder}")
    )
    for name in ("nas", "mini"):
        world.wait_state(name, "ready")
    deploy(world, "git", db=service("nas"))
    back_up(world, "git")
    agents[1].kill()
    world.wait_state("mini", "down")
    assert "backup on a node that is down" in world.stratoswarm_ok("volume", "ls")
    world.stratoswarm_ok("nodes", "rm", "mini", "--leave-volumes")
    assert "backup on a removed node" in world.stratoswarm_ok("volume", "ls")
    lose(world, agents[0])
    assert "but stored on mini, which was removed" in world.stratoswarm("problems").stdout


def test_an_empty_replacement_does_not_push_the_good_backup_out(
    world: World, nas: Running, folder: Path
) -> None:
    file = deploy(world, "git", db=service("nas"))
    good = back_up(world, "git", "--keep", "1")
    lose(world, nas)
    world.stratoswarm_ok("nodes", "rm", "nas", "--leave-volumes")
    file.write_text(file.read_text().replace("name==nas", "name==mini"))
    world.stratoswarm_ok("deploy", str(file))
    says(world, "db", "starts: mini.")
    back_up(world, "git", "--keep", "1")
    assert [good, back_up(world, "git", "--keep", "1")] == sorted(folder.glob("*.tar"))
    world.stratoswarm_ok("volume", "restore", good.name, "--folder", "backups", "--replace")
    says(world, "db", "starts: nas mini.")


def ended(swarm: Swarm, job_id: str):
    views = swarm.api.volumes.transfers
    return eventually(
        lambda: [one for one in views().items if one.id == job_id and one.ended], "its end", 90
    )[0]


def test_every_option_works_from_a_file_a_folder_and_an_upload_and_a_restore_can_be_cancelled(
    world: World, nas: Running, swarm: Swarm
) -> None:
    deploy(world, "git", db=service("nas") | {"files": {"large": {"content": "x" * 9000}}})
    path = back_up(world, "git")
    data = path.read_bytes()

    def uploaded(_path: Path, **options) -> None:
        for at in (0, 5000):
            part = data[at : 5000 if at == 0 else None]
            assert swarm.api.volumes.upload(
                "a.tar", iter([part]), len(part), offset=at, size=len(data)
            ).held == at + len(part)
        job = ended(swarm, swarm.api.volumes.restore_upload("a.tar", RestoreOptions(**options)).items[0].id)
        if job.code:
            raise retold(job.code, job.fields)

    ways = {
        "file": swarm.restore,
        "folder": lambda path, **more: swarm.restore(path.name, folder="backups", **more),
        "upload": uploaded,
    }
    for way, restore in ways.items():
        with pytest.raises(SwarmletError, match="SWL-577"):
            restore(path)
        with pytest.raises(SwarmletError, match="no volume named dta"):
            restore(path, only=("dta",), replace=True)
        restore(path, name=way, dry_run=True)
        assert not world.workload(f"{way}%2Fdb").get("spec")
        restore(path, name=way, to="mini")
        says(world, f"{way}/db", "starts: nas mini.")
        restore(path, only=("db/data",), replace=True)
        (starts,) = (world.directory / "nas").glob("volumes/*/db.0.data/data/starts")
        eventually(lambda starts=starts: starts.read_text() == "nas\nnas\n", "one start on the restored data")

    nas.process.send_signal(signal.SIGSTOP)  # so that the copy to it waits
    try:
        (job,) = swarm.api.volumes.restore_backup(
            "git", FolderRestoreRequest(folder="backups", replace=True)
        ).items
        eventually(
            lambda: swarm.api.volumes.transfers().items[-1].stage == "copying the data to nas", "the copy"
        )
        swarm.api.volumes.cancel(job.id)
    finally:
        nas.process.send_signal(signal.SIGCONT)
    assert ended(swarm, job.id).code == "SWL-585"
    assert starts.read_text() == "nas\nnas\n"
    assert not [*(world.directory / "nas/volumes/transfers").iterdir()]


def test_a_restore_that_waits_for_its_node_goes_on_under_the_next_coordinator(
    world: World, nas: Running, swarm: Swarm
) -> None:
    slow = service("nas") | {"command": ["sh", "-c", f"trap '' TERM; {KEEPER}"], "stop_grace": "3s"}
    deploy(world, "git", db=slow)
    back_up(world, "git")
    world.stratoswarm_ok("restart", "db")
    says(world, "db", "starts: nas nas.")
    request = FolderRestoreRequest(folder="backups", replace=True)
    (job,) = swarm.api.volumes.restore_backup("git", request).items
    eventually(lambda: world.workload("db").get("held"), "the hold")
    nas.process.send_signal(signal.SIGSTOP)
    try:
        world.wait_state("nas", "down")
        eventually(lambda: "waiting for nas" in world.stratoswarm("problems").stdout, "the wait")
        world.coordinator.kill()
        world.start_coordinator()
        assert "SWL-572" in world.stratoswarm("restart", "db").stderr
    finally:
        nas.process.send_signal(signal.SIGCONT)
    assert (ended(swarm, job.id).code, ended(swarm, job.id).restored) == ("", "git")
    eventually(lambda: node_of(world, "db") == ["nas"], "the start")
    (starts,) = (world.directory / "nas").glob("volumes/*/db.0.data/data/starts")
    eventually(lambda: starts.read_text() == "nas\nnas\n", "one start on the restored data")


def test_a_restore_that_has_not_committed_goes_on_under_the_next_leader(tmp_path: Path, folder: Path) -> None:
    with three(tmp_path) as world:
        nas = world.device("nas", token=world.token())
        world.device("mini", token=world.token("--allow", "device"), SWARM_FOLDERS=f"backups={folder}")
        for name in ("nas", "mini"):
            world.wait_state(name, "ready")
        deploy(world, "git", db=service("nas"))
        path = back_up(world, "git")
        backup = path.read_bytes()
        world.stratoswarm_ok("restart", "db")
        says(world, "db", "starts: nas nas.")

        leader = world.leader()
        other = next(name for name in world.names if name != leader)
        words = ("volume", "restore", "git", "--folder", "backups", "--replace")
        nas.process.send_signal(signal.SIGSTOP)  # so that the copy to it waits
        try:
            command = world.start([*world.of_cluster.stratoswarm, *words], "restore.log", **world.env(other))
            eventually(lambda: "copying the data to nas" in command.output, "the copy")
            world.members[leader].kill()
        finally:
            nas.process.send_signal(signal.SIGCONT)
        assert command.process.wait(120) == 0, command.output
        (starts,) = (world.directory / "nas").glob("volumes/*/db.0.data/data/starts")
        eventually(lambda: starts.read_text() == "nas\nnas\n", "one start on the restored data")
        assert path.read_bytes() == backup
