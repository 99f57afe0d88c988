"""A function gets the state of its program, or the user is told what differs on the nodes."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from tests.integration.python.test_like_here import WITH_A_PACKAGE, installed, run, same_output, wheel, write
from tests.integration.python.two_nodes import access, swarm, world  # noqa: F401 - fixtures

pytestmark = [pytest.mark.timeout(240), pytest.mark.usefixtures("swarm")]


def on_nodes(folder: Path, main: str, files: dict[str, str] | None = None) -> tuple[str, str]:
    write(folder, {"main.py": f"from ways import executor, mapped, swarm\n{main}", **(files or {})})
    done = run(folder, "nodes")
    assert done.returncode == 0, done.stderr
    return done.stdout, re.sub(r"preparing packages.*\n", "", done.stderr)


CONFIG = """
import dataclasses, logging, pathlib
@dataclasses.dataclass
class Settings:
    rate: float = 0.5
THRESHOLD, PARAMETERS, settings = 1, {"depth": [2]}, Settings()
ROOT, WORDS, log, _cache, model = pathlib.Path(__file__).parent, {*"abcdef"}, logging.getLogger(), {}, None
"""
CHANGED = """
import config, sys
def change():
    import config
    config.THRESHOLD, config.PARAMETERS["depth"][0], config.settings.rate = 3, 4, 0.1
def ask(_):
    return config.THRESHOLD
config._cache[1] = config.model = object()
print(mapped(ask, [0]), mapped(ask, [0], change))
change()
print(mapped(ask, [0], change))
print("so far the same", file=sys.stderr)
print([*swarm.map(ask, range(4), workers=2)])
"""


def test_values_that_the_program_changed_in_its_modules_are_named_once(tmp_path: Path) -> None:
    printed, warned = on_nodes(tmp_path, CHANGED, {"config.py": CONFIG})
    assert printed == "[1] [3]\n[3]\n[1, 1, 1, 1]\n"
    assert [line.partition(" than ")[0] for line in warned.splitlines()] == [
        "so far the same",
        "the nodes have a different value for config.PARAMETERS, config.THRESHOLD, config.settings.rate",
    ]


VARIABLES = """
import os, shutil
from os import environ
os.environ.update(SCALE="10", TOKEN="secret", PASSED="here", COLUMNS="80")
def ask(_):
    shutil.get_terminal_size()
    return os.getenv("SCALE", "1"), "secret" in environ.values(), environ["PASSED"], "NOWHERE" in environ
print(mapped(ask, [0], env={"PASSED": "there"}))
"""


def test_environment_variables_stay_here_and_one_that_is_missed_is_named(tmp_path: Path) -> None:
    printed, warned = on_nodes(tmp_path, VARIABLES)
    assert printed == "[('1', False, 'there', False)]\n"
    assert re.findall(r"environment variable (\w+)", warned) == ["SCALE"]


@pytest.mark.parametrize(
    ("call", "files", "missed"),
    [
        ("os.path.exists('extra.json'), os.path.isfile('nowhere')", [], ["extra.json"]),
        ("glob.glob('*.json'), glob.glob('*.none')", ["data"], ["extra.json"]),
        ("[*Path().rglob('*.csv')]", [], ["data/t.csv"]),
        ("(climate.DATA / 't.csv').exists()", [], ["data/t.csv"]),
        ("(climate.DATA / 't.csv').exists()", ["extra.json"], ["data/t.csv"]),
        ("climate.tables(), Path('data/t.csv').exists(), Path(__file__).resolve(), os.stat", ["data"], []),
    ],
)
def test_a_file_that_only_this_machine_has_is_named(
    tmp_path: Path, call: str, files: list[str], missed: list[str]
) -> None:
    main = "import glob, os, sys\nfrom pathlib import Path\nsys.path.append('src')\nimport climate\n"
    main += f"mapped(lambda _: ({call}), [0], files={files})"
    _, warned = on_nodes(tmp_path, main, WITH_A_PACKAGE | {"extra.json": ""})
    assert [line.partition(",")[0] for line in warned.replace(f"{tmp_path}/", "").splitlines()] == [
        f"your code looked for {path}" for path in missed
    ]


WRITING = """
import pathlib, tempfile
def save(name):
    pathlib.Path(name).write_text("2")
