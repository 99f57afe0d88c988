"""Files and packages of a process are whole after a power cut in the moment of its start."""

from __future__ import annotations

import asyncio
import os
import shutil
from pathlib import Path

import pytest

from swarmlet.model.spec import File
from swarmlet.workloads.processes.python_packages import Packages
from swarmlet.workloads.processes.workdirs import WorkDirs
from tests.fakes.disks import after_power_cut, ext4
from tests.unit.workloads.processes.test_python import Brought, python, spawn

on_loop_disk = pytest.mark.skipif(
    os.geteuid() != 0 or not shutil.which("mkfs.ext4"), reason="needs root and e2fsprogs"
)


def unpack_packages(root: Path, wheels: Path) -> Path:
    packages = Packages(root, Brought(wheels))
    return Path(asyncio.run(packages.get(python("1", "one"), spawn)).packages, ".start/sitecustomize.py")


@on_loop_disk
@pytest.mark.parametrize("count", [1, 100])
def test_files_are_whole(tmp_path: Path, count: int) -> None:
    (tmp_path / "content").write_text("echo hello")
    files = {File(f"bin/{number}", "0" * 64, 10): tmp_path / "content" for number in range(count)}
    with ext4(tmp_path / "disk", "16M") as disk:
        WorkDirs(str(disk / "work")).make("w.0.1", files)
        with after_power_cut(disk) as after:
            assert [file.read_text() for file in after.glob("work/w.0.1/bin/*")] == ["echo hello"] * count


@on_loop_disk
def test_packages_are_whole(tmp_path: Path) -> None:
    with ext4(tmp_path / "disk", "16M") as disk:
        start = unpack_packages(disk / "packages", tmp_path)
        with after_power_cut(disk) as after:
            assert (after / start.relative_to(disk)).read_text() == start.read_text() != ""


def test_packages_that_an_earlier_version_lost_are_unpacked_again(tmp_path: Path) -> None:
    unpack_packages(tmp_path / "packages", tmp_path).write_text("")
    assert unpack_packages(tmp_path / "packages", tmp_path).read_text()
