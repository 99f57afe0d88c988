"""Services and programs in a temporary home are found, advised and removed."""

from __future__ import annotations

import atexit
import os
import pwd
import sys
from types import SimpleNamespace

import pytest

from swarmlet.boot import account, installed, managers, program, systemd
from swarmlet.boot.changes import Changes
from swarmlet.cli import at_boot, cluster, services
from swarmlet.cli.device import at_boot as joining
from swarmlet.cli.device import uninstall as leaving
from swarmlet.cli.render import Renderer
from swarmlet.cli.server import other_clusters, uninstall
from swarmlet.client.admin_socket import socket_of
from swarmlet.errors import SwarmletError, error


@pytest.fixture
def home(tmp_path, monkeypatch):
    """A home with an installed ``stratoswarm`` and its cluster, on a machine with nothing else."""
    place = program.places(str(tmp_path))[0]
    for module in (services, other_clusters, uninstall, leaving, joining):
        monkeypatch.setattr(module, "home", lambda: str(tmp_path))
    monkeypatch.setattr(program, "places", lambda _home: [place])
    monkeypatch.setattr(program, "_unpacked", lambda _home, name: tmp_path.glob(f"copies/{name}-*"))
    monkeypatch.setattr(managers, "installed", lambda _program, _home: None)
    found = [installed.Found(f"{tmp_path}/data", os.geteuid())]
    monkeypatch.setattr(installed, "find", lambda name: found if name == "stratoswarm" else [])
    for name in ("stratoswarm", "swarmlet-arm64", "swarmlet-arm64.sig", "data/cluster.db"):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).touch()
    for name in ("stratoswarm-1", "swarmlet-1"):
        (tmp_path / "copies" / name).mkdir(parents=True)
        (tmp_path / "copies" / name / "origin").symlink_to("gone")
    program._copy(tmp_path / "stratoswarm", "stratoswarm", place, Changes())
    return tmp_path


def test_down_uninstalls_a_stopped_cluster_and_keeps_its_data(home, capfd):
    assert cluster.main(["down", "--uninstall", "--data-dir", f"{home}/data"]) == 0
    assert sorted(path.name for path in (home / ".local").rglob("*")) == ["bin", "lib"]
    assert [path.name for path in (home / "copies").iterdir()] == ["swarmlet-1"]
    assert (home / "data/cluster.db").exists()
    assert f"rm -rf {home}/data\n" in capfd.readouterr().err


def test_the_program_stays_for_a_node_of_another_cluster(home, monkeypatch, capfd):
    nodes = [installed.Found(f"{home}/other", os.geteuid())]
    monkeypatch.setattr(installed, "find", lambda name: nodes if name == "swarmlet" else [])
    uninstall.uninstall(f"{home}/data", None, Renderer())
    assert (home / ".local/bin/stratoswarm").exists()
    assert "kept the program" in capfd.readouterr().err


def test_leaving_on_a_coordinator_names_the_way(home, capfd):
    (home / "copies/swarmlet-1/origin").unlink()
    leaving.uninstall(f"{home}/none", None, Renderer())
    said = capfd.readouterr().err
    assert f"stratoswarm down --uninstall --data-dir {home}/data" in said
    assert "found no swarmlet installation" not in said


def test_the_refusal_of_a_second_cluster_says_how_to_drop_the_first(home):
    (home / "link").symlink_to("data")
    refusal = at_boot.second("stratoswarm", [installed.Found(f"{home}/link", os.geteuid())])
    assert refusal.next.endswith(f"rm -rf {home}/data {home}/link")


def test_a_failed_join_removes_its_copy_unless_a_program_is_installed(home, monkeypatch):
    monkeypatch.setattr(joining, "is_one_file", lambda: True)
    monkeypatch.setattr(joining, "command", lambda name: (name,))
    monkeypatch.setattr(atexit, "register", lambda call: call())
    monkeypatch.setattr(sys, "base_prefix", f"{home}/copies/swarmlet-1")
    for content, stays in ((b"\x7fELF", True), (b"#!", False)):
        (home / ".local/bin/swarmlet").write_bytes(content)
        joining._drop_unpacked(f"{home}/none")
        assert (home / "copies/swarmlet-1").exists() == stays


def test_no_answer_leads_to_the_own_service_or_to_roots(home, monkeypatch):
    service = SimpleNamespace(program="stratoswarm", name="systemd", home=str(home), log_command="tail it")
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    monkeypatch.setattr(other_clusters, "directory_of", lambda _manager: f"{home}/data")
    away = error("SWL-700", path=socket_of(f"{home}/data"), detail="nothing listens on it")
    monkeypatch.setattr(managers, "installed", lambda _program, of: None if of else service)
    assert other_clusters.with_others(away).next.startswith("run the same command with sudo")
    assert other_clusters.with_others(away, is_named=True) is away
    assert "creates a second one" in other_clusters.beside_roots_service()
    monkeypatch.setattr(managers, "installed", lambda _program, of: service if of else None)
    service.is_running = lambda: True
    assert "may be restarting; to see its logs:  tail it" in other_clusters.with_others(away).next
    service.is_running = lambda: False
    assert other_clusters.with_others(away).next.startswith(
        "to start the stopped service, run  stratoswarm up;"
    )


