"""Files copied into a replica and out of it, as its user."""

from __future__ import annotations

import os
import re
import shutil
import stat
import subprocess
from pathlib import Path

import pytest

from tests.fakes.images import built_image
from tests.integration.harness import World, eventually


def test_files_and_folders_go_both_ways(world: World) -> None:
    world.start_coordinator()
    world.device("pi-1", token=world.token(), SWARM_ALLOW_EXEC="true")
    world.wait_state("pi-1", "ready")
    world.stratoswarm_ok("run", "--name", "web", "--", "sleep", "600")
    eventually(lambda: world.workload("web").get("running"), "it running")
    here = world.directory / "here"
    (here / "themes" / "dark").mkdir(parents=True)
    (here / "themes" / "dark" / "style").write_text("black" * 100_000)
    (here / "settings").write_text("a = 1")
    world.stratoswarm_ok("cp", str(here / "settings"), str(here / "themes"), "web:")
    world.stratoswarm_ok("cp", str(here / "settings"), "web:themes/more")
    world.stratoswarm_ok("cp", "web:themes", str(here / "back"))
    assert (here / "back" / "dark" / "style").read_text() == "black" * 100_000
    assert (here / "back" / "more").read_text() == "a = 1"
    world.stratoswarm_ok("cp", f"{here / 'themes'}/.", "web:themes")  # what is in the folder
    (here / "same").mkdir()
    world.stratoswarm_ok("cp", "web:themes/.", str(here / "same"))
    assert sorted(entry.name for entry in (here / "same").iterdir()) == ["dark", "more"]
    assert (here / "same" / "dark" / "style").is_file()
    refused = world.stratoswarm("cp", str(here / "settings"), "web:/etc/")
    assert (refused.returncode, refused.stdout) == (1, "")
    assert "SWL-527" in refused.stderr
    assert "ermission denied" in refused.stderr
    assert "cp to /etc/" in world.view("audit")["items"][0]["detail"]


def test_what_cannot_be_copied_is_refused_by_name(world: World) -> None:
    world.start_coordinator()
    world.device("pi-1", token=world.token(), SWARM_ALLOW_EXEC="true")
    world.wait_state("pi-1", "ready")
    world.stratoswarm_ok("run", "--name", "web", "--", "sh", "-c", "echo 1 > words; exec sleep 600")
    eventually(lambda: world.workload("web").get("running"), "it running")
    here = world.directory / "here"
    here.mkdir()
    os.mkfifo(here / "queue")

    def refused(*words: str) -> str:
        done = world.stratoswarm("cp", *words)
        assert (done.returncode != 0, done.stdout) == (True, "")
        return done.stderr

    assert "queue is a pipe, not a file or a folder" in refused(str(here / "queue"), "web:")
    assert f"there is no folder {here}/none on this machine" in refused(
        "web:words", str(here / "none" / "words")
    )
    assert not (here / "none").exists()
    hint = f"stratoswarm exec --data-dir {world.cluster_dir} web -- ls -la . "
    assert hint in refused("web:nothere", str(here))
    assert "/dev/null is a device, not a file or a folder" in refused("web:words", "/dev/null")
    os.mknod(here / "plug", stat.S_IFSOCK)
    (here / "caf\udce9").write_text("2")
    assert "here/plug: it is a socket" in refused(str(here), "web:")
    world.stratoswarm_ok("cp", "web:here/caf\udce9", "web:words", str(world.directory))
    assert [(world.directory / name).read_text() for name in ("caf\udce9", "words")] == ["2", "1\n"]


def with_libraries(*names: str) -> dict[str, bytes]:
    """Return programs of this machine and what they load, by their paths."""
    found = {}
    for name in names:
        path = shutil.which(name)
        assert path is not None, name
        loaded = subprocess.run(["ldd", path], capture_output=True, text=True, check=True).stdout
        for one in (path, *re.findall(r"(/\S+) \(0x", loaded)):
            found[one] = Path(one).read_bytes()
    return found


@pytest.mark.docker
@pytest.mark.timeout(180)
def test_files_and_folders_go_into_a_container_and_back(world: World, tmp_path: Path) -> None:
    world.start_coordinator()
    world.device("pi-1", token=world.token("--allow", "docker"), SWARM_ALLOW_EXEC="true")
    world.wait_state("pi-1", "ready")
    here = tmp_path / "here"
    (here / "themes" / "dark").mkdir(parents=True)
    (here / "themes" / "dark" / "style").write_text("black" * 1_000_000)
    (here / "settings").write_text("a = 1")
    with built_image(tmp_path, files=with_libraries("sh", "tar", "mkdir", "mv", "rm")) as image:
        world.stratoswarm_ok("run", "--name", "web", image, "--", "sleep", "forever")
        eventually(lambda: world.workload("web").get("running"), "it running")
        world.stratoswarm_ok("cp", str(here / "settings"), str(here / "themes"), "web:/tmp/")
        world.stratoswarm_ok("cp", "web:/tmp/themes", str(here / "back"))
        assert (here / "back" / "dark" / "style").read_text() == "black" * 1_000_000
        world.stratoswarm_ok("cp", f"{here / 'themes'}/.", "web:/tmp/themes")
        world.stratoswarm_ok("cp", "web:/tmp/themes/.", str(here / "back"))
        assert [entry.name for entry in (here / "back").iterdir()] == ["dark"]
        world.stratoswarm_ok("cp", "web:/tmp/settings", str(here / "again"))
        assert (here / "again").read_text() == "a = 1"
        refused = world.stratoswarm("cp", str(here / "settings"), "web:/sys/")
        assert (refused.returncode, refused.stdout) == (1, "")
        assert "SWL-527" in refused.stderr
        assert "ead-only file system" in refused.stderr or "ermission denied" in refused.stderr
        no_folder = world.stratoswarm("cp", str(here / "settings"), "web:/tmp/new/")
        assert (no_folder.returncode, "there is no folder /tmp/new in web" in no_folder.stderr) == (1, True)
        missing = world.stratoswarm("cp", "web:/nowhere", str(here / "nothing"))
        assert missing.returncode == 1
        assert "o such file" in missing.stderr
        assert not (here / "nothing").exists()
        world.stratoswarm_ok("stop", "web")
