"""Each way to install names all that is missing in one message, and refuses a damaged download."""

from __future__ import annotations

import functools
import http.server
import os
import shutil
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from swarmlet.system.pip_commands import PIPX_FOR_ALL
from tests.readme import ROOT

#: What the scripts use besides the programs that they check for.
BASICS = ("sh", "bash", "dirname", "realpath", "readlink", "cut", "seq", "mktemp", "rm", "mkdir", "install")
DEBIAN = {"uname": '[ "$1" = -s ] && echo Linux || echo x86_64', "id": "echo 1000", "sudo": ""}
GLIBC = '[ "$1" = LONG_BIT ] && echo 64 || echo glibc {}'


def machine(folder: Path, *real: str, **scripts: str) -> dict[str, str]:
    """Return the environment of a machine that has only these programs."""
    (commands := folder / "bin").mkdir()
    for name in (*BASICS, *real):
        if (found := shutil.which(name)) is None:
            pytest.skip(f"{name} is not installed")
        (commands / name).symlink_to(found)
    for name, text in (DEBIAN | {"getconf": GLIBC.format("2.41")} | scripts).items():
        (commands / name).write_text(f"#!/bin/sh\n{text}\n")
        (commands / name).chmod(0o755)
    return {"PATH": str(commands), "HOME": str(folder)}


def run(env: dict[str, str], *words: str | Path, stdin: str = "") -> tuple[int, str]:
    done = subprocess.run(words, env=env, input=stdin, capture_output=True, text=True, check=False)
    return done.returncode, done.stdout + done.stderr


# ---- make install


def make_install(folder: Path, *words: str, **scripts: str) -> tuple[int, str]:
    env = machine(folder, **scripts) | {"PREFIX": str(folder / "prefix"), "PYTHON": "own-python"}
    return run(env, ROOT / "scripts/install.sh", *words)


def rust(folder: Path, version: str) -> dict[str, str]:
    (folder / "lib/rustlib/x86_64-unknown-linux-gnu/lib").mkdir(parents=True)
    rustc = f'[ "$1" = --version ] && echo rustc {version} || echo {folder}'
    return {"rustc": rustc, "cargo": "", "cc": "", "openssl": "", "own-python": ""}


def test_a_bare_machine_is_told_everything_with_one_command(tmp_path: Path) -> None:
    assert make_install(tmp_path) == (
        2,
        (
            "install: this machine lacks Python 3.11 or newer, Rust 1.100 or newer, a C compiler, openssl\n"
            "  nothing was installed\n"
            "  next: sudo apt-get install python3 python3-venv gcc libc6-dev openssl\n"
            "        install Rust from https://rustup.rs\n"
        ),
    )
    assert not (tmp_path / "prefix").exists()


@pytest.mark.parametrize(
    ("version", "scripts", "words", "lack", "fix"),
    [
        ("1.63.0", {}, (), "(this is 1.63.0)", "https://rustup.rs"),
        ("1.80.1", {"rustup": ""}, (), "(this is 1.80.1)", "rustup update stable"),
        (
            "1.100.0",
            {"rustup": ""},
            ("arm64",),
            "library for arm64",
            "rustup target add aarch64-unknown-linux-gnu",
        ),
        ("1.100.0", {}, ("arm64",), "library for arm64", "sudo apt-get install rust-src"),
        ("1.100.0", {}, ("armv7",), "agent for armv7", "make programs"),
        ("1.100.0", {}, ("sparc",), "no agent for sparc", "PROCESSORS=arm64"),
        ("1.100.0", {"own-python": "echo Python 3.9.2; false"}, (), "Python 3.9.2", "make install PYTHON="),
        ("1.100.0", {"getconf": "false"}, (), "Linux with glibc", "make programs"),
    ],
)
def test_what_is_too_old_or_missing_is_named_with_its_fix(
    tmp_path, *, version, scripts, words, lack, fix
) -> None:
    code, said = make_install(tmp_path, *words, **rust(tmp_path, version) | scripts)
    what, _, step = said.partition("next: ")
    assert (code, lack in what, fix in step) == (2, True, True), said


def test_a_one_file_program_is_not_replaced(tmp_path: Path) -> None:
    (tmp_path / "prefix/bin").mkdir(parents=True)
    (tmp_path / "prefix/bin/swarmlet").write_text("\x7fELF")
    code, said = make_install(tmp_path, **rust(tmp_path, "1.100.0"))
    assert (code, "bin/swarmlet is another installation" in said) == (2, True), said


# ---- the agent for a device's own Python


def write_start_script(file: Path) -> None:
    script = (ROOT / "wheels/agent/start.sh").read_text().replace("/usr/bin/python3", "no-python")
    for key, value in {"VERSION": "1.0", "MACHINE": "x86_64", "OLDEST": "11", "NEWEST": "15"}.items():
        script = script.replace(f"@{key}@", value)
    file.write_text(script)


