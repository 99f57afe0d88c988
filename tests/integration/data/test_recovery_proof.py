"""``make proof ONLY=recovery``: PostgreSQL and MariaDB under steady writes, on nodes behind routers.

Each database has a writer that adds numbered rows and prints each number once it is committed.
"""

from __future__ import annotations

import contextlib
import json
import shutil
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import docker
import pytest

from tests.integration.data.offsite import Estate, estate_in, sftp_server
from tests.integration.harness import World, eventually
from tests.tiers.prove import BASE

pytestmark = [pytest.mark.timeout(2400), pytest.mark.proof("recovery")]

PROGRAMS = Path(__file__).parents[2] / "fixtures/programs"
PASSWORD = "planted-password"
#: For each database: its folder, and the command that runs a statement.
DATABASES = {
    "postgres": ("/var/lib/postgresql/data", "psql -qtA -h db -U notes postgres -c"),
    "mariadb": ("/var/lib/mysql", "mariadb -N -h db -u notes -p$$PGPASSWORD notes -e"),
}
#: Says at its start how many rows there are and the highest number, and goes on from there.
WRITER = """
until {sql} 'create table if not exists entries (n int primary key)'; do sleep 1; done
n=$$({sql} 'select coalesce(max(n), 0) from entries')
echo found $$({sql} 'select count(*) from entries') $$n
while {sql} "insert into entries values ($$((n + 1)))"; do n=$$((n + 1)); echo stored $$n; sleep 0.05; done
"""


def deploy(home: World, program: str) -> None:
    (folder := home.directory / program).mkdir()
    shutil.copy(PROGRAMS / "start.sh", folder)
    (folder / "password").write_text(PASSWORD)
    data, sql = DATABASES[program]
    common = {
        "image": BASE,
        "restart": "always",
        "deploy": {"placement": {"constraints": ["node.hostname==nas"]}},
    }
    services = {
        "db": common | {
            "command": ["/start.sh", program],
            "environment": {"PGDATA": data, "PASSWORD_FILE": "/password", "PASSWORD": PASSWORD},
            "volumes": ["./start.sh:/start.sh:ro", "./password:/password:ro", f"data:{data}"],
            "stop_signal": "SIGINT" if program == "postgres" else "SIGTERM",
        },
        "writer": common | {
            "command": ["sh", "-c", WRITER.format(sql=sql)],
            "environment": {"PGPASSWORD": PASSWORD},
            "stop_grace_period": "1s",
        },
    }  # fmt: skip
    (folder / "compose.yaml").write_text(json.dumps({"services": services, "volumes": {"data": {}}}))
    home.stratoswarm_ok("deploy", str(folder), timeout_s=600)


def last(home: World, app: str, word: str) -> list[int]:
    """Return the numbers in the writer's last line with a word, once there is one."""

    def lines() -> list[str]:
        return [
            line for line in home.stratoswarm("logs", f"{app}/writer").stdout.splitlines() if word in line
        ]

    return [*map(int, eventually(lines, f"{app} saying {word}", 180)[-1].rpartition(word)[2].split())]


def back_up(home: World) -> dict[str, int]:
    """Back up both databases while they are written to; return the rows that each had committed before."""
    committed = {}
    for app in DATABASES:
        eventually(lambda app=app: last(home, app, "stored")[0] > 50, "some rows", 120)
        (committed[app],) = last(home, app, "stored")
        print(home.stratoswarm_ok("volume", "backup", app, "--folder", "backups", timeout_s=300), end="")
    return committed


def compare(home: World, committed: dict[str, int], node: str) -> None:
    for app, wanted in committed.items():
        replicas = home.workload(f"{app}%2Fwriter")["assignments"]
        assert max(replicas, key=lambda one: one["epoch"])["node"] == node
        count, highest = last(home, app, "found")
        print(f"{app} on {node}: {count} rows, of which {wanted} were committed before the backup")
        assert count == highest >= wanted


