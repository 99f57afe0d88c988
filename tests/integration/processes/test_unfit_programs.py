"""The reasons why a program that was brought along does not start."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.integration.harness import World
from tests.integration.hostile import seen_off

TRUE = Path("/bin/true").read_bytes()


@pytest.fixture(scope="module")
def home(tmp_path_factory: pytest.TempPathFactory) -> Iterator[World]:
    with seen_off(World(tmp_path_factory.mktemp("unfit"))) as world:
        world.start_coordinator()
        world.device("pi", token=world.token())
        world.wait_state("pi", "ready")
        yield world


def said(world: World, program: Path) -> str:
    program.chmod(0o755)
    done = world.stratoswarm("run", "--wait", "--source", str(program))
    assert done.returncode
    return done.stderr


@pytest.mark.parametrize(
    ("content", "reason"),
    [
        pytest.param(b"MZ\x90\0" + bytes(200), "is a Windows program", id="windows"),
        pytest.param(b"\xcf\xfa\xed\xfe" + bytes(200), "is a macOS program", id="macos"),
        pytest.param(TRUE[:18] + b"\x08\0" + TRUE[20:], "was built for the MIPS architecture", id="mips"),
        pytest.param(b"#!/usr/bin/env nodejs99\n", "this node has no nodejs99", id="env"),
        pytest.param(b"#!/usr/bin/env sh\r\necho\r\n", "has Windows line endings", id="env-crlf"),
        pytest.param(b"#!/bin/sh -e\r\necho\r\n", "has Windows line endings", id="option-crlf"),
        pytest.param(b"#!/opt/none/bin/ruby\n", "/opt/none/bin/ruby, which does not exist", id="interpreter"),
    ],
)
def test_the_fault_of_a_program_is_named(home: World, tmp_path: Path, content: bytes, reason: str) -> None:
    (tmp_path / "tool").write_bytes(content)
    assert reason in said(home, tmp_path / "tool")


def test_a_missing_system_library_is_named(home: World, tmp_path: Path) -> None:
    (tmp_path / "main.c").write_text("int main(void) { return 0; }")
    for words in ("-shared -o libgone.so", "-L. -Wl,--no-as-needed -lgone -o tool"):
        subprocess.run(["cc", "main.c", *words.split()], cwd=tmp_path, check=True)
    assert "lacks the system library libgone.so" in said(home, tmp_path / "tool")


def test_a_library_that_python_cannot_load_is_named(home: World) -> None:
    script = "import ctypes; ctypes.CDLL('libopenblas.so.99')"
    done = home.stratoswarm("run", "--wait", "--", "/usr/bin/python3", "-c", script)
    assert "lacks the system library libopenblas.so.99" in done.stderr
