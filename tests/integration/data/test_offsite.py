"""Backups are copied off site with restic, and the recovery sheet alone brings everything back."""

from __future__ import annotations

import json
import shutil
import time
from pathlib import Path

import pytest

from swarmlet.model.offsite_workload import IMAGE
from tests.integration.asking import requested
from tests.integration.data.offsite import KEYS, estate_in
from tests.integration.data.test_backups import says
from tests.integration.harness import eventually

pytestmark = [pytest.mark.netns, pytest.mark.engine, pytest.mark.timeout(600)]

PASSWORD, SECRET = "planted-password", "planted-secret"
APP = {
    "app": "git",
    "workloads": {
        "db": {
            "image": IMAGE,
            "command": [
                "sh",
                "-c",
                "echo $SWARM_NODE_NAME >>/data/log; echo $(cat /data/log) $A $B.; exec sleep 600",
            ],
            "env": {"A": PASSWORD},
            "secret_env": {"B": "token"},
            "volumes": ["data:/data"],
            "folders": ["photos:/photos:ro"],
            "constraints": ["name==nas"],
            "stop_grace": "1s",
        }
    },
}


def test_the_sheet_brings_an_app_back_with_its_secret_after_every_machine_is_lost(tmp_path: Path) -> None:
    (folder := tmp_path / "backups").mkdir()
    (photos := tmp_path / "photos").mkdir()
    (photos / "cat.jpg").write_text("a cat")
    folders = f"backups={folder},photos={photos}"
    with estate_in(tmp_path) as estate:
        home = estate.home
        estate.start_s3()
        estate.join("nas", SWARM_FOLDERS=folders)
        (tmp_path / "secret").write_text(SECRET)
        home.stratoswarm_ok("secret", "set", "token", "--file", str(tmp_path / "secret"))
        home.deploy(APP)
        says(home, "db", f"nas {PASSWORD} {SECRET}.")
        first = Path(home.stratoswarm_ok("volume", "backup", "git", "--folder", "backups").split()[1])

        assert (
            "would be inside the host folder"
            in estate.turn_on("--sheet", str(folder / "recovery.txt")).stderr
        )
        assert "not the address of a remote repository" in estate.turn_on(url="/mnt/usb").stderr
        assert "--keep" in estate.turn_on("--keep", "7").stderr
        assert not estate.sheet.exists()
        done = estate.turn_on()
        assert done.returncode == 0, done.stderr
        assert "no backups are scheduled for git" in done.stderr
        assert estate.sheet.stat().st_mode & 0o777 == 0o600
        copied = estate.until_copied()
        eventually(lambda: "new; checked" in estate.offsite().stdout, "the figures of the copy")
        stranger = estate.turn_on("--sheet", str(tmp_path / "other.txt"))
        assert ("has a different password" in stranger.stderr, (tmp_path / "other.txt").exists()) == (
            True,
            False,
        )
        assert (
            "must not be stored in a backup"
            in home.stratoswarm("volume", "backup", "swarmlet-offsite", str(tmp_path)).stderr
        )

        time.sleep(1)  # a backup is named after its second
        before = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime())
        content = first.read_bytes()
        home.stratoswarm_ok("volume", "backup", "git", "--folder", "backups", "--keep", "1")
        estate.until_copied(copied["copied_ms"])
        assert not first.exists()
        assert (
            f"downloaded {first.name} to the host folder backups on nas"
            in estate.offsite("get", "git", "--before", before).stdout
        )
        assert first.read_bytes() == content
        assert "no such backup" in estate.offsite("get", "git", "--before", "2020-01-01").stderr
        assert home.ask("/v1/problems")["items"] == []

        shown = json.dumps([home.ask(f"/v1/{path}") for path in ("workloads?all=true", "audit", "offsite")])
        shown += "".join(one.output for one in home.running) + home.stratoswarm_ok("logs", "offsite")
        stored = b"".join(
            path.read_bytes() for path in (*folder.iterdir(), *home.cluster_dir.glob("cluster.db*"))
        )
        lines = (line for line in estate.sheet.read_text().splitlines() if "PASS" in line and line[0] != "#")
        for key in (*(line.partition("=")[2] for line in lines), KEYS["AWS_SECRET_ACCESS_KEY"]):
            assert (key in shown, key.encode() in stored) == (False, False)
        assert not estate.has_in_bucket(PASSWORD)

        assert "offsite off" in home.stratoswarm("rm", "swarmlet-offsite").stderr

        # The folder's node is lost, and the copies go on from a new one that starts empty.
        estate.destroy("nas")
        variables = {"RESTIC_REPOSITORY": estate.url, "RESTIC_PASSWORD": "unused"}
        interrupted = {"folder": "backups", "variables": variables, "passphrase": "x" * 16}
        assert requested(home.cluster_dir, "POST", "/v1/offsite/repository", interrupted)[0] == "taken"
        shutil.rmtree(folder)
        folder.mkdir()
        estate.join("box", SWARM_FOLDERS=folders)
        home.wait_state("nas", "down")
        assert "is offline" in estate.offsite("get", "git").stderr
        assert "off-site copy" in home.stratoswarm("nodes", "recover", "nas").stdout
        moved_ms = int(time.time() * 1000)
        assert "downloaded git-" in estate.turn_on("--also", "photos").stderr
        eventually(lambda: (home.ask("/v1/offsite")["copied_ms"] or 0) > moved_ms, "a copy from box", 180)
        home.stratoswarm_ok("nodes", "recover", "nas", "--yes", timeout_s=120)
        says(home, "db", f"nas box {PASSWORD} {SECRET}.")
        home.stratoswarm_ok("nodes", "rm", "nas")

        estate.until_copied()
        (photos / "cat.jpg").unlink()
        home.stratoswarm_ok("trigger", "swarmlet-offsite/offsite")
        eventually(lambda: "has become empty" in str(home.ask("/v1/problems")), "the run failing", 90)

        estate.destroy("box")
        home.coordinator.kill()
        for lost in (folder, photos, home.cluster_dir):
            shutil.rmtree(lost)
        new = estate.follow_sheet(["git"])
        says(new, "db", f"nas anew {PASSWORD} {SECRET}.")
        assert (photos / "cat.jpg").read_text() == "a cat"
        view = new.ask("/v1/offsite")
        assert (view["node"], view["folders"]) == ("anew", ["backups", "photos"])
        for lost in ("box", "nas"):  # the sheet's last step
            new.stratoswarm_ok("nodes", "rm", lost)
        eventually(lambda: not new.ask("/v1/problems")["items"], "the last problem ending", 120)