@pytest.fixture
def estate(tmp_path: Path) -> Iterator[Estate]:
    (tmp_path / "backups").mkdir()
    with estate_in(tmp_path) as made:
        yield made


def test_every_row_comes_back_after_the_loss_of_a_node_and_of_every_machine(
    estate: Estate, tmp_path: Path
) -> None:
    home = estate.home
    with contextlib.closing(docker.APIClient(version="auto", timeout=600)) as engine:
        estate.images.append(tmp_path / "base.tar")
        with estate.images[0].open("wb") as file:
            file.writelines(engine.get_image(BASE))
    estate.start_s3()
    estate.join("nas", behind_router=True)
    estate.join("mini", behind_router=True, SWARM_FOLDERS=f"backups={tmp_path}/backups")
    for app in DATABASES:
        deploy(home, app)
    committed = back_up(home)

    estate.destroy("nas")
    home.wait_state("nas", "down", 90)
    print(home.stratoswarm_ok("problems"))
    began = time.monotonic()
    done = home.stratoswarm("nodes", "recover", "nas", "--yes", timeout_s=600)
    print(done.stdout, done.stderr, f"the recovery took {time.monotonic() - began:.0f} s")
    assert done.returncode == 0
    compare(home, committed, "mini")
    home.stratoswarm_ok("nodes", "rm", "nas")

    committed = back_up(home)
    assert estate.turn_on().returncode == 0
    estate.until_copied()
    assert not estate.has_in_bucket(PASSWORD)
    assert any(PASSWORD.encode() in path.read_bytes() for path in (tmp_path / "backups").glob("mariadb-*"))
    estate.destroy("mini")
    home.coordinator.kill()
    for lost in (tmp_path / "backups", home.cluster_dir):
        shutil.rmtree(lost)
    compare(estate.follow_sheet([*DATABASES]), committed, "anew")


def test_copies_over_sftp_get_past_a_power_cut_and_an_absent_server_is_one_notification(
    estate: Estate, tmp_path: Path
) -> None:
    home, url = estate.home, f"sftp:root@{estate.cloud.address}:{tmp_path}/repository"
    (photos := tmp_path / "photos").mkdir()
    estate.join("nas", SWARM_FOLDERS=f"backups={tmp_path}/backups,photos={photos}")
    received = estate.notifications()
    with sftp_server(estate, tmp_path) as key:
        done = estate.turn_on("--ssh-key", str(key), "--also", "photos", "--limit-upload", "4000", url=url)
        assert done.returncode == 0, done.stderr
        first = estate.until_copied()

        subprocess.run(["dd", "if=/dev/urandom", f"of={photos}/film", "bs=1M", "count=80"], check=True)
        home.stratoswarm_ok("trigger", "offsite")
        eventually(lambda: [*(tmp_path / "repository/locks").iterdir()], "the upload", 60)
        time.sleep(5)
        estate.cut_power("nas")
        eventually(lambda: home.ask("/v1/offsite")["failure"], "the failure", 120)
        assert [*(tmp_path / "repository/locks").iterdir()]
        eventually(lambda: home.stratoswarm("trigger", "offsite").returncode == 0, "the end of that run", 60)
        eventually(lambda: home.ask("/v1/offsite")["copied_ms"] > first["copied_ms"], "the next copy", 300)
        same = f"restic dump latest /data/photos/film | cmp - {photos}/film"
        estate.shell(f". {estate.sheet}; restic check --read-data; {same}")
        eventually(lambda: not home.ask("/v1/problems")["items"], "the end of the problem", 120)

    eventually(
        lambda: not received or "Resolved" in received[-1].text, "the end of the last notification", 400
    )
    told = len(received)
    for _ in range(3):
        eventually(lambda: home.stratoswarm("trigger", "offsite").returncode == 0, "the end of a run", 400)
        time.sleep(10)
    eventually(lambda: received[told:], "the notification", 400)
    print(estate.offsite().stderr, home.stratoswarm_ok("problems"))
    assert ["offsite" in message.text for message in received[told:]] == [True]
