"""``SwarmCluster`` on an agent of this checkout. ``tests/fleet`` has the longer cases."""

from __future__ import annotations

import os
import platform
import subprocess
import sys
import textwrap
import zipfile
from collections.abc import Callable, Iterator
from importlib import metadata
from pathlib import Path

import pytest

from swarmlet.client.environment import installed
from tests.fakes.ports import free_port
from tests.integration.harness import World, eventually
from tests.integration.hostile import seen_off
from tests.integration.interpreters import use_open_python
from tests.integration.python.test_like_here import WITH_A_PACKAGE, write

pytestmark = [
    pytest.mark.skipif(platform.libc_ver()[0] != "glibc", reason="nodes would get a standalone Python"),
    pytest.mark.timeout(240),
]

Run = Callable[..., list[str]]


def pack_installed(name: str, folder: Path) -> None:
    """Make a wheel of an installed package."""
    package = metadata.distribution(name)
    tags = (line[5:] for line in (package.read_text("WHEEL") or "").splitlines() if line.startswith("Tag: "))
    wheel = folder / f"{name.replace('-', '_')}-{package.version}-{max(tags)}.whl"
    with zipfile.ZipFile(wheel, "w") as archive:
        for file in package.files or ():
            if not {"..", "__pycache__", "tests", "test"} & {*file.parts}:
                archive.write(file.locate(), file.as_posix())


@pytest.fixture(scope="module")
def world(tmp_path_factory: pytest.TempPathFactory) -> Iterator[World]:
    with seen_off(World(tmp_path_factory.mktemp("dask"))) as made:
        made.start_coordinator("--api", f"127.0.0.1:{free_port()}")
        use_open_python(made)
        made.device("pi", token=made.token())
        made.wait_state("pi", "ready")
        yield made


@pytest.fixture
def run(world: World, tmp_path: Path) -> Run:
    """Runs a program as an operator, with no packages to be had but the wheels in its folder."""
    name = f"user-{os.urandom(4).hex()}"
    env = os.environ | {
        "STRATOSWARM_ACCESS": world.stratoswarm_ok("users", "token", name, "--role", "operator", "--access"),
        "PIP_CONFIG_FILE": os.devnull,
        "PIP_NO_INDEX": "1",
        "PIP_FIND_LINKS": str(tmp_path),
        "XDG_CACHE_HOME": str(tmp_path / "cache"),
    }

    def run(program: str, *words: str) -> list[str]:
        (tmp_path / "main.py").write_text(textwrap.dedent(program))
        command = [sys.executable, "main.py", *words]
        done = subprocess.run(command, cwd=tmp_path, env=env, capture_output=True, text=True, check=False)
        assert (done.returncode, done.stderr) == (0, ""), done.stdout + done.stderr
        return done.stdout.splitlines()

    return run


WORK = """
import socket, sys, urllib.request
from swarmlet.dask import SwarmCluster
from prices import double

taken = socket.create_server(("127.0.0.1", 0))
ports = range(taken.getsockname()[1], taken.getsockname()[1] + 8)
cluster = SwarmCluster(1, memory="300m", ports=ports)
client = cluster.get_client()
print(client.gather(client.map(double, range(3))), cluster.scheduler_address[:6])
print(urllib.request.urlopen(cluster.dashboard_link.replace("/status", "/health")).read().decode())
cluster.scale(0)
print(client.nthreads())
for wrong in (lambda: cluster.scale(memory="lots"), lambda: cluster.adapt(minimum=3, maximum=1)):
    try:
        wrong()
    except Exception as failure:
        print(failure.code)
print(cluster.security.tls_client_key.splitlines()[2])
"""


def test_a_function_of_a_second_file_runs_and_nothing_is_left(world: World, run: Run, tmp_path: Path) -> None:
    for line in installed.pinned(["distributed"]):
        pack_installed(installed.name_of(line), tmp_path)
    (tmp_path / "prices.py").write_text("def double(price):\n    return 2 * price\n")
    *lines, key = run(WORK)
    assert lines == ["[0, 2, 4] tls://", "ok", "{}", "SWL-400", "SWL-400"]
    eventually(lambda: not world.ask("/v1/workloads")["items"], "the end of all workloads")
    files = (file for file in world.directory.rglob("*") if "packages" not in file.parts and file.is_file())
    assert [file for file in files if key.encode() in file.read_bytes()] == []


REFUSED = """
import sys
from swarmlet.client import Swarm, SwarmletError
from swarmlet.dask import SwarmCluster

for arguments in (
    {"n_workers": -1},
    {"memry": "1g"},
    {"replicas": 2},
    {"memory": "9000g"},
    {"constraints": ["name==other"]},
    {"swarm": Swarm(access=sys.argv[1])},
):
    try:
        SwarmCluster(**arguments)
    except SwarmletError as failure:
        print(failure, "next:", failure.next)
"""


def test_what_cannot_work_is_refused_before_anything_starts(world: World, run: Run) -> None:
    limited = world.stratoswarm_ok("users", "token", "bo", "--role", "operator", "--on", "team=a", "--access")
    before = len(world.ask("/v1/workloads?all=true")["items"])
    expected = (
        "SWL-400: SwarmCluster does not accept this int as n_workers",
        "memry",
        "SWL-400: SwarmCluster sets replicas automatically",
        "no node can run a worker with 9000000 MB of memory next: request fewer resources",
        "there is no node that can run this workload",
        "restricted to team=a cannot publish ports next: ask for access",
    )
    for line, words in zip(run(REFUSED, limited.strip()), expected, strict=True):
        assert words in line
    assert len(world.ask("/v1/workloads?all=true")["items"]) == before


