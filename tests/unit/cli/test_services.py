"""Commands find what a service runs, and say how to get one."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

import pytest

from swarmlet.boot.service import KEPT
from swarmlet.cli import at_boot, cluster, node, services
from swarmlet.cli.device.uninstall import _remove_data
from swarmlet.cli.parser import parse
from swarmlet.cli.render import Renderer
from swarmlet.config.load import CLUSTER, NODE, load


def test_the_last_line_names_the_command_with_its_settings_and_without_the_token(monkeypatch):
    monkeypatch.setattr(services, "in_container", lambda: False)
    args, _ = parse(node.build(), ["join", "--token-file", "secret", "--max-cpu-cores", "2"])
    assert services.last_line(NODE, args).endswith(":  swarmlet join --at-boot --max-cpu-cores 2")
    monkeypatch.setenv(KEPT, "1")
    assert services.last_line(NODE, args) == ""


def test_a_command_takes_the_data_directory_of_the_users_service(tmp_path, monkeypatch):
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    (tmp_path / ".config/swarmlet").mkdir(parents=True)
    (tmp_path / ".config/swarmlet/swarmlet.env").write_text('SWARM_DATA_DIR="/srv/my node"\n')
    assert load(NODE, environ={"HOME": str(tmp_path)}).config.data_dir == "/srv/my node"
    assert load(NODE, {"data_dir": "/other"}, environ={"HOME": str(tmp_path)}).config.data_dir == "/other"


def test_typed_settings_change_those_of_the_running_process(tmp_path):
    words = ["up", "--port=7000", "--bind", "::", "--no-node", "--config", "my.toml"]
    variables = {
        "STRATOSWARM_PORT": "1",
        "SWARM_READABLE_DIRS": "a,/b",
        "SWARM_AUTH_TOKEN_FILE": "t",
        "OTHER": "x",
    }
    command = ["/bin/sh", "-c", "echo; read -r _", *words]
    with subprocess.Popen(
        command, env=variables, cwd=tmp_path, stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as running:
        running.stdout.readline()
        earlier = at_boot.of_process(CLUSTER, running.pid)
    given = earlier.then(at_boot.typed(CLUSTER, parse(cluster.build(), ["up", "--bind", "::1"])[0]))
    assert given.options == ("--no-node", "--config", f"{tmp_path}/my.toml")
    wanted = {
        "STRATOSWARM_PORT": "7000",
        "STRATOSWARM_BIND": "::1",
        "SWARM_READABLE_DIRS": f"{tmp_path}/a,/b",
    }
    assert dict(earlier.variables) == {**wanted, "STRATOSWARM_BIND": "::"}
    assert wanted.items() <= given.variables.items()


def test_the_error_of_a_service_is_found_among_its_log_lines():
    said = "error SWL-401: 1 setting(s) are invalid:\n  SWARM_API_PORT=x\n  next: swarmlet config show"
    assert at_boot.reason_in(f"Starting\n{said}\nMain process exited\n{said}") == said


@pytest.mark.parametrize(
    ("files", "kept"),
    [
        (["agent.lock", "work/a/b", "journal/a", "programs/state.json"], []),
        (["agent.lock", "journal/a", "holiday.jpg"], ["holiday.jpg"]),
        (["agent.lock", "journal/a", "volumes/c/db.0.data/data/rows"], ["volumes/c/db.0.data/data/rows"]),
        (["work/of somebody else"], ["work/of somebody else"]),
        (["agent.lock", "cluster.db", "identity/a"], ["agent.lock", "cluster.db", "identity/a"]),
    ],
)
def test_uninstalling_removes_only_the_agents_files_and_no_data(tmp_path, files, kept):
    directory = tmp_path / "node"
    for file in map(directory.joinpath, files):
        file.parent.mkdir(parents=True, exist_ok=True)
        file.touch()
    _remove_data(directory, Renderer())
    assert sorted(str(path.relative_to(directory)) for path in directory.rglob("*") if path.is_file()) == kept
    assert Path(directory).exists() == bool(kept)
