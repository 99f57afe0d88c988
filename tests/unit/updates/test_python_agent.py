"""The agent of ``make install`` takes updates like a one-file program, and pip's does not."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from swarmlet.agent.connection.updater import open_interpreter
from swarmlet.system import installation
from swarmlet.updates.obstacles import AGENT, obstacle
from swarmlet.updates.parent import RESTART
from tests.readme import ROOT

KEY = "a" * 64
#: Starts the shell script in its argument as a version on trial, and becomes the waiter for it.
PARENT = """
import os, signal, sys
from swarmlet.system import installation
os.environ["SWARMLET_INSTALLED"] = "/bin/echo\\ninstalled"
child = os.posix_spawn("/bin/sh", ["sh", "-c", sys.argv[1]], os.environ)
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
line = os.dup(0)
os.set_inheritable(line, True)
execve = os.execve  # without -I, so that it finds the package in the working directory
os.execve = lambda file, words, variables: execve(file, [one for one in words if one != "-I"], variables)
print(flush=True)
installation.start_installed("swarmlet", ["run"], wait_for=(child, line))
"""


@pytest.mark.parametrize(
    ("folder", "keys", "refusal"),
    [("swarmlet-python", (KEY,), ""), ("environments", (), AGENT.from_source)],
)
def test_only_a_packed_agent_trusts_its_key_and_takes_updates(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, folder: str, keys: tuple, refusal: str
) -> None:
    (prefix := tmp_path / folder / "1.0.0-abc").joinpath("lib/swarmlet").mkdir(parents=True)
    (prefix / "lib/swarmlet/release.pub").write_text(f"{KEY}\n")
    monkeypatch.setattr(sys, "prefix", str(prefix))

    assert installation.release_keys() == keys
    assert obstacle(AGENT, tmp_path, [KEY], is_allowed=True) == refusal
    assert obstacle(AGENT, tmp_path, [KEY], is_allowed=False)
    assert installation.command("swarmlet")[1] == ("-I" if keys else "-P")


@pytest.mark.parametrize(
    ("is_update", "uid", "mode"), [(True, 0, 0o711), (True, 7, 0o700), (False, 0, 0o700)]
)
def test_an_update_that_runs_as_root_lets_workloads_reach_its_interpreter(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_update: bool, uid: int, mode: int
) -> None:
    (data_dir := tmp_path / "data").mkdir(0o700)
    monkeypatch.setattr(installation, "is_update", lambda: is_update)
    monkeypatch.setattr(os, "geteuid", lambda: uid)
    open_interpreter(str(data_dir))
    assert data_dir.stat().st_mode & 0o777 == mode


@pytest.mark.parametrize(
    ("script", "sent", "code", "output"),
    [
        ("exit 4", None, 4, ""),
        ("kill -KILL $$", None, 128 + signal.SIGKILL, ""),
        (f"exit {RESTART}", None, 0, "installed run\n"),
        ("exec sleep 20", signal.SIGTERM, 128 + signal.SIGTERM, ""),
    ],
)
def test_the_waiter_ends_as_its_child_does_or_starts_the_installed_agent(
    script: str, sent: int | None, code: int, output: str
) -> None:
    words = [sys.executable, "-c", PARENT, script]
    with subprocess.Popen(
        words, cwd=ROOT, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True
    ) as parent:
        parent.stdout.readline()
        if sent is not None:
            parent.send_signal(sent)
        assert (parent.stdout.read(), parent.wait()) == (output, code)
