"""Flushing many files waits only for their own disk."""

from __future__ import annotations

import shutil
import subprocess
import sys

import pytest


@pytest.mark.skipif(not shutil.which("strace"), reason="it needs strace")
@pytest.mark.parametrize(("before", "call"), [("pass", "syncfs"), ("sys.modules['ctypes'] = None", "sync")])
def test_only_a_python_without_ctypes_flushes_all_disks(tmp_path, before, call) -> None:
    for number in range(100):
        (tmp_path / str(number)).touch()
    code = f"import sys; {before}; from swarmlet.system.private_files import *; sync_tree(sys.argv[1])"
    trace = ["strace", "-qq", "--trace=sync,syncfs,fsync", "--inject=sync,syncfs:retval=0"]
    done = subprocess.run([*trace, sys.executable, "-c", code, tmp_path], capture_output=True, check=True)
    assert [line.partition("(")[0] for line in done.stderr.decode().splitlines()] == [call]
