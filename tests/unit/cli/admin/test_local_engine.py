"""Which engine of this machine the commands use."""

from __future__ import annotations

import hashlib
import json
from pathlib import Path

import pytest

from swarmlet.cli.admin.local_engine import engine_socket
from swarmlet.errors import UsageError


def test_the_engine_is_the_one_that_docker_would_use(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name, host in {"desktop": "unix:///desktop.sock", "far": "ssh://far"}.items():
        folder = tmp_path / "contexts/meta" / hashlib.sha256(name.encode()).hexdigest()
        folder.mkdir(parents=True)
        (folder / "meta.json").write_text(json.dumps({"Name": name, "Endpoints": {"docker": {"Host": host}}}))
    (tmp_path / "config.json").write_text('{"currentContext": "desktop"}')
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    monkeypatch.delenv("DOCKER_HOST", raising=False)
    monkeypatch.delenv("DOCKER_CONTEXT", raising=False)
    assert engine_socket() == "/desktop.sock"
    for context, said in {"far": "context far names an engine behind ssh://", "x": "no context x"}.items():
        monkeypatch.setenv("DOCKER_CONTEXT", context)
        with pytest.raises(UsageError, match=said):
            engine_socket()
    monkeypatch.setenv("DOCKER_HOST", "unix:///rootless.sock")
    assert engine_socket() == "/rootless.sock"
    assert engine_socket("/chosen.sock") == "/chosen.sock"