@pytest.mark.parametrize(("name", "word"), [("SUDO_USER", "sudo "), ("DOAS_USER", "doas "), ("OTHER", "")])
def test_advice_for_root_has_the_word_by_which_the_user_became_root(monkeypatch, name, word):
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    monkeypatch.delenv("SUDO_USER", raising=False)
    monkeypatch.setenv(name, "ada")
    assert (services.sudo(0), services.sudo(1000)) == (word, "")


def test_lingering_that_failed_halfway_is_turned_off(tmp_path, monkeypatch):
    ended = []
    monkeypatch.setattr(systemd, "lingers", lambda _user: False)
    monkeypatch.setattr(systemd, "let_linger", lambda _user: "the user's systemd did not start")
    monkeypatch.setattr(systemd, "end_lingering", ended.append)
    with pytest.raises(SwarmletError), Changes() as changes:
        systemd.UserSystemd("stratoswarm", str(tmp_path)).prepare(changes)
    assert len(ended) == 1


def test_a_cluster_of_another_user_is_named_before_a_second_one_is_advised(home, monkeypatch):
    nobody = pwd.getpwnam("nobody")
    monkeypatch.delenv("SUDO_USER", raising=False)
    monkeypatch.setattr(other_clusters, "of_root", lambda: "")
    found = [installed.Found(f"{home}/theirs", nobody.pw_uid)]
    monkeypatch.setattr(installed, "find", lambda name: found if name == "stratoswarm" else [])
    away = error("SWL-700", path=f"{home}/none/admin.sock", detail="the socket does not exist")
    assert other_clusters.with_others(away).next.startswith("run the same command as nobody")
    assert other_clusters.beside_users().endswith("then run each command as nobody")
    monkeypatch.setenv("SUDO_USER", "nobody")
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    assert services.other_node(f"{home}/none").startswith("run the same command without sudo")


def test_roots_node_is_found_in_a_closed_directory_of_its_choice(tmp_path, monkeypatch):
    stored = {"SWARM_DATA_DIR": str(tmp_path)}
    monkeypatch.setattr(installed.service_settings, "read", lambda _program, of: {} if of else stored)
    monkeypatch.setattr(os, "access", lambda _path, _mode: False)
    assert str(tmp_path) in [found.directory for found in installed.find("swarmlet")]


def test_the_node_of_a_stopped_cluster_leads_to_the_clusters_service(home, monkeypatch):
    service = SimpleNamespace(program="stratoswarm", log_command="tail it")
    monkeypatch.setattr(
        services, "service_of", lambda name, _path: service if name == "stratoswarm" else None
    )
    advice = services.with_service(error("SWL-308", path=f"{home}/data/node")).next
    assert "to start the service, run  stratoswarm up --at-boot;" in advice


def test_a_command_of_a_virtual_environment_says_how_the_shell_finds_it(monkeypatch):
    monkeypatch.setattr(services, "is_kept", lambda: False)
    monkeypatch.setattr(sys, "argv", ["/home/ana/v/bin/stratoswarm", "up"])
    monkeypatch.setenv("PATH", "/nowhere")
    assert services.path_advice("stratoswarm").endswith('export PATH="/home/ana/v/bin:$PATH"')


@pytest.mark.parametrize(("sources", "commands"), [("files", ["useradd", "userdel"]), ("files systemd", [])])
def test_the_units_user_has_an_account_where_it_has_no_name_otherwise(
    tmp_path, monkeypatch, sources, commands
):
    ran = []

    def attempt(*words):
        ran.append(words[0])
        (tmp_path / "passwd").write_text(f"swarmlet:x:999:999:{words[-2]}:/:/bin/false\n")
        return SimpleNamespace(returncode=0)

    (tmp_path / "sources").write_text(f"passwd: {sources}\n")
    (tmp_path / "passwd").write_text("swarmlet:x:999:999:made by hand:/:/bin/false\n")
    monkeypatch.setattr(account, "_SOURCES", tmp_path / "sources")
    monkeypatch.setattr(account, "_ACCOUNTS", tmp_path / "passwd")
    monkeypatch.setattr(account, "attempt", attempt)
    account.add(Changes())
    account.remove()
    assert ran == commands


def test_leaving_removes_the_packages_of_python_workloads_with_the_data_directory(home):
    (home / "node/packages/0123/joblib").mkdir(parents=True)
    (home / "node/agent.lock").touch()
    leaving.uninstall(f"{home}/node", None, Renderer())
    assert not (home / "node").exists()
