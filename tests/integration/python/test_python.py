"""Python runs on the interpreter of a node's agent, with packages that pip chose on the admin's machine."""

from __future__ import annotations

import os
import threading
import zipfile
from collections.abc import Iterator
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from swarmlet.client.deploy import pip
from swarmlet.model.interpreter import Interpreter
from swarmlet.system import interpreter
from tests.fakes.ports import free_port
from tests.integration.deploy.test_cut_files import cutting
from tests.integration.harness import World, eventually
from tests.integration.interpreters import use_open_python

pytestmark = pytest.mark.timeout(180)

SCRIPT = """
import sys
import native, plain
print(plain.WORDS, native.WORDS, sys.argv[1:], sys.executable)
"""


def make_wheel(folder: Path, name: str, tag: str, needs: str = "", version: str = "1.0") -> None:
    """Make the wheel of a package with one module."""
    info = f"{name}-{version}.dist-info"
    needed = f"Requires-Dist: {needs}\n" if needs else ""
    with zipfile.ZipFile(folder / f"{name}-{version}-{tag}.whl", "w") as wheel:
        wheel.writestr(f"{name}.py", f"WORDS = {f'{name} {version}'!r}\n")
        wheel.writestr(
            f"{info}/METADATA", f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n{needed}"
        )
        wheel.writestr(f"{info}/WHEEL", f"Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: {tag}\n")
        wheel.writestr(f"{info}/RECORD", "")


