"""A program may hold as many connections as the system allows, not as many as is usual."""

from __future__ import annotations

import resource
import subprocess
import sys

import pytest

from swarmlet.system.open_files import most_connections


def test_the_soft_limit_of_open_files_is_raised_to_the_hard_one() -> None:
    program = (
        "import resource as r; from swarmlet.system.open_files import raise_limit;"
        "r.setrlimit(r.RLIMIT_NOFILE, (64, 128)); print(raise_limit(), *r.getrlimit(r.RLIMIT_NOFILE))"
    )
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True)
    assert done.stdout.split() == ["128", "128", "128"]


@pytest.mark.parametrize(
    ("files", "memory_gb", "most"), [(524_288, 0.5, 5000), (4096, 8, 2688), (64, 8, 270)]
)
def test_open_files_and_memory_limit_the_connections(monkeypatch, files, memory_gb, most) -> None:
    monkeypatch.setattr(resource, "getrlimit", lambda _: (files, files))
    assert most_connections(memory_gb) == most
