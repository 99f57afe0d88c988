"""Packages are unpacked once for all who use the same ones, and go when nobody does."""

from __future__ import annotations

import asyncio
import os
import subprocess
import sys
import threading
import zipfile
from pathlib import Path

import pytest

from swarmlet import _native
from swarmlet.errors import SwarmletError
from swarmlet.model.interpreter import Interpreter
from swarmlet.model.spec import File
from swarmlet.model.spec import Packages as PackagesOf
from swarmlet.model.workload import Assignment, Kind
from swarmlet.system import interpreter
from swarmlet.workloads.processes import bytecode, package_store
from swarmlet.workloads.processes.python_packages import Environment, Packages, variables_of
from swarmlet.workloads.processes.readable_paths import SYSTEM
from tests.fakes.records import spec


class Brought:
    """Has the wheel of every module that is asked for."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.asked: list[str] = []

    async def get(self, digest: str, _size: int) -> Path:
        self.asked.append(digest)
        path = self.directory / digest
        if not path.exists():  # a thread may be reading it
            with zipfile.ZipFile(path, "w") as wheel:
                wheel.writestr(f"{digest}.py", "")
        return path


def spawn(command, paths):
    readable = [*SYSTEM, sys.prefix, sys.base_prefix, *paths]
    return _native.spawn(command, {}, paths[0], readable=readable)


def python(name: str, module: str, made_for: Interpreter | None = None) -> Assignment:
    files = tuple(File("a.whl", one, 1) for one in module.split())
    made = PackagesOf(made_for or interpreter.own() or Interpreter("cp311"), files)
    return Assignment(name, "w", 0, 1, spec(kind=Kind.PYTHON, packages=(made,)))


def test_packages_are_shared_and_go_when_nobody_needs_them(tmp_path: Path) -> None:
    packages = Packages(tmp_path / "packages", Brought(tmp_path))
    first, second, other = python("1", "one"), python("2", "one"), python("3", "two")

    async def get_all() -> list[Environment]:
        return await asyncio.gather(*(packages.get(one, spawn) for one in (first, second, other)))

    # The end of the loop also ends the cleanup that  get  starts, which must not see the times set below.
    places = [environment.packages for environment in asyncio.run(get_all())]
    assert places[0] == places[1] != places[2]
    assert Path(places[0], "one.py").exists()
    for name in "123":
        packages.leave(name)
    for one in (tmp_path / "packages").iterdir():
        os.utime(one, (0, 0))
    asyncio.run(packages.sweep([other]))
    assert Path(places[2], "two.py").exists()
    assert [one.name for one in tmp_path.glob("packages/*/*.py")] == ["two.py"] * 2


def test_environments_share_their_files_and_the_last_ones_stay(tmp_path: Path) -> None:
    async def live() -> None:
        brought = Brought(tmp_path)
        packages, places = Packages(tmp_path / "packages", brought), []
        for number in range(6):
            places.append(Path((await packages.get(python("1", f"large small{number}"), spawn)).packages))
            packages.leave("1")
            os.utime(places[-1], (0, places[-1].stat().st_mtime - 10 + number))
        await packages.sweep([])
        assert [place.exists() for place in places] == [False] * 2 + [True] * 4
        assert len({(place / "large.py").stat().st_ino for place in places[2:]}) == 1
        await packages.get(python("1", "large small2"), spawn)
        assert brought.asked == ["large", *(f"small{number}" for number in range(6))]

    asyncio.run(live())


def test_a_start_does_not_wait_for_packages_that_it_does_not_need(tmp_path: Path) -> None:
    begun, go_on = threading.Event(), threading.Event()

    def held(command, paths):
        begun.set()
        go_on.wait(60)
        return spawn(command, paths)

    async def live() -> None:
        packages = Packages(tmp_path / "packages", Brought(tmp_path))
        first = asyncio.ensure_future(packages.get(python("1", "large"), held))
        await asyncio.to_thread(begun.wait, 60)
        sharing = [
            asyncio.ensure_future(packages.get(python(f"s{n}", "large more"), spawn)) for n in range(50)
        ]
        await packages.get(python("2", "small"), spawn)
        assert not any(one.done() for one in (first, *sharing))
        first.cancel()
        go_on.set()
        assert Path((await asyncio.gather(*sharing))[0].packages, "large.py").exists()

    asyncio.run(live())


def test_modules_are_compiled_past_one_that_is_faulty(tmp_path: Path) -> None:
    (tmp_path / "faulty.py").write_text("print(")
    (tmp_path / "inner").mkdir()
    (tmp_path / "inner/good.py").write_text("print('compiled')")
    bytecode.compile_modules(tmp_path, sys.executable, f"3.{sys.version_info.minor}", spawn, ())
    (tmp_path / "inner/good.py").write_text("print('the source')")
    assert subprocess.check_output([sys.executable, "-c", "import inner.good"], cwd=tmp_path) == b"compiled\n"


@pytest.mark.parametrize("script", ["exit 1", "exec yes", r"printf '\0\0\0\7cut'"])
def test_an_interpreter_that_is_none_leaves_no_bytecode(tmp_path: Path, script: str) -> None:
    (tmp_path / "module.py").touch()
    (tmp_path / "python").write_text(f"#!/bin/sh\n{script}\n")
    (tmp_path / "python").chmod(0o755)
    bytecode.compile_modules(tmp_path, str(tmp_path / "python"), "3.12", spawn, ())
    assert sorted(one.name for one in tmp_path.iterdir()) == ["module.py", "python"]


def test_packages_for_another_interpreter_are_not_taken(tmp_path: Path) -> None:
    packages = Packages(tmp_path, Brought(tmp_path))  # type: ignore[arg-type]
    with pytest.raises(SwarmletError, match="uploaded without Python packages for Python 3"):
        asyncio.run(packages.get(python("1", "one", Interpreter("cp399")), spawn))


def test_packages_stand_where_pip_would_put_them(tmp_path: Path) -> None:
    packages, lib = tmp_path / "packages", tmp_path / "lib"
    files = {
        packages / "asyncio.py": "raise SystemExit('it hides the library')",
        packages / "msgspec.py": "print('before those of the interpreter')",
        packages / "both.py": "raise SystemExit('it hides the workload')",
        packages / "more.pth": "more",
        packages / "more/by_pth.py": "print('by a .pth file')",
        lib / "both.py": "",
        lib / "sitecustomize.py": "print('its own start')",
    }
    for path, text in files.items():
        path.parent.mkdir(exist_ok=True)
        path.write_text(text)
    package_store.write_start(packages)
    own = spec(kind=Kind.PYTHON, env={"PYTHONPATH": str(lib)})
    program = [sys.executable, "-c", "import asyncio, msgspec, both, by_pth"]
    said = subprocess.check_output(program, env=variables_of(own, Environment(str(packages)), ""), text=True)
    assert said.splitlines() == ["its own start", "before those of the interpreter", "by a .pth file"]
    assert variables_of(own, Environment(), "") == {"PYTHONUNBUFFERED": "1"}
    assert variables_of(spec(), Environment(), "") == {}
