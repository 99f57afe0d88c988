"""The files of a Compose project on the node of ``up``: as copies that stay alive, and in place."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
import uuid
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.fakes.images import shell_image
from tests.integration.compose.test_compose_folders import home  # noqa: F401 - a fixture
from tests.integration.harness import eventually
from tests.integration.home import Home

pytestmark = [pytest.mark.docker, pytest.mark.timeout(240)]


class Project:
    """A project whose service ``web`` says one line at each start."""

    def __init__(self, cluster: Home, folder: Path, image: str) -> None:
        self.home, self.folder, self._image = cluster, folder, image

    def write(self, name: str, text: str, mode: int = 0o644) -> None:
        """Write a file; it and its folder belong to the user 1000."""
        (self.folder / name).parent.mkdir(0o750, parents=True, exist_ok=True)
        (self.folder / name).write_text(f"{text}\n")
        (self.folder / name).chmod(mode)
        for path in (self.folder / name, (self.folder / name).parent):
            shutil.chown(path, 1000, 1000)

    def define(self, script: str, *volumes: str) -> None:
        """Write the Compose file."""
        web = {
            "image": self._image,
            "command": ["sh", "-c", f"trap exit TERM; echo $$(exec 2>/dev/null; {script}); sleep 600 & wait"],
            "user": "0",
            "volumes": volumes,
            "network_mode": "none",
            "deploy": {"update_config": {"monitor": "1s"}},
        }
        self.write("docker-compose.yml", json.dumps({"services": {"web": web}}))

    def deploy(self, *words: str, works: bool = True) -> str:
        """Return all that a deployment prints."""
        done = self.home.stratoswarm("deploy", str(self.folder), *words, timeout_s=120)
        assert (done.returncode == 0) == works, done.stderr
        return done.stdout + done.stderr

    def said(self) -> str:
        """Return the line of the last start."""
        return eventually(lambda: self.home.stratoswarm_ok("logs", "web"), "a line").splitlines()[-1]

    def compose(self, *words: str) -> str:
        """Run Docker Compose."""
        return subprocess.check_output(["docker-compose", *words], cwd=self.folder, text=True)


@pytest.fixture
def project(home: Home, tmp_path: Path) -> Iterator[Project]:  # noqa: F811 - that fixture
    with shell_image() as image:
        made = Project(home, tmp_path / f"shop{uuid.uuid4().hex[:8]}", image)
        yield made
        home.stratoswarm("stop", "--app", made.folder.name)


def test_changes_arrive_and_what_the_service_did_stays_also_after_a_restore(
    project: Project, tmp_path: Path
) -> None:
    script = "cat /conf/* /inbox/*; rm /inbox/*; echo own >/conf/b; ls -A /conf; stat -c %u:%a /conf/a"
    project.define(script, "./conf:/conf", "./inbox:/inbox")
    for name in "abc":
        project.write(f"conf/{name}", f"{name}1", 0o600)
    assert "warning" not in project.deploy()
    assert project.said() == "a1 b1 c1 a b c 1000:600"
    project.write("inbox/first", "letter")
    project.write("conf/a", "a2", 0o640)
    project.write("conf/b", "b2")
    told = project.deploy()
    assert ("own changes to b are kept" in told, "--overwrite conf" in told) == (True, True), told
    assert project.said() == "a2 own c1 letter a b c 1000:640"

    project.home.stratoswarm_ok(
        "volume", "backup", project.folder.name, backup := str(tmp_path / "backup.tar")
    )
    project.home.stratoswarm_ok("stop", "--app", project.folder.name)
    assert (
        project.home.stratoswarm_ok("volume", "rm", "--app", project.folder.name, "-y").count("removed") == 2
    )
    project.home.stratoswarm_ok("volume", "restore", backup)
    (project.folder / "conf/c").unlink()
    project.write("inbox/second", "parcel")
    told = project.deploy("--overwrite", "conf")
    assert (told.count("warning"), "this deletes c from the volume conf" in told) == (1, True), told
    assert project.said() == "a2 b2 parcel a b 1000:640"
    shutil.rmtree(project.folder / "inbox")
    assert "unchanged" in project.deploy()


@pytest.mark.skipif(shutil.which("docker-compose") is None, reason="docker-compose is not installed")
def test_a_service_sees_what_it_saw_under_compose_and_edits_arrive_after_an_adoption(
    project: Project,
) -> None:
    script = (
        "stat -c %n:%u:%g:%a /key /home /home/* /conf /conf/*; touch /key || touch /home/x || cat /conf/a"
    )
    project.define(script, "./key:/key:ro", "./site:/home:ro", "./conf:/conf", "./key:/conf/key:ro")
    for name in ("key", "site/page", "conf/a"):
        project.write(name, "first", 0o600)
    project.compose("up", "-d")
    try:
        logs = ("logs", "--no-color")  # Compose 1 colours its prefix also without a terminal
        original = eventually(lambda: project.compose(*logs).partition("| ")[2], "Compose's line").strip()
        assert "warning" not in project.deploy("--adopt")
        assert project.said() == original
        assert "unchanged" in project.deploy()
        project.write("conf/a", "second", 0o600)
        project.deploy()
        assert project.said() == original.replace("first", "second") != original
    finally:
        project.compose("down", "--timeout", "1")


def test_folders_in_place_are_the_projects_own_and_no_others(project: Project, tmp_path: Path) -> None:
    project.define("true", "../outside:/data")
    assert "is outside the project" in project.deploy("--in-place", works=False)
    project.write("key", "secret")
    project.define("cp /key /data/copy; touch /key || echo closed", "./data:/data", "./key:/key:ro", "/kept")
    project.deploy("--in-place", "--dry-run")
    assert not (project.folder / "data").exists()
    assert "are not backed up" in project.deploy("--in-place")
    assert (project.said(), (project.folder / "data/copy").read_text()) == ("closed", "secret\n")
    assert "add --in-place" in project.deploy(works=False)
    backup = ("volume", "backup", project.folder.name, str(tmp_path / "backup.tar"))
    refusal = project.home.stratoswarm(*backup).stderr
    assert "SWL-567" in refusal
    assert re.search(r"exclude: \[\S*data\]", refusal), refusal

    (project.folder / "data").rename(tmp_path / "outside")
    (project.folder / "data").symlink_to(tmp_path / "outside")
    project.home.stratoswarm_ok("restart", "web", "--detach")
    eventually(
        lambda: "was replaced by a link or a special file" in json.dumps(project.home.workload("web")),
        "the node refusing",
    )