LATE_MODULES = """
import importlib, warnings
from swarmlet.dask import SwarmCluster

warnings.filterwarnings("ignore", category=importlib.import_module("".join(["pyt", "est"])).PytestWarning)
client = SwarmCluster(1, memory="300m", dashboard=False).get_client()
print(client.submit(bool, warnings.filters).result())  # as scikit-learn's tasks carry them
with warnings.catch_warnings(record=True) as seen:
    client.submit(importlib.import_module("".join(["la", "te"])).Notice).exception()
    client.submit(int).result()
print(*(one.message for one in seen))
"""


def test_the_modules_of_warning_filters_come_along_and_a_missing_module_is_named(
    run: Run, tmp_path: Path
) -> None:
    for name in ("late", "sklearn"):
        (tmp_path / f"{name}.py").write_text("class Notice(Warning): pass")
    for line in installed.pinned(["distributed"]):
        pack_installed(installed.name_of(line), tmp_path)
    worked, warning = run(LATE_MODULES)
    assert (worked, "the nodes do not have the module late" in warning) == ("True", True)


FROM_A_NOTEBOOK = """
import dask.bag, fsspec, glob, os, pathlib, sys
from swarmlet.dask import SwarmCluster
sys.path.append(os.path.abspath("src"))
import climate

os.chdir("notebooks")
client = SwarmCluster(1, memory="300m", dashboard=False, files=["../data"], outputs="../out").get_client()
print(client.submit(lambda: (climate.tables(), glob.glob("../data/*"))).result())
pathlib.Path("../data/t.csv").write_text("2")
print(client.submit(lambda: open("../data/t.csv").read()).result())
for file in fsspec.open_files("../data/*.csv"):
    print(client.submit(lambda one: one.open().read(), file).result())
numbers = dask.bag.from_sequence("ab", npartitions=2)
for step in (str.upper, str):
    numbers.map(step).to_textfiles("../out/*.txt")
def append(file):
    with file as opened:
        opened.write(b"c")
client.submit(append, fsspec.open("../out/1.txt", "ab")).result()
print(sorted(one.read_text() for one in pathlib.Path("../out").iterdir()))
"""


def test_tasks_read_the_project_as_it_is_now_and_write_its_outputs(run: Run, tmp_path: Path) -> None:
    write(tmp_path, WITH_A_PACKAGE | {"notebooks/empty": ""})
    for line in installed.pinned(["distributed"]):
        pack_installed(installed.name_of(line), tmp_path)
    assert run(FROM_A_NOTEBOOK) == ["(['t.csv'], ['../data/t.csv'])", "2", "b'2'", "['a', 'bc']"]


DIFFERENCES = """
import os, pathlib, time
from os import environ
from swarmlet.dask import SwarmCluster
import prices

os.environ.update(TZ="Asia/Tokyo", SCALE="10")
client = SwarmCluster(1, memory="300m", dashboard=False).get_client()
print(*client.submit(lambda: (time.localtime(0).tm_hour, "SCALE" in [*environ], prices.TAX)).result())
print(*client.submit(lambda: pathlib.Path("out.csv").touch()).exception().__notes__)
print(client.submit(lambda: os.getenv("SCALE")).exception())
prices.TAX = 20
try:
    client.submit(int)
except Exception as failure:
    print(failure)
"""


def test_tasks_have_the_time_zone_and_other_differences_raise(run: Run, tmp_path: Path) -> None:
    write(tmp_path, {"prices.py": "TAX = 7"})
    for line in installed.pinned(["distributed"]):
        pack_installed(installed.name_of(line), tmp_path)
    same, written, variable, value = run(DIFFERENCES)
    assert (same, "outputs=" in written) == ("9 False 7", True)
    assert ("variable SCALE" in variable, "another value for prices.TAX" in value) == (True, True)


LOSING_THE_SCHEDULER = """
import logging, os, sys, time
from swarmlet.client import Swarm
from swarmlet.dask import SwarmCluster
from swarmlet.model.requests import AvailabilityRequest

logging.disable()
cluster, api = SwarmCluster(0, memory="300m", dashboard=False), Swarm().api
def scheduler():
    return api.workloads.get(f"{cluster.name}-scheduler-0")
print(*scheduler().spec.constraints)
if sys.argv[1] == "drained":
    api.nodes.set_availability("drained", AvailabilityRequest(availability="draining"))
else:
    os.kill(int(sys.argv[2]), 9)
until = time.monotonic() + 60
while not any(one.node == "pi" and one.state == "running" for one in scheduler().assignments):
    assert time.monotonic() < until, scheduler()
    time.sleep(0.5)
cluster.scale(1)
print(cluster.get_client().submit(abs, -3).result())
"""


@pytest.mark.parametrize("node", ["drained", "killed"])
def test_the_scheduler_starts_on_the_coordinators_machine_and_moves_when_that_node_is_lost(
    world: World, run: Run, tmp_path: Path, node: str
) -> None:
    for line in installed.pinned(["distributed"]):
        pack_installed(installed.name_of(line), tmp_path)
    agent = world.device(node, token=world.token())  # all are local, and the first by name is chosen
    world.wait_state(node, "ready")
    assert run(LOSING_THE_SCHEDULER, node, str(agent.process.pid)) == [f"name=={node}", "3"]
