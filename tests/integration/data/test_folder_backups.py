"""Backups in a lent folder, listed and restored by the coordinator, as the dashboard asks for it."""

from __future__ import annotations

import shutil
import tarfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from swarmlet.client import Swarm
from swarmlet.errors import SwarmletError
from swarmlet.model.backups import FolderRestoreRequest, TransferView
from tests.integration.data.test_backups import cluster, counter, says
from tests.integration.harness import Running, World, eventually

pytestmark = pytest.mark.timeout(240)

RELEASED = Path(__file__).parents[2] / "released"


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    (made := tmp_path / "shelf").mkdir()
    return made


@pytest.fixture
def swarm(world: World, monkeypatch: pytest.MonkeyPatch) -> Iterator[Swarm]:
    cluster(world, "a")
    monkeypatch.setenv("STRATOSWARM_DATA_DIR", str(world.cluster_dir))
    with Swarm() as made:
        yield made


def lend(world: World, folder: Path, mode: str = "") -> Running:
    nas = world.device("nas", token=world.token("--allow", "device"), SWARM_FOLDERS=f"backups={folder}{mode}")
    world.wait_state("nas", "ready")
    return nas


def restored(swarm: Swarm, name: str, **options: str | bool) -> TransferView:
    (job,) = swarm.api.volumes.restore_backup(name, FolderRestoreRequest(folder="backups", **options)).items
    views = swarm.api.volumes.transfers
    return eventually(lambda: [one for one in views().items if one.id == job.id and one.ended], name, 90)[0]


@pytest.mark.core
def test_a_backup_replaces_data_only_when_asked_and_comes_back_after_its_node_broke(
    world: World, swarm: Swarm, folder: Path
) -> None:
    (first,) = (one for one in world.running if one is not world.coordinator)
    file = counter(world)
    nas = lend(world, folder)
    world.stratoswarm_ok("volume", "backup", "shop", "--folder", "backups")
    (path,) = folder.iterdir()
    (listed,) = swarm.api.volumes.backups("backups").items
    assert (listed.name, listed.app, listed.size) == (path.name, "shop", path.stat().st_size)
    assert listed.made_ms == world.ask("/v1/volumes")["items"][0]["backed_up_ms"] // 1000 * 1000

    file.write_text(file.read_text().replace("sesame", "later"))
    world.stratoswarm_ok("deploy", str(file))
    assert restored(swarm, "shop").code == "SWL-577"
    assert restored(swarm, path.name, replace=True).code == ""
    (words,) = (world.directory / "a").glob("volumes/*/db.0.data/data/words")
    assert eventually(lambda: words.read_text().split()[1:], "the restored version beginning") == ["sesame"]

    first.kill()
    assert "a is down" in restored(swarm, "shop", replace=True).stage
    assert restored(swarm, "shop", to="nas", replace=True).stage == f"restored {path.name} on nas"
    eventually(lambda: [*(world.directory / "nas").glob("volumes/*/db.0.data/data/dump")], "the data on nas")
    assert not (world.cluster_dir / "restoring").exists()

    nas.kill()
    world.wait_state("nas", "down")
    with pytest.raises(SwarmletError, match="the backups in backups cannot be listed: nas is down"):
        swarm.api.volumes.backups("backups")


def test_a_new_cluster_restores_all_formats_from_a_folder_that_it_only_reads_and_refuses_other_files(
    world: World, swarm: Swarm, folder: Path
) -> None:
    for number in (1, 2):
        shutil.copy(RELEASED / f"volume-backup-{number}.tar", folder / f"shop-2020010{number}T000000Z.tar")
    whole = (RELEASED / "volume-backup-2.tar").read_bytes()
    (folder / "blog-20190101T000000Z.tar").write_bytes(whole)
    (folder / "shop-20180101T000000Z.tar").write_bytes(whole[:-3000])
    (folder / "shop-20179999T000000Z.tar").touch()
    (folder / "shop-20160101T000000Z.tar").symlink_to(folder / "blog-20190101T000000Z.tar")
    (folder / "diary").touch()
    lend(world, folder, ":ro")
    names = [one.name[:13] for one in swarm.api.volumes.backups("backups", "nas").items]
    assert names == ["shop-20200102", "shop-20200101", "blog-20190101", "shop-20180101"]
    with pytest.raises(SwarmletError, match="a does not share a host folder named backups"):
        swarm.api.volumes.backups("backups", "a")
    with pytest.raises(SwarmletError, match="nowhere"):
        restored(swarm, "shop", to="nowhere")

    assert "is named after blog, but contains a backup of" in restored(swarm, "blog", replace=True).stage
    assert restored(swarm, "shop-20180101T000000Z.tar").code == "SWL-573"
    assert "has no backup named diary" in restored(swarm, "diary").stage
    (folder / "shop-20150101T000000Z.tar").write_bytes(whole.replace(b"sesame", b"SESAME"))
    assert restored(swarm, "shop-20150101T000000Z.tar", to="a").code == "SWL-573"  # found while it is sent
    assert not [*world.directory.glob("a/volumes/transfers/restore-*")]
    assert not world.ask("/v1/workloads")["items"]
    assert not (world.cluster_dir / "restoring").exists()

    assert restored(swarm, "shop-20200101T000000Z.tar", to="a").code == ""
    says(world, "db", "found a sesame hello")
    assert restored(swarm, "shop", replace=True).code == ""
    with tarfile.open(RELEASED / "volume-backup-2.tar") as archive:
        size = archive.getmember("shop/volumes/db/0/data/index").size
    (index,) = world.directory.glob("a/volumes/*/*/data/index")
    assert (index.stat().st_size, index.stat().st_blocks) == (size, 0)


def test_a_backup_during_a_bad_update_restores_the_version_that_worked(
    world: World, swarm: Swarm, folder: Path
) -> None:
    file = counter(world)
    lend(world, folder)
    bad = file.read_text().replace("n=0;", "exit 3;").replace("sesame", "broken")
    file.write_text(bad.replace("healthy_for: 0s", "on_failure: pause"))
    assert world.stratoswarm("deploy", str(file)).returncode == 1
    made = world.stratoswarm("backup", "shop", "--folder", "backups", "--partial")  # db runs no command
    assert (made.returncode, "the backup contains version 1 of db" in made.stderr) == (0, True), made.stderr
    world.stratoswarm_ok("restore", "shop", "--folder", "backups", "--as", "copy")
    says(world, "copy/db", "found a sesame hello")
