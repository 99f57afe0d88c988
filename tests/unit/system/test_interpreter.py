"""Which Python a node offers to its workloads."""

from __future__ import annotations

import os
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from swarmlet.hardware.assemble import assemble
from swarmlet.hardware.facts import DeviceFiles, Host
from swarmlet.model.interpreter import Interpreter
from swarmlet.model.profile import Enforcement
from swarmlet.system import interpreter


@pytest.fixture
def place() -> Iterator[Path]:
    """Return a directory that every user may enter."""
    with tempfile.TemporaryDirectory() as made:
        Path(made).chmod(0o755)
        yield Path(made)


@pytest.mark.parametrize(
    ("uid", "mode", "closed"), [(0, 0o700, True), (0, 0o755, False), (1000, 0o700, False)]
)
def test_workloads_of_root_cannot_use_a_python_in_a_closed_directory(
    place: Path, monkeypatch: pytest.MonkeyPatch, uid: int, mode: int, *, closed: bool
) -> None:
    home = place / "home"
    home.mkdir()
    program = home / "python3"
    program.write_text("")
    program.chmod(0o755)
    home.chmod(mode)
    monkeypatch.setattr(sys, "executable", str(program))
    monkeypatch.setattr(os, "__file__", str(program))
    monkeypatch.setattr(os, "geteuid", lambda: uid)
    assert interpreter.closed_at() == (str(home) if closed else "")


def test_a_node_does_not_say_that_it_has_a_python_which_workloads_cannot_use() -> None:
    mine = Interpreter("cp311", "manylinux_2_36_x86_64")
    told = assemble(
        DeviceFiles(), Host("x86_64", 64, python=mine, python_closed="/root"), None, Enforcement()
    )
    assert (told.python, told.python_closed) == (None, "/root")
    told = assemble(DeviceFiles(), Host("x86_64", 64, python=mine), None, Enforcement())
    assert (told.python, bool(told.python_closed)) == (mine, False)
