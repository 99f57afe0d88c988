"""Programs give the same output on the nodes as with ``ProcessPoolExecutor``, and get the user's packages."""

# ruff: noqa: F811
from __future__ import annotations

import hashlib
import os
import re
import shutil
import subprocess
import sys
import sysconfig
import unittest
import zipfile
from pathlib import Path

import cloudpickle
import pytest

from swarmlet.system import interpreter
from tests.integration.harness import World
from tests.integration.python.test_python import index  # noqa: F401 - a fixture
from tests.integration.python.two_nodes import ROOT, access, swarm, world  # noqa: F401 - fixtures

pytestmark = [pytest.mark.timeout(240), pytest.mark.usefixtures("swarm")]

CORPUS = ROOT / "tests/fixtures/like_here"
UV = str(Path(sys.executable).with_name("uv"))
NATIVE = "{0.abi}-{0.abi}-{0.platform}".format(interpreter.own())
BUILT = '[build-system]\nrequires = ["uv_build"]\nbuild-backend = "uv_build"\n'


def run(folder: Path, way: str, python: str | Path = sys.executable) -> subprocess.CompletedProcess[str]:
    path = f"{CORPUS}:{ROOT}:{sysconfig.get_path('purelib')}"
    env = {**os.environ, "PYTHONPATH": path, "PYTHONDONTWRITEBYTECODE": "1", "WAY": way, "UV": UV}
    return subprocess.run(
        [python, "main.py"], cwd=folder, env=env, capture_output=True, text=True, timeout=120, check=False
    )


def same_output(folder: Path, python: str | Path = sys.executable) -> str:
    here, there = run(folder, "here", python), run(folder, "nodes", python)
    assert (here.returncode, bool(here.stdout)) == (0, True), here.stderr
    assert (there.returncode, there.stdout) == (0, here.stdout), there.stderr
    assert re.findall("logged: .*", there.stderr) == re.findall("logged: .*", here.stderr)
    assert "will not have" not in there.stderr
    return there.stdout


def write(folder: Path, files: dict[str, str]) -> None:
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)


def wheel(
    folder: Path, name: str, who: str, version: str = "1.0", tag: str = "py3-none-any", *, more: str = ""
) -> Path:
    folder.mkdir(parents=True, exist_ok=True)
    info = f"{name}-{version}.dist-info"
    files = {
        f"{name}/__init__.py": f"WHO = {who!r}\n",
        f"{info}/METADATA": f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n{more}",
        f"{info}/WHEEL": f"Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: {tag}\n",
    }
    with zipfile.ZipFile(path := folder / f"{name}-{version}-{tag}.whl", "w") as archive:
        for file, text in {**files, f"{info}/RECORD": "".join(f"{one},,\n" for one in files)}.items():
            archive.writestr(file, text)
    return path


