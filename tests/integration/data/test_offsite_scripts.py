"""The scripts of off-site copies with the real restic, and with OpenSSH in a network of the test's own."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
from pathlib import Path

import pytest

from swarmlet.model.offsite import UNREADABLE, OffsiteRequest
from swarmlet.model.offsite_workload import DATA, copy_deployment
from tests.integration.data.offsite import estate_in, sftp_server, tools
from tests.integration.harness import eventually

pytestmark = [
    pytest.mark.timeout(400),
    pytest.mark.skipif(os.geteuid() != 0, reason="dropping capabilities and mounting need root"),
]


def test_a_copy_with_an_unreadable_file_names_it_adds_one_snapshot_and_forgets_old_ones(
    tmp_path: Path,
) -> None:
    (folder := tmp_path / "data/backups").mkdir(parents=True)
    (tmp_path / "cache").mkdir()
    (folder / "open.tar").write_text("open")
    variables = {"RESTIC_REPOSITORY": str(tmp_path / "repository"), "RESTIC_PASSWORD": "secret"}
    request = OffsiteRequest(folder="backups", variables=variables, passphrase="", keep="1d")
    (copier,) = copy_deployment(request, "cluster", "node", None).workloads
    env = {
        **copier.env,
        "PATH": f"{tools()}:{os.environ['PATH']}",
        "RESTIC_CACHE_DIR": str(tmp_path / "cache"),
    }

    def restic(*words: str) -> str:
        return subprocess.run(["restic", *words], env=env, capture_output=True, text=True, check=True).stdout

    restic("init")
    restic("backup", "--host", "cluster", "--time", "2020-01-01 00:00:00", str(folder))
    (folder / "closed.tar").touch(mode=0)
    script = copier.command[2].replace(DATA, str(folder.parent)).replace("/cache", f"{tmp_path}/cache")
    # Root without these capabilities is refused as on a share with root_squash.
    squashed = ["setpriv", "--bounding-set", "-dac_override,-dac_read_search", "sh", "-c", script]
    done = subprocess.run(squashed, env=env, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr.splitlines()[-1]) == (UNREADABLE, "cannot read backups/closed.tar")
    (snapshot,) = json.loads(restic("snapshots", "--json"))
    assert not snapshot["time"].startswith("2020")


@pytest.mark.netns
@pytest.mark.engine
@pytest.mark.skipif(not shutil.which("/usr/sbin/sshd"), reason="OpenSSH's server is not installed")
def test_an_sftp_server_with_another_host_key_gets_no_copy_until_that_key_is_given(tmp_path: Path) -> None:
    (tmp_path / "backups").mkdir()
    with estate_in(tmp_path) as estate:
        home, url = estate.home, f"sftp:root@{estate.cloud.address}:{tmp_path}/repository"
        estate.join("nas", SWARM_FOLDERS=f"backups={tmp_path}/backups")
        with sftp_server(estate, tmp_path) as key:
            done = estate.turn_on("--ssh-key", str(key), url=url)
            assert done.returncode == 0, done.stderr
            first = estate.until_copied()
            estate.shell(f". {estate.sheet}; restic snapshots")
        for name in ("host", "host.pub"):
            (tmp_path / name).unlink()
        with sftp_server(estate, tmp_path):
            home.stratoswarm_ok("trigger", "offsite")
            eventually(lambda: home.ask("/v1/offsite")["failure"], "the copy failing", 150)
            assert "another host key" in estate.turn_on(url=url).stderr
            (known := tmp_path / "known").write_text(
                f"{estate.cloud.address} {(tmp_path / 'host.pub').read_text()}"
            )
            done = estate.turn_on("--ssh-known-hosts", str(known), url=url)
            assert done.returncode == 0, done.stderr
            eventually(
                lambda: home.ask("/v1/offsite")["copied_ms"] > first["copied_ms"], "the next copy", 150
            )
