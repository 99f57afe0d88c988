"""What a workload of an ordinary user's agent can read: programs and the system, and nothing of that user."""

from __future__ import annotations

import os
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from swarmlet import _native
from tests.integration.harness import TODAY, World, eventually
from tests.integration.hostile import STRANGER, as_stranger

pytestmark = [
    pytest.mark.timeout(180),
    pytest.mark.skipif(os.geteuid() != 0, reason="only root can start programs as another user"),
    pytest.mark.skipif(_native.enforcement()["files"] == "unenforced", reason="this kernel has no Landlock"),
]


class Home(World):
    """A coordinator and agents of one ordinary user, in a directory of that user's."""

    def __init__(self, directory: Path) -> None:
        super().__init__(directory)
        self.cluster_dir = directory / "projects" / "my cluster"
        self.of_cluster = TODAY._replace(stratoswarm=tuple(as_stranger(TODAY.stratoswarm)))
        self.of_devices = TODAY._replace(swarmlet=tuple(as_stranger(TODAY.swarmlet)))

    def device(self, name: str, *words: str, **options: str) -> None:  # type: ignore[override]
        """Start an agent and wait until it is a member."""
        file = self.directory / f"{name}.token"
        file.write_text(self.token())
        os.chown(file, STRANGER, STRANGER)
        file.chmod(0o600)
        start = [*self.of_devices.swarmlet, "join", "--token-file", str(file), "--data-dir"]
        env = {"SWARM_NODE_NAME": name, "SWARM_API_PORT": "0", "SWARM_DOCKER_HOST": "off", **options}
        self.start([*start, str(self.directory / name), *words], f"{name}.log", **env)
        self.wait_state(name, "ready")

    def said(self, name: str, *command: str) -> tuple[str, str]:
        """Run a command on the node ``pi``; return what it wrote, and how it ended."""
        self.stratoswarm_ok("run", "-d", "--name", name, "--constraint", "name==pi", "--", *command)

        def ended() -> str | None:
            found = self.workload(name)["assignments"]
            return next((one["reason"] for one in found if one["state"] in {"succeeded", "failed"}), None)

        reason = eventually(ended, f"{name} ending")
        return self.stratoswarm_ok("logs", name), reason


@pytest.fixture(scope="module")
def home() -> Iterator[Home]:
    with tempfile.TemporaryDirectory(prefix="home-", dir="/var/tmp") as place:
        directory = Path(place)
        (directory / "projects").mkdir()
        (directory / "lent").mkdir()
        (directory / "lent" / "script.py").write_text("print('lent')")
        (directory / "diary").write_text("dear diary")
        for one in (directory, *directory.rglob("*")):
            os.chown(one, STRANGER, STRANGER)
        made = Home(directory)
        try:
            made.start_coordinator()
            made.device("pi", SWARM_READABLE_DIRS=f"{directory}/lent")
            made.device("other")
            yield made
        finally:
            made.end()


def test_it_reads_no_key_of_a_coordinator_and_no_identity_wherever_they_lie(home: Home) -> None:
    files = [one for one in home.cluster_dir.rglob("*") if one.is_file()]
    names = {str(one.relative_to(home.cluster_dir)) for one in files}
    assert {"secrets/kek", "ca/root.key", "token.key", "cluster.db"} <= names
    files += [one for name in ("pi", "other") for one in (home.directory / name / "identity").iterdir()]
    files += [home.directory / "other.token", home.directory / "pi.token", home.directory / "diary"]
    script = 'for file; do head -c 1 "$file" >/dev/null 2>&1 && echo "read $file"; done; echo done'
    assert home.said("thief", "sh", "-c", script, "sh", *map(str, files))[0] == "done\n"


def test_ordinary_programs_go_on(home: Home) -> None:
    script = (
        "import json, os, pwd, socket, sqlite3, ssl, tempfile, zoneinfo\n"
        "assert ssl.create_default_context().get_ca_certs() or not os.path.exists('/etc/ssl/certs')\n"
        "zoneinfo.ZoneInfo('Europe/Berlin'); pwd.getpwuid(0); socket.getaddrinfo('localhost', 1)\n"
        "tempfile.TemporaryFile().write(b'x'); sqlite3.connect('own').execute('create table t (a)')\n"
        "print(json.dumps(os.cpu_count() > 0))"
    )
    assert home.said("shell", "sh", "-c", "date | grep -c : && ls /usr/bin | grep -cx env")[0] == "1\n1\n"
    if Path("/usr/bin/python3").exists():
        assert home.said("python", "/usr/bin/python3", "-c", script) == ("true\n", "exit code 0")
    if Path("/usr/bin/dpkg-query").exists():
        assert home.said("packages", "dpkg-query", "-W", "dpkg")[0].startswith("dpkg")
    if Path("/usr/bin/curl").exists():
        assert home.said("curl", "curl", "--version")[0].startswith("curl ")


@pytest.mark.skipif(not Path("/usr/bin/python3").exists(), reason="needs a Python that every user may run")
def test_a_program_in_a_virtual_environment_of_a_home_runs_with_all_of_it(home: Home) -> None:
    place = home.directory / "venv"
    subprocess.run(as_stranger(["/usr/bin/python3", "-m", "venv", "--without-pip", str(place)]), check=True)
    package = next(place.glob("lib/python3*/site-packages")) / "garden.py"
    package.write_text("print('watered')")
    tool = place / "bin" / "water"
    tool.write_text(f"#!{place}/bin/python3\nimport garden\nopen({str(home.directory / 'diary')!r})")
    tool.chmod(0o755)
    output, reason = home.said("water", str(tool))
    assert output.startswith("watered\n")
    assert "diary" in output, "it may not read what lies beside"
    assert reason == "exit code 1"


def test_what_a_command_names_and_may_not_read_is_told_with_what_lends_it(home: Home) -> None:
    _, reason = home.said("closed", "cat", f"{home.directory}/diary")
    assert (
        reason
        == f"exit code 1; workloads can read {home.directory}/diary only if it is in SWARM_READABLE_DIRS"
    )
    assert home.said("open", "cat", f"{home.directory}/lent/script.py") == ("print('lent')", "exit code 0")