@pytest.mark.parametrize(
    ("scripts", "problem", "fix"),
    [
        ({}, "it has no Python, and needs 3.11 to 3.15\n", "sudo apt-get install python3  and"),
        (
            {"python3": "echo Python 3.10.12; [ $1 = -V ]"},
            "it has Python 3.10.12, and needs 3.11",
            "build the agent",
        ),
        (
            {"python3": "case $3 in *maxsize*) false; esac"},
            "not a 64-bit program for x86_64",
            "build the agent",
        ),
        ({"getconf": "false"}, "no Python, and needs 3.11 to 3.15; it has no glibc", "build the agent"),
        (
            {"python3": "", "getconf": GLIBC.format("2.27")},
            "it has glibc 2.27, and needs 2.28",
            "build the agent",
        ),
    ],
)
def test_a_device_that_cannot_run_the_agent_says_why_before_it_reads_the_token(
    tmp_path, scripts, problem, fix
):
    write_start_script(tmp_path / "agent")
    _, said = run(
        machine(tmp_path, "cat", **scripts), "sh", "-c", f"sh {tmp_path}/agent; echo $?; cat", stdin="token"
    )
    assert said.startswith("1\ntoken")
    assert problem in said
    assert f"the token is not used up\n  next: {fix}" in said
    assert "sudo make programs" in said


def test_an_update_falls_back_on_the_installed_agents_python_or_says_in_one_line_what_is_missing(tmp_path):
    write_start_script(agent := tmp_path / "agent")
    (own := tmp_path / "own").mkdir()
    machine(own, python3='[ "$2" = -c ] || echo started')
    env = machine(tmp_path)
    assert run(env | {"SWARMLET_INSTALLED": f"{own}/bin/python3\n-I"}, "sh", agent) == (0, "started\n")
    code, said = run(env | {"SWARMLET_INSTALLED": f"{tmp_path}/bin/python3\n-I"}, "sh", agent)
    assert (code, said.count("\n"), "it has no Python" in said) == (1, 1, True), said


def test_a_node_that_needs_no_python_does_not_get_an_update_that_does(tmp_path: Path) -> None:
    write_start_script(agent := tmp_path / "agent")
    code, said = run(machine(tmp_path, python3="") | {"SWARMLET_INSTALLED": "/bin/swarmlet"}, "sh", agent)
    assert (code, said.endswith("build its update with  make programs\n")) == (1, True), said


# ---- install.sh of a release


@pytest.fixture
def release(tmp_path: Path) -> Iterator[Path]:
    """The folder of a release with its installer, served on loopback."""

    class Quiet(http.server.SimpleHTTPRequestHandler):
        def log_message(self, *_words: object) -> None:
            pass

    (folder := tmp_path / "release").mkdir()
    (folder / "stratoswarm-x86_64").write_bytes(os.urandom(100_000))
    with http.server.HTTPServer(("127.0.0.1", 0), functools.partial(Quiet, directory=folder)) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            url = f"http://127.0.0.1:{server.server_port}"
            subprocess.run(
                [sys.executable, ROOT / "scripts/release/installer.py", folder, "1.0", url], check=True
            )
            yield folder
        finally:
            server.shutdown()


def install_client(release: Path, script: str = "", **scripts: str) -> tuple[int, str]:
    env = machine(release.parent, "curl", "sha256sum", **scripts)
    return run(env, "sh", "-s", "--", "--client", stdin=script or (release / "install.sh").read_text())


def test_the_installer_installs_the_file_of_its_release(release: Path, tmp_path: Path) -> None:
    code, said = install_client(release)
    assert (code, f'export PATH="{tmp_path}/.local/bin:$PATH"' in said) == (0, True), said
    assert (tmp_path / ".local/bin/stratoswarm").read_bytes() == (release / "stratoswarm-x86_64").read_bytes()


@pytest.mark.parametrize("damage", ["cut", "altered", "longer", "gone"])
def test_the_installer_refuses_a_damaged_download(release: Path, tmp_path: Path, damage: str) -> None:
    file = release / "stratoswarm-x86_64"
    whole = file.read_bytes()
    file.unlink()
    if damage != "gone":
        file.write_bytes({"cut": whole[:-1], "altered": whole[::-1], "longer": whole + b"x"}[damage])
    code, said = install_client(release)
    assert (code, "nothing was installed\n  next: " in said) == (1, True), said
    assert not (tmp_path / ".local").exists()


def test_an_installer_that_was_cut_off_does_nothing(release: Path, tmp_path: Path) -> None:
    code, said = install_client(release, (release / "install.sh").read_text().removesuffix("}\n"))
    assert (code != 0, "downloading" in said, (tmp_path / ".local").exists()) == (True, False, False)


def test_the_installer_names_all_missing_tools(release: Path, tmp_path: Path) -> None:
    code, said = run(machine(tmp_path), "sh", release / "install.sh")
    assert (code, "next: sudo apt-get install curl coreutils tar gzip\n" in said) == (1, True), said


def test_the_installer_sends_a_32_bit_machine_to_its_version_on_pypi(release: Path) -> None:
    code, said = install_client(release, uname=DEBIAN["uname"].replace("x86_64", "armv7l"))
    assert (code, f"{PIPX_FOR_ALL} install 'swarmlet[coordinator]==1.0'" in said) == (1, True), said
