"""What the states of a unit mean. The proof ``boot`` has the real systemd, but cannot choose the moment."""

from __future__ import annotations

import pytest

from swarmlet.boot.systemd import Systemd


@pytest.mark.parametrize(
    ("state", "pid", "status", "code"),
    [("running", 7, 0, None), ("stop-sigterm", 7, 0, None), ("stop-post", 0, 1, 1), ("failed", 0, 4, 4)],
)
def test_a_unit_has_an_exit_code_only_after_its_process_has_exited(monkeypatch, state, pid, status, code):
    shown = f"MainPID={pid}\nExecMainStatus={status}\nSubState={state}"
    monkeypatch.setattr(Systemd, "_ask", lambda *_: shown)
    assert Systemd("swarmlet", None).exit_code() == code
