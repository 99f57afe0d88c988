"""Both programs complete commands, options and values, in the real bash, zsh and fish."""

from __future__ import annotations

import os
import pty
import select
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from swarmlet.cli import cluster, node
from swarmlet.cli.completion import candidates

#: How each shell starts without the user's files, and the line of the manual for it.
SHELLS = {
    "bash": ("--norc", "source <({} completion bash)"),
    "zsh": ("-f", "autoload -U compinit; compinit -uD; source <({} completion zsh)"),
    "fish": ("--no-config", "{} completion fish | source"),
}


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("no", ["nodes", "notify"]),
        ("nodes re", ["reboot", "recover", "readmit", "rename"]),
        ("deploy --dr", ["--dry-run"]),
        ("ps --output j", ["json"]),
        ("ps -ao j", ["json"]),
        ("up --log-level w", ["warn"]),
        ("ps --output=j", ["--output=json"]),
        ("ps --output = j", ["json"]),
        ("completion ", ["bash", "zsh", "fish"]),
        ("completion --can", []),
        ("deploy ", []),
        ("deploy --timeout ", []),
        ("run -- ls --", []),
        ("nonsense --nonsense=x", []),
    ],
)
def test_the_parser_says_what_may_follow(line: str, expected: list[str]) -> None:
    assert list(candidates(cluster.build(), line.split(" "))) == expected


def test_a_command_comes_with_its_help() -> None:
    assert candidates(node.build(), ["lea"]) == {"leave": "leave the cluster permanently"}


@pytest.mark.parametrize(
    ("shell", "program", "typed", "completed"),
    [
        *(
            (shell, "stratoswarm", "depl\t--output=js\tsho\t", "deploy --output=json shop.yaml")
            for shell in SHELLS
        ),
        ("bash", "swarmlet", "token \t--no-c\t", "token inspect --no-color"),
    ],
)
@pytest.mark.core
def test_the_tab_key_completes(tmp_path: Path, shell: str, program: str, typed: str, completed: str) -> None:
    """Ctrl-A and ``echo`` then print the line that the shell has made."""
    if shutil.which(shell) is None:
        pytest.skip(f"{shell} is not installed")
    (tmp_path / "shop.yaml").touch()
    option, line = SHELLS[shell]
    env = {
        "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
        "HOME": str(tmp_path),
        "TERM": "dumb",
    }
    keyboard, terminal = pty.openpty()
    words = ["setsid", "--ctty", shell, option, "-i"]
    with subprocess.Popen(
        words, stdin=terminal, stdout=terminal, stderr=terminal, cwd=tmp_path, env=env
    ) as running:
        try:
            os.write(keyboard, f"{line.format(program)}; printf 'rea%s' dy\n".encode())
            read_until(keyboard, b"ready")
            os.write(keyboard, f"{program} {typed}\x01echo >line \nprintf 'do%s' ne\n".encode())
            read_until(keyboard, b"done")
        finally:
            running.kill()
            os.close(keyboard)
            os.close(terminal)
    assert (tmp_path / "line").read_text() == f"{program} {completed}\n"


def read_until(terminal: int, word: bytes) -> None:
    seen = b""
    while word not in seen:
        assert select.select([terminal], [], [], 40)[0], seen
        seen += os.read(terminal, 4096)