@pytest.fixture
def index(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return the only place where pip looks for packages."""
    folder = tmp_path / "index"
    folder.mkdir()
    settings = {"PIP_CONFIG_FILE": os.devnull, "PIP_NO_INDEX": "1", "PIP_FIND_LINKS": str(folder)}
    for name, value in settings.items():
        monkeypatch.setenv(name, value)
    return folder


@pytest.fixture
def python(world: World) -> str:
    """Have agents run on an interpreter that workloads may run too, who are other users; return it."""
    return use_open_python(world)


def test_a_script_finds_the_packages_that_it_requires(
    world: World, tmp_path: Path, index: Path, python: str
) -> None:
    mine = interpreter.own()
    assert mine is not None
    make_wheel(index, "plain", "py3-none-any", needs="native")
    make_wheel(index, "native", f"{mine.abi}-{mine.abi}-{mine.platform}")
    make_wheel(index, "native", f"{mine.abi}-{mine.abi}-manylinux_2_17_s390x", version="2.0")
    world.start_coordinator()
    world.device("pi-1", token=world.token())
    world.wait_state("pi-1", "ready")
    script = tmp_path / "sensor.py"
    script.write_text(SCRIPT)
    given = ("--python", str(script), "--requirements", "plain==1.0")
    world.stratoswarm_ok("run", "--name", "sensor", "--wait", *given, "--", "--fast", "7")
    assert world.stratoswarm_ok("logs", "sensor").strip() == f"plain 1.0 native 1.0 ['--fast', '7'] {python}"
    (packages,) = (one.parent for one in world.directory.glob("pi-1/packages/*/.start"))
    assert {one.name.split(".")[0] for one in packages.glob("__pycache__/*.pyc")} == {"plain", "native"}

    # What cannot be had is told with the nodes that lack it, and nothing is started.
    for asked, told in (("nope", "there is no wheel of nope"), ("native==2.0", "only of the versions 1.0")):
        refused = world.stratoswarm("run", "--python", str(script), "--requirements", asked)
        assert (refused.returncode, told in refused.stderr, "(pi-1)" in refused.stderr) == (2, True, True)
    assert [one["name"] for one in world.view("ps", "--all")["items"]] == ["sensor"]


def test_a_folder_runs_by_its_main_and_what_is_wrong_in_it_is_told(
    world: World, tmp_path: Path, python: str
) -> None:
    world.start_coordinator()
    world.device("pi-1", token=world.token())
    world.wait_state("pi-1", "ready")
    folder = tmp_path / "climate"
    folder.mkdir()
    (folder / "words.txt").write_text("warm and dry")
    refused = world.stratoswarm("run", "--python", str(folder))
    assert (refused.returncode, "has no __main__.py" in refused.stderr) == (2, True)

    (folder / "__main__.py").write_text("print(open('words.txt').read())")
    world.stratoswarm_ok("run", "--name", "climate", "--wait", "--python", str(folder))
    assert world.stratoswarm_ok("logs", "climate") == "warm and dry\n"

    (folder / "__main__.py").write_text("print(")
    done = world.stratoswarm("run", "--name", "broken", "--wait", "--python", str(folder))
    assert (done.returncode, "exit code 1" in done.stderr) == (1, True)
    assert "SyntaxError" in world.stratoswarm_ok("logs", "broken")


@pytest.mark.skipif(not interpreter.closed_at(), reason="every user may run this interpreter")
def test_a_node_whose_workloads_cannot_use_its_python_gets_none_and_says_why(
    world: World, tmp_path: Path
) -> None:
    world.start_coordinator()
    world.device("pi-1", token=world.token())
    world.wait_state("pi-1", "ready")
    script = tmp_path / "hello.py"
    script.write_text("print('hello')")
    world.stratoswarm("run", "--name", "hello", "--python", str(script))
    why = world.stratoswarm("why", "hello")
    for told in (why.stdout + why.stderr, world.stratoswarm_ok("nodes", "inspect", "pi-1")):
        assert "is not accessible to every user" in told
        assert "start the node's agent with a Python that every user can read" in told
    assert world.view("nodes", "inspect", "pi-1")["profile"]["python"] is None


DEPLOYED = """
workloads:
  climate:
    kind: python
    mode: batch
    source: ./climate
    requirements: needs.txt
  other: {{kind: python, mode: batch, source: ./climate, requirements: [{other}]}}
"""


def test_a_deploy_file_brings_programs_with_what_they_require(
    world: World, tmp_path: Path, index: Path, python: str
) -> None:
    make_wheel(index, "plain", "py3-none-any")
    (tmp_path / "climate").mkdir()
    (tmp_path / "climate" / "__main__.py").write_text("import plain; print(plain.WORDS)")
    (tmp_path / "needs.txt").write_text("plain\n")
    file = tmp_path / "garden.yaml"
    world.start_coordinator()
    file.write_text(DEPLOYED.format(other="nope"))
    refused = world.stratoswarm("deploy", str(file))
    assert (refused.returncode, "there is no node yet that can run this workload" in refused.stderr) == (
        2,
        True,
    )

    world.device("pi-1", token=world.token())
    world.wait_state("pi-1", "ready")
    refused = world.stratoswarm("deploy", str(file))
    said = "garden.yaml:8 workloads.other.requirements: there is no wheel of nope for Python"
    assert (refused.returncode, said in refused.stderr) == (2, True)
    assert world.view("ps", "--all")["items"] == []

    file.write_text(DEPLOYED.format(other="plain==1.0"))
    planned = world.view("deploy", "--dry-run", str(file))
    assert [one["change"] for one in planned["items"]] == ["create", "create"]
    world.stratoswarm_ok("deploy", str(file))
    assert world.stratoswarm_ok("logs", "climate") == world.stratoswarm_ok("logs", "other") == "plain 1.0\n"
    again = world.view("deploy", str(file))
    assert [one["change"] for one in again["items"]] == ["unchanged", "unchanged"]


def test_packages_are_those_of_the_other_machine_and_its_version(index: Path, tmp_path: Path) -> None:
    there = Interpreter("cp313", "musllinux_1_2_armv7l")
    make_wheel(index, "plain", "py3-none-any", needs='small; platform_machine == "armv7l"')
    make_wheel(index, "small", "py3-none-any", needs='recent; python_version >= "3.13"')
    make_wheel(index, "recent", "cp313-cp313-musllinux_1_1_armv7l")
    make_wheel(index, "recent", "cp313-cp313-manylinux_2_17_armv7l", version="2.0")
    into = tmp_path / "into"
    into.mkdir()
    assert not pip.download(pip.Target(there), ["plain"], tmp_path, into)
    assert sorted(one.name for one in into.iterdir()) == [
        "plain-1.0-py3-none-any.whl",
        "recent-1.0-cp313-cp313-musllinux_1_1_armv7l.whl",
        "small-1.0-py3-none-any.whl",
    ]


class _Quiet(SimpleHTTPRequestHandler):
    def log_message(self, format: str, *args: object) -> None:  # noqa: A002 - the name it has there
        """Say nothing."""


@pytest.fixture
def indexes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """Serve a folder with ``pypi`` and ``piwheels``, the only two indexes that there are."""
    served = tmp_path / "served"
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(_Quiet, directory=str(served))) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        base = f"http://127.0.0.1:{server.server_address[1]}"
        monkeypatch.setenv("PIP_CONFIG_FILE", os.devnull)
        monkeypatch.setenv("PIP_INDEX_URL", f"{base}/pypi")
        monkeypatch.delenv("PIP_EXTRA_INDEX_URL", raising=False)
        monkeypatch.setattr(pip, "PIWHEELS", f"{base}/piwheels")
        yield served
        server.shutdown()


@pytest.mark.parametrize("machine", ["armv7l", "armv6l"])
def test_small_raspberry_pis_get_what_their_own_index_has(
    indexes: Path, tmp_path: Path, machine: str
) -> None:
    for place, name, tag in (
        ("pypi", "native", "cp311-cp311-manylinux_2_17_x86_64"),
        ("pypi", "plain", "py3-none-any"),
        ("piwheels", "native", f"cp311-cp311-linux_{machine}"),
    ):
        (indexes / place / name).mkdir(parents=True)
        make_wheel(indexes / place / name, name, tag)
    into = tmp_path / "into"
    into.mkdir()
    there = Interpreter("cp311", f"manylinux_2_36_{machine}")
    assert not pip.download(pip.Target(there), ["plain", "native"], tmp_path, into)
    wheels = [f"native-1.0-cp311-cp311-linux_{machine}.whl", "plain-1.0-py3-none-any.whl"]
    assert sorted(one.name for one in into.iterdir()) == wheels
    other = Interpreter("cp311", "manylinux_2_36_ppc64le")
    assert pip.download(pip.Target(other), ["native"], tmp_path, into).text == "there is no wheel of native"


@pytest.mark.timeout(300)
def test_a_script_runs_with_its_packages_over_a_line_that_is_cut_ten_times(
    world: World, tmp_path: Path, index: Path, python: str
) -> None:
    make_wheel(index, "native", "py3-none-any")
    make_wheel(index, "plain", "py3-none-any", needs="native")
    with zipfile.ZipFile(index / "plain-1.0-py3-none-any.whl", "a") as wheel:
        wheel.writestr("plain_data/big", os.urandom(12_000_000))
    script = tmp_path / "climate.py"
    script.write_text(SCRIPT)
    world.port = free_port()
    with cutting(world.port, cuts=10) as line:
        world.start_coordinator("--advertise", f"127.0.0.1:{line.port}")
        world.device("pi-1", token=world.token())
        world.wait_state("pi-1", "ready")
        run = ("run", "-d", "--name", "climate", "--python", str(script), "--requirements", "plain")
        world.stratoswarm_ok(*run, "--", "--fast")
        eventually(lambda: world.workload("climate").get("state") == "succeeded", "its end", 200)
        assert line.cuts == 0
        told = eventually(lambda: world.stratoswarm("logs", "climate").stdout, "what it wrote")
        assert told.startswith("plain 1.0 native 1.0 ['--fast']")
