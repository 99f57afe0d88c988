"""Three applications live through a month, here and under Docker Compose: ``make proof ONLY=month``.

Both run on one engine, and the cluster is a plain ``up`` of the program that ``STRATOSWARM`` names.
"""

from __future__ import annotations

import contextlib
import os
import shutil
import signal
import subprocess
import urllib.request
from collections.abc import Iterator
from pathlib import Path

import pytest

from swarmlet.cli.server.up_record import Record
from tests.integration.harness import eventually
from tests.tiers.prove import BASE

pytestmark = [
    pytest.mark.timeout(1800),
    pytest.mark.proof("month"),
]

RECIPE = Path(__file__).parents[2] / "fixtures" / "programs"
DATA = {"postgres": "/var/lib/postgresql/data", "mariadb": "/var/lib/mysql"}


def shell(command: str, folder: Path = RECIPE, *, fails: bool = False) -> str:
    done = subprocess.run(
        ["sh", "-c", command], cwd=folder, input="", capture_output=True, text=True, check=False
    )
    assert bool(done.returncode) is fails, f"{command}: {done.stdout}{done.stderr}"
    return done.stdout + done.stderr


class Copy:
    """One copy of an application, with the commands of the tool that runs it."""

    def __init__(self, folder: Path, port: int, variables: str, *, up: str, run: str) -> None:
        self.folder, self.port, self._variables, self._up, self._run = folder, port, variables, up, run
        (folder / "conf").mkdir(parents=True)
        shutil.copy(RECIPE / "month" / "compose.yaml", folder)

    def edit(self, title: str, version: int) -> None:
        (self.folder / "conf" / "title").write_text(title)
        (self.folder / ".env").write_text(f"{self._variables}\nPORT={self.port}\nVERSION={version}\n")

    def up(self, *, fails: bool = False) -> str:
        return shell(self._up, self.folder, fails=fails)

    def run(self, command: str, given: str = "", options: str = "") -> None:
        shell(f"echo {given} | {self._run.format(options)} {command}", self.folder)

    def page(self, note: str = "") -> list[str]:
        address = f"http://127.0.0.1:{self.port}/"
        with contextlib.suppress(OSError), urllib.request.urlopen(address, note.encode(), 20) as answer:
            return answer.read().decode().splitlines()
        return []

    def shows(self, *lines: str) -> None:
        with contextlib.suppress(AssertionError):
            eventually(lambda: self.page() == [*lines], "the page", 120)
        assert self.page() == [*lines], self.folder.name


@pytest.fixture
def cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    monkeypatch.setenv("STRATOSWARM_DATA_DIR", str(tmp_path / "cluster"))
    shell("$STRATOSWARM up -d")
    yield tmp_path / "cluster"
    shell("$STRATOSWARM down; docker ps -aq | xargs -r docker rm -f")


def cut_power(cluster: Path) -> None:
    """Kill the cluster and all containers; start it again, and those that the engine would at a boot."""
    of_compose = shell("docker ps -q --filter label=com.docker.compose.project").split()
    for process in Record(str(cluster))._read():
        with contextlib.suppress(ProcessLookupError):
            os.kill(process.pid, signal.SIGKILL)
    shell(f"docker kill $(docker ps -q) && docker start {' '.join(of_compose)} && $STRATOSWARM up -d")


@pytest.mark.parametrize(
    ("program", "database"), [("django", "postgres"), ("php", "mariadb"), ("php", "postgres")]
)
def test_a_client_sees_the_same_of_both(cluster: Path, tmp_path: Path, program: str, database: str) -> None:
    shell(
        f"for t in {program} {database}; do for v in 1 2 3; do docker build -f month/Dockerfile --target $t"
        f" --build-arg BASE={BASE} --build-arg VERSION=$v -t swarmlet-month/$t:$v . || exit; done; done"
    )
    variables = f"PROGRAM={program}\nDATABASE={database}\nDATA={DATA[database]}"
    ours, theirs = both = (
        Copy(
            tmp_path / "board",
            8000,
            variables,
            up="$STRATOSWARM deploy",
            run="$STRATOSWARM run {} --like web --",
        ),
        Copy(
            tmp_path / f"{program}-{database}",
            8001,
            variables,
            up="docker-compose up -d",
            run="docker-compose run --rm -T {} web",
        ),
    )

    for copy in both:
        copy.edit("Board", 1)
        copy.run("adduser", "admin")
        copy.up()
        copy.shows("Board 1", "admin")
        copy.page("milk")
        copy.shows("Board 1", "admin", "milk 1")

        copy.edit("Kitchen", 1)
        copy.up()
        copy.shows("Kitchen 1", "admin", "milk 1")

        copy.edit("Kitchen", 2)
        copy.up()
        copy.shows("Kitchen 2", "admin", "milk 1")
        copy.page("milk")
        copy.shows("Kitchen 2", "admin", "milk 1", "milk 2")

        copy.edit("Kitchen", 3)  # its migration refuses equal notes
        print(copy.up(fails=True))

    # The one difference: Compose leaves the application down after a failed migration.
    ours.shows("Kitchen 2", "admin", "milk 1", "milk 2")
    theirs.shows()

    for copy in both:
        copy.run("tidy", options="--no-deps")
        copy.up()
        copy.shows("Kitchen 3", "admin", "milk 1")
        copy.page("eggs")

    cut_power(cluster)
    for copy in both:
        copy.shows("Kitchen 3", "admin", "milk 1", "eggs 3")
