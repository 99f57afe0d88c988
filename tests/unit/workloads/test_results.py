"""The store of outputs on a real disk, and the outputs that a request may name."""

from __future__ import annotations

import asyncio
import errno
import math
import os
import shutil
from pathlib import Path
from typing import Any

import msgspec
import pytest

from swarmlet.errors import SwarmletError
from swarmlet.manifests.validation import refusals
from swarmlet.model.workload_requests import SubmitRequest
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.driver_protocol import Node, Settings
from swarmlet.workloads.limits import Limits
from swarmlet.workloads.persistence.contents import Contents
from swarmlet.workloads.persistence.eviction import Room
from swarmlet.workloads.processes.workdirs import WorkDirs
from swarmlet.workloads.results import process_files
from swarmlet.workloads.results.store import Results
from swarmlet.workloads.results.tree import Tree

SAMPLE = Path(__file__).parents[2] / "released" / "results-1"
KEPT, EVICTED, UNTIL_MS = "5eeafb2a90b3b173.0.1", "5eeafb2a90b3b173.1.1", 1_798_519_732_000


def sample_in(data: Path, now_ms: int = 0) -> Results:
    shutil.copytree(SAMPLE, data / "results")
    node, contents = Node("cluster", "uid", "pi"), Contents(data / "content", lambda: None)
    work = WorkDirs(str(data / "work"))
    return Results(Settings(str(data), node), work, contents, lambda: Engine("off", node), lambda: now_ms)


def test_the_first_format_is_read_and_what_an_agent_left_unfinished_is_removed(tmp_path: Path) -> None:
    results = sample_in(tmp_path)
    shutil.copytree(SAMPLE / KEPT, tmp_path / "results" / "a.0.1.part")
    files, about = results.find(KEPT, "train")
    assert ((files / "out/score").read_text(), [*about.faults], results.used({})) == (
        "0.93\n",
        ["/never"],
        8192,
    )
    with pytest.raises(SwarmletError, match="pi deleted the outputs"):
        results.find(EVICTED, "train")
    assert sorted(path.name for path in (tmp_path / "results").iterdir()) == [KEPT, EVICTED]


async def test_outputs_are_removed_when_their_time_is_over(tmp_path: Path) -> None:
    expiring = asyncio.ensure_future(sample_in(tmp_path, UNTIL_MS - 1).run())
    async with asyncio.timeout(10):
        while (tmp_path / "results" / EVICTED).exists():
            await asyncio.sleep(0.01)
    expiring.cancel()
    await asyncio.wait([expiring])
    assert (tmp_path / "results" / KEPT / "files").is_dir()


def test_cached_files_go_before_outputs_and_outputs_stay_if_their_room_would_not_help(tmp_path: Path) -> None:
    room, cache = Room(Limits(storage_gb=20_000 / 1e9), dict), tmp_path / "content"
    room.results = sample_in(tmp_path)
    cache.mkdir()
    (cache / "unused").write_bytes(b"x" * 8192)
    room.make(cache, 10_000, ())
    assert ([*cache.iterdir()], room.results.used({})) == ([], 8192)
    with pytest.raises(SwarmletError, match="SWL-506"):
        room.make(cache, 30_000, ())
    assert room.fit(cache, 0, (), {}) == 8192
    room.make(cache, 15_000, ())
    assert room.results.used({}) == 0


def collected(directory: Path, limit: float = math.inf, *, has_room: bool = True) -> Tree:
    for path in ("task/out", "kept"):
        (directory / path).mkdir(parents=True)
    (directory / "task/out/large").write_bytes(b"x" * 100_000)
    (directory / "task/small").write_text("1")
    tree = Tree(directory / "kept", limit, lambda _size: has_room)
    process_files.collect(tree, directory / "task", ["out", "small"])
    return tree


def test_an_output_beyond_the_limit_is_left_out_whole_and_the_next_is_kept(tmp_path: Path) -> None:
    tree = collected(tmp_path, 50_000)
    assert "SWARM_MAX_STORAGE_GB" in tree.faults["/out"]
    assert [path.name for path in (tmp_path / "kept").iterdir()] == ["small"]
    assert (tmp_path / "kept/small").samefile(tmp_path / "task/small")


def test_a_file_system_without_hard_links_gets_copies_while_it_has_room(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(*_paths: object, **_options: object) -> None:
        raise OSError(errno.EPERM, "no hard links")

    monkeypatch.setattr(os, "link", refuse)
    assert collected(tmp_path / "roomy").faults == {}
    assert (tmp_path / "roomy/kept/out/large").read_bytes() == b"x" * 100_000
    assert set(collected(tmp_path / "full", has_room=False).faults.values()) == {"the node's disk was full"}


IMAGE = {"kind": "container", "image": "train"}


@pytest.mark.parametrize(
    ("fields", "fault"),
    [
        ({"outputs": ["./model.pt", "plots/"]}, ""),
        ({"outputs": ["../journal"]}, "not a file or folder inside"),
        ({"outputs": ["."]}, "not a file or folder inside"),
        ({"outputs": ["/etc/shadow"]}, "not relative"),
        ({"outputs": ["*.pt"]}, "wildcards"),
        ({"outputs": ["out", "./out/a"]}, "overlaps 'out'"),
        ({"outputs": ["data/a"], "name": "a", "volumes": [{"name": "data", "path": "/data"}]}, "a volume"),
        ({"outputs": ["a"], "mode": "service"}, "applies only to tasks"),
        ({"outputs_keep_s": 60}, "requires outputs"),
        ({**IMAGE, "outputs": ["/tmp/a", "b"]}, ""),
        ({**IMAGE, "outputs": ["/run/secrets"]}, "in memory"),
        ({**IMAGE, "outputs": ["/work/a"], "scratch": ["/work"]}, "in memory"),
        ({**IMAGE, "outputs": ["a"], "isolation": "strict"}, "only to in-memory folders"),
        (
            {**IMAGE, "outputs": ["/films/a"], "folders": [{"name": "films", "path": "/films"}]},
            "a host folder",
        ),
    ],
)
def test_outputs_that_no_node_could_keep_are_refused_before_the_task_runs(
    fields: dict[str, Any], fault: str
) -> None:
    request = msgspec.convert({"kind": "process", "command": ["train"], **fields}, SubmitRequest)
    assert [fault in refusal.detail for refusal in refusals(request)] == [True] * bool(fault)


def test_outputs_do_not_count_twice_while_their_task_has_files_after_a_restart(tmp_path: Path) -> None:
    usage = {KEPT: 8192}
    room, cache = Room(Limits(storage_gb=12_000 / 1e9), lambda: usage), tmp_path / "content"
    room.results = sample_in(tmp_path)
    cache.mkdir()
    room.make(cache, 1000, ())
    assert room.fit(cache, 12_000 - 8192, (), usage) == 0
    assert room.results.used({}) == 8192