def uv(folder: Path, *words: str | Path) -> None:
    env = {
        **os.environ,
        "UV_OFFLINE": "1",
        "UV_PYTHON": sys.executable,
        "UV_NO_CONFIG": "",
        "VIRTUAL_ENV": "",
    }
    env = {name: value for name, value in env.items() if value}
    done = subprocess.run([UV, *words], cwd=folder, env=env, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr


def installed(folder: Path, *words: str | Path) -> Path:
    uv(folder, "venv", "--allow-existing")
    uv(folder, "pip", "install", "--no-index", "--python", ".venv", *words)
    return folder / ".venv/bin/python"


def asking(*modules: str) -> str:
    answers = ", ".join(f"({name}.WHO, version({name!r}))" for name in modules)
    return (
        f"import {', '.join(modules)}\nfrom importlib.metadata import version\nfrom ways import mapped\n"
        f"def ask(_):\n    return [{answers}]\nprint(mapped(ask, [0]))\n"
    )


@pytest.mark.parametrize("name", sorted(path.parent.name for path in CORPUS.glob("*/main.py")))
def test_a_program_prints_the_same(name: str, tmp_path: Path) -> None:
    same_output(
        shutil.copytree(CORPUS / name, tmp_path / name),
    )


def test_the_executor_passes_the_tests_of_cpython(swarm) -> None:
    theirs = pytest.importorskip("test.test_concurrent_futures.executor")
    cloudpickle.register_pickle_by_value(theirs)  # nodes may lack the package test

    class Tests(theirs.ExecutorTest, unittest.TestCase):
        worker_count, executor_type = 5, staticmethod(lambda max_workers: swarm.executor(workers=max_workers))

        def setUp(self) -> None:
            self.executor = self.enterContext(swarm.executor(self.worker_count))

        #: It gives the workers a second to start, and waits for six.
        test_map_timeout = None

        def test_max_workers_negative(self) -> None:
            """CPython's test expects its own message, and our argument is called ``workers``."""
            for number in (0, -1):
                with pytest.raises(ValueError, match="workers"):
                    self.executor_type(number)

    result = unittest.TestResult()
    unittest.defaultTestLoader.loadTestsFromTestCase(Tests).run(result)
    assert (result.failures, result.errors, result.testsRun > 5) == ([], [], True)


def test_installed_packages_run_though_the_index_has_others_of_their_names(
    tmp_path: Path, index: Path
) -> None:
    own = tmp_path / "company"
    for name, version, tag in (("pure", "1.0+corp1", "py3-none-any"), ("native", "1.0", NATIVE)):
        wheel(own, name, "the company", version, tag, more="Requires-Dist: below\n")
        wheel(index, name, "a stranger", "1.0", tag)
    wheel(own, "below", "the company")
    wheel(index, "below", "a stranger", "99.0")
    shutil.copy(wheel(index, "edited", "as published", tag=NATIVE), own)
    python = installed(tmp_path, "-f", own, "--link-mode=copy", "pure", "native", "edited")
    write(tmp_path, {"main.py": asking("pure", "native", "below", "edited")})
    assert "as published" in same_output(tmp_path, python)
    next(tmp_path.glob(".venv/lib/*/*/edited/__init__.py")).write_text("WHO = 'patched'")
    assert "patched" in same_output(tmp_path, python)


GROWING = """
from swarmlet.client import Swarm
def ask(name):
    import subprocess, sys
    from importlib.metadata import version
    child = subprocess.check_output([sys.executable, "-c", f"import {name}; print({name}.WHO)"], text=True)
    return __import__(name).WHO, child.strip(), version(name)
with Swarm() as swarm:
    names, before = [], {one.name for one in swarm.workloads()}
    for name in ("first", "optional", "pure", "native"):
        names.append(name)
        answers = [*swarm.map(ask, [name, "first"], requirements=names, workers=1)]
        print(*answers[0], answers[1][0], len({one.name for one in swarm.workloads()} - before))
"""


def test_idle_workers_get_a_further_pure_package_as_new_ones_would(tmp_path: Path, index: Path) -> None:
    for name, more in (("first", ""), ("optional", ""), ("pure", "Requires-Dist: below\n"), ("below", "")):
        wheel(tmp_path / "own", name, "own", more=more)
    wheel(index, "native", "compiled", tag=NATIVE)
    python = installed(
        tmp_path,
        "-f",
        tmp_path / "own",
        "-f",
        index,
        "--link-mode=copy",
        "first",
        "optional",
        "pure",
        "native",
    )
    sites = next(tmp_path.glob(".venv/lib/*/*"))
    (sites / "first/__init__.py").write_text(
        "try: from optional import WHO\nexcept ImportError: WHO = 'alone'"
    )
    (sites / "pure/__init__.py").write_text("from below import WHO")
    for name in ("first", "optional"):  # files that are no modules, as after an install with --target
        write(sites, {f"bin/{name}": "", "LICENSE": ""})
        with (sites / f"{name}-1.0.dist-info/RECORD").open("a") as record:
            record.write(f"bin/{name},,\nLICENSE,,\n")
    write(tmp_path, {"main.py": GROWING})
    done = run(tmp_path, "nodes", python)
    assert done.stdout.splitlines() == [
        "alone alone 1.0 alone 1",
        "own own 1.0 own 1",
        "own own 1.0 own 1",
        "compiled compiled 1.0 own 2",
    ], done.stderr


CHANGING = """
import importlib, pathlib, subprocess, sys, types
import acme, own
from swarmlet.client import Swarm
def ask(_):
    return acme.WHO, own.who()
def install(folder):
    words = ["pip", "install", "-q", "--reinstall", "--no-index", "--link-mode=copy", "-f", folder, "acme"]
    subprocess.run([{uv!r}, *words, "--python", sys.executable], check=True)
def edit(file, text):
    pathlib.Path(file).write_text(text)
sys.modules["IPython.extensions.autoreload"] = types.ModuleType("autoreload")
with Swarm() as swarm, swarm.executor(1) as pool:
    by_hand = lambda: edit(acme.__file__, "WHO = 4")
    for change in (int, lambda: install("again"), lambda: install("newer"), by_hand):
        change()
        importlib.reload(acme)
        assert ask(0) == pool.submit(ask, 0).result() == next(swarm.map(ask, [0], workers=2))
        print(acme.WHO)
    edit("own.py", "def who(): return 'patched'")
    exec(open("own.py").read(), patched := {{}})
    own.who.__code__ = patched["who"].__code__
    print(pool.submit(ask, 0).result()[1])
"""


def test_packages_and_modules_that_change_while_a_program_runs_change_on_the_nodes(tmp_path: Path) -> None:
    wheel(tmp_path / "again", "acme", "same version")
    wheel(tmp_path / "newer", "acme", "newer", "2.0")
    first = tmp_path / "first"
    python = installed(
        tmp_path, "--link-mode=copy", wheel(first, "acme", ""), wheel(first, "spare", "undeclared")
    )
    next(tmp_path.glob(".venv/lib/*/*/acme/__init__.py")).write_text("import spare\nWHO = spare.WHO")
    write(tmp_path, {"main.py": CHANGING.format(uv=UV), "own.py": "def who(): return 1"})
    done = run(tmp_path, "nodes", python)
    assert done.stdout.splitlines() == ["undeclared", "same version", "newer", "4", "patched"], done.stderr


def test_a_fork_for_another_machine_is_refused_by_name(tmp_path: Path, index: Path) -> None:
    sites = installed(tmp_path, wheel(tmp_path / "fork", "fast", "the fork", tag=NATIVE)).parents[1]
    (tags,) = sites.glob("lib/*/*/fast-1.0.dist-info/WHEEL")
    tags.write_text(tags.read_text().replace(NATIVE, "cp311-abi3-macosx_11_0_arm64"))
    wheel(index, "fast", "a stranger", tag=NATIVE)
    write(tmp_path, {"main.py": asking("fast")})
    done = run(tmp_path, "nodes", sites / "bin/python")
    assert (
        done.stdout,
        "SWL-406: the local installation of fast 1.0 differs from the release in" in done.stderr,
    ) == ("", True)


def compiled_only(folder: Path, who: str, tag: str, more: str = "") -> Path:
    """Return a wheel of ``fast`` whose answer is in a file that is not Python."""
    info, path = "fast-1.0.dist-info", folder / f"fast-1.0-{tag}.whl"
    with zipfile.ZipFile(wheel(folder, "fast", "", tag=tag, more=more)) as archive:
        files = {name: archive.read(name).decode() for name in archive.namelist()}
    files["fast/__init__.py"] = "import pathlib; WHO = pathlib.Path(*__path__, 'lib.so').read_text()"
    files |= {"fast/lib.so": who, f"{info}/RECORD": files[f"{info}/RECORD"] + "fast/lib.so,,\n"}
    with zipfile.ZipFile(path, "w") as archive:
        for name, text in files.items():
            archive.writestr(name, text)
    return path


@pytest.mark.parametrize("is_locked", [False, True])
def test_a_private_build_runs_though_only_its_compiled_code_differs(
    tmp_path: Path, index: Path, is_locked: bool
) -> None:
    local = NATIVE.rpartition("-")[0] + f"-linux_{os.uname().machine}"
    compiled_only(tmp_path / "own", "private", local)
    compiled_only(index, "public", NATIVE)
    if is_locked:
        write(tmp_path, {"pyproject.toml": '[project]\nname = "p"\nversion = "1"\ndependencies = ["fast"]'})
        uv(tmp_path, "lock", "--no-index", "-f", index)
    write(tmp_path, {"main.py": asking("fast")})
    assert "private" in same_output(tmp_path, installed(tmp_path, "-f", tmp_path / "own", "fast"))


def test_a_build_for_another_machine_is_refused_if_foreign_and_else_needs_consent_in_every_run(
    tmp_path: Path, index: Path
) -> None:
    compiled_only(tmp_path / "own", "private", NATIVE)
    python = installed(tmp_path, "-f", tmp_path / "own", "--link-mode=copy", "fast")
    (tags,) = tmp_path.glob(".venv/lib/*/*/fast-1.0.dist-info/WHEEL")
    tags.write_text(tags.read_text().replace(NATIVE, "cp311-abi3-macosx_11_0_arm64"))
    write(tmp_path, {"main.py": asking("fast")})
    compiled_only(index, "public", NATIVE, "Summary: something else\n")
    assert (
        "SWL-406: the local installation of fast 1.0 differs from the release in"
        in run(tmp_path, "nodes", python).stderr
    )
    compiled_only(index, "public", NATIVE)
    for _ in range(2):
        done = run(tmp_path, "nodes", python)
        assert (done.stdout, "its compiled code cannot be compared" in done.stderr) == ("", True)
    write(tmp_path, {"main.py": asking("fast").replace("[0])", "[0], requirements=['fast'])")})
    assert "public" in run(tmp_path, "nodes", python).stdout


PATHS = """
import glob, os, pathlib
from ways import mapped
DATA = os.getcwd() + "/data/"
PATTERN, TEMPLATE = DATA + "*.csv", DATA + "{}.csv"
def read(name):
    return open(DATA + "t.csv").read(), len(glob.glob(PATTERN)), open(TEMPLATE.format(name)).read()
def paths(_):
    return pathlib.Path(__file__).parent / "data/t.csv", pathlib.Path("data/t.csv").resolve(), os.getcwd()
def nested(one):
    return {path: open(path).read() for path in one["paths"]}, os.path.getmtime("data/t.csv")
print(mapped(nested, [{"paths": [DATA + "t.csv"]}], files="data"))
for files in (["data"], ["data/t.csv"]):
    print(mapped(read, ["t"], files=files), mapped(paths, [0], files=files))
"""


def test_paths_and_patterns_lead_to_the_copies_of_files_and_back(tmp_path: Path) -> None:
    write(tmp_path, {"main.py": PATHS, "data/t.csv": "1"})
    same_output(tmp_path)


FROM_A_SUBFOLDER = """
import pathlib
from ways import mapped
DATA, ROOT, SLASH = pathlib.Path("../data"), pathlib.Path.cwd().parent, "/"
WHOLE, TEXT = pathlib.Path.cwd() / "../data", str(ROOT / "data/t.csv")
def read(path):
    names = path, "../data/t.csv", TEXT, "own.txt", pathlib.Path(__file__).parents[1] / "data/t.csv"
    found = [[*folder.glob("*.csv")] for folder in (DATA, WHOLE.resolve(), ROOT / "data")]
    return [open(name).read() for name in names], found, path.resolve(), SLASH
for files in ([DATA], ["../data/t.csv"], [ROOT / "data"], [DATA, DATA / "t.csv"], [DATA, "/etc/passwd"]):
    print(mapped(read, [*DATA.glob("*.csv")], files=[*files, "own.txt"]))
"""


def test_files_outside_the_current_folder_are_where_they_are_here(tmp_path: Path) -> None:
    write(tmp_path, {"notebooks/main.py": FROM_A_SUBFOLDER, "notebooks/own.txt": "2", "data/t.csv": "1"})
    same_output(tmp_path / "notebooks")


WITH_A_PACKAGE = {
    "src/climate/__init__.py": "import pathlib\nDATA = pathlib.Path(__file__).resolve().parents[2] / 'data'\n"
    "def tables(_=0):\n    return [path.name for path in DATA.glob('*.csv')]",
    "data/t.csv": "1",
}


def test_a_package_finds_the_files_beside_it(tmp_path: Path) -> None:
    main = "import glob, os, sys\nsys.path.append('src')\nimport climate\nfrom ways import mapped\n"
    write(tmp_path, WITH_A_PACKAGE | {"main.py": main + "print(mapped(climate.tables, [0], files=['data']))"})
    assert same_output(tmp_path) == "[['t.csv']]\n"


#: Looks names up as patsy does: in its caller's globals, then among its own.
FORMULAS = """
import sys
def dmatrix(formula):
    return eval(formula, {"scale": abs} | sys._getframe(1).f_globals)
sql = dmatrix
"""
WITH_FORMULAS = """
import duckdb, math, patsy
from ways import mapped
TABLE, scale = bytes(2_000_000), lambda x: x / 2
print(mapped(lambda formula: patsy.dmatrix(formula), ["scale(8)", "math.sqrt(9)"]))
print(mapped(lambda _: duckdb.sql("len(TABLE)"), [0]))
"""


def test_the_globals_of_a_formula_or_a_query_come_along(tmp_path: Path) -> None:
    write(tmp_path, {"main.py": WITH_FORMULAS, "patsy.py": FORMULAS, "duckdb.py": FORMULAS})
    done = run(tmp_path, "nodes")
    assert done.stdout == "[4.0, 3.0]\n[2000000]\n", done.stderr


BY_NAME = """
import datetime, importlib.util, own, time
from ways import WAY, mapped
def ask(stamp):
    return str(datetime.datetime.fromtimestamp(stamp)), bool(importlib.util.find_spec("first")), own.HAS
print(mapped(ask, [0, 1_750_000_000]))
assert WAY == "here" or mapped(lambda _: time.tzname[0], [0], env={"TZ": "ABC3"}) == ["ABC"]
"""


@pytest.mark.parametrize("zone", ["Europe/Berlin", "CET-1CEST,M3.5.0,M10.5.0/3", "a file"])
def test_the_time_zone_and_packages_that_are_asked_for_by_name_come_along(
    tmp_path: Path, zone: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = shutil.copy("/usr/share/zoneinfo/Europe/Berlin", tmp_path)
    monkeypatch.setenv("TZ", file if zone == "a file" else zone)
    own = "from importlib.util import find_spec\nHAS = bool(find_spec('second'))"
    write(tmp_path, {"main.py": BY_NAME, "own.py": own})
    python = installed(tmp_path, *(wheel(tmp_path / "wheels", name, "") for name in ("first", "second")))
    assert "01:00:00', True, True" in same_output(tmp_path, python)


def test_a_package_of_conda_gets_the_wheel_of_its_version(tmp_path: Path, index: Path) -> None:
    python = installed(tmp_path, wheel(tmp_path / "conda", "boost", "the same"))
    next(tmp_path.glob(".venv/lib/*/*/boost-1.0.dist-info/INSTALLER")).write_text("conda")
    with zipfile.ZipFile(wheel(index, "boost", "the same", tag=NATIVE), "a") as archive:
        archive.writestr("boost/lib.so", "")
    program = "import boost, os\nfrom ways import mapped\n"
    program += "print(mapped(lambda _: 'lib.so' in os.listdir(*boost.__path__), [0]))"
    write(tmp_path, {"main.py": program})
    assert (done := run(tmp_path, "nodes", python)).stdout == "[True]\n", done.stderr


def test_an_editable_install_has_its_version_and_finds_its_plugins(tmp_path: Path, index: Path) -> None:
    project = '[project]\nname = "{0}"\nversion = "2.5"\n'
    project += '[project.entry-points."shop.steps"]\n{0} = "{0}.steps:step"\n'
    for name in ("shop", "extra"):
        write(
            tmp_path / name, {"pyproject.toml": project.format(name) + BUILT, f"src/{name}/__init__.py": ""}
        )
        write(tmp_path / name, {f"src/{name}/steps.py": "def step(n):\n    return 2 * n"})
    shop = (
        "from importlib.metadata import entry_points, version\nWHO = version('shop'), "
        "sorted((one.name, one.load()(3)) for one in entry_points(group='shop.steps'))"
    )
    write(tmp_path, {"shop/src/shop/__init__.py": shop, "main.py": asking("shop")})
    assert "('extra', 6), ('shop', 6)" in same_output(tmp_path, installed(tmp_path, "-e", "shop", "./extra"))


def test_a_uv_project_has_its_own_index_its_extras_and_its_paths(
    world: World, tmp_path: Path, index: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name, tag in (("billing", "py3-none-any"), ("native", NATIVE), ("learn", "py3-none-any")):
        wheel(tmp_path / "company", name, "the company", tag=tag)
        wheel(index, name, "a stranger", tag=tag)
    project = (
        '[project]\nname = "report"\nversion = "1"\nrequires-python = ">=3.11"\n'
        'dependencies = ["billing", "native", "mylib"]\n[project.optional-dependencies]\nml = ["learn"]\n'
        '[[tool.uv.index]]\nurl = "../company"\ndefault = true\n'
        '[tool.uv.sources]\nmylib = {path = "../lib"}\n'
    )
    library = {
        "pyproject.toml": f'[project]\nname = "mylib"\nversion = "3"\n{BUILT}',
        "src/mylib/__init__.py": "WHO = 1",
    }
    write(tmp_path / "lib", library)
    job = "import billing, learn, mylib, native\nprint(billing.WHO, learn.WHO, mylib.WHO, native.WHO)"
    write(folder := tmp_path / "report", {"pyproject.toml": project, "job.py": job})
    write(folder, {"main.py": asking("billing", "native", "learn", "mylib")})
    for file in (tmp_path / "company").glob("*.whl"):
        digest = hashlib.sha256(file.read_bytes()).hexdigest()
        link = f'<a href="../{file.name}#sha256={digest}">{file.name}</a>'
        write(tmp_path / "company", {f"{file.name.partition('-')[0]}/index.html": link})
    uv(folder, "sync", "--extra", "ml")
    same_output(folder, folder / ".venv/bin/python")

    monkeypatch.setenv("UV", UV)
    words = ("run", "--attach", "--python", str(folder / "job.py"))
    assert world.stratoswarm_ok(*words) == "the company the company 1 the company\n"
    wheel(tmp_path / "company", "billing", "somebody else")
    assert (changed := world.stratoswarm(*words)).returncode, changed.stdout
    assert ("billing" in changed.stderr, changed.stdout) == (True, ""), changed.stderr


def test_a_script_has_its_own_sources_and_its_lock(
    world: World, tmp_path: Path, index: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    wheel(tmp_path / "company", "billing", "the company")
    wheel(index, "billing", "a stranger")
    block = '# /// script\n# dependencies = ["billing"]\n'
    block += '# [tool.uv]\n# no-index = true\n# find-links = ["company"]\n# ///\n'
    write(tmp_path, {"job.py": f"{block}import billing\nprint(billing.WHO)"})
    words = ("run", "--attach", "--python", str(tmp_path / "job.py"))
    monkeypatch.setenv("UV", UV)
    assert world.stratoswarm_ok(*words) == "the company\n"
    uv(tmp_path, "lock", "--script", "job.py")
    wheel(tmp_path / "company", "billing", "too new", "2.0")
    assert world.stratoswarm_ok(*words) == "the company\n"

    write(tmp_path, {"job.py": block.replace("script", "script ") + "import billing"})
    said = world.stratoswarm(*words).stderr
    assert (
        "job.py, line 1: the script block is ignored" in said,
        "the nodes will not have billing" in said,
    ) == (
        True,
        True,
    ), said


def test_packages_are_chosen_for_the_whole_version_of_the_nodes(
    world: World, tmp_path: Path, index: Path
) -> None:
    patch = world.ask("/v1/nodes")["items"][0]["profile"]["python_patch"]
    for number in range(patch + 2):
        wheel(
            index,
            "fresh",
            str(number),
            f"1.{number}",
            more=f"Requires-Python: >=3.{sys.version_info.minor}.{number}\n",
        )
    write(tmp_path, {"job.py": "import fresh\nprint(fresh.WHO)", "requirements.lock": "fresh"})
    words = (
        "run",
        "--attach",
        "--python",
        str(tmp_path / "job.py"),
        "--requirements",
        str(tmp_path / "requirements.lock"),
    )
    assert world.stratoswarm_ok(*words) == f"{patch}\n"
    write(tmp_path, {"requirements.lock": "fresh\nsix @ file:///build/six_1620240208055/work\n"})
    assert "requirements.lock, line 2: /build/six" in world.stratoswarm(*words).stderr
