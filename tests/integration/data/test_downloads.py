"""Backups in a host folder: their download, and whether they count as verified."""

from __future__ import annotations

import http.client
import json
import os
import re
import shutil
import time
import urllib.error
import urllib.request
from pathlib import Path

import pytest

from tests.fakes.ports import free_port
from tests.integration.commands.test_contexts import logged_in
from tests.integration.harness import Running, World, eventually

pytestmark = pytest.mark.timeout(240)

BACK_UP = "volume", "backup", "db", "--folder", "backups"
LIST = "/v1/folders/backups/backups"


def prepare(world: World) -> tuple[Path, Path, Running, Running]:
    """Return a volume, a folder for backups, and the agents that have them."""
    world.start_coordinator("--api", f"127.0.0.1:{free_port()}")
    home = world.device("a", token=world.token())
    world.wait_state("a", "ready")
    world.stratoswarm_ok("run", "--name", "db", "--mode", "service", "-v", "data:data", "--", "sleep", "999")
    (volume,) = eventually(lambda: [*world.directory.glob("a/volumes/*/db.0.data/data")], "the volume")
    (folder := world.directory / "shelf").mkdir()
    nas = world.device("nas", token=world.token("--allow", "device"), SWARM_FOLDERS=f"backups={folder}")
    world.wait_state("nas", "ready")
    return volume, folder, home, nas


def test_a_download_has_the_bytes_of_the_file_or_is_visibly_incomplete(world: World, tmp_path: Path) -> None:
    volume, folder, _, nas = prepare(world)
    (volume / "zeros").write_bytes(bytes(3_000_000))
    (volume / "same").write_bytes(b"ab" * 40_000_000)
    with (volume / "sparse").open("wb") as file:
        file.seek(50_000_000)
        file.write(os.urandom(1_000_000))
    world.stratoswarm_ok(*BACK_UP)
    (backup,) = world.ask(LIST)["items"]
    path = folder / backup["name"]
    content = path.read_bytes()
    local = ["ui", "--no-browser", "--data-dir", str(world.cluster_dir)]
    pages = [
        world.start([*world.of_cluster.stratoswarm, *local], "ui.log"),
        logged_in(world, tmp_path, "--role", "admin").start("ui", "--no-browser"),  # by the HTTPS port
    ]

    def sign_in(page: Running) -> tuple[str, str]:
        found = eventually(lambda: re.search(r"(http://[0-9.:]+)/#t=(\S+)", page.output), "the address")
        with urllib.request.urlopen(f"{found[1]}/session", found[2].encode(), 20) as answer:  # noqa: S310
            return found[1], json.load(answer)["session"]

    def get(site: tuple[str, str], name: str = path.name) -> http.client.HTTPResponse:
        url, headers = f"{site[0]}{LIST}/{name}?node=nas", {"Authorization": f"Bearer {site[1]}"}
        return urllib.request.urlopen(urllib.request.Request(url, headers=headers), timeout=60)  # noqa: S310

    sites = [*map(sign_in, pages)]
    for site in sites:
        get(site).close()  # a browser that leaves
        with get(site) as answer:
            assert int(answer.headers["Content-Length"]) == backup["size"]
            assert answer.read() == content
        with get(site) as answer:
            os.utime(path)
            with pytest.raises((http.client.IncompleteRead, ConnectionError)):
                answer.read()
    for name in "db", "db-20200101T000000Z.tar", "..%2Fa.token":
        with pytest.raises(urllib.error.HTTPError, match="400") as refusal:
            get(sites[0], name)
        refusal.value.close()
    with get(sites[1]) as answer:
        nas.kill()
        with pytest.raises((http.client.IncompleteRead, ConnectionError)):
            answer.read()
    assert "Traceback" not in "".join(one.output for one in world.running)
    assert "downloaded the backup db-" in str(world.ask("/v1/audit?people=true"))


def test_a_backup_is_verified_until_a_check_finds_it_damaged(world: World) -> None:
    def verified() -> tuple[list[bool], bool]:
        (kept,) = world.ask("/v1/volumes")["items"]
        return [one["verified"] for one in world.ask(LIST)["items"]], kept["verified"]

    def check(path: Path) -> str:
        words = "volume", "restore", path.name, "--folder", "backups", "--as", "copy", "--dry-run"
        return world.stratoswarm(*words).stderr

    volume, folder, home, nas = prepare(world)
    (volume / "table").write_bytes(os.urandom(1_000_000))
    for _ in range(2):
        time.sleep(1)  # a backup is named after its second
        world.stratoswarm_ok(*BACK_UP)
    first, last = sorted(folder.iterdir())
    copied = Path(shutil.copy(first, folder / "db-20200101T000000Z.tar"))
    assert verified() == ([True, True, False], True)
    check(copied)
    status = last.stat()
    with last.open("r+b") as file:  # as a failing disk does it
        file.seek(500_000)
        file.write(b"damage")
    os.utime(last, ns=(status.st_atime_ns, status.st_mtime_ns))
    assert verified() == ([True, True, True], True)

    home.kill()
    assert "SWL-573" in check(last)
    assert verified() == ([False, True, True], False)
    nas.kill()
    world.coordinator.kill()
    world.start_coordinator()
    for name, env in ("a", {}), ("nas", {"SWARM_FOLDERS": f"backups={folder}"}):
        world.device(name, **env)
        world.wait_state(name, "ready")
    eventually(lambda: "items" in world.ask(LIST), "the folder")
    assert verified() == ([False, True, True], False)
    world.stratoswarm_ok(*BACK_UP)
    assert verified() == ([True, False, True, True], True)
