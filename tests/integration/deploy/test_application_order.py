"""An application on a real engine keeps its order through a failed task, an update, a boot and a stop.

``tests/sim/test_applications.py`` has the same laws for random applications.
"""

from __future__ import annotations

import contextlib
from pathlib import Path

import docker
import pytest

from tests.fakes.images import shell_image
from tests.integration.harness import eventually
from tests.integration.home import Home

pytestmark = [pytest.mark.docker, pytest.mark.timeout(300)]

#: Only the image says when the database is ready.
DOCKERFILE = "FROM {image}\nHEALTHCHECK --interval=1s CMD wget -qO- http://127.0.0.1:5432/hosts\n"
FILE = """
name: ordered
x-quick: &quick {{update_config: {{monitor: 1s}}}}
services:
  db:
    build: .
    command: [sh, -c, "trap 'exit' TERM; sleep 3; httpd -p 5432 -h /etc; sleep 999 & wait # {version}"]
    deploy: *quick
  schema:
    image: {image}
    command: [sh, -c, "wget -qO- db:5432/hosts && echo schema {version} >>/log/all && exit {code}"]
    volumes: ["log:/log"]
    depends_on: {{db: {{condition: service_healthy}}}}
  web:
    image: {image}
    command:
      - sh
      - -c
      - |
        say() {{ echo $$1 {version} $$(wget -qO /dev/null db:5432/hosts || echo alone) >>/log/all; }}
        trap 'sleep 1; say saved; exit' TERM; say began; sleep 999 & wait
    volumes: ["log:/log"]
    depends_on: {{schema: {{condition: service_completed_successfully}}}}
    deploy: *quick
volumes: {{log: }}
"""


def test_an_application_starts_stops_and_goes_back_in_its_order(home: Home, tmp_path: Path) -> None:
    home.up()
    project, seen = tmp_path / "project", []
    project.mkdir()

    def deploy(version: int, code: int) -> str:
        (project / "compose.yaml").write_text(FILE.format(image=image, version=version, code=code))
        done = home.stratoswarm("deploy", str(project), timeout_s=120)
        assert done.returncode == code, done.stderr
        return done.stderr

    def log() -> list[str]:
        return home.stratoswarm("exec", "web", "--", "cat", "/log/all").stdout.splitlines()

    def follows(*lines: str) -> None:
        seen.extend(lines)
        eventually(lambda: len(log()) >= len(seen), f"the lines {lines}", 60)
        assert log() == seen

    with shell_image() as image, contextlib.closing(docker.from_env()) as engine:
        (project / "Dockerfile").write_text(DOCKERFILE.format(image=image))
        assert "waits for schema, which failed: exit code 1" in deploy(1, code=1)
        assert "web runs: replica 0" in deploy(1, code=0)
        follows("schema 1", "schema 1", "began 1")

        assert "schema failed: exit code 1" in deploy(2, code=1)
        follows("saved 1", "schema 2", "began 1")
        assert [home.workload(name)["version"] for name in ("db", "web")] == [1, 1]

        ids = [home.workload(name)["assignments"][0]["assignment_id"] for name in ("db", "web")]
        home.cut_power()
        for container in engine.api.containers():
            if not set(ids).isdisjoint(container["Labels"].values()):
                engine.api.kill(container["Id"])
        home.up()
        follows("began 1")

        deploy(1, code=0)
        home.stratoswarm_ok("stop", "--app", "ordered")
        deploy(1, code=0)
        follows("saved 1", "schema 1", "began 1")  # its database has no volume
        home.stratoswarm_ok("stop", "--app", "ordered")
