"""Which engine of this machine the commands use."""

from __future__ import annotations

import hashlib
import json
import shutil
import subprocess
from pathlib import Path

import pytest

from swarmlet.client.docker import local_engine
from swarmlet.client.docker.local_engine import address_of, engine_socket, started_socket
from swarmlet.errors import UsageError
from swarmlet.system import portable


def test_the_engine_is_the_one_that_docker_would_use(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name, host in {"desktop": "unix:///desktop.sock", "far": "ssh://far"}.items():
        folder = tmp_path / "contexts/meta" / hashlib.sha256(name.encode()).hexdigest()
        folder.mkdir(parents=True)
        stored = {"Name": name, "Metadata": {}, "Endpoints": {"docker": {"Host": host}}}
        (folder / "meta.json").write_text(json.dumps(stored))
    (tmp_path / "config.json").write_text('{"currentContext": "desktop"}')
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    monkeypatch.delenv("DOCKER_HOST", raising=False)
    monkeypatch.delenv("DOCKER_CONTEXT", raising=False)
    assert engine_socket() == "/desktop.sock"
    for context, said in {
        "far": "context far points to a container engine at ssh://",
        "x": "no context x",
    }.items():
        monkeypatch.setenv("DOCKER_CONTEXT", context)
        with pytest.raises(UsageError, match=said):
            engine_socket()
    monkeypatch.setenv("DOCKER_HOST", "unix:///rootless.sock")
    assert engine_socket() == "/rootless.sock"
    assert engine_socket("/chosen.sock") == "/chosen.sock"


@pytest.mark.core
@pytest.mark.skipif(shutil.which("docker") is None, reason="there is no Docker client")
def test_a_context_that_docker_has_made_is_found_before_and_after_its_first_use(tmp_path, monkeypatch):
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    for name in ("DOCKER_HOST", "DOCKER_CONTEXT"):
        monkeypatch.delenv(name, raising=False)
    path = f"{tmp_path}/own.sock"
    subprocess.run(["docker", "context", "create", "own", "--docker", f"host=unix://{path}"], check=True)
    monkeypatch.setenv("DOCKER_CONTEXT", "own")
    assert engine_socket() == path
    monkeypatch.delenv("DOCKER_CONTEXT")
    subprocess.run(["docker", "context", "use", "own"], check=True)
    assert engine_socket() == path
    next(tmp_path.glob("contexts/meta/*/meta.json")).write_text("{")
    with pytest.raises(UsageError, match="no context own"):
        engine_socket()


def test_a_user_gets_their_own_podman_when_roots_is_closed(tmp_path, monkeypatch):
    closed, own = "/proc/self/status/podman.sock", tmp_path / "podman.sock"
    for name, text in {"podman": "", "systemctl": f'echo "$@" >{own}'}.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{text}\n")
        (tmp_path / name).chmod(0o755)
    for name in ("DOCKER_HOST", "DOCKER_CONTEXT"):
        monkeypatch.delenv(name, raising=False)
    for name in ("PATH", "DOCKER_CONFIG"):
        monkeypatch.setenv(name, str(tmp_path))
    monkeypatch.setattr(local_engine, "usual_sockets", lambda _uid: (closed, str(own)))
    monkeypatch.setattr(local_engine.os, "getuid", lambda: 1000)
    assert (engine_socket(), started_socket(closed), own.exists()) == (closed, closed, False)
    assert (started_socket(), own.read_text()) == (str(own), "--user start podman.socket\n")


@pytest.fixture
def other_system(tmp_path, monkeypatch):
    for name in ("DOCKER_HOST", "DOCKER_CONTEXT", "DOCKER_CONFIG"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setattr(portable, "IS_LINUX", False)


@pytest.mark.usefixtures("other_system")
def test_on_windows_the_engine_is_behind_a_named_pipe(monkeypatch):
    monkeypatch.setattr(portable, "HAS_UNIX_SOCKETS", False)
    assert address_of(started_socket()) == "npipe:////./pipe/docker_engine"
    assert address_of(engine_socket(r"\\.\pipe\other")) == "npipe:////./pipe/other"
    monkeypatch.setenv("DOCKER_HOST", "npipe:////./pipe/dockerDesktopLinuxEngine")
    assert address_of(engine_socket()) == "npipe:////./pipe/dockerDesktopLinuxEngine"
    with pytest.raises(UsageError, match="at ssh://"):
        engine_socket("ssh://far")


@pytest.mark.usefixtures("other_system")
def test_on_macos_docker_desktop_is_found_in_the_home_folder(tmp_path, monkeypatch):
    monkeypatch.setattr(local_engine, "usual_sockets", lambda _uid: (str(tmp_path / "absent"),))
    desktop = tmp_path / ".docker/run/docker.sock"
    desktop.parent.mkdir(parents=True)
    desktop.touch()
    assert engine_socket() == str(desktop)
