"""Without control groups, as in a container, the agent keeps processes within their memory."""

from __future__ import annotations

import asyncio
import subprocess
import sys
from pathlib import Path

import pytest

from swarmlet import _native
from swarmlet.model.workload import Assignment, Resources
from swarmlet.workloads.limits import Limits
from swarmlet.workloads.usage import memory_use
from tests.integration.workload_node import workload_node
from tests.unit.workloads.samples import assignment

PYTHON = "/usr/bin/python3"
pytestmark = [
    pytest.mark.timeout(90),
    pytest.mark.skipif(not Path(PYTHON).exists(), reason="no interpreter that every user may run"),
]
TAKE = "taken = b'x' * 60_000_000"
HOLD = "print('holds', flush=True); time.sleep(80)"


@pytest.fixture
def no_groups(monkeypatch: pytest.MonkeyPatch) -> None:
    spawn = _native.spawn
    monkeypatch.setattr(_native, "spawn", lambda *words, **more: spawn(*words, **{**more, "cgroup": None}))


def program(number: int, code: str, memory_mb: int | None = None) -> Assignment:
    command, asked = (PYTHON, "-c", f"import os, time; {code}"), Resources(memory_mb=memory_mb)
    return assignment(f"w.{number}.1", replica=number, command=command, resources=asked)


@pytest.mark.usefixtures("no_groups")
def test_two_processes_do_not_use_more_together_than_the_node_lends(tmp_path: Path) -> None:
    async def act() -> None:
        async with workload_node(tmp_path / "data", engine="off", limits=Limits(memory_mb=100)) as node:
            first, second = program(0, f"{TAKE}; {HOLD}", 80), program(1, f"{TAKE}; {HOLD}")
            await node.run(first, second)
            await node.until(lambda: "out of memory" in str(node.seen("w.1.1")), "both went on")
            assert "allows 100 MB (SWARM_MAX_MEMORY_MB)" in str(node.seen("w.1.1"))
            assert await node.until_said("holds") == "holds\n"

    asyncio.run(act())


@pytest.mark.usefixtures("no_groups")
def test_a_child_in_a_session_of_its_own_counts_for_its_workload(tmp_path: Path) -> None:
    async def act() -> None:
        async with workload_node(tmp_path / "data", engine="off") as node:
            await node.run(program(0, f"os.fork() or os.setsid(); {TAKE}; {HOLD}", 100))
            await node.until(lambda: "requested only 100 MB" in str(node.seen()), "it went on")

    asyncio.run(act())


@pytest.mark.parametrize("may_trace", [True, False])
def test_pages_that_forked_processes_share_count_once(
    may_trace: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    if not may_trace:
        read = memory_use.read_text
        monkeypatch.setattr(memory_use, "read_text", lambda path: "" if "smaps" in path else read(path))
    code = f"import os; {TAKE}; os.fork() and os.fork(); os.write(1, b'.'); os.read(0, 1)"
    with subprocess.Popen(
        [sys.executable, "-c", code], stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True
    ) as family:
        assert family.stdout is not None
        assert family.stdout.read(3) == b"..."
        assert memory_use.megabytes({"w": family.pid})["w"] > 180
        assert 59 < memory_use.megabytes({"w": family.pid}, exact=True)["w"] < 100


def test_files_without_a_name_count_as_memory_or_as_disk(tmp_path: Path) -> None:
    files = f"a, b = open(os.memfd_create('a'), 'wb'), tempfile.TemporaryFile(dir='{tmp_path}')"
    fill = "[file.write(bytes(10**6)) for file in [a] * 60 + [b] * 5]"
    code = f"import os, tempfile; {files}; {fill}; os.write(1, b'.'); os.read(0, 1)"
    with subprocess.Popen(
        [sys.executable, "-c", code], stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True
    ) as holder:
        assert holder.stdout is not None
        assert holder.stdout.read(1) == b"."
        assert 60 < memory_use.megabytes({"w": holder.pid}, exact=True)["w"] < 100
        assert 4e6 < memory_use.unnamed_bytes({"w": holder.pid}, tmp_path.stat().st_dev)["w"] < 6e6