mapped(lambda _: tempfile.mkstemp(), [0], lambda: save("model"), files=["data"])
mapped(save, ["out.csv"])
mapped(save, ["data/n"], files=["data"])
with executor(files=["data"]) as pool:
    pool.submit(int).result()
    save("data/n")
    print(pool.submit(lambda: open("data/n").read()).result())
"""


def test_files_that_change_on_only_one_side_are_named(tmp_path: Path) -> None:
    printed, warned = on_nodes(tmp_path, WRITING, {"data/n": "1"})
    assert [printed, *(line.partition(",")[0] for line in warned.splitlines())] == [
        "1\n",
        "your code wrote 'out.csv' on a node",
        "your code wrote 'data/n' on a node",
        f"{tmp_path}/data/n has changed",
    ]


OPTIONS = """
import decimal
from ways import mapped
def divide(n):
    return decimal.Decimal(2) / n
for digits, rounding in ((2, decimal.ROUND_DOWN), (3, decimal.ROUND_UP)):
    decimal.setcontext(decimal.Context(digits, rounding, traps=[]))
    print(*mapped(divide, [3, 0]))
"""


def test_the_options_of_a_library_come_along(tmp_path: Path) -> None:
    write(tmp_path, {"main.py": OPTIONS})
    assert same_output(tmp_path) == "0.66 Infinity\n0.667 Infinity\n"


LAZY = """
from ways import mapped
def read_excel(engine):
    try:
        __import__(engine)
    except ImportError as failure:
        raise ImportError("use pip to install it") from failure
mapped(read_excel, ["sheets"])
"""


def test_an_optional_dependency_that_was_not_sent_has_a_next_step(tmp_path: Path) -> None:
    write(tmp_path, {"main.py": LAZY})
    done = run(tmp_path, "nodes", installed(tmp_path, wheel(tmp_path / "wheels", "sheets", "")))
    assert "next: sheets is installed on this machine, but was not sent: add  import sheets" in done.stderr


SLOW = """
import time
from swarmlet.client.functions import pools
from ways import mapped
find = pools.environment_of
pools._SLOW_S, pools.environment_of = 0.1, lambda *given: time.sleep(1) or find(*given)
mapped(abs, [0])
mapped(abs, [0], progress=True)
"""


def test_a_long_preparation_is_announced_if_there_is_no_line_of_progress(tmp_path: Path) -> None:
    write(tmp_path, {"main.py": SLOW})
    assert run(tmp_path, "nodes").stderr.count("preparing packages and files for the nodes") == 1


def test_the_environment_as_bytes_stays_on_this_machine_too(tmp_path: Path) -> None:
    main = "from os import environb as env\nenv[b'KEY'] = b'1'\nprint(mapped(lambda _: env.get(b'KEY'), [0]))"
    assert on_nodes(tmp_path, main)[0] == "[None]\n"


OWN_LOGGER = """
import logging, sys
sys.modules[__name__].__class__ = type("Lazy", (type(sys),), {})
class Log(logging.Logger):
    unit = "km"
logging.setLoggerClass(Log)
log = logging.getLogger("sky")
logging.setLoggerClass(logging.Logger)
UNIT = log.unit
"""
LOG_LEVELS = """
import logging, sky
sky.log.setLevel(10)
logging.getLogger("sky.io").setLevel(40)
print(mapped(lambda _: (sky.UNIT, sky.log.level, logging.getLogger("sky.io.fits").getEffectiveLevel()), [0]))
"""


def test_a_library_can_give_its_logger_and_its_module_classes_of_their_own(tmp_path: Path) -> None:
    assert on_nodes(tmp_path, LOG_LEVELS, {"sky.py": OWN_LOGGER}) == ("[('km', 10, 40)]\n", "")
