"""Advice fits the way in which the program was installed and started."""

from __future__ import annotations

import argparse
import os
import sys
from copy import copy
from types import SimpleNamespace

import pytest

from swarmlet import __version__, published
from swarmlet.boot import installed, managers, systemd
from swarmlet.cli import node, services
from swarmlet.cli.main import guarded
from swarmlet.cli.output import legends, tables
from swarmlet.cli.render import Renderer
from swarmlet.cli.settings import node_to_show
from swarmlet.client.deploy import programs
from swarmlet.model.workload import Kind
from swarmlet.model.workload_requests import SubmitRequest
from swarmlet.system import pip_commands
from swarmlet.updates.obstacles import AGENT, COORDINATOR, obstacle


@pytest.mark.parametrize(
    ("mark", "command"),
    [
        ("pyvenv.cfg", f"{sys.executable} -m pip install"),
        ("pipx_metadata.json", "pipx install --force"),
        ("uv-receipt.toml", "uv tool install --force"),
    ],
)
def test_a_missing_package_is_installed_by_the_tool_that_installed_the_program(
    mark, command, tmp_path, monkeypatch, capfd
):
    def run() -> int:
        raise ModuleNotFoundError(name="cryptography")

    (tmp_path / mark).touch()
    monkeypatch.setattr(sys, "prefix", str(tmp_path))
    assert guarded([], run) == 2
    assert f"next: in Swarmlet's source folder:  {command} '.[coordinator]'" in capfd.readouterr().err
    monkeypatch.setattr(published, "DOWNLOADS", "https://example.com/v1")
    assert guarded([], run) == 2
    assert f"next: {command} 'swarmlet[coordinator]=={__version__}'" in capfd.readouterr().err


@pytest.mark.parametrize(
    ("prefix", "mark", "owner", "command"),
    [
        ("/usr/local/lib/swarmlet", "", 0, "sudo /usr/local/lib/swarmlet/bin/python -m pip install"),
        ("/home/ana/venv", "", 1000, "/home/ana/venv/bin/python -m pip install"),
        ("/home/ana/.local/pipx/venvs/swarmlet", "pipx_metadata.json", 1000, "pipx install --force"),
        ("/opt/pipx/venvs/swarmlet", "pipx_metadata.json", 0, f"{pip_commands.PIPX_FOR_ALL} install --force"),
    ],
)
def test_advice_changes_the_environment_of_the_program_and_not_the_systems_python(
    prefix, mark, owner, command, monkeypatch
):
    seen_by_ana = SimpleNamespace(
        environ={},
        W_OK=os.W_OK,
        stat=lambda _: SimpleNamespace(st_uid=owner),
        access=lambda *_: owner != 0,
        path=SimpleNamespace(exists=lambda path: path == f"{prefix}/{mark}"),
    )
    monkeypatch.setattr(pip_commands, "os", seen_by_ana)
    monkeypatch.setattr(sys, "prefix", prefix)
    monkeypatch.setattr(sys, "executable", f"{prefix}/bin/python")
    monkeypatch.setattr(published, "DOWNLOADS", "https://example.com/v1")
    assert pip_commands.extra_command("dask") == f"{command} 'swarmlet[dask]=={__version__}'"
    assert obstacle(AGENT, "/data", [], is_allowed=True).endswith(f":  {command} swarmlet==VERSION")
    assert f"  {command} 'swarmlet[coordinator]==VERSION'  " in obstacle(
        COORDINATOR, "/", [], is_allowed=True
    )


@pytest.fixture
def home(tmp_path, monkeypatch):
    for name in [name for name in os.environ if "SWARM_" in name or name.startswith("XDG_")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    return tmp_path


def test_the_settings_shown_are_those_of_the_service(home, monkeypatch, capfd):
    settings = home / ".config/swarmlet/swarmlet.env"
    settings.parent.mkdir(parents=True)
    settings.write_text(f"SWARM_DATA_DIR={home}/node-data\nSWARM_CLUSTER=nas.example:7000\n")
    service = SimpleNamespace(program="swarmlet", name="systemd", home=str(home), settings=settings)
    monkeypatch.setattr(managers, "installed", lambda *_: service)
    assert node.main(["config", "show"]) == 0
    said = capfd.readouterr()
    assert "nas.example:7000" in said.out
    assert f"{settings}, which systemd passes to the agent" in said.err


def test_the_node_of_a_plain_up_is_shown_while_the_user_has_no_other(home):
    args = argparse.Namespace(data_dir=None, config_file=None)
    of_up, own = home / ".local/state/stratoswarm/node", home / ".local/state/swarmlet"
    assert node_to_show(copy(args)).data_dir == str(own)
    for directory in (of_up, own):
        (directory / "identity").mkdir(parents=True)
        assert node_to_show(copy(args)).data_dir == str(directory)


@pytest.mark.parametrize("words", [["test-connection"], ["identity", "show"], ["status"]])
def test_a_user_is_sent_to_the_node_of_root(words, home, monkeypatch, capfd):
    monkeypatch.setattr(managers, "installed", lambda *_: None)
    monkeypatch.setattr(installed, "find", lambda _program: [installed.Found(f"{home}/roots", 0)])
    assert node.main(words) != 0
    assert f"next: run the same command with sudo, to use the node in {home}/roots" in capfd.readouterr().err


def test_a_process_below_a_users_systemd_is_told_of_lingering(monkeypatch):
    below = "0::/user.slice/user-0.slice/user@0.service/app.slice/vte-spawn-1.scope\n"
    assert systemd.manager_of(below) == "root"
    assert systemd.manager_of("0::/user.slice/user-0.slice/session-4.scope\n") is None
    monkeypatch.setattr(systemd, "manager_of", lambda _cgroups: "ada")
    monkeypatch.setattr(services, "is_kept", lambda: False)
    monkeypatch.setattr(systemd, "lingers", lambda _user: False)
    assert services.logout_warning().endswith("loginctl enable-linger ada")
    monkeypatch.setattr(systemd, "lingers", lambda _user: True)
    assert services.logout_warning() == ""


def test_a_script_of_this_machine_is_found_in_a_command(home):
    (home / "x.py").touch()
    script = programs.unbrought_file(
        SubmitRequest(kind=Kind.PROCESS, command=("python3", "-u", f"{home}/x.py"))
    )
    assert programs.how_to_bring(script).endswith(f"--python {home}/x.py")
    (home / "job").touch()
    request = SubmitRequest(kind=Kind.PROCESS, command=(f"{home}/job",))
    assert not programs.unbrought_file(request), "a program that has started was found"
    program = programs.unbrought_file(request, is_program=True)
    assert programs.how_to_bring(program, is_program=True).endswith(f"--source {home}/job")
    assert (
        programs.unbrought_file(SubmitRequest(kind=Kind.PROCESS, command=("cat", "/etc/passwd", "x" * 9000)))
        == ""
    )


def test_words_of_reasons_are_explained_once_and_beside_the_data(capfd):
    legends.explain(Renderer(), tables.words_in("suspect,cordoned", "suspect", "a new release"))
    said = capfd.readouterr()
    assert (said.out, [line.partition(":")[0] for line in said.err.splitlines()]) == ("", ["suspect"])
