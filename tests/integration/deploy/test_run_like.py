"""``stratoswarm run --like`` on the node of a plain ``up``, from before the first deployment."""

from __future__ import annotations

import os
import pty
import select
import struct
import subprocess
import termios
from fcntl import ioctl
from pathlib import Path

import pytest

from tests.fakes.images import shell_image
from tests.integration.harness import eventually
from tests.integration.home import Home

pytestmark = [pytest.mark.docker, pytest.mark.timeout(240)]

FILE = """
name: wiki
x-service: &service {{image: {image}, init: true, deploy: {{update_config: {{monitor: 1s}}}}}}
services:
  db:
    <<: *service
    command: sh -c "echo rows >/tmp/table; exec httpd -f -p 5432 -h /tmp"
    healthcheck: {{test: "wget -qO- 127.0.0.1:5432/table"}}
  web:
    <<: *service
    init: false
    stop_signal: SIGKILL
    entrypoint: [sh, -c]
    command: ["cat /data/user && exec sleep 999"]
    environment: {{SITE: garden}}
    volumes: ["data:/data"]
    depends_on: {{db: {{condition: service_healthy}}, schema: {{condition: service_completed_successfully}}}}
  schema:
    <<: *service
    command: sh -c "sleep 4; echo rows >/data/table"
    volumes: ["data:/data"]
volumes: {{data: }}
"""


def test_a_command_runs_like_a_service_that_has_never_run(home: Home, tmp_path: Path) -> None:
    home.up()
    like = [*home.of_cluster.stratoswarm, "run", "--data-dir", str(home.cluster_dir), "--like", "wiki/web"]

    def run(*words: str, given: bytes = b"") -> subprocess.CompletedProcess[bytes]:
        return subprocess.run(
            [*like, *words], cwd=tmp_path, input=given, capture_output=True, timeout=90, check=False
        )

    def running() -> set[str]:
        return {item["name"] for item in home.view("ps")["items"] if item["running"]}

    with shell_image() as image:
        (tmp_path / "compose.yaml").write_text(FILE.format(image=image))
        script = "cat >/data/user; echo $SITE $ROLE; wget -qO- db:5432/table | grep -f /data/table"
        script += "; echo made >&2; exit 3"
        done = run("-e", "ROLE=admin", "--", script, "pass-word", given=b"first user\n")
        assert (done.returncode, done.stdout) == (3, b"garden admin\nrows\n"), done.stderr
        assert done.stderr.endswith(b"made\n")
        eventually(lambda: running() == {"db"}, "the end of the command")
        assert not any(b"pass-word" in file.read_bytes() for file in home.cluster_dir.glob("*.db*"))

        home.stratoswarm_ok("deploy", str(tmp_path))
        assert home.stratoswarm_ok("logs", "web") == "first user\n"
        dump = os.urandom(3_000_000)
        assert run("--entrypoint", "cat", given=dump).stdout == dump
        assert b"SWL-501" in run("--entrypoint", "missing").stderr
        assert b"--publish cannot be combined with --like" in run("-p", "80", "--", "true").stderr

        screen, terminal = pty.openpty()
        ioctl(terminal, termios.TIOCSWINSZ, struct.pack("HHHH", 41, 97, 0, 0))
        streams = dict.fromkeys(("stdin", "stdout", "stderr"), terminal)
        with subprocess.Popen(
            [*like, "--", "echo name?; read a; stty size; exec sleep 999"], **streams
        ) as shell:
            try:
                for awaited in (b"name?", b"41 97"):
                    seen = b""
                    while awaited not in seen:
                        assert select.select([screen], [], [], 60)[0], seen
                        seen += os.read(screen, 4096)
                    os.write(screen, b"\r")
            finally:
                shell.kill()
                os.close(screen)
                os.close(terminal)
        eventually(lambda: running() == {"db", "web"}, "the end of the command whose client was killed")
        home.stratoswarm_ok("stop", "--app", "wiki")
