"""Workloads read what belongs to everybody, what their owner lends, and nothing else."""

from __future__ import annotations

import asyncio
import os
from pathlib import Path

import pytest

from swarmlet.model.workload import Resources
from swarmlet.workloads.driver_protocol import Job, Node
from swarmlet.workloads.limits import Limits
from swarmlet.workloads.logs.output import LogBuffers
from swarmlet.workloads.persistence.contents import Contents
from swarmlet.workloads.processes import readable_paths
from swarmlet.workloads.processes.driver import ProcessDriver, ProcessRun
from swarmlet.workloads.processes.readable_paths import LOOK_S, Readable, without
from swarmlet.workloads.processes.workdirs import WorkDirs
from swarmlet.workloads.programs import is_within
from tests.unit.workloads.processes.test_protected_files import make
from tests.unit.workloads.samples import assignment


@pytest.fixture
def system(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A machine whose system is one directory ``opt``, where people put things of their own."""
    place = make(tmp_path / "opt", "tool/bin/tool", "vendor/file")
    monkeypatch.setattr(os, "geteuid", lambda: 0)  # the files of a system belong to no ordinary agent's user
    monkeypatch.setattr(readable_paths, "SYSTEM", (str(place), str(tmp_path / "missing")))
    monkeypatch.setattr(readable_paths, "_MIXED", (str(place),))
    monkeypatch.setattr(readable_paths, "_LINKED", (str(place),))
    return place


class Clock:
    now = 0.0

    def __call__(self) -> float:
        return self.now


def test_a_closed_place_is_left_out_by_naming_the_rest(tmp_path: Path) -> None:
    make(tmp_path, "a/b/closed/file", "a/b/beside", "a/c/file", "d")
    (tmp_path / "a" / "link").symlink_to("b/closed")
    closed = {f"{tmp_path}/a/b/closed"}
    assert set(without(str(tmp_path), closed)) == {f"{tmp_path}/{one}" for one in ("a/b/beside", "a/c", "d")}
    assert list(without(f"{tmp_path}/a/c", closed)) == [f"{tmp_path}/a/c"]
    for inside in ("a/b/closed", "a/b/closed/file", "a/link", "a/link/file", "missing"):
        assert list(without(f"{tmp_path}/{inside}", closed)) == []
    assert list(without("/", ())) == []


def test_data_directories_are_closed_wherever_they_lie_in_what_is_open(system: Path, tmp_path: Path) -> None:
    lent = make(tmp_path / "home", "garden/script.py", "strato/cluster.db", "data/work/w/file", "token")
    make(system, "company/cluster/cluster.db", "company/app/file")
    reads = Readable(f"{lent}/data", [str(lent)], [f"{lent}/token"], Clock()).paths_for(["x"], "")
    assert {f"{lent}/garden", f"{system}/tool", f"{system}/company/app"} <= set(reads)
    for closed in (lent / "strato", lent / "data" / "work", lent / "token", system / "company" / "cluster"):
        assert not is_within(str(closed), reads)


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give a file to another user")
def test_what_the_agents_own_user_has_among_the_systems_is_no_part_of_it(
    system: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    owned = make(system / "ada", "diary", "bin/tool")
    os.chown(owned, 1000, 1000)
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    reads = Readable("/nowhere", (), (), Clock())
    assert not is_within(str(owned), reads.paths_for(["x"], ""))
    assert is_within(f"{system}/tool", reads.paths_for(["x"], ""))
    of_its_own = reads.paths_for([f"{owned}/bin/tool"], "")
    assert is_within(f"{owned}/bin/tool", of_its_own)
    assert not is_within(f"{owned}/diary", of_its_own)


def test_programs_that_links_of_the_system_lead_to_are_open(system: Path, tmp_path: Path) -> None:
    elsewhere = make(tmp_path / "disk" / "conda", "bin/conda", "lib/x", "notes")
    (system / "conda").symlink_to(elsewhere)
    reads = Readable("/nowhere", (), (), Clock()).paths_for(["x"], "")
    assert is_within(f"{elsewhere}/lib/x", reads)
    assert not is_within(f"{elsewhere}/notes", reads)


def test_the_machine_is_looked_at_again_after_a_while_and_when_a_secret_appears(
    system: Path, tmp_path: Path
) -> None:
    clock, token = Clock(), system / "token"
    reads = Readable("/nowhere", (), [str(token)], clock)
    assert is_within(str(token), reads.paths_for(["x"], ""))
    token.touch()
    assert not is_within(str(token), reads.paths_for(["x"], ""))
    make(system, "vendor/cluster.db")
    clock.now = LOOK_S
    assert not is_within(f"{system}/vendor", reads.paths_for(["x"], ""))


def test_a_workload_of_the_same_user_cannot_read_the_agents_token_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(os, "geteuid", lambda: 1000)  # as an agent that is not root: no user of its own
    data, lent = tmp_path / "data", tmp_path / "etc"
    lent.mkdir()
    (lent / "token").write_text("secret")
    (lent / "beside").write_text("lent by its owner")
    reads = Readable(str(data), [str(lent)], ("etc/token", "-"), Clock())
    driver = ProcessDriver(
        WorkDirs(str(data / "work")),
        reads,
        Node("c" * 32, "uid-n", "n"),
        Limits(),
        Contents(data / "content", lambda: None),
    )

    async def said() -> str:
        job = Job(assignment(command=("/bin/sh", "-c", f"cat {lent}/token; cat {lent}/beside")), Resources())
        buffer = LogBuffers().open("w.0.1")
        await driver.prepare(job)
        run = await driver.start(job, buffer)
        assert isinstance(run, ProcessRun)
        await run.wait()
        if run.process.applied["files"] == "unenforced":
            pytest.skip("this kernel keeps no file from a process of the same user")
        return buffer.data().decode()

    output = asyncio.run(said())
    assert "lent by its owner" in output
    assert "secret" not in output
